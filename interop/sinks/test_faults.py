"""A sink's position and its target part ways. It must then be right, or say why it is not."""

import os
import random
import shutil
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from services import Service
from sinks import DurableDev, await_finding, await_rows, await_status, execute, replay, results
from targets import Iceberg

from suitekit.processes import kill, run
from suitekit.servers import POSTGRES, Dev, Server, folder
from suitekit.waiting import until_matches
from suitekit.web import fetch

at_both_moments = pytest.mark.parametrize("moment", ["running", "stopped"])


@pytest.fixture(scope="module")
def dev() -> Iterator[DurableDev]:
    server = DurableDev()
    yield server
    server.stop()


@pytest.fixture
def copy(dev: Dev, postgres: Server, name: str) -> str:
    """The name of a table with the keys 1 and 2, of its sink, and of its copy."""
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY)",
        f"INSERT INTO {name} VALUES (1), (2)",
        f"CREATE SINK {name} FROM {name} INTO JDBC (url = '{postgres.url}')",
    )
    await_copy(dev, postgres, name)
    return name


def await_copy(dev: Dev, postgres: Server, name: str) -> None:
    await_rows(postgres, f"TABLE {name}", dev.query(f"SELECT * FROM {name}"))


@contextmanager
def sink_is(moment: str, dev: Dev, name: str) -> Iterator[None]:
    connector = f"{dev.addresses['connect']}/connectors/{name}-sink"
    if moment == "stopped":
        fetch(f"{connector}/stop", method="PUT")
        until_matches(lambda: fetch(f"{connector}/status"), '"tasks":[]')
    yield
    fetch(f"{connector}/resume", method="PUT")


@at_both_moments
def test_the_target_is_restored(dev: Dev, postgres: Server, copy: str, moment: str) -> None:
    dump = run(POSTGRES / "pg_dump", "--clean", postgres.url)
    dev.query(f"UPDATE {copy} SET id = 3 WHERE id = 1")
    await_copy(dev, postgres, copy)

    with sink_is(moment, dev, copy):
        run(POSTGRES / "psql", "-X", "--single-transaction", postgres.url, stdin=dump)
        dev.query(f"INSERT INTO {copy} VALUES (4)")
    await_copy(dev, postgres, copy)


@at_both_moments
@pytest.mark.parametrize(
    "mistake",
    ["DROP TABLE {0}", "TRUNCATE {0}", "DROP TABLE {0}; CREATE TABLE {0} (id int PRIMARY KEY)"],
)
def test_the_target_is_lost(
    dev: Dev, postgres: Server, copy: str, moment: str, mistake: str
) -> None:
    with sink_is(moment, dev, copy):
        postgres.query(mistake.format(copy))
        dev.query(f"INSERT INTO {copy} VALUES (3)")
    await_copy(dev, postgres, copy)


def test_an_idle_sink_notices_a_loss(dev: Dev, postgres: Server, copy: str) -> None:
    postgres.query(f"TRUNCATE {copy}")
    await_copy(dev, postgres, copy)


@at_both_moments
def test_the_table_is_created_again(dev: Dev, postgres: Server, name: str, moment: str) -> None:
    table = f"{name}.{name}"
    execute(
        dev,
        f"CREATE SCHEMA {name}",
        f"CREATE TABLE {table} (id int PRIMARY KEY)",
        f"INSERT INTO {table} VALUES (1)",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO JDBC (url = '{postgres.url}')",
    )
    await_rows(postgres, f"TABLE {name}", [(1,)])

    with sink_is(moment, dev, name):
        execute(dev, f"DROP TABLE {table}", f"CREATE TABLE {table} (id int PRIMARY KEY)")
        dev.query(f"INSERT INTO {table} VALUES (2), (3)")
    await_rows(postgres, f"TABLE {name}", [(2,), (3,)])


@at_both_moments
def test_the_topic_is_created_again(dev: Dev, postgres: Server, copy: str, moment: str) -> None:
    with sink_is(moment, dev, copy):
        dev.command("topic", "delete", copy, "--yes")
        dev.command("topic", "create", copy)
    await_finding(dev, f"has stopped the table `{copy}`")
    assert len(postgres.query(f"TABLE {copy}")) == 2


def test_unread_rows_are_deleted(dev: Dev, postgres: Server, copy: str) -> None:
    with sink_is("stopped", dev, copy):
        dev.query(f"INSERT INTO {copy} VALUES (3)")
        dev.command("topic", "alter", copy, "--config", "cleanup.policy=delete")
        dev.command("topic", "empty", copy, "--yes")
    await_finding(dev, f"has stopped the table `{copy}`")
    assert len(postgres.query(f"TABLE {copy}")) == 2


def test_a_position_is_older_than_the_tombstones(dev: Dev, postgres: Server, copy: str) -> None:
    with sink_is("stopped", dev, copy):
        dev.query(f"INSERT INTO {copy} VALUES (3)")
        # The row 9 stands for one whose tombstone has expired.
        execute(
            postgres,
            f"INSERT INTO {copy} VALUES (9)",
            r"UPDATE _mainstem_sinks SET state = regexp_replace(state, '(timeMs\D+)\d+', '\10')",
        )
    await_copy(dev, postgres, copy)


