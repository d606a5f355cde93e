//! Converts between the types and values of this dialect and those of PostgreSQL's.
use crate::text::SqlType;
use schema::{data::Value as Datum, infer::UNDECLARED_SCALE};
use sql_values::{
    Json, Type, Value, Zone,
    data::{MODIFIER_OFFSET, NO_MODIFIER, json, numeric},
};
use std::sync::Arc;

/// Converts PostgreSQL's types to and from those of ksqlDB.
pub trait KsqlType: Sized {
    /// Returns the type and the type modifier of a column of a stream or a table.
    fn of(kind: &SqlType) -> (Self, i32);

    /// Returns the nearest type of ksqlDB, which is `STRING` where there is none.
    fn to_sql(self, modifier: i32) -> SqlType;
}

/// Makes PostgreSQL's values from those of ksqlDB.
pub trait KsqlValue {
    /// Converts a value of a stream or a table to the type that [`KsqlType::of`] returns.
    fn from_sql(value: Datum, kind: &SqlType) -> Self;
}

impl KsqlType for Type {
    fn of(kind: &SqlType) -> (Self, i32) {
        let kind = match kind {
            SqlType::Boolean => Self::Bool,
            SqlType::Integer => Self::Int4,
            SqlType::Bigint => Self::Int8,
            SqlType::Decimal { precision, scale } => {
                let packed = ((precision << 16) | scale) as i32;
                return (Self::Numeric, packed.wrapping_add(MODIFIER_OFFSET));
            }
            SqlType::Double => Self::Float8,
            SqlType::String => Self::Text,
            SqlType::Bytes => Self::Bytea,
            SqlType::Time => Self::Time,
            SqlType::Date => Self::Date,
            SqlType::Timestamp => Self::TimestampTz,
            SqlType::Array(element) if is_scalar(element) => {
                let (element, modifier) = Self::of(element);
                return (element.array().expect("scalars have arrays"), modifier);
            }
            SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_) | SqlType::Named(_) => {
                Self::Jsonb
            }
        };
        (kind, NO_MODIFIER)
    }

    fn to_sql(self, modifier: i32) -> SqlType {
        match self {
            Self::Bool => SqlType::Boolean,
            Self::Int2 | Self::Int4 => SqlType::Integer,
            Self::Int8 | Self::Oid | Self::Xid => SqlType::Bigint,
            Self::Float4 | Self::Float8 => SqlType::Double,
            Self::Numeric if modifier < MODIFIER_OFFSET => SqlType::Decimal {
                precision: 38,
                scale: 16,
            },
            Self::Numeric => SqlType::Decimal {
                precision: ((modifier - MODIFIER_OFFSET) as u32) >> 16,
                scale: ((modifier - MODIFIER_OFFSET) as u32) & 0xffff,
            },
            Self::Bytea => SqlType::Bytes,
            Self::Date => SqlType::Date,
            Self::Time => SqlType::Time,
            Self::Timestamp | Self::TimestampTz => SqlType::Timestamp,
            Self::Array(element) => SqlType::Array(Arc::new(element.to_sql(modifier))),
            _ => SqlType::String,
        }
    }
}

impl KsqlValue for Value {
    fn from_sql(value: Datum, kind: &SqlType) -> Self {
        match value {
            Datum::Null => Self::Null,
            Datum::Boolean(truth) => Self::Bool(truth),
            Datum::Int8(number) => Self::Int(number.into()),
            Datum::Int16(number) => Self::Int(number.into()),
            Datum::Int32(number) => Self::Int(number.into()),
            Datum::Int64(number) => Self::Int(number),
            Datum::Float32(number) => Self::Float(number.into()),
            Datum::Float64(number) => Self::Float(number),
            // PostgreSQL's text cannot hold a zero byte.
            Datum::String(text) if text.as_utf8().contains(&0) => {
                text.replace('\0', "\u{fffd}").into()
            }
            Datum::String(text) => Self::Text(text),
            Datum::Bytes(bytes) => Self::Bytes(bytes),
            Datum::Decimal(number) if number.scale() == UNDECLARED_SCALE => {
                Self::numeric(numeric::trim(&number))
            }
            Datum::Decimal(number) => Self::numeric(*number),
            Datum::Date(days) => Self::Date(days),
            Datum::Time(millis) => Self::Time(i64::from(millis) * 1000),
            Datum::Timestamp(millis) => Self::Timestamp(millis.saturating_mul(1000)),
            Datum::Array(_) | Datum::Map(_) | Datum::Struct(_) => from_container(value, kind),
        }
    }
}

fn is_scalar(kind: &SqlType) -> bool {
    !matches!(
        kind,
        SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_)
    )
}

/// Converts an array of scalars to an array, and any other container to `jsonb`.
fn from_container(value: Datum, kind: &SqlType) -> Value {
    Value::Jsonb(match (value, kind) {
        (Datum::Array(items), SqlType::Array(element)) if is_scalar(element) => {
            return Value::array(
                items
                    .into_iter()
                    .map(|item| Value::from_sql(item, element))
                    .collect(),
            );
        }
        (Datum::Array(items), SqlType::Array(element)) => {
            Json::array(items.into_iter().map(|item| to_json(item, element)))
        }
        (Datum::Map(entries), SqlType::Map(key_kind, kind)) => {
            let name =
                |key| Value::from_sql(key, key_kind).to_text(Type::of(key_kind).0, &Zone::utc());
            Json::object(
                entries
                    .into_iter()
                    .map(|(key, value)| (name(key), to_json(value, kind))),
            )
        }
        (Datum::Struct(values), SqlType::Struct(fields)) => {
            // As with columns, a name in upper case is shown in lower case, unless two then
            // collide.
            let name = |name: &str| {
                let lower = name.to_ascii_lowercase();
                let is_kept = name.contains(char::is_lowercase)
                    || fields.iter().any(|field| field.name == lower);
                if is_kept { name.to_owned() } else { lower }
            };
            Json::structure(
                values
                    .into_iter()
                    .zip(fields.iter())
                    .map(|(value, field)| (name(&field.name), to_json(value, &field.kind))),
            )
        }
        _ => return Value::Null,
    })
}

fn to_json(value: Datum, kind: &SqlType) -> Json {
    match Value::from_sql(value, kind) {
        Value::Jsonb(json) => json,
        Value::Text(text) => Json::string(&text),
        Value::Int(number) => Json::number(&number.into()),
        value => {
            let text = json::encode(&value, Type::of(kind).0, &Zone::utc());
            Json::parse(&text).unwrap_or_else(|_| Json::string(&text))
        }
    }
}
