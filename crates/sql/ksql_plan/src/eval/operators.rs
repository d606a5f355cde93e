//! Arithmetic and comparison: which types they take, and what they do with values.
use super::{RowError, coerce, number};
use crate::text::{Arithmetic, Comparison, SqlType};
use schema::data::{Decimal, Value};
use std::{cmp::Ordering, fmt};

type Compute = Box<dyn Fn(&Value, &Value) -> Result<Value, RowError> + Send + Sync>;

/// The type of `left operator right`.
pub fn arithmetic_type(
    operator: Arithmetic,
    left: &SqlType,
    right: &SqlType,
) -> Result<SqlType, String> {
    if operator == Arithmetic::Add && *left == SqlType::String && *right == SqlType::String {
        return Ok(SqlType::String);
    }
    let wider = coerce::widened(left, right).filter(|_| left.is_numeric() && right.is_numeric());
    let Some(wider) = wider else {
        return Err(format!(
            "Unsupported arithmetic types. {} {}",
            left.base_name(),
            right.base_name()
        ));
    };

    let SqlType::Decimal { .. } = wider else {
        return Ok(wider);
    };
    let ((lp, ls), (rp, rs)) = match (coerce::digits(left), coerce::digits(right)) {
        (Some(left), Some(right)) => (left, right),
        _ => return Ok(SqlType::Double),
    };
    let scale = ls.max(rs);
    let (precision, scale) = match operator {
        Arithmetic::Add | Arithmetic::Subtract => (scale + (lp - ls).max(rp - rs) + 1, scale),
        Arithmetic::Multiply => (lp + rp + 1, ls + rs),
        Arithmetic::Divide => {
            let scale = 6.max(ls + rp + 1);
            (lp - ls + rs + scale, scale)
        }
        Arithmetic::Modulus => ((lp - ls).min(rp - rs) + scale, scale),
    };
    Ok(SqlType::Decimal { precision, scale })
}

/// What computes `left operator right` for a result of this type. NULL on either side gives NULL.
pub(super) fn arithmetic(operator: Arithmetic, result: &SqlType) -> Compute {
    match result {
        SqlType::Integer => Box::new(move |left, right| match (left, right) {
            (Value::Int32(left), Value::Int32(right)) => {
                let result = calculate(operator, i64::from(*left), i64::from(*right))?;
                let result = result
                    .and_then(|result| i32::try_from(result).ok())
                    .map(Value::Int32);
                let shown = || format!("{left} {} {right}", operator.symbol());
                result.ok_or_else(|| too_large(&shown(), &SqlType::Integer))
            }
            _ => Ok(Value::Null),
        }),
        SqlType::Bigint => Box::new(move |left, right| match (left.as_i64(), right.as_i64()) {
            (Some(left), Some(right)) => {
                let shown = || format!("{left} {} {right}", operator.symbol());
                let result = calculate(operator, left, right)?.map(Value::Int64);
                result.ok_or_else(|| too_large(&shown(), &SqlType::Bigint))
            }
            _ => Ok(Value::Null),
        }),
        SqlType::Decimal { precision, scale } => {
            let precision = *precision;
            let scale = *scale;
            Box::new(
                move |left, right| match (left.to_decimal(), right.to_decimal()) {
                    (Some(left), Some(right)) => {
                        Ok(number::calculate(operator, &left, &right, precision, scale)?.into())
                    }
                    _ => Ok(Value::Null),
                },
            )
        }
        SqlType::String => Box::new(|left, right| match (left.as_str(), right.as_str()) {
            (Some(left), Some(right)) => Ok(Value::from(format!("{left}{right}"))),
            _ => Ok(Value::Null),
        }),
        _ => Box::new(move |left, right| match (left.as_f64(), right.as_f64()) {
            (Some(left), Some(right)) => Ok(Value::Float64(match operator {
                Arithmetic::Add => left + right,
                Arithmetic::Subtract => left - right,
                Arithmetic::Multiply => left * right,
                Arithmetic::Divide => left / right,
                Arithmetic::Modulus => left % right,
            })),
            _ => Ok(Value::Null),
        }),
    }
}

/// `None` if the result is too large for its type.
fn calculate(operator: Arithmetic, left: i64, right: i64) -> Result<Option<i64>, RowError> {
    Ok(match operator {
        Arithmetic::Add => left.checked_add(right),
        Arithmetic::Subtract => left.checked_sub(right),
        Arithmetic::Multiply => left.checked_mul(right),
        _ if right == 0 => return Err("/ by zero".into()),
        Arithmetic::Divide => left.checked_div(right),
        Arithmetic::Modulus => Some(left.wrapping_rem(right)),
    })
}

