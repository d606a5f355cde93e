"""Two rows never become one because the target takes their keys for equal."""

from collections.abc import Iterator

import psycopg
import pytest
from sinks import await_status, execute, results
from targets import MariaDb, Postgres, Sqlite, Target

from suitekit.waiting import until_matches

IGNORING_CASE = {
    Postgres: ["citext", "mail"],
    MariaDb: ["varchar(9) COLLATE utf8mb4_general_ci"],
    Sqlite: ["text COLLATE NOCASE"],
}
IGNORING_SPACES = {
    Postgres: ["char(9)"],
    MariaDb: ["varchar(9) COLLATE utf8mb4_bin", "char(9) COLLATE utf8mb4_nopad_bin"],
    Sqlite: ["text COLLATE RTRIM"],
}
UUID = "d25f41f4-7379-4ead-beef-a98811111111"
# The type of a key, a text, and another that it stores as the first.
RESPELLING = {
    Postgres: [("varchar(2)", "ab", "ab "), ("uuid", UUID, UUID.upper())],
    MariaDb: [("varchar(2) COLLATE utf8mb4_nopad_bin", "ab", "ab ")],
    Sqlite: [("string", "7", "007")],
}
SHARED = "primary_key = 'code'"


@pytest.fixture(scope="module", params=[Postgres, MariaDb, Sqlite])
def target(request: pytest.FixtureRequest) -> Iterator[Target]:
    started = request.param()
    if isinstance(started, Postgres):
        started.query("CREATE EXTENSION citext; CREATE DOMAIN mail AS citext")
    yield started
    started.stop()


def prepare(dev, target: Target, table: str, key_type: str) -> None:
    target.query(f"CREATE TABLE {table} (code {key_type} PRIMARY KEY, n int)")
    dev.query(f"CREATE TABLE {table} (code text PRIMARY KEY, n int)")


def numbers(target: Target, table: str) -> list[int]:
    return sorted(int(row["n"]) for row in target.read(table))


def test_a_table_of_the_sink_keeps_all_keys_apart(dev, target, name):
    execute(
        dev,
        f"CREATE TABLE {name} (code text PRIMARY KEY, n int)",
        f"INSERT INTO {name} VALUES ('a', 1)",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
        f"FLUSH {name}",
        f"INSERT INTO {name} VALUES ('A', 2), ('a ', 3), ('á', 4)",
        f"FLUSH {name}",
    )
    assert numbers(target, name) == [1, 2, 3, 4]


def test_a_key_that_ignores_case_gets_no_rows(dev, target, name):
    for number, key_type in enumerate(IGNORING_CASE[type(target)]):
        table = f"{name}_{number}"
        prepare(dev, target, table, key_type)
        dev.query(f"INSERT INTO {table} VALUES ('a', 1)")
        with pytest.raises(psycopg.Error, match="would merge rows whose code"):
            dev.query(f"CREATE SINK {name} FROM {table} INTO {target.into_with(SHARED)}")

        dev.query(f"CREATE SINK {name} FROM {table} INTO {target.into}")
        await_status(dev, name, "would merge rows whose code")
        assert numbers(target, table) == []
        dev.query(f"DROP SINK {name}")


@pytest.mark.parametrize("is_shared", [False, True], ids=["copy", "shared"])
def test_a_key_that_ignores_spaces_stops_at_the_first(dev, target, name, is_shared):
    into = target.into_with(SHARED) if is_shared else target.into
    for number, key_type in enumerate(IGNORING_SPACES[type(target)]):
        table = f"{name}_{number}"
        prepare(dev, target, table, key_type)
        execute(
            dev,
            f"INSERT INTO {table} VALUES ('a', 1), ('A', 2)",
            f"CREATE SINK {name} FROM {table} INTO {into}",
            f"FLUSH {name}",
            f"INSERT INTO {table} VALUES ('a ', 3)",
        )
        await_status(dev, name, "ignores the trailing space of")
        assert numbers(target, table) == [1, 2]
        dev.query(f"DROP SINK {name}")


