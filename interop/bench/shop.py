"""What `orders.py` and `sales.py` share: their options, their server, and their judge."""

import argparse
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import duckdb
import psycopg

from suitekit.measurements import cpu_seconds
from suitekit.servers import Dev, Server, folder, launch_dev

UNIT = "CPU-µs per row"
QUIET_SECONDS = 0.3
QUIET_SHARE = 0.1


def argument_parser(description: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--records", type=int, default=300_000)
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--only", default="", help="parts of the rows' names, with commas between")
    parser.add_argument("--peers", choices=["yes", "no"], default="yes")
    return parser


def chosen(names: list[str], only: str) -> list[str]:
    """Returns the names that contain a part of `only`."""
    parts = only.split(",")
    if unknown := [part for part in parts if not any(part in name for name in names)]:
        raise SystemExit(f"no row has `{unknown[0]}` in its name; there are:\n" + "\n".join(names))
    return [name for name in names if any(part in name for part in parts)]


class Platform(Dev):
    """`mainstem dev` with its default settings, and with its data on the disk."""

    def __init__(self) -> None:
        self.home = folder()
        self.process, self.addresses = launch_dev("--data-dir", self.home / "data")
        port = psycopg.conninfo.conninfo_to_dict(self.addresses["postgres"])["port"]
        Server.__init__(self, int(port))
        print(f"Mainstem is the process {self.process.pid}.", flush=True)

    def seconds(self) -> float:
        return cpu_seconds(self.process.pid)


type Clock = Callable[[], float]


@dataclass
class Cost:
    seconds: float = 0


def settle(clock: Clock) -> None:
    """Waits for work in the background, such as compactions, so that it counts for its cause."""
    while True:
        before = clock()
        time.sleep(QUIET_SECONDS)
        if clock() - before < QUIET_SHARE * QUIET_SECONDS:
            return


@contextmanager
def measured(clock: Clock) -> Iterator[Cost]:
    """Counts the processor seconds of a piece of work."""
    cost = Cost()
    settle(clock)
    before = clock()
    yield cost
    settle(clock)
    cost.seconds = clock() - before


def open_judge() -> duckdb.DuckDBPyConnection:
    """Returns DuckDB, which computes the right results."""
    judge = duckdb.connect(config={"autoinstall_known_extensions": False})
    judge.execute("SET TimeZone = 'UTC'; SET enable_progress_bar = false")
    return judge


def require_equal(judge: duckdb.DuckDBPyConnection, what: str, found: str, expected: str) -> None:
    """Fails unless two queries with the same types have the same rows, in any order."""

    def digest(query: str) -> list[tuple[int, int]]:
        return judge.execute(f"SELECT count(*), sum(hash(r)) FROM ({query}) r").fetchall()

    def surplus(query: str, other: str) -> list[tuple[object, ...]]:
        return judge.execute(f"({query}) EXCEPT ALL ({other}) LIMIT 2").fetchall()

    if digest(found) != digest(expected):
        lacking = surplus(expected, found)
        raise AssertionError(f"{what} lacks {lacking}, and has {surplus(found, expected)}")
