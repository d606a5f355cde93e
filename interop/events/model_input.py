"""Writes random sales and shops with Confluent's serializers, and keeps them for the batch model."""

import json
import random
from datetime import UTC, datetime

from batch_model import Log, Offsets, Record, Row
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from event_fixtures import START_S

from suitekit.servers import Dev

PARTITIONS = {"sales": 3, "shops": 2}
SHOPS = ["ada", "bob", "eve", "zoe"]
REGIONS = ["north", "south", "west"]
# The last two are beyond the lateness, and the last one always misses its window.
DELAYS_S = [0, 0, 10, 25, 50, 150]

MILLIS = {"type": "long", "logicalType": "timestamp-millis"}
FIELDS = {
    "sales": {
        "id": "int",
        "receipt": "int",
        "shop": "string",
        "cents": "int",
        "pieces": "int",
        "zip": "int",
        "at": MILLIS,
    },
    "shops": {"shop": "string", "region": "string", "staff": "int"},
}


def avro_schema(name: str, fields: Row) -> str:
    members = [{"name": field, "type": kind} for field, kind in fields.items()]
    return json.dumps({"type": "record", "name": name, "fields": members})


class Writer:
    """The application. One of its two topics has Avro, and the other one JSON."""

    def __init__(self, dev: Dev, dice: random.Random, avro_topic: str) -> None:
        self.dice = dice
        self.avro_topic = avro_topic
        self.log: Log = {(it, n): [] for it, count in PARTITIONS.items() for n in range(count)}
        # The time of the latest sale in each partition.
        self.clocks = [START_S] * PARTITIONS["sales"]

        dev.command("topic", "create", "sales", "--partitions", PARTITIONS["sales"])
        compacted = ["--config", "cleanup.policy=compact"]
        dev.command("topic", "create", "shops", "--partitions", PARTITIONS["shops"], *compacted)
        self.connect(dev)

    def connect(self, dev: Dev) -> None:
        """Takes the addresses, which change with each start."""
        settings = {"bootstrap.servers": dev.addresses["kafka"], "enable.idempotence": True}
        self.producer = Producer(settings | {"log_level": 0})
        self.registry = SchemaRegistryClient({"url": dev.addresses["registry"]})
        schema = avro_schema(self.avro_topic, FIELDS[self.avro_topic])
        self.serializer = AvroSerializer(self.registry, schema)

    def ends(self) -> Offsets:
        return {partition: len(records) for partition, records in self.log.items()}

    def sell(self, partition: int) -> None:
        """Moves a partition's time on, and perhaps adds a delayed sale or a repeated receipt."""
        self.clocks[partition] += self.dice.randrange(10, 50)
        self.send_sale(partition)

        good = [it.row for it in self.log["sales", partition] if not it.bad_columns]
        match self.dice.choice(["delayed", "delayed", "repeated", "nothing"]):
            case "delayed":
                self.send_sale(partition, at=self.clocks[partition] - self.dice.choice(DELAYS_S))
            case "repeated":
                self.send_sale(partition, receipt=self.dice.choice(good)["receipt"])

    def send_sale(
        self, partition: int, bad_columns: frozenset[str] = frozenset(), **values: object
    ) -> Record:
        number = sum(self.ends().values())
        row = {
            "id": number,
            "receipt": number,
            "shop": self.dice.choice(SHOPS),
            "cents": self.dice.randrange(1, 1000),
            "pieces": self.dice.randrange(2, 100),
            "zip": self.dice.randrange(10_000),
            "at": self.clocks[partition],
        } | values
        return self.send("sales", partition, Record(row["shop"], row, bad_columns))

    def send_shop(
        self, shop: str, bad_columns: frozenset[str] = frozenset(), **values: object
    ) -> Record:
        region = self.dice.choice(REGIONS)
        row = {"shop": shop, "region": region, "staff": self.dice.randrange(1, 100)} | values
        return self.send("shops", shop_partition(shop), Record(shop, row, bad_columns))

    def delete_shop(self, shop: str) -> None:
        self.send("shops", shop_partition(shop), Record(shop, None))

    def send(self, topic: str, partition: int, record: Record) -> Record:
        self.log[topic, partition].append(record)
        self.producer.produce(topic, self.encode(topic, record), record.key, partition)
        assert self.producer.flush(120) == 0
        return record

    def encode(self, topic: str, record: Record) -> bytes | None:
        if record.row is None:
            return None
        if record.bad_columns == FIELDS[topic].keys():
            return b"a stray line"

        row = dict(record.row)
        if "at" in row:
            row["at"] = datetime.fromtimestamp(row["at"], UTC)
        if topic == self.avro_topic:
            return self.serializer(row, SerializationContext(topic, MessageField.VALUE))
        return json.dumps(row, default=datetime.isoformat).encode()


def shop_partition(shop: str) -> int:
    return SHOPS.index(shop) % PARTITIONS["shops"]
