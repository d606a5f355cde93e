"""Views sleep through the commits of other tables, and still equal PostgreSQL at one moment."""

import os
import time
from itertools import count, islice
from random import Random

import pytest
import tpch
from queries import relational
from test_queries import outcome
from test_random_views import KINDS, Tables, combined, judge, random_queries
from test_view_families import TPCH, check, faults, start_pair
from test_view_moments import create, read, repeating, see_equal_columns
from view_fixtures import MirroredTable, kafka, postgres, records, statuses

from suitekit.seeds import SEED
from suitekit.servers import MAINSTEM

COMMITS = 10


@pytest.fixture(scope="module")
def server(start_sql_server):
    return start_sql_server(kafka(), service="sleep")


def epochs(server):
    return {name: it["epoch"] for name, it in statuses(server).items()}


def assert_asleep(server, views):
    """Commits to a table that the views do not read, slowly enough for an epoch each."""
    server.query("CREATE TABLE IF NOT EXISTS noise (n int)")

    # A view that has just started or moved takes a few more epochs.
    def sleeps():
        before = epochs(server)
        for _ in range(COMMITS):
            server.query("INSERT INTO noise VALUES (1)")
            time.sleep(0.15)
        after = epochs(server)
        return all(after[it] - before[it] <= 2 for it in views)

    assert any(sleeps() for _ in range(5))


def copy_rows(servers, origin, table, key, keys):
    """Gives a stored table PostgreSQL's rows with some keys, through a server that runs."""
    if not keys:
        return
    listed = ", ".join(f"({', '.join(map(str, it))})" for it in keys)
    chosen = f"FROM {table} WHERE ({key}) IN (VALUES {listed})"
    with origin.cursor().copy(f"COPY (SELECT * {chosen}) TO STDOUT") as rows:
        data = b"".join(rows)

    live = next(it for it in servers if it.process.poll() is None)
    with live.connect() as connection, connection.transaction():
        connection.execute(f"DELETE {chosen}")
        with connection.cursor().copy(f"COPY {table} FROM STDIN") as target:
            target.write(data)


class TestOneServer:
    def test_layers_and_families_sleep_and_meet_busy_views(self, server):
        server.query("CREATE TABLE rates (n int); CREATE TABLE trades (n int)")
        server.query("INSERT INTO rates VALUES (0)")
        create(server, rate="SELECT max(n) AS a FROM rates")
        create(server, "family = true", member="SELECT max(n) AS b FROM rates")
        create(server, "partitions = 2", layer="SELECT a, b FROM rate, member")
        create(server, traded="SELECT max(n) / 5 AS c FROM trades")
        create(server, torn="SELECT c FROM layer, traded WHERE a <> c OR b <> c")
        create(server, direct="SELECT c FROM rates, traded WHERE n <> c")
        assert_asleep(server, ["rate", "member", "layer"])

        server.query("INSERT INTO trades VALUES (0); INSERT INTO noise VALUES (0)")
        server.query("FLUSH")
        assert read(server, "SELECT * FROM layer, traded") == ((0, 0, 0), "")
        assert read(server, "SELECT * FROM layer, rates") == ((0, 0, 0), "")

        # Only every fifth transaction wakes the views of the rates.
        trade = """BEGIN; INSERT INTO trades VALUES ({0});
            UPDATE rates SET n = {0} / 5 WHERE n <> {0} / 5; COMMIT"""
        with server.connect() as writer, repeating(lambda n: writer.execute(trade.format(n))):
            see_equal_columns(server, "SELECT * FROM layer, traded")
            see_equal_columns(server, "SELECT * FROM member, traded, rates")
        server.query("FLUSH")
        assert records("torn") == records("direct") == []
        assert {it["lag"] for it in statuses(server).values()} == {0}

    def test_all_views_get_through_a_backlog(self, server):
        server.query("CREATE TABLE pages (id int PRIMARY KEY, body text)")
        queries = {f"sum{n}": f"SELECT sum(length(body)) + {n} FROM pages" for n in range(6)}
        create(server, "family = false", **queries)

        server.query(
            "INSERT INTO pages SELECT n, repeat('x', 2000) FROM generate_series(1, 2000) n"
        )
        server.query("FLUSH")
        for number, name in enumerate(queries):
            assert server.query(f"TABLE {name}") == [(4_000_000 + number,)]


