//! Pure: JSON Schema, with the results of Confluent's `JsonSchemaData`.
//!
//! A record is JSON. What its parts are in Kafka Connect follows from the schema: `type` says it
//! roughly, and the properties `connect.type`, `connect.parameters` and others exactly, if Kafka
//! Connect has written the schema.
//!
//! - `oneOf` and `anyOf` with null are optional values. Others are structs with a field for each
//!   choice.
//! - References into the same document and into schemas that the registry names are followed.
//! - Where a schema contains itself, or allows any value, the value is a [string of
//!   JSON](Schema::json).
//! - Values need only have the right types, unless
//!   [`Mapping::validate_json`](crate::Mapping::validate_json) is set.

mod confluent_text;
mod from_connect;
mod read;
#[cfg(test)]
mod tests;
mod to_connect;
pub(crate) mod tree;
mod write;

pub use from_connect::from_connect;
pub use write::to_json;
pub(crate) use {
    from_connect::generate,
    write::{Encoder, compact},
};

use crate::{
    Error,
    data::{Schema, Value},
};
use std::sync::Arc;

/// The name of structs that stand for a choice.
const ONE_OF: &str = "io.confluent.connect.json.OneOf";
const ENUM: &str = "io.confluent.connect.json.Enum";
const NAMESPACE: &str = "io.confluent.connect.json";

/// How decimals are written (`decimal.format`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Decimals {
    /// As text: the digits as bytes in base64.
    #[default]
    Base64,
    /// As numbers.
    Numeric,
}

/// A JSON Schema that values can be read and written with.
#[derive(Clone, Debug)]
pub struct JsonSchema(Arc<Schema>);

impl JsonSchema {
    /// Reads a schema. `used` has the schemas that it refers to, by the names in its references.
    pub fn parse<'a>(
        text: &str,
        used: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, Error> {
        Self::new(
            &tree::Tree::parse(text, &used.into_iter().collect::<Vec<_>>())?,
            false,
        )
    }

    pub(crate) fn new(tree: &tree::Tree, optional_for_nonrequired: bool) -> Result<Self, Error> {
        to_connect::convert(tree, optional_for_nonrequired).map(|schema| Self(schema.into()))
    }

    /// Kafka Connect's schema of the values.
    pub fn schema(&self) -> &Arc<Schema> {
        &self.0
    }

    /// Reads a value from JSON.
    pub fn read(&self, json: &[u8]) -> Result<Value, Error> {
        from_json(&self.0, json)
    }

    /// Appends a value of [`JsonSchema::schema`] as JSON.
    pub fn write(
        &self,
        value: &Value,
        decimals: Decimals,
        bytes: &mut Vec<u8>,
    ) -> Result<(), Error> {
        to_json(&self.0, value, decimals, bytes)
    }
}

/// Reads a value of a schema from JSON.
pub fn from_json(schema: &Schema, json: &[u8]) -> Result<Value, Error> {
    read::read(schema, json)
}
