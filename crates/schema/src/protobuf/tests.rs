use super::*;
use crate::data::{Decimal, Kind};

fn parse(fields: &str) -> Result<Protobuf, Error> {
    let imports = [
        "google/protobuf/timestamp.proto",
        "google/protobuf/wrappers.proto",
        "google/type/date.proto",
    ];
    let imports: String = imports
        .iter()
        .map(|file| format!("import \"{file}\";"))
        .collect();
    let text = format!("syntax = \"proto3\"; {imports} message M {{ {fields} }}");
    Protobuf::parse(&text, [], MessageSelector::At(&[0]), Nulls::Default)
}

fn row(values: impl IntoIterator<Item = Value>) -> Value {
    Value::Struct(values.into_iter().collect())
}

/// A message has these bytes, and these bytes are the message.
#[track_caller]
fn check(fields: &str, values: impl IntoIterator<Item = Value>, bytes: &[u8]) {
    let message = parse(fields).unwrap();
    let value = row(values);
    let mut written = Vec::new();
    message.write(&value, &mut written).unwrap();
    assert_eq!(written, bytes, "{fields}");
    assert_eq!(
        message.read(&Arc::new(Bytes::copy_from_slice(bytes)), 0),
        Ok(value.clone()),
        "{fields}"
    );
    message.schema().validate(&value).unwrap();
}

#[test]
fn messages_are_written_as_the_specification_says() {
    check("int32 a = 1;", [150.into()], &[8, 0x96, 1]);
    check("int32 a = 1;", [0.into()], &[]);
    check("optional int32 a = 1;", [0.into()], &[8, 0]);
    check("optional int32 a = 1;", [Value::Null], &[]);
    check(
        "int32 a = 1;",
        [(-1).into()],
        &[8, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1],
    );
    check("sint64 a = 2;", [Value::Int64(-2)], &[16, 3]);
    check(
        "uint32 a = 1;",
        [Value::Int64(u32::MAX.into())],
        &[8, 0xff, 0xff, 0xff, 0xff, 15],
    );
    check("fixed32 a = 1;", [Value::Int64(1)], &[13, 1, 0, 0, 0]);
    check(
        "double a = 1;",
        [1.0.into()],
        &[9, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f],
    );
    check(
        "bool a = 1; string b = 2;",
        [true.into(), "hello, world".into()],
        b"\x08\x01\x12\x0chello, world",
    );
    check(
        "repeated int32 a = 4;",
        [Value::array([3.into(), 270.into()])],
        &[34, 3, 3, 0x8e, 2],
    );
    check(
        "repeated string a = 1;",
        [Value::array(["a".into(), "".into()])],
        &[10, 1, b'a', 10, 0],
    );
    check(
        "map<string, int32> a = 1;",
        [Value::map([("a", 1)])],
        &[10, 5, 10, 1, b'a', 16, 1],
    );
    check("enum E { X = 0; Y = 2; } E a = 1;", ["Y".into()], &[8, 2]);
    check(
        "message I { int32 x = 1; } I a = 1;",
        [row([1.into()])],
        &[10, 2, 8, 1],
    );
    check("message I { int32 x = 1; } I a = 1;", [Value::Null], &[]);
    check(
        "oneof u { int32 a = 1; string b = 2; }",
        [row([Value::Null, "x".into()])],
        &[18, 1, b'x'],
    );
    check(
        "google.protobuf.Timestamp a = 1;",
        [Value::Timestamp(1_001)],
        &[10, 6, 8, 1, 16, 0xc0, 0x84, 0x3d],
    );
    check(
        "google.type.Date a = 1;",
        [Value::Date(0)],
        &[10, 7, 8, 0xb2, 15, 16, 1, 24, 1],
    );
    check(
        "google.type.Date a = 1;",
        [Value::Date(19_782)],
        &[10, 7, 8, 0xe8, 15, 16, 2, 24, 29],
    );
    check(
        "google.protobuf.Int32Value a = 1;",
        [row([5.into()])],
        &[10, 2, 8, 5],
    );
}

