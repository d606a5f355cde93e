"""Random views get random edits while their input expires and their server is killed.

PostgreSQL has all records, and judges each edit. The result is right, or the edit was refused for a
real loss, or the reader is warned of exactly the parts that lack the past. Even those must equal
their query over the records since one edit, so that no totals of different ages have met.
"""

import json
import random
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import count

import psycopg
import pytest
from history_fixtures import expire
from subscriber import ordered, with_warnings
from test_random_edits import kill_during

from suitekit.servers import Dev, Server, SqlServer

ROUNDS = 12
NUMBERS = count(1)
AGGREGATES = [
    ("sum(amount)", "true"),
    ("count(*)", "true"),
    ("max(amount)", "true"),
    ("min(tip)", "true"),
    ("sum(amount * tip)", "true"),
    ("count(DISTINCT tip)", "true"),
    ("count(*)", "amount > 50"),
]
FORMS = ["{}", "{}", "{} + 1", "100 * {} / nullif({}, 0)", "{} - {}"]
# An event is one of so many hours old, and a window lies well between two of those.
AGES_IN_HOURS = [0.1, 5, 200]
WINDOWS_IN_HOURS = [2, 30, 900]


@dataclass(frozen=True)
class Formula:
    form: str
    aggregates: tuple[tuple[str, str], ...]

    @classmethod
    def random(cls, dice: random.Random) -> Formula:
        form = dice.choice(FORMS)
        return cls(form, tuple(dice.sample(AGGREGATES, form.count("{}"))))

    def sql(self, since: int = 0) -> str:
        """For PostgreSQL, it can leave out the records before a number."""
        calls = []
        for call, condition in self.aggregates:
            condition += f" AND number >= {since}" if since else ""
            calls.append(call if condition == "true" else f"{call} FILTER (WHERE {condition})")
        return self.form.format(*calls)


@dataclass(frozen=True)
class Query:
    shape: str
    columns: dict[str, Formula]
    least_amount: int = 0
    hours: int | None = None
    # HAVING, or ORDER BY with LIMIT.
    choice: tuple[str, Formula] | None = None

    def sql(self, source: str, judged: tuple[int, int] | None = None) -> str:
        """For PostgreSQL, `judged` has the first record of the columns, and that of the choice."""
        of_columns, of_choice = judged or (0, 0)
        key = {"total": "0 + 0", "joined": "region", "days": "(t AT TIME ZONE 'UTC')::date"}
        key = key.get(self.shape, "shop")
        columns = [f"{it.sql(of_columns)} AS {name}" for name, it in self.columns.items()]

        text = f"SELECT {key} AS key, {', '.join(columns)} FROM {source}"
        text += f" JOIN {source}_shops ON id = shop" if self.shape == "joined" else ""
        text += " WHERE is_counted" if judged else f" WHERE amount >= {self.least_amount}"
        text += f" AND t > now() - interval '{self.hours} hours'" if self.hours else ""
        text += "" if self.shape == "total" else " GROUP BY 1"
        if self.choice:
            text += " " + self.choice[0].format(self.choice[1].sql(of_choice))
        return text

    def aggregates(self) -> set[tuple[str, str]]:
        formulas = [*self.columns.values(), *(self.choice or ())[1:]]
        return {it for formula in formulas for it in formula.aggregates}

    def edited(self, dice: random.Random) -> Query:
        columns = dict(self.columns)
        name = dice.choice(list(columns))
        new_name = f"c{next(NUMBERS)}"
        match dice.choice(["add", "add", "remove", "swap", "rename", "choice", "where"]):
            case "remove" if len(columns) > 1:
                del columns[name]
            case "swap":
                del columns[name]
                columns[new_name] = Formula.random(dice)
            case "rename":
                columns[new_name] = columns.pop(name)
            case "choice":
                clause = dice.choice(["HAVING {} > 20", "ORDER BY {}, 1 LIMIT 3"])
                formula = dice.choice([columns[name], Formula.random(dice)])
                return replace(self, choice=None if self.choice else (clause, formula))
            case "where" if self.hours:
                return replace(self, hours=dice.choice(WINDOWS_IN_HOURS))
            case "where":
                return replace(self, least_amount=dice.choice([0, 10, 30]))
            case _:
                columns[new_name] = Formula.random(dice)
        return replace(self, columns=columns)


