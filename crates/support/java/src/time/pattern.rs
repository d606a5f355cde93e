//! Compiles the text of a pattern.

use crate::Error;
use std::{iter::Peekable, str::Chars};

/// Maximum nesting of optional sections.
const MAX_DEPTH: usize = 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Literal(String),
    /// A pattern letter and its number of repetitions.
    Field(char, usize),
    /// A section in square brackets, which a text may lack.
    Optional(Vec<Part>),
}

pub(super) fn compile(pattern: &str) -> Result<Vec<Part>, Error> {
    parts(&mut pattern.chars().peekable(), 0)
}

fn parts(pattern: &mut Peekable<Chars<'_>>, depth: usize) -> Result<Vec<Part>, Error> {
    let mut parts: Vec<Part> = Vec::new();
    while let Some(letter) = pattern.next() {
        match letter {
            '\'' => parts.push(Part::Literal(quoted(pattern)?)),
            '[' if depth < MAX_DEPTH => {
                parts.push(Part::Optional(self::parts(pattern, depth + 1)?));
            }
            ']' if depth > 0 => return Ok(parts),
            'a'..='z' | 'A'..='Z' => {
                let mut count = 1;
                while pattern.next_if_eq(&letter).is_some() {
                    count += 1;
                }
                if !"uyMLdDHhKkmsSnNAaEeVzOXxZQ".contains(letter) {
                    return Err(Error::new(format!("Unknown pattern letter: {letter}")));
                }
                if count > 19
                    || (letter == 'd' && count > 2)
                    || ("HhKkms".contains(letter) && count > 2)
                {
                    return Err(Error::new(format!("Too many pattern letters: {letter}")));
                }
                parts.push(Part::Field(letter, count));
            }
            '[' | ']' | '{' | '}' | '#' => {
                return Err(Error::new(format!(
                    "Pattern includes reserved character: '{letter}'"
                )));
            }
            other => parts.push(Part::Literal(other.to_string())),
        }
    }
    Ok(parts)
}

/// Reads up to the closing quote. Two quotes are one, in quotes and outside.
fn quoted(pattern: &mut Peekable<Chars<'_>>) -> Result<String, Error> {
    if pattern.next_if_eq(&'\'').is_some() {
        return Ok("'".to_owned());
    }
    let mut text = String::new();
    while let Some(letter) = pattern.next() {
        if letter != '\'' {
            text.push(letter);
        } else if pattern.next_if_eq(&'\'').is_some() {
            text.push('\'');
        } else {
            return Ok(text);
        }
    }
    Err(Error::new("Pattern ends with an incomplete string literal"))
}
