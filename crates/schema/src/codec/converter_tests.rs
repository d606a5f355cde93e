//! What Connect's converters rely on. The suite `converters` compares random cases with
//! Confluent's.
use super::*;
use crate::{NullDefaults, registry::Memory};

const CONFLUENTS: &str = r#"{"type":"object","properties":{"id":{"type":"integer","connect.index":0,"connect.type":"int64"}}}"#;
const OURS: &str = r#"{"type":"object","properties":{"id":{"type":"integer","connect.type":"int64","connect.index":0}}}"#;
const SORTED: &str = r#"{"properties":{"id":{"connect.index":0,"connect.type":"int64","type":"integer"}},"type":"object"}"#;

/// Returns a codec for the keys of the topic `t`, whose subject has these versions.
fn codec(format: Format, versions: &[&str], mapping: Mapping) -> Codec {
    let registry = Arc::new(Memory::default());
    for text in versions {
        registry
            .register("t-key", &Definition::new(format, *text))
            .unwrap();
    }
    Codec::new(registry, format, true, Options::default()).with_mapping(Mapping {
        confluent_text: true,
        ..mapping
    })
}

fn with_id(field: Schema) -> Arc<Schema> {
    Schema::structure()
        .field("id", field)
        .build()
        .unwrap()
        .into()
}

/// Reads a record of the first version.
fn read(codec: &Codec, topic: &str, payload: &[u8]) -> String {
    let data = codec
        .decode_in_topic(topic, &[&[0, 0, 0, 0, 1], payload].concat().into())
        .unwrap();
    format!("{data} {:?}", data.schema.as_ref().unwrap().version())
}

#[test]
fn a_subject_keeps_its_text_and_a_new_one_gets_confluents() {
    for (versions, expected) in [
        (&[][..], CONFLUENTS),
        (&[CONFLUENTS, "{}"], CONFLUENTS),
        (&[CONFLUENTS, OURS], OURS),
        (&[SORTED, "{}"], SORTED),
    ] {
        let codec = codec(Format::Json, versions, Mapping::default());
        let id = codec.register("t", &with_id(Schema::int64())).unwrap();
        assert_eq!(codec.registry.schema(id).unwrap().text, expected);
    }
}

#[test]
fn a_string_is_the_message_of_its_subjects_file() {
    let ours = protobuf::from_connect(&Schema::string(), Nulls::Default).unwrap();
    for (versions, expected) in [
        (&[][..], &b"\x01\x02\x0e\x0a\x01k"[..]),
        (&[ours.as_str()], b"\x01\0\x0a\x01k"),
    ] {
        let codec = codec(Format::Protobuf, versions, Mapping::default());
        assert_eq!(
            codec
                .encode("t", &Schema::string().into(), &"k".into())
                .unwrap()[4..],
            *expected
        );
    }
}

#[test]
fn a_null_that_protobuf_cannot_hold_is_the_default() {
    let mapping = Mapping {
        null_defaults: NullDefaults::UnlessNullable,
        ..Mapping::default()
    };
    let schema = with_id(Schema::int32().optional().with_default(5).unwrap());
    for (nulls, expected) in [(Nulls::Default, &[8, 5][..]), (Nulls::Optional, &[])] {
        let mut codec = codec(Format::Protobuf, &[], mapping);
        codec.options.nulls = nulls;
        assert_eq!(
            codec.encode_fields("t", &schema, &[Value::Null]).unwrap()[6..],
            *expected
        );
    }
}

#[test]
fn a_record_has_the_version_of_its_subject_or_is_read_as_the_latest() {
    let versions = [
        r#"{"type":"record","name":"R","fields":[{"name":"qty","type":"int"},{"name":"nothing","type":"null"}]}"#,
        r#"{"type":"record","name":"R","fields":[{"name":"count","type":"long","aliases":["qty"]}]}"#,
    ];
    for (reads_with_latest, expected) in [
        (false, "Struct{qty=3} Some(1)"),
        (true, "Struct{count=3} Some(2)"),
    ] {
        let codec = codec(
            Format::Avro,
            &versions,
            Mapping {
                reads_with_latest,
                ..Mapping::default()
            },
        );
        assert_eq!(read(&codec, "t", &[6]), expected);
        assert_eq!(read(&codec, "copy", &[6]), "Struct{qty=3} None");
    }
}

#[test]
fn no_json_value_is_replaced_or_dropped() {
    let nullable = r#"{"properties":{"a":{"type":["string","null"],"default":"none"}}}"#;
    assert_eq!(
        read(
            &codec(Format::Json, &[nullable], Mapping::default()),
            "t",
            br#"{"a":null}"#
        ),
        "Struct{} Some(1)"
    );

    let member = r#"{"properties":{"data":{"properties":{"a":{"type":"integer"}}}}}"#;
    let union = format!(
        r#"{{"oneOf":[{member},{}]}}"#,
        member.replace("\"a\"", "\"b\"")
    );
    assert!(
        read(
            &codec(Format::Json, &[&union], Mapping::default()),
            "t",
            br#"{"data":{"b":1}}"#
        )
        .contains("b=1")
    );
}

#[test]
fn fields_of_avro_get_their_defaults_as_a_struct_does() {
    let mut codec = codec(
        Format::Avro,
        &[],
        Mapping {
            null_defaults: NullDefaults::Always,
            ..Mapping::default()
        },
    );
    codec.options.avro.connect_meta_data = false;
    let schema = with_id(Schema::int32().optional().with_default(5).unwrap());
    assert_eq!(
        codec.encode_fields("t", &schema, &[Value::Null]).unwrap()[5..],
        [0, 10]
    );
}
