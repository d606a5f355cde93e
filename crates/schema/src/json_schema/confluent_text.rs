//! Prints a generated JSON Schema in the order of Confluent's converter, because a registry tells
//! JSON Schemas apart by their text.
//!
//! That order comes from the printer of the everit library, and from Java's `HashMap`.
use crate::document::{self, Content};
use base::ColdSort;
use serde_json::{Map, Value as Json};

/// Returns the text of a schema whose defaults are strings of JSON, in which numbers keep their
/// digits.
pub(super) fn print(schema: &Json) -> String {
    let Json::Object(keywords) = schema else {
        return schema.to_string();
    };
    let mut members = Vec::new();
    for keyword in order(keywords) {
        let text = match (keyword, &keywords[keyword]) {
            ("properties", Json::Object(properties)) if properties.is_empty() => continue,
            ("connect.parameters", Json::Object(map)) => parameters(map),
            ("properties", Json::Object(map)) => hash_map(
                map.iter()
                    .map(|(name, value)| (name.as_str(), print(value)))
                    .collect(),
            ),
            ("enum", Json::Array(symbols)) => {
                let mut symbols: Vec<_> = symbols
                    .iter()
                    .map(|it| (it.as_str().unwrap_or_default(), it.to_string()))
                    .collect();
                java::sort_in_hash_order(&mut symbols, name_of);
                array(
                    &symbols
                        .into_iter()
                        .map(|(_, text)| text)
                        .collect::<Vec<_>>(),
                )
            }
            ("oneOf", Json::Array(choices)) => {
                array(&choices.iter().map(print).collect::<Vec<_>>())
            }
            ("default", Json::String(text)) => document::Json::parse(text, false)
                .map_or_else(|_| text.clone(), |json| default(&json)),
            (_, other) => print(other),
        };
        members.push((keyword, text));
    }
    object(&members)
}

fn order(keywords: &Map<String, Json>) -> Vec<&'static str> {
    let annotations = [
        "title",
        "description",
        "default",
        "connect.index",
        "connect.version",
        "connect.type",
        "connect.parameters",
    ];

    let (first, last): (&[_], &[_]) = match (
        keywords.get("type").and_then(Json::as_str),
        keywords.get("additionalProperties"),
    ) {
        (Some("boolean"), _) => (&[], &["type"]),
        (_, Some(Json::Bool(_))) => (&["type", "additionalProperties"], &["properties"]),
        _ => (
            &["type", "enum"],
            &["oneOf", "items", "additionalProperties", "properties"],
        ),
    };
    [first, &annotations, last]
        .concat()
        .into_iter()
        .filter(|keyword| keywords.contains_key(*keyword))
        .collect()
}

/// They are printed from the copy of a map, which has only as many buckets as it needs.
fn parameters(map: &Map<String, Json>) -> String {
    let mut members: Vec<_> = map
        .iter()
        .map(|(name, value)| (name.as_str(), value.to_string()))
        .collect();
    java::sort_in_hash_order(&mut members, name_of);
    let buckets = (members.len() * 4).div_ceil(3).next_power_of_two();
    members.cold_sort_by_key(|(name, _)| {
        let hash = java::hash_code(name).cast_unsigned();
        (hash ^ (hash >> 16)) as usize % buckets
    });
    object(&members)
}

fn name_of<'a>(member: &'a (&str, String)) -> &'a str {
    member.0
}

fn default(json: &document::Json) -> String {
    match &json.content {
        Content::Number(digits) if digits.contains('.') && !digits.contains(['e', 'E']) => digits
            .trim_end_matches('0')
            .trim_end_matches('.')
            .to_owned(),
        Content::Array(elements) => array(&elements.iter().map(default).collect::<Vec<_>>()),
        Content::Object(members) => hash_map(
            members
                .iter()
                .map(|(name, value)| (name, default(value)))
                .collect(),
        ),
        _ => json.to_compact_text(),
    }
}

fn hash_map(mut members: Vec<(&str, String)>) -> String {
    java::sort_in_hash_order(&mut members, name_of);
    object(&members)
}

fn object(members: &[(&str, String)]) -> String {
    let members: Vec<_> = members
        .iter()
        .map(|(name, text)| format!("{}:{text}", Json::from(*name)))
        .collect();
    format!("{{{}}}", members.join(","))
}

fn array(elements: &[String]) -> String {
    format!("[{}]", elements.join(","))
}
