"""Views over the same sources are read at one moment, by other views and by queries.

Each check has a condition that holds in every state of the sources, and fails in a mix of two.
"""

import json
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from typing import Any

import pytest
from view_fixtures import Table, command, kafka, produce, records, statuses

from suitekit.processes import kill, start
from suitekit.servers import MAINSTEM, SqlServer, until

# A view starts an epoch every 100 ms at most, so two of them would hardly meet by chance.
WRITE_INTERVAL_S = 0.01
TICKS = "_confluent-ksql-meetingsquery_view.all.ticks"
StartServer = Callable[..., SqlServer]


@pytest.fixture(scope="module")
def server(start_sql_server: StartServer) -> SqlServer:
    return start_sql_server(kafka(), service="moments")


@contextmanager
def repeating(write: Callable[[int], object]) -> Iterator[None]:
    """Calls a function with growing numbers in the background."""
    done = threading.Event()

    def repeat() -> None:
        for number in count(1):
            write(number)
            if done.wait(WRITE_INTERVAL_S):
                return

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        writer.result()


@contextmanager
def new_rows(topic: str) -> Iterator[None]:
    """Keeps writing rows with `n = 1` and new ids."""
    arguments = ["produce", topic, "--raw", "-K", "|", "--bootstrap-server", kafka()]
    producer = start(MAINSTEM, *arguments, stdin=subprocess.PIPE)
    with repeating(lambda key: print(f'{key}|{{"n": 1}}', file=producer.stdin, flush=True)):
        yield
    producer.stdin.close()
    assert producer.wait() == 0


def create(server: SqlServer, options: str = "partitions = 1", **queries: str) -> None:
    for name, query in queries.items():
        server.query(f"CREATE OR REPLACE MATERIALIZED VIEW {name} WITH ({options}) AS {query}")


def read(server: SqlServer, query: str) -> tuple[tuple[Any, ...], str]:
    """Returns the only row, and the warnings."""
    warnings = []
    with server.connect() as connection:
        connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        (row,) = connection.execute(query)
    return row, " ".join(warnings)


def see_equal_columns(server: SqlServer, query: str, moments: int = 4) -> None:
    """Repeats a query until it has shown so many moments."""
    seen = set()

    def has_seen_enough() -> bool:
        row, warnings = read(server, query)
        if "different moments" not in warnings:
            assert len(set(row)) == 1, (query, row)
            seen.add(row)
        return len(seen) >= moments

    until(has_seen_enough)


def create_diamond(server: SqlServer, name: str, partitions: int) -> None:
    """Makes a view that counts the rows of a table in three ways."""
    Table(name, "id INT, n INT").declare(server)
    create(server, f"partitions = {partitions}", **{f"{name}_copy": f"SELECT id, n FROM {name}"})
    queries = {
        f"{name}_count": f"SELECT count(*) AS a FROM {name}",
        f"{name}_sum": f"SELECT coalesce(sum(n), 0) AS b FROM {name}_copy",
        f"{name}_all": f"SELECT a, b, (SELECT count(*) FROM {name}) FROM {name}_count, {name}_sum",
    }
    create(server, **queries)


def check_diamond(server: SqlServer, name: str) -> None:
    server.query(f"FLUSH {name}_all")
    assert server.query(f"TABLE {name}_all") == [
        read(server, f"SELECT count(*) FROM {name}")[0] * 3
    ]
    rows = [row for _, row in records(f"{name}_all") if row]
    assert {row["a"] == row["b"] == row["count"] for row in rows} == {True}


