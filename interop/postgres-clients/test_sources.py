"""A source has PostgreSQL's types, and the same rows in a query, a view and a subscription."""

import base64
import hmac
import json
import random
from collections.abc import Callable
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import psycopg
import pytest
from subscriber import Rows, Subscriber, ordered, with_warnings

from suitekit.servers import Dev, Server, folder, start_postgres, until
from suitekit.web import StatusError, fetch, http

COLUMNS = """id int NOT NULL, small smallint, exact numeric, price numeric(6, 2), ratio float8,
    flag bool, code varchar(3), uid uuid, day date, alarm time, local timestamp, moment timestamptz,
    tags text[], raw bytea, extra jsonb"""
RECORDS = [
    r"""{"id": 1, "small": -7, "exact": 12345678901234567890.123456789012345678901, "price": 119.988,
    "ratio": 1e-7, "flag": true, "code": "é\"", "uid": "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11",
    "day": "1969-02-28", "alarm": "23:59:59.999999", "local": "1960-01-31T10:00:00.123456",
    "moment": "2026-01-31T10:00:00.000001+02:00", "tags": ["a b", null], "raw": "\\x00ff",
    "extra": {"Nested": [1.10]}, "unknown": 1}""".replace("\n", ""),
    '{"id": "2", "exact": "1.05", "code": 12, "extra": "text", "flag": null}',
]
BAD_RECORDS = [
    '{"id": 1.5}',
    '{"small": 1}',
    '{"id": 3, "small": 40000}',
    '{"id": 3, "price": 10000}',
    '{"id": 3, "code": "long"}',
    '{"id": 3, "moment": 1700000000}',
    "[1]",
    "no JSON",
]


@pytest.fixture(scope="module")
def secrets() -> Path:
    return folder()


@pytest.fixture(scope="module")
def dev(start_dev: Callable[..., Dev], secrets: Path) -> Dev:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SQL_SECRET_SHOP", "sesame")
        patch.setenv("SHOP_HOOK", "sesame")
        return start_dev(
            f"mainstem.sql.secrets.dir={secrets}", "mainstem.sql.secret.variables=.*_HOOK"
        )


def follow(dev: Dev, source: str) -> closing[Subscriber]:
    dev.query(f"CREATE MATERIALIZED VIEW {source}_view AS TABLE {source}")
    return closing(Subscriber(dev, source))


def check_readers(dev: Dev, subscriber: Subscriber, expected: Rows) -> None:
    dev.query(f"FLUSH {subscriber.relation}_view")
    for suffix in ["", "_view"]:
        found = dev.query(f"TABLE {subscriber.relation}{suffix}")
        assert repr(ordered(found)) == repr(ordered(expected))
    subscriber.reach(expected)


def fill(postgres: Server, table: str) -> None:
    for record in RECORDS:
        postgres.query(
            f"INSERT INTO {table} SELECT * FROM json_populate_record(NULL::{table}, %s)", [record]
        )


def post(dev: Dev, source: str, body: str) -> tuple[int, dict]:
    status, answer = http("POST", f"{dev.addresses['sql']}/sources/{source}", body.encode())
    return status, json.loads(answer)


def test_records_are_read_as_postgres_reads_them(dev: Dev, postgres: Server) -> None:
    postgres.query(f"CREATE TABLE events ({COLUMNS})")
    fill(postgres, "events")
    dev.command("topic", "create", "events", "--partitions", 3)
    dev.query(f"CREATE SOURCE events ({COLUMNS}) FROM KAFKA (on_error = 'skip')")

    with follow(dev, "events") as subscriber:
        dev.produce("events", [*BAD_RECORDS, *RECORDS], "-p", "1")
        check_readers(dev, subscriber, postgres.query("TABLE events"))
        assert "skipped 8 records" in subscriber.warnings[-1]

    rows, warning = with_warnings(dev, "SELECT rowpartition, rowoffset, * FROM events")
    assert [it[:2] for it in rows] == [(1, 8), (1, 9)]
    assert 'offset 0 of events-1: column "id"' in warning
    assert "in part: 8" in with_warnings(dev, "TABLE events_view")[1]
    assert len(dev.query("DESCRIBE events")) == len(dev.query("TABLE events")[0])

    dev.produce("events", RECORDS)
    dev.command("topic", "empty", "events", "--yes")
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="deleted"):
        dev.query(f"SUBSCRIBE events WITH (progress, after = '{subscriber.moment}')")


