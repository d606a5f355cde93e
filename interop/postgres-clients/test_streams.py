"""What PostgreSQL cannot judge: topics, pushdown, statements of ksqlDB's dialect, subscriptions and limits."""

import asyncio
import json
import re
import resource
import shlex
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, date, datetime, time
from decimal import Decimal
from functools import cache

import asyncpg
import psycopg
from servers import HERE, Case

from suitekit.processes import run, stop
from suitekit.servers import MAINSTEM, Dev, folder, until

ENDLESS = "SELECT count(*) FROM generate_series(1, 10000) a, generate_series(1, 10000) b, generate_series(1, 10000) c"
dev = cache(Dev)


class Streams(Case):
    def setUp(self) -> None:
        self.dev, self.notices = dev(), []
        self.connection = self.enterContext(self.dev.connect())
        self.connection.add_notice_handler(
            lambda notice: self.notices.append(notice.message_primary)
        )
        self.execute = self.connection.execute

    def rows(self, text: str) -> list[tuple[object, ...]]:
        return self.execute(text).fetchall()

    def test_the_chart_of_a_file(self) -> None:
        root = HERE.parent.parent
        page = (root / "docs/tasks/chart-a-file.md").read_text()
        self.execute(
            "CREATE STREAM takings (shop STRING, amount DECIMAL(38, 2))"
            " WITH (KAFKA_TOPIC='takings', PARTITIONS=1, VALUE_FORMAT='JSON')"
        )
        self.execute(
            "INSERT INTO takings VALUES ('Bern', 2514.75), ('Lyon', 1650.10), ('Porto', 2099.99)"
        )
        self.execute(re.search(r"CREATE MATERIALIZED VIEW takings[^']*", page)[0])
        self.addCleanup(self.execute, "DROP MATERIALIZED VIEW takings_by_shop DELETE TOPIC")
        command, shown = re.search(
            r"^(psql .*?)```.*?```text(.*?)```", page, re.MULTILINE | re.DOTALL
        ).groups()
        self.assertEqual(
            run(*shlex.split(command.replace("15432", str(self.dev.port))), "-X").split(),
            shown.split(),
        )

    def test_the_tutorial(self) -> None:
        root = HERE.parent.parent
        self.dev.produce(
            "cities", (root / "examples/shop/cities.txt").read_text().splitlines(), "-K", ":"
        )
        self.dev.produce("orders", (root / "examples/shop/orders.jsonl").read_text().splitlines())
        self.execute((root / "examples/shop/sales.sql").read_text())
        ranks = "SELECT item, sum(price), rank() OVER (ORDER BY sum(price) DESC) FROM orders"
        self.assertEqual(
            self.rows(f"{ranks} GROUP BY 1 ORDER BY 3, 1"),
            [("coffee", 54, 1), ("cocoa", 36, 2), ("tea", 36, 2)],
        )
        until(
            lambda: self.rows("SELECT total FROM revenue WHERE country = 'Switzerland'") == [(63,)]
        )
        for statement, value in [
            ("SHOW STREAMS", "SALES"),
            ("SHOW TOPICS", "cities"),
            ("SHOW QUERIES", "REVENUE"),
            ("DESCRIBE cities", "KEY"),
            ("DESCRIBE sales EXTENDED", "JSON"),
            ("SHOW FUNCTIONS", "SCALAR"),
            ("SHOW PROPERTIES", "default_"),
        ]:
            self.assertIn(value, [cell for row in self.rows(statement) for cell in row])

    def test_each_system_relation_can_be_read(self) -> None:
        self.dev.create(
            "TABLE", "listed", "a INT PRIMARY KEY, b STRING PRIMARY KEY, `b` INT, `Cc` INT"
        )
        for name, width in self.rows(
            "SELECT oid::regclass, relnatts FROM pg_class WHERE relnamespace <> 'public'::regnamespace"
        ):
            self.assertEqual(len(self.execute(f"TABLE {name}").description), width)
        self.assertEqual(
            [it.name for it in self.execute("TABLE listed").description], ["a", "B", "b", "Cc"]
        )
        self.assertIn(
            'btree (a, "B")', self.dev.psql("\\d listed", "\\du", "\\l+", "\\dt+", "\\dn+", "\\dx")
        )
        self.fails("42883", "pg_nothing", self.execute, "SELECT pg_nothing()")
        self.assertEqual(self.dev.metric('mainstem_sql_postgres_errors_total{sqlstate="42883"}'), 1)

    def test_pushdown_reads_less_and_finds_the_same(self) -> None:
        self.dev.create("STREAM", "events", "k INT KEY, n BIGINT")
        # Times are out of order, and so old that retention would delete the records.
        self.dev.command("config", "set", "topic", "events", "retention.ms=-1")
        self.execute(
            "INSERT INTO events (ROWTIME, k, n) VALUES "
            + ",".join(f"({(n ^ 7) * 1000}, {n - 50}, {200 - n})" for n in range(200))
        )
        self.execute(
            "CREATE TABLE latest (k INT PRIMARY KEY, n BIGINT) WITH (KAFKA_TOPIC='events', FORMAT='JSON')"
        )
        self.execute(
            "CREATE STREAM timed (k INT KEY, n BIGINT) WITH (KAFKA_TOPIC='events', FORMAT='JSON', TIMESTAMP='n')"
        )

        def read(query: str) -> tuple[list[tuple[object, ...]], float]:
            before = self.dev.metric("mainstem_sql_adhoc_read_bytes_total")
            return sorted(self.rows(query)), self.dev.metric(
                "mainstem_sql_adhoc_read_bytes_total"
            ) - before

        for name, condition, reads_less in [
            ("events", "rowpartition IN (0, 2, 9)", True),
            ("events", "rowoffset > 10 AND rowoffset <= 20", True),
            ("events", "rowoffset = 5 AND rowpartition < 1", True),
            ("events", "rowtime >= to_timestamp(150)", True),
            ("events", "rowtime < to_timestamp(3)", False),
            ("timed", "rowtime > to_timestamp(0.15)", False),
            ("latest", "k IN (-1, 7, 5000000000)", True),
            ("latest", "k BETWEEN -3 AND 3", True),
        ]:
            with self.subTest(condition):
                found, size = read(f"SELECT * FROM {name} WHERE {condition}")
                everything, whole = read(f"SELECT *, {condition} FROM {name}")
                self.assertEqual(
                    (len(everything), size < whole, bool(found)), (200, reads_less, True)
                )
                self.assertEqual(found, [row[:-1] for row in everything if row[-1]])
        self.assertEqual(
            self.rows(
                "SELECT * FROM events WHERE rowoffset > 1000 UNION SELECT * FROM events WHERE rowtime > now()"
            ),
            [],
        )
        self.assertLess(read("SELECT * FROM events LIMIT 1")[1], 100)

    def test_bounds_within_a_batch_with_and_without_compression(self) -> None:
        values = [
            {"n": n if n % 3 else None, "s": [None, f"a longer text {n}", "a\0", ""][n % 4]}
            for n in range(50)
        ]
        for codec in ["none", "zstd"]:
            self.dev.create(
                "STREAM", f"by_{codec}", "k INT KEY, n INT, s STRING, h BYTES HEADER('h')", 1
            )
            self.dev.produce(
                f"by_{codec}",
                (f"{k}|{json.dumps(it)}" for k, it in enumerate(values)),
                "-K",
                "|",
                "--compression",
                codec,
                "--header",
                "h=x",
            )
            expected = [
                (k, it["n"], it["s"] and it["s"].replace("\0", "\ufffd"), b"x")
                for k, it in enumerate(values)
            ]
            self.assertEqual(
                self.rows(f"SELECT * FROM by_{codec} WHERE rowoffset BETWEEN 7 AND 30"),
                expected[7:31],
            )

    def test_windows_avro_and_views(self) -> None:
        self.execute(
            "CREATE STREAM clicks (k STRING KEY, n INT) WITH (KAFKA_TOPIC='clicks', FORMAT='AVRO', PARTITIONS=1)"
        )
        self.execute(
            "INSERT INTO clicks (ROWTIME, k, n) VALUES (1000, 'a', 1), (2000, 'a', 2), (61000, 'a', 4)"
        )
        self.execute(
            "CREATE TABLE recent AS SELECT k, SUM(n) n FROM clicks WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY k EMIT CHANGES"
        )
        self.assertEqual(self.rows("SELECT k, sum(n) FROM clicks GROUP BY k"), [("a", 7)])
        self.execute("CREATE VIEW doubled AS SELECT k, n * 2 AS m FROM clicks")
        self.assertEqual(
            self.rows("SELECT array_agg(m ORDER BY m) FROM doubled JOIN clicks ON m = n"),
            [([2, 4],)],
        )
        self.assertEqual([row[0] for row in self.rows("DESCRIBE doubled")], ["k", "m"])
        self.assertRegex(
            self.dev.psql("\\dv", "SHOW VIEWS", "\\d+ doubled"),
            "(?s)doubled +. view.*DOUBLED.*View definition.*clicks",
        )
        until(
            lambda: (
                self.rows(
                    "SELECT extract(epoch FROM windowend), n FROM recent WHERE k = 'a' ORDER BY 1"
                )
                == [(60, 3), (120, 4)]
            )
        )

    def test_a_stream_ends_where_it_did_at_the_start(self) -> None:
        self.dev.create("STREAM", "growing", "n INT", 1)
        self.execute(
            "INSERT INTO growing VALUES (1); BEGIN; DECLARE c CURSOR FOR TABLE growing; INSERT INTO growing VALUES (2)"
        )
        self.assertEqual(self.rows("FETCH ALL c"), [(1,)])
        self.execute("ROLLBACK")
        self.assertIn("nothing was undone", self.notices[-1])

    def test_plain_topics_and_unreadable_records(self) -> None:
        self.dev.command("topic", "create", "page-views", "--partitions", 1)
        self.dev.produce("page-views", ['{"n":1,"s":"a\\u0000","o":{"camelCase":[2,"\\u0000"]}}'])
        self.assertEqual(self.rows('SELECT n FROM "page-views"'), [(1,)])
        self.fails("22000", "zero byte", self.execute, 'SELECT s FROM "page-views"')
        self.dev.produce(
            "page-views",
            ['{"n":1}'] * 1500 + ['{"n":1.5}', "{", "["] + ['{"n":1,"late":true}'] * 1500,
        )
        total = 'SELECT sum(n), count(late) FROM "page-views"'
        self.fails("22000", "offset 1502", self.execute, total)
        self.execute("SET ksql.fail.on.deserialization.error = false")
        self.assertEqual(self.rows(total), [(3002.5, 1500)])
        self.assertRegex(self.notices[-1], "skipped 2 records.*offset 1502")
        self.execute(
            "CREATE STREAM visits (n DOUBLE) WITH (KAFKA_TOPIC='page-views', VALUE_FORMAT='JSON')"
        )
        self.assertEqual(self.rows("SELECT count(*) FROM visits"), [(3002,)])
        self.assertIn("skipped 2 records", self.notices[-1])
        # A pull query reads a view of ksqlDB's dialect.
        self.execute("SET mainstem.sql.dialect = ksql")
        self.execute("CREATE VIEW long_visits AS SELECT `N` FROM visits WHERE n > 1")
        self.execute("SET mainstem.sql.dialect = postgres")
        self.assertEqual(self.rows("SELECT n FROM long_visits"), [(1.5,)])
        self.assertRegex(self.notices[-1], "skipped 2 records.*long_visits")
        prompt = [
            MAINSTEM,
            "sql",
            "--url",
            self.dev.addresses["sql"],
            "-e",
            "SELECT sum(n)::text AS total FROM visits;",
        ]
        done = subprocess.run(prompt, capture_output=True, text=True, check=True)
        self.assertEqual(done.stdout.split(), ["total", "3002.5"])
        self.assertIn("skipped 2 records", done.stderr)
        self.assertIn("infinity", run(*prompt[:-1], "SELECT 'infinity'::timestamp;"))
        as_json = [*prompt[:-2], "-ojson", "-e", "SELECT 'infinity'::timestamp;"]
        self.assertRaisesRegex(AssertionError, "Cast it to text", run, *as_json)
        self.assertEqual(run(*prompt[:-1], "SELECT n FROM visits LIMIT 1").split(), ["n", "1"])
        self.dev.create("TABLE", "damaged", "k INT PRIMARY KEY, n INT")
        self.dev.produce("damaged", ['1|{"n":1}', "2|{"], "-K", "|")
        self.assertEqual(self.rows("TABLE damaged"), [(1, 1)])
        self.assertIn("skipped 1 record", self.notices[-1])

    def test_parameters_of_inserts_stay_what_they_are(self) -> None:
        columns = "k BIGINT PRIMARY KEY, s STRING, f DOUBLE, m DECIMAL(6, 2), y BYTES, d DATE, t TIME, z TIMESTAMP, a ARRAY<INT>"
        self.dev.create("TABLE", "written", columns)
        moment = datetime(1969, 1, 1, 0, 0, 0, 1000, UTC)
        values = (
            "'); -- ${v} $${v} \\",
            -1e-7,
            Decimal("-1.50"),
            b"\0\xff",
            date(1900, 1, 2),
            time(1, 2, 3, 400000),
            moment,
        )
        rows = [(-(2**63), *values, [1, None]), (2, *values, []), (3, *[None] * 7, [None])]

        async def insert() -> None:
            connection = await asyncpg.connect(self.dev.url)
            await connection.execute("DEFINE v = 'changed'")
            await connection.executemany(
                "INSERT INTO written VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)", rows
            )
            await connection.close()

        asyncio.run(insert())
        self.assertEqual(self.rows("TABLE written ORDER BY k"), rows)
        self.assertEqual(
            self.execute(f"INSERT INTO written VALUES ({', '.join(['%s'] * 9)})", rows[0]).rowcount,
            1,
        )
        self.assertEqual(
            self.execute('DELETE FROM public."written" WHERE "k" = %s', [3]).rowcount, 1
        )
        self.assertEqual(self.rows("TABLE written ORDER BY k"), rows[:2])

    def test_a_prepared_statement_notices_a_changed_table(self) -> None:
        self.dev.create("STREAM", "altered", "n INT")
        self.execute("TABLE altered", prepare=True)
        self.dev.query("ALTER STREAM altered ADD COLUMN m INT")
        self.fails("0A000", "cached plan", self.execute, "TABLE altered")

    def test_a_prepared_statement_calls_the_latest_function(self) -> None:
        for factor in [2, 3]:
            self.dev.query(
                f"CREATE OR REPLACE FUNCTION scaled(n INT) RETURNS INT RETURN n * {factor}"
            )
            self.assertEqual(self.execute("SELECT scaled(1)", prepare=True).fetchall(), [(factor,)])

    def test_subscriptions(self) -> None:
        self.dev.create("TABLE", "stock", "k INT PRIMARY KEY, n INT", 1)
        self.execute(
            "DECLARE c CURSOR WITH HOLD FOR SELECT * FROM stock WHERE k < %s EMIT CHANGES", [5]
        )
        self.assertEqual(self.rows("FETCH 9 c WITH (timeout = '50ms')"), [])
        for statement, change in [
            ("INSERT INTO stock VALUES (1, 7)", (1, 7, False)),
            ("DELETE FROM stock WHERE k = 1", (1, None, True)),
        ]:
            self.dev.query(statement)
            self.assertEqual(self.rows("FETCH 9 c"), [change])
        self.execute("CLOSE c")
        self.dev.create("STREAM", "ticks", "n INT", 1)
        with (
            self.assertRaises(psycopg.errors.QueryCanceled),
            self.connection.cursor().copy(
                "COPY (SELECT * FROM ticks EMIT CHANGES) TO STDOUT"
            ) as copy,
        ):
            self.dev.query("INSERT INTO ticks VALUES (1)")
            self.assertEqual(copy.read(), b"1\n")
            self.connection.cancel()
            copy.read()

        async def first_rows() -> list[asyncpg.Record]:
            connection = await asyncpg.connect(
                self.dev.url, server_settings={"auto.offset.reset": "earliest"}
            )
            await connection.transaction().start()
            rows = await (
                await connection.cursor(
                    "SELECT * FROM ticks WHERE n > $1 AND ROWTIME >= $2 EMIT CHANGES", 0, 0
                )
            ).fetch(9)
            connection.terminate()
            return rows

        self.assertEqual(asyncio.run(first_rows()), [(1,)])
        until(lambda: self.dev.metric("mainstem_sql_transient_queries") == 0)

    def test_records_that_are_deleted_before_they_are_read_are_an_error(self) -> None:
        self.dev.create("STREAM", "trimmed", "s STRING", 1)
        self.dev.produce("trimmed", [json.dumps({"s": "x" * 10_000})] * 4000)
        self.execute("SET auto.offset.reset = earliest")
        for name, emit in [("pull", ""), ("push", "EMIT CHANGES")]:
            self.execute(
                f"DECLARE {name} CURSOR WITH HOLD FOR SELECT rowoffset FROM trimmed {emit}; FETCH {name}"
            )
        offsets = folder() / "offsets.json"
        offsets.write_text(
            json.dumps(
                {"version": 1, "partitions": [{"topic": "trimmed", "partition": 0, "offset": 3999}]}
            )
        )
        self.dev.command("kafka-delete-records", "--offset-json-file", offsets)
        for name in ["pull", "push"]:
            self.fails("58000", "trimmed", self.execute, f"FETCH ALL {name} WITH (timeout = '60s')")

    def test_a_query_ends_with_a_cancel_request_or_with_its_client(self) -> None:
        started = self.dev.metric("mainstem_sql_adhoc_queries_total")
        with ThreadPoolExecutor() as threads:
            leaving, result = self.dev.connect(), threads.submit(self.execute, ENDLESS)
            leaving.pgconn.send_query(ENDLESS.encode())
            until(lambda: self.dev.metric("mainstem_sql_adhoc_queries_total") == started + 2)
            self.connection.cancel()
            self.fails("57014", "user request", result.result)
        leaving.close()
        until(lambda: self.dev.metric("mainstem_sql_postgres_connections") == 1)
        self.assertEqual(self.rows("SELECT 1"), [(1,)])

    def test_other_work_goes_on_beside_endless_queries_until_an_operator_ends_them(self) -> None:
        self.dev.create("STREAM", "pulses", "k INT KEY, n INT", 1)
        self.execute(
            "CREATE TABLE pulse_counts AS SELECT k, COUNT(*) n FROM pulses GROUP BY k EMIT CHANGES"
        )
        clients = [self.enterContext(self.dev.connect(application_name="heavy")) for _ in range(8)]
        active = f"FROM pg_stat_activity WHERE state = 'active' AND query LIKE '{ENDLESS}%'"
        with ThreadPoolExecutor(9) as threads, ExitStack() as cleanup:
            prompt = threads.submit(
                run, MAINSTEM, "sql", "--url", self.dev.addresses["sql"], "-e", ENDLESS + ";"
            )
            cleanup.callback(self.dev.query, f"SELECT pg_cancel_backend(pid) {active}")
            results = [threads.submit(client.execute, ENDLESS) for client in clients]
            until(lambda: self.rows(f"SELECT count(*) {active}") == [(9,)])
            self.execute("INSERT INTO pulses VALUES (1, 1)")
            until(lambda: self.rows("SELECT n FROM pulse_counts WHERE k = 1") == [(1,)])
            until(self.dev.is_healthy)
            self.assertEqual(
                self.rows(
                    f"SELECT pg_cancel_backend(pid) {active} AND pid <> {clients[0].info.backend_pid}"
                ),
                [(True,)] * 8,
            )
            self.assertRaisesRegex(AssertionError, "user request", prompt.result)
            for result in results[1:]:
                self.fails("57014", "user request", result.result)
            self.execute(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'heavy'"
            )
            self.assertRaisesRegex(
                psycopg.OperationalError, "administrator command", results[0].result
            )
        until(
            lambda: not self.rows("SELECT 1 FROM pg_stat_activity WHERE application_name = 'heavy'")
        )
        self.assertEqual(self.rows("SELECT pg_cancel_backend(-1)"), [(False,)])

    def test_only_now_stands_still_in_a_transaction(self) -> None:
        with self.connection.transaction():
            until(
                lambda: (
                    self.rows(
                        "SELECT now() < statement_timestamp(), statement_timestamp() < clock_timestamp() FROM pg_sleep(0.01)"
                    )
                    == [(True, True)]
                )
            )

    def test_a_lookup_is_stale_only_if_that_is_allowed(self) -> None:
        self.dev.create("TABLE", "prices", "k INT PRIMARY KEY, n INT", 1)
        for staleness, written, read in [(0, 1, 1), (60_000, 2, 1), (0, 3, 3), (1, 4, 4)]:
            self.execute(
                f"SET mainstem.sql.pull.max.staleness.ms = {staleness}; INSERT INTO prices VALUES (1, {written}); SELECT pg_sleep(0.002)"
            )
            self.assertEqual(self.rows("SELECT n FROM prices WHERE k = 1"), [(read,)])

    def test_limits_name_their_settings(self) -> None:
        small = Dev(
            "mainstem.sql.adhoc.memory.bytes=2000000",
            "mainstem.sql.adhoc.max.read.bytes=1000",
            "mainstem.sql.adhoc.spill.max.bytes=0",
        )
        small.produce("wide", ['{"n":1}'] * 200)
        connection = self.enterContext(small.connect())
        self.fails(
            "53200",
            "adhoc.memory.bytes",
            connection.execute,
            "SELECT repeat(n::text, 9999) FROM generate_series(1, 999) n ORDER BY 1",
        )
        self.fails("53400", "adhoc.max.read.bytes", connection.execute, "SELECT count(*) FROM wide")
        connection.execute(
            "CREATE STREAM ones (n INT) WITH (KAFKA_TOPIC='wide', VALUE_FORMAT='JSON')"
        )
        connection.execute("CREATE VIEW twos AS SELECT n FROM ones WHERE n = 2")
        self.fails("53400", "adhoc.max.read.bytes", connection.execute, "SELECT count(*) FROM twos")

    def test_limits_of_time_and_connections_name_their_settings(self) -> None:
        small = Dev("mainstem.postgres.max.connections=2", "mainstem.sql.adhoc.timeout.ms=2000")
        connection = small.connect()
        connection.execute("SHOW STREAMS")
        with small.connect() as idle:
            idle.execute("DECLARE c CURSOR WITH HOLD FOR VALUES (1)")
            for _ in range(2):
                self.fails("57014", "adhoc.timeout.ms", connection.execute, "SELECT pg_sleep(100)")
            self.fails("57014", "was idle", idle.execute, "FETCH c")
            self.assertRaisesRegex(
                psycopg.OperationalError, "postgres.max.connections", small.connect
            )
        stop(small.process)
        self.assertRaisesRegex(
            psycopg.OperationalError, "the server is stopping", connection.execute, "SELECT 1"
        )

    def test_deep_and_long_statements_under_a_cap_on_memory(self) -> None:
        capped = Dev()
        resource.prlimit(capped.process.pid, resource.RLIMIT_DATA, (2 << 30, 2 << 30))
        with capped.connect() as connection:
            self.assertEqual(
                connection.execute("SELECT " + "false OR " * 100_000 + "true").fetchall(), [(True,)]
            )
            for text in [
                "(" * 100_000 + "1",
                "1+" * 100_000 + "1",
                "(SELECT " * 50_000 + "1",
                "1," * 100_000 + "1",
                "repeat('ab', 1000000000)",
            ]:
                with self.assertRaises(psycopg.Error) as caught:
                    connection.execute(f"SELECT {text}")
                self.assertIn(caught.exception.sqlstate, ["53200", "54000", "54001", "54011"])
