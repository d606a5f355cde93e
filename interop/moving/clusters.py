"""Clusters on loopback whose nodes run Apache Kafka or Mainstem on the same folders."""

import base64
import os
import signal
import subprocess
import uuid
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple, Self

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic

from suitekit.ports import free_port
from suitekit.processes import run
from suitekit.servers import MAINSTEM, folder
from suitekit.services import Service, write_settings
from suitekit.waiting import TIMEOUT_S, attempts, until

KAFKA, OURS = "Kafka", "Mainstem"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx600m"]
LOGGING = f"-Dlog4j2.configurationFile={Path(__file__).with_name('log4j2.properties')}"
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS;User:admin",
}
SMALL = {
    "offsets.topic.num.partitions": 2,
    "transaction.state.log.num.partitions": 2,
    "share.coordinator.state.topic.num.partitions": 1,
    "log.cleaner.dedupe.buffer.size": 4 << 20,
    "log.cleaner.backoff.ms": 1000,
    "log.index.size.max.bytes": 65536,
    "group.initial.rebalance.delay.ms": 0,
    "initial.broker.registration.timeout.ms": 400_000,
    "controller.quorum.fetch.timeout.ms": 6000,
}
Settings = dict[str, Any]


class Record(NamedTuple):
    key: bytes | None
    value: bytes | None
    timestamp: int
    headers: Any


def log_path(name: str) -> Path:
    return Path(os.environ.get("SUITE_LOGS") or folder()) / f"{name}.log"


def attempt(*words: object) -> subprocess.CompletedProcess[str]:
    """Runs a command that may fail."""
    command = [MAINSTEM, *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)


def results(futures: dict[Any, Any]) -> list[Any]:
    return [future.result() for future in futures.values()]


def new_id() -> str:
    return "M" + base64.urlsafe_b64encode(uuid.uuid4().bytes).decode()[1:22]


class Node(Service):
    start_timeout_s = 400
    stop_signal = signal.SIGTERM

    def __init__(self, cluster: Cluster, number: int) -> None:
        super().__init__([], log_path(f"{cluster.name}-{number}"))
        self.cluster = cluster
        self.id = number
        self.data = cluster.home / str(number)
        self.log.write_text("")
        self.addresses = {
            use: f"127.0.0.1:{free_port()}" for use in ("broker", "controller", "admin")
        }
        self.roles: list[str] = []
        self.own_settings: Settings = {}
        self.software = OURS
        # A command that runs the server, such as `nsenter`.
        self.launcher: list[object] = []
        self.earlier_starts = 0

    def settings(self) -> Settings:
        listeners = ",".join(f"{role.upper()}://{self.addresses[role]}" for role in self.roles)
        return {
            "node.id": self.id,
            "process.roles": ",".join(self.roles),
            "listeners": listeners,
            "log.dirs": self.data,
            "mainstem.admin.listener": self.addresses["admin"],
            "mainstem.format.empty.folders": "true",
            **self.own_settings,
            **self.cluster.settings,
        }

    def file(self) -> Path:
        return write_settings(self.data.with_suffix(".properties"), self.settings())

    def format(self, *options: str) -> None:
        run(MAINSTEM, "kafka-storage", "format", "-t", self.cluster.id, "-c", self.file(), *options)

    def launch(self, software: str | None = None) -> None:
        self.software = software or self.software
        self.earlier_starts = self.log.read_text().count("Server started")
        if self.software == KAFKA:
            program = [*JAVA, LOGGING, "-cp", os.environ["KAFKA_CLASSES"], "kafka.Kafka"]
        else:
            program = [MAINSTEM, "server"]
        super().launch(*self.launcher, *program, self.file())

    def is_ready(self) -> bool:
        return self.log.read_text().count("Server started") > self.earlier_starts


