//! Avro, JSON Schema and Protobuf: the texts of schemas, and records of a few schemas that have
//! every kind of type.

use bytes::Bytes;
use schema::{
    Codec, Options, ParsedSchema, Policy,
    avro::{Avro, Style},
    json_schema::JsonSchema,
    protobuf::{MessageSelector, Nulls, Protobuf},
    registry::{Definition, Format, Memory, Registry},
};
use std::sync::{Arc, LazyLock};

const AVRO: [&str; 3] = [
    r#"{"type":"record","name":"R","namespace":"n","doc":"d","aliases":["a.Q"],"fields":[
        {"name":"a","type":["null","R"],"default":null,"aliases":["z"]},
        {"name":"b","type":{"type":"enum","name":"E","symbols":["X","Y"],"default":"X"},"default":"Y"},
        {"name":"c","type":{"type":"map","values":["int","string",{"type":"fixed","name":"F","size":2}]},"default":{"k":1}},
        {"name":"d","type":{"type":"array","items":"float"},"default":[1.5],"order":"ignore"},
        {"name":"e","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2},"default":"\u0001"}]}"#,
    r#"{"type":"record","name":"n.R","fields":[{"name":"d","type":{"type":"array","items":"double"}}, // later
        {"name":"z","type":["n.R","null"],"aliases":["a"]},{"name":"f","type":"boolean","default":true}]}"#,
    r#"["null","long","bytes",{"type":"int","connect.type":"int8","connect.default":1}]"#,
];

const JSON: [&str; 2] = [
    r##"{"$id":"http://example.invalid/a","title":"T","type":"object","required":["a"],"dependencies":{"b":["a"]},
        "properties":{"a":{"type":["integer","null"],"minimum":0,"multipleOf":0.5,"default":1},"b":{"$ref":"#/definitions/B"},"c":{}},
        "patternProperties":{"^x":{"enum":[1,"y"]}},"additionalProperties":{"type":"string","maxLength":9},
        "definitions":{"B":{"oneOf":[{"type":"array","items":{"$ref":"#"},"uniqueItems":true},{"const":true}]}}}"##,
    r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","allOf":[{"$ref":"#N"}],"unevaluatedProperties":false,
        "$defs":{"N":{"$anchor":"N","properties":{"a":{"not":{"type":"string"}},
        "b":{"prefixItems":[{"$ref":"#"}],"contains":true,"items":false}},"if":{"required":["b"]},"then":{"minProperties":2}}}}"##,
];

const PROTOBUF: [&str; 2] = [
    r#"syntax = "proto3"; package p; import "google/protobuf/struct.proto"; option java_package = "q";
        message M { M a = 1; map<sint32, E> b = 2; oneof o { bytes c = 3; google.protobuf.Value d = 4; } reserved 20 to max;
        repeated float e = 5 [packed = false, json_name = "f"]; google.protobuf.Timestamp t = 6; google.protobuf.Any y = 7;
        confluent.type.Decimal n = 8 [(confluent.field_meta) = { params: [{ key: "scale", value: "2" }] }];
        google.protobuf.Duration s = 9; google.protobuf.FieldMask k = 10; message N { optional fixed64 x = 1; } }
        enum E { X = 0; Y = -1; } service S { rpc R (M) returns (stream M.N) { option deprecated = true; } }"#,
    r#"package p; /* old */ message M { required int64 a = 1 [default = -0x1]; repeated uint32 b = 2 [packed = true];
        optional bytes c = 3 [default = "\001"]; optional group G = 4 { optional bool d = 5; } extensions 100 to 199; }
        extend M { optional string e = 100 [(confluent.field_meta).doc = 'x']; }"#,
];

/// The schemas of one format, and a registry that has them under the ids from 1 on.
struct Known {
    parsed: Vec<ParsedSchema>,
    /// For Avro, the second one resolves records against the second schema.
    codecs: Vec<Codec>,
}

