//! MaskField: replaces fields by a value that tells nothing.

use super::{Part, REPLACE_NULL, is, names, replace_null, take_map, take_struct};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type, keys},
    connector::Transformation,
    convert::literal,
    payload::Parts,
    record::Record,
};
use schema::data::{Decimal, Schema, Text, Value};

pub(super) fn definition() -> ConfigDef {
    ConfigDef::of(vec![
        Key::new("fields", Type::List)
            .non_empty()
            .importance(Importance::High)
            .doc("Names of the fields to mask."),
        keys::optional(
            "replacement",
            "What stands in place of the masked values, which must be strings or numbers. \
             Without it, a string becomes empty, a number 0, a boolean `false`, and a list or map \
             empty.",
        )
        .non_empty()
        .importance(Importance::Low),
        replace_null(),
    ])
}

pub(super) struct Mask {
    part: Part,
    fields: Vec<Text>,
    replacement: Option<Text>,
    defaults: bool,
}

const PURPOSE: &str = "mask fields";

impl Mask {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        Ok(Self {
            part,
            fields: names(config, "fields"),
            replacement: config.optional_string("replacement").map(Text::from),
            defaults: config.boolean(REPLACE_NULL),
        })
    }

    fn masked(&self, value: &Value) -> Result<Value> {
        match &self.replacement {
            _ if value.is_null() => Ok(Value::Null),
            Some(replacement) => replaced(value, replacement),
            None => empty(value),
        }
    }
}

impl Transformation for Mask {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn named_fields(&self) -> Vec<(&'static str, &str)> {
        self.fields
            .iter()
            .map(|field| ("fields", field.as_str()))
            .collect()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let data = self.part.of(&mut record);
        // A tombstone has nothing to hide. Kafka's class fails at it.
        if data.value.is_null() {
            return Ok(Some(record));
        }

        let Some(schema) = data.schema.clone() else {
            let mut entries = take_map(data, PURPOSE)?;
            for field in &self.fields {
                match entries.iter_mut().find(|(name, _)| is(name, field)) {
                    Some((_, value)) => *value = self.masked(value)?,
                    None => entries.push((Value::String(field.clone()), Value::Null)),
                }
            }
            data.value = Value::Map(entries.into());
            return Ok(Some(record));
        };

        let mut values = take_struct(data, schema.fields(), self.defaults, PURPOSE)?;
        for field in self.fields.iter().filter_map(|name| schema.field(name)) {
            values[field.index] = self.masked(&values[field.index])?;
        }

        data.value = Value::Struct(values.into());
        Ok(Some(record))
    }
}

/// The replacement as a value of the same type.
fn replaced(value: &Value, replacement: &Text) -> Result<Value> {
    let target = match value {
        Value::String(_) => return Ok(Value::String(replacement.clone())),
        Value::Decimal(_) => {
            let number = replacement.parse::<Decimal>();
            return number.map(Into::into).map_err(|error| {
                Error::new(format!(
                    "Unable to convert {replacement} (class java.lang.String) to number"
                ))
                .because(error)
            });
        }
        Value::Int8(_) => Schema::int8(),
        Value::Int16(_) => Schema::int16(),
        Value::Int32(_) => Schema::int32(),
        Value::Int64(_) => Schema::int64(),
        Value::Float32(_) => Schema::float32(),
        Value::Float64(_) => Schema::float64(),
        other => {
            let class = other.java_class();
            return Err(Error::new(format!(
                "Cannot mask value of type class {class} with custom replacement."
            )));
        }
    };
    literal::convert(&target, Value::String(replacement.clone()))
}

fn empty(value: &Value) -> Result<Value> {
    Ok(match value {
        Value::Boolean(_) => Value::Boolean(false),
        Value::Int8(_) => Value::Int8(0),
        Value::Int16(_) => Value::Int16(0),
        Value::Int32(_) => Value::Int32(0),
        Value::Int64(_) => Value::Int64(0),
        Value::Float32(_) => Value::Float32(0.0),
        Value::Float64(_) => Value::Float64(0.0),
        Value::String(_) => Value::String(Text::default()),
        Value::Decimal(_) => Decimal::new(0, 0).into(),
        Value::Date(_) => Value::Date(0),
        Value::Time(_) => Value::Time(0),
        Value::Timestamp(_) => Value::Timestamp(0),
        Value::Array(_) => Value::Array(Box::default()),
        Value::Map(_) => Value::Map(Box::default()),
        Value::Null | Value::Bytes(_) | Value::Struct(_) => {
            return Err(Error::new(format!(
                "Cannot mask value of type: class {}",
                value.java_class()
            )));
        }
    })
}
