//! Checks and passes over JSON that nobody wants, without making tokens or values of it.
//!
//! The bytes must be UTF-8. `None` does not mean that they are invalid: unusual white space, long
//! numbers and surrogates are left to the [`Reader`](super::Reader), as errors are.

use super::{Dialect, unescaped_length};

/// The rest of a longer string is searched in blocks of this size.
const BLOCK_BYTES: usize = 32;
const MAX_DEPTH: usize = 16;

/// Each method returns the bytes that follow what it has passed over.
#[derive(Clone, Copy)]
pub(super) struct Skipper {
    /// How many more arrays and objects may be entered.
    levels: usize,
    max_number_length: usize,
}

impl Skipper {
    /// Returns a skipper for the values of an object at this depth.
    #[inline]
    pub(super) fn new(dialect: &Dialect, depth: usize) -> Self {
        Self {
            levels: dialect.max_depth.min(MAX_DEPTH).saturating_sub(depth),
            max_number_length: dialect.max_number_length,
        }
    }

    /// Passes over the value of a member, and over the next members as long as they are not wanted.
    #[inline(never)]
    pub(super) fn members<'a>(self, bytes: &'a [u8], wanted: &NameFilter) -> Option<&'a [u8]> {
        let mut rest = self.value(bytes)?;
        while let [b',', member @ ..] = rest
            && let Some((name, value)) = split_name(member)
            && !wanted.may_contain(name)
            && let Some(after) = self.value(value)
        {
            rest = after;
        }
        Some(rest)
    }

    /// Passes over a value that a comma or a closing bracket follows.
    #[inline(always)]
    pub(super) fn value(self, bytes: &[u8]) -> Option<&[u8]> {
        let bytes = without_blank(bytes);
        let rest = match bytes {
            [b'"', content @ ..] => string(content)?,
            [b'n', b'u', b'l', b'l', rest @ ..]
            | [b't', b'r', b'u', b'e', rest @ ..]
            | [b'f', b'a', b'l', b's', b'e', rest @ ..] => rest,
            [b'[', content @ ..] => self.container(content, b']')?,
            [b'{', content @ ..] => self.container(content, b'}')?,
            _ => number(bytes).filter(|rest| bytes.len() - rest.len() <= self.max_number_length)?,
        };
        matches!(rest, [b',' | b'}' | b']', ..]).then_some(rest)
    }

    #[inline(never)]
    fn container(mut self, mut content: &[u8], closing: u8) -> Option<&[u8]> {
        self.levels = self.levels.checked_sub(1)?;
        if *content.first()? == closing {
            return Some(&content[1..]);
        }

        loop {
            if closing == b'}' {
                (_, content) = split_name(content)?;
            }
            let (separator, rest) = self.value(content)?.split_first()?;
            if *separator != b',' {
                return (*separator == closing).then_some(rest);
            }
            content = rest;
        }
    }
}

/// Tells most other names from those of a set, by their length and their outer letters in any case.
#[derive(Debug, Default)]
pub(super) struct NameFilter([u64; 16]);

impl NameFilter {
    pub(super) fn insert(&mut self, name: &[u8]) {
        let (word, bit) = Self::place(name);
        self.0[word] |= bit;
    }

    #[inline]
    pub(super) fn may_contain(&self, name: &[u8]) -> bool {
        let (word, bit) = Self::place(name);
        self.0[word] & bit != 0
    }

    #[inline]
    fn place(name: &[u8]) -> (usize, u64) {
        // The five lowest bits of a letter are the same in both cases.
        let letter = |byte: Option<&u8>| byte.map_or(0, |byte| u32::from(byte & 0x1f));
        let hash = 7 * letter(name.first()) + letter(name.last());
        (name.len() % 16, 1 << (hash % 64))
    }
}

#[inline(always)]
pub(super) fn without_blank(bytes: &[u8]) -> &[u8] {
    if let [b' ', rest @ ..] = bytes {
        rest
    } else {
        bytes
    }
}

/// Splits a member into its name, if that has no escape, and what follows the colon.
#[inline(always)]
pub(super) fn split_name(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let [b'"', content @ ..] = without_blank(bytes) else {
        return None;
    };
    match content.split_at(unescaped_length(content)) {
        (name, [b'"', b':', value @ ..]) => Some((name, value)),
        _ => None,
    }
}

