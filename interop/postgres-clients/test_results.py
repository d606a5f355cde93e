"""Each entrance says what a result leaves out and has one dialect, and topics are tables."""

import base64
import json
import re
import struct
import subprocess
import urllib.error
import urllib.request
from decimal import Decimal
from functools import cache
from typing import Any

from servers import TIMEOUT, Case

from suitekit.servers import MAINSTEM, Dev, until

dev = cache(Dev)
Result = tuple[list[tuple[Any, ...]], str]


def topic(name: str, values: list[object], columns: str = "", more: str = "") -> None:
    if columns:
        dev().create("STREAM", name, columns, 1, more)
    dev().produce(name, (it if isinstance(it, str) else json.dumps(it) for it in values))


def port(*statements: str) -> Result:
    notices = []
    with dev().connect() as connection:
        connection.add_notice_handler(lambda notice: notices.append(notice.message_primary))
        cursors = [connection.execute(statement) for statement in statements]
        return cursors[-1].fetchall(), "\n".join(notices)


def prompt(statement: str, *options: str) -> Result:
    words = [MAINSTEM, "sql", "--url", dev().addresses["sql"], "-ojson", "-e", statement, *options]
    done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    return [tuple(json.loads(line)) for line in done.stdout.splitlines()[1:]], done.stderr


def post(server: str, path: str, body: object) -> Any:
    request = urllib.request.Request(
        dev().addresses[server] + path,
        json.dumps(body).encode(),
        {"Content-Type": "application/json"},
    )
    return urllib.request.urlopen(request, timeout=TIMEOUT)


def with_schema(name: str, kind: str, schema: str, payload: bytes) -> None:
    with post(
        "registry", f"/subjects/{name}-value/versions", {"schemaType": kind, "schema": schema}
    ) as response:
        value = json.load(response)["id"].to_bytes(5) + payload
    dev().produce(name, [json.dumps({"value_base64": base64.b64encode(value).decode()})], "--json")


