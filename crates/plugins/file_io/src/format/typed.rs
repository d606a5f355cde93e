//! Gives text and plain JSON the types of a schema. Nothing is guessed: `1,5` and `01/02/2024` need
//! a setting or are errors.

use super::{excerpt, json};
use java::time::DateTimeFormatter;
use jiff::{Timestamp, civil, tz::TimeZone};
use schema::data::{Decimal, Kind, Logical, Schema, Text, Value};

/// How dates and times are written, beside ISO 8601.
pub struct Dates {
    pub formats: Vec<DateTimeFormatter>,
    pub zone: TimeZone,
}

impl Default for Dates {
    fn default() -> Self {
        Self {
            formats: Vec::new(),
            zone: TimeZone::UTC,
        }
    }
}

impl Dates {
    fn timestamp(&self, text: &str) -> Option<i64> {
        let declared = self
            .formats
            .iter()
            .find_map(|format| format.parse_timestamp(text, &self.zone).ok());
        let local = || {
            self.zone
                .to_timestamp(text.parse::<civil::DateTime>().ok()?)
                .ok()
        };
        declared.or_else(|| {
            Some(
                text.parse::<Timestamp>()
                    .ok()
                    .or_else(local)?
                    .as_millisecond(),
            )
        })
    }

    fn date(&self, text: &str) -> Option<i32> {
        let declared = self
            .formats
            .iter()
            .find_map(|format| format.parse_date(text).ok());
        declared.or_else(|| text.parse().ok().map(java::time::days))
    }

    fn time(&self, text: &str) -> Option<i32> {
        let declared = self
            .formats
            .iter()
            .find_map(|format| format.parse_time(text).ok());
        let since_midnight = || {
            text.parse::<civil::Time>()
                .ok()
                .map(|time| time.duration_since(civil::Time::MIN))
        };
        declared.or_else(|| since_midnight()?.as_millis().try_into().ok())
    }
}

/// Returns the value of a field that has none.
pub(super) fn absent(schema: &Schema) -> Result<Value, String> {
    match schema.default() {
        _ if schema.is_optional() => Ok(Value::Null),
        Some(default) => Ok(default.clone()),
        None => Err("has no value, and is not optional".to_owned()),
    }
}

/// Parses a text. The error is the rest of a sentence about its field.
pub fn from_text(schema: &Schema, whole: &str, dates: &Dates) -> Result<Value, String> {
    let text = whole.trim();
    // Rust also reads `inf` and `nan`, and makes infinity of a number that is too large.
    let is_special = matches!(text, "NaN" | "Infinity" | "-Infinity");
    let value = match (schema.logical(), schema.kind()) {
        (_, Kind::String) => Some(Value::string(whole)),
        _ if text.is_empty() => return absent(schema),
        (Some(Logical::Decimal { scale }), _) => {
            let is_short = text.len() <= 1000
                && text
                    .split_once(['e', 'E'])
                    .is_none_or(|(_, power)| power.len() <= 4);
            is_short
                .then(|| text.parse::<Decimal>().ok()?.with_scale(scale))
                .flatten()
                .map(Value::from)
        }
        (Some(Logical::Date), _) => dates.date(text).map(Value::Date),
        (Some(Logical::Time), _) => dates.time(text).map(Value::Time),
        (Some(Logical::Timestamp), _) => dates.timestamp(text).map(Value::Timestamp),
        (_, Kind::Int8) => text.parse().ok().map(Value::Int8),
        (_, Kind::Int16) => text.parse().ok().map(Value::Int16),
        (_, Kind::Int32) => text.parse().ok().map(Value::Int32),
        (_, Kind::Int64) => text.parse().ok().map(Value::Int64),
        (_, Kind::Float32) => text
            .parse()
            .ok()
            .filter(|it: &f32| it.is_finite() || is_special)
            .map(Value::Float32),
        (_, Kind::Float64) => text
            .parse()
            .ok()
            .filter(|it: &f64| it.is_finite() || is_special)
            .map(Value::Float64),
        (_, Kind::Boolean) => match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "1" => Some(true.into()),
            "false" | "no" | "0" => Some(false.into()),
            _ => None,
        },
        (_, Kind::Bytes) => Some(whole.as_bytes().into()),
        (_, Kind::Array(_) | Kind::Map(..) | Kind::Struct(_)) => None,
    };
    value.ok_or_else(|| format!("is {}, which is no {}", excerpt(whole), type_name(schema)))
}

/// Converts plain JSON, whose numbers with a fraction are decimals. Members that the schema does
/// not name are left out.
pub(super) fn from_json(schema: &Schema, value: &Value, dates: &Dates) -> Result<Value, String> {
    Ok(match (schema.kind(), value) {
        (_, Value::Null) => absent(schema)?,
        (Kind::Struct(fields), Value::Map(members)) => {
            let mut found = vec![&Value::Null; fields.len()];
            for (name, member) in members {
                if let Some(field) = name.as_str().and_then(|name| fields.named(name)) {
                    found[field.index] = member;
                }
            }
            let values = fields.iter().zip(found).map(|(field, member)| {
                from_json(&field.schema, member, dates)
                    .map_err(|reason| format!("{} {reason}", field.name))
            });
            Value::Struct(values.collect::<Result<_, _>>()?)
        }
        (Kind::Array(items), Value::Array(values)) => Value::Array(
            values
                .iter()
                .map(|value| from_json(items, value, dates))
                .collect::<Result<_, _>>()?,
        ),
        (Kind::Map(keys, values), Value::Map(members)) => {
            let entry = |(key, value): &(Value, Value)| {
                Ok((
                    from_json(keys, key, dates)?,
                    from_json(values, value, dates)?,
                ))
            };
            Value::Map(members.iter().map(entry).collect::<Result<_, String>>()?)
        }
        (Kind::String, Value::String(_)) => value.clone(),
        (_, Value::String(text)) => from_text(schema, text, dates)?,
        (_, Value::Int64(millis)) if schema.logical() == Some(Logical::Timestamp) => {
            Value::Timestamp(*millis)
        }
        (Kind::String, _) => Value::String(Text::from(json::to_text(None, value)?)),
        _ => from_text(schema, &json::to_text(None, value)?, dates)?,
    })
}

fn type_name(schema: &Schema) -> String {
    match schema.logical() {
        Some(Logical::Decimal { scale }) => {
            format!("decimal with at most {scale} digits after the point")
        }
        Some(logical) => {
            format!("{logical:?} in ISO 8601 or in one of parser.timestamp.date.formats")
        }
        None => schema.kind().name().to_owned(),
    }
}
