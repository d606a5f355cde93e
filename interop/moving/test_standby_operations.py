"""A standby with logins and few rights, with many partitions, and after an operator's mistake."""

import re
from collections.abc import Iterator
from types import SimpleNamespace

import pytest
from clusters import AUTHORIZER, Cluster, attempt, log_path
from mirrors import Mirror

from suitekit.ports import free_port
from suitekit.processes import kill, run, start, stop
from suitekit.servers import MAINSTEM, SqlServer, folder
from suitekit.waiting import TIMEOUT_S, eventually, until, until_matches

SCRAM = "SCRAM-SHA-256"
JAAS = "org.apache.kafka.common.security.scram.ScramLoginModule required"
READ_CLUSTER = "--operation Describe --operation DescribeConfigs --group billing --cluster"


def start_cluster(name: str) -> Iterator[Cluster]:
    """The tests use a listener without a login. The other one knows the user `mirror`."""
    settings = AUTHORIZER | {
        "mainstem.undo.retention.ms": 3_600_000,
        "mainstem.backup.url": f"file://{folder()}",
        "auto.create.topics.enable": "false",
        "sasl.enabled.mechanisms": SCRAM,
        f"listener.name.login.{SCRAM.lower()}.sasl.jaas.config": f"{JAAS};",
    }
    with Cluster(name, settings=settings) as cluster:
        node = cluster.nodes[1]
        node.addresses["login"] = f"127.0.0.1:{free_port()}"
        listeners = f"{node.settings()['listeners']},LOGIN://{node.addresses['login']}"
        cluster.settings["listeners"] = listeners
        cluster.settings["listener.security.protocol.map"] += ",LOGIN:SASL_PLAINTEXT"
        node.format(f"--add-scram={SCRAM}=[name=mirror,password={name}]")
        yield cluster.start()


@pytest.fixture
def old() -> Iterator[Cluster]:
    yield from start_cluster("old")


@pytest.fixture
def new() -> Iterator[Cluster]:
    yield from start_cluster("new")


def command(cluster: Cluster, *words: object) -> str:
    return run(MAINSTEM, *words, "-b", cluster.address)


def with_logins(source: Cluster, target: Cluster) -> Mirror:
    mirror = Mirror(source, target, ".*")
    mirror.arguments = []
    for option, alias, cluster in [("--from", "old", source), ("--to", "new", target)]:
        login = f'{JAAS} username="mirror" password="{cluster.name}";'
        mirror.arguments += [
            f"{option}={cluster.nodes[1].addresses['login']}",
            f"--override={alias}.security.protocol=SASL_PLAINTEXT",
            f"--override={alias}.sasl.mechanism={SCRAM}",
            f"--override={alias}.sasl.jaas.config={login}",
        ]
    return mirror


def allow(cluster: Cluster, rights: str) -> None:
    cluster.tool("acls", f"--add --allow-principal User:mirror {rights}")


def test_the_rights_in_the_manual_suffice(old: Cluster, new: Cluster) -> None:
    old.create("orders")
    old.write("orders", range(10))
    old.commit("billing", "orders", 7)
    allow(old, "--operation Read --operation DescribeConfigs --topic orders")
    allow(new, "--operation All --topic orders --topic __mainstem_mirror --group billing")
    allow(new, "--operation Alter --operation AlterConfigs --cluster")

    with with_logins(old, new) as mirror:
        mirror.catch_up("orders")
        assert mirror.command("finish").returncode == 1
        until_matches(mirror.health, "acls are not copied")
        allow(old, READ_CLUSTER)
        mirror.finish()
    mirror.assert_same("orders")
    assert new.committed("billing", "orders").offset == 7


def test_status_names_what_the_source_has_removed(old: Cluster, new: Cluster) -> None:
    acl = "--allow-principal User:shop --operation Read --topic orders"
    old.create("orders")
    old.tool("acls", f"--add {acl}")
    old.tool("configs", "--alter --user shop --add-config producer_byte_rate=1234")
    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("orders")

    old.tool("acls", f"--remove --force {acl}")
    old.tool("configs", "--alter --user shop --delete-config producer_byte_rate")
    status = mirror.status()
    assert "User:shop has only in the target" in status
    assert "has only in the target: producer_byte_rate=1234" in status


