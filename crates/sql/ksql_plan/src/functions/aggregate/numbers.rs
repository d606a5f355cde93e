//! Counts, sums, means and deviations.
use super::{Aggregation, Result, Step, field};
use crate::{
    eval::{fit, too_large},
    text::SqlType,
};
use schema::data::{Decimal, Value};

pub(super) fn count(all_rows: bool) -> Aggregation {
    let number = |state: &Value| state.as_i64().unwrap_or_default();
    let step = move |by: i64| -> Step {
        Box::new(move |state, arguments, _| {
            let counts = all_rows || !arguments[0].is_null();
            Ok(Value::Int64(number(&state) + if counts { by } else { 0 }))
        })
    };
    Aggregation {
        state: SqlType::Bigint,
        result: SqlType::Bigint,
        start: Value::Int64(0),
        add: step(1),
        undo: Some(step(-1)),
        can_merge: true,
        merge: Box::new(move |left, right| Ok(Value::Int64(number(&left) + number(&right)))),
        finish: Box::new(|state| Ok(state.clone())),
    }
}

/// Adds a number to a sum or subtracts it. NULL changes nothing. A sum that has become too large is
/// NULL from then on: to leave numbers out would give a total that looks right.
fn combined(kind: &SqlType, sum: &Value, number: &Value, sign: i64) -> Result<Value> {
    let left = sum;
    let right = number;
    if left.is_null() || right.is_null() {
        return Ok(left.clone());
    }

    Ok(match kind {
        SqlType::Bigint => {
            let left = left.as_i64().unwrap_or_default();
            let right = right.as_i64().unwrap_or_default();
            let sum = if sign < 0 {
                left.checked_sub(right)
            } else {
                left.checked_add(right)
            };
            sum.map_or(Value::Null, Value::Int64)
        }
        SqlType::Decimal { precision, scale } => {
            let zero = || Decimal::new(0, i32::try_from(*scale).unwrap_or(i32::MAX));
            let left = left.to_decimal().unwrap_or_else(zero);
            let right = right.to_decimal().unwrap_or_else(zero);
            let left = fit(&left, *precision, *scale)?;
            let right = fit(&right, *precision, *scale)?;
            let sum = left.unscaled().as_ref() + right.unscaled().as_ref() * sign;
            fit(&Decimal::from_bigint(sum, left.scale()), *precision, *scale)?.into()
        }
        _ => Value::Float64(
            left.as_f64().unwrap_or_default() + sign as f64 * right.as_f64().unwrap_or_default(),
        ),
    })
}

fn zero(kind: &SqlType) -> Value {
    match kind {
        SqlType::Integer => Value::Int32(0),
        SqlType::Bigint => Value::Int64(0),
        SqlType::Decimal { scale, .. } => {
            Decimal::new(0, i32::try_from(*scale).unwrap_or(i32::MAX)).into()
        }
        _ => Value::Float64(0.0),
    }
}

/// More digits than the count of rows can have.
const DIGITS_OF_COUNTS: u32 = 19;

pub(super) fn sum(result: &SqlType, of_lists: bool) -> Aggregation {
    // Rows that are taken away or negative can bring a sum back that was too large for its column.
    let kind = match result {
        SqlType::Integer => SqlType::Bigint,
        SqlType::Decimal { precision, scale } => SqlType::Decimal {
            precision: precision + DIGITS_OF_COUNTS,
            scale: *scale,
        },
        other => other.clone(),
    };

    let step = |sign: i64| -> Step {
        let kind = kind.clone();
        Box::new(move |state, arguments, _| match &arguments[0] {
            Value::Array(items) if of_lists => items
                .iter()
                .try_fold(state, |state, item| combined(&kind, &state, item, sign)),
            value => combined(&kind, &state, value, sign),
        })
    };

    let merged = kind.clone();
    let column = result.clone();
    Aggregation {
        start: zero(&kind),
        add: step(1),
        undo: Some(step(-1)),
        can_merge: true,
        merge: Box::new(move |left, right| match right {
            Value::Null => Ok(Value::Null),
            right => combined(&merged, &left, &right, 1),
        }),
        finish: Box::new(move |state| total(state, &column)),
        state: kind,
        result: result.clone(),
    }
}

