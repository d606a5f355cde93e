//! Pure: the JSON reader and writer for records.
//!
//! Connect's `JsonConverter`, the JSON Schema format and SQL all use it. A [`Dialect`] holds the
//! points in which their syntax differs. Each of them decides by itself how arrays and objects map
//! to its types.
//!
//! The [`Reader`] yields tokens and builds no tree, so a value goes straight to its field. Numbers
//! keep all their digits, which decimals need. The [`Writer`] writes numbers as Java does.
//!
//! ```
//! use mainstem_schema::json::{Dialect, Reader, Token, Writer};
//!
//! let mut reader = Reader::new(br#"{"price": 1.10}"#, &Dialect::CONNECT);
//! assert_eq!(reader.token()?, Token::Object);
//! let mut first = true;
//! assert_eq!(reader.key(&mut first)?.as_deref(), Some("price"));
//! assert_eq!(reader.token()?, Token::Number("1.10"));
//! assert_eq!(reader.key(&mut first)?, None);
//!
//! let mut text = String::new();
//! Writer::new(&mut text, &Dialect::CONNECT).scalar(&1e10.into());
//! assert_eq!(text, "1.0E10");
//! # Ok::<(), mainstem_schema::json::Error>(())
//! ```
//!
//! Not here: JSON that is neither a record nor a schema, such as REST bodies. That is read with
//! `serde_json`.

pub mod envelope;
mod plain;
mod reader;
mod rows;
mod scalars;
mod skip;
#[cfg(test)]
mod tests;
mod tree;
mod writer;

pub use self::{
    reader::{Reader, Token},
    rows::{RowReader, RowWriter, Shape, ValueReader},
    tree::Json,
    writer::{Output, Writer},
};

/// What a reader accepts beyond RFC 8259, and which of the equivalent forms a writer chooses.
#[derive(Clone, Debug)]
pub struct Dialect {
    /// Maximum nesting of arrays and objects. Each level takes room on the caller's stack.
    max_depth: usize,
    /// Maximum length of a number. Converting one to a decimal takes time in proportion to the
    /// square of its length.
    max_number_length: usize,
    /// Whether a number may begin with zeros, and be followed at once by another sign, point or
    /// exponent.
    lenient_numbers: bool,
    /// Whether strings may contain control characters without an escape.
    control_characters: bool,
    /// Whether the escape of half a surrogate pair is read as U+FFFD. Otherwise it is an error.
    lone_surrogates: bool,
    /// Whether a byte order mark at the start is skipped.
    byte_order_mark: bool,
    /// Whether characters beyond U+FFFF are written as two escapes.
    escape_supplementary: bool,
    /// Whether escapes are written with upper-case hexadecimal digits.
    upper_case_escapes: bool,
    /// Whether decimals are always written without an exponent.
    plain_decimals: bool,
}

impl Dialect {
    /// Kafka Connect's `JsonConverter`, with the limits of Jackson.
    pub const CONNECT: Self = Self {
        max_number_length: 1000,
        lenient_numbers: true,
        lone_surrogates: true,
        byte_order_mark: true,
        escape_supplementary: true,
        upper_case_escapes: true,
        ..Self::STANDARD
    };

    /// SQL's format `JSON`, and its functions for JSON.
    pub const SQL: Self = Self {
        max_depth: 200,
        control_characters: true,
        lone_surrogates: true,
        upper_case_escapes: true,
        plain_decimals: true,
        ..Self::STANDARD
    };

    /// The texts of schemas, which are printed as Jackson prints them.
    pub(crate) const SCHEMA: Self = Self {
        max_depth: 500,
        max_number_length: 1000,
        lone_surrogates: true,
        byte_order_mark: true,
        upper_case_escapes: true,
        ..Self::STANDARD
    };

    /// RFC 8259 without extensions, for records with a JSON Schema.
    pub const STANDARD: Self = Self {
        max_depth: 1000,
        max_number_length: usize::MAX,
        lenient_numbers: false,
        control_characters: false,
        lone_surrogates: false,
        byte_order_mark: false,
        escape_supplementary: false,
        upper_case_escapes: false,
        plain_decimals: false,
    };
}

/// Returns the number of bytes before the first quote, backslash or control character. It looks at
/// eight at a time.
#[inline]
fn unescaped_length(bytes: &[u8]) -> usize {
    const ONES: u64 = u64::MAX / 0xff;
    let (words, rest) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        // A byte below 0x80 gets its high bit from a subtraction only if it is smaller, or if an
        // earlier one was.
        let equal = |byte: u8| (word ^ (ONES * u64::from(byte))).wrapping_sub(ONES);
        let found =
            (equal(b'"') | equal(b'\\') | word.wrapping_sub(ONES * 0x20)) & !word & (ONES * 0x80);
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }

    words.len() * 8
        + rest
            .iter()
            .take_while(|byte| !matches!(byte, b'"' | b'\\' | 0..=0x1f))
            .count()
}

/// The input is not JSON of the reader's dialect. The message has the position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(Box<str>);
