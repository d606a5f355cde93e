"""Subscribers with queries of their own share one reader, and each gets what its SELECT gets."""

import json
import random
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from datetime import UTC, datetime
from decimal import Decimal
from itertools import islice
from pathlib import Path
from urllib.request import Request

import psycopg
import pytest
from psycopg import errors
from subscriber import Subscriber, ordered

from suitekit.servers import until
from suitekit.web import HTTP, REQUEST_TIMEOUT_S, fetch

OF_ADA = "(SELECT id, total FROM orders WHERE who = 'ada')"


@pytest.fixture(autouse=True)
def orders(dev):
    dev.query("CREATE TABLE orders (id int PRIMARY KEY, who text, total numeric, note text)")
    dev.query("INSERT INTO orders VALUES (1, 'ada', 10), (2, 'bob', 20)")
    yield
    dev.query("DROP MATERIALIZED VIEW IF EXISTS v DELETE TOPIC; DROP TABLE orders")


@pytest.fixture
def subscribe(dev):
    with ExitStack() as stack:
        yield lambda relation: stack.enter_context(closing(Subscriber(dev, relation)))


def first_rows(dev, statement, parameters):
    """Returns the rows before the first commit, and its moment."""
    rows = []
    with (
        dev.connect() as connection,
        closing(connection.cursor().stream(statement, parameters)) as stream,
    ):
        for moment, operation, _, *row in stream:
            if operation == "commit":
                return rows, moment
            rows.append(tuple(row))
    raise AssertionError("the subscription has ended")


def test_a_subscriber_gets_only_what_changes_its_result(dev, subscribe):
    ada = subscribe(OF_ADA)
    everybody = subscribe("orders")
    assert ada.state == [(1, 10)]

    for number, (statement, change) in enumerate(
        [
            ("UPDATE orders SET who = 'ada' WHERE id = 2", ("upsert", '{"id":2}')),
            ("UPDATE orders SET total = 10.0 WHERE id = 1", ("upsert", '{"id":1}')),
            ("UPDATE orders SET who = NULL WHERE id = 1", ("delete", '{"id":1}')),
            ("TRUNCATE orders", ("delete", '{"id":2}')),
        ]
    ):
        dev.query(
            f"INSERT INTO orders VALUES (1{number}, 'eve'); UPDATE orders SET note = '{number}'"
        )
        everybody.reach(dev.query("TABLE orders"))

        dev.query(statement)
        ada.next_state()
        assert ada.changes == [change]


@pytest.mark.parametrize("relation", ["orders", "v"])
def test_each_commit_is_a_result_of_the_query(dev, subscribe, relation):
    dev.query("CREATE MATERIALIZED VIEW v AS TABLE orders")
    queries = [
        f"SELECT * FROM {relation} WHERE who = 'ada'",
        f"SELECT total * 2, upper(o.who), id, id, 'x' FROM public.{relation} o WHERE id % 2 = 0",
        f"SELECT who IS DISTINCT FROM 'ada' FROM {relation} WHERE total BETWEEN 2 AND 6",
        f"SELECT id FROM {relation} WHERE who IN ('bob', 'eve') AND (total < 3 OR who LIKE 'e%')",
        f"SELECT total FROM {relation}",
    ]
    results = {query: [] for query in queries}
    subscribers = []
    chance = random.Random(1)
    for step in range(18):
        rows = [
            (key, chance.choice(["ada", "bob", "eve"]), chance.randrange(9))
            for key in chance.sample(range(12), 3)
        ]
        dev.query(f"""DELETE FROM orders WHERE id = {chance.randrange(12)};
            INSERT INTO orders VALUES {str(rows)[1:-1]}
            ON CONFLICT (id) DO UPDATE SET who = excluded.who, total = excluded.total""")
        dev.query("FLUSH")
        for query in queries:
            results[query].append(ordered(dev.query(query)))

        # They join and resume while the reader runs.
        if step % 3 == 0:
            query = queries[step % len(queries)]
            subscribers.append((query, subscribe(f"({query})")))
        elif step % 7 == 0:
            chance.choice(subscribers)[1].resume(dev)

    for query, subscriber in subscribers:
        for state in [subscriber.state, *subscriber.reach(results[query][-1])]:
            assert state in results[query]


@pytest.mark.parametrize(
    ("name", "key", "expected"), [("keyed", "PRIMARY KEY", [(2,)]), ("events", "", [(1,), (2,)])]
)
def test_a_query_follows_a_source(dev, subscribe, name, key, expected):
    dev.query(f"CREATE SOURCE {name} (id int {key}, who text) FROM WEBHOOK (on_error = 'skip')")
    webhook = f"{dev.addresses['sql']}/sources/{name}"
    fetch(webhook, [{"id": 1, "who": "ada"}, {"id": 2, "who": "bob"}])
    subscribers = [subscribe(f"(SELECT id FROM {name} WHERE who = 'ada')") for _ in range(2)]

    dev.produce(name, ['{"id":3}|bad'], "--raw", "-K", "|")
    fetch(webhook, [{"id": 1, "who": "bob"}, {"id": 2, "who": "ada"}])
    for subscriber in subscribers:
        subscriber.reach(expected)
        assert "skipped 1 record" in str(subscriber.warnings)