class TestOneServer:
    def test_a_view_has_the_commits_of_another_connection(self, server: SqlServer) -> None:
        server.query("CREATE TABLE pooled (id int PRIMARY KEY)")
        create(server, pooled_ids="SELECT id FROM pooled")
        create(server, pooled_count="SELECT count(*) FROM pooled_ids")

        # Each statement has a connection of its own.
        for number in range(1, 6):
            server.query(f"INSERT INTO pooled VALUES ({number})")
            assert server.query("TABLE pooled_count") == [(number,)]

        server.query("INSERT INTO pooled VALUES (6)")
        with server.connect() as connection:
            connection.execute("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE pooled_count")
            assert connection.execute("FETCH 1 c").fetchone()[-1] == 6
        server.query("DROP TABLE pooled CASCADE")

    @pytest.mark.parametrize("partitions", [1, 2])
    def test_a_view_over_a_table_and_its_copy_raises_no_false_alert(
        self, server: SqlServer, partitions: int
    ) -> None:
        orders, billed, unbilled = (f"{it}{partitions}" for it in ["orders", "billed", "unbilled"])
        table = Table(orders, "id INT, n INT")
        table.declare(server)
        create(server, **{billed: f"SELECT id FROM {orders} WHERE n > 0"})
        lacking = f"SELECT id FROM {orders} WHERE id NOT IN (TABLE {billed})"

        with new_rows(orders):
            create(server, f"partitions = {partitions}", **{unbilled: lacking})
            see_equal_columns(server, f"SELECT count(*) FROM {billed}")

        # This order changes no row of the copy, whose marker alone lets the alert through.
        table.write([{"id": 0, "n": 0}])
        server.query(f"FLUSH {unbilled}")
        assert [json.loads(key) for key, _ in records(unbilled)] == [{"id": 0}]

    def test_busy_views_meet_in_a_view_and_in_a_query(self, server: SqlServer) -> None:
        create_diamond(server, "swipes", partitions=1)
        with new_rows("swipes"):
            see_equal_columns(server, "TABLE swipes_all")
            see_equal_columns(server, "SELECT a, b FROM swipes_count, swipes_sum")
        check_diamond(server, "swipes")

    def test_views_of_two_tables_show_whole_transactions(self, server: SqlServer) -> None:
        server.query("CREATE TABLE debits (n int); CREATE TABLE credits (n int)")
        create(server, debited="SELECT sum(n) FROM debits", credited="SELECT sum(n) FROM credits")
        create(server, unbalanced="TABLE debited EXCEPT TABLE credited")

        booking = "BEGIN; INSERT INTO debits VALUES ({0}); INSERT INTO credits VALUES ({0}); COMMIT"
        with server.connect() as writer, repeating(lambda n: writer.execute(booking.format(n))):
            see_equal_columns(server, "SELECT * FROM debited, credited")
        server.query("FLUSH unbalanced")
        assert records("unbalanced") == []

    def test_a_table_meets_the_view_of_another_table(self, server: SqlServer) -> None:
        server.query("CREATE TABLE sent (n int); CREATE TABLE received (n int)")
        create(server, receipts="SELECT count(*) FROM received")

        transfer = "BEGIN; INSERT INTO sent VALUES (1); INSERT INTO received VALUES (1); COMMIT"
        with server.connect() as writer, server.connect() as reader:
            for number in range(1, 21):
                writer.execute(transfer)
                counts = reader.execute("SELECT count(*), (TABLE receipts) FROM sent").fetchone()
                assert counts == (number, number)

    def test_a_table_and_its_view_show_one_moment(self, server: SqlServer) -> None:
        server.query("CREATE TABLE stock (id int PRIMARY KEY, n int); CREATE INDEX ON stock (n)")
        create(server, stocked="SELECT sum(n) FROM stock")

        change = """BEGIN; INSERT INTO stock VALUES ({0}, {0}); UPDATE stock SET n = n + 1;
            DELETE FROM stock WHERE id < {0} - 3; COMMIT"""
        with server.connect() as writer, repeating(lambda n: writer.execute(change.format(n))):
            see_equal_columns(server, "SELECT sum(n), (TABLE stocked) FROM stock")
            see_equal_columns(
                server,
                "SELECT sum, (SELECT sum(n) FROM stock WHERE n BETWEEN 1 AND 99999) FROM stocked",
            )

    def test_a_stopped_or_frozen_view_holds_up_no_other(self, server: SqlServer) -> None:
        table = Table("parts", "id INT, n INT")
        table.declare(server)
        counting = "SELECT count(*) FROM parts"
        server.query(f"CREATE TABLE public.at_first AS {counting}")
        create(server, "max_state_bytes = 5000", limited=counting)
        create(server, gap=f"SELECT ({counting}) - count AS n FROM limited")
        create(server, growth=f"SELECT ({counting}) - count FROM at_first")

        table.write([{"id": n, "n": n} for n in range(1000)])
        until(lambda: statuses(server)["limited"]["error"])
        table.write([{"id": -1, "n": 0}])
        server.query("FLUSH growth")

        assert read(server, "SELECT * FROM growth, at_first") == ((1001, 0), "")
        assert "these lag: limited" in read(server, "SELECT * FROM growth, limited")[1]

        assert statuses(server)["gap"]["state"] == "WAITING"
        until(lambda: statuses(server)["gap"]["delayMs"] > 500)
        assert "out of date" in read(server, "TABLE gap")[1]
        create(server, limited=counting)
        server.query("FLUSH gap")
        assert [row for _, row in records("gap")] == [{"n": 0}]

    def test_a_way_through_a_persistent_query_is_a_warning(self, server: SqlServer) -> None:
        Table("raw", "id INT, n INT").declare(server, partitions=1)
        server.query("CREATE TABLE cooked AS SELECT id, n FROM raw EMIT CHANGES")

        warnings = []
        with server.connect() as connection:
            connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
            connection.execute("CREATE MATERIALIZED VIEW served AS TABLE cooked")
            for verb in ["EXPLAIN CREATE", "CREATE"]:
                connection.execute(
                    f"{verb} MATERIALIZED VIEW late AS TABLE raw EXCEPT TABLE served"
                )
        assert sum("never true" in it for it in warnings) == 2