#[test]
fn the_parts_of_a_message_are_merged() {
    let check = |field: &str, bytes: &'static [u8], expected: Value| {
        let message = parse(&format!(
            "message I {{ int32 x = 1; repeated int32 y = 2; }} {field}"
        ))
        .unwrap();
        assert_eq!(
            message.read(&Arc::new(Bytes::from_static(bytes)), 0),
            Ok(row([expected])),
            "{bytes:?}"
        );
    };

    let inner =
        |x: i32, y: &[i32]| row([x.into(), Value::array(y.iter().map(|y| Value::Int32(*y)))]);
    check(
        "I a = 1;",
        &[10, 4, 8, 1, 16, 2, 24, 9, 10, 2, 16, 3],
        inner(1, &[2, 3]),
    );
    check(
        "I a = 1;",
        &[10, 2, 8, 1, 10, 2, 8, 5, 10, 0],
        inner(5, &[]),
    );
    check(
        "google.protobuf.Timestamp a = 1;",
        &[10, 2, 8, 1, 10, 4, 16, 0xc0, 0x84, 0x3d],
        Value::Timestamp(1_001),
    );

    let union = "oneof u { I a = 1; int32 b = 2; }";
    check(
        union,
        &[10, 2, 8, 1, 10, 2, 16, 3],
        row([inner(1, &[3]), Value::Null]),
    );
    check(
        union,
        &[10, 2, 8, 1, 16, 7, 10, 2, 16, 3],
        row([inner(0, &[3]), Value::Null]),
    );
    check(
        union,
        &[10, 2, 8, 1, 10, 2, 16, 3, 16, 7],
        row([Value::Null, 7.into()]),
    );
}

#[test]
fn files_for_schemas_lead_back() {
    let inner = Schema::structure()
        .field("x", Schema::int32().optional())
        .build()
        .unwrap();
    let fields = Schema::structure()
        .field("a", Schema::int16().optional())
        .field("b", Schema::array(inner.clone().optional()).optional())
        .field(
            "c",
            Schema::map(Schema::string(), Schema::int64().optional()).optional(),
        )
        .field(
            "d",
            Schema::decimal(2)
                .with_parameter("connect.decimal.precision", "9")
                .optional(),
        )
        .field("e", Schema::time().optional())
        .field(
            "f",
            Schema::map(Schema::float64(), inner.optional()).optional(),
        );

    let schema = fields.build().unwrap();
    let text = from_connect(&schema, Nulls::Default).unwrap();
    let message = Protobuf::parse(&text, [], MessageSelector::At(&[0]), Nulls::Default)
        .unwrap_or_else(|error| panic!("{error}\n{text}"));
    let value = row([
        Value::Int16(7),
        Value::array([row([1.into()]), row([0.into()])]),
        Value::map([("k", 5_i64)]),
        Decimal::new(-123, 2).into(),
        Value::Time(3_723_004),
        Value::map([(0.5, row([2.into()]))]),
    ]);

    let mut bytes = Vec::new();
    message.write(&value, &mut bytes).unwrap();
    assert_eq!(
        message.read(&Arc::new(bytes.into()), 0),
        Ok(value.clone()),
        "{text}"
    );
    message.schema().validate(&value).unwrap();

    let kinds = |schema: &Schema| -> Vec<&str> {
        schema
            .fields()
            .unwrap()
            .iter()
            .map(|field| field.schema.kind().name())
            .collect()
    };
    assert_eq!(kinds(message.schema()), kinds(&schema));
}

#[test]
fn fields_can_be_null_in_two_ways() {
    let schema = Schema::structure()
        .field("I", Schema::int32().optional())
        .field("S", Schema::string().optional())
        .build()
        .unwrap();
    for (nulls, expected) in [
        (
            Nulls::Default,
            "syntax = \"proto3\";\n\nmessage ConnectDefault1 {\n  int32 I = 1;\n  string S = 2;\n}\n",
        ),
        (
            Nulls::Optional,
            "syntax = \"proto3\";\n\nmessage ConnectDefault1 {\n  optional int32 I = 1;\n  optional string S = 2;\n}\n",
        ),
        (
            Nulls::Wrapper,
            "syntax = \"proto3\";\n\nimport \"google/protobuf/wrappers.proto\";\n\nmessage ConnectDefault1 {\n  \
             google.protobuf.Int32Value I = 1;\n  google.protobuf.StringValue S = 2;\n}\n",
        ),
    ] {
        let text = from_connect(&schema, nulls).unwrap();
        assert_eq!(text, expected);
        let message = Protobuf::parse(&text, [], MessageSelector::At(&[0]), nulls).unwrap();
        let mut bytes = Vec::new();
        message
            .write(&row([Value::Null, "".into()]), &mut bytes)
            .unwrap();

        let null = if nulls == Nulls::Default {
            0.into()
        } else {
            Value::Null
        };
        assert_eq!(
            message.read(&Arc::new(bytes.into()), 0),
            Ok(row([null, "".into()]))
        );
    }
}

