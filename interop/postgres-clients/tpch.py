"""TPC-H's tables with random changes. The rows are tpchgen's, and the queries Trino's."""

import random
import zipfile

from servers import PACKAGES
from view_fixtures import Row, Table

from suitekit.processes import run
from suitekit.servers import folder

HOME = PACKAGES.parent / "tpch"
TYPES = {"i": "INT", "m": "DECIMAL(15,2)", "d": "DATE", "": "VARCHAR"}
# The prefix, the key, and the columns in the order of the files, with the letters of their types.
TABLES = {
    "region": ("r", "regionkey", "regionkey:i name comment"),
    "nation": ("n", "nationkey", "nationkey:i name regionkey:i comment"),
    "supplier": ("s", "suppkey", "suppkey:i name address nationkey:i phone acctbal:m comment"),
    "customer": (
        "c",
        "custkey",
        "custkey:i name address nationkey:i phone acctbal:m mktsegment comment",
    ),
    "part": (
        "p",
        "partkey",
        "partkey:i name mfgr brand type size:i container retailprice:m comment",
    ),
    "partsupp": ("ps", "partkey suppkey", "partkey:i suppkey:i availqty:i supplycost:m comment"),
    "orders": (
        "o",
        "orderkey",
        (
            "orderkey:i custkey:i orderstatus totalprice:m orderdate:d orderpriority clerk "
            "shippriority:i comment"
        ),
    ),
    "lineitem": (
        "l",
        "orderkey linenumber",
        (
            "orderkey:i partkey:i suppkey:i linenumber:i quantity:m extendedprice:m discount:m tax:m "
            "returnflag linestatus shipdate:d commitdate:d receiptdate:d shipinstruct shipmode comment"
        ),
    ),
}


def statements(number: int) -> list[str]:
    """Returns a query as the last statement. Query 15 creates a view first."""
    with zipfile.ZipFile(next(HOME.glob("libs/tpch-*.jar"))) as jar:
        text = jar.read(f"io/trino/tpch/queries/q{number}.sql").decode()
    lines = [line.strip() for line in text.splitlines() if not line.startswith("--")]
    return [statement for statement in " ".join(lines).split(";") if statement.strip()]


def column_types(table: str) -> dict[str, str]:
    prefix, _, columns = TABLES[table]
    parts = (column.partition(":") for column in columns.split())
    return {f"{prefix}_{column}": TYPES[letter] for column, _, letter in parts}


def generate(scale: float, kind: type[Table]) -> dict[Table, list[Row]]:
    files = folder()
    run(HOME / "python/bin/tpchgen-cli", "-s", scale, "--output-dir", files)

    tables = {}
    for name, (prefix, key, _) in TABLES.items():
        types = column_types(name)
        keys = [f"{prefix}_{column}" for column in key.split()]
        declared = ", ".join(
            f"{column} {types[column]}" for column in dict.fromkeys([*keys, *types])
        )
        table = kind(name, declared, len(keys))

        # At small scales, some keys come twice.
        rows = (parse(line, types) for line in (files / f"{name}.tbl").read_text().splitlines())
        tables[table] = list({table.key_of(row): row for row in rows}.values())
    return tables


def parse(line: str, types: dict[str, str]) -> Row:
    readers = {TYPES["i"]: int, TYPES["m"]: float}
    fields = zip(types.items(), line.split("|")[:-1], strict=True)
    return {name: readers.get(kind, str)(text) for (name, kind), text in fields}


def change(tables: dict[Table, list[Row]], share: float, rng: random.Random) -> int:
    """Deletes some rows, and writes others with two values of another row. Returns their number.

    A row that was deleted earlier is thereby inserted again.
    """
    count = 0
    for table, rows in tables.items():
        chosen = rng.sample(rows, int(len(rows) * share))
        deletions, updated = chosen[: len(chosen) // 4], chosen[len(chosen) // 4 :]
        values = [column for column in table.columns if column not in table.key]
        upserts = [
            row | {it: rng.choice(rows)[it] for it in rng.sample(values, 2)} for row in updated
        ]
        table.write(upserts, deletions)
        count += len(chosen)
    return count
