"""Events, queries and plain views reach the sinks that Kafka Connect runs."""

import itertools
import json
import shutil
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from decimal import Decimal
from pathlib import Path
from threading import Event

import psycopg
import pytest
from confluent_kafka import Producer
from pyarrow import parquet
from services import Firestore, Realtime, Service
from sinks import DurableDev, Record, await_rows, await_status, execute, results
from targets import Iceberg, MariaDb, Sqlite

from suitekit.processes import CommandError, kill, run
from suitekit.servers import MAINSTEM, Dev, Server
from suitekit.waiting import until, until_matches
from suitekit.web import fetch

NUMBERS = itertools.count()
TYPED = """SELECT id, id * 0.25 price, id::numeric(6, 2) fixed, 0.1::float8 ratio, id > 1 big,
    'é"' || id word, date '1996-07-04' AS day, timestamp '2024-01-01 01:02:03.456789' AS local,
    timestamptz '1969-01-01 01:02:03.456789+02' instant, 'ab'::bytea raw, ARRAY[id, NULL] list,
    NULL::int nothing"""
MORE_TYPES = """, time '01:02:03.456789' clock, interval '1 day 2 seconds' span,
    '{"a": [1]}'::jsonb document, 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid tag"""


def send(dev: Dev, topic: str, ids: Iterable[int]) -> None:
    dev.produce(topic, (json.dumps({"id": it}) for it in ids))


def declare(dev: Dev, name: str) -> None:
    dev.command("topic", "create", name, "--partitions", 2)
    dev.query(f"CREATE SOURCE {name} (id int) FROM KAFKA (topic = '{name}')")


@pytest.fixture
def clicks(dev: Dev) -> Iterator[str]:
    """A source with three events, two of which are equal. Its sink gets the same name."""
    name = f"clicks{next(NUMBERS)}"
    declare(dev, name)
    send(dev, name, [1, 2, 2])
    yield name
    for sink, *_ in dev.query("SHOW SINKS"):
        dev.query(f"DROP SINK {sink} DELETE TOPIC")
    dev.query(f"DROP SOURCE {name} CASCADE")


def assert_ids(
    dev: Dev, sink: str, read: Callable[[], Iterable[Record]], expected: Iterable[int]
) -> list[Record]:
    """Reads the target once. After the flush, no event and no duplicate is still under way."""
    dev.query(f"FLUSH {sink}")
    rows = sorted(read(), key=lambda row: int(row["id"]))
    assert [int(row["id"]) for row in rows] == sorted(expected)
    return rows


def read_json(folder: Path) -> list[Record]:
    return [
        json.loads(line) for it in folder.rglob("*.json") for line in it.read_text().splitlines()
    ]


def own_topics(dev: Dev, sink: str) -> list[str]:
    return [it for it in dev.command("topic", "list").split() if it.startswith(f"{sink}-sink")]


def test_iceberg_and_parquet_have_the_types(dev: Dev, clicks: str, tmp_path: Path) -> None:
    def read_parquet() -> list[Record]:
        files = (tmp_path / "archive").rglob("*.parquet")
        return [row for it in files for row in parquet.ParquetFile(it).read().to_pylist()]

    lake, query = Iceberg(), f"{TYPED} FROM {clicks}"
    files = f"FILES (url = '{tmp_path}', format = 'parquet', interval_ms = 200)"
    dev.query(f"CREATE SINK {clicks} FROM ({query}) INTO {lake.into}")
    dev.query(f"CREATE SINK archive FROM ({query}) INTO {files}")
    for sink, read in [(clicks, lambda: lake.read(clicks)), ("archive", read_parquet)]:
        rows = assert_ids(dev, sink, read, [1, 2, 2])
        assert [tuple(row.values()) for row in rows] == dev.query(f"{query} ORDER BY id")


