"""Connectors with only the settings of the tutorials copy a table to three targets.

Each target equals its source through kills. At a change that no target can follow, the capture stops and says why.
"""

import json
import os
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest
from sinks import DurableDev, Record
from targets import MariaDb, Postgres, Target

from suitekit.processes import CommandError, kill
from suitekit.servers import MAINSTEM, start_postgres
from suitekit.waiting import eventually, until, until_matches
from suitekit.web import fetch

SECRET = "4111-1111-1111-1111"
CONVERTERS = {
    "key.converter": "org.apache.kafka.connect.json.JsonConverter",
    "value.converter": "org.apache.kafka.connect.json.JsonConverter",
}
TO_ROWS = {
    "transforms": "row,id",
    "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
    "transforms.row.delete.tombstone.handling.mode": "delete-to-tombstone",
    "transforms.id.type": "org.apache.kafka.connect.transforms.ExtractField$Key",
    "transforms.id.field": "id",
}

Notes = dict[int, str | None]


class FollowedPostgres(Postgres):
    def __init__(self) -> None:
        self.server = start_postgres("--wal_level=logical")
        self.port = self.server.port


@dataclass
class Database:
    server: Target
    schema: str
    capture: dict[str, str]
    sink: dict[str, str]


def postgres() -> Database:
    server = FollowedPostgres()
    capture = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.port": str(server.port),
        "database.dbname": "postgres",
        "database.user": "ada",
    }
    url = f"jdbc:postgresql://127.0.0.1:{server.port}/postgres?user=ada"
    return Database(server, "public", capture, {"connection.url": url})


def mariadb() -> Database:
    server = MariaDb(
        "--server-id=1", "--log-bin=log", "--binlog-format=ROW", "--binlog-row-metadata=FULL"
    )
    capture = {
        "connector.class": "io.debezium.connector.mariadb.MariaDbConnector",
        "database.port": str(server.port),
        "database.server.id": "2",
        "database.user": "root",
    }
    url = f"jdbc:mariadb://127.0.0.1:{server.port}/test?user=root"
    return Database(server, "test", capture, {"connection.url": url})


def notes(rows: list[Record]) -> Notes:
    return {int(row["id"]): row["note"] for row in rows}


class Pipeline:
    def __init__(self, origin: Database, copy: Database, table: str, files: Path) -> None:
        self.dev = DurableDev()
        self.origin, self.copy, self.table, self.files = origin, copy, table, files
        self.topic = f"shop.{origin.schema}.{table}"
        self.search = os.environ["OPENSEARCH_URL"]

    def create(self, name: str, settings: dict[str, str]) -> None:
        url = f"{self.dev.addresses['connect']}/connectors/{name}/config"
        fetch(url, CONVERTERS | settings, "PUT")

    def start(self) -> None:
        table = f"{self.origin.schema}.{self.table}"
        capture = {
            "database.hostname": "127.0.0.1",
            "topic.prefix": "shop",
            "table.include.list": table,
            "column.mask.with.4.chars": f"{table}.card",
        }
        self.create("capture", self.origin.capture | capture)

        copy = {
            "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
            "insert.mode": "upsert",
            "primary.key.mode": "record_key",
            "delete.enabled": "true",
            "schema.evolution": "basic",
        }
        search = {
            "connector.class": "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
            "connection.url": self.search,
            "behavior.on.null.values": "delete",
        }
        files = {
            "connector.class": "HdfsSink",
            "store.url": f"file://{self.files}",
            "format.class": "JsonFormat",
            "flush.size": "1",
            "behavior.on.null.values": "ignore",
        }
        sinks = {"copy": self.copy.sink | copy, "search": TO_ROWS | search, "files": files}
        for name, settings in sinks.items():
            self.create(name, settings | {"topics": self.topic})

    def crash(self) -> None:
        kill(self.dev.process)
        self.dev.start()

    def copied(self) -> list[Record]:
        try:
            return self.copy.server.read(self.topic.replace(".", "_"))
        except psycopg.ProgrammingError, CommandError:
            return []

    def indexed(self) -> list[Record]:
        fetch(f"{self.search}/_refresh", method="POST")
        # An index that was just created answers 503 until its shard has started.
        url = f"{self.search}/{self.topic}/_search?ignore_unavailable=true&size=100"
        found = eventually(fetch, url)
        return [hit["_source"] for hit in json.loads(found)["hits"]["hits"]]

    def archived(self) -> list[Record]:
        """Replays the events in the files."""
        rows = {}
        for file in sorted(self.files.glob("topics/*/partition=0/*.json")):
            for event in map(json.loads, file.read_text().splitlines()):
                rows[(event["after"] or event["before"])["id"]] = event["after"]
        return [row for row in rows.values() if row]

    def await_equal(self) -> None:
        expected = notes(self.origin.server.read(self.table))
        for read in (self.copied, self.indexed, self.archived):
            until_matches(lambda read=read: notes(read()), expected)

    def status(self) -> str:
        return fetch(f"{self.dev.addresses['connect']}/connectors/capture/status")

    def check_secrecy(self) -> None:
        log = (self.dev.data / "mainstem.log").read_text()
        assert "capture" in log
        assert SECRET not in str([self.copied(), self.indexed(), self.status(), log])
        stored = [it for home in (self.files, self.dev.data) for it in home.rglob("*")]
        assert not [it for it in stored if it.is_file() and SECRET.encode() in it.read_bytes()]


