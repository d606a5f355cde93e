"""Turns encryption on in a cluster with marked secrets, rotates its key, and searches for them."""

import contextlib
import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import marked_secrets
from confluent_kafka import Producer
from marked_secrets import MARK
from servers import Settings, Worker

from suitekit.ports import free_port, is_listening
from suitekit.processes import running
from suitekit.waiting import TIMEOUT_S, until, until_matches
from suitekit.web import fetch, http

BINARY = os.environ["MAINSTEM_BINARY"]
GROUP = {
    "group.id": "secrecy",
    "session.timeout.ms": "3000",
    "heartbeat.interval.ms": "300",
    "scheduled.rebalance.max.delay.ms": "0",
    # Each new session key closes a segment, which can then be compacted.
    "inter.worker.key.ttl.ms": "2000",
    "config.storage.segment.ms": "1000",
    "config.storage.max.compaction.lag.ms": "1000",
    "offset.storage.partitions": "1",
    "status.storage.partitions": "1",
} | {
    f"{kind}.storage.{key}": value
    for kind in ("config", "offset", "status")
    for key, value in [("topic", kind), ("replication.factor", "1")]
}


def mainstem(*arguments: object) -> str:
    command = [BINARY, *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    return done.stdout + done.stderr


def expect_no_mark(place: object, text: str) -> None:
    at = text.find(MARK)
    assert at < 0, f"{place} shows a secret: {text[max(0, at - 200) : at + 50]}"


class Platform(contextlib.ExitStack):
    """A broker that compacts at once, a worker in a group, and a SQL server."""

    def start(self, folder: Path) -> None:
        port = free_port()
        self.folder = folder
        self.address = f"127.0.0.1:{port}"
        settings = [
            f"listeners=PLAINTEXT://{self.address}",
            f"mainstem.admin.listener=127.0.0.1:{free_port()}",
            "log.dirs=data",
            "log.cleaner.backoff.ms=300",
            "group.min.session.timeout.ms=1000",
            "group.initial.rebalance.delay.ms=0",
        ]
        command = [BINARY, "server", *(f"--override={it}" for it in settings)]
        self.enter_context(running(command, folder / "broker"))
        until("broker", lambda: is_listening(port))

        self.worker = self.add_worker("worker", {})
        self.sql_url = f"http://127.0.0.1:{free_port()}"
        (folder / "sql").mkdir()
        (folder / "sql/sql.properties").write_text(
            f"bootstrap.servers={self.address}\nlisteners={self.sql_url}\n"
            f"ksql.connect.url={self.worker.url}\nksql.streams.state.dir=state"
        )

    def add_worker(self, name: str, settings: Settings) -> Worker:
        settings = GROUP | settings | {"bootstrap.servers": self.address}
        return self.enter_context(Worker(self.folder / name, settings))

    @contextlib.contextmanager
    def sql_server(self) -> Iterator[None]:
        with running([BINARY, "sql", "server", "sql.properties"], self.folder / "sql"):
            until("SQL server", lambda: http("GET", f"{self.sql_url}/info")[0])
            yield

    def sql(self, statement: str) -> str:
        body = json.dumps({"ksql": statement}).encode()
        return http("POST", f"{self.sql_url}/ksql", body)[1].decode()

    def read(self, topic: str) -> str:
        return mainstem("consume", topic, "-e", "-b", self.address)

    def write(self, topic: str, records: dict[str, object]) -> None:
        producer = Producer({"bootstrap.servers": self.address})
        for key, value in records.items():
            producer.produce(topic, json.dumps(value), key)
        assert producer.flush(TIMEOUT_S) == 0


def marked_secrets_show_nowhere(folder: Path) -> None:
    refuser = marked_secrets.start_refuser()
    failing = marked_secrets.failing(refuser)
    with Platform() as platform:
        platform.start(folder / "secrecy")
        store_in_plain_text(platform, marked_secrets.for_each_class(platform.worker.url, refuser))
        files = [
            platform.folder / "worker/worker.properties",
            platform.folder / "sql/sql.properties",
        ]
        assert "is active" in mainstem("security", "secrets", "enable", *files)
        platform.worker.process.terminate()
        platform.worker.process.wait()
        platform.worker.restart()

        platform.write("input", {"a": {"id": 1}})
        for name, config in failing.items():
            expect_no_mark("validation", platform.worker.validate(config).decode())
            platform.worker.create(name, config)
        for name in failing:
            until(
                name,
                lambda name=name: re.search("trace|waits_for", str(platform.worker.tasks(name))),
            )

        with platform.sql_server():
            assert "SUCCESS" in platform.sql(
                "CREATE STREAM s (a STRING) WITH (kafka_topic='input', format='JSON');"
            )
            search_responses(platform)
            rotate(platform, [file.with_name("secrets.keys") for file in files])
        check_missing_keys(platform)

        for topic in mainstem(
            "topic", "list", "--internal", "-oname", "-b", platform.address
        ).split():
            if not topic.startswith("__"):
                expect_no_mark(topic, platform.read(topic))
        for log in platform.folder.glob("*/log"):
            expect_no_mark(log, log.read_text())


def store_in_plain_text(platform: Platform, configs: list[Settings]) -> None:
    """Writes what an earlier release leaves, with the task of a deleted connector."""
    records: dict[str, object] = {"task-deleted-0": {"properties": {"password": MARK}}}
    for number, config in enumerate(configs):
        records[f"target-state-c{number}"] = {"state": "PAUSED", "state.v2": "STOPPED"}
        records[f"connector-c{number}"] = {"properties": config | {"name": f"c{number}"}}
    platform.write("config", records)
    assert MARK in platform.read("config")


def search_responses(platform: Platform) -> None:
    url = platform.worker.url
    names = json.loads(fetch(f"{url}/connectors"))
    assert len(names) > 40, names

    paths = ["/connectors?expand=info&expand=status", "/metrics", "/health", "/admin/loggers"]
    for name in names:
        parts = ["", "/config", "/status", "/tasks", "/tasks/0/status", "/topics", "/offsets"]
        paths += [f"/connectors/{name}{part}" for part in parts]
    for path in paths:
        expect_no_mark(path, http("GET", url + path)[1].decode())
    expect_no_mark(
        "SQL", platform.sql("SHOW CONNECTORS; DESCRIBE CONNECTOR `poll`; SHOW PROPERTIES;")
    )

    bundle = platform.folder / "bundle"
    servers = ["-b", platform.address, "--connect", url, "--sql", platform.sql_url]
    expect_no_mark("doctor", mainstem("doctor", "--bundle", bundle, *servers))
    assert "poll" in bundle.read_text()
    expect_no_mark("the bundle", bundle.read_text())


def rotate(platform: Platform, key_files: list[Path]) -> None:
    """A second worker gets the new key too late."""
    late_copy = platform.folder / "late.keys"
    late_copy.write_text(key_files[0].read_text())
    late = platform.add_worker("late", {"mainstem.secrets.key.file": str(late_copy)})
    configs = json.loads(fetch(f"{platform.worker.url}/connectors?expand=info"))

    key = mainstem("security", "secrets", "rotate", *key_files).split()[1]
    assert "SUCCESS" in platform.sql(f"CREATE VIEW later AS SELECT * FROM s WHERE a = '{MARK}';")
    until_matches(lambda: http("GET", f"{late.url}/health"), f"lacks the key {key}")
    late_copy.write_text(key_files[0].read_text())

    until_matches(lambda: set(re.findall(r'encrypted":"(\w+)', platform.read("config"))), {key})
    until("the late worker", lambda: http("GET", f"{late.url}/health")[0] == 200)
    until_matches(lambda: json.loads(fetch(f"{late.url}/connectors?expand=info")), configs)


def check_missing_keys(platform: Platform) -> None:
    with platform.sql_server():
        assert "LATER" in platform.sql("SHOW VIEWS;")

    keys = platform.folder / "sql/secrets.keys"
    keys.write_text(re.sub("(?m)^old .*", "", keys.read_text()))
    with platform.sql_server():
        assert "lacks the key" in platform.sql("SHOW VIEWS;")

    platform.worker.kill()
    (platform.folder / "worker/secrets.keys").unlink()
    refusal = mainstem("connect", "run", platform.folder / "worker/worker.properties")
    assert "cannot read the key file" in refusal, refusal
