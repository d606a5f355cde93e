"""Sinks on several SQL servers. KAFKA names other brokers than Mainstem's."""

import json
import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from operator import itemgetter
from threading import Event

import psycopg
import pytest
from confluent_kafka import OFFSET_END, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from event_fixtures import (
    COLUMNS,
    FIRST_ROWS,
    JOIN,
    LOOKUP,
    WINDOWS,
    Clicks,
    assert_ordered,
    assert_origins,
    latest,
    read,
    values,
)
from pyiceberg.table import StaticTable

from suitekit.ports import free_port
from suitekit.processes import kill, run, running
from suitekit.servers import MAINSTEM, until
from suitekit.waiting import eventually
from suitekit.web import fetch, http

SHORT_SESSIONS = "ksql.streams.session.timeout.ms=6000"
FILTER = "SELECT * FROM {0} WHERE ms > 50"
TOTALS = "SELECT who, count(*), sum(ms) FROM {0} GROUP BY who"


@pytest.fixture(scope="module")
def kafka(start_dev):
    return os.environ.get("KAFKA") or start_dev().addresses["kafka"]


@pytest.fixture
def connect(kafka, tmp_path):
    """Returns the address of a worker in `tmp_path`, whose defaults would miss events."""
    url = f"http://127.0.0.1:{free_port()}"
    lines = [
        f"bootstrap.servers={kafka}",
        f"listeners={url}",
        "key.converter=StringConverter",
        "value.converter=StringConverter",
        "offset.storage.file.filename=offsets",
        "consumer.auto.offset.reset=latest",
    ]
    (tmp_path / "worker.properties").write_text("\n".join(lines))
    with running([MAINSTEM, "connect", "run", "worker.properties"], tmp_path):
        until(lambda: http("GET", f"{url}/health")[0] == 200)
        yield url


def group_of(server, sink):
    views = json.loads(fetch(f"{server.http}/views"))["views"]
    return next(it["group"] for it in views if it["name"] == f"public.{sink}")


def server_of(committed):
    """Returns the server that a worker's report names."""
    # The client reads beyond the end of the metadata.
    try:
        report = committed.metadata.encode()
    except UnicodeDecodeError as error:
        report = error.object
    return re.search(rb'"server":(\d+)', report)[1]


def test_outputs_equal_their_queries_through_kills(kafka, start_sql_server):
    servers = [start_sql_server(kafka, SHORT_SESSIONS) for _ in range(2)]
    clicks = Clicks(kafka, servers[0])
    clicks.add(4000)
    clicks.sink(FILTER, name="filter")
    clicks.sink(LOOKUP, "workers = 2", "lookup")
    clicks.sink(FIRST_ROWS, name="first")
    clicks.sink(JOIN, "workers = 2", "join")
    clicks.sink(WINDOWS + " EMIT ON WINDOW CLOSE", "key = 'who'", "windows")
    clicks.sink(TOTALS, name="totals")
    clicks.query("FLUSH")

    is_done = Event()

    def keep_clicking():
        while not is_done.wait(0.1):
            clicks.add(5)

    with ThreadPoolExecutor() as threads:
        load = threads.submit(keep_clicking)
        try:
            for workers, (victim, survivor) in enumerate([servers, servers[::-1]], 3):
                clicks.query("FLUSH")
                kill(victim.process)
                clicks.server = survivor
                # The old generation has lost a worker, probably within an epoch.
                clicks.sink(JOIN, f"workers = {workers}", "join")
                victim.start()
        finally:
            is_done.set()
        load.result()

    for name, query in [
        ("filter", FILTER),
        ("lookup", LOOKUP),
        ("first", FIRST_ROWS + " ORDER BY who, ms, id"),
    ]:
        records = clicks.output(name)
        clicks.assert_equal(records, query)
        assert_origins(records)
        assert_ordered(records)

    clicks.assert_equal(clicks.output("join"), JOIN)
    clicks.assert_equal(latest(clicks.output("totals")), TOTALS)
    clicks.close_windows()
    clicks.assert_equal(clicks.output("windows"), WINDOWS)
    assert_ordered(clicks.output("windows"), "window_end")
    for server in servers:
        server.stop()


