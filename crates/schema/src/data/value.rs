//! A value without its schema.

use super::{Blob, Decimal, Text};
use std::{
    cmp::Ordering,
    hash::{Hash, Hasher},
    mem::discriminant,
};

/// A value of any of Kafka Connect's types, in 24 bytes.
#[derive(Clone, Debug, Default)]
pub enum Value {
    /// The absence of a value.
    #[default]
    Null,
    /// True or false.
    Boolean(bool),
    /// A signed integer of 8 bits.
    Int8(i8),
    /// A signed integer of 16 bits.
    Int16(i16),
    /// A signed integer of 32 bits.
    Int32(i32),
    /// A signed integer of 64 bits.
    Int64(i64),
    /// A floating-point number of 32 bits.
    Float32(f32),
    /// A floating-point number of 64 bits.
    Float64(f64),
    /// A UTF-8 string.
    String(Text),
    /// A sequence of bytes.
    Bytes(Blob),
    /// A list of values of one type.
    Array(Box<[Value]>),
    /// Entries in the order of the source. Duplicate keys are not removed.
    Map(Box<[(Value, Value)]>),
    /// The values of the fields by position. Their names are in the schema.
    Struct(Box<[Value]>),
    /// A decimal number of any precision.
    Decimal(Box<Decimal>),
    /// Days since 1970-01-01.
    Date(i32),
    /// Milliseconds since midnight.
    Time(i32),
    /// Milliseconds since 1970-01-01 in UTC.
    Timestamp(i64),
}

impl Value {
    /// Returns a string value.
    pub fn string(text: impl Into<Text>) -> Self {
        Self::String(text.into())
    }

    /// Returns an array of these elements.
    pub fn array(items: impl IntoIterator<Item = Value>) -> Self {
        Self::Array(items.into_iter().collect())
    }

    /// Returns a map with these entries, in this order.
    pub fn map<K: Into<Value>, V: Into<Value>>(entries: impl IntoIterator<Item = (K, V)>) -> Self {
        Self::Map(
            entries
                .into_iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
        )
    }

    /// Returns whether the value is null.
    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Replaces this value. In a loop over records it is faster than an assignment, which builds
    /// the new value elsewhere, calls the destructor, and then copies.
    #[inline(always)]
    pub fn set_with(&mut self, make: impl FnOnce() -> Self) {
        if !matches!(self, Self::Null | Self::Int32(_) | Self::Int64(_)) {
            self.clear();
        }
        // The old value owns no memory.
        std::mem::forget(std::mem::replace(self, make()));
    }

    #[inline(never)]
    fn clear(&mut self) {
        *self = Self::Null;
    }

    /// The value of a boolean.
    pub fn as_bool(&self) -> Option<bool> {
        match self {
            Self::Boolean(value) => Some(*value),
            _ => None,
        }
    }

    /// The value of an integer of any width.
    #[inline]
    pub fn as_i64(&self) -> Option<i64> {
        match self {
            Self::Int8(value) => Some((*value).into()),
            Self::Int16(value) => Some((*value).into()),
            Self::Int32(value) => Some((*value).into()),
            Self::Int64(value) => Some(*value),
            _ => None,
        }
    }

    /// The value of any number, as near as a double can be.
    pub fn as_f64(&self) -> Option<f64> {
        match self {
            Self::Float32(value) => Some((*value).into()),
            Self::Float64(value) => Some(*value),
            Self::Decimal(value) => Some(value.to_f64()),
            #[expect(clippy::cast_precision_loss, reason = "as documented")]
            integer => integer.as_i64().map(|value| value as f64),
        }
    }

    /// The text of a string.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    /// The content of a value of type bytes.
    pub fn as_bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// The elements of an array.
    pub fn as_array(&self) -> Option<&[Value]> {
        match self {
            Self::Array(items) => Some(items),
            _ => None,
        }
    }

    /// The entries of a map.
    pub fn as_map(&self) -> Option<&[(Value, Value)]> {
        match self {
            Self::Map(entries) => Some(entries),
            _ => None,
        }
    }

    /// The values of a struct's fields.
    pub fn as_struct(&self) -> Option<&[Value]> {
        match self {
            Self::Struct(values) => Some(values),
            _ => None,
        }
    }

    /// The value of a map's entry with this text as its key.
    pub fn entry(&self, key: &str) -> Option<&Value> {
        self.as_map()?
            .iter()
            .find(|(known, _)| known.as_str() == Some(key))
            .map(|(_, value)| value)
    }

