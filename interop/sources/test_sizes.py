"""The room and the memory of a source. `cargo xtask bench sources` also shows its speed and delay."""

import os
import time
from collections.abc import Callable

import pytest
from stage import Platform, Source
from test_plain import plain_connector

from suitekit.measurements import CpuTimer, report
from suitekit.processes import peak_memory_mib
from suitekit.waiting import until

ROWS = int(os.environ.get("MAINSTEM_TEST_ROWS", "400000"))
TABLE = "CREATE TABLE items (id serial PRIMARY KEY, customer int, amount numeric(10, 2), note text, made timestamptz)"
INSERT = """INSERT INTO items (customer, amount, note, made)
    SELECT random() * 1e6, random() * 1000, md5(random()::text), clock_timestamp() FROM generate_series(1, {})"""


def cpu_seconds(platform: Platform, work: Callable[[], object]) -> float:
    timer = CpuTimer(platform.process.pid)
    work()
    return timer.seconds()


@pytest.fixture(autouse=True)
def new_line() -> None:
    """A measurement must begin its line, and pytest prints a dot after each test."""
    print()


def test_memory_does_not_grow_with_a_transaction_and_topics_are_small(pg: Source) -> None:
    pg.run(TABLE)
    pg.create()
    for rows in (ROWS // 4, ROWS):
        pg.run(INSERT.format(rows))
        pg.platform.run("FLUSH")
        peak = peak_memory_mib(pg.platform.process.pid)
        report(f"memory for a transaction of {rows} rows", "MiB", peak)
        assert peak < 512

    topics = sum(it.stat().st_size for it in pg.platform.data.rglob(f"{pg.name}-*/*.log"))
    table = int(pg.run("SELECT pg_table_size('items')")[0][0])
    report("topics, as a share of the table without indexes", "%", 100 * topics / table)
    assert 0 < topics < table


def test_a_source_costs_no_more_than_a_plain_connector(pg: Source) -> None:
    sql = pg.platform
    insert = INSERT.format(ROWS // 10)
    pg.run(f"{TABLE}; {insert}")
    snapshot = cpu_seconds(sql, pg.create)
    stream = cpu_seconds(sql, lambda: pg.run(insert) + sql.run("FLUSH"))
    pg.drop()

    def await_events(topic: str, count: int) -> None:
        last = ("consume", topic, "-o", "-1", "-e", "-f", "%o")
        until(
            "the events",
            lambda: sql.command(*last).split()[-1:] == [str(count - 1)] or time.sleep(1),
        )

    pg.run(f"TRUNCATE items; {insert}")
    with plain_connector(pg) as prefix:
        plain_snapshot = cpu_seconds(sql, lambda: await_events(f"{prefix}.items", ROWS // 10))
        pg.run(insert)
        plain_stream = cpu_seconds(sql, lambda: await_events(f"{prefix}.items", ROWS // 5))

    for name, own, plain in [("snapshot", snapshot, plain_snapshot), ("log", stream, plain_stream)]:
        report(name, "rows per CPU-s", ROWS / 10 / own)
        report(name, "rows per CPU-s", ROWS / 10 / plain, "peer")
    assert snapshot <= plain_snapshot
    assert stream <= plain_stream


def test_each_commit_reaches_a_view_without_a_flush(pg: Source) -> None:
    pg.run(TABLE)
    pg.create()
    pg.platform.run(f"CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM {pg.name}.items")

    delays = []
    for count in range(1, 101):
        pg.run(INSERT.format(1))
        began = time.monotonic()
        until("the row", lambda count=count: pg.platform.query("TABLE counted") == [(count,)])
        delays.append(time.monotonic() - began)
    delays.sort()
    report("from a commit to a view, p99", "ms", delays[98] * 1000)
