//! Pure: Rust types that implement `serde`'s traits, as values of a schema.
//!
//! | schema | Rust |
//! |---|---|
//! | record, message | a struct whose fields have the same names |
//! | optional value | `Option` |
//! | enum | an enum of unit variants with the same names, or a `String`; with Protobuf also an `i32` |
//! | union, `oneof` | an enum with a variant for each member, in any case; or an untagged enum |
//! | a type inside itself | the same type in a `Box` or a `Vec`, as `serde_json` maps it |
//! | bytes | `Vec<u8>`, or a type that serializes as bytes |
//! | date, time, timestamp | the days or milliseconds, as an integer; or a type that serializes as ISO 8601 |
//! | decimal | a type that serializes as text, or `f64` |
//!
//! Nothing is rounded or left out when a value is written: what the schema cannot hold is an error.
//! The exception is a time as text, which is cut to the unit of its schema, as in Java.

mod conform;
mod de;
mod ser;
pub(crate) mod shapes;
#[cfg(test)]
mod tests;

use crate::{
    Error, avro,
    data::{Field, Schema, Value},
    protobuf,
};
use serde::{Serialize, de::DeserializeOwned};
use std::fmt::Display;

/// Returns a Rust value as a value of the schema.
pub fn to_value<T: Serialize + ?Sized>(value: &T, schema: &Schema) -> Result<Value, Error> {
    conform::conform(&value.serialize(ser::Serializer)?, schema)
}

/// Returns a value of `writer` as a Rust value.
///
/// Fields that the Rust type does not have are skipped. Those that `writer` lacks get their default
/// in `reader`.
pub fn from_value<T: DeserializeOwned>(
    value: &Value,
    writer: &Schema,
    reader: Option<&Schema>,
) -> Result<T, Error> {
    T::deserialize(de::Deserializer {
        value,
        writer,
        reader,
    })
}

/// Whether the schema is a struct that stands for a union or a `oneof`.
fn is_union(schema: &Schema) -> bool {
    schema
        .name()
        .is_some_and(|name| name == avro::UNION || name.starts_with(protobuf::UNION))
}

/// The name of a field in its own format. Kafka Connect puts a number behind the name of a `oneof`.
fn field_name(field: &Field) -> &str {
    let oneof = field
        .schema
        .name()
        .and_then(|name| name.strip_prefix(protobuf::UNION)?.strip_prefix('.'));
    oneof.unwrap_or(&field.name)
}

/// Whether a variant stands for a member of a union, such as `CreditCard` for `credit_card`.
fn names_member(variant: &str, member: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes()
            .filter(|byte| *byte != b'_')
            .map(|byte| byte.to_ascii_lowercase())
    }
    letters(variant).eq(letters(member))
}

impl serde::ser::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        Self::data(message.to_string())
    }
}

impl serde::de::Error for Error {
    fn custom<T: Display>(message: T) -> Self {
        Self::data(message.to_string())
    }
}
