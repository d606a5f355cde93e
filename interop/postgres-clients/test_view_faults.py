"""Materialized views stay equal to PostgreSQL while their servers fail."""

import os
import random
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import tpch
from servers import Case
from view_fixtures import (
    MirroredTable,
    accounts,
    command,
    compacted,
    difference,
    kafka,
    postgres,
    produce,
    statuses,
)

from suitekit import waiting
from suitekit.processes import kill, stop
from suitekit.seeds import SEED
from suitekit.servers import Dev, SqlServer, start_postgres, until
from suitekit.web import fetch

NUMBERS = [int(it) for it in os.environ.get("TPCH_QUERIES", "").split(",") if it] or range(1, 23)
SCALE = float(os.environ.get("TPCH_SCALE", "0.002"))


class Tpch(Case):
    def test_views_equal_their_queries_through_kills_a_lost_folder_and_a_swap(self) -> None:
        first, second = (SqlServer(kafka(), service="tpch") for _ in range(2))
        rng = random.Random(SEED)
        tables = tpch.generate(SCALE, MirroredTable)
        for table, rows in tables.items():
            table.declare(first)
            table.write(rows)
        postgres().query("CREATE INDEX ON lineitem (l_partkey); ANALYZE")

        queries = {}
        for number in NUMBERS:
            *preparations, query = tpch.statements(number)
            for statement in preparations:
                first.query(statement)
                postgres().query(statement)
            first.query(f"CREATE MATERIALIZED VIEW q{number} WITH (partitions = 2) AS {query}")
            queries[f"q{number}"] = query

        def compare(server: SqlServer, moment: str) -> None:
            found = [difference(server, view, query) for view, query in queries.items()]
            self.assertEqual([it for it in found if it], [], moment)

            # At a small scale, a few results are empty.
            filled = sum(bool(server.query(f"TABLE {view} LIMIT 1")) for view in queries)
            self.assertGreater(filled, len(queries) * 2 / 3, moment)
            print(f"{len(found)} views are equal {moment}; {filled} have rows", flush=True)

        compare(second, "after the backfill")
        tpch.change(tables, 0.1, rng)
        kill(first.process)
        tpch.change(tables, 0.05, rng)
        compare(second, "after a kill")

        shutil.rmtree(first.home / "state")
        first.start()
        tpch.change(tables, 0.05, rng)
        kill(second.process)
        compare(first, "after a lost state folder")

        second.start()
        with ThreadPoolExecutor() as pool:
            changes = pool.submit(lambda: [tpch.change(tables, 0.02, rng) for _ in range(3)])
            for view, query in queries.items():
                second.query(
                    f"CREATE OR REPLACE MATERIALIZED VIEW {view} WITH (partitions = 3) AS {query}"
                )
            changes.result()
        tpch.change(tables, 0.02, rng)
        compare(first, "after a swap")

        for view, query in queries.items():
            self.assertEqual(len(compacted(view)), len(postgres().query(query)), view)


