"""Three published connectors in `mainstem dev`, each after one command, with default settings.

All three classes are also built in, so the configurations choose Java's.
"""

import json
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from pymongo import MongoClient
from workers import CHEAP_JVM, PLAIN_JSON, PUBLISHED, TOOLS, Client

from suitekit.ports import free_port
from suitekit.processes import CommandError, running
from suitekit.servers import Dev, folder, start_postgres
from suitekit.waiting import until, until_matches
from suitekit.web import StatusError, fetch

MANUAL = (Path(__file__).parents[2] / "docs/connect/java.md").read_text()
IN_JAVA = {"mainstem.java.worker": "true"}


def example(language: str) -> str:
    return MANUAL.split(f"```{language}\n")[1].split("```")[0]


@pytest.fixture(scope="module")
def dev(start_dev: Callable[..., Dev]) -> Dev:
    """It gets Kafka's jars through Maven."""
    os.environ["MAVEN_OPTS"] = CHEAP_JVM
    os.environ.pop("KAFKA_HOME", None)
    return start_dev(f"connect.mainstem.java.options={CHEAP_JVM}")


@pytest.fixture
def connect(dev: Dev) -> Client:
    return Client(dev.addresses["connect"])


@pytest.fixture(scope="module")
def mongodb() -> Iterator[str]:
    port = free_port()
    server = str(TOOLS / "mongodb/bin/mongod")
    with running([server, "--dbpath=.", f"--port={port}", "--replSet=rs0"], folder()):
        members = [{"_id": 0, "host": f"127.0.0.1:{port}"}]
        with MongoClient("127.0.0.1", port, directConnection=True, timeoutMS=180_000) as client:
            client.admin.command("replSetInitiate", {"_id": "rs0", "members": members})
            until("a primary", lambda: client.admin.command("hello")["isWritablePrimary"])
        yield f"mongodb://127.0.0.1:{port}/?replicaSet=rs0"


def runtime(connect: Client, name: str) -> str | None:
    url = f"{connect.url}/connectors/{name}/status"
    status = until("a status", lambda: fetch(url), ignoring=(StatusError,))
    return json.loads(status)["connector"].get("runtime")


def test_debeziums_archive_feeds_a_materialized_view(dev: Dev, connect: Client) -> None:
    database = start_postgres("-c", "wal_level=logical")
    database.query("CREATE TABLE orders (id int PRIMARY KEY, city text, amount numeric(10, 2))")
    database.query("INSERT INTO orders VALUES (1, 'Oslo', 10.5), (2, 'Oslo', 4), (3, 'Rome', 7)")

    assert connect.command("install", *PUBLISHED.glob("debezium*.tar.gz")) in MANUAL
    config = json.loads(example("json"))["config"]
    connect.create("shop", config | {"database.port": database.port})
    assert runtime(connect, "shop") == "java"
    until_matches(lambda: dev.command("topic", "list"), "shop.public.orders")
    dev.psql(*example("sql").strip().split(";\n"))

    for change in (
        "UPDATE orders SET city = 'Rome' WHERE id = 2",
        "DELETE FROM orders WHERE id = 1",
    ):
        database.query(change)
        expected = database.query("SELECT city, sum(amount) FROM orders GROUP BY 1 ORDER BY 1")
        until_matches(lambda: dev.query("SELECT * FROM revenue ORDER BY 1"), expected)
    connect.command("delete", "shop")
    database.stop()


def test_mongodbs_jar_writes_documents(dev: Dev, connect: Client, mongodb: str) -> None:
    connect.command("install", *PUBLISHED.glob("mongo*.jar"))
    dev.produce("visits", ['{"_id": 1, "page": "/tea"}'])
    config = PLAIN_JSON | {
        "connector.class": "com.mongodb.kafka.connect.MongoSinkConnector",
        "connection.uri": mongodb,
        "database": "web",
        "topics": "visits",
    }

    for name, choice, expected in (("java", IN_JAVA, "java"), ("own", {}, None)):
        connect.create(name, config | choice | {"collection": name})
        assert runtime(connect, name) == expected
        with MongoClient(mongodb) as client:
            assert until("a document", client.web[name].find_one)["page"] == "/tea"
        connect.command("delete", name)


def test_a_zip_of_debezium_reads_mongodb(dev: Dev, connect: Client, mongodb: str) -> None:
    name = "debezium-connector-mongodb"
    connect.command("install", shutil.make_archive(str(folder() / name), "zip", TOOLS / name))
    with MongoClient(mongodb) as client:
        client.inventory.customers.insert_one({"_id": 1, "name": "Ada"})

    config = {
        "connector.class": "io.debezium.connector.mongodb.MongoDbConnector",
        "mongodb.connection.string": mongodb,
        "topic.prefix": "crm",
        "collection.include.list": "inventory.*",
    }
    connect.create("crm", config | IN_JAVA)
    assert runtime(connect, "crm") == "java"
    events = until(
        "an event",
        lambda: dev.command("consume", "crm.inventory.customers", "-e").splitlines(),
        ignoring=(CommandError,),
    )
    assert json.loads(json.loads(events[0])["payload"]["after"]) == {"_id": 1, "name": "Ada"}
    connect.command("delete", "crm")
