//! Pure: the outermost fields of an Avro record or a Protobuf message, as views of its bytes.
//!
//! A reader that wants only some fields pays for the others with a check, and with no allocation.

use crate::{data::Value, json::Writer};

/// A field whose bytes are checked, but from which no value has been built.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub enum RawField<'a> {
    /// Avro's null, or a field of Protobuf that is absent and has no default.
    #[default]
    Null,
    /// True or false.
    Boolean(bool),
    /// An integer, which may stand for a date or a time.
    Integer(i64),
    /// A 64-bit integer of Protobuf, whose JSON mapping puts it in quotes.
    QuotedInteger(i64),
    /// A floating-point number of 32 bits.
    Float32(f32),
    /// A floating-point number of 64 bits.
    Float64(f64),
    /// A string, or the symbol of an enum.
    String(&'a str),
    /// Bytes, which may stand for a decimal.
    Bytes(&'a [u8]),
    /// Any other value of Avro. [`Avro::read_field`](crate::avro::Avro::read_field) builds it.
    Encoded {
        /// Its binary encoding.
        bytes: &'a [u8],
        /// How many values it consists of.
        value_count: u32,
        /// Whether one of its strings may have a zero byte.
        has_zero_byte: bool,
    },
    /// A usual message or list of Protobuf.
    /// [`MessageType::visit_field`](crate::protobuf::MessageType::visit_field) reads it.
    Nested,
    /// Any other value of Protobuf, by its range in the JSON that the scan has written.
    Json {
        /// The offset of its first byte.
        start: usize,
        /// The offset after its last byte.
        end: usize,
    },
}

impl RawField<'_> {
    /// Writes it as JSON, with bytes in Base64.
    ///
    /// # Panics
    /// If it is [`Self::Encoded`], [`Self::Nested`] or [`Self::Json`].
    pub fn write_scalar(self, out: &mut Writer<'_, String>) {
        match self {
            Self::Null => out.scalar(&Value::Null),
            Self::Boolean(truth) => out.scalar(&truth.into()),
            Self::Integer(number) => out.scalar(&number.into()),
            Self::QuotedInteger(number) => out.string(&number.to_string()),
            Self::Float32(number) => out.scalar(&number.into()),
            Self::Float64(number) => out.scalar(&number.into()),
            Self::String(text) => out.string(text),
            Self::Bytes(bytes) => out.base64(bytes),
            Self::Encoded { .. } | Self::Nested | Self::Json { .. } => {
                panic!("the caller writes nested values")
            }
        }
    }
}
