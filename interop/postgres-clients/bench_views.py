"""Measures materialized views. `cargo xtask bench views [PART...] [--scale FACTOR]` runs it."""

import argparse
import json
import random
import subprocess
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

import tpch
from view_fixtures import Row, Table, broker, command, kafka, produce, statuses

from suitekit.flink import FlinkSql
from suitekit.measurements import CpuTimer, report
from suitekit.processes import peak_memory_mib, start, stop
from suitekit.servers import MAINSTEM, Server, SqlServer

STATE_BUDGET = 32 << 20
PANELS = 20
TPCH_QUERIES = [1, 3, 5, 10, 18]
TPCH_SCALE = 0.05
PANEL_ROWS = 50_000
CHANGES_PER_SECOND = 5000


def shop(server: SqlServer, name: str, size: int, partitions: int = 1) -> Table:
    """Makes a view of a join and an aggregate, and returns the table of its orders."""
    customers = Table(f"{name}_customers", "id INT, region INT")
    orders = Table(f"{name}_orders", "id INT, customer INT, amount INT")
    customers.declare(server)
    orders.declare(server)
    customers.write([{"id": n, "region": n % 100} for n in range(size // 10)])
    orders.write([{"id": n, "customer": n // 10, "amount": 0} for n in range(size)])
    server.query(f"""CREATE MATERIALIZED VIEW {name} WITH (partitions = {partitions}) AS
        SELECT region, sum(amount) AS total
        FROM {orders.name} o JOIN {customers.name} c ON c.id = o.customer GROUP BY region""")
    return orders


def settle(server: SqlServer) -> None:
    """Waits for the compactions of the state, so that they count for the work that caused them."""
    while True:
        timer = CpuTimer(server.process.pid)
        time.sleep(0.5)
        if timer.seconds() < 0.05:
            return


@dataclass
class Cost:
    seconds: float = 0


@contextmanager
def measured(server: SqlServer) -> Iterator[Cost]:
    """Counts the processor time of a server and of its broker."""
    cost = Cost()
    settle(server)
    timers = [CpuTimer(it.process.pid) for it in [server, broker()]]
    yield cost
    settle(server)
    cost.seconds = sum(timer.seconds() for timer in timers)


def change(server: SqlServer, scale: float) -> None:
    count, rng = int(100_000 * scale), random.Random(1)
    costs = []
    for size in [count, 10 * count]:
        orders = shop(server, f"size_{size}", size)
        updates = [
            {"id": n, "customer": rng.randrange(size // 10), "amount": 1}
            for n in rng.sample(range(size), count)
        ]
        with measured(server) as cost:
            orders.write(updates)
            server.query(f"FLUSH size_{size}")
        costs.append(cost.seconds)
        report(f"CPU of an update among {size:,} orders", "µs", cost.seconds / count * 1e6)
        assert server.query(f"SELECT sum(total) FROM size_{size}") == [(count,)]
    report("an update at ten times the size", "times", costs[1] / costs[0])


def run_panels(server: SqlServer, name: str, count: int, size: int) -> float:
    """Returns the cost of views with the same join and other filters, and of changes for them."""
    buyers = Table(f"{name}_buyers", "id INT, area INT")
    sales = Table(f"{name}_sales", "id INT, buyer INT, amount INT")
    buyers.declare(server)
    sales.declare(server)
    buyers.write([{"id": n, "area": n % 100} for n in range(size // 10 + 1)])
    rows = [{"id": n, "buyer": n // 10, "amount": n % 100} for n in range(size)]
    sales.write(rows)
    for row in rows[::4]:
        row["amount"] += 1

    with measured(server) as cost:
        for n in range(count):
            server.query(f"""CREATE MATERIALIZED VIEW {name}_{n} AS
                SELECT area % {n + 2} AS part, sum(amount) AS total
                FROM {sales.name} JOIN {buyers.name} b ON b.id = buyer
                WHERE amount >= {n} GROUP BY 1""")
        sales.write(rows[::4])
        server.query("FLUSH")

    for n in range(count):
        total = sum(row["amount"] for row in rows if row["amount"] >= n)
        assert server.query(f"SELECT sum(total) FROM {name}_{n}") == [(total,)]
        server.query(f"DROP MATERIALIZED VIEW {name}_{n}")
    return cost.seconds


def panels(server: SqlServer, scale: float) -> None:
    """The start of a view costs the same at any size, so the ratio depends on that."""
    for size in [int(it * PANEL_ROWS * scale) for it in [1, 10]]:
        one, many = (run_panels(server, f"panel{it}_{size}", it, size) for it in [1, PANELS])
        report(f"{PANELS} views over the same {size:,} rows, against one", "times", many / one)


def cores(server: SqlServer, scale: float) -> None:
    """Builds a view with a costly expression, with the default threads and with one."""
    single = SqlServer(kafka(), "ksql.streams.num.stream.threads=1", service="single")
    size = int(50_000 * scale)
    table = Table("documents", "id INT, body VARCHAR")
    for each in [server, single]:
        table.declare(each)
    table.write([{"id": n, "body": f"{n:040}"} for n in range(size)])

    for number, (each, threads) in enumerate(2 * [(server, "all cores"), (single, "one thread")]):
        with measured(each) as cost:
            began = time.monotonic()
            each.query(f"""CREATE MATERIALIZED VIEW digests{number} AS
                SELECT count(DISTINCT md5(repeat(body, 1000))) FROM documents""")
            seconds = time.monotonic() - began
        assert each.query(f"TABLE digests{number}") == [(size,)]
        report(f"backfill of {size:,} costly rows on {threads}", "s", seconds)
        report(f"backfill of {size:,} costly rows on {threads}", "CPU-s", cost.seconds)
    single.stop()


def servers(server: SqlServer, scale: float) -> None:
    def busiest(name: str, service: list[SqlServer]) -> float:
        timers = [CpuTimer(it.process.pid) for it in service]
        run_panels(server, name, PANELS, int(10 * PANEL_ROWS * scale))
        return max(timer.seconds() for timer in timers)

    alone = busiest("alone", [server])
    other = SqlServer(kafka(), service="servers")
    shared = busiest("shared", [server, other])
    report("the busier of two servers, against one", "times", shared / alone)
    other.stop()


def load(server: SqlServer, scale: float) -> None:
    """Each change adds 1 to the view's total, which therefore tells how many have arrived."""
    size, rate = int(100_000 * scale), CHANGES_PER_SECOND * min(scale, 1)
    orders = shop(server, "loaded", size)
    options = ["--raw", "-K", "|", "--bootstrap-server", kafka()]
    producer = start(MAINSTEM, "produce", orders.name, *options, stdin=subprocess.PIPE)
    keys = random.Random(1).sample(range(size), size)
    began = time.monotonic() + 1

    def write() -> None:
        for number, key in enumerate(keys):
            time.sleep(max(0, began + number / rate - time.monotonic()))
            value = json.dumps({"customer": key // 10, "amount": 1})
            print(f"{key}|{value}", file=producer.stdin, flush=True)
        producer.stdin.close()

    delays = []
    with ThreadPoolExecutor() as pool, server.connect() as reader:
        writer = pool.submit(write)
        while len(delays) < size and not (writer.done() and writer.exception()):
            (arrived,) = reader.execute("SELECT sum(total)::int FROM loaded").fetchone()
            elapsed = time.monotonic() - began
            delays += [elapsed - number / rate for number in range(len(delays), arrived)]
            time.sleep(0.01)
        writer.result()
    p99 = sorted(delays)[size * 99 // 100]
    report(f"p99 of the delay at {rate:,.0f} changes a second", "ms", p99 * 1000)


def delay(server: SqlServer, scale: float) -> None:
    """Reads on another connection, because one that has written flushes."""
    for partitions in [1, 4]:
        view = f"delay_{partitions}"
        orders = shop(server, view, int(100_000 * scale), partitions)
        delays = []
        with server.connect() as writer, server.connect() as reader:
            for amount in range(1, 201):
                began = time.monotonic()
                writer.execute(f"INSERT INTO {orders.name} VALUES (0, 0, {amount})")
                while (
                    reader.execute(f"SELECT total FROM {view} WHERE region = 0").fetchone()[0]
                    != amount
                ):
                    time.sleep(0.005)
                delays.append(time.monotonic() - began)
        p99 = sorted(delays)[len(delays) * 99 // 100 - 1]
        report(f"p99 from INSERT to SELECT, partitions = {partitions}", "ms", p99 * 1000)


def state(server: SqlServer, _scale: float) -> None:
    notes, rng = Table("notes", "id INT, body VARCHAR"), random.Random(1)
    notes.declare(server)
    server.query("CREATE MATERIALIZED VIEW texts AS SELECT count(DISTINCT body) FROM notes")

    rows = 0
    while (size := statuses(server)["texts"]["stateBytes"]) < 10 * STATE_BUDGET:
        notes.write([{"id": rows + n, "body": rng.randbytes(500).hex()} for n in range(20_000)])
        server.query("FLUSH texts")
        rows += 20_000
    notes.write([], [{"id": n} for n in range(0, rows, 10)])
    server.query("FLUSH texts")
    assert server.query("SELECT * FROM texts") == [(rows - rows // 10,)]

    report("state with a budget of 32 MiB", "MiB", size / 2**20)
    report("peak resident memory with that state", "MiB", peak_memory_mib(server.process.pid))


def idle(server: SqlServer, _scale: float) -> None:
    Table("quiet", "id INT, n INT").declare(server)
    began = time.monotonic()
    for n in range(100):
        server.query(f"CREATE MATERIALIZED VIEW idle_{n} AS SELECT sum(n + {n}) FROM quiet")
    report("creation of a view", "ms", (time.monotonic() - began) * 10)

    time.sleep(15)
    timer = CpuTimer(server.process.pid)
    time.sleep(40)
    report("100 idle views", "% of a core", timer.seconds() / 40 * 100)


class SharedTable(Table):
    """Flink gets a topic of its own, because its keys in JSON are always objects."""

    def declare(self, server: Server, partitions: int = 3) -> None:
        super().declare(server, partitions)
        for prefix in ["flink", "empty"]:
            command("topic", "create", f"{prefix}_{self.name}", "--partitions", partitions)

    def write(self, upserts: list[Row], deletions: Sequence[Row] = ()) -> None:
        super().write(upserts, deletions)
        changes = [(row, "") for row in deletions] + [(row, json.dumps(row)) for row in upserts]
        lines = (
            f"{json.dumps({it: row[it] for it in self.key})}|{value}" for row, value in changes
        )
        produce(f"flink_{self.name}", lines)

    def for_flink(self, prefix: str) -> str:
        return (
            f"CREATE TABLE {self.name} ({self.standard_columns().replace('VARCHAR', 'STRING')} NOT ENFORCED) "
            f"WITH ('connector' = 'upsert-kafka', 'topic' = '{prefix}_{self.name}', "
            f"'properties.bootstrap.servers' = '{kafka()}', 'key.format' = 'json', "
            "'value.format' = 'json', 'scan.bounded.mode' = 'latest-offset')"
        )


def flink_job(query: str) -> str:
    """Flink keeps its state on the heap, and discards the results."""
    if "LIMIT" not in query:
        query = query.rpartition("ORDER BY")[0]
    return f"CREATE TABLE results WITH ('connector' = 'blackhole') AS SELECT * FROM ({query})"


def backfills(server: SqlServer, tables: list[Table]) -> dict[int, float]:
    """Returns the cost of each. Another service asks each query once, over the topics as streams."""
    other = SqlServer(kafka(), service="streams")
    for table in tables:
        columns = ", ".join(f"{name} {kind}" for name, kind in table.columns.items())
        other.query(
            f"CREATE STREAM {table.name} ({columns}) "
            f"WITH (KAFKA_TOPIC='{table.name}', VALUE_FORMAT='JSON')"
        )

    costs = {}
    for number in TPCH_QUERIES:
        query = tpch.statements(number)[-1]
        with measured(other) as once:
            rows = other.query(query)
        with measured(server) as backfill:
            server.query(f"CREATE MATERIALIZED VIEW q{number} AS {query}")
        assert set(server.query(f"TABLE q{number}")) == set(rows)

        # It keeps its state, and later takes the changes while no other view runs.
        server.query(f"DROP MATERIALIZED VIEW q{number}")
        costs[number] = backfill.seconds
        ratio = backfill.seconds / once.seconds
        report(f"backfill of TPC-H {number}, against its query", "times", ratio)
    other.stop()
    return costs


def queries(server: SqlServer, scale: float) -> None:
    """Both read the rows of TPC-H, and after them a change for every second one."""
    tables = tpch.generate(TPCH_SCALE * scale, SharedTable)
    for table, rows in tables.items():
        table.declare(server, partitions=1)
        table.write(rows)
    costs = backfills(server, list(tables))
    tpch.change(tables, 0.5, random.Random(1))

    for number in TPCH_QUERIES:
        query = tpch.statements(number)[-1]
        with measured(server) as changes:
            server.query(f"CREATE MATERIALIZED VIEW q{number} AS {query}")
            server.query(f"FLUSH q{number}")
        assert set(server.query(f"TABLE q{number}")) == set(server.query(query))
        costs[number] += changes.seconds

    of_flink = costs_in_flink(list(tables))
    for side, seconds in [("mainstem", costs), ("peer", of_flink)]:
        for number in TPCH_QUERIES:
            report(f"TPC-H {number} under changes", "CPU-s", seconds[number], side)
        name = f"five views of TPC-H at scale {TPCH_SCALE * scale:g} under changes, with the broker"
        report(name, "CPU-s", sum(seconds.values()), side)


def costs_in_flink(tables: list[SharedTable]) -> dict[int, float]:
    flink = FlinkSql()
    full = [table.for_flink("flink") for table in tables]
    empty = [table.for_flink("empty") for table in tables]

    def cost(declarations: list[str], query: str) -> float:
        of_broker = CpuTimer(broker().process.pid)
        return flink.run([*declarations, flink_job(query)]) + of_broker.seconds()

    # The first run warms the JVM up. Its compilers, and planning and starting a job, do not count.
    costs = {}
    for number in TPCH_QUERIES:
        query = tpch.statements(number)[-1]
        cost(full, query)
        costs[number] = cost(full, query) - cost(empty, query)
    flink.stop()
    return costs


def main() -> None:
    functions = [queries, change, panels, cores, servers, load, delay, state, idle]
    parts = {part.__name__: part for part in functions}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=", ".join(parts))
    parser.add_argument("--scale", type=float, default=1.0)
    options = parser.parse_args()

    for name in options.parts or parts:
        settings = [f"mainstem.sql.state.memory.bytes={STATE_BUDGET}"] if name == "state" else []
        server = SqlServer(kafka(), *settings, service=name)
        parts[name](server, options.scale)
        stop(server.process)


if __name__ == "__main__":
    main()
