//! Values with a schema: the one data model that Connect and SQL share, the formats of a schema
//! registry that it is written in, and a client for such a registry.
//!
//! - [`data`] has the values and their schemas.
//! - [`avro`] reads and writes them, with the results of Confluent's `AvroData`.
//! - [`json_schema`] does so for JSON with a schema.
//! - [`protobuf`] does so for Protobuf.
//! - [`json`] is the JSON reader and writer of JSON Schema, Connect's `JsonConverter` and SQL.
//! - [`infer`] finds the types of data that declares none.
//! - [`typed`] maps values to Rust types that implement `serde`'s traits.
//! - [`registry`] keeps schemas: in another server, or in memory.
//! - [`Codec`] puts both together. It reads and writes keys and values with the id of their schema
//!   in front.
//! - [`TypedCodec`] does so for Rust types.
//! - [`ParsedSchema`] is a whole schema of any format: its stored text, its compatibility, and its
//!   records as JSON.
//! - [`RawField`] is a field of an Avro or Protobuf record that is checked, but not built.
//! - [`RecordDecoder`] shows any record that names its schema as JSON.
//!
//! Each format has a complete tree, whose types may contain themselves, and the converters build on
//! it. Where Connect's schemas cannot say what a value is, it is a string of JSON. The `.proto`
//! parser is our own, because a registry must print a file as Confluent's does.
//!
//! Invariants: a struct costs one allocation, text may stay in the buffer that its record came in,
//! and a record costs no more memory than its length allows. Only [`registry`] has I/O, and it asks
//! for each schema once.

#![warn(missing_docs)]

pub mod avro;
mod budget;
mod cache;
mod codec;
pub mod data;
mod decoder;
mod document;
mod error;
mod fit;
pub mod infer;
pub mod json;
pub mod json_schema;
mod mapping;
mod parsed;
pub mod protobuf;
mod raw_field;
pub mod registry;
mod schema_id;
#[cfg(test)]
mod tests;
mod time_text;
pub mod typed;

pub use codec::{
    Codec, FieldReader, Options, SchemaSource, SubjectNameStrategy, TypedCodec, TypedWriter,
};
pub use decoder::{Decoded, RecordDecoder, resolve};
pub use error::Error;
pub use mapping::{Mapping, NullDefaults};
pub use parsed::{
    Difference, MAX_SCHEMA_BYTES, ParseError, ParsedSchema, Policy, ResolvedReference,
};
pub use raw_field::RawField;
pub use schema_id::{Guid, KEY_SCHEMA_ID_HEADER, SchemaId, VALUE_SCHEMA_ID_HEADER};
