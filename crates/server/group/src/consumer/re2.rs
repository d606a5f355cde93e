//! Compiles regular expressions in the syntax of RE2, which is what consumers subscribe with.
//!
//! The `regex` crate has the same design: matching takes time linear in the text, and there is no
//! backtracking. Its syntax differs in a few places, which are rewritten here: `\Q...\E`, a `{`
//! that begins no repetition, `\<` and `\>`, and `[`, `-`, `&` and `~` inside a class. A pattern
//! must match the whole name of a topic.

use crate::Failure;
use regex::bytes::{Regex, RegexBuilder};

/// Largest count of a repetition, as in RE2.
const MAX_REPETITIONS: u32 = 1000;
/// Largest compiled pattern. It bounds the memory of a search, and the time for one topic.
const MAX_COMPILED_BYTES: usize = 2 << 20;
/// Longest part of a pattern that an error repeats, in characters.
const MAX_SHOWN_LENGTH: usize = 200;

/// Why a pattern cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("{0}")]
    Syntax(String),
    #[error(
        "it compiles to more than {MAX_COMPILED_BYTES} bytes; use fewer or smaller repetitions"
    )]
    TooLarge,
    #[error("a `)` has no `(` before it")]
    Unopened,
    #[error("a `{0}` has no `{1}` after it")]
    Unclosed(char, char),
    #[error("it ends with a backslash")]
    TrailingBackslash,
    #[error("back references are not supported")]
    BackReference,
    #[error("the largest count of a repetition is {MAX_REPETITIONS}")]
    TooManyRepetitions,
}

/// Checks that a pattern is valid and not too large. That can take milliseconds, so call it off the
/// shard.
pub fn check_pattern(pattern: &str) -> Result<(), Failure> {
    compile(pattern).map(drop).map_err(|problem| {
        let shown: String = pattern.chars().take(MAX_SHOWN_LENGTH).collect();
        let rest = if shown.len() < pattern.len() {
            "..."
        } else {
            ""
        };
        Failure::InvalidPattern(format!(
            "`{shown}{rest}` is not a usable regular expression of RE2: {problem}"
        ))
    })
}

pub(super) fn compile(pattern: &str) -> Result<Regex, Error> {
    let whole = format!(r"\A(?:{})\z", translate(pattern)?);
    let build = |unicode| {
        RegexBuilder::new(&whole)
            .unicode(unicode)
            .octal(true)
            .size_limit(MAX_COMPILED_BYTES)
            .build()
    };

    // Names of topics are ASCII, and classes of ASCII are much smaller. But `\pL` needs Unicode.
    let built = match build(false) {
        Err(regex::Error::Syntax(_)) => build(true),
        built => built,
    };
    built.map_err(|error| match error {
        regex::Error::Syntax(text) => {
            Error::Syntax(text.rsplit("error: ").next().unwrap_or_default().to_owned())
        }
        _ => Error::TooLarge,
    })
}

fn translate(pattern: &str) -> Result<String, Error> {
    let mut rest = pattern;
    let mut out = String::new();
    let mut depth = 0_usize;
    while let Some(first) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix(r"\Q") {
            let (literal, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            out += &regex::escape(literal);
            rest = after;
            continue;
        }

        match first {
            '\\' => out += take_escape(&mut rest)?,
            '[' => translate_class(&mut rest, &mut out)?,
            '{' => out += take_repetition(&mut rest)?,
            _ => {
                match first {
                    '(' => depth += 1,
                    // It would close the group that the whole pattern is put into.
                    ')' => depth = depth.checked_sub(1).ok_or(Error::Unopened)?,
                    _ => {}
                }
                out += take(&mut rest, first.len_utf8());
            }
        }
    }
    Ok(out)
}

fn take<'a>(rest: &mut &'a str, length: usize) -> &'a str {
    let (taken, after) = rest.split_at(length);
    *rest = after;
    taken
}

/// Takes a backslash and what belongs to it.
fn take_escape<'a>(rest: &mut &'a str) -> Result<&'a str, Error> {
    let mut after = rest[1..].chars();
    let escaped = after.next().ok_or(Error::TrailingBackslash)?;
    let length = match (escaped, after.next()) {
        ('p' | 'P' | 'x', Some('{')) => rest.find('}').ok_or(Error::Unclosed('{', '}'))? + 1,
        ('p' | 'P', Some(name)) => 2 + name.len_utf8(),
        ('1'..='7', Some('0'..='7')) => 3,
        ('1'..='9', _) => return Err(Error::BackReference),
        _ => 1 + escaped.len_utf8(),
    };
    let escape = take(rest, length);
    Ok(if matches!(escaped, '<' | '>') {
        &escape[1..]
    } else {
        escape
    })
}

