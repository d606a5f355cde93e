//! The functions and operators of regular expressions.
mod dialect;

use super::{Call, Entries, adapter::strict};
use crate::{
    Error, Result, Value,
    error::{error, fail},
};
use fancy_regex::{Captures, Regex, RegexBuilder};
use std::{fmt::Display, ops::Range, sync::Arc};

const MAX_CACHED: usize = 32;
const MAX_PATTERN_BYTES: usize = 32 << 10;
const MAX_COMPILED_BYTES: usize = 4 << 20;

/// The patterns that an execution has compiled.
pub(super) type Cache = Vec<CachedRegex>;

pub(super) struct CachedRegex {
    pattern: String,
    flags: String,
    regex: Arc<Regex>,
}

/// Stored plans name a function by all its parameters, so longer forms are overloads of their own.
pub(super) const FUNCTIONS: Entries = &[
    ("~(T, text) bool for text bpchar", strict!(is_match)),
    ("regexp_like(text, text, text?) bool", strict!(regexp_like)),
    ("!~(T, text) bool for text bpchar", strict!(is_no_match)),
    (
        "~*(T, text) bool for text bpchar",
        strict!(is_match_ignoring_case),
    ),
    (
        "!~*(T, text) bool for text bpchar",
        strict!(is_no_match_ignoring_case),
    ),
    ("substring(text, text) text", strict!(substring)),
    (
        "regexp_substr(text, text) text; regexp_substr(text, text, int4, int4?, text?, int4?) text",
        strict!(regexp_substr),
    ),
    (
        "regexp_match(text, text, text?) text[]",
        strict!(regexp_match),
    ),
    (
        "regexp_matches(text, text, text?) setof text[]",
        strict!(regexp_matches),
    ),
    (
        "regexp_instr(text, text) int4; \
         regexp_instr(text, text, int4, int4?, int4?, text?, int4?) int4",
        strict!(regexp_instr),
    ),
    (
        "regexp_count(text, text) int4; regexp_count(text, text, int4, text?) int4",
        strict!(regexp_count),
    ),
    (
        "regexp_replace(text, text, text, text?) text",
        strict!(regexp_replace),
    ),
    (
        "regexp_replace(text, text, text, int4, int4?, text?) text",
        strict!(regexp_replace_from),
    ),
    (
        "regexp_split_to_array(text, text, text?) text[]",
        strict!(regexp_split),
    ),
    (
        "regexp_split_to_table(text, text, text?) setof text",
        strict!(regexp_split),
    ),
];

fn is_match(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    regexp_like(call, text, pattern, None)
}

fn is_no_match(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    Ok(!is_match(call, text, pattern)?)
}

fn is_match_ignoring_case(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    regexp_like(call, text, pattern, Some("i"))
}

fn is_no_match_ignoring_case(call: &Call<'_>, text: &str, pattern: &str) -> Result<bool> {
    Ok(!is_match_ignoring_case(call, text, pattern)?)
}

pub(super) fn regexp_like(
    call: &Call<'_>,
    text: &str,
    pattern: &str,
    flags: Option<&str>,
) -> Result<bool> {
    let regex = compile(call, pattern, reject_global(call, flags)?)?;
    regex.is_match(text).map_err(|cause| invalid(&cause))
}

/// Returns the first group of the first match, or the whole match if the pattern has no group.
fn substring(call: &Call<'_>, text: &str, pattern: &str) -> Result<Option<Value>> {
    let found = first_match(call, text, pattern, "")?;
    Ok(found.map(|found| groups(&found).items()[0].clone()))
}

/// The further arguments are `start, n, flags, subexpr`.
fn regexp_substr<'t>(call: &Call<'_>, text: &'t str) -> Result<Option<&'t str>> {
    Ok(locate(call, 4)?.map(|range| &text[range]))
}

fn regexp_match(
    call: &Call<'_>,
    text: &str,
    pattern: &str,
    flags: Option<&str>,
) -> Result<Option<Value>> {
    let found = first_match(call, text, pattern, reject_global(call, flags)?)?;
    Ok(found.as_ref().map(groups))
}

fn regexp_matches(
    call: &Call<'_>,
    text: &str,
    pattern: &str,
    flags: Option<&str>,
) -> Result<Value> {
    let all = matches(call, text, pattern, flags.unwrap_or(""))?;
    call.session
        .collect(&mut all.map(|found| Ok(groups(&found?))))
}

/// Returns the position of a match in characters from 1, or 0. The further arguments are
/// `start, n, endoption, flags, subexpr`.
fn regexp_instr(call: &Call<'_>, text: &str) -> Result<usize> {
    let wants_end = option(call.get(4), "endoption", 0..2)? == 1;
    Ok(locate(call, 5)?.map_or(0, |range| {
        let offset = if wants_end { range.end } else { range.start };
        text[..offset].chars().count() + 1
    }))
}

