"""The mirror that keeps offsets, between two brokers of ours. librdkafka is the judge."""

import json
import shutil
from collections.abc import Callable, Iterator

import pytest
from clusters import AUTHORIZER, Cluster, attempt
from confluent_kafka import KafkaError
from mirrors import Mirror
from raw_writes import MAX_BATCH_OFFSETS, empty_batch, write_copy

from suitekit.ports import free_port
from suitekit.processes import run, running
from suitekit.servers import MAINSTEM, Dev, folder
from suitekit.waiting import TIMEOUT_S, eventually, until, until_matches
from suitekit.web import fetch

EAGER = {"cleanup.policy": "compact", "segment.ms": 1, "min.cleanable.dirty.ratio": 0}


@pytest.fixture
def old() -> Iterator[Cluster]:
    with Cluster("old", settings=AUTHORIZER) as cluster:
        yield cluster.start()


@pytest.fixture
def new() -> Iterator[Cluster]:
    tiering = {
        "remote.log.storage.system.enable": "true",
        "mainstem.remote.url": f"file://{folder()}",
        "remote.log.manager.task.interval.ms": 200,
        "log.retention.check.interval.ms": 200,
        "log.initial.task.delay.ms": 0,
    }
    with Cluster("new", settings=AUTHORIZER | tiering) as cluster:
        yield cluster.start()


def compact(cluster: Cluster, topic: str) -> None:
    """Writes ten records with three keys, and waits until the first of them is gone."""
    first = cluster.bounds(topic)[1]
    cluster.write(topic, range(10), keys=3)
    cluster.write(topic, ["next segment"])
    until("compaction", lambda: first not in cluster.read(topic))


def test_a_move_keeps_offsets_there_and_back(old: Cluster, new: Cluster) -> None:
    old.create("orders")
    old.write("orders", range(1000))
    old.transact("orders", [True, False, True, False])
    old.delete_records("orders", 200)
    old.create("stamped", settings={"message.timestamp.type": "LogAppendTime"})
    old.write("stamped", range(3))

    # A second mirror is harmless.
    with Mirror(old, new, ".*") as mirror, Mirror(old, new, ".*"):
        mirror.catch_up("orders", "stamped")
        with pytest.raises(AssertionError, match="POLICY_VIOLATION"):
            new.write("orders", ["early"])
        new.transact("orders", [False])
        old.write("orders", range(5))
        mirror.catch_up("orders")
        mirror.assert_same("orders")
        mirror.assert_same("stamped")
        until_matches(mirror.health, "has a delay of")

        Mirror(old, new, "orders").finish()
        new.write("orders", range(500))
        assert new.bounds("orders") == [200, old.bounds("orders")[1] + 500]
        with pytest.raises(AssertionError, match="POLICY_VIOLATION"):
            new.write("stamped", ["early"])
        mirror.finish()

    doubling = Mirror(new, old, "orders").command()
    assert doubling.returncode == 1 and "would get them twice" in doubling.stderr, doubling
    assert "such as Spark" in doubling.stderr

    with Mirror(new, old, "orders") as back:
        back.catch_up("orders")
        back.finish()
        back.assert_same("orders")

    old.write("stamped", ["straggler"])
    assert "came after its promotion" in Mirror(old, new, "stamped").status()
    assert "no longer ends" in Mirror(new, old, "stamped").command("--keep-offsets").stderr


def test_the_setup_is_copied_or_named(old: Cluster, new: Cluster) -> None:
    old.create("jobs", settings={"max.message.bytes": 2000000})
    old.write("jobs", range(9))
    old.tool("acls", "--add --allow-principal User:shop --producer --topic jobs")
    old.tool("share-groups", "--reset-offsets --group workers --topic jobs --to-latest --execute")
    settings = {
        "--user shop": "producer_byte_rate=7654321",
        "--broker-defaults": "log.retention.ms=2592000000",
        "--group workers": "share.auto.offset.reset=earliest",
    }
    for entity, setting in settings.items():
        old.tool("configs", f"--alter {entity} --add-config {setting}")
    password = "--alter --user shop --add-config SCRAM-SHA-512=[password=example]"
    old.tool("configs", password)

    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("jobs")
    refused = mirror.command("finish")
    assert refused.returncode == 1 and "has no SCRAM-SHA-512 password" in refused.stdout, refused
    new.tool("configs", password)
    mirror.finish()

    for entity, setting in settings.items():
        assert setting in new.tool("configs", f"--describe {entity}")
    for tool, options in [("acls", "--list"), ("configs", "--describe --topic jobs")]:
        assert sorted(new.tool(tool, options).split()) == sorted(old.tool(tool, options).split())
    assert "9" in new.tool("share-groups", "--describe --group workers").split()


