//! Converts a value to a primitive type. Only `round` loses digits.

use super::debezium_name;
use crate::spec::{
    column::{MAX_SOURCE_SCALE, Type},
    partition::MICROS_PER_DAY,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use connect_api::table_sink::{INSTANT_MICROS, LOCAL_MICROS};
use file_io::format::json::to_text;
use jiff::{civil, fmt::temporal::Pieces, tz::Offset};
use schema::{
    data::{Decimal, Rounding, Value, View},
    infer::{DecimalMark, Numbers, WrittenNumber, WrittenTime},
};

/// The year 10000. A larger number without a unit probably counts microseconds.
const MAX_PLAIN_MILLIS: u64 = 253_402_300_800_000;
const MAX_NUMBER_LENGTH: usize = 200;
pub(super) const VARIABLE_SCALE: &str = "data.VariableScaleDecimal";

pub(crate) fn convert(kind: &Type, view: View<'_>) -> Option<Value> {
    Some(match (kind, view.value) {
        (Type::String, Value::String(_))
        | (Type::Long, Value::Int64(_))
        | (Type::Int, Value::Int32(_))
        | (Type::Double, Value::Float64(_))
        | (Type::Float, Value::Float32(_))
        | (Type::Boolean, Value::Boolean(_))
        | (Type::Binary, Value::Bytes(_)) => view.value.clone(),
        (Type::Double, Value::Float32(_)) | (Type::Uuid, Value::String(_)) => {
            kind.promote(view.value.clone())?
        }
        (Type::Boolean, Value::String(text)) => {
            text.to_ascii_lowercase().parse::<bool>().ok()?.into()
        }
        (Type::Int | Type::Long, value) => {
            let integer = value.as_i64().or_else(|| {
                number(view)?
                    .with_scale(0)?
                    .unscaled_i128()?
                    .try_into()
                    .ok()
            });
            kind.promote(integer?.into())?
        }
        (Type::Float, Value::Float64(wide))
            if wide.is_nan() || f64::from(*wide as f32) == *wide =>
        {
            (*wide as f32).into()
        }
        (Type::Double, Value::Int64(number)) if number.unsigned_abs() <= 1 << 53 => {
            (*number as f64).into()
        }
        // JSON has no numbers for these.
        (Type::Float | Type::Double, Value::String(text))
            if ["NaN", "Infinity", "-Infinity"].contains(&text.as_str()) =>
        {
            kind.promote(Value::Float32(text.parse().ok()?))?
        }
        (Type::Double, Value::Decimal(exact))
            if view.schema.is_none() && is_printed_double(view) =>
        {
            exact.to_f64().into()
        }
        (Type::Float | Type::Double, _) => {
            let exact = number(view)?;
            let value: Value = if *kind == Type::Float {
                (exact.to_f64() as f32).into()
            } else {
                exact.to_f64().into()
            };
            number(View {
                schema: None,
                value: &value,
            })?
            .compare(&exact)
            .is_eq()
            .then_some(value)?
        }
        (Type::Decimal { .. }, _) => kind.promote(number(view)?.into())?,
        (Type::Date, Value::Date(days)) => (*days).into(),
        (Type::Date, value)
            if value.as_i64().is_some() && matches!(debezium_name(view), "" | "time.Date") =>
        {
            kind.promote(value.clone())?
        }
        (Type::Date, _) => kind.promote(divide(timestamp(view)?, MICROS_PER_DAY * 1000)?.into())?,
        (Type::Time, _) => divide(time(view)?, 1000)
            .filter(|micros| (0..MICROS_PER_DAY).contains(micros))?
            .into(),
        (Type::Timestamp | Type::TimestampTz, _) => divide(timestamp(view)?, 1000)?.into(),
        (Type::Uuid, Value::Bytes(bytes)) if bytes.len() == 16 => view.value.clone(),
        (Type::Fixed(length), Value::Bytes(bytes)) if bytes.len() == *length as usize => {
            view.value.clone()
        }
        (Type::Binary | Type::Fixed(_), Value::String(text)) if view.schema.is_none() => {
            let bytes = Value::from(BASE64_STANDARD.decode(text.as_utf8()).ok()?);
            convert(
                kind,
                View {
                    schema: None,
                    value: &bytes,
                },
            )?
        }
        (Type::String, Value::Bytes(_)) => return None,
        (Type::String, value)
            if matches!(value, Value::Decimal(_)) || debezium_name(view) == VARIABLE_SCALE =>
        {
            number(view)?.to_plain_string().into()
        }
        (Type::String, value) => to_text(view.schema.map(|schema| &**schema), value)
            .ok()?
            .into(),
        _ => return None,
    })
}

/// C prints the double 0.1 as `0.10000000000000001`.
fn is_printed_double(view: View<'_>) -> bool {
    number(view)
        .and_then(|exact| Numbers::default().with(&exact.to_plain_string()))
        .is_some_and(|numbers| numbers.are_doubles)
}

/// Returns a plain integer for a timestamp as text. `unit` is the nanoseconds that it counts.
pub(super) fn timestamp_text(kind: &Type, view: View<'_>, unit: Option<i64>) -> Option<Value> {
    let unit = unit.filter(|_| matches!(kind, Type::Timestamp | Type::TimestampTz))?;
    let count = match view.value {
        Value::Int32(_) | Value::Int64(_) if debezium_name(view).is_empty() => {
            view.value.as_i64()?
        }
        _ => return None,
    };

    // Beyond the year 9999, the digits are refused as a text, and not taken for milliseconds.
    let time = WrittenTime::from_nanos(i128::from(count) * i128::from(unit));
    let text = time.and_then(WrittenTime::to_iso);
    Some(text.unwrap_or_else(|| count.to_string()).into())
}

/// Whether a column takes a value, but shows it as something else: `"01234"` as 1234, or a time as
/// the digits of its milliseconds.
pub(super) fn changes_meaning(kind: &Type, value: &Value) -> bool {
    match (kind, value) {
        (Type::String, Value::Date(_) | Value::Time(_) | Value::Timestamp(_)) => true,
        (
            Type::Int | Type::Long | Type::Float | Type::Double | Type::Decimal { .. },
            Value::String(text),
        ) => WrittenNumber::read(text.as_str(), DecimalMark::Point).is_some_and(|it| it.is_code),
        _ => false,
    }
}

/// Drops the digits of a fraction that a type cannot hold, as Apache's sink does.
pub(super) fn round(kind: &Type, view: View<'_>) -> Option<Value> {
    let micros = |nanos: i128| i64::try_from(nanos.div_euclid(1000)).ok();
    Some(match kind {
        Type::Float => Some(number(view)?.to_f64() as f32)
            .filter(|it| it.is_finite())?
            .into(),
        Type::Double => Some(number(view)?.to_f64())
            .filter(|it| it.is_finite())?
            .into(),
        Type::Decimal { scale, .. } => {
            kind.promote(number(view)?.round(*scale, Rounding::HalfUp)?.into())?
        }
        Type::Time => micros(time(view)?)
            .filter(|micros| (0..MICROS_PER_DAY).contains(micros))?
            .into(),
        Type::Timestamp | Type::TimestampTz => micros(timestamp(view)?)?.into(),
        _ => return None,
    })
}

/// Returns the local part of a time in text that is not in UTC.
pub(super) fn without_offset(text: &str) -> Option<Value> {
    let pieces = Pieces::parse(text).ok()?;
    let local = pieces.date().to_datetime(pieces.time()?);
    (pieces.to_numeric_offset()? != Offset::UTC).then(|| local.to_string().into())
}

/// Returns any number as a decimal. A float has the shortest digits that identify it.
fn number(view: View<'_>) -> Option<Decimal> {
    let number: Decimal = match view.value {
        Value::Float32(number) => number.to_string().parse().ok()?,
        Value::Float64(number) => number.to_string().parse().ok()?,
        Value::String(text) if text.len() <= MAX_NUMBER_LENGTH => text.parse().ok()?,
        Value::Struct(_) if debezium_name(view) == VARIABLE_SCALE => {
            let scale = view.get("scale")?.value.as_i64()?.try_into().ok()?;
            Decimal::from_signed_bytes(view.get("value")?.value.as_bytes()?, scale)
        }
        other => other.to_decimal()?,
    };
    (number.scale().unsigned_abs() <= MAX_SOURCE_SCALE).then_some(number)
}

/// Returns nanoseconds.
fn time(view: View<'_>) -> Option<i128> {
    match view.value {
        Value::Time(millis) => Some(i128::from(*millis) * 1_000_000),
        Value::String(text) => Some(
            text.parse::<civil::Time>()
                .ok()?
                .duration_since(civil::Time::midnight())
                .as_nanos(),
        ),
        _ => nanos(view),
    }
}

/// Returns nanoseconds. A text without an offset is in UTC.
fn timestamp(view: View<'_>) -> Option<i128> {
    match view.value {
        Value::Timestamp(millis) => Some(i128::from(*millis) * 1_000_000),
        Value::Date(days) => Some(i128::from(*days) * i128::from(MICROS_PER_DAY * 1000)),
        Value::String(text) if text.as_str() == "infinity" => Some(i128::from(i64::MAX) * 1000),
        Value::String(text) if text.as_str() == "-infinity" => Some(i128::from(i64::MAX) * -1000),
        Value::String(text) => {
            // The library's instants end before the last day of 9999, which databases often use for
            // "never".
            let pieces = Pieces::parse(text.as_str()).ok()?;
            if pieces.offset().is_none() && pieces.time_zone_annotation().is_some() {
                return None;
            }
            let local = pieces
                .date()
                .to_datetime(pieces.time().unwrap_or(civil::Time::midnight()));
            let offset = pieces
                .to_numeric_offset()
                .unwrap_or(Offset::UTC)
                .duration_since(Offset::UTC);
            Some(
                (local.duration_since(civil::datetime(1970, 1, 1, 0, 0, 0, 0)) - offset).as_nanos(),
            )
        }
        _ => nanos(view),
    }
}

/// An integer counts milliseconds, as in Apache's sink, unless its schema names another unit.
fn nanos(view: View<'_>) -> Option<i128> {
    let number = view.value.as_i64()?;
    let unit = match debezium_name(view) {
        "time.MicroTime" | "time.MicroTimestamp" | INSTANT_MICROS | LOCAL_MICROS => 1000,
        "time.NanoTime" | "time.NanoTimestamp" => 1,
        "time.Date" => MICROS_PER_DAY * 1000,
        name if name == "time.Timestamp" || number.unsigned_abs() < MAX_PLAIN_MILLIS => 1_000_000,
        _ => return None,
    };
    Some(i128::from(number) * i128::from(unit))
}

/// Divides, if there is no remainder.
fn divide(number: i128, divisor: i64) -> Option<i64> {
    let divisor = i128::from(divisor);
    (number % divisor == 0)
        .then_some(number / divisor)?
        .try_into()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_kept_exactly_or_refused() {
        let money = || Type::Decimal {
            precision: 4,
            scale: 2,
        };
        let cases: [(Type, Value, Option<Value>); 11] = [
            (Type::Timestamp, 1_700_000_000_000_000_i64.into(), None),
            (Type::Long, 2.0_f64.into(), Some(2_i64.into())),
            (Type::Long, 2.5_f64.into(), None),
            (Type::Int, i64::MAX.into(), None),
            (Type::Double, ((1_i64 << 53) + 1).into(), None),
            (Type::Float, 0.1_f64.into(), Some(0.1_f32.into())),
            (money(), 0.1_f64.into(), Some(Decimal::new(10, 2).into())),
            (money(), "100".into(), None),
            (Type::Date, "1969-12-31".into(), Some(Value::Int32(-1))),
            (
                Type::TimestampTz,
                "1970-01-01T01:00:00.000001+01:00".into(),
                Some(1_i64.into()),
            ),
            (
                Type::TimestampTz,
                "9999-12-31T00:00:00Z".into(),
                Some(253_402_214_400_000_000_i64.into()),
            ),
        ];

        for (kind, value, expected) in cases {
            assert_eq!(
                convert(
                    &kind,
                    View {
                        schema: None,
                        value: &value
                    }
                ),
                expected,
                "{value:?}"
            );
        }
    }
}