@pytest.mark.parametrize("is_shared", [False, True], ids=["copy", "shared"])
def test_a_key_that_would_be_stored_as_another_stops_the_sink(dev, target, name, is_shared):
    into = target.into_with(SHARED) if is_shared else target.into
    for number, (key_type, first, second) in enumerate(RESPELLING[type(target)]):
        table = f"{name}_{number}"
        prepare(dev, target, table, key_type)
        execute(
            dev,
            f"INSERT INTO {table} VALUES ('{first}', 1)",
            f"CREATE SINK {name} FROM {table} INTO {into}",
            f"FLUSH {name}",
            f"INSERT INTO {table} VALUES ('{second}', 2)",
        )
        await_status(dev, name, "would change the value")
        assert numbers(target, table) == [1]
        dev.query(f"DROP SINK {name}")


def test_an_index_that_cannot_serve_upserts_is_refused(dev, target, name):
    if isinstance(target, Sqlite):
        pytest.skip("SQLite has no such index")

    key, refusal = {
        Postgres: ("code text UNIQUE DEFERRABLE", "without DEFERRABLE"),
        MariaDb: ("code varchar(9) COLLATE utf8mb4_nopad_bin, UNIQUE (code(3))", "only a prefix"),
    }[type(target)]
    target.query(f"CREATE TABLE {name} (n int, {key})")
    dev.query(f"CREATE TABLE {name} (code text PRIMARY KEY, n int)")
    with pytest.raises(psycopg.Error, match=refusal):
        dev.query(f"CREATE SINK {name} FROM {name} INTO {target.into_with(SHARED)}")


def test_a_copy_stops_at_a_key_that_is_only_a_prefix(dev, target, name):
    if not isinstance(target, MariaDb):
        pytest.skip("only MySQL has such an index")

    key = "code varchar(9) COLLATE utf8mb4_nopad_bin, PRIMARY KEY (code(3))"
    target.query(f"CREATE TABLE {name} (n int, {key})")
    execute(
        dev,
        f"CREATE TABLE {name} (code text PRIMARY KEY, n int)",
        f"INSERT INTO {name} VALUES ('abcd', 1), ('abce', 2)",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
    )
    await_status(dev, name, "only a prefix")
    assert numbers(target, name) == []


def test_a_copy_stops_when_its_key_gets_another_collation(dev, target, name):
    if isinstance(target, Sqlite):
        pytest.skip("SQLite cannot alter a column")

    execute(
        dev,
        f"CREATE TABLE {name} (code text PRIMARY KEY, n int)",
        f"INSERT INTO {name} VALUES ('a', 1)",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
        f"FLUSH {name}",
    )
    change = "ALTER code TYPE" if isinstance(target, Postgres) else "MODIFY code"
    target.query(f"ALTER TABLE {name} {change} {IGNORING_CASE[type(target)][0]}")
    dev.query(f"INSERT INTO {name} VALUES ('A', 2)")
    await_status(dev, name, "would merge rows whose code")
    assert numbers(target, name) == [1]


def test_an_original_with_the_same_key_is_copied(dev, origin, target, name):
    if not isinstance(target, Postgres):
        pytest.skip("the original is in PostgreSQL")

    origin.query("CREATE EXTENSION IF NOT EXISTS citext")
    for database in [origin, target]:
        database.query(f"CREATE TABLE {name} (code citext PRIMARY KEY, n int)")
    origin.query(f"INSERT INTO {name} VALUES ('a', 1)")
    execute(
        dev,
        f"CREATE SOURCE {name} FROM POSTGRES (url = '{origin.url}') FOR TABLES ({name})",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {target.into}",
        f"FLUSH {name}",
    )

    origin.query(f"UPDATE {name} SET code = 'A', n = 2")
    until_matches(lambda: numbers(target, name), [2])
    assert results(dev, name) == {name: "equal"}
    dev.query(f"DROP SOURCE {name} CASCADE")
