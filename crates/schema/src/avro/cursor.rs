//! Reads a nested value part by part, for a caller that builds its own form of it.
use super::{Node, Shape, binary::Input, read};
use crate::{
    Error, RawField,
    data::{RecordBuffer, Value},
};

type Result<T> = std::result::Result<T, Error>;

/// The type of a value at one position in a schema.
#[derive(Clone, Copy, Debug)]
pub struct ValueType<'a>(pub(super) &'a Node);

/// The types of a record's fields.
#[derive(Clone, Copy, Debug)]
pub struct FieldTypes<'a>(&'a [Node]);

impl<'a> FieldTypes<'a> {
    /// Returns the type of the field with this index.
    pub fn get(self, index: usize) -> Option<ValueType<'a>> {
        self.0.get(index).map(ValueType)
    }
}

/// The start of a value.
#[derive(Debug)]
pub enum Part<'a> {
    /// Null, a boolean, a number, a string or a symbol.
    Scalar(RawField<'a>),
    /// A record. Read each of its fields next.
    Record(FieldTypes<'a>),
    /// An array. Read an item as long as [`Cursor::has_item`].
    Array(ValueType<'a>),
    /// Any other value. Read it with [`Cursor::value`].
    Other(ValueType<'a>),
}

/// A position in a [`RawField::Encoded`]. The scan that made it has limited its size.
pub struct Cursor<'a> {
    buffer: RecordBuffer<'a>,
    input: Input<'a>,
}

impl<'a> Cursor<'a> {
    /// Returns a cursor at the start of the bytes.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self {
            buffer: RecordBuffer::borrowed(bytes),
            input: Input::new(bytes, 0),
        }
    }

    /// Reads the start of the next value, which has this type.
    pub fn part(&mut self, kind: ValueType<'a>) -> Result<Part<'a>> {
        let mut node = kind.0;
        if let Shape::Optional { null, value } = &*node.shape {
            if self.input.index(2)? == *null {
                return Ok(Part::Scalar(RawField::Null));
            }
            node = value;
        }

        Ok(match &*node.shape {
            Shape::Record(fields) => Part::Record(FieldTypes(fields)),
            Shape::Array(items) => Part::Array(ValueType(items)),
            Shape::Boolean
            | Shape::Int
            | Shape::Long
            | Shape::Float
            | Shape::Double
            | Shape::String
            | Shape::Enum(_) => {
                let scalar = read::scalar(node, &mut self.input)?;
                Part::Scalar(scalar.expect("these types have no parts"))
            }
            _ => Part::Other(ValueType(node)),
        })
    }

    /// Advances to the next item of an array. `left` begins as 0 for each array.
    pub fn has_item(&mut self, left: &mut u64) -> Result<bool> {
        self.input.has_item(left)
    }

    /// Builds the whole next value, which has this type.
    pub fn value(&mut self, kind: ValueType<'_>) -> Result<Value> {
        let max_values = self.input.budget.0;
        let (value, count) = read::next(kind.0, &self.buffer, &mut self.input.at, max_values)?;
        self.input.count(count)?;
        Ok(value)
    }
}

impl std::fmt::Debug for Cursor<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Cursor at byte {}", self.input.at)
    }
}
