"""Measures a view with many rows beside PostgreSQL: `cargo xtask bench large-views [--rows N]`."""

import argparse
import random

import psycopg
from bench_views import measured
from view_fixtures import MirroredTable, Table, kafka, postgres

from suitekit.measurements import CpuTimer, report
from suitekit.processes import peak_memory_mib
from suitekit.servers import SqlServer

ROWS_PER_WRITE = 100_000
SALES_PER_BUYER = 10
MAX_READS = 10_000


def fill(server: SqlServer, kind: type[Table], view: str, size: int) -> str:
    """Writes sales and their buyers, and returns the statement that joins them."""
    buyers = kind(f"{view}_buyers", "id INT, area INT, name VARCHAR")
    sales = kind(f"{view}_sales", "id INT, buyer INT, amount INT")
    buyers.declare(server)
    sales.declare(server)

    rng, buyer_count = random.Random(1), size // SALES_PER_BUYER
    for first in range(0, size, ROWS_PER_WRITE):
        ids = range(first, min(first + ROWS_PER_WRITE, size))
        buyers.write([{"id": n, "area": n % 100, "name": f"b{n}"} for n in ids if n < buyer_count])
        sales.write([{"id": n, "buyer": rng.randrange(buyer_count), "amount": n % 97} for n in ids])
    return f"""CREATE MATERIALIZED VIEW {view} AS SELECT s.id, buyer, amount, area, name
        FROM {sales.name} s JOIN {buyers.name} b ON b.id = buyer"""


def read_by_index(connection: psycopg.Connection, buyers: list[int]) -> list[set[object]]:
    return [set(connection.execute("SELECT * FROM joined WHERE buyer = %s", [it])) for it in buyers]


def beside_postgres(size: int) -> None:
    server = SqlServer(kafka(), service="joined")
    statement = fill(server, MirroredTable, "joined", size)

    # Without parallel workers, one process has all of PostgreSQL's time.
    theirs = postgres().connect(options="-c max_parallel_workers_per_gather=0")
    with theirs, server.connect() as ours:
        name = f"backfill of a join of {size:,} rows"
        with measured(server) as cost:
            ours.execute(statement)
        report(name, "CPU-s", cost.seconds)

        theirs.execute(f"ANALYZE; {statement}")
        timer = CpuTimer(theirs.info.backend_pid)
        theirs.execute("REFRESH MATERIALIZED VIEW joined")
        report(name, "CPU-s", timer.seconds(), "peer")

        for connection in [ours, theirs]:
            connection.execute("CREATE INDEX ON joined (buyer)")
            read_by_index(connection, [0])
        theirs.execute("ANALYZE")

        name = f"CPU of a read by index among {size:,} rows"
        buyers = random.Random(1).choices(range(size // SALES_PER_BUYER), k=min(size, MAX_READS))
        with measured(server) as cost:
            found = read_by_index(ours, buyers)
        report(name, "µs", cost.seconds / len(buyers) * 1e6)

        timer = CpuTimer(theirs.info.backend_pid)
        assert read_by_index(theirs, buyers) == found
        report(name, "µs", timer.seconds() / len(buyers) * 1e6, "peer")
    server.stop()


def memory(size: int) -> None:
    server = SqlServer(kafka(), service="huge")
    server.query(fill(server, Table, "huge", size))
    peak = peak_memory_mib(server.process.pid)

    assert server.query("SELECT count(*) FROM huge") == [(size,)]
    report(f"peak resident memory in the backfill of a join of {size:,} rows", "MiB", peak)
    server.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000)
    size = parser.parse_args().rows

    beside_postgres(size)
    memory(10 * size)


if __name__ == "__main__":
    main()
