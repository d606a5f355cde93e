"""Gives Mainstem and PostgreSQL the same rows, and compares their results."""

import json
import os
import unittest
from collections.abc import Callable
from functools import cache
from pathlib import Path

import psycopg

from suitekit.servers import Dev, Server, start_postgres

HERE = Path(__file__).parent
PACKAGES = Path(os.environ["PACKAGES"])
TIMEOUT = 120

# The name of each column, and its type in both dialects.
KINDS = [
    ("id", "INT PRIMARY KEY", "int PRIMARY KEY"),
    ("flag", "BOOLEAN", "bool"),
    ("big", "BIGINT", "int8"),
    ("ratio", "DOUBLE", "float8"),
    ("amount", "DECIMAL(20, 5)", "numeric(20, 5)"),
    ("label", "STRING", "text"),
    ("raw", "BYTES", "bytea"),
    ("born", "DATE", "date"),
    ("alarm", "TIME", "time"),
    ("moment", "TIMESTAMP", "timestamptz"),
    ("numbers", "ARRAY<INT>", "int[]"),
    ("words", "ARRAY<STRING>", "text[]"),
    ("address", "STRUCT<city STRING, zip INT>", "jsonb"),
]
ROWS = [
    (
        1,
        True,
        2**63 - 1,
        0.1,
        "12345.678",
        'é\t"a",\\\n',
        "AP8=",
        "2026-02-28",
        "23:59:59.999",
        "2026-01-31T10:00:00.123",
        [1, None, -3],
        ["a b", "", "NULL", None],
        {"city": "Bern", "zip": 3000},
    ),
    (
        2,
        False,
        -1,
        -1e300,
        "-0.00001",
        "",
        "",
        "1969-12-31",
        "00:00:00",
        "1969-12-31T23:59:59.999",
        [],
        [],
        {"city": None, "zip": 0},
    ),
    (3, *[None] * 12),
    (
        4,
        True,
        0,
        0.0,
        "100000000",
        "\\.",
        "XA==",
        "2000-01-01",
        "12:00:00",
        "2000-01-01T00:00:00",
        [0],
        ["{"],
        None,
    ),
]
ORDERS = [
    {
        "id": n,
        "country": ["CH", "FR", "PT"][n % 3],
        "price": n * 7 % 31,
        "placed": f"2026-01-{1 + n % 9:02}T{n % 24:02}:00:00",
    }
    for n in range(100)
]


@cache
def pair() -> tuple[Dev, Server]:
    ours, theirs = Dev(), start_postgres()
    rows = [dict(zip((name for name, *_ in KINDS), row, strict=True)) for row in ROWS]
    ours.create("TABLE", "kinds", ", ".join(f"{name} {kind}" for name, kind, _ in KINDS))
    ours.create("STREAM", "orders", "id INT, country STRING, price INT, placed TIMESTAMP")
    ours.produce("kinds", (f"{row['id']}|{json.dumps(row)}" for row in rows), "-K", "|")
    ours.produce("orders", map(json.dumps, ORDERS))
    theirs.query(f"CREATE TABLE kinds ({', '.join(f'{name} {kind}' for name, _, kind in KINDS)})")
    theirs.query("CREATE SCHEMA topics")
    theirs.query("CREATE TABLE orders (id int, country text, price int, placed timestamptz)")
    for kind, name, content in [("Table", "kinds", rows), ("Stream", "orders", ORDERS)]:
        theirs.query(
            f"INSERT INTO {name} SELECT * FROM json_populate_recordset(NULL::{name}, %s)",
            [json.dumps(content)],
        )
        theirs.query(f"COMMENT ON TABLE {name} IS '{kind} of the topic {name}'")
    theirs.query("UPDATE kinds SET raw = decode(encode(raw, 'escape'), 'base64')")
    return ours, theirs


class Case(unittest.TestCase):
    maxDiff = 3000

    def same(self, observe: Callable[..., object], *arguments: object) -> None:
        """Checks that both servers give the same result, which must not be empty."""
        ours, theirs = pair()
        with self.subTest(repr(arguments)[:300]):
            expected = observe(theirs, *arguments)
            self.assertTrue(expected)
            self.assertEqual(observe(ours, *arguments), expected)

    def fails(self, code: str, part: str, call: Callable[..., object], *arguments: object) -> None:
        with self.assertRaises(psycopg.Error) as caught:
            call(*arguments)
        self.assertEqual(caught.exception.sqlstate, code, caught.exception)
        self.assertIn(part, str(caught.exception))
