"""How materialized views run: their sources, their topics, swaps, errors and losses."""

import json
import time
from functools import cache

from servers import Case
from view_fixtures import (
    accounts,
    command,
    compacted,
    difference,
    kafka,
    postgres,
    produce,
    records,
    statuses,
)

from suitekit.processes import stop
from suitekit.servers import SqlServer, metric, until


@cache
def server() -> SqlServer:
    return SqlServer(kafka(), service="materialized")


def sql(text: str) -> list[tuple[object, ...]]:
    return server().query(text)


def flushed(view: str) -> list[tuple[object, ...]]:
    sql(f"FLUSH {view}")
    return sql(f"SELECT * FROM {view} ORDER BY 1")


def stream(name: str) -> None:
    sql(
        f"CREATE STREAM {name} (n INT) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON', PARTITIONS=2)"
    )
    sql(f"INSERT INTO {name} VALUES (1), (2), (2)")


class Materialized(Case):
    def equals(self, view: str, query: str) -> None:
        self.assertEqual(difference(server(), view, query), "")

    def test_rows_that_a_filter_drops_leave_no_values_in_later_rows(self) -> None:
        columns = "n INT, price DECIMAL(9, 2), word VARCHAR"
        rows: list[dict[str, object]] = [{"n": n} for n in range(3000)]
        for n, row in enumerate(rows):
            if n % 3:
                row["price"] = n % 100 / 4
            if n % 7:
                row["word"] = "é" * (n % 40)

        sql(
            f"CREATE STREAM sparse ({columns}) WITH (KAFKA_TOPIC='sparse', VALUE_FORMAT='JSON', PARTITIONS=1)"
        )
        produce("sparse", (f"|{json.dumps(row)}" for row in rows))
        postgres().query(f"CREATE TABLE sparse ({columns})")
        postgres().query(
            "INSERT INTO sparse SELECT * FROM json_populate_recordset(NULL::sparse, %s)",
            [json.dumps(rows)],
        )

        for number, condition in enumerate(["n % 5 = 0", "price > 20 OR word IS NULL"]):
            query = f"SELECT n, price, word FROM sparse WHERE {condition}"
            sql(f"CREATE MATERIALIZED VIEW sparse_{number} AS {query}")
            self.equals(f"sparse_{number}", query)

    def test_a_join_on_several_workers_goes_on_after_a_restart(self) -> None:
        table = accounts(server(), "pairs")
        query = "SELECT a.team, sum(b.n) AS total FROM pairs a LEFT JOIN pairs b ON a.n = b.id GROUP BY 1"
        sql(f"CREATE MATERIALIZED VIEW paired WITH (partitions = 2) AS {query}")
        sql("CREATE MATERIALIZED VIEW largest AS SELECT max(total) FROM paired")
        self.equals("paired", query)

        stop(server().process)
        table.write([{"id": 1, "team": "d", "n": 7}], [{"id": n} for n in range(2, 21, 4)])
        server().start()
        self.equals("largest", f"SELECT max(total) FROM ({query}) q")
        self.equals("paired", query)
        self.assertCountEqual(
            [(it["team"], it["total"]) for it in compacted("paired")], flushed("paired")
        )
        self.assertEqual(sql("SELECT total FROM paired WHERE team IN ('b', 'd')"), [(7,)])

    def test_only_internal_topics_are_compressed(self) -> None:
        table = accounts(server(), "wordy")
        table.write([{"id": n, "team": "x" * 1000} for n in range(1000)])
        sql("CREATE MATERIALIZED VIEW packed WITH (partitions = 2) AS SELECT id, team FROM wordy")

        prefix = statuses(server())["packed"]["group"].rpartition(".")[0]
        topics = json.loads(command("topic", "list", "--internal", "-o", "json"))
        sizes = {it["name"]: it["size_bytes"] for it in topics}
        internal = [size for name, size in sizes.items() if name.startswith(prefix)]
        self.assertGreater(sizes["packed"], 1_000_000)
        self.assertEqual([size < 300_000 for size in internal], [True] * 3, internal)

    def test_a_swap_writes_only_the_difference(self) -> None:
        accounts(server(), "swapped")
        sql("CREATE MATERIALIZED VIEW few AS SELECT id, n FROM swapped WHERE id <= 3")
        sql("CREATE MATERIALIZED VIEW few_sum AS SELECT sum(n) FROM few")
        sql(
            "CREATE OR REPLACE MATERIALIZED VIEW few AS SELECT id, n FROM swapped WHERE id IN (2, 3, 4)"
        )
        self.assertEqual(records("few")[3:], [('{"id":1}', None), ('{"id":4}', {"n": 4})])
        self.assertEqual(flushed("few_sum"), [(9,)])

        sql("DROP MATERIALIZED VIEW few CASCADE")
        sql("CREATE MATERIALIZED VIEW few AS SELECT DISTINCT team FROM swapped WHERE id = 1")
        self.assertEqual(compacted("few"), [{"team": "a", "row_exists": True}])
        sql("CREATE MATERIALIZED VIEW few_sum AS SELECT max(team) FROM few")
        self.assertEqual(flushed("few_sum"), [("a",)])

    def test_a_dropped_view_resumes_with_history_that_its_source_has_lost(self) -> None:
        stream("clicks")
        create = "CREATE MATERIALIZED VIEW clicked AS SELECT count(*) FROM clicks"
        sql(create)
        command("topic", "empty", "clicks")
        sql("DROP MATERIALIZED VIEW clicked")
        sql("INSERT INTO clicks VALUES (5)")
        sql(create)
        self.assertEqual(flushed("clicked"), [(4,)])

        replace = "CREATE OR REPLACE MATERIALIZED VIEW clicked {} AS SELECT count(n) FROM clicks"
        self.fails("55000", "history = 'discard'", sql, replace.format(""))
        sql(replace.format("WITH (history = 'discard')"))
        self.assertEqual(flushed("clicked"), [(1,)])

    def test_a_tool_that_repeats_its_statements_never_discards_a_history(self) -> None:
        def deploy(staging: str, model: str = "sum(n)", settings: str = "") -> None:
            sql("DROP VIEW IF EXISTS public.staged CASCADE")
            sql(f"CREATE VIEW public.staged AS SELECT *, rowoffset AS place FROM fees {staging}")
            query = f"SELECT {model} FROM staged WHERE place >= 0"
            sql(f"{settings} CREATE MATERIALIZED VIEW earned AS {query}")

        stream("fees")
        deploy("")
        command("topic", "empty", "fees")
        sql("ALTER STREAM fees ADD COLUMN note VARCHAR")
        sql("INSERT INTO fees VALUES (10, 'new')")
        deploy("")
        self.assertEqual(flushed("earned"), [(15,)])

        self.fails("55000", "cannot resume", deploy, "WHERE n > 0")
        self.fails("55000", "cannot resume", deploy, "", "max(n)")
        deploy("")
        self.assertEqual(flushed("earned"), [(15,)])

        deploy("WHERE n > 0", settings="SET mainstem.sql.views.history = discard;")
        self.assertEqual(flushed("earned"), [(10,)])

    def test_a_view_of_a_topic_resumes_although_new_records_have_further_fields(self) -> None:
        command("topic", "create", "tips")
        produce("tips", ['a|{"n": 1}'])
        create = "CREATE MATERIALIZED VIEW tipped AS SELECT sum(n) FROM topics.tips"
        sql(create)
        command("topic", "empty", "tips")
        produce("tips", ['a|{"giver": "Ada", "n": 2}'])
        self.assertEqual(sql("SELECT giver FROM topics.tips"), [("Ada",)])

        sql("DROP MATERIALIZED VIEW tipped")
        sql(create)
        self.assertEqual(flushed("tipped"), [(3,)])

    def test_a_loss_stops_a_view_until_it_is_accepted(self) -> None:
        stream("lossy")
        sql("CREATE MATERIALIZED VIEW lost AS SELECT count(*) FROM lossy")
        stop(server().process)
        produce("lossy", ['a|{"n": 1}'])
        command("topic", "empty", "lossy")
        server().start()

        self.fails("55000", "deleted before", sql, "FLUSH lost")
        self.assertEqual(statuses(server())["lost"]["state"], "ERROR")
        self.assertEqual(
            metric(server().http, 'mainstem_sql_materialized_view_up{view="public.lost"'), 0
        )
        sql(
            "CREATE OR REPLACE MATERIALIZED VIEW lost WITH (history = 'discard') AS SELECT count(*) FROM lossy"
        )
        self.assertEqual(flushed("lost"), [(0,)])
        self.assertEqual(
            metric(server().http, 'mainstem_sql_materialized_view_up{view="public.lost"'), 1
        )

    def test_an_error_reaches_all_readers_until_its_row_is_corrected(self) -> None:
        table = accounts(server(), "divisors", 2)
        sql("CREATE MATERIALIZED VIEW shares AS SELECT id, 6 / n AS share FROM divisors")
        sql("CREATE MATERIALIZED VIEW strict_sum AS SELECT sum(share) FROM shares")
        sql(
            "CREATE MATERIALIZED VIEW lax_sum WITH (on_error = 'skip') AS SELECT sum(share) FROM shares"
        )

        table.write([{"id": 2, "n": 0}])
        self.fails("22012", "division by zero", flushed, "strict_sum")
        self.assertEqual(flushed("lax_sum"), [(6,)])
        self.assertEqual(statuses(server())["shares"]["failingRows"], 1)

        table.write([{"id": 2, "n": 3}])
        self.assertEqual(flushed("strict_sum"), [(8,)])
        self.assertEqual(statuses(server())["shares"]["failingRows"], 0)

    def test_records_mean_what_they_mean_for_a_query(self) -> None:
        accounts(server(), "moving", 3)
        command("topic", "create", "plain")
        produce("plain", ['a|{"n": 1, "more": {"Deep": [1]}}', 'b|{"n": 2, "more": {}}'])
        query = """SELECT 'table' AS source, sum(n)::text AS found FROM moving
            UNION ALL SELECT 'records', count(*) FILTER (WHERE rowdeleted)::text FROM topics.moving
            UNION ALL SELECT 'topic', more::text FROM plain WHERE n = 1"""
        sql(f"CREATE MATERIALIZED VIEW mixed WITH (partitions = 2) AS {query}")

        # Key 1 goes through all partitions.
        for partition in range(3):
            produce("moving", [f"1|{json.dumps({'n': 100 + partition})}"], "-p", str(partition))
        produce("moving", ["2|", "3|no JSON"])
        self.assertEqual(flushed("mixed"), sql(f"{query} ORDER BY 1"))
        self.assertIn(("table", "105"), flushed("mixed"))
        self.assertEqual(statuses(server())["mixed"]["skippedRecords"], 1)

    def test_a_flush_waits_for_a_persistent_query_and_a_table_stays_as_it_was(self) -> None:
        stream("votes")
        sql(
            "CREATE TABLE tallies AS SELECT n, COUNT(*) AS cast_votes FROM votes GROUP BY n EMIT CHANGES"
        )
        sql("CREATE MATERIALIZED VIEW turnout AS SELECT sum(cast_votes) FROM tallies")
        sql("CREATE TABLE public.early AS SELECT * FROM turnout")
        sql("INSERT INTO votes VALUES (3)")
        self.assertEqual((flushed("turnout"), flushed("early")), ([(4,)], [(3,)]))

    def test_rows_expire_without_a_record(self) -> None:
        stream("beats")
        sql(
            "CREATE MATERIALIZED VIEW alive AS SELECT n FROM beats WHERE rowtime > now() - interval '1 hour'"
        )
        # On a slow machine, the row can expire before the view has seen it.
        for seconds in [2, 8, 32]:
            almost_expired = int(time.time() - 3600 + seconds) * 1000
            sql(f"INSERT INTO beats (ROWTIME, n) VALUES ({almost_expired}, 9)")
            if (9,) in flushed("alive"):
                break
        else:
            self.fail("the row has never been in the view")
        until(lambda: sql("TABLE alive ORDER BY 1") == [(1,), (2,), (2,)])

    def test_a_view_follows_the_functions_of_users(self) -> None:
        stream("sides")
        factor = "CREATE OR REPLACE FUNCTION factor() RETURNS BIGINT RETURN {}".format
        view = "CREATE OR REPLACE MATERIALIZED VIEW scaled AS SELECT max(scale_up(n)) FROM sides"
        sql(factor(10))
        sql("CREATE FUNCTION scale_up(n INT) RETURNS BIGINT RETURN n * factor()")
        sql(view)

        sql("INSERT INTO sides VALUES (3)")
        self.assertEqual(flushed("scaled"), [(30,)])
        sql(factor(100))
        self.assertEqual(flushed("scaled"), [(300,)])

        self.fails("2BP01", "public.scaled", sql, "DROP FUNCTION scale_up")
        unstable = factor("CAST(UNIX_DATE() AS BIGINT)")
        self.fails("0A000", "changes from call to call", sql, unstable)
        self.assertEqual(sql("SELECT factor()"), [(100,)])

    def test_wrong_options_and_foreign_topics_are_refused(self) -> None:
        command("topic", "create", "taken")
        produce("taken", ["a|b"])
        create = "CREATE MATERIALIZED VIEW refused WITH ({}) AS SELECT 1 AS n".format
        self.fails("22023", "from 1 to 64", sql, create("partitions = 0"))
        self.fails("22023", "kafka_topic", sql, create("fillfactor = 10"))
        self.fails("22023", "avro", sql, create("format = 'delimited'"))
        self.fails("55000", "has records", sql, create("kafka_topic = 'taken'"))
