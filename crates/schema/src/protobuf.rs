//! Pure: Protobuf: its schemas, and its records as Confluent's converter maps them to Kafka
//! Connect.
//!
//! A [`tree::File`] is a whole schema, as a registry needs it. A [`Protobuf`] is one of its
//! messages as tables of fields, with which bytes become a [`Value`] in one pass. [`from_connect`]
//! makes a file for values that have none yet.
//!
//! - A `oneof` is a struct with a field for each member, of which one has a value.
//! - `google.protobuf.Timestamp`, `google.type.Date`, `google.type.TimeOfDay` and
//!   `confluent.type.Decimal` are values.
//! - A field that is left out has the default of Protobuf, unless the file says `optional`.
//! - Connect's schemas cannot contain themselves. So a message inside one of its own type is a
//!   string with JSON, and so are `google.protobuf.Struct`, `Value` and `ListValue`.

mod descriptor;
mod differences;
mod earlier_form;
mod from_connect;
mod json;
mod lexer;
mod message_type;
mod parser;
mod printer;
mod read;
mod syntax;
#[cfg(test)]
mod tests;
mod to_connect;
pub mod tree;
mod wire;
mod write;

pub use earlier_form::earlier_form;
pub use from_connect::from_connect;
pub(crate) use from_connect::{generate, message_name};
pub use json::Visitor;
pub use message_type::{FieldType, MessageType};
pub(crate) use wire::{read_indexes, write_indexes};

use crate::{
    Error, Mapping,
    avro::PRECISION,
    data::{RecordBuffer, Schema, Text, Value},
};
use bytes::Bytes;
use std::{fmt, sync::Arc};

/// The names of messages for structs that have none. Numbers follow.
const DEFAULT_NAME: &str = "ConnectDefault";
pub(crate) const UNION: &str = "io.confluent.connect.protobuf.Union";
/// The parameters of Connect's schemas: a field's number, the name of an enum, and the type of an
/// integer.
pub(crate) const TAG: &str = "io.confluent.connect.protobuf.Tag";
pub(crate) const ENUM: &str = "io.confluent.connect.protobuf.Enum";
pub(crate) const INTEGER_TYPE: &str = "io.confluent.connect.protobuf.Type";
pub(crate) const TIMESTAMP: &str = "google.protobuf.Timestamp";
/// Marks a member of a `oneof` that is a wrapper.
const WRAPPER: &str = "io.confluent.connect.protobuf.Wrapper";
/// The file with Confluent's options.
const META: &str = "confluent/meta.proto";

/// How a field can be null.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Nulls {
    /// It cannot: null is written as the default of its type.
    #[default]
    Default,
    /// The field is `optional` (`optional.for.nullables`).
    Optional,
    /// The field is a message such as `google.protobuf.Int32Value` (`wrapper.for.nullables`).
    Wrapper,
}