    /// Compares by number and order: `1.10` equals `1.1`, and an integer compares with a float.
    ///
    /// `None` when the two have no order: a null, a NaN, or values of different kinds.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Boolean(left), Self::Boolean(right)) => left.partial_cmp(right),
            (Self::String(left), Self::String(right)) => left.partial_cmp(right),
            (Self::Bytes(left), Self::Bytes(right)) => left.partial_cmp(right),
            (Self::Date(left), Self::Date(right)) | (Self::Time(left), Self::Time(right)) => {
                left.partial_cmp(right)
            }
            (Self::Timestamp(left), Self::Timestamp(right)) => left.partial_cmp(right),
            (Self::Array(left), Self::Array(right)) | (Self::Struct(left), Self::Struct(right)) => {
                for (left, right) in left.iter().zip(right) {
                    match left.compare(right)? {
                        Ordering::Equal => {}
                        different => return Some(different),
                    }
                }
                left.len().partial_cmp(&right.len())
            }
            _ => self.compare_numbers(other),
        }
    }

    fn compare_numbers(&self, other: &Self) -> Option<Ordering> {
        if let (Some(left), Some(right)) = (self.as_i64(), other.as_i64()) {
            return left.partial_cmp(&right);
        }
        if let (Some(left), Some(right)) = (self.to_decimal(), other.to_decimal()) {
            return Some(left.compare(&right));
        }
        self.as_f64()?.partial_cmp(&other.as_f64()?)
    }

    /// The class that Java has for the value. Messages that people search for name it.
    pub fn java_class(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean(_) => "java.lang.Boolean",
            Self::Int8(_) => "java.lang.Byte",
            Self::Int16(_) => "java.lang.Short",
            Self::Int32(_) => "java.lang.Integer",
            Self::Int64(_) => "java.lang.Long",
            Self::Float32(_) => "java.lang.Float",
            Self::Float64(_) => "java.lang.Double",
            Self::String(_) => "java.lang.String",
            Self::Bytes(_) => "[B",
            Self::Array(_) => "java.util.ArrayList",
            Self::Map(_) => "java.util.HashMap",
            Self::Struct(_) => "org.apache.kafka.connect.data.Struct",
            Self::Decimal(_) => "java.math.BigDecimal",
            Self::Date(_) | Self::Time(_) | Self::Timestamp(_) => "java.util.Date",
        }
    }

    /// An integer or a decimal as a decimal. `None` for a float, whose decimal digits are a choice.
    pub fn to_decimal(&self) -> Option<Decimal> {
        match self {
            Self::Decimal(value) => Some((**value).clone()),
            integer => integer.as_i64().map(Decimal::from),
        }
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Null, Self::Null) => true,
            (Self::Boolean(left), Self::Boolean(right)) => left == right,
            (Self::Int8(left), Self::Int8(right)) => left == right,
            (Self::Int16(left), Self::Int16(right)) => left == right,
            (Self::Int32(left), Self::Int32(right))
            | (Self::Date(left), Self::Date(right))
            | (Self::Time(left), Self::Time(right)) => left == right,
            (Self::Int64(left), Self::Int64(right))
            | (Self::Timestamp(left), Self::Timestamp(right)) => left == right,
            (Self::Float32(left), Self::Float32(right)) => bits_32(*left) == bits_32(*right),
            (Self::Float64(left), Self::Float64(right)) => bits_64(*left) == bits_64(*right),
            (Self::String(left), Self::String(right)) => left == right,
            (Self::Bytes(left), Self::Bytes(right)) => left == right,
            (Self::Array(left), Self::Array(right)) | (Self::Struct(left), Self::Struct(right)) => {
                left == right
            }
            (Self::Map(left), Self::Map(right)) => left == right,
            (Self::Decimal(left), Self::Decimal(right)) => left == right,
            _ => false,
        }
    }
}

impl Eq for Value {}

impl Hash for Value {
    fn hash<H: Hasher>(&self, state: &mut H) {
        discriminant(self).hash(state);
        match self {
            Self::Null => {}
            Self::Boolean(value) => value.hash(state),
            Self::Int8(value) => value.hash(state),
            Self::Int16(value) => value.hash(state),
            Self::Int32(value) | Self::Date(value) | Self::Time(value) => value.hash(state),
            Self::Int64(value) | Self::Timestamp(value) => value.hash(state),
            Self::Float32(value) => bits_32(*value).hash(state),
            Self::Float64(value) => bits_64(*value).hash(state),
            Self::String(value) => value.as_utf8().hash(state),
            Self::Bytes(value) => value.hash(state),
            Self::Array(values) | Self::Struct(values) => values.hash(state),
            Self::Map(entries) => entries.hash(state),
            Self::Decimal(value) => value.hash(state),
        }
    }
}

/// Equal for every NaN, and different for the two zeros, as in Java's `equals`.
fn bits_32(value: f32) -> u32 {
    if value.is_nan() {
        f32::NAN.to_bits()
    } else {
        value.to_bits()
    }
}

fn bits_64(value: f64) -> u64 {
    if value.is_nan() {
        f64::NAN.to_bits()
    } else {
        value.to_bits()
    }
}

macro_rules! from {
    ($($variant:ident: $($type:ty),+;)+) => {
        $($(impl From<$type> for Value {
            fn from(value: $type) -> Self {
                Self::$variant(value.into())
            }
        })+)+
    };
}

from! {
    Boolean: bool;
    Int8: i8;
    Int16: i16;
    Int32: i32;
    Int64: i64;
    Float32: f32;
    Float64: f64;
    String: Text, &str, String, &String;
    Bytes: Blob, bytes::Bytes, Vec<u8>, &[u8];
    Decimal: Decimal;
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}
