//! Pure: a JSON text as a tree whose values know where they stood.
//!
//! Avro schemas and JSON Schemas are parsed from it, so that an error has a line and a column.
//! Numbers keep their digits and members their order, because the text that a registry stores
//! depends on both.

use crate::{
    ParseError,
    data::Decimal,
    json::{self, Dialect, Reader, Token, Writer},
};
use base::ColdSort;
use std::{borrow::Cow, collections::HashMap, fmt};

/// A value, and the offset of its first byte.
#[derive(Clone, Debug)]
pub(crate) struct Json {
    pub(crate) offset: usize,
    pub(crate) content: Content,
}

#[derive(Clone, Debug)]
pub(crate) enum Content {
    Null,
    Boolean(bool),
    /// As it was written.
    Number(Box<str>),
    String(Box<str>),
    Array(Vec<Json>),
    Object(Members),
}

/// The members of an object. Of two with one name, the last value counts at the first position.
#[derive(Clone, Debug, Default)]
pub(crate) struct Members {
    list: Vec<(Box<str>, Json)>,
    /// Only long lists have one.
    #[expect(clippy::box_collection, reason = "it keeps every value small")]
    index: Option<Box<HashMap<Box<str>, usize>>>,
}

impl Members {
    const MAX_LINEAR_SEARCH: usize = 16;

    fn position(&self, name: &str) -> Option<usize> {
        match &self.index {
            Some(index) => index.get(name).copied(),
            None => self.list.iter().position(|(known, _)| **known == *name),
        }
    }

    pub(crate) fn insert(&mut self, name: &str, value: Json) {
        if let Some(position) = self.position(name) {
            self.list[position].1 = value;
            return;
        }

        if self.list.len() == Self::MAX_LINEAR_SEARCH {
            self.index = Some(Box::new(
                self.list
                    .iter()
                    .map(|(name, _)| name.clone())
                    .zip(0..)
                    .collect(),
            ));
        }

        if let Some(index) = &mut self.index {
            index.insert(name.into(), self.list.len());
        }
        self.list.push((name.into(), value));
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Json> {
        self.position(name).map(|position| &self.list[position].1)
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str()
    }

    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &Json)> {
        self.list.iter().map(|(name, value)| (&**name, value))
    }

    /// Returns the members in the order of Java's strings.
    pub(crate) fn sorted(&self) -> Vec<(&str, &Json)> {
        let mut members: Vec<_> = self.iter().collect();
        members.cold_sort_by(|(left, _), (right, _)| left.encode_utf16().cmp(right.encode_utf16()));
        members
    }

    /// Returns copies of the members whose names pass a test.
    pub(crate) fn filtered(&self, keeps: &dyn Fn(&str) -> bool) -> Self {
        let mut kept = Self::default();
        for (name, value) in self.iter().filter(|(name, _)| keeps(name)) {
            kept.insert(name, value.clone());
        }
        kept
    }
}

/// How a document is printed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout {
    pub(crate) sorted: bool,
    pub(crate) numbers: Numbers,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Numbers {
    /// A number with a fraction or an exponent is printed as Java prints a `double`.
    Doubles,
    /// As Java prints a `BigDecimal`, so `1.50` stays.
    Decimals,
    /// Equal numbers are printed alike, so `1.0` is the same as `1`.
    ByValue,
}

impl Json {
    /// Parses a text. With `allows_comments`, those of Java count as white space.
    pub(crate) fn parse(text: &str, allows_comments: bool) -> Result<Self, ParseError> {
        let source = if allows_comments {
            without_comments(text)
        } else {
            text.into()
        };
        let mut reader = Reader::from_text(&source, &Dialect::SCHEMA);
        let result = read(&mut reader).and_then(|json| reader.finish().map(|()| json));
        result.map_err(|error| {
            // The line and the column replace the offset.
            let message = error
                .to_string()
                .replace(&format!(" at byte {}", reader.position()), "");
            ParseError::at(text, reader.position(), message)
        })
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Self> {
        self.as_object()?.get(name)
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self.content, Content::Null)
    }

    pub(crate) fn as_bool(&self) -> Option<bool> {
        if let Content::Boolean(value) = self.content {
            Some(value)
        } else {
            None
        }
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        if let Content::String(text) = &self.content {
            Some(text)
        } else {
            None
        }
    }

    pub(crate) fn as_array(&self) -> Option<&[Self]> {
        if let Content::Array(elements) = &self.content {
            Some(elements)
        } else {
            None
        }
    }

    pub(crate) fn as_object(&self) -> Option<&Members> {
        if let Content::Object(members) = &self.content {
            Some(members)
        } else {
            None
        }
    }

    /// Returns a number if its text is one of the type. So `1.0` is no integer.
    pub(crate) fn as_number<N: std::str::FromStr>(&self) -> Option<N> {
        if let Content::Number(digits) = &self.content {
            digits.parse().ok()
        } else {
            None
        }
    }

