"""RETRY REJECTED ROWS and DISCARD REJECTED ROWS."""

import json
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient
from event_fixtures import COLUMNS, FIRST_ROWS, LOOKUP, Clicks, assert_origins, read, values

from suitekit.processes import CommandError, kill, run
from suitekit.servers import MAINSTEM, until
from suitekit.web import fetch

RETRY = "RETRY REJECTED ROWS FROM {0}_out"
DISCARD = "DISCARD REJECTED ROWS FROM {0}_out"
SHOW = "SHOW REJECTED ROWS FROM {0}_out"
CITIES = "(SELECT min(who) AS who, city FROM {0}_users GROUP BY city)"


@pytest.fixture
def clicks(dev):
    clicks = Clicks(dev.addresses["kafka"], dev)
    yield clicks
    for sink, *_ in dev.query("SHOW SINKS"):
        dev.query(f"DROP SINK {sink} DELETE TOPIC")
    clicks.query("DROP SOURCE {0} CASCADE")


def settle(clicks, statement):
    return {outcome: int(rows) for outcome, rows in clicks.query(statement)}


def findings(dev):
    services = [f"--{it}={dev.addresses[it]}" for it in ["sql", "connect", "registry"]]
    try:
        report = dev.command("doctor", *services)
    except CommandError as error:
        report = str(error)
    return " ".join(report.split())


def delete_records(clicks, topic):
    admin = AdminClient({"bootstrap.servers": clicks.kafka})
    for deletion in admin.delete_records([TopicPartition(topic, 0, -1)]).values():
        deletion.result()


def test_a_mended_source_delivers_its_rejected_event_once(dev, clicks):
    large = {"id": 2**40, "extra": "x" * 100_000}
    clicks.add(5)
    clicks.send(json.dumps(large), key="large", headers=[("trace", "7")])
    clicks.send("not json")
    clicks.sink("SELECT id, extra FROM {0}")
    assert len(clicks.output()) == 5

    columns = COLUMNS.replace("id int", "id bigint")
    clicks.query(f"CREATE OR REPLACE SOURCE {{0}} ({columns}) FROM KAFKA (topic = '{{0}}')")
    clicks.query("FLUSH {0}_out")
    report = findings(dev)
    assert "has rejected 2 rows" in report
    assert "RETRY REJECTED ROWS FROM" in report

    assert settle(clicks, RETRY) == {"delivered": 1, "failed again": 1}
    assert settle(clicks, RETRY) == {"delivered": 0, "failed again": 1}
    assert [it[4] for it in clicks.query(SHOW)] == ["not json"]

    originals = read(clicks.kafka, clicks.name)
    (original,) = [it for it in originals if it.key() == b"large"]
    (event,) = [it for it in clicks.output() if it.key() == b"large"]
    assert values([event]) == [large]
    assert (event.headers(), event.timestamp()) == (original.headers(), original.timestamp())
    assert len(originals) == 7

    response = run(
        MAINSTEM, "sql", "--url", dev.addresses["sql"], "-e", DISCARD.format(clicks.name)
    )
    assert response.split()[-2:] == ["discarded", "1"]
    assert clicks.query(SHOW) == []
    assert "rejected" not in findings(dev)


def test_a_union_repeats_no_event(clicks):
    clicks.query("CREATE SOURCE {0}_twin (id int, who int) FROM KAFKA (topic = '{0}')")
    union = "SELECT id, 6 / {} AS n FROM {{0}} UNION ALL SELECT id, 6 / {} FROM {{0}}_twin"
    clicks.send('{"id": 1, "ms": 0, "who": 0}')
    clicks.send('{"id": 2, "ms": 0, "who": 1}')
    clicks.sink(union.format("ms", "who"))
    assert values(clicks.output()) == [{"id": 2, "n": 6}]
    partial = "not retried: the record may have given other events, which would be repeated"

    # One branch still fails, so the other must wait.
    clicks.sink(union.format("(ms + 2)", "who"))
    assert settle(clicks, RETRY) == {"delivered": 0, "failed again": 1, partial: 1}

    clicks.sink(union.format("(ms + 2)", "(who + 3)"))
    assert settle(clicks, RETRY) == {"delivered": 1, partial: 1}
    assert sorted((it["id"], it["n"]) for it in values(clicks.output())) == [(1, 2), (1, 3), (2, 6)]


