"""Materialized views that keep events for some time, and the watermarks that they pass on."""

import json
import random
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psycopg
import pytest
from confluent_kafka.admin import AdminClient, ConfigResource
from psycopg.rows import dict_row
from sinks import DurableDev, await_rows, execute
from timed_fixtures import flushed, statuses

from suitekit.processes import CommandError, kill, run
from suitekit.servers import MAINSTEM, Dev, Server

WEEK = "WITH (retention = '7 days')"
TYPED = r"""SELECT id, id AS "ID", id / 3.0 third, 1.50::numeric(6, 2) fixed, 1e40 huge,
    'NaN'::float8 nan, '-0'::float8 zero, 1e-300::float8 tiny, 0.1::real small, id > 1 big,
    E'é"\n' word, '' empty, 'a'::varchar(3) short, date '1996-07-04' AS day,
    timestamp 'infinity' never, timestamptz '1969-01-01 01:02:03.456789+02' instant,
    time '01:02:03.4' clock, interval '1 month -2 seconds' span, '\x00ff'::bytea raw,
    ARRAY[id, NULL] list, ARRAY['a,b', 'NULL'] words, '{"a": [1.0]}'::jsonb document,
    'null'::jsonb json_null, '"1"'::jsonb json_text, NULL::jsonb nothing, '{"b":  1}'::json spaced,
    'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid tag"""


def send(dev: Dev, topic: str, ids: Iterable[object]) -> None:
    dev.produce(topic, (json.dumps({"id": it}) for it in ids))


def declare(dev: Dev, name: str, columns: str = "id int") -> None:
    dev.command("topic", "create", name, "--partitions", 3)
    dev.query(f"CREATE SOURCE {name} ({columns}) FROM KAFKA (topic = '{name}')")


def retention_of(dev: Dev, topic: str) -> timedelta:
    admin = AdminClient({"bootstrap.servers": dev.addresses["kafka"]})
    [settings] = admin.describe_configs([ConfigResource("topic", topic)]).values()
    return timedelta(milliseconds=int(settings.result()["retention.ms"].value))


def warnings_of(dev: Dev, statement: str) -> str:
    notices = []
    with dev.connect() as connection:
        connection.add_notice_handler(lambda it: notices.append(it.message_primary))
        connection.execute(statement)
    return "\n".join(notices)


def test_all_types_come_back_as_postgres_has_them(dev: Dev, postgres: Server) -> None:
    declare(dev, "numbers")
    send(dev, "numbers", [1, 2, 2])
    dev.query(f"CREATE MATERIALIZED VIEW typed {WEEK} AS {TYPED} FROM numbers")
    expected = postgres.psql("SET TIME ZONE UTC", f"{TYPED} FROM unnest(ARRAY[1, 2, 2]) id")
    assert dev.psql("SET TIME ZONE UTC", "TABLE typed ORDER BY 1") == expected


def test_events_are_stored_once_and_their_expiry_retracts_nothing(dev: Dev) -> None:
    declare(dev, "hits")
    send(dev, "hits", range(10_000))
    dev.query(f"""CREATE MATERIALIZED VIEW even {WEEK} AS SELECT id FROM hits WHERE id % 2 = 0;
        CREATE MATERIALIZED VIEW total AS SELECT count(*), max(id) FROM even""")
    assert retention_of(dev, "even") == timedelta(days=7)
    assert dev.query("SELECT (SELECT count(*) FROM even), count FROM total") == [(5000, 5000)]
    sizes = statuses(dev.addresses["sql"])
    assert sizes["even"]["stateBytes"] + sizes["total"]["stateBytes"] < 2000

    dev.command("topic", "empty", "even", "--yes")
    send(dev, "hits", [3, 4])
    assert flushed(dev, "total") == [(5001, 9998)]
    assert dev.query("TABLE even") == [(4,)]
    with dev.connect() as connection:
        assert next(connection.cursor(row_factory=dict_row).stream("SUBSCRIBE even"))["id"] == 4


