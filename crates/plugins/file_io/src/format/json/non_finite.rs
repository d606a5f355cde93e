//! Pure: turns the words that Python writes for numbers that are not finite into JSON.

use memchr::memmem;
use std::borrow::Cow;

pub(super) const NOTE: &str =
    "JSON has no NaN or Infinity, so they are read as null and \"Infinity\"";

/// pandas writes NaN for a missing value, so it is null, as in CSV.
const REPLACEMENTS: [(&str, &str); 3] = [
    ("NaN", "null"),
    ("Infinity", r#""Infinity""#),
    ("-Infinity", r#""-Infinity""#),
];

/// Replaces those words outside of strings. The result is borrowed if there is none.
pub(super) fn replace(json: &str) -> Cow<'_, str> {
    let has = |word: &[u8]| memmem::find(json.as_bytes(), word).is_some();
    if !has(b"NaN") && !has(b"Infinity") {
        return json.into();
    }

    let mut replaced = String::new();
    let mut copied = 0;
    let mut is_in_string = false;
    let mut characters = json.char_indices();
    while let Some((at, character)) = characters.next() {
        if character == '\\' {
            characters.next();
        } else if character == '"' {
            is_in_string = !is_in_string;
        } else if !is_in_string
            && at >= copied
            && let Some((word, replacement)) = REPLACEMENTS
                .iter()
                .find(|(word, _)| json[at..].starts_with(word))
        {
            replaced.push_str(&json[copied..at]);
            replaced.push_str(replacement);
            copied = at + word.len();
        }
    }

    if copied == 0 {
        return json.into();
    }
    replaced.push_str(&json[copied..]);
    replaced.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_outside_of_strings_are_replaced() {
        for (json, expected) in [
            (r#"{"a": NaN}"#, r#"{"a": null}"#),
            ("[Infinity,-Infinity]", r#"["Infinity","-Infinity"]"#),
            (r#"{"NaN": "é \" NaN"}"#, r#"{"NaN": "é \" NaN"}"#),
            (r#"["\\", NaN, 1]"#, r#"["\\", null, 1]"#),
        ] {
            assert_eq!(replace(json), expected);
        }
    }
}
