//! Turns values of one type into another, for CAST and where ksqlDB converts by itself.
use super::{
    Budget, RowError, number, parse_date, parse_time, parse_timestamp, printed, too_large,
};
use crate::text::SqlType;
use schema::data::{Decimal, Value};
use std::fmt;

/// Converts one value. NULL stays NULL.
pub type Cast = Box<dyn Fn(Value) -> Result<Value, RowError> + Send + Sync>;

/// How values of one type become another; `None` if they cannot.
pub fn cast(from: &SqlType, to: &SqlType) -> Option<Cast> {
    let convert = convert(from, to)?;
    Some(Box::new(move |value| {
        if value.is_null() {
            Ok(Value::Null)
        } else {
            convert(value)
        }
    }))
}

/// Counts an element of a result. A cast can make each one larger.
fn held(value: Value, budget: &mut Budget) -> Result<Value, RowError> {
    budget.hold(&value).map(|()| value)
}

fn convert(from: &SqlType, to: &SqlType) -> Option<Cast> {
    use SqlType as T;
    if from == to {
        return Some(Box::new(Ok));
    }

    Some(match (from, to) {
        // ksqlDB's own tests want the lower digits of a number that is too large.
        (T::Bigint, T::Integer) => Box::new(|value| {
            value
                .as_i64()
                .map(|it| Value::Int32(it as i32))
                .ok_or_else(|| unexpected(&value))
        }),
        (T::Double | T::Decimal { .. }, T::Integer) => {
            let from = from.clone();
            Box::new(move |value| {
                let whole = integer(&value).and_then(|whole| i32::try_from(whole).ok());
                whole
                    .map(Value::Int32)
                    .ok_or_else(|| too_large(&DisplayValue(&value, &from), &T::Integer))
            })
        }
        (T::Integer | T::Double | T::Decimal { .. }, T::Bigint) => {
            let from = from.clone();
            Box::new(move |value| {
                let whole = integer(&value).map(Value::Int64);
                whole.ok_or_else(|| too_large(&DisplayValue(&value, &from), &T::Bigint))
            })
        }
        (T::Integer | T::Bigint | T::Decimal { .. }, T::Double) => Box::new(|value| {
            value
                .as_f64()
                .map(Value::Float64)
                .ok_or_else(|| unexpected(&value))
        }),
        (
            T::Integer | T::Bigint | T::Double | T::Decimal { .. } | T::String,
            T::Decimal { precision, scale },
        ) => {
            let precision = *precision;
            let scale = *scale;
            Box::new(move |value| {
                Ok(number::fit(&decimal(&value, precision)?, precision, scale)?.into())
            })
        }
        (T::String, T::Bytes) => from_text(|text| {
            use base64::{Engine, engine::general_purpose::STANDARD};
            Ok(STANDARD
                .decode(text.trim())
                .map_err(|_| RowError::from("BYTES are written in base64"))?
                .into())
        }),
        (T::Bytes, _) | (_, T::Bytes) => return None,
        (T::String, T::Boolean) => from_text(|text| Ok(Value::Boolean(is_true(text)))),
        (T::String, T::Integer) => {
            from_text(|text| text.parse().map(Value::Int32).map_err(|_| no_number(text)))
        }
        (T::String, T::Bigint) => {
            from_text(|text| text.parse().map(Value::Int64).map_err(|_| no_number(text)))
        }
        (T::String, T::Double) => from_text(|text| {
            text.parse()
                .map(Value::Float64)
                .map_err(|_| no_number(text))
        }),
        (T::String, T::Date) => from_text(|text| parse_date(text).map(Value::Date)),
        (T::String, T::Time) => from_text(|text| parse_time(text).map(Value::Time)),
        (T::String, T::Timestamp) => from_text(|text| parse_timestamp(text).map(Value::Timestamp)),
        (T::Timestamp, T::Date) => Box::new(|value| match value {
            Value::Timestamp(at) => Ok(Value::Date(at.div_euclid(86_400_000) as i32)),
            other => Err(unexpected(&other)),
        }),
        (T::Timestamp, T::Time) => Box::new(|value| match value {
            Value::Timestamp(at) => Ok(Value::Time(at.rem_euclid(86_400_000) as i32)),
            other => Err(unexpected(&other)),
        }),
        (T::Date, T::Timestamp) => Box::new(|value| match value {
            Value::Date(days) => Ok(Value::Timestamp(i64::from(days) * 86_400_000)),
            other => Err(unexpected(&other)),
        }),
        (_, T::String) => {
            let from = from.clone();
            Box::new(move |value| printed(&value, &from).map(Value::from))
        }
        (T::Array(from), T::Array(to)) => {
            let item = cast(from, to)?;
            Box::new(move |value| match value {
                Value::Array(items) => {
                    let mut budget = Budget::default();
                    Ok(Value::Array(
                        items
                            .into_iter()
                            .map(|it| held(item(it)?, &mut budget))
                            .collect::<Result<_, _>>()?,
                    ))
                }
                other => Err(unexpected(&other)),
            })
        }
        (T::Map(from_key, from_value), T::Map(to_key, to_value)) => {
            let key = cast(from_key, to_key)?;
            let item = cast(from_value, to_value)?;
            Box::new(move |value| match value {
                Value::Map(entries) => {
                    let mut budget = Budget::default();
                    let entry = |(name, value)| {
                        Ok((
                            held(key(name)?, &mut budget)?,
                            held(item(value)?, &mut budget)?,
                        ))
                    };
                    Ok(Value::unique_map(
                        entries
                            .into_iter()
                            .map(entry)
                            .collect::<Result<_, RowError>>()?,
                    ))
                }
                other => Err(unexpected(&other)),
            })
        }
        (T::Struct(from), T::Struct(to)) => {
            // Fields by name; those that the source lacks are NULL.
            let mut fields = Vec::with_capacity(to.len());
            for field in to.iter() {
                let index = from.iter().position(|source| source.name == field.name);
                fields.push(match index {
                    Some(index) => Some((index, cast(&from[index].kind, &field.kind)?)),
                    None => None,
                });
            }

            Box::new(move |value| match value {
                Value::Struct(values) => {
                    let field = |field: &Option<(usize, Cast)>| match field {
                        Some((index, cast)) => cast(values[*index].clone()),
                        None => Ok(Value::Null),
                    };
                    Ok(Value::Struct(
                        fields.iter().map(field).collect::<Result<_, _>>()?,
                    ))
                }
                other => Err(unexpected(&other)),
            })
        }
        _ => return None,
    })
}

