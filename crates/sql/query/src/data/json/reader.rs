//! Reads JSON with exact numbers, and finds the original text of members, which the type `json`
//! keeps.
use super::Json;
use crate::{
    Error, Result,
    data::{input::MAX_ELEMENTS, numeric},
    error::{error, fail},
};
use std::sync::Arc;

const MAX_DEPTH: usize = 200;

impl Json {
    /// Reads a document.
    pub fn parse(text: &str) -> Result<Self> {
        let mut reader = Reader {
            rest: text,
            elements: 0,
        };
        let json = reader.value(0)?;
        if reader.rest.trim_ascii().is_empty() {
            Ok(json)
        } else {
            Err(reader.invalid())
        }
    }

    /// Applies the limits of [`parse`](Self::parse) to a document that was put together from
    /// others.
    pub(crate) fn check_limits(&self) -> Result<()> {
        self.count_values(&mut 0, 0)
    }

    fn count_values(&self, count: &mut usize, depth: usize) -> Result<()> {
        count_value(count, depth)?;
        let mut members = self
            .items()
            .iter()
            .chain(self.entries().iter().map(|entry| &entry.1));
        members.try_for_each(|member| member.count_values(count, depth + 1))
    }
}

fn count_value(count: &mut usize, depth: usize) -> Result<()> {
    *count += 1;
    if depth > MAX_DEPTH || *count > MAX_ELEMENTS {
        fail!(
            PROGRAM_LIMIT_EXCEEDED,
            "a JSON document has more than {MAX_DEPTH} levels or {MAX_ELEMENTS} values"
        );
    }
    Ok(())
}

/// Returns the key and the text of each member of an object or an array. The keys in an array are
/// empty.
pub(crate) fn members(text: &str) -> Result<Vec<(String, &str)>> {
    let mut reader = Reader {
        rest: text,
        elements: 0,
    };
    let mut members = Vec::new();
    let close = if reader.eat("{") {
        "}"
    } else if reader.eat("[") {
        "]"
    } else {
        return Ok(members);
    };
    reader.container(close, 0, &mut |key, _, text| members.push((key, text)))?;
    Ok(members)
}

struct Reader<'a> {
    rest: &'a str,
    elements: usize,
}

impl<'a> Reader<'a> {
    fn value(&mut self, depth: usize) -> Result<Json> {
        count_value(&mut self.elements, depth)?;
        Ok(if self.eat("\"") {
            Json::String(self.string()?.into())
        } else if self.eat("{") {
            let mut entries = Vec::new();
            self.container("}", depth, &mut |key, value, _| {
                entries.push((key.into(), value));
            })?;
            Json::object(entries)
        } else if self.eat("[") {
            let mut items = Vec::new();
            self.container("]", depth, &mut |_, value, _| items.push(value))?;
            Json::Array(items.into())
        } else if self.eat("null") {
            Json::Null
        } else if self.eat("true") {
            Json::Bool(true)
        } else if self.eat("false") {
            Json::Bool(false)
        } else {
            self.number()?
        })
    }

    /// Reads the members up to the closing bracket. `member` gets the key, the value and its
    /// original text.
    fn container(
        &mut self,
        close: &str,
        depth: usize,
        member: &mut dyn FnMut(String, Json, &'a str),
    ) -> Result<()> {
        if self.eat(close) {
            return Ok(());
        }
        loop {
            let mut key = String::new();
            if close == "}" {
                self.expect("\"")?;
                key = self.string()?;
                self.expect(":")?;
            }

            let start = self.rest.trim_ascii_start();
            let value = self.value(depth + 1)?;
            member(key, value, &start[..start.len() - self.rest.len()]);
            if !self.eat(",") {
                return self.expect(close);
            }
        }
    }

    fn number(&mut self) -> Result<Json> {
        let length = self
            .rest
            .bytes()
            .take_while(|byte| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E'))
            .count();
        let (text, rest) = self.rest.split_at(length);
        let digits = text.strip_prefix('-').unwrap_or(text);

        // JSON allows no leading zero, and needs a digit on both sides of the point.
        if matches!(digits.as_bytes(), [b'0', b'0'..=b'9', ..])
            || !digits
                .split('.')
                .all(|part| matches!(part.as_bytes(), [b'0'..=b'9', ..]))
        {
            return Err(self.invalid());
        }

        let number = numeric::parse(text)?;
        // A short exponent can make a long number.
        self.elements += numeric::heap_bytes(&number) / 64;
        self.rest = rest;
        Ok(Json::Number(Arc::new(number)))
    }

    /// Reads what follows an opening quote.
    fn string(&mut self) -> Result<String> {
        let mut text = String::new();
        loop {
            let end = self
                .rest
                .bytes()
                .position(|byte| matches!(byte, b'"' | b'\\' | ..b' '))
                .ok_or_else(|| self.invalid())?;
            text.push_str(&self.rest[..end]);
            self.rest = &self.rest[end..];
            if let Some(rest) = self.rest.strip_prefix('"') {
                self.rest = rest;
                return Ok(text);
            }

            let (next, length) = escape(self.rest).ok_or_else(|| self.invalid())?;
            if next == '\0' {
                fail!(
                    UNTRANSLATABLE_CHARACTER,
                    "\\u0000 cannot be converted to text"
                );
            }

            text.push(next);
            self.rest = &self.rest[length..];
        }
    }

    fn eat(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.rest
            .strip_prefix(token)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    fn expect(&mut self, token: &str) -> Result<()> {
        if self.eat(token) {
            Ok(())
        } else {
            Err(self.invalid())
        }
    }

    fn invalid(&self) -> Error {
        error!(
            INVALID_TEXT_REPRESENTATION,
            "invalid input syntax for type json at \"{:.30}\"", self.rest
        )
    }
}

/// Returns the character of the escape at the start, and the escape's length.
fn escape(text: &str) -> Option<(char, usize)> {
    let letter = text.strip_prefix('\\')?.chars().next()?;
    if let Some(index) = "\"\\/bfnrt".find(letter) {
        return Some((b"\"\\/\x08\x0c\n\r\t"[index].into(), 2));
    }

    // A character beyond 16 bits is written as two escapes `\uXXXX`, of 6 bytes each.
    let unit = |start: usize| {
        u16::from_str_radix(text.get(start..start + 6)?.strip_prefix("\\u")?, 16).ok()
    };
    let next = char::decode_utf16([unit(0)?, unit(6).unwrap_or(0)])
        .next()?
        .ok()?;
    Some((next, 6 * next.len_utf16()))
}
