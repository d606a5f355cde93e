//! Files with one record in each line.

use super::{
    Bookmark, Fault, Input, Item, Reader, Writer,
    charset::Charset,
    text::{TextInput, first_line},
};
use schema::data::{Blob, Data, Kind, Schema, Text, Value, View};
use std::{io::Write, sync::Arc};

#[derive(Clone)]
pub struct Options {
    /// Records of bytes ignore it.
    pub charset: Charset,
    /// A string, bytes, or a struct with one string.
    pub schema: Arc<Schema>,
}

pub(super) struct LineReader {
    text: TextInput,
    schema: Arc<Schema>,
}

impl LineReader {
    pub(super) fn open(input: Input, options: Options) -> Result<Self, Fault> {
        let is_text = *options.schema.kind() != Kind::Bytes;
        Ok(Self {
            text: TextInput::open(input, is_text.then_some(options.charset))?,
            schema: options.schema,
        })
    }
}

impl Reader for LineReader {
    fn next(&mut self) -> Result<Option<Item>, Fault> {
        // The sink ends bytes with LF alone, so a CR belongs to them.
        let find = if *self.schema.kind() == Kind::Bytes {
            until_line_feed
        } else {
            first_line
        };
        let Some((length, total)) = self.text.find_line(find)? else {
            return Ok(None);
        };

        let line = &self.text.rest()[..length];
        let string = |line| {
            Value::String(Text::borrowed_from(
                &self.text.window,
                std::borrow::Cow::Borrowed(line),
            ))
        };
        let value = match (self.schema.kind(), self.text.text_of(length)) {
            (Kind::Bytes, _) => Ok(Value::Bytes(Blob::from(line))),
            (_, Err(problem)) => Err(problem),
            (Kind::Struct(_), Ok(line)) => Ok(Value::Struct([string(line)].into())),
            (_, Ok(line)) => Ok(string(line)),
        };
        let item = match value {
            Ok(value) => Item::Record(Data::new(self.schema.clone(), value)),
            Err(problem) => self.text.bad(length, &problem.to_string()),
        };
        self.text.is_unterminated = length == total;
        self.text.consume(total, 1);
        Ok(Some(item))
    }

    fn bookmark(&self) -> Option<Bookmark> {
        self.text.bookmark()
    }

    fn skip(&mut self, records: u64, bookmark: Option<Bookmark>) -> u64 {
        if self.text.seek(bookmark) { records } else { 0 }
    }

    fn is_unterminated(&self) -> bool {
        self.text.is_unterminated
    }
}

fn until_line_feed(bytes: &[u8], is_final: bool) -> Option<(usize, usize)> {
    let last = (is_final && !bytes.is_empty()).then_some((bytes.len(), bytes.len()));
    memchr::memchr(b'\n', bytes)
        .map(|end| (end, end + 1))
        .or(last)
}

/// Writes bytes, each with a separator behind it.
pub(super) struct BytesWriter(pub(super) Vec<u8>);

impl Writer for BytesWriter {
    fn write(&mut self, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
        match value {
            Value::Bytes(bytes) => out.extend_from_slice(bytes),
            Value::String(text) => out.extend_from_slice(text.as_utf8()),
            _ => {
                return Err(
                    "ByteArrayFormat needs bytes or strings; use ByteArrayConverter".to_owned(),
                );
            }
        }
        out.extend_from_slice(&self.0);
        Ok(())
    }
}

/// Writes values as Java prints them.
pub(super) struct TextWriter(pub(super) Option<Arc<Schema>>);

impl Writer for TextWriter {
    fn write(&mut self, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
        match value {
            Value::Bytes(bytes) => out.extend_from_slice(bytes),
            _ => write!(
                out,
                "{}",
                View {
                    schema: self.0.as_ref(),
                    value
                }
            )
            .map_err(|error| error.to_string())?,
        }
        out.push(b'\n');
        Ok(())
    }
}