class Results(Case):
    def check(self, result: Result, rows: list[tuple[Any, ...]], remark: str = "^$") -> None:
        self.assertCountEqual(result[0], rows, result[1])
        self.assertRegex(result[1], remark)

    def test_every_entrance_warns(self) -> None:
        topic("lossy", [{"n": 1}, "oops", {"n": 4.99}], "n BIGINT")
        query = "SELECT max(n) FROM lossy;"
        for warning in [
            "skipped 1 record that cannot be read",
            "cut off a fraction in 1 record.*4.99",
        ]:
            for result in [port(query), prompt(query), prompt(query, "--dialect=ksql")]:
                self.check(result, [(4,)], warning)
            for path in ["/query", "/query?warnings=true", "/query-stream?warnings=true"]:
                with post("sql", path, {"ksql": query}) as response:
                    self.assertRegex(response.read().decode(), warning)

        with post("sql", "/query-stream", {"sql": query}) as response:
            self.assertEqual(response.readlines()[1:], [b"[4]\n"])
        push = {
            "sql": "SELECT n FROM lossy EMIT CHANGES;",
            "properties": {"auto.offset.reset": "earliest"},
        }
        with post("sql", "/query-stream?warnings=true", push) as response:
            self.assertTrue(any(b"skipped 1 record" in line for line in response))

    def test_a_table_warns_of_records_without_a_key(self) -> None:
        # A topic that the table creates would be compacted, and refuse such records.
        dev().produce("keyless", ['"a"|{"n": 1}'], "-K|")
        dev().create("TABLE", "keyless", "id STRING PRIMARY KEY, n INT", 1, "")
        query = "SELECT n FROM keyless;"
        self.check(port(query), [(1,)])

        topic("keyless", [{"id": "b", "n": 2}])
        for result in [port(query), prompt(query), prompt(query, "--dialect=ksql")]:
            self.check(result, [(1,)], "KEYLESS leaves out 1 record without a key")

        dev().query("CREATE MATERIALIZED VIEW keyed AS SELECT id, n FROM keyless")
        self.check(port("SELECT n FROM keyed"), [(1,)], "last at offset 1 of keyless-0")

    def test_a_value_that_jsonb_cannot_hold_warns(self) -> None:
        topic("odd_text", [{"n": 1, "text": text} for text in ["a", "\0", "\ud800"]])
        self.check(
            port("SELECT rowvalue ->> 'n' FROM topics.odd_text"),
            [("1",), (None,), (None,)],
            "in 2 of the records, jsonb cannot hold the value",
        )

    def test_the_prompt_says_where_explain_analyze_runs(self) -> None:
        statement = "EXPLAIN ANALYZE SELECT 1;"
        self.check(prompt(statement), [], "runs on the PostgreSQL port")
        self.assertIn("Execution Time", str(port(statement)[0]))

    def test_a_finite_query_has_no_late_rows(self) -> None:
        rows = [
            {"r": r, "t": 1_700_000_000_000 + week * 604_800_000}
            for r in ["a", None]
            for week in range(3)
        ]
        topic("weeks", rows, "r STRING, t BIGINT", ", TIMESTAMP='t'")
        for window in ["TUMBLING (SIZE 1 DAY)", "SESSION (1 HOUR)"]:
            self.check(
                prompt(
                    f"SELECT coalesce(r, ''), count(*) FROM weeks WINDOW {window} GROUP BY coalesce(r, '')",
                    "--dialect=ksql",
                ),
                [("a", 1), ("", 1)] * 3,
            )

    def test_an_entrance_has_one_dialect(self) -> None:
        topic("paid", [{"c": 1, "n": 100}, {"n": 100}], "k INT KEY, c INT, n INT")
        groups = "SELECT c, count(*) FROM paid GROUP BY c"
        query = "SELECT floor(log(n)) FROM paid LIMIT 1"
        for ask in [port, prompt]:
            self.check(ask(groups), [(1, 1), (None, 1)])
            self.check(ask("SELECT n FROM paid WHERE NOT (c = 1)"), [])
            self.check(ask(query), [(2,)])
            self.check(ask(query + " OFFSET 0"), [(2,)])

        self.check(prompt(groups, "--dialect=ksql"), [(1, 1)], "GROUP BY expression is NULL")
        self.check(prompt(query, "--dialect=ksql"), [(4,)])
        self.check(prompt(query + " OFFSET 0", "--dialect=ksql"), [], "OFFSET")
        self.check(port("SET mainstem.sql.dialect = ksql", query), [(4,)])
        self.check(prompt("SELECT `N` FROM paid"), [], "'mainstem.sql.dialect'='ksql'")
        self.check(prompt("SET 'mainstem.sql.dialect'='auto'"), [], "expected postgres or ksql")

    def test_a_stored_table_has_the_names_and_types_of_its_dialect(self) -> None:
        port("CREATE TABLE rain (mm numeric(4, 1), place text)", "TABLE rain")
        for path, name in [("/ksql", "RAIN"), ("/ksql?adhoc=true", "rain")]:
            with post("sql", path, {"ksql": "SHOW TABLES;"}) as response:
                self.assertIn(name, [it["name"] for it in json.load(response)[0]["tables"]])

        query = {"sql": "SELECT * FROM rain;"}
        with self.assertRaises(urllib.error.HTTPError) as refused:
            post("sql", "/query-stream", query)
        with refused.exception as response:
            self.assertIn(b"mainstem.sql.dialect", response.read())

        chosen = {**query, "properties": {"mainstem.sql.dialect": "postgres"}}
        for flags, types in [("", None), ("?adhoc=true", ["numeric(4,1)", "text"])]:
            with post("sql", f"/query-stream{flags}", chosen) as response:
                self.assertEqual(json.loads(response.readline()).get("postgresTypes"), types)

    def test_a_drivers_own_queries_work_in_every_dialect(self) -> None:
        for dialect in ["ksql", "postgres"]:
            for query in [
                "SELECT 1",
                "SELECT * FROM generate_series(1, 1)",
                "SELECT count(*) FROM pg_catalog.pg_type WHERE typname = 'int4'",
            ]:
                self.check(port(f"SET mainstem.sql.dialect = {dialect}", query), [(1,)])

    def test_an_error_has_a_next_step(self) -> None:
        topic("hits", [{"http": {"status": 200}, "size": 2}])
        for statement, step in [
            ("DESCRIBE hits", "CREATE STREAM HITS .*STATUS"),
            ("CREATE STREAM c (a INT) WITH (KAFKA_TOPIC='hits', VALUE_FORMAT='CSV')", "DELIMITED"),
        ]:
            self.check(prompt(statement), [], step)

    def test_a_newcomers_mistake_leads_to_postgresqls_dialect(self) -> None:
        port("CREATE SCHEMA clinic", "CREATE TABLE beds (n int)", "TABLE beds")
        dev().command("topic", "create", "unused")
        self.check(prompt("SELECT 1"), [(1,)])
        port("CREATE TABLE spare AS SELECT count(*) FROM beds", "TABLE spare")
        self.check(prompt("TABLE spare"), [(0,)])

        for statement, step in [
            ("SELECT * FROM misspelled", 'relation "misspelled" does not exist'),
            ("SELECT * FROM unused", "neither records nor a schema yet.*CREATE SOURCE"),
            ("CREATE SINK s FROM clinic INTO JDBC (url = 'sqlite:s.db')", "FROM SCHEMA clinic"),
        ]:
            self.check(prompt(statement), [], step)

    def test_a_table_without_its_topic_advises_undo(self) -> None:
        port("CREATE TABLE wards (n int)", "INSERT INTO wards VALUES (1)", "TABLE wards")
        dev().command("topic", "delete", "wards", "--yes")
        until(lambda: "mainstem undo topic" in prompt("SELECT * FROM wards")[1])

        dev().command("undo", "topic", "wards")
        until(lambda: prompt("SELECT * FROM wards")[0] == [(1,)])

    def test_backticks_find_a_field_as_the_data_spells_it(self) -> None:
        topic("spelled", [{"@level": 1, "userId": 2, "req": {"tookMs": 3}}])
        for columns in [
            "`@level`, `userId`, `req`->`tookMs`",
            "`@LEVEL`, userid AS `userId`, req->tookms",
        ]:
            self.check(prompt(f"SELECT {columns} FROM spelled", "--dialect=ksql"), [(1, 2, 3)])
        self.check(prompt('SELECT "userId" FROM spelled'), [(2,)])

    def test_no_other_format_cuts_a_fraction(self) -> None:
        topic("cut_delimited", ["4.5"])
        record = {"type": "record", "name": "R", "fields": [{"name": "n", "type": "double"}]}
        with_schema("cut_avro", "AVRO", json.dumps(record), struct.pack("<d", 4.5))
        for kind in ["delimited", "avro"]:
            properties = f"KAFKA_TOPIC='cut_{kind}', VALUE_FORMAT='{kind}'"
            dev().query(f"CREATE SOURCE STREAM cut_{kind} (n BIGINT) WITH ({properties})")
            self.check(port(f"SELECT n FROM cut_{kind}"), [], "skipped 1 record")

    def test_the_advised_declaration_keeps_the_cents(self) -> None:
        topic("pay", [{"who": "a", "amount": 10}])
        total = "CREATE TABLE owed AS SELECT who, SUM(amount) AS total FROM pay GROUP BY who EMIT CHANGES;"
        dev().query(re.search("CREATE STREAM.*;", prompt(total)[1])[0] + total)
        topic("pay", [{"who": "a", "amount": 19.99}])
        until(lambda: dev().query("SELECT total FROM owed") == [(Decimal("29.99"),)])

    def test_a_bare_name_has_the_types_of_the_schema_topics(self) -> None:
        topic("mixed", [{"v": 9, "seenAt": "2026-01-01T08:00:00Z"}, {"v": 100}, {"v": "20"}])
        late = "SELECT count(*) FROM {} WHERE {} > '2026-01-01 12:00'"
        for table in ["mixed", "topics.mixed"]:
            self.fails("42883", "jsonb", port, f"SELECT max(v) FROM {table}")
            for name in ['"seenAt"', "seenAt"]:
                self.check(port(late.format(table, name)), [(0,)])

        with dev().connect() as connection:
            columns = connection.execute("SELECT * FROM mixed").description
        self.assertEqual([it.name for it in columns], ["v", "seenAt"])

    def test_a_value_that_does_not_fit_an_inferred_type_is_never_dropped_silently(self) -> None:
        topic("drift", [{"v": "high"} if n == 1050 else {"v": 1} for n in range(2100)])
        total = "SELECT sum(v) FROM {}".format
        self.fails("22000", 'offset 1050 of drift-0: column "v"', port, total("drift"))
        skipping = "SET ksql.fail.on.deserialization.error = false"
        self.check(port(skipping, total("drift")), [(2099,)], "skipped 1 record")
        self.check(port(total("topics.drift")), [(2099,)], "v is no numeric.*offset 1050")

        dev().query(f"CREATE MATERIALIZED VIEW lenient AS {total('topics.drift')}")
        self.assertEqual(port("TABLE lenient")[0], [(2099,)])

    def test_a_views_topic_has_the_values_of_the_view(self) -> None:
        large = "25000000000000000000000"
        small = "0.000000000000000001"
        port(
            "CREATE TABLE readings (id int PRIMARY KEY, large numeric, small numeric, at timestamptz)",
            f"INSERT INTO readings VALUES (1, {large}, {small}, '2026-01-31 10:00:00.999999Z')",
            "TABLE readings",
        )
        dev().query("CREATE MATERIALIZED VIEW exact AS TABLE readings")
        self.assertEqual(
            dev().command("consume", "exact", "-o", "beginning", "-e", "-K", "|").strip(),
            f'{{"id":1}}|{{"large":{large},"small":{small},"at":"2026-01-31T10:00:00.999999+00:00"}}',
        )

        # ksqlDB's dialect has narrower types, and must still find the row.
        rounded = "SELECT id, large IS NULL, small = 0, UNIX_TIMESTAMP(`AT`) % 1000 FROM exact"
        self.assertEqual(prompt(rounded, "--dialect=ksql")[0], [(1, True, True, 999)])
        counted = ("status", "Values that are NULL in Connect's types: 1")
        until(lambda: counted in dev().query("DESCRIBE exact EXTENDED"))

    def test_another_spelling_hides_no_value(self) -> None:
        topic("twins", [{"userId": 1}, {"userID": 2}])
        self.fails("42703", "userid", port, "SELECT sum(userid) FROM topics.twins")

        topic("respelled", [{"V": 1.25} if n == 1050 else {"v": 1.5} for n in range(2100)])
        self.check(port("SELECT min(v) FROM respelled"), [(1.25,)], "sample")

    def test_one_odd_record_costs_only_itself(self) -> None:
        topic("spoiled", [{"v": 1}] * 100 + ["oops"])
        self.fails("22000", "offset 100 of spoiled-0", port, "SELECT sum(v) FROM spoiled")
        skipping = "SET ksql.fail.on.deserialization.error = false"
        self.check(port(skipping, "SELECT sum(v) FROM spoiled"), [(100,)], "offset 100 .*oops")
        self.check(prompt("SELECT sum(v) FROM topics.spoiled"), [(100,)], "offset 100 .*oops")
        self.check(prompt("SELECT count(rowvalue) FROM topics.spoiled"), [(101,)])

        topic("prices", [{"v": 1.25, "err": 7} if n == 1050 else {"v": 1.5} for n in range(2100)])
        self.check(port("SELECT min(v) FROM prices"), [(1.25,)], "sample")
        self.check(port("SELECT min(v), max(rowvalue->>'err') FROM topics.prices"), [(1.25, "7")])
        self.assertRegex(
            port("SELECT * FROM topics.prices WHERE rowoffset = 1050")[1], "sample lacks it.*err"
        )

    def test_the_catalog_has_topics_and_agrees_with_the_star(self) -> None:
        dev().create("STREAM", "declared", "userid INT", 1)
        dev().command("topic", "create", "no.records")
        dev().produce("users", ['a|{"userId":1}', "a|"], "-K|", "-Z", "-Hby=me")
        self.check(
            port("""SELECT "userId", rowkey, rowheaders->>'by', rowdeleted FROM topics.users"""),
            [(1, "a", "me", False), (None, "a", "me", True)],
        )

        listing = "SELECT attname FROM pg_attribute WHERE attrelid = %s::regclass ORDER BY attnum"
        for name in ["declared", "topics.users", 'topics."no.records"']:
            with dev().connect() as connection:
                columns = connection.execute(f"SELECT * FROM {name}").description
            self.assertEqual(dev().query(listing, [name]), [(it.name,) for it in columns])

        counted = "SELECT count(*) FROM information_schema.columns WHERE table_name = '{}'"
        both = f"{counted.format('users')} UNION ALL {counted.format('no.records')}"
        until(lambda: dev().query(both) == [(8,), (7,)])

    def test_values_with_a_schema_stay_as_they_are(self) -> None:
        message = 'syntax = "proto3"; message M {{ uint64 id = 1; {} }}'
        with_schema("proto", "PROTOBUF", message.format(""), b"\0\x08" + b"\xff" * 9 + b"\x01")
        with_schema(
            "proto",
            "PROTOBUF",
            message.format("bool gone = 2; optional bool x = 3;"),
            b"\0\x08\x02",
        )
        self.check(
            port("SELECT id, x FROM topics.proto WHERE NOT gone"), [(2**64 - 1, None), (2, None)]
        )
        self.check(port("SELECT min(id), count(gone) FROM proto"), [(2, 2)])

        with_schema(
            "open",
            "JSON",
            '{"type":"object","properties":{"d":{"type":"object"}}}',
            b'{"d":{"a":1}}',
        )
        self.check(port("SELECT d FROM topics.open"), [({"a": 1},)])

        field = {"name": "t", "type": {"type": "long", "logicalType": "timestamp-micros"}}
        with_schema(
            "fine", "AVRO", json.dumps({"type": "record", "name": "R", "fields": [field]}), b"\x02"
        )
        self.check(port("SELECT t::text FROM topics.fine"), [("1970-01-01 00:00:00.000001+00",)])