/// Takes `{n}`, `{n,}` or `{n,m}`. Any other `{` stands for itself.
fn take_repetition<'a>(rest: &mut &'a str) -> Result<&'a str, Error> {
    let length = rest[1..]
        .find(|c: char| !c.is_ascii_digit() && c != ',')
        .map_or(0, |end| end + 2);
    let counts = rest
        .get(..length)
        .and_then(|text| text.strip_prefix('{')?.strip_suffix('}'));

    match counts
        .filter(|counts| counts.starts_with(|c| c != ',') && counts.matches(',').count() <= 1)
    {
        None => {
            take(rest, 1);
            Ok(r"\{")
        }
        Some(counts) => {
            let is_allowed = |count: &str| {
                count.is_empty() || count.parse().is_ok_and(|n: u32| n <= MAX_REPETITIONS)
            };
            if !counts.split(',').all(is_allowed) {
                return Err(Error::TooManyRepetitions);
            }
            Ok(take(rest, length))
        }
    }
}

fn translate_class(rest: &mut &str, out: &mut String) -> Result<(), Error> {
    let length = if rest.starts_with("[^") { 2 } else { 1 };
    out.push_str(take(rest, length));
    // A `]` that comes first stands for itself.
    let mut is_first = true;
    while std::mem::take(&mut is_first) || !rest.starts_with(']') {
        let begins_range = translate_class_item(rest, out)?;
        if begins_range && rest.starts_with('-') && !rest.starts_with("-]") {
            out.push_str(take(rest, 1));
            translate_class_item(rest, out)?;
        }
    }
    out.push_str(take(rest, 1));
    Ok(())
}

/// Returns whether the item is a single character.
fn translate_class_item(rest: &mut &str, out: &mut String) -> Result<bool, Error> {
    let first = rest.chars().next().ok_or(Error::Unclosed('[', ']'))?;
    if let Some(name) = rest.strip_prefix("[:") {
        let after = name.trim_start_matches(|c: char| c == '^' || c.is_ascii_lowercase());
        if after.starts_with(":]") {
            let length = rest.len() - after.len() + 2;
            out.push_str(take(rest, length));
            return Ok(false);
        }
    }

    if first == '\\' {
        let is_class = rest[1..].starts_with(['d', 'D', 's', 'S', 'w', 'W', 'p', 'P']);
        out.push_str(take_escape(rest)?);
        return Ok(!is_class);
    }

    out.push_str(&regex::escape(take(rest, first.len_utf8())));
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names_as_in_re2() {
        for (pattern, name, expected) in [
            ("orders", "orders", true),
            ("orders", "orders-eu", false),
            ("a|b", "ab", false),
            ("(^orders.*)|(^b)", "orders-eu", true),
            (r"\Qa.b\E.*", "a.b-1", true),
            (r"\Qa.b", "axb", false),
            (r"[\w-.]+", "a-b.c", true),
            (r"[a-c-_]+", "a-_", true),
            (r"[a&&b]", "a", true),
            (r"[+--]", "-", true),
            (r"[[a]", "a", true),
            (r"[]a]", "a", true),
            (r"[^]a]", "b", true),
            (r"[[:digit:]-]+", "1-2", true),
            (r"\pL\p{Ll}+", "Abc", true),
            (r"(?i)orders", "ORDERS", true),
            (r"(?P<n>a){2,3}", "aaa", true),
            (r"a{,2}", "aa", false),
            (r"a|{x}", "a", true),
            (r"\<a", "a", false),
            (r"\141\x62\x{63}", "abc", true),
            (r"\w{1000}", "a", false),
            ("(a*)*b", &"a".repeat(249), false),
        ] {
            let regex = compile(pattern).unwrap_or_else(|problem| panic!("{pattern}: {problem}"));
            assert_eq!(
                regex.is_match(name.as_bytes()),
                expected,
                "{pattern} on {name}"
            );
        }
    }

    #[test]
    fn a_bad_pattern_is_refused_with_the_reason() {
        for (pattern, expected) in [
            ("(a", "unclosed group"),
            ("a)(b", "has no `(`"),
            ("[a", "has no `]`"),
            ("a\\", "backslash"),
            (r"(a)\1", "back references"),
            ("(?=a)a", "look-around"),
            ("*", "repetition"),
            ("a{1001}", "1000"),
            ("a{99999999999}", "1000"),
            ("((a{1000}){1000}){1000}", "compiles to more than"),
            (
                &format!("{}{}", "(".repeat(10_000), ")".repeat(10_000)),
                "nested",
            ),
        ] {
            let message = check_pattern(pattern).expect_err(pattern).to_string();
            assert!(
                message.contains(expected) && message.len() < 400,
                "{message}"
            );
        }
    }

    proptest::proptest! {
        #[test]
        fn no_pattern_panics(pattern in r"[\\\[\]{}():^,\-&QEpxé1a]{0,12}") {
            drop(check_pattern(&pattern));
        }
    }
}
