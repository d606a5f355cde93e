"""A log and its remote tier part ways. Readers get the right records, or `doctor` says why not."""

import os
import shutil
from pathlib import Path

import pytest
from confluent_kafka import Producer
from nodes import Cluster, Settings, with_backups
from pipeline import Pipeline

from suitekit.processes import run
from suitekit.servers import MAINSTEM
from suitekit.waiting import TIMEOUT_S, until, until_matches

TIERED = ["--config=remote.storage.enable=true", "--config=local.retention.ms=1"]


def with_tier(home: Path) -> Settings:
    return with_backups(home) | {
        "mainstem.remote.url": f"file://{home}/tier",
        "remote.log.manager.task.interval.ms": 200,
        "auto.create.topics.enable": "false",
    }


def wait_until_only_tiered(cluster: Cluster, topic: str) -> None:
    def is_empty() -> bool:
        segments = [it for node in cluster.nodes for it in node.data.glob(f"{topic}-?/*.log")]
        try:
            return not any(it.stat().st_size for it in segments)
        except FileNotFoundError:
            return False

    until("empty local logs", is_empty)


def upload(cluster: Cluster, numbers: range) -> None:
    cluster.produce("t", numbers)
    wait_until_only_tiered(cluster, "t")


def numbered(first_offset: int, *parts: range) -> list[tuple[int, str]]:
    return list(enumerate((str(it) for part in parts for it in part), first_offset))


def test_a_restored_topic_gets_a_new_tier(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3, with_tier(tmp_path)) as cluster:
        cluster.run("topic", "create", "t", *TIERED)
        upload(cluster, range(10))
        cluster.run("topic", "empty", "t")
        points = []
        for end in (10, 20, 30):
            points.append((cluster.make_point(), end))
            upload(cluster, range(end, end + 10))
        cluster.run("topic", "empty", "t")

        # The later points need objects that the first restores have dropped from the tier.
        for point, end in points:
            cluster.run("topic", "delete", "t")
            cluster.restore("t", point)
            cluster.wait_until_in_sync("t")
            upload(cluster, range(100, 150))
            assert cluster.read("t") == numbered(10, range(10, end), range(100, 150))

        cluster.restart()
        assert cluster.read("t") == numbered(10, range(10, 30), range(100, 150))
        assert "accept-loss" not in cluster.output("doctor")


def test_a_partition_that_no_point_has_does_not_come_back(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, with_tier(tmp_path)) as cluster:

        def add_partition(value: str) -> None:
            cluster.run("topic", "alter", "t", "--partitions", 2)
            cluster.run("produce", "t", "-p", 1, value)
            wait_until_only_tiered(cluster, "t")

        cluster.run("topic", "create", "t", *TIERED)
        upload(cluster, range(1))
        point = cluster.make_point()
        add_partition("undone")
        cluster.run("topic", "delete", "t")
        cluster.restore("t", point)
        add_partition("new")
        assert cluster.read("t") == [(0, "0"), (0, "new")]
        assert not list(tmp_path.glob("tier/**/loss"))


def test_a_share_group_goes_on_in_a_restored_table_with_aborts(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, with_tier(tmp_path) | {"log.cleaner.backoff.ms": 200}) as cluster:

        def transact(numbers: range) -> None:
            """Commits the numbers under ten keys, and then aborts other values for those."""
            producer = Producer({"bootstrap.servers": cluster.address, "transactional.id": "t"})
            producer.init_transactions(TIMEOUT_S)
            for sign, end in [(1, producer.commit_transaction), (-1, producer.abort_transaction)]:
                producer.begin_transaction()
                for number in numbers:
                    producer.produce("t", str(sign * number), str(number % 10))
                producer.flush(TIMEOUT_S)
                end(TIMEOUT_S)
            until_matches(lambda: [int(it) for _, it in cluster.read("t")], list(numbers))

        compacted = ["--config=cleanup.policy=compact", "--config=min.cleanable.dirty.ratio=0"]
        cluster.run("topic", "create", "t", *TIERED, *compacted)
        cluster.run("config", "set", "group", "queue", "share.isolation.level=read_committed")
        transact(range(10, 20))
        assert cluster.take_shared("t", 10) == list(range(10, 20))
        transact(range(20, 30))
        saved = cluster.read("t")
        point = cluster.make_point()
        transact(range(30, 40))

        cluster.run("topic", "delete", "t")
        cluster.restore("t", point)
        assert cluster.read("t") == saved
        assert cluster.take_shared("t", 10) == list(range(20, 30))
        transact(range(40, 50))
        assert cluster.take_shared("t", 10) == list(range(40, 50))


