"""Nexmark's queries as views equal PostgreSQL through kills, over a year of event time."""

import random
import re
import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path

import pytest
from timed_fixtures import Row, TimedSource, assert_same, at, flushed, in_standard_sql, statuses

from suitekit.seeds import SEED
from suitekit.servers import Dev, Server, SqlServer

TEXT = Path(__file__).with_name("nexmark_views.sql").read_text()
QUERIES = dict(re.findall(r"^-- (q\d+):.*\n([^;]*);", TEXT, re.MULTILINE))
BOUNDED = ["q5", "q7", "q8", "q12", "q13", "q15", "q16", "q17"]
WITH_TWO_WORKERS = ["q4", "q5", "q12", "q13"]
COLUMNS = {
    "people": "id int, name text, region text",
    "auctions": "id int, seller int, category int, expires timestamptz",
    "bids": "auction int, bidder int, price int, channel text, url text",
}
SETUP = [
    "CREATE TABLE labels (id int PRIMARY KEY, label text)",
    "INSERT INTO labels SELECT n, 'label ' || n FROM generate_series(0, 7) n",
    """CREATE FUNCTION public.occurrences(haystack text, letter text) RETURNS int
    RETURN length(haystack) - length(replace(haystack, letter, ''))""",
]

# A partition and an offset.
Place = tuple[int, int]

HOUR = 3600
MONTH_HOURS = 732
PARTITIONS = 2
LATENESS = timedelta(hours=3)
# After these months the server is killed, and after the second it also loses its folder.
KILLS = [2, 5, 8]


@dataclass
class Year:
    server: SqlServer
    sources: dict[str, TimedSource]
    state_bytes: list[dict[str, int]] = field(default_factory=list)


def month_of_events(month: int, dice: random.Random) -> dict[str, list[Row]]:
    events = {name: [] for name in COLUMNS}

    def add(source: str, hour: int, **row: object) -> None:
        delay = dice.uniform(0, 40 if dice.random() < 0.03 else 3)
        partition = dice.randrange(PARTITIONS)
        events[source].append(row | {"ts": at((hour - delay) * HOUR), "partition": partition})

    for hour in range(month * MONTH_HOURS, (month + 1) * MONTH_HOURS):
        newest = hour // 12
        if hour % 12 == 0:
            region = dice.choice(["north", "west", "south"])
            add("people", hour, id=newest, name=f"person {newest}", region=region)
            seller = dice.choice([newest, dice.randrange(5)])
            expires = at((hour + dice.randrange(48)) * HOUR)
            add("auctions", hour, id=newest, seller=seller, category=newest % 3, expires=expires)

        add(
            "bids",
            hour,
            auction=newest - dice.randrange(3),
            bidder=newest - dice.randrange(4),
            price=100 * dice.randrange(100),
            channel=dice.choice(["Web", "app", "partner"]),
            url=f"https://shop.test/a{hour % 7}/b/item{dice.choice(['', '?via=7'])}",
        )
    return events


@pytest.fixture(scope="module")
def year(dev: Dev, postgres: Server, start_sql_server: Callable[..., SqlServer]) -> Year:
    dice = random.Random(SEED)
    server = start_sql_server(dev.addresses["kafka"])
    year = Year(server, {name: TimedSource(dev, postgres, name, LATENESS) for name in COLUMNS})
    for name, source in year.sources.items():
        # A month is written one partition after the other, with any pause in between.
        source.declare(server, COLUMNS[name], PARTITIONS, ", idle_timeout = 'unlimited'")
    for statement in SETUP:
        server.query(statement)
        postgres.query(statement)

    for month in range(12):
        for name, rows in month_of_events(month, dice).items():
            year.sources[name].write(rows)
        if month == 0:
            create_views(server)
        if month in KILLS:
            time.sleep(dice.uniform(0, 0.5))
            kill(server, loses_folder=month == KILLS[1])

        server.query("FLUSH")
        sizes = {name: it["stateBytes"] for name, it in statuses(server.http).items()}
        year.state_bytes.append(sizes)
    return year


def create_views(server: Server) -> None:
    for name, query in QUERIES.items():
        workers = 2 if name in WITH_TWO_WORKERS else 1
        server.query(f"CREATE MATERIALIZED VIEW {name} WITH (partitions = {workers}) AS {query}")


def kill(server: SqlServer, *, loses_folder: bool) -> None:
    server.process.kill()
    server.process.wait()
    if loses_folder:
        shutil.rmtree(server.home / "state")
    server.start()


def late_rows(year: Year, view: str, source: TimedSource) -> list[tuple[Place, str]]:
    """Returns where each late row of a view was, and the watermark that it has missed."""
    listed = year.server.query(f"SHOW LATE ROWS FROM {view}")
    return [((int(row[1]), int(row[2])), row[4]) for row in listed if row[0] == source.name]


@pytest.mark.parametrize("name", QUERIES)
def test_a_view_equals_the_batch(year: Year, postgres: Server, name: str) -> None:
    # A late row of HOP still counts in its open windows.
    hops = "HOP(bids" in QUERIES[name]
    batch = in_standard_sql(QUERIES[name], "closed_until" if hops else "NULL")
    if "EMIT ON WINDOW CLOSE" in QUERIES[name]:
        watermark = min(year.sources["bids"].latest.values()) - LATENESS
        batch = f"SELECT * FROM ({batch}) windows WHERE window_end <= '{watermark}'"

    found = flushed(year.server, name)
    with postgres.connect() as connection, connection.transaction(force_rollback=True):
        for source in year.sources.values():
            late = late_rows(year, name, source)
            places = {place for place, _ in late}
            assert places <= source.overdue.keys()
            counted = [row for place, row in source.overdue.items() if place not in places]
            if hops:
                connection.execute(f"ALTER TABLE {source.name} ADD closed_until timestamptz")
                counted += [source.overdue[place] | {"closed_until": it} for place, it in late]
            connection.execute(*source.insertion(counted))
        expected = connection.execute(batch).fetchall()

    assert expected
    assert_same(found, expected, name)


def test_each_late_row_is_kept_once(year: Year) -> None:
    bids = year.sources["bids"]
    late = [place for place, _ in late_rows(year, "q5", bids)]
    assert late
    assert statuses(year.server.http)["q5"]["lateRows"] == len(late) == len(set(late))

    # A view without windows closes nothing.
    assert late_rows(year, "q0", bids) == []


@pytest.mark.parametrize("name", BOUNDED)
def test_the_state_levels_off(year: Year, name: str) -> None:
    sizes = [month[name] for month in year.state_bytes]
    print(name, sizes)

    # The open windows differ from month to month. State that grows would be five times as large.
    assert sum(sizes[-3:]) < 2.5 * sum(sizes[:3]), sizes


def test_the_state_of_a_join_without_an_interval_grows(year: Year) -> None:
    sizes = [month["q20"] for month in year.state_bytes]
    print("q20", sizes)
    assert sum(sizes[-3:]) > 4 * sum(sizes[:3]), sizes
