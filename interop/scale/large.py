"""Measures a large cluster at rest, in a failover and in a rolling restart.

`cargo xtask bench large [--brokers 12] [--partitions 20000] [--groups 1000]` runs it. All nodes
share one machine, so compare the CPU time of two sizes to see what grows faster than the cluster.
The run fails if an acknowledged record or a committed offset is missing at its end.
"""

import argparse
import asyncio
import resource
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from statistics import mean

from cluster import REPLICAS, Cluster, Node
from confluent_kafka import (
    ConsumerGroupTopicPartitions,
    KafkaException,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic
from members import Member, start_members
from writes import Partition, produce_to_all

from suitekit.measurements import CpuTimer, open_files, own_memory_mib, report
from suitekit.processes import run
from suitekit.waiting import TIMEOUT_S, until

PARTITIONS_PER_TOPIC = 100
REST_S = 10
# These commit once. A member's next commit would hide a loss.
IDLE_GROUPS = [f"idle-{n}" for n in range(100)]


class Benchmark:
    def __init__(self, cluster: Cluster, partitions: int, groups: int) -> None:
        self.cluster = cluster
        self.topics = [f"topic-{n}" for n in range(max(1, partitions // PARTITIONS_PER_TOPIC))]
        self.partitions = [(it, n) for it in self.topics for n in range(PARTITIONS_PER_TOPIC)]
        self.members = [
            Member(f"group-{n}", self.topics[n % len(self.topics)]) for n in range(groups)
        ]
        self.admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
        self.last_offsets: dict[Partition, int] = {}

    @contextmanager
    def timed(self, name: str) -> Iterator[None]:
        began, cpu = time.monotonic(), self.cluster.cpu_seconds()
        yield
        report(name, "s", time.monotonic() - began)
        report(f"{name}, all nodes", "CPU-s", self.cluster.cpu_seconds() - cpu)

    def fill(self) -> None:
        self.rest("empty")
        with self.timed("create the partitions, and write to each"):
            for topic in self.topics:
                self.create(topic, PARTITIONS_PER_TOPIC)
            self.write(self.partitions)
            self.wait_until_in_sync()
        self.rest("with partitions")

        start_members(self.members, [node.port for node in self.cluster.brokers])
        self.wait_for_commits()
        self.commit_idle_groups()
        self.rest("with groups")

        broker = self.cluster.brokers[0]
        report("metrics of a broker", "KiB", len(broker.metrics()) / 1024)
        report("disk of a broker", "MiB", int(run("du", "-sm", broker.folder).split()[0]))

    def rest(self, state: str) -> None:
        """Reports what the average node takes while nobody produces."""
        timers = {node: CpuTimer(node.process.pid) for node in self.cluster.nodes}
        time.sleep(REST_S)
        roles = {"broker": self.cluster.brokers, "controller": self.cluster.controllers}
        for role, nodes in roles.items():
            pids = [node.process.pid for node in nodes]
            cpu = mean(timers[node].seconds() for node in nodes)
            report(f"{state}: CPU of a {role}", "% of a core", 100 * cpu / REST_S)
            report(f"{state}: memory of a {role}", "MiB", mean(map(own_memory_mib, pids)))
            report(f"{state}: open files of a {role}", "files", mean(map(open_files, pids)))

    def fail_broker(self) -> None:
        victim = self.cluster.brokers[-1]
        led = self.by_leader(self.partitions)[victim.port]
        with self.timed("kill a broker, and write to each partition that it led"):
            victim.kill()
            self.write(led)
        with self.timed("start it, until all replicas are in sync"):
            self.start(victim)

    def fail_controller(self) -> None:
        victim = self.cluster.active_controller()
        with self.timed("kill the active controller, and create a topic"):
            victim.kill()
            self.create("after-failover", 1)

        began = time.monotonic()
        victim.start()
        report("start of a controller", "s", time.monotonic() - began)
        report("start of a controller, itself", "CPU-s", victim.cpu_seconds())

    def restart_brokers(self) -> None:
        with self.timed("rolling restart of the brokers"):
            for node in self.cluster.brokers:
                node.stop()
                self.start(node)

    def check(self) -> None:
        self.write(self.partitions)
        self.wait_for_commits()

        lookups = {}
        for group in IDLE_GROUPS:
            lookups |= self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])
        for offset, group in enumerate(IDLE_GROUPS):
            stored = lookups[group].result()
            assert [it.offset for it in stored.topic_partitions] == [offset], group
        report("groups that had to join again", "groups", sum(it.joins > 1 for it in self.members))

    def commit_idle_groups(self) -> None:
        for offset, group in enumerate(IDLE_GROUPS):
            position = TopicPartition(self.topics[0], 0, offset)
            request = ConsumerGroupTopicPartitions(group, [position])
            self.admin.alter_consumer_group_offsets([request])[group].result()

    def create(self, topic: str, partitions: int) -> None:
        self.admin.create_topics([NewTopic(topic, partitions, REPLICAS)])[topic].result()

    def write(self, partitions: list[Partition]) -> None:
        """Writes one record to each, with `acks=all`."""
        missing = set(partitions)

        def attempt() -> bool:
            offsets = asyncio.run(produce_to_all(self.by_leader(sorted(missing))))
            for partition, offset in offsets.items():
                assert offset > self.last_offsets.get(partition, -1), f"{partition} lost a record"
            self.last_offsets |= offsets
            missing.difference_update(offsets)
            return not missing

        until("a write to each partition", attempt, ignoring=(KafkaException, KeyError))

    def by_leader(self, partitions: list[Partition]) -> dict[int, list[Partition]]:
        """Groups them by their leader's port. Raises `KeyError` while one has no leader."""
        metadata = self.admin.list_topics(timeout=TIMEOUT_S)
        by_port = defaultdict(list)
        for topic, index in partitions:
            leader = metadata.topics[topic].partitions[index].leader
            by_port[metadata.brokers[leader].port].append((topic, index))
        return by_port

    def start(self, broker: Node) -> None:
        broker.start()
        self.wait_until_in_sync()

    def wait_until_in_sync(self) -> None:
        """Asks for one topic at a time, so that the waiting costs the brokers little."""

        def is_in_sync(topic: str) -> bool:
            partitions = self.admin.list_topics(topic, TIMEOUT_S).topics[topic].partitions
            return {len(it.isrs) for it in partitions.values()} == {REPLICAS}

        has_groups = any(member.committed for member in self.members)
        for topic in self.topics + (["__consumer_offsets"] if has_groups else []):
            until(f"replicas of {topic}", partial(is_in_sync, topic), ignoring=(KafkaException,))

    def wait_for_commits(self) -> None:
        before = {member: member.committed for member in self.members}
        until("a commit of each group", lambda: all(it.committed > before[it] for it in before))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--brokers", type=int, default=12)
    parser.add_argument("--partitions", type=int, default=20_000)
    parser.add_argument("--groups", type=int, default=1000)
    parser.add_argument("--keep", type=Path, help="a new folder in which data and logs stay")
    options = parser.parse_args()

    # Each group has a connection.
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))

    with (
        tempfile.TemporaryDirectory(prefix="mainstem-large-") as temporary,
        closing(Cluster(options.keep or Path(temporary), options.brokers)) as cluster,
    ):
        benchmark = Benchmark(cluster, options.partitions, options.groups)
        benchmark.fill()
        benchmark.fail_broker()
        benchmark.restart_brokers()
        benchmark.fail_controller()
        benchmark.check()


if __name__ == "__main__":
    main()
