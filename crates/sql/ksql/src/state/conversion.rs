//! Converts the constants of statements to the types of columns.
use ksql_plan::{
    eval::{RowError, cast},
    text::SqlType,
};
use schema::data::Value;
use std::cmp::Ordering;

/// Converts a value where nothing can be lost. `None` if the types do not fit.
pub fn fitted(
    value: Value,
    from: &SqlType,
    to: &SqlType,
) -> std::result::Result<Option<Value>, RowError> {
    use SqlType as T;
    if value.is_null() || from == to {
        return Ok(Some(value));
    }

    Ok(match (value, from, to) {
        (Value::Array(items), T::Array(from), T::Array(to)) => {
            let items = items.iter().map(|item| fitted(item.clone(), from, to));
            items
                .collect::<std::result::Result<Option<Vec<_>>, _>>()?
                .map(Value::array)
        }
        (Value::Map(entries), T::Map(from_key, from_value), T::Map(to_key, to_value)) => {
            let mut fitting = Vec::new();
            for (key, value) in entries.iter() {
                let key = fitted(key.clone(), from_key, to_key)?;
                let value = fitted(value.clone(), from_value, to_value)?;
                match key.zip(value) {
                    Some(entry) => fitting.push(entry),
                    None => return Ok(None),
                }
            }
            Some(Value::map(fitting))
        }
        (Value::Struct(values), T::Struct(from), T::Struct(to)) => {
            // Fields that the column lacks are left out, as in ksqlDB.
            let mut fitting = Vec::new();
            for wanted in to.iter() {
                let index = from.iter().position(|field| field.name == wanted.name);
                let given = index.and_then(|index| Some((values.get(index)?, &from[index].kind)));
                match given.map_or(Ok(Some(Value::Null)), |(value, kind)| {
                    fitted(value.clone(), kind, &wanted.kind)
                })? {
                    Some(value) => fitting.push(value),
                    None => return Ok(None),
                }
            }
            Some(Value::Struct(fitting.into()))
        }
        (
            value,
            T::Integer | T::Bigint | T::Decimal { .. },
            T::Bigint | T::Decimal { .. } | T::Double,
        ) if !matches!((from, to), (T::Decimal { .. }, T::Bigint)) => {
            let converted = cast(from, to).map(|cast| cast(value.clone())).transpose()?;
            let is_exact = |converted: &Value| match (converted.to_decimal(), value.to_decimal()) {
                (Some(converted), Some(given)) if *to != T::Double => Value::from(converted)
                    .compare(&given.into())
                    .is_some_and(Ordering::is_eq),
                _ => true,
            };
            converted.filter(is_exact)
        }
        (value, T::String, T::Date | T::Time | T::Timestamp) => {
            cast(from, to).map(|cast| cast(value)).transpose()?
        }
        (Value::String(text), T::String, T::Bytes) => {
            use base64::{Engine, engine::general_purpose::STANDARD};
            let bytes = STANDARD.decode(text.as_bytes());
            Some(
                bytes
                    .map_err(|_| RowError::from("BYTES are written in base64"))?
                    .into(),
            )
        }
        _ => None,
    })
}
