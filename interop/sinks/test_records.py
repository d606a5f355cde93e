"""Sinks that send events or documents: files, HTTP, Firebase and Snowflake."""

import csv
import json
from pathlib import Path

import psycopg
import pytest
from pyarrow import parquet
from services import Firestore, Realtime, Service, Snowflake
from sinks import Record, await_status, check_totals, execute, replay

from suitekit.processes import run
from suitekit.servers import Dev
from suitekit.waiting import until, until_matches

READERS = {
    "json": lambda file: map(json.loads, file.read_text().splitlines()),
    "csv": lambda file: csv.DictReader(file.read_text().splitlines()),
    "parquet": lambda file: parquet.ParquetFile(file).read().to_pylist(),
}


def read_files(folder: Path, kind: str) -> list[Record]:
    return [row for file in folder.rglob(f"*.{kind}") for row in READERS[kind](file)]


@pytest.mark.parametrize("kind", READERS)
def test_files(dev: Dev, name: str, tmp_path: Path, kind: str) -> None:
    into = f"FILES (url = '{tmp_path}', format = '{kind}', interval_ms = 100)"
    check_totals(dev, name, into, lambda: replay(read_files(tmp_path / name, kind)))
    with pytest.raises(psycopg.Error, match="another sink"):
        dev.query(f"CREATE SINK second FROM {name} INTO {into}")


def test_parquet_has_types_and_later_columns(dev: Dev, name: str, tmp_path: Path) -> None:
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY, d date, t timestamptz, n numeric, b bytea)",
        f"INSERT INTO {name} VALUES (1, '1996-07-04', '2024-01-01 01:02:03.456789', 0.1, 'ab')",
        f"CREATE SINK {name} FROM {name} "
        f"INTO FILES (url = '{tmp_path}', format = 'parquet', interval_ms = 100)",
    )

    def rows() -> list[tuple[object, ...]]:
        events = replay(read_files(tmp_path / name, "parquet"), "id")
        return [tuple(v for k, v in it.items() if not k.startswith("_")) for it in events]

    until_matches(rows, dev.query(f"SELECT * FROM {name}"))
    dev.query(f"ALTER TABLE {name} ADD COLUMN later int DEFAULT 7")
    until_matches(rows, dev.query(f"SELECT * FROM {name}"))


def test_http(dev: Dev, name: str) -> None:
    with Service() as service:
        check_totals(dev, name, f"HTTP (url = '{service.url}')", lambda: replay(service.rows))
        with pytest.raises(psycopg.Error, match="INTO JDBC and INTO ICEBERG"):
            dev.query(f"CHECK SINK {name}")


def test_an_alert_is_sent_when_a_row_enters_a_view(dev: Dev, name: str) -> None:
    with Service() as service:
        execute(
            dev,
            "CREATE TABLE stock (item text PRIMARY KEY, n int)",
            "INSERT INTO stock VALUES ('a', 1), ('b', 9), ('c', 9)",
            "CREATE MATERIALIZED VIEW scarce AS SELECT * FROM stock WHERE n < 5",
            f"CREATE SINK {name} FROM scarce INTO HTTP (url = '{service.url}', send = 'new_rows')",
        )

        def await_alerts(*expected: str) -> None:
            until_matches(lambda: tuple(f"{it['item']}{it['n']}" for it in service.rows), expected)

        await_alerts("a1")
        dev.query("UPDATE stock SET n = 2 WHERE item IN ('a', 'b')")
        await_alerts("a1", "b2")

        dev.query("UPDATE stock SET n = 12 - n WHERE item IN ('a', 'c')")
        await_alerts("a1", "b2", "c3")

        dev.query("UPDATE stock SET n = 0")
        await_alerts("a1", "b2", "c3", "a0")


def test_an_outage_is_waited_out_and_a_refusal_stops_the_table(dev: Dev, name: str) -> None:
    with Service() as service:
        service.status = 503
        execute(
            dev,
            f"CREATE TABLE {name} (id int PRIMARY KEY)",
            f"INSERT INTO {name} VALUES (1)",
            f"CREATE SINK {name} FROM {name} INTO HTTP (url = '{service.url}')",
        )
        await_status(dev, name, "503")
        service.status = 200
        until("the row arrives", lambda: service.rows)

        service.status = 400
        dev.query(f"UPDATE {name} SET id = 2")
        await_status(dev, name, "REFRESH SINK")
        service.status = 200
        dev.query(f"REFRESH SINK {name}")
        assert [row["id"] for row in replay(service.rows, "id")] == [2]


def test_firebase(dev: Dev, name: str) -> None:
    with Realtime() as service:
        into = f"FIREBASE (url = '{service.url}/shop')"
        check_totals(dev, name, into, lambda: list(service.documents.values()))


def test_firestore(dev: Dev, name: str) -> None:
    def read() -> list[Record]:
        return [
            {"city": it["city"].get("stringValue"), "total": it["total"]["integerValue"]}
            for path, it in service.documents.items()
            if f"/documents/{name}/" in path
        ]

    with Firestore() as service:
        check_totals(dev, name, f"FIRESTORE (url = '{service.url}', project = 'shop')", read)


def test_snowflake(dev: Dev, name: str) -> None:
    def read() -> list[Record]:
        return replay([{k.lower(): v for k, v in row.items()} for row in service.rows])

    key = run("openssl", "genpkey", "-algorithm", "RSA")
    with Snowflake() as service:
        login = f"url = '{service.url}', user = 'ada', private_key = '{key}'"
        check_totals(dev, name, f"SNOWFLAKE ({login}, database = 'd', schema = 's')", read)


def test_the_events_of_a_schema_name_their_table(dev: Dev, name: str) -> None:
    dev.query(f"CREATE SCHEMA {name}")
    for table in ["ant", "bee"]:
        dev.query(f"CREATE TABLE {name}.{table} (id int PRIMARY KEY)")
        dev.query(f"INSERT INTO {name}.{table} VALUES (1)")
    with Service() as service:
        dev.query(f"CREATE SINK {name} FROM SCHEMA {name} INTO HTTP (url = '{service.url}')")
        until_matches(lambda: [row["_table"] for row in service.rows], ["ant", "bee"])

        dev.query(f'CREATE TABLE {name}."Ant" (id int PRIMARY KEY)')
        await_status(dev, name, "only in case")


def test_a_sink_that_is_created_again_sends_what_it_missed(dev: Dev, name: str) -> None:
    with Service() as service:
        create = f"CREATE SINK {name} FROM {name} INTO HTTP (url = '{service.url}')"
        dev.query(f"CREATE TABLE {name} (id int PRIMARY KEY)")
        execute(dev, f"INSERT INTO {name} VALUES (1), (2)", create)
        await_status(dev, name, "following")

        execute(dev, f"DROP SINK {name}", f"DELETE FROM {name} WHERE id = 1", create)
        await_status(dev, name, "following")
        assert [row["id"] for row in replay(service.rows, "id")] == [2]
