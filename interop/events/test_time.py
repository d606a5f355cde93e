"""Sessions, late rows, and the joins of two streams, as sinks."""

import itertools
import json
from collections import defaultdict
from datetime import datetime

import psycopg
import pytest
from event_fixtures import START_S, read, time_text, values
from health_view import doctor
from sinks import DurableDev

from suitekit.processes import kill
from suitekit.waiting import until, until_matches

CLOSE = " EMIT ON WINDOW CLOSE"
GAP_S = 30


def source(dev, name, lateness="5 seconds", partitions=1):
    dev.command("topic", "create", name, "--partitions", partitions)
    dev.query(f"""CREATE SOURCE {name} (who text, at timestamptz,
        WATERMARK FOR at AS at - INTERVAL '{lateness}') FROM KAFKA (idle_timeout = '100 ms')""")


def send(dev, name, rows):
    dev.produce(name, [json.dumps({"who": who, "at": time_text(second)}) for who, second in rows])


def sink(dev, name, query, options=""):
    """Creates or replaces a sink, and returns its warnings."""
    found = []
    with dev.connect() as connection:
        connection.add_notice_handler(lambda it: found.append(it.message_primary))
        connection.execute(
            f"CREATE OR REPLACE SINK {name} FROM ({query}) INTO KAFKA (topic = '{name}'{options})"
        )
    return "\n".join(found)


def output(dev, name):
    dev.query(f"FLUSH {name}")
    return values(read(dev.addresses["kafka"], name))


def second_of(time):
    instant = datetime.fromisoformat(time) if isinstance(time, str) else time
    return int(instant.timestamp()) - START_S


def batch_sessions(rows):
    """Returns the key, the first and the last second, and the number of rows of each session."""
    by_key = defaultdict(list)
    for who, second in sorted(rows, key=lambda it: it[1]):
        sessions = by_key[who]
        if not sessions or second - sessions[-1][-1] > GAP_S:
            sessions.append([])
        sessions[-1].append(second)
    return {(who, it[0], it[-1], len(it)) for who, sessions in by_key.items() for it in sessions}


def test_sessions_equal_a_batch_and_ksqldb_through_a_kill(dice):
    dev = DurableDev()
    query = f"""SELECT who, window_start, window_end, count(*) AS n
        FROM SESSION(visits, at, INTERVAL '{GAP_S} seconds', who) WHERE who IS DISTINCT FROM 'end'
        GROUP BY who, window_start, window_end"""
    source(dev, "visits", lateness="100 seconds", partitions=2)
    with pytest.raises(psycopg.Error, match="open sessions"):
        sink(dev, "sessions", query)
    sink(dev, "sessions", query + CLOSE, ", workers = 2")
    dev.query(f"CREATE MATERIALIZED VIEW closed AS {query}{CLOSE}")

    # Rows are out of order by up to three gaps, so that many of them merge two sessions.
    rows = [(dice.choice([None, *"abcdefg"]), 3 * n + dice.randrange(90)) for n in range(1500)]
    send(dev, "visits", rows[:700])
    until_matches(lambda: bool(output(dev, "sessions")), True)
    send(dev, "visits", rows[700:1100])
    kill(dev.process)
    dev.start()
    send(dev, "visits", [*rows[1100:], ("end", 9000)])

    def as_batch(found):
        sessions = [(who, second_of(a), second_of(b) - GAP_S, n) for who, a, b, n in found]
        assert len(set(sessions)) == len(sessions)
        return set(sessions)

    expected = batch_sessions(rows)
    assert as_batch(dev.query(query)) == expected
    until_matches(lambda: as_batch(it.values() for it in output(dev, "sessions")), expected)
    until_matches(lambda: as_batch(dev.query("SELECT * FROM public.closed")), expected)

    # A session of ksqlDB ends with its last row, and a row without a key has none.
    dev.query("""CREATE STREAM stream_of_visits (who STRING, `at` STRING) WITH (KAFKA_TOPIC='visits',
        VALUE_FORMAT='JSON', TIMESTAMP='`at`', TIMESTAMP_FORMAT='yyyy-MM-dd''T''HH:mm:ssXXX')""")
    dev.query(f"""CREATE TABLE judge AS SELECT who, COUNT(*) AS n FROM stream_of_visits
        WINDOW SESSION ({GAP_S} SECONDS, GRACE PERIOD 1 DAY) WHERE who <> 'end' GROUP BY who EMIT CHANGES""")

    def of_ksqldb():
        found = dev.query(
            "SELECT who, windowstart::timestamptz, windowend::timestamptz, n FROM judge"
        )
        return {(who, second_of(first), second_of(last), n) for who, first, last, n in found}

    until_matches(of_ksqldb, {it for it in expected if it[0] is not None})
    kill(dev.process)


