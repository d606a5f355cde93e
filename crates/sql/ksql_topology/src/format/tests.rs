use super::{Codec, json::Json};
use crate::{
    catalogue::{Feature, Format, FormatInfo, Schema},
    text::parse_columns,
};

/// Reads a value with these columns and writes it again.
#[track_caller]
fn round_trip(format: Format, columns: &str, text: &str, expected: &str) {
    let schema = Schema::of(parse_columns(columns).unwrap());
    let codec = Codec::new(&FormatInfo::plain(format), &[], schema.fields()).unwrap();
    let values = codec.read(Some(text.as_bytes())).unwrap();
    let written = codec.write(values.as_deref()).unwrap().unwrap();
    assert_eq!(String::from_utf8(written).unwrap(), expected);
}

#[test]
fn json_keeps_the_digits_of_decimals_and_finds_fields_in_any_case() {
    round_trip(
        Format::Json,
        "A DECIMAL(30, 12), `b` ARRAY<BIGINT>, C STRING, D MAP<STRING, DOUBLE>, E STRUCT<F \
         INTEGER>, G DATE",
        r#"{"a": 123456789012345678.123456789012, "b": [1, null], "C": {"x": 1.10}, "D": {"k": 2}, "E": {"f": 3}}"#,
        r#"{"A":123456789012345678.123456789012,"b":[1,null],"C":"{\"x\":1.10}","D":{"k":2.0},"E":{"F":3},"G":null}"#,
    );
}

#[test]
fn delimited_values_are_quoted_where_they_must_be() {
    round_trip(
        Format::Delimited,
        "A STRING, B INTEGER, C STRING",
        "\"x,\"\"y\"\"\",,-z",
        "\"x,\"\"y\"\"\",,-z",
    );

    let codec = Codec::new(
        &FormatInfo::plain(Format::Delimited),
        &[],
        Schema::of(parse_columns("A INTEGER").unwrap()).fields(),
    )
    .unwrap();
    assert!(
        codec
            .read(Some(b"1,2"))
            .unwrap_err()
            .to_string()
            .contains("csvFields:2 schemaFields:1")
    );
}

#[test]
fn a_single_column_can_be_bare() {
    let schema = Schema::of(parse_columns("A INTEGER").unwrap());
    let codec = Codec::new(
        &FormatInfo::plain(Format::Json),
        &[Feature::UnwrapSingles],
        schema.fields(),
    )
    .unwrap();
    let value = codec.read(Some(b"7")).unwrap();
    assert_eq!(codec.write(value.as_deref()).unwrap().unwrap(), b"7");
}

#[test]
fn hostile_json_is_refused() {
    assert!(Json::parse(&"[".repeat(1_000_000)).is_err());
    for text in [
        "",
        "{",
        "{\"a\"}",
        "[1,]",
        "01",
        "1.",
        "\"\\u12\"",
        "\"\\x\"",
        "nul",
        "1 2",
    ] {
        assert!(Json::parse(text).is_err(), "{text}");
    }

    assert_eq!(
        Json::parse("\"\\ud83d\\ude00\"").unwrap().to_string(),
        "\"😀\""
    );
}
