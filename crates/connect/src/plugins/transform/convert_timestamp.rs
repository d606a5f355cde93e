//! TimestampConverter: turns points in time into strings, numbers, dates or times, and back.

use super::{Part, PerSchema, REPLACE_NULL, is, put, replace_null, take_map, take_struct};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type, keys},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use java::SimpleDateFormat;
use schema::data::{Data, Kind, Logical, Schema, Text, Value};
use std::sync::Arc;

const PURPOSE: &str = "converting timestamp formats";
const DAY_MS: i64 = 86_400_000;

pub(super) fn definition() -> ConfigDef {
    ConfigDef::of(vec![
        keys::text(
            "field",
            "",
            "Name of the field with the timestamp. If it is empty, the whole key or value is the \
             timestamp.",
        )
        .importance(Importance::High),
        Key::new("target.type", Type::String)
            .one_of(&["string", "unix", "Date", "Time", "Timestamp"])
            .importance(Importance::High)
            .doc("What the timestamp becomes: string, unix (a number), Date, Time or Timestamp."),
        keys::text(
            "format",
            "",
            "A pattern of Java's `SimpleDateFormat`, such as `yyyy-MM-dd HH:mm:ss`. It is needed \
             to write a string and to read one. The time zone is UTC. In `ss.SSSSSS`, the digits \
             are a fraction of the second.",
        ),
        keys::text(
            "unix.precision",
            "milliseconds",
            "What a number counts: seconds, milliseconds, microseconds or nanoseconds since \
             1970. What is below a millisecond is lost.",
        )
        .one_of(&["nanoseconds", "microseconds", "milliseconds", "seconds"])
        .importance(Importance::Low),
        replace_null(),
    ])
}

#[derive(Clone, Copy)]
enum Target {
    String,
    Unix,
    Date,
    Time,
    Timestamp,
}

impl Target {
    fn schema(self, optional: bool) -> Arc<Schema> {
        let schema = match self {
            Self::String => Schema::string(),
            Self::Unix => Schema::int64(),
            Self::Date => Schema::date(),
            Self::Time => Schema::time(),
            Self::Timestamp => Schema::timestamp(),
        };
        schema.with_optional(optional).into()
    }
}

pub(super) struct Convert {
    part: Part,
    field: Text,
    conversion: Conversion,
    defaults: bool,
    schemas: PerSchema<Arc<Schema>>,
}

struct Conversion {
    target: Target,
    format: Option<SimpleDateFormat>,
    precision: Precision,
}

#[derive(Clone, Copy)]
enum Precision {
    Seconds,
    Millis,
    Micros,
    Nanos,
}

impl Convert {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        let target = match config.string("target.type") {
            "string" => Target::String,
            "unix" => Target::Unix,
            "Date" => Target::Date,
            "Time" => Target::Time,
            _ => Target::Timestamp,
        };

        let precision = match config.string("unix.precision") {
            "seconds" => Precision::Seconds,
            "microseconds" => Precision::Micros,
            "nanoseconds" => Precision::Nanos,
            _ => Precision::Millis,
        };
        let format = match config.string("format").trim() {
            "" if matches!(target, Target::String) => {
                return Err(Error::new(
                    "TimestampConverter requires format option to be specified when using string \
                     timestamps",
                ));
            }
            "" => None,
            _ => {
                let pattern = config.string("format");
                Some(SimpleDateFormat::new(pattern).map(SimpleDateFormat::with_fractions).map_err(|error| {
                    let needed =
                        "TimestampConverter requires a SimpleDateFormat-compatible pattern for \
                         string timestamps";
                    Error::new(format!("{needed}: {pattern}: {error}"))
                })?)
            }
        };
        Ok(Self {
            part,
            field: config.string("field").into(),
            conversion: Conversion {
                target,
                format,
                precision,
            },
            defaults: config.boolean(REPLACE_NULL),
            schemas: PerSchema::default(),
        })
    }
}

