"""Sinks on several SQL servers. KAFKA names other brokers than Mainstem's."""

import json
import os
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import psycopg
import pytest
from confluent_kafka import OFFSET_END, ConsumerGroupTopicPartitions, TopicPartition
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
)

from suitekit.processes import kill
from suitekit.servers import until
from suitekit.waiting import eventually
from suitekit.web import fetch

SHORT_SESSIONS = "ksql.streams.session.timeout.ms=6000"
FILTER = "SELECT * FROM {0} WHERE ms > 50"
TOTALS = "SELECT who, count(*), sum(ms) FROM {0} GROUP BY who"


@pytest.fixture(scope="module")
def kafka(start_dev):
    return os.environ.get("KAFKA") or start_dev().addresses["kafka"]


def group_of(server, sink):
    views = json.loads(fetch(f"{server.http}/views"))["views"]
    return next(it["group"] for it in views if it["name"] == f"public.{sink}")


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

    admin = AdminClient({"bootstrap.servers": kafka})
    group = group_of(servers[1], "slow")

    def working_servers():
        clicks.add(17)
        (listing,) = admin.list_consumer_group_offsets(
            [ConsumerGroupTopicPartitions(group)]
        ).values()
        return {json.loads(it.metadata)["server"] for it in listing.result().topic_partitions}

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