impl Known {
    fn new(format: Format, texts: &[&str]) -> Self {
        let registry = Arc::new(Memory::default());
        for text in texts {
            registry
                .register("s", &Definition::new(format, *text))
                .expect("memory takes every schema");
        }

        let codec = || Codec::new(registry.clone(), format, false, Options::default());
        let reader = Avro::parse(texts[1], [], Style::default()).ok();
        let parse =
            |text: &&str| ParsedSchema::parse(format, text, &[]).expect("a seed is a schema");
        Self {
            parsed: texts.iter().map(parse).collect(),
            codecs: [codec()]
                .into_iter()
                .chain(reader.map(|reader| codec().with_reader(reader)))
                .collect(),
        }
    }
}

static KNOWN_AVRO: LazyLock<Known> = LazyLock::new(|| Known::new(Format::Avro, &AVRO));
static KNOWN_JSON: LazyLock<Known> = LazyLock::new(|| Known::new(Format::Json, &JSON));
static KNOWN_PROTOBUF: LazyLock<Known> = LazyLock::new(|| Known::new(Format::Protobuf, &PROTOBUF));

/// The text of an Avro schema. What is printed is a schema again, and is printed alike.
pub fn avro_schema(data: &[u8]) {
    if let Some(text) = check_schema(&KNOWN_AVRO, Format::Avro, data) {
        let _ = Avro::parse(text, [], Style::default());
    }
}

/// The same for a JSON Schema.
pub fn json_schema(data: &[u8]) {
    if let Some(text) = check_schema(&KNOWN_JSON, Format::Json, data) {
        let _ = JsonSchema::parse(text, []);
    }
}

/// The same for Protobuf, as text and as the bytes of a descriptor.
pub fn protobuf_schema(data: &[u8]) {
    let mut quoted = String::new();
    schema::json::Writer::new(&mut quoted, &schema::json::Dialect::STANDARD).base64(data);
    for data in [data, quoted.trim_matches('"').as_bytes()] {
        if let Some(text) = check_schema(&KNOWN_PROTOBUF, Format::Protobuf, data) {
            let _ = Protobuf::parse(text, [], MessageSelector::At(&[0]), Nulls::Wrapper);
            let _ =
                ParsedSchema::parse(Format::Protobuf, text, &[]).map(|schema| schema.serialized());
        }
    }
}

fn check_schema<'a>(known: &Known, format: Format, data: &'a [u8]) -> Option<&'a str> {
    let text = std::str::from_utf8(data).ok()?;
    let schema = ParsedSchema::parse(format, text, &[]).ok()?;
    for other in &known.parsed {
        schema.incompatibilities(other, Policy::Strict);
        other.incompatibilities(&schema, Policy::Lenient);
    }

    let _ = schema.from_json(r#"{"a":1,"b":[{"a":null}]}"#, None, &mut Vec::new());
    let _ = schema.to_json(&[0, 2, 0, 0], &mut String::new());
    if schema.validate().is_ok() {
        let reparse = |text: &str| {
            ParsedSchema::parse(format, text, &[]).expect("what is printed can be parsed")
        };
        reparse(&schema.normalized_text());
        // As in Java, the first printing may lose something, such as the dot of the alias `.A`.
        let canonical = reparse(&schema.canonical_text()).canonical_text();
        assert_eq!(reparse(&canonical).canonical_text(), canonical);
    }
    Some(text)
}

/// A byte that chooses an Avro schema, and a record of it. JSON that is written from JSON of a
/// record shows the same.
pub fn avro_record(data: &[u8]) {
    check_record(&KNOWN_AVRO, data);
}

/// The same for JSON Schema.
pub fn json_record(data: &[u8]) {
    check_record(&KNOWN_JSON, data);
}

/// The same for Protobuf.
pub fn protobuf_record(data: &[u8]) {
    check_record(&KNOWN_PROTOBUF, data);
}

