"""Measures materialized views. `cargo xtask bench views [PART...] [--scale FACTOR]` runs it."""

import argparse
import json
import os
import random
import socket
import subprocess
import time
from collections.abc import Sequence

import tpch
from servers import HERE
from view_fixtures import Row, Table, command, kafka, produce, statuses

from suitekit.measurements import CpuTimer, report
from suitekit.ports import free_port
from suitekit.processes import kill, peak_memory_mib, start, stop
from suitekit.servers import Server, SqlServer, folder

STATE_BUDGET = 32 << 20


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


def change(server: SqlServer, scale: float) -> None:
    count, rng = int(100_000 * scale), random.Random(1)
    for size in [count, 10 * count]:
        orders = shop(server, f"size_{size}", size)
        updates = [
            {"id": n, "customer": rng.randrange(size // 10), "amount": 1}
            for n in rng.sample(range(size), count)
        ]
        settle(server)
        timer = CpuTimer(server.process.pid)
        orders.write(updates)
        server.query(f"FLUSH size_{size}")
        settle(server)
        report(f"CPU of an update among {size:,} orders", "µs", timer.seconds() / count * 1e6)
        assert server.query(f"SELECT sum(total) FROM size_{size}") == [(count,)]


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
    report("peak memory with that state", "MiB", peak_memory_mib(server.process.pid))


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


def run_in_flink(port: int, tables: list[str], query: str) -> None:
    """Flink keeps its state on the heap, and discards the results."""
    if "LIMIT" not in query:
        query = query.rpartition("ORDER BY")[0]
    job = f"CREATE TABLE results WITH ('connector' = 'blackhole') AS SELECT * FROM ({query})"
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall("\n".join([*tables, job]).encode())
        connection.shutdown(socket.SHUT_WR)
        response = connection.makefile().read()
    assert response == "done", response


def queries(server: SqlServer, scale: float) -> None:
    """Both read the rows of TPC-H, and after them a change for every second one."""
    tables = tpch.generate(0.05 * scale, SharedTable)
    for table, rows in tables.items():
        table.declare(server, partitions=1)
        table.write(rows)
    tpch.change(tables, 0.5, random.Random(1))

    texts = {f"TPC-H {it} under updates": tpch.statements(it)[-1] for it in [1, 3, 5, 10, 18]}
    for number, (name, query) in enumerate(texts.items()):
        timer = CpuTimer(server.process.pid)
        server.query(f"CREATE MATERIALIZED VIEW q{number} AS {query}")
        settle(server)
        report(name, "CPU-s", timer.seconds())

    port, classes = free_port(), os.environ["FLINK_CLASSES"]
    flink = start(
        "java",
        "-Xmx3g",
        f"-Djava.io.tmpdir={folder()}",
        "-cp",
        classes,
        HERE.parent / "sql/FlinkSql.java",
        port,
        10_000,
        stdout=subprocess.PIPE,
    )
    flink.stdout.readline()

    full = [table.for_flink("flink") for table in tables]
    empty = [table.for_flink("empty") for table in tables]
    for name, query in texts.items():
        # The first run warms the JVM up. Planning and starting a job do not count.
        run_in_flink(port, full, query)
        timer = CpuTimer(flink.pid)
        run_in_flink(port, empty, query)
        startup = timer.seconds()

        timer = CpuTimer(flink.pid)
        run_in_flink(port, full, query)
        report(name, "CPU-s", timer.seconds() - startup, "peer", timer.jit_share())
    kill(flink)


def main() -> None:
    parts = {part.__name__: part for part in [change, delay, state, idle, queries]}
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
