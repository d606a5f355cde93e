"""A source reads the records of Confluent's serializers as the application's deserializer does."""

import json
from datetime import UTC, datetime
from decimal import Decimal

import psycopg
import pytest
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import IntegerSerializer, MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from pyarrow import parquet
from subscriber import ordered, with_warnings
from targets import Iceberg

from suitekit.processes import run
from suitekit.servers import MAINSTEM

SENT = datetime(2026, 1, 31, 10, 0, 0, 123000, tzinfo=UTC)
Field = descriptor_pb2.FieldDescriptorProto


@pytest.fixture(scope="module")
def registry(dev):
    return SchemaRegistryClient({"url": dev.addresses["registry"]})


def context(topic, part=MessageField.VALUE):
    return SerializationContext(topic, part)


def send(dev, topic, value, key=None):
    producer = Producer({"bootstrap.servers": dev.addresses["kafka"]})
    producer.produce(topic, value, IntegerSerializer()(key) if isinstance(key, int) else key)
    assert producer.flush(60) == 0
    return value


def record(name, *fields):
    return {"type": "record", "name": name, "fields": list(fields)}


def field(name, kind, **more):
    return {"name": name, "type": kind, **more}


def write_avro(registry, topic, fields, value, part=MessageField.VALUE):
    serializer = AvroSerializer(registry, json.dumps(record("Order", *fields)))
    return serializer(value, context(topic, part))


def check_readers(dev, topic, columns, expected, in_topics=None):
    """Compares a source, a view over it, and the schema `topics` with the deserializer's rows."""
    dev.query(f"CREATE SOURCE {topic} FROM KAFKA (key = 'id')")
    dev.query(f"CREATE MATERIALIZED VIEW {topic}_view AS SELECT id, {columns} FROM {topic}")
    expected = (ordered(expected), "")
    assert with_warnings(dev, f"SELECT id, {columns} FROM {topic}") == expected
    assert with_warnings(dev, f"TABLE {topic}_view") == expected
    raw = f"SELECT rowkey, {in_topics or columns} FROM topics.{topic}"
    assert with_warnings(dev, raw) == expected


def avro_versions():
    sent = field("sent", {"type": "long", "logicalType": "timestamp-millis"})
    customer = [field("FIRST_NAME", "string"), sent]
    old = [field("title", "string"), field("customer", record("Customer", *customer))]
    new = [
        field("item", "string", aliases=["title"]),
        field("customer", record("Customer", *customer, field("tier", "int", default=3))),
        field("test", "boolean", default=False),
    ]
    return old, new


def send_avro_versions(dev, registry, topic):
    old, new = avro_versions()
    customer = {"FIRST_NAME": "Ada", "sent": SENT}
    values = [
        (old, {"title": "tea", "customer": customer}),
        (new, {"item": "jam", "customer": customer | {"tier": 1}, "test": True}),
    ]
    return [
        send(dev, topic, write_avro(registry, topic, fields, value), key)
        for key, (fields, value) in enumerate(values)
    ]


def test_avro_has_defaults_aliases_and_zones(dev, registry):
    records = send_avro_versions(dev, registry, "in_avro")
    read = AvroDeserializer(registry, json.dumps(record("Order", *avro_versions()[1])))
    orders = [read(it, context("in_avro")) for it in records]
    expected = [
        (key, it["item"], it["test"], it["customer"]["FIRST_NAME"], it["customer"]["tier"])
        for key, it in enumerate(orders)
    ]
    columns = "item, test, customer ->> 'first_name' AS name, (customer ->> 'tier')::int AS tier"
    check_readers(dev, "in_avro", columns, expected)

    with dev.connect() as connection:
        connection.execute("SET TIME ZONE 'America/New_York'")
        sent = connection.execute("SELECT (customer ->> 'sent')::timestamptz FROM in_avro")
        assert sent.fetchall() == [(it["customer"]["sent"],) for it in orders]


