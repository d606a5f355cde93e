"""A source on MySQL itself, whose snapshots need a lock, does not hold up the server's users."""

import contextlib
import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import new_source
from stage import Mysql

from suitekit.waiting import until, until_matches

ITEMS = "CREATE TABLE items (id int PRIMARY KEY, n int); INSERT INTO items VALUES (1, 1)"
LONG_QUERY = "SELECT SLEEP(3600) FROM reports.items"
# A statement that is held up until the long query ends fails instead.
IMPATIENT = "SET lock_wait_timeout = 8; "


@pytest.fixture(scope="module")
def server():
    if "MAINSTEM_TEST_MYSQLD" not in os.environ:
        pytest.skip("MySQL is not installed")
    server = Mysql(os.environ["MAINSTEM_TEST_MYSQLD"])
    server.run(f"CREATE DATABASE reports; USE reports; {ITEMS}")
    yield server
    server.stop()


@pytest.fixture
def mysql(platform, server):
    yield from new_source(platform, server)


def follow(source, *grants, lock="RELOAD", options=""):
    user = source.name
    source.run(f"{ITEMS}; CREATE USER {user}")
    needed = (f"{lock}, REPLICATION SLAVE, REPLICATION CLIENT ON *.*", f"SELECT ON {user}.*")
    for grant in needed + grants:
        source.run(f"GRANT {grant} TO {user}")
    return source.platform.warnings(source.statement(user, options))


def connections(source, condition):
    return source.run(f"SELECT id FROM information_schema.processlist WHERE {condition}")


def lock_requests(source):
    return source.run("SHOW GLOBAL STATUS LIKE 'Com_flush'")


def until_waiting(source, reason):
    until_matches(lambda: source.platform.task(f"{source.name}-source").get("waits_for"), reason)


@contextlib.contextmanager
def snapshot_beside_a_long_query(source):
    with ThreadPoolExecutor() as pool:
        pool.submit(source.run, LONG_QUERY)
        [(query,)] = until("the query", lambda: connections(source, "state = 'User sleep'"))
        try:
            source.run("CREATE TABLE fresh (id int PRIMARY KEY); INSERT INTO fresh VALUES (1)")
            yield
        finally:
            source.run(f"KILL {query}")
    source.assert_equal("items", "fresh")


def assert_nobody_waits(source):
    source.run(IMPATIENT + "UPDATE items SET n = n + 1")
    source.run(IMPATIENT + "UPDATE reports.items SET n = n + 1; SELECT * FROM reports.items")


@pytest.mark.parametrize(
    ("grant", "reason"),
    [
        ("PROCESS ON *.*", "long query of MySQL's connection"),
        ("SELECT ON *.*", "long query of MySQL's connection"),
        ("SELECT ON reports.*", "MySQL's table reports.items"),
    ],
    ids=["process", "select_all", "select_table"],
)
def test_no_lock_is_requested_beside_a_long_query(mysql, grant, reason):
    follow(mysql, grant)
    before = lock_requests(mysql)
    with snapshot_beside_a_long_query(mysql):
        until_waiting(mysql, "snapshot")
        assert_nobody_waits(mysql)
        until_waiting(mysql, reason)
        assert_nobody_waits(mysql)
        assert lock_requests(mysql) == before
    assert ("cannot see all queries" in mysql.platform.doctor()) == ("reports" in grant)


def test_the_lock_is_given_up_behind_an_idle_session(mysql):
    follow(mysql, "PROCESS ON *.*")
    before = lock_requests(mysql)
    client = ["mariadb", "--no-defaults", "-uroot", "-h127.0.0.1", f"-P{mysql.server.port}"]
    with subprocess.Popen(client, stdin=subprocess.PIPE, text=True) as idle:
        print("LOCK TABLES reports.items WRITE;", file=idle.stdin, flush=True)
        until("its lock", lambda: mysql.run("SHOW OPEN TABLES FROM reports WHERE In_use"))

        mysql.run("CREATE TABLE fresh (id int PRIMARY KEY)")
        until("a request", lambda: lock_requests(mysql) != before)
        mysql.run(IMPATIENT + "UPDATE items SET n = n + 1")
        until_waiting(mysql, "MySQL's read lock")
    mysql.assert_equal("items", "fresh")


def test_table_locks_get_past_a_query_that_never_ends(mysql):
    follow(mysql, "PROCESS ON *.*", lock="LOCK TABLES")
    with snapshot_beside_a_long_query(mysql):
        mysql.assert_equal("items", "fresh")
        assert_nobody_waits(mysql)


def test_a_table_that_is_always_in_use_does_not_stop_a_source_without_process(mysql):
    follow(mysql, "SELECT ON reports.*")
    before = lock_requests(mysql)
    has_ended = threading.Event()

    def run_short_queries(number):
        # Readers of equal speed would all leave the table at the same time.
        while not has_ended.is_set():
            mysql.run(f"SELECT SLEEP({0.05 + 0.013 * number}) FROM reports.items;" * 40)

    with ThreadPoolExecutor(6) as pool:
        readers = [pool.submit(run_short_queries, number) for number in range(6)]
        try:
            until("all readers", lambda: len(connections(mysql, "state = 'User sleep'")) == 6)
            mysql.run("CREATE TABLE fresh (id int PRIMARY KEY); INSERT INTO fresh VALUES (1)")
            until("a request", lambda: lock_requests(mysql) != before, 240)
            mysql.assert_equal("items", "fresh")
            assert_nobody_waits(mysql)
        finally:
            has_ended.set()
    for reader in readers:
        reader.result()


def test_a_chosen_lock_timeout_counts(mysql):
    follow(mysql, "PROCESS ON *.*", options=""", "snapshot.lock.timeout.ms" = '100000'""")
    with snapshot_beside_a_long_query(mysql):
        until("a patient request", lambda: connections(mysql, "info LIKE 'FLUSH%' AND time > 2"))
