//! The counts and bounds of a column, by which readers skip files. A bound that is too tight hides
//! rows.

use super::column::Type;
use schema::data::Value;
use std::cmp::Ordering;

#[derive(Clone, Default)]
pub(crate) struct Bounds {
    /// With nulls and NaNs.
    pub(crate) values: i64,
    pub(crate) nulls: i64,
    pub(crate) nans: i64,
    lower: Value,
    upper: Value,
}

impl Bounds {
    pub(crate) fn add(&mut self, value: &Value) {
        self.values += 1;
        match value {
            Value::Null => self.nulls += 1,
            Value::Float32(number) if number.is_nan() => self.nans += 1,
            Value::Float64(number) if number.is_nan() => self.nans += 1,
            _ if self.lower.is_null() => {
                (self.lower, self.upper) = (detached(value), detached(value));
            }
            _ if is_less(&self.upper, value) => self.upper = detached(value),
            _ if is_less(value, &self.lower) => self.lower = detached(value),
            _ => {}
        }
    }

    /// Takes the counts of values, nulls and NaNs, and the two bounds in their binary form.
    pub(crate) fn restore(
        kind: &Type,
        [values, nulls, nans, lower, upper]: &[Value; 5],
    ) -> Option<Self> {
        let parse = |bound: &Value| from_bytes(kind, bound.as_bytes()?);
        let (lower, upper) = parse(lower).zip(parse(upper)).unwrap_or_default();
        Some(Self {
            values: values.as_i64()?,
            nulls: nulls.as_i64()?,
            nans: nans.as_i64().unwrap_or(0),
            lower,
            upper,
        })
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        let counts = (
            self.values + other.values,
            self.nulls + other.nulls,
            self.nans + other.nans,
        );
        self.add(&other.lower);
        self.add(&other.upper);
        (self.values, self.nulls, self.nans) = counts;
    }

    /// Returns the lower bound, with at most `length` characters or bytes.
    pub(crate) fn lower(&self, length: usize) -> Option<Vec<u8>> {
        to_bytes(&prefix(&self.lower, length))
    }

    /// Returns the upper bound. One that is shortened is rounded up, or left out if that is
    /// impossible.
    pub(crate) fn upper(&self, length: usize) -> Option<Vec<u8>> {
        match prefix(&self.upper, length) {
            whole if whole == self.upper => to_bytes(&whole),
            Value::String(text) => text.char_indices().rev().find_map(|(at, last)| {
                Some(format!("{}{}", &text.as_str()[..at], (last..=char::MAX).nth(1)?).into_bytes())
            }),
            other => {
                let bytes = other.as_bytes()?;
                let at = bytes.iter().rposition(|byte| *byte < u8::MAX)?;
                Some([&bytes[..at], &[bytes[at] + 1]].concat())
            }
        }
    }
}

pub(super) fn is_less(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Int64(left), Value::Int64(right)) => left < right,
        (Value::String(left), Value::String(right)) => left.as_utf8() < right.as_utf8(),
        // Iceberg orders -0.0 before 0.0.
        (Value::Float32(left), Value::Float32(right)) => left.total_cmp(right).is_lt(),
        (Value::Float64(left), Value::Float64(right)) => left.total_cmp(right).is_lt(),
        _ => left.compare(right) == Some(Ordering::Less),
    }
}

/// Copies a value, so that it does not keep the buffer of its batch alive.
pub(crate) fn detached(value: &Value) -> Value {
    match value {
        Value::String(text) => text.detached().into(),
        Value::Bytes(bytes) => bytes.detached().into(),
        Value::Struct(values) => Value::Struct(values.iter().map(detached).collect()),
        Value::Array(values) => Value::Array(values.iter().map(detached).collect()),
        Value::Map(entries) => Value::Map(
            entries
                .iter()
                .map(|(key, value)| (detached(key), detached(value)))
                .collect(),
        ),
        other => other.clone(),
    }
}

/// Shortens a string or bytes.
pub(super) fn prefix(value: &Value, length: usize) -> Value {
    match value {
        Value::String(text) => text.chars().take(length).collect::<String>().into(),
        Value::Bytes(bytes) => Value::from(&bytes.as_slice()[..bytes.len().min(length)]),
        other => other.clone(),
    }
}

/// Returns the specification's binary form of a single value.
fn to_bytes(value: &Value) -> Option<Vec<u8>> {
    Some(match value {
        Value::Boolean(value) => vec![u8::from(*value)],
        Value::Int32(number) => number.to_le_bytes().into(),
        Value::Int64(number) => number.to_le_bytes().into(),
        Value::Float32(number) => number.to_le_bytes().into(),
        Value::Float64(number) => number.to_le_bytes().into(),
        Value::String(text) => text.as_utf8().into(),
        Value::Bytes(bytes) => bytes.as_slice().into(),
        Value::Decimal(number) => number.to_signed_bytes(),
        _ => return None,
    })
}

fn from_bytes(kind: &Type, bytes: &[u8]) -> Option<Value> {
    Some(match kind {
        Type::Boolean => (bytes != [0]).into(),
        Type::Int | Type::Date => i32::from_le_bytes(bytes.try_into().ok()?).into(),
        Type::Long | Type::Time | Type::Timestamp | Type::TimestampTz => {
            i64::from_le_bytes(bytes.try_into().ok()?).into()
        }
        Type::Float => f32::from_le_bytes(bytes.try_into().ok()?).into(),
        Type::Double => f64::from_le_bytes(bytes.try_into().ok()?).into(),
        Type::String => str::from_utf8(bytes).ok()?.into(),
        _ => kind.promote(bytes.into())?,
    })
}

/// Returns bytes that stay the same when an int is promoted to a long.
pub(crate) fn to_stable_bytes(value: &Value) -> Option<Vec<u8>> {
    value
        .as_i64()
        .map(|number| number.to_le_bytes().into())
        .or_else(|| to_bytes(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(values: &[Value], lower: &[u8], upper: Option<&[u8]>) {
        let mut bounds = Bounds::default();
        values.iter().for_each(|value| bounds.add(value));
        assert_eq!(
            (bounds.lower(2).as_deref(), bounds.upper(2).as_deref()),
            (Some(lower), upper)
        );
    }

    #[test]
    fn bounds_enclose_all_values() {
        check(&["ab".into(), Value::Null], b"ab", Some(b"ab"));
        check(&["abc".into()], b"ab", Some(b"ac"));
        check(&["a\u{10ffff}c".into(), "a".into()], b"a", Some(b"b"));
        check(
            &["a\u{d7ff}c".into(), "a".into()],
            b"a",
            Some("a\u{e000}".as_bytes()),
        );
        check(&[vec![255_u8; 3].into()], &[255, 255], None);
        check(
            &[f64::NAN, 0.0, -0.0].map(Value::from),
            &(-0.0_f64).to_le_bytes(),
            Some(&[0; 8]),
        );
    }
}
