"""What the checks of event time share: sources that PostgreSQL has too, and its form of windows."""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from suitekit.servers import Dev, Server
from suitekit.web import fetch

Row = dict[str, Any]
START = datetime(2020, 1, 1, tzinfo=UTC)
WINDOWS = re.compile(
    r"\b(?:TUMBLE|HOP)\s*\(([^()]*)\)(?:\s+AS\s+(\w+))?",
    re.IGNORECASE,
)


def at(seconds: float) -> datetime:
    return START + timedelta(seconds=seconds)


def in_standard_sql(query: str, closed_until: str = "NULL") -> str:
    """Spells windows out by their definition. Over finite input, the other clauses mean nothing.

    A row is in no window that ends by the expression `closed_until`.
    """

    def spelled_out(match: re.Match[str]) -> str:
        relation, time, *lengths = (part.strip() for part in match[1].split(","))
        slide, size = f"({lengths[0]})::interval", f"({lengths[-1]})::interval"
        return f"""(SELECT *, window_start + {size} AS window_end
            FROM {relation}, generate_series(
                date_bin({slide}, {time}, '1970-01-01'), {time} - {size}, -{slide}) window_start
            WHERE greatest({time}, {closed_until}) < window_start + {size}) AS {match[2] or relation}"""

    query = re.sub(r"EMIT ON WINDOW CLOSE|FOR SYSTEM_TIME AS OF PROCTIME\(\)", "", query)
    return WINDOWS.sub(spelled_out, query)


def assert_same(found: Iterable[tuple], expected: Iterable[tuple], subject: str) -> None:
    def counted(rows: Iterable[tuple]) -> Counter[str]:
        # The sum of floats depends on their order.
        return Counter(
            repr([f"{it:.9g}" if isinstance(it, float) else it for it in row]) for row in rows
        )

    ours, theirs = counted(found), counted(expected)
    lacking, extra = list(theirs - ours)[:3], list(ours - theirs)[:3]
    assert not lacking + extra, f"{subject} lacks {lacking}, and has {extra}"


def flushed(server: Server, view: str) -> list[tuple]:
    server.query(f"FLUSH {view}")
    return server.query(f"TABLE {view}")


def statuses(url: str) -> dict[str, Row]:
    views = json.loads(fetch(f"{url}/views"))["views"]
    return {view["name"].removeprefix("public."): view for view in views}


@dataclass
class TimedSource:
    """A source with a watermark for its column `ts`. PostgreSQL gets the rows within its lateness."""

    dev: Dev
    postgres: Server
    name: str
    lateness: timedelta = timedelta(seconds=5)
    # The other rows, by their partition and offset. A view lacks those whose results had closed.
    overdue: dict[tuple[int, int], Row] = field(default_factory=dict)
    ends: Counter[int] = field(default_factory=Counter)
    latest: dict[int, datetime] = field(default_factory=dict)

    def declare(self, server: Server, columns: str, partitions: int = 1, options: str = "") -> None:
        self.dev.command("topic", "create", self.name, "--partitions", partitions)
        self.postgres.query(f"CREATE TABLE {self.name} ({columns}, ts timestamptz)")
        server.query(
            f"""CREATE SOURCE {self.name} ({columns}, ts timestamptz,
            WATERMARK FOR ts AS ts - INTERVAL '{self.lateness.total_seconds()}' SECOND)
            FROM KAFKA (topic = '{self.name}'{options})"""
        )

    def write(self, rows: Iterable[Row]) -> None:
        """Sends each row to its `partition`, or to the first one."""
        lines = defaultdict(list)
        on_time = []
        for row in rows:
            partition = row.get("partition", 0)
            lines[partition].append(json.dumps(row, default=str))
            latest = self.latest[partition] = max(row["ts"], self.latest.get(partition, row["ts"]))
            if row["ts"] < latest - self.lateness:
                self.overdue[partition, self.ends[partition]] = row
            else:
                on_time.append(row)
            self.ends[partition] += 1

        for partition, records in lines.items():
            self.dev.produce(self.name, records, "-p", str(partition))
        self.postgres.query(*self.insertion(on_time))

    def insertion(self, rows: list[Row]) -> tuple[str, list[str]]:
        """Returns the statement that gives PostgreSQL some rows, and its parameters."""
        return (
            f"INSERT INTO {self.name} SELECT * FROM json_populate_recordset(NULL::{self.name}, %s)",
            [json.dumps(rows, default=str)],
        )
