"""converter_cases.py SEED COUNT: prints random cases for the three converters, one in each line.

A case has either an `envelope` of JsonConverter to write, or a `schema` of the format and a record to read.
"""

import base64
import json
import random
import sys
from collections.abc import Callable
from typing import Any

Json = dict[str, Any]
# A type, and a function that returns a value of it.
Typed = tuple[Any, Callable[[], Any]]

NAMES = [
    "id",
    "name",
    "email",
    "created_at",
    "amount",
    "note",
    "tags",
    "city",
    "zip",
    "qty",
    "unit",
    "price",
    "sku",
    "state",
    "kind",
    "owner",
    "Aa",
    "BB",
]
FLAGS = {
    "AVRO": [
        "enhanced.avro.schema.support",
        "connect.meta.data",
        "scrub.invalid.names",
    ],
    "JSON": [
        "use.optional.for.nonrequired",
        "object.additional.properties",
    ],
    "PROTOBUF": [
        "wrapper.for.raw.primitives",
        "int.for.enums",
        "flatten.unions",
        "generate.index.for.unions",
        "scrub.invalid.names",
    ],
}
VALUES: dict[str, list[Any]] = {
    "int8": [0, -128, 7],
    "int16": [0, 300, -1],
    "int32": [0, 1, -(2**31)],
    "int64": [0, -5, 2**63 - 1],
    "float": [0.0, 0.1, -2.5, 1e10],
    "double": [0.0, 0.1, 100.0, 1e-7, 1.5e21],
    "boolean": [True, False],
    "string": ["", "tea", 'é "</\n€'],
    "bytes": ["", "AP8=", "dGVh"],
}
LOGICAL = {
    "Date": ("int32", [0, 19000, -400]),
    "Time": ("int32", [0, 45296789]),
    "Timestamp": ("int64", [0, 1700000000123, -1]),
    "Decimal": (
        "bytes",
        [
            base64.b64encode(n.to_bytes(12, "big", signed=True)).decode()
            for n in (0, 150, -1, 10**22 + 1)
        ],
    ),
}
PROTOBUF_VALUES = {
    **dict.fromkeys(["int32", "sint32", "sfixed32", "google.protobuf.Int32Value"], VALUES["int32"]),
    **dict.fromkeys(["int64", "sint64", "sfixed64", "google.protobuf.Int64Value"], VALUES["int64"]),
    **{
        name: [0, 2**32 - 1]
        for name in ("uint32", "fixed32", "uint64", "google.protobuf.UInt32Value")
    },
    **dict.fromkeys(["float", "double", "google.protobuf.DoubleValue"], VALUES["float"]),
    **dict.fromkeys(["string", "google.protobuf.StringValue"], VALUES["string"]),
    **dict.fromkeys(["bool", "google.protobuf.BoolValue"], VALUES["boolean"]),
    "bytes": VALUES["bytes"],
    "Colour": ["RED", "BLUE"],
    "google.protobuf.Timestamp": ["1969-12-31T23:59:59.5Z", "2024-02-29T01:02:03.456789Z"],
    "google.protobuf.Duration": ["1.5s"],
}


def chance(percent: int) -> bool:
    return random.randrange(100) < percent


def names(depth: int) -> list[str]:
    return random.sample(NAMES, random.choice([1, 2, 3, 4, 6, 13] if depth == 0 else [1, 2, 3]))


def one_of(values: list[Any]) -> Callable[[], Any]:
    return lambda: random.choice(values)


def some(value: Callable[[], Any]) -> list[Any]:
    return [value() for _ in range(random.randrange(3))]


def or_null(value: Callable[[], Any]) -> Callable[[], Any]:
    return lambda: None if chance(40) else value()


def type_name() -> str:
    return random.choice(["shop.", "a.b."]) + f"T{random.randrange(10**6)}"


def connect_struct(depth: int) -> Typed:
    fields: dict[str, Typed] = {}
    for name in [] if chance(3) else names(depth):
        fields[name] = (
            random.choice(list(fields.values())) if fields and chance(15) else connect(depth + 1)
        )
    schema = {
        "type": "struct",
        "fields": [{**inner, "field": name} for name, (inner, _) in fields.items()],
    }
    return schema, lambda: {name: value() for name, (_, value) in fields.items()}