def payment_class(version, is_first=True):
    file = descriptor_pb2.FileDescriptorProto(name="pay.proto", package="shop", syntax="proto3")
    if not is_first:
        file.message_type.add(name="Other")
    pay = file.message_type.add(name="Pay")
    ship = pay.nested_type.add(name="Ship")
    pay.oneof_decl.add(name="how")

    def add(message, name, number, kind=Field.TYPE_STRING, **more):
        message.field.add(name=name, number=number, type=kind, label=Field.LABEL_OPTIONAL, **more)

    add(ship, "zip_code", 1)
    add(pay, "ship_to", 1, Field.TYPE_MESSAGE, type_name=".shop.Pay.Ship")
    add(pay, "payer" if version == 1 else "sender", 2)
    add(pay, "card", 3, oneof_index=0)
    add(pay, "iban", 4, oneof_index=0)
    if version == 2:
        add(pay, "fee", 5, Field.TYPE_INT64)

    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Pay"))


def test_protobuf_has_oneofs_numbers_and_both_spellings(dev, registry):
    old, new = payment_class(1), payment_class(2)
    messages = [
        old(ship_to={"zip_code": "01"}, payer="ada", card="4111"),
        new(ship_to={"zip_code": "02"}, sender="bob", iban="CH93", fee=2**60),
    ]
    expected = []
    for key, message in enumerate(messages):
        value = ProtobufSerializer(type(message), registry)(message, context("in_protobuf"))
        it = ProtobufDeserializer(new)(send(dev, "in_protobuf", value, key), context("in_protobuf"))
        expected.append((key, it.sender, it.fee, it.ship_to.zip_code, it.card or None))

    shared = "sender, fee, ship_to ->> 'zip_code' AS zip"
    check_readers(dev, "in_protobuf", f"{shared}, card", expected)
    nested = "SELECT ship_to, ship_to ->> 'zipCode', iban FROM in_protobuf WHERE id = 1"
    assert dev.query(nested) == [({"zipCode": "02"}, "02", "CH93")]


def test_a_message_need_not_be_the_first_of_its_file(dev, registry):
    old, new = (payment_class(it, is_first=False) for it in (1, 2))
    for message in [old(payer="ada", card="4111"), new(sender="bob", iban="CH93", fee=5)]:
        write = ProtobufSerializer(type(message), registry)
        send(dev, "second", write(message, context("second")))

    dev.query("CREATE SOURCE second FROM KAFKA")
    rows = [("ada", 0, "4111", None), ("bob", 5, None, "CH93")]
    assert with_warnings(dev, "SELECT sender, fee, card, iban FROM second") == (ordered(rows), "")


def test_json_schema_has_connects_times(dev, registry):
    def counted(name, bits):
        title = f"org.apache.kafka.connect.data.{name}"
        return {"type": "integer", "title": title, "connect.type": f"int{bits}"}

    properties = {"sent": counted("Timestamp", 64), "day": counted("Date", 32)}
    schema = json.dumps({"title": "Order", "type": "object", "properties": properties})
    order = {"sent": round(SENT.timestamp() * 1000), "day": 20484}
    send(dev, "counted", JSONSerializer(schema, registry)(order, context("counted")))

    dev.query("CREATE SOURCE counted FROM KAFKA")
    assert with_warnings(dev, "SELECT sent, day FROM counted") == ([(SENT, SENT.date())], "")


def test_json_schema_has_later_properties_and_nested_names(dev, registry):
    def closed(**properties):
        return {"type": "object", "properties": properties, "additionalProperties": False}

    customer = closed(FIRST_NAME={"type": "string"})
    versions = [
        (closed(CUSTOMER=customer), {"CUSTOMER": {"FIRST_NAME": "Ada"}}),
        (
            closed(CUSTOMER=customer, QTY={"type": "integer"}),
            {"CUSTOMER": {"FIRST_NAME": "Bob"}, "QTY": 2},
        ),
    ]
    read = JSONDeserializer(json.dumps(versions[1][0]))
    expected = []
    for key, (schema, order) in enumerate(versions):
        write = JSONSerializer(json.dumps({"title": "Order"} | schema), registry)
        it = read(send(dev, "in_json", write(order, context("in_json")), key), context("in_json"))
        expected.append((key, it["CUSTOMER"]["FIRST_NAME"], it.get("QTY")))

    name = "customer ->> 'first_name' AS name"
    check_readers(dev, "in_json", f"{name}, qty", expected, "customer ->> 'FIRST_NAME', qty")


