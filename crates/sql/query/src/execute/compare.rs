//! Comparisons and logic with three values, in which NULL means "unknown".
use crate::{Field, Result, Value, plan::Comparison};
use std::cmp::Ordering;

/// How several truth values are combined.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Connective {
    And,
    Or,
}

/// Combines truth values, and stops at the first one that decides the result.
pub(super) fn fold_truth(
    connective: Connective,
    values: &mut dyn Iterator<Item = Result<Value>>,
) -> Result<Value> {
    // True decides an `OR`, and false an `AND`.
    let decisive = connective == Connective::Or;

    let mut result = Some(!decisive);
    for value in values {
        match value? {
            Value::Null => result = None,
            value if value.is_true() == decisive => return Ok(value),
            _ => {}
        }
    }
    Ok(result.into())
}

#[inline]
pub(super) fn compare(comparison: Comparison, left: &Value, right: &Value) -> Value {
    if left.is_null() || right.is_null() {
        Value::Null
    } else {
        Value::Bool(comparison.accepts(left.cmp(right)))
    }
}

/// Compares records by their first fields that differ.
///
/// An earlier NULL makes the order unknown. But the records are still known to be unequal.
pub(super) fn compare_rows(comparison: Comparison, left: &Value, right: &Value) -> Value {
    let mut is_unknown = left.is_null() || right.is_null();
    for (Field { value: left, .. }, Field { value: right, .. }) in
        left.fields().iter().zip(right.fields())
    {
        if left.is_null() || right.is_null() {
            is_unknown = true;
        } else if left != right
            && (!is_unknown || matches!(comparison, Comparison::Equal | Comparison::NotEqual))
        {
            return compare(comparison, left, right);
        }
    }

    (!is_unknown)
        .then_some(comparison.accepts(Ordering::Equal))
        .into()
}

/// Prepares an array for [`is_in_set`]: sorted, without duplicates, and elements with a NULL last.
pub(super) fn sorted_set(items: &[Value]) -> Value {
    let (mut with_nulls, mut items): (Vec<_>, Vec<_>) =
        items.iter().cloned().partition(Value::has_null);
    items.sort_unstable();
    with_nulls.sort_unstable();
    items.append(&mut with_nulls);
    items.dedup();
    Value::array(items)
}

/// Computes `value IN (set)` for the result of [`sorted_set`].
pub(super) fn is_in_set(value: &Value, set: &[Value]) -> Value {
    let (complete, with_nulls) = set.split_at(set.partition_point(|item| !item.has_null()));
    if complete.binary_search(value).is_ok() {
        return Value::Bool(true);
    }

    // Without a match, the result is unknown if a NULL on either side could hide one.
    let candidates = if value.has_null() { set } else { with_nulls };
    let is_unknown = |item| compare_rows(Comparison::Equal, value, item).is_null();
    if candidates.iter().any(is_unknown) {
        Value::Null
    } else {
        Value::Bool(false)
    }
}