def test_a_restored_tiered_input_changes_no_total(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, with_tier(tmp_path)) as cluster:
        pipeline = Pipeline(cluster)
        cluster.run("topic", "alter", "orders", *TIERED)
        pipeline.write(100)
        pipeline.settle(100)
        wait_until_only_tiered(cluster, "orders")
        point = cluster.make_point()

        cluster.run("topic", "delete", "orders")
        cluster.restore("orders", point)
        cluster.produce("orders", ['{"k":"a","v":1}'] * 10)
        pipeline.expect(110)


def test_a_cluster_goes_back_to_before_the_restore_of_a_topic(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, with_tier(tmp_path)) as cluster:
        cluster.run("topic", "create", "t", *TIERED)
        upload(cluster, range(10))
        point = cluster.make_point()
        cluster.run("topic", "delete", "t")
        cluster.restore("t", point)
        upload(cluster, range(100, 120))

        node = cluster.nodes[0]
        node.kill()
        shutil.rmtree(node.data)
        options = ["--point", point, "--brokers", 0, "--name", "again", "--adopt"]
        run(MAINSTEM, "restore", "-c", node.file, *options)
        cluster.start([node])
        upload(cluster, range(10, 40))
        assert cluster.read("t") == numbered(0, range(40))


def test_a_tiered_topic_that_would_fill_the_disk_is_copied(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, with_tier(tmp_path), disk_mib=200) as cluster:
        cluster.run("topic", "create", "t", *TIERED)
        for _ in range(5):
            cluster.produce("t", ["x" * 500_000] * 40)
            wait_until_only_tiered(cluster, "t")
        bucket = ["-c", cluster.nodes[0].file, "--point", cluster.make_point()]
        cluster.run("topic", "delete", "t")

        said = cluster.output("backup", "restore-topic", "t", *bucket)
        assert "lack the room" in said
        assert "200 records" in said


@pytest.mark.parametrize("moment", ["running", "stopped"])
def test_an_older_copy_of_the_bucket_is_reported(tmp_path: Path, moment: str) -> None:
    with Cluster(tmp_path, 1, with_tier(tmp_path)) as cluster:
        cluster.run("topic", "create", "t", *TIERED)
        upload(cluster, range(10))
        shutil.copytree(tmp_path / "tier", tmp_path / "older")
        upload(cluster, range(10, 20))

        if moment == "stopped":
            cluster.nodes[0].kill()
        (tmp_path / "tier").rename(tmp_path / "newer")
        (tmp_path / "older").rename(tmp_path / "tier")
        if moment == "stopped":
            cluster.start(cluster.nodes)
        cluster.produce("t", range(20, 50))
        until_matches(lambda: cluster.output("doctor"), "10 to 19")


def test_uploads_go_on_after_a_pause_longer_than_offsets_are_kept(tmp_path: Path) -> None:
    settings = {"offsets.retention.minutes": 1, "offsets.retention.check.interval.ms": 500}
    with Cluster(tmp_path, 1, with_tier(tmp_path) | settings) as cluster:
        cluster.run("topic", "create", "t", *TIERED)
        upload(cluster, range(10))
        paused = ["--config=remote.log.copy.disable=true", "--config=local.retention.ms=-2"]
        cluster.run("topic", "alter", "t", *paused)
        cluster.produce("t", range(10, 20))
        cluster.read("t", "witness", commits=True)
        until("expiry", lambda: "witness" not in cluster.run("group", "list"), 240)

        cluster.restart()
        cluster.run("topic", "alter", "t", "--config=remote.log.copy.disable=false", *TIERED)
        upload(cluster, range(20, 30))
        assert cluster.read("t") == numbered(0, range(30))


def test_tiered_records_outlast_a_power_cut_that_takes_their_segments(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3, with_tier(tmp_path), disk_mib=400) as cluster:
        cluster.run("topic", "create", "t", TIERED[0], "--config=segment.ms=1")
        cluster.produce("t", range(10))
        cluster.produce("t", [10])
        until("an upload", lambda: list(tmp_path.glob("tier/**/manifests/*.copy")))

        cluster.cut_power(["__cluster_metadata-0"])
        for segment in tmp_path.glob("node-*/disk/data/t-0/*.log"):
            os.truncate(segment, 0)
        cluster.start(cluster.nodes)
        cluster.produce("t", range(100, 130))
        cluster.run("topic", "alter", "t", *TIERED)
        wait_until_only_tiered(cluster, "t")

        records = cluster.read("t")
        assert records[0] == (0, "0")
        assert [value for _, value in records[-30:]] == [str(it) for it in range(100, 130)]
