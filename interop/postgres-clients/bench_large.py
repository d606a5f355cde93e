"""Measures TPC-H and wide records beside DuckDB, and queries that exceed their memory."""

import math
import os
import statistics
import subprocess
import time
import uuid
from decimal import Decimal
from pathlib import Path
from typing import Any

import duckdb
import tpch

from suitekit.measurements import cpu_seconds, report
from suitekit.processes import run
from suitekit.servers import MAINSTEM, Dev, folder

Rows = list[tuple[Any, ...]]
NO_TIMEOUT = "mainstem.sql.adhoc.timeout.ms=86400000"
NO_READ_LIMIT = f"mainstem.sql.adhoc.max.read.bytes={2**50}"
# A multiplication by this prime shuffles the numbers below any smaller count.
SHUFFLE = 2_654_435_761
NEWEST_QUERY = "SELECT * FROM events ORDER BY rowoffset DESC LIMIT 10"
WIDE_QUERY = (
    "SELECT shop, sum(price) FROM {} WHERE placed >= '2026-01-25' GROUP BY shop ORDER BY shop"
)
WIDE_ROUNDS = 3


def connect_to_duckdb() -> duckdb.DuckDBPyConnection:
    return duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})


def load(dev: Dev, name: str, columns: str, query: str) -> Path:
    """Writes the result of DuckDB's query to a file of JSON lines, and to a stream."""
    file = folder() / f"{name}.jsonl"
    connect_to_duckdb().execute(f"COPY ({query}) TO '{file}' (FORMAT json)")
    dev.create("STREAM", name, columns, 4)
    with file.open() as lines:
        command = [MAINSTEM, "produce", name, "--bootstrap-server", dev.addresses["kafka"]]
        subprocess.run(command, stdin=lines, check=True)
    return file


def timed(dev: Dev, query: str) -> tuple[Rows, float]:
    """Returns the rows and the CPU seconds. The broker is in the same process, so it counts."""
    before = cpu_seconds(dev.process.pid)
    rows = dev.query(query)
    return rows, max(cpu_seconds(dev.process.pid) - before, 0.01)


def check_equal(number: int, ours: Rows, theirs: Rows) -> None:
    for own_row, other_row in zip(ours, theirs, strict=True):
        for own, other in zip(own_row, other_row, strict=True):
            # DuckDB divides in floating point.
            is_quotient = isinstance(own, Decimal) and isinstance(other, float)
            is_equal = math.isclose(own, other) if is_quotient else own == other
            assert is_equal, f"query {number} has {own_row}, and in DuckDB {other_row}"


def measure_tpch(scale: float) -> None:
    dev = Dev(NO_TIMEOUT)
    duck = connect_to_duckdb()
    files = folder()
    run(tpch.HOME / "python/bin/tpchgen-cli", "-s", scale, "--output-dir", files)
    for name in tpch.TABLES:
        types = tpch.column_types(name)
        columns = ", ".join(f"{column} {kind}" for column, kind in types.items())
        source = f"FROM read_csv('{files}/{name}.tbl', delim='|', header=false, columns={types})"
        file = load(dev, name, columns, source)
        duck.execute(f"CREATE VIEW {name} AS FROM read_json('{file}', columns={types})")

    totals = {"mainstem": 0.0, "limit": 0.0}
    for number in range(1, 23):
        *views, query = tpch.statements(number)
        for view in views:
            dev.query(view)
            duck.execute(view)

        ours, own_seconds = timed(dev, query)
        before = time.process_time()
        theirs = duck.execute(query).fetchall()
        other_seconds = time.process_time() - before

        check_equal(number, ours, theirs)
        print(f"query {number}: {own_seconds:.2f} CPU seconds, and {other_seconds:.2f} in DuckDB")
        totals["mainstem"] += own_seconds
        totals["limit"] += other_seconds

    for side, seconds in totals.items():
        report(f"CPU of TPC-H's 22 queries at scale {scale}", "s", seconds, side)
    dev.process.terminate()


