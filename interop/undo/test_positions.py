"""Positions and results part ways. Each part must then be right, or say why it is not."""

import json
import shutil
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from nodes import AUTHORIZER, POSITIONS, UNDO, Cluster, with_backups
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
        for query in ("TOTALS", "COPIED"):
            pipeline.expect_problem(query, "position")
            pipeline.sql.query(f"ALTER QUERY {query} ACCEPT LOSS")
        pipeline.expect(550, "group", "table", "stream")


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


def copying_cluster(home: Path) -> Cluster:
    settings = with_backups(home) | AUTHORIZER | {"auto.create.topics.enable": "false"}
    return Cluster(home, 1, settings)


def test_no_sink_writes_a_topic_that_was_restored_as_a_copy(tmp_path: Path) -> None:
    with copying_cluster(tmp_path) as cluster:
        pipeline = Pipeline(cluster)
        pipeline.write(60)
        pipeline.settle(60)
        cluster.run("topic", "empty", "orders")
        del pipeline.totals["source"]
        pipeline.write(40)
        pipeline.settle(100)
        point = cluster.make_point()

        cluster.deny("Alter", "--cluster")
        cluster.run("topic", "delete", "orders")
        with pytest.raises(CommandError, match="`connect-sink` runs"):
            cluster.restore("orders", point)
        with at("stopped", pipeline):
            cluster.restore("orders", point)

        pipeline.write(10)
        pipeline.expect_problem("accept-loss sink", "was created again")
        accept_loss(pipeline, "sink")
        pipeline.expect_problem("sink", "with new offsets")
        pipeline.expect_problem("live")
        for query in ("TOTALS", "COPIED"):
            pipeline.expect_problem(query, "position")
        status = f"{pipeline.connect}/connectors/source/status"
        until("the source's warning", lambda: "was created again" in fetch(status))

        pipeline.expect(100, "sink")
        accept_loss(pipeline, "sink")
        pipeline.expect(110, "sink")


@pytest.mark.parametrize("options", [[], ["--skip-groups"]], ids=["newer", "skipped"])
def test_a_copy_holds_a_sink_that_gets_no_offsets(tmp_path: Path, options: list[str]) -> None:
    with copying_cluster(tmp_path) as cluster:
        pipeline = Pipeline(cluster, {"exactly.once.source.support": "enabled"})
        pipeline.write(60)
        pipeline.settle(60)
        point = cluster.make_point()

        target = tmp_path / "newer.txt"
        pipeline.create_connector("newer", "FileStreamSink", topics="orders", file=str(target))
        until("the sink's commit", lambda: not cluster.read("orders", "connect-newer"))
        cluster.make_point()
        with at("stopped", pipeline):
            cluster.run("topic", "delete", "orders")
            cluster.make_point()
            cluster.deny("Alter", "--cluster")
            cluster.restore("orders", point, *options)

        for sink in ("sink", "newer"):
            pipeline.expect_problem(f"accept-loss {sink}", "was created again")
            accept_loss(pipeline, sink)
            pipeline.expect_problem(f"accept-loss {sink}", "with new offsets")
        assert len(target.read_text().splitlines()) == 60
        status = f"{pipeline.connect}/connectors/source/status"
        until("the source's warning", lambda: "was created again" in fetch(status))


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
        pipeline.expect_problem("accept-loss sink", "was created again")
        accept_loss(pipeline, "sink")
        pipeline.expect_problem("TOTALS", "position")
        pipeline.sql.query("ALTER QUERY TOTALS ACCEPT LOSS")
        pipeline.expect(105, "sink", "table", "stream")
        pipeline.expect_problem("live")
        cluster.run("undo", "topic", "orders", "--replace")
        pipeline.expect_problem("accept-loss sink", "was created again")
        accept_loss(pipeline, "sink")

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
        cluster.wait_until_in_sync("orders")
        flushed = cluster.flush("orders")
        pipeline.write(40)
        pipeline.settle(100)

        if moment == "stopped":
            stop(pipeline.worker)
            # The brokers write down their high watermarks meanwhile.
            time.sleep(6)
        cluster.lose_records_since(flushed)
        assert len(cluster.read("orders")) == 60
        # Both partitions grow beyond the lost offsets.
        for partition in (0, 1):
            cluster.run("produce", "orders", "-p", partition, stdin="other\n" * 100)
        if moment == "stopped":
            pipeline.start_worker()

        pipeline.expect_problem("accept-loss source", "has lost its end")
        accept_loss(pipeline, "source")
        pipeline.write(10)
        pipeline.expect(270)