def test_a_row_is_late_only_after_its_window(dev):
    query = "SELECT window_end, count(*) AS n FROM TUMBLE(ticks, at, INTERVAL '1 hour') GROUP BY 1"
    source(dev, "ticks")
    send(dev, "ticks", [("a", it) for it in (60, 30, 50, 10, 600, 590, 3604, 3599, 3605, 3599)])
    sink(dev, "closed_hours", query + CLOSE)
    dev.query(f"CREATE MATERIALIZED VIEW hours AS {query}")

    assert [it["n"] for it in output(dev, "closed_hours")] == [7]
    assert dev.query("SELECT n FROM public.hours ORDER BY window_end") == [(7,), (2,)]
    messages = {row[0]: row[-1] for row in dev.query("SHOW SINKS")}
    assert messages["closed_hours"] == "late rows: 1"
    assert "warning sink `public.closed_hours` has 1 row that it left out as late" in doctor(dev)

    with pytest.raises(psycopg.Error, match="late_after was removed"):
        sink(dev, "plain", query + CLOSE, ", late_after = 'window'")


def test_a_row_counts_in_those_of_its_windows_that_are_open(dev):
    query = (
        "SELECT window_end, count(*) AS n FROM HOP(hops, at, '1 minute', '3 minutes') GROUP BY 1"
    )
    source(dev, "hops")
    dev.query(f"CREATE MATERIALIZED VIEW hopping AS {query}")
    sink(dev, "hopped", query + CLOSE)
    send(dev, "hops", [("a", it) for it in (10, 70, 20, 9000)])

    expected = [(60, 1), (120, 3), (180, 3), (240, 1)]
    assert [(second_of(it["window_end"]), it["n"]) for it in output(dev, "hopped")] == expected
    dev.query("FLUSH hopping")
    found = dev.query("SELECT * FROM public.hopping ORDER BY 1 LIMIT 4")
    assert [(second_of(end), n) for end, n in found] == expected
    assert len(dev.query("SHOW LATE ROWS FROM hopping")) == 1


def test_it_does_so_after_a_union_a_lookup_and_the_removal_of_duplicates(dev):
    source(dev, "legs")
    source(dev, "laps")
    dev.query("CREATE TABLE runners (who text PRIMARY KEY); INSERT INTO runners VALUES ('a')")
    rows = """SELECT at FROM (TABLE legs UNION ALL TABLE laps) moves
        JOIN runners FOR SYSTEM_TIME AS OF PROCTIME() USING (who)"""
    firsts = "SELECT DISTINCT ON (extract(epoch FROM at)) at FROM ({}) timed".format
    query = """WITH r AS ({}) SELECT window_end, count(*) AS n
        FROM HOP(r, at, '1 minute', '3 minutes') GROUP BY 1""".format
    dev.query(f"CREATE MATERIALIZED VIEW running WITH (workers = 2) AS {query(rows)}")
    sink(dev, "ran", query(firsts(rows)) + CLOSE)
    send(dev, "legs", [("a", it) for it in (10, 70, 20, 9000)])
    send(dev, "laps", [("a", 9000)])

    expected = [(60, 1), (120, 3), (180, 3), (240, 1)]
    assert [(second_of(it["window_end"]), it["n"]) for it in output(dev, "ran")] == expected
    dev.query("FLUSH running")
    found = dev.query("SELECT * FROM public.running ORDER BY 1 LIMIT 4")
    assert [(second_of(end), n) for end, n in found] == expected


def test_a_total_without_windows_has_every_row(dev):
    source(dev, "beats")
    dev.query(
        "CREATE MATERIALIZED VIEW all_beats AS SELECT count(*), count(at) AS timed FROM beats"
    )
    send(dev, "beats", [("a", 9000), ("a", 1)])
    dev.query("CREATE MATERIALIZED VIEW beaters AS SELECT count(who) FROM beats")
    dev.produce("beats", ['{"who": "a"}'])

    dev.query("FLUSH all_beats")
    assert dev.query("TABLE public.all_beats") == [(3, 2)]
    assert dev.query("SHOW LATE ROWS FROM all_beats") == []

    # Only a view that reads the time needs one that fits.
    dev.produce("beats", ['{"who": "a", "at": "soon"}'])
    dev.query("FLUSH beaters")
    assert dev.query("TABLE public.beaters") == [(4,)]
    with pytest.raises(psycopg.DataError, match="do not fit their source"):
        dev.query("FLUSH all_beats")
    dev.query("DROP MATERIALIZED VIEW all_beats")


