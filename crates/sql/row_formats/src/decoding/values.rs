//! Pure: turns JSON into the value of a column. It guesses no unit and no scale.
use crate::source::TimestampUnit;
use base64::{Engine, prelude::BASE64_STANDARD};
use query::{Error, Result, SqlState, Type, Value, Zone};
use schema::{infer::without_padding, json::Json};
use sql_values::data::messages::message_text;
use std::{fmt::Display, ops::RangeInclusive};

/// What Debezium sends for a long value that has not changed: as text, in base64, and as a UUID.
const PLACEHOLDERS: [&str; 3] = [
    "__debezium_unavailable_value",
    "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
    "b68a35a7-17ad-35b3-af2a-ae46edb4545a",
];

pub(super) const DAY_MICROS: i64 = 86_400_000_000;

/// The years 1 to 9999, in days since 1970.
pub(super) const DAYS: RangeInclusive<i64> = -719_162..=2_932_896;

/// Whose conventions a document follows.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Conventions {
    Plain,
    /// A string has PostgreSQL's text of any type, also of `jsonb`.
    TableRows,
    /// Its decimals, dates and times of day are messages.
    Protobuf,
    /// A schema has turned its decimals into numbers and its times into text.
    Debezium,
    DebeziumWithoutSchema,
}

impl Conventions {
    pub(super) fn is_debezium(self) -> bool {
        matches!(self, Self::Debezium | Self::DebeziumWithoutSchema)
    }
}

pub(crate) fn value_of(json: &Json<'_>, kind: Type, conventions: Conventions) -> Result<Value> {
    let parse = |text: &str| parse_text(text, kind);
    let is_debezium = conventions.is_debezium();
    let lacks_schema = conventions == Conventions::DebeziumWithoutSchema;
    if is_debezium && is_placeholder(json) {
        return Err(misfit(
            "the event lacks a long value; set REPLICA IDENTITY FULL on its table",
        ));
    }

    match (json, kind) {
        (Json::String(text), _) if conventions == Conventions::TableRows => {
            Value::parse(text, kind, &Zone::utc())
        }
        (Json::Null, _) => Ok(Value::Null),
        (Json::String(text), Type::Json | Type::Jsonb) if is_debezium => parse(text),
        (_, Type::Json | Type::Jsonb) => parse(&json.to_string()),
        (Json::Array(items), Type::Array(element)) => {
            let items = items
                .iter()
                .map(|item| value_of(item, *element, conventions));
            Ok(Value::array(items.collect::<Result<_>>()?))
        }
        (Json::String(text), Type::Bytea) if !text.starts_with("\\x") => {
            match BASE64_STANDARD.decode(&**text) {
                Ok(bytes) => Ok(Value::Bytes(bytes.into())),
                Err(_) => Err(misfit(format!("'{text:.80}' is not base64"))),
            }
        }
        // Some numbers, such as 1234, are base64 too.
        (Json::String(text), _)
            if lacks_schema
                && kind.category() == 'N'
                && text != "Infinity"
                && BASE64_STANDARD.decode(&**text).is_ok() =>
        {
            Err(misfit(format!(
                "'{text:.80}' may be base64 of any scale; let the converter write schemas"
            )))
        }
        (Json::String(text), _) => parse(text),
        (Json::Number(days), Type::Date)
            if lacks_schema
                && let Ok(days) = days.parse()
                && DAYS.contains(&days) =>
        {
            Ok(Value::Date(days as i32))
        }
        (Json::Number(digits), _) if matches!(kind.category(), 'D' | 'T') => Err(misfit(format!(
            "the time {digits:.80} has no unit; declare a bigint, and convert it in a view, or \
             set timestamp_unit for a timestamp"
        ))),
        // A JDBC source pads a `numeric` that declares no scale.
        (Json::Number(digits), Type::Numeric) => parse(without_padding(digits)),
        // Programs that hold all numbers as floats write a whole one as 20.0.
        (Json::Number(digits), Type::Int2 | Type::Int4 | Type::Int8)
            if let Some((whole, fraction)) = digits.split_once('.')
                && fraction.bytes().all(|it| it == b'0') =>
        {
            parse(whole)
        }
        (Json::Number(digits), _) => parse(digits),
        (Json::Object(_), _)
            if conventions == Conventions::Protobuf
                && let Some(text) = message_text(json, kind) =>
        {
            parse(without_padding(&text))
        }
        _ => parse(&json.to_string()),
    }
}

/// Reads a number of units since 1970. Returns `None` if the text is no finite number.
pub(super) fn epoch_timestamp(text: &str, unit: TimestampUnit) -> Option<Result<Value>> {
    let micros = if let Ok(whole) = text.parse::<i64>() {
        epoch_micros(whole, unit)
    } else {
        let number = text.parse::<f64>().ok().filter(|it| it.is_finite())?;
        within_years((number * (f64::from(nanos_of(unit)) / 1000.0)).round() as i64)
    };

    Some(micros.map(Value::Timestamp).ok_or_else(|| {
        misfit(format!(
            "the time {text:.80} is not in the years 1 to 9999; check timestamp_unit"
        ))
    }))
}

/// Returns `None` unless the time is in the years 1 to 9999.
#[inline]
pub(super) fn epoch_micros(count: i64, unit: TimestampUnit) -> Option<i64> {
    within_years(match unit {
        TimestampUnit::Nanoseconds => count.div_euclid(1000),
        _ => count.checked_mul((nanos_of(unit) / 1000).into())?,
    })
}

fn nanos_of(unit: TimestampUnit) -> i32 {
    match unit {
        TimestampUnit::Seconds => 1_000_000_000,
        TimestampUnit::Milliseconds => 1_000_000,
        TimestampUnit::Microseconds => 1000,
        TimestampUnit::Nanoseconds => 1,
    }
}

fn within_years(micros: i64) -> Option<i64> {
    DAYS.contains(&micros.div_euclid(DAY_MICROS))
        .then_some(micros)
}

/// Reads PostgreSQL's text of a value. A time without a zone is in UTC.
pub(super) fn parse_text(text: &str, kind: Type) -> Result<Value> {
    if text.contains('\0') {
        return Err(misfit("a text cannot have a zero byte"));
    }
    Value::parse(text, kind, &Zone::utc())
}

/// Whether a key is spelled as ksqlDB writes it, so that its readers will ask in lower case.
pub(super) fn is_in_capitals(key: &str) -> bool {
    key.contains(char::is_uppercase) && !key.contains(char::is_lowercase)
}

/// Says why a record has no row.
pub fn misfit(reason: impl Display) -> Error {
    Error::new(SqlState::DATA_EXCEPTION, reason)
}

fn is_placeholder(json: &Json<'_>) -> bool {
    match json {
        // An `hstore` has it as its only key and value.
        Json::String(text) => {
            PLACEHOLDERS.contains(&&**text)
                || text
                    .strip_prefix("{\"")
                    .is_some_and(|it| it.starts_with(PLACEHOLDERS[0]))
        }
        // An array of integers gets one element for each byte.
        Json::Array(items) if items.len() == PLACEHOLDERS[0].len() => items
            .iter()
            .zip(PLACEHOLDERS[0].bytes())
            .all(|(item, byte)| *item == Json::Number(&byte.to_string())),
        Json::Array(items) => matches!(&items[..], [only] if is_placeholder(only)),
        _ => false,
    }
}
