"""A subscriber gets what a query gets: rows, deletions, warnings and errors, at every entrance."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import closing
from itertools import islice
from typing import Any
from urllib.request import Request

import psycopg
import pytest
from psycopg import errors
from subscriber import Subscriber, open_cursor, ordered, with_warnings

from suitekit.processes import kill, start
from suitekit.servers import MAINSTEM, Dev, until
from suitekit.web import HTTP, REQUEST_TIMEOUT_S, fetch

VIEW = "CREATE OR REPLACE MATERIALIZED VIEW v AS"


@pytest.fixture(autouse=True)
def table(dev: Dev) -> Iterator[None]:
    dev.query("CREATE TABLE t (id int PRIMARY KEY, amount numeric(8, 2))")
    dev.query("INSERT INTO t VALUES (1, 1.5), (2, 20)")
    yield
    dev.query("DROP MATERIALIZED VIEW IF EXISTS v DELETE TOPIC; DROP TABLE IF EXISTS t")


def lines(dev: Dev, statement: str, flags: str) -> Iterator[Any]:
    url = f"{dev.addresses['sql']}/query-stream?{flags}"
    request = Request(url, json.dumps({"sql": statement}).encode())
    with HTTP.open(request, timeout=REQUEST_TIMEOUT_S) as response:
        yield from map(json.loads, response)


def test_a_table_without_a_key_is_whole_at_each_commit(dev: Dev) -> None:
    dev.query(
        "CREATE TABLE bag (n int); INSERT INTO bag SELECT n / 2 FROM generate_series(1, 300) n"
    )
    with closing(Subscriber(dev, "bag")) as subscriber:
        for statement in [
            "BEGIN; DELETE FROM bag WHERE n > 3; INSERT INTO bag VALUES (1), (9); COMMIT",
            "UPDATE bag SET n = -n WHERE n = 1",
            "TRUNCATE bag",
        ]:
            dev.query(statement)
            assert subscriber.next_state() == ordered(dev.query("TABLE bag"))


@pytest.mark.parametrize("relation", ["t", "v"])
def test_a_subscription_resumes_with_the_net_changes(dev: Dev, relation: str) -> None:
    dev.query(f"INSERT INTO t VALUES (3, 3); {VIEW} TABLE t")
    with closing(Subscriber(dev, relation)) as subscriber:
        subscriber.close()
        for statement in [
            "DELETE FROM t WHERE id = 1",
            *["UPDATE t SET amount = amount + 1 WHERE id = 2"] * 3,
        ]:
            dev.query(f"{statement}; FLUSH")

        subscriber.resume(dev)
        assert subscriber.next_state() == [(2, 23), (3, 3)]
        assert [operation for operation, _ in subscriber.changes] == ["delete", "upsert"]


def test_a_wrong_moment_is_refused(dev: Dev) -> None:
    def resume(moment: str) -> None:
        dev.query(f"SUBSCRIBE t WITH (progress, after = '{moment}')")

    with closing(Subscriber(dev, "t")) as subscriber:
        moment = subscriber.moment
    with pytest.raises(errors.InvalidParameterValue, match="no moment"):
        resume("yesterday")
    with pytest.raises(errors.ObjectNotInPrerequisiteState, match="ends before"):
        resume(moment + "000")

    dev.query("ALTER TABLE t DROP amount, ADD amount numeric(8, 2)")
    with pytest.raises(errors.ObjectNotInPrerequisiteState, match="other columns"):
        resume(moment)


@pytest.mark.parametrize(
    ("statement", "code"),
    [
        ("UPDATE t SET amount = 0 WHERE id = 1", "22012"),
        (f"{VIEW} SELECT id, 3 / amount AS part FROM t", "40001"),
        ("DROP MATERIALIZED VIEW v DELETE TOPIC", "42P01"),
    ],
)
def test_a_subscription_ends_in_the_place_of_wrong_rows(
    dev: Dev, statement: str, code: str
) -> None:
    dev.query(f"{VIEW} SELECT id, 3 / amount AS share FROM t")
    subscriber = Subscriber(dev, "v")

    dev.query(statement)
    with closing(subscriber.connection), pytest.raises(psycopg.Error) as caught:
        subscriber.connection.execute("FETCH 1 c")
    assert caught.value.sqlstate == code


def test_only_a_pull_query_for_all_rows_fails_with_its_view(dev: Dev) -> None:
    def pull(rest: str) -> list[Any]:
        request = {"ksql": f"SELECT * FROM v {rest};"}
        return json.loads(fetch(dev.addresses["sql"] + "/query", request))[1:]

    dev.query(f"{VIEW} SELECT id, 6 / (3 - id) AS share FROM t")
    dev.query("UPDATE t SET id = 3 WHERE id = 1")
    dev.query("FLUSH")
    assert pull("")[0]["errorMessage"]["sqlState"] == "22012"
    until(lambda: "division by zero" in str(pull("WHERE id = 3")))

    # A lookup has the last whole result, until the row is gone.
    assert pull("WHERE id = 1")[0]["row"]["columns"] == [1, 3]
    dev.query("DELETE FROM t WHERE id = 3")
    until(lambda: pull("WHERE id = 1") == [])


def test_a_push_query_outlasts_all_but_a_lost_column(dev: Dev) -> None:
    def read_up_to(text: str) -> None:
        assert any(text in str(it) for it in messages)

    create = f"{VIEW} SELECT id, 6 / (2 - id) AS share FROM t"
    dev.query(create)
    messages = lines(dev, "SELECT * FROM v EMIT CHANGES;", "warnings=true")
    read_up_to("may be out of date: division by zero")
    dev.query("UPDATE t SET id = 3 WHERE id = 2")
    read_up_to("[3, -6]")

    dev.query("DROP MATERIALIZED VIEW v")
    read_up_to("has been dropped")
    dev.query(create)
    dev.query("UPDATE t SET id = 4 WHERE id = 3")
    read_up_to("[4, -3]")

    dev.query(create.replace("share", "part"))
    assert list(messages)[-1]["sqlState"] == "40001"


def test_the_page_checks_a_query_of_a_view_as_it_will_run(dev: Dev) -> None:
    dev.query(f"{VIEW} TABLE t")
    request = {"ksql": "SELECT id::text FROM v; SELECT CAST(id AS STRING) + 'a' FROM v;"}
    checked = json.loads(fetch(dev.addresses["sql"] + "/console/check", request))
    assert ["problem" in it for it in checked["statements"]] == [False, True]


def test_a_subscriber_hears_what_a_view_lacks(dev: Dev) -> None:
    dev.create("STREAM", "sales", "amount DECIMAL(8, 2)", partitions=1)
    dev.query(f"{VIEW} SELECT sum(amount) FROM sales")
    dev.produce("sales", ['{"amount": 119.988}', '{"amount": 5}'])
    dev.query("FLUSH")
    _, expected = with_warnings(dev, "TABLE v")
    assert "lacks" in expected

    for statement in ["SUBSCRIBE v", "SUBSCRIBE v WITH (progress, snapshot = false)"]:
        connection, warnings = open_cursor(dev, statement)
        with closing(connection):
            connection.execute("FETCH 1 c")
        assert warnings == [expected]

    messages = lines(dev, "SUBSCRIBE v WITH (progress);", "warnings=true")
    assert {"@type": "warning", "message": expected} in islice(messages, 4)


def test_http_has_the_order_and_the_numbers_of_the_query(dev: Dev) -> None:
    query = "SELECT id, sum(amount) AS total FROM t GROUP BY id ORDER BY sum(amount) DESC LIMIT 1"
    assert with_warnings(dev, f"{VIEW} {query}") == ([], "")

    messages = lines(dev, "SUBSCRIBE v;", "text=true")
    header, first, _ = islice(messages, 3)
    assert header["columnNames"] == ["_moment", "_op", "_key", "id", "total"]
    assert header["orderBy"][0] == {"column": 4, "descending": True, "nullsFirst": True}
    assert first[3:] == ["2", "20.00"]

    dev.query("TRUNCATE t")
    assert [row[1:3] for row in islice(messages, 2)] == [["delete", first[2]], ["commit", None]]
    dev.query("DROP MATERIALIZED VIEW v DELETE TOPIC")
    assert [it["sqlState"] for it in messages] == ["42P01"]


def test_the_prompt_prints_only_the_changes(dev: Dev) -> None:
    statement = "SUBSCRIBE t WITH (progress, snapshot = false);"
    prompt = start(
        MAINSTEM,
        "sql",
        "--url",
        dev.addresses["sql"],
        "-o",
        "csv",
        "-e",
        statement,
        stdout=subprocess.PIPE,
    )
    rows = (line.strip().partition(",")[2] for line in prompt.stdout)
    assert list(islice(rows, 2)) == ["_op,_key,id,amount", "commit,,,"]

    dev.query("UPDATE t SET amount = 7 WHERE id = 1")
    assert list(islice(rows, 2)) == ['upsert,"{""id"":1}",1,7.00', "commit,,,"]
    kill(prompt)


def test_a_view_says_that_its_topic_was_emptied(dev: Dev) -> None:
    create = f"{VIEW} SELECT sum(n) FROM loaded"
    dev.create("STREAM", "loaded", "n INT", partitions=1)
    dev.command("config", "set", "topic", "loaded", "retention.ms=-1")
    dev.query(f"INSERT INTO loaded VALUES (200); {create}")
    dev.command("topic", "empty", "loaded", "--yes")
    dev.query("INSERT INTO loaded VALUES (20); FLUSH")
    assert "deleted from the topic loaded" in with_warnings(dev, "TABLE v")[1]

    dev.query(f"DROP MATERIALIZED VIEW v DELETE TOPIC; {create}; FLUSH")
    assert with_warnings(dev, "TABLE v") == ([(20,)], "")