def keep(dev, name, query, options=""):
    dev.query(f"CREATE MATERIALIZED VIEW {name} WITH (retention = '7 days'{options}) AS {query}")


def test_a_filter_has_every_row(dev):
    source(dev, "steps")
    query = "SELECT at FROM steps WHERE who = 'a'"
    dev.query(f"CREATE MATERIALIZED VIEW own_steps AS {query}")
    keep(dev, "kept_steps", query)
    sink(dev, "passed_steps", "TABLE kept_steps")

    minutes = "SELECT window_end, count(*) AS n FROM TUMBLE(kept_steps, at, '1 minute') GROUP BY 1"
    sink(dev, "live_steps", minutes + CLOSE)
    send(dev, "steps", [("a", it) for it in (10, 50, 20, 300)])
    until("the first minute", lambda: output(dev, "live_steps"))
    send(dev, "steps", [("a", it) for it in (20, 400)])
    sink(dev, "later_steps", minutes + CLOSE)

    for name in ["live_steps", "later_steps"]:
        until_matches(lambda name=name: [it["n"] for it in output(dev, name)], [3, 1])
        assert len(dev.query(f"SHOW LATE ROWS FROM {name}")) == 1

    dev.query("FLUSH")
    for view in ["own_steps", "kept_steps"]:
        found = dev.query(f"SELECT at FROM public.{view} ORDER BY 1")
        assert [second_of(at) for (at,) in found] == [10, 20, 20, 50, 300, 400]
    passed = read(dev.addresses["kafka"], "passed_steps")
    assert [it.headers() for it in passed] == [None] * 6


# Each is the query of a view with a retention, whose `{}` stands for the layer below.
LAYERS = {
    "chain": ["SELECT who, at FROM {} WHERE who <> 'c'", "SELECT who, at FROM {} WHERE who <> 'b'"],
    "union": ["SELECT who, at FROM {} UNION ALL SELECT who, at + '90 s' FROM union_others"],
    "rounded": ["SELECT who, date_bin('20 s', at, '2000-01-01') AS at FROM {}"],
}
READERS = [
    "SELECT window_end, count(*) FROM TUMBLE({0}, at, '1 minute') GROUP BY 1",
    "SELECT window_end, count(*) FROM HOP({0}, at, '1 minute', '3 minutes') GROUP BY 1",
    """SELECT a.at, count(*) FROM {0} a JOIN {0} b
        ON b.who = a.who AND b.at BETWEEN a.at AND a.at + '40 s' GROUP BY 1""",
]


@pytest.mark.parametrize("shape", LAYERS)
def test_a_reader_of_filters_gives_what_it_gives_over_their_source(dev, dice, shape):
    """The judge is the same reader over plain views, which are part of its own query."""
    topics = [f"{shape}_rows", f"{shape}_others"]
    for topic in topics:
        dev.command("topic", "create", topic, "--partitions", 2)
        dev.query(f"""CREATE SOURCE {topic} (who text, at timestamptz,
            WATERMARK FOR at AS at - INTERVAL '5 s') FROM KAFKA (idle_timeout = 'unlimited')""")

    kept = plain = topics[0]
    for layer in LAYERS[shape]:
        keep(dev, f"{kept}_kept", layer.format(kept), ", workers = 2")
        dev.query(f"CREATE VIEW {plain}_plain AS {layer.format(plain)}")
        kept += "_kept"
        plain += "_plain"

    def define(name, rows):
        for number, reader in enumerate(READERS):
            dev.query(f"CREATE MATERIALIZED VIEW {shape}_{name}{number} AS {reader.format(rows)}")

    define("live", kept)
    for start, topic, partition in itertools.product([400, 600, 800], topics, "01"):
        seconds = [start + 20 * it - dice.choice([0, 0, 10, 70, 300]) for it in range(10)]
        rows = [{"who": dice.choice("abc"), "at": time_text(it)} for it in seconds]
        dev.produce(topic, map(json.dumps, rows), "-p", partition)
    define("later", kept)
    define("judge", plain)

    def result(name):
        dev.query(f"FLUSH {shape}_{name}")
        return dev.query(f"TABLE public.{shape}_{name} ORDER BY 1")

    for number in range(len(READERS)):
        expected = result(f"judge{number}")
        assert result(f"live{number}") == expected, READERS[number]
        assert result(f"later{number}") == expected, READERS[number]
        assert dev.query(f"SHOW LATE ROWS FROM {shape}_later{number}")


