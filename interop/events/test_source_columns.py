"""A source finds its columns, computes others, starts where it is told, and says what does not fit."""

import json
import struct
from contextlib import closing
from datetime import UTC, date, datetime, time
from decimal import Decimal

import psycopg
import pytest
from confluent_kafka import Producer
from health_view import doctor
from subscriber import Subscriber, ordered, with_warnings
from team_platform import Platform

from suitekit.ports import free_port
from suitekit.processes import CommandError, run, stop
from suitekit.servers import MAINSTEM, until
from suitekit.web import fetch


def send(dev, topic, *values, **parts):
    producer = Producer({"bootstrap.servers": dev.addresses["kafka"]})
    for value in values:
        producer.produce(topic, json.dumps(value) if isinstance(value, dict) else value, **parts)
    assert producer.flush(60) == 0


def columns_of(server, source):
    return ", ".join(f"{name} {kind}" for name, kind, _ in server.query(f"DESCRIBE {source}"))


def prompt(dev, *arguments):
    return run(MAINSTEM, "sql", *arguments, "--url", dev.addresses["sql"])


def check_query_and_view(dev, name, query, expected):
    dev.query(f"CREATE MATERIALIZED VIEW {name} AS {query}")
    assert ordered(dev.query(query)) == ordered(dev.query(f"TABLE {name}")) == ordered(expected)


def test_json_gives_columns_that_hold_later_values(dev):
    click = {"userId": "ada", "ms": 10, "ok": True, "seen": "2026-01-31T10:00:00Z", "tags": [1]}
    send(dev, "clicks", click, click, "a stray line")
    response = prompt(dev, "-e", "CREATE SOURCE clicks FROM KAFKA (topic = 'clicks')")
    assert (
        '("userId" text, ms numeric, ok boolean, seen timestamp with time zone, tags jsonb)'
        in response
    )

    dev.query("ALTER SOURCE clicks SKIP BAD RECORDS")
    send(dev, "clicks", {"ms": 10.5, "seen": "2026-02-01"})
    check_query_and_view(dev, "total", "SELECT sum(ms) FROM clicks", [(30.5,)])

    send(dev, "clicks", {"seen": "long ago"})
    dev.query("CREATE SOURCE worded (*, seen text) FROM KAFKA (topic = 'clicks')")
    dev.query("ALTER SOURCE worded SKIP BAD RECORDS")
    assert dev.query("SELECT max(seen) FROM worded") == [("long ago",)]

    dev.query("""CREATE SOURCE timed (*, userid text, seen timestamptz, extra int,
        WATERMARK FOR seen AS seen - INTERVAL '1 second') FROM KAFKA (topic = 'clicks')""")
    assert columns_of(dev, "timed") == (
        "userid text, ms numeric, ok boolean, seen timestamp with time zone, tags jsonb, extra integer"
    )


def test_lines_of_text_and_keys_of_text_are_recognized(dev):
    send(dev, "lines", "GET /")
    dev.query("CREATE SOURCE lines FROM KAFKA")
    assert dev.query("SELECT body FROM lines") == [("GET /",)]

    send(dev, "stock", {"item": "tea", "n": 1}, {"item": "tea", "n": 2}, key="tea")
    dev.query("CREATE SOURCE stock (*, PRIMARY KEY (item)) FROM KAFKA")
    assert dev.query("TABLE stock") == [("tea", 2)]


