"""`PAUSE ALL` and `RESUME ALL` apply to sinks."""

import json
import sqlite3
from contextlib import closing

import psycopg
import pytest
from event_fixtures import read, values

from suitekit.waiting import until


def test_sinks_pause_and_go_on_at_their_positions(dev, tmp_path):
    sinks = ("held_out", "held_copy")

    def states():
        return [it[3] for it in dev.query("SHOW SINKS") if it[0] in sinks]

    def deliver():
        for sink in sinks:
            dev.query(f"FLUSH {sink}")

    dev.command("topic", "create", "held", "--partitions", 1)
    dev.query("CREATE SOURCE held (id int) FROM KAFKA")
    into_kafka = "SINK held_out FROM (SELECT id FROM held) INTO KAFKA (topic = 'held_out')"
    dev.query(f"CREATE {into_kafka}")
    dev.query(f"CREATE SINK held_copy FROM held INTO JDBC (url = 'jdbc:sqlite:{tmp_path}/copy')")
    dev.produce("held", [json.dumps({"id": 1})])
    deliver()

    dev.query("PAUSE ALL")
    try:
        until("the pause", lambda: states() == ["paused", "paused"])
        dev.produce("held", [json.dumps({"id": 2})])
        dev.query("FLUSH")
        dev.query(f"CREATE OR REPLACE {into_kafka.replace('SELECT id', 'SELECT id * 10 AS id')}")
        with pytest.raises(psycopg.Error, match="is paused"):
            dev.query("FLUSH held_out")
    finally:
        dev.query("RESUME ALL")

    until("the end of the pause", lambda: "paused" not in states())
    deliver()
    assert values(read(dev.addresses["kafka"], "held_out")) == [{"id": 1}, {"id": 20}]
    with closing(sqlite3.connect(tmp_path / "copy")) as target:
        assert target.execute("SELECT id FROM held ORDER BY id").fetchall() == [(1,), (2,)]


def test_a_paused_sink_of_upserts_is_replaced_and_stays_paused(dev):
    def sink(total):
        query = f"SELECT id, {total} AS n FROM tallied GROUP BY id"
        return f"SINK tallies FROM ({query}) INTO KAFKA (topic = 'tallies')"

    dev.query("CREATE TABLE tallied (id int, v int)")
    dev.query("INSERT INTO tallied VALUES (1, 5), (1, 7)")
    dev.query(f"CREATE {sink('min(v)')}")
    dev.query("FLUSH tallies")

    dev.query("PAUSE ALL")
    try:
        dev.query(f"CREATE OR REPLACE {sink('sum(v)')}")
        with pytest.raises(psycopg.Error, match="is paused"):
            dev.query("FLUSH tallies")
    finally:
        dev.query("RESUME ALL")

    dev.query("FLUSH tallies")
    assert values(read(dev.addresses["kafka"], "tallies"))[-1]["n"] == 12
