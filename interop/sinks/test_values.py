"""A value that a target refuses has a remedy, and a local target stays where it is."""

import contextlib
import re
import shutil
import sqlite3
from decimal import Decimal

import psycopg
import pytest
from sinks import DurableDev, await_finding, await_status, execute, results
from targets import Iceberg, MariaDb, MySql, Sqlite

from suitekit.servers import folder
from suitekit.waiting import until


def notices(dev, statement):
    found = []
    with dev.connect() as connection:
        connection.add_notice_handler(lambda it: found.append(it.message_primary))
        connection.execute(statement)
    return "\n".join(found)


def create_again(dev, name, into, option):
    dev.query(f"DROP SINK {name}")
    return notices(dev, f"CREATE SINK {name} FROM {name} INTO {into[:-1]}, {option})")


def deliver(dev, name, into, kind, *values):
    dev.query(f"CREATE TABLE {name} (id int PRIMARY KEY, v {kind})")
    for number, value in enumerate(values):
        dev.query(f"INSERT INTO {name} VALUES ({number}, '{value}')")
    return notices(dev, f"CREATE SINK {name} FROM {name} INTO {into}")


@pytest.fixture(scope="module", params=[MariaDb, MySql, Iceberg])
def target(request):
    started = request.param()
    yield started
    started.stop()


def follow_advice(dev, name, into):
    await_status(dev, name, "create the sink again with")
    option = re.search(r"again with (\w+ = '\w+')", dev.query(f"SHOW SINK {name}")[-1][-1])[1]
    create_again(dev, name, into, option)


def test_a_long_fraction_has_a_remedy(dev, target, name):
    deliver(dev, name, target.into, "numeric", "0." + "6" * 35)
    follow_advice(dev, name, target.into)
    assert results(dev, name) == {name: "equal"}
    assert Decimal(target.read(name)[0]["v"]) == Decimal("0." + "6" * 19 + "7")


def test_a_quotient_of_a_view_is_rounded_to_fit(dev, target, name):
    dev.query(f"CREATE TABLE {name}_t (id int PRIMARY KEY, n numeric)")
    dev.query(f"INSERT INTO {name}_t VALUES (1, 3e15)")
    dev.query(f"CREATE MATERIALIZED VIEW {name}_v AS SELECT id, 2 / n v FROM {name}_t")
    dev.query(f"CREATE MATERIALIZED VIEW {name} AS SELECT v FROM {name}_v")
    dev.query(f"CREATE SINK {name} FROM {name} INTO {target.into}")
    assert results(dev, name) == {name: "equal"}

    places = 20 if type(target) is Iceberg else 30
    assert Decimal(target.read(name)[0]["v"]) == round(2 / Decimal("3e15"), places)


def test_a_zero_date_arrives_or_has_a_remedy(dev, target, name):
    deliver(dev, name, target.into, "timestamp", "-infinity")
    is_allowed = type(target) is MariaDb
    if not is_allowed:
        follow_advice(dev, name, target.into)
    assert results(dev, name) == {name: "equal"}
    assert target.read(name)[0]["v"] == ("0000-00-00 00:00:00.000000" if is_allowed else None)


def test_parquet_has_the_same_remedy(dev, name):
    into = f"FILES (url = '{folder()}', format = 'parquet', interval_ms = 0)"
    deliver(dev, name, into, "date", "-infinity")
    follow_advice(dev, name, into)
    await_status(dev, name, "following")


def test_sqlite_gets_numbers_that_are_equal(dev, name):
    target = Sqlite()
    deliver(dev, name, target.into, "numeric", "99.99", "2000.50")
    assert results(dev, name) == {name: "equal"}
    assert target.query(f"SELECT max(v) v FROM {name}") == [{"v": 2000.5}]
    assert dev.query(f"SHOW SINK {name}")[0][-1] == ""

    long = "12345678901234567.89"
    dev.query(f"INSERT INTO {name} VALUES (9, {long})")
    follow_advice(dev, name, target.into)
    assert results(dev, name) == {name: "equal"}
    assert target.query(f"SELECT v FROM {name} WHERE id = 9") == [{"v": long}]

    create_again(dev, name, target.into, "decimals = 'number'")
    await_status(dev, name, f"rounded values of v, such as {long}")
    with pytest.raises(psycopg.Error, match="exact, round, number"):
        create_again(dev, name, target.into, "decimals = 'float'")


@contextlib.contextmanager
def started_in(directory, data):
    with contextlib.chdir(directory):
        dev = DurableDev(data)
    try:
        until("SQL", lambda: dev.query("SHOW SCHEMAS"), ignoring=(psycopg.Error,))
        yield dev
    finally:
        dev.stop()


def create_local_sinks(dev):
    return [
        deliver(dev, "t", "JDBC (url = 'sqlite:copy.db')", "int", 0),
        notices(dev, "CREATE SINK lake FROM t INTO ICEBERG (warehouse = 'lake')"),
    ]


def add_row(dev, number, directory):
    dev.query(f"INSERT INTO t VALUES ({number})")
    assert results(dev, "t") == results(dev, "lake") == {"t": "equal"}
    with contextlib.closing(sqlite3.connect(directory / "copy.db")) as file:
        assert file.execute("SELECT max(id) FROM t").fetchall() == [(number,)]


def test_a_start_in_another_folder_keeps_the_targets():
    first, second, data = folder(), folder(), folder()
    with started_in(first, data) as dev:
        create_local_sinks(dev)
        dev.query("CREATE SINK files FROM t INTO FILES (url = 'out', interval_ms = 0)")
        await_status(dev, "files", "following")
        add_row(dev, 1, first)
    with started_in(second, data) as dev:
        add_row(dev, 2, first)
        dev.query("REFRESH SINK files")
        assert list(second.iterdir()) == []

    shutil.copy(first / "copy.db", second)
    with started_in(second, data) as dev:
        add_row(dev, 3, second)
        await_finding(dev, f"no longer {first}/copy.db")

    (first / "copy.db").unlink()
    for number, directory in [(4, second), (5, first)]:
        with started_in(directory, data) as dev:
            add_row(dev, number, second)


def test_the_targets_of_a_lost_data_folder_are_named_at_once():
    home = folder()
    with started_in(home, folder()) as dev:
        create_local_sinks(dev)
        add_row(dev, 1, home)
    with started_in(home, folder()) as dev:
        for warning in create_local_sinks(dev):
            assert "cannot write yet" in warning and "drop it" in warning
        with pytest.raises(psycopg.Error, match="server's environment"):
            dev.query("CREATE SINK other FROM t INTO JDBC (url = SECRET 'env:ABSENT_URL')")


def test_sampled_floats_that_no_decimal_holds_reach_a_lake(dev, name):
    lake = Iceberg()
    values = [1.2345678901234568e-05, 0.5]
    dev.produce(f"{name}_in", [f'{{"x": {it!r}}}' for it in values])
    execute(
        dev,
        f"CREATE SOURCE {name}_in FROM KAFKA",
        f"CREATE SINK {name} FROM (SELECT x FROM {name}_in) INTO {lake.into}",
        f"FLUSH {name}",
    )
    assert sorted(row["x"] for row in lake.read(name)) == values
