use super::*;
use crate::data::{Decimal, Kind};
use serde_json::Value as Json;

fn parse(text: &str) -> Result<JsonSchema, Error> {
    JsonSchema::parse(text, [])
}

fn json(text: impl AsRef<[u8]>) -> Json {
    serde_json::from_slice(text.as_ref()).unwrap()
}

/// A value has this JSON, and the JSON is the value. The schema has this text, and the text leads
/// back to it.
#[track_caller]
fn check(schema: &Schema, text: &str, value: Value, expected: &str) {
    let made = from_connect(schema, Decimals::Numeric);
    assert_eq!(json(&made), json(text));
    let parsed = parse(&made).unwrap();
    assert_eq!(**parsed.schema(), *schema);
    let mut bytes = Vec::new();
    parsed.write(&value, Decimals::Numeric, &mut bytes).unwrap();
    assert_eq!(String::from_utf8(bytes).unwrap(), expected);
    assert_eq!(parsed.read(expected.as_bytes()), Ok(value));
}

#[test]
fn schemas_and_values_survive() {
    check(
        &Schema::int8(),
        r#"{"type":"integer","connect.type":"int8"}"#,
        Value::Int8(1),
        "1",
    );
    check(
        &Schema::int64().optional(),
        r#"{"oneOf":[{"type":"null"},{"type":"integer","connect.type":"int64"}]}"#,
        Value::Null,
        "null",
    );
    check(
        &Schema::float64(),
        r#"{"type":"number","connect.type":"float64"}"#,
        1.5.into(),
        "1.5",
    );
    check(
        &Schema::bytes(),
        r#"{"type":"string","connect.type":"bytes"}"#,
        b"a"[..].into(),
        r#""YQ==""#,
    );
    check(
        &Schema::date(),
        r#"{"type":"integer","connect.type":"int32","title":"org.apache.kafka.connect.data.Date","connect.version":1}"#,
        Value::Date(3),
        "3",
    );
    check(
        &Schema::decimal(2),
        r#"{"type":"number","connect.type":"bytes","title":"org.apache.kafka.connect.data.Decimal","connect.version":1,
            "connect.parameters":{"scale":"2"}}"#,
        Decimal::new(110, 2).into(),
        "1.10",
    );
    check(
        &Schema::map(Schema::int32(), Schema::boolean()),
        r#"{"type":"array","connect.type":"map","items":{"type":"object","properties":{
            "key":{"type":"integer","connect.type":"int32","connect.index":0},"value":{"type":"boolean","connect.index":1}}}}"#,
        Value::map([(1, true)]),
        r#"[{"key":1,"value":true}]"#,
    );

    let fields = Schema::structure()
        .field("b", Schema::string().optional())
        .field(
            "a",
            Schema::array(Schema::map(Schema::string(), Schema::boolean())),
        );
    check(
        &fields.build().unwrap().with_name("n.R"),
        r#"{"type":"object","title":"n.R","properties":{
            "b":{"oneOf":[{"type":"null"},{"type":"string"}],"connect.index":0},
            "a":{"type":"array","connect.index":1,"items":
                {"type":"object","connect.type":"map","additionalProperties":{"type":"boolean"}}}}}"#,
        Value::Struct(["x\"".into(), Value::array([Value::map([("k", true)])])].into()),
        r#"{"b":"x\"","a":[{"k":true}]}"#,
    );
}

