"""The work of the long run. Names always change, while the amount of live data stays the same."""

import json
from collections.abc import Callable
from contextlib import closing
from typing import Any

import psycopg
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)

from suitekit.waiting import until, until_clear
from suitekit.web import fetch

FAILURES = (AssertionError, OSError, KafkaException, psycopg.Error)
TIMEOUT_S = 60
CUSTOMERS = 500
ORDERS_PER_TRANSACTION = 200
LIVE_CARTS = 2000
COMMAND_TOPIC = "_confluent-ksql-default__command_topic"

STATEMENTS = """
CREATE STREAM orders (customer STRING KEY, turn INT, amount INT, note STRING)
  WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
CREATE TABLE carts (id STRING PRIMARY KEY, turn INT, amount INT)
  WITH (KAFKA_TOPIC='carts', VALUE_FORMAT='JSON');
CREATE STREAM large WITH (VALUE_FORMAT='AVRO') AS SELECT * FROM orders WHERE amount > 50;
CREATE TABLE latest AS SELECT customer, MAX(turn) AS turn FROM orders GROUP BY customer;
CREATE TABLE recent AS SELECT amount, COUNT(*) AS n FROM orders
  WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 3 MINUTES, GRACE PERIOD 1 MINUTE) GROUP BY amount;
"""
VIEW = """CREATE MATERIALIZED VIEW amounts AS
    SELECT amount, count(*) AS carts, max(turn) AS turn FROM carts GROUP BY amount"""


class WrongAnswerError(Exception):
    """Unlike one of the `FAILURES`, a single one fails the run."""