fn from_text(read: fn(&str) -> Result<Value, RowError>) -> Cast {
    Box::new(move |value| match value.as_str() {
        Some(text) => read(text.trim()),
        None => Err(unexpected(&value)),
    })
}

fn unexpected(value: &Value) -> RowError {
    RowError::from(format!("{value:?} is not of the type that the column has"))
}

fn no_number(text: &str) -> RowError {
    RowError::from(format!("For input string: \"{text}\""))
}

/// `true`, `yes` or the beginning of one of them.
fn is_true(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    !text.is_empty() && ("true".starts_with(&text) || "yes".starts_with(&text))
}

/// The number without its fraction. `None` if it is too large.
fn integer(value: &Value) -> Option<i64> {
    match value {
        // The largest BIGINT becomes 2^63 as a double, which is too large by one.
        Value::Float64(number) => (-(2_f64.powi(63))..2_f64.powi(63))
            .contains(number)
            .then_some(*number as i64),
        Value::Decimal(number) => {
            let whole = number::rounded(number, 0, number::Rounding::Down).ok()?;
            whole.unscaled_i128()?.try_into().ok()
        }
        other => other.as_i64(),
    }
}

/// A value in a message.
struct DisplayValue<'a>(&'a Value, &'a SqlType);

impl fmt::Display for DisplayValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&printed(self.0, self.1).unwrap_or_default())
    }
}

fn decimal(value: &Value, precision: u32) -> Result<Decimal, RowError> {
    match value {
        Value::Float64(number) => number::from_f64(*number, precision),
        Value::String(text) => text.trim().parse().map_err(|_| no_number(text)),
        other => other.to_decimal().ok_or_else(|| unexpected(other)),
    }
}
