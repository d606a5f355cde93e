"""Measures many views of one database: `cargo xtask bench many-views [PART...] [--views N]`.

Each part has a new `mainstem dev` with default settings, so the figures include its broker and the source.
"""

import argparse
import json
import threading
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count, islice

from suitekit.measurements import CpuTimer, own_memory_mib, report, written_bytes
from suitekit.processes import kill, peak_memory_mib, stop
from suitekit.servers import Dev, start_postgres
from suitekit.web import fetch

SCHEMA = """
    CREATE TABLE buyers (id int PRIMARY KEY, city text, tier int);
    CREATE TABLE products (id int PRIMARY KEY, brand text, price numeric);
    CREATE TABLE orders (id int PRIMARY KEY, buyer int, product int, amount int, status text, day date, note text);
    CREATE TABLE logins (id int PRIMARY KEY, n int);
    INSERT INTO buyers SELECT n, 'city ' || n % 7, n % 3 FROM generate_series(0, 49) n;
    INSERT INTO products SELECT n, 'brand ' || n % 5, n + 0.5 FROM generate_series(0, 19) n;
    INSERT INTO logins VALUES (1, 0)"""
ORDERS = """INSERT INTO orders SELECT n, n % 50, n % 20, n % 90, 'step ' || n % 4, date '2024-01-01' + n % 9,
    (SELECT string_agg(md5(n || ' ' || i), '') FROM generate_series(1, 7) i) FROM generate_series({}, {}) n"""
FIRST_ORDERS = 500

BUYERS = "shop.orders o JOIN shop.buyers b ON b.id = buyer"
PRODUCTS = "JOIN shop.products p ON p.id = product"
# Each join, with what its panels group by.
JOINS = [
    ("shop.orders o", ["status", "day", "buyer"]),
    (BUYERS, ["city", "tier", "status"]),
    (f"shop.orders o {PRODUCTS}", ["brand", "day", "price > 9"]),
    (f"{BUYERS} {PRODUCTS}", ["city || brand", "tier", "brand"]),
    (BUYERS.replace("JOIN", "LEFT JOIN"), ["tier", "day", "city"]),
]
TOTALS = ["count(*)", "max(amount)", "count(DISTINCT product)", "min(day)"]
# Sleeping views commit once a minute, at evenly spread times. So a part of a minute has its share.
QUIET_SECONDS = 20
BUSY_SECONDS = 15
WARM_UP_SECONDS = 6
VIEWS_PER_TRANSACTION = 10
# The last views of a dashboard are created one by one, and show what a CREATE costs at that size.
MEASURED_CREATIONS = 20
RELATED_COMMITS = 3


def dashboard(size: int) -> Iterator[str]:
    """Yields panels with different joins, groups, totals and conditions. All count the first order."""
    for number in range(size):
        tables, groups = JOINS[number % len(JOINS)]
        yield f"""SELECT {groups[number % len(groups)]} AS part, {TOTALS[number % len(TOTALS)]} AS figure,
            sum(amount) AS total FROM {tables} WHERE o.id % {number + 2} <> 0 GROUP BY 1"""


class Shop:
    """A database, and a platform with views of it."""

    def __init__(self) -> None:
        self.postgres = start_postgres("--wal_level=logical")
        self.postgres.query(SCHEMA)
        self.postgres.query(ORDERS.format(1, FIRST_ORDERS))

        self.dev = Dev()
        self.pid = self.dev.process.pid
        self.queries: list[str] = []
        url = f"postgres://ada@127.0.0.1:{self.postgres.port}/postgres"
        self.dev.query(f"CREATE SOURCE shop FROM POSTGRES (url = '{url}')")

    def create(self, queries: Iterable[str], options: str = "") -> None:
        """Adds a view for each query."""
        first = len(self.queries)
        self.queries += queries
        statements = (
            f"CREATE MATERIALIZED VIEW v{number} {options} AS {query}"
            for number, query in enumerate(self.queries[first:], first)
        )
        while some := list(islice(statements, VIEWS_PER_TRANSACTION)):
            self.dev.query(f"BEGIN; {'; '.join(some)}; COMMIT")

    def check(self) -> None:
        """Compares ten of the views with PostgreSQL."""
        for number in range(len(self.queries))[-10:]:
            self.dev.query(f"FLUSH v{number}")
            expected = self.postgres.query(self.queries[number].replace("shop.", ""))
            assert sorted(self.dev.query(f"TABLE v{number}")) == sorted(expected)

    @contextmanager
    def committing(self, statement: str, per_second: int) -> Iterator[list[float]]:
        """Repeats a statement in the database, and lists the time before each commit."""
        times: list[float] = []
        done = threading.Event()

        def repeat() -> None:
            with self.postgres.connect() as connection:
                for number in count(1):
                    times.append(time.monotonic())
                    connection.execute(statement)
                    if done.wait(times[0] + number / per_second - time.monotonic()):
                        return

        with ThreadPoolExecutor() as pool:
            writer = pool.submit(repeat)
            try:
                time.sleep(WARM_UP_SECONDS)
                yield times
            finally:
                done.set()
            writer.result()


@contextmanager
def shop_with(queries: Iterable[str], options: str = "") -> Iterator[Shop]:
    shop = Shop()
    shop.create(queries, options)
    yield shop
    shop.check()
    kill(shop.dev.process)
    stop(shop.postgres.process)


