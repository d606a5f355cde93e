"""Runs the queries of nexmark.sql on two servers, kills these while events come, and compares the results with DuckDB's."""

import argparse
import json
import random
import re
import subprocess
import time
import uuid
from collections import Counter
from datetime import datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

import duckdb
from chains import CLOSING, END, HOUR, START, TIMEOUT, Server

from suitekit.seeds import SEED
from suitekit.waiting import until_clear
from suitekit.web import fetch

# The timestamp of a record is so much later than the time of its event.
ARRIVAL_DELAY = 3000
PARTITIONS = 3
DAY = 24 * HOUR
LATEST_START = int(time.time()) * 1000 - 2 * DAY
WINDOWS = re.compile(r"TABLE\((?:TUMBLE|HOP)\(TABLE (\w+), DESCRIPTOR\(ts\), (.*?)\)\)")
MACROS = """
CREATE MACRO date_format(ts, pattern) AS IF(pattern = 'HH:mm', strftime(ts, '%H:%M'), strftime(ts, '%Y-%m-%d'));
CREATE MACRO split_index(whole, separator, part) AS split_part(whole, separator, part + 1);
CREATE MACRO occurrences(haystack, letter) AS len(string_split(haystack, letter)) - 1;
"""


def batch_windows(call: re.Match) -> str:
    lengths = [int(seconds) for seconds in re.findall(r"\d+", call[2])]
    step, size = lengths[0], lengths[-1]
    start = f"time_bucket(INTERVAL {step} SECOND, ts) - to_seconds(back)"
    bounds = f"{start} AS window_start, window_start + INTERVAL {size} SECOND AS window_end"
    return (
        f"(SELECT * EXCLUDE (back), {bounds} FROM {call[1]}, range(0, {size}, {step}) steps(back))"
    )


def comparable(rows: list[Any], start: int) -> Counter:
    """Rounds fractions, and leaves out the rows of the events that only close windows."""

    def value(cell: object) -> object:
        if isinstance(cell, str) and re.match(r"\d{4}-\d\d-\d\dT", cell):
            return datetime.fromisoformat(cell)
        return round(float(cell), 4) if isinstance(cell, float | Decimal) else cell

    end = datetime.fromisoformat("1970-01-01") + timedelta(milliseconds=start + END - START)
    rows = [tuple(map(value, row)) for row in rows]
    return Counter(
        row for row in rows if not any(isinstance(cell, datetime) and cell >= end for cell in row)
    )


class Market:
    """Makes the events, writes them to the topics, and keeps them for DuckDB."""

    def __init__(self, options: argparse.Namespace, prefix: str) -> None:
        self.options, self.prefix, self.dice, self.time = (
            options,
            prefix,
            random.Random(options.seed),
            options.start,
        )
        self.rows: dict[str, list[dict[str, Any]]] = {
            "person": [],
            "auction": [],
            "bid": [],
            "label": [],
        }

    def recent(self, kind: str, count: int) -> int:
        """Returns an id that is new, or that is yet to come."""
        return max(0, len(self.rows[kind]) + 1 - self.dice.randrange(count))

    def event(self, kind: str, partition: int) -> dict[str, Any]:
        dice, number = self.dice, len(self.rows[kind])
        self.time += dice.randint(1, 200)
        if kind == "person":
            region = dice.choice(["north", "south", "east", "west"])
            row = {
                "id": number,
                "name": f"person {number}",
                "city": f"city {number % 9}",
                "region": region,
            }
        elif kind == "auction":
            seller, expires = (
                dice.choice([0, self.recent("person", 4)]),
                self.time + dice.randrange(20_000),
            )
            row = {
                "id": number,
                "item": f"item {number}",
                "seller": seller,
                "category": number % 3,
                "expires": expires,
            }
        else:
            row = {
                "auction": self.recent("auction", 8),
                "bidder": self.recent("person", 40),
                "price": dice.randrange(1000) * 10,
                "channel": dice.choice(["Web", "App", "Partner"]),
                "url": f"https://market.example/{number % 5}/{number % 11}/bid?{dice.choice(['via', 'page'])}={number % 4}",
                "note": "".join(dice.choices("abc", k=6)),
            }
        self.rows[kind].append({**row, "ts": self.time})
        value = json.dumps({"ts": self.time, kind: row})
        return {"value": value, "partition": partition, "timestamp": self.time + ARRIVAL_DELAY}

    def produce(self, topic: str, records: list[dict[str, Any]]) -> None:
        command = [
            self.options.binary,
            "produce",
            self.prefix + topic,
            "--json",
            "-b",
            self.options.bootstrap,
        ]
        lines = "".join(json.dumps(record) + "\n" for record in records)
        subprocess.run(
            command, input=lines, capture_output=True, text=True, check=True, timeout=TIMEOUT
        )

    def write_labels(self) -> None:
        start = self.options.start
        rows = [
            {"id": number % 9, "label": f"label {number}", "ts": start + number * 2000}
            for number in range(200)
        ]
        self.rows["label"] = rows
        self.produce(
            "labels",
            [{"key": str(it["id"]), "value": json.dumps(it), "timestamp": it["ts"]} for it in rows],
        )

    def write_events(self) -> None:
        kinds = self.dice.choices(["person", "auction", "bid"], [1, 3, 46], k=self.options.events)
        self.produce(
            "events", [self.event(kind, self.dice.randrange(PARTITIONS)) for kind in kinds]
        )

    def close_windows(self) -> None:
        self.time = self.options.start + CLOSING - START
        self.produce("events", [self.event("bid", partition) for partition in range(PARTITIONS)])

    def database(self) -> duckdb.DuckDBPyConnection:
        database = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
        for kind, table in zip(self.rows, ["people", "auctions", "bids", "labels"], strict=True):
            path = self.options.folder / f"{self.prefix}{table}.json"
            path.write_text(json.dumps(self.rows[kind]))
            times = ", ".join(
                f"epoch_ms({name}) AS {name}"
                for name in ["ts", "expires"]
                if name in self.rows[kind][0]
            )
            database.execute(
                f"CREATE TABLE {table} AS SELECT * REPLACE ({times}) FROM read_json('{path}')"
            )
        return database.execute(MACROS)


