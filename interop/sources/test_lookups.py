"""A lookup finds all that its database had committed before the event was written."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from stage import Session, Source
from test_alterations import deploy
from test_traces import paused

from suitekit.waiting import until
from suitekit.web import fetch


def prepare(source: Source, partitions: int = 1) -> None:
    sql, name = source.platform, source.name
    source.run("CREATE TABLE orders (id int PRIMARY KEY)")
    source.create()
    sql.command("topic", "create", f"{name}_payments", "--partitions", partitions)
    sql.run(f"CREATE SOURCE {name}_payments (id int) FROM WEBHOOK (topic = '{name}_payments')")


@contextmanager
def halted(source: Source) -> Iterator[None]:
    """A task that shows PAUSED can still be in its last poll."""
    with paused(source):
        until(
            "the pause", lambda: "paused" in source.platform.warnings(f"TABLE {source.name}.orders")
        )
        yield


def lookup(source: Source, table: str = ".orders") -> str:
    return f"""SELECT o.id FROM {source.name}_payments p
        JOIN {source.name}{table} FOR SYSTEM_TIME AS OF PROCTIME() o ON o.id = p.id"""


def define(source: Source, options: str = "partitions = 1", table: str = ".orders") -> None:
    source.platform.run(
        f"CREATE OR REPLACE MATERIALIZED VIEW {source.name}_paid WITH ({options}) AS {lookup(source, table)}"
    )


def pay(source: Source, *numbers: int) -> None:
    with Session(source) as session:
        for number in numbers:
            session.run(f"INSERT INTO orders VALUES ({number})")
            fetch(
                f"{source.platform.addresses['sql']}/sources/{source.name}_payments", {"id": number}
            )


def matches(source: Source, relation: str = "{}_paid") -> list[int]:
    source.flush()
    rows = source.platform.run(f"SELECT id FROM {relation.format(source.name)}")
    return sorted(int(number) for (number,) in rows)


def status(source: Source) -> dict:
    views = json.loads(fetch(f"{source.platform.addresses['sql']}/views"))["views"]
    return next(it for it in views if it["name"] == f"public.{source.name}_paid")


def prepare_rates(pg: Source) -> str:
    """Returns a query that gives each payment the rate of its time."""
    prepare(pg)
    pg.run("ALTER TABLE orders ADD rate numeric(4, 3); INSERT INTO orders VALUES (1, 1)")
    pg.flush()
    return lookup(pg).replace("SELECT o.id", "SELECT o.rate AS rate")


def pay_again(pg: Source) -> None:
    fetch(f"{pg.platform.addresses['sql']}/sources/{pg.name}_payments", {"id": 1})


def test_a_wider_column_does_not_block_an_unchanged_file(pg: Source, tmp_path: Path) -> None:
    text = f"CREATE MATERIALIZED VIEW {pg.name}_rates AS {prepare_rates(pg)}"
    pay_again(pg)
    deploy(pg, tmp_path, text)

    pg.run("UPDATE orders SET rate = 2; ALTER TABLE orders ALTER rate TYPE numeric(6, 4)")
    pg.flush()
    assert json.loads(deploy(pg, tmp_path, text))["changes"] == []

    pg.run("ALTER TABLE orders RENAME rate TO fee")
    pg.flush()
    assert json.loads(deploy(pg, tmp_path, text.replace("o.rate", "o.fee")))["changes"] == []
    assert pg.platform.run(f"TABLE {pg.name}_rates") == [("1.000",)]


def test_a_column_that_returns_prices_only_later_events(pg: Source) -> None:
    sql, sink, view = pg.platform, f"{pg.name}_sent", f"{pg.name}_rates"
    query = prepare_rates(pg)
    sql.run(f"CREATE SINK {sink} FROM ({query}) INTO KAFKA (topic = '{sink}')")
    sql.run(f"CREATE MATERIALIZED VIEW {view} AS {query}")
    pay_again(pg)
    pg.flush()

    pg.run("ALTER TABLE orders DROP rate")
    assert "was dropped" in sql.error(f"FLUSH {sink}")
    pay_again(pg)

    pg.run("ALTER TABLE orders ADD rate numeric(4, 3) DEFAULT 7")
    until("the sink", lambda: not sql.error(f"FLUSH {sink}"))
    rates = sql.run(f"SELECT rate::numeric FROM topics.{sink} ORDER BY 1")
    assert rates == [("1.000",), ("7.000",)]

    assert "was dropped" in sql.error(f"FLUSH {view}")
    assert sql.run(f"TABLE {view}") == [("1.000",)]
    assert "looked up" in sql.error(f"CREATE OR REPLACE MATERIALIZED VIEW {view} AS {query}")

    # A stopped view would fail each later FLUSH.
    sql.run(f"DROP MATERIALIZED VIEW {view}")


def test_an_event_does_not_overtake_a_migration(pg: Source) -> None:
    sql, sink = pg.platform, f"{pg.name}_sent"
    sql.run(f"CREATE SINK {sink} FROM ({prepare_rates(pg)}) INTO KAFKA (topic = '{sink}')")
    pay_again(pg)
    sql.run(f"FLUSH {sink}")

    # Neither a row nor a FLUSH tells the source of the migration.
    pg.run("ALTER TABLE orders DROP rate, ADD rate numeric(4, 3) DEFAULT 7")
    pay_again(pg)
    query = f"SELECT rate::numeric FROM topics.{sink} ORDER BY rowoffset"
    until("the second event", lambda: len(sql.run(query)) == 2)
    assert sql.run(query) == [("1.000",), ("7.000",)]


def test_each_payment_finds_its_order(source: Source) -> None:
    prepare(source)
    define(source)
    sink = f"{source.name}_sent"
    source.platform.run(f"CREATE SINK {sink} FROM ({lookup(source)}) INTO KAFKA (topic = '{sink}')")

    pay(source, *range(100))
    assert matches(source) == list(range(100))
    assert matches(source, "topics.{}_sent") == list(range(100))
    assert not source.platform.warnings(f"TABLE {source.name}_paid")


@pytest.mark.parametrize(("workers", "table"), [(3, ".orders"), (1, "_copy")])
def test_it_waits_for_other_workers_and_views(pg: Source, workers: int, table: str) -> None:
    prepare(pg, workers)
    pg.platform.run(f"CREATE MATERIALIZED VIEW {pg.name}_copy AS TABLE {pg.name}.orders")
    define(pg, f"partitions = {workers}", table)

    # Only the last worker has an event, and the first one reads the table.
    with halted(pg):
        pg.run("INSERT INTO orders VALUES (0)")
        pg.platform.produce(f"{pg.name}_payments", ['{"id": 0}'], "-p", str(workers - 1))
        until("the wait", lambda: status(pg)["waitingLookups"] == 1)
    assert matches(pg) == [0]

    pay(pg, *range(1, 50))
    assert matches(pg) == list(range(50))


def test_a_wait_outlasts_a_kill_and_the_loss_of_its_topic(pg: Source) -> None:
    prepare(pg)
    define(pg)
    with halted(pg):
        pay(pg, 1)
        until("the wait", lambda: status(pg)["waitingLookups"] == 1)
        pg.platform.kill()
        pg.platform.start()
    assert matches(pg) == [1]

    [topic] = [
        it for it in pg.platform.command("topic", "list").split() if f"{pg.name}-lookups" in it
    ]
    pg.platform.command("topic", "delete", topic, "--yes")
    pay(pg, 2)
    assert matches(pg) == [1, 2]

    pg.drop()
    assert topic not in pg.platform.command("topic", "list")


def test_events_that_could_not_wait_are_counted(pg: Source) -> None:
    prepare(pg)
    define(pg, "lookup_timeout = '1 second'")
    with halted(pg):
        pay(pg, 1)
        until("the timeout", lambda: status(pg)["unconfirmedLookups"] == 1)

        # Later events do not wait at all.
        define(pg, "lookup_timeout = '1 hour'")
        pay(pg, 2, 3)
        until("the count", lambda: status(pg)["unconfirmedLookups"] == 3)

    pg.platform.kill()
    pg.platform.start()
    pay(pg, 4)
    assert matches(pg) == [4]
    assert "did not respond" in pg.platform.warnings(f"TABLE {pg.name}_paid")
    assert "lacks" not in pg.platform.warnings(f"TABLE {pg.name}_paid")
    assert status(pg)["unconfirmedLookups"] == 3

    pg.platform.run(f"ALTER MATERIALIZED VIEW {pg.name}_paid SET (history = 'accept')")
    assert "did not respond" not in pg.platform.warnings(f"TABLE {pg.name}_paid")
    assert not status(pg).get("unconfirmedLookups")
    assert matches(pg) == [4]