class StoredTables(Tables):
    """The relations of the random queries, as tables of one journal."""

    def __init__(self, servers):
        self.servers = servers
        self.random, self.event_ids = Random(SEED), count()
        columns = ", ".join(f"{it.name} {it.type}" for it in relational.COLUMNS)
        for name in KINDS:
            servers[0].query(f"CREATE TABLE {name} (id int PRIMARY KEY, {columns})")
            judge().execute(f"TRUNCATE {name}")

    def produce(self, name, lines):
        """The rows are copied from PostgreSQL instead."""

    def write(self, name, records):
        super().write(name, records)
        copy_rows(self.servers, judge(), name, "id", [[key] for key, _ in records])


class TestKills:
    def test_random_queries(self, start_sql_server):
        servers = start_pair(start_sql_server, "drowsy")
        tables = StoredTables(servers)
        tables.change(10)

        # Views of few queries read few tables, and so sleep through most commits.
        texts = random_queries()
        queries = {f"random{n}": combined(list(islice(texts, 2))) for n in range(15)}
        create(servers[0], **queries)
        create(servers[0], above="TABLE random0 UNION ALL TABLE random1")
        queries["above"] = f"{queries['random0']} UNION ALL {queries['random1']}"

        rows = 0
        for server in faults(servers, lambda: tables.change(4)):
            server.query("FLUSH")
            assert_asleep(server, queries)
            tables.change(4)
            server.query("FLUSH")
            with server.connect() as connection:
                for name, query in queries.items():
                    expected = outcome(judge(), query)
                    assert outcome(connection, f"TABLE {name}") == expected, query
                    rows += len(expected.rows)
        assert rows > 30

    def test_tpch(self, start_sql_server, dice):
        servers = start_pair(start_sql_server, "dormant")

        class StoredTable(MirroredTable):
            def write(self, upserts, deletions=()):
                self.write_to_postgres(upserts, deletions)
                keys = [[row[it] for it in self.key] for row in [*upserts, *deletions]]
                with postgres().connect() as origin:
                    copy_rows(servers, origin, self.name, ", ".join(self.key), keys)

        tables = tpch.generate(float(os.environ.get("TPCH_SCALE", "0.001")), StoredTable)
        for table, rows in tables.items():
            for each in [servers[0], postgres()]:
                each.query(f"CREATE TABLE {table.name} ({table.standard_columns()})")
            table.write(rows)
        postgres().query("CREATE INDEX ON lineitem (l_partkey); ANALYZE")

        queries = {}
        for number in TPCH:
            *preparations, queries[f"q{number}"] = tpch.statements(number)
            for statement in preparations:
                servers[0].query(statement)
                postgres().query(statement)
        create(servers[0], **queries)

        def change():
            chosen = dice.sample([it for it in tables.items() if len(it[1]) > 100], 2)
            tpch.change(dict(chosen), 0.04, dice)

        counts = ", ".join(f"(SELECT count(*) FROM {it})" for it in queries)
        for server in faults(servers, change):
            check(server, queries)
            assert_asleep(server, queries)
            change()
            check(server, queries)
            assert read(server, f"SELECT {counts}")[1] == ""


class TestUpgrade:
    """MAINSTEM_OLD_BINARY names the last release."""

    def test_views_and_families_sleep_through_a_rolling_upgrade(self, start_sql_server):
        binary = os.environ["MAINSTEM_OLD_BINARY"]
        first, second = (start_sql_server(kafka(), service="dusk", binary=binary) for _ in range(2))
        first.query("CREATE TABLE calm (n int); CREATE TABLE lively (n int)")
        create(first, "family = true", calm_member="SELECT count(*) AS a FROM calm")
        create(
            first, calm_rows="SELECT DISTINCT n FROM calm", livelier="SELECT count(*) FROM lively"
        )
        create(first, "partitions = 2", both_kinds="SELECT * FROM calm_member, livelier")

        def change_and_compare(server, step):
            for table in ["calm", "lively"]:
                server.query(f"INSERT INTO {table} VALUES ({step})")
                server.query("FLUSH")
            query = "SELECT * FROM calm_member, livelier, both_kinds"
            assert read(server, query) == ((step,) * 4, "")
            assert len(records("calm_rows")) == step

        def upgrade(server):
            server.stop()
            server.binary = MAINSTEM
            server.start()

        change_and_compare(first, 1)
        upgrade(first)
        change_and_compare(second, 2)
        change_and_compare(first, 3)

        # A server of the earlier release can come back, and take over what has slept.
        second.stop()
        change_and_compare(first, 4)
        assert_asleep(first, ["calm_member", "calm_rows"])
        second.start()
        first.stop()
        change_and_compare(second, 5)

        upgrade(second)
        assert_asleep(second, ["calm_member", "calm_rows"])
        change_and_compare(second, 6)
