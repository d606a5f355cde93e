//! Reads JSON with exact numbers, and finds the original text of members, which the type `json`
//! keeps.
use super::{
    Json,
    builder::{Container, JsonBuilder},
    tape::Part,
};
use crate::{
    Error, Result,
    data::{input::MAX_ELEMENTS, numeric},
    error::{error, fail},
};
use schema::json::{self, Dialect, Token};
use std::borrow::Cow;

const MAX_DEPTH: usize = 200;
/// A number of this length without an exponent is far from all limits of `numeric`.
const SHORT_NUMBER_BYTES: usize = 38;

impl Json {
    /// Reads a document.
    pub fn parse(text: &str) -> Result<Self> {
        let mut reader = Reader::new(text);
        reader.value(0)?;
        reader.read(|tokens| tokens.finish())?;
        Ok(reader.builder.finish())
    }

    /// Reads the next value of a larger text as a document, in the dialect of its `tokens`. If that
    /// fails, they stay where they are.
    pub fn read<'a>(text: &'a str, tokens: &mut json::Reader<'a>) -> Result<Self> {
        let mut reader = Reader::with_tokens(text, tokens.clone());
        reader.value(0)?;
        *tokens = reader.tokens;
        Ok(reader.builder.finish())
    }

    /// Applies the limits of [`parse`](Self::parse) to a document that was put together from
    /// others.
    pub fn check_limits(&self) -> Result<()> {
        count_values(self.part(), &mut 0, 0)
    }
}

fn count_values(part: Part<'_>, count: &mut usize, depth: usize) -> Result<()> {
    count_value(count, depth)?;
    part.members()
        .try_for_each(|member| count_values(member, count, depth + 1))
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
        reader.container(&start, 0, &mut |key, text| {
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
    builder: JsonBuilder,
}

impl<'a> Reader<'a> {
    fn new(text: &'a str) -> Self {
        Self::with_tokens(text, json::Reader::from_text(text, &Dialect::STANDARD))
    }

    fn with_tokens(text: &'a str, tokens: json::Reader<'a>) -> Self {
        Self {
            text,
            tokens,
            elements: 0,
            builder: JsonBuilder::default(),
        }
    }

    fn value(&mut self, depth: usize) -> Result<()> {
        count_value(&mut self.elements, depth)?;
        match self.read(|tokens| tokens.token())? {
            Token::Null => self.builder.null(),
            Token::Boolean(truth) => self.builder.boolean(truth),
            Token::String(text) => self.builder.string(&without_nul(text)?),
            Token::Number(digits) if is_printed_form(digits) => self.builder.digits(digits),
            Token::Number(digits) => {
                let number = numeric::parse(digits)?;
                // A short exponent can make a long number.
                self.elements += numeric::heap_bytes(&number) / 64;
                self.builder.number(&number);
            }
            start @ (Token::Array | Token::Object) => {
                self.container(&start, depth, &mut |_, _| {})?;
            }
        }
        Ok(())
    }

    /// Reads the members up to the closing bracket. `visit` gets the key and the original text of
    /// each.
    fn container(
        &mut self,
        start: &Token<'_>,
        depth: usize,
        visit: &mut impl FnMut(&str, &'a str),
    ) -> Result<()> {
        let container = match start {
            Token::Object => Container::Object,
            _ => Container::Array,
        };
        let open = self.builder.open();

        let mut is_first = true;
        while let Some(key) = self.next_key(container, &mut is_first)? {
            let key = without_nul(key)?;
            self.builder.key(&key);

            let offset = self.tokens.position();
            self.value(depth + 1)?;
            visit(
                &key,
                self.text[offset..self.tokens.position()].trim_ascii_start(),
            );
        }

        self.builder.close(open, container);
        Ok(())
    }

    /// Returns `None` at the end of the container. The keys in an array are empty.
    #[inline]
    fn next_key(
        &mut self,
        container: Container,
        is_first: &mut bool,
    ) -> Result<Option<Cow<'a, str>>> {
        match container {
            Container::Object | Container::Struct => self.read(|tokens| tokens.key(is_first)),
            Container::Array => {
                let has_element = self.read(|tokens| tokens.element(is_first))?;
                Ok(has_element.then(Cow::default))
            }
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

/// Whether `numeric` prints a number of JSON as it is written. It prints zero without a sign.
#[inline]
fn is_printed_form(digits: &str) -> bool {
    let is_negative_zero = digits
        .strip_prefix('-')
        .is_some_and(|rest| rest.bytes().all(|it| matches!(it, b'0' | b'.')));
    let has_exponent = digits.bytes().any(|it| matches!(it, b'e' | b'E'));
    digits.len() <= SHORT_NUMBER_BYTES && !has_exponent && !is_negative_zero
}

/// Only an escape can give a zero byte, and a string with an escape is not borrowed.
#[inline]
fn without_nul(text: Cow<'_, str>) -> Result<Cow<'_, str>> {
    if matches!(&text, Cow::Owned(text) if text.contains('\0')) {
        fail!(
            UNTRANSLATABLE_CHARACTER,
            "\\u0000 cannot be converted to text"
        );
    }
    Ok(text)
}