def test_lakes_and_files_are_partitioned(dev: Dev, clicks: str, tmp_path: Path) -> None:
    query = f"""SELECT id, timestamptz '2027-01-01 00:30+01' + id * interval '1 day' AS at,
        nullif(id, 2) AS odd FROM {clicks}"""
    create = f"CREATE SINK {{}} FROM ({query}) INTO {{}}"
    lake = Iceberg()
    for terms, error in [("day(id)", "id is int4"), ("day(gone)", "gone"), ("week(at)", "week")]:
        with pytest.raises(psycopg.Error, match=error):
            dev.query(create.format(clicks, lake.into_with(f"partition_by = '{terms}'")))

    dev.query(create.format(clicks, lake.into_with("partition_by = 'days(at), bucket(4, id)'")))
    assert_ids(dev, clicks, lambda: lake.read(clicks), [1, 2, 2])
    fields = lake.table(clicks).spec().fields
    assert [str(it.transform) for it in fields] == ["day", "bucket[4]"]

    for kind in ["json", "parquet"]:
        options = f"format = '{kind}', partition_by = 'day(at), odd', interval_ms = 200"
        into = f"FILES (url = '{tmp_path / kind}', table = 't', {options})"
        execute(dev, create.format(f"as_{kind}", into), f"FLUSH as_{kind}")
        root = tmp_path / kind / "t"
        assert {str(it.parent.relative_to(root)) for it in root.rglob(f"*.{kind}")} == {
            "at_day=2027-01-01/odd=1",
            "at_day=2027-01-02/odd=__HIVE_DEFAULT_PARTITION__",
        }


def test_postgres_has_the_types(dev: Dev, postgres: Server, clicks: str) -> None:
    postgres.query('CREATE SCHEMA "My.Shop"')
    into = f"JDBC (url = '{postgres.url}', schema = 'My.Shop', table = 'a.B')"
    dev.query(f"CREATE SINK {clicks} FROM ({TYPED}{MORE_TYPES} FROM {clicks}) INTO {into}")
    await_rows(postgres, 'SELECT count(*) FROM "My.Shop"."a.B"', [(3,)])

    found = postgres.query('TABLE "My.Shop"."a.B" ORDER BY id')
    expected = postgres.query(f"{TYPED}{MORE_TYPES} FROM unnest(ARRAY[1, 2, 2]) id")
    assert [row[3:] for row in found] == expected


def test_a_quotient_is_rounded_to_the_places_of_mariadb(dev: Dev, clicks: str) -> None:
    target = MariaDb()
    query = f"SELECT id, id / 3e15 AS share FROM {clicks}"
    dev.query(f"CREATE SINK {clicks} FROM ({query}) INTO {target.into}")
    first, *_ = assert_ids(dev, clicks, lambda: target.read(clicks), [1, 2, 2])
    target.stop()
    assert Decimal(first["share"]) == round(1 / Decimal("3e15"), 30)


def test_http_gets_plain_rows_after_an_outage(dev: Dev, clicks: str) -> None:
    with Service() as service:
        service.status = 503
        dev.query(f"CREATE VIEW public.doubled AS SELECT id * 2 id FROM {clicks}")
        dev.query(f"CREATE SINK {clicks} FROM doubled INTO HTTP (url = '{service.url}')")
        await_status(dev, clicks, "503")
        until("a delay", lambda: int(dev.query("SHOW SINKS")[0][5] or 0) > 1000)
        dev.query("FLUSH")
        with dev.connect() as connection, pytest.raises(psycopg.errors.QueryCanceled):
            connection.execute("SET statement_timeout = 1000")
            connection.execute(f"FLUSH {clicks}")

        service.status = 200
        assert assert_ids(dev, clicks, lambda: service.rows, [2, 4, 4])[0] == {"id": 2}
        until_matches(lambda: dev.query("SHOW SINKS")[0][5:], ("0", ""))


def test_equal_events_are_different_documents(dev: Dev, clicks: str) -> None:
    with Realtime() as tree, Firestore() as store:
        dev.query(f"CREATE SINK tree FROM {clicks} INTO FIREBASE (url = '{tree.url}')")
        dev.query(
            f"CREATE SINK store FROM {clicks} INTO FIRESTORE (project = 'p', url = '{store.url}')"
        )
        assert_ids(dev, "tree", lambda: tree.documents.values(), [1, 2, 2])
        until_matches(lambda: sum(f"/{clicks}/" in path for path in store.documents), 3)


def test_a_number_that_does_not_fit_is_rejected_and_stops_nothing(dev: Dev, clicks: str) -> None:
    lake = Iceberg()
    dev.query(f"CREATE SINK {clicks} FROM (SELECT id, id * 5e-21 n FROM {clicks}) INTO {lake.into}")
    assert_ids(dev, clicks, lambda: lake.read(clicks), [2, 2])
    assert "decimal(38, 20)" in str(dev.query(f"SHOW REJECTED ROWS FROM {clicks}"))