@pytest.mark.parametrize("kind", ["readable", "unreadable"])
def test_a_source_repeats_lost_records_whose_offsets_others_took(tmp_path: Path, kind: str) -> None:
    # Without stored high watermarks, the brokers do not know that they lack records.
    settings = AUTHORIZER | {"replica.high.watermark.checkpoint.interval.ms": 3_600_000}
    with Cluster(tmp_path, 1, settings | {"mainstem.durability": "os"}, disk_mib=400) as cluster:
        pipeline = Pipeline(cluster, {"offset.flush.interval.ms": 3_600_000})
        pipeline.sql.stop()
        if kind == "unreadable":
            cluster.deny("Read", "--topic", "orders")

        def on_disk() -> int:
            segments = cluster.nodes[0].data.glob("orders-*/*.log")
            return sum(it.read_bytes().count(b'{"k":"a"') for it in segments)

        flushed = cluster.flush("orders")
        pipeline.write(50)
        until_matches(on_disk, 50)
        # The source gets its acknowledgement, and seldom has a check in so short a time.
        time.sleep(0.3)
        pipeline.worker.send_signal(signal.SIGSTOP)

        cluster.lose_records_since(flushed)
        for partition in (0, 1):
            cluster.run("produce", "orders", "-p", partition, stdin="other\n" * 100)
        assert on_disk() == 0
        pipeline.worker.send_signal(signal.SIGCONT)
        until("the repeated records", lambda: on_disk() >= 50)


def test_an_election_makes_no_source_start_again(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3, {}) as cluster, ThreadPoolExecutor() as pool:
        pipeline = Pipeline(cluster)
        pipeline.sql.stop()

        def restart_each() -> None:
            for node in cluster.nodes:
                stop(node.process)
                cluster.start([node])
                cluster.wait_until_in_sync("orders")

        restarts = pool.submit(restart_each)
        total = 0
        while not restarts.done():
            pipeline.write(1)
            total += 1
            time.sleep(0.02)
        restarts.result()

        pipeline.totals = {"source": pipeline.totals["source"]}
        pipeline.settle(total)
        assert "may have lost" not in cluster.output("doctor")
        assert "has lost its end" not in (tmp_path / "worker.log").read_text()


def test_the_brokers_report_the_hole_that_a_source_cannot_see(tmp_path: Path) -> None:
    with Cluster(tmp_path, 3, {}, disk_mib=400) as cluster:
        cluster.run("topic", "create", "t", "--config=cleanup.policy=compact")
        cluster.run("produce", "t", "--key", "a", "1")
        cluster.read("t", "billing", commits=True)
        flushed = cluster.flush("t")
        cluster.run("produce", "t", "--key", "b", "2")
        marks = [node.data / "replication-offset-checkpoint" for node in cluster.nodes]
        until(
            "stored high watermarks",
            lambda: all(it.exists() and "t 0 2" in it.read_text() for it in marks),
        )
        cluster.flush("t")

        cluster.lose_records_since(flushed)
        cluster.run("produce", "t", "--key", "c", "3")
        assert cluster.read("t") == [(0, "1"), (2, "3")]
        until_matches(lambda: cluster.output("doctor"), "such as t-0")
