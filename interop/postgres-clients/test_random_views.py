"""Keeps queries as materialized views under random changes, and compares them with PostgreSQL.

VIEWS is the number of random queries, and MAINSTEM_TEST_SEED the seed of the first.

Creating a view costs far more than a query does. So several queries share one view, as the branches
of a UNION ALL. If that view differs, each of its queries runs again alone, and is printed.
"""

import json
import os
import unittest
from collections import Counter
from collections.abc import Iterator
from functools import cache
from itertools import count, islice
from random import Random
from typing import Any

import psycopg
from queries import relational
from servers import HERE
from test_queries import describe, outcome

from suitekit.seeds import SEED
from suitekit.servers import Dev, start_postgres

COUNT = int(os.environ.get("VIEWS", "200"))
WRITTEN = HERE.parents[1] / "crates/sql/incremental/src/tests/queries.sql"
KINDS = {"events": "STREAM", "visits": "TABLE", "users": "TABLE", "nothing": "STREAM"}
QUERIES_PER_VIEW = 20
# Streams only grow, so each batch of queries gets a new server.
QUERIES_PER_SERVER = 200
ROUNDS = 4
KEYS = 8


@cache
def judge() -> psycopg.Connection:
    postgres = start_postgres()
    postgres.query("CREATE DATABASE judge TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'")
    connection = postgres.connect(dbname="judge", options="-c jit=off")
    columns = ", ".join(f"{it.name} {it.type}" for it in relational.COLUMNS)
    for name, kind in KINDS.items():
        connection.execute(f"CREATE TABLE {name} ({key_column(kind)}, {columns})")
    return connection


def key_column(kind: str) -> str:
    return "id INT PRIMARY KEY" if kind == "TABLE" else "id INT"


class Tables:
    """The same tables in a new server and in PostgreSQL."""

    def __init__(self, seed: int) -> None:
        self.dev, self.random, self.event_ids = Dev(), Random(seed), count()
        columns = ", ".join(f"`{it.name.upper()}` {it.stream_type}" for it in relational.COLUMNS)
        for name, kind in KINDS.items():
            self.dev.create(kind, name, f"{key_column(kind)}, {columns}", partitions=2)
            judge().execute(f"TRUNCATE {name}")

    def change(self, changes: int) -> None:
        """Appends to the stream, and inserts, updates and deletes rows of the tables."""
        self.write("events", [(key, self.row(key)) for key in islice(self.event_ids, changes // 2)])
        for name in ("users", "visits"):
            keys = self.random.choices(range(KEYS), k=changes)
            self.write(
                name, [(it, self.row(it) if self.random.random() < 0.7 else None) for it in keys]
            )

    def row(self, key: int) -> dict[str, Any]:
        values = {it.name: self.random.choice([*it.values, None]) for it in relational.COLUMNS}
        return {"id": key} | values

    def produce(self, name: str, lines: Iterator[str]) -> None:
        self.dev.produce(name, lines, "-K", "|", "-Z")

    def write(self, name: str, records: list[tuple[int, dict[str, Any] | None]]) -> None:
        lines = (f"{key}|{json.dumps(row) if row else ''}" for key, row in records)
        self.produce(name, lines)

        latest = dict(records)
        judge().execute(f"DELETE FROM {name} WHERE id = ANY (%s)", [list(latest)])
        judge().execute(
            f"INSERT INTO {name} SELECT * FROM jsonb_populate_recordset(NULL::{name}, %s)",
            [json.dumps([row for row in latest.values() if row])],
        )


def combined(queries: list[str]) -> str:
    """Returns the rows of all queries as text. A single one keeps its columns, and so its key."""
    if len(queries) == 1:
        width = len(outcome(judge(), f"SELECT * FROM ({queries[0]}) q LIMIT 0").columns)
        if width:
            return f"SELECT * FROM ({queries[0]}) q({', '.join(f'c{it}' for it in range(width))})"
    return " UNION ALL ".join(
        f"SELECT {number} AS number, ROW(q.*)::text AS line FROM ({query}) q"
        for number, query in enumerate(queries)
    )


def compare(views: list[tuple[list[str], int]], seed: int, counts: Counter[str]) -> dict[int, str]:
    """Runs views of queries with a number of partitions. Returns their differences by index."""
    tables = Tables(seed)
    ours = tables.dev.connect()
    ours.execute("SET statement_timeout = '120s'")
    tables.change(10)

    texts, differences = {}, {}
    for index, (queries, partitions) in enumerate(views):
        texts[index] = combined(queries)
        statement = f"CREATE MATERIALIZED VIEW v{index} WITH (partitions = {partitions}) AS "
        created = outcome(ours, statement + texts[index])
        if created.code:
            differences[index] = f"not created: {created.message}"

    for number in range(ROUNDS):
        if number > 0:
            tables.change(5)
        for index in texts.keys() - differences.keys():
            flushed = outcome(ours, f"FLUSH v{index}")
            actual = flushed if flushed.code else outcome(ours, f"SELECT * FROM v{index}")
            expected = outcome(judge(), texts[index])
            counts.update(rows=len(expected.rows), errors=bool(expected.code))
            if actual != expected:
                differences[index] = (
                    f"ours:   {describe(actual, expected)}\n  theirs: {describe(expected, actual)}"
                )

    ours.close()
    tables.dev.process.terminate()
    tables.dev.process.wait()
    return differences


def random_queries() -> Iterator[str]:
    """Yields queries without recursion that PostgreSQL accepts."""
    for seed in count(SEED):
        generator = relational.Generator(Random(seed))
        query = generator.query(generator.kinds(), [])
        if "RECURSIVE" not in query and not outcome(judge(), query).code:
            yield query


def in_groups(queries: list[str]) -> list[list[str]]:
    return [queries[it : it + QUERIES_PER_VIEW] for it in range(0, len(queries), QUERIES_PER_VIEW)]


class RandomViews(unittest.TestCase):
    def check(self, groups: list[list[str]], seed: int) -> Counter[str]:
        counts = Counter[str]()
        # Several workers need a transaction for each stage, so only some views have them.
        views = [(group, 2 if index % 10 == 1 else 1) for index, group in enumerate(groups)]
        for index, difference in compare(views, seed, counts).items():
            queries, partitions = views[index]
            alone = compare([([it], partitions) for it in queries], seed, Counter())
            causes = "\n".join(f"{queries[it]}\n  {text}" for it, text in alone.items())
            with self.subTest(seed=seed, view=index, partitions=partitions):
                self.fail(causes or f"{combined(queries)}\n  {difference}")
        return counts

    def test_written_queries(self) -> None:
        failing, others = [], []
        for section in WRITTEN.read_text().split("\n\n"):
            queries = [line for line in section.splitlines() if not line.startswith("--")]
            (failing if section.startswith("-- Errors") else others).extend(queries)

        counts = self.check(in_groups(others) + [[it] for it in failing], seed=1)
        self.assertGreater(counts["errors"], 0)

    def test_random_queries(self) -> None:
        queries, counts = random_queries(), Counter[str]()
        for first in range(0, COUNT, QUERIES_PER_SERVER):
            batch = list(islice(queries, min(QUERIES_PER_SERVER, COUNT - first)))
            counts += self.check([batch[:1], *in_groups(batch[1:])], SEED + first)
            print(f"{first + len(batch)} queries: {dict(counts)}", flush=True)

        # An error hides the rows of all queries in its view.
        self.assertGreater(counts["rows"], COUNT * ROUNDS)
        self.assertLess(counts["errors"], COUNT * ROUNDS / QUERIES_PER_VIEW / 10)
