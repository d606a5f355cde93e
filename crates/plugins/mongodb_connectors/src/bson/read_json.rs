//! Reads both versions of Extended JSON, and the shell's syntax: bare names, single quotes,
//! `/patterns/` and calls such as `ISODate(...)`.

use super::{Bson, Document, MAX_DEPTH, UUID_SUBTYPE, decimal};
use base::ColdSort;
use base::hex::from_hex;
use base64::{Engine, prelude::BASE64_STANDARD};
use connect_api::{Error, Result};
use jiff::{Timestamp, civil::DateTime, tz::Offset};
use schema::data::Text;
use std::collections::HashMap;

pub(crate) fn value(text: &str) -> Result<Bson> {
    let mut parser = Parser(text);
    parser
        .value(0)
        .filter(|_| parser.0.trim_ascii().is_empty())
        .ok_or_else(|| {
            Error::new(format!(
                "the text is not valid Extended JSON near byte {}",
                text.len() - parser.0.len()
            ))
        })
}

pub(crate) fn document(text: &str) -> Result<Document> {
    let Bson::Document(document) = value(text)? else {
        return Err(Error::new("the text is not a JSON object"));
    };
    Ok(document)
}

/// Reads a date of ISO 8601 as milliseconds. Without an offset, it is in UTC.
pub(crate) fn date(text: &str) -> Option<i64> {
    if let Ok(time) = text.parse::<Timestamp>() {
        return Some(time.as_millisecond());
    }
    // This also covers the last day of the year 9999, which a `Timestamp` lacks.
    let local = text.trim_end_matches('Z').parse::<DateTime>().ok()?;
    local
        .duration_since(Offset::UTC.to_datetime(Timestamp::UNIX_EPOCH))
        .as_millis()
        .try_into()
        .ok()
}

pub(crate) fn uuid(text: &str) -> Option<Bson> {
    let bytes = from_hex(&text.replace('-', "")).filter(|bytes| bytes.len() == 16)?;
    Some(Bson::Binary(UUID_SUBTYPE, bytes.into()))
}

/// The text that is not read yet.
struct Parser<'a>(&'a str);

impl<'a> Parser<'a> {
    fn peek(&mut self) -> Option<u8> {
        self.0 = self.0.trim_ascii_start();
        self.0.bytes().next()
    }

    fn take(&mut self, length: usize) -> Option<&'a str> {
        let (head, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(head)
    }

    fn skip(&mut self, symbol: u8) -> bool {
        self.peek() == Some(symbol) && self.take(1).is_some()
    }

    fn word(&mut self) -> Option<&'a str> {
        let length = self
            .0
            .bytes()
            .take_while(|it| {
                it.is_ascii_alphanumeric() || matches!(it, b'$' | b'_' | b'.' | b'+' | b'-' | 128..)
            })
            .count();
        self.take(length).filter(|word| !word.is_empty())
    }

    fn value(&mut self, depth: usize) -> Option<Bson> {
        match self.peek().filter(|_| depth <= MAX_DEPTH)? {
            quote @ (b'"' | b'\'') => self.string(quote).map(Bson::String),
            b'{' => self.object(depth),
            b'[' => self.list(b']', depth).map(Bson::Array),
            b'/' => self.pattern(),
            _ => match self.word()? {
                "new" => self.value(depth + 1),
                word if self.0.starts_with('(') => call(word, &self.list(b')', depth)?),
                word => literal(word),
            },
        }
    }

    fn object(&mut self, depth: usize) -> Option<Bson> {
        /// Up to this size, a search for a repeated name is faster than an index.
        const SMALL: usize = 64;
        self.take(1)?;
        let mut fields = Vec::<(Text, Bson)>::new();
        let mut later = HashMap::new();
        while !self.skip(b'}') {
            let name = match self.peek()? {
                quote @ (b'"' | b'\'') => self.string(quote)?,
                _ => self.word()?.into(),
            };
            self.skip(b':').then_some(())?;

            let value = self.value(depth + 1)?;
            let index = match fields.iter().take(SMALL).position(|field| field.0 == name) {
                Some(index) => index,
                None if fields.len() < SMALL => fields.len(),
                None => *later.entry(name.to_string()).or_insert(fields.len()),
            };
            match fields.get_mut(index) {
                Some(field) => field.1 = value,
                None => fields.push((name, value)),
            }

            // Java's driver does not need the comma, and published pipelines lack some.
            self.skip(b',');
        }

        let is_wrapper = fields.len() <= 2
            && fields
                .first()
                .is_some_and(|it| it.0.as_utf8().starts_with(b"$"));
        if is_wrapper {
            unwrap(Document(fields))
        } else {
            Some(Document(fields).into())
        }
    }

    fn list(&mut self, end: u8, depth: usize) -> Option<Vec<Bson>> {
        self.take(1)?;
        let mut items = Vec::new();
        while !self.skip(end) {
            items.push(self.value(depth + 1)?);
            self.skip(b',');
        }
        Some(items)
    }

    fn string(&mut self, quote: u8) -> Option<Text> {
        self.take(1)?;
        let mut text = String::new();
        loop {
            let plain = self.take(
                self.0
                    .bytes()
                    .position(|byte| byte == quote || byte == b'\\')?,
            )?;
            if self.take(1)? != "\\" {
                return Some(if text.is_empty() {
                    plain.into()
                } else {
                    (text + plain).into()
                });
            }

            text.push_str(plain);
            text.push(match self.take(1)? {
                "u" => self.code_point()?,
                letter => char::from(b"\"'\\/\x08\x0c\n\r\t"["\"'\\/bfnrt".find(letter)?]),
            });
        }
    }

    fn code_point(&mut self) -> Option<char> {
        let first = u16::from_str_radix(self.take(4)?, 16).ok()?;
        char::from_u32(first.into()).or_else(|| {
            let second = u16::from_str_radix(self.take(6)?.strip_prefix("\\u")?, 16).ok()?;
            char::decode_utf16([first, second]).next()?.ok()
        })
    }

    fn pattern(&mut self) -> Option<Bson> {
        self.take(1)?;
        let mut length = 0;
        while *self.0.as_bytes().get(length)? != b'/' {
            length += 1 + usize::from(self.0.as_bytes()[length] == b'\\');
        }
        let pattern = self.take(length)?;
        self.take(1)?;
        Some(regex(pattern, self.word().unwrap_or_default()))
    }
}

