"""Refusals, errors of single tables, and what operators see."""

import json
from collections.abc import Callable
from pathlib import Path

import psycopg
import pytest
from sinks import await_finding, await_rows, await_status, execute, results

from suitekit.ports import free_port
from suitekit.processes import run
from suitekit.servers import MAINSTEM, Dev, Server
from suitekit.waiting import until_matches
from suitekit.web import fetch


@pytest.fixture(scope="module")
def tables(dev: Dev, postgres: Server) -> None:
    execute(dev, "CREATE TABLE t (id int PRIMARY KEY)", "CREATE VIEW plain AS SELECT * FROM t")
    execute(
        postgres,
        "CREATE TABLE parent (id int PRIMARY KEY)",
        "CREATE TABLE child (id int PRIMARY KEY REFERENCES parent)",
        "CREATE TABLE filled AS SELECT 1 AS id",
    )


@pytest.mark.usefixtures("tables")
@pytest.mark.parametrize(
    ("rest", "reason"),
    [
        ("absent INTO JDBC (url = '{url}')", "does not exist"),
        ("plain INTO JDBC (url = '{url}', envelope = 'append')", "cannot only append"),
        ("t INTO NOWHERE (url = '{url}')", "JDBC, ICEBERG"),
        ("t INTO JDBC (user = 'ada')", "url is missing"),
        ("t INTO JDBC (url = '{url}', tabel = 'x')", "no option tabel"),
        ("t INTO JDBC (url = '{url}', \"errors.tolerance\" = 'all')", "plain connector"),
        ("t INTO JDBC (url = '{url}', \"fields.whitelist\" = 'id')", "plain connector"),
        ("t INTO JDBC (url = '{url}', table = '')", "empty"),
        ("t INTO JDBC (url = '{url}', table = 'child', triggers = 'fire')", "foreign key"),
        ("t INTO JDBC (url = '{url}', table = 'filled')", "rows"),
        ("t INTO JDBC (url = 'postgresql://ada@127.0.0.1:{closed}/x')", "refused"),
        ("t INTO JDBC (url = SECRET '{url}')", "no reference"),
        ("t INTO JDBC (url = SECRET 'vault:x')", "no configuration provider vault"),
        ("t INTO JDBC (url = SECRET 'env:ABSENT_URL')", "not set"),
        ("t INTO JDBC (url = '{url}', password = SECRET 'env:TZ')", "does not allow"),
    ],
)
def test_a_refused_sink_leaves_nothing(
    dev: Dev, postgres: Server, name: str, rest: str, reason: str
) -> None:
    with pytest.raises(psycopg.Error, match=reason):
        dev.query(f"CREATE SINK {name} FROM " + rest.format(url=postgres.url, closed=free_port()))
    assert dev.query("SHOW SINKS") == []
    assert fetch(dev.addresses["connect"] + "/connectors") == "[]"


def test_the_connector_follows_the_catalog(dev: Dev, postgres: Server, name: str) -> None:
    create = f"CREATE SINK {name} FROM {name} INTO JDBC (url = '{postgres.url}')"
    execute(dev, f"CREATE TABLE {name} (id int PRIMARY KEY)", create)
    dev.query(create.replace("SINK", "SINK IF NOT EXISTS"))
    with pytest.raises(psycopg.Error, match="already exists"):
        dev.query(create)
    with pytest.raises(psycopg.errors.DependentObjectsStillExist):
        dev.query(f"DROP TABLE {name}")

    connectors = dev.addresses["connect"] + "/connectors"
    fetch(f"{connectors}/{name}-sink", method="DELETE")
    dev.query(f"INSERT INTO {name} VALUES (1)")
    await_rows(postgres, f"TABLE {name}", [(1,)])

    execute(dev, f"DROP SINK {name}", f"UPDATE {name} SET id = 2", create)
    await_rows(postgres, f"TABLE {name}", [(2,)])

    dev.query(f"DROP TABLE {name} CASCADE")
    await_status(dev, name, "waits for its input")
    dev.query(f"DROP SINK {name}")
    until_matches(lambda: json.loads(fetch(connectors)), [])
    assert postgres.query(f"TABLE {name}") == [(2,)]


def test_an_edit_of_the_file_resumes_no_paused_sink(
    dev: Dev, postgres: Server, name: str, tmp_path: Path
) -> None:
    def apply(options: str) -> None:
        path = tmp_path / f"{name}.sql"
        path.write_text(
            f"CREATE SINK {name} FROM {name} INTO JDBC (url = '{postgres.url}'{options});"
        )
        run(MAINSTEM, "sql", "apply", path, "--url", dev.addresses["sql"])

    execute(dev, f"CREATE TABLE {name} (id int PRIMARY KEY)", f"INSERT INTO {name} VALUES (1)")
    apply("")
    await_rows(postgres, f"TABLE {name}", [(1,)])
    connector = f"{dev.addresses['connect']}/connectors/{name}-sink"
    fetch(f"{connector}/pause", method="PUT")
    await_status(dev, name, "paused")

    dev.query(f"INSERT INTO {name} VALUES (2)")
    apply(", interval_ms = 100")
    await_status(dev, name, "paused")
    assert postgres.query(f"TABLE {name}") == [(1,)]

    fetch(f"{connector}/resume", method="PUT")
    await_rows(postgres, f"TABLE {name} ORDER BY id", [(1,), (2,)])


