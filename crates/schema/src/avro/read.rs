//! From bytes to values.
use super::{
    Node, Shape,
    binary::{Input, too_large},
    to_connect::integer,
    tree::BytesAs,
};
use crate::{
    Error, RawField,
    data::{Decimal, Kind, Logical, RecordBuffer, Text, Value},
};

type Result<T> = std::result::Result<T, Error>;

pub(super) fn read(node: &Node, buffer: &RecordBuffer<'_>, start: usize) -> Result<Value> {
    Reader::new(buffer, start).value(node)
}

pub(super) fn next(
    node: &Node,
    buffer: &RecordBuffer<'_>,
    at: &mut usize,
    max_values: usize,
) -> Result<(Value, usize)> {
    let mut reader = Reader::new(buffer, *at);
    reader.input.budget.0 = max_values;
    let value = reader.value(node)?;
    *at = reader.input.at;
    Ok((value, max_values - reader.input.budget.0))
}

/// Reads the fields of a record, each into its column if it has one.
pub(super) fn fields<'a>(
    fields: impl Iterator<Item = (&'a Node, &'a Option<usize>)>,
    buffer: &RecordBuffer<'_>,
    start: usize,
    row: &mut [Value],
) -> Result<()> {
    let mut reader = Reader::new(buffer, start);
    reader.input.count(1)?;
    for (field, column) in fields {
        reader.builds = column.is_some();
        let value = reader.value(field)?;
        if let Some(column) = column {
            row[*column] = value;
        }
    }
    Ok(())
}

/// See [`Avro::scan`](super::Avro::scan).
pub(super) fn scan<'a>(
    fields: &'a [Node],
    payload: &'a [u8],
    row: &mut [RawField<'a>],
) -> Result<()> {
    let mut input = Input::new(payload, 0);
    input.count(1 + fields.len())?;

    for (field, raw) in fields.iter().zip(&mut row[..fields.len()]) {
        let start = input.at;
        *raw = match scalar(field, &mut input)? {
            Some(scalar) => scalar,
            None => encoded(field, payload, start, &mut input)?,
        };
    }
    Ok(())
}

/// Returns `None` for a value that has parts. It may have read the index of a branch by then.
#[inline]
pub(super) fn scalar<'a>(
    mut node: &'a Node,
    input: &mut Input<'a>,
) -> Result<Option<RawField<'a>>> {
    if let Shape::Optional { null, value } = &*node.shape {
        if input.index(2)? == *null {
            return Ok(Some(RawField::Null));
        }
        node = value;
    }

    Ok(Some(match &*node.shape {
        Shape::Null => RawField::Null,
        Shape::Boolean => RawField::Boolean(input.boolean()?),
        Shape::Int => checked_integer(node, input.int()?.into())?,
        Shape::Long => checked_integer(node, input.long()?)?,
        Shape::Float => RawField::Float32(f32::from_le_bytes(input.array()?)),
        Shape::Double => RawField::Float64(f64::from_le_bytes(input.array()?)),
        Shape::Bytes => RawField::Bytes(input.prefixed()?),
        Shape::Fixed(size) => RawField::Bytes(input.take(*size)?),
        Shape::String => RawField::String(input.text()?),
        Shape::Enum(symbols) => RawField::String(&symbols[input.index(symbols.len())?]),
        Shape::Union(members) => match *members[input.index(members.len())?].shape {
            Shape::Null => RawField::Null,
            _ => return Ok(None),
        },
        _ => return Ok(None),
    }))
}

#[inline]
fn checked_integer(node: &Node, number: i64) -> Result<RawField<'static>> {
    let may_be_narrower =
        node.schema.logical().is_some() || matches!(node.schema.kind(), Kind::Int8 | Kind::Int16);
    if may_be_narrower && integer(&node.schema, number).is_none() {
        return Err(too_large());
    }
    Ok(RawField::Integer(number))
}

/// Checks the value that begins at `start`, and moves `input` to its end.
fn encoded<'a>(
    node: &Node,
    payload: &'a [u8],
    start: usize,
    input: &mut Input<'a>,
) -> Result<RawField<'a>> {
    let buffer = RecordBuffer::borrowed(payload);
    let mut reader = Reader::new(&buffer, start);
    reader.builds = false;
    reader.input.budget.0 = input.budget.0;
    reader.value(node)?;

    let value_count = input.budget.0 - reader.input.budget.0;
    input.count(value_count)?;
    input.at = reader.input.at;
    Ok(RawField::Encoded {
        bytes: &payload[start..input.at],
        value_count: value_count.try_into().unwrap_or(u32::MAX),
        has_zero_byte: reader.has_zero_byte,
    })
}

