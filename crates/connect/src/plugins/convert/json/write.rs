//! Writes values as JSON, with the bytes that Java's converter writes.

use super::Defaults;
use crate::{Error, Result};
use schema::{
    data::{Decimal, Kind, Logical, Schema, Value},
    json,
};

pub(super) type Writer<'a> = json::Writer<'a, Vec<u8>>;

/// The settings that decide how values are written.
pub(super) struct Encoder {
    pub(super) numeric_decimals: bool,
    pub(super) defaults: Defaults,
}

impl Encoder {
    pub(super) fn write(
        &self,
        out: &mut Writer<'_>,
        schema: Option<&Schema>,
        value: &Value,
    ) -> Result<()> {
        let Some(schema) = schema else {
            return self.write_plain(out, value);
        };
        if value.is_null() {
            return match self.defaults.for_null(schema) {
                Some(default) => self.write(out, Some(schema), default),
                _ if schema.is_optional() => self.write_plain(out, value),
                _ => Err(Error::new(
                    "Conversion error: null value for field that is required and has no default \
                     value",
                )),
            };
        }

        match (schema.logical(), schema.kind(), value) {
            (Some(Logical::Decimal { scale }), _, Value::Decimal(number))
                if !self.numeric_decimals && schema.parameter("mainstem.json.number").is_none() =>
            {
                base64_decimal(out, number, scale)?;
            }
            (Some(Logical::Decimal { .. }), _, Value::Decimal(_))
            | (Some(Logical::Date), _, Value::Date(_))
            | (Some(Logical::Time), _, Value::Time(_))
            | (Some(Logical::Timestamp), _, Value::Timestamp(_))
            | (None, Kind::Int8, Value::Int8(_))
            | (None, Kind::Int16, Value::Int16(_))
            | (None, Kind::Int32, Value::Int32(_))
            | (None, Kind::Int64, Value::Int64(_))
            | (None, Kind::Float32, Value::Float32(_))
            | (None, Kind::Float64, Value::Float64(_))
            | (None, Kind::Boolean, Value::Boolean(_))
            | (None, Kind::String, Value::String(_))
            | (None, Kind::Bytes, Value::Bytes(_)) => out.scalar(value),
            (None, Kind::Array(items), Value::Array(values)) => {
                out.array(values, |out, value| self.write(out, Some(items), value))?;
            }
            (None, Kind::Map(keys, values), Value::Map(entries)) => {
                let as_object = *keys.kind() == Kind::String;
                self.map(out, entries, as_object, Some(keys), Some(values))?;
            }
            (None, Kind::Struct(fields), Value::Struct(values)) if fields.len() == values.len() => {
                out.object(fields.iter().zip(values), |out, (field, value)| {
                    out.key(&field.name);
                    self.write(out, Some(&field.schema), value)
                })?;
            }
            (logical, kind, value) => return Err(wrong_type(logical, kind, value)),
        }
        Ok(())
    }

    fn write_plain(&self, out: &mut Writer<'_>, value: &Value) -> Result<()> {
        match value {
            Value::Array(values) => out.array(values, |out, value| self.write_plain(out, value))?,
            Value::Map(entries) => {
                let as_object = entries
                    .iter()
                    .all(|(key, _)| matches!(key, Value::String(_)));
                self.map(out, entries, as_object, None, None)?;
            }
            Value::Struct(_) => {
                return Err(Error::new(
                    "a struct without a schema has no names to write as JSON",
                ));
            }
            scalar => out.scalar(scalar),
        }
        Ok(())
    }

    /// Writes an object, or an array of pairs if the keys are not strings.
    fn map(
        &self,
        out: &mut Writer<'_>,
        entries: &[(Value, Value)],
        as_object: bool,
        keys: Option<&Schema>,
        values: Option<&Schema>,
    ) -> Result<()> {
        if !as_object {
            return out.array(entries, |out, (key, value)| {
                out.array([(keys, key), (values, value)], |out, (schema, value)| {
                    self.write(out, schema, value)
                })
            });
        }

        out.object(entries, |out, (key, value)| {
            match key {
                // The name of a member is a string whatever its schema says.
                Value::Null => out.string("null"),
                key => self.write(out, keys, key)?,
            }
            out.raw(":");
            self.write(out, values, value)
        })
    }
}

fn base64_decimal(out: &mut Writer<'_>, value: &Decimal, scale: i32) -> Result<()> {
    // 12.5 is 12.50 where the schema has two digits. Digits are never dropped.
    let scaled = value.with_scale(scale).ok_or_else(|| {
        let own = value.scale();
        let problem = "Decimal value has mismatching scale for given Decimal schema.";
        Error::new(format!(
            "{problem} Schema has scale {scale}, value has scale {own}."
        ))
    })?;
    out.base64(&scaled.to_signed_bytes());
    Ok(())
}

fn wrong_type(logical: Option<Logical>, kind: &Kind, value: &Value) -> Error {
    let class = value.java_class();
    let (name, expected) = match logical {
        None => return Error::new(format!("Invalid type for {}: class {class}", kind.name())),
        Some(Logical::Decimal { .. }) => ("Decimal", "BigDecimal"),
        Some(Logical::Date) => ("Date", "Date"),
        Some(Logical::Time) => ("Time", "Date"),
        Some(Logical::Timestamp) => ("Timestamp", "Date"),
    };
    Error::new(format!(
        "Invalid type for {name}, expected {expected} but was class {class}"
    ))
}
