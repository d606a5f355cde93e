"""A view spreads large batches over threads, and still equals PostgreSQL's result."""

import os
import shutil
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest
from test_view_families import check
from test_view_moments import create
from view_fixtures import MirroredTable, Row, Table, command, kafka, records

from suitekit import waiting
from suitekit.processes import kill
from suitekit.servers import SqlServer

StartServer = Callable[..., SqlServer]
SIZE = 12_000


def has_helper(server: SqlServer) -> bool:
    for name in Path(f"/proc/{server.process.pid}/task").glob("*/comm"):
        with suppress(OSError):
            if name.read_text() == "view-helper\n":
                return True
    return False


@pytest.mark.skipif(len(os.sched_getaffinity(0)) < 2, reason="needs two cores")
@pytest.mark.parametrize("settings", [[], ["ksql.streams.num.stream.threads=1"]])
def test_operators_take_further_threads_unless_a_setting_forbids_it(
    start_sql_server: StartServer, settings: list[str]
) -> None:
    """The table has one record, so that no thread is started for decoding."""
    table = Table(f"seeds{len(settings)}", "id INT, n INT")
    server = start_sql_server(kafka(), *settings, service=table.name)
    table.declare(server)
    table.write([{"id": 1, "n": 30_000}])
    numbers = f"(SELECT g FROM {table.name}, generate_series(1, n) g)"
    view = f"{table.name}_pairs"

    was_helped = False
    with ThreadPoolExecutor() as pool:
        query = f"SELECT count(*) FROM {numbers} a JOIN {numbers} b USING (g)"
        creation = pool.submit(create, server, **{view: query})
        while not (was_helped or creation.done()):
            was_helped = has_helper(server)
        creation.result()

    assert was_helped == (not settings)
    assert server.query(f"TABLE {view}") == [(30_000,)]
    server.stop()


def test_large_batches_equal_postgres_through_kills(
    start_sql_server: StartServer, dice: Random
) -> None:
    server = start_sql_server(kafka(), "ksql.streams.num.stream.threads=8", service="batches")
    tables = [MirroredTable(name, "id INT, other INT, n INT") for name in ["lefts", "rights"]]
    queries = {
        "outer_join": "SELECT l.id, r.n FROM lefts l FULL JOIN rights r ON l.other = r.other",
        "groups": """SELECT r.other, sum(l.n), min(l.n), count(DISTINCT l.n)
            FROM lefts l JOIN rights r ON l.other = r.id WHERE l.n > 0 GROUP BY 1""",
        "firsts": "SELECT DISTINCT ON (other) other, id FROM lefts ORDER BY other, n, id",
    }

    def row(key: int) -> Row:
        return {"id": key, "other": dice.randrange(SIZE // 2), "n": dice.randrange(9)}

    def change() -> None:
        for table in tables:
            rows = [row(key) for key in dice.sample(range(SIZE), SIZE * 2 // 3)]
            table.write(rows[SIZE // 8 :], rows[: SIZE // 8])

    for table in tables:
        table.declare(server, partitions=1)
    change()
    create(server, **queries)
    check(server, queries)

    server.stop()
    change()
    server.start()
    assert any(has_helper(server) for _ in waiting.attempts(60, 0.002))
    kill(server.process)

    shutil.rmtree(server.home / "state")
    change()
    server.start()
    check(server, queries)
    server.stop()


def test_a_kill_within_the_first_result_repeats_no_row(start_sql_server: StartServer) -> None:
    count = 150_000
    server = start_sql_server(
        kafka(), f"mainstem.sql.state.memory.bytes={16 << 20}", service="first"
    )
    table = Table("bounds", "id INT, n INT")
    table.declare(server)
    table.write([{"id": 1, "n": count}])
    command("topic", "create", "numbers", "--config", "cleanup.policy=compact")

    with ThreadPoolExecutor() as pool:
        pool.submit(create, server, numbers="SELECT g FROM bounds, generate_series(1, n) g")
        command(
            "consume", "numbers", "-o", "beginning", "-n", 1, "-X", "isolation.level=read_committed"
        )
        kill(server.process)

    server.start()
    server.query("FLUSH numbers")
    assert sorted(value["g"] for _, value in records("numbers")) == list(range(1, count + 1))
    assert server.query("SELECT count(*) FROM numbers") == [(count,)]
    server.stop()
