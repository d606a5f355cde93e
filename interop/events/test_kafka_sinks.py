"""Sinks into Kafka on one server, with default settings."""

import base64
import json
from collections import Counter
from contextlib import suppress
from datetime import UTC, datetime
from decimal import Decimal

import psycopg
import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from event_fixtures import (
    FIRST_ROWS,
    JOIN,
    LOOKUP,
    START_S,
    WINDOWS,
    Clicks,
    assert_ordered,
    assert_origins,
    latest,
    read,
    time_text,
    values,
)
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from suitekit.processes import CommandError, run
from suitekit.servers import MAINSTEM, until
from suitekit.web import fetch

CLOSE = " EMIT ON WINDOW CLOSE"
FIRST_BY_ID = FIRST_ROWS + " ORDER BY who, ms, id"
UNANSWERED = JOIN.replace("JOIN", "LEFT JOIN") + " AND b.ms > 50 WHERE a.id >= 0"


@pytest.fixture
def clicks(dev):
    clicks = Clicks(dev.addresses["kafka"], dev)
    yield clicks
    for sink, *_ in dev.query("SHOW SINKS"):
        dev.query(f"DROP SINK {sink}")
    clicks.query("DROP SOURCE {0} CASCADE")


def status(dev, clicks):
    views = json.loads(fetch(dev.addresses["sql"] + "/views"))["views"]
    return next(it for it in views if it["name"] == f"public.{clicks.name}_out")


@pytest.mark.parametrize(
    ("query", "options", "judge"),
    [
        pytest.param("SELECT * FROM {0} WHERE ms > 50", "", None, id="filter"),
        pytest.param("SELECT id, tag FROM {0}, unnest(tags) tag", "", None, id="unnest"),
        pytest.param(
            "SELECT id FROM {0} WHERE ms > 9 UNION ALL SELECT id FROM {0}", "", None, id="union"
        ),
        pytest.param(
            "SELECT id, (SELECT count(*) FROM unnest(tags) t WHERE t = 'a') FROM {0}",
            "",
            None,
            id="subquery",
        ),
        pytest.param(LOOKUP, "", None, id="lookup"),
        pytest.param(LOOKUP + " AND ms > length(city)", "workers = 2", None, id="lookup_spread"),
        pytest.param(LOOKUP.replace("u.who =", "u.who % 5 ="), "", None, id="lookup_many"),
        pytest.param(FIRST_ROWS, "", FIRST_BY_ID, id="first"),
        pytest.param(FIRST_ROWS, "workers = 2", FIRST_BY_ID, id="first_spread"),
    ],
)
def test_events_keep_key_order_headers_and_time(clicks, query, options, judge):
    clicks.add(1500)
    clicks.sink(query, options)
    clicks.output()
    clicks.add(1500)

    records = clicks.output()
    clicks.assert_equal(records, judge or query)
    assert_origins(records)
    assert_ordered(records)
    partitions = {it.key(): it.partition() for it in read(clicks.kafka, clicks.name)}
    assert all(it.partition() == partitions[it.key()] for it in records)


def test_a_filter_stores_nothing_and_no_row_is_late_for_it(dev, clicks):
    clicks.query("CREATE SINK {0}_out FROM {0} INTO KAFKA (topic = '{0}_out')")
    clicks.close_windows()
    assert sorted(it.partition() for it in clicks.output()) == [0, 1, 2]
    clicks.add(300)

    clicks.assert_equal(clicks.output(), "TABLE {0}")
    group = status(dev, clicks)["group"]
    internal = read(clicks.kafka, f"{group}-state-changelog") + read(
        clicks.kafka, f"{group}-inbox-repartition"
    )
    assert 0 < sum(len(it.value()) for it in internal) < 100
    assert ("Workers: 3",) in clicks.query("EXPLAIN SINK {0}_out")


@pytest.mark.parametrize(
    ("query", "suffix"), [(JOIN, ""), (UNANSWERED, CLOSE)], ids=["inner", "left"]
)
@pytest.mark.parametrize("workers", [1, 2])
def test_a_join_of_streams_has_the_left_origin(dev, clicks, query, suffix, workers):
    clicks.add(600)
    clicks.sink(query + suffix, f"workers = {workers}")
    clicks.output()
    full_bytes = status(dev, clicks)["stateBytes"]
    clicks.close_windows()

    records = clicks.output()
    clicks.assert_equal(records, query)
    assert_origins(records)
    assert status(dev, clicks)["stateBytes"] < full_bytes / 2


