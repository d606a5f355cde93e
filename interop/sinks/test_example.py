"""From one PostgreSQL, through a join with a table, into another one or into a lake."""

import itertools
import re
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path

import pytest
from pyiceberg.table import StaticTable
from sinks import await_rows, execute, results

from suitekit.servers import Dev, Server

README = Path(__file__).resolve().parents[2] / "README.md"
EXAMPLE = """
CREATE SOURCE shop FROM POSTGRES (url = SECRET 'env:SHOP_URL');
CREATE TABLE targets (city text PRIMARY KEY, goal numeric NOT NULL);
INSERT INTO targets VALUES ('Bern', 5000);
CREATE MATERIALIZED VIEW revenue AS
  SELECT city, sum(amount) AS total, max(goal) AS goal
  FROM shop.orders LEFT JOIN targets USING (city) GROUP BY city;
CREATE SINK report FROM revenue INTO JDBC (url = SECRET 'env:REPORT_URL');
CHECK SINK report;
"""
REPORT = "SELECT city, total::text, goal::text FROM revenue"


def test_a_view_over_a_database_is_delivered_checked_and_repaired(
    start_dev: Callable[..., Dev], origin: Server, postgres: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    execute(
        origin,
        "CREATE TABLE orders (id int PRIMARY KEY, city text, amount numeric)",
        "INSERT INTO orders VALUES (1, 'Bern', 10.25), (2, 'Bern', 5), (3, NULL, 1), (4, 'Chur', 2)",
    )
    monkeypatch.setenv("SHOP_URL", origin.url)
    monkeypatch.setenv("REPORT_URL", postgres.url)
    dev = start_dev()

    assert "equal" in dev.psql(*EXAMPLE.strip().split(";\n"))
    expected = {("Bern", "15.25", "5000"), ("Chur", "2", None), (None, "1", None)}
    assert set(postgres.query(REPORT)) == expected

    with dev.connect() as connection:
        changes = connection.cursor().stream("SUBSCRIBE revenue WITH (progress)")
        assert [row[1] for row in itertools.islice(changes, 4)] == ["upsert"] * 3 + ["commit"]
        changes.close()

    origin.query("UPDATE orders SET city = NULL WHERE id = 4")
    later = [("Bern", "15.25", "5000"), (None, "3", None)]
    await_rows(postgres, REPORT, later)

    postgres.query("UPDATE revenue SET total = 0 WHERE city = 'Bern'")
    [(_, result, *counts, details)] = dev.query("CHECK SINK report")
    assert (result, counts) == ("different", ["2", "0", "0", "1"])
    assert "Bern" in details

    dev.query("REFRESH SINK report")
    assert set(postgres.query(REPORT)) == set(later)
    assert results(dev, "report") == {"revenue": "equal"}

    execute(dev, "DROP SINK report", "DROP SOURCE shop CASCADE")
    await_rows(origin, "SELECT slot_name FROM pg_replication_slots", [])


def test_the_opening_statements_of_the_readme_fill_a_lake(
    start_dev: Callable[..., Dev], origin: Server, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    execute(
        origin,
        "DROP TABLE IF EXISTS orders",
        "CREATE TABLE orders (id int PRIMARY KEY, city text, amount numeric(8, 2))",
        "INSERT INTO orders VALUES (1, 'Bern', 10.25), (2, 'Bern', 5), (3, NULL, 1), (4, 'Chur', 2)",
    )
    monkeypatch.setenv("SHOP_URL", origin.url)
    monkeypatch.chdir(tmp_path)
    dev = start_dev()

    def totals() -> list[tuple[Decimal, str | None]]:
        dev.query("FLUSH")
        # The check makes the sink deliver before its minute is over.
        assert results(dev, "lake") == {"revenue": "equal"}

        versions = tmp_path.glob("lake/public/revenue/metadata/*.metadata.json")
        latest = max(versions, key=lambda it: it.stat().st_mtime_ns)
        rows = StaticTable.from_metadata(str(latest)).scan().to_arrow().to_pylist()
        return sorted((row["total"], row["city"]) for row in rows)

    statements = re.search(r"```sql\n(.*?)```", README.read_text("utf-8"), re.DOTALL)[1]
    execute(dev, *statements.splitlines())
    assert totals() == [(1, None), (2, "Chur"), (Decimal("15.25"), "Bern")]

    execute(origin, "DELETE FROM orders WHERE id = 4", "UPDATE orders SET city = NULL WHERE id = 2")
    assert totals() == [(6, None), (Decimal("10.25"), "Bern")]
    dev.query("DROP SOURCE shop CASCADE")
