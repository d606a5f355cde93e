"""Records travel between confluent-kafka's serializers, Connect and SQL on `mainstem dev`, which needs no setting for it.

The arguments are a check, the line of addresses that `mainstem dev --json` has printed, and a folder for files.
"""

import datetime
import decimal
import http.server
import json
import re
import sqlite3
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    Message,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import (
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    json_format,
    message_factory,
)

from suitekit.waiting import until
from suitekit.web import StatusError, fetch

CHECK, ADDRESSES, FOLDER = sys.argv[1], json.loads(sys.argv[2]), Path(sys.argv[3])
KAFKA = {"bootstrap.servers": ADDRESSES["kafka"]}
REGISTRY = SchemaRegistryClient({"url": ADDRESSES["registry"]})
TIMEOUT_SECONDS = 45
CONVERTERS = {
    "AVRO": "io.confluent.connect.avro.AvroConverter",
    "JSON_SR": "io.confluent.connect.json.JsonSchemaConverter",
    "PROTOBUF": "io.confluent.connect.protobuf.ProtobufConverter",
}
IN_HEADER = {"schema.id.serializer": header_schema_id_serializer}
ORDERS = [
    {"item": "thé", "cents": 2**40, "tags": ["a", "b"]},
    {"item": "cake", "cents": -7, "tags": ["c"]},
]
PRINTED_ORDERS = [
    "Struct{item=thé,cents=1099511627776,tags=[a, b]}",
    "Struct{item=cake,cents=-7,tags=[c]}",
]

Row = dict[str, Any]
Serializer = Callable[[Any, SerializationContext], bytes]


def call(url: str, body: Row | None = None, method: str | None = None) -> Any:
    try:
        return json.loads(fetch(url, body, method))
    except StatusError as error:
        raise AssertionError(f"{url}: {error}") from None


def sql(text: str, path: str = "ksql") -> Any:
    return call(
        f"{ADDRESSES['sql']}/{path}",
        {"ksql": text, "streamsProperties": {"auto.offset.reset": "earliest"}},
    )


def select(columns: str, stream: str, count: int) -> list[list[Any]]:
    lines = sql(f"SELECT {columns} FROM {stream} EMIT CHANGES LIMIT {count};", "query")
    return [line["row"]["columns"] for line in lines if "row" in line]


def connector(name: str, config: Row) -> None:
    call(f"{ADDRESSES['connect']}/connectors", {"name": name, "config": config})


def sink(topic: str, format_: str, more: Row | None = None) -> Callable[[int], list[str]]:
    """Starts a sink into a file, and returns a function that waits for some lines of it."""
    file = FOLDER / f"{topic}.txt"
    config = {
        "connector.class": "FileStreamSink",
        "topics": topic,
        "file": str(file),
        "value.converter": CONVERTERS[format_],
    }
    connector(f"{topic}-sink", config | (more or {}))

    def lines(count: int) -> list[str]:
        until(
            f"{count} lines of {topic}",
            lambda: file.exists() and file.read_bytes().count(b"\n") >= count,
        )
        return file.read_text(encoding="utf-8").splitlines()

    return lines


def create(topic: str) -> None:
    admin = AdminClient(KAFKA)
    admin.create_topics([NewTopic(topic, 1)])[topic].result()


def produce(
    topic: str, values: list[tuple[Serializer, Any]], key: tuple[Serializer, Any] | None = None
) -> None:
    create(topic)
    producer = Producer(KAFKA)
    for serializer, value in values:
        headers: list[tuple[str, bytes]] = []
        key_bytes = key and key[0](key[1], SerializationContext(topic, MessageField.KEY, headers))
        value_bytes = serializer(value, SerializationContext(topic, MessageField.VALUE, headers))
        producer.produce(topic, value_bytes, key_bytes, headers=headers)
    assert producer.flush(TIMEOUT_SECONDS) == 0


