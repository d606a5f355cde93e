"""A broker, distributed workers and two SQL servers, each in its own process."""

import json
from pathlib import Path

import psycopg
import pytest
from distributed import Worker
from nodes import Cluster
from stage import Postgres, assert_same, texts

from suitekit.processes import kill
from suitekit.servers import SqlServer
from suitekit.waiting import until
from suitekit.web import fetch


def start_sql(cluster: Cluster, worker: Worker) -> SqlServer:
    sql = SqlServer(cluster.address, f"ksql.connect.url={worker.url}")
    cluster.callback(lambda: kill(sql.process))
    return sql


def begin(cluster: Cluster, sql: SqlServer) -> Postgres:
    database = Postgres()
    cluster.callback(database.stop)
    database.run("CREATE TABLE items (id int PRIMARY KEY, n int); INSERT INTO items VALUES (1, 1)")
    sql.query(f"CREATE SOURCE shop FROM POSTGRES (url = '{database.url('postgres')}')")
    sql.query("CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM shop.items")
    return database


def assert_right(sql: SqlServer, database: Postgres) -> None:
    until("FLUSH", lambda: not texts(sql.url, "FLUSH"), ignoring=(psycopg.Error,))
    assert_same(texts(sql.url, "TABLE shop.items"), database.run("TABLE items"))
    assert texts(sql.url, "TABLE total") == database.run("SELECT sum(n) FROM items")


def test_two_servers_follow_migrations_and_outlive_the_worker(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, {}) as cluster:
        workers = [Worker(cluster), Worker(cluster)]
        servers = [start_sql(cluster, it) for it in workers]
        database = begin(cluster, servers[0])
        for migration in ("ADD paid bool DEFAULT true", "ALTER n TYPE bigint USING n * 100"):
            database.run(f"ALTER TABLE items {migration}; UPDATE items SET n = n + 1")
            for sql in reversed(servers):
                assert_right(sql, database)

        [task] = json.loads(fetch(f"{workers[0].url}/connectors/shop-source/status"))["tasks"]
        busy = int(workers[1].url.endswith(task["worker_id"]))
        kill(workers[busy].process)
        kill(servers.pop(busy).process)
        database.run("ALTER TABLE items ALTER n TYPE numeric; INSERT INTO items VALUES (2, 0.5)")
        assert_right(servers[0], database)


@pytest.mark.parametrize("lost", ["shop-items", "shop-journal*", "shop"])
def test_a_power_cut_is_repaired_or_named(tmp_path: Path, lost: str) -> None:
    """The database and the worker keep running, and these topics lose their last records."""
    with Cluster(tmp_path, 1, {}, disk_mib=1024) as cluster:
        sql = start_sql(cluster, Worker(cluster))
        database = begin(cluster, sql)
        flushed = cluster.flush(lost)
        database.run("ALTER TABLE items ADD note text; INSERT INTO items VALUES (2, 20, 'x')")
        assert_right(sql, database)

        cluster.flush(lost)
        cluster.lose_records_since(flushed)
        database.run("INSERT INTO items VALUES (3, 300)")

        def is_flushed() -> bool:
            if "REFRESH SOURCE" in str(texts(sql.url, "SHOW SOURCES")):
                texts(sql.url, "REFRESH SOURCE shop")
            return not texts(sql.url, "FLUSH")

        until("a working source", is_flushed, ignoring=(psycopg.Error,))
        assert_right(sql, database)

        # It has kept nothing in memory that the topics have lost.
        kill(sql.process)
        sql.start()
        assert_right(sql, database)
