"""A query has PostgreSQL's values and types at every entrance, whatever kind of relation it reads."""

import csv
import io
import json
from itertools import groupby

import pytest

from suitekit.processes import run
from suitekit.servers import MAINSTEM, Dev, Server
from suitekit.web import fetch

# The text of each value as psql prints it, or None.
Rows = list[list[str | None]]
Answer = tuple[list[str], Rows]

# These are the types that a topic of JSON gets without a declaration.
COLUMNS = "id numeric, price numeric, item text, paid boolean, placed timestamptz, due date"
ORDERS = [
    [1, 100, "tea", True, "2026-01-31T10:00:00.999999Z", "2026-02-28"],
    [2, 2.7, "green tea", False, "2026-01-31T23:59:59.5+02:00", "2024-02-29"],
    [3, -2.5, "Café, hot", True, "1969-12-31T23:59:59Z", "1969-12-31"],
    [4, 100, "tea", None, None, None],
    [5, None, None, False, "2026-06-01T00:00:00Z", "2026-06-01"],
]
# A table, a source with and without a list of columns, and the topic under both of its names.
RELATIONS = ["stored", "declared", "inferred", "orders", "topics.orders"]

# Most of them mean something else in ksqlDB's dialect, or have a type that it lacks.
EXPRESSIONS = [
    "price",
    "item",
    "paid",
    "placed",
    "due",
    "log(abs(price))",
    "ln(abs(price))",
    "cast(price AS int)",
    "round(price)",
    "round(price, 2)",
    "ceil(price)",
    "floor(price)",
    "trunc(price)",
    "sign(price)",
    "sqrt(abs(price))",
    "power(price, 2)",
    "price / 3",
    "id::int / 2",
    "id::int % 2",
    "price::float8 / 4",
    "price * 1e20",
    "price * 1e-20",
    "greatest(price, id)",
    "least(price, id)",
    "nullif(price, 100)",
    "price NOT IN (100)",
    "NOT (price > 2)",
    "'a' || item",
    "concat(item, id)",
    "concat_ws('-', item, price)",
    "substring(item, -2)",
    "substring(item, 2, 3)",
    "initcap(item)",
    "lpad(item, 5, '*')",
    "rpad(item, 5, '*')",
    "replace(item, 'e', '')",
    "regexp_replace(item, 'e', 'E')",
    "split_part(item, ' ', 2)",
    "length(item)",
    "string_to_array(item, ' ')",
    "ARRAY[id, price]",
    "convert_to(item, 'UTF8')",
    "to_jsonb(item)",
    "placed::timestamp",
    "placed::time",
    "date_trunc('day', placed)",
    "placed - timestamptz '2026-01-01 00:00Z'",
    "extract(year FROM placed)",
    "due + 1",
    "CASE WHEN paid THEN price END",
]
SHAPES = [
    "SELECT {value} AS v FROM {relation} ORDER BY id",
    "SELECT DISTINCT {value} AS v FROM {relation} WHERE id < 4 ORDER BY 1",
    "SELECT {value} AS v, count(*) AS n, stddev_samp(id) AS s FROM {relation} GROUP BY 1 ORDER BY 1",
    "SELECT id, {value} AS v FROM {relation} WHERE item NOT IN ('tea') ORDER BY id LIMIT 2",
]
# No query has this row, so it marks where the next result begins.
SEPARATOR = "SELECT 'next' AS next"


def queries(relation: str) -> list[str]:
    return [shape.format(value=it, relation=relation) for it in EXPRESSIONS for shape in SHAPES]


@pytest.fixture(scope="module")
def expected(dev: Dev, postgres: Server) -> list[Answer]:
    """Gives each relation the same rows, and returns PostgreSQL's answers."""
    names = [column.split()[0] for column in COLUMNS.split(", ")]
    dev.produce("orders", (json.dumps(dict(zip(names, row, strict=True))) for row in ORDERS))
    dev.query(f"CREATE SOURCE declared ({COLUMNS}) FROM KAFKA (topic = 'orders')")
    dev.query("CREATE SOURCE inferred FROM KAFKA (topic = 'orders')")

    for server in [dev, postgres]:
        server.query(f"CREATE TABLE stored ({COLUMNS})")
        for row in ORDERS:
            texts = [None if it is None else str(it) for it in row]
            server.query("INSERT INTO stored VALUES (%s, %s, %s, %s, %s, %s)", texts)
    return over_the_port(postgres, queries("stored"))


def over_the_port(server: Server, texts: list[str]) -> list[Answer]:
    answers = []
    with server.connect() as connection:
        connection.execute("SET TIME ZONE 'UTC'")
        for text in texts:
            result = connection.execute(text).pgresult
            columns = range(result.nfields)
            cells = [[result.get_value(row, it) for it in columns] for row in range(result.ntuples)]
            rows = [[None if it is None else it.decode() for it in row] for row in cells]

            name_type = "SELECT format_type(%s::oid, %s::int)"
            types = [
                connection.execute(name_type, [result.ftype(it), result.fmod(it)]).fetchone()[0]
                for it in columns
            ]
            answers.append((types, rows))
    return answers


def in_the_console(dev: Dev, text: str) -> Answer:
    url = dev.addresses["console"] + "/sql/query-stream?adhoc=true&text=true"
    header, *rows = map(json.loads, fetch(url, {"sql": f"{text};"}).splitlines())
    return header["postgresTypes"], rows


def at_the_prompt(dev: Dev, texts: list[str]) -> list[Rows]:
    """CSV has no types, and its reader does not tell NULL from an empty text."""
    script = "".join(f"{text}; {SEPARATOR};\n" for text in texts)
    printed = run(MAINSTEM, "sql", "--url", dev.addresses["sql"], "-o", "csv", stdin=script)
    lines = [line or [""] for line in csv.reader(io.StringIO(printed))]
    parts = groupby(lines, lambda line: line == ["next"])
    return [list(part)[1:] for is_separator, part in parts if not is_separator]


def differences(texts: list[str], found: list[object], wanted: list[object]) -> list[object]:
    return [it for it in zip(texts, found, wanted, strict=True) if it[1] != it[2]]


@pytest.mark.parametrize("relation", RELATIONS)
def test_the_port(dev: Dev, expected: list[Answer], relation: str) -> None:
    texts = queries(relation)
    assert differences(texts, over_the_port(dev, texts), expected) == []


@pytest.mark.parametrize("relation", RELATIONS)
def test_the_console(dev: Dev, expected: list[Answer], relation: str) -> None:
    texts = queries(relation)
    assert differences(texts, [in_the_console(dev, it) for it in texts], expected) == []


@pytest.mark.parametrize("relation", RELATIONS)
def test_the_prompt(dev: Dev, expected: list[Answer], relation: str) -> None:
    texts = queries(relation)
    wanted = [[[it or "" for it in row] for row in rows] for _, rows in expected]
    assert differences(texts, at_the_prompt(dev, texts), wanted) == []