class Faults(Case):
    def start(self, service: str) -> SqlServer:
        server = SqlServer(kafka(), service=service)
        self.addCleanup(lambda: kill(server.process))
        return server

    def test_each_scan_sees_one_epoch_while_the_other_server_freezes(self) -> None:
        first, second = self.start("scans"), self.start("scans")
        table, rng = accounts(first, "members", 3000), random.Random(SEED)
        query = "SELECT n, count(*) AS size FROM members GROUP BY n"
        first.query(f"CREATE MATERIALIZED VIEW sizes WITH (partitions = 4) AS {query}")
        first.query("CREATE MATERIALIZED VIEW everybody AS SELECT sum(size) AS size FROM sizes")

        def move_members() -> None:
            for sent in [signal.SIGSTOP, signal.SIGCONT, signal.SIGKILL]:
                # That is longer than the session timeout.
                for _ in waiting.attempts(13):
                    table.write(
                        [
                            {"id": n, "n": rng.randrange(2000)}
                            for n in rng.sample(range(1, 3001), 300)
                        ]
                    )
                second.process.send_signal(sent)

        with ThreadPoolExecutor() as pool:
            moves = pool.submit(move_members)
            while not moves.done():
                for view in ["sizes", "everybody"]:
                    self.assertEqual(first.query(f"SELECT sum(size) FROM {view}"), [(3000,)])
                time.sleep(0.05)
            moves.result()
        table.write([{"id": n, "n": 0} for n in range(1, 100)])
        self.assertEqual(difference(first, "sizes", query), "")

    def test_a_swap_is_finished_after_all_servers_were_killed(self) -> None:
        server = self.start("swaps")
        accounts(server, "many", 30_000)
        server.query("CREATE MATERIALIZED VIEW part_of AS SELECT id, n FROM many WHERE id % 2 = 0")
        query = "SELECT id, n FROM many WHERE id % 3 = 0"
        with ThreadPoolExecutor() as pool:
            group = statuses(server)["part_of"]["group"]
            pool.submit(server.query, f"CREATE OR REPLACE MATERIALIZED VIEW part_of AS {query}")
            until(lambda: statuses(server)["part_of"]["group"] != group)
            kill(server.process)

        server.start()
        waiting.until_clear(lambda: difference(server, "part_of", query))
        self.assertCountEqual([it["id"] for it in compacted("part_of")], range(3, 30_001, 3))

    def test_a_source_can_get_more_partitions(self) -> None:
        server = self.start("growth")
        table = accounts(server, "growing")
        query = "SELECT count(*), sum(n) FROM growing"
        server.query(f"CREATE MATERIALIZED VIEW grown WITH (partitions = 2) AS {query}")
        command("topic", "alter", "growing", "--partitions", "7")
        table.write([{"id": n, "n": 1} for n in range(10, 40)], [{"id": n} for n in range(5)])
        self.assertEqual(difference(server, "grown", query), "")

    def test_a_view_stops_if_it_cannot_be_right(self) -> None:
        server = self.start("losses")
        reasons = {
            "source": "was deleted",
            "topic": "was deleted",
            "offsets": "offsets",
            "changelog": "offsets",
            "tombstones": "delete.retention.ms",
        }
        for name in reasons:
            accounts(server, f"{name}_rows")
            server.query(f"CREATE MATERIALIZED VIEW no_{name} AS SELECT count(*) FROM {name}_rows")
        views = statuses(server)
        stop(server.process)

        command(
            "topic",
            "delete",
            "source_rows",
            "no_topic",
            views["no_changelog"]["group"] + "-state-changelog",
        )
        command("topic", "create", "source_rows", "--partitions", "3")
        command("group", "delete", views["no_offsets"]["group"])
        command(
            "topic",
            "alter",
            "tombstones_rows",
            "--config",
            "cleanup.policy=compact",
            "--config",
            "delete.retention.ms=1",
        )
        produce("tombstones_rows", [f"{n}|" for n in range(10)])
        server.start()

        for name, reason in reasons.items():
            with self.subTest(name):
                self.assertIn(
                    reason, until(lambda name=name: statuses(server)[f"no_{name}"]["error"])
                )
                query = f"SELECT count(*) FROM {name}_rows"
                server.query(
                    f"CREATE OR REPLACE MATERIALIZED VIEW no_{name} WITH (history = 'discard') AS {query}"
                )
                self.assertEqual(
                    [(it["count"],) for it in compacted(f"no_{name}")], server.query(query)
                )

    def test_state_over_its_limit_stops_a_view(self) -> None:
        server = self.start("limits")
        table = accounts(server, "swelling")
        server.query(
            "CREATE MATERIALIZED VIEW bounded WITH (max_state_bytes = 5000) AS SELECT sum(n) FROM swelling"
        )
        server.query("CREATE MATERIALIZED VIEW above AS SELECT * FROM bounded")
        table.write([{"id": n, "n": n} for n in range(1000)])
        self.assertIn("max_state_bytes", until(lambda: statuses(server)["bounded"]["error"]))
        self.assertEqual(statuses(server)["above"]["state"], "WAITING")

        group = statuses(server)["bounded"]["group"]
        server.query("CREATE OR REPLACE MATERIALIZED VIEW bounded AS SELECT sum(n) FROM swelling")
        self.assertEqual(difference(server, "above", "SELECT sum(n) FROM swelling"), "")
        self.assertEqual(statuses(server)["bounded"]["group"], group)


