//! Pure: the types that columns have in Avro, Protobuf and JSON Schema.
use super::EncodeError;
use query::{Column, Error, SqlState, Type, Value, Zone};
use schema::{
    data::{Schema, Value as Datum},
    registry::Format,
};
use serde_json::{Value as Json, json};
use sql_values::data::MODIFIER_OFFSET;
use std::ops::RangeInclusive;

/// For a `numeric` that declares no scale. It is the same in Parquet files.
const DEFAULT_DECIMAL: FieldType = FieldType::Decimal {
    precision: 38,
    scale: DEFAULT_SCALE,
};
pub(super) const DEFAULT_SCALE: i32 = 20;

const SECOND_MICROS: i64 = 1_000_000;
const DAY_MICROS: i64 = 86_400 * SECOND_MICROS;
/// The years 1 to 9999, in days since 1970. Protobuf has no others, nor have many readers of Avro.
const DAYS: RangeInclusive<i64> = -719_162..=2_932_896;

#[derive(Debug)]
pub(super) enum FieldType {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal {
        precision: usize,
        scale: i32,
    },
    Bytes,
    Date,
    Time,
    LocalTimestamp,
    Timestamp,
    Array(Box<FieldType>),
    /// PostgreSQL's text of this type.
    Text(Type),
}

impl FieldType {
    pub(super) fn of(kind: Type, modifier: i32) -> Self {
        match kind {
            Type::Bool => Self::Boolean,
            Type::Int2 | Type::Int4 => Self::Int,
            Type::Int8 => Self::Long,
            Type::Float4 => Self::Float,
            Type::Float8 => Self::Double,
            Type::Numeric => Self::decimal(modifier).unwrap_or(DEFAULT_DECIMAL),
            Type::Bytea => Self::Bytes,
            Type::Date => Self::Date,
            Type::Time => Self::Time,
            Type::Timestamp => Self::LocalTimestamp,
            Type::TimestampTz => Self::Timestamp,
            Type::Array(element) => Self::Array(Box::new(Self::of(*element, modifier))),
            _ => Self::Text(kind),
        }
    }

    /// Returns the decimal that a `numeric` declares. PostgreSQL also allows a negative scale, and
    /// one above the precision, which no format has.
    fn decimal(modifier: i32) -> Option<Self> {
        let packed = u32::try_from(modifier - MODIFIER_OFFSET).ok()?;
        let precision = packed >> 16;
        let scale = packed & 0xffff;
        (scale <= precision).then_some(Self::Decimal {
            precision: precision as usize,
            scale: scale as i32,
        })
    }

    /// Returns its schema in Avro. Connect's schemas cannot express microseconds.
    pub(super) fn avro(&self) -> Json {
        let logical = |base: &str, name: &str| json!({ "type": base, "logicalType": name });
        let required = match self {
            Self::Boolean => json!("boolean"),
            Self::Int => json!("int"),
            Self::Long => json!("long"),
            Self::Float => json!("float"),
            Self::Double => json!("double"),
            Self::Decimal { precision, scale } => json!({
                "type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale
            }),
            Self::Bytes => json!("bytes"),
            Self::Date => logical("int", "date"),
            Self::Time => logical("long", "time-micros"),
            Self::LocalTimestamp => logical("long", "local-timestamp-micros"),
            Self::Timestamp => logical("long", "timestamp-micros"),
            Self::Array(element) => json!({ "type": "array", "items": element.avro() }),
            Self::Text(_) => json!("string"),
        };
        json!(["null", required])
    }

    /// Returns the JSON Schema of what the format `json` writes for it.
    pub(super) fn json_schema(&self) -> Json {
        let required = match self {
            Self::Text(Type::Json | Type::Jsonb) => return json!({}),
            Self::Boolean => json!({ "type": "boolean" }),
            Self::Int => json!({ "type": "integer", "connect.type": "int32" }),
            Self::Long => json!({ "type": "integer", "connect.type": "int64" }),
            Self::Float | Self::Double | Self::Decimal { .. } => json!({ "type": "number" }),
            Self::Array(element) => json!({ "type": "array", "items": element.json_schema() }),
            Self::Bytes
            | Self::Date
            | Self::Time
            | Self::LocalTimestamp
            | Self::Timestamp
            | Self::Text(_) => json!({ "type": "string" }),
        };
        json!({ "oneOf": [{ "type": "null" }, required] })
    }