@pytest.mark.parametrize("workers", [1, 2])
def test_closed_windows_come_in_order_with_their_time(clicks, workers):
    clicks.add(900)
    clicks.sink(WINDOWS + CLOSE, f"key = 'who', workers = {workers}")
    assert clicks.output() == []
    clicks.close_windows()

    records = clicks.output()
    clicks.assert_equal(records, WINDOWS)
    assert_ordered(records, "window_end")
    for record, value in zip(records, values(records), strict=True):
        assert json.loads(record.key()) == {"who": value["who"]}
        assert (
            record.timestamp()[1] == datetime.fromisoformat(value["window_end"]).timestamp() * 1000
        )

    clicks.add(1)
    clicks.output()
    assert len(clicks.query("SHOW LATE ROWS FROM {0}_out")) == 1


def test_the_advice_for_a_full_join_gives_its_rows(clicks):
    near = "a.who = b.who AND b.at > a.at AND b.at < a.at + INTERVAL '40 seconds'"
    full = f"SELECT a.id, b.id AS later, coalesce(a.at, b.at) AS at FROM {{0}} a FULL JOIN {{0}} b ON {near}"
    with pytest.raises(psycopg.Error, match="UNION ALL of a LEFT JOIN"):
        clicks.sink(full)

    clicks.sink(f"""SELECT a.id, b.id AS later, a.at FROM {{0}} a LEFT JOIN {{0}} b ON {near}
        UNION ALL SELECT NULL, b.id, b.at FROM {{0}} b LEFT JOIN {{0}} a ON {near}
        WHERE a.at IS NULL {CLOSE}""")
    clicks.add(100)
    clicks.close_windows()

    pairs = [(it["id"], it["later"]) for it in values(clicks.output())]
    expected = clicks.query(f"SELECT id, later FROM ({full}) q WHERE coalesce(id, later) >= 0")
    assert {(None, 0), (99, None)} < set(expected)
    assert sorted(pairs, key=str) == sorted(expected, key=str)


def test_a_watermark_frees_the_keys_of_first_rows(dev, clicks):
    warning = clicks.sink(FIRST_ROWS, name="all")
    assert "state grows" in warning
    assert "WATERMARK FOR" not in warning

    clicks.query("CREATE SOURCE {0}_untimed (id int) FROM KAFKA (topic = '{0}')")
    assert "WATERMARK FOR" in clicks.sink("SELECT DISTINCT id FROM {0}_untimed", name="ids")
    clicks.query("DROP SOURCE {0}_untimed CASCADE")

    assert "state grows" not in clicks.sink("SELECT DISTINCT ON (id, at) * FROM {0}")
    clicks.add(900)
    clicks.count = 0
    clicks.add(900)
    assert len(clicks.output()) == 900

    full_bytes = status(dev, clicks)["stateBytes"]
    clicks.close_windows()
    clicks.output()
    assert status(dev, clicks)["stateBytes"] < full_bytes / 2


def test_a_lookup_sees_the_table_of_its_time(clicks):
    clicks.sink(LOOKUP + " WHERE c.who IN (1, 15)")
    clicks.add(17)
    clicks.output()
    clicks.query("UPDATE {0}_users SET who = 15 WHERE who = 1")
    clicks.add(17)
    assert {it["id"]: it["city"] for it in values(clicks.output())} == {
        1: "city 1",
        15: None,
        18: None,
        32: "city 1",
    }


def test_columns_replace_the_parts_of_a_record(clicks):
    ids = [("__key_schema_id", b"k"), ("__value_schema_id", b"v")]
    clicks.send(
        json.dumps({"who": 5, "at": time_text(9), "extra": {"a": "x", "b": [1], "c": None}}),
        key="old",
        headers=ids,
    )
    clicks.sink(
        "TABLE {0}", "key = 'who', key_format = 'text', timestamp = 'at', headers = 'extra'"
    )
    clicks.sink("SELECT who FROM {0}", "format = 'text'", "text")

    (record,) = clicks.output()
    assert (record.key(), record.timestamp()[1]) == (b"5", (START_S + 9) * 1000)
    assert record.headers() == [("a", b"x"), ("b", b"[1]"), ("c", None)]
    (record,) = clicks.output("text")
    assert (record.key(), record.value(), record.headers()) == (b"old", b"5", ids[:1])


def send_click(clicks, ms):
    clicks.send(json.dumps({"who": 1, "ms": ms, "at": time_text(0)}), partition=0)


