"""Replica sets, a broker and workers on loopback. `cargo xtask interop mongodb` sets the variables that name their programs."""

import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any

import bson
from bson import json_util
from bson.raw_bson import RawBSONDocument
from confluent_kafka import Consumer, Message, Producer, TopicPartition
from pymongo import MongoClient
from pymongo.collection import Collection
from pymongo.errors import ConnectionFailure, WriteConcernError

from suitekit import waiting
from suitekit.ports import free_port
from suitekit.processes import peak_memory_mib
from suitekit.services import PortService, write_settings
from suitekit.web import StatusError, fetch

Json = dict[str, Any]
PACKAGE = "com.mongodb.kafka.connect."
JSON = "org.apache.kafka.connect.json.JsonConverter"
STRING = "org.apache.kafka.connect.storage.StringConverter"
WITH_SCHEMAS = {"key.converter": JSON, "value.converter": JSON}
CANONICAL = {"output.json.formatter": PACKAGE + "source.json.formatter.ExtendedJson"}
CHANGES = {"change.data.capture.handler": PACKAGE + "sink.cdc.mongodb.ChangeStreamHandler"}
# A router holds back each event until all shards have written something later.
FREQUENT_NOOPS = "--setParameter=periodicNoopIntervalSecs=1"


# These errors are usual while a server starts or a replica set elects its primary.
until = partial(waiting.until, ignoring=(OSError, ConnectionFailure, WriteConcernError))


def all_types() -> RawBSONDocument:
    """PyMongo cannot write undefined, symbols and pointers, so their bytes are appended."""
    options = json_util.JSONOptions(datetime_conversion=bson.DatetimeConversion.DATETIME_MS)
    document = json_util.loads(
        Path(__file__).with_name("types.json").read_text("utf-8"), json_options=options
    )
    del document["deprecated"]
    body = bson.encode(document)[4:-1] + b"\x06u\0\x0es\0\2\0\0\0s\0\x0cp\0\2\0\0\0c\0" + bytes(13)
    return RawBSONDocument((len(body) + 4).to_bytes(4, "little") + body)


def contents(collection: Collection) -> list[bytes]:
    raw = collection.with_options(bson.CodecOptions(RawBSONDocument))
    return sorted(bytes(document.raw) for document in raw.find())


class Server(PortService):
    """A process with a port and a folder. Both go when the stack is closed."""

    def __init__(self, stack: ExitStack) -> None:
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))

        log = Path(os.environ["LOGS"], f"{type(self).__name__}-{self.port}.log")
        super().__init__(self.port, [], log, stdin=subprocess.DEVNULL, cwd=self.folder)
        stack.callback(self.kill)

    def peak_mebibytes(self) -> float:
        return peak_memory_mib(self.process.pid)

    def configure(self, settings: Json) -> str:
        return str(write_settings(self.folder / "settings.properties", settings))


class Mongod(Server):
    def __init__(self, stack: ExitStack, options: Sequence[str]) -> None:
        super().__init__(stack)
        (self.folder / "data").mkdir()
        fixed = "--dbpath=data --bind_ip=127.0.0.1 --nounixsocket --wiredTigerCacheSizeGB=0.25 --setParameter=enableTestCommands=1"
        self.command_line = [os.environ["MONGOD"], f"--port={self.port}", *fixed.split(), *options]
        self.start()
        self.client = stack.enter_context(
            MongoClient(self.address, directConnection=True, w="majority")
        )

    def is_primary(self) -> bool:
        return self.client.admin.command("hello")["isWritablePrimary"]

    def copy_files(self, source: str, target: str) -> None:
        self.kill()
        shutil.rmtree(self.folder / target, ignore_errors=True)
        shutil.copytree(self.folder / source, self.folder / target)
        self.start()
        until("response", lambda: self.client.admin.command("ping"))


class ReplicaSet:
    def __init__(
        self, stack: ExitStack, size: int = 1, options: Sequence[str] = (), name: str = "rs"
    ) -> None:
        self.name = name
        self.members = [Mongod(stack, [f"--replSet={name}", *options]) for _ in range(size)]
        self.initiate()
        # The hosts are out of order, which must not show in the name of an offset.
        self.uri = f"mongodb://{','.join(sorted((member.address for member in self.members), reverse=True))}/?replicaSet={name}"
        self.client = stack.enter_context(
            MongoClient(self.uri, w="majority", serverSelectionTimeoutMS=120_000)
        )

    def initiate(self) -> None:
        members = [
            {"_id": index, "host": member.address, "tags": {"port": str(member.port)}}
            for index, member in enumerate(self.members)
        ]
        timing = {"electionTimeoutMillis": 5000, "heartbeatIntervalMillis": 500}
        self.members[0].client.admin.command(
            "replSetInitiate", {"_id": self.name, "members": members, "settings": timing}
        )
        until("primary", lambda: any(member.is_primary() for member in self.members))
        # A member in its initial sync waits for a killed source, and acknowledges no write meanwhile.
        until(
            "initial sync",
            lambda: all(
                it.is_primary() or it.client.admin.command("hello")["secondary"]
                for it in self.members
            ),
        )

    def primary(self) -> Mongod:
        address = self.client.admin.command("hello")["me"]
        return next(member for member in self.members if member.address == address)

    def source(self, database: str) -> Json:
        return {
            "connector.class": PACKAGE + "MongoSourceConnector",
            "connection.uri": self.uri,
            "database": database,
            "startup.mode": "copy_existing",
        }

    def debezium(self, database: str) -> Json:
        settings = {"mongodb.connection.string": self.uri, "database.include.list": database}
        return (
            {"connector.class": "io.debezium.connector.mongodb.MongoDbConnector"}
            | settings
            | WITH_SCHEMAS
        )

    def sink(self, topic: str) -> Json:
        return {
            "connector.class": PACKAGE + "MongoSinkConnector",
            "connection.uri": self.uri,
            "database": "copy",
            "topics": topic,
        }


