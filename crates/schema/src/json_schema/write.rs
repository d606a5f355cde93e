//! From values to JSON.
use super::{Decimals, ONE_OF, from_connect::is_string_key};
use crate::{
    Error,
    data::{Field, Kind, Schema, Value},
    json::{Dialect, Output, Reader, Token, Writer},
    mapping::Defaults,
};

type Result<T> = std::result::Result<T, Error>;

/// Appends a value of a schema as JSON.
pub fn to_json(
    schema: &Schema,
    value: &Value,
    decimals: Decimals,
    bytes: &mut Vec<u8>,
) -> Result<()> {
    Encoder {
        decimals,
        defaults: Defaults::Always,
    }
    .encode(schema, value, bytes)
}

/// Checks that a record is JSON, and appends it without white space.
pub(crate) fn compact(json: &[u8], out: &mut String) -> Result<()> {
    copy_all(json, &mut Writer::new(out, &Dialect::STANDARD))
}

fn copy_all(json: &[u8], out: &mut Writer<'_, impl Output>) -> Result<()> {
    let mut reader = Reader::new(json, &Dialect::STANDARD);
    copy(&mut reader, out)?;
    Ok(reader.finish()?)
}

/// Copies the next value. It keeps the open arrays and objects in a list, so depth costs no stack.
pub(super) fn copy(reader: &mut Reader<'_>, out: &mut Writer<'_, impl Output>) -> Result<()> {
    // For each level, whether it is an object, and whether its first member is still to come.
    let mut open = Vec::new();
    loop {
        match reader.token()? {
            Token::Null => out.raw("null"),
            Token::Boolean(value) => out.scalar(&value.into()),
            Token::Number(digits) => out.raw(digits),
            Token::String(text) => out.string(&text),
            start => {
                out.raw(if start == Token::Object { "{" } else { "[" });
                open.push((start == Token::Object, true));
            }
        }

        loop {
            let Some((is_object, first)) = open.last_mut() else {
                return Ok(());
            };
            let separator = if *first { "" } else { "," };
            if *is_object && let Some(name) = reader.key(first)? {
                out.raw(separator);
                out.key(&name);
                break;
            } else if !*is_object && reader.element(first)? {
                out.raw(separator);
                break;
            }
            out.raw(if *is_object { "}" } else { "]" });
            open.pop();
        }
    }
}

/// The settings that decide how values are written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Encoder {
    pub(crate) decimals: Decimals,
    pub(crate) defaults: Defaults,
}

impl Encoder {
    pub(crate) fn encode(self, schema: &Schema, value: &Value, bytes: &mut Vec<u8>) -> Result<()> {
        self.value(&mut Writer::new(bytes, &Dialect::STANDARD), schema, value)
    }

    fn value(self, json: &mut Writer<'_, Vec<u8>>, schema: &Schema, value: &Value) -> Result<()> {
        let value = self.defaults.apply(schema, value);
        match (schema.kind(), value) {
            (_, Value::Null) if !schema.is_optional() => {
                return Err(Error::data("a value is missing that is not optional"));
            }
            (_, Value::String(text)) if schema.is_json() => copy_all(text.as_utf8(), json)?,
            (_, Value::Decimal(decimal)) if self.decimals == Decimals::Base64 => {
                json.base64(&decimal.to_signed_bytes());
            }
            (Kind::Array(items), Value::Array(values)) => {
                json.array(values, |json, value| self.value(json, items, value))?;
            }
            (Kind::Map(keys, values), Value::Map(entries)) if is_string_key(keys) => {
                json.object(entries, |json, (key, value)| {
                    json.key(
                        key.as_str()
                            .ok_or_else(|| Error::data("a key of a map is not a string"))?,
                    );
                    self.value(json, values, value)
                })?;
            }
            (Kind::Map(keys, values), Value::Map(entries)) => {
                json.array(entries, |json, (key, value)| {
                    json.object(
                        [("key", keys, key), ("value", values, value)],
                        |json, (name, schema, value)| {
                            json.key(name);
                            self.value(json, schema, value)
                        },
                    )
                })?;
            }
            (Kind::Struct(fields), Value::Struct(values)) if fields.len() == values.len() => {
                self.structure(json, schema, fields, values)?;
            }
            (_, Value::Array(_) | Value::Map(_) | Value::Struct(_)) => {
                return Err(Error::data(format!(
                    "a {} cannot be written as {schema}",
                    value.java_class()
                )));
            }
            (_, scalar) => json.scalar(scalar),
        }
        Ok(())
    }

    fn structure(
        self,
        json: &mut Writer<'_, Vec<u8>>,
        schema: &Schema,
        fields: &[Field],
        values: &[Value],
    ) -> Result<()> {
        let mut members = fields.iter().zip(values);
        if schema.name() == Some(ONE_OF) {
            let member = members.find(|(_, value)| !value.is_null());
            if member.is_none() && schema.is_optional() {
                json.raw("null");
                return Ok(());
            }
            let (field, value) =
                member.ok_or_else(|| Error::data("no member of a union has a value"))?;
            return self.value(json, &field.schema, value);
        }

        // A property that cannot be null is left out. So is one that is JSON, whose schema may not
        // allow null.
        let is_present = |(field, value): &(&Field, &Value)| {
            let schema = &field.schema;
            !value.is_null()
                || (schema.is_optional() && !schema.is_json())
                || schema.default().is_some()
        };
        json.object(members.filter(is_present), |json, (field, value)| {
            json.key(&field.name);
            self.value(json, &field.schema, value)
                .map_err(|error| error.in_field(&field.name))
        })
    }
}