    /// Returns the schema of Connect from which its type in Protobuf is generated.
    pub(super) fn protobuf(&self) -> Schema {
        match self {
            Self::Boolean => Schema::boolean(),
            Self::Int => Schema::int32(),
            Self::Long => Schema::int64(),
            Self::Float => Schema::float32(),
            Self::Double => Schema::float64(),
            Self::Decimal { precision, scale } => Schema::decimal(*scale)
                .with_parameter("connect.decimal.precision", precision.to_string()),
            Self::Bytes => Schema::bytes(),
            Self::Date => Schema::date(),
            Self::LocalTimestamp | Self::Timestamp => Schema::timestamp(),
            Self::Array(element) => Schema::array(element.protobuf()),
            // Connect's time of day would lose the microseconds.
            Self::Time | Self::Text(_) => Schema::string(),
        }
    }

    /// Converts a value, unless the type cannot hold it exactly.
    pub(super) fn convert(&self, value: &Value, format: Format) -> Result<Datum, Misfit> {
        let is_protobuf = format == Format::Protobuf;
        let text = |kind| Datum::string(value.to_text(kind, &Zone::utc()));
        Ok(match (value, self) {
            (Value::Null, _) => Datum::Null,
            (Value::Text(text), _) => Datum::String(text.clone()),
            (_, Self::Text(kind)) => text(*kind),
            (Value::Bool(truth), _) => Datum::Boolean(*truth),
            (Value::Int(number), Self::Int) => Datum::Int32(*number as i32),
            (Value::Int(number), _) => Datum::Int64(*number),
            (Value::Float(number), Self::Float) => Datum::Float32(*number as f32),
            (Value::Float(number), _) => Datum::Float64(*number),
            (Value::Bytes(bytes), _) => Datum::Bytes(bytes.clone()),
            (Value::Numeric(number), &Self::Decimal { precision, scale }) => number
                .with_scale(scale)
                .filter(|scaled| scaled.precision() <= precision)
                .ok_or(Misfit::Digits { precision, scale })?
                .into(),
            (Value::Date(days), _) if DAYS.contains(&i64::from(*days)) => Datum::Date(*days),
            (Value::Time(_), _) if is_protobuf => text(Type::Time),
            (Value::Time(micros), _) if *micros < DAY_MICROS => Datum::Int64(*micros),
            (Value::Timestamp(micros), _) if DAYS.contains(&micros.div_euclid(DAY_MICROS)) => {
                if is_protobuf {
                    timestamp_message(*micros)
                } else {
                    Datum::Int64(*micros)
                }
            }
            (Value::Array(items), _) if is_protobuf && items.iter().any(Value::is_null) => {
                return Err(Misfit::NullElement);
            }
            (Value::Array(items), Self::Array(element)) => {
                let items = items.iter().map(|item| element.convert(item, format));
                Datum::Array(items.collect::<Result<_, _>>()?)
            }
            _ => return Err(Misfit::Range),
        })
    }
}

/// Why a field cannot hold a value.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Misfit {
    #[error("does not fit decimal({precision}, {scale}); cast it to another numeric(p, s)")]
    Digits { precision: usize, scale: i32 },
    #[error("has a NULL, which a list of Protobuf cannot hold; use array_remove")]
    NullElement,
    #[error("is out of the format's range; cast it to text")]
    Range,
}

impl Misfit {
    pub(super) fn in_column(&self, column: &Column, value: &Value) -> EncodeError {
        let text = value.to_text(column.kind, &Zone::utc());
        let message = format!("the value {text:.80} of \"{}\" {self}", column.name);
        EncodeError::Row(Error::new(SqlState::DATA_EXCEPTION, message))
    }
}

/// Returns the fields of a `google.protobuf.Timestamp`.
fn timestamp_message(micros: i64) -> Datum {
    let seconds = Datum::Int64(micros.div_euclid(SECOND_MICROS));
    let nanos = Datum::Int32(micros.rem_euclid(SECOND_MICROS) as i32 * 1000);
    Datum::Struct([seconds, nanos].into())
}