impl Transformation for Convert {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn named_fields(&self) -> Vec<(&'static str, &str)> {
        // Without a name, the whole key or value is the timestamp.
        Some(("field", self.field.as_str()))
            .filter(|(_, field)| !field.is_empty())
            .into_iter()
            .collect()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let data = self.part.of(&mut record);
        let Some(schema) = data.schema.clone() else {
            self.without_schema(data)?;
            return Ok(Some(record));
        };

        let target = self.conversion.target;
        if self.field.is_empty() {
            known_type(&schema)?;
            data.value = self.conversion.convert(&data.value)?;
            data.schema = Some(target.schema(schema.is_optional()));
            return Ok(Some(record));
        }

        if !data.value.is_null() {
            let mut values = take_struct(data, schema.fields(), self.defaults, PURPOSE)?;
            if let Some(field) = schema.field(&self.field) {
                known_type(&field.schema)?;
                values[field.index] = self.conversion.convert(&values[field.index])?;
            }
            data.value = Value::Struct(values.into());
        }

        let updated = self.schemas.get(&schema, || {
            let fields = schema.fields().into_iter().flatten();
            let all = fields.fold(Schema::structure(), |all, field| {
                let converted = field.name == self.field;
                let schema = if converted {
                    target.schema(field.schema.is_optional())
                } else {
                    Arc::clone(&field.schema)
                };
                all.field(field.name.clone(), schema)
            });
            Ok(all
                .build_like(&schema)?
                .with_optional(schema.is_optional())
                .into())
        })?;
        data.schema = Some(Arc::clone(updated));
        Ok(Some(record))
    }
}

impl Convert {
    fn without_schema(&self, data: &mut Data) -> Result<()> {
        if data.value.is_null() || self.field.is_empty() {
            data.value = self.conversion.convert(&data.value)?;
            return Ok(());
        }
        let mut entries = take_map(data, PURPOSE)?;
        let old = entries.iter().find(|(name, _)| is(name, &self.field));
        let new = old.map_or(Ok(Value::Null), |(_, value)| self.conversion.convert(value))?;
        put(&mut entries, &self.field, new);
        data.value = Value::Map(entries.into());
        Ok(())
    }
}

/// Fails for schemas whose values cannot be points in time.
fn known_type(schema: &Schema) -> Result<()> {
    match (schema.logical(), schema.kind()) {
        (Some(Logical::Date | Logical::Time | Logical::Timestamp), _)
        | (None, Kind::String | Kind::Int64) => Ok(()),
        _ => Err(Error::new(format!(
            "Schema {schema} does not correspond to a known timestamp type format"
        ))),
    }
}

impl Conversion {
    fn convert(&self, value: &Value) -> Result<Value> {
        match self.millis(value)? {
            Some(millis) => self.write(millis),
            None => Ok(Value::Null),
        }
    }

    /// Milliseconds since 1970; `None` for a null.
    fn millis(&self, value: &Value) -> Result<Option<i64>> {
        Ok(Some(match value {
            Value::Null => return Ok(None),
            Value::Timestamp(millis) => *millis,
            Value::Date(days) => i64::from(*days) * DAY_MS,
            Value::Time(millis) => (*millis).into(),
            Value::Int64(number) => match self.precision {
                Precision::Seconds => number.saturating_mul(1000),
                Precision::Millis => *number,
                Precision::Micros => number / 1000,
                Precision::Nanos => number / 1_000_000,
            },
            Value::String(text) => {
                let format = self.format.as_ref().ok_or_else(|| {
                    Error::new(format!(
                        "a text such as {text} needs the setting `format` to be read as a \
                         timestamp"
                    ))
                })?;
                format.parse(text).ok_or_else(|| {
                    let pattern = format.pattern();
                    Error::new(format!(
                        "Could not parse timestamp: value ({text}) does not match pattern \
                         ({pattern})"
                    ))
                })?
            }
            other => {
                let class = other.java_class();
                return Err(Error::new(format!(
                    "TimestampConverter does not support class {class} objects as timestamps"
                )));
            }
        }))
    }

    fn write(&self, millis: i64) -> Result<Value> {
        Ok(match self.target {
            Target::String => Value::string(
                self.format
                    .as_ref()
                    .map(|format| format.format(millis))
                    .unwrap_or_default(),
            ),
            Target::Unix => Value::Int64(match self.precision {
                Precision::Seconds => millis / 1000,
                Precision::Millis => millis,
                Precision::Micros => millis.saturating_mul(1000),
                Precision::Nanos => millis.saturating_mul(1_000_000),
            }),
            Target::Date => {
                let days = i32::try_from(millis.div_euclid(DAY_MS));
                Value::Date(
                    days.map_err(|_| Error::new(format!("{millis} ms after 1970 is no date")))?,
                )
            }
            Target::Time => Value::Time(
                i32::try_from(millis.rem_euclid(DAY_MS)).expect("a day has fewer milliseconds"),
            ),
            Target::Timestamp => Value::Timestamp(millis),
        })
    }
}
