//! Finds the type that a list of expressions has in common, as in `ARRAY[1, 2.5, '3']` or
//! `X IN (1, '2')`.
//!
//! Literals may change their type more freely than columns: text becomes a number, and numbers
//! become text.
use super::number;
use crate::text::{Error, Expression, Field, SqlType};
use schema::data::Decimal;

/// Tells the type of an expression; `None` for NULL.
type KindOf<'a> = dyn Fn(&Expression) -> Result<Option<SqlType>, Error> + 'a;

/// The widest type of all expressions. `None` if all are NULL.
pub fn common_type<'e>(
    expressions: impl IntoIterator<Item = &'e Expression>,
    kind_of: &KindOf<'_>,
) -> Result<Option<SqlType>, Error> {
    let mut common = None;
    for expression in expressions {
        common = match (common, kind_of(expression)?) {
            (None, kind) => kind,
            (common, None) => common,
            (Some(common), Some(kind)) => {
                let mismatch = || {
                    Error::new(format!(
                        "operator does not exist: {common} = {kind} ({expression})\nHint: You might need to add explicit type casts."
                    ))
                };
                Some(join(expression, &kind, &common, kind_of, &mismatch)?)
            }
        };
    }
    Ok(common)
}

/// What is inside a constructor is compared part by part. `mismatch` names the outermost types.
fn join(
    expression: &Expression,
    kind: &SqlType,
    common: &SqlType,
    kind_of: &KindOf<'_>,
    mismatch: &dyn Fn() -> Error,
) -> Result<SqlType, Error> {
    let join_all =
        |common: &SqlType, parts: &mut dyn Iterator<Item = &Expression>| -> Result<_, Error> {
            let mut common = common.clone();
            for part in parts {
                if let Some(kind) = kind_of(part)? {
                    common = join(part, &kind, &common, kind_of, mismatch)?;
                }
            }
            Ok(common)
        };

    match (expression, common) {
        (Expression::Array(items), SqlType::Array(item)) => {
            join_all(item, &mut items.iter()).map(SqlType::array)
        }
        (Expression::Map(entries), SqlType::Map(key, value)) => {
            let key = join_all(key, &mut entries.iter().map(|(key, _)| key))?;
            let value = join_all(value, &mut entries.iter().map(|(_, value)| value))?;
            Ok(SqlType::map(key, value))
        }
        (Expression::Struct(values), SqlType::Struct(fields)) => {
            let mut all = Vec::new();
            for (name, value) in values {
                let known = fields.iter().find(|field| field.name == *name);
                let kind = match (known, kind_of(value)?) {
                    (Some(known), Some(kind)) => {
                        join(value, &kind, &known.kind, kind_of, mismatch)?
                    }
                    (Some(known), None) => known.kind.clone(),
                    (None, Some(kind)) => kind,
                    (None, None) => continue,
                };
                all.push(Field {
                    name: name.clone(),
                    kind,
                });
            }

            let missing = fields
                .iter()
                .filter(|field| values.iter().all(|(name, _)| *name != field.name));
            all.extend(missing.cloned());
            Ok(SqlType::Struct(all.into()))
        }
        (Expression::Array(_) | Expression::Map(_) | Expression::Struct(_), _) => Err(mismatch()),
        (Expression::String(text), number) if number.is_numeric() => {
            let text_kind = number_kind(text).ok_or_else(|| invalid(text, number))?;
            Ok(widened(&text_kind, number).unwrap_or(text_kind))
        }
        (Expression::String(text), SqlType::Boolean) => {
            let words = ["true", "yes", "false", "no"];
            let text_is_known = words
                .iter()
                .any(|word| !text.is_empty() && word.starts_with(&text.to_lowercase()));
            if text_is_known {
                Ok(SqlType::Boolean)
            } else {
                Err(invalid(text, common))
            }
        }
        _ => {
            let literal = is_literal(expression);
            coerced(kind, common, literal)
                .or_else(|| coerced(common, kind, literal))
                .ok_or_else(mismatch)
        }
    }
}