def test_a_slow_or_failing_subscriber_holds_up_nobody(dev, subscribe):
    query = "SELECT id, total FROM orders WHERE who = 'ada'"
    slow = subscribe(f"({query})")
    failing = subscribe("(SELECT 1 / total FROM orders)")
    quick = subscribe("(SELECT total::int FROM orders WHERE id = 2)")

    # The first rows fill its channel, and the changes overflow its inbox.
    dev.query(
        "INSERT INTO orders SELECT n, 'ada', 1, repeat('x', 4000) FROM generate_series(3, 300) n"
    )
    for total in range(3):
        dev.query(f"UPDATE orders SET total = {total}")
        quick.reach([(total,)])
    dev.query("UPDATE orders SET who = 'eve', total = 9 WHERE id % 2 = 0")
    quick.reach([(9,)])

    assert len(slow.reach(dev.query(query))) < 5, "it skips some of the five commits"
    assert ("delete", '{"id":2}') not in slow.changes

    dev.query("UPDATE orders SET total = 0 WHERE id = 2")
    with pytest.raises(errors.DivisionByZero):
        failing.reach([])
    quick.reach([(0,)])


def test_a_moment_resumes_only_its_own_query(dev, subscribe):
    statement = "SUBSCRIBE (SELECT id FROM orders WHERE who = %s)"
    _, moment = first_rows(dev, statement, ["ada"])
    dev.query("UPDATE orders SET who = CASE id WHEN 1 THEN 'bob' ELSE 'ada' END")

    statement += " WITH (after = %s)"
    assert first_rows(dev, statement, ["ada", moment])[0] == [(None,), (2,)]
    for parameters in [["bob", moment], ["ada", subscribe("orders").moment]]:
        with pytest.raises(errors.ObjectNotInPrerequisiteState, match="another query"):
            first_rows(dev, statement, parameters)


@pytest.mark.parametrize(
    "value",
    [
        "o'ada \\ ${x} $1 ); --",
        -1,
        0.1,
        Decimal("1.50"),
        True,
        b"\x00'",
        uuid.UUID(int=7),
        datetime(2027, 1, 1, microsecond=1, tzinfo=UTC),
        [1, None],
        None,
    ],
)
def test_a_parameter_keeps_its_type_and_its_value(dev, value):
    statement = "SUBSCRIBE (SELECT %s FROM orders WHERE id = %s AND who = ANY (%s))"
    assert first_rows(dev, statement, [value, "1", ["ada", "bob"]])[0] == [(value,)]


@pytest.mark.parametrize("kind", ["char(5)", "varchar(3)"])
def test_a_parameter_is_not_cut_to_a_length(dev, kind):
    statement = f"SUBSCRIBE (SELECT id FROM orders WHERE who::{kind} = %s)"
    assert first_rows(dev, statement, ["ada"])[0] == [(1,)]
    assert first_rows(dev, statement, ["adam"])[0] == []


def test_other_queries_are_refused(dev):
    dev.query("CREATE SOURCE clicks (n int) FROM WEBHOOK")
    for query, message in [
        ("SELECT rowtime FROM clicks", "hidden column"),
        ("SELECT 1", "takes only"),
        ("SELECT count(*) FROM orders", "takes only"),
        ("SELECT DISTINCT who FROM orders", "takes only"),
        ("SELECT * FROM orders ORDER BY 1", "takes only"),
        ("SELECT * FROM orders LIMIT 1", "takes only"),
        ("SELECT * FROM orders a, orders b", "takes only"),
        ("SELECT * FROM (TABLE orders) o", "takes only"),
        ("SELECT rank() OVER () FROM orders", "takes only"),
        ("SELECT generate_series(1, id) FROM orders", "takes only"),
        ("SELECT id FROM orders UNION ALL SELECT 1", "takes only"),
        ("SELECT id FROM orders WHERE id IN (SELECT 1)", "takes only"),
        ("SELECT now() FROM orders", "must not depend"),
        ("SELECT id FROM orders WHERE random() < 0.5", "must not depend"),
        ("SELECT id FROM orders WHERE who = current_user", "must not depend"),
        ("SELECT whom FROM orders", "whom"),
        ("SELECT id FROM nothing", "nothing does not exist"),
    ]:
        with pytest.raises(psycopg.Error, match=message):
            first_rows(dev, f"SUBSCRIBE ({query})", None)


def test_http_has_the_columns_and_the_order_of_the_query(dev):
    body = {"sql": "SUBSCRIBE (SELECT total AS sum, id FROM orders WHERE who = 'bob');"}
    request = Request(dev.addresses["sql"] + "/query-stream?text=true", json.dumps(body).encode())
    with HTTP.open(request, timeout=REQUEST_TIMEOUT_S) as response:
        header, row = map(json.loads, islice(response, 2))
    assert header["columnNames"][3:] == ["sum", "id"]
    assert [it["column"] for it in header["orderBy"]] == [4]
    assert row[1:] == ["upsert", '{"id":2}', "20", "2"]


def test_subscribers_that_start_at_once_all_get_their_rows(dev):
    with ThreadPoolExecutor(40) as pool:
        starts = [pool.submit(first_rows, dev, f"SUBSCRIBE {OF_ADA}", None) for _ in range(40)]
    assert [it.result()[0] for it in starts] == [[(1, 10)]] * len(starts)


def test_one_reader_serves_all_and_ends_with_the_last(dev, subscribe):
    def threads():
        names = []
        for task in Path(f"/proc/{dev.process.pid}/task").iterdir():
            with suppress(OSError):
                names.append((task / "comm").read_text())
        return names.count("sql-adhoc\n")

    # A subscriber has one thread for its connection, and one for its subscription.
    subscribers = [subscribe(OF_ADA) for _ in range(10)]
    until(lambda: threads() == 2 * len(subscribers) + 1)
    for subscriber in subscribers:
        subscriber.close()
    until(lambda: threads() == 0)
