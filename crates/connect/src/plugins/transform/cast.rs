//! Cast: gives fields, or the whole key or value, another type.

use super::{Part, PerSchema, REPLACE_NULL, put, replace_null, take_map, take_struct};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type, Value as Setting},
    connector::Transformation,
    convert::literal,
    payload::Parts,
    record::Record,
};
use schema::data::{Data, Kind, Schema, Text, Value};
use std::{str::FromStr, sync::Arc};

const PURPOSE: &str = "cast types";

pub(super) fn definition() -> ConfigDef {
    ConfigDef::new()
        .define(
            Key::new("spec", Type::List)
                .importance(Importance::High)
                .doc(
                    "Fields and their new types, as `field:type` with commas between them, or a \
                     single type for the whole key or value. The types are int8, int16, int32, \
                     int64, float32, float64, boolean and string.",
                )
                .check(|value| match value {
                    Setting::List(items) => casts(items).map(|_| ()),
                    _ => Ok(()),
                }),
        )
        .define(replace_null())
}

enum Casts {
    Whole(Kind),
    Fields(Vec<(Text, Kind)>),
}

/// Reads the setting `spec`.
fn casts(items: &[String]) -> Result<Casts, String> {
    if items.is_empty() {
        return Err("Must specify at least one field to cast.".to_owned());
    }
    if let [whole] = items
        && !whole.contains(':')
    {
        return Ok(Casts::Whole(kind(whole)?));
    }

    let fields = items.iter().map(|item| match item.split_once(':') {
        Some((field, name)) if !name.contains(':') => Ok((field.trim().into(), kind(name)?)),
        Some(_) => Err(format!("Invalid rename mapping: {item}")),
        None => Err(
            "Cast transformations that specify a type to cast the entire value to may only \
             specify a single cast in their spec"
                .to_owned(),
        ),
    });
    Ok(Casts::Fields(fields.collect::<Result<_, _>>()?))
}

fn kind(name: &str) -> Result<Kind, String> {
    Ok(match name.trim().to_ascii_lowercase().as_str() {
        "int8" => Kind::Int8,
        "int16" => Kind::Int16,
        "int32" => Kind::Int32,
        "int64" => Kind::Int64,
        "float32" => Kind::Float32,
        "float64" => Kind::Float64,
        "boolean" => Kind::Boolean,
        "string" => Kind::String,
        other @ ("bytes" | "array" | "map" | "struct") => {
            let other = other.to_ascii_uppercase();
            return Err(format!(
                "Cast transformation does not support casting to {other}; supported types are \
                 [INT8, INT16, INT32, INT64, FLOAT32, FLOAT64, BOOLEAN, STRING]"
            ));
        }
        _ => {
            return Err(format!(
                "Invalid type found in casting spec: {}",
                name.trim()
            ));
        }
    })
}

pub(super) struct Cast {
    part: Part,
    casts: Casts,
    defaults: bool,
    schemas: PerSchema<Arc<Schema>>,
}

impl Cast {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        let casts = casts(config.list("spec")).map_err(Error::new)?;
        Ok(Self {
            part,
            casts,
            defaults: config.boolean(REPLACE_NULL),
            schemas: PerSchema::default(),
        })
    }
}

impl Transformation for Cast {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn named_fields(&self) -> Vec<(&'static str, &str)> {
        match &self.casts {
            Casts::Whole(_) => Vec::new(),
            Casts::Fields(casts) => casts
                .iter()
                .map(|(field, _)| ("spec", field.as_str()))
                .collect(),
        }
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let data = self.part.of(&mut record);
        if data.value.is_null() {
            return Ok(Some(record));
        }

        match &self.casts {
            Casts::Whole(kind) => {
                data.value = cast(&data.value, kind)?;
                if let Some(schema) = &mut data.schema {
                    *schema = Arc::clone(
                        self.schemas
                            .get(schema, || Ok(whole_schema(schema, kind)?.into()))?,
                    );
                }
            }
            Casts::Fields(casts) => cast_fields(data, casts, self.defaults, &mut self.schemas)?,
        }
        Ok(Some(record))
    }
}

fn cast_fields(
    data: &mut Data,
    casts: &[(Text, Kind)],
    defaults: bool,
    schemas: &mut PerSchema<Arc<Schema>>,
) -> Result<()> {
    let Some(schema) = data.schema.clone() else {
        let mut entries = take_map(data, PURPOSE)?;
        for (field, kind) in casts {
            let old = entries.iter().find(|(name, _)| super::is(name, field));
            let new = old.map_or(Ok(Value::Null), |(_, value)| cast(value, kind))?;
            put(&mut entries, field, new);
        }
        data.value = Value::Map(entries.into());
        return Ok(());
    };

    let mut values = take_struct(data, schema.fields(), defaults, PURPOSE)?;
    for (name, kind) in casts {
        if let Some(field) = schema.field(name) {
            values[field.index] = cast(&values[field.index], kind)?;
        }
    }

    data.schema =
        Some(Arc::clone(schemas.get(&schema, || {
            Ok(struct_schema(&schema, casts)?.into())
        })?));
    data.value = Value::Struct(values.into());
    Ok(())
}

