//! Functions of URLs.
use super::{Call, Function, form, function};
use crate::eval::RowError;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use schema::data::Value;
use std::borrow::Cow;

type Result = std::result::Result<Value, RowError>;

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, body: super::Scalar| {
        function(
            "URL",
            name,
            about,
            vec![form("(url STRING) -> STRING", body)],
        )
    };
    vec![
        define(
            "URL_DECODE_PARAM",
            "Decodes a URL-encoded string.",
            |call| Ok(decode(call.text(0)?, true)?.into()),
        ),
        define("URL_ENCODE_PARAM", "URL-encodes a string.", |call| {
            Ok(encode(call.text(0)?).into())
        }),
        define(
            "URL_EXTRACT_FRAGMENT",
            "The fragment of a URL, after the #.",
            |call| part(call, |url| url.fragment),
        ),
        define("URL_EXTRACT_HOST", "The host of a URL.", |call| {
            part(call, |url| url.host)
        }),
        function(
            "URL",
            "URL_EXTRACT_PARAMETER",
            "The value of a query parameter of a URL.",
            vec![form("(url STRING, parameter STRING) -> STRING", parameter)],
        ),
        define("URL_EXTRACT_PATH", "The path of a URL.", |call| {
            part(call, |url| Some(url.path))
        }),
        function(
            "URL",
            "URL_EXTRACT_PORT",
            "The port of a URL. NULL if it names none.",
            vec![form("(url STRING) -> INTEGER", |call| {
                let port = Url::parse(call.text(0)?)?
                    .port
                    .and_then(|port| port.parse().ok());
                Ok(port.map_or(Value::Null, Value::Int32))
            })],
        ),
        define(
            "URL_EXTRACT_PROTOCOL",
            "The scheme of a URL, such as https.",
            |call| part(call, |url| url.scheme),
        ),
        define(
            "URL_EXTRACT_QUERY",
            "The query string of a URL, after the ?.",
            |call| part(call, |url| url.query),
        ),
    ]
}

/// The parts of a URL by RFC 3986.
struct Url<'a> {
    scheme: Option<&'a str>,
    host: Option<&'a str>,
    port: Option<&'a str>,
    path: &'a str,
    query: Option<&'a str>,
    fragment: Option<&'a str>,
}

impl<'a> Url<'a> {
    fn parse(text: &'a str) -> std::result::Result<Self, RowError> {
        let forbidden = |c: char| {
            c.is_whitespace() || matches!(c, '<' | '>' | '"' | '{' | '}' | '|' | '\\' | '^' | '`')
        };
        if let Some(index) = text.find(forbidden) {
            return Err(format!(
                "URL input has invalid syntax: Illegal character at index {index}: {text}"
            )
            .into());
        }

        let split = |text: &'a str, mark| match text.split_once(mark) {
            Some((before, behind)) => (before, Some(behind)),
            None => (text, None),
        };
        let (rest, fragment) = split(text, '#');
        let (rest, query) = split(rest, '?');
        let named = |scheme: &&str| {
            scheme.starts_with(|c: char| c.is_ascii_alphabetic())
                && scheme
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'))
        };
        let (scheme, rest) = match rest.split_once(':').filter(|(scheme, _)| named(scheme)) {
            Some((scheme, rest)) => (Some(scheme), rest),
            None => (None, rest),
        };

        let Some(rest) = rest.strip_prefix("//") else {
            return Ok(Self {
                scheme,
                host: None,
                port: None,
                path: rest,
                query,
                fragment,
            });
        };

        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let server = authority
            .rsplit_once('@')
            .map_or(authority, |(_, server)| server);
        let colon = server
            .rfind(':')
            .filter(|colon| server[*colon..].find(']').is_none());
        let (host, port) = match colon {
            Some(colon) => (&server[..colon], Some(&server[colon + 1..])),
            None => (server, None),
        };
        Ok(Self {
            scheme,
            host: Some(host).filter(|host| !host.is_empty()),
            port,
            path,
            query,
            fragment,
        })
    }
}

fn part(call: &Call<'_>, part: for<'a> fn(Url<'a>) -> Option<&'a str>) -> Result {
    match part(Url::parse(call.text(0)?)?) {
        Some(text) => Ok(decode(text, false)?.into()),
        None => Ok(Value::Null),
    }
}

fn parameter(call: &mut Call<'_>) -> Result {
    let wanted = call.text(1)?;
    let Some(query) = Url::parse(call.text(0)?)?.query else {
        return Ok(Value::Null);
    };
    for pair in query.split('&') {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        if decode(name, false)? == wanted {
            return Ok(decode(value, false)?.into());
        }
    }
    Ok(Value::Null)
}

fn decode(text: &str, plus_is_space: bool) -> std::result::Result<String, RowError> {
    let is_escape = |rest: &str| {
        rest.as_bytes()
            .get(..2)
            .is_some_and(|it| it.iter().all(u8::is_ascii_hexdigit))
    };
    if !text.split('%').skip(1).all(is_escape) {
        return Err(format!("Illegal hex characters in escape (%) pattern: {text}").into());
    }
    let text = if plus_is_space {
        Cow::Owned(text.replace('+', " "))
    } else {
        Cow::Borrowed(text)
    };
    Ok(percent_decode_str(&text).decode_utf8_lossy().into_owned())
}

/// Encodes as Java's `URLEncoder` does.
fn encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'*')
        .remove(b' ');
    utf8_percent_encode(text, ESCAPED)
        .to_string()
        .replace(' ', "+")
}