@pytest.fixture(params=[(postgres, mariadb), (mariadb, postgres)], ids=["postgres", "mariadb"])
def pipeline(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Pipeline]:
    with ExitStack() as stack:
        origin, copy = (start() for start in request.param)
        stack.callback(origin.server.stop)
        stack.callback(copy.server.stop)

        # The search cluster outlives a test, so each one has its own index.
        table = f"items{origin.server.port}"
        origin.server.query(
            f"CREATE TABLE {table} (id int PRIMARY KEY, note varchar(9) DEFAULT 'none', card text)"
        )
        origin.server.query(f"INSERT INTO {table} VALUES (1, NULL, '{SECRET}'), (2, 'b', NULL)")

        pipeline = Pipeline(origin, copy, table, tmp_path)
        stack.callback(pipeline.dev.stop)
        pipeline.start()
        pipeline.await_equal()
        yield pipeline


def test_targets_stay_equal_until_a_truncation_stops_the_capture(pipeline: Pipeline) -> None:
    run, table = pipeline.origin.server.query, pipeline.table
    pause = "SELECT pg_sleep(3)" if pipeline.origin.schema == "public" else "DO sleep(3)"
    slow = f"BEGIN; INSERT INTO {table} VALUES (3, NULL, '{SECRET}'); {pause}; COMMIT"

    with ThreadPoolExecutor() as pool:
        transaction = pool.submit(run, slow)
        run(f"INSERT INTO {table} (id) VALUES (4), (5)")
        pipeline.crash()
        run(f"UPDATE {table} SET note = NULL WHERE id = 4")
        run(f"DELETE FROM {table} WHERE id = 2")
        transaction.result()
    pipeline.crash()
    pipeline.await_equal()

    run(f"TRUNCATE {table}")
    until_matches(pipeline.status, "was truncated")
    pipeline.check_secrecy()


@pytest.mark.parametrize("successor", ["", "ALTER TABLE {} ADD card text"], ids=["gone", "reused"])
def test_a_renamed_secret_column_stops_the_capture(pipeline: Pipeline, successor: str) -> None:
    run, table = pipeline.origin.server.query, pipeline.table
    run(f"ALTER TABLE {table} RENAME COLUMN card TO pan; {successor.format(table)}")
    run(f"INSERT INTO {table} (id, pan) VALUES (3, '{SECRET}')")
    until_matches(pipeline.status, "FAILED")
    assert "card" in pipeline.status()

    pipeline.crash()
    until("the next refusal", lambda: "FAILED" in pipeline.status(), ignoring=(OSError,))
    pipeline.check_secrecy()


def test_deleting_a_capture_names_its_slot(pipeline: Pipeline) -> None:
    command = [MAINSTEM, "connect", "delete", "capture", "--url", pipeline.dev.addresses["connect"]]
    said = subprocess.run(command, capture_output=True, text=True, check=True).stderr
    assert ("pg_drop_replication_slot('debezium')" in said) == (pipeline.origin.schema == "public")
