"""A source beside a working application, with a long query and an open transaction.

A table of `MAINSTEM_TEST_ROWS` rows is copied, killed at half, checked and refreshed. The test
judges the rows, and prints the waits and delays, which depend on the machine.
"""

import os
import random
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import psycopg
import pytest
from stage import Postgres, Session

from suitekit.measurements import CpuTimer, report
from suitekit.waiting import until, until_matches

ROWS = int(os.environ.get("MAINSTEM_TEST_ROWS", "200000"))
TABLES = int(os.environ.get("MAINSTEM_TEST_TABLES", "50"))
# The aims are one second and two. These leave room for a debug build on a loaded machine.
MAX_WAIT_S = 15
MAX_LAG_S = 60
SUMS = """SELECT (SELECT sum(balance) FROM {0}accounts) AS accounts, (SELECT sum(balance) FROM {0}branch) AS branch,
    (SELECT sum(delta) FROM {0}history) AS history"""


@pytest.fixture(params=["pg", "maria", "mysql"])
def source(request):
    print()  # A measurement must begin its line.
    return request.getfixturevalue(request.param)


def create_bank(source):
    source.run("""CREATE TABLE accounts (id int PRIMARY KEY, balance int, note varchar(80));
        INSERT INTO accounts VALUES (1, 0, 'first');
        CREATE TABLE branch (id int PRIMARY KEY, balance int); INSERT INTO branch VALUES (1, 0);
        CREATE TABLE history (delta int); INSERT INTO history VALUES (0);
        CREATE TABLE reports (id int PRIMARY KEY); INSERT INTO reports VALUES (1)""")
    if isinstance(source.server, Postgres):
        source.run("ALTER TABLE history REPLICA IDENTITY FULL")
    for power in range((ROWS - 1).bit_length()):
        source.run(f"""INSERT INTO accounts SELECT id + {2**power}, 0, concat('account ', sqrt(id), ' of ', ln(id))
            FROM accounts WHERE id + {2**power} <= {ROWS}""")


class Application:
    """Each transfer adds 1 to the branch, so its balance says which one a reader has."""

    def __init__(self, source):
        self.source = source
        self.has_ended = threading.Event()
        self.commit_times = []
        self.longest_wait = 0.0
        self.phase = None
        self.lags = defaultdict(float)
        self.sums_seen = set()

    def timed(self, session, sql):
        began = time.monotonic()
        session.run(sql)
        self.longest_wait = max(self.longest_wait, time.monotonic() - began)

    def transfer(self):
        with Session(self.source) as session:
            while not self.has_ended.wait(0.03):
                account = random.randint(1, ROWS)
                self.timed(
                    session,
                    f"""BEGIN; UPDATE accounts SET balance = balance + 1, id = id * {random.choice([1, 1, -1])}
                        WHERE id IN ({account}, -{account});
                    UPDATE branch SET balance = balance + 1; INSERT INTO history VALUES (1); COMMIT""",
                )
                self.commit_times.append(time.monotonic())

    def migrate(self, sql):
        with Session(self.source) as session:
            self.timed(session, sql)

    def watch(self):
        sql = self.source.platform
        while not self.has_ended.wait(0.3):
            with suppress(psycopg.Error):
                phase = self.phase
                [(seen,)] = sql.query(f"SELECT balance FROM {self.source.name}.branch")
                for first_missing in self.commit_times[seen:][:1]:
                    self.lags[phase] = max(self.lags[phase], time.monotonic() - first_missing)

    def subscribe(self):
        with suppress(psycopg.Error), self.source.platform.connect() as connection:
            for row in connection.cursor().stream("SUBSCRIBE sums WITH (progress)"):
                if row[1] == "upsert":
                    self.sums_seen.add(row[3:])


def rows_scanned(source):
    """The database also counts the chunks that were on their way at a kill."""
    if isinstance(source.server, Postgres):
        counter = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'accounts'"
    else:
        counter = "SHOW GLOBAL STATUS LIKE 'Handler_read_next'"
    return int(source.run(counter)[0][-1])


