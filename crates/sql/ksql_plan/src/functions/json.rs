//! Functions of text that is JSON.
use super::{Call, Function, form, function, lenient};
use crate::{
    eval::RowError,
    json::{Dates, Json, write},
    text::SqlType,
};
use schema::data::Value;

type Result = std::result::Result<Value, RowError>;

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("JSON", name, about, forms);
    vec![
        define(
            "EXTRACTJSONFIELD",
            "The value at a JSONPath such as $.names[0].first, as a string.",
            vec![form("(json STRING, path STRING) -> STRING", extract)],
        ),
        define(
            "IS_JSON_STRING",
            "Whether a string is valid JSON.",
            vec![lenient("(text STRING) -> BOOLEAN", |call| {
                let Some(text) = call.values[0].as_str() else {
                    return Ok(Value::Boolean(false));
                };
                Ok(Value::Boolean(Json::parse(affordable(call, text)?).is_ok()))
            })],
        ),
        define(
            "JSON_ARRAY_CONTAINS",
            "Whether a JSON array contains an element.",
            vec![lenient("(json STRING, element T) -> BOOLEAN", contains)],
        ),
        define(
            "JSON_ARRAY_LENGTH",
            "The length of a JSON array; NULL for other values.",
            vec![form(
                "(json STRING) -> INTEGER",
                |call| match Json::parse_start(affordable(call, call.text(0)?)?)? {
                    Json::Array(items) => Ok(Value::Int32(items.len() as i32)),
                    _ => Ok(Value::Null),
                },
            )],
        ),
        define(
            "JSON_CONCAT",
            "Merges JSON objects into one object, and other values into one array.",
            vec![form("(jsons STRING...) -> STRING", concat)],
        ),
        define(
            "JSON_ITEMS",
            "The elements of a JSON array, each as JSON.",
            vec![form(
                "(json STRING) -> ARRAY<STRING>",
                |call| match Json::parse_start(affordable(call, call.text(0)?)?)? {
                    Json::Array(items) => Ok(Value::array(
                        items.iter().map(|item| item.to_string().into()),
                    )),
                    _ => Ok(Value::Null),
                },
            )],
        ),
        define(
            "JSON_KEYS",
            "The keys of a JSON object.",
            vec![form(
                "(json STRING) -> ARRAY<STRING>",
                |call| match Json::parse_start(affordable(call, call.text(0)?)?)? {
                    Json::Object(fields) => Ok(Value::array(
                        fields.iter().map(|(name, _)| Value::from(&**name)),
                    )),
                    _ => Ok(Value::Null),
                },
            )],
        ),
        define(
            "JSON_RECORDS",
            "A JSON object as a map whose values are strings, or else JSON.",
            vec![form(
                "(json STRING) -> MAP<STRING, STRING>",
                |call| match Json::parse_start(affordable(call, call.text(0)?)?)? {
                    Json::Object(fields) => {
                        let entry = |(name, value): &(std::borrow::Cow<'_, str>, Json<'_>)| {
                            (Value::from(&**name), unquoted(value))
                        };
                        Ok(Value::unique_map(fields.iter().map(entry).collect()))
                    }
                    _ => Ok(Value::Null),
                },
            )],
        ),
        define(
            "TO_JSON_STRING",
            "Serializes a value as JSON.",
            vec![lenient("(value T) -> STRING", |call| {
                let kind = call.site.kinds[0].clone().unwrap_or(SqlType::String);
                let mut json = String::new();
                write(&mut json, &call.values[0], &kind, Dates::Text)?;
                Ok(sorted(Json::parse(affordable(call, &json)?)?)
                    .to_string()
                    .into())
            })],
        ),
    ]
}

/// Returns a JSON text or path if the budget has room for its parsed form.
fn affordable<'t>(call: &Call<'_>, text: &'t str) -> std::result::Result<&'t str, RowError> {
    call.check_parts(text.len(), || count_parts(text))
        .map(|()| text)
}

fn count_parts(text: &str) -> usize {
    text.bytes().filter(|byte| b",:.[{".contains(byte)).count()
}

fn extract(call: &mut Call<'_>) -> Result {
    let json = Json::parse_start(affordable(call, call.text(0)?)?)?;
    let mut position = Some(&json);
    for step in steps(affordable(call, call.text(1)?)?)? {
        position = match (position, step) {
            (Some(Json::Array(items)), Step::Index(index)) => items.get(index),
            (Some(Json::Array(items)), Step::Name(name)) => {
                name.parse().ok().and_then(|index: usize| items.get(index))
            }
            (Some(object @ Json::Object(_)), Step::Name(name)) => object.get(&name),
            (Some(object @ Json::Object(_)), Step::Index(index)) => object.get(&index.to_string()),
            _ => None,
        };
    }
    Ok(position.map_or(Value::Null, unquoted))
}