class Pipeline(Case):
    QUERY = """SELECT c.country, count(*) AS orders, sum(o.amount)::numeric(14, 2) AS revenue
        FROM purchases o JOIN customers c ON c.id = o.customer GROUP BY c.country"""

    def test_the_copy_of_a_view_of_captured_tables_equals_the_query_at_the_source(self) -> None:
        dev, shop = Dev(), start_postgres("--wal_level=logical")
        shop.query("""
            CREATE TABLE customers (id int PRIMARY KEY, country text NOT NULL);
            CREATE TABLE purchases (id int PRIMARY KEY, customer int, amount numeric(10, 2));
            INSERT INTO customers SELECT n, 'country ' || n % 7 FROM generate_series(1, 50) n;
            INSERT INTO purchases SELECT n, n % 60, n / 7.0 FROM generate_series(1, 1000) n""")
        for name, columns in [
            ("customers", "country STRING"),
            ("purchases", "customer INT, amount DECIMAL(10, 2)"),
        ]:
            dev.query(f"""CREATE TABLE {name} (id INT PRIMARY KEY, {columns})
                WITH (KAFKA_TOPIC='shop.public.{name}', PARTITIONS=2, FORMAT='JSON', ENVELOPE='DEBEZIUM')""")
        dev.query(f"CREATE MATERIALIZED VIEW revenues WITH (format = 'avro') AS {self.QUERY}")

        source = {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": "127.0.0.1",
            "database.port": str(shop.port),
            "database.dbname": "postgres",
            "database.user": "ada",
            "topic.prefix": "shop",
            "table.include.list": "public.customers,public.purchases",
        }
        sink = {
            "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
            "connection.url": f"jdbc:postgresql://127.0.0.1:{shop.port}/postgres",
            "connection.user": "ada",
            "topics": "revenues",
            "auto.create": "true",
            "insert.mode": "upsert",
            "pk.mode": "record_key",
            "delete.enabled": "true",
            "consumer.override.isolation.level": "read_committed",
        }
        for side in ["key", "value"]:
            source[f"{side}.converter"] = "org.apache.kafka.connect.json.JsonConverter"
            source[f"{side}.converter.schemas.enable"] = "true"
            sink[f"{side}.converter"] = "io.confluent.connect.avro.AvroConverter"
            sink[f"{side}.converter.schema.registry.url"] = dev.addresses["registry"]
        for name, config in [("shop", source), ("copy", sink)]:
            fetch(dev.addresses["connect"] + "/connectors", {"name": name, "config": config})

        def is_equal() -> bool:
            copy = shop.query("SELECT country, orders, revenue FROM revenues ORDER BY 1")
            return copy == shop.query(f"{self.QUERY} ORDER BY 1")

        for change in [
            "SELECT",
            "UPDATE purchases SET amount = amount * 2, customer = customer + 1 WHERE id % 3 = 0",
            "UPDATE customers SET country = 'merged' WHERE id % 7 < 3",
            "DELETE FROM customers WHERE id % 7 = 4; UPDATE customers SET id = 55 WHERE id = 5",
        ]:
            shop.query(change)
            waiting.until(change, is_equal, ignoring=(psycopg.errors.UndefinedTable,))
