"""One shop in three formats. It writes and reads only with Confluent's serializers and its own schemas."""

import json
import os
import sys
from abc import ABC, abstractmethod
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any

from confluent_kafka import Message
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from event_fixtures import START_S
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from suitekit.processes import run
from suitekit.servers import folder

Record = dict[str, Any]

CUSTOMERS = 7
START = datetime.fromtimestamp(START_S, UTC)


def context(topic: str) -> SerializationContext:
    return SerializationContext(topic, MessageField.VALUE)


class Application(ABC):
    """Its schemas are `Order`, which has two versions, `Routed` and `Total`."""

    def __init__(self, registry: str) -> None:
        self.registry = SchemaRegistryClient({"url": registry})

    def order(self, n: int, version: int) -> Record:
        return {
            "id": n,
            "customer": n % CUSTOMERS,
            "ship_to": {"zip_code": f"0{n}"} | self.way(n),
            "tags": ["b", "a"][: n % 3],
            "counts": {"tea": 2**53 + n},
            "state": ["NEW", "PAID"][n % 2],
            "placed": self.time(START + timedelta(seconds=n, milliseconds=7)),
        } | ({"coupon": f"c{n}"} if version == 2 else {})

    def way(self, n: int) -> Record:
        return {"street": "Elm"} if n % 2 else {"locker": n}

    def time(self, time: datetime) -> Any:
        return time

    @abstractmethod
    def write(self, topic: str, order: Record, version: int) -> bytes: ...

    @abstractmethod
    def register(self, subject: str, name: str) -> str:
        """Registers a schema, and returns the options with which a sink names it."""

    @abstractmethod
    def read(self, record: Message, name: str) -> Any: ...

    def expect(self, record: Record, _name: str) -> Any:
        """Returns what `read` gives for a record."""
        return record


class Avro(Application):
    def __init__(self, registry: str) -> None:
        super().__init__(registry)
        self.writers = {
            it: AvroSerializer(self.registry, self.schema("Order", it)) for it in (1, 2)
        }
        self.readers = {
            it: AvroDeserializer(self.registry, self.schema(it)) for it in ("Routed", "Total")
        }

    @staticmethod
    def schema(name: str, version: int = 2) -> str:
        def record(name: str, **fields: Any) -> Record:
            members = [{"name": name, "type": kind} for name, kind in fields.items()]
            return {"type": "record", "name": name, "namespace": "shop", "fields": members}

        millis = {"type": "long", "logicalType": "timestamp-millis"}
        money = {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2}
        shared = {
            "ship_to": record(
                "Ship", zip_code="string", way=["string", "long"], fee=money, by=millis
            ),
            "tags": {"type": "array", "items": "string"},
            "counts": {"type": "map", "values": "long"},
            "state": {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]},
            "placed": millis,
        }
        order = record("Order", id="int", customer="int", **shared)
        if version == 2:
            order["fields"].append({"name": "coupon", "type": "string", "default": "none"})

        routed = record("Routed", **shared, city=["null", "string"])
        total = record("Total", orders="int", window_end=millis)
        return json.dumps({"Order": order, "Routed": routed, "Total": total}[name])

    def way(self, n: int) -> Record:
        by = START + timedelta(milliseconds=n)
        return {"way": "Elm" if n % 2 else n, "fee": Decimal(n) / 100, "by": by}

    def write(self, topic: str, order: Record, version: int) -> bytes:
        return self.writers[version](order, context(topic))

    def register(self, subject: str, name: str) -> str:
        self.registry.register_schema(subject, Schema(self.schema(name), "AVRO"))
        return f"schema = '{subject}'"

    def read(self, record: Message, name: str) -> Any:
        return self.readers[name](record.value(), context(record.topic()))


class JsonSchema(Application):
    def __init__(self, registry: str) -> None:
        super().__init__(registry)
        self.writers = {
            it: JSONSerializer(self.schema("Order", it), self.registry) for it in (1, 2)
        }
        self.readers = {it: JSONDeserializer(self.schema(it)) for it in ("Routed", "Total")}

    @staticmethod
    def schema(name: str, version: int = 2) -> str:
        def closed(**properties: Any) -> Record:
            return {"type": "object", "properties": properties, "additionalProperties": False}

        text, integer = {"type": "string"}, {"type": "integer"}
        shared = {
            "ship_to": closed(zip_code=text, street=text, locker=integer),
            "tags": {"type": "array", "items": text},
            "counts": {"type": "object", "additionalProperties": integer},
            "state": {"enum": ["NEW", "PAID"]},
            "placed": text,
        }
        later = {"coupon": text} if version == 2 else {}
        schemas = {
            "Order": closed(id=integer, customer=integer, **shared, **later),
            "Routed": closed(city=text, **shared),
            "Total": closed(orders=integer, window_end=text) | {"required": ["orders"]},
        }
        return json.dumps({"title": name} | schemas[name])

    def time(self, time: datetime) -> str:
        return time.isoformat()

    def write(self, topic: str, order: Record, version: int) -> bytes:
        return self.writers[version](order, context(topic))

    def register(self, subject: str, name: str) -> str:
        self.registry.register_schema(subject, Schema(self.schema(name), "JSON"))
        return f"schema = '{subject}'"

    def read(self, record: Message, name: str) -> Any:
        return self.readers[name](record.value(), context(record.topic()))

    def expect(self, record: Record, _name: str) -> Record:
        return {name: value for name, value in record.items() if value is not None}


class Protobuf(Application):
    def __init__(self, registry: str) -> None:
        super().__init__(registry)
        self.text = (Path(__file__).parent / "shop.proto").read_text()
        first = "\n".join(it for it in self.text.splitlines() if not it.endswith("// later"))
        self.classes = {1: self.compile(first), 2: self.compile(self.text)}
        self.writers = {
            version: ProtobufSerializer(classes["shop.Order"], self.registry)
            for version, classes in self.classes.items()
        }

    @staticmethod
    def compile(text: str) -> dict[str, Any]:
        """Returns the classes that protoc describes. Each version needs a pool of its own."""
        work = folder()
        (work / "shop.proto").write_text(text)
        arguments = ["-I.", "--include_imports", "--descriptor_set_out=shop.pb", "shop.proto"]
        only_protoc = os.environ | {"PYTHONPATH": os.environ["PROTOC_PACKAGES"]}
        run(sys.executable, "-m", "grpc_tools.protoc", *arguments, cwd=work, env=only_protoc)

        files = descriptor_pb2.FileDescriptorSet.FromString((work / "shop.pb").read_bytes()).file
        return message_factory.GetMessages(files, descriptor_pool.DescriptorPool())

    def time(self, time: datetime) -> Record:
        return {"seconds": int(time.timestamp()), "nanos": time.microsecond * 1000}

    def write(self, topic: str, order: Record, version: int) -> bytes:
        return self.writers[version](self.classes[version]["shop.Order"](**order), context(topic))

    def register(self, subject: str, name: str) -> str:
        self.registry.register_schema(subject, Schema(self.text, "PROTOBUF"))
        return f"schema = '{subject}', schema_message = 'shop.{name}'"

    def read(self, record: Message, name: str) -> Any:
        reader = ProtobufDeserializer(self.classes[2][f"shop.{name}"])
        return reader(record.value(), context(record.topic()))

    def expect(self, record: Record, name: str) -> Any:
        return self.classes[2][f"shop.{name}"](**record)
