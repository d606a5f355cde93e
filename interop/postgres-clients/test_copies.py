"""A server's copy of a relation follows its definition and its log."""

import shutil
from contextlib import closing

import psycopg
import pytest
from subscriber import Subscriber, with_warnings
from test_table_outage import Broker

from suitekit.processes import kill, run, stop
from suitekit.servers import MAINSTEM, SqlServer, until
from suitekit.web import fetch


@pytest.fixture(scope="module")
def pair(dev, start_sql_server):
    return [start_sql_server(dev.addresses["kafka"]) for _ in range(2)]


def check_both(pair, relation, rows):
    first, second = pair
    assert first.query(f"TABLE {relation}") == rows

    # The second server learns of a definition a moment later.
    columns = f"""SELECT column_name, data_type FROM information_schema.columns
        WHERE table_name = '{relation}'"""
    until(lambda: second.query(columns) == first.query(columns))
    assert second.query(f"TABLE {relation}") == rows


@pytest.mark.parametrize("system", ["kafka", "webhook"])
def test_a_source_has_the_rows_of_its_present_definition(dev, pair, system, tmp_path):
    first, name = pair[0], f"by_{system}"

    def source(columns):
        return f"SOURCE {name} (id int PRIMARY KEY, {columns}) FROM {system} (topic = '{name}');"

    dev.produce(name, ['{"id":1}|{"id":1,"net":10,"gross":12,"fee":2}'], "-K", "|")
    first.query(f"CREATE {source('net int')}")
    check_both(pair, name, [(1, 10)])

    first.query(f"CREATE OR REPLACE {source('gross int')}")
    check_both(pair, name, [(1, 12)])

    (tmp_path / "shop.sql").write_text(f"CREATE {source('gross int, fee int')}")
    run(MAINSTEM, "sql", "apply", tmp_path / "shop.sql", "--url", first.http)
    check_both(pair, name, [(1, 12, 2)])

    first.query(f"DROP SOURCE {name}; CREATE {source('net text')}")
    check_both(pair, name, [(1, "10")])


def test_a_subscription_does_not_outlive_the_options_of_its_source(dev):
    source = "SOURCE times (id int PRIMARY KEY, at timestamp) FROM WEBHOOK (timestamp_unit = '{}')"
    dev.query(f"CREATE {source.format('seconds')}")
    fetch(dev.addresses["sql"] + "/sources/times", {"id": 1, "at": 1_700_000_000})

    with closing(Subscriber(dev, "times")) as subscriber:
        # Version 0.3.0 had no hash of the definition in its moments.
        hashes, _, position = subscriber.moment.partition("-")
        subscriber.moment = f"{hashes.partition('.')[0]}-{position}"
        subscriber.resume(dev)
        subscriber.next_state()

        dev.query(f"CREATE OR REPLACE {source.format('milliseconds')}")
        assert dev.query("TABLE times")[0][1].year == 1970
        with pytest.raises(psycopg.errors.SerializationFailure, match="has changed"):
            subscriber.next_state()

    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="replaced"):
        dev.query(f"SUBSCRIBE times WITH (progress, after = '{subscriber.moment}')")


def test_tables_and_views_have_the_rows_of_their_present_definitions(dev, pair):
    first = pair[0]
    dev.produce("bills", ['a|{"net":10,"gross":12}'], "-K", "|")
    for column, value in [("net", 10), ("gross", 12)]:
        first.query(f"CREATE TABLE written (id text PRIMARY KEY, {column} int)")
        first.query(f"INSERT INTO written VALUES ('{column}', {value})")
        first.query("CREATE MATERIALIZED VIEW kept AS TABLE written")
        first.query(f"""CREATE TABLE declared (id STRING PRIMARY KEY, {column} INT)
            WITH (kafka_topic='bills', value_format='JSON')""")
        check_both(pair, "written", [(column, value)])
        check_both(pair, "kept", [(column, value)])
        check_both(pair, "declared", [("a", value)])

        first.query("ALTER TABLE written ADD fee int DEFAULT 2")
        check_both(pair, "written", [(column, value, 2)])
        first.query("DROP TABLE written CASCADE")
        first.query("DROP TABLE declared")


def test_a_new_table_does_not_replace_what_a_dropped_view_has_looked_up(dev):
    table = "CREATE TABLE rates (id int PRIMARY KEY, rate int)"
    view = """CREATE MATERIALIZED VIEW rated AS SELECT rate FROM charges
        JOIN rates FOR SYSTEM_TIME AS OF PROCTIME() USING (id)"""
    dev.query("CREATE SOURCE charges (id int) FROM WEBHOOK")
    dev.query(table)
    dev.query("INSERT INTO rates VALUES (1, 10)")
    fetch(dev.addresses["sql"] + "/sources/charges", {"id": 1})
    dev.query(view)

    dev.query("DROP TABLE rates CASCADE")
    dev.query(table)
    dev.query("INSERT INTO rates VALUES (1, 20)")
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="cannot resume"):
        dev.query(view)