def test_a_source_keeps_its_reading_until_a_statement_asks(dev, registry, tmp_path):
    create = (
        "CREATE OR REPLACE SOURCE kept (item text, test boolean) FROM KAFKA (format = 'avro'{})"
    )
    # The subject is still empty, so the source remembers no defaults.
    run(MAINSTEM, "topic", "create", "kept", "--bootstrap-server", dev.addresses["kafka"])
    dev.query(create.format(""))
    send_avro_versions(dev, registry, "kept")
    dev.query("CREATE MATERIALIZED VIEW genuine AS SELECT item FROM kept WHERE NOT test")

    dev.query(create.format(""))
    rows, warning = with_warnings(dev, "TABLE kept")
    assert rows == ordered([(None, None), ("jam", True)])
    assert "item, test" in warning
    assert "reader_schema = 'latest'" in warning
    assert dev.query("TABLE genuine") == []

    dev.query(create.format(", reader_schema = 'latest'"))
    assert with_warnings(dev, "TABLE genuine") == ([("tea",)], "")

    # A later default changes neither the rows nor what a file means.
    path = tmp_path / "kept.sql"
    path.write_text(create.format(", reader_schema = 'latest'") + ";")
    run(MAINSTEM, "sql", "apply", path, "--url", dev.addresses["sql"])
    *others, test = avro_versions()[1]
    customer = {"FIRST_NAME": "Ada", "sent": SENT}
    write_avro(
        registry, "kept", [*others, test | {"default": True}], {"item": "", "customer": customer}
    )
    run(MAINSTEM, "sql", "plan", path, "--check", "--url", dev.addresses["sql"])
    dev.query(create.format(""))
    assert dev.query("TABLE genuine") == [("tea",)]

    dev.query(create.format(", reader_schema = 3"))
    assert dev.query("TABLE genuine") == []


def test_a_replacement_follows_a_wider_number(dev, registry):
    create = "CREATE OR REPLACE SOURCE wider FROM KAFKA"
    send(dev, "wider", write_avro(registry, "wider", [field("qty", "int")], {"qty": 1}))
    dev.query(create)
    send(dev, "wider", write_avro(registry, "wider", [field("qty", "long")], {"qty": 2**40}))
    dev.query(create)
    assert with_warnings(dev, "SELECT sum(qty) FROM wider") == ([(2**40 + 1,)], "")


def test_a_stream_finds_the_types_of_a_registered_key(dev, registry):
    fields = [field("shopId", "long"), field("till", "string")]
    key = write_avro(registry, "sales", fields, {"shopId": 7, "till": "a"}, MessageField.KEY)
    send(dev, "sales", '{"cents": 5}', key)
    send(dev, "sales", '{"cents": 6}')

    dev.query("CREATE SOURCE sales FROM KAFKA (key = 'shopid, till')")
    assert with_warnings(dev, "TABLE sales") == ([(5, 7, "a"), (6, None, None)], "")
    shown = dev.query("SHOW CREATE SOURCE sales")[0][-1]
    assert all(it in shown for it in ['"shopId" bigint', "key_format = 'avro'", "'shopId, till'"])

    unread = "CREATE SOURCE unread FROM KAFKA (topic = 'sales', key_format = 'avro')"
    assert "key = 'id'" in with_warnings(dev, unread)[1]


@pytest.fixture(scope="module")
def movies(dev):
    """Topics as ksqlDB writes them, with capitals and with Java's integers as keys."""
    send(dev, "movies", '{"ID": 294, "TITLE": "Dune", "Year": 1, "YEAR": 2}', 294)
    send(dev, "ratings", '{"STARS": 4, "AT": "2026-01-31T10:00:00Z"}', 294)
    dev.query("CREATE SOURCE movies (*, PRIMARY KEY (id)) FROM KAFKA")
    dev.query("""CREATE SOURCE ratings (*, "AT" timestamptz, twice numeric GENERATED ALWAYS AS (2 * stars),
        WATERMARK FOR at AS at - INTERVAL '1 second') FROM KAFKA (key = 'id')""")
    dev.query('CREATE TABLE declared ("Name" text)')
    return dev


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT title, m.id::text FROM movies m", {"TITLE": "Dune", "ID": "294"}),
        (
            "SELECT title, sum(twice) FROM movies JOIN ratings USING (id) GROUP BY title ORDER BY title",
            {"TITLE": "Dune", "sum": 8},
        ),
        (
            "WITH a AS (TABLE movies) SELECT title FROM a UNION SELECT title FROM a ORDER BY title",
            {"TITLE": "Dune"},
        ),
        ("SELECT (SELECT title FROM movies) AS a FROM (SELECT 'outer' AS title) o", {"a": "outer"}),
        ("SELECT 'label' AS title FROM movies GROUP BY title", {"title": "label"}),
    ],
)
def test_a_name_in_lower_case_finds_a_field(movies, query, expected):
    with movies.connect() as connection:
        cursor = connection.execute(query)
        assert [it.name for it in cursor.description] == list(expected)
        assert cursor.fetchall() == [tuple(expected.values())]


