//! `LIKE`, `SIMILAR TO` and regular expressions.
use super::{Body::Strict, Call, Entries, session::count, string::lowercase};
use crate::{
    Error, Result, Value,
    error::{error, fail},
};
use fancy_regex::{Captures, Regex, RegexBuilder};
use std::{fmt::Display, sync::Arc};

/// Patterns, their flags, and their compiled forms.
pub(super) type Cache = Vec<(String, String, Arc<Regex>)>;

const MAX_CACHED: usize = 32;
const MAX_PATTERN_BYTES: usize = 32 << 10;
const MAX_COMPILED_BYTES: usize = 4 << 20;

pub(super) const FUNCTIONS: Entries = &[
    (
        "~~(T, text) bool for text bpchar",
        Strict(|c| Ok(like(c, c.text(0), c.text(1))?.into())),
    ),
    (
        "!~~(T, text) bool for text bpchar",
        Strict(|c| Ok((!like(c, c.text(0), c.text(1))?).into())),
    ),
    (
        "~~*(T, text) bool for text bpchar",
        Strict(|c| Ok(ilike(c)?.into())),
    ),
    (
        "!~~*(T, text) bool for text bpchar",
        Strict(|c| Ok((!ilike(c)?).into())),
    ),
    ("like_escape(text, text) text", Strict(like_escape)),
    (
        "similar_to_escape(text, text?) text",
        Strict(similar_to_escape),
    ),
    (
        "~(T, text) bool for text bpchar",
        Strict(|c| Ok(is_match(c, "")?.into())),
    ),
    (
        "regexp_like(text, text, text?) bool",
        Strict(|c| Ok(is_match(c, plain_flags(c, 2)?)?.into())),
    ),
    (
        "!~(T, text) bool for text bpchar",
        Strict(|c| Ok((!is_match(c, "")?).into())),
    ),
    (
        "~*(T, text) bool for text bpchar",
        Strict(|c| Ok(is_match(c, "i")?.into())),
    ),
    (
        "!~*(T, text) bool for text bpchar",
        Strict(|c| Ok((!is_match(c, "i")?).into())),
    ),
    (
        "substring(text, text) text",
        Strict(|c| first_match(c, |found| groups(found).items()[0].clone())),
    ),
    (
        "regexp_substr(text, text) text",
        Strict(|c| first_match(c, |found| group(found, 0).into())),
    ),
    (
        "regexp_match(text, text, text?) text[]",
        Strict(|c| first_match(c, groups)),
    ),
    (
        "regexp_matches(text, text, text?) setof text[]",
        Strict(|c| all_matches(c, c.text(2))),
    ),
    ("regexp_instr(text, text) int4", Strict(position)),
    (
        "regexp_count(text, text) int4",
        Strict(|c| count(all_matches(c, "g")?.items().len())),
    ),
    (
        "regexp_replace(text, text, text, text?) text",
        Strict(replace),
    ),
    (
        "regexp_split_to_array(text, text, text?) text[]",
        Strict(split),
    ),
    (
        "regexp_split_to_table(text, text, text?) setof text",
        Strict(split),
    ),
];

/// After a mismatch, the last `%` takes one more character. Earlier ones never need to.
fn like(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    let mut text = text.chars();
    let mut pattern = pattern.chars();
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
            (text, pattern) = (start.clone(), rest.clone());
        }
    }
}

fn ilike(call: &Call<'_>) -> Result<bool> {
    like(call, &lowercase(call.text(0)), &lowercase(call.text(1)))
}

/// Rewrites a pattern so that its escape character is the backslash. `convert` writes the other characters.
fn with_backslash(call: &Call<'_>, convert: &mut dyn FnMut(char, &mut String)) -> Result<String> {
    let escape = call.text_or(1, "\\");
    let mut characters = call.text(0).chars();
    let mut out = String::new();
    if escape.chars().count() > 1 {
        fail!(
            INVALID_ESCAPE_SEQUENCE,
            "the escape string \"{escape}\" has more than one character"
        );
    }

    while let Some(next) = characters.next() {
        match next {
            _ if escape.starts_with(next) => {
                out.extend(std::iter::once('\\').chain(characters.next()))
            }
            '\\' => out.push_str("\\\\"),
            _ => convert(next, &mut out),
        }
    }
    Ok(out)
}

