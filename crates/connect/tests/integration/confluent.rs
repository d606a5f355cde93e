//! Our converters for Avro, JSON Schema and Protobuf beside Confluent's, on the random cases that
//! `ConverterJudge.java` has run.
//!
//! Both use one registry, and write to different subjects. So equal ids mean that the generated
//! schemas are equal.

use crate::vectors::{find, settings, show_value, text};
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use connect::{Result, connector::Converter, convert};
use schema::data::{Data, Decimal, Kind, Schema, Value};
use serde_json::{Value as Json, json};
use std::{collections::BTreeSet, env, fs};

/// For these, Confluent's converter registers a schema that only some of the values fit.
const REFUSALS: [&str; 2] = [
    "directly inside a list",
    "have the name io.confluent.connect.avro.MapEntry",
];

#[test]
#[ignore = "needs Confluent's converters; run by cargo xtask interop converters"]
fn converters_agree_with_confluents() {
    let answers = fs::read_to_string(env::var("MAINSTEM_CONVERTER_ANSWERS").unwrap()).unwrap();
    let cases: Vec<Json> = answers
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let answered: Vec<_> = cases
        .iter()
        .filter(|case| case["read"].is_object())
        .collect();
    assert!(
        answered.len() * 10 > cases.len() * 8,
        "Confluent's converters have failed in too many cases"
    );

    let plugins = convert::all();
    let create = |class: &str, given: &Json| {
        let mut all = settings(given);
        all.insert("converter.type".to_owned(), "value".to_owned());
        find(&plugins, class).create(&all).unwrap()
    };
    let envelopes = create(
        "org.apache.kafka.connect.json.JsonConverter",
        &json!({ "replace.null.with.default": "false" }),
    );
    let mut problems = Vec::new();

    for case in &answered {
        let found = compare(
            case,
            &*create(text(&case["class"]), &case["settings"]),
            &*envelopes,
        );
        let found = found.unwrap_or_else(|error| vec![error.trace()]);
        problems.extend(found.iter().map(|problem| {
            format!(
                "{} {}: {problem}",
                text(&case["format"]),
                text(&case["topic"])
            )
        }));
    }

    assert!(problems.is_empty(), "{}", problems.join("\n"));
    println!("{} cases agree", answered.len());
}

fn compare(
    case: &Json,
    converter: &dyn Converter,
    envelopes: &dyn Converter,
) -> Result<Vec<String>> {
    let topic = text(&case["topic"]);
    let theirs = Bytes::from(BASE64_STANDARD.decode(text(&case["bytes"])).unwrap());
    let read = |bytes: &Bytes| {
        converter
            .decode(topic, Some(bytes))
            .map(|data| facts(&data))
    };
    let expected = &case["read"];
    let found = read(&theirs)?;
    let keys: BTreeSet<_> = [expected, &found]
        .iter()
        .flat_map(|it| it.as_object().unwrap().keys())
        .collect();
    let differing = keys
        .into_iter()
        .filter(|key| expected[key] != found[key] && !is_documented(case, key, &found[key]));
    let mut problems: Vec<_> = differing
        .map(|key| format!("{key} is {}, not {}", found[key], expected[key]))
        .collect();

    if let Some(envelope) = case["envelope"].as_str() {
        let data = envelopes.decode(topic, Some(&envelope.to_owned().into()))?;
        let ours = match converter.encode(&format!("{topic}-ours"), &data) {
            Err(error) if REFUSALS.iter().any(|it| error.trace().contains(it)) => {
                return Ok(problems);
            }
            encoded => encoded?.unwrap(),
        };

        // The entries of a map have no order, and Confluent's converter gives an unsigned wrapper
        // more bytes than it needs.
        let has_one_form = !["\"map\"", "\"uint32\"", "\"fixed32\""]
            .iter()
            .any(|it| envelope.contains(it));
        if ours[..5] != theirs[..5] {
            problems.push("the generated schema differs".to_owned());
        } else if read(&ours)? != found || has_one_form && ours != theirs {
            problems.push(format!("the record is {ours:?}, not {theirs:?}"));
        }
    }
    Ok(problems)
}

