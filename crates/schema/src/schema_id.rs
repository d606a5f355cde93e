//! Pure: how a record names its schema.
//!
//! The name is the byte 0 and an id of four bytes, or the byte 1 and a GUID of sixteen. It stands
//! in front of the key or value, or in a header. Protobuf's message indexes follow it in either
//! place.

use crate::Error;
use std::{fmt, str::FromStr};

/// The header that names the schema of a record's key.
pub const KEY_SCHEMA_ID_HEADER: &str = "__key_schema_id";
/// The header that names the schema of a record's value.
pub const VALUE_SCHEMA_ID_HEADER: &str = "__value_schema_id";

/// The fingerprint of a schema, which is the same in every registry and context. It is written as a
/// UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Guid(pub [u8; 16]);

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", u128::from_be_bytes(self.0));
        write!(
            f,
            "{}-{}-{}-{}-{}",
            &hex[..8],
            &hex[8..12],
            &hex[12..16],
            &hex[16..20],
            &hex[20..]
        )
    }
}

impl FromStr for Guid {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let has_groups =
            text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && !text.starts_with('+');
        match u128::from_str_radix(&text.replace('-', ""), 16) {
            Ok(number) if has_groups => Ok(Self(number.to_be_bytes())),
            _ => Err(Error::Setting(format!(
                "`{text}` is not the GUID of a schema, which has the form of a UUID"
            ))),
        }
    }
}

/// The name of a schema in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SchemaId {
    /// The number that a registry gave it.
    Id(i32),
    /// Its fingerprint.
    Guid(Guid),
}

impl SchemaId {
    /// Splits bytes into the name of a schema and what follows it. Returns `None` if they do not
    /// begin with one.
    pub fn split(bytes: &[u8]) -> Option<(Self, &[u8])> {
        match bytes.split_first()? {
            (0, rest) => rest
                .split_first_chunk()
                .map(|(id, rest)| (Self::Id(i32::from_be_bytes(*id)), rest)),
            (1, rest) => rest
                .split_first_chunk()
                .map(|(guid, rest)| (Self::Guid(Guid(*guid)), rest)),
            _ => None,
        }
    }

    /// Like [`SchemaId::split`] for the value of a header, which must have one.
    pub(crate) fn split_header(header: &[u8]) -> Result<(Self, &[u8]), Error> {
        Self::split(header).ok_or_else(|| {
            Error::data(
                "the header with the schema id has neither an id nor a GUID (Unknown magic byte!)",
            )
        })
    }

    /// Appends the name as records have it.
    pub fn write(self, out: &mut Vec<u8>) {
        match self {
            Self::Id(id) => {
                out.push(0);
                out.extend(id.to_be_bytes());
            }
            Self::Guid(guid) => {
                out.push(1);
                out.extend(guid.0);
            }
        }
    }

    /// Returns the id, unless this is a GUID.
    pub fn number(self) -> Option<i32> {
        match self {
            Self::Id(id) => Some(id),
            Self::Guid(_) => None,
        }
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}

/// An id is a number, and a GUID is a string.
impl serde::Serialize for SchemaId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Id(id) => serializer.serialize_i32(*id),
            Self::Guid(guid) => serializer.collect_str(guid),
        }
    }
}