fn like_escape(call: &Call<'_>) -> Result<Value> {
    with_backslash(call, &mut |next, out| out.push(next)).map(Value::from)
}

fn similar_to_escape(call: &Call<'_>) -> Result<Value> {
    let mut is_in_class = false;
    let regex = with_backslash(call, &mut |next, out| {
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
    // An escape at the end counts for nothing.
    let dangling = (regex.len() - regex.trim_end_matches('\\').len()) % 2;
    Ok(format!("^(?:{})$", &regex[..regex.len() - dangling]).into())
}

fn invalid(cause: &dyn Display) -> Error {
    error!(
        INVALID_REGULAR_EXPRESSION,
        "invalid regular expression: {cause}"
    )
}

/// Rewrites what PostgreSQL spells differently.
fn translate(pattern: &str, flags: &str) -> Result<String> {
    const SPELLINGS: [(&str, &str); 13] = [
        (r"\y", r"\b"),
        (r"\Y", r"\B"),
        (r"\m", r"\b(?=\w)"),
        (r"\M", r"\b(?<=\w)"),
        (r"\b", r"\x08"),
        (r"\B", r"\\"),
        (r"\Z", r"\z"),
        (r"\<", "<"),
        (r"\>", ">"),
        ("[:alpha:]", r"\p{Alphabetic}"),
        ("[:alnum:]", r"\p{Alphabetic}0-9"),
        ("[:upper:]", r"\p{Uppercase}"),
        ("[:lower:]", r"\p{Lowercase}"),
    ];

    let mut out = "(?s)".to_owned();
    let mut rest = pattern;
    let mut is_in_class = false;
    for flag in flags.chars() {
        out.push_str(match flag {
            'g' => "",
            'i' => "(?i)",
            'c' => "(?-i)",
            'n' | 'm' => "(?m-s)",
            's' => "(?s-m)",
            'x' => "(?x)",
            _ => fail!(
                INVALID_PARAMETER_VALUE,
                "invalid regular expression option: \"{flag}\""
            ),
        });
    }

    let is_by_line = flags.rfind(['n', 'm']) > flags.rfind('s');
    while let Some(next) = rest.chars().next() {
        if let Some((theirs, ours)) = SPELLINGS
            .iter()
            .find(|(theirs, _)| rest.starts_with(theirs) && (is_in_class || next != '['))
        {
            out.push_str(ours);
            rest = &rest[theirs.len()..];
            continue;
        }

        let mut length = next.len_utf8();
        match (next, is_in_class) {
            ('\\', _) => length = rest.ceil_char_boundary(2),
            ('[', true) if rest.starts_with("[:") => length = rest.find(']').unwrap_or(0) + 1,
            ('[' | '&' | '~', true) => out.push('\\'),
            ('[', false) if is_by_line && rest.starts_with("[^") => {
                // These two characters stand for themselves only at the start of a class.
                (is_in_class, rest) = (true, &rest[2..]);
                length = usize::from(rest.starts_with([']', '-']));
                out.push_str(if length == 0 { r"[^\n" } else { r"[^\n\" });
            }
            ('[', false) => {
                (is_in_class, length) = (
                    true,
                    ["[]", "[^]"]
                        .iter()
                        .find(|start| rest.starts_with(**start))
                        .map_or(1, |start| start.len()),
                );
            }
            (']', true) => is_in_class = false,
            _ => {}
        }

        out.push_str(&rest[..length]);
        rest = &rest[length..];
    }
    Ok(out)
}

/// Compiles the second argument.
fn regex(call: &Call<'_>, flags: &str) -> Result<Arc<Regex>> {
    let pattern = call.text(1);
    let mut cache = call.session.regexes.borrow_mut();
    if let Some((.., regex)) = cache
        .iter()
        .find(|entry| entry.0 == pattern && entry.1 == flags)
    {
        return Ok(Arc::clone(regex));
    }

    if pattern.len() + flags.len() > MAX_PATTERN_BYTES {
        return Err(invalid(&format_args!(
            "it has more than {MAX_PATTERN_BYTES} bytes"
        )));
    }

    call.session.environment.check_interrupt()?;
    let regex = Arc::new(
        RegexBuilder::new(&translate(pattern, flags)?)
            .delegate_size_limit(MAX_COMPILED_BYTES)
            .build()
            .map_err(|cause| invalid(&cause))?,
    );
    cache.truncate(MAX_CACHED - 1);
    cache.push((pattern.to_owned(), flags.to_owned(), Arc::clone(&regex)));
    Ok(regex)
}

fn is_match(call: &Call<'_>, flags: &str) -> Result<bool> {
    regex(call, flags)?
        .is_match(call.text(0))
        .map_err(|cause| invalid(&cause))
}

fn group<'t>(found: &Captures<'t, str>, index: usize) -> Option<&'t str> {
    found.get(index).map(|group| group.as_str())
}

fn span(found: &Captures<'_, str>) -> (usize, usize) {
    found
        .get(0)
        .map_or((0, 0), |whole| (whole.start(), whole.end()))
}

/// The groups, or the whole match if the pattern has none.
fn groups(found: &Captures<'_, str>) -> Value {
    Value::array(
        (usize::from(found.len() > 1)..found.len())
            .map(|index| group(found, index).into())
            .collect(),
    )
}

/// The first match, or all with the flag `g`. An empty match may directly follow another match.
fn matches<'a>(
    call: &Call<'a>,
    flags: &str,
) -> Result<impl Iterator<Item = Result<Captures<'a, str>>> + use<'a>> {
    let regex = regex(call, flags)?;
    let text = call.text(0);
    let is_global = flags.contains('g');
    let mut position = Some(0);
    Ok(std::iter::from_fn(move || {
        let found = regex
            .captures_from_pos(text, position.take()?)
            .map_err(|cause| invalid(&cause))
            .transpose()?;
        if is_global && let Ok((start, end)) = found.as_ref().map(span) {
            position = if start < end {
                Some(end)
            } else {
                text[end..].chars().next().map(|next| end + next.len_utf8())
            };
        }
        Some(found)
    }))
}

/// The flags of a function for which `g` makes no sense.
fn plain_flags<'a>(call: &Call<'a>, index: usize) -> Result<&'a str> {
    if call.text(index).contains('g') {
        fail!(
            INVALID_PARAMETER_VALUE,
            "{}() does not support the \"global\" option",
            call.expr.function().name
        );
    }
    Ok(call.text(index))
}

