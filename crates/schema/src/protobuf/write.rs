//! From values to bytes.
use super::{
    Field, JsonMessage, Message, Shape, Type, json,
    wire::{prefixed, tag, to_zigzag, write_varint},
};
use crate::{Error, data::Value};

type Result<T> = std::result::Result<T, Error>;

pub(super) fn message(message: &Message, value: &Value, bytes: &mut Vec<u8>) -> Result<()> {
    let Some(row) = value
        .as_struct()
        .filter(|row| row.len() == message.empty.len())
    else {
        return Err(wrong(value));
    };
    fields(message, row, bytes)
}

/// `row` has a value for each field of the message's struct.
pub(super) fn fields(message: &Message, row: &[Value], bytes: &mut Vec<u8>) -> Result<()> {
    for field in &message.fields {
        let value = match (field.member, &row[field.index]) {
            (None, value) => value,
            (Some((index, _)), union) => match union.as_struct().and_then(|union| union.get(index))
            {
                Some(value) => value,
                None => continue,
            },
        };

        if value.is_null() {
            continue;
        }
        one(field, value, bytes).map_err(|error| {
            let named = message
                .schema
                .fields()
                .and_then(|fields| fields.get(field.index));
            error.in_field(named.map_or("", |field| &field.name))
        })?;
    }
    Ok(())
}

fn one(field: &Field, value: &Value, bytes: &mut Vec<u8>) -> Result<()> {
    match (&field.shape, value) {
        (Shape::Plain(type_), value) => {
            if *value != type_.default() {
                tagged(field.number, type_, value, bytes)?;
            }
        }
        (Shape::Present(type_), value) => tagged(field.number, type_, value, bytes)?,
        (
            Shape::Repeated {
                type_,
                packed: true,
            },
            Value::Array(items),
        ) if !items.is_empty() => {
            tag(field.number, 2, bytes);
            nested(bytes, |bytes| {
                items
                    .iter()
                    .try_for_each(|item| write(type_, &present(type_, item), bytes))
            })?;
        }
        (Shape::Repeated { type_, .. }, Value::Array(items)) => {
            items
                .iter()
                .try_for_each(|item| tagged(field.number, type_, &present(type_, item), bytes))?;
        }
        (Shape::Map(key_type, value_type), Value::Map(entries)) => {
            for (key, value) in entries {
                tag(field.number, 2, bytes);
                nested(bytes, |bytes| {
                    tagged(1, key_type, &present(key_type, key), bytes)?;
                    if value.is_null() {
                        Ok(())
                    } else {
                        tagged(2, value_type, value, bytes)
                    }
                })?;
            }
        }
        _ => return Err(wrong(value)),
    }
    Ok(())
}

/// Lists and maps of Protobuf have no nulls. The default stands for them.
fn present(type_: &Type, value: &Value) -> Value {
    if value.is_null() {
        type_.default()
    } else {
        value.clone()
    }
}

fn wrong(value: &Value) -> Error {
    Error::data(format!(
        "a {} does not have the type of the schema",
        value.java_class()
    ))
}

fn tagged(number: u32, type_: &Type, value: &Value, bytes: &mut Vec<u8>) -> Result<()> {
    tag(number, type_.wire(), bytes);
    write(type_, value, bytes)
}

/// Writes a part, and its length in front.
fn nested(bytes: &mut Vec<u8>, part: impl FnOnce(&mut Vec<u8>) -> Result<()>) -> Result<()> {
    let start = bytes.len();
    part(bytes)?;
    let mut length = Vec::with_capacity(5);
    write_varint((bytes.len() - start) as u64, &mut length);
    bytes.splice(start..start, length);
    Ok(())
}

/// Writes fields that are integers, from number 1 on, without those that are 0.
fn integers(numbers: &[i64], bytes: &mut Vec<u8>) -> Result<()> {
    nested(bytes, |bytes| {
        for (number, value) in (1..).zip(numbers).filter(|(_, value)| **value != 0) {
            tag(number, 0, bytes);
            write_varint(value.cast_unsigned(), bytes);
        }
        Ok(())
    })
}

