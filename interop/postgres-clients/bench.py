"""Measures lookups by key beside PostgreSQL, an aggregate beside DuckDB, and the time to the first rows."""

import argparse
import json
import os
import re
import statistics
import time
from collections.abc import Callable
from pathlib import Path

import duckdb
from servers import POSTGRES, Dev, Server, folder, run, start_postgres, until

KEYS = 10_000
AGGREGATE = "SELECT country, count(*), sum(price) FROM {} WHERE price > 20 GROUP BY country ORDER BY country"


def lookups(server: Server, table: str, clients: int, seconds: int) -> float:
    script = folder() / "lookup.sql"
    script.write_text(f"\\set key random(0, {KEYS - 1})\nSELECT * FROM {table} WHERE id = :key;\n")
    report = run(POSTGRES / "pgbench", "-n", "-M", "prepared", "-c", clients, "-T", seconds, "-f", script, server.url)
    return float(re.search(r"tps = ([\d.]+)", report)[1])


def measure_lookups(dev: Dev, seconds: int) -> None:
    postgres = start_postgres()
    postgres.query(f"CREATE TABLE totals (id int PRIMARY KEY, n int); INSERT INTO totals SELECT n, n FROM generate_series(0, {KEYS}) n")
    dev.create("STREAM", "counts", "id INT KEY, n INT", 4)
    dev.produce("counts", (f'{n}|{{"n":{n}}}' for n in range(KEYS)), "-K", "|")
    dev.query("CREATE TABLE totals AS SELECT id, SUM(n) n FROM counts GROUP BY id")
    dev.query("CREATE TABLE plain (id INT PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='counts', FORMAT='JSON')")
    until(lambda: dev.query("SELECT count(*) FROM totals JOIN plain USING (id)") == [(KEYS,)])
    for clients in [1, 8]:
        theirs = lookups(postgres, "totals", clients, seconds)
        for table, kind in [("totals", "the table of a query"), ("plain", "a table over a topic")]:
            ours = lookups(dev, table, clients, seconds)
            print(f"lookups in {kind}, {clients} clients: {ours:,.0f}/s; PostgreSQL {theirs:,.0f}/s; ratio {ours / theirs:.2f}")


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def median_cost(clock: Callable[[], float], work: Callable[[str], object], query: str) -> float:
    costs = []
    for _ in range(5):
        before = clock()
        work(query)
        costs.append(clock() - before)
    return statistics.median(costs)


def measure_scans(dev: Dev, records: int) -> None:
    lines = [
        json.dumps({"id": n, "country": f"country-{n * 7 % 50}", "item": f"item-{n % 9973}", "price": n * 31 % 101, "placed": 1767225600000 + n})
        for n in range(records)
    ]
    file = folder() / "orders.jsonl"
    file.write_text("\n".join(lines))
    dev.query("CREATE STREAM orders (id BIGINT, country STRING, item STRING, price BIGINT, placed TIMESTAMP) "
              "WITH (KAFKA_TOPIC='raw', FORMAT='JSON', PARTITIONS=4)")
    dev.produce("raw", lines)
    duck, of_file = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False}), AGGREGATE.format(f"read_json('{file}')")
    theirs = records / median_cost(time.process_time, lambda query: duck.execute(query).fetchall(), of_file)
    with dev.connect() as connection:
        for name, kind in [("orders", "a stream"), ("raw", "a plain topic")]:
            before = time.perf_counter()
            connection.execute(f"SELECT * FROM {name} LIMIT 10")
            first, later = time.perf_counter() - before, median_cost(time.perf_counter, connection.execute, f"SELECT * FROM {name} LIMIT 10")
            print(f"LIMIT 10 of {kind}: {1000 * first:.1f} ms at first, then {1000 * later:.1f} ms")
            assert connection.execute(AGGREGATE.format(name)).fetchall() == duck.execute(of_file).fetchall()
            # The broker is in the same process, so its time counts.
            ours = records / median_cost(lambda: cpu_seconds(dev.process.pid), connection.execute, AGGREGATE.format(name))
            print(f"GROUP BY over {kind}: {ours:,.0f} records per CPU second; DuckDB {theirs:,.0f}; ratio {ours / theirs:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--records", type=int, default=1_000_000)
    parser.add_argument("--seconds", type=int, default=5)
    options, dev = parser.parse_args(), Dev()
    measure_scans(dev, options.records)
    measure_lookups(dev, options.seconds)


if __name__ == "__main__":
    main()
