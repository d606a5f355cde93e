"""Measures a table with many rows beside PostgreSQL: `cargo xtask bench large-tables [--rows N]`."""

import argparse
import random

import psycopg
from bench_views import measured, settle
from view_fixtures import kafka, postgres

from suitekit.measurements import CpuTimer, report
from suitekit.servers import SqlServer

ROWS_PER_WRITE = 100_000
ROUNDS = 3
TABLE = """CREATE TABLE sales
    (id bigint PRIMARY KEY, city text, buyer int, price numeric(10, 2), sold timestamp)"""
QUERY = "SELECT city, count(*), sum(price) FROM sales GROUP BY city ORDER BY city"


def sale(number: int, rng: random.Random) -> str:
    price = rng.randrange(100_000) / 100
    sold = f"2026-03-{1 + rng.randrange(31):02} {rng.randrange(24)}:{rng.randrange(60):02}"
    return f"{number},city {rng.randrange(100)},{rng.randrange(500_000)},{price},{sold}\n"


def fill(connections: list[psycopg.Connection], size: int) -> None:
    for connection in connections:
        connection.execute(TABLE)

    rng = random.Random(1)
    for first in range(0, size, ROWS_PER_WRITE):
        lines = "".join(sale(n, rng) for n in range(first, min(first + ROWS_PER_WRITE, size)))
        for connection in connections:
            with connection.cursor().copy("COPY sales FROM STDIN (FORMAT csv)") as copy:
                copy.write(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=5_000_000)
    size = parser.parse_args().rows

    server = SqlServer(kafka())
    # Without parallel workers, one process has all of PostgreSQL's time.
    theirs = postgres().connect(options="-c max_parallel_workers_per_gather=0")
    with server.connect() as ours:
        fill([ours, theirs], size)
    theirs.execute("VACUUM ANALYZE")
    expected = theirs.execute(QUERY).fetchall()
    assert server.query(QUERY) == expected

    name = f"GROUP BY over a table of {size:,} rows"
    for _ in range(ROUNDS):
        with measured(server) as cost:
            server.query(QUERY)
        report(name, "CPU-s", cost.seconds)

        timer = CpuTimer(theirs.info.backend_pid)
        theirs.execute(QUERY)
        report(name, "CPU-s", timer.seconds(), "peer")

    server.stop()
    server.start()
    with measured(server) as cost:
        assert server.query(QUERY) == expected
    report("the same after a restart", "CPU-s", cost.seconds)

    settle(server)
    name = "disk of its local copy; of PostgreSQL's table without its index"
    blocks = sum(it.stat().st_blocks for it in (server.home / "state").rglob("*"))
    report(name, "MiB", blocks * 512 / 2**20)
    (table_bytes,) = theirs.execute("SELECT pg_table_size('sales')").fetchone()
    report(name, "MiB", table_bytes / 2**20, "peer")
    server.stop()


if __name__ == "__main__":
    main()
