"""Sinks into real MongoDB and OpenSearch."""

import json
import os
from datetime import UTC, datetime
from pathlib import Path

import psycopg
import pymongo
import pytest
from bson import Decimal128
from sinks import Record, await_status, check_totals, execute

from suitekit.ports import free_port
from suitekit.processes import running
from suitekit.servers import Dev
from suitekit.waiting import until_matches
from suitekit.web import fetch


def deliver_types(dev: Dev, name: str, into: str) -> None:
    execute(
        dev,
        f"CREATE TABLE {name}_types (id int PRIMARY KEY, price numeric(6, 2), made timestamptz(3))",
        f"INSERT INTO {name}_types VALUES (1, 0.1, '2024-01-01'), (2, 0, NULL)",
        f"DELETE FROM {name}_types WHERE id = 2",
        f"DROP SINK {name}",
        f"CREATE SINK {name} FROM {name}_types INTO {into}",
    )
    await_status(dev, name, "following")


def check_microseconds(dev: Dev, into: str, client: pymongo.MongoClient) -> None:
    execute(
        dev,
        "CREATE SCHEMA timed",
        "CREATE TABLE timed.visits (id int PRIMARY KEY, at timestamptz)",
        "INSERT INTO timed.visits VALUES (1, '2024-01-01 00:00:00.001999Z')",
    )
    with pytest.raises(psycopg.Error, match=r"Select at::timestamptz\(3\)"):
        dev.query(f"CREATE SINK timed FROM timed.visits INTO {into}")

    dev.query(f"CREATE SINK timed FROM SCHEMA timed INTO {into}")
    await_status(dev, "timed", "keeps only milliseconds, but at has")
    assert not list(client.shop.visits.find())

    rounded = "SELECT id, at::timestamptz(3) FROM timed.visits"
    execute(dev, "DROP SINK timed", f"CREATE SINK timed FROM ({rounded}) INTO {into}")
    expected = datetime(2024, 1, 1, microsecond=2000, tzinfo=UTC)
    until_matches(lambda: [it["at"] for it in client.shop.timed.find()], [expected])
    dev.query("DROP SINK timed DELETE TOPIC")


def test_mongodb(dev: Dev, name: str, tmp_path: Path) -> None:
    port = free_port()
    url = f"mongodb://127.0.0.1:{port}"
    command = [os.environ["MONGOD"], "--dbpath=.", f"--port={port}", "--nounixsocket"]
    client = pymongo.MongoClient(url, tz_aware=True, serverSelectionTimeoutMS=180_000)
    with running(command, tmp_path), client:
        client.admin.command("ping")
        into = f"MONGODB (url = '{url}', database = 'shop')"
        check_totals(dev, name, into, lambda: list(client.shop[name].find()))

        deliver_types(dev, name, into)
        [found] = client.shop[f"{name}_types"].find()
        assert found["price"] == Decimal128("0.10")
        assert found["made"] == datetime(2024, 1, 1, tzinfo=UTC)

        client.shop[f"{name}_types"].drop()
        await_status(dev, name, "REFRESH SINK")
        dev.query(f"REFRESH SINK {name}")
        assert list(client.shop[f"{name}_types"].find()) == [found]

        dev.produce("taps", ['{"n": 1}'] * 2)
        dev.query("CREATE SOURCE taps (n int) FROM KAFKA (topic = 'taps')")
        dev.query(f"CREATE SINK taps FROM taps INTO {into}")
        until_matches(lambda: [it["n"] for it in client.shop.taps.find()], [1, 1])
        dev.query("DROP SINK taps")

        check_microseconds(dev, into, client)

        client.shop.create_collection("codes", collation={"locale": "en", "strength": 2})
        execute(
            dev,
            "CREATE TABLE codes (code text PRIMARY KEY)",
            f"CREATE SINK coded FROM codes INTO {into}",
            "INSERT INTO codes VALUES ('aB'), ('Ab')",
        )
        await_status(dev, "coded", "two keys can become one document")
        assert not list(client.shop.codes.find())
        dev.query("DROP SINK coded")


def test_opensearch(dev: Dev, name: str) -> None:
    url = os.environ["OPENSEARCH_URL"]

    def search(index: str, query: str = "*") -> list[Record]:
        fetch(f"{url}/_refresh", method="POST")
        found = json.loads(fetch(f"{url}/{index}/_search?ignore_unavailable=true&q={query}"))
        return [hit["_source"] for hit in found["hits"]["hits"]]

    into = f"OPENSEARCH (url = '{url}')"
    check_totals(dev, name, into, lambda: search(name))

    deliver_types(dev, name, into)
    assert len(search(f"{name}_types", "_id:1+AND+made:2024-01-01+AND+price:0.1")) == 1

    fetch(f"{url}/{name}_types", method="DELETE")
    await_status(dev, name, "REFRESH SINK")
    dev.query(f"REFRESH SINK {name}")
    assert len(search(f"{name}_types")) == 1
