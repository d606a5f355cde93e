"""confluent-kafka's registry client and serializers.

The arguments are the name of a check and its own arguments. dev/harness/src/interop/registry.rs runs it.
"""

import json
import os
import signal
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event
from typing import Any

import httpx2
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Metadata,
    MetadataProperties,
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    ServerConfig,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from suitekit.waiting import TIMEOUT_S, until

CLIENTS = 20
ORDER = {"item": "green tea", "count": 3}
ORDER_FIELDS = [{"name": "item", "type": "string"}, {"name": "count", "type": "int"}]
ORDER_PROPERTIES = {"item": {"type": "string"}, "count": {"type": "integer"}}


def expect(found: object, expected: object) -> None:
    """Fail unless both are equal."""
    if found != expected:
        sys.exit(f"found {found!r}, expected {expected!r}")


def refusal(call: Callable[[], object]) -> tuple[int, int] | None:
    """Return the status and the error code with which a call fails."""
    try:
        call()
    except SchemaRegistryError as error:
        return error.http_status_code, error.error_code
    return None


def connect(url: str) -> SchemaRegistryClient:
    """Return a client with an empty cache."""
    return SchemaRegistryClient({"url": url, "timeout": TIMEOUT_S})


def record(name: str, fields: list[Any]) -> str:
    """Return the text of an Avro record."""
    return json.dumps({"type": "record", "name": name, "fields": fields})


def order_class() -> Any:
    """Return a Protobuf message whose file imports another one."""
    pool, field = descriptor_pool.DescriptorPool(), descriptor_pb2.FieldDescriptorProto
    price = descriptor_pb2.FileDescriptorProto(
        name="shop/price.proto", package="shop", syntax="proto3"
    )
    price.message_type.add(name="Price").field.add(name="cents", number=1, type=field.TYPE_INT32)
    order = descriptor_pb2.FileDescriptorProto(name="order.proto", package="shop", syntax="proto3")
    order.dependency.append(price.name)
    fields = order.message_type.add(name="Order").field
    fields.add(name="item", number=1, type=field.TYPE_STRING)
    fields.add(name="count", number=2, type=field.TYPE_INT32)
    fields.add(name="price", number=3, type=field.TYPE_MESSAGE, type_name=".shop.Price")
    for file in (price, order):
        for each in file.message_type[0].field:
            each.label = field.LABEL_OPTIONAL
        pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def produce(brokers: str, topic: str, serializer: Callable[..., bytes], value: object) -> None:
    """Write one record."""
    headers: list[Any] = []
    payload = serializer(value, SerializationContext(topic, MessageField.VALUE, headers))
    producer = Producer({"bootstrap.servers": brokers})
    producer.produce(topic, payload, headers=headers, partition=0)
    expect(producer.flush(TIMEOUT_S), 0)


def consume(brokers: str, topic: str, deserializer: Callable[..., Any]) -> Any:
    """Read the first record."""
    consumer = Consumer(
        {"bootstrap.servers": brokers, "group.id": "none", "enable.auto.commit": False}
    )
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    message = consumer.poll(TIMEOUT_S)
    consumer.close()
    if message is None or message.error():
        sys.exit(f"{topic} has no record")
    return deserializer(
        message.value(), SerializationContext(topic, MessageField.VALUE, message.headers())
    )


def formats(url: str, conf: dict[str, Any]) -> dict[str, tuple[Any, Any, Any]]:
    """Return a serializer, a deserializer and a value for each format."""
    order = order_class()
    json_schema = json.dumps({"title": "Order", "type": "object", "properties": ORDER_PROPERTIES})
    return {
        "avro": (
            AvroSerializer(connect(url), record("Order", ORDER_FIELDS), conf=conf),
            AvroDeserializer(connect(url)),
            ORDER,
        ),
        "json_sr": (
            JSONSerializer(json_schema, connect(url), conf=conf),
            JSONDeserializer(None, schema_registry_client=connect(url)),
            ORDER,
        ),
        "protobuf": (
            ProtobufSerializer(order, connect(url), conf),
            ProtobufDeserializer(order, schema_registry_client=connect(url)),
            order(**ORDER, price={"cents": 250}),
        ),
    }


def serializers(brokers: str, url: str) -> None:
    """Send records of all formats, with ids in front and in headers, and in a context."""
    for variant, base, conf in [
        ("plain", url, {}),
        ("plain", url, {"auto.register.schemas": False}),
        ("plain", url, {"auto.register.schemas": False, "use.latest.version": True}),
        (
            "header",
            url,
            {"schema.id.serializer": header_schema_id_serializer, "normalize.schemas": True},
        ),
        ("context", f"{url}/contexts/.eu", {}),
    ]:
        for name, (serializer, deserializer, value) in formats(base, conf).items():
            topic = f"{variant}-{name}"
            produce(brokers, topic, serializer, value)
            expect(consume(brokers, topic, deserializer), value)
            expect(connect(base).get_versions(f"{topic}-value"), [1])

    # Java's serializer sends the same Protobuf schema as text.
    stored = connect(url).get_latest_version("plain-protobuf-value")
    expect("message Order {" in stored.schema.schema_str, expected=True)
    expect(connect(url).register_schema("plain-protobuf-value", stored.schema), stored.schema_id)


