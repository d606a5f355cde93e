"""Reads a table with pyiceberg, DuckDB and Iceberg's Java library."""

import importlib.resources
import json
import os
import subprocess
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

import duckdb
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import NoSuchTableError
from servers import JAVA, Worker

Rows = list[dict[str, Any]]
Filter = tuple[str, str, int | str]
OPERATORS = {"=": "eq", "<": "lt", ">=": "gt-eq"}
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def plain(value: object) -> object:
    """Returns a value as JSON can hold it, without losing a digit."""
    match value:
        case dict():
            return {name: plain(it) for name, it in value.items()}
        case list():
            return [plain(it) for it in value]
        case Decimal():
            return format(value, "f")
        case bytes():
            return value.hex()
        case datetime():
            return (value.replace(tzinfo=value.tzinfo or UTC) - EPOCH) // timedelta(
                microseconds=1
            )
        case date():
            return value.isoformat()
        case time():
            return plain(datetime.combine(EPOCH, value))
    return value


def catalog_of(worker: Worker, **properties: str) -> RestCatalog:
    return RestCatalog("worker", uri=f"{worker.url}/iceberg", **properties)


def ids(catalog: RestCatalog, name: str, condition: str = "true") -> list[int]:
    try:
        return sorted(
            catalog.load_table(name)
            .scan(condition, ("id",))
            .to_arrow()["id"]
            .to_pylist()
        )
    except NoSuchTableError:
        return []


def with_duckdb(worker: Worker, name: str, conditions: list[str]) -> list[Rows]:
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        for extension in ("avro", "httpfs", "iceberg"):
            package = Path(
                str(importlib.resources.files(f"duckdb_extension_{extension}"))
            )
            database.load_extension(str(next(package.rglob("*.duckdb_extension"))))
        database.execute(
            f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT '{worker.url}/iceberg', AUTHORIZATION_TYPE 'none')"
        )
        results = [database.sql(f"FROM lake.{name} WHERE {it}") for it in conditions]
        return [
            [dict(zip(it.columns, row, strict=True)) for row in it.fetchall()]
            for it in results
        ]


def with_java(location: str, filters: list[Filter]) -> list[Rows]:
    texts = [
        json.dumps({"type": OPERATORS[operator], "term": column, "value": value})
        for column, operator, value in filters
    ]
    command = [
        *JAVA,
        "-cp",
        os.environ["ICEBERG_CLASSES"],
        Path(__file__).with_name("ReadTable.java"),
        location,
        "true",
        *texts,
    ]
    return [json.loads(line) for line in subprocess.check_output(command).splitlines()]


def compare(
    worker: Worker, name: str, filters: list[Filter], expected: Callable[[str], Rows]
) -> None:
    """Each reader must return the expected rows, for the whole table and for each filter."""
    table = catalog_of(worker).load_table(name)
    conditions = [
        "true",
        *(f"{column} {operator} {value!r}" for column, operator, value in filters),
    ]
    results = {
        "pyiceberg": [table.scan(it).to_arrow().to_pylist() for it in conditions],
        "DuckDB": with_duckdb(worker, name, conditions),
        "Java": with_java(table.location(), filters),
    }
    for reader, answers in results.items():
        for condition, rows in zip(conditions, answers, strict=True):
            wanted, found = (
                sorted(it, key=lambda row: row["id"])
                for it in (expected(condition), rows)
            )
            assert len(found) == len(wanted) > 0, (
                f"{reader} has {len(found)} of {len(wanted)} rows where {condition}"
            )
            for row, other in zip(wanted, found, strict=True):
                # A column that the source has dropped stays in the table.
                assert plain({it: other[it] for it in row}) == plain(row), (
                    f"{reader} where {condition}: {other} is not {row}"
                )
