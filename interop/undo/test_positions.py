"""Positions and results part ways. Each part must then be right, or say why it is not."""

import json
import shutil
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from nodes import UNDO, Cluster, with_backups
from pipeline import Pipeline

from suitekit.ports import free_port
from suitekit.processes import CommandError, kill, run, start, stop
from suitekit.servers import MAINSTEM
from suitekit.waiting import eventually, until, until_matches
from suitekit.web import fetch

at_both_moments = pytest.mark.parametrize("moment", ["running", "stopped"])


class Mirror:
    """Copies the topic `remote` of another cluster."""

    def __init__(self, origin: Cluster, target: Cluster) -> None:
        self.origin = origin
        self.target = target
        self.log = target.home / "mirror.log"
        origin.run("topic", "create", "remote")
        self.start()
        target.callback(lambda: kill(self.process))

    def start(self) -> None:
        clusters = ["--from", self.origin.address, "--to", self.target.address]
        self.process = start(MAINSTEM, "mirror", *clusters, "--topics", "remote", log=self.log)

    def stop(self) -> None:
        stop(self.process)

    def copy(self, count: int) -> None:
        total = len(self.origin.read("remote")) + count
        self.origin.produce("remote", range(total - count, total))
        until_matches(lambda: len(self.target.read("remote")), total)


class Registry:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.url = f"http://127.0.0.1:{free_port()}"
        self.start()
        cluster.callback(lambda: kill(self.process))

    def start(self) -> None:
        settings = [f"listeners={self.url}", f"kafkastore.bootstrap.servers={self.cluster.address}"]
        overrides = [f"--override={it}" for it in settings]
        log = self.cluster.home / "registry.log"
        self.process = start(MAINSTEM, "registry", "server", *overrides, log=log)

    def stop(self) -> None:
        stop(self.process)

    def register(self, kind: str) -> int:
        url = f"{self.url}/subjects/{kind}/versions"
        return json.loads(eventually(fetch, url, {"schema": json.dumps(kind)}))["id"]


@contextmanager
def at(moment: str, part: Pipeline | Mirror | Registry) -> Iterator[None]:
    if moment == "stopped":
        part.stop()
    yield
    if moment == "stopped":
        part.start()


def accept_loss(pipeline: Pipeline, connector: str) -> None:
    run(MAINSTEM, "connect", "accept-loss", connector, "--url", pipeline.connect)


@at_both_moments
def test_a_restored_input_with_all_records_changes_no_total(tmp_path: Path, moment: str) -> None:
    with Cluster(tmp_path, 1, with_backups(tmp_path)) as cluster:
        pipeline = Pipeline(cluster)
        pipeline.write(60)
        pipeline.settle(60)

        # The point has every record, and offsets that are 40 behind.
        cluster.run("topic", "empty", "orders")
        pipeline.sql.query("PAUSE ALL")
        pipeline.write(40)
        pipeline.expect(100, "sink")
        point = cluster.make_point()
        pipeline.sql.query("RESUME ALL")
        del pipeline.totals["source"]
        pipeline.settle(100)

        before = cluster.read("orders")
        with at(moment, pipeline):
            cluster.run("topic", "delete", "orders")
            cluster.restore("orders", point)
        assert cluster.read("orders") == before

        pipeline.expect_problem("source", "restored from a backup")
        accept_loss(pipeline, "source")
        pipeline.write(10)
        pipeline.expect(110)
        pipeline.expect_health()


@at_both_moments
def test_a_restored_input_that_lacks_records_is_reported(tmp_path: Path, moment: str) -> None:
    with Cluster(tmp_path, 1, with_backups(tmp_path)) as cluster:
        pipeline = Pipeline(cluster)
        pipeline.write(100)
        pipeline.settle(100)
        point = cluster.make_point()
        pipeline.write(50)
        pipeline.settle(150)

        with at(moment, pipeline):
            cluster.run("topic", "delete", "orders")
            cluster.restore("orders", point)
            # Both partitions grow beyond the old positions.
            for partition in (0, 1):
                cluster.run("produce", "orders", "-p", partition, stdin='{"k":"a","v":1}\n' * 200)

        pipeline.expect_problem("source", "restored from a backup")
        pipeline.expect_problem("sink", "has lost its end")
        pipeline.expect_problem("live", "restored from a backup")
        pipeline.expect(550, "group", "table", "stream")
        for query in ("TOTALS", "COPIED"):
            pipeline.expect_problem(query, "position")


def test_offsets_from_a_backup_are_reported(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, with_backups(tmp_path)) as cluster:
        pipeline = Pipeline(cluster)
        pipeline.write(100)
        pipeline.settle(100)
        point = cluster.make_point()

        with at("stopped", pipeline):
            cluster.run("topic", "delete", "orders")
            cluster.run("undo", "purge", "orders")
            assert "group `billing`" in cluster.restore("orders", point)

        pipeline.expect_problem("live", "from a backup")
        pipeline.expect_problem("TOTALS", "position")
        cluster.produce("orders", ['{"k":"a","v":1}'])
        pipeline.expect(101, "group", "sink")


