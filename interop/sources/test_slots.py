"""A new slot of PostgreSQL waits for open transactions. One that is abandoned must not stay."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from stage import Postgres

from suitekit.waiting import until, until_matches
from suitekit.web import fetch

WAITING = "SELECT active_pid FROM pg_replication_slots WHERE confirmed_flush_lsn IS NULL"


@pytest.fixture(scope="module")
def postgres_server():
    server = Postgres("--logging_collector=on", "--log_filename=all")
    yield server
    server.stop()


def cancellations(server):
    return Path(server.data, "log/all").read_text().count("canceling statement due to user")


@pytest.mark.parametrize("end", ["pause", "stop", "drop", "kill", "timeout"])
def test_an_abandoned_slot_goes(pg, end):
    pg.run("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1)")
    connector = f"{pg.platform.addresses['connect']}/connectors/{pg.name}-source"
    before = cancellations(pg.server)

    with psycopg.connect(pg.server.url("postgres")) as other:
        _, pid = other.execute("SELECT txid_current(), pg_backend_pid()").fetchone()
        creation = ThreadPoolExecutor().submit(pg.platform.error, pg.statement())
        [slot] = until("a waiting slot", lambda: pg.run(WAITING))
        until_matches(lambda: pg.platform.task(f"{pg.name}-source"), f"process {pid}")

        if end == "drop":
            pg.drop()
        elif end == "kill":
            pg.platform.kill()
            pg.platform.start()
        elif end != "timeout":
            fetch(f"{connector}/{end}", method="PUT")
        timeout_s = 240 if end == "timeout" else 60
        until("the end of the slot", lambda: slot not in pg.run(WAITING), timeout_s)

    # Older servers do not notice the closed connection by themselves.
    if end != "kill":
        until("a cancellation", lambda: cancellations(pg.server) > before)
    if end != "drop":
        fetch(f"{connector}/resume", method="PUT")
        pg.flush()
        pg.assert_equal("items")

    # The statement ends in any case, with an error if it was interrupted.
    print(creation.result(timeout=180))
