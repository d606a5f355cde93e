//! Converts between the types and values of streams and those of PostgreSQL.
use super::{Json, MODIFIER_OFFSET, NO_MODIFIER, Type, Value, Zone, cast, json, numeric};
use crate::{Result, error::fail};
use schema::{data::Value as Datum, infer::UNDECLARED_SCALE};
use sql_plan::text::SqlType;
use std::sync::Arc;

impl Type {
    /// Returns the type and the type modifier of a column of a stream or a table.
    pub fn of(kind: &SqlType) -> (Self, i32) {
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

    /// Returns the nearest type of streams, which is `STRING` where there is none.
    pub fn to_sql(self, modifier: i32) -> SqlType {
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

impl Value {
    /// Converts a value of a stream or a table to the type that [`Type::of`] returns.
    pub fn from_sql(value: Datum, kind: &SqlType) -> Self {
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

    /// Fits it to the length or the scale of a column, as an assignment does.
    pub fn fitted(self, kind: Type, modifier: i32) -> Result<Self> {
        if modifier < 0 {
            return Ok(self);
        }
        if let (Self::Array(items), Some(element)) = (&self, kind.element()) {
            let items = items
                .iter()
                .map(|item| item.clone().fitted(element, modifier));
            return Ok(Self::array(items.collect::<Result<_>>()?));
        }

        if let Self::Text(text) = &self
            && text.trim_end_matches(' ').chars().count() > (modifier - MODIFIER_OFFSET) as usize
        {
            fail!(
                STRING_DATA_RIGHT_TRUNCATION,
                "value too long for type {}",
                kind.format(modifier)
            );
        }
        cast::apply_modifier(self, kind, modifier)
    }

    /// Converts it to the type that [`Type::to_sql`] returns. Times lose their microseconds.
    pub fn to_sql(&self, kind: Type, zone: &Zone) -> Datum {
        match (self, kind) {
            (Self::Null, _) => Datum::Null,
            (Self::Bool(truth), _) => Datum::Boolean(*truth),
            (Self::Int(number), Type::Int2 | Type::Int4) => Datum::Int32(*number as i32),
            (Self::Int(number), _) => Datum::Int64(*number),
            (Self::Float(number), _) => Datum::Float64(*number),
            (Self::Numeric(number), _) => Datum::Decimal(Box::new(number.as_ref().clone())),
            (Self::Text(text), _) => Datum::String(text.clone()),
            (Self::Bytes(bytes), _) => Datum::Bytes(bytes.clone()),
            (Self::Date(days), _) => Datum::Date(*days),
            (Self::Time(micros), _) => Datum::Time((micros / 1000) as i32),
            (Self::Timestamp(micros), _) => Datum::Timestamp(micros.div_euclid(1000)),
            (Self::Array(items), Type::Array(element)) => {
                Datum::array(items.iter().map(|item| item.to_sql(*element, zone)))
            }
            _ => Datum::string(self.to_text(kind, zone)),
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
        (Datum::Array(items), SqlType::Array(element)) => Json::Array(
            items
                .into_iter()
                .map(|item| to_json(item, element))
                .collect(),
        ),
        (Datum::Map(entries), SqlType::Map(key_kind, kind)) => {
            let name = |key| {
                Value::from_sql(key, key_kind)
                    .to_text(Type::of(key_kind).0, &Zone::utc())
                    .into()
            };
            Json::object(
                entries
                    .into_iter()
                    .map(|(key, value)| (name(key), to_json(value, kind)))
                    .collect(),
            )
        }
        (Datum::Struct(values), SqlType::Struct(fields)) => {
            // As with columns, a name in upper case is shown in lower case, unless two then
            // collide.
            let name = |name: &str| {
                let lower = name.to_ascii_lowercase();
                let is_kept = name.contains(char::is_lowercase)
                    || fields.iter().any(|field| field.name == lower);
                Arc::from(if is_kept { name } else { &lower })
            };
            Json::object(
                values
                    .into_iter()
                    .zip(fields.iter())
                    .map(|(value, field)| (name(&field.name), to_json(value, &field.kind)))
                    .collect(),
            )
            .into_struct()
        }
        _ => return Value::Null,
    })
}

fn to_json(value: Datum, kind: &SqlType) -> Json {
    match Value::from_sql(value, kind) {
        Value::Jsonb(json) => json,
        Value::Text(text) => Json::String(text.as_str().into()),
        Value::Int(number) => Json::Number(Arc::new(number.into())),
        value => {
            let text = json::encode(&value, Type::of(kind).0, &Zone::utc());
            Json::parse(&text).unwrap_or_else(|_| Json::String(text.into()))
        }
    }
}
