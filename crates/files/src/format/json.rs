//! JSON: one value in each line, values with white space between them, or the elements of one array.

mod infer;
mod value;

pub(crate) use value::{JsonWriter, to_text};

use super::{
    Bookmark, Fault, Input, Item, Reader,
    text::{Charset, NOT_UTF8, TextInput, count_lines},
    typed::{self, Dates},
};
use infer::Inference;
use schema::data::{Data, Schema, Value};
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct Options {
    pub(crate) charset: Charset,
    /// Whether each line is one value, even an array. Otherwise the form of the file is detected.
    pub(crate) has_lines: bool,
    pub(crate) typing: Typing,
}

#[derive(Clone)]
pub(crate) enum Typing {
    Schemaless,
    /// The JSON itself, as a string.
    Text,
    /// Objects become structs, with the types that their values have.
    Inferred,
    /// Objects become structs of this name, whose fields are all strings.
    Strings(String),
    Declared(Arc<Schema>, Arc<Dates>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Framing {
    /// A broken value costs only its line.
    Lines,
    Values,
    Array {
        is_open: bool,
    },
}

pub(super) struct JsonReader {
    text: TextInput,
    framing: Framing,
    typing: Typing,
    inference: Inference,
    string: Arc<Schema>,
}

impl JsonReader {
    pub(super) fn open(input: Input, options: Options) -> Result<Self, Fault> {
        let text = TextInput::open(input, options.charset)?;
        let is_object = |line: &[u8]| line.starts_with(b"{") && value_length(line, true, true).is_some();
        let framing = match text.rest().trim_ascii_start() {
            _ if options.has_lines => Framing::Lines,
            [b'[', ..] => Framing::Array { is_open: false },
            start if start.split(|byte| *byte == b'\n').take(5).any(is_object) => Framing::Lines,
            _ => Framing::Values,
        };
        Ok(Self {
            text,
            framing,
            typing: options.typing,
            inference: Inference::default(),
            string: Schema::string().into(),
        })
    }

    /// Passes what stands between two values. Returns `false` at the end of the file.
    fn pass_gap(&mut self) -> Result<bool, Fault> {
        loop {
            match (self.text.rest().first().copied(), self.framing) {
                (Some(b'\n'), _) => self.text.consume(1, 1),
                (Some(b' ' | b'\t' | b'\r'), _) | (Some(b','), Framing::Array { is_open: true }) => {
                    self.text.consume(1, 0);
                }
                (Some(b'['), Framing::Array { is_open: is_open @ false })
                | (Some(b']'), Framing::Array { is_open: is_open @ true }) => {
                    self.framing = Framing::Array { is_open: !is_open };
                    self.text.consume(1, 0);
                }
                (Some(_), _) => return Ok(true),
                (None, _) if self.text.extend()? => {}
                (None, Framing::Array { is_open: true }) => {
                    return Err(Fault::Incomplete("the array is not closed".to_owned()));
                }
                (None, _) => return Ok(false),
            }
        }
    }

    /// Returns the length of the value or the broken line that the window begins with.
    fn frame(&mut self) -> Result<usize, Fault> {
        loop {
            let (rest, is_final) = (self.text.rest(), self.text.is_final());
            let length = value_length(rest, is_final, self.framing == Framing::Lines);
            if self.framing != Framing::Lines {
                if let Some(length) = length {
                    return Ok(length);
                }
            } else if let Some(length) = length.filter(|it| {
                rest[0] == b'{'
                    && matches!(
                        rest[*it..].iter().find(|byte| !matches!(byte, b' ' | b'\t')),
                        None | Some(b'{' | b'\n' | b'\r')
                    )
            }) {
                return Ok(length);
            } else if let Some(end) = memchr::memchr(b'\n', rest).or(is_final.then_some(rest.len())) {
                return Ok(end);
            }
            self.text.extend()?;
        }
    }

    fn record(&mut self, length: usize) -> Result<Data, String> {
        let json = str::from_utf8(&self.text.rest()[..length]).map_err(|_| NOT_UTF8)?;
        let is_exact = !matches!(self.typing, Typing::Schemaless | Typing::Inferred);
        let value = value::parse(json, &self.text.window, is_exact)?;
        let typed = |schema: Arc<Schema>, dates: &Dates| {
            let value =
                typed::from_json(&schema, &value, dates).map_err(|reason| format!("the value {reason}"))?;
            Ok(Data::new(schema, value))
        };
        match &self.typing {
            Typing::Schemaless => Ok(Data::schemaless(value)),
            Typing::Text => Ok(Data::new(self.string.clone(), to_text(None, &value)?)),
            Typing::Inferred => Ok(self.inference.apply(value)),
            Typing::Declared(schema, dates) => typed(schema.clone(), dates),
            Typing::Strings(name) => {
                let Value::Map(members) = &value else { return Err("the value is no object".to_owned()) };
                typed(self.inference.strings(name, members)?, &Dates::default())
            }
        }
    }
}

impl Reader for JsonReader {
    fn next(&mut self) -> Result<Option<Item>, Fault> {
        if !self.pass_gap()? {
            return Ok(None);
        }
        let length = self.frame()?;
        let item = self.record(length).map_or_else(|reason| self.text.bad(length, &reason), Item::Record);
        self.text.consume(length, count_lines(&self.text.rest()[..length]));
        Ok(Some(item))
    }

    fn bookmark(&self) -> Option<Bookmark> {
        self.text.bookmark().filter(|_| self.framing != Framing::Array { is_open: false })
    }

    fn skip(&mut self, records: u64, bookmark: Option<Bookmark>) -> u64 {
        // Later records take types from the first one, and an array is open behind it.
        match self.next() {
            Ok(Some(_)) if self.text.seek(bookmark) => records,
            Ok(Some(_)) => 1,
            _ => 0,
        }
    }
}

/// Returns the length of the first value, by its brackets and quotes alone. It is at least 1.
fn value_length(bytes: &[u8], is_final: bool, must_end_in_line: bool) -> Option<usize> {
    if !matches!(bytes.first()?, b'{' | b'[' | b'"') {
        let end = bytes.iter().skip(1).position(|byte| byte.is_ascii_whitespace() || b",]{".contains(byte));
        return end.map(|end| end + 1).or(is_final.then_some(bytes.len()));
    }
    let (mut depth, mut is_in_string, mut is_escaped) = (0_usize, false, false);
    for (index, byte) in bytes.iter().enumerate() {
        match byte {
            b'\n' if must_end_in_line => return None,
            _ if is_escaped => is_escaped = false,
            b'\\' if is_in_string => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        if depth == 0 && !is_in_string {
            return Some(index + 1);
        }
    }
    None
}
