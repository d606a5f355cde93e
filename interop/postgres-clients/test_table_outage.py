"""The broker is killed during writes, or fails a commit. No write is lost or repeated."""

import random
import threading
from collections.abc import Callable, Iterator
from contextlib import closing

import psycopg
import pytest
from commit_proxy import CommitProxy
from subscriber import Subscriber

from suitekit.ports import free_port
from suitekit.processes import kill, run, stop
from suitekit.servers import MAINSTEM, SqlServer, folder, launch_dev, until
from suitekit.web import http

OUTAGES = 3

# The service id is also the transactional id of the command topic's writer.
SERVICE = "commits"
COMMAND_TOPIC = f"_confluent-ksql-{SERVICE}_command_topic"
JOURNAL = "journal.public"


class Broker:
    def __init__(self, *options: str, port: int | None = None) -> None:
        self.home = folder()
        self.port = port or free_port()
        self.options = options
        self.start()

    def start(self) -> None:
        options = ["--data-dir", self.home, "--kafka-port", self.port, *self.options]
        self.process, addresses = launch_dev(*options)
        self.address = addresses["kafka"]


class Writer(threading.Thread):
    """Writes one number after the other, and remembers those that were acknowledged."""

    def __init__(self, write: Callable[[int], bool]) -> None:
        super().__init__(daemon=True)
        self.write = write
        self.acknowledged: set[int] = set()
        self.is_done = threading.Event()
        self.start()

    def run(self) -> None:
        number = 0
        while not self.is_done.wait(0.02):
            number += 1
            if self.write(number):
                self.acknowledged.add(number)

    def advance(self, count: int) -> None:
        wanted = len(self.acknowledged) + count
        until(lambda: len(self.acknowledged) >= wanted)


def test_an_outage_loses_and_repeats_no_row(
    start_sql_server: Callable[..., SqlServer], dice: random.Random
) -> None:
    broker = Broker()
    first, second = (start_sql_server(broker.address) for _ in range(2))
    first.query("CREATE TABLE entries (n int); CREATE SOURCE posts (n int) FROM WEBHOOK")
    first.query("CREATE MATERIALIZED VIEW copied AS TABLE entries")
    until(lambda: second.query("SHOW MATERIALIZED VIEWS"))
    subscribers = [Subscriber(second, name) for name in ["entries", "copied", "posts"]]

    def insert(n: int) -> bool:
        try:
            first.query(f"INSERT INTO entries VALUES ({n}); INSERT INTO entries VALUES ({-n})")
        except psycopg.Error:
            return False
        return True

    def post(n: int) -> bool:
        return http("POST", f"{first.http}/sources/posts", b'{"n": %d}' % n)[0] == 200

    def is_warned() -> bool:
        watcher.connection.execute("FETCH ALL c WITH (timeout = '1s')")
        return any("out of date" in it for it in watcher.warnings)

    writers = {"entries": Writer(insert), "posts": Writer(post)}
    with closing(Subscriber(second, "entries")) as watcher:
        for _ in range(OUTAGES):
            writers["posts"].advance(dice.randrange(5, 20))
            kill(broker.process)
            until(is_warned)
            broker.start()
            writers["entries"].advance(3)

    for name, writer in writers.items():
        writer.is_done.set()
        writer.join()
        found = [n for (n,) in second.query(f"TABLE {name}")]
        assert len(found) == len(set(found))
        assert writer.acknowledged <= set(found)

    subscribers.pop().reach(first.query("TABLE posts"))
    for subscriber in subscribers:
        states = subscriber.reach(first.query("TABLE entries"))
        assert {sum(n for (n,) in state) for state in states} == {0}


@pytest.fixture(scope="class")
def proxy() -> Iterator[CommitProxy]:
    with closing(CommitProxy(free_port())) as proxy:
        broker = Broker("--advertise", proxy.address, port=proxy.broker_port)
        yield proxy
        stop(broker.process)


@pytest.fixture(scope="class")
def server(proxy: CommitProxy) -> Iterator[SqlServer]:
    server = SqlServer(proxy.address, service=SERVICE)
    yield server
    server.stop()


def count_commands(kafka: str, table: str, isolation: str) -> int:
    options = ["-o", "beginning", "-e", "-X", f"isolation.level={isolation}"]
    commands = run(MAINSTEM, "consume", COMMAND_TOPIC, *options, "--bootstrap-server", kafka)
    return sum(table in command for command in commands.splitlines())


@pytest.mark.parametrize("outcome", ["aborted", "committed"])
class TestUnknownServerError:
    """The error does not say whether the commit has happened, so the writer must find out."""

    def test_an_insert_happens_once(
        self, proxy: CommitProxy, server: SqlServer, outcome: str
    ) -> None:
        # A primary key would hide a repeated row.
        table = f"inserted_{outcome}"
        server.query(f"CREATE TABLE {table} (n int)")
        server.query(f"INSERT INTO {table} VALUES (1)")

        with proxy.failing_commit(JOURNAL, takes_effect=outcome == "committed"):
            server.query(f"INSERT INTO {table} VALUES (2)")

        server.query(f"INSERT INTO {table} VALUES (3)")
        assert sorted(server.query(f"TABLE {table}")) == [(1,), (2,), (3,)]

    def test_a_command_happens_once(
        self, proxy: CommitProxy, server: SqlServer, outcome: str
    ) -> None:
        table = f"created_{outcome}"
        with proxy.failing_commit(SERVICE, takes_effect=outcome == "committed"):
            server.query(f"CREATE TABLE {table} (n int)")

        attempts = 1 if outcome == "committed" else 2
        assert count_commands(proxy.address, table, "read_uncommitted") == attempts
        assert count_commands(proxy.address, table, "read_committed") == 1

        server.query(f"INSERT INTO {table} VALUES (1)")
        assert server.query(f"TABLE {table}") == [(1,)]
