//! Regular expressions with what `java.util.regex` offers beyond a finite automaton: look-around,
//! back references and possessive quantifiers. Replacements have Java's form: `$1`, `${name}`, and
//! `\` before a literal character.
//!
//! Matching takes time in proportion to the text, unless the pattern needs backtracking.
//! Backtracking is limited. At the limit the match fails with an error, where Java would continue.
//!
//! The engine is `fancy-regex`. It differs from Java in these points:
//!
//! - `\d`, `\w`, `\s`, `\b` and `(?i)` cover all of Unicode, as with Java's flag `(?U)`.
//! - Only `\n` ends a line, and `$` does not match before a final `\n`.
//! - A search finds no empty match directly behind another match.
//! - `\Q...\E` is an error. Write POSIX classes as `[[:alpha:]]`, not as `\p{Alpha}`.

use crate::Error;
use fancy_regex::{Captures, Regex, RegexBuilder};

/// Maximum number of backtracking steps for a name. A topic name has at most 249 characters, and
/// ordinary patterns need some hundred steps.
const MAX_BACKTRACKING_STEPS: usize = 100_000;

/// A pattern that must match a whole name, as in `Matcher.matches`.
#[derive(Clone, Debug)]
pub struct AnchoredPattern {
    text: String,
    regex: Regex,
}

impl AnchoredPattern {
    /// Compiles a pattern.
    pub fn new(text: &str) -> Result<Self, Error> {
        let regex = RegexBuilder::new(&format!("^(?:{text})$"))
            .backtrack_limit(MAX_BACKTRACKING_STEPS)
            .build();
        Ok(Self {
            text: text.to_owned(),
            regex: regex.map_err(|error| convert(&error))?,
        })
    }

    /// Returns the pattern as it was given.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns whether the whole text matches. Fails after 100,000 backtracking steps.
    pub fn matches(&self, text: &str) -> Result<bool, Error> {
        self.regex.is_match(text).map_err(|error| convert(&error))
    }
}

/// A pattern that is searched in a text, as in `Matcher.find`. A search fails after a million
/// backtracking steps.
#[derive(Clone, Debug)]
pub struct Pattern(Regex);

/// One match of a [`Pattern`].
#[derive(Debug)]
pub struct Match<'t>(Captures<'t, str>);

impl Pattern {
    /// Compiles a pattern.
    pub fn new(text: &str) -> Result<Self, Error> {
        Regex::new(text).map(Self).map_err(|error| convert(&error))
    }

    /// Returns the number of capturing groups. Group 0, the whole match, is not counted.
    pub fn group_count(&self) -> usize {
        self.0.captures_len() - 1
    }