class TestTwoServers:
    def test_a_view_has_the_commits_of_another_server(self, start_sql_server: StartServer) -> None:
        servers = [start_sql_server(kafka(), service="balanced") for _ in range(2)]
        servers[0].query("CREATE TABLE balanced (id int PRIMARY KEY)")
        create(servers[0], balanced_ids="SELECT id FROM balanced")
        create(servers[0], balanced_count="SELECT count(*) FROM balanced_ids")
        listing = "SELECT count(*) FROM pg_class WHERE relname = 'balanced_count'"
        until(lambda: servers[1].query(listing) == [(1,)])
        servers[1].query("FLUSH balanced_count")

        for number, index in enumerate([0, 0, 1, 0, 1, 1], start=1):
            servers[index].query(f"INSERT INTO balanced VALUES ({number})")
            assert read(servers[1 - index], "TABLE balanced_count") == ((number,), "")


class TestFaults:
    def test_views_meet_across_servers_through_a_kill_a_swap_and_new_partitions(
        self, start_sql_server: StartServer
    ) -> None:
        first, second = (start_sql_server(kafka(), service="meetings") for _ in range(2))
        create_diamond(first, "visits", partitions=2)

        def see_progress(server: SqlServer) -> None:
            see_equal_columns(server, "TABLE visits_all")
            see_equal_columns(server, "SELECT a, b FROM visits_count, visits_sum")

        with new_rows("visits"):
            see_progress(second)
            create(second, visits_count="SELECT count(n) AS a FROM visits")
            see_progress(first)
            kill(first.process)
            see_progress(second)
            command("topic", "delete", TICKS)
            see_progress(second)

        command("topic", "alter", "visits", "--partitions", "5")
        Table("visits", "id INT, n INT").write([{"id": -n, "n": 1} for n in range(20)])
        check_diamond(second, "visits")

        assert TICKS in command("topic", "list", "--internal")
        for view in ["all", "sum", "count", "copy"]:
            second.query(f"DROP MATERIALIZED VIEW visits_{view} DELETE TOPIC")
        until(lambda: TICKS not in command("topic", "list", "--internal"))

    def test_an_old_view_meets_a_new_one_after_its_topic_is_emptied_and_grown(
        self, server: SqlServer
    ) -> None:
        server.query(
            "CREATE STREAM taps (n INT) WITH (KAFKA_TOPIC='taps', FORMAT='JSON', PARTITIONS=1)"
        )
        produce("taps", ['|{"n": 1}'])
        create(server, all_taps="SELECT count(*) AS a FROM taps")
        command("topic", "empty", "taps", "--yes")
        create(server, kept_taps="SELECT count(*) AS b FROM taps")
        row, warnings = read(server, "SELECT * FROM all_taps, kept_taps")
        assert row == (1, 0) and "different moments" not in warnings

        command("topic", "alter", "taps", "--partitions", "2")
        produce("taps", ['|{"n": 1}'], "-p", "1")
        create(server, lost_taps="SELECT a - (SELECT count(*) FROM taps) FROM all_taps")
        assert server.query("TABLE lost_taps") == [(1,)]
        see_equal_columns(server, "SELECT a - 1, b FROM all_taps, kept_taps", moments=1)

    def test_views_of_a_quiet_table_follow_a_busy_journal(self, server: SqlServer) -> None:
        server.query("CREATE TABLE quiet (n int); CREATE TABLE busy (n int)")
        create(server, none="SELECT count(*) FROM quiet WHERE n < 0")
        create(server, busiest="SELECT max(n) FROM busy")
        create(server, mixed="SELECT count + (SELECT max(n) FROM busy) AS n FROM none")

        insert = "INSERT INTO busy VALUES (%s)"
        with server.connect() as writer, repeating(lambda n: writer.execute(insert, [n])):
            see_equal_columns(server, "SELECT count + max, n FROM none, busiest, mixed")
