//! From values to bytes.
use super::{
    Node, Shape,
    binary::{count, long, prefixed},
    tree::BytesAs,
};
use crate::{
    Error,
    data::{Logical, Value},
    mapping::Defaults,
};

type Result<T> = std::result::Result<T, Error>;

pub(super) fn write(
    node: &Node,
    value: &Value,
    defaults: Defaults,
    bytes: &mut Vec<u8>,
) -> Result<()> {
    write_exactly(node, defaults.apply(&node.schema, value), defaults, bytes)
}

/// A null in an array or a map stays null if it can, as with Confluent's converter.
fn item(node: &Node, value: &Value, defaults: Defaults, bytes: &mut Vec<u8>) -> Result<()> {
    write_exactly(
        node,
        Defaults::RequiredOnly.apply(&node.schema, value),
        defaults,
        bytes,
    )
}

fn write_exactly(
    node: &Node,
    value: &Value,
    defaults: Defaults,
    bytes: &mut Vec<u8>,
) -> Result<()> {
    match (&*node.shape, value) {
        (Shape::Null, Value::Null) => {}
        (Shape::Boolean, Value::Boolean(value)) => bytes.push((*value).into()),
        (Shape::Int, Value::Date(number) | Value::Time(number)) => long(bytes, (*number).into()),
        (Shape::Long, Value::Timestamp(number)) => long(bytes, *number),
        (Shape::Int, Value::Int8(_) | Value::Int16(_) | Value::Int32(_)) | (Shape::Long, _)
            if value.as_i64().is_some() =>
        {
            long(bytes, value.as_i64().unwrap_or_default());
        }
        (Shape::Float, Value::Float32(number)) => bytes.extend(number.to_le_bytes()),
        (Shape::Double, Value::Float64(number)) => bytes.extend(number.to_le_bytes()),
        (Shape::Double, Value::Float32(number)) => bytes.extend(f64::from(*number).to_le_bytes()),
        (Shape::Bytes, Value::Bytes(content)) => prefixed(bytes, content),
        (Shape::Bytes, Value::Decimal(_)) => prefixed(bytes, &digits(node, value)?),
        (Shape::Fixed(size), Value::Bytes(content)) if content.len() == *size => {
            bytes.extend(&**content);
        }
        (Shape::Fixed(size), Value::Decimal(decimal)) => {
            let digits = digits(node, value)?;
            let padding = size.checked_sub(digits.len());
            let padding = padding.ok_or_else(|| {
                Error::data(format!("{decimal} is too long for its {size} bytes"))
            })?;
            let sign = if decimal.is_negative() { 0xff } else { 0 };
            bytes.resize(bytes.len() + padding, sign);
            bytes.extend(digits);
        }
        (Shape::String, Value::String(text)) => prefixed(bytes, text.as_utf8()),
        (Shape::Enum(symbols), Value::String(text)) => {
            let index = symbols.iter().position(|symbol| symbol == text);
            let index = index
                .ok_or_else(|| Error::data(format!("`{text}` is not a symbol of its enum")))?;
            count(bytes, index);
        }
        (Shape::Array(items), Value::Array(values)) => {
            block(bytes, values, |value, bytes| {
                item(items, value, defaults, bytes)
            })?;
        }
        (Shape::Map(node), Value::Map(entries)) => {
            block(bytes, entries, |(key, value), bytes| {
                let key = key
                    .as_str()
                    .ok_or_else(|| Error::data("a key of a map is not a string"))?;
                prefixed(bytes, key.as_bytes());
                item(node, value, defaults, bytes)
            })?;
        }
        (Shape::Entries(keys, values), Value::Map(entries)) => {
            block(bytes, entries, |(key, value), bytes| {
                item(keys, key, defaults, bytes)?;
                item(values, value, defaults, bytes)
            })?;
        }
        (Shape::Record(fields), Value::Struct(values)) if fields.len() == values.len() => {
            record((node, fields), values, defaults, bytes)?;
        }
        (Shape::Optional { null, .. }, Value::Null) => count(bytes, *null),
        (Shape::Optional { null, value: node }, value) => {
            count(bytes, 1 - null);
            write(node, value, defaults, bytes)?;
        }
        (Shape::Union(members), value) => union(members, value, defaults, bytes)?,
        (Shape::Json(tree, id), Value::String(json)) => {
            tree.value_from_json(*id, json, BytesAs::Base64, bytes)?;
        }
        (_, Value::Null) => return Err(Error::data("a value is missing that is not optional")),
        (_, other) => {
            let class = other.java_class();
            let schema = &node.schema;
            return Err(Error::data(format!(
                "a {class} cannot be written as {schema}"
            )));
        }
    }
    Ok(())
}

pub(super) fn record(
    (node, fields): (&Node, &[Node]),
    values: &[Value],
    defaults: Defaults,
    bytes: &mut Vec<u8>,
) -> Result<()> {
    for (index, (field, value)) in fields.iter().zip(values).enumerate() {
        write(field, value, defaults, bytes).map_err(|error| {
            let named = node.schema.fields().and_then(|fields| fields.get(index));
            error.in_field(named.map_or("", |field| &field.name))
        })?;
    }
    Ok(())
}

fn union(members: &[Node], value: &Value, defaults: Defaults, bytes: &mut Vec<u8>) -> Result<()> {
    if let [only] = members {
        long(bytes, 0);
        return write(only, value, defaults, bytes);
    }

    let is_null = |node: &Node| matches!(*node.shape, Shape::Null);
    let row = value.as_struct().unwrap_or_default();
    let mut others = members
        .iter()
        .enumerate()
        .filter(|(_, node)| !is_null(node))
        .zip(row);
    if let Some(((index, node), value)) = others.find(|(_, value)| !value.is_null()) {
        count(bytes, index);
        return write(node, value, defaults, bytes);
    }

    let null = members.iter().position(is_null);
    count(
        bytes,
        null.ok_or_else(|| Error::data("no member of a union has a value"))?,
    );
    Ok(())
}

fn digits(node: &Node, value: &Value) -> Result<Vec<u8>> {
    match (node.schema.logical(), value) {
        (Some(Logical::Decimal { scale }), Value::Decimal(decimal)) if decimal.scale() == scale => {
            Ok(decimal.to_signed_bytes())
        }
        (Some(Logical::Decimal { scale }), Value::Decimal(decimal)) => Err(Error::data(format!(
            "{decimal} has the scale {} and not {scale}",
            decimal.scale()
        ))),
        _ => Err(Error::data("a decimal cannot be written as bytes")),
    }
}

/// Writes all items as one block, and the end of the list.
fn block<T>(
    bytes: &mut Vec<u8>,
    items: &[T],
    each: impl Fn(&T, &mut Vec<u8>) -> Result<()>,
) -> Result<()> {
    if !items.is_empty() {
        count(bytes, items.len());
        items.iter().try_for_each(|item| each(item, bytes))?;
    }
    long(bytes, 0);
    Ok(())
}
