//! JSON as a tree that keeps a document as it was written, in [`Dialect::SQL`].
use super::{Dialect, Error, Reader, Token, Writer};
use crate::data::Value;
use std::{borrow::Cow, fmt};

/// A JSON value, which borrows from the text that it was parsed from. It is displayed without white
/// space.
#[derive(Clone, Debug, PartialEq)]
pub enum Json<'a> {
    /// `null`.
    Null,
    /// `true` or `false`.
    Boolean(bool),
    /// A number, as it was written.
    Number(&'a str),
    /// A string, without its quotes and escapes.
    String(Cow<'a, str>),
    /// The elements of an array.
    Array(Vec<Json<'a>>),
    /// The members of an object, in their order and with duplicates.
    Object(Vec<(Cow<'a, str>, Json<'a>)>),
}

impl<'a> Json<'a> {
    /// Parses a text that is exactly one value.
    pub fn parse(text: &'a str) -> Result<Self, Error> {
        let mut reader = Reader::from_text(text, &Dialect::SQL);
        let value = Self::read(&mut reader)?;
        reader.finish()?;
        Ok(value)
    }

    /// Parses the value that a text begins with, and ignores the rest.
    pub fn parse_start(text: &'a str) -> Result<Self, Error> {
        Self::read(&mut Reader::from_text(text, &Dialect::SQL))
    }

    /// Returns the value of an object's last member with this name.
    pub fn get(&self, name: &str) -> Option<&Self> {
        match self {
            Self::Object(fields) => fields
                .iter()
                .rev()
                .find(|(known, _)| known == name)
                .map(|(_, value)| value),
            _ => None,
        }
    }

    fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
        let mut first = true;
        Ok(match reader.token()? {
            Token::Null => Self::Null,
            Token::Boolean(value) => Self::Boolean(value),
            Token::Number(digits) => Self::Number(digits),
            Token::String(text) => Self::String(text),
            Token::Array => {
                let mut elements = Vec::new();
                while reader.element(&mut first)? {
                    elements.push(Self::read(reader)?);
                }
                Self::Array(elements)
            }
            Token::Object => {
                let mut members = Vec::new();
                while let Some(name) = reader.key(&mut first)? {
                    members.push((name, Self::read(reader)?));
                }
                Self::Object(members)
            }
        })
    }

    fn write(&self, out: &mut Writer<'_, String>) -> fmt::Result {
        match self {
            Self::Null => out.scalar(&Value::Null),
            Self::Boolean(value) => out.scalar(&Value::Boolean(*value)),
            Self::Number(digits) => out.raw(digits),
            Self::String(text) => out.string(text),
            Self::Array(elements) => out.array(elements, |out, element| element.write(out))?,
            Self::Object(members) => out.object(members, |out, (name, value)| {
                out.key(name);
                value.write(out)
            })?,
        }
        Ok(())
    }
}

impl fmt::Display for Json<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::new();
        self.write(&mut Writer::new(&mut text, &Dialect::SQL))?;
        f.write_str(&text)
    }
}