@pytest.mark.parametrize(
    ("statement", "reason"),
    [
        ("SELECT year FROM movies", 'ambiguous(.|\n)*"Year" or "YEAR"'),
        ('SELECT m."Title" FROM movies m', 'does not exist(.|\n)*Write "TITLE"'),
        ("SELECT name FROM declared, movies", "does not exist"),
        ("CREATE SOURCE s (n int) FROM KAFKA (topic = 'movies', key = 'id')", "does not exist"),
        ("CREATE SOURCE s (n int) FROM KAFKA (key_format = 'kafka')", "needs one column"),
        ("CREATE SOURCE s (n date PRIMARY KEY) FROM KAFKA (key_format = 'kafka')", "cannot read"),
        ("CREATE SOURCE s (n int PRIMARY KEY) FROM KAFKA (key = 'n')", "remove the option key"),
        ("CREATE SOURCE s (n int) FROM KAFKA (topic = 'movies', reader_schema = 1)", "format avro"),
        (
            "CREATE SOURCE s (n int) FROM KAFKA (topic = 'movies', reader_schema = 'none')",
            "removed",
        ),
    ],
)
def test_a_wrong_name_or_key_is_refused(movies, statement, reason):
    with pytest.raises(psycopg.Error, match=reason):
        movies.query(statement)


def test_a_view_looks_up_by_javas_integers(movies):
    movies.query("""CREATE MATERIALIZED VIEW rated AS SELECT title, stars FROM ratings r
        JOIN movies FOR SYSTEM_TIME AS OF PROCTIME() m ON m.id = r.id""")
    assert movies.query("SELECT title, stars FROM rated") == [("Dune", 4)]

    as_json = "CREATE SOURCE as_json (id int PRIMARY KEY) FROM KAFKA (topic = 'movies')"
    with pytest.raises(psycopg.DataError, match="key_format = 'kafka'"):
        movies.query(as_json)


def test_a_schema_without_fields_gives_no_source(dev, registry):
    send(dev, "bare_text", AvroSerializer(registry, '"string"')("ada", context("bare_text")))
    with pytest.raises(psycopg.Error, match=r"(?s)has no fields.*rowvalue from topics.bare_text"):
        dev.query("CREATE SOURCE bare_text FROM KAFKA (topic = 'bare_text')")
    assert dev.query("SELECT rowvalue FROM topics.bare_text") == [("ada",)]


def read_lake(dev, lake, sink):
    dev.query(f"FLUSH {sink}")
    return sorted(lake.read("orders"), key=lambda it: it["id"])


def test_a_lake_gets_the_structure_and_the_digits_of_avro(dev, registry, tmp_path):
    money = {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}
    sent = field("sent", {"type": "long", "logicalType": "timestamp-millis"})

    def send_order(number, item_fields, item):
        fields = [
            field("id", "int"),
            field("total", money),
            field("items", {"type": "array", "items": record("Item", *item_fields)}),
            field("tags", {"type": "map", "values": "long"}),
        ]
        order = {"id": number, "total": Decimal("20.00"), "items": [item], "tags": {"a": 2**60}}
        send(dev, "to_lake", write_avro(registry, "to_lake", fields, order))
        return order | {"tags": [("a", 2**60)]}

    item = {"price": Decimal("19.49"), "sent": SENT}
    first = send_order(1, [field("price", money), sent], item)
    lake, texts = Iceberg(), Iceberg()
    as_text = "SELECT id, total + 0 AS total, items::text, tags::text FROM to_lake"
    files = f"FILES (url = '{tmp_path}', format = 'parquet', interval_ms = 200)"
    into_lake, into_texts = (f"{it.into[:-1]}, table = 'orders')" for it in (lake, texts))
    dev.query("CREATE SOURCE to_lake FROM KAFKA (topic = 'to_lake')")
    dev.query(f"CREATE SINK nested FROM (SELECT * FROM to_lake WHERE id > 0) INTO {into_lake}")
    dev.query(f"CREATE SINK nested_files FROM to_lake INTO {files}")
    dev.query(f"CREATE SINK texts FROM ({as_text}) INTO {into_texts}")

    assert read_lake(dev, lake, "nested") == [first]
    assert str(lake.table("orders").schema().find_type("total")) == "decimal(10, 2)"
    dev.query("FLUSH nested_files")
    [file] = (tmp_path / "to_lake").rglob("*.parquet")
    assert parquet.ParquetFile(file).read().to_pylist() == [first]

    # A table that has strings keeps them, with the same JSON.
    read_lake(dev, texts, "texts")
    dev.query(f"CREATE OR REPLACE SINK texts FROM to_lake INTO {into_texts}")
    later = [field("price", money), sent, field("note", ["null", "string"], default=None)]
    second = send_order(2, later, item | {"note": "gift"})

    first["items"] = [item | {"note": None}]
    assert read_lake(dev, lake, "nested") == [first, second]
    expected = dev.query("SELECT items::text FROM to_lake ORDER BY id")
    assert [(it["items"],) for it in read_lake(dev, texts, "texts")] == expected
    for sink in ["nested", "nested_files", "texts"]:
        dev.query(f"DROP SINK {sink} DELETE TOPIC")


