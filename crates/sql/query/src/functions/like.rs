//! `LIKE`, and the translation of `SIMILAR TO` into a regular expression.
//!
//! The parser turns `LIKE` into the operator `~~`, `ILIKE` into `~~*`, and an `ESCAPE` clause into
//! a call of `like_escape`.
use super::{Call, Entries, adapter::strict, string::lowercase};
use crate::{Result, error::fail};
use sql_plan::shared::like::{DANGLING_ESCAPE, matches};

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
fn like(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    match matches(text, pattern, Some('\\'), |read| {
        call.session.steps(read.len() / 16)
    })? {
        Some(is_match) => Ok(is_match),
        None => fail!(INVALID_ESCAPE_SEQUENCE, "{DANGLING_ESCAPE}"),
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