/// The error of a number that its type cannot hold. ksqlDB drops the upper digits, and nobody
/// notices.
pub(crate) fn too_large(number: &dyn fmt::Display, kind: &SqlType) -> RowError {
    RowError::from(format!("{number} is too large for {kind}"))
}

pub(super) fn negated(value: &Value) -> Result<Value, RowError> {
    Ok(match value {
        Value::Int32(number) => Value::Int32(
            number
                .checked_neg()
                .ok_or_else(|| too_large(&"the result", &SqlType::Integer))?,
        ),
        Value::Int64(number) => Value::Int64(
            number
                .checked_neg()
                .ok_or_else(|| too_large(&"the result", &SqlType::Bigint))?,
        ),
        Value::Float64(number) => Value::Float64(-number),
        Value::Decimal(number) => {
            Decimal::from_bigint(-number.unscaled().into_owned(), number.scale()).into()
        }
        _ => Value::Null,
    })
}

/// The name that messages give an operator.
pub(super) fn name(operator: Comparison) -> &'static str {
    match operator {
        Comparison::Equal => "EQUAL",
        Comparison::NotEqual => "NOT_EQUAL",
        Comparison::Less => "LESS_THAN",
        Comparison::LessOrEqual => "LESS_THAN_OR_EQUAL",
        Comparison::Greater => "GREATER_THAN",
        Comparison::GreaterOrEqual => "GREATER_THAN_OR_EQUAL",
        Comparison::DistinctFrom => "IS_DISTINCT_FROM",
    }
}

/// Whether values of these types can be compared so.
pub(super) fn comparable(operator: Comparison, left: &SqlType, right: &SqlType) -> bool {
    use SqlType as T;
    let equality = matches!(
        operator,
        Comparison::Equal | Comparison::NotEqual | Comparison::DistinctFrom
    );
    match (left, right) {
        (T::String, T::String) | (T::Bytes, T::Bytes) => true,
        (T::Boolean, T::Boolean) | (T::Array(_), T::Array(_)) | (T::Map(..), T::Map(..)) => {
            equality
        }
        (T::Struct(_), T::Struct(_)) => equality,
        (T::Time, T::Time | T::String) | (T::String, T::Time) => true,
        (T::Date | T::Timestamp, T::Date | T::Timestamp | T::String)
        | (T::String, T::Date | T::Timestamp) => true,
        _ => left.is_numeric() && right.is_numeric(),
    }
}

/// Compares two values of comparable types. NULL compares to nothing, except by IS DISTINCT FROM.
pub(super) fn compare(operator: Comparison, left: &Value, right: &Value) -> bool {
    if operator == Comparison::DistinctFrom {
        return match (left.is_null(), right.is_null()) {
            (false, false) => !equal(left, right),
            (left, right) => left != right,
        };
    }

    if left.is_null() || right.is_null() {
        return false;
    }
    match operator {
        Comparison::Equal => return equal(left, right),
        Comparison::NotEqual => return !equal(left, right),
        _ => {}
    }

    let order = left.compare(right);
    match operator {
        Comparison::Less => order == Some(Ordering::Less),
        Comparison::LessOrEqual => matches!(order, Some(Ordering::Less | Ordering::Equal)),
        Comparison::Greater => order == Some(Ordering::Greater),
        _ => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
    }
}

/// By number, and maps without regard to the order of their entries.
pub(crate) fn equal(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Map(left), Value::Map(right)) if left.len() > MAX_SEARCHED_ENTRIES => {
            are_equal_maps(left, right)
        }
        (Value::Map(left), Value::Map(right)) => {
            let has = |(key, value): &(Value, Value)| {
                right.iter().any(|(k, v)| equal(key, k) && equal(value, v))
            };
            left.len() == right.len() && left.iter().all(has)
        }
        (Value::Array(left), Value::Array(right)) | (Value::Struct(left), Value::Struct(right)) => {
            left.len() == right.len()
                && left
                    .iter()
                    .zip(right)
                    .all(|(left, right)| equal(left, right))
        }
        _ => left == right || left.compare(right) == Some(Ordering::Equal),
    }
}

/// Larger maps are compared through an index.
const MAX_SEARCHED_ENTRIES: usize = 64;

fn are_equal_maps(left: &[(Value, Value)], right: &[(Value, Value)]) -> bool {
    let index: std::collections::HashMap<_, _> =
        right.iter().map(|(key, value)| (key, value)).collect();

    // Numbers of different types are equal with different hashes.
    let search = |key: &Value| {
        right
            .iter()
            .find(|(other, _)| equal(key, other))
            .map(|(_, value)| value)
    };
    let has = |(key, value): &(Value, Value)| {
        index
            .get(key)
            .copied()
            .or_else(|| search(key))
            .is_some_and(|other| equal(value, other))
    };
    left.len() == right.len() && left.iter().all(has)
}
