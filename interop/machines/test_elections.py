"""Who leads after a power cut on three nodes, each with a file system of its own."""

import os
import signal

from confluent_kafka import Producer
from nodes import Cluster

from suitekit.processes import run
from suitekit.servers import MAINSTEM
from suitekit.waiting import until

# No checkpoint tells a broker what it has lost.
SETTINGS = {"replica.high.watermark.checkpoint.interval.ms": 3_600_000}


def values(cluster, topic):
    cluster.wait_until_end_is_known(topic)
    return [int(value) for _, value in cluster.read(topic)]


def segment(node, topic):
    [file] = node.data.glob(f"{topic}-0/*.log")
    return file


def wait_until_listed(cluster, count):
    """Waits until so many logs count as flushed. The first line of a list is its checksum."""
    lists = [node.data / ".mainstem-flushed-logs" for node in cluster.nodes]
    until(
        "the lists",
        lambda: all(it.read_text().count("\n") > count for it in lists),
        ignoring=(OSError,),
    )


def test_records_survive_that_two_disks_have(tmp_path):
    with Cluster(tmp_path, 3, SETTINGS, disk_mib=1024) as cluster:
        topics = {f"short{node.number}": node for node in cluster.nodes}
        cluster.run("topic", "create", *topics)
        cuts = {}
        for topic, node in topics.items():
            cluster.produce(topic, range(100))
            sizes = cluster.flush(topic).items()
            cuts |= {file: size for file, size in sizes if file.is_relative_to(node.data)}
            cluster.produce(topic, range(100, 150))

        cluster.cut_power(["short*"])
        for segment, size in cuts.items():
            os.truncate(segment, size)
        cluster.start(cluster.nodes)

        for topic in topics:
            cluster.wait_until_in_sync(topic)
            assert values(cluster, topic) == list(range(150)), topic


def test_two_nodes_serve_a_flushed_topic(tmp_path):
    with Cluster(tmp_path, 3, SETTINGS, disk_mib=1024) as cluster:
        cluster.run("topic", "create", "orders", "empty", "--config", "mainstem.durability=flush")
        wait_until_listed(cluster, 2)
        cluster.produce("orders", range(100))

        cluster.cut_power(["__cluster_metadata-0"])
        cluster.start(cluster.nodes[1:])
        cluster.produce("orders", range(100, 150))
        assert values(cluster, "orders") == list(range(150))
        cluster.produce("empty", [1])

        cluster.start(cluster.nodes[:1])
        cluster.wait_until_in_sync("orders")
        assert len({segment(node, "orders").read_bytes() for node in cluster.nodes}) == 1


def test_a_leader_that_returns_late_drops_what_it_alone_had(tmp_path):
    # No node is replaced while the followers are stopped.
    settings = SETTINGS | {"mainstem.durability": "flush", "broker.session.timeout.ms": 9000}
    with Cluster(tmp_path, 3, settings, disk_mib=1024) as cluster:
        leader, *followers = cluster.nodes
        create = ["--create", "--topic", "orders", "--replica-assignment", "0:1:2"]
        run(MAINSTEM, "kafka-topics", "--bootstrap-server", cluster.address, *create)
        wait_until_listed(cluster, 1)
        producer = Producer({"bootstrap.servers": leader.address, "retries": 0, "log_level": 0})
        producer.produce("orders", "1")
        producer.flush()

        for node in followers:
            node.process.send_signal(signal.SIGSTOP)
        producer.produce("orders", "unacknowledged")
        until("the leader's record", lambda: leader.has_bytes("unacknowledged"))
        cluster.cut_power(["orders-0"])

        cluster.start(followers)
        cluster.produce("orders", [2])
        cluster.start([leader])
        cluster.wait_until_in_sync("orders")
        assert values(cluster, "orders") == [1, 2]
        assert len({segment(node, "orders").read_bytes() for node in cluster.nodes}) == 1