def test_a_refused_event_is_a_dead_letter_in_json(dev: Dev, clicks: str) -> None:
    target, queue = Sqlite(), f"{clicks}_refused"
    options = f"""'all', "errors.deadletterqueue.topic.name" = '{queue}'"""
    into = f'{target.into[:-1]}, "errors.tolerance" = {options})'
    query = f"SELECT id, jsonb_build_array(id, 'a') doc FROM {clicks} WHERE id > 2"
    dev.query(f"CREATE SINK {clicks} FROM ({query}) INTO {into}")
    send(dev, clicks, [3])
    assert assert_ids(dev, clicks, lambda: target.read(clicks), [3])[0]["doc"] == '[3, "a"]'

    target.query(f"CREATE UNIQUE INDEX once ON {clicks} (id)")
    send(dev, clicks, [3])
    dev.query(f"FLUSH {clicks}")
    assert dev.query(f'SELECT id, doc FROM topics."{queue}"') == [(3, '[3, "a"]')]


def test_a_replacement_adds_a_column_and_repeats_nothing(dev: Dev, clicks: str) -> None:
    lake = Iceberg()
    dev.query(f"CREATE SINK {clicks} FROM {clicks} INTO {lake.into}")
    assert_ids(dev, clicks, lambda: lake.read(clicks), [1, 2, 2])

    into = lake.into.replace("= 200", "= 300")
    dev.query(f"CREATE OR REPLACE SINK {clicks} FROM (SELECT id, -id n FROM {clicks}) INTO {into}")
    send(dev, clicks, [3])
    rows = assert_ids(dev, clicks, lambda: lake.read(clicks), [1, 2, 2, 3])
    assert [row["n"] for row in rows] == [None, None, None, -3]

    with pytest.raises(psycopg.Error, match=r"[Dd]rop"):
        dev.query(
            f"CREATE OR REPLACE SINK {clicks} FROM (SELECT count(*) FROM {clicks}) INTO {into}"
        )
    for statement in ["CHECK", "REFRESH"]:
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="events"):
            dev.query(f"{statement} SINK {clicks}")


def test_a_new_filter_does_not_move_events_to_another_table(dev: Dev, clicks: str) -> None:
    lake = Iceberg()
    dev.query(f"CREATE SINK lake FROM {clicks} INTO {lake.into}")
    assert_ids(dev, "lake", lambda: lake.read(clicks), [1, 2, 2])

    replace = f"CREATE OR REPLACE SINK lake FROM (SELECT * FROM {clicks} WHERE id > 3) INTO "
    with pytest.raises(psycopg.Error, match=f"table = '{clicks}'"):
        dev.query(replace + lake.into)
    dev.query(replace + lake.into.replace("(", f"(table = '{clicks}', ", 1))
    send(dev, clicks, [3, 4])
    assert_ids(dev, "lake", lambda: lake.read(clicks), [1, 2, 2, 4])
    dev.query("DROP SINK lake")


def test_a_new_filter_does_not_move_events_to_another_namespace(dev: Dev, clicks: str) -> None:
    lake = Iceberg()
    execute(dev, "CREATE SCHEMA lake", f"CREATE VIEW lake.seen AS TABLE {clicks}")
    by_default = lake.into.replace("namespace = 'lake', ", "")
    dev.query(f"CREATE SINK seen FROM lake.seen INTO {by_default}")

    replace = "CREATE OR REPLACE SINK seen FROM (SELECT * FROM lake.seen WHERE id > 0) INTO "
    with pytest.raises(psycopg.Error, match="namespace = 'lake'"):
        dev.query(replace + by_default)
    dev.query(replace + lake.into)
    assert_ids(dev, "seen", lambda: lake.read("seen"), [1, 2, 2])