def test_a_replacement_keeps_events_and_readers(dev: Dev) -> None:
    declare(dev, "taps")
    send(dev, "taps", [1])
    dev.query(f"CREATE MATERIALIZED VIEW kept {WEEK} AS TABLE taps")
    dev.query("CREATE MATERIALIZED VIEW summed AS SELECT sum(id) FROM kept")
    for days in [30, 1]:
        dev.query(f"""CREATE OR REPLACE MATERIALIZED VIEW kept WITH (retention = '{days} days')
            AS SELECT id, 10 / id tenth FROM taps""")
        assert retention_of(dev, "kept") == timedelta(days=days)

    send(dev, "taps", [0, 2, "bad"])
    assert flushed(dev, "summed") == [(3,)]
    assert dev.query("TABLE kept ORDER BY 1") == [(1, None), (2, 5)]
    assert "left out 2 rows" in warnings_of(dev, "TABLE kept")

    dev.query("DROP MATERIALIZED VIEW kept CASCADE")
    assert "anew" in warnings_of(dev, f"CREATE MATERIALIZED VIEW kept {WEEK} AS TABLE taps")
    assert dev.query("TABLE kept ORDER BY 1") == [(0,), (1,), (2,)]
    dev.query("DROP MATERIALIZED VIEW kept DELETE TOPIC")


@pytest.mark.parametrize("harm", ["lack", "repeat"])
def test_a_dropped_view_starts_anew_only_if_its_harm_is_accepted(dev: Dev, harm: str) -> None:
    source, view = f"knocks_{harm}", f"noted_{harm}"
    create = f"CREATE MATERIALIZED VIEW {view} WITH (retention = '7 days'{{}}) AS TABLE {source}"
    declare(dev, source)
    send(dev, source, [1])
    dev.query(create.format(""))
    assert flushed(dev, view) == [(1,)]

    if harm == "lack":
        dev.command("topic", "empty", source, "--yes")
    else:
        dev.query(f"CREATE SINK told FROM {view} INTO KAFKA (topic = 'told')")
    dev.query(f"DROP MATERIALIZED VIEW {view} CASCADE")
    with pytest.raises(psycopg.Error, match=f"would {harm}"):
        dev.query(create.format(""))

    dev.query("DROP SINK IF EXISTS told")
    dev.query(create.format(", history = 'discard'"))
    assert flushed(dev, view) == ([] if harm == "lack" else [(1,)])


def test_apply_discards_no_events_unless_that_is_accepted(dev: Dev, tmp_path: Path) -> None:
    def apply(kind: str, *flags: str) -> None:
        path.write_text(f"""CREATE SOURCE beats (id {kind}) FROM KAFKA (topic = 'beats');
            CREATE MATERIALIZED VIEW heard {WEEK} AS SELECT id FROM beats;""")
        run(MAINSTEM, "sql", "apply", path, *flags, "--url", dev.addresses["sql"])

    path = tmp_path / "beats.sql"
    apply("int")
    send(dev, "beats", [1])
    assert flushed(dev, "heard") == [(1,)]
    dev.command("topic", "empty", "beats", "--yes")
    send(dev, "beats", [2])

    with pytest.raises(CommandError, match=r"\w\. Undo that edit.*accept-loss"):
        apply("text")
    assert sorted(flushed(dev, "heard")) == [(1,), (2,)]
    apply("text", "--accept-loss")
    assert flushed(dev, "heard") == [("2",)]


def test_a_total_over_such_a_view_skips_no_bad_record_unasked(dev: Dev) -> None:
    declare(dev, "intact")
    dev.query(f"CREATE MATERIALIZED VIEW spoiled {WEEK} AS SELECT id FROM intact")
    dev.query("CREATE MATERIALIZED VIEW spoiled_sum AS SELECT sum(id) FROM spoiled")
    send(dev, "intact", [1, 2])
    send(dev, "spoiled", ["many"])
    with pytest.raises(psycopg.DataError, match="do not fit"):
        flushed(dev, "spoiled_sum")

    total = "SELECT sum(id) FROM spoiled"
    with dev.connect() as connection:
        with pytest.raises(psycopg.DataError, match="does not fit the materialized view"):
            connection.execute(total)
        connection.execute("SET ksql.fail.on.deserialization.error = false")
        assert connection.execute(total).fetchall() == [(3,)]

    dev.query("ALTER MATERIALIZED VIEW spoiled_sum SET (on_error = 'skip')")
    assert flushed(dev, "spoiled_sum") == [(3,)]
    dev.query("DROP SOURCE intact CASCADE")