#[test]
fn a_file_can_have_several_messages_and_imports() {
    let text = "syntax = \"proto3\"; package p; import \"event.proto\"; message A { Event e = 1; }
        message B { message C { int32 c = 1; } }";
    let used = [(
        "event.proto",
        "syntax = \"proto3\"; message Event { int64 timestamp = 1; }",
    )];
    let parse = |which| Protobuf::parse(text, used, which, Nulls::Default);
    let first = parse(MessageSelector::At(&[0])).unwrap();
    assert!(matches!(
        first.schema().field("e").unwrap().schema.kind(),
        Kind::Struct(_)
    ));
    assert_eq!(parse(MessageSelector::Named("B.C")).unwrap().path(), [1, 0]);
    assert_eq!(
        parse(MessageSelector::Named("p.B.C")).unwrap().path(),
        [1, 0]
    );
    assert!(parse(MessageSelector::Named("Event")).is_err());
    assert!(parse(MessageSelector::At(&[2])).is_err());
}

#[test]
fn what_connect_cannot_express_is_refused() {
    for (fields, expected) in [("Missing a = 1;", "Missing"), ("int32 a = ;", "column")] {
        let error = parse(fields).unwrap_err().to_string();
        assert!(error.contains(expected), "{fields}: {error}");
    }
    let lists = Schema::structure()
        .field("a", Schema::array(Schema::array(Schema::int32())))
        .build()
        .unwrap();
    assert!(from_connect(&lists, Nulls::Default).is_err());
    assert!(from_connect(&Schema::array(Schema::int32()), Nulls::Default).is_err());
}

