//! Turns the bytes of a file into values, and values into bytes.

pub mod avro;
pub mod charset;
pub mod codec;
pub mod csv;
#[doc(hidden)]
pub mod fuzz;
mod input;
pub mod json;
pub mod lines;
pub mod magic;
mod orc;
pub mod parquet;
mod precision;
mod text;
pub mod typed;

pub use input::{CHUNK_SIZE, Input, MAX_MEMORY_KEY};
pub use precision::Precision;

use base::varint::from_zigzag;
use base::varint::split_varint;
use bytes::Bytes;
use schema::data::{Data, Schema, Value};
use std::{io, sync::Arc, time::Instant};

pub const DECIMAL_PRECISION: &str = "connect.decimal.precision";

/// How a file is read.
#[derive(Clone)]
pub enum ReadFormat {
    Lines(lines::Options),
    Csv(Arc<csv::Options>),
    Json(json::Options),
    Avro,
    Orc(Precision),
    Parquet(Precision),
}

impl ReadFormat {
    pub fn open(&self, input: Input) -> Result<Box<dyn Reader>, Fault> {
        Ok(match self {
            Self::Lines(options) => Box::new(lines::LineReader::open(input, options.clone())?),
            Self::Csv(options) => csv::open(input, options.clone(), csv::Tolerance::default())?,
            Self::Json(options) => Box::new(json::JsonReader::open(input, options.clone())?),
            Self::Avro => Box::new(avro::AvroReader::open(&input)?),
            Self::Orc(precision) => Box::new(orc::OrcReader::open(input, *precision)?),
            Self::Parquet(precision) => Box::new(parquet::ParquetReader::open(input, *precision)?),
        })
    }
}

pub trait Reader: Send {
    /// Finds the schema of a file that declares none, before its first record is read. Returns
    /// `false` if it needs another call.
    ///
    /// `survey` has what is known from the time before the file grew.
    fn survey(&mut self, _survey: &mut json::Survey, _deadline: Instant) -> Result<bool, Fault> {
        Ok(true)
    }

    /// Returns the next record, or `None` at the end of the file.
    fn next(&mut self) -> Result<Option<Item>, Fault>;

    /// Returns the line in which the last record began, for CSV and JSON.
    fn line(&self) -> Option<u64> {
        None
    }

    /// Returns the schema of Avro with the logical types that Connect lacks.
    fn annotated_schema(&self) -> Option<Arc<Schema>> {
        None
    }

    /// Returns what stands between the cells of CSV.
    fn separator(&self) -> Option<&[u8]> {
        None
    }

    /// Returns the place behind the last record, if a reader can begin there.
    fn bookmark(&self) -> Option<Bookmark> {
        None
    }

    /// Moves a new reader behind the first `records`, or as near to that as it can without reading
    /// them. Returns how many it has passed.
    fn skip(&mut self, records: u64, bookmark: Option<Bookmark>) -> u64;

    /// Whether the last record was ended by the end of the file, and not by a line break.
    fn is_unterminated(&self) -> bool {
        false
    }
}

pub enum Item {
    Record(Data),
    /// A record that cannot be read. Those behind it can.
    Bad {
        reason: String,
        bytes: Bytes,
    },
}

/// Why the rest of a file cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub enum Fault {
    /// The file ends too early. Somebody may still be writing it.
    Incomplete(String),
    Invalid(String),
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Incomplete("the file ends too early".to_owned()),
            _ => Self::Invalid(error.to_string()),
        }
    }
}

/// A place between two records of a text file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bookmark {
    pub position: u64,
    /// The number of lines before it.
    pub lines: u64,
}

/// How files are written.
#[derive(Clone)]
pub enum WriteFormat {
    /// Bytes or text as they are, each with this separator behind it.
    Bytes(Vec<u8>),
    Text,
    Csv,
    Json {
        has_numeric_decimals: bool,
    },
    Avro(avro::Encoding),
    Parquet(parquet::Encoding),
}

impl WriteFormat {
    /// Returns a writer for one file, whose values all have this schema.
    pub fn writer(&mut self, schema: Option<&Arc<Schema>>) -> Result<Box<dyn Writer>, String> {
        let needed = |format: &str| {
            schema.ok_or_else(|| {
                format!(
                    "{format} needs values with a schema; use a converter that has schemas, or \
                     JsonFormat"
                )
            })
        };
        Ok(match self {
            Self::Bytes(separator) => Box::new(lines::BytesWriter(separator.clone())),
            Self::Text => Box::new(lines::TextWriter(schema.cloned())),
            Self::Csv => Box::new(csv::CsvWriter::new(schema.cloned())),
            Self::Json {
                has_numeric_decimals,
            } => Box::new(json::JsonWriter {
                schema: schema.cloned(),
                has_numeric_decimals: *has_numeric_decimals,
            }),
            Self::Avro(encoding) => Box::new(encoding.writer(needed("Avro")?)?),
            Self::Parquet(encoding) => Box::new(encoding.writer(needed("Parquet")?)?),
        })
    }
}

/// Appends the bytes of one file to a buffer, which the caller may empty between calls.
pub trait Writer: Send {
    /// Adds a value. After an error the file is as it was before.
    fn write(&mut self, value: &Value, out: &mut Vec<u8>) -> Result<(), String>;

    /// Whether a value can be in the same file as the earlier ones.
    fn fits(&self, _value: &Value) -> bool {
        true
    }

    /// Returns how much memory the values take that are not in `out` yet.
    fn buffered(&self) -> usize {
        0
    }

    /// Moves the buffered values to `out`.
    fn flush(&mut self, _out: &mut Vec<u8>) -> Result<(), String> {
        Ok(())
    }

    /// Turns all that was appended and flushed into the file.
    fn encode<'a>(&self, appended: Box<dyn io::Read + 'a>) -> Box<dyn io::Read + 'a> {
        appended
    }
}

/// Whether the bytes of a file are not its text, so that it has no [`Bookmark`].
pub fn is_encoded(input: &Input) -> Result<bool, Fault> {
    Ok(magic::Container::detect(input)?.is_some() || codec::Codec::detect(input)?.is_some())
}

/// Returns the beginning of a text file, decompressed and decoded.
pub fn text_head(input: &Input, charset: charset::Charset) -> Result<Vec<u8>, Fault> {
    Ok(text::TextInput::open(input.clone(), Some(charset))?
        .rest()
        .to_vec())
}

pub fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
}

/// Returns the value to write. A null becomes the default of its schema only where it must, which
/// is in a required field.
pub fn or_default<'a>(schema: Option<&'a Schema>, value: &'a Value) -> &'a Value {
    match schema {
        Some(schema) if value.is_null() && !schema.is_optional() => {
            schema.default().unwrap_or(value)
        }
        _ => value,
    }
}

/// Returns the beginning of a text, for a message.
pub fn excerpt(text: &str) -> String {
    format!("{:?}", text.chars().take(60).collect::<String>())
}