def test_many_partitions_and_a_large_record(old: Cluster, new: Cluster) -> None:
    def fill(partitions: int) -> None:
        producer = old.producer({"message.max.bytes": 9_000_000, "compression.type": "none"})
        for index in range(partitions):
            producer.produce("wide", "x" * (index or 6_000_000), partition=index)
        assert producer.flush(TIMEOUT_S) == 0

    def ends(cluster: Cluster) -> str:
        return cluster.tool("get-offsets", "--topic wide")

    old.create("wide", 400, {"max.message.bytes": 9_000_000})
    fill(400)
    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("wide")
        old.tool("topics", "--alter --topic wide --partitions 500")
        fill(500)
        until("all partitions are copied", lambda: ends(new) == ends(old))
        mirror.finish()
    for partition in (0, 399, 499):
        mirror.assert_same("wide", partition)


def test_a_deleted_copy_comes_back(old: Cluster, new: Cluster) -> None:
    old.create("orders")
    old.transact("orders", [True, False, True])
    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("orders")
    point = command(new, "backup", "now").split()[2]
    restore = ["backup", "restore-topic", "orders", "-c", new.nodes[1].file(), "--point", point]

    for way in (["undo", "topic", "orders"], restore):
        command(new, "topic", "delete", "orders")
        command(new, *way)
        old.write("orders", range(5))
        with mirror:
            mirror.catch_up("orders")
        mirror.assert_same("orders")

    command(new, *restore, "--as", "earlier")
    new.write("earlier", ["more"])
    assert list(new.read("earlier")) == list(range(7))

    mirror.finish()
    command(new, "backup", "now")
    command(new, "topic", "delete", "orders")
    command(new, *restore)
    new.write("orders", ["still promoted"])


def test_records_that_the_source_has_got_back_are_missed(old: Cluster, new: Cluster) -> None:
    old.create("orders")
    old.write("orders", range(10))
    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("orders")
        old.delete_records("orders", 8)
        mirror.catch_up("orders")
        command(old, "undo", "records", "orders")
        assert "conflict orders-0 has the offsets 0 to 7 only in the source" in mirror.status()

        command(new, "topic", "delete", "orders")
        mirror.catch_up("orders")
        mirror.finish()
        mirror.assert_same("orders")


def test_the_connectors_read_a_copy_and_repeat_it_on_request(old: Cluster, new: Cluster) -> None:
    old.create("orders")
    old.write("orders", range(5))
    old.tool("configs", "--alter --topic orders --add-config mainstem.copy.of=a:b")
    mirror = ["mirror", "--from", old.address, "--to", new.address]

    def copy(count: int, *options: str) -> None:
        process = start(MAINSTEM, *mirror, *options, log=log_path("connectors"))
        try:
            until("the topic", lambda: "orders" in new.topics())
            until_matches(lambda: len(new.read("orders")), count)
        finally:
            kill(process)

    copy(5)
    anew = [f"--override={kind}.storage.topic=other-{kind}" for kind in ("offset", "config")]
    assert "would get them twice" in attempt(*mirror, *anew).stderr
    copy(10, *anew, "--override=exactly.once.source.support=disabled")


def test_only_acls_that_the_mirror_has_created_are_removed(old: Cluster, new: Cluster) -> None:
    def acl(user: str) -> str:
        return f"--allow-principal User:{user} --operation Read --topic orders"

    old.create("orders")
    old.create("later")
    new.tool("acls", f"--add {acl('local')}")
    for user in ["leaver", "local", "mover"]:
        old.tool("acls", f"--add {acl(user)}")
    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("orders", "later")

    for user in ["leaver", "local"]:
        old.tool("acls", f"--remove --force {acl(user)}")
    with mirror:
        until_matches(mirror.health, "an ACL of User:leaver that the source has removed")
        assert "note User:leaver keeps a copy" in mirror.status()

    removing = Mirror(old, new, ".*", "--remove-acls")
    with removing:
        until("the removal", lambda: "leaver" not in new.tool("acls", "--list"))
        Mirror(old, new, "orders").finish()

    old.tool("acls", f"--remove --force {acl('mover')}")
    with removing:
        until_matches(mirror.health, "once a topic is promoted")
    left = new.tool("acls", "--list")
    assert "User:local" in left and "User:mover" in left


