"""Three brokers in three racks, and a steady load for them."""

import itertools
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Self

from clusters import OURS, Cluster, Node, Settings, attempt
from confluent_kafka import KafkaError, Message

from suitekit.processes import run
from suitekit.servers import MAINSTEM, metric
from suitekit.waiting import TIMEOUT_S, until

BUCKET = {"mainstem.replication": "bucket"}
NEAREST = {"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"}
LARGE_BATCHES = {"batch.size": 1_000_000, "linger.ms": 100}
RECORD_BYTES = 10_000

CROSSED = "mainstem_replication_cross_rack_bytes_total"
DOWNLOADED = 'mainstem_replication_bucket_bytes_total{direction="download"}'
FAILURES = "mainstem_replication_bucket_failures_total"
FALLBACK = "mainstem_replication_bucket_fallback"
SHRINKS = "kafka_server_replicamanager_isrshrinks_total"


class ZonedCluster(Cluster):
    def __init__(self, settings: Settings, voters: tuple[int, ...] = (1, 2, 3)) -> None:
        super().__init__("zones", (1, 2, 3), voters, {"min.insync.replicas": 2} | settings)
        for node in self.brokers:
            node.own_settings["broker.rack"] = f"zone-{node.id}"

    def run(self, *words: object) -> str:
        return run(MAINSTEM, *words, "-b", self.address)

    def doctor(self) -> str:
        return " ".join(attempt("doctor", "-b", self.address).stdout.split())

    def switch(self, topic: str, path: str) -> None:
        self.run("config", "set", "topic", topic, f"mainstem.replication={path}")

    def total(self, name: str) -> float:
        ours = [node for node in self.brokers if node.software == OURS and node.is_running()]
        return sum(metric_of(node, name) for node in ours)

    def wait_for_more(self, name: str, amount: float = 1) -> None:
        before = self.total(name)
        until(f"more of {name}", lambda: self.total(name) >= before + amount)

    def wait_for_equal_replicas(self, topic: str) -> None:
        def checksum(node: Node) -> str:
            segments = sorted(node.data.glob(f"{topic}-*[0-9]/*.log"))
            assert segments
            return run("sh", "-c", 'cat "$@" | cksum', "-", *segments)

        until("equal replicas", lambda: len(set(map(checksum, self.brokers))) == 1)


def metric_of(node: Node, name: str) -> float:
    return metric(f"http://{node.addresses['admin']}", name)


class Load:
    """Writes numbered records at a fixed rate, in the background. All must be acknowledged."""

    def __init__(
        self, cluster: ZonedCluster, topic: str, records_per_s: int, settings: Settings
    ) -> None:
        self.cluster = cluster
        self.topic = topic
        self.records_per_s = records_per_s
        self.partitions = len(cluster.topics()[topic].partitions)
        self.producer = cluster.producer(
            {"compression.type": "none", "enable.idempotence": True} | settings
        )
        self.latencies_s: list[float] = []
        self.errors: list[KafkaError] = []
        self.is_over = threading.Event()

    def __enter__(self) -> Self:
        self.writing = ThreadPoolExecutor(1).submit(self.write)
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over.set()
        self.writing.result()
        assert self.producer.flush(TIMEOUT_S) == 0
        assert not self.errors, self.errors[0]

    def write(self) -> None:
        value = os.urandom(RECORD_BYTES)
        self.producer.list_topics(self.topic, TIMEOUT_S)
        began = time.monotonic()
        for number in itertools.count():
            # Latencies count from this time, so a producer that falls behind hides no pause.
            due = began + number / self.records_per_s
            while (left := due - time.monotonic()) > 0:
                self.producer.poll(max(left, 0.001))
            if self.is_over.is_set():
                return

            report = partial(self.record_delivery, due)
            self.producer.produce(
                self.topic, value, str(number), number % self.partitions, on_delivery=report
            )
            self.producer.poll(0)

    def record_delivery(self, due: float, error: KafkaError | None, _: Message) -> None:
        self.latencies_s.append(time.monotonic() - due)
        if error:
            self.errors.append(error)

    def percentile_ms(self, percent: int) -> float:
        return 1000 * sorted(self.latencies_s)[(len(self.latencies_s) - 1) * percent // 100]

    def check_records(self) -> None:
        for partition in range(self.partitions):
            found = [int(it.key) for it in self.cluster.read(self.topic, partition).values()]
            assert found == list(range(partition, len(self.latencies_s), self.partitions))
        self.cluster.wait_for_equal_replicas(self.topic)
