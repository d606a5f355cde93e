//! Gives a value from outside of SQL its declared type. Unlike a cast, it never drops digits.
use super::{RowError, cast};
use crate::text::{Field, SqlType};
use schema::data::{Decimal, Value};

/// Converts a value of Connect or of JSON. Objects are maps, and bytes and times can be strings.
pub fn conform(value: &Value, kind: &SqlType) -> Result<Value, RowError> {
    use SqlType as T;
    let whole = || {
        value
            .as_i64()
            .or_else(|| exact(value, 19, 0)?.unscaled_i128()?.try_into().ok())
    };
    let narrow = || whole().and_then(|number| i32::try_from(number).ok());
    let converted = match (value, kind) {
        (Value::Null, _)
        | (Value::Boolean(_), T::Boolean)
        | (Value::String(_), T::String)
        | (Value::Bytes(_), T::Bytes)
        | (Value::Date(_), T::Date)
        | (Value::Time(_), T::Time)
        | (Value::Timestamp(_), T::Timestamp) => Some(value.clone()),
        (Value::String(_), T::Bytes | T::Date | T::Time | T::Timestamp | T::Double) => {
            cast(&T::String, kind).and_then(|cast| cast(value.clone()).ok())
        }
        (Value::String(text), T::Boolean) => text.parse().ok().map(Value::Boolean),
        (_, T::Integer) => narrow().map(Value::Int32),
        (_, T::Bigint) => whole().map(Value::Int64),
        (_, T::Date) => narrow().map(Value::Date),
        (_, T::Time) => narrow()
            .filter(|at| (0..86_400_000).contains(at))
            .map(Value::Time),
        (_, T::Timestamp) => whole().map(Value::Timestamp),
        (_, T::Double) => value.as_f64().map(Value::Float64),
        (_, T::Decimal { precision, scale }) => exact(value, *precision, *scale).map(Value::from),
        (Value::Array(items), T::Array(kind)) => Some(Value::Array(
            items
                .iter()
                .map(|item| conform(item, kind))
                .collect::<Result<_, _>>()?,
        )),
        (Value::Map(entries), T::Map(keys, values)) => {
            let entry =
                |(key, value): &(Value, Value)| Ok((conform(key, keys)?, conform(value, values)?));
            Some(Value::unique_map(
                entries.iter().map(entry).collect::<Result<_, RowError>>()?,
            ))
        }
        (Value::Struct(values), T::Struct(fields)) if values.len() == fields.len() => {
            let values = values
                .iter()
                .zip(fields.iter())
                .map(|(value, field)| conform(value, &field.kind));
            Some(Value::Struct(values.collect::<Result<_, _>>()?))
        }
        (Value::Map(entries), T::Struct(fields)) => {
            let member = |field: &Field| {
                let is_named = |key: &Value| {
                    key.as_str()
                        .is_some_and(|key| key.eq_ignore_ascii_case(&field.name))
                };
                let found = value
                    .entry(&field.name)
                    .or_else(|| Some(&entries.iter().find(|it| is_named(&it.0))?.1));
                found.map_or(Ok(Value::Null), |found| conform(found, &field.kind))
            };
            Some(Value::Struct(
                fields.iter().map(member).collect::<Result<_, _>>()?,
            ))
        }
        _ => None,
    };
    converted.ok_or_else(|| format!("{} does not fit the type {kind}", described(value)).into())
}

fn described(value: &Value) -> &'static str {
    match value {
        Value::String(_) => "a string",
        Value::Boolean(_) => "a boolean",
        Value::Array(_) => "an array",
        Value::Map(_) | Value::Struct(_) => "an object",
        _ if value.as_f64().is_some() => "a number",
        _ => "a value",
    }
}

fn exact(value: &Value, precision: u32, scale: u32) -> Option<Decimal> {
    /// Bounds the work for an exponent such as that of `1e999999999`.
    const MAX_ZEROS: u32 = 1000;
    let number: Decimal = match value {
        // With more digits, the double may not be the number that was written.
        Value::Float64(number) => number
            .to_string()
            .parse()
            .ok()
            .filter(|it: &Decimal| it.precision() <= f64::DIGITS as usize)?,
        Value::String(text) => text.parse().ok()?,
        other => other.to_decimal()?,
    };

    let scale = i32::try_from(scale)
        .ok()
        .filter(|scale| scale.abs_diff(number.scale()) <= MAX_ZEROS)?;
    number
        .with_scale(scale)
        .filter(|it| it.compare(&number).is_eq() && it.precision() <= precision as usize)
}
