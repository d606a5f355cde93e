use super::*;
use query::{Type, Zone};
use schema::{RecordDecoder, registry::Memory};

/// The type of the field `Value`, a column `value` with its text, and the JSON that a reader shows or
/// a part of the error.
type Case = (&'static str, Type, &'static str, &'static str);

const MILLIS: &str = r#"{"type":"long","logicalType":"timestamp-millis"}"#;
const MONEY: &str = r#"{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}"#;
const COLOR: &str = r#"{"type":"enum","name":"Color","symbols":["RED"]}"#;
const NODE: &str = r#"{"type":"record","name":"Node","namespace":"a","fields":[
    {"name":"at","type":{"type":"long","logicalType":"timestamp-nanos"}},
    {"name":"next","type":["null","Node"]}, {"name":"n","type":"int","default":7}]}"#;
const CHOICE: &str = r#"["null","int","long","string",
    {"type":"record","name":"a.Card","fields":[{"name":"last","type":"int"}]}]"#;
const ENTRIES: &str = r#"{"type":"array","items":{"type":"record","name":"Entry","fields":[
    {"name":"key","type":["null","string"]}, {"name":"value","type":"int"}]}}"#;

#[rustfmt::skip]
const AVRO: &[Case] = &[
    (r#""int""#, Type::Numeric, "5.00", "5"),
    (r#""int""#, Type::Numeric, "5.5", "field `Value`: 5.5 cannot be written exactly"),
    (r#""int""#, Type::Int8, "3000000000", "an integer of 32 bits"),
    (r#""int""#, Type::Text, "5", "its field Value is an integer of 32 bits, and the column"),
    (r#""int""#, Type::Jsonb, "null", "null cannot be written"),
    (r#""float""#, Type::Float8, "0.1", "0.1"),
    (r#""float""#, Type::Int4, "16777217", "cannot be written exactly"),
    (r#""double""#, Type::Numeric, "0.33333333333333333333", "cannot be written exactly"),
    (r#""double""#, Type::Float8, "NaN", r#""NaN""#),
    (r#""bytes""#, Type::Bytea, "\\x41ff", "\"A\u{ff}\""),
    (MONEY, Type::Numeric, "1.5", "1.50"),
    (MONEY, Type::Numeric, "1.005", "decimal(5, 2)"),
    (MONEY, Type::Numeric, "1000", "decimal(5, 2)"),
    (MILLIS, Type::TimestampTz, "1970-01-01 01:00:00.5+01", "500"),
    (MILLIS, Type::Timestamp, "1969-12-31 23:59:59.999", "-1"),
    (MILLIS, Type::TimestampTz, "2027-01-01 00:00:00.0001", "a timestamp in milliseconds"),
    (MILLIS, Type::TimestampTz, "infinity", "a timestamp in milliseconds"),
    (r#"{"type":"int","logicalType":"date"}"#, Type::Date, "1970-01-03", "2"),
    (r#"{"type":"int","logicalType":"time-millis"}"#, Type::Time, "00:00:01.5", "1500"),
    (COLOR, Type::Text, "RED", r#""RED""#),
    (COLOR, Type::Text, "BLUE", "one of RED"),
    (r#"{"type":"array","items":"long"}"#, Type::Array(&Type::Int4), "{1,2}", "[1,2]"),
    (r#"{"type":"map","values":"long"}"#, Type::Jsonb, r#"{"a": "9"}"#, r#"{"a":9}"#),
    (NODE, Type::Jsonb, r#"{"AT": "1970-01-01 00:00:00.000000001", "next": {"at": 2}}"#,
        r#"{"at":1,"next":{"at":2,"next":null,"n":7},"n":7}"#),
    (NODE, Type::Jsonb, r#"{"at": 1, "next": {"at": 2, "x": 3}}"#, "field `Value.next.x`"),
    (NODE, Type::Jsonb, r#"{"at": 1, "next": "{\"at\": 2}", "later": null}"#,
        r#"{"at":1,"next":{"at":2,"next":null,"n":7},"n":7}"#),
    (ENTRIES, Type::Jsonb, r#"{"a": 1}"#, r#"[{"key":"a","value":1}]"#),
    (r#"["null","int"]"#, Type::Text, "5", "and the column"),
    (r#""null""#, Type::Text, "x", "cannot be written exactly as null"),
    (NODE, Type::Jsonb, "{}", "field `Value.at`: it is missing"),
    (CHOICE, Type::Int8, "3000000000", r#"{"long":3000000000}"#),
    (CHOICE, Type::Text, "5", r#"{"string":"5"}"#),
    (CHOICE, Type::Jsonb, r#"{"int": null, "long": 5}"#, r#"{"long":5}"#),
    (CHOICE, Type::Jsonb, r#"{"Card": {"last": 4}}"#, r#"{"a.Card":{"last":4}}"#),
    (CHOICE, Type::Jsonb, r#"{"last": 4}"#, r#"{"a.Card":{"last":4}}"#),
    (CHOICE, Type::Jsonb, "null", "null"),
];

#[rustfmt::skip]
const PROTOBUF: &[Case] = &[
    ("uint64", Type::Numeric, "18446744073709551615", r#""18446744073709551615""#),
    ("uint64", Type::Int4, "-1", "field `Value`"),
    ("Color", Type::Text, "RED", r#""RED""#),
    ("Color", Type::Text, "77", "77"),
    ("google.protobuf.Value", Type::Text, "5", "a string or a document"),
    ("google.protobuf.Value", Type::Jsonb, "[true]", "[true]"),
    ("Color", Type::Text, "BLUE", "one of NONE, RED"),
    ("google.protobuf.Timestamp", Type::TimestampTz, "1969-12-31 23:59:59.000001",
        r#""1969-12-31T23:59:59.000001Z""#),
    ("google.protobuf.Int32Value", Type::Int4, "0", "0"),
    ("google.type.Date", Type::Date, "2027-01-02", r#"{"year":2027,"month":1,"day":2}"#),
    ("confluent.type.Decimal", Type::Numeric, "1.5", r#"{"value":"Dw==","precision":2,"scale":1}"#),
    ("map<int32, string>", Type::Jsonb, r#"{"1": "a"}"#, r#"{"1":"a"}"#),
    ("repeated int32", Type::Array(&Type::Int4), "{1,NULL}", "field `Value`"),
    ("Ship", Type::Jsonb, r#"{"zipCode": "01", "card": "c", "iban": null}"#, r#"{"zipCode":"01","card":"c"}"#),
    ("Ship", Type::Jsonb, r#"{"ZIP_CODE": "01"}"#, r#"{"zipCode":"01"}"#),
    ("Ship", Type::Jsonb, r#"{"card": "c", "iban": "i"}"#, "only one of them"),
    ("Ship", Type::Jsonb, r#"{"town": "Bern"}"#, "no field `town`"),
    ("Ship", Type::Text, "x", "its field Value is a record"),
];

const PLACE: &str = r#"{"type":"object","properties":{"zip":{"type":"string"}}}"#;

#[rustfmt::skip]
const JSON: &[Case] = &[
    (r#"{"type":"integer"}"#, Type::Numeric, "5.0", "5"),
    (r#"{"type":"number"}"#, Type::Numeric, "0.33333333333333333333", "0.33333333333333333333"),
    (r#"{"type":"number","minimum":1}"#, Type::Int4, "0", "the row does not fit"),
    (r#"{"type":"string"}"#, Type::TimestampTz, "2027-01-02 03:00+01", r#""2027-01-02T02:00:00+00:00""#),
    (r#"{"type":["string","null"]}"#, Type::Jsonb, "null", "null"),
    (PLACE, Type::Jsonb, r#"{"ZIP": "01", "more": [1]}"#, r#"{"zip":"01","more":[1]}"#),
    (PLACE, Type::Jsonb, r#"{"zip": null}"#, "{}"),
    (PLACE, Type::Jsonb, r#"{"ZIP": 1, "zip": "01"}"#, r#"{"ZIP":1,"zip":"01"}"#),
    (r#"{"type":"array"}"#, Type::Array(&Type::Text), "{1}", "a string or a document"),
    (r#"{"type":"integer","title":"org.apache.kafka.connect.data.Date","connect.type":"int32"}"#,
        Type::Date, "1970-01-03", "2"),
];

fn schema_with(format: Format, field: &str) -> String {
    match format {
        Format::Avro => {
            format!(
                r#"{{"type":"record","name":"R","fields":[{{"name":"Value","type":{field}}}]}}"#
            )
        }
        Format::Json => {
            format!(r#"{{"type":"object","properties":{{"Value":{field}}},"required":["Value"]}}"#)
        }
        Format::Protobuf => format!(
            r#"syntax = "proto3";
            import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
            import "google/protobuf/struct.proto"; import "google/type/date.proto";
            import "confluent/type/decimal.proto";
            message R {{ reserved 1; {field} Value = 2; }}
            message Ship {{ string zip_code = 1; oneof how {{ string card = 2; string iban = 3; }} }}
            enum Color {{ NONE = 0; RED = 1; }}"#
        ),
    }
}

/// Writes a row, and reads it again. The first column needs no field if there are several.
fn written(format: Format, schema: &str, row: &[(&str, Type, &str)]) -> query::Result<String> {
    let registry: Arc<dyn Registry> = Arc::new(Memory::default());
    let pinned = PinnedSchema {
        subject: "s".to_owned(),
        version: 1,
        id: registry
            .register("s", &Definition::new(format, schema))
            .unwrap(),
        message: None,
    };
    let topic = Topic {
        registry: Some(&registry),
        name: "t",
        is_key: false,
    };
    let columns = Vec::from_iter(row.iter().map(|(name, kind, _)| Column::new(name, *kind)));
    let optional = Vec::from_iter((row.len() > 1).then_some(0));
    let encoder = PinnedEncoder::new(&columns, optional, &pinned, topic)?;

    let mut values = Vec::new();
    for (_, kind, text) in row {
        values.push(Value::parse(text, *kind, &Zone::utc())?);
    }
    let mut bytes = Vec::new();
    encoder.encode(values.iter(), &mut bytes)?;

    let mut json = String::new();
    RecordDecoder::new(registry)
        .to_json(&bytes, None, &mut json)
        .unwrap();
    Ok(json)
}

#[test]
fn a_value_is_written_exactly_or_is_refused() {
    let mut wrong = Vec::new();
    for (format, cases) in [
        (Format::Avro, AVRO),
        (Format::Protobuf, PROTOBUF),
        (Format::Json, JSON),
    ] {
        for &(field, kind, text, expected) in cases {
            match written(
                format,
                &schema_with(format, field),
                &[("value", kind, text)],
            ) {
                Ok(json) if json == format!(r#"{{"Value":{expected}}}"#) => {}
                Err(error) if expected.contains(' ') && error.message().contains(expected) => {}
                found => wrong.push(format!("{text} as {field}: {found:?}")),
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn columns_match_fields_by_name() {
    let record = schema_with(Format::Avro, r#""int""#);
    for (schema, names, expected) in [
        (&*record, "key value", r#"{"Value":1}"#),
        (&*record, "value other", "no field for the column \"other\""),
        (&*record, "value VALUE", "both match its field Value"),
        (&*record, "", "no column is selected for its field Value"),
        (r#""long""#, "key count", "1"),
        (r#""long""#, "key a b", "needs one column"),
    ] {
        let row = Vec::from_iter(names.split_whitespace().map(|it| (it, Type::Int4, "1")));
        match written(Format::Avro, schema, &row) {
            Ok(json) => assert_eq!(json, expected),
            Err(error) => assert!(error.message().contains(expected), "{names}: {error}"),
        }
    }
}