def test_expired_rows_stay_a_warning_until_they_are_discarded(dev, clicks):
    clicks.command("topic", "alter", clicks.name, "--config", "retention.ms=3600000")
    clicks.send("not json", partition=0)
    clicks.sink("SELECT id FROM {0}")
    clicks.output()
    assert "the first will expire in less than 2 hours" in findings(dev)

    delete_records(clicks, clicks.name)
    expired = "not retried: the record has expired, or was deleted from its topic"
    assert settle(clicks, RETRY) == {"delivered": 0, expired: 1}

    (status,) = json.loads(fetch(dev.addresses["sql"] + "/views"))["views"]
    delete_records(clicks, status["group"] + "-rejected")
    clicks.sink("SELECT id, ms FROM {0}")
    clicks.output()
    assert "have expired from the list" in clicks.notices(RETRY)
    assert "has lost rejected rows" in findings(dev)

    clicks.query(DISCARD)
    assert "rejected" not in findings(dev)


@pytest.mark.parametrize(
    ("query", "reason"),
    [
        (LOOKUP.replace("{0}_users", CITIES), "in a grouping"),
        (FIRST_ROWS, "stores events"),
        ("SELECT who, count(*) FROM {0} GROUP BY who", "writes upserts"),
    ],
    ids=["lookup", "distinct", "upserts"],
)
def test_a_sink_with_state_can_only_discard(clicks, query, reason):
    clicks.send("not json")
    clicks.query("ALTER SOURCE {0} SKIP BAD RECORDS")
    clicks.sink(query)
    clicks.output()

    with pytest.raises(psycopg.Error, match=reason):
        clicks.query(RETRY)
    assert settle(clicks, DISCARD) == {"discarded": 1}
    assert clicks.query(SHOW) == []


def test_a_lookup_is_retried_with_the_present_tables(clicks):
    clicks.query(
        "CREATE MATERIALIZED VIEW {0}_sizes AS SELECT city, count(*) n FROM {0}_users GROUP BY 1"
    )
    query = """SELECT id, u.city, n, 100 / {} AS rate FROM {{0}} c
      LEFT JOIN {{0}}_users FOR SYSTEM_TIME AS OF PROCTIME() u ON u.who = c.who AND c.id <> 3
      LEFT JOIN {{0}}_sizes FOR SYSTEM_TIME AS OF PROCTIME() s ON s.city = u.city"""
    clicks.add(20)
    clicks.sink(query.format("coalesce(n - n, 0)"), "workers = 2")
    assert clicks.output() == []

    clicks.query("UPDATE {0}_users SET city = 'Bern' WHERE who < 5")
    clicks.sink(query.format("(ms + 1)"), "workers = 2")
    clicks.output()
    with pytest.raises(psycopg.Error, match="in a transaction that has written"):
        clicks.query(f"BEGIN; DELETE FROM {{0}}_users; {RETRY}")

    assert settle(clicks, RETRY) == {"delivered": 20}
    events = clicks.output()
    clicks.assert_equal(events, query.format("(ms + 1)"))
    assert_origins(events)
    clicks.query("DROP TABLE {0}_users CASCADE")


def test_upserts_have_no_rejected_row_once_a_replacement_has_counted_it(dev, clicks):
    clicks.add(1)
    clicks.sink("SELECT who, sum(1 / ms) FROM {0} GROUP BY who")
    with pytest.raises(psycopg.errors.DivisionByZero):
        clicks.output()
    assert "has rejected 1 row" in findings(dev)

    clicks.sink("SELECT who, sum(1 / (ms + 1)) FROM {0} GROUP BY who")
    assert values(clicks.output()) == [{"who": 0, "sum": 1}]
    assert "rejected" not in findings(dev)


def test_a_kill_and_concurrent_retries_repeat_nothing(dev, start_sql_server):
    count = 10_000
    kafka = dev.addresses["kafka"]
    victim, survivor = [start_sql_server(kafka) for _ in range(2)]
    clicks = Clicks(kafka, victim)
    clicks.add(count)
    clicks.sink("SELECT id, 1 / (ms - ms) AS n FROM {0}")
    assert clicks.output() == []
    # The hash makes the retry slow enough for a kill between its first batch and its last.
    clicks.sink("SELECT id, md5(repeat(id::text, 2000)) AS n FROM {0}")
    clicks.output()
    topic = f"{clicks.name}_out"

    def has_finished(_):
        try:
            survivor.query(RETRY.format(clicks.name))
        except psycopg.errors.ObjectNotInPrerequisiteState:
            return False
        return True

    with ThreadPoolExecutor() as threads:
        threads.submit(clicks.query, RETRY)
        until(lambda: survivor.query(f"SELECT 1 FROM topics.{topic} LIMIT 1"))
        kill(victim.process)
        assert any(list(threads.map(has_finished, range(2))))

    events = read(kafka, topic)
    assert sorted(it["id"] for it in values(events)) == list(range(count))
    assert_origins(events)
    assert survivor.query(SHOW.format(clicks.name)) == []