AVRO_FIELDS = {
    "id": "long",
    "placed": {"type": "long", "logicalType": "timestamp-micros"},
    "local": {"type": "long", "logicalType": "local-timestamp-micros"},
    "alarm": {"type": "long", "logicalType": "time-micros"},
    "day": {"type": "int", "logicalType": "date"},
    "price": {"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2},
}
AVRO = {
    "type": "record",
    "name": "R",
    "fields": [{"name": name, "type": kind} for name, kind in AVRO_FIELDS.items()],
}
PROTOBUF = """syntax = "proto3";
    import "confluent/meta.proto"; import "confluent/type/decimal.proto";
    import "google/type/date.proto"; import "google/type/timeofday.proto";
    message R { fixed64 order_id = 1;
      confluent.type.Decimal price = 2 [(confluent.field_meta) = {params: [{key: "scale", value: "2"}]}];
      google.type.Date day = 3; google.type.TimeOfDay alarm = 4; }"""
JSON_SCHEMA = {"type": "object", "properties": {"n": {"type": "number"}}}
FIRST_MICROSECOND = datetime(1970, 1, 1, microsecond=1, tzinfo=UTC)
REGISTERED = {
    "AVRO": (
        json.dumps(AVRO),
        bytes([2, 2, 2, 2, 2, 2, 105]),
        (
            1,
            FIRST_MICROSECOND,
            FIRST_MICROSECOND.replace(tzinfo=None),
            time(microsecond=1),
            date(1970, 1, 2),
            Decimal("1.05"),
        ),
    ),
    "PROTOBUF": (
        PROTOBUF,
        bytes.fromhex("00 09ffffffffffffffff 12050a01691802 1a0708ea0f1001181f 22020807"),
        (2**64 - 1, Decimal("1.05"), date(2026, 1, 31), time(7)),
    ),
    "JSON": (
        json.dumps(JSON_SCHEMA),
        b'{"n": 0.12345678901234567891}',
        (Decimal("0.12345678901234567891"),),
    ),
}


@pytest.mark.parametrize("kind", REGISTERED)
@pytest.mark.parametrize("is_empty", [False, True])
def test_a_registered_schema_is_exact(dev, kind, is_empty):
    schema, payload, row = REGISTERED[kind]
    name = f"in_{kind}_{is_empty}".lower()
    dev.command("topic", "create", name)
    subject = f"{dev.addresses['registry']}/subjects/{name}-value/versions"
    number = json.loads(fetch(subject, {"schemaType": kind, "schema": schema}))["id"]
    record = struct.pack(">bi", 0, number) + payload

    if not is_empty:
        send(dev, name, record)
    assert with_warnings(dev, f"CREATE SOURCE {name} FROM KAFKA") == ([], "")
    if is_empty:
        send(dev, name, record)
    assert with_warnings(dev, f"TABLE {name}") == ([row], "")

    # The second statement is a replacement, which keeps the format.
    listed = f"CREATE OR REPLACE SOURCE {name}_2 (absent text) FROM KAFKA (topic = '{name}')"
    for _ in range(2):
        assert "do not fit" not in with_warnings(dev, listed)[1]
        assert dev.query(f"TABLE {name}_2") == [(None,)]


def test_listed_columns_take_the_format_of_the_keys(dev):
    send(dev, "members", {"city": "Bern"}, key="ada")
    for _ in range(2):
        dev.query("CREATE OR REPLACE SOURCE members (name text PRIMARY KEY, city text) FROM KAFKA")
        assert dev.query("TABLE members") == [("ada", "Bern")]


def test_every_reader_names_later_fields(dev):
    send(dev, "growing", {"a": 1})
    dev.query("CREATE SOURCE growing FROM KAFKA")
    dev.query("CREATE MATERIALIZED VIEW grown AS SELECT a FROM growing")
    with closing(Subscriber(dev, "growing")) as subscriber:
        send(dev, "growing", {"newField": "x", "a": 2})
        subscriber.reach(dev.query("TABLE growing"))
        send(dev, "growing", {"a": 3})
        subscriber.reach(dev.query("TABLE growing"))
        assert "newField" in str(subscriber.warnings)

    dev.query("FLUSH grown")
    for query in ["TABLE growing", "SELECT a FROM growing LIMIT 3", "TABLE grown"]:
        assert 'source lacks: "newField"' in with_warnings(dev, query)[1]
    assert "newField" in doctor(dev)

    dev.query("CREATE OR REPLACE SOURCE growing FROM KAFKA")
    assert with_warnings(dev, "TABLE growing") == ([(1, None), (2, "x"), (3, None)], "")
    assert with_warnings(dev, "TABLE grown") == ([(1,), (2,), (3,)], "")


def test_every_reader_names_a_column_that_rounds(dev):
    registry = dev.addresses["registry"]
    dev.command("topic", "create", "prices")

    def send_105(scale):
        kind = {"type": "bytes", "logicalType": "decimal", "precision": 8, "scale": scale}
        schema = json.dumps(AVRO | {"fields": [{"name": "price", "type": kind}]})
        response = fetch(f"{registry}/subjects/prices-{scale}/versions", {"schema": schema})
        send(dev, "prices", struct.pack(">bi", 0, json.loads(response)["id"]) + bytes([2, 105]))

    send_105(scale=2)
    create = "CREATE OR REPLACE SOURCE prices (price {}) FROM KAFKA (format = 'avro')"
    dev.query(create.format("numeric(8, 2)"))
    dev.query("CREATE MATERIALIZED VIEW priced_view AS TABLE prices")
    assert with_warnings(dev, "TABLE prices") == ([(Decimal("1.05"),)], "")

    send_105(scale=3)
    dev.query("FLUSH priced_view")
    for query in ["TABLE prices", "TABLE priced_view"]:
        rows, warning = with_warnings(dev, query)
        assert rows == ordered([(Decimal("0.11"),), (Decimal("1.05"),)])
        assert 'more decimal places than the column "price"' in warning
    assert "prices have more decimal places" in doctor(dev)

    dev.query(create.format("numeric"))
    exact = ordered([(Decimal("0.105"),), (Decimal("1.05"),)])
    assert with_warnings(dev, "TABLE prices") == (exact, "")


def test_only_lost_digits_of_a_record_count_as_rounding(dev):
    send(dev, "padded", '{"n": 1.500, "code": "a", "seen": "2026-01-31 10:00:00.000"}')
    dev.query("""CREATE SOURCE padded (n numeric(4, 1), code char(3), seen timestamp(0),
        third numeric(4, 1) GENERATED ALWAYS AS (n / 7)) FROM KAFKA""")
    assert with_warnings(dev, "TABLE padded")[1] == ""

    send(dev, "padded", {"seen": "2026-01-31 10:00:00.4"})
    assert 'than the column "seen"' in with_warnings(dev, "TABLE padded")[1]


def test_a_replacement_without_the_option_names_the_earlier_topic(dev):
    send(dev, "bought", {"id": 1})
    dev.query("CREATE SOURCE purchases FROM KAFKA (topic = 'bought')")
    for columns in ("(*, id int)", "(id int)"):
        with pytest.raises(psycopg.Error, match="repeat the option topic = 'bought'"):
            dev.query(f"CREATE OR REPLACE SOURCE purchases {columns} FROM KAFKA")

    dev.query("CREATE OR REPLACE SOURCE purchases (*, id int) FROM KAFKA (topic = 'bought')")
    assert dev.query("TABLE purchases") == [(1,)]


def test_a_misspelt_column_is_a_warning(dev):
    send(dev, "priced", {"ID": 1, "unitPrice": 5})
    _, warning = with_warnings(dev, "CREATE SOURCE priced (id int, unit_price int) FROM KAFKA")
    assert 'NULL: unit_price; the fields without a column are: "unitPrice"' in warning


@pytest.mark.parametrize("partition", [0, 1])
def test_a_tombstone_in_another_partition_warns_until_it_is_repeated(dev, partition):
    def produce(line, to):
        dev.produce(name, [line], "--raw", "-K", "|", "-Z", f"--partition={to}")

    name = f"misplaced{partition}"
    dev.command("topic", "create", name, "--partitions=2", "--config=cleanup.policy=compact")
    produce('{"id":7}|{}', partition)
    produce('{"id":7}|', 1 - partition)
    dev.query(f"CREATE SOURCE {name} (id int PRIMARY KEY) FROM KAFKA")
    for _ in range(2):
        rows, warning = with_warnings(dev, f"TABLE {name}")
        assert rows == [] and f'{{"id":7}} is in partition {partition}' in warning

    produce('{"id":7}|', partition)
    assert with_warnings(dev, f"TABLE {name}") == ([], "")


def test_a_compacted_topic_needs_a_key_or_an_envelope(dev):
    dev.command("topic", "create", "residents", "--partitions=1", "--config=cleanup.policy=compact")
    send(dev, "residents", {"city": "Bern"}, {"city": "Lyon"}, key="bob")
    with pytest.raises(psycopg.Error, match=r"residents is compacted.*no PRIMARY KEY"):
        dev.query("CREATE SOURCE residents FROM KAFKA")

    dev.query("CREATE SOURCE residents (*, PRIMARY KEY (name)) FROM KAFKA")
    assert dev.query("SELECT name, city FROM residents") == [("bob", "Lyon")]

    # A replacement need not repeat the choice.
    moves = "CREATE OR REPLACE SOURCE moves (city text) FROM KAFKA (topic = 'residents'{})"
    for options in [", envelope = 'append'", ""]:
        dev.query(moves.format(options))
        assert ("Lyon",) in dev.query("TABLE moves")

    exported = dev.query("SHOW CREATE SOURCE moves")[0][-1]
    dev.query("DROP SOURCE moves")
    dev.query(exported)


def test_nothing_reads_a_compacted_topic_by_its_bare_name(dev):
    dev.command("topic", "create", "tenants", "--partitions=1", "--config=cleanup.policy=compact")
    send(dev, "tenants", {"city": "Bern"}, {"city": "Lyon"}, key="bob")
    dev.query("CREATE VIEW tenant_cities AS SELECT city FROM tenants")

    for statement in [
        "SELECT count(*) FROM tenants",
        "TABLE tenant_cities",
        "CREATE TABLE public.tenant_list AS SELECT city FROM tenants",
        "CREATE MATERIALIZED VIEW tenant_count AS SELECT count(*) FROM tenants",
        "CREATE MATERIALIZED VIEW tenant_count AS SELECT count(*) FROM tenant_cities",
        "CREATE SINK tenant_copy FROM tenants INTO KAFKA (topic = 'tenant_copy')",
    ]:
        with pytest.raises(psycopg.Error, match=r"tenants is compacted.*no source declares"):
            dev.query(statement)

    # Both ways that the hint names work.
    dev.query("DROP VIEW tenant_cities")
    dev.query("CREATE MATERIALIZED VIEW tenant_moves AS SELECT count(*) FROM topics.tenants")
    dev.query("CREATE SOURCE tenants (*, PRIMARY KEY (id)) FROM KAFKA")
    dev.query("CREATE MATERIALIZED VIEW tenant_count AS SELECT count(*) FROM tenants")
    assert dev.query("SELECT * FROM tenant_moves, tenant_count") == [(2, 1)]


def test_a_key_that_contradicts_its_value_is_bad_and_never_advises_compaction(dev):
    create = "CREATE SOURCE orders (id int PRIMARY KEY) FROM KAFKA"
    send(dev, "orders", {"id": 1}, {"id": 2}, key="7")
    with pytest.raises(psycopg.DataError, match='another "id" than its key'):
        dev.query(create)

    send(dev, "orders", {"id": 8}, key="8")
    _, warning = with_warnings(dev, create)
    assert 'another "id" in their value' in warning
    assert "compact" not in warning

    # The second query finds the rows in the server's copy.
    for _ in range(2):
        with pytest.raises(psycopg.DataError, match='another "id" than its key'):
            dev.query("TABLE orders")

    dev.query("CREATE MATERIALIZED VIEW kept AS SELECT count(*) FROM orders")
    with pytest.raises(psycopg.DataError, match="do not fit their source"):
        dev.query("TABLE kept")

    dev.query("ALTER SOURCE orders SKIP BAD RECORDS")
    with closing(Subscriber(dev, "orders")) as subscriber:
        subscriber.reach([(8,)])
        assert 'another "id"' in str(subscriber.warnings)
        assert "compact" not in str(subscriber.warnings)


def test_the_parts_of_a_record_are_those_of_the_schema_topics(dev):
    headers = [("a", "1"), ("a", None), ("b", b"\xff")]
    send(dev, "parts", {"n": 1, "more": [1.5]}, key="k", headers=headers)
    dev.query("CREATE SOURCE parts (n int) FROM KAFKA")

    expected = [("k", {"a": ["1", None], "b": "\\xff"}, {"n": 1, "more": [1.5]})]
    query = "SELECT rowkey, parts.rowheaders, rowvalue FROM "
    assert dev.query(query + "topics.parts") == expected
    check_query_and_view(dev, "all_parts", query + "parts", expected)
    assert columns_of(dev, "all_parts") == "rowkey text, rowheaders jsonb, rowvalue jsonb"


@pytest.mark.parametrize(
    "query",
    [
        "SELECT (SELECT rowkey FROM named LIMIT 1) FROM (VALUES (1)) t (rowkey)",
        "SELECT DISTINCT rowkey FROM named, (VALUES (1)) t (rowkey)",
        "SELECT n AS rowkey FROM named GROUP BY rowkey",
        "SELECT DISTINCT (rowvalue).n FROM named rowvalue",
    ],
)
def test_the_parts_of_a_record_hide_no_other_name(dev, query):
    send(dev, "named", {"n": 1}, key="k")
    dev.query("CREATE SOURCE IF NOT EXISTS named (n int) FROM KAFKA")
    assert dev.query(query) == [(1,)]


VALUES = [
    r"0",
    r"-0",
    r"-0.0",
    r"1.50",
    r"-7",
    r"2147483648",
    r"999999999999999999",
    r"9223372036854775808",
    r"1e3",
    r"1e-400",
    r"1e99999",
    r"true",
    r"null",
    r'""',
    r'"7"',
    r'"a\nb"',
    r'"\u0000"',
    r'[1,{"a":1e2}]',
    r'{"a":"\u0000"}',
    r'{"a":[1e99999]}',
    r'{"a":1,"a":2}',
    r'"2024-02-29T23:59:59.5Z"',
    r'"2026-02-29T00:00:00"',
    r'"1960-01-01T00:00:00.000001+00:00"',
    r'"0000-01-01T00:00:00Z"',
    r'"9999-12-31T23:59:59Z"',
    r'"2026-01-01T24:00:00"',
    r'"2026-01-01T00:00:00+02:00"',
    r'"2026-01-01T00:00:00.1234567Z"',
]


@pytest.mark.parametrize("kind", ["int4", "int8", "numeric", "float8", "jsonb", "timestamptz"])
def test_a_record_is_bad_only_if_its_column_is_read(dev, kind):
    def cast(value):
        text = json.loads(value) if value.startswith('"') and kind != "jsonb" else value
        if kind in ("int4", "int8"):
            # Unlike a cast, a source takes a whole number with a point.
            text = text.removesuffix(".0")
        try:
            return dev.query(f"SELECT %s::text::{kind}::text", [None if value == "null" else text])
        except psycopg.Error:
            return []

    send(dev, f"of_{kind}", *(f'{{"v": {it}, "V": 5}}' for it in VALUES), partition=0)
    dev.query(f"CREATE SOURCE of_{kind} (v {kind}) FROM KAFKA (on_error = 'skip')")

    expected = [(offset, *row) for offset, value in enumerate(VALUES) for row in cast(value)]
    assert dev.query(f"SELECT rowoffset, v::text FROM of_{kind}") == expected
    assert dev.query(f"SELECT count(*) FROM of_{kind}") == [(len(VALUES),)]


def test_a_column_that_no_query_reads_costs_no_row(dev):
    send(dev, "sold", {"amount": 10, "zip": 3011})
    dev.query("CREATE SOURCE sold FROM KAFKA")
    send(dev, "sold", {"amount": 90, "zip": "N1 9GU"})
    check_query_and_view(dev, "sold_in_all", "SELECT sum(amount) FROM sold", [(100,)])

    send(dev, "aged", {"name": "ada", "age": 30}, key="1")
    dev.query("CREATE SOURCE aged (id int PRIMARY KEY, name text, age int) FROM KAFKA")
    dev.query("CREATE SINK names FROM (SELECT id, name FROM aged) INTO KAFKA (topic = 'names')")
    dev.query("FLUSH names")
    send(dev, "aged", {"name": "eve", "age": 30.5}, key="1")
    dev.query("FLUSH names")
    assert dev.query("SELECT name FROM topics.names ORDER BY rowoffset") == [("ada",), ("eve",)]


@pytest.mark.parametrize("key", ["", "PRIMARY KEY"])
def test_a_query_fails_until_a_bad_record_is_skipped(dev, key):
    name = "bills_by_key" if key else "bills"
    total = f"SELECT sum(amount) FROM {name}"
    send(dev, name, {"amount": 10}, key="1")
    dev.query(f"CREATE SOURCE {name} (id int {key}, amount int) FROM KAFKA")

    for id in "23":
        send(dev, name, {"amount": "ninety"}, key=id)
        with pytest.raises(psycopg.DataError, match='column "amount"') as failure:
            dev.query(total)
        dev.query(failure.value.diag.message_hint.split(" run ")[-1].rstrip("."))
        assert dev.query(total) == [(10,)]


def test_a_bad_row_of_a_key_is_no_tombstone_and_heals_when_it_is_corrected(dev):
    send(dev, "heights", {"cm": 170}, key="1")
    dev.query("CREATE SOURCE heights (id int PRIMARY KEY, cm int) FROM KAFKA")
    dev.query("CREATE SINK tall FROM (TABLE heights) INTO KAFKA (topic = 'tall')")
    dev.query("FLUSH tall")

    send(dev, "heights", {"cm": 170.5}, key="1")
    with pytest.raises(psycopg.DataError, match="offset 1 of heights"):
        dev.query("FLUSH tall")
    with pytest.raises(psycopg.DataError, match="offset 1 of heights"):
        dev.query("TABLE heights")

    send(dev, "heights", {"cm": 171}, key="1")
    assert dev.query("TABLE heights") == [(1, 171)]
    dev.query("FLUSH tall")
    assert dev.query("SELECT cm FROM topics.tall ORDER BY rowoffset") == [(170,), (171,)]


def test_a_bad_value_of_a_key_fails_only_the_queries_that_read_it(dev):
    send(dev, "staff", {"age": 30, "pay": 10}, key="1")
    dev.query("CREATE SOURCE staff (id int PRIMARY KEY, age int, pay int) FROM KAFKA")
    dev.query("CREATE INDEX ON staff (age)")
    with closing(Subscriber(dev, "staff")) as subscriber:
        send(dev, "staff", {"age": 30.5, "pay": 90}, key="2")
        with pytest.raises(psycopg.DataError, match='column "age"'):
            subscriber.next_state()

    payroll = "SELECT sum(pay) FROM staff"
    assert dev.query(payroll) == [(100,)]
    assert dev.query("SELECT pay FROM staff WHERE id = 2") == [(90,)]
    assert dev.query("SELECT age FROM staff WHERE id = 1") == [(30,)]
    for query in [
        "max(age) FROM staff",
        "age FROM staff WHERE id = 2",
        "id FROM staff WHERE age = 30",
    ]:
        with pytest.raises(psycopg.DataError, match='column "age"'):
            dev.query(f"SELECT {query}")

    # The value never becomes NULL.
    dev.query("ALTER SOURCE staff SKIP BAD RECORDS")
    assert dev.query(payroll) == [(100,)]
    assert dev.query("TABLE staff") == [(1, 30, 10)]
    assert dev.query("SELECT id FROM staff WHERE age IS NULL") == []
    with closing(Subscriber(dev, "staff")) as subscriber:
        assert subscriber.state == [(1, 30, 10)]


def test_a_generated_time_closes_windows(dev):
    dev.command("topic", "create", "ticks", "--partitions", 1)
    send(dev, "ticks", *({"meta": {"at": it}} for it in [1, 2, "never", 61]), key="k")
    dev.query("""CREATE SOURCE ticks (*,
        seen timestamptz GENERATED ALWAYS AS (to_timestamp((meta ->> 'at')::int)),
        sender text GENERATED ALWAYS AS (upper(rowkey)) STORED NOT NULL,
        WATERMARK FOR seen AS seen - INTERVAL '0 seconds') FROM KAFKA (idle_timeout = 'unlimited')""")

    dev.query("ALTER SOURCE ticks SKIP BAD RECORDS")
    rows, warning = with_warnings(dev, "SELECT count(seen) FROM ticks")
    assert rows == [(3,)]
    assert 'offset 2 of ticks-0: column "seen"' in warning

    dev.query("""CREATE MATERIALIZED VIEW minutes AS SELECT sender, count(*)
        FROM TUMBLE(ticks, seen, INTERVAL '1 minute') GROUP BY sender, window_start
        EMIT ON WINDOW CLOSE""")
    until(lambda: dev.query("TABLE minutes") == [("K", 2)])


def test_all_readers_begin_at_the_start(dev):
    dev.command("topic", "create", "feed", "--partitions", 3, "--config", "retention.ms=-1")
    send(dev, "feed", {"n": 1}, "bad", partition=0, timestamp=1000)
    send(dev, "feed", {"n": 2}, partition=1, timestamp=2000)
    latest = "CREATE OR REPLACE SOURCE fresh FROM KAFKA (topic = 'feed', start = 'latest')"
    dev.query(latest)
    dev.query("CREATE SOURCE feed (n int) FROM KAFKA (start = '1970-01-01 00:00:01.5')")
    check_query_and_view(dev, "early", "TABLE fresh", [])
    dev.query("FLUSH early")

    send(dev, "feed", {"n": 3}, partition=0)
    dev.query(latest)
    dev.query("FLUSH early")
    assert with_warnings(dev, "TABLE early") == with_warnings(dev, "TABLE fresh") == ([(3,)], "")
    check_query_and_view(dev, "together", "TABLE fresh UNION ALL TABLE feed", [(2,), (3,), (3,)])
    with closing(Subscriber(dev, "fresh")) as subscriber:
        subscriber.reach([(Decimal(3),)])

    dev.query("DROP MATERIALIZED VIEW early, together")
    dev.command("topic", "delete", "feed", "--yes")
    dev.command("topic", "create", "feed")
    with pytest.raises(psycopg.Error, match="lost its start"):
        dev.query("TABLE fresh")
    dev.query(latest)
    send(dev, "feed", {"n": 4})
    assert dev.query("TABLE fresh") == [(4,)]


def test_a_sink_begins_at_the_start(dev):
    send(dev, "pages", {"ms": 600})
    dev.query("CREATE SOURCE pages FROM KAFKA (topic = 'pages', start = 'latest')")
    dev.query("""CREATE SINK slow FROM (SELECT *, rowkey AS sender FROM pages WHERE ms > 500)
        INTO KAFKA (topic = 'slow')""")
    dev.query("FLUSH slow")

    send(dev, "pages", {"ms": 5}, {"ms": 700, "referrer": "ad"}, key="k")
    dev.query("FLUSH slow")
    assert dev.query("SELECT rowvalue FROM topics.slow") == [({"ms": 700, "sender": "k"},)]
    assert "referrer" in doctor(dev)


@pytest.mark.parametrize("way", ["prompt", "file"])
def test_views_and_sinks_go_on_when_their_source_gets_a_field(dev, tmp_path, way):
    def deploy(further_columns):
        statements = [
            f"""CREATE OR REPLACE SOURCE {name}
                (*, sender text GENERATED ALWAYS AS (upper(rowkey)){further_columns}) FROM KAFKA;""",
            f"CREATE OR REPLACE SINK {name}_sink FROM {name} INTO KAFKA (topic = '{name}_out');",
            f"CREATE OR REPLACE MATERIALIZED VIEW {name}_sum AS SELECT sender, sum(a) FROM {name} GROUP BY 1;",
        ]
        path = tmp_path / f"{name}.sql"
        path.write_text("\n".join(statements))
        return prompt(dev, "apply" if way == "file" else "-f", path)

    def send_and_flush(event):
        send(dev, name, event, key="k")
        dev.query(f"FLUSH {name}_sink; FLUSH {name}_sum")

    name = f"by_{way}"
    send(dev, name, {"a": 1}, key="k")
    deploy("")
    send_and_flush({"a": 2})
    # From here on, a view that was built anew would have a wrong total.
    dev.command("topic", "empty", name, "--yes")
    send_and_flush({"a": 3, "b": "early"})

    response = deploy(", b text" if way == "file" else "")
    assert way == "file" or "until you replace them too" in response
    send_and_flush({"a": 4, "b": "late"})

    written = dev.query(f"SELECT a, b FROM topics.{name}_out ORDER BY rowoffset")
    assert written == [(1, None), (2, None), (3, None), (4, "late")]
    assert dev.query(f"TABLE {name}_sum") == [("K", 10)]


def test_a_script_tests_generated_columns(tmp_path):
    path = tmp_path / "test.sql"
    path.write_text("""CREATE SOURCE s (n int, twice int GENERATED ALWAYS AS (2 * n)) FROM KAFKA;
        INSERT INTO s VALUES (2); ASSERT ROWS (TABLE s) VALUES (2, 4);""")
    run(MAINSTEM, "sql", "test", path)


def test_a_view_says_that_it_ignores_auto_offset_reset(dev):
    dev.query("CREATE SOURCE posted (n int) FROM WEBHOOK")
    statements = "SET 'auto.offset.reset'='latest'; CREATE MATERIALIZED VIEW whole AS TABLE posted"
    assert "start = 'latest'" in with_warnings(dev, statements)[1]


@pytest.mark.parametrize(
    ("rest", "reason"),
    [
        ("FROM KAFKA (topic = 'nothing')", "neither a schema nor JSON objects"),
        ("FROM KAFKA", "topic wrong does not exist"),
        ("(*) FROM WEBHOOK", "List the columns"),
        ("(n int PRIMARY KEY) FROM KAFKA (start = 'latest')", "has no start"),
        ("(n int) FROM KAFKA (start = 'soon')", "'earliest', 'latest'"),
        ("(n int) FROM KAFKA (topic = 'nothing', start = '2999-01-01')", "in the future"),
        ("(t timestamptz GENERATED ALWAYS AS (now())) FROM KAFKA", "use rowtime"),
        ("(n float8 GENERATED ALWAYS AS (random())) FROM KAFKA", "chance"),
        ("(n int GENERATED ALWAYS AS (n + 1)) FROM KAFKA", "read a generated column"),
        ("(n int GENERATED ALWAYS AS ((SELECT 1))) FROM KAFKA", "subquery"),
        ("(n int GENERATED ALWAYS AS (rowkey)) FROM KAFKA", "of type text"),
        ("(n int GENERATED ALWAYS AS (1) PRIMARY KEY) FROM KAFKA", "keys of the records"),
    ],
)
def test_a_wrong_source_is_refused(dev, rest, reason):
    dev.query("CREATE SOURCE IF NOT EXISTS nothing FROM WEBHOOK")
    with pytest.raises(psycopg.Error, match=reason):
        dev.query(f"CREATE SOURCE wrong {rest}")


@pytest.mark.parametrize("columns", ["*, n int", "n int GENERATED ALWAYS AS (1) STORED"])
def test_a_table_has_neither_a_star_nor_generated_columns(dev, columns):
    with pytest.raises(psycopg.Error, match="a table"):
        dev.query(f"CREATE TABLE wrong ({columns})")


FILE = """CREATE SOURCE visits (*, twice numeric GENERATED ALWAYS AS (2 * ms)) FROM KAFKA (start = 'latest');
    CREATE MATERIALIZED VIEW spent AS SELECT sum(twice) FROM visits;"""


def test_a_file_never_samples_again(start_dev, tmp_path):
    dev = start_dev()
    path = tmp_path / "site.sql"
    path.write_text(FILE)
    send(dev, "visits", {"ms": 1})
    prompt(dev, "apply", path)

    send(dev, "visits", {"ms": 2, "page": "home"})
    prompt(dev, "plan", path, "--check")
    prompt(dev, "apply", path)
    assert dev.query("TABLE visits") == [(2, 4)]

    path.write_text(prompt(dev, "export"))
    prompt(dev, "plan", path, "--check")
    empty = start_dev()
    prompt(empty, "apply", path)
    assert prompt(empty, "export") == path.read_text()


def test_a_headless_server_keeps_columns_and_start(dev, start_sql_server, tmp_path):
    path = tmp_path / "site.sql"
    path.write_text(FILE)
    send(dev, "visits", {"ms": 1})
    server = start_sql_server(dev.addresses["kafka"], f"ksql.queries.file={path}")
    until(lambda: len(server.query("SHOW MATERIALIZED VIEWS")) == 1)
    stop(server.process)

    send(dev, "visits", {"ms": 2, "page": "home"})
    path.write_text(FILE + "CREATE MATERIALIZED VIEW copied AS TABLE visits;")
    server.start()
    until(lambda: len(server.query("SHOW MATERIALIZED VIEWS")) == 2)
    until(lambda: server.query("SELECT * FROM copied, spent") == [(2, 4, 4)])


def test_a_headless_server_says_why_it_finds_no_columns(dev, tmp_path):
    (tmp_path / "site.sql").write_text("CREATE SOURCE unused FROM KAFKA;")
    (tmp_path / "settings").write_text(f"""bootstrap.servers={dev.addresses["kafka"]}
        listeners=http://127.0.0.1:{free_port()}
        ksql.service.id=early
        state.dir={tmp_path}/state
        ksql.queries.file={tmp_path}/site.sql""")

    with pytest.raises(CommandError, match=r"unused does not exist.*needs its columns"):
        run(MAINSTEM, "sql", "server", tmp_path / "settings")


def test_a_headless_server_waits_for_the_first_record(dev, start_sql_server, tmp_path):
    path = tmp_path / "site.sql"
    path.write_text("CREATE SOURCE awaited FROM KAFKA;")
    dev.command("topic", "create", "awaited")
    server = start_sql_server(
        dev.addresses["kafka"], f"ksql.queries.file={path}", service="patient"
    )
    assert "Produce some records first" in (server.home / "log").read_text()

    send(dev, "awaited", {"ms": 1})
    until(lambda: server.query("SHOW SOURCES"))
    assert server.query("TABLE awaited") == [(1,)]


def test_a_grant_covers_only_the_declared_columns():
    site = Platform()
    site.run("ada", "produce shop-people", '{"id": 1, "card": "4242"}\n')
    site.query("ada", "CREATE SCHEMA shop")
    site.query("eve", "CREATE SCHEMA pay")
    site.query(
        "ada",
        """CREATE SOURCE shop.people (id int,
        tail text GENERATED ALWAYS AS (right(rowvalue ->> 'card', 2))) FROM KAFKA;
        GRANT SELECT ON shop.people TO "Group:pay" """,
    )

    assert site.query("ada", "SELECT rowvalue ->> 'card' FROM shop.people") == [("4242",)]
    site.query("eve", "CREATE MATERIALIZED VIEW pay.people AS TABLE shop.people")
    for query in [
        "TABLE shop.people",
        "TABLE pay.people",
        "SELECT DISTINCT ON (a.id) a.* FROM shop.people a FULL JOIN shop.people b USING (id) ORDER BY 1",
        "WITH c AS MATERIALIZED (TABLE shop.people) SELECT * FROM c WHERE EXISTS (TABLE shop.people)",
        "SELECT rank() OVER (ORDER BY id), max(tail) FROM shop.people GROUP BY id",
    ]:
        assert site.query("eve", query) == [(1, "42")]

    for statement in [
        "SELECT rowvalue FROM shop.people",
        "SELECT id FROM shop.people WHERE rowkey = 'a'",
        "CREATE MATERIALIZED VIEW pay.raw AS SELECT rowheaders FROM shop.people",
        "CREATE SOURCE pay.found FROM KAFKA (topic = 'shop-people')",
    ]:
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            site.query("eve", statement)