def test_refusals(dev: Dev) -> None:
    declare(dev, "logs")
    declare(dev, "other")
    dev.query(f"CREATE MATERIALIZED VIEW recent {WEEK} AS TABLE logs")
    dev.query("CREATE MATERIALIZED VIEW whole AS TABLE logs")
    put = "CREATE OR REPLACE MATERIALIZED VIEW"
    for statement, reason in {
        f"{put} v {WEEK} AS SELECT count(*) FROM logs": "only appends",
        f"{put} v WITH (retention = '1 month') AS TABLE logs": "invalid value",
        f"{put} v WITH (retention = '1 day', format = 'avro') AS TABLE logs": "no option format",
        f"{put} v WITH (retention = '1 day', kafka_topic = 'other') AS TABLE logs": "new topic",
        f"{put} whole {WEEK} AS TABLE logs": "add or remove",
        f"{put} recent AS TABLE logs": "add or remove",
        f"{put} recent {WEEK} AS SELECT id::text FROM logs": "change the column",
        "CREATE INDEX ON recent (id)": "no indexes",
        "CREATE SINK s FROM other INTO KAFKA (topic = 'recent')": "belongs to",
        "INSERT INTO recent VALUES (1)": "materialized view",
    }.items():
        with pytest.raises(psycopg.Error, match=reason):
            dev.query(statement)


def test_watermarks_pass_through_two_views_and_a_kill(
    postgres: Server, dice: random.Random
) -> None:
    start = datetime.now(UTC).replace(minute=0, second=0, microsecond=0) - timedelta(days=1)

    def write(seconds: Iterable[int], partition: int, n: int) -> None:
        times = (start + timedelta(seconds=it + dice.random() * 4) for it in seconds)
        rows = [{"ts": it.isoformat(), "n": n} for it in times]
        dev.produce("ticks", map(json.dumps, rows), "--partition", str(partition))
        insert = "INSERT INTO ticks SELECT * FROM json_populate_recordset(NULL::ticks, %s)"
        postgres.query(insert, [json.dumps(rows)])

    dev = DurableDev()
    dev.command("topic", "create", "ticks", "--partitions", 2)
    postgres.query("CREATE TABLE ticks (ts timestamptz, n int)")
    execute(
        dev,
        """CREATE SOURCE ticks (ts timestamptz, n int, WATERMARK FOR ts AS ts - INTERVAL '5 s')
            FROM KAFKA (topic = 'ticks', idle_timeout = 'unlimited')""",
        """CREATE MATERIALIZED VIEW positive WITH (retention = '7 days', partitions = 2)
            AS SELECT n, ts FROM ticks WHERE n > 0""",
        f"""CREATE MATERIALIZED VIEW minutes {WEEK} AS SELECT date_trunc('minute', ts) ts, sum(n) n
            FROM positive GROUP BY 1 EMIT ON WINDOW CLOSE""",
        """CREATE MATERIALIZED VIEW hours WITH (partitions = 3) AS
            SELECT date_trunc('hour', ts), sum(n) FROM minutes GROUP BY 1 EMIT ON WINDOW CLOSE""",
    )
    hours = "SELECT date_trunc('hour', ts), sum(n)::numeric FROM ticks WHERE n > 0 GROUP BY 1"

    # One partition is hours ahead of the other.
    write(range(12_000), 0, n=1)
    write(range(4000), 1, n=2)
    await_rows(dev, "SELECT count(*) FROM hours", [(1,)])
    write(range(4000, 8000), 1, n=2)
    kill(dev.process)
    dev.start()
    write(range(8000, 12_000), 1, n=2)

    # Rows that the first view filters out still close the last hour.
    for partition in range(2):
        write([20_000], partition, n=0)
    await_rows(dev, "SELECT count(*) FROM hours", [(4,)])
    assert sorted(dev.query("TABLE hours")) == sorted(postgres.query(hours))
    assert dev.query("SELECT count(*) FROM positive") == [(24_000,)]
    dev.stop()
