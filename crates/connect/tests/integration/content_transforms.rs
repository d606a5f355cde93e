//! The transformations that decide by the content of a record: Confluent's `Filter` and
//! `MessageTimestampRouter`.

use connect::{catalogue::Catalogue, record::Record};
use schema::data::{Data, Schema, Value};
use serde_json::{Value as Json, json};

/// A document, and then a result and a path in each line. `cargo xtask interop java-worker` checks
/// them with Jayway's library.
const PATHS: &str = include_str!("../vectors/json-paths.txt");

fn plain(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(truth) => (*truth).into(),
        Json::Number(number) => number
            .as_i64()
            .map_or_else(|| number.as_f64().into(), Value::Int64),
        Json::String(text) => text.as_str().into(),
        Json::Array(items) => Value::array(items.iter().map(plain)),
        Json::Object(members) => Value::map(
            members
                .iter()
                .map(|(name, value)| (name.as_str(), plain(value))),
        ),
    }
}

/// Returns the new topic of a record in `t`, or `dropped`, or the error.
fn apply(class: &str, settings: Json, value: Data) -> String {
    let catalogue = Catalogue::new(Vec::new());
    let plugin = catalogue
        .transformation(&format!("io.confluent.connect.transforms.{class}"))
        .unwrap();
    let created = plugin.create(&serde_json::from_value(settings).unwrap());
    match created.and_then(|mut it| it.apply(Record::new("t", value))) {
        Ok(record) => record.map_or("dropped".to_owned(), |record| record.topic.to_string()),
        Err(error) => error.trace(),
    }
}

fn including(path: &str) -> Json {
    json!({ "filter.condition": path, "filter.type": "include" })
}

#[test]
fn a_path_decides_which_records_stay() {
    let (document, cases) = PATHS.split_once('\n').unwrap();
    let document = Data::schemaless(plain(&serde_json::from_str(document).unwrap()));
    for (result, path) in cases.lines().map(|line| line.split_once(' ').unwrap()) {
        for (kind, on_missing, stays) in [
            ("include", "exclude", result == "match"),
            ("exclude", "exclude", result == "mismatch"),
            ("exclude", "include", result != "match"),
        ] {
            let settings = json!({ "filter.condition": path, "filter.type": kind, "missing.or.null.behavior": on_missing });
            assert_eq!(
                apply("Filter$Value", settings, document.clone()),
                if stays { "t" } else { "dropped" },
                "{kind} {path}"
            );
        }
    }
}

#[test]
fn a_filter_reads_structs_and_drops_nothing_by_mistake() {
    let schema = Schema::structure()
        .field("at", Schema::timestamp())
        .field("f", Schema::float32())
        .build()
        .unwrap();
    let row = Data::new(
        schema,
        Value::Struct([Value::Timestamp(5), Value::Float32(0.1)].into()),
    );
    assert_eq!(
        apply(
            "Filter$Value",
            including("$[?(@.at < 6 && @.f == 0.1)]"),
            row.clone()
        ),
        "t"
    );
    assert!(
        apply("Filter$Key", including("$.at"), row.clone()).contains("missing.or.null.behavior")
    );
    assert!(
        apply("Filter$Value", including("$.at"), Data::schemaless("{}")).contains("JsonConverter")
    );

    let deep = format!("$[?{}", "(".repeat(100_000));
    for path in [
        "$.at == 5",
        "$[?(@.at = 5)]",
        "$[?(@.at == x)]",
        "$[?(@.at == 'é",
        "$[0:2]",
        "$..a..b",
        &deep,
    ] {
        assert!(
            apply("Filter$Value", including(path), row.clone()).contains("the JSONPath needs"),
            "{path:.30}"
        );
    }
}

#[test]
fn a_time_in_the_value_names_the_topic() {
    for (input, output, time, expected) in [
        ("", "yyyy.MM.dd", Value::from("2024-02-29"), "t-2024.02.29"),
        ("", "dd-HH", "2024-02-29T23:30:00".into(), "t-29-23"),
        ("", "dd-HH", "2024-02-29T23:30:00.5-02:00".into(), "t-01-01"),
        (
            "EEE MMM dd HH:mm:ss zzz yyyy",
            "YYYY-MM",
            "Thu Feb 29 10:00:00 GMT 2024".into(),
            "t-2024-02",
        ),
        ("yyyyMMdd", "yyyy", Value::Int64(20_240_229), "t-2024"),
        ("", "yyyy.MM.dd", Value::Date(1), "t-1970.01.02"),
        (
            "yyyy-MM-dd",
            "yyyy",
            "2024-13-01".into(),
            "`2024-13-01` is no time",
        ),
        ("", "yyyy", Value::Int64(5), "`5` is no time"),
        ("", "yyyy", Value::Null, "the value has none"),
    ] {
        let settings = json!({
            "message.timestamp.keys": "a,b,c", "message.timestamp.format": input, "topic.timestamp.format": output,
        });
        let found = apply(
            "MessageTimestampRouter",
            settings,
            Data::schemaless(Value::map([("b", Value::Null), ("c", time)])),
        );
        assert!(found.starts_with(expected), "{found}");
    }
}