class Load:
    """Each activity gets the number of its turn, and fails if the platform answers wrongly."""

    def __init__(self, addresses: dict[str, str]) -> None:
        self.addresses = addresses
        self.client = {"bootstrap.servers": addresses["kafka"], "log_level": 2}
        self.admin = AdminClient(self.client)
        self.committed_turn = 0
        self.next_cart = 0

        self.create_topic("orders")
        self.create_topic("carts", {"cleanup.policy": "compact"})
        self.transaction(0)
        self.ksql(STATEMENTS)
        self.postgres(VIEW)

        # These two keep a record of each statement and of each deleted subject. With a new segment
        # each minute, their files would grow with that. Their bytes are judged like all others.
        self.configure(COMMAND_TOPIC, "segment.ms", "604800000")
        self.configure("_schemas", "min.cleanable.dirty.ratio", "0.01")

        self.create_sink("archive")
        source = {
            "connector.class": "Datagen",
            "kafka.topic": "clicks",
            "quickstart": "clickstream",
            "max.interval": "2000",
            "value.converter": "AvroConverter",
            "value.converter.schema.registry.url": addresses["registry"],
        }
        fetch(f"{addresses['connect']}/connectors/clicks/config", source, "PUT")

    def activities(self) -> dict[Callable[[int], None], int]:
        """Returns each activity with the seconds between two of its turns."""
        return {
            self.transaction: 2,
            self.group: 5,
            self.queries: 10,
            self.monitoring: 15,
            self.schema: 30,
            self.topic: 30,
            self.sink: 60,
            self.connector: 60,
            self.persistent_query: 120,
        }

    def transaction(self, turn: int) -> None:
        """A new producer writes orders, opens carts and deletes old ones. Every tenth aborts."""
        producer = Producer(self.client | {"transactional.id": f"writer-{turn}"})
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
        for n in range(self.next_cart, self.next_cart + ORDERS_PER_TRANSACTION):
            value = json.dumps({"turn": turn, "amount": n % 100, "note": "x" * 200})
            producer.produce("orders", value, str(n % CUSTOMERS))
            producer.produce("carts", value, str(n))
            producer.produce("carts", None, str(n - LIVE_CARTS))
        producer.flush(TIMEOUT_S)

        if turn % 10 == 9:
            producer.abort_transaction(TIMEOUT_S)
            return
        producer.commit_transaction(TIMEOUT_S)
        self.committed_turn = turn
        self.next_cart += ORDERS_PER_TRANSACTION

    def group(self, turn: int) -> None:
        """A new group reads, commits and leaves. Nobody deletes it."""
        protocol = "classic" if turn % 2 else "consumer"
        settings = {"group.id": f"reader-{turn}", "group.protocol": protocol}
        with closing(Consumer(self.client | settings)) as consumer:
            consumer.subscribe(["orders"])
            record = consumer.poll(TIMEOUT_S)
            assert record is not None, "no record has come"
            assert not record.error(), record.error()
            position = TopicPartition("orders", record.partition(), record.offset() + 1)
            consumer.commit(offsets=[position], asynchronous=False)

    def queries(self, _turn: int) -> None:
        """Reads the view, a table and a topic, which must all keep up."""
        turn = self.committed_turn
        self.postgres("FLUSH amounts")
        if (seen := self.postgres("SELECT max(turn) FROM amounts")[0][0]) < turn:
            raise WrongAnswerError(f"the flushed view is at turn {seen}, before {turn}")

        assert self.postgres("SELECT customer, sum(amount) FROM orders GROUP BY 1 ORDER BY 2")
        self.ksql("SELECT * FROM orders EMIT CHANGES LIMIT 5;", "query")
        until("the table", lambda: self.postgres(f"SELECT 1 FROM latest WHERE turn >= {turn}"))
        self.ksql("SELECT * FROM recent WHERE amount = 1;", "query")

    def monitoring(self, _turn: int) -> None:
        fetch(f"http://{self.addresses['admin']}/metrics")
        for page in ["overview", "topics", "groups", "findings", "topics/orders"]:
            fetch(f"{self.addresses['console']}/api/{page}")
        for connector in ["clicks", "archive"]:
            self.wait_for_connector(connector)

    def sink(self, _turn: int) -> None:
        """A task that only retries is running too, so its offsets must move."""
        offsets = f"{self.addresses['connect']}/connectors/archive/offsets"
        before = fetch(offsets)
        until_clear(lambda: "the sink commits nothing" if fetch(offsets) == before else None)

    def schema(self, turn: int) -> None:
        subject = f"{self.addresses['registry']}/subjects/brief-{turn}"
        schema = {"type": "record", "name": f"Brief{turn}", "fields": []}
        fetch(f"{subject}/versions", {"schema": json.dumps(schema)})
        fetch(subject, method="DELETE")
        fetch(f"{subject}?permanent=true", method="DELETE")

    def topic(self, turn: int) -> None:
        name = f"brief-{turn}"
        self.create_topic(name)
        producer = Producer(self.client)
        producer.produce(name, "one record")
        unsent = producer.flush(TIMEOUT_S)
        self.admin.delete_topics([name])[name].result()
        assert not unsent

    def connector(self, turn: int) -> None:
        name = f"brief-{turn}"
        try:
            self.create_sink(name)
        finally:
            fetch(f"{self.addresses['connect']}/connectors/{name}", method="DELETE")

    def persistent_query(self, turn: int) -> None:
        name = f"brief_{turn}"
        try:
            self.ksql(
                f"CREATE TABLE {name} AS SELECT amount, COUNT(*) FROM orders GROUP BY amount;"
            )
            self.ksql(f"SELECT * FROM {name} EMIT CHANGES LIMIT 1;", "query")
        finally:
            self.ksql(f"DROP TABLE IF EXISTS {name} DELETE TOPIC;")

    def is_view_exact(self) -> bool:
        """To be called when the writer has stopped."""
        self.postgres("FLUSH amounts")
        live_carts = min(self.next_cart, LIVE_CARTS)
        return self.postgres("SELECT sum(carts) FROM amounts") == [(live_carts,)]

    def leftover_topics(self) -> list[str]:
        """Returns the topics that should have been deleted, once all activities have stopped."""
        topics = self.admin.list_topics(timeout=TIMEOUT_S).topics
        return [name for name in topics if "brief" in name.lower()]

    def create_topic(self, name: str, settings: dict[str, str] | None = None) -> None:
        self.admin.create_topics([NewTopic(name, 2, config=settings or {})])[name].result()

    def configure(self, topic: str, name: str, value: str) -> None:
        entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("topic", topic, incremental_configs=[entry])
        self.admin.incremental_alter_configs([resource])[resource].result()

    def create_sink(self, name: str) -> None:
        settings = {
            "connector.class": "FileStreamSink",
            "topics": "orders",
            "file": "/dev/null",
            "key.converter": "StringConverter",
            "value.converter": "StringConverter",
        }
        fetch(f"{self.addresses['connect']}/connectors/{name}/config", settings, "PUT")
        self.wait_for_connector(name)

    def wait_for_connector(self, name: str) -> None:
        def is_running() -> bool:
            status = json.loads(fetch(f"{self.addresses['connect']}/connectors/{name}/status"))
            return [task["state"] for task in status["tasks"]] == ["RUNNING"]

        until(f"the connector {name}", is_running, TIMEOUT_S, ignoring=(OSError,))

    def ksql(self, text: str, route: str = "ksql") -> None:
        fetch(f"{self.addresses['sql']}/{route}", {"ksql": text})

    def postgres(self, text: str) -> list[tuple[Any, ...]]:
        with psycopg.connect(self.addresses["postgres"], autocommit=True) as connection:
            cursor = connection.execute(text)
            return cursor.fetchall() if cursor.description else []
