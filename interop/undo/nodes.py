"""A cluster of the binary on loopback, whose nodes can be killed and can have disks of their own."""

import contextlib
import fcntl
import json
import os
import signal
import struct
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from suitekit.ports import free_port
from suitekit.processes import kill, run, start
from suitekit.servers import MAINSTEM
from suitekit.services import HttpService, wait_until_all_ready, write_settings
from suitekit.waiting import TIMEOUT_S, until

Settings = dict[str, object]
UNDO: Settings = {"mainstem.undo.retention.ms": 3_600_000}
AUTHORIZER: Settings = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
POSITIONS = ["__consumer_offsets-*", "__transaction_state-*", "*offset*", "__share*"]
# The request to ext4 that drops all that is not on the disk yet.
SHUTDOWN_WITHOUT_FLUSH = (0x8004587D, struct.pack("I", 2))


class Node(HttpService):
    def __init__(self, home: Path, number: int) -> None:
        self.number = number
        self.home = home / f"node-{number}"
        self.disk = self.home / "disk"
        self.data = self.disk / "data"
        self.file = self.home / "server.properties"
        self.address = f"127.0.0.1:{free_port()}"
        self.controller = f"127.0.0.1:{free_port()}"
        self.admin = f"127.0.0.1:{free_port()}"
        self.disk.mkdir(parents=True)
        command = [MAINSTEM, "server", self.file]
        super().__init__(f"http://{self.admin}/readyz", command, self.home / "log")

    def mount(self) -> None:
        run("mount", "-o", "loop", self.home / "image", self.disk)

    def drop_unwritten(self) -> None:
        assert self.disk.is_mount(), "only the test's own file system may be shut down"
        descriptor = os.open(self.disk, os.O_RDONLY)
        fcntl.ioctl(descriptor, *SHUTDOWN_WITHOUT_FLUSH)
        os.close(descriptor)

    @contextlib.contextmanager
    def tampering(self, calls: str, how: str) -> Iterator[Path]:
        """Changes system calls of the process as strace's `inject` says. Yields their trace."""
        trace = self.home / "trace"
        log = self.home / "strace"
        log.write_text("")
        options = ["-e", f"trace={calls}", "-e", f"inject={calls}:{how}", "-y", "-o", trace]
        tracer = start("strace", "-f", *options, "-p", self.process.pid, log=log)
        try:
            until("strace to attach", lambda: " attached" in log.read_text())
            yield trace
        finally:
            kill(tracer)

    def has_bytes(self, text: str) -> bool:
        """Whether any file of the node has this text."""
        return subprocess.run(["grep", "-rqs", text, self.data], check=False).returncode == 0


