"""What the tests of sinks ask Mainstem."""

import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg

from suitekit.servers import Dev, Server, folder, launch_dev
from suitekit.waiting import until, until_matches
from suitekit.web import fetch

Row = tuple[Any, ...]
Record = dict[str, Any]


class DurableDev(Dev):
    """`mainstem dev` with a folder, so that it can start again."""

    def __init__(self, data: Path | None = None) -> None:
        self.data = data or folder() / "data"
        self.start()

    def start(self) -> None:
        self.process, self.addresses = launch_dev("--data-dir", self.data)
        self.port = int(psycopg.conninfo.conninfo_to_dict(self.addresses["postgres"])["port"])


def execute(server: Server, *statements: str) -> None:
    for statement in statements:
        server.query(statement)


def notices(server: Server, statement: str) -> list[str | None]:
    """Runs a statement, and returns its warnings."""
    found = []
    with server.connect() as connection:
        connection.add_notice_handler(lambda it: found.append((it.severity, it.message_primary)))
        connection.execute(statement)
    return [message for severity, message in found if severity == "WARNING"]


@contextmanager
def repeating(action: Callable[[], object], pause_s: float = 0.02) -> Iterator[None]:
    """Calls a function again and again in the background. Its error is raised at the end."""
    ended = threading.Event()

    def repeat() -> None:
        while not ended.wait(pause_s):
            action()

    with ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            ended.set()
            running.result()


def ordered(rows: Iterable[Row]) -> list[Row]:
    return sorted(rows, key=repr)


def results(dev: Server, sink: str) -> dict[str, str]:
    """Returns `equal`, `different` or the error for each table."""
    rows = dev.query(f"CHECK SINK {sink}")
    return {row[0]: row[-1] if row[1] == "error" else row[1] for row in rows}


def await_status(dev: Server, sink: str, text: str) -> None:
    until_matches(lambda: dev.query(f"SHOW SINK {sink}"), text)


def await_finding(dev: Dev, text: str) -> None:
    """Waits until the console's health view has the text."""
    until_matches(lambda: fetch(dev.addresses["console"] + "/api/findings"), text)


def await_rows(database: Server, query: str, expected: list[Row]) -> None:
    until(query, lambda: database.query(query) is not None, ignoring=(psycopg.ProgrammingError,))
    until_matches(lambda: ordered(database.query(query)), ordered(expected))


def check_totals(dev: Server, name: str, into: str, read: Callable[[], list[Record]]) -> None:
    """Delivers a view with a NULL group, and then removes one group and changes another."""

    def totals() -> list[Row]:
        return ordered((row.get("city") or None, int(row["total"])) for row in read())

    execute(
        dev,
        f"CREATE TABLE {name}_in (city text, amount int)",
        f"INSERT INTO {name}_in VALUES ('Bern', 1), ('Biel/Bienne', 2), (NULL, 4)",
        f"CREATE MATERIALIZED VIEW {name} AS SELECT city, sum(amount) total FROM {name}_in GROUP BY 1",
        f"CREATE SINK {name} FROM {name} INTO {into}",
    )
    await_status(dev, name, "following")
    until_matches(totals, [("Bern", 1), ("Biel/Bienne", 2), (None, 4)])

    dev.query(f"UPDATE {name}_in SET city = 'Bern' WHERE city IS NULL")
    until_matches(totals, [("Bern", 5), ("Biel/Bienne", 2)])

    dev.query(f"REFRESH SINK {name}")
    assert totals() == [("Bern", 5), ("Biel/Bienne", 2)]
    status = dev.query(f"SHOW SINK {name}")
    assert [(row[1], row[-1]) for row in status] == [("following", "")], status


def replay(events: list[Record], key: str = "_key") -> list[Record]:
    """Returns the rows that events leave."""
    last = {it[key]: it for it in sorted(events, key=lambda it: int(it["_sequence"]))}
    return [event for event in last.values() if event["_op"] == "upsert"]
