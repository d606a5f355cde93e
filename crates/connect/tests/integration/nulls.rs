//! With default settings, a null stays null although its field has a default value.

use crate::vectors::{find, settings};
use bytes::Bytes;
use connect::{connector::Converter, convert, record::Record, transform};
use schema::data::Data;
use serde_json::{Value as Json, json};

fn json_converter() -> Box<dyn Converter> {
    let converters = convert::all();
    find(&converters, "org.apache.kafka.connect.json.JsonConverter")
        .create(&settings(&json!({ "converter.type": "value" })))
        .unwrap()
}

/// Reads a row with the required field `id`, and the optional `discount`. Both have defaults.
fn read(payload: &Json) -> Data {
    let fields = json!([
        { "field": "id", "type": "int32", "default": 1 },
        { "field": "discount", "type": "int32", "optional": true, "default": 10 },
    ]);
    let envelope = json!({ "schema": { "type": "struct", "fields": fields }, "payload": payload });
    json_converter()
        .decode("t", Some(&Bytes::from(envelope.to_string())))
        .unwrap()
}

fn write(data: &Data) -> Json {
    let bytes = json_converter().encode("t", data).unwrap().unwrap();
    serde_json::from_slice::<Json>(&bytes).unwrap()["payload"].take()
}

#[test]
fn only_an_absent_or_required_field_gets_its_default() {
    assert_eq!(
        write(&read(&json!({ "id": null, "discount": null }))),
        json!({ "id": 1, "discount": null })
    );
    assert_eq!(write(&read(&json!({}))), json!({ "id": 1, "discount": 10 }));
}

#[test]
fn transformations_keep_nulls() {
    let transformations = transform::all();
    for (class, given) in [
        ("Cast$Value", json!({ "spec": "discount:int64" })),
        ("Flatten$Value", json!({})),
        ("InsertField$Value", json!({ "topic.field": "topic" })),
        ("MaskField$Value", json!({ "fields": "id" })),
        ("ReplaceField$Value", json!({ "exclude": "id" })),
        ("SetSchemaMetadata$Value", json!({ "schema.name": "Row" })),
    ] {
        let class = format!("org.apache.kafka.connect.transforms.{class}");
        let mut transformation = find(&transformations, &class)
            .create(&settings(&given))
            .unwrap();

        let record = Record::new("t", read(&json!({ "id": 7, "discount": null })));
        let changed = transformation.apply(record).unwrap().unwrap();
        assert_eq!(
            write(&changed.value).get("discount"),
            Some(&Json::Null),
            "{class}"
        );
    }
}