class Cluster(contextlib.ExitStack):
    """Nodes that are brokers and controllers. Closing it kills them."""

    def __init__(self, home: Path, count: int, settings: Settings, disk_mib: int = 0) -> None:
        super().__init__()
        self.home = home
        self.nodes = [Node(home, number) for number in range(count)]
        self.address = ",".join(node.address for node in self.nodes)

        cluster_id = run(MAINSTEM, "kafka-storage", "random-uuid").strip()
        for node in self.nodes:
            if disk_mib:
                run("/sbin/mkfs.ext4", "-q", "-m", 0, node.home / "image", f"{disk_mib}M")
                node.mount()
                self.callback(run, "umount", node.disk)
            write_settings(node.file, self.settings_of(node) | settings)
            run(MAINSTEM, "storage", "format", "-c", node.file, "-t", cluster_id)
            self.callback(node.kill)
        self.start(self.nodes)

    def settings_of(self, node: Node) -> Settings:
        voters = ",".join(f"{it.number}@{it.controller}" for it in self.nodes)
        return {
            "node.id": node.number,
            "process.roles": "broker,controller",
            "mainstem.format.empty.folders": "true",
            "listeners": f"CLIENTS://{node.address},CONTROLLER://{node.controller}",
            "listener.security.protocol.map": "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "CLIENTS",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": voters,
            "mainstem.admin.listener": node.admin,
            "log.dirs": node.data,
            "default.replication.factor": len(self.nodes),
            "min.insync.replicas": min(len(self.nodes), 2),
            "group.initial.rebalance.delay.ms": 0,
            "offsets.topic.num.partitions": 2,
            "transaction.state.log.num.partitions": 2,
            "share.coordinator.state.topic.num.partitions": 1,
        }

    def start(self, nodes: list[Node]) -> None:
        for node in nodes:
            node.launch()
        wait_until_all_ready(nodes)

    def restart(self) -> None:
        for node in self.nodes:
            node.kill()
        self.start(self.nodes)

    def cut_power(self, written_back: Iterable[str]) -> None:
        """The kernel has written the logs whose folders match these patterns, and no others."""
        for node in self.nodes:
            node.process.send_signal(signal.SIGSTOP)
        for node in self.nodes:
            logs = [log for it in written_back for log in node.data.glob(f"{it}/*.log")]
            assert logs
            run("sync", *logs)
            node.drop_unwritten()
            node.kill()
            run("umount", node.disk)
            node.mount()

    def flush(self, topic: str) -> dict[Path, int]:
        """Puts everything on the disks, and returns the sizes of a topic's segments."""
        run("sync", "-f", *(node.disk for node in self.nodes))
        segments = [it for node in self.nodes for it in node.data.glob(f"{topic}-*/*.log")]
        assert segments
        return {it: it.stat().st_size for it in segments}

    def lose_records_since(self, flushed: dict[Path, int]) -> None:
        """Cuts the power so that positions stay, and these segments lose all that they may.

        The kernel writes files in its own time, so the cut alone need not take any record.
        """
        self.cut_power(POSITIONS)
        for segment, size in flushed.items():
            os.truncate(segment, size)
        self.start(self.nodes)

    def deny(self, operation: str, *resource: str) -> None:
        """Needs the settings in `AUTHORIZER`."""
        tool = [MAINSTEM, "kafka-acls", "--bootstrap-server", self.address, "--add", *resource]
        run(*tool, "--allow-principal", "User:*", "--operation", "All")
        run(*tool, "--deny-principal", "User:*", "--operation", operation)

    def run(self, *words: object, stdin: str = "") -> str:
        return run(MAINSTEM, *words, "-b", self.address, stdin=stdin)

    def output(self, *words: object) -> str:
        """Returns all that a command prints, whether it succeeds or not."""
        command = [MAINSTEM, *map(str, words), "-b", self.address]
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)
        return done.stdout + done.stderr

    def json(self, *words: object) -> Any:
        return json.loads(self.run(*words, "-o", "json"))

    def produce(self, topic: str, values: Iterable[object]) -> None:
        self.run("produce", topic, stdin="".join(f"{value}\n" for value in values))

    def consumer(self, group: str) -> contextlib.closing[Consumer]:
        settings = {
            "bootstrap.servers": self.address,
            "group.id": group,
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "earliest",
            "fetch.wait.max.ms": 20,
            "check.crcs": True,
            "log_level": 0,
        }
        return contextlib.closing(Consumer(settings))

    def read(
        self, topic: str, group: str = "nobody", commits: bool = False
    ) -> list[tuple[int, str]]:
        """Returns offsets and values from a group's position on, as librdkafka reads them."""
        records = []
        with self.consumer(group) as consumer:
            unread = set(consumer.list_topics(topic, TIMEOUT_S).topics[topic].partitions)
            consumer.assign([TopicPartition(topic, index) for index in unread])
            while unread:
                message = consumer.poll(TIMEOUT_S)
                if not message.error():
                    records.append((message.offset(), message.value().decode()))
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    unread.discard(message.partition())
            if commits and records:
                consumer.commit(asynchronous=False)
        return sorted(records)

    def take_shared(self, topic: str, count: int) -> list[int]:
        """Returns the next numbers that a share group gets."""
        self.run("config", "set", "group", "queue", "share.auto.offset.reset=earliest")
        options = ["--topic", topic, "--group", "queue", "--max-messages", count]
        tool = [MAINSTEM, "kafka-console-share-consumer", "--bootstrap-server", self.address]
        return sorted(map(int, run(*tool, *options).split()))

    def wait_until_in_sync(self, topic: str) -> None:
        with self.consumer("nobody") as consumer:

            def is_whole() -> bool:
                partitions = consumer.list_topics(topic, TIMEOUT_S).topics[topic].partitions
                return {len(it.isrs) for it in partitions.values()} == {len(self.nodes)}

            until("all replicas in sync", is_whole)

    def wait_until_end_is_known(self, topic: str) -> None:
        """A new leader refuses to name the end while its fetches can still show an earlier one."""
        with self.consumer("nobody") as consumer:
            until(
                "the end offset",
                lambda: consumer.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT_S),
                ignoring=(KafkaException,),
            )

    def make_point(self) -> str:
        return self.run("backup", "now").split()[2]

    def restore(self, topic: str, point: str, *options: str) -> str:
        bucket = ["-c", self.nodes[0].file, "--point", point]
        return self.run("backup", "restore-topic", topic, *bucket, *options)


def with_backups(home: Path) -> Settings:
    return {"mainstem.backup.url": f"file://{home}/bucket"}
