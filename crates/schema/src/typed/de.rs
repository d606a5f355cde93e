//! From a value with its schema to a Rust value.
use super::{field_name, is_union, names_member, shapes};
use crate::{
    Error,
    data::{Field, Fields, Kind, Schema, Value},
};
use serde::de::{
    self, DeserializeSeed, IntoDeserializer, Visitor,
    value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer},
};
use std::iter;

type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Copy)]
pub(super) struct Deserializer<'a> {
    pub(super) value: &'a Value,
    /// The schema of the value.
    pub(super) writer: &'a Schema,
    /// The schema at the same position that the Rust type was written for.
    pub(super) reader: Option<&'a Schema>,
}

impl<'a> Deserializer<'a> {
    fn of_field(self, field: &'a Field, value: &'a Value) -> Self {
        let reader = self
            .reader
            .and_then(|reader| reader.field(&field.name))
            .map(|field| &*field.schema);
        Self {
            value,
            writer: &field.schema,
            reader,
        }
    }

    /// Returns the JSON if the value stands for a type that contains itself.
    fn json(self) -> Result<Option<serde_json::Value>> {
        let text = self.value.as_str().filter(|_| self.writer.is_json());
        text.map(serde_json::from_str)
            .transpose()
            .map_err(de::Error::custom)
    }

    /// The name and the value of the member, if this is a union that has one.
    fn member(self) -> Option<(&'a str, Self)> {
        let members = self.writer.fields().filter(|_| is_union(self.writer))?;
        let (field, value) = members
            .iter()
            .zip(self.value.as_struct()?)
            .find(|(_, value)| !value.is_null())?;
        Some((&field.name, self.of_field(field, value)))
    }

    /// The fields that were written, and then the defaults of those that only the reader has.
    fn fields(
        self,
        fields: &'a Fields,
        values: &'a [Value],
    ) -> impl Iterator<Item = (&'a str, Self)> {
        let written = fields
            .iter()
            .zip(values)
            .map(move |(field, value)| (field_name(field), self.of_field(field, value)));
        let expected = self.reader.and_then(Schema::fields).into_iter().flatten();
        let defaults = expected
            .filter(|field| fields.named(&field.name).is_none())
            .filter_map(|field| {
                Some((
                    field_name(field),
                    Self {
                        value: field.schema.default()?,
                        writer: &field.schema,
                        reader: None,
                    },
                ))
            });
        written.chain(defaults)
    }
}

impl<'de> de::Deserializer<'de> for Deserializer<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if let Some((_, member)) = self.member() {
            return member.deserialize_any(visitor);
        }
        if let Some(json) = self.json()? {
            return json.deserialize_any(visitor).map_err(de::Error::custom);
        }
        if let Some(millis) = shapes::timestamp_millis(self.value, self.writer) {
            return visitor.visit_i64(millis);
        }

        match (
            self.value,
            self.writer.kind(),
            self.reader.map(Schema::kind),
        ) {
            (Value::Null, ..) => visitor.visit_unit(),
            (Value::Boolean(value), ..) => visitor.visit_bool(*value),
            (Value::Int8(number), ..) => visitor.visit_i8(*number),
            (Value::Int16(number), ..) => visitor.visit_i16(*number),
            (Value::Int32(number) | Value::Date(number) | Value::Time(number), ..) => {
                visitor.visit_i32(*number)
            }
            (Value::Int64(number) | Value::Timestamp(number), ..) => visitor.visit_i64(*number),
            (Value::Float32(number), ..) => visitor.visit_f32(*number),
            (Value::Float64(number), ..) => visitor.visit_f64(*number),
            (Value::String(text), ..) => visitor.visit_str(text),
            (Value::Bytes(bytes), ..) => visitor.visit_bytes(bytes),
            (Value::Decimal(decimal), ..) => visitor.visit_string(decimal.to_plain_string()),
            (Value::Array(items), Kind::Array(writer), reader) => {
                let reader = if let Some(Kind::Array(items)) = reader {
                    Some(&**items)
                } else {
                    None
                };
                SeqDeserializer::new(items.iter().map(|value| Deserializer {
                    value,
                    writer,
                    reader,
                }))
                .deserialize_any(visitor)
            }
            (Value::Map(entries), Kind::Map(keys, values), reader) => {
                let reader = if let Some(Kind::Map(_, values)) = reader {
                    Some(&**values)
                } else {
                    None
                };
                let entries = entries.iter().map(|(key, value)| {
                    let key = Deserializer {
                        value: key,
                        writer: keys,
                        reader: None,
                    };
                    (
                        key,
                        Deserializer {
                            value,
                            writer: values,
                            reader,
                        },
                    )
                });
                MapDeserializer::new(entries).deserialize_any(visitor)
            }
            (Value::Struct(values), Kind::Struct(fields), _) => visitor.visit_map(Record {
                fields: self.fields(fields, values),
                next: None,
            }),
            _ => Err(Error::data(format!(
                "a {} is no {}",
                self.value.java_class(),
                self.writer
            ))),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let is_empty_union = is_union(self.writer) && self.member().is_none();
        if self.value.is_null() || is_empty_union {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &str,
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        if let Some((name, member)) = self.member() {
            let variant = variants
                .iter()
                .copied()
                .find(|variant| names_member(variant, name))
                .unwrap_or(name);
            return visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(
                iter::once((variant, member)),
            )));
        }
        match self.value.as_str() {
            Some(symbol) => visitor.visit_enum(symbol.into_deserializer()),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.value.as_bytes() {
            Some(bytes) => SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _length: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.value {
            Value::Decimal(decimal) => visitor.visit_f64(decimal.to_f64()),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_i32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match shapes::enum_number(self.value, self.writer) {
            Some(number) => visitor.visit_i32(number),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.value {
            Value::Int64(bits) if shapes::is_unsigned(self.writer) => {
                visitor.visit_u64(bits.cast_unsigned())
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match shapes::time_text(self.value, self.writer) {
            Some(text) => visitor.visit_string(text),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    /// A timestamp of Protobuf stays a struct for a type that asks for one.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match (self.value, self.writer.kind()) {
            (Value::Struct(values), Kind::Struct(fields)) if !is_union(self.writer) => visitor
                .visit_map(Record {
                    fields: self.fields(fields, values),
                    next: None,
                }),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i64 i128 u8 u16 u32 u128 f32 char bytes byte_buf unit unit_struct tuple_struct
        map identifier
    }
}

impl IntoDeserializer<'_, Error> for Deserializer<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// The fields of a record. Its errors name the field.
struct Record<'a, I> {
    fields: I,
    next: Option<(&'a str, Deserializer<'a>)>,
}

impl<'de, 'a, I: Iterator<Item = (&'a str, Deserializer<'a>)>> de::MapAccess<'de>
    for Record<'a, I>
{
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        self.next = self.fields.next();
        self.next
            .map(|(name, _)| seed.deserialize(name.into_deserializer()))
            .transpose()
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        let (name, value) = self
            .next
            .take()
            .ok_or_else(|| Error::data("a value was read before its key"))?;
        seed.deserialize(value)
            .map_err(|error| error.in_field(name))
    }
}