def test_no_sink_writes_a_topic_that_was_restored_as_a_copy(tmp_path: Path) -> None:
    tier = {"mainstem.remote.url": f"file://{tmp_path}/tier"}
    tiered = "--topic-config=remote.storage.enable=true"
    settings = with_backups(tmp_path) | tier | {"auto.create.topics.enable": "false"}
    with Cluster(tmp_path, 1, settings) as cluster:
        pipeline = Pipeline(cluster)
        pipeline.write(60)
        pipeline.settle(60)
        cluster.run("topic", "empty", "orders")
        del pipeline.totals["source"]
        pipeline.write(40)
        pipeline.settle(100)
        point = cluster.make_point()

        cluster.run("topic", "delete", "orders")
        with pytest.raises(CommandError, match="`connect-sink` runs"):
            cluster.restore("orders", point, tiered)
        with at("stopped", pipeline):
            cluster.restore("orders", point, tiered)

        pipeline.write(10)
        pipeline.expect_problem("sink", "with new offsets")
        pipeline.expect_problem("live")
        for query in ("TOTALS", "COPIED"):
            pipeline.expect_problem(query, "position")
        status = f"{pipeline.connect}/connectors/source/status"
        until("the source's warning", lambda: "was created again" in fetch(status))

        pipeline.expect(100, "sink")
        accept_loss(pipeline, "sink")
        pipeline.expect(110, "sink")


@at_both_moments
def test_a_restored_output_is_reported(tmp_path: Path, moment: str) -> None:
    with Cluster(tmp_path, 1, with_backups(tmp_path)) as cluster:
        pipeline = Pipeline(cluster)
        pipeline.write(60)
        pipeline.settle(60)
        point = cluster.make_point()
        pipeline.write(40)
        pipeline.settle(100)

        with at(moment, pipeline):
            for topic in ("copied", "live"):
                cluster.run("topic", "delete", topic)
                cluster.restore(topic, point)

        pipeline.expect_problem("COPIED", "position")
        pipeline.expect_problem("live", "restored from a backup")


@at_both_moments
@pytest.mark.parametrize("side", ["origin", "target"])
def test_a_mirror_stops_at_a_restored_topic(tmp_path: Path, side: str, moment: str) -> None:
    with (
        Cluster(tmp_path / "a", 1, with_backups(tmp_path / "a")) as origin,
        Cluster(tmp_path / "b", 1, with_backups(tmp_path / "b")) as target,
    ):
        restored = origin if side == "origin" else target
        mirror = Mirror(origin, target)
        mirror.copy(10)
        point = restored.make_point()
        mirror.copy(10)

        with at(moment, mirror):
            restored.run("topic", "delete", "remote")
            restored.restore("remote", point, "--replace")
            origin.produce("remote", range(30))
        until_matches(mirror.log.read_text, "accept-loss")


@at_both_moments
def test_a_registry_gives_no_id_twice_after_a_restore(tmp_path: Path, moment: str) -> None:
    with Cluster(tmp_path, 1, with_backups(tmp_path)) as cluster:
        registry = Registry(cluster)
        first = registry.register("string")
        point = cluster.make_point()
        lost = registry.register("long")

        with at(moment, registry):
            cluster.run("topic", "delete", "_schemas")
            cluster.restore("_schemas", point, "--replace")
        assert registry.register("double") > lost
        assert registry.register("string") == first


def test_a_topic_that_was_created_again_gives_way_under_running_parts(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, UNDO | {"num.partitions": 2}) as cluster:
        pipeline = Pipeline(cluster)
        pipeline.write(100)
        pipeline.settle(100)

        cluster.run("topic", "delete", "orders")
        pipeline.write(5)
        pipeline.expect(105, "sink", "table", "stream")
        pipeline.expect_problem("live")
        cluster.run("undo", "topic", "orders", "--replace")

        # Those that have followed the newer topic keep its records, and repeat no others.
        pipeline.write(10)
        pipeline.expect(115, "sink", "table", "stream")
        pipeline.expect(110, "source", "group", "view")


def test_a_topic_is_deleted_and_comes_back_while_records_flow(tmp_path: Path) -> None:
    settings = UNDO | {"auto.create.topics.enable": "false"}
    with Cluster(tmp_path, 3, settings) as cluster, ThreadPoolExecutor() as pool:
        pipeline = Pipeline(cluster)

        def write_steadily() -> None:
            for _ in range(1000):
                pipeline.write(1)
                time.sleep(0.02)

        writing = pool.submit(write_steadily)
        while not writing.done():
            time.sleep(3)
            cluster.run("topic", "delete", "orders")
            time.sleep(2)
            eventually(cluster.run, "undo", "topic", "orders")

        pipeline.expect(1000, "source", "group", "table", "stream", "view")
        until("the sink", lambda: pipeline.totals["sink"]() >= 1000)
        pipeline.expect_health()


