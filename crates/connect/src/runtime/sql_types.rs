//! Pure: the schemas and values of Connect that a sink of SQL makes of PostgreSQL's types.

use crate::{Error, Result, config_def::Settings};
use connect_api::table_sink::{self, TargetColumn};
use schema::data::{Kind, Logical, Schema, Value};
use sql_values::{Type, Zone, shape::Shape};

/// What a column with a fixed scale gets for a `numeric` that declares none. It holds a quotient.
const DEFAULT_DIGITS: (i32, i32) = (38, 20);

/// The same in a database. Only MySQL has such a limit.
const DATABASE_DIGITS: (i32, i32) = (65, 30);

const DAY_MICROS: i64 = 86_400_000_000;

/// The types that a target has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Types {
    /// Times are text, and their schemas name their types.
    Json,
    /// Dates and timestamps have types of their own, and a field can have any type.
    Documents(Precision),
    /// Times have microseconds, and a column of decimals has one scale.
    Columnar,
    /// The same, but a `time` is a number. Iceberg reads that from its text.
    Parquet,
    /// Times are text, and schemas name the types of their columns.
    Relational,
}

/// What becomes of the microseconds of a timestamp in a document.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Precision {
    /// They arrive.
    Micros,
    /// They are an error.
    Millis,
    /// They are cut off, by a sink of an earlier release.
    CutToMillis,
}

impl Types {
    pub(super) fn of(settings: &Settings) -> Self {
        match settings.get(table_sink::VALUES).map(String::as_str) {
            Some("micros") => Self::Documents(Precision::Micros),
            Some("millis") => Self::Documents(Precision::Millis),
            Some("bson") => Self::Documents(Precision::CutToMillis),
            Some("parquet") => Self::Parquet,
            Some("columnar") => Self::Columnar,
            Some("relational") => Self::Relational,
            _ => Self::Json,
        }
    }

    pub(super) fn is_columnar(self) -> bool {
        matches!(self, Self::Columnar | Self::Parquet)
    }

    /// Whether a timestamp is a number of microseconds.
    fn counts_micros(self) -> bool {
        self.is_columnar() || self == Self::Documents(Precision::Micros)
    }

    pub(super) fn schema(self, column: &TargetColumn) -> Schema {
        self.schema_of(column.kind(), column)
    }

    /// `kind` is the type of the column, or of its elements.
    fn schema_of(self, kind: Type, column: &TargetColumn) -> Schema {
        let schema = match (kind, self) {
            (Type::Bool, _) => Schema::boolean(),
            (Type::Int2 | Type::Int4, _) => Schema::int32(),
            (Type::Int8, _) => Schema::int64(),
            (Type::Float4, _) => Schema::float32(),
            (Type::Float8, _) => Schema::float64(),
            (Type::Numeric, _) => {
                let default = if self == Self::Relational {
                    DATABASE_DIGITS
                } else {
                    DEFAULT_DIGITS
                };
                let (precision, scale) = column.digits().unwrap_or(default);
                decimal(precision, scale)
            }
            (Type::Bytea, _) => Schema::bytes(),
            (Type::Date, Self::Documents(_) | Self::Columnar | Self::Parquet) => Schema::date(),
            (Type::Timestamp, _) if self.counts_micros() => {
                Schema::int64().with_name(table_sink::LOCAL_MICROS)
            }
            (Type::TimestampTz, _) if self.counts_micros() => {
                Schema::int64().with_name(table_sink::INSTANT_MICROS)
            }
            (Type::Timestamp | Type::TimestampTz, Self::Documents(_)) => Schema::timestamp(),
            (Type::Time, Self::Parquet) => Schema::int64().with_name(table_sink::TIME_MICROS),
            (Type::Date, Self::Json | Self::Relational) => debezium_text("time.IsoDate"),
            (Type::Time, Self::Json | Self::Columnar | Self::Relational) => {
                debezium_text("time.IsoTime")
            }
            (Type::Timestamp, Self::Json | Self::Relational) => debezium_text("time.IsoTimestamp"),
            (Type::TimestampTz, Self::Json | Self::Relational) => {
                debezium_text("time.ZonedTimestamp")
            }
            (Type::Interval, Self::Relational) => debezium_text("time.Interval"),
            (Type::Uuid, Self::Relational) => debezium_text("data.Uuid"),
            (Type::Json | Type::Jsonb, Self::Relational) => debezium_text("data.Json"),
            (Type::Array(element), _) => Schema::array(self.schema_of(*element, column)),
            _ => Schema::string(),
        };
        schema.optional()
    }