def copy_through_a_kill(source, app, pool):
    sql, name = source.platform, source.name
    scanned_before = rows_scanned(source)
    app.phase = "copy"
    pool.submit(sql.error, f"ALTER SOURCE {name} ADD TABLE accounts")
    source.await_copied("accounts", 1)
    app.migrate("ALTER TABLE accounts ADD kind int DEFAULT 7")
    # A release build copies the second half within two looks at the status.
    before = source.await_copied("accounts", ROWS // 4)

    app.phase = None
    sql.kill()
    sql.start()
    until("the log", lambda: not sql.error(f"FLUSH {name}.branch"))
    app.phase = "copy"
    source.flush()

    until("the status", lambda: source.status_of("accounts").get("phase") == "following")
    after = sql.task(f"{name}-source")["progress"]["snapshot_rows"]
    assert before + after < 1.1 * ROWS

    until("the database's count", lambda: rows_scanned(source) - scanned_before > 0.99 * ROWS)
    repeated = (rows_scanned(source) - scanned_before) / ROWS - 1
    report(f"{type(source.server).__name__}: rows repeated after a kill", "%", 100 * repeated)


def test_a_large_table_is_copied_checked_and_refreshed_beside_an_application(source):
    sql, name = source.platform, source.name
    system = type(source.server).__name__
    create_bank(source)
    # PostgreSQL makes a new slot wait for open transactions, so the source is older than they are.
    sql.run(f"{source.statement()} EXCEPT TABLES (accounts)")

    app = Application(source)
    with ThreadPoolExecutor(5) as pool, ExitStack() as stack:
        stack.callback(sql.error, "DROP MATERIALIZED VIEW sums")
        stack.callback(app.has_ended.set)
        stack.enter_context(Session(source)).run("BEGIN; INSERT INTO reports VALUES (2)")
        stack.enter_context(Session(source)).begin_long_query("reports")
        work = [pool.submit(app.transfer), pool.submit(app.watch)]
        copy_through_a_kill(source, app, pool)

        app.phase = None
        sql.run(f"CREATE MATERIALIZED VIEW sums AS {SUMS.format(name + '.')}")
        pool.submit(app.subscribe)
        for phase, statement in (
            ("check", f"CHECK SOURCE {name}"),
            ("refresh", f"REFRESH TABLE {name}.accounts"),
        ):
            app.phase = phase
            began = time.monotonic()
            answer = pool.submit(sql.run, statement)
            app.migrate(f"CREATE TABLE new_{phase} (id int PRIMARY KEY)")
            time.sleep(1)
            app.migrate(f"ALTER TABLE accounts ADD for_{phase} int")
            assert {it[1] for it in answer.result()} <= {"equal"}, answer.result()
            report(f"{system}: {phase} of {ROWS} rows", "s", time.monotonic() - began)
        sql.run(f"REFRESH TABLE {name}.history")

        app.has_ended.set()
        for thread in work:
            thread.result()
        source.assert_equal("branch", "history", "reports")
        assert sql.run("TABLE sums") == source.run(SUMS.format(""))

    assert len(app.sums_seen) > 1
    assert [it for it in app.sums_seen if len(set(it)) > 1] == []
    assert not source.check()
    until_matches(lambda: source.status_of("accounts").get("rows"), ROWS)
    report(f"{system}: longest statement of the application", "ms", 1000 * app.longest_wait)
    for phase in ("copy", "check", "refresh"):
        report(
            f"{system}: longest lag of another table during the {phase}",
            "ms",
            1000 * app.lags[phase],
        )
        assert app.lags[phase] < MAX_LAG_S
    assert app.longest_wait < MAX_WAIT_S


def test_the_speed_of_a_first_copy(source):
    """It also runs with earlier releases, for a comparison."""
    create_bank(source)
    timer = CpuTimer(source.platform.process.pid)
    began = time.monotonic()
    source.create()

    title = f"{type(source.server).__name__}: first copy"
    report(title, "rows/s", ROWS / (time.monotonic() - began))
    report(title, "rows per CPU-s", ROWS / timer.seconds())
    until("all rows", lambda: source.status_of("accounts").get("rows") == ROWS)


def test_the_cost_of_idle_tables(pg):
    def measure(title):
        time.sleep(5)
        timer = CpuTimer(pg.platform.process.pid)
        time.sleep(20)
        report(title, "% of a core", 100 * timer.seconds() / 20)

    print()
    pg.run(
        ";".join(
            f"CREATE TABLE t{it} (id int PRIMARY KEY, a text, b numeric)" for it in range(TABLES)
        )
    )
    pg.create()
    measure(f"{TABLES} idle tables")

    pg.server.run(f"CREATE DATABASE {pg.name}_copy")
    target = pg.server.url(f"{pg.name}_copy")
    pg.platform.run(f"CREATE SINK idle FROM SCHEMA {pg.name} INTO JDBC (url = '{target}')")
    assert [it[1] for it in pg.platform.run("CHECK SINK idle")] == ["equal"] * TABLES
    measure(f"{TABLES} idle tables with a sink")
