"""What the checks of materialized views share. KAFKA names other brokers than Mainstem's."""

import json
import os
from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cache
from typing import Any

from suitekit.processes import run
from suitekit.servers import MAINSTEM, Dev, Server, SqlServer, start_postgres
from suitekit.web import fetch

Row = dict[str, Any]


@cache
def broker() -> Dev:
    return Dev()


def kafka() -> str:
    return os.environ.get("KAFKA") or broker().addresses["kafka"]


@cache
def postgres() -> Server:
    return start_postgres()


def command(*arguments: object, stdin: str = "") -> str:
    return run(MAINSTEM, *arguments, "--bootstrap-server", kafka(), stdin=stdin)


def produce(topic: str, lines: Iterable[str], *options: str) -> None:
    """Sends lines of `KEY|VALUE`. Without a value, it is a tombstone."""
    command(
        "produce",
        topic,
        "--raw",
        "-K",
        "|",
        "-Z",
        *options,
        stdin="".join(f"{it}\n" for it in lines),
    )


def records(topic: str) -> list[tuple[str, Row | None]]:
    text = command(
        "consume",
        topic,
        "-o",
        "beginning",
        "-e",
        "-K",
        "\t",
        "-X",
        "isolation.level=read_committed",
    )
    pairs = (line.split("\t") for line in text.splitlines())
    return [(key, json.loads(value or "null")) for key, value in pairs]


def compacted(topic: str) -> list[Row]:
    """Returns the rows that a sink of the topic has."""
    return [json.loads(key) | value for key, value in dict(records(topic)).items() if value]


def statuses(server: SqlServer) -> dict[str, Row]:
    views = json.loads(fetch(f"{server.http}/views"))["views"]
    return {view["name"].removeprefix("public."): view for view in views}


def difference(server: Server, view: str, query: str) -> str:
    """Flushes a view, and says how it differs from PostgreSQL's result of its query."""
    server.query(f"FLUSH {view}")
    found = Counter(map(repr, server.query(f"SELECT * FROM {view}")))
    expected = Counter(map(repr, postgres().query(query)))
    if found == expected:
        return ""
    return f"{view} lacks {list(expected - found)[:5]}, and has {list(found - expected)[:5]}"


class Table:
    """A table of a service. Its first columns are the key."""

    def __init__(self, name: str, columns: str, key_length: int = 1) -> None:
        self.name = name
        self.columns = dict(column.split() for column in columns.split(", "))
        self.key = list(self.columns)[:key_length]

    def declare(self, server: Server, partitions: int = 3) -> None:
        columns = ", ".join(
            f"{name} {kind}{' PRIMARY KEY' if name in self.key else ''}"
            for name, kind in self.columns.items()
        )
        server.query(
            f"CREATE TABLE {self.name} ({columns}) WITH (KAFKA_TOPIC='{self.name}', FORMAT='JSON', PARTITIONS={partitions})"
        )

    def standard_columns(self) -> str:
        columns = ", ".join(f"{name} {kind}" for name, kind in self.columns.items())
        return f"{columns}, PRIMARY KEY ({', '.join(self.key)})"

    def key_of(self, row: Row) -> str:
        key = {name: row[name] for name in self.key}
        return json.dumps(key if len(key) > 1 else row[self.key[0]])

    def write(self, upserts: list[Row], deletions: Sequence[Row] = ()) -> None:
        lines = [f"{self.key_of(row)}|" for row in deletions]
        produce(self.name, lines + [f"{self.key_of(row)}|{json.dumps(row)}" for row in upserts])


class MirroredTable(Table):
    """A table that PostgreSQL has too, with the same rows."""

    def declare(self, server: Server, partitions: int = 3) -> None:
        super().declare(server, partitions)
        postgres().query(f"CREATE TABLE {self.name} ({self.standard_columns()})")

    def write(self, upserts: list[Row], deletions: Sequence[Row] = ()) -> None:
        super().write(upserts, deletions)
        self.write_to_postgres(upserts, deletions)

    def write_to_postgres(self, upserts: list[Row], deletions: Sequence[Row]) -> None:
        key = ", ".join(self.key)
        given = f"json_populate_recordset(NULL::{self.name}, %s)"
        postgres().query(
            f"DELETE FROM {self.name} WHERE ({key}) IN (SELECT {key} FROM {given})",
            [json.dumps([*upserts, *deletions])],
        )
        postgres().query(f"INSERT INTO {self.name} SELECT * FROM {given}", [json.dumps(upserts)])


def accounts(server: Server, name: str, count: int = 20) -> MirroredTable:
    """Makes a table whose first rows have `n = id`, in three teams and in none."""
    table = MirroredTable(name, "id INT, team VARCHAR, n INT")
    table.declare(server)
    table.write(
        [{"id": n, "team": [None, "a", "b", "c"][n % 4], "n": n} for n in range(1, count + 1)]
    )
    return table
