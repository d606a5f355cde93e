//! Pure: reads a response without rounding its numbers, and derives the schema of a record.

use connect_api::{Error, Result, process::max_decoded_bytes};
use schema::{
    data::{Data, Decimal, Schema, Value},
    json::{self, Dialect, Reader, Token},
};

/// Maximum nesting of arrays and objects.
const MAX_DEPTH: usize = 100;

/// Any worker takes so many values in a response. No response of the default size has more.
const ALWAYS_ALLOWED_VALUES: usize = 5_000_000;
/// A larger response may have more values, if they fit the memory or are of ordinary density.
const MIN_BYTES_PER_VALUE: usize = 8;

pub(super) fn parse(body: &[u8]) -> Result<Value> {
    let mut reader = Reader::new(body, &Dialect::CONNECT);
    let mut budget = ALWAYS_ALLOWED_VALUES
        .max(body.len() / MIN_BYTES_PER_VALUE)
        .max(max_decoded_bytes() / size_of::<Value>());
    let value = read(&mut reader, 0, &mut budget)?;
    reader.finish().map_err(invalid)?;
    Ok(value)
}

fn invalid(error: json::Error) -> Error {
    Error::new("the response is not JSON; check the URL").because(error)
}

fn read(reader: &mut Reader<'_>, depth: usize, budget: &mut usize) -> Result<Value> {
    *budget = budget.checked_sub(1).ok_or_else(|| {
        Error::new("the response has too many values; ask for smaller pages, or add memory")
    })?;
    if depth > MAX_DEPTH {
        return Err(Error::new(format!(
            "the response has more than {MAX_DEPTH} levels"
        )));
    }

    let mut first = true;
    Ok(match reader.token().map_err(invalid)? {
        Token::Null => Value::Null,
        Token::Boolean(truth) => truth.into(),
        Token::String(text) => Value::string(text),
        Token::Number(text) => number(text)?,
        Token::Array => {
            let mut items = Vec::new();
            while reader.element(&mut first).map_err(invalid)? {
                items.push(read(reader, depth + 1, budget)?);
            }
            Value::Array(items.into())
        }
        Token::Object => {
            let mut entries = Vec::new();
            while let Some(name) = reader.key(&mut first).map_err(invalid)? {
                entries.push((Value::string(name), read(reader, depth + 1, budget)?));
            }
            Value::unique_map(entries.into())
        }
    })
}

fn number(text: &str) -> Result<Value> {
    if let Ok(whole) = text.parse::<i64>() {
        return Ok(whole.into());
    }
    let exact: Decimal = text.parse()?;
    let is_exact = |float: &f64| {
        exact.is_zero()
            || float.is_normal()
                && format!("{float:e}")
                    .parse::<Decimal>()
                    .is_ok_and(|it| exact.compare(&it).is_eq())
    };

    let float = text
        .parse::<f64>()
        .ok()
        .filter(|_| text.contains(['.', 'e', 'E']))
        .filter(is_exact);
    Ok(float.map_or_else(|| exact.into(), Value::Float64))
}

/// Follows a JSON Pointer (RFC 6901).
pub(super) fn find<'a>(value: &'a Value, pointer: &str) -> Option<&'a Value> {
    pointer
        .split('/')
        .skip(1)
        .try_fold(value, |parent, step| match parent {
            Value::Array(items) => items.get(step.parse::<usize>().ok()?),
            _ => parent.entry(&step.replace("~1", "/").replace("~0", "~")),
        })
}

/// Like [`find`], but frees the rest of the value.
pub(super) fn extract(value: Value, pointer: &str) -> Option<Value> {
    pointer
        .split('/')
        .skip(1)
        .try_fold(value, |parent, step| match parent {
            Value::Array(items) => items.into_iter().nth(step.parse().ok()?),
            Value::Map(entries) => {
                let name = step.replace("~1", "/").replace("~0", "~");
                let mut entries = entries.into_iter();
                Some(
                    entries
                        .find(|(key, _)| key.as_str() == Some(name.as_str()))?
                        .1,
                )
            }
            _ => None,
        })
}

/// Does not depend on the order of members. Offsets store it, so the formula must not change.
pub(super) fn checksum(value: &Value) -> u64 {
    let pair = |a: u64, b: u64| digest([a.to_be_bytes(), b.to_be_bytes()].as_flattened());
    match value {
        Value::Array(items) => items.iter().map(checksum).fold(0, pair),
        Value::Map(entries) => entries
            .iter()
            .map(|(name, value)| pair(checksum(name), checksum(value)))
            .fold(1, u64::wrapping_add),
        Value::String(text) => !digest(text.as_str().as_bytes()),
        scalar => digest(scalar.to_string().as_bytes()),
    }
}

/// Returns the first 64 bits of SHA-256.
pub(super) fn digest(bytes: &[u8]) -> u64 {
    let whole = ring::digest::digest(&ring::digest::SHA256, bytes);
    whole
        .as_ref()
        .first_chunk()
        .map_or(0, |first| u64::from_be_bytes(*first))
}

/// Derives the schemas of one entity's records. A null or an empty array gets the type that its
/// field has in other records.
#[derive(Default)]
pub(super) struct Schemas {
    /// A record like the last one, with as few nulls as possible.
    sample: Value,
}