def test_only_a_committed_replacement_changes_the_target(dev: Dev, clicks: str) -> None:
    commands = next(
        it for it in dev.command("topic", "list", "--internal").split() if "command_topic" in it
    )
    config = f"{dev.addresses['connect']}/connectors/{clicks}-sink/config"
    sink = f"CREATE OR REPLACE SINK {clicks} FROM {clicks} INTO HTTP (url = '{{}}')"
    with Service() as old, Service() as new:
        dev.query(sink.format(old.url))
        assert_ids(dev, clicks, lambda: old.rows, [1, 2, 2])
        old_settings = json.loads(fetch(config))

        dev.command("config", "set", "topic", commands, "max.message.bytes=100")
        with pytest.raises(psycopg.Error, match="command topic"):
            dev.query(sink.format(new.url))
        dev.command("config", "set", "topic", commands, "max.message.bytes=1048588")
        assert json.loads(fetch(config)) == old_settings

        # A crash just after the command would leave the old settings too.
        dev.query(sink.format(new.url))
        assert new.url in fetch(config)
        fetch(config, old_settings, "PUT")
        await_status(dev, clicks, f"REFRESH SINK {clicks}")
        dev.query(f"REFRESH SINK {clicks}")
        assert new.url in fetch(config)
        await_status(dev, clicks, "running")


@pytest.mark.parametrize(
    ("name", "value"), [("isolation.level", "read_uncommitted"), ("auto.offset.reset", "latest")]
)
def test_consumer_settings_that_change_the_events_are_refused(
    dev: Dev, clicks: str, tmp_path: Path, name: str, value: str
) -> None:
    into = f"""FILES (url = '{tmp_path}', "consumer.override.{name}" = '{value}')"""
    with pytest.raises(psycopg.Error, match=f"{name} itself"):
        dev.query(f"CREATE SINK {clicks} FROM {clicks} INTO {into}")


def test_a_query_that_updates_keeps_a_table_equal(dev: Dev, postgres: Server, clicks: str) -> None:
    sink = f"""SINK {clicks} FROM (SELECT id, count(*) n FROM {clicks} GROUP BY id)
        INTO JDBC (url = '{postgres.url}')"""
    dev.query(f"CREATE {sink}")
    await_rows(postgres, f"SELECT id, n FROM {clicks}", [(1, 1), (2, 2)])
    send(dev, clicks, [1])
    await_rows(postgres, f"SELECT id, n FROM {clicks}", [(1, 2), (2, 2)])

    dev.query(f"CREATE OR REPLACE {sink.replace('count(*)', 'sum(id)')}")
    await_rows(postgres, f"SELECT id, n FROM {clicks}", [(1, 2), (2, 4)])
    assert results(dev, clicks) == {clicks: "equal"}
    assert dev.query("SHOW MATERIALIZED VIEWS") == []
    assert [row[0] for row in dev.query("SHOW SINKS")] == [clicks]

    dev.query(f"DROP SINK {clicks}")
    until_matches(lambda: own_topics(dev, clicks), [])


def test_a_total_of_a_stream_stops_its_table_while_it_lacks_a_record(
    dev: Dev, postgres: Server, clicks: str
) -> None:
    define = f"""CREATE OR REPLACE SINK {clicks} FROM (SELECT sum(12 / id) AS total FROM {clicks})
        INTO JDBC (url = '{postgres.url}'{{}})"""
    total = f"SELECT total FROM {clicks}"
    dev.query(define.format(""))
    await_rows(postgres, total, [(24,)])

    dev.produce(clicks, ['{"id": "many"}'])
    await_status(dev, clicks, "do not fit their source")
    dev.query(f"ALTER SOURCE {clicks} SKIP BAD RECORDS")
    send(dev, clicks, [12])
    await_rows(postgres, total, [(25,)])

    send(dev, clicks, [0])
    await_status(dev, clicks, "division by zero")
    dev.command("topic", "empty", clicks, "--yes")
    send(dev, clicks, [6])
    assert postgres.query(total) == [(25,)]

    dev.query(define.format(", on_error = 'skip'"))
    await_rows(postgres, total, [(27,)])


def test_delivered_events_leave_the_sinks_topic(dev: Dev, clicks: str) -> None:
    with Service() as service:
        dev.query(f"CREATE SINK {clicks} FROM {clicks} INTO HTTP (url = '{service.url}')")
        assert_ids(dev, clicks, lambda: service.rows, [1, 2, 2])
        [topic] = own_topics(dev, clicks)
        until_matches(lambda: dev.query(f'SELECT count(*) FROM topics."{topic}"'), [(0,)])

        send(dev, clicks, [3])
        assert_ids(dev, clicks, lambda: service.rows, [1, 2, 2, 3])
        dev.query(f"DROP SINK {clicks} DELETE TOPIC")
        until_matches(lambda: own_topics(dev, clicks), [])


