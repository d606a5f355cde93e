"""A database gets the changes of all tables in one transaction, and never only some of them."""

import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest
from distance import Link
from sinks import DurableDev, await_rows, await_status, execute, repeating, results
from targets import MariaDb, MySql, Postgres, Sqlite

from suitekit.processes import kill, start
from suitekit.waiting import until, until_matches

only_postgres = pytest.mark.parametrize("target", [Postgres], indirect=True)
only_servers = pytest.mark.parametrize("target", [Postgres, MariaDb, MySql], indirect=True)


@pytest.fixture(scope="module")
def dev():
    server = DurableDev()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def servers():
    started = {}
    yield started
    for server in started.values():
        server.stop()


@pytest.fixture(params=[Postgres, MariaDb, MySql, Sqlite])
def target(request, servers):
    if request.param not in servers:
        servers[request.param] = request.param()
    return servers[request.param]


def deliver(dev, name, into, count=2):
    """Returns the names of some tables, each with one row, which a sink has delivered."""
    tables = [f"{name}_{number}" for number in range(count)]
    dev.query(f"CREATE SCHEMA {name}")
    dev.query("".join(f"CREATE TABLE {name}.{it} (id int PRIMARY KEY, n int);" for it in tables))
    dev.query("".join(f"INSERT INTO {name}.{it} VALUES (1, 0);" for it in tables))
    execute(dev, f"CREATE SINK {name} FROM SCHEMA {name} INTO {into}", f"FLUSH {name}")
    return tables


def change(dev, name, tables, value):
    updates = "".join(f"UPDATE {name}.{it} SET n = {value};" for it in tables)
    dev.query(f"BEGIN; {updates} COMMIT")


def await_value(target, table, value):
    until_matches(lambda: [int(row["n"]) for row in target.read(table)], [value])


def values(target, tables):
    return [int(row["n"]) for table in tables for row in target.read(table)]


def messages(dev, name):
    return {row[0]: row[-1] for row in dev.query(f"SHOW SINK {name}")}