class Cluster:
    """It has a static quorum, unless its nodes get another before they are formatted."""

    def __init__(
        self,
        name: str,
        brokers: Iterable[int] = (1,),
        voters: Iterable[int] = (1,),
        settings: Settings | None = None,
    ) -> None:
        self.name = name
        self.id = new_id()
        self.home = folder()
        self.nodes = {number: Node(self, number) for number in sorted({*brokers, *voters})}
        self.brokers = [self.nodes[number] for number in brokers]
        self.voters = [self.nodes[number] for number in voters]
        self.address = ",".join(node.addresses["broker"] for node in self.brokers)
        self.client: Settings = {"bootstrap.servers": self.address, "log_level": 0}

        replicated = (
            "default",
            "offsets.topic",
            "transaction.state.log",
            "share.coordinator.state.topic",
        )
        self.settings = {
            "controller.listener.names": "CONTROLLER",
            "inter.broker.listener.name": "BROKER",
            "listener.security.protocol.map": "BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT",
            **{f"{it}.replication.factor": len(self.brokers) for it in replicated},
            **SMALL,
            **(settings or {}),
        }

        static = ",".join(f"{node.id}@{node.addresses['controller']}" for node in self.voters)
        for node in self.nodes.values():
            node.roles = ["broker"] * (node in self.brokers) + ["controller"] * (
                node in self.voters
            )
            node.own_settings = {"controller.quorum.voters": static}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes.values():
            node.kill()

    def start(self, software: str = OURS) -> Self:
        nodes = [node for node in self.nodes.values() if node.roles]
        for node in nodes:
            if not node.data.exists():
                node.format()
            node.launch(software)
        for node in nodes:
            node.wait_until_ready()
        return self

    def admin(self) -> AdminClient:
        """Each call gets a new client, because librdkafka can hang when a broker leaves."""
        return AdminClient(self.client)

    def tool(self, name: str, options: str) -> str:
        return run(MAINSTEM, f"kafka-{name}", "--bootstrap-server", self.address, *options.split())

    def topics(self) -> dict[str, Any]:
        return self.admin().list_topics(timeout=TIMEOUT_S).topics

    def create(self, topic: str, partitions: int = 1, settings: Settings | None = None) -> None:
        admin = self.admin()
        results(admin.create_topics([NewTopic(topic, partitions, config=settings or {})]))
        until(f"{topic} is listed", lambda: topic in self.topics())

    def leader(self, topic: str) -> Node:
        return until("a leader", lambda: self.nodes.get(self.topics()[topic].partitions[0].leader))

    def producer(self, settings: Settings | None = None) -> Producer:
        return Producer({**self.client, "compression.type": "zstd", **(settings or {})})

    def write(self, topic: str, values: Iterable[object], keys: int = 1 << 30) -> None:
        errors = []
        producer = self.producer(
            {"enable.idempotence": True, "on_delivery": lambda error, _: errors.append(error)}
        )
        for index, value in enumerate(values):
            producer.produce(
                topic, f"{value:-<40}", str(index % keys), 0, headers={"n": str(index)}
            )
        assert producer.flush(TIMEOUT_S) == 0
        assert not any(errors), errors[0]

    def transact(self, topic: str, outcomes: Iterable[bool]) -> None:
        """Writes a transaction of three records for each outcome, and commits it if that is true."""
        producer = self.producer({"transactional.id": topic})
        producer.init_transactions(TIMEOUT_S)
        for commits in outcomes:
            producer.begin_transaction()
            for key in "abc":
                producer.produce(topic, uuid.uuid4().hex * 4, key, 0)
            producer.flush(TIMEOUT_S)
            (producer.commit_transaction if commits else producer.abort_transaction)(TIMEOUT_S)

    def read(self, topic: str, partition: int = 0) -> dict[int, Record]:
        """Returns the committed records by their offsets."""
        settings = {
            "group.id": "-",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "check.crcs": True,
            "fetch.wait.max.ms": 20,
        }
        consumer = Consumer(self.client | settings)
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])

        records = {}
        for _ in attempts():
            for it in consumer.consume(100_000, 0.1):
                if not it.error():
                    records[it.offset()] = Record(
                        it.key(), it.value(), it.timestamp()[1], it.headers()
                    )
                elif it.error().code() == KafkaError._PARTITION_EOF:
                    consumer.close()
                    return records
        raise AssertionError(f"{topic} was not read to its end")

    def bounds(self, topic: str) -> list[int]:
        """Returns the start and the end of the first partition."""
        consumer = Consumer(self.client | {"group.id": "-", "isolation.level": "read_uncommitted"})
        with closing(consumer):
            return list(consumer.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT_S))

    def delete_records(self, topic: str, before: int) -> None:
        admin = self.admin()
        results(admin.delete_records([TopicPartition(topic, 0, before)]))

    def commit(self, group: str, topic: str, offset: int, metadata: str = "") -> None:
        consumer = Consumer(self.client | {"group.id": group})
        consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)
        consumer.commit(offsets=[TopicPartition(topic, 0, offset, metadata)], asynchronous=False)
        consumer.close()

    def committed(self, group: str, topic: str) -> TopicPartition:
        consumer = Consumer(self.client | {"group.id": group})
        [position] = consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)
        consumer.close()
        return position
