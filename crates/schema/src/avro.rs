//! Pure: Avro, with the results of Confluent's `AvroData`.
//!
//! An [`Avro`] knows for each node of its schema how a value is written there and what Kafka
//! Connect's schema of it is. So bytes become a [`Value`] in one pass. [`from_connect`] makes an
//! Avro schema for values that have none yet.
//!
//! - A union with null is an optional value. Other unions are structs with a field for each member.
//! - A field of the type null is an optional string.
//! - Where a record contains itself, the inner one is a [string of JSON](Schema::json).
//! - What a schema or a value may cost is limited, whatever the bytes claim.
//!
//! Sources: the specification of Avro 1.12; `AvroData` of Confluent Platform 8.

mod binary;
mod cursor;
mod read;
#[cfg(test)]
mod tests;
mod to_avro;
mod to_connect;
pub(crate) mod tree;
mod write;

pub(crate) use binary::{size_of_length, with_length};
pub use cursor::{Cursor, FieldTypes, Part, ValueType};
pub(crate) use to_avro::generate;
pub use to_avro::{Style, from_connect};

use crate::{
    Error, RawField,
    data::{RecordBuffer, Schema, Text, Value},
    mapping::Defaults,
};
use bytes::Bytes;
use std::sync::Arc;
use to_connect::Extras;

const NAMESPACE: &str = "io.confluent.connect.avro";
/// The name of structs that have none.
const DEFAULT_NAME: &str = "ConnectDefault";
const MAP_ENTRY: &str = "MapEntry";
pub(crate) const UNION: &str = "io.confluent.connect.avro.Union";
const ENUM: &str = "io.confluent.connect.avro.Enum";
const FIELD_DEFAULT: &str = "io.confluent.connect.avro.field.default";
const RECORD_DOC: &str = "io.confluent.connect.avro.record.doc";
const FIELD_DOC: &str = "io.confluent.connect.avro.field.doc.";
const ENUM_DOC: &str = "io.confluent.connect.avro.enum.doc.";
const ENUM_DEFAULT: &str = "io.confluent.connect.avro.enum.default.";
const FIXED_SIZE: &str = "connect.fixed.size";
pub(crate) const PRECISION: &str = "connect.decimal.precision";
/// The precision of decimals that do not say theirs.
const DEFAULT_PRECISION: i64 = 64;

/// An Avro schema that values can be read and written with.
#[derive(Clone, Debug)]
pub struct Avro {
    root: Node,
    tree: Arc<tree::Tree>,
}

/// The parameter with the comma-separated aliases of a field. See
/// [`Codec::with_annotations`](crate::Codec::with_annotations).
pub const ALIASES: &str = "mainstem.avro.aliases";
/// The parameter with the logical type, such as `timestamp-micros`.
pub const LOGICAL_TYPE: &str = "mainstem.avro.logicalType";

