"""Aggregates before joins, and subqueries over arrays. PostgreSQL judges their results."""

import json
import random

from sinks import DurableDev, execute, ordered
from timed_fixtures import flushed, statuses

from suitekit.processes import kill
from suitekit.servers import Dev, Server

COLUMNS = "city text, price numeric, placed timestamptz, sizes int[], lines jsonb"
QUERIES = {
    "revenue": """SELECT country, sum(price), avg(price), max(placed), count(*), sum(tax) taxes
        FROM orders JOIN cities USING (city) GROUP BY country""",
    "daily": """SELECT country, date_trunc('day', placed), count(*), min(price)
        FROM cities LEFT JOIN orders USING (city) GROUP BY 1, 2""",
    "pieces": """SELECT city, sum((SELECT sum((it->>'n')::int) FROM jsonb_array_elements(lines) it))
        FROM orders WHERE EXISTS (SELECT FROM unnest(sizes) size WHERE size > 500) GROUP BY city""",
    "largest": """SELECT count(*), max(size) FROM orders
        LEFT JOIN LATERAL (SELECT size FROM unnest(sizes) size ORDER BY 1 LIMIT 2) it ON size > 9""",
}


def send_orders(dev: Dev, postgres: Server, dice: random.Random, count: int) -> None:
    orders = [
        {
            "city": dice.choice(["Bern", "Basel", "Lyon", "Oslo", None]),
            "price": dice.randrange(1_000_000) / 100,
            "placed": f"2024-05-0{dice.randint(1, 3)} 09:00:{dice.random() * 59:09.6f}",
            "sizes": [dice.randrange(1000) for _ in range(dice.randrange(4))],
            "lines": [{"n": dice.randrange(1000)} for _ in range(dice.randrange(3))],
        }
        for _ in range(count)
    ]
    dev.produce("orders", map(json.dumps, orders))
    insert = "INSERT INTO orders SELECT * FROM json_populate_recordset(NULL::orders, %s)"
    postgres.query(insert, [json.dumps(orders)])


def test_views_equal_postgres_through_a_kill_and_store_no_events(
    postgres: Server, dice: random.Random
) -> None:
    def on_both(*statements: str) -> None:
        execute(dev, *statements)
        execute(postgres, *statements)

    def compare() -> None:
        for view, query in QUERIES.items():
            assert ordered(flushed(dev, view)) == ordered(postgres.query(query)), view

    dev = DurableDev()
    dev.command("topic", "create", "orders", "--partitions", 3)
    dev.query(f"CREATE SOURCE orders ({COLUMNS}) FROM KAFKA (topic = 'orders')")
    postgres.query(f"CREATE TABLE orders ({COLUMNS})")
    on_both(
        "CREATE TABLE cities (city text PRIMARY KEY, country text, tax int)",
        "INSERT INTO cities VALUES ('Bern', 'CH', 8), ('Basel', 'CH', 7), ('Lyon', 'FR', 20)",
    )
    send_orders(dev, postgres, dice, 500)
    for view, query in QUERIES.items():
        dev.query(f"CREATE MATERIALIZED VIEW {view} WITH (partitions = 2) AS {query}")
    compare()

    send_orders(dev, postgres, dice, 10_000)
    kill(dev.process)
    dev.start()
    on_both(
        "INSERT INTO cities VALUES ('Oslo', 'NO', 25), ('Porto', 'PT', 23)",
        "UPDATE cities SET country = 'FR', tax = 1 WHERE city = 'Basel'",
        "DELETE FROM cities WHERE city = 'Bern'",
    )
    compare()

    sizes = {name: it["stateBytes"] for name, it in statuses(dev.addresses["sql"]).items()}
    assert len(sizes) == len(QUERIES)
    assert max(sizes.values()) < 50_000, sizes
    dev.stop()


def test_an_edit_of_the_select_list_keeps_the_totals(dev: Dev) -> None:
    view = """CREATE OR REPLACE MATERIALIZED VIEW totals AS
        SELECT country, {} FROM sales JOIN shops USING (shop) GROUP BY country"""
    dev.command("topic", "create", "sales")
    dev.produce("sales", (json.dumps({"shop": 1, "n": n}) for n in [2, 4]))
    execute(
        dev,
        "CREATE SOURCE sales (shop int, n int) FROM KAFKA (topic = 'sales')",
        "CREATE TABLE shops (shop int PRIMARY KEY, country text)",
        "INSERT INTO shops VALUES (1, 'CH')",
        view.format("sum(n), max(n)"),
    )
    dev.command("topic", "empty", "sales", "--yes")

    for columns, expected in {
        "avg(n), max(n)": (3, 4),
        "max(n), avg(n) * 2 twice": (4, 6),
        "max(n)": (4,),
    }.items():
        dev.query(view.format(columns))
        assert flushed(dev, "totals") == [("CH", *expected)], columns

    dev.query(view.replace(", {}", ""))
    assert flushed(dev, "totals") == [("CH",)]


def test_an_interval_join_compares_only_near_rows(
    dev: Dev, postgres: Server, dice: random.Random
) -> None:
    def on_both(statement: str) -> None:
        dev.query(statement)
        postgres.query(statement)

    def some_time() -> str:
        day = f"timestamptz '1969-11-01Z' + interval '{dice.randrange(120)} days'"
        return dice.choice([day] * 12 + ["NULL", "'infinity'", "'-infinity'"])

    on_both("CREATE TABLE calls (id int PRIMARY KEY, who int, at timestamptz)")
    rows = (f"({n}, {n % 2}, {some_time()})" for n in range(150))
    on_both(f"INSERT INTO calls VALUES {', '.join(rows)}")
    joins = [
        "JOIN calls b ON b.at BETWEEN a.at AND a.at + interval '1 month'",
        "LEFT JOIN calls b ON a.at > b.at + interval '1 day' AND a.at - interval '3 days' <= b.at",
        "FULL JOIN calls b ON b.at - interval '1 month' BETWEEN a.at AND a.at + interval '1 day'",
    ]
    queries = [f"SELECT a.id, b.id other FROM calls a {it} AND a.who = b.who" for it in joins]
    for number, query in enumerate(queries):
        dev.query(f"CREATE MATERIALIZED VIEW near{number} AS {query}")

    for change in ["UPDATE calls SET at = at + interval '2 days'", "DELETE FROM calls"]:
        on_both(f"{change} WHERE id % 3 = 0")
        for number, query in enumerate(queries):
            assert ordered(flushed(dev, f"near{number}")) == ordered(postgres.query(query)), query

    # The division fails for two rows that are years apart, if they are ever compared.
    dev.query("INSERT INTO calls VALUES (1000, 0, '2000-01-01'), (2000, 0, '2010-01-01')")
    dev.query("""CREATE MATERIALIZED VIEW far AS SELECT max(a.id) FROM calls a JOIN calls b
        ON a.who = b.who AND 1 / (a.id + b.id - 3000) = 0
        AND b.at BETWEEN a.at AND a.at + interval '1 day'""")
    assert flushed(dev, "far") == [(2000,)]
