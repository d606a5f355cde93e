"""Events, queries and plain views reach the sinks that Kafka Connect runs."""

import itertools
import json
from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from pathlib import Path

import psycopg
import pytest
from pyarrow import parquet
from services import Firestore, Realtime, Service, Snowflake
from sinks import DurableDev, Record, await_rows, await_status, execute, results
from targets import Iceberg, MariaDb, Sqlite, Target

from suitekit.processes import kill, run
from suitekit.servers import MAINSTEM, Dev, Server
from suitekit.waiting import eventually, until, until_matches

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
    dev.query(f"DROP SOURCE {name} CASCADE")


def await_ids(read: Callable[[], Iterable[Record]], expected: Iterable[int]) -> list[Record]:
    until("the target can be read", lambda: read() is not None, ignoring=(Exception,))
    until_matches(lambda: sorted(int(row["id"]) for row in read()), sorted(expected))
    return sorted(read(), key=lambda row: row["id"])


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
    for read in [lambda: lake.read(clicks), read_parquet]:
        rows = await_ids(read, [1, 2, 2])
        assert [tuple(row.values()) for row in rows] == dev.query(f"{query} ORDER BY id")


def test_postgres_has_the_types(dev: Dev, postgres: Server, clicks: str) -> None:
    postgres.query('CREATE SCHEMA "My.Shop"')
    into = f"JDBC (url = '{postgres.url}', schema = 'My.Shop', table = 'a.B')"
    dev.query(f"CREATE SINK {clicks} FROM ({TYPED}{MORE_TYPES} FROM {clicks}) INTO {into}")
    await_rows(postgres, 'SELECT count(*) FROM "My.Shop"."a.B"', [(3,)])

    found = postgres.query('TABLE "My.Shop"."a.B" ORDER BY id')
    expected = postgres.query(f"{TYPED}{MORE_TYPES} FROM unnest(ARRAY[1, 2, 2]) id")
    assert [row[3:] for row in found] == expected


@pytest.mark.parametrize("kind", [Sqlite, MariaDb])
def test_other_databases(dev: Dev, clicks: str, kind: type[Target]) -> None:
    target = kind()
    dev.query(f"CREATE SINK {clicks} FROM ({TYPED}{MORE_TYPES} FROM {clicks}) INTO {target.into}")
    first, *_ = await_ids(lambda: target.read(clicks), [1, 2, 2])
    target.stop()
    assert Decimal(first["price"]) == Decimal("0.25")
    assert "23:02:03.456789" in first["instant"]
    assert json.loads(first["list"]) == [1, None]


def test_http_gets_plain_rows_after_an_outage(dev: Dev, clicks: str) -> None:
    with Service() as service:
        service.status = 503
        dev.query(f"CREATE VIEW public.doubled AS SELECT id * 2 id FROM {clicks}")
        dev.query(f"CREATE SINK {clicks} FROM doubled INTO HTTP (url = '{service.url}')")
        await_status(dev, clicks, "503")
        service.status = 200
        assert await_ids(lambda: service.rows, [2, 4, 4])[0] == {"id": 2}


def test_equal_events_are_different_documents(dev: Dev, clicks: str) -> None:
    with Realtime() as tree, Firestore() as store:
        dev.query(f"CREATE SINK tree FROM {clicks} INTO FIREBASE (url = '{tree.url}')")
        dev.query(
            f"CREATE SINK store FROM {clicks} INTO FIRESTORE (project = 'p', url = '{store.url}')"
        )
        await_ids(lambda: tree.documents.values(), [1, 2, 2])
        until_matches(lambda: sum(f"/{clicks}/" in path for path in store.documents), 3)


def test_snowflake(dev: Dev, clicks: str) -> None:
    key = run("openssl", "genpkey", "-algorithm", "RSA")
    with Snowflake() as service:
        login = f"url = '{service.url}', user = 'ada', private_key = '{key}'"
        into = f"SNOWFLAKE ({login}, database = 'd', schema = 's', partitions = 1)"
        dev.query(f"CREATE SINK {clicks} FROM {clicks} INTO {into}")
        await_ids(lambda: [{k.lower(): v for k, v in it.items()} for it in service.rows], [1, 2, 2])


