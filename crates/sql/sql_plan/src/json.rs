//! JSON as a tree, and SQL values as JSON. Numbers keep their digits, since a DECIMAL needs them
//! all.
use crate::{
    eval::{
        OVER_BUDGET, RowError, max_text_bytes, print_date, print_time, print_timestamp, printed,
    },
    text::SqlType,
};
use schema::{
    data::Value,
    json::{self, Dialect, Reader, Token, Writer},
};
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
    pub fn parse(text: &'a str) -> Result<Self, RowError> {
        let mut reader = Reader::from_text(text, &Dialect::SQL);
        let value = Self::read(&mut reader)?;
        reader.finish()?;
        Ok(value)
    }

    /// Parses the value that a text begins with, and ignores the rest.
    pub fn parse_start(text: &'a str) -> Result<Self, RowError> {
        Ok(Self::read(&mut Reader::from_text(text, &Dialect::SQL))?)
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

    fn read(reader: &mut Reader<'a>) -> Result<Self, json::Error> {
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

impl From<json::Error> for RowError {
    fn from(error: json::Error) -> Self {
        error.to_string().into()
    }
}

/// Appends a string, with its quotes and escapes.
pub fn write_text(out: &mut String, text: &str) {
    Writer::new(out, &Dialect::SQL).string(text);
}

/// How dates are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dates {
    /// As records have them: days or milliseconds since 1970.
    Numbers,
    /// As people read them.
    Text,
}

/// Appends a value of a type.
pub fn write(
    out: &mut String,
    value: &Value,
    kind: &SqlType,
    dates: Dates,
) -> Result<(), RowError> {
    write_value(&mut Writer::new(out, &Dialect::SQL), value, kind, dates)
}

/// Returns the text for a map's key that is no string, in a form that can be read again.
fn member_name(key: &Value, kind: &SqlType) -> Result<String, RowError> {
    if !matches!(
        key,
        Value::Bytes(_) | Value::Array(_) | Value::Map(_) | Value::Struct(_)
    ) {
        return printed(key, kind);
    }
    let mut json = String::new();
    write(&mut json, key, kind, Dates::Numbers)?;
    Ok(json.trim_matches('"').to_owned())
}

fn write_value(
    out: &mut Writer<'_, String>,
    value: &Value,
    kind: &SqlType,
    dates: Dates,
) -> Result<(), RowError> {
    match (value, kind) {
        (Value::Date(days), _) if dates == Dates::Text => out.string(&print_date(*days)?),
        (Value::Time(millis), _) if dates == Dates::Text => out.string(&print_time(*millis)),
        (Value::Timestamp(millis), _) if dates == Dates::Text => {
            out.string(&print_timestamp(*millis)?);
        }
        (Value::Array(elements), SqlType::Array(kind)) => {
            out.array(elements, |out, element| {
                write_value(out, element, kind, dates)
            })?;
        }
        (Value::Map(entries), SqlType::Map(key_kind, value_kind)) => {
            out.object(entries, |out, (key, value)| {
                match key.as_str() {
                    Some(key) => out.key(key),
                    None => out.key(&member_name(key, key_kind)?),
                }
                write_value(out, value, value_kind, dates)
            })?;
        }
        // The names of fields are repeated for each element of an array.
        (Value::Struct(_), _) if out.output().len() > max_text_bytes() => {
            return Err(OVER_BUDGET.into());
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            out.object(fields.iter().zip(values), |out, (field, value)| {
                out.key(&field.name);
                write_value(out, value, &field.kind, dates)
            })?;
        }
        (
            Value::Array(_)
            | Value::Map(_)
            | Value::Struct(_)
            | Value::Int8(_)
            | Value::Int16(_)
            | Value::Float32(_),
            _,
        ) => {
            return Err(format!("a {} cannot be written as {kind}", value.java_class()).into());
        }
        (scalar, _) => out.scalar(scalar),
    }
    Ok(())
}