fn check_record(known: &Known, data: &[u8]) {
    let Some((choice, payload)) = data.split_first() else {
        return;
    };
    let index = usize::from(*choice) % known.parsed.len();
    let record = Bytes::from([&[0, 0, 0, 0, index as u8 + 1], payload].concat());
    for codec in &known.codecs {
        let _ = codec.decode(&record);
    }

    let schema = &known.parsed[index];
    let show = |payload: &[u8]| {
        let mut json = String::new();
        schema.to_json(payload, &mut json).map(|()| json)
    };
    let write = |json: &str| {
        let mut bytes = Vec::new();
        schema
            .from_json(json, None, &mut bytes)
            .ok()
            .map(|()| bytes)
    };

    // A map may have a key twice, which the first round removes.
    if let Some(bytes) = show(payload).ok().and_then(|json| write(&json)) {
        let json = show(&bytes).expect("what was written can be read");
        assert_eq!(write(&json), Some(bytes), "{json}");
    }
}

pub(crate) fn avro_schemas() -> Vec<Vec<u8>> {
    AVRO.map(Vec::from).into()
}

pub(crate) fn json_schemas() -> Vec<Vec<u8>> {
    JSON.map(Vec::from).into()
}

pub(crate) fn protobuf_schemas() -> Vec<Vec<u8>> {
    // Protobuf's JSON has bytes in Base64, so a wrapper decodes a descriptor. Index, tag and length
    // come first.
    let wrapper =
        r#"syntax = "proto3"; package google.protobuf; message BytesValue { bytes value = 1; }"#;
    let wrapper = ParsedSchema::parse(Format::Protobuf, wrapper, &[]).expect("a seed is a schema");
    let descriptor = |schema: &ParsedSchema| {
        let json = format!("\"{}\"", schema.serialized().unwrap_or_default());
        let mut bytes = Vec::new();
        wrapper
            .from_json(&json, None, &mut bytes)
            .expect("a descriptor is in Base64");
        bytes.split_off(if bytes[2] < 0x80 { 3 } else { 4 })
    };
    PROTOBUF
        .map(Vec::from)
        .into_iter()
        .chain(KNOWN_PROTOBUF.parsed.iter().map(descriptor))
        .collect()
}

pub(crate) fn protobuf_records() -> Vec<Vec<u8>> {
    records(
        &KNOWN_PROTOBUF,
        &[
            (
                0,
                r#"{"a":{"c":"AQ==","k":"a.bC,d"},"b":{"-1":"Y"},"d":{"k":[1,null,"x"]},"f":[1.5],"n":{"value":"AQ==","scale":2}}"#,
            ),
            (
                0,
                r#"{"t":"2024-02-29T10:00:00.5Z","s":"-1.5s","y":{"@type":"t/p.M.N","x":1}}"#,
            ),
            (1, r#"{"a":1,"b":[1,300],"c":""}"#),
        ],
    )
}

pub(crate) fn avro_records() -> Vec<Vec<u8>> {
    records(
        &KNOWN_AVRO,
        &[
            (0, r#"{"a":{"c":{"k":{"n.F":"ab"},"l":"x"}},"e":-1.25}"#),
            (1, r#"{"d":[1],"z":{"d":[]}}"#),
            (2, "7"),
        ],
    )
}

pub(crate) fn json_records() -> Vec<Vec<u8>> {
    records(
        &KNOWN_JSON,
        &[
            (0, r#"{"a":1,"b":[{"a":null,"x":"y"}],"c":[1.5e3],"d":"é"}"#),
            (1, r#"{"a":1,"b":[{}]}"#),
        ],
    )
}

fn records(known: &Known, values: &[(u8, &str)]) -> Vec<Vec<u8>> {
    let record = |(index, json): &(u8, &str)| {
        let mut bytes = vec![*index];
        known.parsed[usize::from(*index)]
            .from_json(json, None, &mut bytes)
            .expect("a seed is valid");
        bytes
    };
    values.iter().map(record).collect()
}
