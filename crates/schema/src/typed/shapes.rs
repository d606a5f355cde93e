//! The other shapes that a value can have in Rust: times as text, as chrono and jiff serialize them,
//! and Protobuf's enums and unsigned integers as numbers, as prost has them.
use crate::{
    avro::LOGICAL_TYPE,
    data::{Kind, Logical, Schema, Value},
    protobuf::{ENUM, INTEGER_TYPE, TIMESTAMP},
    time_text::{timestamp, timestamp_text},
};

const MICROSECOND: i128 = 1_000;
const MILLISECOND: i128 = 1_000_000;
const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;

/// How a schema stores a time.
struct TimeType {
    /// The nanoseconds in its unit.
    unit: i128,
    /// What its text lacks of a whole timestamp, in front and behind.
    prefix: &'static str,
    suffix: &'static str,
}

impl TimeType {
    fn of(schema: &Schema) -> Option<Self> {
        let name = match schema.logical() {
            Some(Logical::Date) => "date",
            Some(Logical::Time) => "time-millis",
            Some(Logical::Timestamp) => "timestamp-millis",
            _ if is_protobuf_timestamp(schema) => "timestamp-nanos",
            _ => schema.parameter(LOGICAL_TYPE)?,
        };
        let (kind, unit) = match name.rsplit_once('-') {
            Some((kind, "millis")) => (kind, MILLISECOND),
            Some((kind, "micros")) => (kind, MICROSECOND),
            Some((kind, "nanos")) => (kind, 1),
            _ => (name, DAY),
        };
        let (prefix, suffix) = match kind {
            "date" => ("", "T00:00:00Z"),
            "time" => ("1970-01-01T", "Z"),
            "local-timestamp" => ("", "Z"),
            "timestamp" => ("", ""),
            _ => return None,
        };
        (*schema.kind() != Kind::String).then_some(Self {
            unit,
            prefix,
            suffix,
        })
    }
}

fn is_protobuf_timestamp(schema: &Schema) -> bool {
    schema.name() == Some(TIMESTAMP)
}

pub(super) fn is_unsigned(schema: &Schema) -> bool {
    matches!(schema.parameter(INTEGER_TYPE), Some("uint64" | "fixed64"))
}

/// Converts a value that has another shape than the schema's own. `None` for all other values.
pub(super) fn to_native(value: &Value, schema: &Schema) -> Option<Value> {
    match value {
        Value::String(text) => {
            let TimeType {
                unit,
                prefix,
                suffix,
            } = TimeType::of(schema)?;
            let (seconds, nanos) = timestamp(&format!("{prefix}{text}{suffix}"))?;
            let nanos = i128::from(seconds) * SECOND + i128::from(nanos);
            if is_protobuf_timestamp(schema) {
                return timestamp_message(nanos);
            }
            i64::try_from(nanos.div_euclid(unit)).ok().map(Value::Int64)
        }
        Value::Int64(millis) if is_protobuf_timestamp(schema) => {
            timestamp_message(i128::from(*millis) * MILLISECOND)
        }
        Value::Int64(number) if *schema.kind() == Kind::String => {
            let unknown = unknown_prefix(schema)?;
            let number = i32::try_from(*number).ok()?;
            let known = enum_values(schema).find(|(_, known)| *known == number);
            Some(known.map_or_else(
                || format!("{unknown}{number}").into(),
                |(name, _)| name.into(),
            ))
        }
        Value::Decimal(number) if is_unsigned(schema) => {
            let number: u64 = number.to_plain_string().parse().ok()?;
            Some(Value::Int64(number.cast_signed()))
        }
        _ => None,
    }
}

fn timestamp_message(nanos: i128) -> Option<Value> {
    let seconds = Value::Int64(nanos.div_euclid(SECOND).try_into().ok()?);
    let fraction = Value::Int64(nanos.rem_euclid(SECOND).try_into().ok()?);
    Some(Value::Map(
        [("seconds".into(), seconds), ("nanos".into(), fraction)].into(),
    ))
}

/// Returns a time in the units of its schema.
fn units(value: &Value) -> Option<i128> {
    Some(match (value, value.as_struct()) {
        (Value::Date(units) | Value::Time(units), _) => (*units).into(),
        (Value::Timestamp(units) | Value::Int64(units), _) => (*units).into(),
        (_, Some([Value::Int64(seconds), Value::Int32(nanos)])) => {
            i128::from(*seconds) * SECOND + i128::from(*nanos)
        }
        _ => return None,
    })
}

/// Returns a date, a time or a timestamp as text of ISO 8601.
pub(super) fn time_text(value: &Value, schema: &Schema) -> Option<String> {
    let TimeType {
        unit,
        prefix,
        suffix,
    } = TimeType::of(schema)?;
    let nanos = units(value)? * unit;
    let text = timestamp_text(
        nanos.div_euclid(SECOND).try_into().ok()?,
        nanos.rem_euclid(SECOND).try_into().ok()?,
    )?;
    Some(text.strip_prefix(prefix)?.strip_suffix(suffix)?.to_owned())
}

/// Returns the milliseconds of a timestamp of Protobuf.
pub(super) fn timestamp_millis(value: &Value, schema: &Schema) -> Option<i64> {
    if !is_protobuf_timestamp(schema) {
        return None;
    }
    units(value)?.div_euclid(MILLISECOND).try_into().ok()
}

/// Returns the number of a value of a Protobuf enum.
pub(super) fn enum_number(value: &Value, schema: &Schema) -> Option<i32> {
    let name = value.as_str()?;
    match enum_values(schema).find(|(known, _)| *known == name) {
        Some((_, number)) => Some(number),
        None => name.strip_prefix(&unknown_prefix(schema)?)?.parse().ok(),
    }
}

/// Returns the names and numbers of a Protobuf enum.
pub(crate) fn enum_values(schema: &Schema) -> impl Iterator<Item = (&str, i32)> {
    schema.parameters().iter().filter_map(|(key, number)| {
        Some((
            key.strip_prefix(ENUM)?.strip_prefix('.')?,
            number.parse().ok()?,
        ))
    })
}

fn unknown_prefix(schema: &Schema) -> Option<String> {
    Some(format!("UNKNOWN_ENUM_VALUE_{}_", schema.parameter(ENUM)?))
}