struct Reader<'a> {
    buffer: &'a RecordBuffer<'a>,
    input: Input<'a>,
    /// If not, values are checked like any other, but returned incomplete.
    builds: bool,
    /// Whether a string that was only checked has one.
    has_zero_byte: bool,
}

impl<'a> Reader<'a> {
    fn new(buffer: &'a RecordBuffer<'a>, start: usize) -> Self {
        Self {
            buffer,
            input: Input::new(buffer.bytes, start),
            builds: true,
            has_zero_byte: false,
        }
    }

    fn value(&mut self, node: &Node) -> Result<Value> {
        self.input.count(1)?;
        Ok(match &*node.shape {
            Shape::Null => Value::Null,
            Shape::Boolean => Value::Boolean(self.input.boolean()?),
            Shape::Int => integer(&node.schema, self.input.int()?.into()).ok_or_else(too_large)?,
            Shape::Long => integer(&node.schema, self.input.long()?).ok_or_else(too_large)?,
            Shape::Float => Value::Float32(f32::from_le_bytes(self.input.array()?)),
            Shape::Double => Value::Float64(f64::from_le_bytes(self.input.array()?)),
            Shape::Bytes => self
                .input
                .length()
                .and_then(|length| self.bytes(node, length))?,
            Shape::Fixed(size) => self.bytes(node, *size)?,
            Shape::String => Value::String(self.text()?),
            Shape::Enum(symbols) => {
                Value::String(symbols[self.input.index(symbols.len())?].clone())
            }
            Shape::Array(items) => Value::Array(self.items(|reader| reader.value(items))?),
            Shape::Map(node) => Value::unique_map(
                self.items(|reader| Ok((Value::String(reader.text()?), reader.value(node)?)))?,
            ),
            Shape::Entries(keys, values) => Value::unique_map(
                self.items(|reader| Ok((reader.value(keys)?, reader.value(values)?)))?,
            ),
            Shape::Record(fields) if !self.builds => {
                fields
                    .iter()
                    .try_for_each(|field| self.value(field).map(drop))?;
                Value::Null
            }
            Shape::Record(fields) => Value::Struct(
                fields
                    .iter()
                    .map(|field| self.value(field))
                    .collect::<Result<_>>()?,
            ),
            Shape::Optional { null, value } => match self.input.index(2)? {
                branch if branch == *null => Value::Null,
                _ => self.value(value)?,
            },
            Shape::Union(members) => self.union(node, members)?,
            Shape::Json(tree, id) => {
                let mut json = String::new();
                tree.value_to_json(*id, &mut self.input, BytesAs::Base64, &mut json)?;
                json.into()
            }
        })
    }

    fn items<T>(&mut self, item: impl Fn(&mut Self) -> Result<T>) -> Result<Box<[T]>> {
        let mut items = Vec::new();
        let mut left = 0;
        while self.input.has_item(&mut left)? {
            let value = item(self)?;
            if self.builds {
                items.push(value);
            }
        }
        Ok(items.into())
    }

    fn union(&mut self, node: &Node, members: &[Node]) -> Result<Value> {
        let index = self.input.index(members.len())?;
        let value = self.value(&members[index])?;
        let is_null = |node: &Node| matches!(*node.shape, Shape::Null);
        if members.len() == 1 || is_null(&members[index]) {
            return Ok(value);
        }

        let before = members[..index]
            .iter()
            .filter(|node| !is_null(node))
            .count();
        let fields = node.schema.fields().map_or(0, |fields| fields.len());
        self.input.count(fields)?;
        if !self.builds {
            return Ok(Value::Null);
        }

        let mut row = vec![Value::Null; fields];
        row[before] = value;
        Ok(Value::Struct(row.into()))
    }

    fn text(&mut self) -> Result<Text> {
        let bytes = self.input.prefixed()?;
        self.has_zero_byte |= !self.builds && bytes.contains(&0);

        let range = self.input.at - bytes.len()..self.input.at;
        self.buffer
            .text(range, self.builds)
            .ok_or_else(|| Error::data("a string is not UTF-8"))
    }

    fn bytes(&mut self, node: &Node, length: usize) -> Result<Value> {
        let start = self.input.at;
        let bytes = self.input.take(length)?;
        Ok(match node.schema.logical() {
            _ if !self.builds => Value::Null,
            Some(Logical::Decimal { scale }) => Decimal::from_signed_bytes(bytes, scale).into(),
            _ => Value::Bytes(self.buffer.blob(start..start + length)),
        })
    }
}