/// Whether `docs/reference/converter-settings.md` names the difference.
fn is_documented(case: &Json, key: &str, ours: &Json) -> bool {
    let ours = ours.as_str().unwrap_or_default();
    let theirs = case["read"][key].as_str().unwrap_or_default();
    let number = |text: &str| {
        text.split_once(' ')?
            .1
            .parse::<Decimal>()
            .ok()?
            .with_scale(9)
    };

    let (fact, path) = key.split_once(' ').unwrap();
    match (text(&case["format"]), fact) {
        (_, "version") if path.is_empty() => {
            case["read"][key].is_null() || case["settings"]["use.latest.version"] == "true"
        }
        ("PROTOBUF", "optional" | "parameter") => true,
        ("PROTOBUF", "name") => theirs
            .replace('_', "")
            .to_lowercase()
            .starts_with("connectdefault"),
        ("PROTOBUF", "type") => theirs == "INT32" && ["INT8", "INT16"].contains(&ours),
        ("PROTOBUF", "value") if ours == "null" => path
            .rsplit('/')
            .next()
            .is_some_and(|key| key.contains(['"', ' '])),
        ("PROTOBUF", "value") if theirs.starts_with("int32") => number(ours) == number(theirs),
        ("JSON", "default" | "value") if theirs.starts_with("decimal") => {
            number(ours) == number(theirs)
        }
        ("AVRO", "default") => has_lost_default(&case["read"], path),
        _ => false,
    }
}

/// Whether a path is in the default of a map or an array that Confluent's converter cannot read
/// back.
fn has_lost_default(theirs: &Json, path: &str) -> bool {
    match theirs[format!("type {path}")].as_str() {
        Some(kind) => {
            ["MAP", "ARRAY"].contains(&kind) && theirs[format!("default {path}")] == "null"
        }
        // It reads optional items as null.
        None if theirs[format!("default {path}")] == "null" => true,
        None => path
            .rsplit_once('/')
            .is_some_and(|(parent, _)| has_lost_default(theirs, parent)),
    }
}

/// Returns what `describe` of the judge does.
fn facts(data: &Data) -> Json {
    let mut facts = json!({});
    let schema = data.schema.as_ref().unwrap();
    describe_schema(&mut facts, "", schema);
    describe_value(&mut facts, "value ", schema, &data.value);
    facts
}

fn describe_schema(facts: &mut Json, path: &str, schema: &Schema) {
    facts[format!("type {path}")] = schema.kind().name().into();
    facts[format!("optional {path}")] = schema.is_optional().into();
    facts[format!("name {path}")] = schema.name().into();
    facts[format!("version {path}")] = schema.version().into();
    facts[format!("doc {path}")] = schema.doc().into();
    for (name, value) in schema.parameters() {
        facts[format!("parameter {path} {name}")] = value.as_str().into();
    }

    describe_value(
        facts,
        &format!("default {path}"),
        schema,
        schema.default().unwrap_or(&Value::Null),
    );

    match schema.kind() {
        Kind::Struct(fields) => {
            fields
                .iter()
                .for_each(|it| describe_schema(facts, &format!("{path}/{}", it.name), &it.schema));
        }
        Kind::Array(inner) | Kind::Map(_, inner) => {
            describe_schema(facts, &format!("{path}/*"), inner);
        }
        _ => {}
    }
}

fn describe_value(facts: &mut Json, path: &str, schema: &Schema, value: &Value) {
    let mut inner = |step: &str, schema: &Schema, value| {
        describe_value(facts, &format!("{path}/{step}"), schema, value);
    };
    let fact = match (schema.kind(), value) {
        (Kind::Struct(fields), Value::Struct(values)) => {
            fields
                .iter()
                .zip(values)
                .for_each(|(field, value)| inner(&field.name, &field.schema, value));
            "struct".into()
        }
        (Kind::Map(_, schema), Value::Map(entries)) => {
            entries
                .iter()
                .for_each(|(key, value)| inner(&show_value(key), schema, value));
            entries.len().into()
        }
        (Kind::Array(schema), Value::Array(values)) => {
            values
                .iter()
                .enumerate()
                .for_each(|(index, value)| inner(&index.to_string(), schema, value));
            values.len().into()
        }
        _ => show_value(value).into(),
    };
    facts[path] = fact;
}