def test_a_number_that_does_not_fit_is_rejected_and_stops_nothing(dev: Dev, clicks: str) -> None:
    lake = Iceberg()
    dev.query(f"CREATE SINK {clicks} FROM (SELECT id, id * 5e-21 n FROM {clicks}) INTO {lake.into}")
    await_ids(lambda: lake.read(clicks), [2, 2])
    assert "decimal(38, 20)" in str(dev.query(f"SHOW REJECTED ROWS FROM {clicks}"))


def test_a_replacement_adds_a_column_and_repeats_nothing(dev: Dev, clicks: str) -> None:
    lake = Iceberg()
    dev.query(f"CREATE SINK {clicks} FROM {clicks} INTO {lake.into}")
    await_ids(lambda: lake.read(clicks), [1, 2, 2])

    into = lake.into.replace("= 200", "= 300")
    dev.query(f"CREATE OR REPLACE SINK {clicks} FROM (SELECT id, -id n FROM {clicks}) INTO {into}")
    send(dev, clicks, [3])
    rows = await_ids(lambda: lake.read(clicks), [1, 2, 2, 3])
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
    await_ids(lambda: lake.read(clicks), [1, 2, 2])

    replace = f"CREATE OR REPLACE SINK lake FROM (SELECT * FROM {clicks} WHERE id > 3) INTO "
    with pytest.raises(psycopg.Error, match=f"table = '{clicks}'"):
        dev.query(replace + lake.into)
    dev.query(replace + lake.into.replace("(", f"(table = '{clicks}', ", 1))
    send(dev, clicks, [3, 4])
    await_ids(lambda: lake.read(clicks), [1, 2, 2, 4])
    dev.query("DROP SINK lake")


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


def test_delivered_events_leave_the_sinks_topic(dev: Dev, clicks: str) -> None:
    with Service() as service:
        dev.query(f"CREATE SINK {clicks} FROM {clicks} INTO HTTP (url = '{service.url}')")
        await_ids(lambda: service.rows, [1, 2, 2])
        [topic] = own_topics(dev, clicks)
        until_matches(lambda: dev.query(f'SELECT count(*) FROM topics."{topic}"'), [(0,)])

        send(dev, clicks, [3])
        await_ids(lambda: service.rows, [1, 2, 2, 3])
        dev.query(f"DROP SINK {clicks}")
        until_matches(lambda: own_topics(dev, clicks), [])


def test_each_event_arrives_once_through_kills(postgres: Server, tmp_path: Path) -> None:
    dev, lake = DurableDev(), Iceberg()
    declare(dev, "visits")
    execute(
        dev,
        f"CREATE SINK lake FROM visits INTO {lake.into}",
        f"CREATE SINK files FROM visits INTO FILES (url = '{tmp_path}', interval_ms = 200)",
        f"CREATE SINK copy FROM visits INTO JDBC (url = '{postgres.url}')",
    )
    for start in [0, 5000]:
        send(dev, "visits", range(start, start + 5000))
        until("a file has new events", lambda n=start: len(read_json(tmp_path / "visits")) > n)
        kill(dev.process)
        dev.start()

    send(dev, "visits", [10_000])
    await_ids(lambda: eventually(lake.read, "visits"), range(10_001))
    await_ids(lambda: read_json(tmp_path / "visits"), range(10_001))
    await_rows(postgres, "SELECT count(*), count(DISTINCT id) FROM visits", [(10_001, 10_001)])
    dev.stop()


def test_a_sink_that_is_created_again_overwrites_no_file(
    dev: Dev, clicks: str, tmp_path: Path
) -> None:
    for copies in [1, 2]:
        dev.query(
            f"CREATE SINK again FROM {clicks} INTO FILES (url = '{tmp_path}', interval_ms = 0)"
        )
        await_ids(lambda: read_json(tmp_path / clicks), [1, 2, 2] * copies)
        dev.query("DROP SINK again")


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
            await_ids(lambda: service.rows, expected)
    await_ids(lambda: lake.read("recent"), [1, 1, 2, 2])
    await_ids(lambda: lake.read("counts"), [1, 2])

    path.write_text(sql("export"))
    sql("plan", path, "--check")
    path.write_text(FILE.splitlines()[1])
    sql("apply", path, "--prune")
    assert dev.query("SHOW SINKS") == []
