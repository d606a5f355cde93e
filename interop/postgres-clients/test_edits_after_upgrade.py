"""Release 0.4.0 can take a service back, unless `upgrade status` says what stands in the way.

MAINSTEM_OLD_BINARY names that release.
"""

import json
import os
from collections.abc import Callable, Iterator
from decimal import Decimal

import pytest
from psycopg.rows import dict_row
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

    def records(self, topic: str) -> list[str]:
        committed = ["-X", "isolation.level=read_committed"]
        return self.command("consume", topic, "-e", "--raw", "-o", "json", *committed).splitlines()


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


def names(server: SqlServer, kind: str) -> list[str]:
    with server.connect(row_factory=dict_row) as connection:
        return sorted(it["name"] for it in connection.execute(f"SHOW {kind}"))


def test_what_a_skipped_command_has_dropped_does_not_come_back(
    cluster: OldCluster, start_sql_server: Callable[..., SqlServer]
) -> None:
    server = start_sql_server(cluster.addresses["kafka"], service="dropped", binary=OLD)
    original = "CREATE SINK raw FROM bills INTO KAFKA (topic = 'raw', format = 'original')"
    cluster.command("topic", "create", "bills")
    server.query("CREATE SOURCE bills (shop int, amount int) FROM KAFKA")
    server.query("CREATE SINK copied FROM bills INTO KAFKA (topic = 'copied')")
    server.query("CREATE VIEW lower AS TABLE bills; CREATE VIEW upper AS TABLE lower")

    restart(server, MAINSTEM)
    server.query(f"BEGIN; DROP SINK copied; {original}; COMMIT")
    assert obstacles(server) == ["public.copied", "public.raw"]
    server.query("DROP SINK raw")
    assert obstacles(server) == []

    # To the last release, `upper` still reads `lower`. So that drop must wait, and the name is taken.
    replace = "CREATE OR REPLACE VIEW upper AS TABLE bills"
    server.query(f"BEGIN; {replace}; {original}; COMMIT")
    server.query("DROP VIEW lower")
    server.query("DROP SINK raw")
    server.query("CREATE VIEW lower AS SELECT 7")
    assert {"public.lower", "public.upper"} <= set(obstacles(server))
    server.query("BEGIN; COMMENT ON VIEW lower IS 'kept'; COMMENT ON VIEW upper IS 'kept'; COMMIT")
    assert obstacles(server) == []

    restart(server, OLD)
    assert names(server, "SINKS") == []
    assert server.query("TABLE lower") == [(7,)]
    assert server.query("TABLE upper") == []
    server.stop()


def test_the_last_release_skips_a_sink_that_it_would_run_in_another_format(
    cluster: OldCluster, start_sql_server: Callable[..., SqlServer]
) -> None:
    registry = cluster.addresses["registry"]
    fields = [{"name": name, "type": ["null", "int"]} for name in ("shop", "amount")]
    schema = json.dumps({"type": "record", "name": "Fee", "fields": fields})
    fetch(f"{registry}/subjects/paid-value/versions", {"schema": schema})

    setting = f"ksql.schema.registry.url={registry}"
    server = start_sql_server(cluster.addresses["kafka"], setting, service="pinned")
    cluster.command("topic", "create", "fees")
    server.query("CREATE SOURCE fees (shop int, amount int) FROM KAFKA")
    server.query("CREATE SINK paid FROM fees INTO KAFKA (topic = 'paid', schema = 'paid-value')")
    server.query("CREATE SINK plain FROM fees INTO KAFKA (topic = 'plain')")
    assert obstacles(server) == ["public.paid"]

    restart(server, OLD)
    cluster.sell("fees", 1, 100)
    until(lambda: cluster.records("plain"))
    assert names(server, "SINKS") == ["plain"]
    assert any("COMMAND_" in it for it in queries(server))

    restart(server, MAINSTEM)
    until(lambda: len(cluster.records("paid")) == 1)
    server.stop()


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