class Trial:
    def __init__(
        self, dev: Dev, server: SqlServer, judge: Server, shape: str, options: str
    ) -> None:
        self.dev = dev
        self.server = server
        self.judge = judge
        self.view = shape
        self.source = f"{shape}_sales"
        self.options = options
        self.query = Query(shape, {"c0": Formula("{}", (AGGREGATES[0],))})
        self.record_count = 0
        self.expired_count = 0
        # The numbers of the first records after each edit.
        self.cutovers = {0}

        columns = "shop int, amount int, tip int, t timestamptz"
        dev.command("topic", "create", self.source, "--partitions", 2)
        server.query(f"CREATE SOURCE {self.source} ({columns}) FROM KAFKA")
        judge.query(f"CREATE TABLE {self.source} ({columns}, number int, is_counted bool)")
        for it in [server, judge]:
            it.query(f"CREATE TABLE {self.source}_shops (id int PRIMARY KEY, region int)")
            it.query(
                f"INSERT INTO {self.source}_shops SELECT n, n % 3 FROM generate_series(0, 5) n"
            )

    def statement(self, query: Query, choice: str = "") -> str:
        options = ", ".join(it for it in [self.options, choice] if it)
        return f"CREATE OR REPLACE MATERIALIZED VIEW {self.view} WITH ({options}) AS {query.sql(self.source)}"

    def send(self, dice: random.Random, ages_in_hours: list[float]) -> None:
        records = []
        for _ in range(25):
            time = datetime.now(UTC) - timedelta(hours=dice.choice(ages_in_hours))
            amount = dice.randrange(100)
            records.append(
                {
                    "shop": dice.randrange(7),
                    "amount": amount,
                    "tip": dice.choice([None, 1, 2, 9]),
                    "t": str(time),
                    "number": self.record_count,
                    "is_counted": amount >= self.query.least_amount,
                }
            )
            self.record_count += 1

        self.dev.produce(self.source, map(json.dumps, records))
        rows = f"json_populate_recordset(NULL::{self.source}, %s)"
        self.judge.query(f"INSERT INTO {self.source} SELECT * FROM {rows}", [json.dumps(records)])
        move = f"UPDATE {self.source}_shops SET region = {dice.randrange(4)} WHERE id = {dice.randrange(6)}"
        for it in [self.server, self.judge]:
            it.query(move)

    def expire(self) -> None:
        expire(self.dev, self.source)
        self.expired_count = self.record_count

    def read(self) -> tuple[list[tuple], str]:
        self.server.query(f"FLUSH {self.view}")
        return with_warnings(self.server, f"TABLE {self.view}")

    def check(self) -> None:
        rows, warnings = self.read()
        if "by an earlier query" not in warnings:
            self.judge.query(
                f"UPDATE {self.source} SET is_counted = amount >= {self.query.least_amount}"
            )

        young = set(re.findall(r"\bc\d+\b", warnings))
        firsts = [self.cutovers if name in young else {0} for name in ["key", *self.query.columns]]

        def fits(of_choice: int) -> bool:
            results = {
                first: ordered(self.judge.query(self.query.sql(self.source, (first, of_choice))))
                for first in set().union(*firsts)
            }
            return all(
                any(
                    [it[index] for it in results[first]] == [it[index] for it in rows]
                    for first in allowed
                )
                for index, allowed in enumerate(firsts)
            )

        choices = self.cutovers if "chooses its rows" in warnings else {0}
        assert any(map(fits, choices)), (rows, warnings)

    def check_loss_is_real(self, query: Query) -> None:
        recent = f"t > now() - interval '{query.hours} hours'" if query.hours else "true"
        lost = f"SELECT 1 FROM {self.source} WHERE number < {self.expired_count} AND {recent}"
        assert self.judge.query(lost), "no record that the query needs has expired"

        # A view has all that it needs for another formula of totals with their whole past.
        is_derivable = (
            query.aggregates() <= self.query.aggregates()
            and (query.least_amount, query.hours) == (self.query.least_amount, self.query.hours)
            and query.shape in ("shops", "total")
        )
        assert self.read()[1] or not is_derivable, "the state has all totals"

    def edit(self, query: Query, dice: random.Random, kills: bool) -> None:
        """Follows the hint of a refusal, or gives the edit up."""
        choice = ""
        try:
            if kills:
                with suppress(psycopg.errors.ObjectNotInPrerequisiteState):
                    self.run_with_kill(self.statement(query), query, dice)
            self.server.query(self.statement(query))
        except psycopg.errors.ObjectNotInPrerequisiteState as refusal:
            self.check_loss_is_real(query)
            choice = re.search(r"add WITH \((.*?)\)", refusal.diag.message_hint)[1]
            if "discard" in choice and dice.random() < 0.7:
                print("given up:", refusal.diag.message_hint)
                return
            if kills:
                self.run_with_kill(self.statement(query, choice), query, dice)
            self.server.query(self.statement(query, choice))

        print(choice or "no choice")
        if "discard" in choice:
            self.judge.query(f"DELETE FROM {self.source} WHERE number < {self.expired_count}")
        if "keep" in choice:
            self.cutovers.add(self.record_count)
        self.query = query

    def run_with_kill(self, statement: str, query: Query, dice: random.Random) -> None:
        def has_begun() -> bool:
            return ("query", query.sql(self.source)) in self.server.query(
                f"DESCRIBE {self.view} EXTENDED"
            )

        kill_during(self.server, statement, has_begun, dice.uniform(0, 0.3))
        self.server.query(f"FLUSH {self.view}")


@pytest.mark.parametrize(
    ("shape", "partitions"), [("shops", 1), ("total", 1), ("days", 2), ("joined", 1), ("recent", 2)]
)
def test_an_edit_is_right_or_refused_or_warned_of(
    dev: Dev,
    start_sql_server: Callable[..., SqlServer],
    postgres: Server,
    dice: random.Random,
    shape: str,
    partitions: int,
) -> None:
    dice.seed(f"{dice.random()} {shape}")
    short = "ksql.streams.session.timeout.ms=6000"
    server = start_sql_server(dev.addresses["kafka"], short, service=shape)
    trial = Trial(dev, server, postgres, shape, f"partitions = {partitions}")
    if shape == "recent":
        trial.query = replace(trial.query, hours=WINDOWS_IN_HOURS[0])
    server.query(trial.statement(trial.query))

    earlier = [trial.query]
    kill_round = dice.randrange(2, ROUNDS)
    for number in range(ROUNDS):
        # The events get younger, as in real life, but those of one round have no order.
        trial.send(dice, AGES_IN_HOURS[-1 - number * len(AGES_IN_HOURS) // ROUNDS :])
        trial.check()
        if number == 1 or dice.random() < 0.3:
            trial.expire()

        query = dice.choice(earlier) if dice.random() < 0.25 else trial.query.edited(dice)
        print(trial.statement(query))
        trial.edit(query, dice, kills=number == kill_round)
        trial.check()
        earlier.append(trial.query)
    server.stop()