class Shop:
    """A server with a table, a view and a source that have the same rows, and each an index."""

    RELATIONS = ("written", "kept", "posted")

    def __init__(self):
        self.broker = Broker("--override=log.cleaner.backoff.ms=50")
        self.server = SqlServer(self.broker.address)
        self.server.query("""CREATE TABLE written (id int PRIMARY KEY, n int);
            CREATE SOURCE posted (id int PRIMARY KEY, n int) FROM WEBHOOK;
            CREATE MATERIALIZED VIEW kept AS TABLE written""")
        for relation in self.RELATIONS:
            self.server.query(f"CREATE INDEX ON {relation} (n)")
        self.write(self.server, 1, 10)
        self.write(self.server, 2, 20)
        self.check([(1, 10), (2, 20)])

    def command(self, *arguments, stdin=""):
        return run(MAINSTEM, *arguments, "--bootstrap-server", self.broker.address, stdin=stdin)

    def produce(self, *lines):
        self.command("produce", "posted", "-K", "|", "-Z", stdin="\n".join(lines) + "\n")

    def write(self, server, key, n):
        server.query(
            f"INSERT INTO written VALUES ({key}, {n}) ON CONFLICT (id) DO UPDATE SET n = {n}"
        )
        fetch(f"{server.http}/sources/posted", {"id": key, "n": n})
        server.query("FLUSH")

    def check(self, rows, relations=RELATIONS):
        for relation in relations:
            by_index = f"SELECT * FROM {relation} WHERE n > 0"
            assert "_n_idx" in str(self.server.query(f"EXPLAIN {by_index}"))
            assert sorted(self.server.query(by_index)) == rows, relation
            assert sorted(self.server.query(f"TABLE {relation}")) == rows, relation
            assert self.server.query(f"SELECT * FROM {relation} WHERE id = 2") == [
                it for it in rows if it[0] == 2
            ]

    def full_reads(self):
        return (self.server.home / "log").read_text().count("from its start")


@pytest.fixture
def shop():
    shop = Shop()
    yield shop
    shop.server.stop()
    stop(shop.broker.process)


def test_copies_outlast_a_kill(shop):
    shop.produce('{"id":9}|no JSON')
    shop.server.query("ALTER SOURCE posted SKIP BAD RECORDS")
    shop.check([(1, 10), (2, 20)])
    assert shop.full_reads() == 3

    kill(shop.server.process)
    shop.server.start()
    shop.write(shop.server, 1, 30)
    shop.check([(1, 30), (2, 20)])
    assert "skipped 1 record" in with_warnings(shop.server, "TABLE posted")[1]
    assert shop.full_reads() == 3

    # The indexed column of the source gets another position.
    shop.server.query("CREATE OR REPLACE SOURCE posted (n int, id int PRIMARY KEY) FROM WEBHOOK")
    assert shop.server.query("SELECT * FROM posted WHERE n = 20") == [(20, 2)]
    assert "posted_n_idx" in run(MAINSTEM, "sql", "export", "--url", shop.server.http)

    shop.server.query("CREATE OR REPLACE SOURCE posted (id int PRIMARY KEY) FROM WEBHOOK")
    assert "posted_n_idx" not in run(MAINSTEM, "sql", "export", "--url", shop.server.http)


def test_stored_copies_are_not_continued_on_an_older_disk_of_the_broker(shop, tmp_path):
    def copy_disk(source, target):
        shop.server.stop()
        stop(shop.broker.process)
        shutil.rmtree(target)
        run("cp", "-a", source, target)
        shop.broker.start()

    copy_disk(shop.broker.home, tmp_path)
    shop.server.start()
    shop.write(shop.server, 2, 21)
    shop.check([(1, 10), (2, 21)])

    # The same offsets get other records, and the number of rows stays the same.
    copy_disk(tmp_path, shop.broker.home)
    other = SqlServer(shop.broker.address)
    shop.write(other, 1, 11)
    shop.write(other, 1, 12)
    other.stop()

    shop.server.start()
    shop.check([(1, 12), (2, 20)])


def test_stored_copies_miss_no_deletion_that_has_expired(shop):
    shop.server.stop()
    other = SqlServer(shop.broker.address)
    other.query("DELETE FROM written WHERE id = 1")
    other.query("FLUSH")
    shop.produce('{"id":1}|')

    topics = ["written", "posted"]
    eager = ["min.compaction.lag.ms=0", "segment.ms=50", "min.cleanable.dirty.ratio=0"]
    for topic in topics:
        shop.command("config", "set", "topic", topic, "delete.retention.ms=0", *eager)

    def have_expired():
        shop.write(other, 3, 30)
        records = [shop.command("consume", it, "-o", "beginning", "-e", "-K", "|") for it in topics]
        return '"id":1' not in "".join(records)

    other.query("DROP MATERIALIZED VIEW kept")
    until(have_expired)
    # The settings no longer show that a tombstone could expire.
    shop.command("config", "set", "topic", "posted", "delete.retention.ms=86400000")
    other.stop()
    shop.server.start()
    shop.check([(2, 20), (3, 30)], topics)


def test_stored_copies_do_not_hide_what_has_happened_to_their_topics(shop):
    shop.server.stop()
    shop.command("topic", "delete", "posted", "--yes")
    shop.command("topic", "create", "posted", "--partitions", 1)
    shop.produce('{"id":1}|{"n":11}', '{"id":2}|{"n":21}', '{"id":3}|{"n":31}')
    shop.command("config", "set", "topic", "written", "cleanup.policy=compact,delete")
    shop.command("topic", "empty", "written", "--yes")

    shop.server.start()
    shop.check([(1, 11), (2, 21), (3, 31)], ["posted"])
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="has lost records"):
        shop.server.query("TABLE written")
