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
from uuid import UUID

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
        case [tuple(), *_]:
            return plain(dict(value))
        case UUID():
            return str(value)
        case list():
            return [plain(it) for it in value]
        case Decimal():
            return format(value, "f")
        case bytes():
            return value.hex()
        case datetime():
            return (value.replace(tzinfo=value.tzinfo or UTC) - EPOCH) // timedelta(microseconds=1)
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
            catalog.load_table(name).scan(condition, ("id",)).to_arrow()["id"].to_pylist()
        )
    except NoSuchTableError:
        return []


def rows(worker: Worker, name: str, id_column: str = "id") -> Rows:
    try:
        return sorted(
            catalog_of(worker).load_table(name).scan().to_arrow().to_pylist(),
            key=lambda row: row[id_column],
        )
    except NoSuchTableError:
        return []


def java(program: str, *arguments: str) -> bytes:
    source = Path(__file__).with_name(f"{program}.java")
    return subprocess.check_output(
        [
            *JAVA,
            "-Dslf4j.internal.verbosity=ERROR",
            "-cp",
            os.environ["ICEBERG_CLASSES"],
            source,
            *arguments,
        ]
    )


def with_duckdb(worker: Worker, name: str, conditions: list[str]) -> list[Rows]:
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        for extension in ("avro", "httpfs", "iceberg"):
            package = Path(str(importlib.resources.files(f"duckdb_extension_{extension}")))
            database.load_extension(str(next(package.rglob("*.duckdb_extension"))))
        database.execute(
            f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT '{worker.url}/iceberg', AUTHORIZATION_TYPE 'none')"
        )
        results = [database.sql(f"FROM lake.{name} WHERE {it}") for it in conditions]
        return [
            [dict(zip(it.columns, row, strict=True)) for row in it.fetchall()] for it in results
        ]


def with_java(location: str, filters: list[Filter]) -> list[Rows]:
    # Unlike SQL, the library takes null for the smallest value.
    texts = [
        json.dumps(
            {
                "type": "and",
                "left": {"type": "not-null", "term": column},
                "right": {"type": OPERATORS[operator], "term": column, "value": value},
            }
        )
        for column, operator, value in filters
    ]
    return [json.loads(line) for line in java("ReadTable", location, "true", *texts).splitlines()]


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
        for condition, answer in zip(conditions, answers, strict=True):
            wanted, found = (
                sorted(it, key=lambda row: row["id"]) for it in (expected(condition), answer)
            )
            assert len(found) == len(wanted) > 0, (
                f"{reader} has {len(found)} of {len(wanted)} rows where {condition}"
            )
            for row, other in zip(wanted, found, strict=True):
                # A column that the source has dropped stays in the table.
                assert plain({it: other[it] for it in row}) == plain(row), (
                    f"{reader} where {condition}: {other} is not {row}"
                )