@contextmanager
def steady_load(dev: Dev, topic: str, ids: Iterator[int]) -> Iterator[None]:
    def keep_sending() -> None:
        producer = Producer({"bootstrap.servers": dev.addresses["kafka"], "log_level": 0})
        while not is_done.wait(0.005):
            producer.produce(topic, json.dumps({"id": next(ids)}))
        producer.purge()

    is_done = Event()
    with ThreadPoolExecutor() as threads:
        load = threads.submit(keep_sending)
        try:
            yield
        finally:
            is_done.set()
        load.result()


def test_each_event_arrives_once_through_kills(postgres: Server, tmp_path: Path) -> None:
    dev, lake = DurableDev(), Iceberg()
    declare(dev, "visits")
    # No key of this table would hide a repeated event.
    postgres.query("CREATE TABLE hits (id int, seen timestamptz DEFAULT now())")
    into_hits = f"JDBC (url = '{postgres.url}', table = 'hits')"
    execute(
        dev,
        f"CREATE SINK lake FROM visits INTO {lake.into}",
        f"CREATE SINK files FROM visits INTO FILES (url = '{tmp_path}', interval_ms = 200)",
        f"CREATE SINK copy FROM visits INTO JDBC (url = '{postgres.url}')",
        f"CREATE SINK hits FROM (SELECT id FROM visits) INTO {into_hits}",
    )
    targets = {
        "lake": lambda: lake.read("visits"),
        "files": lambda: read_json(tmp_path / "visits"),
        "copy": lambda: [{"id": it} for (it,) in postgres.query("SELECT id FROM visits")],
        "hits": lambda: [{"id": it} for (it,) in postgres.query("SELECT id FROM hits")],
    }

    ids = itertools.count()
    interrupted = set()
    waiting = "SELECT DISTINCT relation FROM pg_locks WHERE NOT granted"
    for _ in range(2):
        with steady_load(dev, "visits", ids), postgres.connect() as blocker:
            until("an event", lambda: dev.query("TABLE visits LIMIT 1"))
            execute(dev, *(f"FLUSH {it}" for it in targets))
            blocker.execute("BEGIN; LOCK visits, hits")
            until("two open writes", lambda: len(postgres.query(waiting)) >= 2)
            kill(dev.process)

        counts = {sink: len(read()) for sink, read in targets.items()}
        dev.start()
        sent = [it for (it,) in dev.query("TABLE visits")]
        interrupted.update(sink for sink, count in counts.items() if count < len(sent))

    assert interrupted == set(targets)
    for sink, read in targets.items():
        assert_ids(dev, sink, read, sent)
    dev.stop()


def test_a_sink_that_is_created_again_overwrites_no_file(
    dev: Dev, clicks: str, tmp_path: Path
) -> None:
    for copies in [1, 2]:
        dev.query(
            f"CREATE SINK again FROM {clicks} INTO FILES (url = '{tmp_path}', interval_ms = 0)"
        )
        assert_ids(dev, "again", lambda: read_json(tmp_path / clicks), [1, 2, 2] * copies)
        dev.query("DROP SINK again DELETE TOPIC")


@pytest.mark.parametrize("name", ["first", "second"])
def test_a_dropped_sink_delivers_first_and_its_successor_repeats_nothing(
    dev: Dev, clicks: str, name: str
) -> None:
    lake = Iceberg()
    dev.query(f"CREATE SINK first FROM {clicks} INTO {lake.into}")
    execute(dev, "FLUSH", "DROP SINK first")
    assert sorted(it["id"] for it in lake.read(clicks)) == [1, 2, 2]

    send(dev, clicks, [3])
    dev.query(f"CREATE OR REPLACE SINK {name} FROM {clicks} INTO {lake.into}")
    assert_ids(dev, name, lambda: lake.read(clicks), [1, 2, 2, 3])