def test_the_connection_goes_silent(dev: Dev, postgres: Server, copy: str) -> None:
    sessions = postgres.query(
        "SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' "
        f"AND pid <> pg_backend_pid() AND query <> 'TABLE {copy}'"
    )
    frozen = [postgres.process.pid, *(pid for (pid,) in sessions)]
    try:
        for pid in frozen:
            os.kill(pid, signal.SIGSTOP)
        dev.query(f"INSERT INTO {copy} VALUES (3)")
        await_finding(dev, f"connector `{copy}-sink`")
    finally:
        for pid in frozen:
            os.kill(pid, signal.SIGCONT)
    await_copy(dev, postgres, copy)


def test_another_cluster_has_a_sink_of_the_same_name(
    start_dev: Callable[..., Dev], postgres: Server, copy: str
) -> None:
    other = start_dev()
    other.query(f"CREATE TABLE {copy} (id int PRIMARY KEY)")
    other.query(f"CREATE SINK {copy} FROM {copy} INTO JDBC (url = '{postgres.url}')")
    await_finding(other, "belongs to")
    other.stop()
    assert len(postgres.query(f"TABLE {copy}")) == 2


def test_the_cluster_is_restored(dev: DurableDev, postgres: Server, copy: str) -> None:
    dev.stop()
    backup = shutil.copytree(dev.data, folder() / "data")
    dev.start()
    dev.query(f"INSERT INTO {copy} VALUES (3)")
    await_copy(dev, postgres, copy)

    # The restored table passes the target's position before the sink can look at it.
    dev.stop()
    dev.data = backup
    with postgres.connect() as connection, connection.transaction():
        connection.execute("LOCK TABLE _mainstem_sinks")
        dev.start()
        execute(dev, *(f"INSERT INTO {copy} VALUES ({key})" for key in range(4, 8)))
    await_copy(dev, postgres, copy)


def test_a_copy_of_the_disk_runs_too(dev: DurableDev, postgres: Server, copy: str) -> None:
    dev.stop()
    clone = DurableDev(shutil.copytree(dev.data, folder() / "data"))
    try:
        clone.query(f"INSERT INTO {copy} VALUES (3)")
        await_copy(clone, postgres, copy)
    finally:
        dev.start()

    dev.query(f"INSERT INTO {copy} VALUES (4)")
    await_copy(dev, postgres, copy)
    clone.query(f"INSERT INTO {copy} VALUES (5)")
    await_status(clone, copy, "another")
    clone.stop()
    assert results(dev, copy) == {copy: "equal"}


def test_targets_end_equal_after_kills(
    dev: DurableDev, postgres: Server, copy: str, dice: random.Random
) -> None:
    lake = Iceberg()
    with Service() as service:
        dev.query(f"CREATE SINK lake FROM {copy} INTO {lake.into}")
        dev.query(f"CREATE SINK hook FROM {copy} INTO HTTP (url = '{service.url}')")
        for _ in range(5):
            values = ", ".join(f"({key})" for key in dice.sample(range(5000), 1500))
            dev.query(f"INSERT INTO {copy} VALUES {values} ON CONFLICT DO NOTHING")
            dev.query(f"DELETE FROM {copy} WHERE id % 3 = {dice.randrange(3)}")
            time.sleep(dice.random() / 2)
            kill(dev.process)
            dev.start()

        keys = sorted(key for (key,) in dev.query(f"SELECT id FROM {copy}"))
        await_copy(dev, postgres, copy)
        assert results(dev, "lake") == {copy: "equal"}
        assert sorted(row["id"] for row in lake.read(copy)) == keys
        until_matches(lambda: sorted(row["id"] for row in replay(service.rows, "id")), keys)


def test_idle_tables_take_turns(dev: Dev, postgres: Server, name: str) -> None:
    """Each look at a table reads its state once. Load can only make the looks rarer."""
    tables = "".join(f"CREATE TABLE {name}.t{it} (id int PRIMARY KEY);" for it in range(150))
    execute(
        dev,
        f"CREATE SCHEMA {name}",
        tables,
        f"CREATE SINK {name} FROM SCHEMA {name} INTO JDBC (url = '{postgres.url}', schema = '{name}')",
        f"CHECK SINK {name}",
    )

    def looks() -> int:
        own = f"relid = '{name}._mainstem_sinks'::regclass"
        [(scans,)] = postgres.query(
            f"SELECT seq_scan + idx_scan FROM pg_stat_all_tables WHERE {own}"
        )
        return scans

    # PostgreSQL reports the work of an idle session after ten seconds.
    time.sleep(12)
    began, before = time.monotonic(), looks()
    time.sleep(18)
    assert looks() - before < 5 * (time.monotonic() - began)