fn literal(word: &str) -> Option<Bson> {
    Some(match word {
        "true" | "false" => Bson::Boolean(word == "true"),
        "null" => Bson::Null,
        "undefined" => Bson::Undefined,
        "MinKey" => Bson::MinKey,
        "MaxKey" => Bson::MaxKey,
        _ if word.contains(['.', 'e', 'E', 'N', 'I']) => Bson::Double(word.parse().ok()?),
        _ => word
            .parse()
            .map(Bson::Int32)
            .or_else(|_| word.parse().map(Bson::Int64))
            .ok()?,
    })
}

/// Converts the argument of a wrapper or of the shell's function for the same type.
fn call(name: &str, arguments: &[Bson]) -> Option<Bson> {
    let integer = |value: &Bson| value.as_i64().or_else(|| value.as_str()?.parse().ok());
    Some(match (name, arguments) {
        ("$oid" | "ObjectId", [id]) => Bson::ObjectId(from_hex(id.as_str()?)?.try_into().ok()?),
        ("$date" | "ISODate" | "Date", [time]) => {
            Bson::Date(time.as_i64().or_else(|| date(time.as_str()?))?)
        }
        ("$numberInt" | "NumberInt", [number]) => Bson::Int32(integer(number)?.try_into().ok()?),
        ("$numberLong" | "NumberLong", [number]) => Bson::Int64(integer(number)?),
        ("$numberDouble", [number]) => Bson::Double(number.as_str()?.parse().ok()?),
        ("$numberDecimal" | "NumberDecimal", [number]) => {
            Bson::Decimal(decimal::parse(number.as_str()?)?)
        }
        ("$uuid" | "UUID", [text]) => uuid(text.as_str()?)?,
        ("$symbol", [text]) => Bson::Symbol(text.as_str()?.into()),
        ("$code", [text]) => Bson::Code(text.as_str()?.into()),
        ("Timestamp", [seconds, counter]) => timestamp(seconds.as_i64()?, counter.as_i64()?)?,
        ("BinData", [subtype, bytes]) => binary(bytes.as_str()?, subtype)?,
        ("RegExp", [pattern, rest @ ..]) => regex(
            pattern.as_str()?,
            rest.first().map_or(Some(""), Bson::as_str)?,
        ),
        ("$minKey" | "MinKey", _) => Bson::MinKey,
        ("$maxKey" | "MaxKey", _) => Bson::MaxKey,
        ("$undefined", _) => Bson::Undefined,
        _ => return None,
    })
}

/// Converts a wrapper such as `{"$oid": ...}`. An operator such as `{"$match": ...}` stays a
/// document.
fn unwrap(document: Document) -> Option<Bson> {
    if let [(name, value)] = document.0.as_slice() {
        let inner = value.as_document();
        return match name.as_str() {
            "$oid" | "$date" | "$numberInt" | "$numberLong" | "$numberDouble"
            | "$numberDecimal" | "$uuid" | "$symbol" | "$code" | "$minKey" | "$maxKey"
            | "$undefined" => call(name, std::slice::from_ref(value)),
            "$timestamp" => timestamp(inner?.int("t")?, inner?.int("i")?),
            "$binary" => binary(inner?.text("base64")?, inner?.get("subType")?),
            "$regularExpression" => Some(regex(inner?.text("pattern")?, inner?.text("options")?)),
            "$dbPointer" => {
                let Bson::ObjectId(id) = inner?.get("$id")? else {
                    return None;
                };
                Some(Bson::DbPointer(Box::new((
                    inner?.text("$ref")?.into(),
                    *id,
                ))))
            }
            _ => Some(document.into()),
        };
    }

    if let Some((bytes, subtype)) = document.text("$binary").zip(document.get("$type")) {
        return binary(bytes, subtype);
    }
    if let Some((pattern, options)) = document.text("$regex").zip(document.text("$options")) {
        return Some(regex(pattern, options));
    }
    if let Some((code, scope)) = document.text("$code").zip(document.document("$scope")) {
        return Some(Bson::CodeWithScope(Box::new((code.into(), scope.clone()))));
    }
    Some(document.into())
}

pub(crate) fn timestamp(seconds: i64, counter: i64) -> Option<Bson> {
    let half = |number: i64| u32::try_from(number).ok().map(u64::from);
    Some(Bson::Timestamp((half(seconds)? << 32) | half(counter)?))
}

fn binary(base64: &str, subtype: &Bson) -> Option<Bson> {
    let subtype = subtype
        .as_i64()
        .or_else(|| i64::from_str_radix(subtype.as_str()?, 16).ok())?;
    Some(Bson::Binary(
        subtype.try_into().ok()?,
        BASE64_STANDARD.decode(base64).ok()?.into(),
    ))
}

fn regex(pattern: &str, options: &str) -> Bson {
    let mut options: Vec<char> = options.chars().collect();
    options.cold_sort();
    Bson::Regex(Box::new([
        pattern.into(),
        String::from_iter(options).into(),
    ]))
}
