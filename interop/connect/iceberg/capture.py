"""Captures a PostgreSQL table under random writes, schema changes and kills."""

import contextlib
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from datetime import timedelta
from decimal import Decimal

import psycopg
from psycopg.rows import dict_row
from readers import EPOCH, catalog_of, compare, ids
from servers import Settings
from stage import Stage

from suitekit.ports import free_ports
from suitekit.processes import start, stop
from suitekit.seeds import SEED
from suitekit.waiting import until

POSTGRES = "/usr/lib/postgresql/15/bin"
TABLE = """CREATE TABLE items (id int PRIMARY KEY, n int DEFAULT 7, label text, price numeric(12, 2), ratio float8, born date,
    seen timestamp, sent timestamptz, clock time, flag bool, raw bytea, tags int[], large text, legacy int NOT NULL DEFAULT 1)"""
SCHEMA_CHANGES = [
    "ALTER TABLE items ADD COLUMN note text; UPDATE items SET note = 'new' WHERE id % 3 = 0",
    "ALTER TABLE items ALTER COLUMN n TYPE bigint; UPDATE items SET n = 5000000000 WHERE id % 5 = 0",
    "ALTER TABLE items DROP COLUMN legacy",
    "ALTER TABLE items ALTER COLUMN id TYPE bigint, ALTER COLUMN price TYPE numeric(20, 2)",
]
LABEL = "a label that is longer than its bounds "
FILTERS = [
    ("id", "=", -1),
    ("n", ">=", 500),
    ("label", ">=", f"{LABEL}5"),
    ("price", "<", "0.00"),
    ("born", "<", "1970-01-01"),
    ("seen", "<", "1969-12-31T12:00:00"),
    ("sent", ">=", "1970-01-01T00:00:00+00:00"),
]


@contextlib.contextmanager
def postgres() -> Iterator[psycopg.Connection]:
    user, [port] = "postgres" if os.geteuid() == 0 else None, free_ports(1)
    url = f"postgresql://ada@127.0.0.1:{port}/postgres"
    with tempfile.TemporaryDirectory() as data:
        if user:
            shutil.chown(data, user)
        subprocess.check_output(
            [f"{POSTGRES}/initdb", "-N", "--locale=C", "-EUTF8", "-Atrust", "-Uada", data],
            cwd=data,
            user=user,
        )
        command = [
            f"{POSTGRES}/postgres",
            "-D",
            data,
            "-k",
            data,
            "-h",
            "127.0.0.1",
            "-p",
            str(port),
            "-F",
            "--wal_level=logical",
        ]
        server = start(*command, cwd=data, user=user, stderr=subprocess.DEVNULL)
        try:
            until("PostgreSQL", lambda: psycopg.pq.PGconn.ping(url.encode()) == psycopg.pq.Ping.OK)
            with psycopg.connect(
                url, autocommit=True, row_factory=dict_row, prepare_threshold=None
            ) as database:
                yield database
        finally:
            stop(server, signal.SIGQUIT)


def source(database: psycopg.Connection, prefix: str) -> Settings:
    return {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.hostname": "127.0.0.1",
        "database.port": str(database.info.port),
        "database.dbname": "postgres",
        "database.user": "ada",
        "topic.prefix": prefix,
        "key.converter": "JsonConverter",
        # With its schema, a key would move to another partition when its type is widened.
        "key.converter.schemas.enable": "false",
        "value.converter": "JsonConverter",
    }


def write_randomly(database: psycopg.Connection, chance: random.Random) -> None:
    for _ in range(150):
        key, instant = (chance.randrange(400), EPOCH + timedelta(days=chance.uniform(-1, 1)))
        if chance.random() < 0.15:
            database.execute("DELETE FROM items WHERE id = %s", [key])
            continue
        values = {
            "n": chance.randrange(1000),
            "label": f"{LABEL}{chance.randrange(10)}é",
            "price": Decimal(chance.randrange(-(10**11), 10**11)).scaleb(-2),
            "ratio": chance.random(),
            "born": instant.date(),
            "seen": instant.replace(tzinfo=None),
            "sent": instant,
            "clock": instant.time(),
            "flag": chance.random() < 0.5,
            "raw": chance.randbytes(20),
            "tags": [key, None, 3][: chance.randrange(4)],
        }
        # No update sets this, so the log leaves it out.
        large = chance.randbytes(4000).hex() if key % 20 == 0 else None
        database.execute(
            "INSERT INTO items (id, large) VALUES (%s, %s) ON CONFLICT DO NOTHING", [key, large]
        )
        assignments = ", ".join(f"{name} = %s" for name in values)
        database.execute(
            f"UPDATE items SET {assignments} WHERE id = {key}",
            [it if chance.random() < 0.9 else None for it in values.values()],
        )


def await_marks(stage: Stage, database: psycopg.Connection, step: int) -> None:
    """Waits until all earlier changes are in the table. The marks are so many that each partition of the topic has one."""
    database.execute(
        f"INSERT INTO items (id, n) SELECT -i, {step} FROM generate_series(1, 30) i ON CONFLICT (id) DO UPDATE SET n = {step}"
    )
    catalog = catalog_of(stage.worker)
    until(
        f"marks of step {step}",
        lambda: len(ids(catalog, "shop.items", f"id < 0 and n = {step}")) >= 30,
    )


def three_readers_return_the_rows_of_postgres(stage: Stage, steps: int) -> None:
    print(f"figure: MAINSTEM_TEST_SEED={SEED}", file=sys.stderr)
    chance = random.Random(SEED)
    with postgres() as database:
        database.execute(TABLE)
        write_randomly(database, chance)
        stage.worker.create("shop", source(database, "shop"))
        options = [
            "--format=connect-json",
            "--upsert",
            "--table=shop.items",
            "--partition-by=day(seen),bucket(id,2)",
        ]
        stage.make_table(
            "shop.public.items",
            [*options, "--warehouse", stage.warehouse],
            {"key.converter.schemas.enable": "false"},
        )
        await_marks(stage, database, 0)
        changes = dict(
            zip(
                sorted(chance.sample(range(1, steps), len(SCHEMA_CHANGES))),
                SCHEMA_CHANGES,
                strict=True,
            )
        )
        for step in range(1, steps + 1):
            write_randomly(database, chance)
            if step in changes:
                database.execute(changes[step])
            if step % 5 == 2:
                stage.worker.restart()
            if step % 10 == 4:
                stage.restart_broker()
            await_marks(stage, database, step)
        compare(
            stage.worker,
            "shop.items",
            FILTERS,
            lambda it: database.execute(f"SELECT * FROM items WHERE {it}").fetchall(),
        )
        stage.worker.delete("shop")
    snapshots = catalog_of(stage.worker).load_table("shop.items").snapshots()
    assert any(it.summary.operation.value == "replace" for it in snapshots), "nothing was compacted"
    assert stage.worker.peak_memory_mib() <= 256
