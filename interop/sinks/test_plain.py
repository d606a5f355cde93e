"""Plain sink connectors behind Debezium's events, and behind a view's topic."""

from pathlib import Path

from sinks import await_finding, await_rows, execute
from targets import MariaDb

from suitekit.servers import Dev, Server
from suitekit.waiting import until, until_matches
from suitekit.web import fetch

WITH_SCHEMAS = {
    "key.converter": "org.apache.kafka.connect.json.JsonConverter",
    "value.converter": "org.apache.kafka.connect.json.JsonConverter",
}


def create(dev: Dev, name: str, settings: dict[str, str]) -> None:
    fetch(f"{dev.addresses['connect']}/connectors/{name}/config", settings, "PUT")


def replicate(dev: Dev, origin: Server, schema: str, url: str, user: str) -> None:
    """Creates the sink first, so that its pattern has no topic yet."""
    sink = {
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
        "topics.regex": f"{schema}[.].*",
        "connection.url": url,
        "connection.username": user,
        "collection.name.format": "${source.schema}_${source.table}",
        "insert.mode": "upsert",
        "primary.key.mode": "record_key",
        "delete.enabled": "true",
        "schema.evolution": "basic",
    }
    source = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.hostname": "127.0.0.1",
        "database.port": str(origin.port),
        "database.user": "ada",
        "database.dbname": "postgres",
        "plugin.name": "pgoutput",
        "schema.include.list": schema,
        "slot.name": schema,
        "publication.name": schema,
        "topic.prefix": schema,
    }
    create(dev, f"{schema}-out", sink | WITH_SCHEMAS)
    until_matches(
        lambda: fetch(f"{dev.addresses['connect']}/connectors/{schema}-out/status"), "match"
    )
    create(dev, f"{schema}-in", source | WITH_SCHEMAS)


def test_tables_stay_apart_and_follow_migrations(
    dev: Dev, origin: Server, postgres: Server
) -> None:
    execute(
        origin,
        "CREATE SCHEMA a",
        "CREATE TABLE a.t (id int PRIMARY KEY, n int NOT NULL, v text NOT NULL, w text NOT NULL)",
        "CREATE TABLE a.u (id int PRIMARY KEY)",
        "INSERT INTO a.t VALUES (1, 1, 'v', 'w'); INSERT INTO a.u VALUES (1)",
    )
    replicate(dev, origin, "a", f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres", "ada")
    await_rows(postgres, "TABLE a_u", [(1,)])

    for migration, row in [
        ("DROP w", "2, 2, 'v'"),
        ("ALTER v DROP NOT NULL", "3, 3, NULL"),
        ("ALTER n TYPE bigint", "4, 10000000000, 'v'"),
        ("ALTER n TYPE numeric(20, 2)", "5, 0.25, 'v'"),
        ("DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id, n)", "5, 6, 'v'"),
    ]:
        execute(origin, f"ALTER TABLE a.t {migration}", f"INSERT INTO a.t VALUES ({row})")
        columns = "SELECT id, n::float8, v FROM"
        await_rows(postgres, f"{columns} a_t", origin.query(f"{columns} a.t"))


def test_a_decimal_gets_more_places(dev: Dev, origin: Server) -> None:
    execute(
        origin,
        "CREATE SCHEMA b",
        "CREATE TABLE b.t (id int PRIMARY KEY, price numeric(10, 2))",
        "INSERT INTO b.t VALUES (1, 1.5)",
    )
    target = MariaDb()
    try:
        replicate(dev, origin, "b", f"jdbc:mysql://127.0.0.1:{target.port}/test", "root")
        until("the row arrives", lambda: target.read("b_t"), ignoring=(AssertionError,))
        origin.query(
            "ALTER TABLE b.t ALTER price TYPE numeric(12, 4); UPDATE b.t SET price = 1.2345"
        )
        until_matches(lambda: target.read("b_t"), "1.2345")
    finally:
        target.stop()


def test_a_sink_that_drops_a_views_key_warns(dev: Dev, tmp_path: Path) -> None:
    execute(
        dev,
        "CREATE TABLE sales (city text)",
        "INSERT INTO sales VALUES ('Bern')",
        "CREATE MATERIALIZED VIEW totals AS SELECT city, count(*) n FROM sales GROUP BY city",
    )
    # Only the sources and sinks of SQL read variables without a configuration provider.
    file = tmp_path / "${env:SHOP_URL}"
    settings = {"connector.class": "FileStreamSink", "topics": "totals", "file": str(file)}
    create(dev, "totals", settings | {"value.converter": "StringConverter"})

    await_finding(dev, "the column city of totals is only in the keys")
    until("the file has its literal name", file.exists)


def test_a_sink_that_drops_a_key_in_avro_warns(dev: Dev, tmp_path: Path) -> None:
    execute(
        dev,
        "CREATE TABLE visits (city text, day int)",
        "INSERT INTO visits VALUES ('Bern', 1)",
        "CREATE MATERIALIZED VIEW daily WITH (format = 'avro') AS "
        "SELECT city, day, count(*) n FROM visits GROUP BY city, day",
    )
    settings = {"connector.class": "FileStreamSink", "topics": "daily", "file": str(tmp_path / "f")}
    settings["value.converter"] = "io.confluent.connect.avro.AvroConverter"
    settings["value.converter.schema.registry.url"] = dev.addresses["registry"]
    create(dev, "daily", settings)
    await_finding(dev, "the column city of daily is only in the keys")


def test_a_targets_own_key_stays(dev: Dev, origin: Server, postgres: Server) -> None:
    origin.query("CREATE SCHEMA c; CREATE TABLE c.t (id int PRIMARY KEY)")
    origin.query("INSERT INTO c.t VALUES (1)")
    postgres.query("CREATE TABLE c_t (own serial PRIMARY KEY, id int)")
    replicate(dev, origin, "c", f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres", "ada")

    await_finding(dev, "has no primary key or unique index")
    key = "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'c_t_pkey'"
    assert postgres.query(key) == [("PRIMARY KEY (own)",)]