    /// Returns the schema for what a registered schema has declared.
    pub(super) fn shaped_schema(self, shape: &Shape) -> Result<Schema> {
        let schema = match shape {
            Shape::Scalar(kind) => self.schema_of(*kind, &TargetColumn::default()),
            Shape::Decimal { precision, scale } => decimal(*precision, *scale),
            Shape::List { items } => Schema::array(self.shaped_schema(items)?),
            Shape::Map { values } => Schema::map(Schema::string(), self.shaped_schema(values)?),
            Shape::Struct { members } => {
                let mut fields = Schema::structure();
                for member in members {
                    fields = fields.field(&member.name, self.shaped_schema(&member.shape)?);
                }
                fields.build()?
            }
        };
        Ok(schema.optional())
    }

    /// Converts a value that has a shape, and the schema for that. `column` has the value.
    pub(super) fn shaped_value(
        self,
        column: &str,
        value: &sql_values::Value,
        shape: &Shape,
        schema: &Schema,
    ) -> Result<Value> {
        let parts = value.items();
        Ok(match (shape, schema.kind()) {
            _ if value.is_null() => Value::Null,
            (Shape::Scalar(kind), _) => self.field_value(column, value, *kind, schema)?,
            (Shape::Decimal { .. }, _) => self.field_value(column, value, Type::Numeric, schema)?,
            (Shape::List { items }, Kind::Array(of_items)) => {
                let convert = |part| self.shaped_value(column, part, items, of_items);
                Value::Array(parts.iter().map(convert).collect::<Result<_>>()?)
            }
            (Shape::Map { values }, Kind::Map(_, of_values)) => {
                let mut entries = Vec::with_capacity(parts.len() / 2);
                for [key, part] in parts.as_chunks::<2>().0 {
                    let converted = self.shaped_value(column, part, values, of_values)?;
                    entries.push((Value::string(key.as_str()), converted));
                }
                Value::Map(entries.into())
            }
            (Shape::Struct { members }, Kind::Struct(fields)) if parts.len() == members.len() => {
                let mut converted = Vec::with_capacity(parts.len());
                for ((part, member), field) in parts.iter().zip(members).zip(fields) {
                    converted.push(self.shaped_value(
                        column,
                        part,
                        &member.shape,
                        &field.schema,
                    )?);
                }
                Value::Struct(converted.into())
            }
            _ => {
                return Err(Error::new(format!(
                    "the event's value of {column} is damaged"
                )));
            }
        })
    }

    /// Whether a time in the value loses its microseconds.
    pub(super) fn cuts(self, value: &sql_values::Value) -> bool {
        self == Self::Documents(Precision::CutToMillis) && has_micros(value)
    }

    /// Converts the value of a column. Such values as NaN, infinity and nested arrays keep their
    /// text where a field can have any type, and are an error elsewhere.
    pub(super) fn field_value(
        self,
        column: &str,
        value: &sql_values::Value,
        kind: Type,
        schema: &Schema,
    ) -> Result<Value> {
        if self == Self::Documents(Precision::Millis) && has_micros(value) {
            let text = value.to_text(kind, &Zone::utc());
            return Err(Error::new(format!(
                "the target keeps only milliseconds, but {column} has the value {text:.100}; \
                 deliver a view that casts it to {}(3) or to text",
                kind.base_name()
            )));
        }
        if let Some(converted) = self.convert(value, kind, schema) {
            return Ok(converted);
        }

        let text = value.to_text(kind, &Zone::utc());
        if !self.is_columnar() {
            return Ok(text.into());
        }
        Err(Error::new(format!(
            "the value {text:.100} of {column} does not fit its column in the file; cast it in a view"
        )))
    }