def consume(topic: str, count: int) -> list[Message]:
    consumer = Consumer(
        KAFKA | {"group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 50}
    )
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    messages = [
        until(
            f"a record of {topic}", lambda: [it] if (it := consumer.poll(0.1)) is not None else None
        )[0]
        for _ in range(count)
    ]
    consumer.close()
    assert not any(message.error() for message in messages), [
        message.error() for message in messages
    ]
    return messages


def message_class(names: list[str]) -> type:
    """Returns what protoc would generate for an order with these names of fields."""
    field = descriptor_pb2.FieldDescriptorProto
    file = descriptor_pb2.FileDescriptorProto(name="order.proto", syntax="proto3")
    order = file.message_type.add(name="Order")
    for number, (name, type_) in enumerate(
        zip(names, [field.TYPE_STRING, field.TYPE_INT64, field.TYPE_STRING], strict=False)
    ):
        label = field.LABEL_REPEATED if number == 2 else field.LABEL_OPTIONAL
        order.field.add(name=name, number=number + 1, type=type_, label=label)
    pool = descriptor_pool.DescriptorPool()
    return message_factory.GetMessageClass(
        pool.AddSerializedFile(file.SerializeToString()).message_types_by_name["Order"]
    )


def serializer_of_orders(format_: str, config: Row) -> Serializer:
    if format_ == "AVRO":
        types = {"item": "string", "cents": "long", "tags": {"type": "array", "items": "string"}}
        fields = [{"name": name, "type": type_} for name, type_ in types.items()]
        return AvroSerializer(
            REGISTRY, json.dumps({"type": "record", "name": "Order", "fields": fields}), conf=config
        )
    if format_ == "JSON_SR":
        tags = {"type": "array", "items": {"type": "string"}}
        properties = {"item": {"type": "string"}, "cents": {"type": "integer"}, "tags": tags}
        return JSONSerializer(
            json.dumps({"title": "Order", "type": "object", "properties": properties}),
            REGISTRY,
            conf=config,
        )
    order = message_class(["item", "cents", "tags"])
    serializer = ProtobufSerializer(order, REGISTRY, config)
    return lambda value, context: serializer(order(**value), context)


def read(format_: str, topic: str, count: int, names: list[str]) -> list[Any]:
    """Reads with Confluent's deserializer. `names` are those of the fields, for Protobuf."""
    if format_ == "PROTOBUF":
        deserializer = ProtobufDeserializer(message_class(names), {}, REGISTRY)
    else:
        deserializer = (
            AvroDeserializer(REGISTRY)
            if format_ == "AVRO"
            else JSONDeserializer(None, None, REGISTRY)
        )
    messages = consume(topic, count)
    values = [
        deserializer(it.value(), SerializationContext(topic, MessageField.VALUE, it.headers()))
        for it in messages
    ]
    if format_ == "PROTOBUF":
        values = [
            json_format.MessageToDict(value) | {names[1]: getattr(value, names[1])}
            for value in values
        ]
    return values


def from_python(format_: str) -> None:
    """The second record has its schema in a header. SQL infers the columns, and writes each format."""
    topic = f"python_{format_.lower()}"
    produce(
        topic,
        list(
            zip(
                [serializer_of_orders(format_, config) for config in [{}, IN_HEADER]],
                ORDERS,
                strict=True,
            )
        ),
    )
    printed = sink(topic, format_)
    sql(f"CREATE STREAM {topic} WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='{format_}');")
    copies = {f"{topic}_as_{other.lower()}": other for other in CONVERTERS}
    for copy, other in copies.items():
        sql(
            f"CREATE STREAM {copy} WITH (KAFKA_TOPIC='{copy}', VALUE_FORMAT='{other}') AS SELECT item, cents, tags FROM {topic};"
        )
    printed_copy = sink(f"{topic}_as_{format_.lower()}", format_)
    expected = [{name.upper(): value for name, value in order.items()} for order in ORDERS]
    for copy, other in copies.items():
        found = read(other, copy, 2, ["ITEM", "CENTS", "TAGS"])
        assert found == expected, (copy, found)
    assert printed(2) == PRINTED_ORDERS, printed(2)
    assert printed_copy(2) == [
        re.sub(r"\w+=", lambda name: name[0].upper(), line) for line in PRINTED_ORDERS
    ], printed_copy(2)


def from_connect(format_: str) -> None:
    """One source writes ids in front, and the other GUIDs in headers."""
    file = FOLDER / f"{format_}.db"
    database = sqlite3.connect(file)
    database.execute("CREATE TABLE orders (item TEXT NOT NULL, cents INTEGER PRIMARY KEY)")
    database.execute("INSERT INTO orders VALUES ('thé', 1099511627776)")
    database.commit()
    for place in ["Prefix", "Header"]:
        topic = f"{place}_{format_}_orders"
        create(topic)
        config = {
            "connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector",
            "connection.url": f"jdbc:sqlite:{file}",
            "mode": "incrementing",
            "incrementing.column.name": "cents",
            "topic.prefix": topic.removesuffix("orders"),
            "value.converter": CONVERTERS[format_],
        }
        if place == "Header":
            config["value.converter.schema.registry.url"] = ADDRESSES["registry"]
            config["value.converter.value.schema.id.serializer"] = (
                "io.confluent.kafka.serializers.schema.id.HeaderSchemaIdSerializer"
            )
        connector(topic, config)
        found = read(format_, topic, 1, ["item", "cents"])
        assert found == [{"item": "thé", "cents": 2**40}], found
        assert ("__value_schema_id" in dict(consume(topic, 1)[0].headers() or [])) == (
            place == "Header"
        )
        sql(f"CREATE STREAM {topic} WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='{format_}');")
        assert select("item, cents", topic, 1) == [["thé", 2**40]]


def unusual_schemas() -> None:
    produce("bare", [(AvroSerializer(REGISTRY, '"bytes"'), b"\x04abcdef")])
    sql(
        "CREATE STREAM bare (b BYTES) WITH (KAFKA_TOPIC='bare', VALUE_FORMAT='AVRO', WRAP_SINGLE_VALUE=false);"
    )
    sql(
        "CREATE STREAM bare_copy WITH (KAFKA_TOPIC='bare_copy', WRAP_SINGLE_VALUE=false) AS SELECT * FROM bare;"
    )

    types = {
        "price": {"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2},
        "placed": {"type": "long", "logicalType": "timestamp-millis"},
        "parent": ["null", "Node"],
    }
    node = {
        "type": "record",
        "name": "Node",
        "fields": [{"name": name, "type": type_} for name, type_ in types.items()],
    }
    placed = datetime.datetime(2026, 1, 2, 3, 4, 5, tzinfo=datetime.UTC)
    parent = {"price": decimal.Decimal("-0.10"), "placed": placed, "parent": None}
    key = (AvroSerializer(REGISTRY, '"string"', conf=IN_HEADER), "k")
    produce(
        "nodes",
        [
            (
                AvroSerializer(REGISTRY, json.dumps(node)),
                parent | {"price": decimal.Decimal("12.50"), "parent": parent},
            )
        ],
        key,
    )
    printed = sink("nodes", "AVRO", {"key.converter": CONVERTERS["AVRO"]})
    columns = (
        "k STRING KEY, price DECIMAL(6, 2), placed TIMESTAMP, parent STRUCT<price DECIMAL(6, 2)>"
    )
    sql(f"CREATE STREAM nodes ({columns}) WITH (KAFKA_TOPIC='nodes', FORMAT='AVRO');")
    sql(
        "CREATE STREAM prices WITH (KAFKA_TOPIC='prices') AS SELECT k, price, placed, parent->price AS before FROM nodes;"
    )

    anything = {
        "title": "Event",
        "type": "object",
        "properties": {"id": {"type": "integer"}, "data": {}},
    }
    produce(
        "events", [(JSONSerializer(json.dumps(anything), REGISTRY), {"id": 1, "data": {"a": [1]}})]
    )
    printed_events = sink("events", "JSON_SR")
    sql("CREATE STREAM events WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON_SR');")

    assert read("AVRO", "bare_copy", 1, []) == [b"\x04abcdef"]
    assert select("LEN(b)", "bare", 1) == [[7]]
    assert read("AVRO", "prices", 1, []) == [
        {"PRICE": decimal.Decimal("12.50"), "PLACED": placed, "BEFORE": parent["price"]}
    ]
    assert select("k", "prices", 1) == [["k"]]
    assert 'parent={"price":-0.10,"placed":1767323045000,"parent":null}' in printed(1)[0], printed(
        1
    )
    assert printed_events(1) == ['Struct{id=1,data={"a":[1]}}']
    assert select("id, data", "events", 1) == [[1, '{"a":[1]}']]


class Gateway(http.server.BaseHTTPRequestHandler):
    """Stands before the registry, and responds with `status` instead while that is set."""

    status: int | None = None

    def do_GET(self) -> None:
        status = Gateway.status
        body = b"" if status else json.dumps(call(ADDRESSES["registry"] + self.path)).encode()
        self.send_response(status or 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def outage() -> None:
    """A sink that tolerates all errors loses nothing while the registry refuses it or is away, and says why it stands."""
    gateway = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Gateway)
    threading.Thread(target=gateway.serve_forever, daemon=True).start()
    serializer = serializer_of_orders("AVRO", {})
    produce(
        "outage",
        [(serializer, ORDERS[0]), (lambda value, _: value, b"no schema"), (serializer, ORDERS[1])],
    )
    settings = {
        "value.converter.schema.registry.url": f"http://127.0.0.1:{gateway.server_port}",
        "value.converter.max.retries": "0",
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "outage_letters",
        "errors.deadletterqueue.topic.replication.factor": "1",
        "errors.restart.delay.ms": "200",
        "errors.restart.delay.max.ms": "200",
    }
    create("outage_letters")
    Gateway.status = 401
    printed = sink("outage", "AVRO", settings)
    for status, reason in [(401, "not authorized"), (503, "the status 503")]:
        Gateway.status = status
        until(
            reason,
            lambda reason=reason: (
                reason in json.dumps(call(f"{ADDRESSES['connect']}/connectors?expand=status"))
            ),
        )
    Gateway.status = None
    assert printed(2) == PRINTED_ORDERS, printed(2)
    assert consume("outage_letters", 1)[0].value() == b"no schema"


def manual() -> None:
    """Each row of the tables in the manual's page has the verdicts that it shows."""
    page = (Path(__file__).parents[2] / "docs/registry/evolution.md").read_text(encoding="utf-8")
    rows = 0
    for section in page.split("\n## "):
        template = re.search(r"```(\w+)\n(.*?CHANGE.*?)```", section, re.DOTALL)
        if not template:
            continue
        format_ = {"Avro": "AVRO", "JSON": "JSON", "Protobuf": "PROTOBUF"}[
            section.split()[0].rstrip(":")
        ]
        policy = "LENIENT" if "LENIENT" in section.splitlines()[0] else "STRICT"
        for change, *parts, backward, forward in re.findall(
            r"^\| (.+?) \| (.*?) \| (.*?) \| (yes|no) \| (yes|no) \|$", section, re.MULTILINE
        ):
            before, after = (
                {"schemaType": format_, "schema": template[2].replace("CHANGE", part.strip("`"))}
                for part in parts
            )
            rows += 1
            call(f"{ADDRESSES['registry']}/subjects/manual-{rows}/versions", before)
            for level, expected in [("BACKWARD", backward), ("FORWARD", forward)]:
                config = {"compatibility": level, "compatibilityPolicy": policy}
                call(f"{ADDRESSES['registry']}/config/manual-{rows}", config, "PUT")
                answer = call(
                    f"{ADDRESSES['registry']}/compatibility/subjects/manual-{rows}/versions/latest?verbose=true",
                    after,
                )
                assert answer["is_compatible"] == (expected == "yes"), (
                    format_,
                    change,
                    level,
                    answer,
                )
    assert rows == len(re.findall(r"\| (yes|no) \|\n", page)) > 20, rows


if CHECK in CONVERTERS:
    from_python(CHECK)
    from_connect(CHECK)
else:
    {"unusual": unusual_schemas, "outage": outage, "manual": manual}[CHECK]()
