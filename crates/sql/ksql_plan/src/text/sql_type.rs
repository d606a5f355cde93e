//! The types of SQL and how they are written.
use super::quoted;
use std::{fmt, sync::Arc};

/// The type of a column or expression.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SqlType {
    /// True or false.
    Boolean,
    /// A signed 32-bit integer.
    Integer,
    /// A signed 64-bit integer.
    Bigint,
    /// An exact decimal number.
    Decimal {
        /// The maximum number of digits.
        precision: u32,
        /// The number of digits after the decimal point.
        scale: u32,
    },
    /// A 64-bit floating-point number.
    Double,
    /// Unicode text.
    String,
    /// A sequence of bytes.
    Bytes,
    /// A time of day, in milliseconds.
    Time,
    /// A calendar date.
    Date,
    /// An instant, in milliseconds since 1970 in UTC.
    Timestamp,
    /// An array with this element type.
    Array(Arc<SqlType>),
    /// A map with these key and value types.
    Map(Arc<SqlType>, Arc<SqlType>),
    /// A record with these fields.
    Struct(Arc<[Field]>),
    /// A type made by CREATE TYPE, until the catalogue has looked it up.
    Named(String),
}

/// A field of a struct, or a column of a row.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Field {
    /// The name, in upper case unless it was quoted.
    pub name: String,
    /// The type of its values.
    pub kind: SqlType,
}

impl SqlType {
    /// Returns `ARRAY<item>`.
    pub fn array(item: SqlType) -> Self {
        Self::Array(Arc::new(item))
    }

    /// Returns `MAP<key, value>`.
    pub fn map(key: SqlType, value: SqlType) -> Self {
        Self::Map(Arc::new(key), Arc::new(value))
    }

    /// The name without parameters, as messages about formats and operators use it.
    pub fn base_name(&self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::Integer => "INTEGER",
            Self::Bigint => "BIGINT",
            Self::Decimal { .. } => "DECIMAL",
            Self::Double => "DOUBLE",
            Self::String => "STRING",
            Self::Bytes => "BYTES",
            Self::Time => "TIME",
            Self::Date => "DATE",
            Self::Timestamp => "TIMESTAMP",
            Self::Array(_) => "ARRAY",
            Self::Map(..) => "MAP",
            Self::Struct(_) => "STRUCT",
            Self::Named(_) => "TYPE",
        }
    }

    /// Whether it is INTEGER, BIGINT, DECIMAL or DOUBLE.
    pub fn is_numeric(&self) -> bool {
        matches!(
            self,
            Self::Integer | Self::Bigint | Self::Decimal { .. } | Self::Double
        )
    }

    /// Whether it is TIME, DATE or TIMESTAMP.
    pub fn is_time(&self) -> bool {
        matches!(self, Self::Time | Self::Date | Self::Timestamp)
    }
}

impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "DECIMAL({precision}, {scale})"),
            Self::Array(item) => write!(f, "ARRAY<{item}>"),
            Self::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Self::Struct(fields) => {
                f.write_str("STRUCT<")?;
                for (index, field) in fields.iter().enumerate() {
                    let comma = if index == 0 { "" } else { ", " };
                    write!(f, "{comma}{} {}", quoted(&field.name), field.kind)?;
                }
                f.write_str(">")
            }
            Self::Named(name) => f.write_str(&quoted(name)),
            plain => f.write_str(plain.base_name()),
        }
    }
}