def test_every_part_outlasts_the_retention_of_offsets(tmp_path: Path) -> None:
    settings = {"offsets.retention.minutes": 1, "offsets.retention.check.interval.ms": 500}
    with Cluster(tmp_path, 1, settings) as cluster, Cluster(tmp_path / "a", 1, settings) as origin:
        pipeline = Pipeline(cluster)
        mirror = Mirror(origin, cluster)
        registry = Registry(cluster)
        pipeline.write(100)
        pipeline.settle(100)
        mirror.copy(10)
        first = registry.register("string")
        assert cluster.take_shared("remote", 10) == list(range(10))

        with at("stopped", pipeline), at("stopped", mirror), at("stopped", registry):
            cluster.read("orders", "witness", commits=True)
            until("expiry", lambda: "witness" not in cluster.run("group", "list"), 240)

        pipeline.write(10)
        pipeline.expect(110, "source", "table", "stream", "view", "sink")
        pipeline.expect_health()
        mirror.copy(10)
        assert registry.register("long") == first + 1
        assert cluster.take_shared("remote", 10) == list(range(10, 20))


POSITIONS = ["__consumer_offsets-*", "__transaction_state-*", "*offset*", "__share*"]
RESULTS = ["orders-*", "copied-*", "TOTALS-*", "live-*", "remote-*", "_confluent-ksql-*"]


@pytest.mark.parametrize("written_back", [POSITIONS, RESULTS], ids=["positions", "results"])
def test_exactly_once_work_outlasts_a_power_cut(tmp_path: Path, written_back: list[str]) -> None:
    with (
        Cluster(tmp_path, 3, {}, disk_mib=400) as cluster,
        Cluster(tmp_path / "a", 1, {}) as origin,
    ):
        pipeline = Pipeline(cluster, {"exactly.once.source.support": "enabled"})
        mirror = Mirror(origin, cluster)
        registry = Registry(cluster)
        pipeline.write(100)
        pipeline.settle(100)
        mirror.copy(10)
        run("sync", "-f", *(node.disk for node in cluster.nodes))

        pipeline.write(50)
        pipeline.settle(150)
        mirror.copy(10)
        first = registry.register("string")
        for process in (pipeline.worker, pipeline.sql.process, mirror.process, registry.process):
            kill(process)
        cluster.cut_power(written_back)
        shutil.rmtree(pipeline.sql.home / "state")

        cluster.start(cluster.nodes)
        for part in (pipeline, mirror, registry):
            part.start()
        pipeline.write(10)
        pipeline.expect(160, "source", "table", "stream", "view")
        mirror.copy(10)
        assert registry.register("long") == first + 1

        # These promise each record at least once.
        until("the others", lambda: min(pipeline.totals[it]() for it in ("sink", "group")) >= 160)


@at_both_moments
def test_a_source_reports_the_records_that_a_power_cut_took(tmp_path: Path, moment: str) -> None:
    with Cluster(tmp_path, 3, {}, disk_mib=400) as cluster:
        pipeline = Pipeline(cluster)
        pipeline.sql.stop()
        pipeline.totals = {"source": pipeline.totals["source"]}
        pipeline.write(60)
        pipeline.settle(60)

        # A cut that takes no record is no loss.
        run("sync", "-f", *(node.disk for node in cluster.nodes))
        cluster.cut_power(POSITIONS)
        cluster.start(cluster.nodes)
        pipeline.write(40)
        pipeline.settle(100)

        if moment == "stopped":
            stop(pipeline.worker)
            # The brokers write down their high watermarks meanwhile.
            time.sleep(6)
        cluster.cut_power(POSITIONS)
        cluster.start(cluster.nodes)
        survivors = len(cluster.read("orders"))
        if survivors == 100:
            pytest.skip("the kernel had written the records")
        # Both partitions grow beyond the lost offsets.
        for partition in (0, 1):
            cluster.run("produce", "orders", "-p", partition, stdin="other\n" * 100)
        if moment == "stopped":
            pipeline.start_worker()

        pipeline.expect_problem("accept-loss source", "has lost its end")
        accept_loss(pipeline, "source")
        pipeline.write(10)
        pipeline.expect(survivors + 210)


def test_a_source_repeats_lost_records_that_it_had_not_committed(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3, {}, disk_mib=400) as cluster:
        pipeline = Pipeline(cluster, {"offset.flush.interval.ms": 3_600_000})
        pipeline.sql.stop()
        run("sync", "-f", *(node.disk for node in cluster.nodes))
        pipeline.write(50)
        pipeline.expect(50, "source")

        cluster.cut_power(POSITIONS)
        cluster.start(cluster.nodes)
        until("all records", lambda: len(cluster.read("orders")) >= 50)
