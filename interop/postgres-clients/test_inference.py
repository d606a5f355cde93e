"""The connectors infer the same types as SQL: `10` may be followed by `10.5`, and text can be a time."""

import json
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler

import duckdb
import psycopg
from servers import Case
from test_results import dev, post, topic

from suitekit.processes import run
from suitekit.servers import MAINSTEM, folder, start_postgres, until
from suitekit.web import fetch

AT = "2024-03-01T10:00:00Z"
ITEMS = [
    {"price": 10, "fee": 1, "made": AT, "tags": [{"a": 1}, {"b": 2}]},
    {"price": 10.5, "fee": 2, "made": AT, "tags": []},
    {"price": 2, "fee": 3, "made": AT, "tags": []},
]


def status(connector: str) -> str:
    return fetch(f"{dev().addresses['connect']}/connectors/{connector}/status")


def avro() -> dict[str, str]:
    return {
        "value.converter": "io.confluent.connect.avro.AvroConverter",
        "value.converter.schema.registry.url": dev().addresses["registry"],
    }


def http_source(name: str, items: object, settings: dict[str, str]) -> None:
    site = folder()
    (site / "items.json").write_text(json.dumps(items))
    server = HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=site))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    config = {
        "connector.class": "HttpSourceConnector",
        "url": f"http://127.0.0.1:{server.server_port}/items.json",
        "topic.name.pattern": name,
        "http.offset.mode": "SIMPLE_INCREMENTING",
        "http.initial.offset": "0",
    }
    post("connect", "/connectors", {"name": name, "config": config | settings}).close()


def wait_for_rows(query: str, *rows: tuple[object, ...]) -> None:
    until(lambda: dev().query(query) == list(rows), ignoring=(psycopg.Error,))


class Connectors(Case):
    def test_iceberg_looks_at_its_first_batch(self) -> None:
        lake = folder()
        topic("items", ITEMS)
        run(
            *(MAINSTEM, "connect", "iceberg", "items", "--format=json", f"--warehouse={lake}"),
            *("--partition-by=day(made)", "--url", dev().addresses["connect"]),
            "--set=iceberg.tables.column-types=fee=decimal(9,2)",
            "--set=iceberg.control.commit.interval-ms=100",
        )
        query = f"SELECT sum(price), typeof(max(fee)), typeof(max(made)) FROM '{lake}/**/*.parquet'"
        expected = [(22.5, "DECIMAL(9,2)", "TIMESTAMP WITH TIME ZONE")]
        until(lambda: duckdb.sql(query).fetchall() == expected, ignoring=(duckdb.Error,))

    def test_iceberg_takes_what_other_programs_write(self) -> None:
        lake = folder()
        first = '{"to":"a","ratio":0.10000000000000001,"seen":1700000000000001,"zip":99999}'
        topic("odd", [first, {"to": "b"}, {"zip": 1}, {"to": "a", "zip": "01234"}])
        run(
            *(MAINSTEM, "connect", "iceberg", "odd", "--format=json", f"--warehouse={lake}"),
            *("--url", dev().addresses["connect"]),
            "--set=iceberg.tables.column-types=ratio=double; seen=timestamptz",
            "--set=iceberg.tables.timestamp-unit=micros",
            "--set=iceberg.tables.route-field=to",
            "--set=iceberg.table.kafka.odd.route-regex=a",
            "--set=iceberg.tables.skip-unrouted=true",
            "--set=iceberg.control.commit.interval-ms=100",
        )
        query = f"SELECT count(*), max(ratio), epoch_us(max(seen)) FROM '{lake}/**/*.parquet'"
        expected = [(2, 0.1, 1700000000000001)]
        until(lambda: duckdb.sql(query).fetchall() == expected, ignoring=(duckdb.Error,))
        until(lambda: "01234" in status("iceberg-odd"))
        self.assertRegex(status("iceberg-odd"), '"dropped_records":[2-9]')

    def test_the_records_of_an_http_source_share_a_schema(self) -> None:
        http_source("fetched", ITEMS, avro())
        wait_for_rows("SELECT sum(price) FROM topics.fetched WHERE rowoffset < 3", (22.5,))

    def test_the_fields_of_an_http_source_have_named_types(self) -> None:
        types = {"mainstem.field.types": "price=decimal(9,2); made=timestamp; tags.a=string"}
        http_source("named", [*ITEMS, {"price": "20"}], types | avro())
        http_source("misfit", [{"price": 0.125}], types)
        wait_for_rows(
            "SELECT sum(price)::text, extract(hour FROM max(made)) FROM named WHERE rowoffset < 4",
            ("42.50", 10),
        )
        wait_for_rows("SELECT max(price) FROM topics.misfit", (0.125,))
        until(lambda: "0.125" in status("misfit"))

    def test_a_table_with_a_plain_numeric_and_an_array(self) -> None:
        database = start_postgres()
        database.query("CREATE TABLE sales AS SELECT 12.5::numeric AS n, '{a}'::text[] AS tags")
        for name, settings in [("json_", {}), ("avro_", avro())]:
            config = {
                "connector.class": "JdbcSourceConnector",
                "connection.url": f"jdbc:postgresql://127.0.0.1:{database.port}/postgres?user=ada",
                "mode": "bulk",
                "topic.prefix": name,
            }
            post("connect", "/connectors", {"name": name, "config": config | settings}).close()

        for table in ["json_sales", "avro_sales", "topics.json_sales", "topics.avro_sales"]:
            wait_for_rows(f"SELECT max(n)::text FROM {table}", ("12.5",))
            wait_for_rows(f"SELECT max(tags) FROM {table}", ("{a}",))