def test_a_deleted_topic_does_not_break_the_standby(old: Cluster, new: Cluster) -> None:
    old.create("orders")
    old.create("scratch")
    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("orders", "scratch")
        until_matches(mirror.status, "scratch is copied to its end")
        command(old, "topic", "delete", "scratch")
        until_matches(mirror.health, "1 topic that the source has deleted")
        until("a sound mirror", lambda: '"broken"' not in mirror.health())

        # The old copy keeps the new topic from being copied.
        old.create("scratch")
        until_matches(mirror.health, "created again, such as `scratch`")
        until("a sound mirror", lambda: '"broken"' not in mirror.health())
        command(new, "topic", "delete", "scratch")
        old.write("scratch", range(3))
        mirror.catch_up("scratch")


@pytest.mark.parametrize("options", [[], ["--force"]])
def test_state_that_cannot_move_is_named(new: Cluster, start_dev, tmp_path, options) -> None:
    dev = start_dev()
    dev.query("CREATE TABLE items (id int PRIMARY KEY)")
    dev.query("CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM items")
    dev.query(f"CREATE SINK copy FROM items INTO JDBC (url = 'jdbc:sqlite:{tmp_path}/copy')")
    names = dev.command("topic", "list", "-o", "name").split()

    # A cluster without clients has the same topics, so that nothing keeps `finish` waiting.
    topics = [name for name in names if not name.startswith("__")] + ["app-counts-changelog"]
    with Cluster("quiet", settings=AUTHORIZER) as quiet:
        quiet.start()
        for topic in topics:
            quiet.create(topic)
        with Mirror(quiet, new, ".*") as mirror:
            mirror.catch_up(*topics)
            done = mirror.command("finish", *options)

    assert done.returncode == 0, done
    for text in ["tables in the schema public", "materialized views", "whose sinks", "twice"]:
        assert done.stdout.count(text) == 1, done.stdout


def test_tables_and_views_are_named_one_by_one(new: Cluster, start_dev, tmp_path) -> None:
    dev = start_dev()
    for table in ["items", "dropped", "renamed"]:
        dev.query(f"CREATE TABLE {table} (id int PRIMARY KEY)")
    dev.query("DROP TABLE dropped")
    dev.query("ALTER TABLE renamed RENAME TO prices")
    dev.query("CREATE VIEW plain AS SELECT id FROM items")
    dev.query("CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM items")
    dev.query(f"CREATE SINK copy FROM items INTO JDBC (url = 'jdbc:sqlite:{tmp_path}/copy')")

    source = SimpleNamespace(name="dev", address=dev.addresses["kafka"])
    with Mirror(source, new, ".*") as mirror:
        until_matches(mirror.status, "_command_topic is copied to its end")
        status = mirror.status()

    for text in [status, mirror.command("finish", "--force").stdout]:
        assert re.findall(r"public\.(\w+) +is a (.*) of the SQL service", text) == [
            ("copy", "sink"),
            ("items", "table"),
            ("prices", "table"),
            ("total", "materialized view"),
        ], text


@pytest.mark.parametrize("is_forced", [True, False])
def test_an_exactly_once_query_reports_a_forced_promotion(
    old: Cluster, new: Cluster, is_forced
) -> None:
    def start_server(cluster: Cluster) -> SqlServer:
        settings = ["processing.guarantee=exactly_once_v2", "auto.offset.reset=earliest"]
        return SqlServer(cluster.address, *(f"ksql.streams.{it}" for it in settings))

    def sql(statement: str) -> str:
        return run(MAINSTEM, "sql", "--url", server.http, "-e", statement)

    def total() -> str:
        return eventually(sql, "SELECT total FROM counted;")

    def health() -> str:
        return attempt("doctor", "-b", new.address, "--sql", server.http, "-o", "ndjson").stdout

    old.create("events")
    old.write("events", [7] * 1000)
    server = start_server(old)
    sql("CREATE STREAM events (n STRING) WITH (KAFKA_TOPIC='events', VALUE_FORMAT='DELIMITED');")
    sql("CREATE TABLE counted AS SELECT n, COUNT(*) AS total FROM events GROUP BY n EMIT CHANGES;")
    until_matches(total, "1000")
    stop(server.process)

    [group] = [it for it in old.tool("consumer-groups", "--list").split() if "COUNTED" in it]
    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("events")
        until("the offsets", lambda: new.committed(group, "events").offset == 1000)
        if is_forced:
            assert mirror.command("finish", "--force").returncode == 0
        else:
            mirror.finish()

    server = start_server(new)
    new.write("events", [7] * 10)
    if is_forced:
        until_matches(health, "has lost its position")
        sql("ALTER QUERY counted REBUILD;")
    until("a sound query", lambda: "has lost its position" not in health())
    until_matches(total, "1010")
    stop(server.process)