fn unquoted(json: &Json<'_>) -> Value {
    match json {
        Json::String(text) => Value::from(&**text),
        other => other.to_string().into(),
    }
}

/// Sorts the members of all objects by their names.
fn sorted(json: Json<'_>) -> Json<'_> {
    match json {
        Json::Array(items) => Json::Array(items.into_iter().map(sorted).collect()),
        Json::Object(mut fields) => {
            fields.sort_by(|(left, _), (right, _)| left.cmp(right));
            Json::Object(
                fields
                    .into_iter()
                    .map(|(name, value)| (name, sorted(value)))
                    .collect(),
            )
        }
        scalar => scalar,
    }
}

enum Step {
    Name(String),
    Index(usize),
}

/// Reads a path such as `$.a[0]["b c"]`.
fn steps(path: &str) -> std::result::Result<Vec<Step>, RowError> {
    let invalid = || RowError::from(format!("Invalid JSON path: {path}"));
    let mut rest = path.strip_prefix('$').ok_or_else(invalid)?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        if let Some(name) = rest.strip_prefix('.') {
            let end = name.find(['.', '[']).unwrap_or(name.len());
            if end == 0 {
                return Err(invalid());
            }
            steps.push(Step::Name(name[..end].to_owned()));
            rest = &name[end..];
        } else {
            let inner = rest.strip_prefix('[').ok_or_else(invalid)?;
            let quote = inner
                .chars()
                .next()
                .filter(|quote| matches!(quote, '"' | '\''));
            let (step, behind) = match quote {
                Some(quote) => {
                    let (name, behind) = inner[1..].split_once(quote).ok_or_else(invalid)?;
                    (
                        Step::Name(name.to_owned()),
                        behind.strip_prefix(']').ok_or_else(invalid)?,
                    )
                }
                None => {
                    let (index, behind) = inner.split_once(']').ok_or_else(invalid)?;
                    (
                        Step::Index(index.trim().parse().map_err(|_| invalid())?),
                        behind,
                    )
                }
            };
            steps.push(step);
            rest = behind;
        }
    }
    Ok(steps)
}

fn contains(call: &mut Call<'_>) -> Result {
    let Some(text) = call.values[0].as_str() else {
        return Ok(Value::Boolean(false));
    };
    let Ok(Json::Array(items)) = Json::parse_start(affordable(call, text)?) else {
        return Ok(Value::Boolean(false));
    };

    let wanted = &call.values[1];
    let same = |item: &Json<'_>| match (item, wanted) {
        (Json::Null, Value::Null) => true,
        (Json::Boolean(item), Value::Boolean(wanted)) => item == wanted,
        (Json::String(item), Value::String(wanted)) => **item == **wanted,
        (Json::Number(item), Value::Int32(_) | Value::Int64(_)) => {
            item.parse::<i64>().ok() == wanted.as_i64()
        }
        (Json::Number(item), Value::Float64(wanted)) => {
            item.contains(['.', 'e', 'E']) && item.parse::<f64>().ok() == Some(*wanted)
        }
        (Json::Number(item), Value::Decimal(wanted)) => item
            .parse::<schema::data::Decimal>()
            .is_ok_and(|item| item.compare(wanted).is_eq()),
        _ => false,
    };
    Ok(Value::Boolean(items.iter().any(same)))
}

fn concat(call: &mut Call<'_>) -> Result {
    let texts = call.values.iter().filter_map(Value::as_str);
    call.check_parts(texts.clone().map(str::len).sum(), || {
        texts.map(count_parts).sum()
    })?;

    let mut values = Vec::with_capacity(call.values.len());
    for position in 0..call.values.len() {
        values.push(Json::parse(call.text(position)?)?);
    }
    if let [only] = &values[..] {
        return Ok(only.to_string().into());
    }

    if values.iter().all(|value| matches!(value, Json::Object(_))) {
        let mut all: Vec<(std::borrow::Cow<'_, str>, Json<'_>)> = Vec::new();
        for value in values {
            let Json::Object(fields) = value else {
                continue;
            };
            for (name, value) in fields {
                call.scratch
                    .budget
                    .count_work(all.len() * size_of::<usize>())?;
                match all.iter_mut().find(|(known, _)| *known == name) {
                    Some(known) => known.1 = value,
                    None => all.push((name, value)),
                }
            }
        }
        return Ok(Json::Object(all).to_string().into());
    }

    let items = values.into_iter().flat_map(|value| match value {
        Json::Array(items) => items,
        other => vec![other],
    });
    Ok(Json::Array(items.collect()).to_string().into())
}
