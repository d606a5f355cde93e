"""Release 0.4.0 can take a service back, unless `upgrade status` says what stands in the way.

MAINSTEM_OLD_BINARY names that release.
"""

import json
import os
from collections.abc import Callable, Iterator
from decimal import Decimal

import pytest
from subscriber import with_warnings

from suitekit.processes import run, stop
from suitekit.servers import MAINSTEM, Server, SqlServer, launch_dev, start_postgres, until
from suitekit.web import fetch

OLD = os.environ["MAINSTEM_OLD_BINARY"]
JOINED = "sales JOIN db.shops ON id = shop"


class OldCluster:
    """A broker and a Connect worker of 0.4.0, whose upgrade nobody can have confirmed."""

    def __init__(self) -> None:
        self.process, self.addresses = launch_dev("--ephemeral", binary=OLD)

    def command(self, *arguments: str, stdin: str = "") -> str:
        return run(MAINSTEM, *arguments, "-b", self.addresses["kafka"], stdin=stdin)

    def sell(self, topic: str, shop: int, amount: int) -> None:
        self.command("produce", topic, stdin=json.dumps({"shop": shop, "amount": amount}) + "\n")


@pytest.fixture(scope="module")
def cluster() -> Iterator[OldCluster]:
    cluster = OldCluster()
    yield cluster
    stop(cluster.process)


def restart(server: SqlServer, binary: str) -> None:
    server.stop()
    server.binary = binary
    server.start()


def obstacles(server: SqlServer) -> list[str]:
    listed = json.loads(fetch(server.http + "/upgrade"))["obstacles"]
    return sorted(it["object"].split()[-1] for it in listed)


def read(server: Server, view: str) -> tuple[list[tuple], str]:
    server.query(f"FLUSH {view}")
    return with_warnings(server, f"TABLE {view}")


def test_the_last_release_runs_what_is_no_obstacle(
    cluster: OldCluster, start_sql_server: Callable[..., SqlServer]
) -> None:
    server = start_sql_server(cluster.addresses["kafka"], service="back", binary=OLD)
    define = (
        "CREATE OR REPLACE MATERIALIZED VIEW {} {} AS SELECT shop, {} FROM tips GROUP BY 1".format
    )
    keep = "WITH (keep_history = true)"
    cluster.command("topic", "create", "tips")
    server.query("CREATE SOURCE tips (shop int, amount int) FROM KAFKA")
    cluster.sell("tips", 1, 100)
    for view in ["aged", "narrowed", "swept", "fallible", "erased"]:
        server.query(define(view, "", "sum(amount), max(amount), sum(200 / amount) AS parts"))
    cluster.command("topic", "empty", "tips", "--yes")
    server.query(define("aged", keep, "sum(amount), count(*)"))

    # The ages of totals that the last release has edited are known too.
    restart(server, MAINSTEM)
    assert obstacles(server) == []
    assert "in count" in read(server, "aged")[1]
    server.query(define("aged", keep, "sum(amount), sum(amount) / nullif(count(*), 0) AS mean"))
    for view in ["narrowed", "swept"]:
        server.query(define(view, keep, "sum(amount), sum(200 / amount) AS parts, count(*)"))
    server.query("ALTER MATERIALIZED VIEW swept SET (history = 'accept')")
    server.query("CREATE VIEW public.shown AS TABLE tips; CREATE VIEW public.above AS TABLE shown")
    server.query("DROP VIEW shown CASCADE")
    server.query(
        "SET mainstem.sql.views.history = 'keep';"
        "CREATE STREAM taps (n INT) WITH (KAFKA_TOPIC = 'taps', FORMAT = 'JSON', PARTITIONS = 1);"
        "CREATE STREAM copied AS SELECT * FROM taps"
    )
    assert obstacles(server) == []

    server.query(define("fallible", keep, "sum(amount), count(*)"))
    server.query("DELETE FROM erased WHERE shop = 1")
    assert obstacles(server) == ["public.erased", "public.fallible"]
    server.query("DROP MATERIALIZED VIEW erased, fallible")
    assert obstacles(server) == []

    for binary, total, count in [(OLD, 110, 1), (MAINSTEM, 120, 2)]:
        restart(server, binary)
        cluster.sell("tips", 1, 10)
        assert read(server, "aged")[0] == [(1, total, 10)]
        for view in ["narrowed", "swept"]:
            assert read(server, view)[0] == [(1, total, 2 + 20 * count, count)]
        until(lambda: any("COPIED" in str(it) and "RUNNING" in it for it in queries(server)))
    server.stop()


def queries(server: SqlServer) -> list[str]:
    return [str(it) for it in server.query("SHOW QUERIES")]


def test_only_a_statement_converts_a_view_before_the_confirmation(
    cluster: OldCluster, start_sql_server: Callable[..., SqlServer]
) -> None:
    database = start_postgres("-c", "wal_level=logical")
    database.query("CREATE TABLE shops (id int PRIMARY KEY, size int)")
    database.query("INSERT INTO shops VALUES (1, 5)")
    connect = f"ksql.connect.url={cluster.addresses['connect']}"
    server = start_sql_server(cluster.addresses["kafka"], connect, service="migrated")
    define = f"""CREATE OR REPLACE MATERIALIZED VIEW sized AS
        SELECT size, sum(amount) FROM {JOINED} GROUP BY 1"""
    cluster.command("topic", "create", "sales")
    server.query("CREATE SOURCE sales (shop int, amount int) FROM KAFKA")
    server.query(f"CREATE SOURCE db FROM POSTGRES (url = '{database.url}')")
    cluster.sell("sales", 1, 100)
    server.query(define)
    cluster.command("topic", "empty", "sales", "--yes")

    database.query("ALTER TABLE shops ALTER size TYPE numeric; UPDATE shops SET size = 7")
    assert read(server, "sized")[0] == [(7, 100)]
    until(lambda: "is not rebuilt" in (server.home / "log").read_text())
    assert obstacles(server) == []
    assert "repeat its statement with OR REPLACE" in fetch(server.http + "/views")

    server.query(define)
    database.query("UPDATE shops SET size = 7.5")
    assert read(server, "sized") == ([(Decimal("7.5"), 100)], "")
    assert obstacles(server) == ["public.sized"]
    server.stop()
    database.stop()
