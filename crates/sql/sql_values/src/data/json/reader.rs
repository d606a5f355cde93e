//! Reads JSON with exact numbers, and finds the original text of members, which the type `json`
//! keeps.
use super::Json;
use crate::{
    Error, Result,
    data::{input::MAX_ELEMENTS, numeric},
    error::{error, fail},
};
use schema::json::{self, Dialect, Token};
use std::sync::Arc;

const MAX_DEPTH: usize = 200;

impl Json {
    /// Reads a document.
    pub fn parse(text: &str) -> Result<Self> {
        let mut reader = Reader::new(text);
        let json = reader.value(0)?;
        reader.read(|tokens| tokens.finish())?;
        Ok(json)
    }

    /// Applies the limits of [`parse`](Self::parse) to a document that was put together from
    /// others.
    pub fn check_limits(&self) -> Result<()> {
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
pub fn members(text: &str) -> Result<Vec<(String, &str)>> {
    let mut members = Vec::new();
    if text.trim_ascii_start().starts_with(['{', '[']) {
        let mut reader = Reader::new(text);
        let start = reader.read(|tokens| tokens.token())?;
        reader.container(&start, 0, &mut |key, _, text| {
            members.push((key.to_owned(), text));
        })?;
    }
    Ok(members)
}

/// Adds PostgreSQL's limits and errors to the tokenizer that all parts share.
struct Reader<'a> {
    text: &'a str,
    tokens: json::Reader<'a>,
    elements: usize,
}

impl<'a> Reader<'a> {
    fn new(text: &'a str) -> Self {
        Self {
            text,
            tokens: json::Reader::from_text(text, &Dialect::STANDARD),
            elements: 0,
        }
    }

    fn value(&mut self, depth: usize) -> Result<Json> {
        count_value(&mut self.elements, depth)?;
        Ok(match self.read(|tokens| tokens.token())? {
            Token::Null => Json::Null,
            Token::Boolean(value) => Json::Bool(value),
            Token::String(text) => Json::String(without_nul(&text)?.into()),
            Token::Number(digits) => {
                let number = numeric::parse(digits)?;
                // A short exponent can make a long number.
                self.elements += numeric::heap_bytes(&number) / 64;
                Json::Number(Arc::new(number))
            }
            Token::Array => {
                let mut items = Vec::new();
                self.container(&Token::Array, depth, &mut |_, value, _| items.push(value))?;
                Json::Array(items.into())
            }
            Token::Object => {
                let mut entries = Vec::new();
                self.container(&Token::Object, depth, &mut |key, value, _| {
                    entries.push((key.into(), value));
                })?;
                Json::object(entries)
            }
        })
    }

    /// Reads the members up to the closing bracket. `member` gets the key, the value and its
    /// original text.
    fn container(
        &mut self,
        start: &Token<'_>,
        depth: usize,
        member: &mut dyn FnMut(&str, Json, &'a str),
    ) -> Result<()> {
        let mut is_first = true;
        loop {
            let key = match start {
                Token::Object => self.read(|tokens| tokens.key(&mut is_first))?,
                _ => self
                    .read(|tokens| tokens.element(&mut is_first))?
                    .then(Default::default),
            };
            let Some(key) = key else { return Ok(()) };
            let key = without_nul(&key)?;

            let offset = self.tokens.position();
            let value = self.value(depth + 1)?;
            member(
                key,
                value,
                self.text[offset..self.tokens.position()].trim_ascii_start(),
            );
        }
    }

    fn read<T>(
        &mut self,
        step: impl FnOnce(&mut json::Reader<'a>) -> Result<T, json::Error>,
    ) -> Result<T> {
        step(&mut self.tokens).map_err(|_| self.invalid())
    }

    fn invalid(&self) -> Error {
        let rest = &self.text[self.text.floor_char_boundary(self.tokens.position())..];
        error!(
            INVALID_TEXT_REPRESENTATION,
            "invalid input syntax for type json at \"{rest:.30}\""
        )
    }
}

fn without_nul(text: &str) -> Result<&str> {
    if text.contains('\0') {
        fail!(
            UNTRANSLATABLE_CHARACTER,
            "\\u0000 cannot be converted to text"
        );
    }
    Ok(text)
}
