"""ClickHouse reads from the Iceberg tables of sinks the rows that were written."""

import json
import random
from collections.abc import Iterator
from typing import Any

import pytest
from chdb.session import Session
from recipe import Recipe

from suitekit.servers import Server
from suitekit.web import fetch

RECIPE = Recipe("ClickHouse")
TARGET = "ICEBERG (warehouse = 'lake', interval_ms = 200)"
# The sink merges files when a table has eight of them.
ROUNDS = 20


@pytest.fixture(scope="module")
def platform() -> Iterator[Server]:
    with RECIPE.platform() as server:
        yield server


@pytest.fixture(scope="module")
def clickhouse(platform: Server) -> Iterator[Session]:
    """The session of the recipe's program, which also reads the recipe's table."""
    RECIPE.shell(RECIPE.block("sh").splitlines()[0])
    variables: dict[str, Any] = {}
    exec(RECIPE.block("python"), variables)  # noqa: S102
    yield variables["clickhouse"]
    variables["clickhouse"].close()


def rows(clickhouse: Session, table: str, columns: str = "*") -> list[list[Any]]:
    query = f"SELECT {columns} FROM lake.`public.{table}` ORDER BY 1"
    return json.loads(str(clickhouse.query(query, "JSONCompact")))["data"]


def assert_has(clickhouse: Session, table: str, expected: list[list[Any]]) -> None:
    assert rows(clickhouse, table) == sorted(expected)
    # ClickHouse can take this from the metadata, without reading a row.
    assert rows(clickhouse, table, "count()") == [[len(expected)]]


def snapshots(table: str) -> list[dict[str, str]]:
    url = f"http://localhost:8083/iceberg/v1/namespaces/public/tables/{table}"
    return [it["summary"] for it in json.loads(fetch(url))["metadata"]["snapshots"]]


def test_the_recipe_prints_its_rows(clickhouse: Session) -> None:
    assert RECIPE.shell(RECIPE.block("sh").splitlines()[1]) == RECIPE.block("text")


def test_each_event_is_read_once(platform: Server, clickhouse: Session) -> None:
    platform.query("CREATE SOURCE clicks (id int, page text) FROM WEBHOOK")
    platform.query(f"CREATE SINK events FROM clicks INTO {TARGET}")

    expected = []
    for number in range(ROUNDS):
        # Equal events stay separate rows.
        events = [[number * 100 + index // 2, f"/größe/{index // 2}"] for index in range(50)]
        body = [{"id": key, "page": page} for key, page in events]
        fetch("http://localhost:8088/sources/clicks", body)
        platform.query("FLUSH events")

        expected += events
        assert_has(clickhouse, "clicks", expected)

    assert "replace" in {it["operation"] for it in snapshots("clicks")}, "no files were merged"


def test_updates_and_deletions_are_applied(
    platform: Server, clickhouse: Session, dice: random.Random
) -> None:
    platform.query("CREATE TABLE stock (id int PRIMARY KEY, amount int)")
    platform.query(f"CREATE SINK changes FROM stock INTO {TARGET}")

    amounts = {}
    for _ in range(ROUNDS):
        written = {key: dice.randrange(1000) for key in dice.sample(range(200), 40)}
        values = ", ".join(map(str, written.items()))
        platform.query(
            f"INSERT INTO stock VALUES {values} ON CONFLICT (id) DO UPDATE SET amount = excluded.amount"
        )
        deleted = dice.sample(range(200), 20)
        platform.query(f"DELETE FROM stock WHERE id IN {tuple(deleted)}")
        platform.query("FLUSH changes")

        amounts = {key: it for key, it in (amounts | written).items() if key not in deleted}
        assert_has(clickhouse, "stock", [list(row) for row in amounts.items()])

    history = snapshots("stock")
    assert any(int(it.get("added-position-deletes", 0)) for it in history), "no row was replaced"
    assert "replace" in {it["operation"] for it in history}, "no files were merged"

    platform.query("DELETE FROM stock")
    platform.query("FLUSH changes")
    assert_has(clickhouse, "stock", [])


def test_values_keep_their_meaning_through_a_migration(
    platform: Server, clickhouse: Session
) -> None:
    uuid = "00112233-4455-6677-8899-aabbccddeeff"
    platform.query(
        "CREATE TABLE kinds (id int PRIMARY KEY, flag boolean, ratio float8, price numeric(10, 2),"
        " token uuid, born date, seen timestamptz, opens time, sizes int[], spare text)"
    )
    platform.query(f"CREATE SINK kinds_sink FROM kinds INTO {TARGET}")
    platform.query(
        f"INSERT INTO kinds VALUES (1, true, 0.25, -19.99, '{uuid}', '1960-01-02',"
        " '2026-01-01 01:02:03.456789+02', '00:00:01.5', '{1,NULL}', 'x')"
    )
    platform.query("INSERT INTO kinds (id) VALUES (2)")
    platform.query("FLUSH kinds_sink")

    for change in ("DROP COLUMN spare", "RENAME COLUMN flag TO paid", "ADD COLUMN note text"):
        platform.query(f"ALTER TABLE kinds {change}")
    platform.query("UPDATE kinds SET note = 'new' WHERE id = 2")
    platform.query("FLUSH kinds_sink")

    seen = "2025-12-31 23:02:03.456789"
    full = [1, True, 0.25, -19.99, uuid, "1960-01-02", seen, 1_500_000, [1, None], None]
    assert_has(clickhouse, "kinds", [full, [2, *[None] * 7, [], "new"]])
    assert rows(clickhouse, "kinds", "id, paid") == [[1, True], [2, None]]
