//! The oracle: a document as a plain tree, which gives the results and the stored bytes that all
//! releases have given.
use base::varint::write_varint;
use mainstem_sql_values::{
    Value,
    data::{encoding::write_decimal, numeric},
    encode_key,
};
use schema::{
    data::Decimal,
    json::{Dialect, Reader, Token, Writer},
};
use std::hash::{DefaultHasher, Hash, Hasher};

#[derive(Debug)]
pub(crate) enum Tree {
    Null,
    String(String),
    Number(Decimal),
    Bool(bool),
    Array(Vec<Tree>),
    Object(Vec<(String, Tree)>),
}

impl Tree {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut reader = Reader::from_text(text, &Dialect::STANDARD);
        let tree = Self::read(&mut reader)?;
        reader.finish().ok().map(|()| tree)
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let without_nul = |text: &str| (!text.contains('\0')).then(|| text.to_owned());
        let mut is_first = true;
        Some(match reader.token().ok()? {
            Token::Null => Self::Null,
            Token::Boolean(truth) => Self::Bool(truth),
            Token::String(text) => Self::String(without_nul(&text)?),
            Token::Number(digits) => Self::Number(numeric::parse(digits).ok()?),
            Token::Array => {
                let mut items = Vec::new();
                while reader.element(&mut is_first).ok()? {
                    items.push(Self::read(reader)?);
                }
                Self::Array(items)
            }
            Token::Object => {
                let mut entries = Vec::new();
                while let Some(key) = reader.key(&mut is_first).ok()? {
                    entries.retain(|(earlier, _)| *earlier != *key);
                    entries.push((without_nul(&key)?, Self::read(reader)?));
                }
                entries.sort_by_key(|(key, _): &(String, Self)| (key.len(), key.clone()));
                Self::Object(entries)
            }
        })
    }

    pub(crate) fn text(&self) -> String {
        match self {
            Self::Null => "null".to_owned(),
            Self::Bool(truth) => truth.to_string(),
            Self::String(text) => quoted(text),
            Self::Number(number) => number.to_plain_string(),
            Self::Array(items) => {
                let items = Vec::from_iter(items.iter().map(Self::text));
                format!("[{}]", items.join(", "))
            }
            Self::Object(entries) => {
                let entry = |(key, it): &(String, Self)| format!("{}: {}", quoted(key), it.text());
                let entries = Vec::from_iter(entries.iter().map(entry));
                format!("{{{}}}", entries.join(", "))
            }
        }
    }

    pub(crate) fn hash_into(&self, state: &mut DefaultHasher) {
        match self {
            Self::Null => state.write_u8(2),
            Self::Bool(truth) => state.write_u8((*truth).into()),
            Self::String(text) => state.write(text.as_bytes()),
            Self::Number(number) => numeric::trim(number).hash(state),
            Self::Array(items) => items.iter().for_each(|item| item.hash_into(state)),
            Self::Object(entries) => {
                for (key, value) in entries {
                    state.write(key.as_bytes());
                    value.hash_into(state);
                }
            }
        }
    }

    /// Returns the stored form of a row with only this document.
    pub(crate) fn row(&self) -> Vec<u8> {
        let mut out = vec![1, 12];
        self.write_row(&mut out);
        out
    }

    fn write_row(&self, out: &mut Vec<u8>) {
        let write_text = |text: &str, out: &mut Vec<u8>| {
            write_varint(text.len() as u64, out);
            out.extend(text.as_bytes());
        };
        match self {
            Self::Null => out.push(0),
            Self::Bool(truth) => out.push(1 + u8::from(*truth)),
            Self::Number(number) => {
                out.push(5);
                write_decimal(number, out);
            }
            Self::String(text) => {
                out.push(6);
                write_text(text, out);
            }
            Self::Array(items) => {
                out.push(13);
                write_varint(items.len() as u64, out);
                items.iter().for_each(|item| item.write_row(out));
            }
            Self::Object(entries) => {
                out.push(15);
                write_varint(entries.len() as u64, out);
                for (key, value) in entries {
                    write_text(key, out);
                    value.write_row(out);
                }
            }
        }
    }

    /// Returns the key that orders and routes it.
    pub(crate) fn key(&self) -> Vec<u8> {
        let mut out = vec![2];
        match self {
            Self::Array(items) if items.is_empty() => out.push(0),
            _ => self.write_key(&mut out),
        }
        out
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        // The first byte of a value's own key says that it is not NULL.
        let write_scalar = |value: Value, out: &mut Vec<u8>| {
            let mut key = Vec::new();
            encode_key(&[value], &mut key);
            out.extend(&key[1..]);
        };
        match self {
            Self::Null => out.push(1),
            Self::String(text) => {
                out.push(2);
                write_scalar(Value::text(text), out);
            }
            Self::Number(number) => {
                out.push(3);
                write_scalar(Value::numeric(number.clone()), out);
            }
            Self::Bool(truth) => out.extend([4, u8::from(*truth)]),
            Self::Array(items) => {
                out.push(5);
                write_scalar(Value::Int(items.len() as i64), out);
                items.iter().for_each(|item| item.write_key(out));
            }
            Self::Object(entries) => {
                out.push(6);
                write_scalar(Value::Int(entries.len() as i64), out);
                for (key, value) in entries {
                    write_scalar(Value::text(key), out);
                    value.write_key(out);
                }
            }
        }
    }
}

fn quoted(text: &str) -> String {
    let mut out = String::new();
    Writer::new(&mut out, &Dialect::STANDARD).string(text);
    out
}
