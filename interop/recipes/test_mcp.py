"""A client of MCP's own SDK uses the recipe's server, as an assistant would."""

import asyncio
import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from mcp import ClientSession, StdioServerParameters
from mcp.client.stdio import stdio_client
from recipe import Recipe

from suitekit.servers import Server

RECIPE = Recipe("MCP")
PACKAGES = Path(os.environ["PACKAGES"])
MAX_CONNECTIONS = 37
STATEMENTS = [
    "CREATE TABLE orders (id int PRIMARY KEY, city text NOT NULL, amount numeric(10, 2))",
    "INSERT INTO orders VALUES (1, 'Bern', 20), (2, 'Bern', 5), (3, 'Oslo', 7.5)",
    "CREATE MATERIALIZED VIEW revenue AS SELECT city, sum(amount) AS total FROM orders GROUP BY 1",
    "FLUSH",
]


@pytest.fixture(scope="module", autouse=True)
def platform() -> Iterator[Server]:
    with RECIPE.platform(f"mainstem.postgres.max.connections={MAX_CONNECTIONS}") as server:
        for statement in STATEMENTS:
            server.query(statement)
        RECIPE.shell("mainstem produce clicks", stdin='{"page": "/cart"}\n')
        yield server


def call(tool: str, recipe: Recipe = RECIPE, **arguments: str) -> dict[str, Any]:
    """Starts the server as the recipe's configuration says, and returns the result of one tool."""
    [entry] = json.loads(recipe.block("json"))["mcpServers"].values()
    path = f"{PACKAGES}/dbhub/node_modules/.bin:{os.environ['PATH']}"
    server = StdioServerParameters(**entry, cwd=recipe.home, env={"PATH": path})

    async def exchange() -> str:
        async with stdio_client(server) as streams, ClientSession(*streams) as session:
            await session.initialize()
            result = await session.call_tool(tool, arguments)
            return result.content[0].text

    return json.loads(asyncio.run(exchange()))


def data(tool: str, recipe: Recipe = RECIPE, **arguments: str) -> dict[str, Any]:
    result = call(tool, recipe, **arguments)
    assert result["success"], result
    return result["data"]


def names(object_type: str, **arguments: str) -> list[str]:
    found = data("search_objects", object_type=object_type, **arguments)
    return [it["name"] for it in found["results"]]


def query(sql: str) -> list[dict[str, Any]]:
    [statement] = data("execute_sql", sql=sql)["statements"]
    return statement["rows"]


def test_schemas_tables_and_views_are_listed() -> None:
    assert names("schema") == ["public", "topics"]
    assert names("table", schema="public") == ["orders"]
    assert names("view", schema="public") == ["revenue"]
    assert "clicks" in names("table", schema="topics")


def test_a_table_is_described() -> None:
    found = data("search_objects", object_type="table", schema="public", detail_level="full")
    [table] = found["results"]

    assert [(it["name"], it["type"], it["nullable"]) for it in table["columns"]] == [
        ("id", "integer", False),
        ("city", "text", False),
        ("amount", "numeric", True),
    ]
    assert [(it["columns"], it["primary"]) for it in table["indexes"]] == [(["id"], True)]


def test_a_view_and_a_topic_are_queried() -> None:
    assert query("SELECT * FROM revenue ORDER BY city") == [
        {"city": "Bern", "total": "25.00"},
        {"city": "Oslo", "total": "7.50"},
    ]
    assert query("SELECT page FROM topics.clicks") == [{"page": "/cart"}]


def test_a_write_is_refused(platform: Server) -> None:
    assert call("execute_sql", sql="DELETE FROM orders")["code"] == "READONLY_VIOLATION"
    assert platform.query("SELECT count(*) FROM orders") == [(3,)]


def test_the_optional_health_check_reports_the_connections(platform: Server) -> None:
    recipe = Recipe("MCP")
    with (recipe.home / "dbhub.toml").open("a") as settings:
        settings.write('[[tools]]\nname = "health_check"\nsource = "mainstem"\n')

    with platform.connect():
        health = data("health_check", recipe)
    assert health["connections"]["idle"] >= 1
    assert health["connections"]["max_connections"] == MAX_CONNECTIONS
    assert health["buffer_cache"]["hit_ratio_pct"] is None


def test_max_connections_outlasts_a_reset_and_is_the_same_over_http(platform: Server) -> None:
    read = "SELECT current_setting('max_connections')"
    with platform.connect() as connection:
        for statement in ("BEGIN", "ROLLBACK", "RESET ALL", "DISCARD ALL"):
            connection.execute(statement)
            assert connection.execute(read).fetchall() == [(str(MAX_CONNECTIONS),)]

    printed = RECIPE.shell(f'mainstem sql -o csv -e "{read}"')
    assert printed.splitlines()[-1] == str(MAX_CONNECTIONS)