def measure_wide_records(count: int) -> None:
    """Reads 3 of 35 fields, with the default threads and with one."""
    others = ", ".join(
        f"n / 8 AS rate_{i}, md5(n::text) AS tag_{i}, n % 3 = 0 AS flag_{i}, [n, {i}] AS pair_{i}"
        for i in range(8)
    )
    rows = (
        f"SELECT n % 50 AS shop, {others}, (n % 99999 / 100)::decimal(8, 2) AS price,"
        " TIMESTAMP '2026-01-01' + to_seconds(n * 7919 % 2678400) AS placed"
        f" FROM range({count}) AS numbers(n)"
    )
    types = {"shop": "INT", "price": "DECIMAL(8, 2)", "placed": "TIMESTAMP"}
    columns = ", ".join(f"{column} {kind}" for column, kind in types.items())

    for label, settings in [("", []), (", one thread", ["mainstem.sql.adhoc.scan.workers=0"])]:
        name = f"filter and `GROUP BY` over wide records{label}"
        dev = Dev(*settings)
        file = load(dev, "sales", columns, rows)
        duck = connect_to_duckdb()
        of_file = WIDE_QUERY.format(f"read_json('{file}', columns={types})")

        for _ in range(WIDE_ROUNDS):
            before = time.perf_counter()
            ours, seconds = timed(dev, WIDE_QUERY.format("sales"))
            report(name, "thousand records/s", count / (time.perf_counter() - before) / 1e3)
            report(name, "thousand records per CPU-s", count / seconds / 1e3)

            before = time.process_time()
            assert ours == duck.execute(of_file).fetchall()
            seconds = time.process_time() - before
            report(name, "thousand records per CPU-s", count / seconds / 1e3, "limit")
        dev.process.terminate()
        file.unlink()


def load_events(dev: Dev, count: int) -> None:
    """Writes shuffled numbers, so that all results are known. Only the id 1 comes twice."""
    rows = (
        "SELECT greatest(n, 1) AS id, n % 1000 AS shop,"
        f" (n::uhugeint * {tag_distance(count)}::uhugeint)::uuid AS tag,"
        " n::decimal(10) * 0.01 AS price"
        f" FROM (SELECT range * {SHUFFLE} % {count} AS n FROM range({count}))"
    )
    dev.create("STREAM", "events", "id BIGINT, shop INT, tag STRING, price DECIMAL(12, 2)", 4)

    # A file would take as much of the disk as the topic does.
    reader, writer = os.pipe()
    command = [MAINSTEM, "produce", "events", "--bootstrap-server", dev.addresses["kafka"]]
    with subprocess.Popen(command, stdin=reader) as producer, open(writer, "wb"):
        os.close(reader)
        connect_to_duckdb().execute(f"COPY ({rows}) TO '/dev/fd/{writer}' (FORMAT json)")
    assert producer.returncode == 0


def tag_distance(count: int) -> int:
    return (2**128 - 1) // count


def large_queries(count: int) -> dict[str, tuple[str, tuple[Any, ...]]]:
    """Returns each query with its only row."""
    last = count - 1
    last_tag = str(uuid.UUID(int=last * tag_distance(count)))
    numbered = "SELECT row_number() OVER (PARTITION BY id ORDER BY shop) n FROM events"
    return {
        "a sort": (
            f"SELECT * FROM events ORDER BY tag OFFSET {last}",
            (last, last % 1000, last_tag, Decimal(last) / 100),
        ),
        "`GROUP BY`": ("SELECT id FROM events GROUP BY id HAVING count(*) > 1", (1,)),
        "a window": (f"SELECT sum(n) FROM ({numbered}) numbered", (count + 1,)),
        "`count(DISTINCT)`": ("SELECT count(DISTINCT id) FROM events", (count - 1,)),
        "a median": (
            "SELECT round(percentile_cont(0.5) WITHIN GROUP (ORDER BY price) * 200) FROM events",
            (last,),
        ),
        # The sums are 1 and the even numbers.
        "`IN (SELECT ...)`": (
            "SELECT count(*) FROM events WHERE id IN (SELECT id + shop FROM events)",
            (2 + last // 2,),
        ),
    }


def newest_records_ms(dev: Dev) -> float:
    times = []
    with dev.connect() as connection:
        for _ in range(9):
            before = time.perf_counter()
            assert connection.execute(NEWEST_QUERY).rowcount == 10
            times.append(1000 * (time.perf_counter() - before))
    return statistics.median(times)


def measure_large_queries(count: int) -> None:
    dev = Dev(NO_TIMEOUT, NO_READ_LIMIT)
    load_events(dev, count)

    for name, (query, expected) in large_queries(count).items():
        rows, seconds = timed(dev, query)
        assert rows == [expected], f"{name} returned {rows[:3]} instead of {expected}"
        report(
            f"{name} over {count:,} records", "thousand records per CPU-s", count / seconds / 1e3
        )

    report(f"the newest 10 of {count:,} records", "ms", newest_records_ms(dev))
    dev.process.terminate()
