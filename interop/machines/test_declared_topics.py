"""Topics that the variable MAINSTEM_TOPICS declares."""

import pytest
from nodes import Cluster, Node

from suitekit.processes import CommandError, run
from suitekit.servers import MAINSTEM
from suitekit.services import write_settings
from suitekit.waiting import until, until_matches


def describe(cluster):
    return run(MAINSTEM, "kafka-topics", "--bootstrap-server", cluster.address, "--describe")


def test_declared_topics_wait_for_their_brokers_and_change_nothing(tmp_path, monkeypatch):
    with Cluster(tmp_path, 1, {}) as cluster:
        cluster.run("topic", "create", "earlier")
        entries = "earlier:5, orders:6:,\nwide:1:2,users:1:1:compact,"
        entries += "both:::cleanup.policy=[compact,delete]:retention.ms=[604800000],"
        monkeypatch.setenv("MAINSTEM_TOPICS", entries)
        cluster.restart()

        log = cluster.nodes[0].home / "log"
        until_matches(log.read_text, "cannot be created yet")
        assert "differs from its declaration" in log.read_text()
        lines = [line for line in describe(cluster).splitlines() if line.startswith("Topic:")]
        topics = {line.split()[1]: line for line in lines}
        assert topics.keys() == {"earlier", "orders", "users", "both"}
        assert "PartitionCount: 1" in topics["earlier"]
        assert "PartitionCount: 6" in topics["orders"]
        assert "cleanup.policy=compact" in topics["users"]
        assert "compact,delete" in topics["both"] and "retention.ms=604800000" in topics["both"]

        monkeypatch.delenv("MAINSTEM_TOPICS")
        second = Node(tmp_path, 1)
        broker = {"process.roles": "broker", "listeners": f"CLIENTS://{second.address}"}
        write_settings(second.file, cluster.settings_of(second) | broker)
        second.launch()
        cluster.callback(second.kill)
        until("the topic with two replicas", lambda: "wide" in describe(cluster))


@pytest.mark.parametrize(
    ("entries", "reason"),
    [
        ("a:0", "`0` is no number"),
        ("a b", "`a b` in MAINSTEM_TOPICS"),
        ("a:1:1:retention.mss=1", "retention.ms`"),
        ("a:1:1:compacted", "cleanup.policy"),
        ("a,a:2", "`a` twice"),
    ],
)
def test_a_malformed_entry_stops_the_start(tmp_path, monkeypatch, entries, reason):
    monkeypatch.setenv("MAINSTEM_TOPICS", entries)
    with pytest.raises(CommandError, match=f"exit 2\n.*{reason}"):
        run(MAINSTEM, "server", "--override", f"log.dirs={tmp_path}")
