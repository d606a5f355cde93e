"""Measures a view with many rows beside PostgreSQL: `cargo xtask bench large-views [PART...] [--rows N]`."""

import argparse
import random
import shutil

import psycopg
from bench_views import measured, settle
from view_fixtures import MirroredTable, Table, broker, kafka, postgres

from suitekit.measurements import CpuTimer, cpu_seconds, report, written_bytes
from suitekit.processes import peak_memory_mib
from suitekit.servers import SqlServer

ROWS_PER_WRITE = 100_000
SALES_PER_BUYER = 10
MAX_READS = 10_000
SALES = "id INT, buyer INT, amount INT"
INDEXES = ["buyer", "amount DESC, id"]
BY_INDEX = "SELECT * FROM joined WHERE buyer = %s"
BY_KEY = "SELECT * FROM joined WHERE id = %s"
TOP_TEN = "SELECT * FROM joined ORDER BY amount DESC, id LIMIT 10"


def fill(server: SqlServer, kind: type[Table], view: str, size: int) -> str:
    """Writes sales and their buyers, and returns the statement that joins them."""
    buyers = kind(f"{view}_buyers", "id INT, area INT, name VARCHAR")
    sales = kind(f"{view}_sales", SALES)
    buyers.declare(server)
    sales.declare(server)

    rng, buyer_count = random.Random(1), size // SALES_PER_BUYER
    for first in range(0, size, ROWS_PER_WRITE):
        ids = range(first, min(first + ROWS_PER_WRITE, size))
        buyers.write([{"id": n, "area": n % 100, "name": f"b{n}"} for n in ids if n < buyer_count])
        sales.write([{"id": n, "buyer": rng.randrange(buyer_count), "amount": n % 97} for n in ids])
    return f"""CREATE MATERIALIZED VIEW {view} AS SELECT s.id, buyer, amount, area, name
        FROM {sales.name} s JOIN {buyers.name} b ON b.id = buyer"""


def read(connection: psycopg.Connection, query: str, keys: list[list[int]]) -> list[set[object]]:
    return [set(connection.execute(query, it)) for it in keys]


def refresh(theirs: psycopg.Connection) -> float:
    timer = CpuTimer(theirs.info.backend_pid)
    theirs.execute("REFRESH MATERIALIZED VIEW joined")
    return timer.seconds()


def backfill(server: SqlServer, theirs: psycopg.Connection, size: int) -> None:
    statement = fill(server, MirroredTable, "joined", size)
    name = f"backfill of a join of {size:,} rows"

    before = written_bytes(broker().process.pid)
    with measured(server) as cost:
        server.query(statement)
    written = written_bytes(broker().process.pid) - before
    report(name, "CPU-s", cost.seconds)
    report(f"{name}, written by the broker", "MB", written / 1e6)

    theirs.execute(f"ANALYZE; {statement}")
    report(name, "CPU-s", refresh(theirs), "peer")


def use_indexes(connection: psycopg.Connection) -> list[set[object]]:
    """Returns only when both are built."""
    return read(connection, BY_INDEX, [[0]]) + read(connection, TOP_TEN, [[]])


def reads(server: SqlServer, theirs: psycopg.Connection, size: int) -> None:
    rng = random.Random(1)
    count = min(size, MAX_READS)
    buyers = rng.choices(range(size // SALES_PER_BUYER), k=count)
    ids = rng.choices(range(size), k=count)

    with server.connect() as ours:
        for connection in [ours, theirs]:
            for columns in INDEXES:
                connection.execute(f"CREATE INDEX ON joined ({columns})")
            use_indexes(connection)
        theirs.execute("CREATE UNIQUE INDEX by_key ON joined (id); ANALYZE")

        for kind, query, keys in [
            ("by index", BY_INDEX, [[it] for it in buyers]),
            ("by key", BY_KEY, [[it] for it in ids]),
            ("of the top ten", TOP_TEN, [[]] * count),
        ]:
            name = f"CPU of a read {kind} among {size:,} rows"
            with measured(server) as cost:
                found = read(ours, query, keys)
            report(name, "µs", cost.seconds / count * 1e6)

            timer = CpuTimer(theirs.info.backend_pid)
            assert read(theirs, query, keys) == found
            report(name, "µs", timer.seconds() / count * 1e6, "peer")


def recovery(server: SqlServer, theirs: psycopg.Connection, size: int) -> None:
    """Starts without the state folder, until the view takes a change and its indexes answer."""
    server.stop()
    shutil.rmtree(server.home / "state")
    MirroredTable("joined_sales", SALES).write([{"id": 0, "buyer": 0, "amount": 1000}])

    of_broker = CpuTimer(broker().process.pid)
    server.start()
    with server.connect() as ours:
        ours.execute("FLUSH joined")
        found = use_indexes(ours)
    settle(server)

    name = f"recovery of a join of {size:,} rows with two indexes"
    report(name, "CPU-s", cpu_seconds(server.process.pid) + of_broker.seconds())
    report(f"{name}, written by the server", "MB", written_bytes(server.process.pid) / 1e6)
    report(name, "CPU-s", refresh(theirs), "peer")
    assert use_indexes(theirs) == found


def join(size: int) -> None:
    server = SqlServer(kafka(), service="joined")

    # Without parallel workers, one process has all of PostgreSQL's time.
    with postgres().connect(options="-c max_parallel_workers_per_gather=0") as theirs:
        for measure in [backfill, reads, recovery]:
            measure(server, theirs, size)
    server.stop()


def memory(size: int) -> None:
    server = SqlServer(kafka(), service="huge")
    server.query(fill(server, Table, "huge", size))
    peak = peak_memory_mib(server.process.pid)

    assert server.query("SELECT count(*) FROM huge") == [(size,)]
    report(f"peak resident memory in the backfill of a join of {size:,} rows", "MiB", peak)
    server.stop()


def main() -> None:
    parts = {"join": join, "memory": lambda size: memory(10 * size)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=", ".join(parts))
    parser.add_argument("--rows", type=int, default=1_000_000)
    options = parser.parse_args()

    for name in options.parts or parts:
        parts[name](options.rows)


if __name__ == "__main__":
    main()