def connect_type(depth: int) -> Typed:
    if chance([80, 15, 15, 0][depth]):
        return connect_struct(depth)
    if depth < 3 and chance(20):
        items, item = connect(depth + 1)
        if chance(50):
            return {"type": "array", "items": items}, lambda: some(item)
        if chance(70):
            # Protobuf reads a map of collections as a list, so its keys come in Java's order.
            keys = ["a", "b"] if items["type"] in ("array", "map") else NAMES
            return {"type": "map", "keys": {"type": "string"}, "values": items}, lambda: dict(
                zip(keys, some(item), strict=False)
            )
        return {"type": "map", "keys": {"type": "int32"}, "values": items}, lambda: list(
            enumerate(some(item))
        )
    if chance(75):
        kind = random.choice(list(VALUES))
        return {"type": kind}, one_of(VALUES[kind])
    name, (kind, values) = random.choice(list(LOGICAL.items()))
    schema: Json = {"type": kind, "name": f"org.apache.kafka.connect.data.{name}", "version": 1}
    if name == "Decimal":
        schema["parameters"] = {
            "scale": random.choice("02"),
            **({"connect.decimal.precision": "30"} if chance(50) else {}),
        }
    return schema, one_of(values)


def connect(depth: int) -> Typed:
    schema, value = connect_type(depth)
    if chance(50 if schema["type"] == "struct" else 10):
        schema.setdefault("name", type_name())
    for key, content in (
        ("version", 3),
        ("doc", "A note."),
        ("parameters", dict.fromkeys(names(1), "x")),
    ):
        if chance(15):
            schema.setdefault(key, content)
    if '"struct"' not in json.dumps(schema) and chance(20):
        schema["default"] = value()
    schema["optional"] = chance(40)
    return schema, or_null(value) if schema["optional"] and depth > 0 else value


def avro_record(depth: int) -> Json:
    fields = []
    for name in names(depth):
        kind, default = avro(depth + 1)
        if chance(40):
            kind, default = random.choice([(["null", kind], None), ([kind, "null"], default)])
        elif chance(15):
            kind, default = (
                random.sample(["null", "int", "string", "double", avro_record(3)], 3),
                ...,
            )
        field = {"name": name, "type": kind, **({"doc": "A field."} if chance(15) else {})}
        fields.append({**field, "default": default} if default is not ... and chance(50) else field)
    return {
        "type": "record",
        "name": type_name(),
        "fields": fields,
        **({"doc": "A record."} if chance(20) else {}),
    }


def avro(depth: int) -> tuple[Any, Any]:
    """Returns a type, and a default for it or `...`."""
    if depth < 3 and chance(30):
        inner = avro(depth + 1)[0]
        return random.choice(
            [
                (avro_record(depth), ...),
                ({"type": "array", "items": inner}, []),
                ({"type": "map", "values": inner}, {}),
            ]
        )
    decimal = {"logicalType": "decimal", "precision": 9, "scale": 2}
    return random.choice(
        [
            *[
                ("int", 1),
                ("long", 2),
                ("float", 0.1),
                ("double", 3),
                ("boolean", True),
                ("string", "x"),
                ("bytes", "ÿ"),
            ],
            ({"type": "string", "avro.java.string": "String"}, ""),
            (
                {
                    "type": "enum",
                    "name": type_name(),
                    "symbols": ["B", "A"],
                    "doc": "An enum.",
                    "default": "A",
                },
                "B",
            ),
            ({"type": "fixed", "name": type_name(), "size": 2}, "ab"),
            ({"type": "fixed", "name": type_name(), "size": 4, **decimal}, ...),
            ({"type": "bytes", **decimal}, "\u0001"),
            ({"type": "int", "logicalType": "date"}, 1),
            (
                {
                    "type": "long",
                    "logicalType": random.choice(["timestamp-millis", "timestamp-micros"]),
                },
                1,
            ),
        ]
    )


def avro_case() -> Json:
    schema = avro_record(0)
    renamed = [
        {**field, "name": field["name"] + "2", "aliases": [field["name"]]}
        for field in schema["fields"][1:]
    ]
    latest = {**schema, "fields": [{"name": "added", "type": "string", "default": "kg"}, *renamed]}
    return {"schema": json.dumps(schema), "latest": json.dumps(latest)}


def json_object(depth: int, definitions: Json) -> Typed:
    fields = {name: json_schema(depth + 1, definitions) for name in names(depth)}
    required = [name for name in fields if chance(70)]
    schema = {
        "type": "object",
        "properties": {name: inner for name, (inner, _) in fields.items()},
        "required": required,
    }
    return schema, lambda: {
        name: value() for name, (_, value) in fields.items() if name in required or chance(50)
    }


