"""A share group gets every record when its state and its topic part ways."""

import time
from pathlib import Path

import pytest
from nodes import UNDO, Cluster, with_backups

from suitekit.processes import start, stop
from suitekit.servers import MAINSTEM
from suitekit.waiting import until

QUICK_PRUNING = {"share.coordinator.state.topic.prune.interval.ms": 100}


def handle(cluster: Cluster, numbers: range) -> None:
    cluster.produce("t", numbers)
    assert cluster.take_shared("t", len(numbers)) == list(numbers)


@pytest.mark.parametrize("way", ["undo", "restore"])
def test_the_group_goes_on_where_it_was(tmp_path: Path, way: str) -> None:
    settings = UNDO if way == "undo" else with_backups(tmp_path)
    with Cluster(tmp_path, 1, settings | QUICK_PRUNING) as cluster:
        handle(cluster, range(10))
        cluster.produce("t", range(10, 20))
        point = cluster.make_point() if way == "restore" else None

        cluster.run("topic", "delete", "t")
        cluster.restart()
        # Several rounds of pruning pass.
        time.sleep(2)
        if point:
            cluster.restore("t", point)
        else:
            cluster.run("undo", "topic", "t")
        assert cluster.take_shared("t", 10) == list(range(10, 20))


@pytest.mark.parametrize("moment", ["running", "stopped"])
def test_the_group_gets_what_follows_a_restore_point(tmp_path: Path, moment: str) -> None:
    settings = with_backups(tmp_path) | {"auto.create.topics.enable": "false"}
    with Cluster(tmp_path, 3, settings) as cluster:
        cluster.run("topic", "create", "t")
        handle(cluster, range(10))
        point = cluster.make_point()
        handle(cluster, range(10, 20))

        output = tmp_path / "consumer.log"
        tool = [MAINSTEM, "kafka-console-share-consumer", "--bootstrap-server", cluster.address]
        command = [*tool, "--topic", "t", "--group", "queue"]

        def received() -> list[int]:
            return [int(it) for it in output.read_text().splitlines() if it.isdigit()]

        if moment == "running":
            cluster.callback(stop, start(*command, log=output))
            cluster.produce("t", [20])
            until("a member", received)
        cluster.run("topic", "delete", "t")
        cluster.restore("t", point)
        cluster.produce("t", range(100, 130))
        if moment == "stopped":
            cluster.callback(stop, start(*command, log=output))

        until("the last record", lambda: 129 in received())
        assert [it for it in received() if it != 20] == list(range(100, 130))


def test_a_restore_says_when_the_group_begins_anew(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, with_backups(tmp_path)) as cluster:
        handle(cluster, range(10))
        bucket = ["-c", cluster.nodes[0].file, "--point", cluster.make_point()]
        cluster.run("topic", "alter", "t", "--partitions", 2)
        cluster.run("topic", "delete", "t")

        assert "share groups begin anew" in cluster.output("backup", "restore-topic", "t", *bucket)
        assert cluster.take_shared("t", 10) == list(range(10))


@pytest.mark.parametrize("lost", ["t", "__share_group_state"])
def test_the_group_skips_nothing_after_a_power_cut(tmp_path: Path, lost: str) -> None:
    with Cluster(tmp_path, 3, {}, disk_mib=400) as cluster:
        handle(cluster, range(10))
        flushed = cluster.flush(lost)
        handle(cluster, range(10, 20))
        cluster.flush("t")

        cluster.lose_records_since(flushed)
        cluster.produce("t", range(20, 50))
        unhandled = range(20 if lost == "t" else 10, 50)
        assert cluster.take_shared("t", len(unhandled)) == list(unhandled)
