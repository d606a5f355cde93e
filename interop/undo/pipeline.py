"""One topic that a source writes, and that a group, two queries, a view and a sink read.

Each record counts 1, so every part has a total that must be the number of lines in the source's file.
"""

import json
import shutil
from collections.abc import Callable

import psycopg
from nodes import Cluster, Settings

from suitekit.ports import free_port
from suitekit.processes import kill, start, stop
from suitekit.servers import MAINSTEM, SqlServer
from suitekit.services import write_settings
from suitekit.waiting import eventually, until, until_clear
from suitekit.web import fetch, http

TEXT = "org.apache.kafka.connect.storage.StringConverter"
STATEMENTS = [
    "CREATE STREAM orders (k STRING, v INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON')",
    "CREATE TABLE totals AS SELECT k, SUM(v) AS total FROM orders GROUP BY k EMIT CHANGES",
    "CREATE STREAM copied WITH (KAFKA_TOPIC='copied') AS SELECT * FROM orders",
    "CREATE MATERIALIZED VIEW live AS SELECT sum(v) AS total FROM orders",
]


class Pipeline:
    def __init__(self, cluster: Cluster, worker: Settings | None = None) -> None:
        self.cluster = cluster
        self.source = cluster.home / "source.txt"
        self.sink = cluster.home / "sink.txt"
        self.connect = f"http://127.0.0.1:{free_port()}"
        self.read_by_group = 0
        self.source.touch()
        self.sink.touch()
        cluster.run("topic", "create", "orders", "-p", 2)

        self.worker_file = write_settings(
            cluster.home / "worker.properties", self.worker_settings() | (worker or {})
        )
        self.start_worker()
        cluster.callback(lambda: kill(self.worker))
        self.create_connector("source", "FileStreamSource", topic="orders", file=str(self.source))
        self.create_connector("sink", "FileStreamSink", topics="orders", file=str(self.sink))

        self.sql = SqlServer(cluster.address, "ksql.streams.auto.offset.reset=earliest")
        cluster.callback(shutil.copy, self.sql.home / "log", cluster.home / "sql.log")
        cluster.callback(lambda: kill(self.sql.process))
        for statement in STATEMENTS:
            self.sql.query(statement)

        self.totals: dict[str, Callable[[], object]] = {
            "source": lambda: len(cluster.read("orders")),
            "group": self.total_of_group,
            "table": lambda: self.select("SELECT total FROM totals WHERE k = 'a'"),
            "stream": lambda: len(cluster.read("copied")),
            "view": lambda: self.select("SELECT total FROM live"),
            "sink": lambda: len(self.sink.read_text().splitlines()),
        }

    def worker_settings(self) -> Settings:
        settings: Settings = {
            "bootstrap.servers": self.cluster.address,
            "group.id": "workers",
            "listeners": self.connect,
            "key.converter": TEXT,
            "value.converter": TEXT,
            "offset.flush.interval.ms": 500,
            "offset.storage.partitions": 1,
            "status.storage.partitions": 1,
        }
        for kind in ("config", "offset", "status"):
            settings[f"{kind}.storage.topic"] = f"connect-{kind}"
            settings[f"{kind}.storage.replication.factor"] = len(self.cluster.nodes)
        return settings

    def start_worker(self) -> None:
        log = self.cluster.home / "worker.log"
        self.worker = start(MAINSTEM, "connect", "run", self.worker_file, log=log)
        until("the worker", lambda: http("GET", f"{self.connect}/connectors")[0] == 200)

    def create_connector(self, name: str, kind: str, **settings: str) -> None:
        url = f"{self.connect}/connectors/{name}/config"
        eventually(fetch, url, {"connector.class": kind} | settings, "PUT")

    def stop(self) -> None:
        stop(self.worker)
        self.sql.stop()

    def start(self) -> None:
        self.start_worker()
        self.sql.start()

    def write(self, count: int) -> None:
        with self.source.open("a") as file:
            file.write('{"k":"a","v":1}\n' * count)

    def total_of_group(self) -> int:
        self.read_by_group += len(self.cluster.read("orders", "billing", commits=True))
        return self.read_by_group

    def select(self, query: str) -> object:
        try:
            rows = self.sql.query(query)
        except psycopg.Error as error:
            return str(error)
        return rows[0][0] if rows else 0

    def expect(self, total: int, *parts: str) -> None:
        """Waits until these parts, or else all, have the total."""

        def wrong_totals() -> str | None:
            found = {part: self.totals[part]() for part in parts or self.totals}
            too_high = [it for it in found.values() if isinstance(it, int) and it > total]
            assert not too_high, f"{found} instead of {total}"
            return None if set(found.values()) == {total} else f"{found} instead of {total}"

        until_clear(wrong_totals)

    def settle(self, total: int) -> None:
        """Waits for the totals, and for the commits of the connectors, which can repeat records."""
        self.expect(total)
        position = f'"position":{self.source.stat().st_size}'
        offsets = f"{self.connect}/connectors/source/offsets"
        until("the source's commit", lambda: position in fetch(offsets))
        until("the sink's commit", lambda: not self.cluster.read("orders", "connect-sink"))

    def problems(self) -> list[str]:
        """Returns what `doctor` calls broken, each finding as JSON."""
        servers = ["--sql", self.sql.http, "--connect", self.connect]
        report = self.cluster.output(
            "doctor", "--parts", "connectors,queries", "-o", "ndjson", *servers
        )
        findings = [line for line in report.splitlines() if line.startswith("{")]
        return [it for it in findings if json.loads(it)["severity"] == "broken"]

    def expect_problem(self, *words: str) -> None:
        def missing() -> str | None:
            found = self.problems()
            is_there = any(all(word in it for word in words) for it in found)
            return None if is_there else f"no finding has {words}: {found}"

        until_clear(missing)

    def expect_health(self) -> None:
        until_clear(lambda: "\n".join(self.problems()))
