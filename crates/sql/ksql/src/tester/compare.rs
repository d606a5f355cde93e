//! Compares the records of topics with those that a test expects.
use super::{
    Bench,
    records::{Part, headers, parts, record, shown, window_bytes},
};
use base::CollectOrdered;
use ksql_plan::{
    catalogue::{Format, Source},
    text::SqlType,
};
use schema::{data::Decimal, registry::Registry};
use serde_json::Value;
use std::{collections::BTreeSet, sync::Arc};
use streams::InputRecord;

type Result<T> = std::result::Result<T, String>;

/// By how much a DOUBLE may differ, as in ksqlDB's tests.
const TOLERANCE: f64 = 1e-6;

impl Bench {
    /// Sends records with the fields `topic`, `key`, `value`, `timestamp`, `window` and `headers`.
    pub fn feed(&mut self, inputs: &[Value]) -> Result<()> {
        for input in inputs {
            let topic = input["topic"].as_str().ok_or("an input has no topic")?;
            if self.source_of(topic).is_none() {
                return Err(format!(
                    "no stream or table reads the topic {topic} of the input {input}"
                ));
            }
            let record = record(input, self.source_of(topic), &self.registry())
                .map_err(|error| format!("input {input}: {error}"))?;
            self.send(topic, &record)
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Compares the topics that are named with what they should hold.
    pub fn compare(&self, expected: &[Value]) -> Result<()> {
        self.compare_all(expected, &|topic| self.records(topic).cloned().collect())
    }

    /// Compares the topics of any cluster that has the same streams and tables.
    pub fn compare_all(
        &self,
        expected: &[Value],
        records: &dyn Fn(&str) -> Vec<InputRecord>,
    ) -> Result<()> {
        if let Some(record) = expected.iter().find(|record| !record["topic"].is_string()) {
            return Err(format!("the output {record} has no topic"));
        }
        let log = self.log();
        let registry = self.registry();
        let names: BTreeSet<&str> = expected
            .iter()
            .filter_map(|record| record["topic"].as_str())
            .collect_set();

        for topic in names {
            let wanted: Vec<&Value> = expected
                .iter()
                .filter(|record| record["topic"] == topic)
                .collect();
            let found = records(topic);
            let source = self.source_of(topic);
            let shown: Vec<String> = found
                .iter()
                .map(|record| shown(record, source, &registry))
                .collect();

            if found.len() != wanted.len() {
                let found = found.len();
                let wanted = wanted.len();
                return Err(format!(
                    "{topic} has {found} records and not {wanted}: {shown:?} {log:?}"
                ));
            }

            for (place, (record, wanted)) in found.iter().zip(wanted).enumerate() {
                same(record, wanted, source, &registry).map_err(|problem| {
                    format!(
                        "record {place} of {topic}: {problem}\nfound  {}\nwanted {wanted} {log:?}",
                        shown[place]
                    )
                })?;
            }
        }
        Ok(())
    }
}

fn same(
    record: &InputRecord,
    wanted: &Value,
    source: Option<&Source>,
    registry: &Arc<dyn Registry>,
) -> Result<()> {
    let Some(source) = source else {
        return Err("no stream or table has this topic".to_owned());
    };
    let (key, value) = parts(record, Some(source), registry);
    let formats = &source.formats;
    for (name, found, format, part) in [
        (
            "key",
            key,
            formats.key_format.format,
            Part::key(source, registry)?,
        ),
        (
            "value",
            value,
            formats.value_format.format,
            Part::value(source, registry)?,
        ),
    ] {
        let is_equal = match &wanted[name] {
            // Cases write a single number without quotes.
            scalar @ (Value::Number(_) | Value::Bool(_)) if format == Format::Delimited => {
                found.as_str() == Some(&scalar.to_string())
            }
            wanted => equal_as(&found, wanted, Some(&part.kind())),
        };
        if !is_equal {
            return Err(format!("the {name} differs"));
        }
    }

    if wanted["window"].is_object() && !is_in_window(record, &wanted["window"], source) {
        return Err("the window differs".to_owned());
    }
    if wanted["headers"].is_array() && headers(&wanted["headers"])? != record.headers {
        return Err(format!("the headers differ: they are {:?}", record.headers));
    }

    match wanted["timestamp"].as_i64() {
        Some(timestamp) if timestamp != record.timestamp => Err("the timestamp differs".to_owned()),
        _ => Ok(()),
    }
}

/// Compares the bounds that a key has: the start, and the end of a session.
fn is_in_window(record: &InputRecord, window: &Value, source: &Source) -> bool {
    let length = window_bytes(Some(source));
    let key = record.key.as_deref().unwrap_or_default();
    let Some(bounds) = key.len().checked_sub(length).map(|start| &key[start..]) else {
        return false;
    };
    let has = |name: &str, found: Option<&[u8; 8]>| {
        window[name]
            .as_i64()
            .is_none_or(|wanted| found == Some(&wanted.to_be_bytes()))
    };
    length > 0
        && has("start", bounds.last_chunk())
        && (length == 8 || has("end", bounds.first_chunk()))
}

/// Compares JSON as ksqlDB's tests do: numbers by value, fields by name or by name in upper case.
///
/// Numbers with a fraction may differ by less than 0.000001.
pub fn equal(found: &Value, wanted: &Value) -> bool {
    equal_as(found, wanted, None)
}

/// Compares values of a type. Of all numbers, only a DOUBLE may differ a little.
fn equal_as(found: &Value, wanted: &Value, kind: Option<&SqlType>) -> bool {
    match (found, wanted) {
        (Value::Number(_), Value::Number(_) | Value::String(_)) => {
            equal_numbers(found, wanted, kind)
        }
        // A number with more digits than a DOUBLE has.
        (Value::String(_), Value::Number(_) | Value::String(_))
            if matches!(kind, Some(SqlType::Decimal { .. } | SqlType::Double)) =>
        {
            found == wanted || equal_numbers(found, wanted, kind)
        }
        (Value::Array(found), Value::Array(wanted)) => {
            let item = if let Some(SqlType::Array(item)) = kind {
                Some(&**item)
            } else {
                None
            };
            found.len() == wanted.len()
                && found
                    .iter()
                    .zip(wanted)
                    .all(|(found, wanted)| equal_as(found, wanted, item))
        }
        (Value::Object(found), Value::Object(wanted)) => {
            let present = found.iter().filter(|(_, value)| !value.is_null()).count();
            let expected = wanted.iter().filter(|(_, value)| !value.is_null()).count();
            present == expected
                && wanted.iter().all(|(name, value)| {
                    let found = found.get(name).or_else(|| found.get(&name.to_uppercase()));
                    equal_as(
                        found.unwrap_or(&Value::Null),
                        value,
                        kind.and_then(|kind| member(kind, name)),
                    )
                })
        }
        _ => found == wanted,
    }
}

fn member<'a>(kind: &'a SqlType, name: &str) -> Option<&'a SqlType> {
    match kind {
        SqlType::Map(_, values) => Some(values),
        SqlType::Struct(fields) => {
            let field = fields.iter().find(|field| field.name == name);
            field
                .or_else(|| fields.iter().find(|it| it.name.eq_ignore_ascii_case(name)))
                .map(|it| &it.kind)
        }
        _ => None,
    }
}

fn equal_numbers(found: &Value, wanted: &Value, kind: Option<&SqlType>) -> bool {
    let digits = |number: &Value| {
        number
            .as_str()
            .map_or_else(|| number.to_string(), str::to_owned)
    };
    let is_double = kind.map_or(found.is_f64() || wanted.is_f64(), |kind| {
        *kind == SqlType::Double
    });
    let found = digits(found);
    let wanted = digits(wanted);
    if is_double {
        let numbers = found.parse::<f64>().ok().zip(wanted.parse::<f64>().ok());
        return numbers.is_some_and(|(a, b)| a.total_cmp(&b).is_eq() || (a - b).abs() < TOLERANCE);
    }

    let numbers = found
        .parse::<Decimal>()
        .ok()
        .zip(wanted.parse::<Decimal>().ok());
    numbers.is_some_and(|(found, wanted)| found.compare(&wanted).is_eq())
}