/// Passes over a string whose opening quote has been read.
#[inline(always)]
fn string(content: &[u8]) -> Option<&[u8]> {
    let head = &content[..content.len().min(BLOCK_BYTES)];
    match &content[unescaped_length(head)..] {
        [b'"', rest @ ..] => Some(rest),
        rest => long_string(rest),
    }
}

fn long_string(mut content: &[u8]) -> Option<&[u8]> {
    loop {
        while let Some((block, rest)) = content.split_first_chunk()
            && is_ordinary(block)
        {
            content = rest;
        }

        content = match &content[unescaped_length(content)..] {
            [b'"', rest @ ..] => return Some(rest),
            [b'\\', escaped, rest @ ..] if br#""\/bfnrt"#.contains(escaped) => rest,
            // Dialects differ in what they make of surrogates.
            [b'\\', b'u', b'd' | b'D', ..] => return None,
            [b'\\', b'u', rest @ ..] if rest.get(..4)?.iter().all(u8::is_ascii_hexdigit) => {
                &rest[4..]
            }
            _ => return None,
        };
    }
}

/// Whether a block has no quote, backslash or control character. There is no early exit, so that
/// the compiler can use vector instructions.
#[inline]
fn is_ordinary(block: &[u8; BLOCK_BYTES]) -> bool {
    let is_special = |byte: u8| (byte < 0x20) | (byte == b'"') | (byte == b'\\');
    block
        .iter()
        .fold(0, |found, byte| found | u8::from(is_special(*byte)))
        == 0
}

#[inline(always)]
pub(super) fn number(bytes: &[u8]) -> Option<&[u8]> {
    let mut rest = match bytes {
        [b'-', b'0', rest @ ..] | [b'0', rest @ ..] => rest,
        [b'-', whole @ ..] => digits(whole)?,
        whole => digits(whole)?,
    };
    if let [b'.', fraction @ ..] = rest {
        rest = digits(fraction)?;
    }
    match rest {
        [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] => {
            digits(exponent)
        }
        _ => Some(rest),
    }
}

/// Passes over at least one digit.
#[inline(always)]
fn digits(bytes: &[u8]) -> Option<&[u8]> {
    let count = bytes.iter().position(|byte| !byte.is_ascii_digit())?;
    (count > 0).then(|| &bytes[count..])
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUES: &[&str] = &[
        "-10.25e+3",
        "[0, -0.5,true,false,null,[],{}]",
        r#"{"a": {"":[1E2]},"b":"c"}"#,
        r#""a text that goes on for several blocks, before it has \"escapes\" like \\ and \u00e9""#,
    ];

    fn skipped_length(value: &[u8]) -> Option<usize> {
        let bytes = [value, b"}"].concat();
        let rest = Skipper::new(&Dialect::SQL, 1).value(&bytes)?;
        Some(bytes.len() - rest.len())
    }

    #[test]
    fn it_passes_only_over_what_serde_json_accepts() {
        for value in VALUES {
            assert_eq!(skipped_length(value.as_bytes()), Some(value.len()));

            for position in 0..value.len() {
                for byte in b"\"\\,:{}[]\n 01.-+eux" {
                    let mut bytes = value.as_bytes().to_vec();
                    bytes[position] = *byte;
                    if let Some(length) = skipped_length(&bytes) {
                        let parsed =
                            serde_json::from_slice::<serde::de::IgnoredAny>(&bytes[..length]);
                        assert!(parsed.is_ok(), "{}", bytes.escape_ascii());
                    }
                }
            }
        }
    }

    #[test]
    fn it_stops_before_a_wanted_name_in_any_spelling() {
        let mut wanted = NameFilter::default();
        wanted.insert(b"price");
        for rest in [r#","PRICE":3}"#, r#", "\u0070rice":3}"#, r#","b":03}"#, "}"] {
            let members = format!(r#"1,"a":{{"price":2}}{rest}"#);
            let found = Skipper::new(&Dialect::SQL, 1).members(members.as_bytes(), &wanted);
            assert_eq!(found, Some(rest.as_bytes()));
        }
    }
}