impl Avro {
    /// Reads a schema. `used` has the schemas that it uses, each behind those that it uses itself.
    pub fn parse<'a>(
        text: &str,
        used: impl IntoIterator<Item = &'a str>,
        style: Style,
    ) -> Result<Self, Error> {
        let used: Vec<(&str, &str)> = used.into_iter().map(|text| ("a type", text)).collect();
        Self::new(tree::Tree::parse(text, &used)?.into(), style)
    }

    pub(crate) fn new(tree: Arc<tree::Tree>, style: Style) -> Result<Self, Error> {
        Ok(Self {
            root: to_connect::convert(&tree, style, Extras::None)?,
            tree,
        })
    }

    pub(crate) fn annotated(tree: Arc<tree::Tree>, style: Style) -> Result<Self, Error> {
        Ok(Self {
            root: to_connect::convert(&tree, style, Extras::Annotations)?,
            tree,
        })
    }

    /// Kafka Connect's schema of the values.
    pub fn schema(&self) -> &Arc<Schema> {
        &self.root.schema
    }

    /// Returns that schema with the parameters [`ALIASES`] and [`LOGICAL_TYPE`].
    pub fn annotated_schema(&self, style: Style) -> Result<Arc<Schema>, Error> {
        Self::annotated(Arc::clone(&self.tree), style).map(|avro| Arc::clone(avro.schema()))
    }

    /// Like [`Avro::annotated_schema`], and a field that can be null has its default too, which
    /// Confluent's converter drops.
    pub fn schema_with_defaults(&self, style: Style) -> Result<Arc<Schema>, Error> {
        to_connect::convert(&self.tree, style, Extras::AnnotationsAndDefaults).map(|it| it.schema)
    }

    /// Whether the whole schema is a record, which [`Avro::scan`] can take apart.
    pub fn is_record(&self) -> bool {
        matches!(*self.root.shape, Shape::Record(_))
    }

    /// Checks a record as [`Avro::read`] does, and fills `row` with its fields.
    ///
    /// # Panics
    /// If `row` is shorter than the list of fields.
    pub fn scan<'a>(&'a self, payload: &'a [u8], row: &mut [RawField<'a>]) -> Result<(), Error> {
        read::scan(self.record_fields()?, payload, row)
    }

    /// Builds the value of a [`RawField::Encoded`], given the index of its field.
    ///
    /// # Panics
    /// If the record has no such field.
    pub fn read_field(&self, index: usize, bytes: &[u8]) -> Result<Value, Error> {
        let field = &self.record_fields()?[index];
        read::read(field, &RecordBuffer::borrowed(bytes), 0)
    }

    /// Returns the type with which a [`Cursor`] reads a field of the record.
    pub fn field_type(&self, index: usize) -> Option<ValueType<'_>> {
        self.record_fields().ok()?.get(index).map(ValueType)
    }

    fn record_fields(&self) -> Result<&[Node], Error> {
        match &*self.root.shape {
            Shape::Record(fields) => Ok(fields),
            _ => Err(Error::schema("it is no record")),
        }
    }

    /// Reads the value that begins at `start`. Its strings share the buffer.
    pub fn read(&self, buffer: &Arc<Bytes>, start: usize) -> Result<Value, Error> {
        read::read(&self.root, &RecordBuffer::shared(buffer), start)
    }

    /// Like [`Avro::read`], and moves `at` behind the value. Also returns how many values it
    /// consists of, and fails beyond `max_values`.
    pub fn read_next(
        &self,
        buffer: &Arc<Bytes>,
        at: &mut usize,
        max_values: usize,
    ) -> Result<(Value, usize), Error> {
        read::next(&self.root, &RecordBuffer::shared(buffer), at, max_values)
    }

    /// Returns how many values the records in these bytes may have together.
    pub fn max_values(bytes: &[u8]) -> usize {
        crate::budget::ValueBudget::of(bytes).0
    }

    /// Appends a value of [`Avro::schema`].
    pub fn write(&self, value: &Value, bytes: &mut Vec<u8>) -> Result<(), Error> {
        write::write(&self.root, value, Defaults::Always, bytes)
    }

    /// Reads a key or a value as Confluent's serializers write it: a whole value of the type
    /// `bytes` has no length.
    pub fn read_payload(&self, buffer: &Arc<Bytes>, start: usize) -> Result<Value, Error> {
        if self.tree.is_bare_bytes() {
            return self.read(&Arc::new(binary::with_length(&buffer[start..]).into()), 0);
        }
        self.read(buffer, start)
    }

    /// Appends what [`Avro::read_payload`] reads.
    pub(crate) fn write_payload(
        &self,
        value: &Value,
        defaults: Defaults,
        bytes: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let start = bytes.len();
        write::write(&self.root, value, defaults, bytes)?;
        if self.tree.is_bare_bytes() {
            binary::remove_length(bytes, start);
        }
        Ok(())
    }

    /// See [`FieldReader::read`](crate::FieldReader::read).
    pub(crate) fn read_fields(
        &self,
        buffer: &RecordBuffer<'_>,
        start: usize,
        columns: &[Option<usize>],
        row: &mut [Value],
    ) -> bool {
        matches!(&*self.root.shape, Shape::Record(fields) if fields.len() == columns.len()
            && read::fields(fields.iter().zip(columns), buffer, start, row).is_ok())
    }

    /// Appends a record with these values. Returns `None` if the schema is no record with so many
    /// fields.
    pub(crate) fn write_fields(
        &self,
        values: &[Value],
        defaults: Defaults,
        bytes: &mut Vec<u8>,
    ) -> Option<Result<(), Error>> {
        let Shape::Record(fields) = &*self.root.shape else {
            return None;
        };
        (fields.len() == values.len())
            .then(|| write::record((&self.root, fields), values, defaults, bytes))
    }

    pub(crate) fn is_bare_bytes(&self) -> bool {
        self.tree.is_bare_bytes()
    }

    pub(crate) fn tree(&self) -> &Arc<tree::Tree> {
        &self.tree
    }

    pub(crate) fn has_tree(&self, tree: &tree::Tree) -> bool {
        self.tree.resolved_text() == tree.resolved_text()
    }

    /// Prepares for reading the records of another version of this schema.
    pub(crate) fn resolver(&self, writer: Arc<tree::Tree>) -> Result<tree::Resolver, Error> {
        tree::Resolver::new(&self.tree, writer)
    }

    /// Reads a key or a value of the version that the resolver was made for.
    pub(crate) fn read_resolved(
        &self,
        resolver: &tree::Resolver,
        payload: &[u8],
    ) -> Result<Value, Error> {
        let mut bytes = Vec::with_capacity(2 * payload.len());
        resolver.translate(payload, &mut bytes)?;
        self.read(&Arc::new(bytes.into()), 0)
    }
}

/// A type at one position in a schema.
#[derive(Clone, Debug)]
struct Node {
    /// Shared by all nodes with the same named type.
    shape: Arc<Shape>,
    schema: Arc<Schema>,
    /// Whether it is a record that stands for an entry of a map.
    is_entry: bool,
    /// How many nodes it has, itself included, and how deep they are.
    node_count: usize,
    depth: usize,
}

/// How a value is written. Which [`Value`] it is, the schema says.
#[derive(Debug)]
enum Shape {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    Fixed(usize),
    String,
    Enum(Box<[Text]>),
    Array(Node),
    /// Keys are strings.
    Map(Node),
    /// A map whose keys are not strings: a list of records with a key and a value.
    Entries(Node, Node),
    Record(Box<[Node]>),
    /// A value that can be null, and the index of null in the union.
    Optional {
        null: usize,
        value: Node,
    },
    /// With the fields of a struct in the order of the members. Null has none.
    Union(Box<[Node]>),
    /// A record inside itself.
    Json(Arc<tree::Tree>, tree::NodeId),
}