def test_a_small_quotient_is_rounded_for_avro(dev, clicks):
    send_click(clicks, 30000)
    query = "SELECT who, count(*)::numeric / sum(ms) AS rate FROM {0} GROUP BY who"
    clicks.sink(query, "format = 'avro'")

    [record] = clicks.output()
    decode = AvroDeserializer(SchemaRegistryClient({"url": dev.addresses["registry"]}))
    row = decode(record.value(), SerializationContext(record.topic(), MessageField.VALUE))
    assert row == {"who": 1, "rate": Decimal("0.00003333333333333333")}


def test_confluent_reads_avro(dev, clicks):
    clicks.add(3)
    clicks.sink(
        "SELECT id, tags, (ms / 4.0)::numeric(6, 2) AS part, at + INTERVAL '1 microsecond' AS at FROM {0} WHERE id = 2",
        "format = 'avro', key = 'id'",
    )
    (record,) = clicks.output()

    decode = AvroDeserializer(SchemaRegistryClient({"url": dev.addresses["registry"]}))
    assert decode(record.key(), SerializationContext(record.topic(), MessageField.KEY)) == {"id": 2}
    assert decode(record.value(), SerializationContext(record.topic(), MessageField.VALUE)) == {
        "id": 2,
        "tags": ["z", "a"],
        "part": Decimal("18.50"),
        "at": datetime.fromtimestamp(START_S + 2, UTC).replace(microsecond=1),
    }


def test_confluent_reads_protobuf(dev, clicks):
    clicks.add(3)
    clicks.sink("SELECT id, tags, 'u' || who AS name FROM {0} WHERE id = 2", "format = 'protobuf'")
    (record,) = clicks.output()

    registry = SchemaRegistryClient({"url": dev.addresses["registry"]})
    schema = registry.get_latest_version(f"{record.topic()}-value", fmt="serialized").schema
    file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(schema.schema_str))
    file.name = "sink.proto"
    added = descriptor_pool.DescriptorPool().AddSerializedFile(file.SerializeToString())
    row_class = message_factory.GetMessageClass(
        added.message_types_by_name[file.message_type[0].name]
    )

    decode = ProtobufDeserializer(row_class, {"use.deprecated.format": False}, registry)
    row = decode(record.value(), SerializationContext(record.topic(), MessageField.VALUE))
    assert (row.id, list(row.tags), row.name) == (2, ["z", "a"], "u2")


def test_a_sink_can_call_webassembly(dev, clicks, tmp_path):
    # (module (func (export "rate") (param i32) (result i32)
    #   (i32.div_s (i32.const 63) (local.get 0))))
    module = tmp_path / "rates.wasm"
    module.write_bytes(
        bytes.fromhex(
            "0061736d01000000 01060160017f017f 03020100 07080104726174650000 0a09010700413f20006d0b"
        )
    )
    run(MAINSTEM, "module", "add", module, "--url", dev.addresses["sql"])
    dev.query("CREATE FUNCTION rate(n INT) RETURNS INT LANGUAGE WASM AS 'rates'")
    clicks.add(50)
    clicks.sink("SELECT id, rate(ms) FROM {0}")

    clicks.assert_equal(clicks.output(), "SELECT id, 63 / ms AS rate FROM {0} WHERE ms > 0")
    assert len(clicks.query("SHOW REJECTED ROWS FROM {0}_out")) == 1


def test_results_that_change_are_upserts(clicks):
    query = "SELECT city, count(*) AS n FROM {0} JOIN {0}_users USING (who) GROUP BY city"
    clicks.add(200)
    clicks.sink(query)
    clicks.assert_equal(latest(clicks.output()), query)
    clicks.query("DELETE FROM {0}_users WHERE who = 3")
    clicks.add(200)
    clicks.assert_equal(latest(clicks.output()), query)
    assert [json.loads(it.key()) for it in clicks.output() if it.value() is None] == [
        {"city": "city 3"}
    ]

    query += " HAVING city > 'city 4'"
    clicks.sink(query, "key = 'city', key_format = 'text'")
    clicks.assert_equal(latest(clicks.output()), query)
    assert min(it.key() for it in latest(clicks.output())) == b"city 5"


def totals(clicks, name):
    """Returns all that a consumer gets, as pairs of a city and its total or None."""
    records = read(clicks.kafka, f"{clicks.name}_{name}")
    rows = [(json.loads(it.key()), it.value() and json.loads(it.value())) for it in records]
    return [(key["city"], value and value["total"]) for key, value in rows]


