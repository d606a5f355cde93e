use super::*;
use crate::{
    avro::{Avro, Style},
    protobuf::{MessageSelector, Nulls, Protobuf},
};
use serde::Deserialize;
use serde_json::json;
use std::{collections::BTreeMap, sync::Arc};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    id: u32,
    note: Option<String>,
    status: Status,
    payment: Payment,
    price: String,
    at: i64,
    photo: Vec<u8>,
    weights: BTreeMap<String, f32>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Status {
    Open,
    Paid,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Payment {
    Cash { cents: i64 },
    CreditCard { number: String },
}

fn order() -> Order {
    Order {
        id: 7,
        note: None,
        status: Status::Paid,
        payment: Payment::CreditCard {
            number: "42".into(),
        },
        price: "2.50".into(),
        at: 1,
        photo: vec![0xff],
        weights: [("a".to_owned(), 0.5)].into(),
    }
}

fn record(fields: &str) -> Avro {
    Avro::parse(
        &format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#),
        [],
        Style::default(),
    )
    .unwrap()
}

#[test]
fn a_struct_has_the_bytes_of_avro() {
    let avro = record(
        r#"{"name":"id","type":"int"},
        {"name":"note","type":["null","string"]},
        {"name":"status","type":{"type":"enum","name":"Status","symbols":["OPEN","PAID"]}},
        {"name":"payment","type":[
            {"type":"record","name":"Cash","fields":[{"name":"cents","type":"long"}]},
            {"type":"record","name":"CreditCard","fields":[{"name":"number","type":"string"}]}]},
        {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
        {"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
        {"name":"photo","type":"bytes"},
        {"name":"weights","type":{"type":"map","values":"float"}}"#,
    );

    let mut bytes = Vec::new();
    avro.write(&to_value(&order(), avro.schema()).unwrap(), &mut bytes)
        .unwrap();
    assert_eq!(
        bytes,
        b"\x0e\0\x02\x02\x0442\x04\0\xfa\x02\x02\xff\x02\x02a\0\0\0\x3f\0"
    );

    let value = avro.read(&Arc::new(bytes.into()), 0).unwrap();
    assert_eq!(
        from_value::<Order>(&value, avro.schema(), None).unwrap(),
        order()
    );
}

#[test]
fn a_struct_has_the_bytes_of_protobuf() {
    let text = r#"syntax = "proto3";
        message Order {
          uint32 id = 1; optional string note = 2; Status status = 3;
          oneof payment { Cash cash = 4; Card credit_card = 5; }
          string price = 6; int64 at = 7; bytes photo = 8; map<string, float> weights = 9;
        }
        enum Status { OPEN = 0; PAID = 1; }
        message Cash { int64 cents = 1; }
        message Card { string number = 1; }"#;

    let message = Protobuf::parse(text, [], MessageSelector::At(&[0]), Nulls::Default).unwrap();
    let mut bytes = Vec::new();
    message
        .write(&to_value(&order(), message.schema()).unwrap(), &mut bytes)
        .unwrap();
    assert_eq!(
        bytes,
        b"\x08\x07\x18\x01\x2a\x04\x0a\x0242\x32\x042.50\x38\x01\x42\x01\xff\x4a\x08\x0a\x01a\x15\0\0\0\x3f"
    );

    let value = message.read(&Arc::new(bytes.into()), 0).unwrap();
    assert_eq!(
        from_value::<Order>(&value, message.schema(), None).unwrap(),
        order()
    );
}

#[test]
fn an_older_record_gets_the_defaults_of_the_reader() {
    let old = record(r#"{"name":"a","type":"int"},{"name":"gone","type":"string"}"#);
    let new = record(r#"{"name":"a","type":"long"},{"name":"b","type":"string","default":"none"}"#);
    #[derive(Debug, PartialEq, Deserialize)]
    struct New {
        a: i64,
        b: String,
    }
    let value = to_value(&json!({"a": 1, "gone": "x"}), old.schema()).unwrap();
    let read = from_value::<New>(&value, old.schema(), Some(new.schema())).unwrap();
    assert_eq!(
        read,
        New {
            a: 1,
            b: "none".into()
        }
    );

    let error = from_value::<New>(&value, old.schema(), None).unwrap_err();
    assert_eq!(error.to_string(), "missing field `b`");
}

#[test]
fn an_untagged_value_takes_the_member_that_holds_it() {
    let avro = record(r#"{"name":"a","type":["null","int","long","string"]}"#);
    for json in [
        json!({"a": null}),
        json!({"a": 1}),
        json!({"a": 1_i64 << 40}),
        json!({"a": "x"}),
    ] {
        let value = to_value(&json, avro.schema()).unwrap();
        assert_eq!(
            from_value::<serde_json::Value>(&value, avro.schema(), None).unwrap(),
            json
        );
    }
}

#[test]
fn what_the_schema_cannot_hold_is_refused() {
    let decimal = r#"{"type":"bytes","logicalType":"decimal","precision":9,"scale":1}"#;
    for (kind, json, expected) in [
        (
            r#""int""#,
            json!({"a": 1_i64 << 40}),
            "field `a`: 1099511627776 cannot be written as",
        ),
        (
            r#""long""#,
            json!({"a": u64::MAX}),
            "field `a`: 18446744073709551615 cannot be written as",
        ),
        (
            r#""float""#,
            json!({"a": 0.1}),
            "field `a`: 0.1 cannot be written as",
        ),
        (
            decimal,
            json!({"a": "1.25"}),
            "field `a`: the text `1.25` cannot be written as",
        ),
        (r#""int""#, json!({"a": null}), "field `a`: it has no value"),
        (r#""int""#, json!({}), "the field `a` is missing"),
        (
            r#""int""#,
            json!({"a": 1, "b": 2}),
            "the schema has no field `b`",
        ),
        (
            r#"["int","string"]"#,
            json!({"a": true}),
            "field `a`: true is none of int, string",
        ),
    ] {
        let avro = record(&format!(r#"{{"name":"a","type":{kind}}}"#));
        let error = to_value(&json, avro.schema()).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}