def test_pairs_leave_at_once_and_are_not_late_for_a_following_window(dev):
    pairs = """SELECT o.who, o.at, p.who IS NOT NULL AS is_paid FROM orders o {} payments p
        ON p.who = o.who AND p.at BETWEEN o.at AND o.at + INTERVAL '1 hour'"""
    source(dev, "orders")
    source(dev, "payments")
    sink(dev, "paid", pairs.format("JOIN"))
    sink(dev, "outcomes", pairs.format("LEFT JOIN"))
    refunds = " LEFT JOIN orders r ON r.at BETWEEN p.at AND p.at + INTERVAL '1 hour'"
    with pytest.raises(psycopg.Error, match="right side of another outer join"):
        sink(dev, "chain", pairs.format("LEFT JOIN") + refunds)
    dev.query("""CREATE SOURCE paid_orders (at timestamptz, WATERMARK FOR at AS at - INTERVAL '5 s')
        FROM KAFKA (topic = 'paid', idle_timeout = '100 ms')""")
    minutes = "SELECT window_end, count(*) AS n FROM TUMBLE(paid_orders, at, '1 minute') GROUP BY 1"
    sink(dev, "minutes", minutes + CLOSE)

    def outcomes():
        return [(it["who"], it["is_paid"]) for it in output(dev, "outcomes")]

    def watermark():
        lines = [line for (line,) in dev.query("EXPLAIN SINK minutes") if "atermark of" in line]
        return " ".join(lines)

    send(dev, "orders", [("slow", 4000), ("never", 4010), ("quick", 4600)])
    send(dev, "payments", [("quick", 4601)])
    assert outcomes() == [("quick", True)]

    # The join can still write a pair with a time that is an hour before its watermark.
    until_matches(watermark, time_text(4601 - 5 - 3600)[11:19])
    send(dev, "payments", [("slow", 7000)])
    assert outcomes() == [("quick", True), ("slow", True)]

    send(dev, "orders", [("last", 20_000)])
    send(dev, "payments", [("last", 20_000)])
    assert outcomes()[2:] == [("never", False), ("last", True)]
    until_matches(
        lambda: [(second_of(it["window_end"]), it["n"]) for it in output(dev, "minutes")],
        [(4020, 1), (4620, 1)],
    )
    assert dev.query("SHOW LATE ROWS FROM minutes") == []


def test_a_ranking_becomes_upserts_and_responses_name_surprises(dev):
    source(dev, "plays")
    send(dev, "plays", [("a", 1), ("a", 2), ("a", 3), ("b", 4)])
    ranking = """SELECT who, place, at FROM (
        SELECT *, row_number() OVER (PARTITION BY who ORDER BY at DESC) AS place FROM plays) ranked
        WHERE place <= 2"""
    assert sink(dev, "top", ranking, ", key = 'who, place'") == ""
    latest = {(it["who"], it["place"]): second_of(it["at"]) for it in output(dev, "top")}
    assert latest == {("a", 1): 3, ("a", 2): 2, ("b", 1): 4}

    windows = "SELECT window_end, count(*) FROM {} GROUP BY 1" + CLOSE
    unmatched = "SELECT a.who FROM plays a LEFT JOIN plays b ON b.at BETWEEN a.at AND a.at + '{}'"
    for name, query, before, after in [
        ("sizes", windows, "TUMBLE(plays, at, '1 hour')", "TUMBLE(plays, at, '1 minute')"),
        ("gaps", windows, "SESSION(plays, at, '1 hour')", "SESSION(plays, at, '1 minute')"),
        ("intervals", unmatched, "1 hour", "1 minute"),
    ]:
        sink(dev, name, query.format(before))
        wider = query.replace("SELECT", "SELECT 1 AS one,").replace("BY 1", "BY 2")
        dev.query(f"FLUSH {name}")
        sink(dev, name, wider.format(before))

        dev.query(f"FLUSH {name}")
        with pytest.raises(psycopg.Error, match="other windows or another interval"):
            sink(dev, name, query.format(after))
        assert "missing or repeated" in sink(dev, name, query.format(after), ", accept_loss = true")

    assert "ORDER BY has no effect" in sink(dev, "sorted", "SELECT * FROM plays ORDER BY at")
    assert "ORDER BY" not in sink(dev, "first", "SELECT * FROM plays ORDER BY at LIMIT 1")
    assert "Do not use rowtime" in sink(dev, "once", "SELECT DISTINCT ON (who) * FROM plays")