def test_the_last_record_of_a_key_counts(dev: Dev, dice: random.Random) -> None:
    dev.command("topic", "create", "levels", "--partitions", 3)
    create = "CREATE SOURCE stock (item text PRIMARY KEY, n int) FROM KAFKA (topic = 'levels', key_format = 'text')"
    assert "expires" in with_warnings(dev, create)[1]
    dev.command("config", "set", "topic", "levels", "cleanup.policy=compact")
    until(lambda: with_warnings(dev, "TABLE stock") == ([], ""))

    latest = {}
    with follow(dev, "stock") as subscriber:
        for turn in range(5):
            # A bad row ends the subscription, which is resumed in these turns.
            misfit = "bad" if turn % 2 else None
            changes = [
                (f"item {dice.randrange(12)}", dice.choice([n, -n, None, misfit]))
                for n in range(20)
            ]
            latest.update(changes)
            lines = [f"{key}|{'' if n is None else json.dumps({'N': n})}" for key, n in changes]
            dev.produce("levels", lines, "-K", "|", "-Z", "-p", str(turn % 3))

            if "bad" in latest.values():
                with pytest.raises(psycopg.DataError, match="do not fit their source"):
                    dev.query("FLUSH stock_view; TABLE stock_view")
                dev.query("ALTER SOURCE stock SKIP BAD RECORDS")
                latest = {key: n for key, n in latest.items() if n != "bad"}

            if turn % 2:
                subscriber.resume(dev)
            check_readers(dev, subscriber, [it for it in latest.items() if isinstance(it[1], int)])

    dev.command("topic", "delete", "levels", "--yes")
    dev.command("topic", "create", "levels", "--partitions", 3)
    assert dev.query("TABLE stock") == []
    dev.query("DROP SOURCE stock CASCADE")


@pytest.mark.parametrize("form", ["json", "avro"])
def test_captured_changes_equal_their_table(
    dev: Dev, form: str, request: pytest.FixtureRequest
) -> None:
    shop = start_postgres("--wal_level=logical")
    request.addfinalizer(shop.stop)
    shop.query(f"CREATE TABLE t ({COLUMNS}, PRIMARY KEY (id))")
    fill(shop, "t")

    config = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.hostname": "127.0.0.1",
        "database.port": str(shop.port),
        "database.dbname": "postgres",
        "database.user": "ada",
        "topic.prefix": form,
    }
    for side in ["key", "value"]:
        config[f"{side}.converter"] = f"{form.title()}Converter"
        if form == "avro":
            config[f"{side}.converter.schema.registry.url"] = dev.addresses["registry"]
    dev.command("topic", "create", f"{form}.public.t")
    fetch(dev.addresses["connect"] + "/connectors", {"name": form, "config": config})

    options = f"topic = '{form}.public.t', format = '{form}', envelope = 'debezium'"
    dev.query(f"CREATE SOURCE in_{form} ({COLUMNS}, PRIMARY KEY (id)) FROM KAFKA ({options})")
    with follow(dev, f"in_{form}") as subscriber:
        for change in [
            "SELECT",
            "UPDATE t SET id = id * 10, price = -price",
            "DELETE FROM t WHERE flag",
        ]:
            shop.query(change)
            subscriber.reach(shop.query("TABLE t"))
            check_readers(dev, subscriber, shop.query("TABLE t"))
    fetch(f"{dev.addresses['connect']}/connectors/{form}", method="DELETE")


def test_protobuf_keeps_all_digits(dev: Dev, tmp_path: Path) -> None:
    schema = tmp_path / "order.proto"
    schema.write_text("""syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Order { fixed64 order_id = 1; google.protobuf.Timestamp placed = 2;
        int32 zero = 3; optional int32 absent = 4; repeated string tags = 5; }""")
    placed = datetime(2026, 1, 31, microsecond=123456, tzinfo=UTC)
    order = {"orderId": str(2**64 - 1), "placed": placed.isoformat(), "tags": ["a"]}
    options = ["--schema", str(schema), "--registry", dev.addresses["registry"]]
    dev.produce("orders", [json.dumps(order)], *options)

    columns = "order_id numeric, placed timestamptz, zero int, absent int, tags text[]"
    dev.query(f"CREATE SOURCE orders ({columns}) FROM KAFKA (format = 'protobuf')")
    assert dev.query("TABLE orders") == [(2**64 - 1, placed, 0, None, ["a"])]
    with follow(dev, "orders") as subscriber:
        check_readers(dev, subscriber, dev.query("TABLE orders"))


