"""A broker and a worker that can be killed, and the command that makes a table."""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterable
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from servers import Settings, Worker

from suitekit.ports import free_port, free_ports
from suitekit.services import PortService
from suitekit.waiting import TIMEOUT_S


class Stage(contextlib.ExitStack):
    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder, self.warehouse, [self.port] = (folder, str(folder / "lake"), free_ports(1))
        os.environ["BOOTSTRAP"] = self.address = f"127.0.0.1:{self.port}"

        home = folder / "broker"
        command = [os.environ["MAINSTEM_BINARY"], "server"]
        self.broker = PortService(self.port, command, home / "log", cwd=home)
        self.callback(self.broker.kill)

    def start(self) -> None:
        self.restart_broker()
        settings = {
            "connector.storage.file.filename": "connectors",
            "offset.storage.file.filename": "offsets",
            "consumer.session.timeout.ms": "3000",
            "consumer.heartbeat.interval.ms": "500",
        }
        self.worker = self.enter_context(Worker(self.folder / "worker", settings))

    def restart_broker(self) -> None:
        self.broker.log.parent.mkdir(parents=True, exist_ok=True)
        settings = [f"listeners=PLAINTEXT://{self.address}", "log.dirs=data", "num.partitions=3"]
        settings += ["group.min.session.timeout.ms=1000", "group.initial.rebalance.delay.ms=0"]
        settings += [f"mainstem.admin.listener=127.0.0.1:{free_port()}"]
        self.broker.restart(*(f"--override={it}" for it in settings))

    def create_topic(self, name: str, partitions: int) -> None:
        admin = AdminClient({"bootstrap.servers": self.address})
        admin.create_topics([NewTopic(name, partitions)])[name].result(TIMEOUT_S)

    def produce(self, topic: str, values: Iterable[object]) -> None:
        producer = Producer(
            {
                "bootstrap.servers": self.address,
                "queue.buffering.max.messages": 0,
                "enable.idempotence": True,
                "message.max.bytes": 1 << 21,
                "compression.type": "zstd",
            }
        )
        for index, value in enumerate(values):
            producer.produce(topic, json.dumps(value), f'{{"n":{index}}}')
        assert producer.flush(TIMEOUT_S) == 0

    def make_table(self, topic: str, options: list[str], settings: Settings) -> None:
        command = [
            os.environ["MAINSTEM_BINARY"],
            "connect",
            "iceberg",
            topic,
            "--url",
            self.worker.url,
            *options,
        ]
        settings = {"iceberg.control.commit.interval-ms": "100"} | settings
        subprocess.check_output(
            command + [f"--set={key}={value}" for key, value in settings.items()]
        )
