"""A server's copy of a relation follows its definition and its log."""

from contextlib import closing

import psycopg
import pytest
from subscriber import Subscriber

from suitekit.processes import run
from suitekit.servers import MAINSTEM, until
from suitekit.web import fetch


@pytest.fixture(scope="module")
def pair(dev, start_sql_server):
    return [start_sql_server(dev.addresses["kafka"]) for _ in range(2)]


def check_both(pair, relation, rows):
    first, second = pair
    assert first.query(f"TABLE {relation}") == rows

    # The second server learns of a definition a moment later.
    columns = f"""SELECT column_name, data_type FROM information_schema.columns
        WHERE table_name = '{relation}'"""
    until(lambda: second.query(columns) == first.query(columns))
    assert second.query(f"TABLE {relation}") == rows


@pytest.mark.parametrize("system", ["kafka", "webhook"])
def test_a_source_has_the_rows_of_its_present_definition(dev, pair, system, tmp_path):
    first, name = pair[0], f"by_{system}"

    def source(columns):
        return f"SOURCE {name} (id int PRIMARY KEY, {columns}) FROM {system} (topic = '{name}');"

    dev.produce(name, ['{"id":1}|{"id":1,"net":10,"gross":12,"fee":2}'], "-K", "|")
    first.query(f"CREATE {source('net int')}")
    check_both(pair, name, [(1, 10)])

    first.query(f"CREATE OR REPLACE {source('gross int')}")
    check_both(pair, name, [(1, 12)])

    (tmp_path / "shop.sql").write_text(f"CREATE {source('gross int, fee int')}")
    run(MAINSTEM, "sql", "apply", tmp_path / "shop.sql", "--url", first.http)
    check_both(pair, name, [(1, 12, 2)])

    first.query(f"DROP SOURCE {name}; CREATE {source('net text')}")
    check_both(pair, name, [(1, "10")])


def test_a_subscription_does_not_outlive_the_options_of_its_source(dev):
    source = "SOURCE times (id int PRIMARY KEY, at timestamp) FROM WEBHOOK (timestamp_unit = '{}')"
    dev.query(f"CREATE {source.format('seconds')}")
    fetch(dev.addresses["sql"] + "/sources/times", {"id": 1, "at": 1_700_000_000})

    with closing(Subscriber(dev, "times")) as subscriber:
        # Version 0.3.0 had no hash of the definition in its moments.
        hashes, _, position = subscriber.moment.partition("-")
        subscriber.moment = f"{hashes.partition('.')[0]}-{position}"
        subscriber.resume(dev)
        subscriber.next_state()

        dev.query(f"CREATE OR REPLACE {source.format('milliseconds')}")
        assert dev.query("TABLE times")[0][1].year == 1970
        with pytest.raises(psycopg.errors.SerializationFailure, match="has changed"):
            subscriber.next_state()

    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="replaced"):
        dev.query(f"SUBSCRIBE times WITH (progress, after = '{subscriber.moment}')")


def test_tables_and_views_have_the_rows_of_their_present_definitions(dev, pair):
    first = pair[0]
    dev.produce("bills", ['a|{"net":10,"gross":12}'], "-K", "|")
    for column, value in [("net", 10), ("gross", 12)]:
        first.query(f"CREATE TABLE written (id text PRIMARY KEY, {column} int)")
        first.query(f"INSERT INTO written VALUES ('{column}', {value})")
        first.query("CREATE MATERIALIZED VIEW kept AS TABLE written")
        first.query(f"""CREATE TABLE declared (id STRING PRIMARY KEY, {column} INT)
            WITH (kafka_topic='bills', value_format='JSON')""")
        check_both(pair, "written", [(column, value)])
        check_both(pair, "kept", [(column, value)])
        check_both(pair, "declared", [("a", value)])

        first.query("ALTER TABLE written ADD fee int DEFAULT 2")
        check_both(pair, "written", [(column, value, 2)])
        first.query("DROP TABLE written CASCADE")
        first.query("DROP TABLE declared")