    /// Returns `None` for a value that its schema cannot hold.
    fn convert(self, value: &sql_values::Value, kind: Type, schema: &Schema) -> Option<Value> {
        use sql_values::Value as Sql;
        Some(match (value, kind, self) {
            (Sql::Null, ..) => Value::Null,
            (Sql::Bool(truth), ..) => Value::Boolean(*truth),
            (Sql::Int(number), Type::Int2 | Type::Int4, _) => {
                Value::Int32((*number).try_into().ok()?)
            }
            (Sql::Int(number), Type::Int8, _) => Value::Int64(*number),
            (Sql::Float(number), _, Self::Json) if !number.is_finite() => return None,
            (Sql::Float(number), Type::Float4, _) => Value::Float32(*number as f32),
            (Sql::Float(number), ..) => Value::Float64(*number),
            (Sql::Numeric(number), ..) => match schema.logical() {
                Some(Logical::Decimal { scale }) if self.is_columnar() => {
                    number.with_scale(scale)?.into()
                }
                _ => (**number).clone().into(),
            },
            (Sql::Text(text), ..) if matches!(schema.kind(), Kind::String) => {
                Value::String(text.clone())
            }
            (Sql::Text(_), ..) => return None,
            (Sql::Bytes(bytes), ..) => Value::Bytes(bytes.clone()),
            (Sql::Date(i32::MIN | i32::MAX) | Sql::Timestamp(i64::MIN | i64::MAX), ..) => {
                return None;
            }
            (Sql::Date(days), _, Self::Documents(_) | Self::Columnar | Self::Parquet) => {
                Value::Date(*days)
            }
            (Sql::Timestamp(micros), ..) if self.counts_micros() => Value::Int64(*micros),
            (Sql::Timestamp(micros), _, Self::Documents(_)) => {
                Value::Timestamp(micros.div_euclid(1000))
            }
            // Parquet has no 24:00.
            (Sql::Time(DAY_MICROS..), _, Self::Parquet) => return None,
            (Sql::Time(micros), _, Self::Parquet) => Value::Int64(*micros),
            (Sql::Timestamp(_), _, Self::Json | Self::Relational) => value
                .to_text(kind, &Zone::utc())
                .replacen(' ', "T", 1)
                .replace("+00", "Z")
                .into(),
            (Sql::Array(items), Type::Array(element), _) => {
                let Kind::Array(of_items) = schema.kind() else {
                    return None;
                };
                Value::Array(
                    items
                        .iter()
                        .map(|item| self.convert(item, *element, of_items))
                        .collect::<Option<_>>()?,
                )
            }
            _ => value.to_text(kind, &Zone::utc()).into(),
        })
    }
}

/// Returns the warning for a column with a value that [`Types::cuts`].
pub(super) fn cut_warning(column: &str) -> String {
    format!(
        "the times in {column} are cut to milliseconds; to keep them, cast it to text in a view"
    )
}

fn has_micros(value: &sql_values::Value) -> bool {
    let sql_values::Value::Timestamp(micros) = value else {
        return value.items().iter().any(has_micros);
    };

    // The infinities become text, which loses nothing.
    micros % 1000 != 0 && !matches!(*micros, i64::MIN | i64::MAX)
}

fn decimal(precision: i32, scale: i32) -> Schema {
    Schema::decimal(scale).with_parameter("connect.decimal.precision", precision.to_string())
}

/// Returns a string with the name by which a sink chooses the type of a new column.
fn debezium_text(name: &str) -> Schema {
    Schema::string().with_name(format!("io.debezium.{name}"))
}