def test_a_groups_offsets_wait_for_its_results(old: Cluster, new: Cluster) -> None:
    for topic in ("input", "output"):
        old.create(topic)
        old.write(topic, range(10))
    old.commit("billing", "input", 7, "state")

    def offset() -> int:
        return new.committed("billing", "input").offset

    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("input")
        until_matches(offset, 7)
        assert new.committed("billing", "input").metadata == "state"

        producer = old.producer({"transactional.id": "slow", "transaction.timeout.ms": 600_000})
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
        producer.produce("output", "open")
        producer.flush()
        old.commit("billing", "input", 9)
        until_matches(mirror.status, "waits for the open transaction of `slow`")
        assert mirror.command("finish").returncode == 1
        assert offset() == 7

        producer.commit_transaction()
        until_matches(offset, 9)
        old.commit("billing", "input", 2)
        until_matches(offset, 2)


def test_a_loss_stops_its_partition_until_it_is_accepted(old: Cluster, new: Cluster) -> None:
    topics = {"short": {}, "sound": {}, "table": EAGER | {"delete.retention.ms": 1}}
    for topic, settings in topics.items():
        old.create(topic, settings=settings)
        old.write(topic, range(5))
    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up(*topics)

    old.write("short", range(5))
    old.delete_records("short", 8)
    compact(old, "table")
    for _ in range(2):
        old.write("sound", range(5))
        with mirror:
            mirror.catch_up("sound")
            until_matches(mirror.health, "has deleted the offsets 5 to 7")
            until_matches(mirror.status, "may miss tombstones")
            assert new.bounds("short") == new.bounds("table") == [0, 5]

    with Mirror(old, new, ".*", "--accept-loss") as mirror:
        mirror.catch_up(*topics)
        mirror.assert_same("short")


def test_a_copy_outlives_another_history_of_its_source(old: Cluster, new: Cluster) -> None:
    topics = ["longer", "shorter", "recreated"]
    node = old.nodes[1]
    for topic in topics:
        old.create(topic)
        old.write(topic, range(5))
    node.stop()
    backup = shutil.copytree(node.data, old.home / "backup")
    node.start()

    with Mirror(old, new, ".*") as mirror:
        for topic in topics:
            old.write(topic, range(5))
        mirror.catch_up(*topics)
    copies = [new.read(topic) for topic in topics]

    node.stop()
    shutil.rmtree(node.data)
    backup.rename(node.data)
    node.start()
    old.tool("topics", "--delete --topic recreated")
    old.tool("topics", "--create --topic recreated")
    for topic in ("longer", "recreated"):
        old.write(topic, range(20))

    with Mirror(old, new, ".*", "--accept-loss") as mirror:
        until_matches(mirror.health, "differ at offset")
        status = mirror.status()
    for name in ("longer-0", "shorter-0", "recreated"):
        assert f"conflict {name}" in status
    assert [new.read(topic) for topic in topics] == copies


def test_a_copy_can_be_tiered(old: Cluster, new: Cluster) -> None:
    old.create("archive", settings={"segment.ms": 1})
    new.create("archive", settings={"remote.storage.enable": "true", "local.retention.ms": 1})
    old.write("archive", range(100))
    old.transact("archive", [True, False, True, True])
    old.delete_records("archive", 40)

    def local_start() -> int:
        return int(new.tool("get-offsets", "--topic archive --time earliest-local").split(":")[-1])

    with Mirror(old, new, "archive") as mirror:
        mirror.catch_up("archive")
        until("the records have left the disk", lambda: local_start() >= 100)
        mirror.assert_same("archive")