@pytest.mark.parametrize("kind", ["sink", "view"])
@pytest.mark.parametrize("remedy", ["correction", "replacement", "skip"])
def test_a_total_is_withheld_while_a_row_fails(clicks, kind, remedy):
    def define(divisor, options=""):
        query = f"""SELECT city, sum(price) AS total, max(price / {divisor}) AS dearest
            FROM {{0}}_packs GROUP BY city"""
        if kind == "sink":
            clicks.sink(query, options)
            return

        all_options = ", ".join(filter(None, ["kafka_topic = '{0}_out'", options]))
        clicks.query(
            f"CREATE OR REPLACE MATERIALIZED VIEW {{0}}_out WITH ({all_options}) AS {query}"
        )

    clicks.query("CREATE TABLE {0}_packs (id int PRIMARY KEY, city text, price int, pieces int)")
    clicks.query(
        "INSERT INTO {0}_packs VALUES (1, 'Bern', 10, 1), (2, 'Bern', 90, 1), (3, 'Oslo', 5, 1)"
    )
    define("pieces")
    clicks.output()
    whole = totals(clicks, "out")
    assert dict(whole) == {"Bern": 100, "Oslo": 5}

    clicks.query("UPDATE {0}_packs SET pieces = 0 WHERE id = 2")
    clicks.query("UPDATE {0}_packs SET city = 'Rome' WHERE id = 3")
    with pytest.raises(psycopg.errors.DivisionByZero):
        clicks.output()
    assert totals(clicks, "out") == whole

    if remedy == "correction":
        clicks.query("UPDATE {0}_packs SET pieces = 2 WHERE id = 2")
    elif remedy == "replacement":
        define("nullif(pieces, 0)")
    else:
        define("pieces", "on_error = 'skip'")
    clicks.output()

    published = totals(clicks, "out")
    bern = 10 if remedy == "skip" else 100
    assert dict(published) == {"Bern": bern, "Oslo": None, "Rome": 5}
    assert {total for city, total in published if city == "Bern"} == {100, bern}
    clicks.query("DROP TABLE {0}_packs CASCADE")


def test_upserts_skip_a_record_of_a_stream_without_a_rebuild(clicks):
    query = "SELECT who, sum(100 / ms) AS total FROM {0} GROUP BY who"
    send_click(clicks, 10)
    clicks.sink(query)
    clicks.output()

    send_click(clicks, 0)
    send_click(clicks, 20)
    with pytest.raises(psycopg.errors.DivisionByZero, match="on_error = 'skip'"):
        clicks.output()
    assert [it["total"] for it in values(read(clicks.kafka, f"{clicks.name}_out"))] == [10]

    clicks.command("topic", "empty", clicks.name, "--yes")
    clicks.sink(query, "on_error = 'skip'")
    assert [it["total"] for it in values(clicks.output())] == [10, 15]


def test_an_unreadable_record_withholds_all_totals_until_its_source_skips_it(clicks):
    def published():
        return [[total for _, total in totals(clicks, name)] for name in ["out", "sum"]]

    def flush():
        clicks.query("FLUSH {0}_out")
        clicks.query("FLUSH {0}_sum")

    query = "SELECT who AS city, sum(ms) AS total FROM {0} GROUP BY who"
    send_click(clicks, 10)
    clicks.sink(query)
    clicks.query(f"CREATE MATERIALIZED VIEW {{0}}_sum WITH (kafka_topic = '{{0}}_sum') AS {query}")
    clicks.query("CREATE MATERIALIZED VIEW {0}_top AS SELECT max(total) FROM {0}_sum")
    flush()

    # No rebuild could find the earlier records, and the statement covers no later one.
    for whole in [[10], [10, 15]]:
        clicks.command("topic", "empty", clicks.name, "--yes")
        send_click(clicks, "slow")
        send_click(clicks, 5)
        for name in ["{0}_out", "{0}_sum", "{0}_top"]:
            with pytest.raises(psycopg.DataError, match="SKIP BAD RECORDS"):
                clicks.query(f"FLUSH {name}")
        assert published() == [whole, whole]

        clicks.query("ALTER SOURCE {0} SKIP BAD RECORDS")
        flush()
    assert published() == [[10, 15, 20], [10, 15, 20]]


@pytest.mark.parametrize("ms", ["slow", 0], ids=["unreadable", "failing"])
def test_no_window_closes_without_a_bad_record(clicks, ms):
    def has_gone_on():
        with suppress(psycopg.Error):
            return clicks.output()

    clicks.sink(
        "SELECT window_start, sum(25 / ms) FROM TUMBLE({0}, at, INTERVAL '1 minute') GROUP BY 1"
        + CLOSE
    )
    clicks.send(json.dumps({"ms": ms, "at": time_text(0)}), partition=0)
    clicks.send(json.dumps({"ms": 5, "at": time_text(0)}), partition=0)
    clicks.close_windows()
    with pytest.raises(psycopg.Error, match="a window would lack it"):
        clicks.output()
    assert read(clicks.kafka, f"{clicks.name}_out") == []

    clicks.query("ALTER SOURCE {0} SKIP BAD RECORDS")
    until(has_gone_on)
    assert [it["sum"] for it in values(clicks.output())] == [5]