class Router(Server):
    def __init__(self, stack: ExitStack, shards: Sequence[ReplicaSet]) -> None:
        config = ReplicaSet(stack, options=["--configsvr", FREQUENT_NOOPS], name="config")
        super().__init__(stack)
        program = str(Path(os.environ["MONGOD"]).with_name("mongos"))
        self.command_line = [
            program,
            f"--port={self.port}",
            "--bind_ip=127.0.0.1",
            "--nounixsocket",
        ]
        self.command_line.append(f"--configdb=config/{config.members[0].address}")
        self.start()
        self.uri = f"mongodb://{self.address}/?readPreference=secondaryPreferred"
        self.client = stack.enter_context(MongoClient(self.address, w="majority"))
        for shard in shards:
            self.client.admin.command("addShard", f"{shard.name}/{shard.members[0].address}")


class Broker(Server):
    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack)
        settings = {
            "listeners": f"PLAINTEXT://{self.address}",
            "log.dirs": self.folder / "data",
            "mainstem.admin.listener": f"127.0.0.1:{free_port()}",
            "num.partitions": 1,
            "group.min.session.timeout.ms": 1000,
            "group.initial.rebalance.delay.ms": 0,
        }
        self.command_line = [os.environ["MAINSTEM"], "server", self.configure(settings)]
        self.start()
        self.consumer = Consumer(
            {
                "bootstrap.servers": self.address,
                "group.id": "judge",
                "enable.auto.commit": False,
                "fetch.wait.max.ms": 20,
                "log_level": 0,
            }
        )
        stack.callback(self.consumer.close)

    def write(self, topic: str, records: Sequence[tuple[str | None, str | None]]) -> None:
        producer = Producer({"bootstrap.servers": self.address})
        for key, value in records:
            producer.produce(topic, value, key)
        assert producer.flush(60) == 0

    def count(self, topic: str) -> int:
        if topic not in self.consumer.list_topics(timeout=30).topics:
            return 0
        return self.consumer.get_watermark_offsets(TopicPartition(topic, 0), timeout=30)[1]

    def wait_for(self, topic: str, count: int) -> None:
        until(f"{count} records in {topic}", lambda: self.count(topic) >= count)

    def read(self, topic: str, at_least: int) -> list[Message]:
        self.wait_for(topic, at_least)
        self.consumer.assign([TopicPartition(topic, 0, 0)])
        records = self.consumer.consume(self.count(topic), 60)
        assert len(records) >= at_least
        return records


class Worker(Server):
    """Our worker, or under the name `theirs` Apache Kafka's with the original jars."""

    def __init__(
        self, stack: ExitStack, broker: Broker, name: str = "ours", flush_ms: int = 500
    ) -> None:
        super().__init__(stack)
        self.name = name
        settings: Json = {
            "bootstrap.servers": broker.address,
            "group.id": name,
            "listeners": f"http://{self.address}",
        }
        settings |= {
            "key.converter": STRING,
            "value.converter": STRING,
            "offset.flush.interval.ms": flush_ms,
            "scheduled.rebalance.max.delay.ms": 0,
        }
        for store in ("config", "offset", "status"):
            settings |= {
                f"{store}.storage.topic": f"{name}-{store}",
                f"{store}.storage.replication.factor": 1,
            }
        if name == "theirs":
            settings |= {"plugin.path": os.environ["PLUGINS"], "plugin.discovery": "only_scan"}
            program = [
                "java",
                "-Xms256M",
                "-Xmx2G",
                "-XX:-UseDynamicNumberOfCompilerThreads",
                *json.loads(os.environ["JAVA_OPTIONS"]),
                "org.apache.kafka.connect.cli.ConnectDistributed",
            ]
        else:
            for client in ("", "consumer."):
                settings |= {
                    client + "session.timeout.ms": 3000,
                    client + "heartbeat.interval.ms": 300,
                }
            program = [os.environ["MAINSTEM"], "connect", "run"]
        self.command_line = [*program, self.configure(settings)]
        self.start()
        until("worker", lambda: self.request("GET", "/connectors") == [])

    def request(self, method: str, path: str, body: Json | None = None) -> Json:
        for _ in waiting.attempts():
            try:
                return json.loads(fetch(f"http://{self.address}{path}", body, method) or "{}")
            except StatusError as error:
                if error.status != HTTPStatus.CONFLICT or "already exists" in str(error):
                    raise
        raise TimeoutError(f"{method} {path}: the worker stays in a rebalance")

    def create(self, name: str, settings: Json, state: str = "RUNNING") -> None:
        self.request(
            "POST", "/connectors", {"name": name, "config": settings, "initial_state": state}
        )

    def wait_for_status(self, name: str, text: str) -> None:
        until(
            f"`{text}` in the status of {name}",
            lambda: text in json.dumps(self.request("GET", f"/connectors/{name}/status")),
        )

    def accept_loss(self, name: str, text: str) -> None:
        self.wait_for_status(name, text)
        self.wait_for_status(name, "FAILED")
        until(
            "accepted loss",
            lambda: self.request("POST", f"/connectors/{name}/accept-loss")["accepted"],
        )

    def stop_connector(self, name: str) -> None:
        self.request("PUT", f"/connectors/{name}/stop")
        self.wait_for_status(name, '"tasks": []')