def json_schema(depth: int, definitions: Json) -> Typed:
    kind, values = random.choice(
        [("string", "string"), ("integer", "int64"), ("number", "double"), ("boolean", "boolean")]
    )
    schema, value = {"type": kind}, one_of(VALUES[values])
    default = {"default": value()} if chance(30) else {}
    match random.randrange(14 if depth < 3 else 9):
        case 0 | 1:
            return {"type": random.sample([kind, "null"], 2), **default}, or_null(value)
        case 2:
            return {"anyOf": [schema, {"type": "null"}], **default}, or_null(value)
        case 3:
            return {"oneOf": [{"type": "null"}, {**schema, **default}]}, or_null(value)
        case 4:
            return {
                "enum": ["b", "a", *names(1)],
                **random.choice(
                    [{}, {"type": "string"}, {"type": ["string", "null"], "default": "a"}]
                ),
            }, one_of(["a", "b"])
        case 5:
            return {"type": random.sample(["string", "integer", "null"], 3)}, one_of(["a", 1, None])
        case 9:
            return json_object(depth, definitions)
        case 10:
            items, item = json_schema(depth + 1, definitions)
            return {"type": "array", "items": items}, lambda: some(item)
        case 11:
            name = type_name()
            definitions[name], value = json_schema(depth + 1, definitions)
            return {"$ref": f"#/definitions/{name}"}, value
        case 12:
            members = [
                {
                    "type": "object",
                    "properties": {"data": {"type": "object", "properties": {name: schema}}},
                }
                for name in "ab"
            ]
            return {"oneOf": members}, lambda: {"data": {random.choice("ab"): value()}}
        case 13:
            base, base_value = json_object(depth, definitions)
            return {"allOf": [base, {"type": "object", "properties": {"more": schema}}]}, lambda: {
                **base_value(),
                "more": value(),
            }
    return {**schema, **default}, value


def json_case() -> Json:
    definitions: Json = {}
    schema, value = json_object(0, definitions)
    schema["definitions"] = definitions
    if chance(30):
        schema["$schema"] = "https://json-schema.org/draft/2020-12/schema"
    latest = {
        **schema,
        "properties": {**schema["properties"], "added": {"type": "string", "default": "kg"}},
    }
    return {
        "schema": json.dumps(schema),
        "latest": json.dumps(latest),
        "record": json.dumps(value()),
    }


def protobuf_message(depth: int, label: str) -> tuple[str, Json]:
    """Returns the fields of a message, and a value as JSON."""
    text, record = "", {}
    for number, name in enumerate(names(depth), 1):
        kind, values = random.choice(list(PROTOBUF_VALUES.items()))
        value = random.choice(values)
        if depth < 2 and chance(15):
            kind, (fields, value) = f"M{depth}{number}", protobuf_message(depth + 1, label)
            text += f"message {kind} {{ {fields} }} "
        field, value = random.choice(
            [
                *[
                    (f"{prefix} {kind} {name} = {number};", value)
                    for prefix in (label, label, "optional")
                ],
                (f"repeated {kind} {name} = {number};", [value, value]),
                (f"map<string, {kind}> {name} = {number};", {"k": value}),
                (
                    f"oneof choice{number} {{ {kind} {name} = {number}; bool other{number} = {number + 50}; }}",
                    value,
                ),
            ]
        )
        text += field + " "
        record.update({name: value} if chance(70) else {})
    return text, record


def protobuf_case() -> Json:
    syntax, label = ("proto2", "optional") if chance(20) else ("proto3", "")
    fields, record = protobuf_message(0, label)
    imports = "".join(
        f'import "google/protobuf/{name}.proto"; ' for name in ("wrappers", "timestamp", "duration")
    )
    start = f'syntax = "{syntax}"; package shop; {imports} enum Colour {{ RED = 0; BLUE = 2; }}'
    latest = f"{start} message First {{}} message Order {{ {fields} {label} string added = 99; }}"
    return {
        "schema": f"{start} message Order {{ {fields} }}",
        "latest": latest,
        "record": json.dumps(record),
    }


def case(language: str) -> Json:
    settings = {flag: random.choice(["true", "false"]) for flag in FLAGS[language] if chance(40)}
    if language == "JSON" and chance(30):
        settings["decimal.format"] = "NUMERIC"
    # Without this setting, our converters keep more nulls.
    settings["ignore.default.for.nullables"] = random.choice(["true", "false"])
    if language == "PROTOBUF":
        settings[random.choice(["optional.for.nullables", "wrapper.for.nullables"])] = (
            random.choice(["true", "false"])
        )
    if chance(60):
        schema, value = connect(0)
        # Confluent's converter writes a date or a decimal outside a struct with the schema of another message.
        while language == "PROTOBUF" and schema.get("name", "").startswith("org.apache"):
            schema, value = connect(0)
        return {
            "format": language,
            "settings": settings,
            "envelope": json.dumps({"schema": schema, "payload": value()}),
        }
    settings["use.latest.version"] = "true" if chance(25) else "false"
    return {
        "format": language,
        "settings": settings,
        **{"AVRO": avro_case, "JSON": json_case, "PROTOBUF": protobuf_case}[language](),
    }


if __name__ == "__main__":
    random.seed(sys.argv[1])
    for index in range(int(sys.argv[2])):
        print(json.dumps({"topic": f"case-{sys.argv[1]}-{index}", **case(list(FLAGS)[index % 3])}))
