"""A table in a database or in Iceberg equals its original."""

from collections.abc import Iterator
from decimal import Decimal

import pytest
from psycopg.rows import dict_row
from sinks import Record, await_status, execute, results
from targets import Iceberg, MariaDb, Postgres, Sqlite, Target

from suitekit.servers import Dev, Server

TYPES = {
    "boolean": "true",
    "smallint": "-32768",
    "bigint": "9223372036854775807",
    "real": "0.1",
    "double precision": "1e-300",
    "numeric": "123456789012.123456789012",
    "numeric(6, 2)": "1.5",
    "text": 'ü🙂 \\ "x"',
    "varchar(5)": "ab ",
    "bytea": "\\x4142",
    "date": "1969-12-31",
    "time": "23:59:59.999999",
    "timestamp": "2024-02-29 01:02:03.456789",
    "timestamptz": "2024-02-29 01:02:03.456789+02",
    "interval": "1 mon 2 days 00:00:03",
    "uuid": "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
    "jsonb": '{"a": [1, null]}',
    "int[]": "{1,NULL}",
}


@pytest.fixture(scope="module", params=[Postgres, MariaDb, Sqlite, Iceberg])
def target(request: pytest.FixtureRequest) -> Iterator[Target]:
    started = request.param()
    yield started
    started.stop()


def texts(records: list[Record]) -> list[list[tuple[str, str]]]:
    return sorted(sorted((k, str(v)) for k, v in it.items() if k != "_key") for it in records)


def assert_equal(dev: Dev, target: Target, name: str, original: Server | None = None) -> None:
    assert results(dev, name) == {name: "equal"}
    with (original or dev).connect(row_factory=dict_row) as connection:
        expected = connection.execute(f"SELECT * FROM {name}").fetchall()
    assert texts(target.read(name)) == texts(expected)


def deliver_letters(dev: Dev, target: Target, name: str) -> None:
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY, v text NOT NULL)",
        f"INSERT INTO {name} VALUES (1, 'a'), (2, 'b'), (3, 'c')",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
    )
    assert_equal(dev, target, name)


def test_types_arrive_with_all_digits(dev: Dev, target: Target, name: str) -> None:
    columns = ", ".join(f"c{index} {kind}" for index, kind in enumerate(TYPES))
    values = ", ".join(f"'{value}'" for value in TYPES.values())
    # SQLite's numbers have too few digits.
    into = target.into_with("decimals = 'exact'") if isinstance(target, Sqlite) else target.into
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY, {columns})",
        f"INSERT INTO {name} VALUES (1, {values})",
        f"INSERT INTO {name} (id) VALUES (2)",
        f"CREATE SINK {name} FROM {name} INTO {into}",
    )
    assert results(dev, name) == {name: "equal"}

    full, empty = sorted(target.read(name), key=lambda row: row["id"])
    found = {kind: str(full[f"c{index}"]) for index, kind in enumerate(TYPES)}
    for kind in ["bigint", "text", "varchar(5)", "date", "time", "timestamp", "uuid"]:
        assert found[kind] == TYPES[kind]
    assert Decimal(found["numeric"]) == Decimal(TYPES["numeric"])
    assert found["timestamptz"].startswith("2024-02-28 23:02:03.456789")
    assert list(empty.values())[1:] == [None] * len(TYPES)
    if isinstance(target, Postgres):
        assert_equal(dev, target, name)


def test_groups_keep_their_keys_and_leave(dev: Dev, target: Target, name: str) -> None:
    execute(
        dev,
        f"CREATE TABLE {name}_in (city text)",
        f"INSERT INTO {name}_in VALUES ('a'), ('a'), ('A'), ('a '), (NULL), ('null')",
        f"CREATE MATERIALIZED VIEW {name} AS SELECT city, count(*) n FROM {name}_in GROUP BY city",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
    )
    assert_equal(dev, target, name)
    assert len(target.read(name)) == 5

    execute(dev, f"UPDATE {name}_in SET city = 'A' WHERE city IS NULL OR city = 'a'", "FLUSH")
    assert_equal(dev, target, name)


def test_damage_is_found_and_repaired(dev: Dev, target: Target, name: str) -> None:
    deliver_letters(dev, target, name)
    target.damage(name)

    [(_, result, *counts, details)] = dev.query(f"CHECK SINK {name}")
    assert (result, counts) == ("different", ["3", "1", "1", "1"]), details
    for example in ["different id = '1'", "missing id = '2'", "extra id = '9'"]:
        assert example in details

    dev.query(f"REFRESH SINK {name}")
    assert_equal(dev, target, name)