/// A sum as its column has it.
fn total(sum: &Value, column: &SqlType) -> Result<Value> {
    match (column, sum) {
        (_, Value::Null) => Err(too_large(&"the sum", column)),
        (SqlType::Integer, sum) => {
            let total = sum
                .as_i64()
                .and_then(|sum| i32::try_from(sum).ok())
                .map(Value::Int32);
            total.ok_or_else(|| too_large(&"the sum", column))
        }
        (SqlType::Decimal { precision, scale }, Value::Decimal(sum)) => {
            Ok(fit(sum, *precision, *scale)?.into())
        }
        (_, sum) => Ok(sum.clone()),
    }
}

/// An aggregation whose state is a few numbers that are added up.
fn moments(
    names: &[&str],
    of: fn(&[f64]) -> Vec<f64>,
    finish: impl Fn(&[f64]) -> f64 + Send + Sync + 'static,
) -> Aggregation {
    let numbers = |state: &Value| -> Vec<f64> {
        state
            .as_struct()
            .unwrap_or_default()
            .iter()
            .map(|value| value.as_f64().unwrap_or_default())
            .collect()
    };

    let structure =
        |numbers: Vec<f64>| Value::Struct(numbers.into_iter().map(Value::Float64).collect());
    let step = move |sign: f64| -> Step {
        Box::new(move |state, arguments, _| {
            let Some(values) = arguments
                .iter()
                .map(Value::as_f64)
                .collect::<Option<Vec<f64>>>()
            else {
                return Ok(state);
            };
            let added = of(&values);
            Ok(structure(
                numbers(&state)
                    .iter()
                    .zip(added)
                    .map(|(left, right)| left + sign * right)
                    .collect(),
            ))
        })
    };
    Aggregation {
        state: SqlType::Struct(
            names
                .iter()
                .map(|name| field(name, SqlType::Double))
                .collect(),
        ),
        result: SqlType::Double,
        start: structure(vec![0.0; names.len()]),
        add: step(1.0),
        undo: Some(step(-1.0)),
        can_merge: true,
        merge: Box::new(move |left, right| {
            Ok(structure(
                numbers(&left)
                    .iter()
                    .zip(numbers(&right))
                    .map(|(left, right)| left + right)
                    .collect(),
            ))
        }),
        finish: Box::new(move |state| Ok(Value::Float64(finish(&numbers(state))))),
    }
}

/// The mean of integers. Their sum is exact, so a row that is taken away leaves no rounding error.
fn integer_average() -> Aggregation {
    let parts = |state: &Value| match state.as_struct() {
        Some([Value::Decimal(sum), Value::Int64(count)]) => {
            (sum.unscaled_i128().unwrap_or_default(), *count)
        }
        _ => (0, 0),
    };
    let plus = move |state: &Value, added: (i128, i64)| {
        let (sum, count) = parts(state);
        Value::Struct(
            [
                Decimal::new(sum + added.0, 0).into(),
                Value::Int64(count + added.1),
            ]
            .into(),
        )
    };

    let step = move |sign: i64| -> Step {
        Box::new(move |state, arguments, _| {
            Ok(match arguments[0].as_i64() {
                Some(number) => plus(&state, (i128::from(number) * i128::from(sign), sign)),
                None => state,
            })
        })
    };

    let sum = SqlType::Decimal {
        precision: 2 * DIGITS_OF_COUNTS,
        scale: 0,
    };
    Aggregation {
        state: SqlType::Struct([field("SUM", sum), field("COUNT", SqlType::Bigint)].into()),
        result: SqlType::Double,
        start: plus(&Value::Null, (0, 0)),
        add: step(1),
        undo: Some(step(-1)),
        can_merge: true,
        merge: Box::new(move |left, right| Ok(plus(&left, parts(&right)))),
        finish: Box::new(move |state| {
            let (sum, count) = parts(state);
            Ok(Value::Float64(if count == 0 {
                0.0
            } else {
                sum as f64 / count as f64
            }))
        }),
    }
}

