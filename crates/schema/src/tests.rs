//! Records as Confluent's serializers write them, through [`Codec`] and [`RecordDecoder`].

use crate::{
    Codec, Error, Guid, Mapping, Options, RecordDecoder, SchemaId, SchemaSource,
    avro::{Avro, Style},
    data::{Decimal, Value},
    registry::{Definition, Format, Memory, Reference, Registry},
    typed,
};
use bytes::Bytes;
use std::sync::Arc;

const LIST: &str = r#"{"type":"record","name":"L","fields":[{"name":"n","type":"int"},{"name":"next","type":["null","L"]}]}"#;

/// Returns a registry in which the schema has the id 1, and a codec that writes with it.
fn codec(format: Format, text: &str) -> (Arc<Memory>, Codec) {
    let registry = Arc::new(Memory::default());
    registry
        .register("t-value", &Definition::new(format, text))
        .unwrap();
    let options = Options {
        writing: SchemaSource::Latest,
        ..Options::default()
    };
    (
        Arc::clone(&registry),
        Codec::new(registry, format, false, options),
    )
}

fn framed(payload: &[u8]) -> Bytes {
    [&[0, 0, 0, 0, 1], payload].concat().into()
}

fn row<const N: usize>(values: [Value; N]) -> Value {
    Value::Struct(values.into())
}

/// The payload is this value and this JSON, and both lead back to it.
#[track_caller]
fn check(format: Format, schema: &str, payload: &[u8], value: &Value, json: &str) {
    let (registry, codec) = codec(format, schema);
    let record = framed(payload);
    let data = codec.decode(&record).unwrap();
    assert_eq!(data.value, *value);
    assert_eq!(
        codec.encode("t", &data.schema.unwrap(), value).unwrap(),
        record
    );

    let mut text = String::new();
    let mut bytes = Vec::new();
    RecordDecoder::new(registry.clone())
        .to_json(&record, None, &mut text)
        .unwrap()
        .unwrap();
    crate::resolve(&*registry, &registry.schema(1).unwrap())
        .unwrap()
        .from_json(json, None, &mut bytes)
        .unwrap();
    assert_eq!((&*text, &*bytes), (json, payload));
}