def test_no_window_closes_without_a_row_that_fails_after_a_join(clicks):
    def has_gone_on():
        with suppress(psycopg.Error):
            return clicks.output()

    query = """SELECT date_trunc('minute', a.at), sum(25 / (a.ms + b.ms))
        FROM {0} a JOIN {0} b ON a.id = b.id AND b.at BETWEEN a.at AND a.at + INTERVAL '1 second'
        GROUP BY 1"""
    clicks.sink(query + CLOSE)
    for number, ms in enumerate([0, 2]):
        clicks.send(json.dumps({"id": number, "ms": ms, "at": time_text(0)}), partition=0)
    clicks.close_windows()
    with pytest.raises(psycopg.Error, match="after a join or DISTINCT"):
        clicks.output()
    assert read(clicks.kafka, f"{clicks.name}_out") == []

    clicks.sink(query + CLOSE, "on_error = 'skip'")
    until(has_gone_on)
    assert [it["sum"] for it in values(clicks.output())] == [6]


def test_a_key_of_plain_numeric_is_refused_with_advice_that_works(clicks):
    clicks.query("CREATE TABLE {0}_prices (id numeric PRIMARY KEY, price int)")
    clicks.query("INSERT INTO {0}_prices VALUES (1.0, 5), (2, 7)")
    with pytest.raises(
        psycopg.Error, match=r"key column id .* SELECT DISTINCT ON \(id\)"
    ) as refusal:
        clicks.sink("TABLE {0}_prices")
    assert "such as 1 and 1.0" in refusal.value.diag.message_primary

    query = "SELECT DISTINCT ON (id) * FROM {0}_prices"
    clicks.sink(query)
    clicks.query("UPDATE {0}_prices SET price = 6 WHERE id = 1")
    clicks.assert_equal(latest(clicks.output()), query)


@pytest.mark.parametrize(
    "query",
    ["SELECT id, 100 / ms AS rate FROM {0}", LOOKUP.replace("city", "length(city) / ms")],
    ids=["stateless", "lookup"],
)
def test_bad_records_are_kept_and_counted(dev, clicks, query):
    clicks.add(50)
    clicks.send("not json", key="k", partition=1)
    clicks.sink(query, "dead_letter_topic = '{0}_dead'")
    output = clicks.output()

    unreadable, failing = sorted(
        clicks.query("SHOW REJECTED ROWS FROM {0}_out"), key=lambda it: it[4]
    )
    assert (unreadable[:2], unreadable[4]) == ((clicks.name, "1"), "not json")
    assert (failing[3], json.loads(failing[4])["id"]) == ("division by zero", 0)

    originals = {(it.partition(), it.offset()): it for it in read(clicks.kafka, clicks.name)}
    letters = read(clicks.kafka, f"{clicks.name}_dead")
    assert len(letters) == 2
    for letter in letters:
        headers = dict(letter.headers())
        original = originals[
            int(headers["__streams.errors.partition"]), int(headers["__streams.errors.offset"])
        ]
        assert (letter.key(), letter.value(), letter.timestamp()) == (
            original.key(),
            original.value(),
            original.timestamp(),
        )

    services = [f"--{it}={dev.addresses[it]}" for it in ["sql", "connect", "registry"]]
    try:
        report = dev.command("doctor", *services)
    except CommandError as error:
        report = str(error)
    assert "has rejected 2 rows" in report

    # Unlike the sink, a query fails at the unreadable record until the source skips it.
    clicks.query("ALTER SOURCE {0} SKIP BAD RECORDS")
    clicks.assert_equal(output, query + " WHERE ms > 0")


@pytest.mark.parametrize("on_error", ["skip", "fail"])
def test_a_result_that_its_topic_refuses_names_its_record(clicks, on_error):
    admin = AdminClient({"bootstrap.servers": clicks.kafka})
    topic = f"{clicks.name}_out"
    settings = {"max.message.bytes": "2000", "cleanup.policy": "compact"}
    admin.create_topics([NewTopic(topic, 1, config=settings)])[topic].result()
    clicks.send('{"ms": 5000}', key="large", partition=0)
    clicks.send('{"ms": 1}', partition=0)
    clicks.send('{"ms": 1, "at": "2999-01-01"}', key="early", partition=0)
    clicks.add(100)
    clicks.sink("SELECT at, repeat('x', ms) FROM {0}", f"timestamp = 'at', on_error = '{on_error}'")

    if on_error == "fail":
        with pytest.raises(psycopg.Error, match=f"allows 2000, in the record {clicks.name}-0@0"):
            clicks.output()
        return

    assert len(clicks.output()) == 100
    errors = [it[3] for it in clicks.query("SHOW REJECTED ROWS FROM {0}_out")]
    for error, reason in zip(errors, ["allows 2000", "no key", "in the future"], strict=True):
        assert reason in error