impl Schemas {
    pub(super) fn learn(&mut self, values: &[Value]) {
        for value in values {
            fill(&mut self.sample, value);
        }
    }

    /// Turns objects into structs. A value that no schema holds unchanged, such as `[1, "a"]`, gets
    /// none.
    pub(super) fn apply(&self, value: Value) -> Data {
        match schema_of(&[&value, &self.sample]).or_else(|| schema_of(&[&value])) {
            Some(schema) => Data::new(schema.with_optional(value.is_null()), with_structs(value)),
            None => Data::schemaless(value),
        }
    }
}

fn fill(sample: &mut Value, value: &Value) {
    if !value.is_null() && !is_alike(sample, value) {
        sample.clone_from(value);
    }
    match (sample, value) {
        (Value::Map(known), Value::Map(entries)) => {
            known
                .iter_mut()
                .zip(entries)
                .for_each(|(known, entry)| fill(&mut known.1, &entry.1));
        }
        (Value::Array(known), Value::Array(items)) => {
            let mut element = known.first_mut().map(std::mem::take).unwrap_or_default();
            items.iter().for_each(|item| fill(&mut element, item));
            *known = Box::new([element]);
        }
        _ => {}
    }
}

/// Returns one schema for all these values. Nulls alone are strings.
fn schema_of(values: &[&Value]) -> Option<Schema> {
    let values: Vec<_> = values
        .iter()
        .copied()
        .filter(|value| !value.is_null())
        .collect();
    if !values.windows(2).all(|pair| is_alike(pair[0], pair[1])) {
        return None;
    }

    let schema = match values.first() {
        Some(Value::Boolean(_)) => Schema::boolean(),
        Some(Value::Int64(_)) => Schema::int64(),
        Some(Value::Float64(_)) => Schema::float64(),
        // With this parameter, JsonConverter writes a number and not Base64.
        Some(Value::Decimal(number)) => {
            Schema::decimal(number.scale()).with_parameter("mainstem.json.number", "true")
        }
        Some(Value::Array(_)) => {
            let items: Vec<_> = values
                .iter()
                .filter_map(|value| value.as_array())
                .flatten()
                .collect();
            Schema::array(schema_of(&items)?)
        }
        Some(Value::Map(entries)) => {
            let mut builder = Schema::structure();
            for (index, (name, _)) in entries.iter().enumerate() {
                let members: Vec<_> = values
                    .iter()
                    .filter_map(|value| Some(&value.as_map()?[index].1))
                    .collect();
                builder = builder.field(name.as_str()?, schema_of(&members)?);
            }
            builder.build().ok()?
        }
        _ => Schema::string(),
    };
    Some(schema.optional())
}

fn is_alike(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Map(a), Value::Map(b)) => a
            .iter()
            .map(|(name, _)| name)
            .eq(b.iter().map(|(name, _)| name)),
        (Value::Decimal(a), Value::Decimal(b)) => a.scale() == b.scale(),
        _ => std::mem::discriminant(a) == std::mem::discriminant(b),
    }
}

fn with_structs(value: Value) -> Value {
    match value {
        Value::Array(items) => Value::array(items.into_iter().map(with_structs)),
        Value::Map(entries) => Value::Struct(
            entries
                .into_iter()
                .map(|(_, value)| with_structs(value))
                .collect(),
        ),
        scalar => scalar,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_changes_no_value() {
        for (text, expected) in [
            (
                r#"{"a":0.1,"b":0.12345678901234567891,"c":18446744073709551616}"#,
                "Struct{a=0.1,b=0.12345678901234567891,c=18446744073709551616}",
            ),
            (
                r#"{"a":[{"b":null},{"b":1}]}"#,
                "Struct{a=[Struct{}, Struct{b=1}]}",
            ),
            (r#"{"a":[{"b":1},{"c":1}]}"#, "{a=[{b=1}, {c=1}]}"),
            (r#"{"a":[1,"x"]}"#, "{a=[1, x]}"),
        ] {
            let data = Schemas::default().apply(parse(text.as_bytes()).unwrap());
            data.schema
                .iter()
                .for_each(|schema| schema.validate(&data.value).unwrap());
            assert_eq!(data.to_string(), expected);
        }

        for text in ["<html>", "{} {}", &"[".repeat(100_000)] {
            assert!(parse(text.as_bytes()).is_err());
        }
    }

    #[test]
    fn a_null_keeps_the_type_that_its_field_has_elsewhere() {
        let values = [r#"{"a":null,"b":[1]}"#, r#"{"a":1,"b":[]}"#]
            .map(|text| parse(text.as_bytes()).unwrap());
        let mut schemas = Schemas::default();
        schemas.learn(&values);
        let [first, second] = values.map(|value| schemas.apply(value).schema);
        assert!(first.is_some() && first == second);
    }

    #[test]
    fn a_checksum_ignores_only_the_order_of_members() {
        let [a, same, other] = [r#"{"a":1,"b":2}"#, r#"{"b":2,"a":1}"#, r#"{"a":2,"b":1}"#]
            .map(|text| checksum(&parse(text.as_bytes()).unwrap()));
        assert!(a == same && a != other);
    }
}
