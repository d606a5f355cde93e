//! Functions of strings. Positions count characters from 1.
use std::collections::BTreeSet;

/// Returns the number of characters.
pub fn length(text: &str) -> usize {
    text.chars().count()
}

/// Removes these characters, or else spaces, from both ends.
pub fn btrim<'t>(text: &'t str, characters: Option<&str>) -> &'t str {
    text.trim_matches(is_trimmed(characters))
}

/// The same for the start.
pub fn ltrim<'t>(text: &'t str, characters: Option<&str>) -> &'t str {
    text.trim_start_matches(is_trimmed(characters))
}

/// The same for the end.
pub fn rtrim<'t>(text: &'t str, characters: Option<&str>) -> &'t str {
    text.trim_end_matches(is_trimmed(characters))
}

/// Returns a test for the characters to trim, which by default are spaces.
fn is_trimmed(characters: Option<&str>) -> impl Fn(char) -> bool {
    /// Searching a longer list for each character would take quadratic time.
    const MAX_SEARCHED_BYTES: usize = 256;

    let characters = characters.unwrap_or(" ");
    let mut set = BTreeSet::<char>::new();
    if characters.len() > MAX_SEARCHED_BYTES {
        set.extend(characters.chars());
    }

    move |next| {
        if set.is_empty() {
            characters.contains(next)
        } else {
            set.contains(&next)
        }
    }
}

/// Returns the first `count` characters. A negative count drops as many from the end.
pub fn left(text: &str, count: i64) -> &str {
    let kept = if count < 0 {
        length(text) as i64 + count
    } else {
        count
    };
    let (head, _) = split_after(text, kept);
    head
}

/// Returns the last `count` characters. A negative count drops as many from the start.
pub fn right(text: &str, count: i64) -> &str {
    let dropped = if count < 0 {
        count.saturating_neg()
    } else {
        length(text) as i64 - count
    };
    let (_, tail) = split_after(text, dropped);
    tail
}

/// Returns the position of the first occurrence, or 0.
pub fn position(text: &str, part: &str) -> usize {
    text.split_once(part)
        .map_or(0, |(before, _)| length(before) + 1)
}

/// Reverses the characters.
pub fn reverse(text: &str) -> String {
    text.chars().rev().collect()
}

/// Splits after a number of characters, or at the nearest end.
pub fn split_after(text: &str, count: i64) -> (&str, &str) {
    match text.char_indices().nth(count.max(0) as usize) {
        Some((index, _)) => text.split_at(index),
        None => (text, ""),
    }
}

/// Splits at each separator. An empty separator splits nothing.
pub fn split<'t>(text: &'t str, separator: &'t str) -> impl Iterator<Item = &'t str> {
    let max_parts = if separator.is_empty() { 1 } else { usize::MAX };
    text.splitn(max_parts, separator)
}

/// Returns the characters between two indexes from 0, which can be outside the text.
pub fn slice(text: &str, start: i64, end: i64) -> &str {
    let (up_to_end, _) = split_after(text, end);
    let (_, part) = split_after(up_to_end, start);
    part
}

/// Returns the part between separators at an index from 0.
pub fn part<'t>(text: &'t str, separator: &'t str, index: i64) -> Option<&'t str> {
    split(text, separator).nth(index.try_into().ok()?)
}

/// Returns one part, or an empty text. A negative position counts from the end, and 0 is invalid.
pub fn split_part<'t>(text: &'t str, separator: &'t str, position: i64) -> Option<&'t str> {
    let index = match position {
        0 => return None,
        1.. => position - 1,
        ..0 => split(text, separator).count() as i64 + position,
    };
    Some(part(text, separator, index).unwrap_or_default())
}