/// Keeps a name that people gave. That of a logical type would no longer be true.
fn whole_schema(schema: &Schema, kind: &Kind) -> Result<Schema> {
    let new = match schema.logical() {
        Some(_) => Schema::int8().with_kind(kind.clone()),
        None => schema.with_kind(kind.clone()),
    };
    with_default_of(schema, new, kind)
}

fn struct_schema(schema: &Schema, casts: &[(Text, Kind)]) -> Result<Schema> {
    let mut all = Schema::structure();
    for field in schema.fields().into_iter().flatten() {
        let field_schema = match casts.iter().find(|(name, _)| *name == field.name) {
            Some((_, kind)) => {
                with_default_of(&field.schema, Schema::int8().with_kind(kind.clone()), kind)?.into()
            }
            None => Arc::clone(&field.schema),
        };
        all = all.field(field.name.clone(), field_schema);
    }
    Ok(all.build_like(schema)?.with_optional(schema.is_optional()))
}

fn with_default_of(old: &Schema, new: Schema, kind: &Kind) -> Result<Schema> {
    let new = new.with_optional(old.is_optional());
    Ok(match old.default() {
        Some(default) => new.with_default(cast(default, kind)?)?,
        None => new,
    })
}

/// Casts as Java does: a number loses its highest bits or its fraction, a text must be a number.
fn cast(value: &Value, kind: &Kind) -> Result<Value> {
    let number = match value {
        Value::Null => return Ok(Value::Null),
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
            let name = match value {
                Value::Array(_) => "ARRAY",
                Value::Map(_) => "MAP",
                _ => "STRUCT",
            };
            return Err(Error::new(format!(
                "Cast transformation does not support casting from {name}; supported types are \
                 [INT8, INT16, INT32, INT64, FLOAT32, FLOAT64, BOOLEAN, STRING, BYTES]"
            )));
        }
        _ if *kind == Kind::String => return Ok(text(value)),
        Value::String(text) => return parse(text, kind),
        Value::Bytes(_) => {
            return Err(Error::new(
                "Unexpected type in Cast transformation: class [B",
            ));
        }
        Value::Boolean(value) => Number::Whole((*value).into()),
        Value::Int8(value) => Number::Whole((*value).into()),
        Value::Int16(value) => Number::Whole((*value).into()),
        Value::Int32(value) | Value::Date(value) | Value::Time(value) => {
            Number::Whole((*value).into())
        }
        Value::Int64(value) | Value::Timestamp(value) => Number::Whole(*value),
        Value::Float32(value) => Number::Float((*value).into()),
        Value::Float64(value) => Number::Float(*value),
        Value::Decimal(value) if matches!(kind, Kind::Float32 | Kind::Float64) => {
            Number::Float(value.to_f64())
        }
        Value::Decimal(value) => Number::Whole(value.to_i64()),
    };
    Ok(number.cast(kind))
}

enum Number {
    Whole(i64),
    Float(f64),
}

impl Number {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        reason = "that is what a cast does"
    )]
    fn cast(self, kind: &Kind) -> Value {
        // Java makes an `int` of a float before it makes less of it.
        let (int, long, double) = match self {
            Self::Whole(value) => (value as i32, value, value as f64),
            Self::Float(value) => (value as i32, value as i64, value),
        };
        match kind {
            Kind::Int8 => Value::Int8(int as i8),
            Kind::Int16 => Value::Int16(int as i16),
            Kind::Int32 => Value::Int32(int),
            Kind::Int64 => Value::Int64(long),
            Kind::Boolean => Value::Boolean(long != 0),
            Kind::Float32 => Value::Float32(match self {
                Self::Whole(value) => value as f32,
                Self::Float(value) => value as f32,
            }),
            _ => Value::Float64(double),
        }
    }
}

fn text(value: &Value) -> Value {
    match value {
        Value::String(text) => Value::String(text.clone()),
        Value::Bytes(_) | Value::Date(_) | Value::Time(_) | Value::Timestamp(_) => {
            Value::string(literal::format(&Data::schemaless(value.clone())))
        }
        other => Value::string(other.to_string()),
    }
}

fn parse(text: &str, kind: &Kind) -> Result<Value> {
    fn number<T: FromStr + Into<Value>>(text: &str) -> Option<Value> {
        text.parse::<T>().ok().map(Into::into)
    }
    let value = match kind {
        Kind::Int8 => number::<i8>(text),
        Kind::Int16 => number::<i16>(text),
        Kind::Int32 => number::<i32>(text),
        Kind::Int64 => number::<i64>(text),
        Kind::Float32 => java_float(text).and_then(number::<f32>),
        Kind::Float64 => java_float(text).and_then(number::<f64>),
        _ => Some(Value::Boolean(text.eq_ignore_ascii_case("true"))),
    };
    value.ok_or_else(|| {
        Error::new(format!(
            "Value ({text}) was out of range for requested data type"
        ))
    })
}

/// The part that Rust reads of a text that Java takes as a float; `None` if Java does not take it.
fn java_float(text: &str) -> Option<&str> {
    let text = text.trim();
    let number = text.trim_start_matches(['+', '-']);
    if matches!(number, "NaN" | "Infinity") {
        return Some(text);
    }
    let digits = |text: &str| {
        text.bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'))
    };
    let text = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text);
    digits(text).then_some(text)
}