/// Finds the bytes that `regexp_substr` or `regexp_instr` asks for.
fn locate(call: &Call<'_>, flags_index: usize) -> Result<Option<Range<usize>>> {
    let text = call[0].as_str();
    let start = start_offset(text, call.get(2))?;
    let number = option(call.get(3), "n", 1..i64::MAX)?;
    let group = option(call.get(flags_index + 1), "subexpr", 0..i64::MAX)?;
    let flags = with_global(call, call.get(flags_index).map(Value::as_str))?;

    let mut all = matches_from(call, text, call[1].as_str(), &flags, start)?;
    for skipped in all.by_ref().take(number - 1) {
        skipped?;
    }
    Ok(all.next().transpose()?.and_then(|found| {
        // Without groups, the whole match counts as the first.
        let group = if found.len() == 1 && group == 1 {
            0
        } else {
            group
        };
        found.get(group).map(|it| it.start()..it.end())
    }))
}

/// The further arguments are `start, flags`.
fn regexp_count(call: &Call<'_>, text: &str, pattern: &str) -> Result<usize> {
    let start = start_offset(text, call.get(2))?;
    let flags = with_global(call, call.get(3).map(Value::as_str))?;

    let mut count = 0;
    for found in matches_from(call, text, pattern, &flags, start)? {
        call.session.step()?;
        found?;
        count += 1;
    }
    Ok(count)
}

/// Returns an optional number, whose default is its minimum.
fn option(argument: Option<&Value>, name: &str, allowed: Range<i64>) -> Result<usize> {
    let number = argument.map_or(allowed.start, Value::as_int);
    if !allowed.contains(&number) {
        fail!(
            INVALID_PARAMETER_VALUE,
            "invalid value for parameter \"{name}\": {number}"
        );
    }
    Ok(number as usize)
}

/// Returns the offset of the character at which a search starts, unless that is beyond the end.
fn start_offset(text: &str, start: Option<&Value>) -> Result<Option<usize>> {
    let mut offsets = text
        .char_indices()
        .map(|(offset, _)| offset)
        .chain([text.len()]);
    Ok(offsets.nth(option(start, "start", 1..i64::MAX)? - 1))
}

fn regexp_replace(
    call: &Call<'_>,
    text: &str,
    pattern: &str,
    replacement: &str,
    flags: Option<&str>,
) -> Result<String> {
    let all = matches(call, text, pattern, flags.unwrap_or(""))?;
    replace(call, text, all, replacement)
}

/// The further arguments are `start, n, flags`. If `n` is 0, it replaces all matches.
fn regexp_replace_from(
    call: &Call<'_>,
    text: &str,
    pattern: &str,
    replacement: &str,
) -> Result<String> {
    let start = start_offset(text, call.get(3))?;
    let number = call
        .get(4)
        .map_or(Ok(1), |it| option(Some(it), "n", 0..i64::MAX))?;
    let flags = format!("g{}", call.get(5).map_or("", Value::as_str));

    let mut all = matches_from(call, text, pattern, &flags, start)?;
    for skipped in all.by_ref().take(number.saturating_sub(1)) {
        skipped?;
    }
    let count = if number == 0 { usize::MAX } else { 1 };
    replace(call, text, all.take(count), replacement)
}

fn replace<'t>(
    call: &Call<'_>,
    text: &'t str,
    all: impl Iterator<Item = Result<Captures<'t, str>>>,
    replacement: &str,
) -> Result<String> {
    let mut out = String::new();
    let mut copied_end = 0;

    for found in all {
        let found = found?;
        let matched = span(&found);
        out.push_str(&text[copied_end..matched.start]);
        append_replacement(call, &mut out, replacement, &found)?;
        copied_end = matched.end;
    }

    Ok(out + &text[copied_end..])
}

/// Appends a replacement, in which `\1` to `\9` stand for groups and `\&` for the whole match.
fn append_replacement(
    call: &Call<'_>,
    out: &mut String,
    replacement: &str,
    found: &Captures<'_, str>,
) -> Result<()> {
    let mut rest = replacement;
    while let Some((literal, after)) = rest.split_once('\\') {
        let (part, consumed) = match after.bytes().next() {
            Some(digit @ b'1'..=b'9') => (group(found, (digit - b'0').into()), 1),
            Some(b'&') => (group(found, 0), 1),
            Some(b'\\') => (Some("\\"), 1),
            _ => (Some("\\"), 0),
        };

        out.push_str(literal);
        call.append(out, part.unwrap_or(""))?;
        rest = &after[consumed..];
    }
    call.append(out, rest)
}

