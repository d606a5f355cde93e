"""Changes of a PostgreSQL table for which its events lack rows or values."""

import os
import re
import subprocess

import psycopg
from capture import postgres, source
from readers import rows
from stage import Stage

from suitekit.waiting import until
from suitekit.web import http

LARGE = "(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 300))"
TRANSFORM = {
    "connector.class": "io.tabular.iceberg.connect.IcebergSinkConnector",
    "transforms": "rows",
    "transforms.rows.type": "io.tabular.iceberg.connect.transforms.DebeziumTransform",
    "iceberg.tables": "",
    "iceberg.tables.dynamic-enabled": "true",
    "iceberg.tables.route-field": "_cdc.target",
    "iceberg.tables.cdc-field": "_cdc.op",
}
TABLES = {
    "ordered": (1, TRANSFORM),
    "spread": (3, {}),
    "other_id": (1, {"iceberg.tables.default-id-columns": "n"}),
}


def await_copy(stage: Stage, database: psycopg.Connection, table: str) -> None:
    wanted = database.execute(f"SELECT * FROM {table} ORDER BY id").fetchall()
    until(
        f"copy of {table}",
        lambda: (
            [{it: row.get(it) for it in wanted[0]} for row in rows(stage.worker, f"public.{table}")]
            == wanted
        ),
    )


def accept_loss(stage: Stage, table: str, words: str) -> None:
    until(
        words,
        lambda: any(
            it["state"] == "FAILED" and words in it["trace"] for it in stage.worker.tasks(table)
        ),
    )
    until(
        "accepted loss",
        lambda: (
            http("POST", f"{stage.worker.url}/connectors/{table}/accept-loss")[0] in range(200, 300)
        ),
    )


def follow_advice(stage: Stage, table: str) -> None:
    def advice() -> re.Match[str] | None:
        return re.search("`mainstem (connect snapshot .*?)`", str(stage.worker.tasks(table)))

    until("advice", advice)
    words = advice()[1].split()
    subprocess.check_output([os.environ["MAINSTEM_BINARY"], *words, "--url", stage.worker.url])


def changes_without_rows_are_applied_or_stop_the_task(stage: Stage) -> None:
    with postgres() as database:
        for table, (partitions, settings) in TABLES.items():
            database.execute(f"CREATE TABLE {table} (id int PRIMARY KEY, n int, large text)")
            database.execute(
                f"INSERT INTO {table} SELECT i, i, i || {LARGE} FROM generate_series(1, 9) i"
            )
            stage.create_topic(f"db.public.{table}", partitions)
            options = [
                "--format=connect-json",
                "--upsert",
                f"--table=public.{table}",
                "--warehouse",
                stage.warehouse,
            ]
            stage.make_table(
                f"db.public.{table}",
                options,
                settings | {"name": table, "key.converter.schemas.enable": "false"},
            )
        database.execute("ALTER TABLE other_id REPLICA IDENTITY FULL")
        stage.worker.create("db", source(database, "db") | {"skipped.operations": "none"})
        accept_loss(stage, "other_id", "not those of the events' key")
        for table in TABLES:
            await_copy(stage, database, table)
        for table, statement, loss in [
            ("other_id", "DELETE FROM {0} WHERE id = 2; UPDATE {0} SET n = -n", None),
            (
                "ordered",
                "UPDATE {0} SET n = 0; UPDATE {0} SET id = -id; UPDATE {0} SET id = id - 20; DELETE FROM {0} WHERE id = -22",
                None,
            ),
            (
                "ordered",
                "UPDATE {0} SET n = 1; TRUNCATE {0}; INSERT INTO {0} VALUES (-21), (2)",
                None,
            ),
            (
                "ordered",
                "ALTER TABLE {0} ADD at timestamp DEFAULT now(); UPDATE {0} SET n = 2",
                "added with a default",
            ),
            ("spread", "ALTER TABLE {0} RENAME n TO m; UPDATE {0} SET m = -m", "renamed"),
            (
                "spread",
                "ALTER TABLE {0} ADD n int; UPDATE {0} SET m = -m",
                "dropped and added again",
            ),
        ]:
            database.execute(statement.format(table))
            if loss:
                accept_loss(stage, table, loss)
            await_copy(stage, database, table)
        database.execute("ALTER TABLE spread ADD active bool NOT NULL DEFAULT true")
        database.execute("UPDATE spread SET m = 0 WHERE id = 1")
        follow_advice(stage, "spread")
        await_copy(stage, database, "spread")

        database.execute(
            "ALTER TABLE spread ADD price numeric(10, 2); UPDATE spread SET price = id"
        )
        await_copy(stage, database, "spread")
        database.execute("ALTER TABLE spread ALTER price TYPE numeric(12, 4)")
        database.execute("UPDATE spread SET price = 1.2345 WHERE id = 1")
        follow_advice(stage, "spread")
        await_copy(stage, database, "spread")

        database.execute("TRUNCATE spread")
        accept_loss(stage, "spread", "was truncated")
        for name in ["db", *TABLES]:
            stage.worker.delete(name)
