//! Pure: converts the usual values of JSON without PostgreSQL's general parsers.
//!
//! Invariant: a shortcut gives what `values` would give, or else nothing. It never reports an error.
use crate::record_parts::RawJson;
use jiff::{civil::DateTime, tz::Offset};
use query::{Json, Type, Value};
use schema::data::Decimal;

/// So many digits fit an `i64`.
const SHORT_NUMBER_BYTES: usize = 18;

#[inline]
pub(super) fn convert(json: RawJson<'_>, kind: Type) -> Option<Value> {
    Some(match (json, kind) {
        (RawJson::Null, _) => Value::Null,
        (RawJson::PlainString(text), Type::Text | Type::Varchar) => Value::text(text),
        (RawJson::Number(digits), Type::Int8) => Value::Int(digits.parse().ok()?),
        (RawJson::Number(digits), Type::Int4) => Value::Int(digits.parse::<i32>().ok()?.into()),
        (RawJson::Number(digits), Type::Numeric) => Value::numeric(short_decimal(digits)?),
        (RawJson::Number(digits), Type::Float8) => {
            Value::Float(digits.parse::<f64>().ok().filter(|it| it.is_normal())?)
        }
        (RawJson::Boolean(truth), Type::Bool) => Value::Bool(truth),
        (RawJson::PlainString(text), Type::Timestamp | Type::TimestampTz) => {
            Value::Timestamp(utc_micros(text)?)
        }
        (RawJson::Object(text) | RawJson::Other(text), Type::Jsonb) => {
            Value::Jsonb(Json::parse(text).ok()?)
        }
        _ => return None,
    })
}

#[inline]
fn short_decimal(text: &str) -> Option<Decimal> {
    if text.len() > SHORT_NUMBER_BYTES {
        return None;
    }

    let mut sign = 1;
    let mut unscaled = 0;
    let mut scale = 0;
    for (index, byte) in text.bytes().enumerate() {
        match byte {
            b'0'..=b'9' => unscaled = unscaled * 10 + i64::from(byte - b'0'),
            b'.' => scale = text.len() - index - 1,
            b'-' => sign = -1,
            _ => return None,
        }
    }
    Some(Decimal::new((sign * unscaled).into(), scale as i32))
}

/// Reads a time such as `2026-01-31T10:00:00.123Z`, with at most six digits after the point.
fn utc_micros(text: &str) -> Option<i64> {
    let text = text
        .strip_suffix('Z')
        .or_else(|| text.strip_suffix("+00:00"))
        .unwrap_or(text);
    let (whole, fraction) = text
        .as_bytes()
        .split_at_checked("2026-01-31T10:00:00".len())?;
    let separators = [4, 7, 10, 13, 16].map(|index| whole[index]);
    if !matches!(separators, [b'-', b'-', b'T' | b' ', b':', b':']) {
        return None;
    }

    let micros = match fraction {
        [] => 0,
        [b'.', digits @ ..] if (1..=6).contains(&digits.len()) => {
            number(digits)? * 10_i32.pow(6 - digits.len() as u32)
        }
        _ => return None,
    };

    // PostgreSQL has no year 0.
    let year = number(&whole[..4]).filter(|it| *it > 0)? as i16;
    let pair = |start: usize| Some(number(&whole[start..start + 2])? as i8);
    let civil = DateTime::new(year, pair(5)?, pair(8)?, pair(11)?, pair(14)?, pair(17)?, 0).ok()?;
    let seconds = Offset::UTC.to_timestamp(civil).ok()?.as_second();
    Some(seconds * 1_000_000 + i64::from(micros))
}

fn number(digits: &[u8]) -> Option<i32> {
    digits.iter().try_fold(0, |sum, digit| {
        digit
            .is_ascii_digit()
            .then(|| sum * 10 + i32::from(digit - b'0'))
    })
}
