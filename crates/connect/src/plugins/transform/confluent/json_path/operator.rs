//! The comparisons in a filter.

use schema::data::{Decimal, Value};
use std::{borrow::Cow, cmp::Ordering};

pub(super) type Operator = fn(&Value, &Value) -> bool;

/// An operator stands before those that are its beginning.
pub(super) const OPERATORS: &[(&str, Operator)] = &[
    ("===", is_same),
    ("!==", |left, right| !is_same(left, right)),
    ("==", is_equal),
    ("!=", |left, right| !is_equal(left, right)),
    ("<=", |left, right| {
        order(left, right).is_some_and(Ordering::is_le)
    }),
    (">=", |left, right| {
        order(left, right).is_some_and(Ordering::is_ge)
    }),
    ("<", |left, right| {
        order(left, right).is_some_and(Ordering::is_lt)
    }),
    (">", |left, right| {
        order(left, right).is_some_and(Ordering::is_gt)
    }),
    ("in", is_in),
    ("nin", |left, right| !is_in(left, right)),
    ("subsetof", is_subset),
    ("all", |left, right| is_subset(right, left)),
    ("anyof", |left, right| overlaps(left, right) == Some(true)),
    ("noneof", |left, right| overlaps(left, right) == Some(false)),
    ("contains", |left, right| {
        match left.as_str().zip(right.as_str()) {
            Some((text, part)) => text.contains(part),
            None => is_in(right, left),
        }
    }),
    ("size", |left, right| {
        length(left).is_some_and(|length| is_same(&length.into(), right))
    }),
    ("empty", |left, right| {
        length(left).is_some_and(|length| right.as_bool() == Some(length == 0))
    }),
];

/// Longer texts are not read as numbers, which takes quadratic time.
const MAX_DIGITS: usize = 100;

fn order(left: &Value, right: &Value) -> Option<Ordering> {
    match (left, right) {
        (Value::String(left), Value::String(right)) => {
            Some(left.encode_utf16().cmp(right.encode_utf16()))
        }
        _ => Some(number(left)?.compare(&number(right)?)),
    }
}

/// A floating-point number counts as it is printed, and a time as in JSON.
fn number(value: &Value) -> Option<Decimal> {
    match value {
        Value::Float32(_) | Value::Float64(_) => value.to_string().parse().ok(),
        Value::Date(number) | Value::Time(number) => Some(i64::from(*number).into()),
        Value::Timestamp(millis) => Some((*millis).into()),
        _ => value.to_decimal(),
    }
}

fn is_same(left: &Value, right: &Value) -> bool {
    match left.as_array().zip(right.as_array()) {
        Some((left, right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(a, b)| is_same(a, b))
        }
        None if matches!(left, Value::Float64(number) if number.is_nan()) => false,
        None => left == right || order(left, right) == Some(Ordering::Equal),
    }
}

/// Between a text and a number, the right side takes the type of the left.
fn is_equal(left: &Value, right: &Value) -> bool {
    match (left.as_str(), right.as_str()) {
        (Some(text), None) => number(right).is_some_and(|number| number.to_string() == text),
        (None, Some(text)) => {
            text.len() <= MAX_DIGITS
                && text
                    .parse::<Decimal>()
                    .is_ok_and(|number| is_same(left, &number.into()))
        }
        _ => is_same(left, right),
    }
}

fn is_in(value: &Value, list: &Value) -> bool {
    list.as_array()
        .unwrap_or_default()
        .iter()
        .any(|item| is_equal(value, item))
}

fn is_subset(part: &Value, whole: &Value) -> bool {
    part.as_array()
        .is_some_and(|items| items.iter().all(|item| is_in(item, whole)))
}

fn overlaps(left: &Value, right: &Value) -> Option<bool> {
    Some(left.as_array()?.iter().any(|item| is_in(item, right)))
}

pub(super) fn length(value: &Value) -> Option<i64> {
    let length = match value {
        Value::String(text) => text.encode_utf16().count(),
        Value::Array(items) | Value::Struct(items) => items.len(),
        Value::Map(entries) => entries.len(),
        _ => return None,
    };
    length.try_into().ok()
}

/// Returns what a regular expression is matched against.
pub(super) fn text(value: &Value) -> Cow<'_, str> {
    match value {
        Value::String(text) => text.as_str().into(),
        Value::Boolean(truth) => truth.to_string().into(),
        _ => number(value)
            .map(|number| number.to_string())
            .unwrap_or_default()
            .into(),
    }
}
