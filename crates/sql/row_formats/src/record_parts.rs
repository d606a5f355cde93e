//! Pure: takes a record apart, for sources and for the schema `topics`.
//!
//! JSON is read in one pass, without a tree. What a value that does not fit means is left to the
//! callers: a source has no row for it, and `topics` has NULL.
use query::{Type, Value, Zone};
use schema::json::{self, Dialect, Json, Reader, Token, envelope::Envelope};
use std::{borrow::Cow, collections::BTreeMap};
use streams::InputRecord;

/// A JSON value whose syntax is checked. It borrows all its text.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum RawJson<'a> {
    #[default]
    Null,
    Boolean(bool),
    Number(&'a str),
    /// The content of a string that has neither an escape nor a control character.
    PlainString(&'a str),
    /// The whole text of any other string, or of an array.
    Other(&'a str),
    /// The whole text of an object.
    Object(&'a str),
}

impl<'a> RawJson<'a> {
    /// Reads a text that is exactly one value. If that is an object, `visit` gets its members.
    #[inline]
    pub fn scan(
        text: &'a str,
        mut visit: impl FnMut(Cow<'a, str>, Self),
    ) -> Result<Self, json::Error> {
        let mut reader = Reader::from_text(text, &Dialect::SQL);
        let value = if text.trim_ascii_start().starts_with('{') {
            reader.token()?;
            let mut is_first = true;
            while let Some((name, value)) = Self::member(text, &mut reader, &mut is_first)? {
                visit(name, value);
            }
            Self::Object(text)
        } else {
            Self::read(text, &mut reader)?
        };

        reader.finish()?;
        Ok(value)
    }

    pub fn to_tree(self) -> Json<'a> {
        match self {
            Self::Null => Json::Null,
            Self::Boolean(truth) => Json::Boolean(truth),
            Self::Number(digits) => Json::Number(digits),
            Self::PlainString(text) => Json::String(text.into()),
            Self::Other(text) | Self::Object(text) => {
                Json::parse(text).expect("the scan has checked this text")
            }
        }
    }

    #[inline(always)]
    fn member(
        text: &'a str,
        reader: &mut Reader<'a>,
        is_first: &mut bool,
    ) -> Result<Option<(Cow<'a, str>, Self)>, json::Error> {
        if let Some((name, token)) = reader.plain_member(is_first) {
            let value = match token {
                Token::Number(digits) => Self::Number(digits),
                Token::String(Cow::Borrowed(content)) => Self::PlainString(content),
                _ => unreachable!("a plain member is a number, or a string without escapes"),
            };
            return Ok(Some((name.into(), value)));
        }

        let Some(name) = reader.key(is_first)? else {
            return Ok(None);
        };
        Ok(Some((name, Self::read(text, reader)?)))
    }

    fn read(text: &'a str, reader: &mut Reader<'a>) -> Result<Self, json::Error> {
        let start = reader.position();
        let mut is_first = true;
        Ok(match reader.token()? {
            Token::Null => Self::Null,
            Token::Boolean(truth) => Self::Boolean(truth),
            Token::Number(digits) => Self::Number(digits),
            Token::String(Cow::Borrowed(content)) => Self::PlainString(content),
            Token::String(Cow::Owned(_)) => Self::Other(&text[start..reader.position()]),
            Token::Array => {
                while reader.element(&mut is_first)? {
                    reader.skip()?;
                }
                Self::Other(&text[start..reader.position()])
            }
            Token::Object => {
                while reader.key(&mut is_first)?.is_some() {
                    reader.skip()?;
                }
                Self::Object(&text[start..reader.position()])
            }
        })
    }
}

/// Returns the JSON of a value as the decoder opens it, or `None` if it is no text.
pub fn document(bytes: &[u8]) -> Option<Cow<'_, str>> {
    match Envelope::parse(bytes) {
        Some(envelope) => Some(unquoted_line(envelope.payload().ok()?).into()),
        None => Some(without_byte_order_mark(str::from_utf8(bytes).ok()?).into()),
    }
}

/// Returns the content of a payload that is a string, and any other as it is. Connectors such as
/// `FileStreamSource` put each line of JSON into a string.
pub(crate) fn unquoted_line(payload: String) -> String {
    if payload.starts_with('"')
        && let Ok(Json::String(line)) = Json::parse(&payload)
    {
        return without_byte_order_mark(&line).to_owned();
    }
    payload
}

/// The first line of a file from Windows may begin with this mark.
#[inline]
pub(crate) fn without_byte_order_mark(text: &str) -> &str {
    text.strip_prefix('\u{feff}').unwrap_or(text)
}

/// Returns `rowtime`.
pub fn time(record: &InputRecord) -> Value {
    match record.timestamp {
        ..0 => Value::Null,
        millis => Value::Timestamp(millis.saturating_mul(1000)),
    }
}

/// Returns `rowheaders`.
pub fn headers(headers: &streams::Headers) -> Value {
    let members = headers.iter().map(|(name, value)| {
        let value = value.as_deref().map_or_else(query::Json::null, json_string);
        (printable(name.as_bytes()), value)
    });
    Value::Jsonb(grouped_object(members))
}

/// Returns an object. A name that comes several times has an array of its values.
pub fn grouped_object(members: impl IntoIterator<Item = (String, query::Json)>) -> query::Json {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (name, value) in members {
        groups.entry(name).or_default().push(value);
    }

    let entries = groups
        .into_iter()
        .map(|(name, mut values)| match values.len() {
            1 => (name, values.remove(0)),
            _ => (name, query::Json::array(values)),
        });
    query::Json::object(entries)
}

/// Returns any bytes as a string of `jsonb`. `rowvalue` is one if the value is no JSON.
pub fn json_string(bytes: &[u8]) -> query::Json {
    query::Json::string(&printable(bytes))
}

/// Returns text as it is, and other bytes in the form of `bytea`.
pub fn printable(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => text.to_owned(),
        _ => Value::Bytes(bytes.into()).to_text(Type::Bytea, &Zone::utc()),
    }
}