def test_a_row_that_fails_before_a_window_names_its_record(clicks):
    query = WINDOWS.replace("count(*)", "sum(100 / ms)")
    clicks.add(300)
    clicks.close_windows()
    clicks.sink(query + CLOSE, "dead_letter_topic = '{0}_dead'")
    clicks.assert_equal(clicks.output(), query.replace("id >= 0", "ms > 0"))
    letters = values(read(clicks.kafka, f"{clicks.name}_dead"))
    assert sorted(it["id"] for it in letters) == [0, 100, 200]


def test_only_the_final_row_of_a_window_can_fail(clicks):
    clicks.sink(WINDOWS.replace("count(*)", "6 / (count(*) - 1)") + CLOSE)
    clicks.add(17)
    clicks.output()
    clicks.add(16)
    clicks.close_windows()
    assert len(clicks.output()) == 16
    ((*_, error, row),) = clicks.query("SHOW REJECTED ROWS FROM {0}_out")
    assert error == "division by zero"
    assert "who = 16" in row


@pytest.mark.parametrize("on_error", ["fail", "skip"])
def test_a_view_keeps_bad_records_too(clicks, on_error):
    clicks.add(50)
    clicks.send("not json")
    clicks.query(
        f"CREATE MATERIALIZED VIEW {{0}}_sum WITH (on_error = '{on_error}', dead_letter_topic = '{{0}}_dead') AS SELECT sum(100 / ms) FROM {{0}}"
    )
    assert len(clicks.query("SHOW REJECTED ROWS FROM {0}_sum")) == 2
    assert len(read(clicks.kafka, f"{clicks.name}_dead")) == 2


@pytest.mark.parametrize(
    "query",
    ["SELECT id, 1 / ms FROM {0}", LOOKUP.replace("city", "1 / ms")],
    ids=["stateless", "lookup"],
)
def test_a_sink_can_stop_at_a_bad_record_until_it_is_replaced(clicks, query):
    clicks.count = 1
    clicks.add(50)
    clicks.sink(query, "on_error = 'fail'")
    clicks.output()
    clicks.add(100)
    with pytest.raises(psycopg.Error, match="division by zero, in the record"):
        clicks.output()
    assert clicks.query("SHOW SINK {0}_out")[0][1] == "failed"

    mended = query.replace("/ ms", "/ nullif(ms, 0)")
    clicks.sink(mended, "on_error = 'fail'")
    clicks.assert_equal(clicks.output(), mended)


@pytest.mark.parametrize(
    ("query", "suffix", "judge"),
    [
        pytest.param("SELECT id FROM {0}", "", None, id="stateless"),
        pytest.param(LOOKUP, "", None, id="lookup"),
        pytest.param(FIRST_ROWS, "", FIRST_BY_ID, id="first"),
        pytest.param(JOIN, "", None, id="join"),
        pytest.param(WINDOWS, CLOSE, None, id="windows"),
    ],
)
def test_a_replacement_repeats_and_misses_nothing(dev, clicks, query, suffix, judge):
    groups = set()
    for workers in [1, 2, 3, 1]:
        clicks.add(1400)
        clicks.sink(query + suffix, f"workers = {workers}")
        groups.add(status(dev, clicks)["group"])
        # One generation is replaced before it has built its state.
        if workers != 2:
            clicks.output()
    clicks.close_windows()

    clicks.assert_equal(clicks.output(), judge or query)
    assert len(groups) == 4
    clicks.sink(query + suffix, "workers = 1")
    assert status(dev, clicks)["group"] in groups


def test_a_sink_follows_a_replaced_view(clicks):
    clicks.query("CREATE VIEW {0}_plain AS SELECT id, 'old' AS kind FROM {0}")
    clicks.query("CREATE SINK {0}_out FROM {0}_plain INTO KAFKA (topic = '{0}_out')")
    clicks.add(10)
    clicks.output()
    clicks.query("CREATE OR REPLACE VIEW {0}_plain AS SELECT id, 'new' AS kind FROM {0}")
    clicks.add(5)
    assert Counter(it["kind"] for it in values(clicks.output())) == {"old": 10, "new": 5}


