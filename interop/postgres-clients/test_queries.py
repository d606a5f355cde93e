"""Runs the same queries on Mainstem and PostgreSQL, and compares values, names, types and error codes.

QUERIES is the number of random queries, and MAINSTEM_TEST_SEED the seed of the first.
With SPILL_THRESHOLD, every step that keeps more bytes goes to disk. A failure prints its query.
"""

import json
import os
import random
import re
import unittest
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

import psycopg
from psycopg.pq import DiagnosticField
from queries import documents, languages, lookups, relational, scalar
from servers import HERE

from suitekit.seeds import SEED
from suitekit.servers import Dev, start_postgres

COUNT = int(os.environ.get("QUERIES", "6000"))
ACCEPTED = HERE / "queries/accepted.sql"
REJECTED = HERE / "queries/rejected.sql"
ZONES = ["UTC", "America/New_York", "Asia/Kolkata"]
NOT_SUPPORTED = b"0A000"
TOO_MANY_ROWS = b"21000"


@dataclass
class Outcome:
    code: bytes | None
    columns: list[tuple[bytes | None, int]]
    rows: list[list[bytes | None]]
    message: bytes | None = field(compare=False)
    position: bytes | None = field(compare=False)


@cache
def connections() -> list[psycopg.Connection]:
    threshold = os.environ.get("SPILL_THRESHOLD")
    dev = Dev(f"mainstem.sql.adhoc.spill.threshold.bytes={threshold}") if threshold else Dev()
    postgres = start_postgres()
    postgres.query("CREATE DATABASE judge TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'")
    ours, theirs = dev.connect(), postgres.connect(dbname="judge", options="-c jit=off")
    for name, (kind, count) in relational.TABLES.items():
        rows, key = (
            relational.rows(name, count),
            "id INT PRIMARY KEY" if kind == "TABLE" else "id INT",
        )
        dev.create(
            kind,
            name,
            ", ".join(
                [key, *(f"`{it.name.upper()}` {it.stream_type}" for it in relational.COLUMNS)]
            ),
        )
        if rows:
            dev.produce(name, (f"{row['id']}|{json.dumps(row)}" for row in rows), "-K", "|")
        theirs.execute(
            f"CREATE TABLE {name} ({key}, {', '.join(f'{it.name} {it.type}' for it in relational.COLUMNS)})"
        )
        theirs.execute(
            f"INSERT INTO {name} SELECT * FROM jsonb_populate_recordset(NULL::{name}, %s)",
            [json.dumps(rows)],
        )
    return [ours, theirs]


def is_ordered(query: str) -> bool:
    return re.search(r"ORDER BY [^()]*$", query) is not None


def outcome(connection: psycopg.Connection, query: str) -> Outcome:
    result = connection.pgconn.exec_(query.encode())
    assert not connection.broken, query
    columns = range(result.nfields)
    rows = [[result.get_value(row, column) for column in columns] for row in range(result.ntuples)]
    return Outcome(
        result.error_field(DiagnosticField.SQLSTATE),
        [(result.fname(column), result.ftype(column)) for column in columns],
        rows if is_ordered(query) else sorted(rows, key=repr),
        result.error_field(DiagnosticField.MESSAGE_PRIMARY),
        result.error_field(DiagnosticField.STATEMENT_POSITION),
    )


def outcome_in_postgres(connection: psycopg.Connection, query: str) -> Outcome:
    """Asks again if PostgreSQL blames a subquery that the query does not have.

    It can plan a global MIN or MAX as a subquery with LIMIT 1, which fails under WITH TIES.
    Such a query has one row, so ONLY means the same.
    """
    theirs = outcome(connection, query)
    if theirs.code == TOO_MANY_ROWS and "WITH TIES" in query and query.count("SELECT") == 1:
        return outcome(connection, query.replace("WITH TIES", "ONLY"))
    return theirs


def describe(own: Outcome, other: Outcome) -> str:
    if own.code:
        return f"{own.code} {own.message} at {own.position}"
    if own.columns != other.columns and not other.code:
        return str(own.columns)
    return (
        f"{len(own.rows)} rows: {[row for row in own.rows if row not in other.rows] or own.rows}"[
            :300
        ]
    )


def lines(path: Path) -> list[str]:
    return [line for line in path.read_text().splitlines() if line and not line.startswith("--")]


class Queries(unittest.TestCase):
    def compare(self, queries: Iterable[str], with_positions: bool = False) -> Counter[str]:
        counts, differences = Counter[str](), []
        for index, query in enumerate(queries):
            zone = ZONES[index // 100 % len(ZONES)]
            if index % 100 == 0:
                for connection in connections():
                    connection.execute(f"SET TIME ZONE '{zone}'; SET statement_timeout = '30s'")
            ours = outcome(connections()[0], query)
            theirs = outcome_in_postgres(connections()[1], query)
            if ours == theirs and (not with_positions or ours.position == theirs.position):
                counts["errors" if ours.code else "with rows" if ours.rows else "empty"] += 1
            elif ours.code == NOT_SUPPORTED and any(
                part in ours.message.decode() for part in scalar.KNOWN_REFUSALS
            ):
                counts["refused"] += 1
            else:
                differences.append(
                    f"{query} -- {zone}\n  ours:   {describe(ours, theirs)}\n  theirs: {describe(theirs, ours)}"
                )
        print(f"{self.id()}: {dict(counts)}")
        if differences:
            self.fail(
                f"{len(differences)} differences:\n"
                + "\n".join(sorted(differences, key=len)[:1000])
            )
        return counts

    def compare_random(self, make: Callable[[random.Random], str], count: int) -> None:
        counts = self.compare(make(random.Random(seed)) for seed in range(SEED, SEED + count))
        self.assertGreater(counts["with rows"], counts.total() / 2)
        self.assertLess(counts["refused"], counts.total() / 50)

    def test_random_expressions(self) -> None:
        self.compare_random(scalar.query, COUNT - COUNT // 4)

    def test_random_queries(self) -> None:
        self.compare_random(relational.query, COUNT // 4)

    def test_quantifiers_and_alternatives(self) -> None:
        self.compare_random(lookups.query, COUNT // 20)

    def test_paths_templates_and_patterns(self) -> None:
        self.compare_random(languages.query, COUNT // 3)

    def test_keys_escapes_and_numbers_of_documents(self) -> None:
        self.assertEqual(set(self.compare(documents.queries())), {"with rows", "errors"})

    def test_syntax(self) -> None:
        self.assertEqual(set(self.compare(lines(ACCEPTED))), {"with rows"})

    def test_errors_and_their_positions(self) -> None:
        self.assertEqual(set(self.compare(lines(REJECTED), with_positions=True)), {"errors"})
