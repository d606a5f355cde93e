"""Measures lookups by key beside PostgreSQL, an aggregate beside DuckDB, the time to the first rows, and what scans cost others."""

import argparse
import json
import os
import re
import statistics
import time
from collections.abc import Callable

import duckdb
from bench_large import measure_large_queries, measure_tpch, measure_wide_records

from suitekit.measurements import cpu_seconds, report
from suitekit.processes import run
from suitekit.servers import POSTGRES, Dev, Server, folder, start_postgres, until

KEYS = 10_000
LOOKUPS = [
    ("totals", "the table of a query", ""),
    ("plain", "a table over a topic", ""),
    (
        "plain",
        "a table over a topic, at most 100 ms old",
        "-c mainstem.sql.pull.max.staleness.ms=100",
    ),
]
HEAVY_CLIENTS = 8
AGGREGATE = "SELECT country, count(*), sum(price) FROM {} WHERE price > 20 GROUP BY country ORDER BY country"


def lookups(server: Server, table: str, clients: int, seconds: int, options: str = "") -> float:
    script = folder() / "lookup.sql"
    script.write_text(f"\\set key random(0, {KEYS - 1})\nSELECT * FROM {table} WHERE id = :key;\n")
    output = run(
        POSTGRES / "pgbench",
        "-n",
        "-M",
        "prepared",
        "-c",
        clients,
        "-T",
        seconds,
        "-f",
        script,
        server.url,
        env=os.environ | {"PGOPTIONS": options},
    )
    return float(re.search(r"tps = ([\d.]+)", output)[1])


def measure_lookups(dev: Dev, seconds: int) -> None:
    postgres = start_postgres()
    postgres.query(
        f"CREATE TABLE totals (id int PRIMARY KEY, n int); INSERT INTO totals SELECT n, n FROM generate_series(0, {KEYS}) n"
    )
    dev.create("STREAM", "counts", "id INT KEY, n INT", 4)
    dev.produce("counts", (f'{n}|{{"n":{n}}}' for n in range(KEYS)), "-K", "|")
    dev.query("CREATE TABLE totals AS SELECT id, SUM(n) n FROM counts GROUP BY id EMIT CHANGES")
    dev.query(
        "CREATE TABLE plain (id INT PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='counts', FORMAT='JSON')"
    )
    until(lambda: dev.query("SELECT count(*) FROM totals JOIN plain USING (id)") == [(KEYS,)])
    for clients in [1, 8]:
        theirs = lookups(postgres, "totals", clients, seconds)
        for table, kind, options in LOOKUPS:
            name = f"lookups in {kind}, {clients} at a time"
            report(name, "1/s", lookups(dev, table, clients, seconds, options))
            report(name, "1/s", theirs, "peer")


def median_cost(clock: Callable[[], float], work: Callable[[str], object], query: str) -> float:
    costs = []
    for _ in range(5):
        before = clock()
        work(query)
        costs.append(clock() - before)
    return statistics.median(costs)