@pytest.mark.parametrize("service", ["typed", "file"])
def test_the_three_statements_run_as_written(kafka, start_sql_server, connect, tmp_path, service):
    statements = [
        "CREATE SOURCE clicks FROM KAFKA (topic = 'clicks');",
        "CREATE SINK slow FROM (SELECT * FROM clicks WHERE ms > 500) INTO KAFKA (topic = 'slow');",
        "CREATE SINK lake FROM clicks INTO ICEBERG (warehouse = 'lake');",
    ]
    events = [{"id": n, "ms": n * 10.5, "page": f"/{n}"} for n in range(100)]
    lines = "".join(f"{json.dumps(it)}\n" for it in events)
    run(MAINSTEM, "produce", "clicks", "--bootstrap-server", kafka, stdin=lines)

    settings = [f"ksql.connect.url={connect}"]
    if service == "file":
        (tmp_path / "clicks.sql").write_text("\n".join(statements))
        settings.append(f"ksql.queries.file={tmp_path}/clicks.sql")
    server = start_sql_server(kafka, *settings, service=service)
    if service == "typed":
        server.psql(*statements)
    until(lambda: [it[3] for it in server.query("SHOW SINKS")] == ["running"] * 2)
    server.psql("FLUSH slow", "FLUSH lake")
    server.stop()

    by_id = itemgetter("id")
    assert sorted(values(read(kafka, "slow")), key=by_id) == [it for it in events if it["ms"] > 500]
    versions = tmp_path.glob("lake/public/clicks/metadata/*.metadata.json")
    table = StaticTable.from_metadata(str(max(versions)))
    assert sorted(table.scan().to_arrow().to_pylist(), key=by_id) == events
    run(MAINSTEM, "topic", "delete", "clicks", "slow", "--yes", "--bootstrap-server", kafka)


def test_a_server_that_has_missed_a_replacement_repeats_nothing(kafka, start_sql_server):
    stale, fresh = (start_sql_server(kafka, SHORT_SESSIONS, service="fence") for _ in range(2))
    fresh.stop()
    clicks = Clicks(kafka, stale)
    clicks.add(100)
    clicks.sink(FILTER)
    clicks.output()

    # Without the key, the paused server never learns of the replacement.
    run(MAINSTEM, "security", "secrets", "enable", fresh.home / "settings")
    stale.process.send_signal(signal.SIGSTOP)
    try:
        fresh.start()
        clicks.server = fresh
        clicks.sink(FILTER.replace("> 50", ">= 51"))
        clicks.add(100)
        count = len(clicks.output())
    finally:
        stale.process.send_signal(signal.SIGCONT)

    log = stale.home / "log"
    until(lambda: "not read the latest commands" in log.read_text() or len(clicks.output()) > count)
    clicks.assert_equal(clicks.output(), FILTER)
    stale.stop()
    fresh.stop()


def test_headless_servers_share_a_filter(kafka, start_sql_server, tmp_path):
    judge = start_sql_server(kafka, service="judge")
    clicks = Clicks(kafka, judge)
    clicks.add(1000)
    name = clicks.name
    file = tmp_path / "events.sql"
    file.write_text(f"""CREATE SOURCE {name} ({COLUMNS}) FROM KAFKA (topic = '{name}');
        CREATE SINK slow FROM ({FILTER.format(name)}) INTO KAFKA (topic = '{name}_slow');""")
    servers = [
        start_sql_server(kafka, f"ksql.queries.file={file}", service="headless") for _ in range(2)
    ]
    eventually(servers[1].query, "FLUSH slow")

    group = group_of(servers[1], "slow")

    def working_servers():
        clicks.add(17)
        observer = Consumer({"bootstrap.servers": kafka, "group.id": group})
        committed = observer.committed([TopicPartition(name, it) for it in range(3)], 120)
        observer.close()
        return {server_of(it) for it in committed}

    until(lambda: len(working_servers()) == 2)
    for server in servers:
        server.stop()

    file.write_text(file.read_text().replace("ms > 50", "ms >= 51"))
    clicks.add(1000)
    servers[0].start()
    until(lambda: group_of(servers[0], "slow") != group)
    servers[0].query("FLUSH slow")
    clicks.assert_equal(read(kafka, f"{name}_slow"), FILTER)


@pytest.mark.parametrize("lost", ["records", "offsets"])
def test_a_loss_stops_a_sink_until_it_is_accepted(kafka, start_sql_server, lost):
    server = start_sql_server(kafka, service=lost)
    clicks = Clicks(kafka, server)
    clicks.add(100)
    clicks.sink("TABLE {0}")
    clicks.output()
    group = group_of(server, f"{clicks.name}_out")
    server.stop()

    clicks.add(100)
    admin = AdminClient({"bootstrap.servers": kafka})
    if lost == "records":
        for deletion in admin.delete_records(
            [TopicPartition(clicks.name, it, OFFSET_END) for it in range(3)]
        ).values():
            deletion.result()
    else:
        eventually(lambda: admin.delete_consumer_groups([group])[group].result())

    server.start()
    clicks.add(5)
    with pytest.raises(psycopg.Error, match="deleted"):
        clicks.output()
    with pytest.raises(psycopg.Error, match="accept_loss"):
        clicks.sink("TABLE {0}")
    clicks.sink("TABLE {0}", "accept_loss = true")
    assert len(clicks.output()) == {"records": 105, "offsets": 305}[lost]
