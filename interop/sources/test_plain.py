"""What a plain connector cannot get right is a warning in its status, in doctor and in SQL."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager

import psycopg
import pytest
from stage import Source

from suitekit.processes import run
from suitekit.servers import MAINSTEM
from suitekit.waiting import until, until_matches
from suitekit.web import fetch, http

CLASSES = {"POSTGRES": "postgresql.PostgresConnector", "MYSQL": "mysql.MySqlConnector"}
ITEMS = (
    "CREATE TABLE items (id int PRIMARY KEY, price int); INSERT INTO items VALUES (1, 30), (2, 70)"
)


@contextmanager
def plain_connector(
    source: Source, tables: str = "items", more: dict[str, str] | None = None
) -> Iterator[str]:
    """Runs a connector with the source's name, and yields how its topics begin."""
    settings = {
        "connector.class": f"io.debezium.connector.{CLASSES[source.server.system]}",
        "topic.prefix": source.name,
        "database.hostname": "127.0.0.1",
        "database.port": str(source.server.port),
        "database.user": "ada",
        **(more or {}),
    }
    namespace = source.name
    if source.server.system == "POSTGRES":
        namespace = "public"
        settings |= {
            "database.dbname": source.name,
            "slot.name": source.name,
            "slot.drop.on.stop": "true",
        }
    settings["table.include.list"] = f"{namespace}.({tables})"

    url = f"{source.platform.addresses['connect']}/connectors/{source.name}"
    status, body = http("PUT", f"{url}/config", json.dumps(settings).encode())
    assert status == 201, body
    try:
        until_matches(
            lambda: source.platform.command("topic", "list"), f"{source.name}.{namespace}."
        )
        yield f"{source.name}.{namespace}"
    finally:
        http("DELETE", url)


def test_a_migration_warns_the_readers_of_its_table(source: Source) -> None:
    sql = source.platform
    source.run(ITEMS)
    with plain_connector(source) as prefix:
        table = f"{source.name}_items"
        sql.run(f"""CREATE SOURCE TABLE {table} (id INT PRIMARY KEY, price INT)
            WITH (KAFKA_TOPIC = '{prefix}.items', FORMAT = 'JSON', ENVELOPE = 'DEBEZIUM')""")
        assert "expires" in sql.warnings(
            f"CREATE MATERIALIZED VIEW {table}_sum AS SELECT sum(price) FROM {table}"
        )

        source.run("ALTER TABLE items RENAME COLUMN price TO cost")
        until_matches(lambda: sql.task(source.name).get("warnings"), "renamed")
        until_matches(lambda: sql.warnings(f"TABLE {table}_sum"), "CREATE SOURCE")
        assert "renamed" in sql.doctor()

        source.run("ALTER TABLE items ADD active boolean NOT NULL DEFAULT true")
        until_matches(lambda: sql.task(source.name).get("warnings"), "added with a default")
        sql.run(f"DROP MATERIALIZED VIEW {table}_sum")


def test_a_publication_that_blocks_writes_is_urgent(pg: Source) -> None:
    pg.run(ITEMS)
    with plain_connector(pg, more={"publication.autocreate.mode": "all_tables"}):
        pg.run(
            "CREATE TABLE visits (n int); ALTER TABLE items ALTER price TYPE int USING price * 100"
        )
        remedy = 'ALTER TABLE "public"."visits" REPLICA IDENTITY FULL'
        until_matches(lambda: pg.platform.task(pg.name).get("urgent"), remedy)
        until_matches(lambda: pg.platform.task(pg.name).get("warnings"), "rewritten")
        assert "refuses" in pg.platform.doctor()

        pg.run(remedy)
        until_matches(lambda: pg.platform.task(pg.name).get("urgent", []), [])


def test_cascades_are_named_at_the_start(maria: Source) -> None:
    maria.run(
        f"{ITEMS}; CREATE TABLE parts (id int, FOREIGN KEY (id) REFERENCES items (id) ON DELETE SET NULL)"
    )
    with plain_connector(maria, "items|parts"):
        until_matches(
            lambda: maria.platform.task(maria.name).get("warnings"),
            f"cascade into `{maria.name}.parts`",
        )


@contextmanager
def stopped(source: Source) -> Iterator[None]:
    """Stops the connector. In the end, its new task has sent a change of `items`."""
    url = f"{source.platform.addresses['connect']}/connectors/{source.name}"
    fetch(f"{url}/stop", method="PUT")
    until_matches(lambda: source.platform.task(source.name), {})
    yield
    fetch(f"{url}/resume", method="PUT")
    await_change(source)


def await_change(source: Source) -> None:
    namespace = "public" if source.server.system == "POSTGRES" else source.name
    [(key,)] = source.run("INSERT INTO items (id) SELECT max(id) + 100000 FROM items RETURNING id")
    query = f'TABLE topics."{source.name}.{namespace}.items"'
    until("the event", lambda: key in str(source.platform.run(query)), ignoring=(psycopg.Error,))


def migrated(source: Source) -> list[str]:
    warnings = str(source.platform.task(source.name).get("warnings"))
    return re.findall(r"copies of `\w+\.(\w+)`", warnings)


def test_migrations_of_a_stopped_task_warn_until_a_snapshot(source: Source) -> None:
    is_postgres = source.server.system == "POSTGRES"
    migrations = {
        "added": "ADD active boolean DEFAULT true",
        "dropped": "DROP price",
        "renamed": "RENAME COLUMN price TO cost",
        "retyped": "ALTER price TYPE int USING price * 100" if is_postgres else "MODIFY price text",
    }
    for table in ["items", *migrations]:
        source.run(ITEMS.replace("items", table))

    with plain_connector(source, ".*") as prefix:
        await_change(source)
        with stopped(source):
            source.run("ALTER TABLE items ADD harmless int")
            for table, migration in migrations.items():
                source.run(f"ALTER TABLE {table} {migration}")
        until_matches(lambda: migrated(source), list(migrations))

        # This restarts the task.
        connect = source.platform.addresses["connect"]
        run(MAINSTEM, "connect", "snapshot", f"{prefix}.added", "--url", connect)
        until_matches(lambda: migrated(source), ["dropped", "renamed", "retyped"])
        with stopped(source):
            pass
        until_matches(lambda: migrated(source), ["dropped", "renamed", "retyped"])


def test_partitions_are_named_and_a_new_label_is_harmless(pg: Source) -> None:
    pg.run(f"""{ITEMS}; CREATE TYPE mood AS ENUM ('sad'); ALTER TABLE items ADD mood mood;
        CREATE TABLE pay (id int PRIMARY KEY, n int) PARTITION BY LIST (id);
        CREATE TABLE rest PARTITION OF pay DEFAULT""")
    with plain_connector(pg, "items|rest"):
        pg.run("ALTER TYPE mood ADD VALUE 'glad'; ALTER TABLE pay ALTER n TYPE int USING n * 2")
        until_matches(lambda: migrated(pg), ["rest"])


def test_a_generated_column_that_blocks_writes_is_urgent(pg: Source) -> None:
    if int(pg.run("SHOW server_version_num")[0][0]) < 180_000:
        pytest.skip("only PostgreSQL 18 refuses these writes")
    pg.run(ITEMS)
    with plain_connector(pg):
        pg.run("ALTER TABLE items REPLICA IDENTITY FULL, ADD g int GENERATED ALWAYS AS (id) STORED")
        until_matches(lambda: pg.platform.task(pg.name).get("urgent"), "generated column")