def measure_scans(dev: Dev, records: int) -> None:
    lines = [
        json.dumps(
            {
                "id": n,
                "country": f"country-{n * 7 % 50}",
                "item": f"item-{n % 9973}",
                "price": n * 31 % 101,
                "placed": 1767225600000 + n,
            }
        )
        for n in range(records)
    ]
    file = folder() / "orders.jsonl"
    file.write_text("\n".join(lines))
    dev.query(
        "CREATE STREAM orders (id BIGINT, country STRING, item STRING, price BIGINT, placed TIMESTAMP) "
        "WITH (KAFKA_TOPIC='raw', FORMAT='JSON', PARTITIONS=4)"
    )
    dev.produce("raw", lines)
    duck, of_file = (
        duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False}),
        AGGREGATE.format(f"read_json('{file}')"),
    )
    theirs = records / median_cost(
        time.process_time, lambda query: duck.execute(query).fetchall(), of_file
    )
    with dev.connect() as connection:
        for name, kind in [("orders", "a stream"), ("raw", "a plain topic")]:
            before = time.perf_counter()
            connection.execute(f"SELECT * FROM {name} LIMIT 10")
            first, later = (
                time.perf_counter() - before,
                median_cost(
                    time.perf_counter, connection.execute, f"SELECT * FROM {name} LIMIT 10"
                ),
            )
            report(f"the first `LIMIT 10` of {kind}", "ms", 1000 * first)
            print(f"a later LIMIT 10 of {kind}: {1000 * later:.1f} ms")
            assert (
                connection.execute(AGGREGATE.format(name)).fetchall()
                == duck.execute(of_file).fetchall()
            )
            # The broker is in the same process, so its time counts.
            seconds = median_cost(
                lambda: cpu_seconds(dev.process.pid), connection.execute, AGGREGATE.format(name)
            )
            for side, rate in [("mainstem", records / max(seconds, 0.01)), ("limit", theirs)]:
                report(
                    f"filter and `GROUP BY` over {kind}",
                    "thousand records per CPU-s",
                    rate / 1000,
                    side,
                )


def latencies(work: Callable[[], object], seconds: float) -> str:
    times, end = [], time.perf_counter() + seconds
    while (before := time.perf_counter()) < end or len(times) < 10:
        assert work()
        times.append(1000 * (time.perf_counter() - before))
        time.sleep(0.005)
    return f"{statistics.median(times):.1f} ms, 99th percentile {statistics.quantiles(times, n=100, method='inclusive')[-1]:.1f} ms"


def measure_neighbours(dev: Dev, records: int, seconds: int) -> None:
    """Measures health checks and persistent queries, alone and beside scans."""
    connection = dev.connect()
    connection.execute(
        "CREATE STREAM pings (n INT) WITH (KAFKA_TOPIC='pings', FORMAT='JSON', PARTITIONS=1); CREATE STREAM pongs AS SELECT * FROM pings"
    )
    connection.execute("DECLARE pongs CURSOR WITH HOLD FOR SELECT * FROM pongs EMIT CHANGES")

    def ping() -> object:
        return connection.execute("INSERT INTO pings VALUES (1); FETCH pongs")

    ping()
    for clients in [0, HEAVY_CLIENTS]:
        heavy = [dev.connect() for _ in range(clients)]
        for client in heavy:
            client.pgconn.send_query(";".join([AGGREGATE.format("orders")] * 1000).encode())
        print(f"beside {clients} scans: health check {latencies(dev.is_healthy, seconds / 2)}")
        print(
            f"beside {clients} scans: a record through a persistent query {latencies(ping, seconds / 2)}"
        )
        before, last = time.perf_counter(), f"last{clients}"
        connection.execute(f"CREATE STREAM {last} AS SELECT id FROM orders WHERE id % 10000 = 9999")
        connection.execute(
            f"SET auto.offset.reset = earliest; SELECT * FROM {last} EMIT CHANGES LIMIT {records // 10000}"
        )
        print(
            f"beside {clients} scans: a persistent query starts and catches up in {time.perf_counter() - before:.2f} s"
        )
        for client in heavy:
            client.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--records", type=int, default=1_000_000)
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--tpch-scale", type=float, default=0.1)
    parser.add_argument("--only", choices=["scans", "tpch", "large"])
    options = parser.parse_args()

    if options.only in (None, "scans"):
        measure_wide_records(options.records // 4)
        dev = Dev()
        measure_scans(dev, options.records)
        measure_lookups(dev, options.seconds)
        measure_neighbours(dev, options.records, options.seconds)
    if options.only in (None, "tpch"):
        measure_tpch(options.tpch_scale)
    if options.only in (None, "large"):
        for count in [options.records, 10 * options.records]:
            measure_large_queries(count)


if __name__ == "__main__":
    main()
