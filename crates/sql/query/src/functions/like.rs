//! `LIKE`, and the translation of `SIMILAR TO` into a regular expression.
//!
//! The parser turns `LIKE` into the operator `~~`, `ILIKE` into `~~*`, and an `ESCAPE` clause into
//! a call of `like_escape`.
use super::{Call, Entries, adapter::strict, string::lowercase};
use crate::{Result, error::fail};
use sql_values::shared::{
    like::{DANGLING_ESCAPE, matches},
    similar::{RegexSyntax, to_regex},
};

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

/// Rewrites a pattern so that its escape character is the backslash.
fn like_escape(pattern: &str, escape: &str) -> Result<String> {
    let escape = escape_character(escape)?;
    let mut characters = pattern.chars();
    let mut out = String::new();
    while let Some(next) = characters.next() {
        match next {
            _ if Some(next) == escape => {
                out.push('\\');
                out.extend(characters.next());
            }
            '\\' => out.push_str("\\\\"),
            _ => out.push(next),
        }
    }
    Ok(out)
}

/// Returns the regular expression for a pattern of `SIMILAR TO`.
fn similar_to_escape(pattern: &str, escape: Option<&str>) -> Result<String> {
    let escape = escape_character(escape.unwrap_or("\\"))?;
    match to_regex(pattern, escape, RegexSyntax::Posix) {
        Ok(regex) => Ok(format!("^(?:{regex})$")),
        Err(reason) => fail!(INVALID_REGULAR_EXPRESSION, "{reason}"),
    }
}

fn escape_character(escape: &str) -> Result<Option<char>> {
    if escape.chars().count() > 1 {
        fail!(
            INVALID_ESCAPE_SEQUENCE,
            "the escape string \"{escape}\" has more than one character"
        );
    }
    Ok(escape.chars().next())
}