    /// Returns the first match.
    pub fn find<'t>(&self, text: &'t str) -> Result<Option<Match<'t>>, Error> {
        Ok(self
            .0
            .captures(text)
            .map_err(|error| convert(&error))?
            .map(Match))
    }

    /// Returns all matches that do not overlap.
    pub fn find_all<'t>(&self, text: &'t str) -> impl Iterator<Item = Result<Match<'t>, Error>> {
        self.0
            .captures_iter(text)
            .map(|found| found.map(Match).map_err(|error| convert(&error)))
    }

    /// Returns the parts between the matches. Unlike `String.split`, it keeps empty parts at both
    /// ends.
    pub fn split<'t>(&self, text: &'t str) -> Result<Vec<&'t str>, Error> {
        let mut parts = Vec::new();
        let mut start = 0;
        for found in self.0.find_iter(text) {
            let found = found.map_err(|error| convert(&error))?;
            parts.push(&text[start..found.start()]);
            start = found.end();
        }
        parts.push(&text[start..]);
        Ok(parts)
    }

    /// Replaces the first match. As in Java, an invalid replacement is an error only if there is a
    /// match.
    pub fn replace_first(&self, text: &str, replacement: &str) -> Result<String, Error> {
        self.replace(
            text,
            replacement,
            self.find(text)?.into_iter().map(Ok),
            usize::MAX,
        )
    }

    /// Replaces all matches. As in Java, an invalid replacement is an error only if there is a
    /// match.
    pub fn replace_all(&self, text: &str, replacement: &str) -> Result<String, Error> {
        self.replace(text, replacement, self.find_all(text), usize::MAX)
    }

    /// Replaces all matches, unless the result has more than `max_bytes`.
    pub fn replace_all_within(
        &self,
        text: &str,
        replacement: &str,
        max_bytes: usize,
    ) -> Result<Option<String>, Error> {
        let result = self.replace(text, replacement, self.find_all(text), max_bytes)?;
        Ok((result.len() <= max_bytes).then_some(result))
    }

    /// Checks the syntax of a replacement, and that the pattern has all groups that it names.
    pub fn check_replacement(&self, replacement: &str) -> Result<(), Error> {
        self.expand(replacement, None, &mut String::new(), usize::MAX)
    }

    /// Stops replacing once the result is longer than `max_bytes`.
    fn replace<'t>(
        &self,
        text: &'t str,
        replacement: &str,
        matches: impl Iterator<Item = Result<Match<'t>, Error>>,
        max_bytes: usize,
    ) -> Result<String, Error> {
        let mut result = String::with_capacity(text.len());
        let mut end = 0;
        for found in matches {
            let found = found?;
            let range = found.0.get(0).expect("group 0 is the match itself").range();
            result.push_str(&text[end..range.start]);
            self.expand(replacement, Some(&found), &mut result, max_bytes)?;
            end = range.end;
        }
        Ok(result + &text[end..])
    }

    /// Appends the replacement, with the groups of `found` in place of the references.
    fn expand(
        &self,
        replacement: &str,
        found: Option<&Match<'_>>,
        out: &mut String,
        max_bytes: usize,
    ) -> Result<(), Error> {
        let mut rest = replacement.chars();
        while out.len() <= max_bytes
            && let Some(character) = rest.next()
        {
            match character {
                '\\' => out.push(
                    rest.next()
                        .ok_or(Error::new("character to be escaped is missing"))?,
                ),
                '$' => {
                    let (group, remainder) = self.group_reference(rest.as_str())?;
                    out.push_str(
                        found
                            .and_then(|found| found.group(group))
                            .unwrap_or_default(),
                    );
                    rest = remainder.chars();
                }
                other => out.push(other),
            }
        }
        Ok(())
    }

    /// Reads what follows a `$`. Returns the index of the group and the rest of the text.
    fn group_reference<'a>(&self, text: &'a str) -> Result<(usize, &'a str), Error> {
        if let Some(text) = text.strip_prefix('{') {
            let (name, rest) = text
                .split_once('}')
                .ok_or(Error::new("named capturing group is missing trailing '}'"))?;
            let group = self.0.capture_names().position(|known| known == Some(name));
            return Ok((
                group.ok_or_else(|| Error::new(format!("No group with name {{{name}}}")))?,
                rest,
            ));
        }

        let mut digits = text
            .bytes()
            .take_while(u8::is_ascii_digit)
            .map(|digit| usize::from(digit - b'0'));
        let mut group = digits.next().ok_or(Error::new("Illegal group reference"))?;
        let mut length = 1;
        if group > self.group_count() {
            return Err(Error::new(format!("No group {group}")));
        }

        // `$12` is group 12 if there is one, and otherwise group 1 followed by a 2.
        for digit in digits {
            if group * 10 + digit > self.group_count() {
                break;
            }
            (group, length) = (group * 10 + digit, length + 1);
        }
        Ok((group, &text[length..]))
    }
}

impl<'t> Match<'t> {
    /// Returns the text of a group, or `None` if the group took no part in the match. Group 0 is
    /// the whole match.
    pub fn group(&self, index: usize) -> Option<&'t str> {
        self.0.get(index).map(|group| group.as_str())
    }
}

fn convert(error: &fancy_regex::Error) -> Error {
    Error::new(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backtracking_is_limited() {
        let exponential = AnchoredPattern::new("(a|b|ab)*(?=c)").unwrap();
        assert!(exponential.matches(&"ab".repeat(100)).is_err());
    }

    #[test]
    fn a_replacement_can_be_checked_without_a_text() {
        let pattern = Pattern::new("(?<first>a)(b)").unwrap();
        for valid in ["x-$2-$12", r"\$1${first}", ""] {
            assert_eq!(pattern.check_replacement(valid), Ok(()), "{valid}");
        }
        for invalid in ["$3", "$x", "$", "\\", "${second}", "${first"] {
            assert!(pattern.check_replacement(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn the_differences_from_java_are_as_documented() {
        let replace = |pattern, text| {
            Pattern::new(pattern)
                .unwrap()
                .replace_all(text, "-")
                .unwrap()
        };
        assert_eq!(replace(r"\w", "é"), "-");
        assert_eq!(replace(".", "\r\n"), "-\n");
        assert_eq!(replace("a$", "a\n"), "a\n");
        assert_eq!(replace("a*", "ab"), "-b-");
        assert_eq!(replace("[[:alpha:]]", "aé"), "-é");
        assert!(Pattern::new(r"\Qa.b\E").is_err());
    }
}
