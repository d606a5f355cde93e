use super::*;
use crate::data::{Decimal, Logical};
use serde_json::Value as Json;

fn avro(schema: &str) -> Avro {
    Avro::parse(schema, [], Style::default()).unwrap_or_else(|error| panic!("{schema}: {error}"))
}

fn read(avro: &Avro, bytes: &[u8]) -> Result<Value, Error> {
    avro.read(&Arc::new(Bytes::copy_from_slice(bytes)), 0)
}

/// A value has these bytes, and these bytes are the value.
#[track_caller]
fn check(schema: &str, value: Value, bytes: &[u8]) {
    let avro = avro(schema);
    let mut written = Vec::new();
    avro.write(&value, &mut written).unwrap();
    assert_eq!(written, bytes, "{schema}");
    avro.schema().validate(&value).unwrap();
    assert_eq!(read(&avro, bytes), Ok(value), "{schema}");
}

#[test]
fn values_are_written_as_the_specification_says() {
    check(r#""boolean""#, true.into(), &[1]);
    check("long", Value::Int64(-64), &[0x7f]);
    check(
        "long",
        Value::Int64(i64::MIN),
        &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1],
    );
    check("int", Value::Int32(64), &[0x80, 1]);
    check(
        r#"{"type":"int","connect.type":"int8"}"#,
        Value::Int8(-1),
        &[1],
    );
    check(
        r#"{"type":"int","connect.type":"int16"}"#,
        Value::Int16(2),
        &[4],
    );
    check(
        r#"{"type":"int","logicalType":"date"}"#,
        Value::Date(3),
        &[6],
    );
    check(
        r#"{"type":"int","logicalType":"time-millis"}"#,
        Value::Time(3),
        &[6],
    );
    check(
        r#"{"type":"long","logicalType":"timestamp-millis"}"#,
        Value::Timestamp(-2),
        &[3],
    );
    check("float", Value::Float32(1.5), &1.5_f32.to_le_bytes());
    check("double", Value::Float64(-1.5), &(-1.5_f64).to_le_bytes());
    check("string", "foo".into(), b"\x06foo");
    check("bytes", b"foo"[..].into(), b"\x06foo");
    check(
        r#"{"type":"fixed","name":"f","size":3}"#,
        b"foo"[..].into(),
        b"foo",
    );
    check(
        r#"{"type":"enum","name":"e","symbols":["A","B"]}"#,
        "B".into(),
        &[2],
    );
    check(
        r#"{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}"#,
        Decimal::new(-1, 2).into(),
        &[2, 0xff],
    );

    let fixed =
        r#"{"type":"fixed","name":"f","size":3,"logicalType":"decimal","precision":4,"scale":2}"#;
    check(fixed, Decimal::new(-2, 2).into(), &[0xff, 0xff, 0xfe]);
    check(
        r#"{"type":"array","items":"int"}"#,
        Value::array([1.into(), 2.into()]),
        &[4, 2, 4, 0],
    );
    check(
        r#"{"type":"map","values":"int"}"#,
        Value::map([("a", 1)]),
        &[2, 2, b'a', 2, 0],
    );
}

