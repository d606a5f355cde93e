//! Functions that compare their arguments with each other or with NULL.
use super::{
    Call, Entries,
    adapter::{Variadic, called_on_null, strict},
};
use crate::{Result, Type, Value, data::numeric, error::fail};

pub(super) const FUNCTIONS: Entries = &[
    (
        "width_bucket(T, T, T, int4) int4 for numeric float8",
        strict!(width_bucket),
    ),
    (
        "greatest(anyelement...) anyelement",
        called_on_null!(greatest),
    ),
    ("least(anyelement...) anyelement", called_on_null!(least)),
    ("num_nulls(any...) int4", called_on_null!(num_nulls)),
    ("num_nonnulls(any...) int4", called_on_null!(num_nonnulls)),
];

/// Returns the bucket of a value, if the range from `start` to `end` is cut into equal buckets.
///
/// Buckets count from 1. A value before the range gets 0, and one after it `buckets + 1`. The range
/// may descend.
fn width_bucket(
    call: &Call<'_>,
    value: &Value,
    start: &Value,
    end: &Value,
    buckets: i64,
) -> Result<Value> {
    let direction = start.cmp(end);
    let width = end.as_float() - start.as_float();
    if buckets <= 0 || direction.is_eq() || value.as_float().is_nan() || !width.is_finite() {
        fail!(
            INVALID_ARGUMENT_FOR_WIDTH_BUCKET,
            "width_bucket needs a positive count and two different finite bounds"
        );
    }

    let is_before = |bound: &Value| value.cmp(bound) == direction;
    let buckets_before = if is_before(start) {
        -1
    } else if !is_before(end) {
        buckets
    } else if call.kind(0) == Type::Numeric {
        let distance = numeric::subtract(&value.as_decimal(), &start.as_decimal());
        let width = numeric::subtract(&end.as_decimal(), &start.as_decimal());
        numeric::divide(&numeric::multiply(&distance, &buckets.into())?, &width)?.to_i64()
    } else {
        let distance = value.as_float() - start.as_float();
        (buckets as f64 * distance / width) as i64
    };

    call.integer(Some(buckets_before + 1))
}

fn greatest(arguments: Variadic<'_>) -> Option<&Value> {
    // Of equal values such as 1.0 and 1.00 the first must win, but `max` returns the last.
    let reversed = arguments.values.iter().rev();
    reversed.filter(|value| !value.is_null()).max()
}

fn least(arguments: Variadic<'_>) -> Option<&Value> {
    // NULL sorts last, so it needs no filter.
    arguments.values.iter().min()
}

fn num_nulls(arguments: Variadic<'_>) -> usize {
    arguments
        .values
        .iter()
        .filter(|value| value.is_null())
        .count()
}

fn num_nonnulls(arguments: Variadic<'_>) -> usize {
    arguments.values.len() - num_nulls(arguments)
}