fn first_match(call: &Call<'_>, result: fn(&Captures<'_, str>) -> Value) -> Result<Value> {
    Ok(matches(call, plain_flags(call, 2)?)?
        .next()
        .transpose()?
        .as_ref()
        .map(result)
        .into())
}

fn position(call: &Call<'_>) -> Result<Value> {
    let found = matches(call, "")?.next().transpose()?;
    count(found.map_or(0, |found| {
        call.text(0)[..span(&found).0].chars().count() + 1
    }))
}

fn all_matches(call: &Call<'_>, flags: &str) -> Result<Value> {
    call.session
        .collect(&mut matches(call, flags)?.map(|found| Ok(groups(&found?))))
}

fn replace(call: &Call<'_>) -> Result<Value> {
    let text = call.text(0);
    let mut out = String::new();
    let mut copied = 0;
    for found in matches(call, call.text(3))? {
        let found = found?;
        let mut rest = call.text(2);
        out.push_str(&text[copied..span(&found).0]);
        copied = span(&found).1;
        while let Some((literal, after)) = rest.split_once('\\') {
            let (part, length) = match after.bytes().next() {
                Some(digit @ b'1'..=b'9') => (group(&found, (digit - b'0').into()), 1),
                Some(b'&') => (group(&found, 0), 1),
                next => (Some("\\"), usize::from(next == Some(b'\\'))),
            };
            out.push_str(literal);
            call.append(&mut out, part.unwrap_or(""))?;
            rest = &after[length..];
        }
        call.append(&mut out, rest)?;
    }
    Ok((out + &text[copied..]).into())
}

fn split(call: &Call<'_>) -> Result<Value> {
    let text = call.text(0);
    let mut parts = Vec::new();
    let mut copied = 0;
    for found in matches(call, &format!("g{}", plain_flags(call, 2)?))? {
        let (start, end) = span(&found?);
        if start < text.len() && end > copied {
            call.check_size(2 * size_of_val(parts.as_slice()))?;
            parts.push(Value::text(&text[copied..start]));
            copied = end;
        }
    }
    parts.push(text[copied..].into());
    Ok(Value::array(parts))
}