#[test]
fn what_has_no_schema_in_connect_is_json() {
    let next = r#"{"id":2,"next":{"id":0}}"#;
    check(
        "int32 id = 1; M next = 2;",
        [1.into(), next.into()],
        &[8, 1, 18, 4, 8, 2, 18, 0],
    );
    check(
        "google.protobuf.Struct a = 1;",
        [r#"{"k":true}"#.into()],
        b"\x0a\x09\x0a\x07\x0a\x01k\x12\x02\x20\x01",
    );
    check(
        "enum E { X = 0; } E a = 1;",
        ["UNKNOWN_ENUM_VALUE_E_7".into()],
        &[8, 7],
    );
}

#[test]
fn the_entry_type_of_a_map_has_no_index() {
    let text = "syntax = \"proto3\"; message E { map<string, string> m = 1; message Paid {} message \
         Refunded {} }";
    let parse = |which| Protobuf::parse(text, [], which, Nulls::Default).unwrap();
    assert_eq!(
        parse(MessageSelector::At(&[0, 1])).schema().name(),
        Some("Refunded")
    );
    assert_eq!(parse(MessageSelector::Named("E.Refunded")).path(), [0, 1]);
}

/// A decimal whose record has no scale has the scale 0, whatever its field says.
#[test]
fn a_decimal_has_the_scale_of_its_record() {
    let field = r#"confluent.type.Decimal a = 1 [(confluent.field_meta) = { params: [{ key: "scale", value: "2" }] }];"#;
    let read = parse(field)
        .unwrap()
        .read(&Arc::new(Bytes::from_static(&[10, 3, 10, 1, 5])), 0);
    assert_eq!(read, Ok(row([Decimal::new(500, 2).into()])));
}

#[test]
fn a_primitive_is_written_as_its_wrapper() {
    let text = from_connect(&Schema::string(), Nulls::Default).unwrap();
    let message = Protobuf::parse(&text, [], MessageSelector::At(&[0]), Nulls::Default).unwrap();
    assert!(message.schema().field("value").is_some());
    let message = message.with_unwrapped_records(true);
    let mut bytes = Vec::new();
    message.write(&"k".into(), &mut bytes).unwrap();
    assert_eq!(
        (&bytes[..], &**message.schema()),
        (&b"\x0a\x01k"[..], &Schema::string())
    );
    assert_eq!(message.read(&Arc::new(bytes.into()), 0), Ok("k".into()));
}

#[test]
fn generated_files_have_the_names_of_confluents_converter() {
    let map = Schema::map(Schema::string(), Schema::int64());
    let schema = Schema::structure()
        .field("tags", map)
        .build()
        .unwrap()
        .with_name("shop.Order");
    let expected = "syntax = \"proto3\";\npackage shop;\n\nmessage Order {\n  repeated ConnectDefault1Entry tags = 1;\n\n  \
        message ConnectDefault1Entry {\n    string key = 1;\n    int64 value = 2;\n  }\n}\n";
    assert_eq!(from_connect(&schema, Nulls::Default).unwrap(), expected);

    // What is read can be written again with the same types.
    let original = parse(
        "enum E { X = 0; } E a = 1; E b = 2; sint32 c = 3; fixed32 d = 4; oneof o { uint64 e = \
         5; }",
    );
    let text = from_connect(original.as_ref().unwrap().schema(), Nulls::Default).unwrap();
    for part in [
        "E b = 2;",
        "sint32 c = 3;",
        "fixed32 d = 4;",
        "oneof o {\n    uint64 e = 5;",
        "X = 0;",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn damaged_messages_are_errors() {
    let message =
        parse("int32 a = 1; string b = 2; repeated fixed64 c = 3; google.type.Date d = 4;")
            .unwrap();
    let read = |bytes: &[u8]| message.read(&Arc::new(Bytes::copy_from_slice(bytes)), 0);
    for bytes in [
        &[8][..],
        &[8, 0xff],
        &[9, 0, 0, 0, 0, 0, 0, 0, 0],
        &[18, 2, b'a'],
        &[18, 1, 0xff],
        &[26, 3, 0, 0, 0],
        &[34, 2, 8, 1],
        &[0x43],
        &[0xff; 12],
    ] {
        assert!(matches!(read(bytes), Err(Error::Data(_))), "{bytes:?}");
    }

    // Fields that the schema does not know are skipped.
    assert!(
        read(&[
            0x58, 1, 0x5a, 1, 0, 0x5d, 0, 0, 0, 0, 0x59, 0, 0, 0, 0, 0, 0, 0, 0
        ])
        .is_ok()
    );
}

/// A file of 30 lines can stand for 2^30 fields.
#[test]
fn large_schemas_are_refused() {
    let message = |level: i32| format!("message T{level} {{ T{0} a = 1; T{0} b = 2; }}", level - 1);
    let text = format!(
        "syntax = \"proto3\"; message T0 {{}} {}",
        (1..30).map(message).collect::<String>()
    );
    let error = Protobuf::parse(&text, [], MessageSelector::Named("T29"), Nulls::Default)
        .unwrap_err()
        .to_string();
    assert!(error.contains("fields"), "{error}");
}

/// Two bytes stand for a message with ten thousand fields.
#[test]
fn small_records_do_not_become_huge_values() {
    let fields: String = (1..=10_000)
        .map(|number| format!("optional int32 f{number} = {number};"))
        .collect();
    let message = parse(&format!("message I {{ {fields} }} repeated I a = 1;")).unwrap();
    let error = message
        .read(&Arc::new([10, 0].repeat(5_000).into()), 0)
        .unwrap_err()
        .to_string();
    assert!(error.contains("too many values"), "{error}");
}

#[test]
fn a_day_that_its_month_lacks_is_no_date() {
    let file = r#"syntax = "proto3"; import "google/type/date.proto"; message M { google.type.Date day = 1; }"#;
    let message = Protobuf::parse(file, [], MessageSelector::At(&[0]), Nulls::Default).unwrap();
    let in_february = |day| {
        message
            .read(&Arc::new(vec![10, 6, 8, 4, 16, 2, 24, day].into()), 0)
            .is_ok()
    };
    assert_eq!([29, 30].map(in_february), [true, false]);
}
