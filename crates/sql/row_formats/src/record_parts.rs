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
        Self::scan_with_documents(text, |_| false, |name, value, _| visit(name, value))
    }

    /// Like [`Self::scan`]. An array or an object whose name `is_document` becomes a `jsonb` in the
    /// same pass, unless that type cannot hold it.
    #[inline]
    pub(crate) fn scan_with_documents(
        text: &'a str,
        is_document: impl Fn(&str) -> bool,
        mut visit: impl FnMut(Cow<'a, str>, Self, Option<query::Json>),
    ) -> Result<Self, json::Error> {
        let mut reader = Reader::from_text(text, &Dialect::SQL);
        if !text.trim_ascii_start().starts_with('{') {
            let range = reader.skip()?;
            reader.finish()?;
            return Ok(Self::of_checked(&text[range]));
        }

        reader.token()?;
        let mut is_first = true;
        loop {
            if let Some((name, token)) = reader.plain_member(&mut is_first) {
                visit(name.into(), Self::of_plain(&token), None);
                continue;
            }
            let Some(name) = reader.key(&mut is_first)? else {
                break;
            };

            let start = reader.position();
            let is_nested = text[start..].trim_ascii_start().starts_with(['{', '[']);
            let document = if is_nested && is_document(&name) {
                query::Json::read(text, &mut reader).ok()
            } else {
                None
            };
            if document.is_none() {
                reader.skip()?;
            }

            let value = text[start..reader.position()].trim_ascii_start();
            visit(name, Self::of_checked(value), document);
        }

        reader.finish()?;
        Ok(Self::Object(text))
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
    fn of_plain(token: &Token<'a>) -> Self {
        match *token {
            Token::Number(digits) => Self::Number(digits),
            Token::String(Cow::Borrowed(content)) => Self::PlainString(content),
            _ => unreachable!("a plain member is a number, or a string without escapes"),
        }
    }

    /// Takes the text of one valid value, without white space around it.
    fn of_checked(text: &'a str) -> Self {
        let is_plain = |byte: &u8| *byte >= b' ' && *byte != b'\\';
        match text.as_bytes() {
            b"null" => Self::Null,
            b"true" => Self::Boolean(true),
            b"false" => Self::Boolean(false),
            [b'{', ..] => Self::Object(text),
            [b'"', content @ .., b'"'] if content.iter().all(is_plain) => {
                Self::PlainString(&text[1..text.len() - 1])
            }
            [b'"' | b'[', ..] => Self::Other(text),
            _ => Self::Number(text),
        }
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