def test_a_views_error_stops_only_its_table(dev: Dev, postgres: Server, name: str) -> None:
    execute(
        dev,
        "CREATE SCHEMA math",
        "CREATE TABLE math.numbers (n int PRIMARY KEY)",
        "INSERT INTO math.numbers VALUES (2)",
        "CREATE MATERIALIZED VIEW math.shares AS SELECT 12 / n AS share FROM math.numbers",
        f"CREATE SINK {name} FROM SCHEMA math INTO JDBC (url = '{postgres.url}', schema = 'copy')",
    )
    await_rows(postgres, "SELECT share FROM copy.shares", [(6,)])

    dev.query("INSERT INTO math.numbers VALUES (0), (3)")
    await_status(dev, name, "division by zero")
    await_finding(dev, "has stopped the table `shares`")
    await_rows(postgres, "TABLE copy.numbers", [(0,), (2,), (3,)])
    assert postgres.query("SELECT share FROM copy.shares") == [(6,)]
    assert "degraded" in dev.query("SHOW SINKS")[0]

    metrics = fetch(dev.addresses["connect"] + "/metrics")
    assert f'table_stopped{{connector="{name}-sink",table="shares"}} 1' in metrics
    assert f'table_delay_ms{{connector="{name}-sink",table="numbers"}}' in metrics

    dev.query("DELETE FROM math.numbers WHERE n = 0")
    await_rows(postgres, "SELECT share FROM copy.shares", [(4,), (6,)])


def test_a_replaced_view_is_delivered(dev: Dev, postgres: Server, name: str) -> None:
    view = f"CREATE OR REPLACE MATERIALIZED VIEW {name} AS SELECT"
    execute(
        dev,
        "CREATE TABLE digits (n int PRIMARY KEY)",
        "INSERT INTO digits VALUES (1), (2)",
        f"{view} n FROM digits",
        f"CREATE SINK {name} FROM {name} INTO JDBC (url = '{postgres.url}')",
    )
    assert results(dev, name) == {name: "equal"}

    dev.query(f"{view} n, n * n AS square FROM digits WHERE n > 1")
    await_rows(postgres, f"SELECT n, square FROM {name}", [(2, 4)])


def test_flush_waits_for_a_sink_with_the_name_of_its_table(
    dev: Dev, postgres: Server, name: str
) -> None:
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY)",
        f"CREATE SINK {name} FROM {name} INTO JDBC (url = '{postgres.url}')",
        f"INSERT INTO {name} VALUES (1)",
        f"FLUSH {name}",
    )
    assert postgres.query(f"TABLE {name}") == [(1,)]


def test_a_secret_stays_a_reference(
    start_dev: Callable[..., Dev], postgres: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COPY_URL", postgres.url.replace("ada@", "ada:sesame@"))
    dev = start_dev()
    execute(
        dev,
        "CREATE TABLE hidden (id int PRIMARY KEY)",
        "CREATE SINK hidden FROM hidden INTO JDBC (url = SECRET 'env:COPY_URL')",
    )
    assert results(dev, "hidden") == {"hidden": "equal"}
    for part in ["config", "tasks"]:
        shown = fetch(f"{dev.addresses['connect']}/connectors/hidden-sink/{part}")
        assert "${env:COPY_URL}" in shown
        assert "sesame" not in shown


def test_a_plain_password_gets_a_warning_and_is_not_shown(
    dev: Dev, postgres: Server, name: str
) -> None:
    url = postgres.url.replace("ada@", "ada:sesame@")
    dev.query(f"CREATE TABLE {name} (id int PRIMARY KEY)")
    notices = []
    with dev.connect() as connection:
        connection.add_notice_handler(lambda it: notices.append(it.message_primary))
        connection.execute(f"CREATE SINK {name} FROM {name} INTO JDBC (url = '{url}')")
        shown = dev.query("SELECT * FROM pg_stat_activity")

    shown += dev.query("SHOW SINKS") + dev.query(f'DESCRIBE CONNECTOR "{name}-sink"')
    shown.append(fetch(dev.addresses["connect"] + "/connectors?expand=info&expand=status"))
    assert "sesame" not in str([shown, notices])
    assert "SECRET" in str(notices)