/// Selects one message type of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageSelector<'a> {
    /// The message with this name, with or without its package.
    Named(&'a str),
    /// The number of an outermost message, and then those of messages inside, as records have it.
    At(&'a [usize]),
}

/// A message type that values can be read and written with.
#[derive(Clone, Debug)]
pub struct Protobuf {
    message: Arc<Message>,
    /// The schema of its only field, if the message is a wrapper.
    wrapped: Option<Arc<Schema>>,
    /// The same, if records are that field's value.
    unwrapped: Option<Arc<Schema>>,
    /// Where the message is in its file: the number of the outermost one, and of those inside.
    path: Vec<usize>,
    full_name: Box<str>,
}

impl Protobuf {
    /// Reads a `.proto` file. `used` has the files that it imports, by name.
    pub fn parse<'a>(
        text: &'a str,
        used: impl IntoIterator<Item = (&'a str, &'a str)>,
        message: MessageSelector<'_>,
        nulls: Nulls,
    ) -> Result<Self, Error> {
        Self::parse_with_mapping(
            text,
            used.into_iter().collect(),
            (None, message),
            (nulls, Mapping::default()),
        )
    }

    /// The message with the `preferred` name is taken if the file has it.
    pub(crate) fn parse_with_mapping(
        text: &str,
        used: Vec<(&str, &str)>,
        (preferred, message): (Option<&str>, MessageSelector<'_>),
        (nulls, mapping): (Nulls, Mapping),
    ) -> Result<Self, Error> {
        let file = tree::File::parse_borrowed(text, used)?;
        file.validate()?;
        let message = preferred
            .filter(|name| file.message_named(name).is_ok())
            .map_or(message, MessageSelector::Named);
        to_connect::convert(&Arc::new(file), message, nulls, mapping)
    }

    /// Kafka Connect's schema of the values.
    pub fn schema(&self) -> &Arc<Schema> {
        self.unwrapped.as_ref().unwrap_or(&self.message.schema)
    }

    /// Reads a message from `start` to the end of the buffer.
    pub fn read(&self, buffer: &Arc<Bytes>, start: usize) -> Result<Value, Error> {
        Ok(
            match read::read(&self.message, &RecordBuffer::shared(buffer), start)? {
                Value::Struct(fields) if self.unwrapped.is_some() => fields[0].clone(),
                value => value,
            },
        )
    }

    /// Appends a value of [`Protobuf::schema`].
    pub fn write(&self, value: &Value, bytes: &mut Vec<u8>) -> Result<(), Error> {
        match self.unwrapped {
            Some(_) => write::message(&self.message, &Value::Struct([value.clone()].into()), bytes),
            None => write::message(&self.message, value, bytes),
        }
    }

    /// As [`write`](Self::write) for a struct with these values.
    pub fn write_fields(&self, fields: &[Value], bytes: &mut Vec<u8>) -> Result<(), Error> {
        if self.unwrapped.is_some() || fields.len() != self.message.empty.len() {
            return self.write(&Value::Struct(fields.into()), bytes);
        }
        write::fields(&self.message, fields, bytes)
    }

    /// See [`FieldReader::read`](crate::FieldReader::read).
    pub(crate) fn read_fields(
        &self,
        buffer: &RecordBuffer<'_>,
        start: usize,
        columns: &[Option<usize>],
        row: &mut [Value],
    ) -> bool {
        self.unwrapped.is_none()
            && columns.len() == self.message.empty.len()
            && read::fields((&self.message, columns), buffer, start, row).is_ok()
    }

    /// Chooses whether a record that is a wrapper, such as `google.protobuf.StringValue`, is its
    /// value or a struct.
    pub(crate) fn with_unwrapped_records(self, unwraps: bool) -> Self {
        Self {
            unwrapped: self.wrapped.clone().filter(|_| unwraps),
            ..self
        }
    }

    pub(crate) fn full_name(&self) -> &str {
        &self.full_name
    }

    /// Where the message is in its file.
    pub(crate) fn path(&self) -> &[usize] {
        &self.path
    }
}

#[derive(Debug)]
struct Message {
    schema: Arc<Schema>,
    /// In the order of their numbers.
    fields: Box<[Field]>,
    /// The values of an empty message.
    empty: Box<[Value]>,
    /// How many fields it has with those of its messages, and how deep they are.
    node_count: usize,
    depth: usize,
}

#[derive(Debug)]
struct Field {
    number: u32,
    /// The index of its value in the struct. Of a `oneof`, the index of the union.
    index: usize,
    /// The index in the union of a `oneof`, and how many members it has.
    member: Option<(usize, usize)>,
    shape: Shape,
}

#[derive(Debug)]
enum Shape {
    /// Absent and default are the same.
    Plain(Type),
    /// Absent is null.
    Present(Type),
    Repeated {
        type_: Type,
        packed: bool,
    },
    Map(Type, Type),
}

#[derive(Clone, Debug)]
enum Type {
    Int32,
    /// An `int32` for a smaller integer of Kafka Connect.
    Int16,
    Int8,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Float,
    Double,
    Boolean,
    String,
    Bytes,
    Enum(Arc<Enum>),
    Message(Arc<Message>),
    /// A message with only this value, such as `google.protobuf.StringValue`.
    Wrapper(Box<Type>),
    Json(JsonMessage),
    Timestamp,
    Date,
    Time,
    Decimal {
        scale: i32,
        precision: Option<u32>,
        /// The least precision that a record states. Confluent's converter states that of the
        /// value. With a file that imports [`META`], as those of [`earlier_form()`] do, it is the
        /// field's, so that keys keep their bytes.
        least_precision: u32,
    },
}

#[derive(Debug)]
struct Enum {
    name: Text,
    /// The name of its schema in Connect.
    schema_name: Text,
    values: Box<[(i32, Text)]>,
    /// Whether it is read as its number. Both forms can be written.
    is_number: bool,
}

/// A message whose values are strings with JSON.
#[derive(Clone)]
struct JsonMessage {
    file: Arc<tree::File>,
    message: usize,
}

impl fmt::Debug for JsonMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.file.messages[self.message].full_name())
    }
}

impl Enum {
    /// What Java's library calls a number that the enum lacks.
    fn unknown_prefix(&self) -> String {
        format!("UNKNOWN_ENUM_VALUE_{}_", self.name)
    }
}

impl Type {
    /// The wire type: 0 for varints, 1 and 5 for 8 and 4 bytes, 2 for what has a length.
    fn wire(&self) -> u32 {
        match self {
            Self::Fixed64 | Self::Sfixed64 | Self::Double => 1,
            Self::Fixed32 | Self::Sfixed32 | Self::Float => 5,
            Self::String
            | Self::Bytes
            | Self::Message(_)
            | Self::Wrapper(_)
            | Self::Json(_)
            | Self::Timestamp
            | Self::Date
            | Self::Time
            | Self::Decimal { .. } => 2,
            _ => 0,
        }
    }

    /// What an absent value of the type is.
    fn default(&self) -> Value {
        match self {
            Self::Int32 | Self::Sint32 | Self::Sfixed32 => Value::Int32(0),
            Self::Int16 => Value::Int16(0),
            Self::Int8 => Value::Int8(0),
            Self::Int64
            | Self::Uint32
            | Self::Uint64
            | Self::Sint64
            | Self::Fixed32
            | Self::Fixed64
            | Self::Sfixed64 => Value::Int64(0),
            Self::Float => Value::Float32(0.0),
            Self::Double => Value::Float64(0.0),
            Self::Boolean => Value::Boolean(false),
            Self::String => Value::String(Text::default()),
            Self::Bytes => Value::Bytes(crate::data::Blob::default()),
            Self::Enum(names) if names.is_number => names
                .values
                .first()
                .map_or(Value::Null, |(number, _)| Value::Int32(*number)),
            Self::Enum(names) => names
                .values
                .first()
                .map_or(Value::Null, |(_, name)| Value::String(name.clone())),
            Self::Message(message) => Value::Struct(message.empty.clone()),
            Self::Wrapper(_)
            | Self::Json(_)
            | Self::Timestamp
            | Self::Date
            | Self::Time
            | Self::Decimal { .. } => Value::Null,
        }
    }
}
