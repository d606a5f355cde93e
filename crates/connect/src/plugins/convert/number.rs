//! ShortConverter, IntegerConverter, LongConverter, FloatConverter and DoubleConverter: the bytes
//! of a number, the highest first.

use super::{Fixed, fixed};
use crate::{Error, Result, connector::Converter};
use bytes::Bytes;
use schema::data::{Data, Schema, Value};
use std::sync::LazyLock;

pub(super) struct Number {
    /// The name of the type in messages.
    name: &'static str,
    class: &'static str,
    schema: &'static Fixed,
    /// `None` if the value has another type.
    write: fn(&Value) -> Option<Bytes>,
    /// `None` if there are more bytes than the type has, or fewer.
    read: fn(&[u8]) -> Option<Value>,
    size: usize,
}

macro_rules! number {
    ($constant:ident, $name:literal, $class:literal, $variant:ident, $type:ty, $schema:ident) => {
        pub(super) const $constant: Number = {
            static SCHEMA: Fixed = LazyLock::new(|| Schema::$schema().optional().into());
            Number {
                name: $name,
                class: $class,
                schema: &SCHEMA,
                write: |value| match value {
                    Value::$variant(number) => Some(Bytes::copy_from_slice(&number.to_be_bytes())),
                    _ => None,
                },
                read: |bytes| {
                    Some(Value::$variant(<$type>::from_be_bytes(
                        bytes.try_into().ok()?,
                    )))
                },
                size: size_of::<$type>(),
            }
        };
    };
}

number!(SHORT, "short", "Short", Int16, i16, int16);
number!(INTEGER, "integer", "Integer", Int32, i32, int32);
number!(LONG, "long", "Long", Int64, i64, int64);
number!(FLOAT, "float", "Float", Float32, f32, float32);
number!(DOUBLE, "double", "Double", Float64, f64, float64);

impl Converter for Number {
    fn encode(&self, _: &str, data: &Data) -> Result<Option<Bytes>> {
        if data.value.is_null() {
            return Ok(None);
        }
        let bytes = (self.write)(&data.value).ok_or_else(|| {
            let class = data.value.java_class();
            Error::new(format!(
                "Failed to serialize to {} (was class {class})",
                self.name
            ))
        })?;
        Ok(Some(bytes))
    }

    fn decode(&self, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        let Some(bytes) = bytes else {
            return Ok(fixed(self.schema, Value::Null));
        };
        let value = (self.read)(bytes).ok_or_else(|| {
            let Self {
                name, class, size, ..
            } = self;
            Error::new(format!(
                "Failed to deserialize {name}: Size of data received by {class}Deserializer is \
                 not {size}"
            ))
        })?;
        Ok(fixed(self.schema, value))
    }
}
