"""A source survives a failover, leaves nothing in a pooler, and shows the log that slots retain."""

import shutil
import subprocess

import psycopg
import pytest
from stage import Postgres, Source, texts

from suitekit.ports import free_port
from suitekit.processes import run, start, stop
from suitekit.servers import POSTGRES, folder
from suitekit.waiting import until, until_matches
from suitekit.web import fetch

ITEMS = "CREATE TABLE items (id int PRIMARY KEY, n int); INSERT INTO items VALUES (1, 1), (2, 2)"


@pytest.mark.parametrize("ignored", ["options", "replication"])
def test_nothing_stays_in_a_pooler(pg, ignored):
    if not shutil.which("/usr/sbin/pgbouncer"):
        pytest.skip("PgBouncer is not installed")
    pg.run(f"{ITEMS}; ALTER DATABASE {pg.name} SET statement_timeout = '1h'")
    port = free_port()
    config = folder() / "pgbouncer.ini"
    config.write_text(
        f"[databases]\n* = host=127.0.0.1 port={pg.server.port} user=ada\n[pgbouncer]\n"
        f"listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n"
        f"pool_mode = transaction\ndefault_pool_size = 1\nignore_startup_parameters = {ignored}\n"
    )
    pooler = start("/usr/sbin/pgbouncer", "-u", "postgres", config, stderr=subprocess.DEVNULL)
    url = f"postgres://ada@127.0.0.1:{port}/{pg.name}"

    def settings():
        with psycopg.connect(url) as connection:
            return connection.execute("SELECT name, setting FROM pg_settings").fetchall()

    before = until("PgBouncer", settings, ignoring=(psycopg.Error,))
    error = pg.platform.error(f"CREATE SOURCE {pg.name} FROM POSTGRES (url = '{url}')")
    assert {name for name, _ in set(settings()) - set(before)} <= {"application_name"}
    assert "name the server itself" in error
    stop(pooler)


def test_the_log_of_a_paused_source_is_shown(pg):
    pg.run(ITEMS)
    pg.create()
    name = f"{pg.name}-source"
    fetch(f"{pg.platform.addresses['connect']}/connectors/{name}/pause", method="PUT")
    until_matches(lambda: pg.platform.task(name), "PAUSED")

    pg.run("SELECT pg_logical_emit_message(true, 'filler', repeat('x', 20000000))")
    until("the gauge", lambda: pg.platform.task(name)["progress"]["retained_log_bytes"] > 2e7)
    assert "makes PostgreSQL retain log" in pg.platform.doctor()


def test_a_forgotten_slot_is_shown(pg):
    slot = "mainstem_shop_00000000000000ab"
    pg.run(f"SELECT pg_create_logical_replication_slot('{slot}', 'pgoutput')")
    pg.run(ITEMS)
    warning = pg.create()
    assert slot in warning and slot in pg.platform.doctor()

    pg.run(warning[warning.index("DROP PUBLICATION") :].splitlines()[0])
    until("no finding", lambda: slot not in pg.platform.doctor())


def test_a_key_can_be_replaced_with_full_identities(pg):
    pg.run(ITEMS)
    pg.platform.run(pg.statement(options=", replica_identity = 'full'"))
    pg.run(ITEMS.replace("items", "later"))
    pg.flush()
    for table in ["items", "later"]:
        pg.run(f"""
            ALTER TABLE {table} DROP CONSTRAINT {table}_pkey; DELETE FROM {table} WHERE id = 1;
            ALTER TABLE {table} ADD PRIMARY KEY (n)""")
    pg.assert_equal("items", "later")


def test_a_slot_survives_a_failover(platform, postgres_server):
    if int(postgres_server.run("SHOW server_version_num")[0][0]) < 170000:
        pytest.skip("needs PostgreSQL 17; name its programs in MAINSTEM_TEST_POSTGRES")
    primary = Postgres()
    source = Source(platform, primary, "moved")
    source.run(ITEMS)

    data, port = folder(), free_port()
    shutil.chown(data, "postgres")
    as_owner = {"user": "postgres", "cwd": data}
    backup = [
        "-d",
        primary.url("moved"),
        "-D",
        data / "data",
        "-RNC",
        "-S",
        "standby",
        "-c",
        "fast",
    ]
    run(POSTGRES / "pg_basebackup", *backup, **as_owner)
    options = [
        "-D",
        data / "data",
        "-k",
        data,
        "-h",
        "127.0.0.1",
        "-p",
        port,
        "--wal_level=logical",
    ]
    options += ["--hot_standby_feedback=on", "--sync_replication_slots=on"]
    standby = start(POSTGRES / "postgres", *options, stderr=subprocess.DEVNULL, **as_owner)
    url = f"postgres://ada@127.0.0.1:{port}/moved"

    def has_copy():
        source.run("SELECT txid_current(), pg_log_standby_snapshot(); UPDATE items SET n = n + 1")
        return texts(url, "SELECT 1 FROM pg_replication_slots WHERE synced AND NOT temporary")

    hosts = f"127.0.0.1:{primary.port},127.0.0.1:{port}/moved?targetServerType=primary"
    platform.run(f"CREATE SOURCE moved FROM POSTGRES (url = 'postgres://ada@{hosts}')")
    until("a copy of the slot", has_copy, 120, ignoring=(psycopg.OperationalError,))

    source.run("SELECT pg_create_physical_replication_slot('away')")
    source.run("ALTER SYSTEM SET synchronized_standby_slots = standby, away")
    source.run("SELECT pg_reload_conf()")
    until_matches(lambda: platform.run("SHOW SOURCE moved"), "the standby of the slot away")
    source.run("ALTER SYSTEM SET synchronized_standby_slots = standby")
    source.run("SELECT pg_reload_conf(); INSERT INTO items VALUES (3, 3)")
    source.flush()
    snapshots = source.snapshots_of("items")

    primary.stop()
    texts(url, "SELECT pg_promote()")
    primary.port = port
    source.run("INSERT INTO items VALUES (4, 4)")
    source.flush()
    source.assert_equal("items")
    assert source.snapshots_of("items") == snapshots
    source.drop()
    stop(standby)