@pytest.mark.parametrize("rows", ["TABLE {0}", LOOKUP], ids=["stateless", "lookup"])
def test_the_last_steps_can_read_the_clock_and_random_values(clicks, rows):
    began = datetime.now(UTC)
    clicks.add(2000)
    clicks.sink(
        f"SELECT now(), gen_random_uuid() AS a, gen_random_uuid() AS b FROM ({rows}) r WHERE random() < 0.5"
    )

    found = values(clicks.output())
    assert 800 < len(found) < 1200
    assert len({it[name] for it in found for name in "ab"}) == 2 * len(found)
    assert all(began <= datetime.fromisoformat(it["now"]) <= datetime.now(UTC) for it in found)


def test_mistakes_are_refused_with_a_reason(clicks):
    for query, options, reason in [
        ("SELECT id, city FROM {0} JOIN {0}_users USING (who)", "", "AS OF PROCTIME"),
        (
            "SELECT who, count(*) FROM {0} GROUP BY who",
            "envelope = 'append'",
            "an aggregate changes",
        ),
        ("SELECT who, count(*) FROM {0} GROUP BY who", "key = 'count'", "use key = 'who'"),
        ("SELECT who, max(at) FROM {0} GROUP BY who", "timestamp = 'max'", "only for events"),
        ("SELECT who, now(), count(*) FROM {0} GROUP BY who", "", "this sink cannot use now"),
        ("SELECT id FROM {0} WHERE at > now()", "", "comparison with now"),
        ("SELECT DISTINCT random() FROM {0}", "", "only after its last join"),
        ("SELECT pg_sleep(1)::text FROM {0}", "", "pg_sleep"),
        ("TABLE {0}", "envelope = 'upsert', key = 'id'", "not known to identify"),
        ("TABLE {0}", "key = 'nobody'", "does not select"),
        ("TABLE {0}", "key_format = 'text'", "needs the option key"),
        ("TABLE {0}", "timestamp = 'ms'", "needs a column of type"),
        ("TABLE {0}", "format = 'text'", "needs one column"),
        ("TABLE {0}", "workers = 0", "from 1 to 64"),
        ("TABLE {0}", "colour = 'red'", "no option colour"),
        ("TABLE {0}", "dead_letter_topic = '{0}'", "cycle"),
        ("TABLE {0}", "dead_letter_topic = '{0}_users'", "holds the rows"),
        ("TABLE {0}", "dead_letter_topic = '__consumer_offsets'", "read-only topic"),
        ("SELECT (1 FROM {0}", "", "syntax error"),
    ]:
        with pytest.raises(psycopg.Error, match=reason):
            clicks.sink(query, options)
    assert f"{clicks.name}_out" not in clicks.command("topic", "list")


def test_errors_name_the_next_step(clicks):
    with pytest.raises(psycopg.Error, match=r"FROM \(query\) INTO"):
        clicks.query("CREATE SINK s AS SELECT * FROM {0}")

    clicks.sink("SELECT id FROM {0}", "format = 'avro'")
    with pytest.raises(psycopg.Error, match="Name a new topic"):
        clicks.sink("SELECT id::text FROM {0}", "format = 'avro'")


def test_a_later_persistent_query_closes_no_cycle(clicks):
    clicks.sink("SELECT id FROM {0}", "dead_letter_topic = '{0}_bad'")
    for suffix in ["", "_out", "_bad"]:
        options = f"KAFKA_TOPIC = '{{0}}{suffix}', FORMAT = 'JSON'"
        clicks.query(f"CREATE STREAM k_{{0}}{suffix} (id INT) WITH ({options})")
    clicks.query("CREATE STREAM k_{0}_next AS SELECT * FROM k_{0}_out")

    for statement in [
        "INSERT INTO k_{0} SELECT * FROM k_{0}_next",
        "INSERT INTO k_{0} SELECT * FROM k_{0}_bad",
        "CREATE STREAM back WITH (KAFKA_TOPIC = '{0}') AS SELECT * FROM k_{0}_out",
    ]:
        with pytest.raises(psycopg.Error, match="cycle"):
            clicks.query(statement)

    # The sink only feeds this cycle, as any producer could.
    clicks.query("INSERT INTO k_{0}_out SELECT * FROM k_{0}_next WHERE id < 0")
    clicks.query("TERMINATE ALL")


