"""A JDBC sink shares its database with others, and harms nothing of theirs."""

from collections.abc import Iterator

import psycopg
import pytest
from sinks import execute, results
from targets import MariaDb, Postgres, Sqlite, Target

from suitekit.servers import Dev, Server


@pytest.fixture(scope="module", params=[Postgres, MariaDb, Sqlite])
def target(request: pytest.FixtureRequest) -> Iterator[Target]:
    started = request.param()
    yield started
    started.stop()


def deliver(dev: Dev, target: Target, name: str) -> None:
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY, due timestamp)",
        f"INSERT INTO {name} VALUES (1, '2024-01-01')",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
    )
    assert results(dev, name) == {name: "equal"}


def test_a_later_table_of_the_same_name_stays(dev: Dev, target: Target, name: str) -> None:
    deliver(dev, target, name)
    target.query(f"DROP TABLE {name}")
    target.query(f"CREATE TABLE {name} AS SELECT 'mine' AS note")

    assert "has not written" in results(dev, name)[name]
    assert target.read(name) == [{"note": "mine"}]


def test_a_refresh_does_not_cascade(dev: Dev, target: Target, name: str) -> None:
    deliver(dev, target, name)
    key = f"FOREIGN KEY (id) REFERENCES {name} (id) ON DELETE CASCADE"
    target.query(f"CREATE TABLE notes (id int, {key})")
    target.query("INSERT INTO notes VALUES (1)")

    if isinstance(target, Postgres):
        dev.query(f"REFRESH SINK {name}")
    else:
        with pytest.raises(psycopg.Error, match="foreign keys"):
            dev.query(f"REFRESH SINK {name}")
    assert len(target.read("notes")) == 1


def test_an_adopted_table_rounds_no_time(dev: Dev, target: Target, name: str) -> None:
    target.query(f"CREATE TABLE {name} (id int PRIMARY KEY, due timestamp(0) NULL)")
    deliver(dev, target, name)

    dev.query(f"UPDATE {name} SET due = '2024-01-01 23:59:59.75'")
    assert ("equal" if isinstance(target, Sqlite) else "would round") in results(dev, name)[name]


def test_names_that_differ_in_case_share_no_table(dev: Dev, name: str) -> None:
    target = Sqlite()
    execute(
        dev,
        f"CREATE SCHEMA {name}",
        f'CREATE TABLE {name}."Events" (id int PRIMARY KEY)',
        f"CREATE TABLE {name}.events (id int PRIMARY KEY)",
        f"INSERT INTO {name}.events VALUES (1)",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {target.into}",
    )
    assert "another name" in results(dev, name)["events"]
    assert target.read("Events") == []


def test_a_source_is_not_copied_into_itself(dev: Dev, origin: Server, name: str) -> None:
    origin.query("CREATE TABLE t (id int PRIMARY KEY)")
    dev.query(f"CREATE SOURCE shop FROM POSTGRES (url = '{origin.url}')")
    into = f"JDBC (url = 'jdbc:{origin.url}', schema = 'copy')"
    with pytest.raises(psycopg.Error, match="without end"):
        dev.query(f"CREATE SINK {name} FROM SCHEMA shop INTO {into}")
    dev.query("DROP SOURCE shop")