    /// Returns how much work it is to copy or print the value: 1 for each part, and for each 64
    /// bytes of text.
    pub(crate) fn weight(&self) -> usize {
        1 + match &self.content {
            Content::Null | Content::Boolean(_) => 0,
            Content::Number(text) | Content::String(text) => text.len() / 64,
            Content::Array(elements) => elements.iter().map(Self::weight).sum(),
            Content::Object(members) => members
                .iter()
                .map(|(name, value)| name.len() / 64 + value.weight())
                .sum(),
        }
    }

    /// Returns a text that is the same for equal values, and only for them.
    pub(crate) fn fingerprint(&self) -> String {
        self.to_text(Layout {
            sorted: true,
            numbers: Numbers::ByValue,
        })
    }

    /// Returns the value without white space, as Jackson prints it when it keeps decimals exact.
    pub(crate) fn to_compact_text(&self) -> String {
        self.to_text(Layout {
            sorted: false,
            numbers: Numbers::Decimals,
        })
    }

    pub(crate) fn to_text(&self, layout: Layout) -> String {
        let mut text = String::new();
        self.write(&mut Writer::new(&mut text, &Dialect::SCHEMA), layout);
        text
    }

    pub(crate) fn write(&self, out: &mut Writer<'_, String>, layout: Layout) {
        let Ok(()) = match &self.content {
            Content::Null => return out.raw("null"),
            Content::Boolean(value) => return out.scalar(&(*value).into()),
            Content::Number(digits) => return write_number(digits, layout.numbers, out),
            Content::String(text) => return out.string(text),
            Content::Array(elements) => out.array(elements, |out, element| {
                element.write(out, layout);
                Ok::<(), !>(())
            }),
            Content::Object(members) => {
                let members = if layout.sorted {
                    members.sorted()
                } else {
                    members.iter().collect()
                };
                out.object(members, |out, (name, value)| {
                    out.key(name);
                    value.write(out, layout);
                    Ok(())
                })
            }
        };
    }
}

/// Shows the beginning of the value, for messages.
impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.to_compact_text();
        write!(
            f,
            "{text:.60}{}",
            if text.chars().nth(60).is_some() {
                "…"
            } else {
                ""
            }
        )
    }
}

fn read(reader: &mut Reader<'_>) -> Result<Json, json::Error> {
    // This also passes over white space.
    reader.is_at_end();
    let offset = reader.position();
    let mut first = true;
    let content = match reader.token()? {
        Token::Null => Content::Null,
        Token::Boolean(value) => Content::Boolean(value),
        Token::Number(digits) => Content::Number(digits.into()),
        Token::String(text) => Content::String(text.into()),
        Token::Array => {
            let mut elements = Vec::new();
            while reader.element(&mut first)? {
                elements.push(read(reader)?);
            }
            Content::Array(elements)
        }
        Token::Object => {
            let mut members = Members::default();
            while let Some(name) = reader.key(&mut first)? {
                members.insert(&name, read(reader)?);
            }
            Content::Object(members)
        }
    };
    Ok(Json { offset, content })
}

fn write_number(digits: &str, numbers: Numbers, out: &mut Writer<'_, String>) {
    match (numbers, digits.parse::<Decimal>()) {
        (Numbers::Doubles, _) if digits.contains(['.', 'e', 'E']) => {
            out.scalar(&digits.parse::<f64>().unwrap_or(f64::NAN).into());
        }
        (Numbers::ByValue, Ok(decimal)) => {
            let unscaled = decimal.unscaled().to_string();
            match unscaled.trim_end_matches('0') {
                "" => out.raw("0"),
                significant => {
                    let zeros =
                        i64::try_from(unscaled.len() - significant.len()).unwrap_or_default();
                    out.raw(&format!(
                        "{significant}e{}",
                        zeros - i64::from(decimal.scale())
                    ));
                }
            }
        }
        (_, Ok(decimal)) => out.raw(&decimal.to_string()),
        (_, Err(_)) => out.raw(digits),
    }
}

/// Replaces each byte of a comment with a space, so that offsets stay.
fn without_comments(text: &str) -> Cow<'_, str> {
    let bytes = text.as_bytes();
    let mut result = Cow::Borrowed(text);
    let mut at = 0;
    let mut in_string = false;
    let mut copied = 0;
    while let Some(byte) = bytes.get(at) {
        let length = match (in_string, byte, bytes.get(at + 1)) {
            (false, b'/', Some(b'/')) => {
                Some(text[at..].find(['\n', '\r']).unwrap_or(text.len() - at))
            }
            (false, b'/', Some(b'*')) => match text[at + 2..].find("*/") {
                Some(length) => Some(length + 4),
                None => break,
            },
            _ => None,
        };

        if let Some(length) = length {
            if copied == 0 {
                result = Cow::Owned(String::with_capacity(text.len()));
            }
            result.to_mut().push_str(&text[copied..at]);
            result.to_mut().extend(std::iter::repeat_n(' ', length));
            copied = at + length;
        }

        in_string ^= *byte == b'"';
        at += length.unwrap_or(if in_string && *byte == b'\\' { 2 } else { 1 });
    }

    if copied > 0 {
        result.to_mut().push_str(&text[copied..]);
    }
    result
}
