"""From one PostgreSQL, through a join with a table, into another one."""

import itertools
from collections.abc import Callable

import pytest
from sinks import await_rows, execute, results

from suitekit.servers import Dev, Server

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