fn regexp_split(
    call: &Call<'_>,
    text: &str,
    pattern: &str,
    flags: Option<&str>,
) -> Result<Vec<Value>> {
    let flags = with_global(call, flags)?;
    let mut parts = Vec::new();
    let mut part_start = 0;

    for found in matches(call, text, pattern, &flags)? {
        // An empty match does not split at either end of the text, nor right after another match.
        let separator = span(&found?);
        if separator.start < text.len() && separator.end > part_start {
            call.check_size(2 * size_of_val(parts.as_slice()))?;
            parts.push(Value::text(&text[part_start..separator.start]));
            part_start = separator.end;
        }
    }

    parts.push(text[part_start..].into());
    Ok(parts)
}

/// Returns the flags of a function that always looks for all matches.
fn with_global(call: &Call<'_>, flags: Option<&str>) -> Result<String> {
    Ok(format!("g{}", reject_global(call, flags)?))
}

/// Returns the flags of a function for which `g` makes no sense.
fn reject_global<'f>(call: &Call<'_>, flags: Option<&'f str>) -> Result<&'f str> {
    let flags = flags.unwrap_or("");
    if flags.contains('g') {
        fail!(
            INVALID_PARAMETER_VALUE,
            "{}() does not support the \"global\" option",
            call.expr.function().name
        );
    }
    Ok(flags)
}

fn first_match<'t>(
    call: &Call<'_>,
    text: &'t str,
    pattern: &str,
    flags: &str,
) -> Result<Option<Captures<'t, str>>> {
    matches(call, text, pattern, flags)?.next().transpose()
}

/// Returns the first match, or all with the flag `g`. An empty match may directly follow another
/// match.
fn matches<'t>(
    call: &Call<'_>,
    text: &'t str,
    pattern: &str,
    flags: &str,
) -> Result<impl Iterator<Item = Result<Captures<'t, str>>> + use<'t>> {
    matches_from(call, text, pattern, flags, Some(0))
}

fn matches_from<'t>(
    call: &Call<'_>,
    text: &'t str,
    pattern: &str,
    flags: &str,
    mut position: Option<usize>,
) -> Result<impl Iterator<Item = Result<Captures<'t, str>>> + use<'t>> {
    let regex = compile(call, pattern, flags)?;
    let is_global = flags.contains('g');

    Ok(std::iter::from_fn(move || {
        let found = regex
            .captures_from_pos(text, position.take()?)
            .map_err(|cause| invalid(&cause))
            .transpose()?;

        if is_global && let Ok(Range { start, end }) = found.as_ref().map(span) {
            // After an empty match the search skips a character, or it would never end.
            position = if start < end {
                Some(end)
            } else {
                text[end..].chars().next().map(|next| end + next.len_utf8())
            };
        }
        Some(found)
    }))
}

fn invalid(cause: &dyn Display) -> Error {
    error!(
        INVALID_REGULAR_EXPRESSION,
        "invalid regular expression: {cause}"
    )
}

/// Compiles a pattern, or takes it from the cache.
fn compile(call: &Call<'_>, pattern: &str, flags: &str) -> Result<Arc<Regex>> {
    let mut cache = call.session.regexes.borrow_mut();
    let is_same = |cached: &&CachedRegex| cached.pattern == pattern && cached.flags == flags;
    if let Some(cached) = cache.iter().find(is_same) {
        return Ok(Arc::clone(&cached.regex));
    }

    if pattern.len() + flags.len() > MAX_PATTERN_BYTES {
        return Err(invalid(&format_args!(
            "it has more than {MAX_PATTERN_BYTES} bytes"
        )));
    }

    call.session.environment.check_interrupt()?;
    let regex = Arc::new(
        RegexBuilder::new(&dialect::translate(pattern, flags)?)
            .delegate_size_limit(MAX_COMPILED_BYTES)
            .build()
            .map_err(|cause| invalid(&cause))?,
    );

    // A full cache replaces only its last entry, so the patterns that came first stay.
    cache.truncate(MAX_CACHED - 1);
    cache.push(CachedRegex {
        pattern: pattern.to_owned(),
        flags: flags.to_owned(),
        regex: Arc::clone(&regex),
    });
    Ok(regex)
}

fn group<'t>(found: &Captures<'t, str>, index: usize) -> Option<&'t str> {
    found.get(index).map(|group| group.as_str())
}

fn span(found: &Captures<'_, str>) -> Range<usize> {
    found
        .get(0)
        .map_or(0..0, |whole| whole.start()..whole.end())
}

/// The groups, or the whole match if the pattern has none.
fn groups(found: &Captures<'_, str>) -> Value {
    let indexes = if found.len() > 1 {
        1..found.len()
    } else {
        0..1
    };
    Value::array(indexes.map(|index| group(found, index).into()).collect())
}