fn invalid(text: &str, kind: &SqlType) -> Error {
    Error::new(format!(
        "invalid input syntax for type {}: \"{text}\".",
        kind.base_name()
    ))
}

fn is_literal(expression: &Expression) -> bool {
    matches!(
        expression,
        Expression::Boolean(_)
            | Expression::Integer(_)
            | Expression::Bigint(_)
            | Expression::Double(_)
            | Expression::Decimal(_)
            | Expression::String(_)
    )
}

/// The type of a number that is written in text.
fn number_kind(text: &str) -> Option<SqlType> {
    let number: Decimal = text.trim().parse().ok()?;
    if !text.contains(['.', 'e', 'E'])
        && let Some(whole) = number.unscaled_i128()
    {
        if i32::try_from(whole).is_ok() {
            return Some(SqlType::Integer);
        }
        if i64::try_from(whole).is_ok() {
            return Some(SqlType::Bigint);
        }
    }
    Some(decimal_kind(&number))
}

/// The smallest `DECIMAL(p, s)` for a number. There is always a digit before the point.
pub(super) fn decimal_kind(number: &Decimal) -> SqlType {
    let number = number::rounded(number, number.scale().max(0), number::Rounding::Down)
        .unwrap_or_else(|_| number.clone());
    let scale = number.scale().unsigned_abs();
    let precision = u32::try_from(number.precision())
        .unwrap_or(u32::MAX)
        .max(scale + 1);
    SqlType::Decimal { precision, scale }
}

/// The type that holds numbers of both types; `None` if one is no number.
pub fn widened(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    use SqlType as T;
    Some(match (left, right) {
        (T::Double, other) | (other, T::Double) if other.is_numeric() => T::Double,
        (T::Decimal { .. }, _) | (_, T::Decimal { .. }) => {
            let (left_precision, left_scale) = digits(left)?;
            let (right_precision, right_scale) = digits(right)?;
            let scale = left_scale.max(right_scale);
            let whole = (left_precision - left_scale).max(right_precision - right_scale);
            T::Decimal {
                precision: whole + scale,
                scale,
            }
        }
        (T::Integer, T::Integer) => T::Integer,
        (T::Integer | T::Bigint, T::Integer | T::Bigint) => T::Bigint,
        _ => return None,
    })
}

/// Precision and scale that a number has as a decimal.
pub(super) fn digits(kind: &SqlType) -> Option<(u32, u32)> {
    match kind {
        SqlType::Integer => Some((10, 0)),
        SqlType::Bigint => Some((19, 0)),
        SqlType::Decimal { precision, scale } => Some((*precision, *scale)),
        _ => None,
    }
}

/// The type to use where `from` may become `to`.
fn coerced(from: &SqlType, to: &SqlType, literal: bool) -> Option<SqlType> {
    use SqlType as T;
    if from == to {
        return Some(to.clone());
    }

    match (from, to) {
        (T::Array(from), T::Array(to)) => coerced(from, to, literal).map(SqlType::array),
        (T::Map(from_key, from_value), T::Map(to_key, to_value)) => Some(SqlType::map(
            coerced(from_key, to_key, literal)?,
            coerced(from_value, to_value, literal)?,
        )),
        (T::Struct(from), T::Struct(to)) => {
            let field = |field: &Field| {
                let kind = match from.iter().find(|source| source.name == field.name) {
                    Some(source) => coerced(&source.kind, &field.kind, literal)?,
                    None => field.kind.clone(),
                };
                Some(Field {
                    name: field.name.clone(),
                    kind,
                })
            };
            let known = from
                .iter()
                .all(|source| to.iter().any(|field| field.name == source.name));
            let fields = to.iter().map(field).collect::<Option<Vec<_>>>()?;
            known.then(|| T::Struct(fields.into()))
        }
        (T::Boolean | T::Integer | T::Bigint | T::Decimal { .. } | T::Double, T::String)
            if literal =>
        {
            Some(T::String)
        }
        (T::String, T::Time | T::Date | T::Timestamp) => Some(to.clone()),
        _ => widened(from, to),
    }
}
