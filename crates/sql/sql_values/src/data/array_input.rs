//! Reads array literals such as `{1,"a b",NULL}`.
use super::{Type, Value, Zone, input::MAX_ELEMENTS};
use crate::{
    Result,
    error::{error, fail},
};

pub(super) fn parse(text: &str, element: Type, zone: &Zone) -> Result<Value> {
    let malformed = || {
        error!(
            INVALID_TEXT_REPRESENTATION,
            "malformed array literal: \"{text}\""
        )
    };
    let inner = text
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'))
        .map(str::trim_ascii_start);

    // These look like `{{1},{2}}` and `[0:1]={1,2}`.
    if inner.map_or(text.contains("]={"), |inner| inner.starts_with('{')) {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "arrays with several dimensions or with bounds are not supported"
        );
    }

    let mut rest = inner.ok_or_else(malformed)?;
    let mut items = Vec::new();
    while !rest.is_empty() {
        if items.len() == MAX_ELEMENTS {
            fail!(
                PROGRAM_LIMIT_EXCEEDED,
                "an array literal has more than {MAX_ELEMENTS} elements"
            );
        }

        if !items.is_empty() {
            rest = rest
                .strip_prefix(',')
                .ok_or_else(malformed)?
                .trim_ascii_start();
        }

        let (item, length) = array_element(rest).ok_or_else(malformed)?;
        let is_null = rest[..length].trim_ascii().eq_ignore_ascii_case("null");
        items.push(if is_null {
            Value::Null
        } else {
            Value::parse(&item, element, zone)?
        });
        rest = rest[length..].trim_ascii_start();
    }
    Ok(Value::array(items))
}

/// Returns the first element, and the length of its text.
fn array_element(text: &str) -> Option<(String, usize)> {
    let is_quoted = text.starts_with('"');
    let mut item = String::new();
    let mut characters = text.char_indices().skip(is_quoted.into());
    // Trailing spaces are dropped, but not those up to the last escaped character.
    let mut escaped_end = 0;

    let length = loop {
        match (characters.next(), is_quoted) {
            (Some((_, '\\')), _) => {
                item.push(characters.next()?.1);
                escaped_end = item.len();
            }
            (Some((index, '"')), true) => return Some((item, index + 1)),
            (None, true) | (Some((_, '"' | '{' | '}')), false) => return None,
            (Some((index, ',')), false) => break index,
            (None, false) => break text.len(),
            (Some((_, next)), _) => item.push(next),
        }
    };

    item.truncate(item.trim_ascii_end().len().max(escaped_end));
    (length > 0).then_some((item, length))
}