def pull(server: Server, query: str) -> list[Any]:
    response = fetch(
        server.url + "/query-stream", {"sql": query}, headers={"Accept": "application/json"}
    )
    return json.loads(response)[1:]


def compare(server: Server, database: duckdb.DuckDBPyConnection, block: str, start: int) -> None:
    name, query = re.search(r"CREATE \w+ (\w+) AS (.*)", block, re.DOTALL).groups()
    result = database.execute(WINDOWS.sub(batch_windows, query.split("-- batch:")[-1]))
    columns, expected = (
        ", ".join(column[0] for column in result.description),
        comparable(result.fetchall(), start),
    )
    assert expected, f"{name} has no rows in DuckDB"

    def difference() -> str | None:
        try:
            found = comparable(pull(server, f"SELECT {columns} FROM {name};"), start)
        except OSError as error:
            return f"{name}: {error}"
        missing, wrong = list(expected - found), list(found - expected)
        if missing or wrong:
            return f"{name}: {len(missing)} rows are missing, {missing[:3]}, and {len(wrong)} are wrong, {wrong[:3]}"
        return None

    until_clear(difference)
    print(f"{name}: {expected.total()} rows agree", flush=True)


def run(options: argparse.Namespace, servers: list[Server]) -> None:
    prefix = f"n{uuid.uuid4().hex[:6]}_"
    _, definitions, *blocks = options.queries.read_text().replace("${prefix}", prefix).split("\n\n")
    settings = {
        "bootstrap.servers": options.bootstrap,
        "ksql.service.id": prefix,
        "ksql.output.topic.name.prefix": prefix,
        "ksql.streams.session.timeout.ms": 6000,
        "mainstem.sql.state.retention.ms": 7 * 86_400_000,
    }
    command = [
        options.binary,
        "sql",
        "server",
        *(f"--override={name}={value}" for name, value in settings.items()),
    ]
    for number in range(2):
        servers.append(Server(command, options.folder / f"{prefix}{number}"))
        servers[-1].start()
    market = Market(options, prefix)
    servers[0].execute(definitions)
    market.write_labels()
    market.write_events()
    for block in blocks:
        servers[0].execute(block.split("-- batch:")[0])

    def starting() -> str | None:
        counts = {len(server.metrics('health="RUNNING"')) for server in servers}
        return None if counts == {len(blocks)} else f"of {len(blocks)} queries, {counts} run"

    for kill in range(options.kills):
        until_clear(starting)
        market.write_events()
        # The moment of the fault.
        time.sleep(market.dice.random())
        servers[kill % 2].kill()
        market.write_events()
        servers[kill % 2].start(f"empty{kill}" if kill % 2 else "state")
    market.close_windows()
    database = market.database()
    for block in blocks:
        compare(servers[0], database, block, options.start)
    late = [
        line for server in servers for line in server.metrics('reason="late"') if line[-2:] != " 0"
    ]
    assert not late, late


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("bootstrap")
    parser.add_argument("folder", type=Path, help="for the state and the logs of the servers")
    parser.add_argument("--queries", type=Path, default=Path(__file__).with_suffix(".sql"))
    parser.add_argument("--seed", type=int, default=SEED)
    parser.add_argument(
        "--events", type=int, default=500, help="at the start, and before and after each kill"
    )
    parser.add_argument(
        "--kills", type=int, default=1, help="every second one loses the state on disk"
    )
    parser.add_argument(
        "--start", type=int, help="the time of the first event in ms, two to six days ago"
    )
    options = parser.parse_args()
    if options.start is None:
        # Queries read the hour, so the seed chooses it. The date stays recent, or retention would delete the events.
        options.start = LATEST_START - LATEST_START % DAY - DAY + options.seed % 24 * HOUR
    if options.start > LATEST_START:
        parser.error(f"--start={options.start} must be at most {LATEST_START}")
    print(f"to repeat: --seed={options.seed} --start={options.start}", flush=True)
    servers: list[Server] = []
    try:
        run(options, servers)
    finally:
        for server in servers:
            server.kill()


if __name__ == "__main__":
    main()