@pytest.mark.parametrize(
    ("columns", "options"),
    [
        ("id, ms", "format = 'protobuf', key = 'id'"),
        ("id, ms", "key = 'id', key_format = 'protobuf'"),
        ("id, rowtime, rowoffset", "format = 'avro'"),
        ("id, rowkey", "format = 'avro'"),
        ('id, ms AS "ID"', "format = 'avro'"),
    ],
)
def test_a_source_finds_the_columns_that_a_sink_has_written(clicks, columns, options):
    clicks.add(3)
    clicks.sink(f"SELECT {columns} FROM {{0}}", options)
    clicks.output()
    clicks.query("CREATE SOURCE {0}_out FROM KAFKA")

    expected = clicks.query(f"SELECT {columns} FROM {{0}} ORDER BY 1")
    assert clicks.query("TABLE {0}_out ORDER BY 1") == expected
    names = columns.replace("ms AS ", "")
    assert clicks.query(f"SELECT {names} FROM topics.{{0}}_out ORDER BY 1") == expected

    of_source = clicks.query("DESCRIBE {0}_out")
    assert clicks.query("DESCRIBE topics.{0}_out")[: len(of_source)] == of_source


def test_the_life_of_a_sink(dev, clicks):
    clicks.add(10)
    clicks.sink("SELECT id, ')' AS mark FROM {0}")
    clicks.query("CREATE SINK {0}_twin FROM (SELECT id FROM {0}) INTO KAFKA (topic = '{0}_out')")
    assert ("envelope", "append") in clicks.query("DESCRIBE {0}_out EXTENDED")
    assert "Emit" in str(clicks.query("EXPLAIN CREATE SINK x FROM {0} INTO KAFKA (topic = 'x')"))

    # The name stays free for a source, and a flush waits for all sinks before that.
    clicks.query("CREATE SOURCE {0}_out (id int) FROM KAFKA (topic = '{0}_out')")
    clicks.sink("TABLE {0}_out", name="next")
    assert len(clicks.output("next")) == 20
    assert (f"{clicks.name}_out", f"public.{clicks.name}", "kafka", "running") in [
        it[:4] for it in clicks.query("SHOW SINKS")
    ]
    assert clicks.query("SHOW SINK {0}_out")[0][2] == "10"
    assert ("kind", "sink") in clicks.query("DESCRIBE SINK {0}_out")
    assert "INTO KAFKA" in str(clicks.query("SHOW CREATE SINK {0}_out"))
    assert clicks.query("SHOW MATERIALIZED VIEWS") == []
    assert clicks.query("SELECT relname FROM pg_class WHERE relname LIKE 'sink%'") == []

    for statement, reason in [
        ("CREATE SINK back FROM {0}_out INTO KAFKA (topic = '{0}')", "cycle"),
        ("CREATE SINK {0}_out FROM {0} INTO KAFKA (topic = 'x')", "already exists"),
        ("CREATE OR REPLACE SINK {0}_out FROM {0} INTO KAFKA (topic = 'x')", "keeps the topic"),
        (
            "CREATE OR REPLACE SINK {0}_out FROM {0}_users INTO KAFKA (topic = '{0}_out')",
            "between events and upserts",
        ),
        ("CHECK SINK {0}_out", "cannot be checked"),
        ("DROP SOURCE {0}", "the sink public"),
        ("DROP SINK {0}_out DELETE TOPIC", "uses it"),
    ]:
        with pytest.raises(psycopg.Error, match=reason):
            clicks.query(statement)

    group = status(dev, clicks)["group"]
    clicks.query("DROP SINK {0}_next DELETE TOPIC")
    clicks.query("DROP SINK {0}_twin")
    clicks.query("DROP SOURCE {0}_out")
    clicks.query("DROP SINK {0}_out DELETE TOPIC")
    until(lambda: group not in str(clicks.producer.list_topics(timeout=120).topics))


def test_a_file_replaces_its_sinks(start_dev, tmp_path):
    dev = start_dev()
    clicks = Clicks(dev.addresses["kafka"], dev)
    clicks.add(100)
    clicks.sink("SELECT id FROM {0} WHERE ms >= 50", "key = 'id'")
    clicks.sink("TABLE {0}_users", name="people")
    clicks.output()

    def sql(*arguments):
        return run(MAINSTEM, "sql", *arguments, "--url", dev.addresses["sql"])

    file = tmp_path / "events.sql"
    file.write_text(sql("export"))
    assert "sink" not in sql("plan", file)
    file.write_text(file.read_text().replace("ms >= 50", "ms >= 90"))
    assert "sink" in sql("apply", file)
    clicks.add(100)
    assert len(clicks.output()) == 60

    file.write_text(file.read_text().split("CREATE SINK")[0])
    sql("apply", file, "--prune")
    assert dev.query("SHOW SINKS") == []