def test_a_table_in_a_lake_gets_the_structure_and_the_digits_too(dev, registry, tmp_path):
    money = {"type": "bytes", "logicalType": "decimal", "precision": 10, "scale": 2}
    sent = field("sent", {"type": "long", "logicalType": "timestamp-millis"})

    def send_order(number, item_fields, item):
        fields = [
            field("id", "int"),
            field("total", money),
            field("items", {"type": "array", "items": record("Item", *item_fields)}),
            field("tags", {"type": "map", "values": "long"}),
        ]
        order = {"id": number, "total": Decimal("20.10"), "items": [item], "tags": {"a": 2**60}}
        send(dev, "keyed_lake", write_avro(registry, "keyed_lake", fields, order), key=number)
        return order | {"tags": [("a", 2**60)]}

    def without_key(rows):
        return [{k: v for k, v in it.items() if not k.startswith("_")} for it in rows]

    item = {"price": Decimal("19.49"), "sent": SENT}
    first = send_order(1, [field("price", money), sent], item)
    lake = Iceberg()
    files = f"FILES (url = '{tmp_path}', format = 'parquet', interval_ms = 200)"
    dev.query("CREATE SOURCE keyed_lake (*, PRIMARY KEY (id)) FROM KAFKA")
    dev.query("CREATE MATERIALIZED VIEW keyed_view AS SELECT * FROM keyed_lake")
    dev.query(f"CREATE SINK changing FROM keyed_lake INTO {lake.into[:-1]}, table = 'orders')")
    dev.query(f"CREATE SINK changing_files FROM (SELECT * FROM keyed_view) INTO {files}")

    assert without_key(read_lake(dev, lake, "changing")) == [first]
    assert str(lake.table("orders").schema().find_type("total")) == "decimal(10, 2)"
    dev.query("FLUSH changing_files")
    [file] = (tmp_path / "changing_files").rglob("*.parquet")
    assert without_key(parquet.ParquetFile(file).read().to_pylist()) == [first]

    later = [field("note", ["null", "string"], default=None), field("price", money), sent]
    send_order(2, later, item | {"note": "gift"})
    second = send_order(2, later, item | {"note": "urgent"})
    first["items"] = [item | {"note": None}]
    assert without_key(read_lake(dev, lake, "changing")) == [first, second]
    assert [row[1] for row in dev.query("CHECK SINK changing")] == ["equal"]
    for sink in ["changing", "changing_files"]:
        dev.query(f"DROP SINK {sink} DELETE TOPIC")


def test_a_lake_gets_a_message_as_a_struct(dev, registry):
    message = payment_class(2)(ship_to={"zip_code": "02"}, sender="bob", fee=1)
    value = ProtobufSerializer(type(message), registry)(message, context("proto_to_lake"))
    send(dev, "proto_to_lake", value)

    lake = Iceberg()
    query = "SELECT fee AS id, ship_to FROM proto_to_lake"
    dev.query(f"CREATE SINK messages FROM ({query}) INTO {lake.into[:-1]}, table = 'orders')")
    assert read_lake(dev, lake, "messages") == [{"id": 1, "ship_to": {"zip_code": "02"}}]
    dev.query("DROP SINK messages DELETE TOPIC")
