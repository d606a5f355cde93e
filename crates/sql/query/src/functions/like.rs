//! `LIKE`, and the translation of `SIMILAR TO` into a regular expression.
//!
//! The parser turns `LIKE` into the operator `~~`, `ILIKE` into `~~*`, and an `ESCAPE` clause into
//! a call of `like_escape`.
use super::{Call, Entries, adapter::strict, string::lowercase};
use crate::{Result, error::fail};

pub(super) const FUNCTIONS: Entries = &[
    ("~~(T, text) bool for text bpchar", strict!(like)),
    ("!~~(T, text) bool for text bpchar", strict!(not_like)),
    ("~~*(T, text) bool for text bpchar", strict!(ilike)),
    ("!~~*(T, text) bool for text bpchar", strict!(not_ilike)),
    ("like_escape(text, text) text", strict!(like_escape)),
    (
        "similar_to_escape(text, text?) text",
        strict!(similar_to_escape),
    ),
];

/// Matches a text against a pattern whose escape character is the backslash.
///
/// After a mismatch, the last `%` takes one more character. Earlier ones never need to.
fn like(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    let mut text = text.chars();
    let mut pattern = pattern.chars();
    // The rest of the text and of the pattern after the last `%`.
    let mut retry = None;

    loop {
        let is_match = match pattern.next() {
            Some('%') if pattern.as_str().is_empty() => return Ok(true),
            Some('%') => {
                retry = Some((text.clone(), pattern.clone()));
                true
            }
            wanted if text.as_str().is_empty() => return Ok(wanted.is_none()),
            Some('\\') if pattern.as_str().is_empty() => {
                fail!(
                    INVALID_ESCAPE_SEQUENCE,
                    "LIKE pattern must not end with escape character"
                )
            }
            Some('\\') => text.next() == pattern.next(),
            wanted => text.next() == wanted || wanted == Some('_'),
        };

        if !is_match {
            let Some((start, rest)) = &mut retry else {
                return Ok(false);
            };
            call.session
                .steps((start.as_str().len() - text.as_str().len()) / 16)?;
            start.next();
            text = start.clone();
            pattern = rest.clone();
        }
    }
}

fn not_like(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    Ok(!like(call, text, pattern)?)
}

fn ilike(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    like(call, &lowercase(text), &lowercase(pattern))
}

fn not_ilike(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    Ok(!ilike(call, text, pattern)?)
}

fn like_escape(pattern: &str, escape: &str) -> Result<String> {
    with_backslash(pattern, escape, &mut |next, out| out.push(next))
}

/// Returns the regular expression for a pattern of `SIMILAR TO`.
fn similar_to_escape(pattern: &str, escape: Option<&str>) -> Result<String> {
    let escape = escape.unwrap_or("\\");
    let mut is_in_class = false;
    let regex = with_backslash(pattern, escape, &mut |next, out| {
        is_in_class = next == '[' || (is_in_class && next != ']');
        match next {
            _ if is_in_class => out.push(next),
            '%' => out.push_str(".*"),
            '_' => out.push('.'),
            '(' => out.push_str("(?:"),
            '.' | '^' | '$' => out.extend(['\\', next]),
            _ => out.push(next),
        }
    })?;

    // An escape character at the very end is ignored.
    let dangling = (regex.len() - regex.trim_end_matches('\\').len()) % 2;
    Ok(format!("^(?:{})$", &regex[..regex.len() - dangling]))
}

/// Rewrites a pattern so that its escape character is the backslash. `convert` writes the other
/// characters.
fn with_backslash(
    pattern: &str,
    escape: &str,
    convert: &mut dyn FnMut(char, &mut String),
) -> Result<String> {
    if escape.chars().count() > 1 {
        fail!(
            INVALID_ESCAPE_SEQUENCE,
            "the escape string \"{escape}\" has more than one character"
        );
    }

    let mut characters = pattern.chars();
    let mut out = String::new();
    while let Some(next) = characters.next() {
        match next {
            _ if escape.starts_with(next) => {
                out.push('\\');
                out.extend(characters.next());
            }
            '\\' => out.push_str("\\\\"),
            _ => convert(next, &mut out),
        }
    }
    Ok(out)
}