#[test]
fn a_whole_value_of_bytes_has_no_length() {
    check(
        Format::Avro,
        r#""bytes""#,
        b"\x04abcdef",
        &b"\x04abcdef"[..].into(),
        r#""\u0004abcdef""#,
    );
    check(Format::Avro, r#""bytes""#, b"", &b""[..].into(), r#""""#);
    check(
        Format::Avro,
        r#""bytes""#,
        &[b'a'; 200],
        &[b'a'; 200][..].into(),
        &format!("\"{}\"", "a".repeat(200)),
    );

    let decimal = r#"{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}"#;
    check(
        Format::Avro,
        decimal,
        &[1, 0],
        &Decimal::new(256, 2).into(),
        "2.56",
    );
    check(
        Format::Avro,
        r#"["null","bytes"]"#,
        b"\x02\x02a",
        &b"a"[..].into(),
        r#""a""#,
    );
}

#[test]
fn a_type_inside_itself_is_json() {
    let inner = r#"{"n":2,"next":{"n":3,"next":null}}"#;
    let whole = format!(r#"{{"n":1,"next":{inner}}}"#);
    let value = row([1.into(), inner.into()]);
    check(Format::Avro, LIST, &[2, 2, 4, 2, 6, 0], &value, &whole);
    check(
        Format::Avro,
        LIST,
        &[2, 0],
        &row([1.into(), Value::Null]),
        r#"{"n":1,"next":null}"#,
    );
    let list = r##"{"type":["object","null"],"properties":{"n":{"type":"integer","connect.type":"int32"},"next":{"$ref":"#"}}}"##;
    check(Format::Json, list, whole.as_bytes(), &value, &whole);

    let error = codec(Format::Avro, LIST)
        .1
        .encode_with(1, &row([1.into(), r#"{"m":2}"#.into()]))
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "field `next`: the schema has no field `m`"
    );
}

#[test]
fn a_rust_type_may_contain_itself() {
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    struct List {
        n: i32,
        next: Option<Box<List>>,
    }
    let list = (1..4)
        .rev()
        .fold(None, |next, n| Some(Box::new(List { n, next })))
        .unwrap();
    let codec = codec(Format::Avro, LIST).1;
    let schema = codec.schema(1).unwrap();
    let value = typed::to_value(&list, &schema).unwrap();
    assert_eq!(
        codec.encode_with(1, &value).unwrap(),
        framed(&[2, 2, 4, 2, 6, 0])
    );
    assert_eq!(typed::from_value(&value, &schema, None), Ok(list));
}

#[test]
fn a_value_of_any_type_is_json() {
    let schema = r#"{"properties":{"a":{},"b":true,"c":{"type":"array"},"d":{"enum":[1,"x"]},"e":{"type":"null"}}}"#;
    let json = r#"{"a":{"x":[1.10]},"b":"text","c":[true],"d":1}"#;
    let value = row([
        r#"{"x":[1.10]}"#.into(),
        r#""text""#.into(),
        Value::array(["true".into()]),
        "1".into(),
        Value::Null,
    ]);
    check(Format::Json, schema, json.as_bytes(), &value, json);
}

#[test]
fn json_is_validated_on_request() {
    let schema = r#"{"type":"integer","minimum":5}"#;
    let record = framed(b"4");
    assert_eq!(
        codec(Format::Json, schema).1.decode(&record).unwrap().value,
        Value::Int64(4)
    );
    let strict = codec(Format::Json, schema).1.with_mapping(Mapping {
        validate_json: true,
        ..Mapping::default()
    });
    let expected = Error::data("the value is 4; expected at least 5");
    assert_eq!(strict.decode(&record), Err(expected.clone()));
    assert_eq!(strict.encode_with(1, &Value::Int64(4)), Err(expected));
}

#[test]
fn a_header_may_name_the_schema() {
    let two_messages = r#"syntax = "proto3"; message A {} message B { int32 n = 1; }"#;
    for (format, schema, indexes, payload) in [
        (Format::Avro, LIST, &[][..], &[2, 0][..]),
        (
            Format::Json,
            r#"{"properties":{"n":{"type":"integer"}}}"#,
            &[],
            br#"{"n":1}"#,
        ),
        (Format::Protobuf, two_messages, &[2, 2], &[8, 1]),
    ] {
        let (registry, codec) = codec(format, schema);
        let prefixed = framed(&[indexes, payload].concat());
        let guid = registry.guid(1).unwrap();
        let (by_guid, rest) = codec.move_id_to_header(&prefixed).unwrap();
        assert_eq!(
            (&by_guid[..], &rest[..]),
            (&[&[1], &guid.0[..], indexes].concat()[..], payload)
        );

        let expected = codec.decode(&prefixed);
        assert_eq!(expected.as_ref().unwrap().to_string(), "Struct{n=1}");
        assert_eq!(
            codec.decode(&[&by_guid[..], payload].concat().into()),
            expected
        );

        for (header, id) in [
            (by_guid, SchemaId::Guid(guid)),
            (framed(indexes), SchemaId::Id(1)),
        ] {
            assert_eq!(codec.decode_with_header(&rest, Some(&header)), expected);
            let mut json = String::new();
            let decoded =
                RecordDecoder::new(registry.clone()).to_json(payload, Some(&header), &mut json);
            assert_eq!(
                decoded.unwrap().map(|it| (it.id, it.format)),
                Some((id, format))
            );
            assert!(json.starts_with(r#"{"n":1"#), "{json}");
        }

        assert!(matches!(
            codec.decode_with_header(&prefixed, Some(b"\x07")),
            Err(Error::Data(_))
        ));
    }
}

#[test]
fn guids_are_written_as_uuids() {
    let text = "00112233-4455-6677-8899-aabbccddeeff";
    assert_eq!(text.parse::<Guid>().unwrap().to_string(), text);
    assert!(
        text.replace('-', "").parse::<Guid>().is_err()
            && text.replace('a', "x").parse::<Guid>().is_err()
    );
}

#[test]
fn the_decoder_follows_references_and_leaves_other_data_alone() {
    let (registry, _) = codec(Format::Avro, LIST);
    let user = |version| {
        let references = vec![Reference {
            name: "L".into(),
            subject: "t-value".into(),
            version,
        }];
        let definition = Definition {
            references,
            ..Definition::new(Format::Avro, r#"["null","L"]"#)
        };
        registry.register("u", &definition).unwrap().to_be_bytes()
    };

    let decoder = RecordDecoder::new(registry.clone());
    let mut json = String::new();
    assert_eq!(decoder.to_json(b"text", None, &mut json), Ok(None));
    assert!(matches!(
        decoder.to_json(&7_i64.to_be_bytes(), None, &mut json),
        Err(Error::NotFound(_))
    ));

    let mut decode =
        |id: [u8; 4]| decoder.to_json(&[&[0], &id[..], &[2, 2, 0]].concat(), None, &mut json);
    assert!(matches!(decode(user(9)), Err(Error::Schema(text)) if text.contains("reference L")));
    decode(user(1)).unwrap();
    assert_eq!(json, r#"{"n":1,"next":null}"#);
}

#[test]
fn records_are_resolved_against_a_reader() {
    let reader = r#"{"type":"record","name":"L","fields":[{"name":"new","type":"string","default":"x"},
        {"name":"number","type":"double","aliases":["n"]}]}"#;
    let with = |reader: &str| {
        codec(Format::Avro, LIST)
            .1
            .with_reader(Avro::parse(reader, [], Style::default()).unwrap())
    };
    let record = framed(&[2, 2, 4, 0]);
    assert_eq!(
        with(reader).decode(&record).unwrap().to_string(),
        "Struct{new=x,number=1.0}"
    );

    let error = with(&reader.replace(r#","default":"x""#, ""))
        .decode(&record)
        .unwrap_err();
    assert_eq!(
        error,
        Error::data("the record lacks the field `new`, which has no default")
    );
}

#[test]
fn a_reader_with_another_scale_or_unit_gets_the_same_value() {
    let decimal = |kind: &str, scale: u8| {
        format!(r#"{kind},"logicalType":"decimal","precision":4,"scale":{scale}"#)
    };
    let bytes = |scale| decimal(r#""bytes""#, scale);
    let fixed = |scale| decimal(r#""fixed","name":"F","size":2"#, scale);
    let time = |unit: &str| format!(r#""long","logicalType":"timestamp-{unit}""#);
    let record = |type_: &str| {
        format!(
            r#"{{"type":"record","name":"R","fields":[{{"name":"a","type":{{"type":{type_}}}}}]}}"#
        )
    };

    for (writer, payload, reader, expected) in [
        (
            bytes(1),
            &[2, 15][..],
            bytes(3),
            Some(Value::from(Decimal::new(1500, 3))),
        ),
        (
            bytes(2),
            &[2, 50],
            bytes(1),
            Some(Decimal::new(5, 1).into()),
        ),
        (bytes(2), &[2, 51], bytes(1), None),
        (
            fixed(1),
            &[0xff, 0xff],
            fixed(2),
            Some(Decimal::new(-10, 2).into()),
        ),
        (fixed(1), &[0x20, 0], fixed(2), None),
        (
            time("millis"),
            &[6],
            time("micros"),
            Some(Value::Int64(3000)),
        ),
        (
            time("micros"),
            &[0xd0, 0x0f],
            time("millis"),
            Some(Value::Timestamp(1)),
        ),
        (time("micros"), &[6], time("millis"), None),
    ] {
        let avro = Avro::parse(&record(&reader), [], Style::default()).unwrap();
        let read = codec(Format::Avro, &record(&writer))
            .1
            .with_reader(avro)
            .decode(&framed(payload));
        assert_eq!(
            read.ok().map(|data| data.value),
            expected.map(|value| row([value])),
            "{writer} as {reader}"
        );
    }
}

#[test]
fn malformed_protobuf_is_no_message() {
    let text = r#"syntax = "proto3"; message M { map<string, int32> m = 1; confluent.type.Decimal d = 2; }"#;
    for (payload, expected) in [
        (&[0, 0, 0][..], "no valid number"),
        (&[0, 8, 0], "does not have the type"),
        (
            &[0, 18, 6, 24, 0xff, 0xff, 0xff, 0xff, 7],
            "the scale 2147483647",
        ),
    ] {
        let error = codec(Format::Protobuf, text)
            .1
            .decode(&framed(payload))
            .unwrap_err()
            .to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_number_goes_to_the_member_of_a_union_that_holds_it() {
    for (first, second, json, expected) in [
        (
            r#""integer","connect.type":"int32""#,
            "integer",
            "5000000000",
            Value::Int64(5_000_000_000),
        ),
        (
            r#""number","connect.type":"float32""#,
            "number",
            "1e300",
            Value::Float64(1e300),
        ),
        (
            r#""string","connect.type":"bytes""#,
            "integer",
            "1",
            Value::Int64(1),
        ),
    ] {
        let text = format!(r#"{{"oneOf":[{{"type":{first}}},{{"type":"{second}"}}]}}"#);
        let data = codec(Format::Json, &text)
            .1
            .decode(&framed(json.as_bytes()))
            .unwrap();
        assert_eq!(data.value, row([Value::Null, expected]));
    }
}

#[test]
fn a_double_does_not_become_an_infinite_float() {
    let codec = codec(Format::Avro, r#""float""#).1;
    let double = Arc::new(crate::data::Schema::float64());
    for (number, is_written) in [(0.1, true), (f64::INFINITY, true), (1e300, false)] {
        assert_eq!(
            codec.encode("t", &double, &Value::Float64(number)).is_ok(),
            is_written,
            "{number}"
        );
    }
}
