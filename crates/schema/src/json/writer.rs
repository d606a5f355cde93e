//! Writes JSON without white space.

use super::{Dialect, unescaped_length};
use crate::data::Value;
use base64::{Engine, engine::general_purpose::STANDARD};
use core::fmt::NumBuffer;
use std::{fmt, io};

/// What a [`Writer`] appends to: a `String` or a `Vec<u8>`.
pub trait Output {
    /// Appends text.
    fn append(&mut self, text: &str);
    /// Appends formatted text.
    fn append_fmt(&mut self, text: fmt::Arguments<'_>);
}

impl Output for String {
    #[inline]
    fn append(&mut self, text: &str) {
        self.push_str(text);
    }

    fn append_fmt(&mut self, text: fmt::Arguments<'_>) {
        fmt::Write::write_fmt(self, text).expect("writing to a string cannot fail");
    }
}

impl Output for Vec<u8> {
    #[inline]
    fn append(&mut self, text: &str) {
        self.extend_from_slice(text.as_bytes());
    }

    fn append_fmt(&mut self, text: fmt::Arguments<'_>) {
        io::Write::write_fmt(self, text).expect("writing to a vector cannot fail");
    }
}

/// Appends JSON to an [`Output`].
#[derive(Debug)]
pub struct Writer<'a, O> {
    out: &'a mut O,
    dialect: &'static Dialect,
}

impl<'a, O: Output> Writer<'a, O> {
    /// Returns a writer that appends to `out`.
    pub fn new(out: &'a mut O, dialect: &'static Dialect) -> Self {
        Self { out, dialect }
    }

    /// Returns what has been written.
    pub fn output(&self) -> &O {
        self.out
    }

    /// Writes text that is JSON already.
    pub fn raw(&mut self, json: &str) {
        self.out.append(json);
    }

    /// Writes a scalar. Dates, times and timestamps are numbers. Bytes are a string in Base64. NaN
    /// and the infinities are strings too, since JSON has no such numbers.
    ///
    /// # Panics
    /// If the value is an array, a map or a struct.
    pub fn scalar(&mut self, value: &Value) {
        match value {
            Value::Null => self.raw("null"),
            Value::Boolean(value) => self.raw(if *value { "true" } else { "false" }),
            Value::Int8(value) => self.number(value),
            Value::Int16(value) => self.number(value),
            Value::Int32(value) | Value::Date(value) | Value::Time(value) => {
                self.integer(i64::from(*value));
            }
            Value::Int64(value) | Value::Timestamp(value) => self.integer(*value),
            Value::Float32(value) => self.float(&java::float_to_string(*value), value.is_finite()),
            Value::Float64(value) => self.float(&java::double_to_string(*value), value.is_finite()),
            Value::Decimal(value) if self.dialect.plain_decimals => {
                self.raw(&value.to_plain_string());
            }
            Value::Decimal(value) => self.number(value),
            Value::String(text) => self.string(text),
            Value::Bytes(bytes) => self.base64(bytes),
            Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
                panic!("the caller writes nested values")
            }
        }
    }

    /// Writes bytes as a string in Base64, with padding.
    pub fn base64(&mut self, bytes: &[u8]) {
        self.raw("\"");
        self.raw(&STANDARD.encode(bytes));
        self.raw("\"");
    }

    /// Writes a string, with its quotes and escapes.
    pub fn string(&mut self, text: &str) {
        let has_supplementary = self.dialect.escape_supplementary && !text.is_ascii();
        let next_escape = |text: &str| {
            if has_supplementary {
                // Characters beyond U+FFFF begin with a byte from 0xf0 on.
                text.bytes()
                    .position(|byte| matches!(byte, b'"' | b'\\' | 0..=0x1f | 0xf0..))
            } else {
                Some(unescaped_length(text.as_bytes())).filter(|length| *length < text.len())
            }
        };
        self.raw("\"");

        let mut rest = text;
        while let Some(index) = next_escape(rest) {
            self.raw(&rest[..index]);
            let mut characters = rest[index..].chars();
            self.escape(characters.next().expect("a character begins here"));
            rest = characters.as_str();
        }

        self.raw(rest);
        self.raw("\"");
    }

    /// Writes the name of a member and its colon.
    pub fn key(&mut self, name: &str) {
        self.string(name);
        self.raw(":");
    }

    /// Writes an array. `write` writes one element.
    pub fn array<T, E>(
        &mut self,
        elements: impl IntoIterator<Item = T>,
        write: impl FnMut(&mut Self, T) -> Result<(), E>,
    ) -> Result<(), E> {
        self.sequence(["[", "]"], elements, write)
    }

    /// Writes an object. `write` writes one member: its [key](Writer::key) and its value.
    pub fn object<T, E>(
        &mut self,
        members: impl IntoIterator<Item = T>,
        write: impl FnMut(&mut Self, T) -> Result<(), E>,
    ) -> Result<(), E> {
        self.sequence(["{", "}"], members, write)
    }

    fn sequence<T, E>(
        &mut self,
        [open, close]: [&str; 2],
        items: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T) -> Result<(), E>,
    ) -> Result<(), E> {
        self.raw(open);
        for (index, item) in items.into_iter().enumerate() {
            if index > 0 {
                self.raw(",");
            }
            write(self, item)?;
        }
        self.raw(close);
        Ok(())
    }

    fn number(&mut self, number: impl fmt::Display) {
        self.out.append_fmt(format_args!("{number}"));
    }

    fn integer(&mut self, number: i64) {
        self.raw(number.format_into(&mut NumBuffer::new()));
    }

    fn float(&mut self, text: &str, is_finite: bool) {
        if is_finite {
            self.raw(text);
        } else {
            self.string(text);
        }
    }

    fn escape(&mut self, character: char) {
        match character {
            '"' => self.raw("\\\""),
            '\\' => self.raw("\\\\"),
            '\n' => self.raw("\\n"),
            '\r' => self.raw("\\r"),
            '\t' => self.raw("\\t"),
            '\u{8}' => self.raw("\\b"),
            '\u{c}' => self.raw("\\f"),
            other => {
                for unit in other.encode_utf16(&mut [0; 2]) {
                    if self.dialect.upper_case_escapes {
                        self.out.append_fmt(format_args!("\\u{unit:04X}"));
                    } else {
                        self.out.append_fmt(format_args!("\\u{unit:04x}"));
                    }
                }
            }
        }
    }
}