def test_a_copy_takes_only_its_own_next_batches(new: Cluster) -> None:
    new.create("plain")
    new.create("copy", settings={"mainstem.copy.of": "a:b"})
    for topic, origin, batch, code in [
        ("plain", "", empty_batch(0), KafkaError.POLICY_VIOLATION),
        ("copy", "a:c", empty_batch(0), KafkaError.POLICY_VIOLATION),
        ("copy", "a:b", empty_batch(1), KafkaError.OFFSET_OUT_OF_RANGE),
        ("copy", "a:b", empty_batch(0, producer_id=7), KafkaError.INVALID_RECORD),
        ("copy", "a:b", empty_batch(0)[:-1], KafkaError.INVALID_RECORD),
    ]:
        assert write_copy(new, topic, origin, batch) == code
        assert new.bounds(topic) == [0, 0]


def test_a_copy_can_begin_after_billions_of_offsets(old: Cluster) -> None:
    first = 3 * MAX_BATCH_OFFSETS
    old.create("aged", settings={"mainstem.copy.of": "a:b"})
    batches = b"".join(map(empty_batch, range(0, first, MAX_BATCH_OFFSETS)))
    assert write_copy(old, "aged", "a:b", batches) == 0
    old.tool("configs", "--alter --topic aged --delete-config mainstem.copy.of")
    eventually(old.write, "aged", range(10))
    old.delete_records("aged", first + 2)
    old.tool("configs", "--alter --topic aged --add-config cleanup.policy=compact")

    with Cluster("pair", [1, 2], [9]) as new, Mirror(old, new.start(), "aged") as mirror:
        mirror.catch_up("aged")
        leader = new.leader("aged")
        leader.kill()
        leader.start()
        old.write("aged", ["later"])
        mirror.catch_up("aged")
        mirror.assert_same("aged")


def call(method: str, url: str, body: object = None) -> dict:
    return json.loads(fetch(url, body, method))


def register(registry: str, subject: str, schema: object, **more: object) -> int:
    request = {"schema": json.dumps(schema), **more}
    return call("POST", f"{registry}/subjects/{subject}/versions", request)["id"]


def register_in(cluster: Cluster, *types: str) -> list[int]:
    """Runs a registry just long enough to return the ids of these schemas."""
    url = f"http://127.0.0.1:{free_port()}"
    settings = [
        f"--override=kafkastore.bootstrap.servers={cluster.address}",
        f"--override=listeners={url}",
    ]
    with running([MAINSTEM, "registry", "server", *settings], folder()):
        return [eventually(register, url, name, name) for name in types]


def test_a_standby_takes_over_after_a_disaster(old: Cluster, new: Cluster) -> None:
    assert register_in(old, "int", "long") == [1, 2]
    old.create("orders")
    old.write("orders", range(5))

    with Mirror(old, new, ".*") as mirror:
        mirror.catch_up("orders", "_schemas")
        old.nodes[1].kill()
        until_matches(mirror.health, '"broken"')
        forced = mirror.command("finish", "--force")
        assert "orders is promoted, and may lack" in forced.stdout, forced

    new.write("orders", ["next"])
    assert list(new.read("orders")) == list(range(6))
    assert register_in(new, "long", "string") == [2, 100_003]
    assert "mirror from" not in mirror.health()


def test_a_registry_is_copied_with_its_ids(start_dev: Callable[..., Dev]) -> None:
    source, target = (start_dev().addresses["registry"] for _ in range(2))
    register(source, "gone", "int")
    call("DELETE", f"{source}/subjects/gone")
    register(source, "unit", {"type": "enum", "name": "Unit", "symbols": ["KG"]})
    references = [{"name": "Unit", "subject": "unit", "version": 1}]
    register(source, "amount", ["null", "Unit"], references=references)
    call("PUT", f"{source}/config/amount", {"compatibility": "NONE"})

    for schema in ("long", "string"):
        newest = register(source, "amount", schema)
        assert "are the same" in run(MAINSTEM, "schema", "copy", source, target)
        assert call("GET", f"{target}/schemas/ids/{newest}")["schema"] == f'"{schema}"'

    assert register(source, "one", "float") == register(target, "other", "double")
    assert "cannot be copied" in attempt("schema", "copy", source, target).stderr
