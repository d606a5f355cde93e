"""A view gets random edits after its input has expired, while its server is killed.

A model judges it: each record counts by the query that was in force when it came.
"""

import json
import random
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import count

import psycopg
import pytest
from history_fixtures import expire, latest_records

from suitekit.processes import kill
from suitekit.servers import Dev, SqlServer, until

ROUNDS = 9
KILLS = 2
NUMBERS = count(1)
START = datetime.fromisoformat("2020-01-01")
FUNCTIONS = {
    "sum({})": lambda values: sum(values) if values else None,
    "min({})": lambda values: min(values, default=None),
    "max({})": lambda values: max(values, default=None),
    "count({})": len,
    "count(DISTINCT {})": lambda values: len(set(values)),
    "percentile_disc(0.5) WITHIN GROUP (ORDER BY {})": lambda values: (
        sorted(values)[(len(values) - 1) // 2] if values else None
    ),
}


@dataclass
class Column:
    """An aggregate of `amount + addend`. No two have the same addend."""

    function: str
    addend: int = field(default_factory=lambda: next(NUMBERS))
    name: str = field(default_factory=lambda: f"c{next(NUMBERS)}")
    values: dict[tuple, list[int]] = field(default_factory=lambda: defaultdict(list))
    closed_before: frozenset[tuple] = frozenset()

    def sql(self) -> str:
        return f"{self.function.format(f'amount + {self.addend}')} AS {self.name}"

    def result(self, group: tuple) -> int | None:
        return None if group in self.closed_before else FUNCTIONS[self.function](self.values[group])


class Model:
    def __init__(self, shape: str, dice: random.Random) -> None:
        self.shape = shape
        self.dice = dice
        self.columns = [Column("sum({})")]
        self.least_amount = 0
        self.groups = {()} if shape == "total" else set()
        self.now = START

    def query(self, source: str) -> str:
        hours = ["city", "date_trunc('hour', t)"]
        keys = {"total": [], "cities": ["city"]}.get(self.shape, hours)
        text = f"SELECT {', '.join(keys + [it.sql() for it in self.columns])} FROM {source}"
        text += f" WHERE amount >= {self.least_amount}" if self.least_amount else ""
        text += f" GROUP BY {', '.join(keys)}" if keys else ""
        return text + (" EMIT ON WINDOW CLOSE" if self.shape == "closed" else "")

    def closed(self) -> frozenset[tuple]:
        hour = self.now.replace(minute=0, second=0)
        return frozenset(it for it in self.groups if len(it) == 2 and it[1] < hour)

    def record(self) -> str:
        self.now += timedelta(seconds=self.dice.randrange(40))
        city = self.dice.choice(["Bern", "Bern", "Oslo", None, f"town {self.dice.randrange(30)}"])
        amount = self.dice.randrange(100)

        window = (city, self.now.replace(minute=0, second=0))
        group = {"total": (), "cities": (city,)}.get(self.shape, window)
        if amount >= self.least_amount:
            self.groups.add(group)
            for column in self.columns:
                column.values[group].append(amount + column.addend)
        return json.dumps({"city": city, "amount": amount, "t": str(self.now)})

    def edit(self) -> None:
        column = self.dice.choice(self.columns)
        match self.dice.choice(["add", "add", "add", "remove", "argument", "rename", "filter"]):
            case "remove" if len(self.columns) > 1:
                self.columns.remove(column)
            case "argument":
                column.addend = next(NUMBERS)
            case "rename":
                column.name = f"c{next(NUMBERS)}"
            case "filter":
                self.least_amount = self.dice.choice(sorted({0, 20, 50} - {self.least_amount}))
            case _:
                function = self.dice.choice(list(FUNCTIONS))
                self.columns.append(Column(function, closed_before=self.closed()))
        self.dice.shuffle(self.columns)

    def rows(self) -> Counter:
        groups = self.closed() if self.shape == "closed" else self.groups
        return Counter((*group, *(it.result(group) for it in self.columns)) for group in groups)


def kill_during(
    server: SqlServer, statement: str, has_begun: Callable[[], bool], delay: float
) -> None:
    with ThreadPoolExecutor() as pool, suppress(psycopg.OperationalError):
        running = pool.submit(server.query, statement)
        until(lambda: running.done() or has_begun())
        time.sleep(delay)
        kill(server.process)
        running.result()
    server.start()


@pytest.mark.parametrize(
    ("shape", "partitions"), [("total", 1), ("cities", 3), ("hours", 2), ("closed", 1)]
)
def test_each_record_counts_by_the_query_of_its_time(
    dev: Dev,
    start_sql_server: Callable[..., SqlServer],
    dice: random.Random,
    shape: str,
    partitions: int,
) -> None:
    short = "ksql.streams.session.timeout.ms=6000"
    server = start_sql_server(dev.addresses["kafka"], short, service=shape)
    source = f"{shape}_sales"
    dev.command("topic", "create", source, "--partitions", 1)
    columns = "city text, amount int, t timestamp, WATERMARK FOR t AS t"
    server.query(f"CREATE SOURCE {source} ({columns}) FROM KAFKA")

    model = Model(shape, dice)
    options = f"history = 'keep', partitions = {partitions}"
    define = f"CREATE OR REPLACE MATERIALIZED VIEW {shape} WITH ({options}) AS "

    def check() -> None:
        server.query(f"FLUSH {shape}")
        assert Counter(server.query(f"TABLE {shape}")) == model.rows()

    def has_begun() -> bool:
        return ("query", model.query(source)) in server.query(f"DESCRIBE {shape} EXTENDED")

    kills = dice.sample(range(1, ROUNDS), KILLS)
    for number in range(ROUNDS):
        statement = define + model.query(source)
        print(statement)
        if number in kills:
            kill_during(server, statement, has_begun, dice.uniform(0, 0.3))
        server.query(statement)
        check()

        dev.produce(source, [model.record() for _ in range(150)])
        check()
        assert len(latest_records(dev, shape)) == model.rows().total()
        expire(dev, source)
        model.edit()
    server.stop()
