"""After each fault, a source is right, or it stops and says why."""

import json
import os
import signal
from pathlib import Path

import pytest
from stage import Platform, Source, copy_files

from suitekit.servers import folder
from suitekit.waiting import until, until_matches
from suitekit.web import fetch, http


def fill(source: Source, first: int, count: int = 5) -> None:
    for number in range(first, first + count):
        source.run(f"INSERT INTO items VALUES ({number}, {number})")


def begin(source: Source) -> None:
    source.run("CREATE TABLE items (id int PRIMARY KEY, n int)")
    source.create()
    fill(source, 0)
    source.platform.run(
        f"CREATE MATERIALIZED VIEW {source.name}_sum AS SELECT sum(n) FROM {source.name}.items"
    )


def assert_right(source: Source) -> None:
    fill(source, 1000)
    source.flush()
    source.assert_equal("items")
    assert source.platform.run(f"TABLE {source.name}_sum") == source.run("SELECT sum(n) FROM items")


def urgent(source: Source) -> object:
    return source.platform.task(f"{source.name}-source").get("urgent")


def assert_stopped_until_refresh(source: Source) -> None:
    refresh = f"REFRESH SOURCE {source.name}"
    until_matches(lambda: urgent(source), refresh)

    source.platform.kill()
    source.platform.start()
    until_matches(lambda: source.platform.error("FLUSH"), refresh)
    until_matches(lambda: source.platform.warnings(f"TABLE {source.name}_sum"), refresh)
    until_matches(source.platform.doctor, "REFRESH")

    source.platform.run(refresh)
    assert_right(source)


@pytest.mark.parametrize("is_running", [True, False])
def test_a_restored_database_is_a_loss(source: Source, is_running: bool) -> None:
    server = source.server
    backup = folder()
    begin(source)
    server.stop()
    copy_files(server.data, backup)
    server.start()
    fill(source, 100)
    source.flush()

    if not is_running:
        source.platform.kill()
    server.stop()
    copy_files(backup, server.data)
    server.start()
    fill(source, 200, 30)
    if not is_running:
        source.platform.start()
    assert_stopped_until_refresh(source)