def test_a_webhook_returns_what_it_was_sent(dev: Dev) -> None:
    dev.query("CREATE SOURCE rates (rate numeric PRIMARY KEY) FROM WEBHOOK")
    post(dev, "rates", '[{"rate": 1.5}, {"rate": 1.50}]')
    assert dev.query("SELECT rate::text FROM rates") == [("1.50",)]

    dev.query("CREATE SOURCE wrapped (schema text, payload jsonb) FROM WEBHOOK")
    post(dev, "wrapped", '{"schema": null, "payload": {"n": 1}}')
    assert dev.query("TABLE wrapped") == [(None, {"n": 1})]


def test_no_scale_and_no_missing_value_is_guessed(dev: Dev) -> None:
    rows = [{"price": "1234"}, {"note": "__debezium_unavailable_value"}, {"price": "1.5"}]
    events = [f"{n}|{json.dumps({'op': 'u', 'after': row})}" for n, row in enumerate(rows)]
    dev.produce("bare", [*events, '{"id": 2, "shop": 1}|{"op": "d"}'], "-K", "|")
    dev.query(
        "CREATE SOURCE bare (id int PRIMARY KEY, price numeric, note text) FROM KAFKA (envelope = 'debezium')"
    )

    dev.query("ALTER SOURCE bare SKIP BAD RECORDS")
    found, warning = with_warnings(dev, "TABLE bare")
    assert found == [(2, 1.5, None)]
    assert "skipped 3 records" in warning


def test_a_webhook_takes_all_rows_of_a_body_or_none(dev: Dev) -> None:
    dev.query("CREATE SCHEMA hooks")
    dev.query(
        "CREATE SOURCE hooks.paid (id int PRIMARY KEY, n int) FROM WEBHOOK (max_body_bytes = 60)"
    )
    with follow(dev, "hooks.paid") as subscriber:
        assert post(dev, "hooks.paid", '{"id": 1,\n "n": 1}') == (200, {"rows": 1})
        assert post(dev, "hooks.paid", '[{"id": 1, "n": 5}, {"id": 2}]') == (200, {"rows": 2})
        assert post(dev, "hooks.paid", '{"id": 3}\n{"id": 3, "n": 7}\n') == (200, {"rows": 2})
        for body, status, reason in [
            ('[{"id": 9}, {"id": "x"}]', 400, 'row 2: column "id"'),
            ('{"n": 9}', 400, "null"),
            ('{"id": 9} {', 400, "no JSON"),
            ("", 400, "empty"),
            ('{"id": 9}'.ljust(61), 413, "max_body_bytes is 60"),
        ]:
            found, answer = post(dev, "hooks.paid", body)
            assert found == status
            assert reason in answer["message"]
        check_readers(dev, subscriber, [(1, 5), (2, None), (3, 7)])

    assert ("hooks.paid", "webhook", "hooks-paid", "json", "upsert") in dev.query("SHOW SOURCES")
    with pytest.raises(psycopg.errors.FeatureNotSupported, match="is a source"):
        dev.query("INSERT INTO hooks.paid VALUES (9)")
    dev.query("DROP SOURCE hooks.paid CASCADE")
    assert post(dev, "hooks.paid", "{}")[0] == 404
    dev.query("CREATE SOURCE hooks.paid (id int) FROM WEBHOOK")
    assert dev.query("SELECT count(*) FROM hooks.paid") == [(5,)]
    dev.query("DROP SOURCE hooks.paid DELETE TOPIC")
    assert "hooks-paid" not in dev.command("topic", "list").split()


