//! Whether a value is one of its schema's.

use super::{Error, Kind, Logical, Schema, Value};
use std::fmt::Write;

impl Schema {
    /// Fails unless `value` has this schema's type, down to the last element.
    pub fn validate(&self, value: &Value) -> Result<(), Error> {
        self.validate_at("value", value)
    }

    /// Fails unless the struct's field `name` may have this value. A null means the default where
    /// there is one.
    pub(super) fn validate_field(&self, name: &str, value: &Value) -> Result<(), Error> {
        let good = match value {
            Value::Null => self.is_optional() || self.default().is_some(),
            value => self.kind().is_primitive() && self.matches(value),
        };
        if good {
            Ok(())
        } else {
            self.validate_at(&format!("field: \"{name}\""), value)
        }
    }

    fn matches(&self, value: &Value) -> bool {
        if let Some(logical) = self.logical() {
            return matches!(
                (logical, value),
                (Logical::Decimal { .. }, Value::Decimal(_))
                    | (Logical::Date, Value::Date(_))
                    | (Logical::Time, Value::Time(_))
                    | (Logical::Timestamp, Value::Timestamp(_))
            );
        }

        match (self.kind(), value) {
            (Kind::Int8, Value::Int8(_))
            | (Kind::Int16, Value::Int16(_))
            | (Kind::Int32, Value::Int32(_))
            | (Kind::Int64, Value::Int64(_))
            | (Kind::Float32, Value::Float32(_))
            | (Kind::Float64, Value::Float64(_))
            | (Kind::Boolean, Value::Boolean(_))
            | (Kind::String, Value::String(_))
            | (Kind::Bytes, Value::Bytes(_))
            | (Kind::Array(_), Value::Array(_))
            | (Kind::Map(..), Value::Map(_)) => true,
            (Kind::Struct(fields), Value::Struct(values)) => fields.len() == values.len(),
            _ => false,
        }
    }

    fn validate_at(&self, place: &str, value: &Value) -> Result<(), Error> {
        let expected = self.kind().name();
        if value.is_null() {
            if self.is_optional() {
                return Ok(());
            }
            return Err(Error::NullForRequired {
                place: place.to_owned(),
                expected,
            });
        }

        if !self.matches(value) {
            let mut schema = String::new();
            if let Some(name) = self.name() {
                write!(schema, " \"{name}\"").expect("writing to a string cannot fail");
            }
            return Err(Error::WrongType {
                schema,
                expected,
                found: value.java_class(),
                place: place.to_owned(),
            });
        }

        match (self.kind(), value) {
            (Kind::Array(items), Value::Array(values)) => {
                let place = format!("element of array {place}");
                values
                    .iter()
                    .try_for_each(|value| items.validate_at(&place, value))
            }
            (Kind::Map(keys, values), Value::Map(entries)) => {
                let places = [
                    format!("key of map {place}"),
                    format!("value of map {place}"),
                ];
                entries.iter().try_for_each(|(key, value)| {
                    keys.validate_at(&places[0], key)?;
                    values.validate_at(&places[1], value)
                })
            }
            (Kind::Struct(fields), Value::Struct(values)) => (fields.iter().zip(values))
                .try_for_each(|(field, value)| field.schema.validate_field(&field.name, value)),
            _ => Ok(()),
        }
    }
}
