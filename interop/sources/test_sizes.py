"""The room and the memory of a source. With `-s`, it also prints its speed and its delay."""

import os
import time
from collections.abc import Callable
from pathlib import Path

from stage import Platform, Source
from test_plain import plain_connector

from suitekit.processes import peak_memory_mib
from suitekit.waiting import until

ROWS = int(os.environ.get("MAINSTEM_TEST_ROWS", "400000"))
TABLE = "CREATE TABLE items (id serial PRIMARY KEY, customer int, amount numeric(10, 2), note text, made timestamptz)"
INSERT = """INSERT INTO items (customer, amount, note, made)
    SELECT random() * 1e6, random() * 1000, md5(random()::text), clock_timestamp() FROM generate_series(1, {})"""


def cpu_seconds(platform: Platform, work: Callable[[], object]) -> float:
    def used() -> float:
        fields = Path(f"/proc/{platform.process.pid}/stat").read_text().split()
        return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")

    before = used()
    work()
    return used() - before


def test_memory_does_not_grow_with_a_transaction_and_topics_are_small(pg: Source) -> None:
    pg.run(TABLE)
    pg.create()
    for rows in (ROWS // 4, ROWS):
        pg.run(INSERT.format(rows))
        pg.platform.run("FLUSH")
        peak = peak_memory_mib(pg.platform.process.pid)
        print(f"{rows} rows in one transaction: {peak:.0f} MiB")
        assert peak < 512

    topics = sum(it.stat().st_size for it in pg.platform.data.rglob(f"{pg.name}-*/*.log"))
    table = int(pg.run("SELECT pg_table_size('items')")[0][0])
    print(f"topics: {topics >> 20} MiB; table without indexes: {table >> 20} MiB")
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

    print(
        f"CPU seconds: snapshot {snapshot:.1f} and {plain_snapshot:.1f}, log {stream:.1f} and {plain_stream:.1f}"
    )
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
    print(f"delay: median {delays[49]:.2f} s, p99 {delays[98]:.2f} s")
