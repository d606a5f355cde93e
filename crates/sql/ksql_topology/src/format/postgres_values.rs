//! Reads the topic of a materialized view, whose values have more digits than this dialect's types.
use super::{from_json, json::Json};
use crate::{
    eval::{RowError, fit},
    text::SqlType,
};
use query::{Type, Zone};
use schema::data::{Decimal, Value};

/// The property of a format whose values have all digits. JSON is then written as by PostgreSQL's
/// `to_jsonb`.
pub const POSTGRES_VALUES: &str = "postgresValues";

/// Whether [`nearest`] can differ from [`from_json`] for this type.
pub(super) fn needs_conversion(kind: &SqlType) -> bool {
    match kind {
        SqlType::Array(element) => needs_conversion(element),
        SqlType::Decimal { .. } => true,
        other => postgres_type(other).is_some(),
    }
}

/// Rounds decimals and cuts times to milliseconds. A number that is too large is NULL.
pub(super) fn nearest(json: &Json<'_>, kind: &SqlType) -> Result<Value, RowError> {
    match (json, kind) {
        (Json::Number(digits), &SqlType::Decimal { precision, scale }) => {
            let number = digits.parse::<Decimal>().ok();
            let fitted = number.and_then(|it| fit(&it, precision, scale).ok());
            Ok(fitted.map_or(Value::Null, Value::from))
        }
        (Json::Array(items), SqlType::Array(element)) => {
            let items = items.iter().map(|item| nearest(item, element));
            Ok(Value::Array(items.collect::<Result<_, _>>()?))
        }
        // A query that has inherited the format writes base64.
        (Json::String(text), SqlType::Bytes) if !text.starts_with("\\x") => from_json(json, kind),
        (Json::String(text), _) if let Some(kind) = postgres_type(kind) => {
            let utc = Zone::utc();
            let value = query::Value::parse(text, kind, &utc).map_err(|it| it.to_string())?;
            Ok(value.to_sql(kind, &utc))
        }
        _ => from_json(json, kind),
    }
}

/// Rounds the decimals of a value from Avro. A number that is too large is NULL.
pub(super) fn nearest_decimals(value: &Value, kind: &SqlType) -> Value {
    match (value, kind) {
        (Value::Decimal(number), &SqlType::Decimal { precision, scale }) => {
            fit(number, precision, scale).map_or(Value::Null, Value::from)
        }
        (Value::Array(items), SqlType::Array(element)) => {
            let items = items.iter().map(|item| nearest_decimals(item, element));
            Value::Array(items.collect())
        }
        _ => value.clone(),
    }
}

/// Returns the type whose text a column has, unless that is the same in both dialects.
fn postgres_type(kind: &SqlType) -> Option<Type> {
    Some(match kind {
        SqlType::Bytes => Type::Bytea,
        SqlType::Date => Type::Date,
        SqlType::Time => Type::Time,
        SqlType::Timestamp => Type::TimestampTz,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_becomes_the_nearest_of_its_type() {
        let cents = SqlType::Decimal {
            precision: 4,
            scale: 2,
        };
        let decimal = |text: &str| Value::from(text.parse::<Decimal>().unwrap());
        for (json, kind, expected) in [
            ("0.125", cents.clone(), decimal("0.13")),
            ("100", cents, Value::Null),
            (
                r#""1970-01-01T01:00:00.999999+01:00""#,
                SqlType::Timestamp,
                Value::Timestamp(999),
            ),
            ("999", SqlType::Timestamp, Value::Timestamp(999)),
            (r#""00:00:01.5""#, SqlType::Time, Value::Time(1500)),
            (r#""1970-01-03""#, SqlType::Date, Value::Date(2)),
            (r#""\\x6162""#, SqlType::Bytes, Value::from(&b"ab"[..])),
        ] {
            let found = nearest(&Json::parse(json).unwrap(), &kind).unwrap();
            assert_eq!(found, expected, "{json}");
        }
    }
}
