//! Converts between the schemas of Connect and the types of SQL.
use connect_api::{Error, Result};
use ksql_plan::text::{Field, SqlType};
use schema::data::{Kind, Logical, Schema, Value};

const PRECISION: &str = "connect.decimal.precision";
/// The digits before the point of a decimal whose schema has no precision.
const DEFAULT_DIGITS: u32 = 64;

pub(crate) fn sql_type(schema: &Schema) -> SqlType {
    match (schema.logical(), schema.kind()) {
        (Some(Logical::Decimal { scale }), _) => {
            let precision = schema
                .parameter(PRECISION)
                .and_then(|it| it.parse().ok())
                .filter(|_| scale >= 0);
            let scale = scale.max(0).unsigned_abs();
            SqlType::Decimal {
                precision: precision.unwrap_or(DEFAULT_DIGITS + scale).max(scale),
                scale,
            }
        }
        (Some(Logical::Date), _) => SqlType::Date,
        (Some(Logical::Time), _) => SqlType::Time,
        (Some(Logical::Timestamp), _) => SqlType::Timestamp,
        (_, Kind::Int8 | Kind::Int16 | Kind::Int32) => SqlType::Integer,
        (_, Kind::Int64) => SqlType::Bigint,
        (_, Kind::Float32 | Kind::Float64) => SqlType::Double,
        (_, Kind::Boolean) => SqlType::Boolean,
        (_, Kind::String) => SqlType::String,
        (_, Kind::Bytes) => SqlType::Bytes,
        (_, Kind::Array(items)) => SqlType::array(sql_type(items)),
        (_, Kind::Map(keys, values)) => SqlType::map(sql_type(keys), sql_type(values)),
        (_, Kind::Struct(fields)) => SqlType::Struct(
            fields
                .iter()
                .map(|it| Field {
                    name: it.name.to_string(),
                    kind: sql_type(&it.schema),
                })
                .collect(),
        ),
    }
}

/// Returns an optional schema, because each expression can be NULL.
pub(crate) fn schema(kind: &SqlType) -> Result<Schema> {
    let required = match kind {
        SqlType::Boolean => Schema::boolean(),
        SqlType::Integer => Schema::int32(),
        SqlType::Bigint => Schema::int64(),
        SqlType::Double => Schema::float64(),
        SqlType::String => Schema::string(),
        SqlType::Bytes => Schema::bytes(),
        SqlType::Date => Schema::date(),
        SqlType::Time => Schema::time(),
        SqlType::Timestamp => Schema::timestamp(),
        SqlType::Decimal { precision, scale } => {
            Schema::decimal(scale.cast_signed()).with_parameter(PRECISION, precision.to_string())
        }
        SqlType::Array(items) => Schema::array(schema(items)?),
        SqlType::Map(keys, values) => {
            Schema::map(schema(keys)?.with_optional(false), schema(values)?)
        }
        SqlType::Struct(fields) => {
            let mut builder = Schema::structure();
            for field in fields.iter() {
                builder = builder.field(field.name.as_str(), schema(&field.kind)?);
            }
            builder.build()?
        }
        SqlType::Named(name) => return Err(Error::new(format!("there is no type {name}"))),
    };
    Ok(required.optional())
}

/// Returns a result as data without a schema has it: structs are maps, and times are numbers.
pub(crate) fn schemaless(value: Value, kind: &SqlType) -> Value {
    match (value, kind) {
        (Value::Date(number) | Value::Time(number), _) => Value::Int32(number),
        (Value::Timestamp(number), _) => Value::Int64(number),
        (Value::Array(items), SqlType::Array(kind)) => {
            Value::array(items.into_iter().map(|it| schemaless(it, kind)))
        }
        (Value::Map(entries), SqlType::Map(keys, values)) => Value::Map(
            entries
                .into_iter()
                .map(|(key, value)| (schemaless(key, keys), schemaless(value, values)))
                .collect(),
        ),
        (Value::Struct(values), SqlType::Struct(fields)) => Value::Map(
            fields
                .iter()
                .zip(values)
                .map(|(it, value)| (it.name.as_str().into(), schemaless(value, &it.kind)))
                .collect(),
        ),
        (plain, _) => plain,
    }
}