@contextmanager
def holding(target, statement):
    """Keeps the locks of a statement."""
    if isinstance(target, Postgres):
        with psycopg.connect(target.server.url) as connection:
            connection.execute(statement)
            yield
            connection.rollback()
        return

    options = ["--no-defaults", target.socket, "-uroot", "--unbuffered", "test"]
    client = start("mariadb", *options, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        print(f"BEGIN; {statement}; SELECT 1;", file=client.stdin, flush=True)
        assert client.stdout.readline()
        yield
    finally:
        kill(client)


def test_a_reader_never_sees_half_a_transfer(dev, origin, target, name, dice):
    # Many tables between the two make them open at different times after a kill.
    tables = [f"{name}_{letter}" for letter in "abcdefgz"]
    first, last = tables[0], tables[-1]
    for table in tables:
        origin.query(
            f"CREATE TABLE {table} (id int PRIMARY KEY, n int, note text);"
            f"INSERT INTO {table} SELECT n, 0 FROM generate_series(1, 3000) n"
        )
    execute(
        dev,
        f"CREATE SOURCE {name} FROM POSTGRES (url = '{origin.url}') FOR TABLES ({', '.join(tables)})",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {target.into}",
        f"FLUSH {name}",
    )

    def transfer(condition, more=""):
        origin.query(
            f"UPDATE {first} SET n = n - 1 {more} WHERE {condition};"
            f"UPDATE {last} SET n = n + 1 {more} WHERE {condition}"
        )

    sums = f"SELECT (SELECT sum(n) FROM {first}) AS given, (SELECT sum(n) FROM {last}) AS taken"
    seen = set()

    def read():
        [row] = target.query(sums)
        seen.add((int(row["given"]), int(row["taken"])))

    def await_progress():
        [(_, taken)] = origin.query(sums)
        until("the next transfers", lambda: max(it for _, it in seen.copy()) > taken)

    own_dice = random.Random(dice.random())
    read()
    with repeating(read), repeating(lambda: transfer(f"id = {own_dice.randint(1, 3000)}")):
        await_progress()
        assert set(results(dev, name).values()) == {"equal"}
        origin.query(f"ALTER TABLE {last} ADD added int DEFAULT 7")
        await_progress()

        # All rows of these tables are written again.
        origin.query(f"ALTER TABLE {last} ALTER added TYPE text")
        await_progress()
        dev.query(f"REFRESH SINK {name} TABLE {first}")
        await_progress()

        # It takes several transactions in Kafka, and several batches in the target.
        transfer("true", ", note = repeat(md5(random()::text), 100)")
        await_progress()

        for _ in range(3):
            transfer("id <= 500")
            time.sleep(dice.random())
            kill(dev.process)
            dev.start()
            await_progress()

    dev.query(f"FLUSH {name}")
    read()
    assert [it for it in seen if sum(it)] == []
    assert tuple(origin.query(sums)[0]) in seen
    dev.query(f"DROP SOURCE {name} CASCADE")


def test_changes_have_the_values_that_a_copy_has(dev, target, name):
    columns = (
        "t text, b bytea, f float8, d numeric(30, 9), ok bool, due timestamptz, j jsonb, u uuid"
    )
    rows = [
        r"'', '', '', 0, 0, false, '1970-01-01 00:00+00', '{}', NULL",
        r"""'it''s ?; \ `🙂', '007', '\x3f41', 1e-300, -1.000000001, true, now(), '"?"', gen_random_uuid()""",
        r"'007', repeat('ü', 400000), NULL, 0.1, 123456789012345678901, NULL, NULL, NULL, NULL",
        r"'7', NULL, NULL, -1.7976931348623157e308, NULL, NULL, NULL, NULL, NULL",
    ]
    # SQLite's numbers have too few digits.
    into = target.into_with("decimals = 'exact'") if isinstance(target, Sqlite) else target.into
    execute(
        dev,
        f"CREATE TABLE {name} (id text PRIMARY KEY, {columns})",
        f"CREATE SINK {name} FROM {name} INTO {into}",
        f"CHECK SINK {name}",
        *(f"INSERT INTO {name} VALUES ({row})" for row in rows),
    )
    assert results(dev, name) == {name: "equal"}
    changed = sorted(target.read(name), key=str)
    dev.query(f"REFRESH SINK {name}")
    assert changed == sorted(target.read(name), key=str)

    dev.query(f"DELETE FROM {name} WHERE id <> '007'")
    assert results(dev, name) == {name: "equal"}
    assert [row["id"] for row in target.read(name)] == ["007"]


@only_servers
def test_many_tables_take_few_round_trips(dev, target, name):
    with Link(target.port) as link:
        tables = deliver(dev, name, link.reroute(target.into), 40)
        trips = []
        for value in range(1, 4):
            before = link.round_trips
            change(dev, name, tables, value)
            await_value(target, tables[-1], value)
            trips.append(link.round_trips - before)

        # On a slow machine, the looks at idle tables count too.
        assert min(trips) < 20
        assert set(results(dev, name).values()) == {"equal"}


@only_postgres
def test_a_distant_table_is_checked_in_few_round_trips(dev, target, name):
    with Link(target.port, round_trip_s=0.1) as link:
        [table] = deliver(dev, name, link.reroute(target.into), 1)
        dev.query(f"INSERT INTO {name}.{table} SELECT n, n FROM generate_series(2, 20000) n")
        dev.query(f"FLUSH {name}")

        before = link.round_trips
        assert results(dev, name) == {table: "equal"}
        assert link.round_trips - before < 100


@pytest.mark.parametrize(
    ("target", "statement", "lock"),
    [
        (Postgres, "CREATE INDEX ON {} (n)", "the lock ShareLock"),
        (Postgres, "LOCK {}", "the lock AccessExclusiveLock"),
        (Postgres, "UPDATE {} SET n = -1", "the lock RowExclusiveLock"),
        (MariaDb, "LOCK TABLES {} READ", "a lock on the table"),
        (MariaDb, "UPDATE {} SET n = -1", "a lock on its rows"),
        (MySql, "LOCK TABLES {} WRITE", "a lock on the table"),
    ],
    indirect=["target"],
)
def test_all_tables_wait_for_a_lock(dev, target, name, statement, lock):
    locked, free = deliver(dev, name, target.into)
    with ThreadPoolExecutor() as pool:
        with holding(target, statement.format(locked)):
            change(dev, name, [locked, free], 1)
            flushed = pool.submit(dev.query, f"FLUSH {name}")

            until("the lock in the status", lambda: lock in messages(dev, name)[locked])
            await_status(dev, name, f"waits for the table `{locked}`")
            assert values(target, [free]) == [0]
            assert not flushed.done()
        flushed.result()

    assert values(target, [locked, free]) == [1, 1]
    assert set(messages(dev, name).values()) == {""}


def test_all_tables_wait_for_a_refused_row(dev, target, name):
    target.query(f"CREATE TABLE {name}_1 (id int PRIMARY KEY, n int CHECK (n < 5))")
    before, strict, _ = tables = deliver(dev, name, target.into, 3)

    change(dev, name, tables, 5)
    await_status(dev, name, "stopped")
    assert f"waits for the table `{strict}`" in results(dev, name)[before]
    assert values(target, tables) == [0, 0, 0]

    # The next task knows that too, although it cannot even open the table.
    target.query(f"ALTER TABLE {strict} RENAME COLUMN id TO code")
    kill(dev.process)
    dev.start()
    await_status(dev, name, "has no column id")
    await_status(dev, name, f"waits for the table `{strict}`")
    assert values(target, tables) == [0, 0, 0]

    change(dev, name, tables, 4)
    target.query(f"ALTER TABLE {strict} RENAME COLUMN code TO id")
    assert set(results(dev, name).values()) == {"equal"}


@only_postgres
def test_all_tables_wait_for_a_refused_commit(dev, target, name):
    unique = "UNIQUE DEFERRABLE INITIALLY DEFERRED"
    target.query(f"CREATE TABLE {name}_0 (id int PRIMARY KEY, n int {unique})")
    # PostgreSQL checks that with a trigger.
    strict, other = deliver(dev, name, target.into_with("triggers = 'fire'"))

    dev.query(f"INSERT INTO {name}.{strict} VALUES (2, 0); UPDATE {name}.{other} SET n = 1")
    until("the error", lambda: "duplicate key" in messages(dev, name)[strict])
    assert values(target, [other]) == [0]


@only_postgres
def test_a_first_copy_goes_beside_the_other_tables(dev, target, name):
    small = f"{name}_small"
    slow = f"{name}_slow"
    target.query(
        f"CREATE TABLE {name}_gate (); CREATE FUNCTION {slow}() RETURNS bool LANGUAGE plpgsql AS "
        f"'BEGIN WHILE NOT EXISTS (TABLE {name}_gate) LOOP PERFORM pg_sleep(0.1); END LOOP; "
        f"RETURN true; END'; CREATE TABLE {slow} (id int PRIMARY KEY CHECK ({slow}()))"
    )
    execute(
        dev,
        f"CREATE SCHEMA {name}",
        f"CREATE TABLE {name}.{small} (id int PRIMARY KEY, n int)",
        f"CREATE TABLE {name}.{slow} (id int PRIMARY KEY)",
        f"INSERT INTO {name}.{small} VALUES (1, 0); INSERT INTO {name}.{slow} VALUES (1)",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {target.into}",
        f"CHECK SINK {name} TABLE {small}",
    )
    until(
        "the copy",
        lambda: target.query("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"),
    )

    change(dev, name, [small], 1)
    await_value(target, small, 1)
    assert dev.query(f"CHECK SINK {name} TABLE {small}")[0][1] == "equal"
    target.query(f"INSERT INTO {name}_gate DEFAULT VALUES")
    assert set(results(dev, name).values()) == {"equal"}


@only_postgres
def test_one_connection_is_enough(dev, target, name):
    target.query(
        f"CREATE ROLE {name} LOGIN CONNECTION LIMIT 1; CREATE SCHEMA {name} AUTHORIZATION {name}"
    )
    into = f"JDBC (url = '{target.server.url}', user = '{name}', schema = '{name}')"
    tables = deliver(dev, name, into, 6)
    change(dev, name, tables, 1)
    assert set(results(dev, name).values()) == {"equal"}
    await_rows(target.server, f"TABLE {name}.{tables[0]}", [(1, 1)])


@only_postgres
def test_tables_go_on_together_after_an_outage(dev, target, name):
    target.query(f"CREATE ROLE {name} LOGIN SUPERUSER")
    tables = deliver(dev, name, target.into.replace("ada@", f"{name}@"), 12)
    union = " UNION ".join(f"SELECT n FROM {table}" for table in tables)
    sessions = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{name}'"

    counts = set()
    with repeating(lambda: counts.add(len(target.query(union)))):
        for value in [1, 2]:
            with repeating(lambda: target.query(sessions), pause_s=0):
                change(dev, name, tables, value)
                time.sleep(2)
            await_value(target, tables[0], value)
    assert counts == {1}
