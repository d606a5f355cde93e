"""A broker, a SQL server and two distributed workers, each in its own process."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from distributed import Worker
from nodes import Cluster
from sinks import await_rows, await_status, execute, results

from suitekit.processes import kill
from suitekit.servers import Server, SqlServer
from suitekit.waiting import until_matches
from suitekit.web import fetch


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with Cluster(tmp_path, 1, {}) as started:
        yield started


def start_sql(cluster: Cluster, worker: Worker) -> SqlServer:
    sql = SqlServer(cluster.address, f"ksql.connect.url={worker.url}")
    cluster.callback(lambda: kill(sql.process))
    return sql


def test_statements_reach_the_task_on_any_worker(
    cluster: Cluster, origin: Server, postgres: Server
) -> None:
    leader, follower = Worker(cluster), Worker(cluster)
    sql = start_sql(cluster, follower)
    origin.query("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    sql.query(f"CREATE SOURCE shop FROM POSTGRES (url = '{origin.url}')")
    for name in "abc":
        into = f"JDBC (url = '{postgres.url}', schema = '{name}')"
        sql.query(f"CREATE SINK {name} FROM SCHEMA shop INTO {into}")

    for name in "abc":
        await_status(sql, name, "following")
        postgres.query(f"UPDATE {name}.t SET id = 9")
        assert results(sql, name) == {"t": "different"}
        sql.query(f"REFRESH SINK {name}")
    statuses = [json.loads(fetch(f"{leader.url}/connectors/{it}-sink/status")) for it in "abc"]
    assert len({it["tasks"][0]["worker_id"] for it in statuses}) == 2

    kill(leader.process)
    origin.query("INSERT INTO t VALUES (2)")
    sql.query("FLUSH")
    for name in "abc":
        assert results(sql, name) == {"t": "equal"}
        await_rows(postgres, f"TABLE {name}.t", [(1,), (2,)])

    sql.query("DROP SOURCE shop CASCADE")
    until_matches(lambda: origin.query("SELECT slot_name FROM pg_replication_slots"), [])


def test_a_running_sink_notices_that_the_logs_lost_their_ends(
    cluster: Cluster, postgres: Server
) -> None:
    """As after the loss of a disk's cache, the brokers have gone back while the target has not."""
    worker = Worker(cluster)
    sql = start_sql(cluster, worker)
    execute(
        sql,
        "CREATE TABLE cut (id int PRIMARY KEY)",
        "INSERT INTO cut VALUES (1)",
        f"CREATE SINK cut FROM cut INTO JDBC (url = '{postgres.url}')",
    )
    assert results(sql, "cut") == {"cut": "equal"}
    [node] = cluster.nodes
    logs = [*node.data.glob("cut-0/*.log"), *node.data.glob("*journal*/*.log")]
    flushed = {log: log.read_bytes() for log in logs}
    sql.query("INSERT INTO cut VALUES (2)")
    assert results(sql, "cut") == {"cut": "equal"}

    fetch(f"{worker.url}/connectors/cut-sink/pause", method="PUT")
    await_status(sql, "cut", "paused")
    kill(sql.process)
    node.kill()
    for log in node.data.glob("*.wal"):
        log.unlink()
    for log, content in flushed.items():
        log.write_bytes(content)
    cluster.start([node])
    sql = start_sql(cluster, worker)

    execute(sql, *(f"INSERT INTO cut VALUES ({key})" for key in [3, 4]))
    assert sql.query("SELECT id FROM cut ORDER BY id") == [(1,), (3,), (4,)]
    fetch(f"{worker.url}/connectors/cut-sink/resume", method="PUT")
    await_rows(postgres, "TABLE cut", [(1,), (3,), (4,)])
