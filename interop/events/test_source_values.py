"""A value of a source arrives exactly, or it is bad for just those views that read it."""

import json

import psycopg
import pytest
from timed_fixtures import flushed, statuses


def test_a_view_shares_no_trunk_with_a_column_that_it_does_not_read(dev):
    def write(person, **row):
        dev.produce("people", [f"{person}|{json.dumps(row)}"], "-K", "|")

    dev.command("topic", "create", "people", "--config", "cleanup.policy=compact")
    write(1, age=30, pay=10)
    dev.query("CREATE SOURCE people (id int PRIMARY KEY, age int, pay int) FROM KAFKA")
    for name in ["first", "second", "third"]:
        dev.query(f"CREATE MATERIALIZED VIEW {name}_of_both AS SELECT max(age + pay) FROM people")
    dev.query("CREATE MATERIALIZED VIEW payroll AS SELECT sum(pay) FROM people")
    assert "family" in statuses(dev.addresses["sql"])["third_of_both"]

    write(2, age=30.5, pay=90)
    assert flushed(dev, "payroll") == [(100,)]
    with pytest.raises(psycopg.DataError, match="do not fit their source"):
        flushed(dev, "third_of_both")