def test_deleted_log_is_a_loss(source: Source) -> None:
    begin(source)
    source.platform.kill()
    source.run("DELETE FROM items WHERE id = 1")
    if source.server.system == "POSTGRES":
        until_matches(lambda: source.run("SELECT 1 FROM pg_replication_slots WHERE active"), [])
        source.run("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
    else:
        source.run("FLUSH BINARY LOGS")
        last = source.run("SHOW BINARY LOGS")[-1][0]
        until(
            "the purge",
            lambda: len(source.run(f"PURGE BINARY LOGS TO '{last}'; SHOW BINARY LOGS")) == 1,
        )
    source.platform.start()
    assert_stopped_until_refresh(source)


def test_a_restored_cluster_goes_on_only_if_the_log_is_there(source: Source) -> None:
    platform = source.platform
    backup = folder()
    begin(source)
    platform.kill()
    copy_files(platform.data, backup)
    platform.start()
    fill(source, 100)
    source.flush()

    platform.kill()
    copy_files(backup, platform.data)
    platform.start()
    if source.server.system == "POSTGRES":
        assert_stopped_until_refresh(source)
    else:
        assert_right(source)


def test_a_table_that_is_created_again_meanwhile_is_copied_again(source: Source) -> None:
    begin(source)
    source.platform.kill()
    source.run("DROP TABLE items; CREATE TABLE items (id int PRIMARY KEY, n int)")
    fill(source, 100)
    source.platform.start()
    assert_right(source)


@pytest.mark.parametrize(
    ("verb", "suffix"), [("delete", "items"), ("empty", "items"), ("delete", "journal")]
)
def test_a_lost_topic_is_built_again(pg: Source, verb: str, suffix: str) -> None:
    begin(pg)
    pg.flush()
    pg.platform.command(
        "config", "set", "topic", f"{pg.name}-items", "cleanup.policy=compact,delete"
    )
    topics = pg.platform.command("topic", "list").split()
    pg.platform.command(
        "topic", verb, next(it for it in topics if it.startswith(f"{pg.name}-{suffix}")), "--yes"
    )
    fill(pg, 100)
    until_matches(lambda: pg.platform.run(f"DESCRIBE {pg.name}.items EXTENDED"), "items-2")
    assert_right(pg)


def test_a_foreign_record_is_an_error_until_the_refresh(pg: Source) -> None:
    """It has a row's header, or readers would skip it. The topic takes it, as on Apache Kafka."""
    begin(pg)
    header = "mainstem.table.version=1"
    pg.platform.command("config", "set", "topic", f"{pg.name}-items", "mainstem.writer=")
    pg.platform.produce(
        f"{pg.name}-items", ['{"id":9,"n":9}'], "--key", '{"id":9}', "--header", header
    )
    fill(pg, 100)
    until_matches(lambda: pg.platform.error(f"TABLE {pg.name}.items"), "REFRESH TABLE")
    pg.platform.run(f"REFRESH TABLE {pg.name}.items")
    assert_right(pg)


def test_a_silent_database_is_urgent(source: Source) -> None:
    begin(source)
    pid = source.server.process.pid
    os.kill(pid, signal.SIGSTOP)
    children = [int(it) for it in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
    for child in children:
        os.kill(child, signal.SIGSTOP)
    try:
        until_matches(lambda: source.platform.task(f"{source.name}-source")["health"], "unhealthy")
        until_matches(lambda: source.platform.warnings(f"TABLE {source.name}.items"), "out of date")
    finally:
        for process in [*children, pid]:
            os.kill(process, signal.SIGCONT)
    assert_right(source)


def test_other_clusters_take_no_changes_away(pg: Source) -> None:
    begin(pg)
    other = Platform()
    other.run(pg.statement())
    other.run(f"DROP SOURCE {pg.name}")

    # With the same settings, it has the same slot.
    path = f"/connectors/{pg.name}-source/config"
    settings = json.loads(fetch(pg.platform.addresses["connect"] + path))
    settings["mainstem.source.url"] = pg.server.url(pg.name)
    assert http("PUT", other.addresses["connect"] + path, json.dumps(settings).encode())[0] == 201
    until_matches(lambda: other.task(f"{pg.name}-source").get("urgent"), "is active")
    other.kill()
    assert_right(pg)


def test_a_large_transaction_stays_whole_through_a_kill(pg: Source) -> None:
    sql = pg.platform
    pg.run("CREATE TABLE bulk (id int, body text); ALTER TABLE bulk REPLICA IDENTITY FULL")
    pg.create()
    pg.run("INSERT INTO bulk SELECT n, repeat('x', 2000) FROM generate_series(1, 40000) n")
    until(
        "a first part",
        lambda: any(it.stat().st_size for it in sql.data.rglob(f"{pg.name}-bulk-0/*.log")),
    )
    until("its commit", lambda: sql.run(f'SELECT 1 FROM topics."{pg.name}-bulk" LIMIT 1'))
    sql.kill()
    sql.start()

    count = until("the rows", lambda: int(sql.run(f"SELECT count(*) FROM {pg.name}.bulk")[0][0]))
    assert count == 40000
    assert not pg.check()


def test_new_readers_have_all_rows_after_compaction_and_retention(pg: Source) -> None:
    pg.platform = sql = Platform(
        "log.retention.ms=2000", "log.retention.check.interval.ms=200", "log.cleaner.backoff.ms=100"
    )
    begin(pg)
    topic = f"{pg.name}-items"
    sql.command(
        "config",
        "set",
        "topic",
        topic,
        "min.compaction.lag.ms=0",
        "segment.ms=100",
        "min.cleanable.dirty.ratio=0",
    )
    pg.run("DELETE FROM items WHERE id = 2")

    def is_compacted() -> bool:
        pg.run("UPDATE items SET n = n + 1 WHERE id = 0")
        return not sql.run(f'SELECT 1 FROM topics."{topic}" WHERE id = 0 AND n = 0')

    pg.flush()
    until("compaction", is_compacted)
    sql.kill()
    sql.start()
    assert_right(pg)
    sql.run(f"CREATE MATERIALIZED VIEW late AS SELECT count(*) FROM {pg.name}.items")
    assert sql.run("TABLE late") == pg.run("SELECT count(*) FROM items")
    assert pg.snapshots_of("items") == 0