#[test]
fn unions_are_optional_values_or_structs() {
    check(r#"["null","int"]"#, Value::Null, &[0]);
    check(r#"["null","int"]"#, 1.into(), &[2, 2]);
    check(r#"["int","null"]"#, 1.into(), &[0, 2]);
    check(r#"["int"]"#, 1.into(), &[0, 2]);

    let record = r#"{"type":"record","name":"a.B","fields":[{"name":"x","type":"int"}]}"#;
    let union = format!(r#"["null","int","string",{record}]"#);
    let row = |values: [Value; 3]| Value::Struct(values.into());
    check(&union, Value::Null, &[0]);
    check(
        &union,
        row([Value::Null, "a".into(), Value::Null]),
        &[4, 2, b'a'],
    );
    check(
        &union,
        row([Value::Null, Value::Null, Value::Struct([1.into()].into())]),
        &[6, 2],
    );

    let names: Vec<String> = avro(&union)
        .schema()
        .fields()
        .unwrap()
        .iter()
        .map(|field| field.name.to_string())
        .collect();
    assert_eq!(names, ["int", "string", "B"]);
}

#[test]
fn schemas_are_those_of_avro_data() {
    let text = r#"{"type":"record","name":"R","namespace":"n","doc":"about R","connect.version":3,"fields":[
        {"name":"a","type":"int","default":7,"doc":"about a"},
        {"name":"b","type":["null","R2"],"default":null},
        {"name":"c","type":{"type":"array","items":{"type":"record","name":"MapEntry","namespace":"io.confluent.connect.avro",
            "fields":[{"name":"key","type":"int"},{"name":"value","type":"string"}]}}},
        {"name":"d","type":{"type":"enum","name":"E","symbols":["X"]}}]}"#;
    let used = r#"{"type":"record","name":"n.R2","fields":[]}"#;
    let schema = Avro::parse(text, [used], Style::default())
        .unwrap()
        .schema()
        .clone();
    assert_eq!((schema.name(), schema.version()), (Some("n.R"), Some(3)));
    assert_eq!(
        schema.parameter("io.confluent.connect.avro.record.doc"),
        Some("about R")
    );
    assert_eq!(
        schema.parameter("io.confluent.connect.avro.field.doc.a"),
        Some("about a")
    );

    let field = |name: &str| Arc::clone(&schema.field(name).unwrap().schema);
    assert_eq!(field("a").default(), Some(&7.into()));
    assert_eq!(
        field("a").parameter("io.confluent.connect.avro.field.default"),
        Some("true")
    );
    assert!(field("b").is_optional() && field("b").name() == Some("n.R2"));
    assert!(matches!(field("c").kind(), crate::data::Kind::Map(..)));
    assert_eq!(
        field("d").parameter("io.confluent.connect.avro.Enum.X"),
        Some("X")
    );
}

/// An Avro schema made from one of Kafka Connect is this, and leads back.
#[track_caller]
fn round(schema: &Schema, expected: &str) {
    let text = from_connect(schema, Style::default()).unwrap();
    let json = |text: &str| serde_json::from_str::<Json>(text).unwrap();
    assert_eq!(json(&text), json(expected));
    assert_eq!(**avro(&text).schema(), *schema);
}

#[test]
fn schemas_of_connect_survive() {
    round(&Schema::int8(), r#"{"type":"int","connect.type":"int8"}"#);
    round(&Schema::string().optional(), r#"["null","string"]"#);
    round(
        &Schema::int64().optional().with_default(5_i64).unwrap(),
        r#"[{"type":"long","connect.default":5},"null"]"#,
    );
    round(
        &Schema::date(),
        r#"{"type":"int","connect.version":1,"connect.name":"org.apache.kafka.connect.data.Date","logicalType":"date"}"#,
    );

    let decimal = Schema::decimal(2).with_parameter("connect.decimal.precision", "4");
    assert_eq!(decimal.logical(), Some(Logical::Decimal { scale: 2 }));
    round(
        &decimal,
        r#"{"type":"bytes","scale":2,"precision":4,"connect.version":1,"logicalType":"decimal",
            "connect.parameters":{"scale":"2","connect.decimal.precision":"4"},
            "connect.name":"org.apache.kafka.connect.data.Decimal"}"#,
    );

    let inner = Schema::structure()
        .field("x", Schema::int32())
        .build()
        .unwrap()
        .with_name("n.I");
    let map = Schema::map(Schema::int32(), inner.clone()).with_name("n.M");
    let fields = Schema::structure()
        .field("a", inner.clone().optional())
        .field("b", inner)
        .field("c", map);
    round(
        &fields.build().unwrap().with_name("n.O"),
        r#"{"type":"record","name":"O","namespace":"n","connect.name":"n.O","fields":[
            {"name":"a","type":["null",{"type":"record","name":"I","connect.name":"n.I","fields":[{"name":"x","type":"int"}]}],
             "default":null},
            {"name":"b","type":"I"},
            {"name":"c","type":{"type":"array","connect.name":"n.M","items":{"type":"record","name":"M",
             "connect.internal.type":"MapEntry","fields":[{"name":"key","type":"int"},{"name":"value","type":"I"}]}}}]}"#,
    );

    let anonymous = Schema::structure()
        .field("a", Schema::int32())
        .build()
        .unwrap();
    round(
        &anonymous,
        r#"{"type":"record","name":"ConnectDefault","namespace":"io.confluent.connect.avro","fields":[{"name":"a","type":"int"}]}"#,
    );

    let wrong = Schema::structure()
        .field("1a", Schema::int32())
        .build()
        .unwrap();
    let error = from_connect(&wrong, Style::default())
        .unwrap_err()
        .to_string();
    assert!(error.contains("Illegal initial character: 1a"), "{error}");
}

#[test]
fn enums_stay_enums_if_that_is_wanted() {
    let style = Style {
        enhanced: true,
        ..Style::default()
    };
    let text = r#"{"type":"enum","name":"n.E","symbols":["A","B"]}"#;
    let schema = Avro::parse(text, [], style).unwrap().schema().clone();
    let again: Json = serde_json::from_str(&from_connect(&schema, style).unwrap()).unwrap();
    assert_eq!(
        (&again["type"], &again["symbols"]),
        (&"enum".into(), &serde_json::json!(["A", "B"]))
    );
}

#[test]
fn schemas_that_connect_cannot_express_are_refused() {
    for (schema, expected) in [
        (r#""null""#, "null stands alone"),
        (
            r#"{"type":"record","name":"R","fields":[{"name":"a","type":"Missing"}]}"#,
            "Missing is not defined",
        ),
        (r#"{"type":"array"}"#, "the array has no `items`"),
        ("{", "line 1, column 2"),
        ("3", "3 is not a type"),
        ("{}", "the schema has no `type`"),
    ] {
        let error = Avro::parse(schema, [], Style::default())
            .unwrap_err()
            .to_string();
        assert!(error.contains(expected), "{schema}: {error}");
    }
}

/// A schema of 30 lines can stand for 2^30 fields.
#[test]
fn large_schemas_are_refused() {
    let mut schemas = vec![r#"{"type":"record","name":"T0","fields":[]}"#.to_owned()];
    for level in 1..30 {
        let inner = level - 1;
        schemas.push(format!(
            r#"{{"type":"record","name":"T{level}","fields":[{{"name":"a","type":"T{inner}"}},{{"name":"b","type":"T{inner}"}}]}}"#
        ));
    }
    let error =
        Avro::parse("T29", schemas.iter().map(String::as_str), Style::default()).unwrap_err();
    assert!(error.to_string().contains("nodes"), "{error}");
}

#[test]
fn damaged_values_are_errors() {
    let far = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];
    let empty = r#"{"type":"array","items":{"type":"record","name":"E","fields":[]}}"#;
    for (schema, bytes) in [
        ("string", &[10, b'a'][..]),
        ("string", &[1]),
        ("string", &[2, 0xff]),
        ("boolean", &[2]),
        ("int", &far),
        ("long", &[0xff; 11]),
        (r#"["null","int"]"#, &[4]),
        (r#"{"type":"enum","name":"e","symbols":[]}"#, &[0]),
        (r#"{"type":"array","items":"int"}"#, &far),
        // 2^62 records that take no bytes.
        (
            empty,
            &[0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f],
        ),
    ] {
        assert!(
            matches!(read(&avro(schema), bytes), Err(Error::Data(_))),
            "{schema} {bytes:?}"
        );
    }

    let schema = avro(r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}"#);
    let error = schema
        .write(&Value::Struct([Value::Null].into()), &mut Vec::new())
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "field `a`: a value is missing that is not optional"
    );
}