pub(super) fn average(kinds: &[SqlType], _: &[Value]) -> std::result::Result<Aggregation, String> {
    if matches!(kinds, [SqlType::Integer | SqlType::Bigint]) {
        return Ok(integer_average());
    }
    let mean = |state: &[f64]| {
        if state[1] == 0.0 {
            0.0
        } else {
            state[0] / state[1]
        }
    };
    Ok(moments(
        &["SUM", "COUNT"],
        |values| vec![values[0], 1.0],
        mean,
    ))
}

pub(super) fn correlation(_: &[SqlType], _: &[Value]) -> std::result::Result<Aggregation, String> {
    let names = ["X", "Y", "XX", "YY", "XY", "COUNT"];
    let parts = |values: &[f64]| {
        let x = values[0];
        let y = values[1];
        vec![x, y, x * x, y * y, x * y, 1.0]
    };
    Ok(moments(&names, parts, |state| {
        let &[x, y, xx, yy, xy, count] = state else {
            return f64::NAN;
        };
        (count * xy - x * y) / ((count * xx - x * x).sqrt() * (count * yy - y * y).sqrt())
    }))
}

/// Welford's method, which stays exact when values are large and close together.
pub(super) fn deviation(root: bool) -> Aggregation {
    let numbers = |state: &Value| {
        let parts = state.as_struct().unwrap_or_default();
        let part = |index: usize| parts.get(index).and_then(Value::as_f64).unwrap_or_default();
        (part(0), part(1), part(2))
    };
    let state = |count: f64, mean: f64, squares: f64| {
        Value::Struct(
            [
                Value::Int64(count as i64),
                Value::Float64(mean),
                Value::Float64(squares),
            ]
            .into(),
        )
    };
    Aggregation {
        state: SqlType::Struct(
            [
                field("COUNT", SqlType::Bigint),
                field("MEAN", SqlType::Double),
                field("SQUARES", SqlType::Double),
            ]
            .into(),
        ),
        result: SqlType::Double,
        start: state(0.0, 0.0, 0.0),
        add: Box::new(move |old, arguments, _| {
            let Some(value) = arguments[0].as_f64() else {
                return Ok(old);
            };
            let (count, mean, squares) = numbers(&old);
            // Youngs and Cramer's update, which rounds as ksqlDB does.
            let sum = mean * count + value;
            let distance = value * (count + 1.0) - sum;
            let added = if count > 0.0 {
                distance * distance / ((count + 1.0) * count)
            } else {
                0.0
            };
            Ok(state(count + 1.0, sum / (count + 1.0), squares + added))
        }),
        undo: Some(Box::new(move |old, arguments, _| {
            let Some(value) = arguments[0].as_f64() else {
                return Ok(old);
            };
            let (count, mean, squares) = numbers(&old);
            if count <= 1.0 {
                return Ok(state(0.0, 0.0, 0.0));
            }
            let before = (count * mean - value) / (count - 1.0);
            Ok(state(
                count - 1.0,
                before,
                squares - (value - mean) * (value - before),
            ))
        })),
        can_merge: true,
        merge: Box::new(move |left, right| {
            let (left_count, left_mean, left_squares) = numbers(&left);
            let (right_count, right_mean, right_squares) = numbers(&right);
            let count = left_count + right_count;
            if count == 0.0 {
                return Ok(left);
            }
            let distance = right_mean - left_mean;
            let mean = left_mean + distance * right_count / count;
            let between = distance * distance * left_count * right_count / count;
            Ok(state(count, mean, left_squares + right_squares + between))
        }),
        finish: Box::new(move |state| {
            let (count, _, squares) = numbers(state);
            let variance = if count < 2.0 {
                0.0
            } else {
                squares / (count - 1.0)
            };
            Ok(Value::Float64(if root {
                variance.sqrt()
            } else {
                variance
            }))
        }),
    }
}