def test_an_emptied_target_lacks_no_event_unasked(dev: Dev, clicks: str, tmp_path: Path) -> None:
    create = f"CREATE SINK refilled FROM {clicks} INTO FILES (url = '{tmp_path}', interval_ms = 0)"
    execute(dev, create, "FLUSH refilled", "DROP SINK refilled")
    shutil.rmtree(tmp_path / clicks)

    advice = "DROP SINK public.refilled DELETE TOPIC"
    with pytest.raises(psycopg.Error, match=advice):
        dev.query(create)
    execute(dev, advice, create)
    assert_ids(dev, "refilled", lambda: read_json(tmp_path / clicks), [1, 2, 2])


def test_only_delete_topic_drops_events_that_wait(dev: Dev, clicks: str) -> None:
    with Service() as service:
        dev.query(f"CREATE SINK {clicks} FROM {clicks} INTO HTTP (url = '{service.url}')")
        dev.query(f"FLUSH {clicks}")
        connector = f"{dev.addresses['connect']}/connectors/{clicks}-sink"
        fetch(f"{connector}/stop", method="PUT")
        until_matches(lambda: fetch(f"{connector}/status"), '"tasks":[]')
        send(dev, clicks, [3])
        dev.query("FLUSH")

        with pytest.raises(psycopg.Error, match=f"DROP SINK {clicks} DELETE TOPIC"):
            dev.query(f"DROP SINK {clicks}")
        dev.query(f"DROP SINK {clicks} DELETE TOPIC")
        until_matches(lambda: own_topics(dev, clicks), [])


FILE = """
CREATE SOURCE pages (id int) FROM KAFKA (topic = 'pages');
CREATE MATERIALIZED VIEW recent WITH (retention = '1 day') AS SELECT id FROM pages;
CREATE SINK lake FROM recent INTO {lake};
CREATE SINK counts FROM (SELECT id, count(*) FROM pages GROUP BY id) INTO {lake};
CREATE SINK hook FROM (SELECT id FROM pages WHERE id > {least}) INTO HTTP (url = '{url}');
"""


def test_apply_replaces_exports_and_prunes(start_dev: Callable[..., Dev], tmp_path: Path) -> None:
    def sql(*arguments: object) -> str:
        return run(MAINSTEM, "sql", *arguments, "--url", dev.addresses["sql"])

    dev, lake, path = start_dev(), Iceberg(), tmp_path / "site.sql"
    with Service() as service:
        for least, expected in [(0, [1, 2]), (1, [1, 2, 2])]:
            path.write_text(FILE.format(lake=lake.into, least=least, url=service.url))
            sql("apply", path)
            sql("plan", path, "--check")
            send(dev, "pages", [1, 2])
            assert_ids(dev, "hook", lambda: service.rows, expected)
    assert_ids(dev, "lake", lambda: lake.read("recent"), [1, 1, 2, 2])
    assert_ids(dev, "counts", lambda: lake.read("counts"), [1, 2])

    path.write_text(sql("export"))
    sql("plan", path, "--check")
    path.write_text(FILE.splitlines()[1])
    sql("apply", path, "--prune")
    assert dev.query("SHOW SINKS") == []


def test_pruning_keeps_undelivered_events(dev: Dev, clicks: str, tmp_path: Path) -> None:
    def apply(text: str) -> None:
        path.write_text(f"CREATE SCHEMA kept; {text}")
        run(MAINSTEM, "sql", "apply", path, "--prune", "--url", dev.addresses["sql"])

    path = tmp_path / "hook.sql"
    connector = f"{dev.addresses['connect']}/connectors/hook-sink"
    with Service() as service:
        apply(f"CREATE SINK hook FROM {clicks} INTO HTTP (url = '{service.url}');")
        dev.query("FLUSH hook")
        fetch(f"{connector}/stop", method="PUT")
        until_matches(lambda: fetch(f"{connector}/status"), '"tasks":[]')
        send(dev, clicks, [3])
        dev.query("FLUSH")

        with pytest.raises(CommandError, match="not delivered"):
            apply("")
        with pytest.raises(psycopg.Error, match="stopped"):
            dev.query("FLUSH hook")

        fetch(f"{connector}/resume", method="PUT")
        await_status(dev, "hook", "running")
        assert_ids(dev, "hook", lambda: service.rows, [1, 2, 2, 3])
        apply("")
