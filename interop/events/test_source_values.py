"""A value of a source arrives exactly, or it is bad for just those views that read it."""

import json
import re
from datetime import date

import psycopg
import pytest
from timed_fixtures import flushed, statuses


def test_a_member_of_a_family_fails_only_for_its_own_columns(dev):
    def write(person, **row):
        dev.produce("people", [f"{person}|{json.dumps(row)}"], "-K", "|")

    dev.command("topic", "create", "people", "--config", "cleanup.policy=compact")
    write(1, age=30, pay=10)
    dev.query("CREATE SOURCE people (id int PRIMARY KEY, age int, pay int) FROM KAFKA")
    for name in ["first", "second", "third"]:
        dev.query(f"CREATE MATERIALIZED VIEW {name}_of_both AS SELECT max(age + pay) FROM people")
    dev.query("CREATE MATERIALIZED VIEW payroll AS SELECT sum(pay) FROM people")
    found = statuses(dev.addresses["sql"])
    assert found["payroll"]["family"]["group"] == found["third_of_both"]["family"]["group"]

    write(2, age=30.5, pay=90)
    assert flushed(dev, "payroll") == [(100,)]
    with pytest.raises(psycopg.DataError, match="do not fit their source"):
        flushed(dev, "third_of_both")

    write(2, age=31, pay=90)
    assert flushed(dev, "third_of_both") == [(121,)]

    write(3, age="old", pay=5)
    with pytest.raises(psycopg.DataError, match="do not fit their source"):
        flushed(dev, "third_of_both")
    dev.query("ALTER SOURCE people SKIP BAD RECORDS")
    assert flushed(dev, "third_of_both") == [(121,)]
    assert flushed(dev, "payroll") == [(105,)]


def test_a_timestamp_converts_an_offset_to_utc(dev):
    dev.command("topic", "create", "instants")
    times = ["2026-01-31T10:00:00+02:00", "2026-01-31T03:00:00-05:00", "2026-01-31 08:00"]
    dev.produce("instants", [json.dumps({"seen": it, "more": [it]}) for it in times])
    dev.query("CREATE SOURCE instants (seen timestamp, more timestamp[]) FROM KAFKA")

    query = "SELECT DISTINCT seen::text, more[1] = seen AS is_same FROM instants"
    dev.query(f"CREATE MATERIALIZED VIEW one_instant AS {query}")
    assert dev.query(query) == flushed(dev, "one_instant") == [("2026-01-31 08:00:00", True)]


def test_a_time_converts_an_offset_to_utc(dev):
    dev.command("topic", "create", "alarms")
    times = ["01:00:00+02:00", "18:00:00-05:00", "2026-01-31T23:00:00Z", "23:00"]
    dev.produce("alarms", [json.dumps({"rings": it, "more": [it]}) for it in times])
    dev.produce("alarms", ['{"rings": "23:00", "more": "{01:00:00+02:00,NULL}"}'])
    dev.query("CREATE SOURCE alarms (rings time, more time[]) FROM KAFKA")

    query = "SELECT DISTINCT rings::text, more[1] = rings FROM alarms"
    assert dev.query(query) == [("23:00:00", True)]


def test_an_inferred_date_holds_no_time_of_day(dev):
    dev.command("topic", "create", "stays")
    dev.produce("stays", ['{"day": "2026-01-31"}'])
    dev.query("CREATE SOURCE stays FROM KAFKA")
    dev.query("CREATE SOURCE cut_stays (day date) FROM KAFKA (topic = 'stays')")
    dev.query("CREATE MATERIALIZED VIEW last_stay AS SELECT max(day) FROM stays")

    dev.produce("stays", ['{"day": "2026-02-01T10:00:00Z"}'])
    with pytest.raises(psycopg.DataError, match="do not fit their source"):
        flushed(dev, "last_stay")
    assert dev.query("SELECT max(day) FROM cut_stays") == [(date(2026, 2, 1),)]


def test_the_next_read_of_a_view_follows_a_skip(dev):
    dev.produce("readings", ['{"n": 1}'])
    dev.query("CREATE SOURCE readings (n int) FROM KAFKA")
    dev.query("CREATE MATERIALIZED VIEW reading_sum AS SELECT sum(n) FROM readings")

    for total in range(2, 5):
        dev.produce("readings", ['{"n": "none"}', '{"n": 1}'])
        with pytest.raises(psycopg.DataError, match="do not fit their source"):
            flushed(dev, "reading_sum")

        dev.query("ALTER SOURCE readings SKIP BAD RECORDS")
        assert dev.query("TABLE reading_sum") == [(total,)]


def test_a_hint_has_the_statement_that_goes_on(dev):
    dev.produce("parts", ['{"n": "none"}', '{"n": 0}', '{"n": 5}'])
    dev.query("""CREATE SOURCE "Parts" (n int) FROM KAFKA (topic = 'parts')""")
    dev.query('CREATE MATERIALIZED VIEW "Shares" AS SELECT sum(100 / n) FROM "Parts"')

    # Each of the two bad records has its own advice.
    advice = r'ALTER SOURCE public\."Parts" SKIP BAD RECORDS'
    advice += r"""|ALTER MATERIALIZED VIEW public\."Shares" SKIP RECORD '.+?'"""
    for _ in range(2):
        with pytest.raises(psycopg.DataError, match=advice) as caught:
            flushed(dev, '"Shares"')
        dev.query(re.search(advice, str(caught.value))[0])

    assert flushed(dev, '"Shares"') == [(20,)]


def test_a_total_of_a_bare_name_skips_no_record_unasked(dev):
    dev.command("topic", "create", "tolls")
    dev.produce("tolls", ['{"cents": 10}'] * 100)
    dev.query("CREATE MATERIALIZED VIEW toll_sum AS SELECT sum(cents) FROM tolls")

    dev.produce("tolls", ['{"cents": 90'])
    with pytest.raises(psycopg.DataError, match="do not fit") as failure:
        flushed(dev, "toll_sum")
    assert "SET (on_error = 'skip')" in failure.value.diag.message_hint

    dev.query("ALTER MATERIALIZED VIEW toll_sum SET (on_error = 'skip')")
    assert flushed(dev, "toll_sum") == [(1000,)]


def test_an_integer_takes_a_whole_number_with_a_point(dev):
    dev.produce("counts", ['{"n": 20.0, "more": [-3.00]}'])
    dev.query("CREATE SOURCE counts (n int, more bigint[]) FROM KAFKA")
    assert dev.query("TABLE counts") == [(20, [-3])]

    dev.produce("counts", ['{"n": 20.05}'])
    with pytest.raises(psycopg.DataError, match=r"20\.05"):
        dev.query("TABLE counts")


def test_the_minutes_of_a_java_pattern_replace_no_month(dev):
    with pytest.raises(psycopg.DataError, match="month twice"):
        dev.query("SELECT to_timestamp('2027-01-02 10:11:12', 'yyyy-MM-dd HH:mm:ss')")


def test_change_events_need_their_envelope(dev):
    event = {"op": "c", "before": None, "after": {"id": 1, "price": 5}}
    dev.produce("wares", [f'{{"id":1}}|{json.dumps(event)}'], "-K", "|")
    create = "CREATE SOURCE wares (id int PRIMARY KEY, price int) FROM KAFKA"
    with pytest.raises(psycopg.DataError, match="Debezium's change events"):
        dev.query(create)

    dev.query(f"{create} (envelope = 'debezium')")
    dev.query("CREATE SOURCE ware_events (op text, after jsonb) FROM KAFKA (topic = 'wares')")
    assert dev.query("SELECT price, op FROM wares, ware_events") == [(5, "c")]