def measure_unrelated(shop: Shop, name: str) -> None:
    with shop.committing("UPDATE logins SET n = n + 1", per_second=1):
        timer = CpuTimer(shop.pid)
        before = written_bytes(shop.pid)
        time.sleep(QUIET_SECONDS)
        cores = timer.seconds() / QUIET_SECONDS
        written = (written_bytes(shop.pid) - before) / QUIET_SECONDS
    report(f"{name}, one unrelated commit a second", "cores", cores)
    report(f"{name}, written for an unrelated commit", "kB", written / 1000)
    report(f"{name}, memory", "MiB", own_memory_mib(shop.pid))


def unrelated() -> None:
    for name, options in [("", ""), (" without families", "WITH (family = false)")]:
        with shop_with(dashboard(100), options) as shop:
            measure_unrelated(shop, f"100 views{name}")


def measure_creation(shop: Shop, queries: list[str], name: str) -> None:
    """The running views go on meanwhile, so what they cost when idle counts too."""
    timer = CpuTimer(shop.pid)
    began = time.monotonic()
    for query in queries:
        shop.create([query])
    seconds = time.monotonic() - began
    report(f"{name}, time of a CREATE", "ms", 1000 * seconds / len(queries))
    report(f"{name}, CPU of a CREATE", "ms", 1000 * timer.seconds() / len(queries))


def measure_each_view(shop: Shop, name: str) -> None:
    size = len(shop.queries)
    timer = CpuTimer(shop.pid)
    for _ in range(RELATED_COMMITS):
        shop.postgres.query("UPDATE orders SET amount = amount + 1 WHERE id = 1")
        shop.dev.query("FLUSH")
    cost = timer.seconds() / RELATED_COMMITS / size
    report(f"{name}, CPU for each of a commit that changes all, with FLUSH", "ms", 1000 * cost)

    time.sleep(WARM_UP_SECONDS)
    timer = CpuTimer(shop.pid)
    time.sleep(QUIET_SECONDS)
    cost = timer.seconds() / QUIET_SECONDS / size
    report(f"{name}, CPU for each in an idle second", "µs", 1e6 * cost)


def growth(largest: int) -> None:
    """Lets one dashboard grow tenfold. No figure for one view or one CREATE should grow with it."""
    queries = list(dashboard(largest))
    with shop_with([]) as shop:
        for size in [largest // 10, largest]:
            name = f"{size:,} views"
            missing = queries[len(shop.queries) : size]
            shop.create(missing[:-MEASURED_CREATIONS])
            measure_creation(shop, missing[-MEASURED_CREATIONS:], name)
            measure_each_view(shop, name)
        measure_unrelated(shop, name)


def related() -> None:
    """Each commit adds 1 to the total of every view, so that total says which commits it has."""
    total = "SELECT sum(total)::int FROM v49"
    with shop_with(dashboard(50)) as shop, shop.dev.connect() as reader:
        [(first,)] = reader.execute(total)
        with shop.committing("UPDATE orders SET amount = amount + 1 WHERE id = 1", 10) as times:
            timer = CpuTimer(shop.pid)
            time.sleep(BUSY_SECONDS)
            cores = timer.seconds() / BUSY_SECONDS

            # The reads come afterwards, so that their own cost does not count.
            delays: list[float] = []
            start = len(times)
            while len(delays) < 10 * BUSY_SECONDS:
                [(latest,)] = reader.execute(total)
                shown = times[start + len(delays) : latest - first]
                delays += [time.monotonic() - it for it in shown]
                time.sleep(0.02)

    name = "50 views, ten related commits a second"
    report(name, "cores", cores)
    report(f"{name}, p99 of the delay", "ms", 1000 * sorted(delays)[len(delays) * 99 // 100])


def sums() -> None:
    columns = ["amount", "buyer", "product", "length(status)", "extract(day FROM day)"]
    queries = [
        f"SELECT sum({columns[n % 5]}) FROM shop.orders WHERE amount >= {n}" for n in range(50)
    ]
    for name, options in [("50 sums", ""), ("50 sums without families", "WITH (family = false)")]:
        with shop_with(queries, options) as shop:
            timer = CpuTimer(shop.pid)
            shop.postgres.query(ORDERS.format(FIRST_ORDERS + 1, FIRST_ORDERS + 100_000))
            shop.dev.query("FLUSH")
            report(f"{name}, 100,000 new rows", "CPU-s", timer.seconds())
            report(f"{name}, peak memory", "MiB", peak_memory_mib(shop.pid))


def panels() -> None:
    queries = (
        f"SELECT {group}, {total} FROM {BUYERS} GROUP BY 1"
        for group in ["city", "tier", "status", "day", "product"]
        for total in ["count(*)", "sum(amount)"]
    )
    with shop_with(queries) as shop:
        views = json.loads(fetch(f"{shop.dev.addresses['sql']}/views"))["views"]
        report("panels of ten that run alone", "views", sum("family" not in it for it in views))


def main() -> None:
    parts = {part.__name__: part for part in [unrelated, related, sums, panels]}
    parts["growth"] = lambda: growth(options.views)
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=", ".join(parts))
    parser.add_argument("--views", type=int, default=1000, help="how far the dashboard grows")
    options = parser.parse_args()

    for name in options.parts or parts:
        parts[name]()


if __name__ == "__main__":
    main()