def client(url: str) -> None:
    """Use the calls of the client."""
    first, second = (Schema(record("Order", ORDER_FIELDS[:count]), "AVRO") for count in (1, 2))
    registry = connect(url)
    registered = registry.register_schema_full_response("orders", first)
    expect(
        json.loads(connect(url).get_schema_by_guid(registered.guid).schema_str),
        json.loads(first.schema_str),
    )
    expect(registry.test_compatibility("orders", second), expected=False)
    expect(refusal(lambda: registry.register_schema("orders", second)), (409, 409))
    expect(refusal(lambda: registry.register_schema("orders", Schema("{", "AVRO"))), (422, 42201))
    expect(refusal(lambda: registry.get_schema(9999)), (404, 40403))
    registry.set_compatibility("orders", "forward")
    expect(registry.get_compatibility("orders"), "FORWARD")
    registry.set_config(
        "orders",
        ServerConfig(default_metadata=Metadata(None, MetadataProperties({"a": "b"}), None)),
    )
    registry.register_schema("orders", second)
    expect(connect(url).get_latest_with_metadata("orders", {"a": "b"}).version, 2)

    reference = SchemaReference("Order", "orders", 1)
    outer = registry.register_schema(
        "carts", Schema('{"type":"array","items":"Order"}', "AVRO", [reference])
    )
    expect(registry.get_referenced_by("orders", 1), [outer])
    expect(refusal(lambda: registry.delete_subject("orders")), (422, 42206))
    expect(registry.update_mode("carts", "READONLY"), "READONLY")
    expect(refusal(lambda: registry.delete_subject("carts")), (422, 42205))
    registry.delete_mode("carts")
    expect(registry.delete_subject("carts"), [1])
    expect(registry.delete_version("orders", 2), 2)
    expect(registry.get_versions("orders", deleted=True), [1, 2])


def post(url: str, body: object) -> None:
    """Send JSON, which must be accepted."""
    response = httpx2.post(url, json=body, timeout=TIMEOUT_S)
    if not response.is_success:
        sys.exit(f"{url}: {response.text}")


def parts(brokers: str, url: str, connect_url: str, sql_url: str) -> None:
    """Pass records from the serializers through SQL to the deserializers and Connect, which have no registry's URL."""
    for name, (serializer, _, value) in formats(url, {}).items():
        produce(brokers, f"in_{name}", serializer, value)
        statements = f"""
            CREATE STREAM in_{name} WITH (KAFKA_TOPIC='in_{name}', VALUE_FORMAT='{name}');
            CREATE STREAM out_{name} WITH (KAFKA_TOPIC='out_{name}', VALUE_FORMAT='AVRO')
                AS SELECT item, count * 2 AS twice FROM in_{name};"""
        post(
            f"{sql_url}/ksql",
            {"ksql": statements, "streamsProperties": {"auto.offset.reset": "earliest"}},
        )
        expect(
            consume(brokers, f"out_{name}", AvroDeserializer(connect(url))),
            {"ITEM": "green tea", "TWICE": 6},
        )
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "out.txt"
        config = {
            "connector.class": "FileStreamSink",
            "topics": "out_avro",
            "file": str(file),
            "value.converter": "io.confluent.connect.avro.AvroConverter",
        }
        post(f"{connect_url}/connectors", {"name": "out", "config": config})
        until("the sink has written", lambda: file.exists() and "TWICE=6" in file.read_text())


def failover(*servers: str) -> None:
    """Kill the leader while clients register. Each argument is `URL=PID`."""
    pids = dict(server.split("=") for server in servers)
    answers: list[tuple[str, str, int]] = []
    is_over = Event()

    def register(number: int) -> None:
        urls, step = list(pids), 0
        registry = connect(urls[number % len(urls)])
        while not is_over.is_set():
            # Two clients register each schema, under subjects of their own.
            subject, text = (
                f"s{number}-{step}",
                f'{{"type":"fixed","name":"F{number // 2}","size":{step + 1}}}',
            )
            try:
                answers.append(
                    (subject, text, registry.register_schema(subject, Schema(text, "AVRO")))
                )
                step += 1
            except (SchemaRegistryError, httpx2.TransportError) as error:
                if isinstance(error, SchemaRegistryError) and not httpx2.codes.is_server_error(
                    error.http_status_code
                ):
                    raise
                urls.append(urls.pop(0))
                registry = connect(urls[number % len(urls)])

    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(register, number) for number in range(CLIENTS)]
        try:
            # The server with the smallest URL leads in the end.
            leader = min(pids)
            until(
                "it leads",
                lambda: "\nmainstem_registry_leader 1" in httpx2.get(f"{leader}/metrics").text,
            )
            before = len(answers)
            until("schemas are registered", lambda: len(answers) >= before + 5 * CLIENTS)
            os.kill(int(pids[leader]), signal.SIGKILL)
            before = len(answers)
            until("schemas are registered again", lambda: len(answers) >= before + 5 * CLIENTS)
        finally:
            is_over.set()
        for each in clients:
            each.result()

    pairs = {(text, number) for _, text, number in answers}
    expect(len({number for _, number in pairs}), len(pairs))
    expect(len({text for text, _ in pairs}), len(pairs))
    for url in set(pids) - {leader}:
        registry = connect(url)
        for subject, text, number in answers:
            stored = registry.get_version(subject, 1)
            expect((stored.schema_id, stored.schema.schema_str), (number, text))
            expect(registry.get_schema(number).schema_str, text)


if __name__ == "__main__":
    CHECKS: dict[str, Callable[..., None]] = {
        "client": client,
        "serializers": serializers,
        "parts": parts,
        "failover": failover,
    }
    CHECKS[sys.argv[1]](*sys.argv[2:])
