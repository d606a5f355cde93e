//! What stored messages consist of, as data: for whoever shows them without a line of code for
//! each.
//!
//! The tables are in [`crate::layouts`].

/// A message, in all its versions.
#[derive(Debug)]
pub struct Layout {
    /// Where the message is stored.
    pub kind: Kind,
    /// The number that tells it from its siblings, where it has one.
    pub number: Option<i16>,
    /// Kafka's name of the message.
    pub name: &'static str,
    /// First and last.
    pub versions: (i16, i16),
    /// The first version with compact lengths and tagged fields, where there is one.
    pub flexible: Option<i16>,
    /// The message itself is the first.
    pub structs: &'static [&'static [Field]],
}

/// The role of a stored message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Of the metadata log.
    Record,
    /// The key of a coordinator's record.
    Key,
    /// The value of a coordinator's record.
    Value,
    /// Any other stored message.
    Data,
}

/// A field of a struct.
#[derive(Debug)]
pub struct Field {
    /// In words with `_` between them.
    pub name: &'static str,
    /// Whether it is an array of [`Self::base`].
    pub array: bool,
    /// The type of the field, or of its elements.
    pub base: Base,
    /// The first and the last version that have it.
    pub versions: (i16, i16),
    /// Whether it may be null.
    pub nullable: bool,
    /// Its value in a version that lacks it, or when its tag is absent.
    pub default: Initial,
    /// Its tag, if it is a tagged field (KIP-482).
    pub tag: Option<u32>,
}

/// The type of a field, or of the elements of an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Base {
    /// A boolean in one byte.
    Bool,
    /// A signed 8-bit integer.
    Int8,
    /// A signed 16-bit integer.
    Int16,
    /// An unsigned 16-bit integer.
    Uint16,
    /// A signed 32-bit integer.
    Int32,
    /// A signed 64-bit integer.
    Int64,
    /// An IEEE 754 double.
    Float64,
    /// A UUID of 16 bytes.
    Uuid,
    /// UTF-8 with its length.
    String,
    /// Bytes with their length.
    Bytes,
    /// One of [`Layout::structs`].
    Struct(usize),
}

/// The default value of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Initial {
    /// Zero, false, or empty.
    Zero,
    /// Null, for a nullable field.
    Null,
    /// True, for a boolean.
    True,
    /// This number.
    Number(i64),
}

impl Layout {
    /// Whether the message has this version.
    pub fn has(&self, version: i16) -> bool {
        (self.versions.0..=self.versions.1).contains(&version)
    }
}

impl Field {
    /// Whether this version of the message has the field.
    pub fn is_in(&self, version: i16) -> bool {
        (self.versions.0..=self.versions.1).contains(&version)
    }
}