#[test]
fn a_property_can_be_left_out() {
    let schema =
        parse(r#"{"type":"object","properties":{"a":{"type":"string"},"b":{"type":"boolean"}}}"#)
            .unwrap();
    let value = Value::Struct([Value::Null, true.into()].into());
    let mut bytes = Vec::new();
    schema.write(&value, Decimals::Base64, &mut bytes).unwrap();
    assert_eq!(bytes, br#"{"b":true}"#);
    assert_eq!(schema.read(&bytes), Ok(value));
}

#[test]
fn choices_are_structs() {
    let text = r#"{"oneOf":[{"type":"null"},{"type":"string"},{"type":"object","properties":{"a":{"type":"integer"}}},
        {"type":"object","properties":{"a":{"type":"integer"},"b":{"type":"integer"}}}]}"#;
    let schema = parse(text).unwrap();
    assert!(schema.schema().is_optional());

    let row = |index: usize, value: Value| {
        let mut row = vec![Value::Null; 3];
        row[index] = value;
        Value::Struct(row.into())
    };
    let two = Value::Struct([Value::Int64(1), Value::Int64(2)].into());

    for (json, value) in [
        ("null", Value::Null),
        (r#""x""#, row(0, "x".into())),
        (
            r#"{"a":1}"#,
            row(1, Value::Struct([Value::Int64(1)].into())),
        ),
        (r#"{"a":1,"b":2}"#, row(2, two)),
    ] {
        assert_eq!(schema.read(json.as_bytes()), Ok(value.clone()));
        let mut bytes = Vec::new();
        schema.write(&value, Decimals::Base64, &mut bytes).unwrap();
        assert_eq!(bytes, json.as_bytes());
    }
    assert!(schema.read(b"true").is_err());
}

#[test]
fn schemas_that_people_write_are_understood() {
    let used = r#"{"$id":"http://x/address.json","type":"object","properties":{"city":{"type":"string"}}}"#;
    let text = r##"{"$schema":"http://json-schema.org/draft-07/schema#","type":"object","required":["id"],"properties":{
        "id":{"type":"integer","description":"who"},
        "name":{"type":["null","string"]},
        "kind":{"type":"string","enum":["a","b"]},
        "size":{"type":"integer","enum":[1,2]},
        "home":{"$ref":"address.json"},
        "work":{"$ref":"#/definitions/Work"},
        "both":{"allOf":[{"$ref":"#/definitions/Work"},{"properties":{"since":{"type":"number"}}}]},
        "fixed":{"const":"x"}},
        "definitions":{"Work":{"type":"object","properties":{"firm":{"type":"string"}}}}}"##;

    let schema = JsonSchema::parse(text, [("address.json", used)])
        .unwrap()
        .schema()
        .clone();
    let kinds: Vec<String> = schema
        .fields()
        .unwrap()
        .iter()
        .map(|field| {
            let inner = field
                .schema
                .fields()
                .into_iter()
                .flatten()
                .map(|it| it.name.to_string())
                .collect::<Vec<_>>();
            let optional = if field.schema.is_optional() { "?" } else { "" };
            format!(
                "{} {}{optional} {}",
                field.name,
                field.schema.kind().name(),
                inner.join(",")
            )
        })
        .collect();

    let expected = [
        "id INT64 ",
        "name STRING? ",
        "kind STRING ",
        "size INT64 ",
        "home STRUCT city",
        "work STRUCT firm",
        "both STRUCT firm,since",
        "fixed STRING ",
    ];
    assert_eq!(kinds, expected);
    assert_eq!(schema.field("id").unwrap().schema.doc(), Some("who"));
    assert_eq!(
        schema
            .field("kind")
            .unwrap()
            .schema
            .parameter("io.confluent.connect.json.Enum.b"),
        Some("b")
    );
}

#[test]
fn damaged_schemas_are_refused() {
    for (text, expected) in [
        (r##"{"$ref":"#/definitions/A"}"##, "is not defined"),
        (r#"{"type":"text"}"#, "is not a type"),
        ("[]", "not a schema"),
        ("{", "line 1, column 2"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn values_of_another_type_are_errors() {
    let schema = |kind: Schema| JsonSchema(kind.into());
    let row = Schema::structure()
        .field("a", Schema::int32())
        .build()
        .unwrap();
    for (schema, text) in [
        (schema(Schema::int32()), "\"a\""),
        (schema(Schema::int8()), "300"),
        (schema(Schema::int32()), "1.5"),
        (schema(Schema::int32()), "null"),
        (schema(Schema::int32()), "1 2"),
        (schema(Schema::decimal(1)), "1.25"),
        (schema(Schema::bytes()), "\"*\""),
        (schema(row), "[]"),
    ] {
        assert!(
            matches!(schema.read(text.as_bytes()), Err(Error::Data(_))),
            "{text}"
        );
    }
    assert_eq!(schema(Schema::int32()).read(b"1.0"), Ok(1.into()));
}

/// Two bytes stand for a struct with ten thousand fields.
#[test]
fn small_records_do_not_become_huge_values() {
    let fields = (0..10_000).fold(Schema::structure(), |all, index| {
        all.field(format!("f{index}"), Schema::int8().optional())
    });
    let schema = JsonSchema(Schema::array(fields.build().unwrap()).into());
    assert!(matches!(schema.schema().kind(), Kind::Array(_)));
    let text = format!("[{}{{}}]", "{},".repeat(5_000));
    let error = schema.read(text.as_bytes()).unwrap_err().to_string();
    assert!(error.contains("too many values"), "{error}");
    let deep = "[".repeat(100_000);
    assert!(schema.read(deep.as_bytes()).is_err());
}