def test_the_target_follows_statements(dev: Dev, target: Target, name: str) -> None:
    deliver_letters(dev, target, name)
    for statement in [
        "UPDATE {} SET id = 4 WHERE id = 1",
        "ALTER TABLE {} ADD COLUMN n int DEFAULT 7",
        "ALTER TABLE {} RENAME COLUMN v TO w",
        "ALTER TABLE {} ADD COLUMN v text",
        "ALTER TABLE {} DROP COLUMN w",
        "INSERT INTO {} (id, v) VALUES (5, 'e')",
        "TRUNCATE {}",
    ]:
        dev.query(statement.format(name))
        assert_equal(dev, target, name)


def test_the_target_follows_a_databases_migrations(
    dev: Dev, origin: Server, target: Target, name: str
) -> None:
    origin.query(f"CREATE TABLE {name} (id int PRIMARY KEY, v varchar(3) NOT NULL, n int)")
    execute(
        dev,
        f"CREATE SOURCE {name} FROM POSTGRES (url = '{origin.url}') FOR TABLES ({name})",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {target.into}",
    )
    for statement in [
        "INSERT INTO {0} VALUES (1, 'a', 1), (2, 'b', 2)",
        "ALTER TABLE {0} ALTER v TYPE text; UPDATE {0} SET v = 'longer' WHERE id = 1",
        "ALTER TABLE {0} ALTER v DROP NOT NULL; UPDATE {0} SET v = NULL WHERE id = 2",
        "ALTER TABLE {0} ALTER n TYPE bigint USING n * 10000000000",
        "ALTER TABLE {0} ALTER n TYPE text",
        "ALTER TABLE {0} DROP v, ADD v int DEFAULT 3",
        "ALTER TABLE {0} RENAME id TO code; DELETE FROM {0} WHERE code = 2",
        "ALTER TABLE {0} DROP CONSTRAINT {0}_pkey, ADD PRIMARY KEY (code, v)",
        "INSERT INTO {0} VALUES (1, 'x', 4)",
    ]:
        origin.query(statement.format(name))
        dev.query("FLUSH")
        assert_equal(dev, target, name, origin)
    dev.query(f"DROP SOURCE {name} CASCADE")


def test_a_schema_has_empty_and_later_tables(dev: Dev, target: Target, name: str) -> None:
    execute(
        dev,
        f"CREATE SCHEMA {name}",
        f"CREATE TABLE {name}.vacant (id int PRIMARY KEY)",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {target.into}",
        f"CREATE TABLE {name}.later (v text)",
        f"INSERT INTO {name}.later VALUES ('twice'), ('twice')",
    )
    assert results(dev, name) == {"vacant": "equal", "later": "equal"}
    assert target.read("vacant") == []
    assert [row["v"] for row in target.read("later")] == ["twice"] * 2


def test_a_number_is_never_rounded(dev: Dev, target: Target, name: str) -> None:
    number = "0." + "1" * 35
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY, amount numeric)",
        f"INSERT INTO {name} VALUES (1, {number})",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
    )
    if not isinstance(target, Postgres):
        await_status(dev, name, "stopped")
        await_status(dev, name, "amount")
        dev.query(f"UPDATE {name} SET amount = NULL")
    assert_equal(dev, target, name)


def test_names_stay_in_their_quotes(dev: Dev, target: Target, name: str) -> None:
    odd = "A\"`'); DROP TABLE x; -- ?$1\\ü"
    column = '"' + odd.replace('"', '""') + '"'
    table = name if isinstance(target, Iceberg) else column
    execute(
        dev,
        f"CREATE SCHEMA {name}",
        f'CREATE TABLE {name}.{table} ("select" int, {column} int, "Key" int, '
        f'PRIMARY KEY ("Key", {column}))',
        f"INSERT INTO {name}.{table} SELECT n, n, -n FROM generate_series(1, 600) n",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {target.into}",
    )
    for statement in [
        "FLUSH",
        f'UPDATE {name}.{table} SET "Key" = "Key" + 1000',
        f"ALTER TABLE {name}.{table} ADD \"a.b'\" text DEFAULT 'it''s'",
        f"REFRESH SINK {name}",
    ]:
        dev.query(statement)
        assert list(results(dev, name).values()) == ["equal"]


def test_an_infinite_time_is_not_changed(dev: Dev, target: Target, name: str) -> None:
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY, due date)",
        f"INSERT INTO {name} VALUES (1, 'infinity')",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
    )
    expected = "infinity of due" if isinstance(target, MariaDb | Iceberg) else "equal"
    assert expected in results(dev, name)[name]


def test_iceberg_gets_names_that_it_allows(dev: Dev, name: str) -> None:
    lake = Iceberg()
    execute(
        dev,
        f"CREATE SCHEMA {name}",
        f'CREATE TABLE {name}."order details" (id int PRIMARY KEY)',
        f'INSERT INTO {name}."order details" VALUES (1)',
        f"CREATE TABLE {name}.order_details (id int PRIMARY KEY)",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {lake.into}",
    )
    assert "has the rows of order details" in results(dev, name)["order_details"]
    assert lake.read("order_details") == [{"id": 1}]