fn write(type_: &Type, value: &Value, bytes: &mut Vec<u8>) -> Result<()> {
    let integer = || value.as_i64().ok_or_else(|| wrong(value));
    let narrow = |number: i64| {
        u32::try_from(number).map_err(|_| Error::data(format!("{number} has no 32 bits")))
    };
    match (type_, value) {
        (Type::Int32 | Type::Int16 | Type::Int8 | Type::Int64 | Type::Uint64, _) => {
            write_varint(integer()?.cast_unsigned(), bytes);
        }
        (Type::Uint32, _) => write_varint(narrow(integer()?)?.into(), bytes),
        (Type::Sint32 | Type::Sint64, _) => write_varint(to_zigzag(integer()?), bytes),
        (Type::Fixed32, _) => bytes.extend(narrow(integer()?)?.to_le_bytes()),
        (Type::Sfixed32, Value::Int32(number)) => bytes.extend(number.to_le_bytes()),
        (Type::Fixed64 | Type::Sfixed64, _) => bytes.extend(integer()?.to_le_bytes()),
        (Type::Float, Value::Float32(number)) => bytes.extend(number.to_le_bytes()),
        (Type::Double, Value::Float64(number)) => bytes.extend(number.to_le_bytes()),
        (Type::Boolean, Value::Boolean(value)) => bytes.push((*value).into()),
        (Type::String, Value::String(text)) => prefixed(text.as_utf8(), bytes),
        (Type::Bytes, Value::Bytes(content)) => prefixed(content, bytes),
        (Type::Enum(_), Value::Int32(number)) => {
            write_varint(i64::from(*number).cast_unsigned(), bytes);
        }
        (Type::Enum(names), Value::String(text)) => {
            let number = names
                .values
                .iter()
                .find(|(_, name)| name == text)
                .map(|(number, _)| *number);
            let number =
                number.or_else(|| text.strip_prefix(&names.unknown_prefix())?.parse().ok());
            let number =
                number.ok_or_else(|| Error::data(format!("`{text}` is no name of its enum")))?;
            write_varint(i64::from(number).cast_unsigned(), bytes);
        }
        (Type::Json(JsonMessage { file, message }), Value::String(text)) => {
            prefixed(&json::encode(file, *message, text)?, bytes);
        }
        (Type::Json(JsonMessage { file, message }), Value::Null)
            if json::takes_null(file, *message) =>
        {
            prefixed(&json::encode(file, *message, "null")?, bytes);
        }
        (Type::Message(inner), value) => nested(bytes, |bytes| message(inner, value, bytes))?,
        (Type::Wrapper(inner), value) => {
            let is_default = *value == inner.default();
            nested(bytes, |bytes| {
                if is_default {
                    Ok(())
                } else {
                    tagged(1, inner, value, bytes)
                }
            })?;
        }
        (Type::Timestamp, Value::Timestamp(at)) => {
            integers(
                &[at.div_euclid(1_000), at.rem_euclid(1_000) * 1_000_000],
                bytes,
            )?;
        }
        (Type::Date, Value::Date(days)) => {
            let (year, month, day) = java::calendar::date_from_days((*days).into());
            integers(&[year, month, day], bytes)?;
        }
        (Type::Time, Value::Time(time)) => {
            let time = i64::from(*time);
            let parts = [
                time / 3_600_000,
                time / 60_000 % 60,
                time / 1_000 % 60,
                time % 1_000 * 1_000_000,
            ];
            integers(&parts, bytes)?;
        }
        (
            Type::Decimal {
                scale,
                least_precision,
                ..
            },
            Value::Decimal(decimal),
        ) => nested(bytes, |bytes| {
            if decimal.scale() != *scale {
                return Err(Error::data(format!(
                    "{decimal} has the scale {} and not {scale}",
                    decimal.scale()
                )));
            }

            tag(1, 2, bytes);
            prefixed(&decimal.to_signed_bytes(), bytes);
            let precision = i64::try_from(decimal.precision()).unwrap_or_default();
            for (number, value) in [
                (2, precision.max((*least_precision).into())),
                (3, i64::from(*scale)),
            ] {
                if value != 0 {
                    tag(number, 0, bytes);
                    write_varint(value.cast_unsigned(), bytes);
                }
            }
            Ok(())
        })?,
        _ => return Err(wrong(value)),
    }
    Ok(())
}
