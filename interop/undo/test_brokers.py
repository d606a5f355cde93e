"""What brokers keep, for whom, for how long, and how it comes back."""

import json
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer
from nodes import AUTHORIZER, UNDO, Cluster, with_backups

from suitekit.ports import is_listening
from suitekit.processes import CommandError, kill, run, start, stop
from suitekit.servers import MAINSTEM, metric
from suitekit.waiting import eventually, until, until_matches

QUICK_RETENTION = {
    "log.initial.task.delay.ms": 0,
    "log.retention.check.interval.ms": 300,
    "log.flush.start.offset.checkpoint.interval.ms": 300,
    "log.segment.delete.delay.ms": 0,
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    home = tmp_path_factory.mktemp("three")
    with Cluster(home, 3, UNDO | QUICK_RETENTION | with_backups(home)) as nodes:
        yield nodes


def numbered(first: int, end: int) -> list[tuple[int, str]]:
    return [(number, str(number)) for number in range(first, end)]


def kept(cluster: Cluster, topic: str) -> list[tuple[str, int]]:
    return [(it["kind"], it["offsets"]) for it in cluster.json("undo", "list", topic)]


def delete(cluster: Cluster, topic: str) -> None:
    cluster.run("topic", "delete", topic)
    until("the deletion", lambda: kept(cluster, topic))


def expect_from_each_leader(cluster: Cluster, topic: str, records: list[tuple[int, str]]) -> None:
    for node in cluster.nodes:
        cluster.wait_until_in_sync(topic)
        others = [it.number for it in cluster.nodes if it is not node]
        order = {"topic": topic, "partition": 0, "replicas": [node.number, *others]}
        plan = cluster.home / "plan.json"
        plan.write_text(json.dumps({"version": 1, "partitions": [order]}))

        servers = ["--bootstrap-server", cluster.address]
        reassign = ["kafka-reassign-partitions", "--execute", "--reassignment-json-file", plan]
        elect = ["kafka-leader-election", "--election-type", "preferred", "--partition", 0]
        run(MAINSTEM, *reassign, *servers)
        eventually(run, MAINSTEM, *elect, "--topic", topic, *servers)
        cluster.wait_until_end_is_known(topic)
        assert cluster.read(topic) == records


def test_a_topic_that_was_created_again_gives_way_and_is_kept(cluster: Cluster) -> None:
    cluster.run("topic", "create", "again", "--config", "max.message.bytes=54321")
    cluster.produce("again", range(6))
    cluster.read("again", "billing", commits=True)
    cluster.take_shared("again", 6)
    cluster.produce("again", range(6, 10))
    delete(cluster, "again")
    assert "mainstem undo topic" in cluster.output("undo", "records", "again")
    assert "deleted" not in cluster.output("group", "describe", "billing")

    cluster.produce("again", ["new"])
    assert cluster.read("again", "billing", commits=True) == [(0, "new")]
    cluster.restart()
    with pytest.raises(CommandError, match="--replace"):
        cluster.run("undo", "topic", "again")

    cluster.run("undo", "topic", "again", "--replace")
    assert cluster.read("again", "billing") == numbered(6, 10)
    assert cluster.take_shared("again", 4) == [6, 7, 8, 9]
    assert "54321" in cluster.run("topic", "describe", "again")
    expect_from_each_leader(cluster, "again", numbered(0, 10))

    cluster.run("undo", "topic", "again", "--as", "newer")
    assert cluster.read("newer") == [(0, "new")]
    assert cluster.read("newer", "billing") == []


def test_a_broker_that_has_missed_everything_catches_up(cluster: Cluster) -> None:
    absent = cluster.nodes[2]
    for topic in ("missed", "shorter", "emptied"):
        cluster.produce(topic, range(5))
    point = cluster.make_point()
    cluster.produce("shorter", ["bad"] * 5)
    stop(absent.process)

    cluster.produce("missed", range(5, 10))
    delete(cluster, "missed")
    cluster.run("undo", "topic", "missed", "--as", "renamed")
    delete(cluster, "shorter")
    cluster.restore("shorter", point)
    cluster.produce("shorter", range(5, 10))
    cluster.produce("emptied", range(5, 10))
    cluster.run("topic", "empty", "emptied")

    with pytest.raises(CommandError, match="broker 2 is not running"):
        cluster.run("undo", "purge", "shorter")

    cluster.start([absent])
    cluster.wait_until_in_sync("emptied")
    cluster.run("undo", "records", "emptied")
    for topic in ("renamed", "shorter", "emptied"):
        expect_from_each_leader(cluster, topic, numbered(0, 10))


def test_expired_records_come_back_before_newer_ones(cluster: Cluster) -> None:
    cluster.produce("low", range(100))
    cluster.run("config", "set", "topic", "low", "retention.ms=1")
    until_matches(lambda: kept(cluster, "low"), [("records", 100)])
    notes = [node.data / "low-0/mainstem-removed" for node in cluster.nodes]
    until("retention on all replicas", lambda: all(it.exists() for it in notes))
    with pytest.raises(CommandError, match="raise its retention"):
        cluster.run("undo", "records", "low")

    cluster.run("config", "set", "topic", "low", "retention.ms=-1")
    cluster.restart()
    cluster.produce("low", range(100, 130))
    assert cluster.read("low") == numbered(100, 130)
    assert "100 offsets" in cluster.run("undo", "records", "low")
    cluster.restart()
    expect_from_each_leader(cluster, "low", numbered(0, 130))

    # The undo is not carried out again.
    cluster.run("topic", "empty", "low")
    cluster.restart()
    expect_from_each_leader(cluster, "low", [])


def test_deleted_records_stay_deleted_and_kept_after_a_kill_of_all_nodes(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3, UNDO) as cluster:
        cluster.produce("t", range(10))
        cluster.run("topic", "empty", "t")
        cluster.restart()
        expect_from_each_leader(cluster, "t", [])

        cluster.run("undo", "records", "t")
        assert cluster.read("t") == numbered(0, 10)


def test_an_earlier_deletion_of_records_can_stay(cluster: Cluster) -> None:
    cluster.produce("twice", range(5))
    cluster.run("topic", "empty", "twice")
    cluster.produce("twice", range(5, 10))
    between = run("date", "--utc", "+%FT%T.%3NZ").strip()
    cluster.run("topic", "empty", "twice")

    cluster.run("undo", "records", "twice", "--since", between)
    assert cluster.read("twice") == numbered(5, 10)
    assert kept(cluster, "twice") == [("records", 5)]


@pytest.mark.parametrize("end", ["commit", "abort"])
def test_a_transaction_ends_while_its_topic_is_deleted(cluster: Cluster, end: str) -> None:
    producer = Producer({"bootstrap.servers": cluster.address, "transactional.id": end})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(end, "inside")
    producer.flush()
    delete(cluster, end)
    getattr(producer, f"{end}_transaction")()
    del producer

    assert "a transaction was open" in cluster.output("undo", "topic", end, "--replace")
    cluster.produce(end, ["after"])
    expected = ["inside", "after"] if end == "commit" else ["after"]
    until_matches(lambda: [value for _, value in cluster.read(end)], expected)


def test_a_restored_topic_has_its_offsets_and_a_history(cluster: Cluster) -> None:
    producer = Producer({"bootstrap.servers": cluster.address, "transactional.id": "saved"})
    producer.init_transactions()
    for end in ("commit", "abort", "commit", "abort"):
        producer.begin_transaction()
        for _ in range(3):
            producer.produce("saved", end * 100_000)
        producer.flush()
        getattr(producer, f"{end}_transaction")()
    del producer
    before = cluster.read("saved")
    point = cluster.make_point()

    delete(cluster, "saved")
    cluster.produce("saved", ["new"])
    cluster.make_point()
    bucket = ["-c", cluster.nodes[0].file]
    history = json.loads(run(MAINSTEM, "backup", "list", *bucket, "--topic=saved", "-o", "json"))
    assert history[0]["topic_id"] != history[-1]["topic_id"]
    copy = ["backup", "restore-topic", "saved", *bucket, "--as", "copy"]
    assert "another topic of this name" in cluster.output(*copy)

    with pytest.raises(CommandError, match="--replace"):
        cluster.restore("saved", point)
    cluster.restore("saved", point, "--replace")
    assert history[0]["topic_id"] in cluster.run("topic", "describe", "saved")
    expect_from_each_leader(cluster, "saved", before)

    # Later points have the restored topic.
    point = cluster.make_point()
    delete(cluster, "saved")
    cluster.restore("saved", point)
    assert cluster.read("saved") == before


@pytest.mark.parametrize("verb", ["delete", "empty"])
def test_a_purge_leaves_nothing_on_the_disks(cluster: Cluster, verb: str) -> None:
    secret = f"secret-{verb}"
    cluster.produce(verb, [secret])
    cluster.run("topic", verb, verb)
    until("kept data", lambda: kept(cluster, verb))
    assert any(node.has_bytes(secret) for node in cluster.nodes)

    cluster.run("undo", "purge", verb)
    assert kept(cluster, verb) == []
    until("empty disks", lambda: not any(node.has_bytes(secret) for node in cluster.nodes))


def test_nothing_is_kept_with_zero_or_beyond_its_time(tmp_path: Path) -> None:
    settings = {"mainstem.durability": "os", "mainstem.undo.retention.ms": 0}
    with Cluster(tmp_path, 1, QUICK_RETENTION | settings) as cluster:
        cluster.produce("off", ["secret"])
        cluster.run("topic", "delete", "off")
        assert "mainstem.undo.retention.ms" in cluster.output("undo", "topic", "off")

        cluster.run("config", "set", "broker", 0, "mainstem.undo.retention.ms=2000")
        cluster.produce("deleted", ["secret"])
        cluster.read("deleted", "billing", commits=True)
        cluster.run("topic", "delete", "deleted")
        cluster.produce("expired", ["secret"])
        cluster.run("config", "set", "topic", "expired", "retention.ms=1")
        until("an empty disk", lambda: not cluster.nodes[0].has_bytes("secret"))
        assert cluster.json("undo", "list") == []


def test_the_oldest_kept_data_gives_way_before_the_disk_fills(tmp_path: Path) -> None:
    settings = UNDO | {"mainstem.durability": "os"}
    with Cluster(tmp_path, 1, settings, disk_mib=200) as cluster:
        cluster.produce("old", ["x" * 100_000] * 200)
        cluster.produce("recent", range(10))
        delete(cluster, "old")
        delete(cluster, "recent")

        assert metric(f"http://{cluster.nodes[0].admin}", "mainstem_undo_kept_bytes") > 20_000_000

        disk = cluster.nodes[0].disk
        run("fallocate", "-l", shutil.disk_usage(disk).free - 10_000_000, disk / "filler")
        until("room", lambda: shutil.disk_usage(disk).free > 25_000_000)
        with pytest.raises(CommandError, match="nearly full"):
            cluster.run("undo", "topic", "old")
        cluster.run("undo", "topic", "recent")
        assert cluster.read("recent") == numbered(0, 10)


def test_a_tiered_topic_comes_back_with_its_objects(tmp_path: Path) -> None:
    tier = {
        "mainstem.remote.url": f"file://{tmp_path}/tier",
        "remote.log.manager.task.interval.ms": 100,
    }
    with Cluster(tmp_path, 1, UNDO | QUICK_RETENTION | tier) as cluster:
        settings = ["remote.storage.enable=true", "local.retention.ms=1", "segment.ms=100"]
        cluster.run("topic", "create", "t", *(f"--config={it}" for it in settings))
        cluster.produce("t", range(10))
        until("upload", lambda: not (cluster.nodes[0].data / f"t-0/{0:020}.log").exists())

        assert "compacted or tiered" in cluster.output("undo", "records", "t")
        delete(cluster, "t")
        cluster.restart()
        cluster.run("undo", "topic", "t")
        assert cluster.read("t") == numbered(0, 10)

        delete(cluster, "t")
        cluster.run("undo", "purge", "t")
        until("an empty tier", lambda: not list(tmp_path.glob("tier/**/manifests/*")))


def test_kept_data_needs_the_rights_of_its_topic(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, UNDO | AUTHORIZER) as cluster:

        def allow(user: str, operation: str) -> None:
            acl = ["--allow-principal", f"User:{user}", "--operation", operation, "--topic", "pay"]
            run(MAINSTEM, "kafka-acls", "--bootstrap-server", cluster.address, "--add", *acl)

        cluster.produce("pay", range(3))
        delete(cluster, "pay")
        by_id = ["--id", cluster.json("undo", "list")[0]["id"]]
        allow("owner", "All")

        assert cluster.json("undo", "list") == []
        for command in (["topic", "pay", *by_id], ["records", "pay"], ["purge", "pay"]):
            assert "right Delete" in cluster.output("undo", *command)
        for verb in ("topic", "purge"):
            assert "keep nothing" in cluster.output("undo", verb, "mine", *by_id)

        allow("ANONYMOUS", "Delete")
        assert "right Read" in cluster.output("undo", "topic", "pay", "--as", "mine")
        cluster.run("undo", "topic", "pay")


def test_a_deleted_topic_is_kept_by_default_unless_it_has_a_deadline(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, {}) as cluster:
        for topic in ("orders", "people"):
            cluster.produce(topic, ["a"])
        cluster.run("config", "set", "topic", "people", "max.compaction.lag.ms=1000")
        cluster.run("topic", "delete", "orders", "people")

        until("the deadline", lambda: "people" not in cluster.run("undo", "list"))
        assert "1 offset" in cluster.run("undo", "topic", "orders")


def test_apache_kafka_opens_the_folder_and_finishes_the_deletions(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, UNDO | QUICK_RETENTION | with_backups(tmp_path)) as cluster:
        for topic in ("deleted", "emptied", "undone", "restored"):
            cluster.produce(topic, range(5))
            cluster.read(topic, "billing", commits=True)
            cluster.produce(topic, range(5, 10))
        point = cluster.make_point()
        for topic in ("deleted", "undone", "restored"):
            delete(cluster, topic)
        cluster.run("undo", "topic", "undone")
        cluster.restore("restored", point)
        cluster.run("topic", "empty", "emptied")
        cluster.run("topic", "empty", "undone")
        cluster.run("undo", "records", "undone")

        node = cluster.nodes[0]
        stop(node.process)
        java = ["java", "-XX:TieredStopAtLevel=1", "-cp", os.environ["KAFKA_CLASSES"]]
        kafka = start(*java, "kafka.Kafka", node.file, log=tmp_path / "kafka.log")
        cluster.callback(kill, kafka)
        until("Kafka", lambda: is_listening(int(node.address.split(":")[1])))

        for topic in ("undone", "restored"):
            assert cluster.read(topic) == numbered(0, 10)
            assert cluster.read(topic, "billing") == numbered(5, 10)
        assert cluster.read("emptied") == []
        assert "later release" in cluster.output("undo", "list")
        until("the deletion", lambda: not list(node.data.glob("deleted-*")))