def test_a_webhook_checks_its_token_or_signature(dev: Dev, secrets: Path) -> None:
    body = {"action": "opened"}

    def status(source: str, header: str, value: str) -> int:
        try:
            fetch(f"{dev.addresses['sql']}/sources/{source}", body, headers={header: value})
        except StatusError as error:
            return error.status
        return 200

    dev.query("CREATE SOURCE plain FROM WEBHOOK (token = SECRET 'env:SQL_SECRET_SHOP')")
    assert status("plain", "Authorization", "Bearer sesame") == 200
    assert status("plain", "Authorization", "Bearer sesam") == 401
    assert status("plain", "Other", "sesame") == 401
    assert dev.query("SELECT body FROM plain WHERE rowtime <= now()") == [(body,)]

    outside = folder() / "hooks"
    for path in (secrets / "hooks", outside):
        path.write_text("shop=sesame")
    for name, reference in [("by_env", "env:SHOP_HOOK"), ("by_key", f"file:{secrets}/hooks:shop")]:
        dev.query(f"CREATE SOURCE {name} FROM WEBHOOK (token = SECRET '{reference}')")
        assert status(name, "Authorization", "sesame") == 200
        assert status(name, "Authorization", "sesam") == 401
    for path in (outside, f"{secrets}/../{outside.parent.name}/hooks"):
        with pytest.raises(psycopg.Error, match="no properties file"):
            dev.query(f"CREATE SOURCE outside FROM WEBHOOK (token = SECRET 'file:{path}:shop')")

    (secrets / "key").write_text("first\n")
    dev.query("CREATE SOURCE signed FROM WEBHOOK (hmac = SECRET 'file:key', header = 'Signature')")
    signature = hmac.digest(b"first", json.dumps(body).encode(), "sha256")
    assert status("signed", "Signature", f"sha256={signature.hex()}") == 200
    assert status("signed", "Signature", base64.b64encode(signature).decode()) == 200
    assert status("signed", "Signature", "") == 401
    (secrets / "key").write_text("second")
    assert status("signed", "Signature", signature.hex()) == 401
    (secrets / "key").write_text("")
    assert status("signed", "Signature", signature.hex()) == 503
    assert dev.query("SELECT count(*) FROM signed") == [(2,)]


@pytest.mark.parametrize(
    ("rest", "reason"),
    [
        ("(n int) FROM KAFKA", "topic wrong does not exist"),
        ("FROM KAFKA", "needs its columns"),
        ("(n int) FROM KAFKA (envelope = 'upsert')", "PRIMARY KEY"),
        ("(n int) FROM KAFKA (format = 'xml')", "json, avro, text"),
        ("(n int) FROM KAFKA (topik = 'a')", "topik"),
        ("(n int DEFAULT 1) FROM WEBHOOK", "defaults"),
        ("FROM ELSEWHERE", "FROM KAFKA or FROM WEBHOOK"),
        ("FROM WEBHOOK (token = 'sesame')", "must not have a secret"),
        ("FROM WEBHOOK (token = SECRET 'env:TZ')", "SQL_SECRET_"),
        ("FROM WEBHOOK (token = SECRET 'file:folder/key')", "file:NAME"),
        ("FROM WEBHOOK (token = SECRET 'env:SQL_SECRET_NONE')", "not set"),
        ("FROM WEBHOOK (topic = '_confluent-ksql-other')", "read-only"),
    ],
)
def test_a_wrong_declaration_is_refused(dev: Dev, rest: str, reason: str) -> None:
    with pytest.raises(psycopg.Error, match=reason):
        dev.query(f"CREATE SOURCE wrong {rest}")


def test_a_bare_topic_has_the_members_that_its_schema_does_not_list(
    dev: Dev, tmp_path: Path
) -> None:
    address = {"type": "object", "properties": {"city": {"type": "string"}}}
    schema = tmp_path / "schema.json"
    schema.write_text(json.dumps({"type": "object", "properties": {"address": address}}))
    written = {"city": "Bern", "geo": {"Lat": 46.9}}
    dev.produce(
        "people",
        [json.dumps({"address": written})],
        "--schema",
        str(schema),
        "--registry",
        dev.addresses["registry"],
    )

    query = "SELECT address FROM people WHERE address -> 'geo' IS NOT NULL"
    dev.query(f"CREATE MATERIALIZED VIEW places AS {query}")
    assert dev.query(query) == dev.query("TABLE places") == [(written,)]
