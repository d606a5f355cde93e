//! Splits the text of a `.proto` file into tokens.
use super::syntax::{Position, error};
use crate::ParseError;
use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A keyword, a name with its points, or a number with its sign.
    Word(&'a str),
    String(String),
    Symbol(char),
    End,
}

impl fmt::Display for Token<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Word(word) => write!(f, "`{word:.60}`"),
            Self::String(text) => {
                write!(f, "the string \"{:.60}\"", text.escape_debug().to_string())
            }
            Self::Symbol(symbol) => write!(f, "`{}`", symbol.escape_debug()),
            Self::End => f.write_str("the end of the file"),
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Lexer<'a> {
    rest: &'a str,
    line: u32,
    column: u32,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self {
            rest: text.strip_prefix('\u{feff}').unwrap_or(text),
            line: 1,
            column: 1,
        }
    }

    /// Returns the next token, and where it begins.
    pub(super) fn token(&mut self) -> Result<(Token<'a>, Position), ParseError> {
        self.skip_blanks()?;
        let position = self.position();
        let token = match self.rest.chars().next() {
            None => Token::End,
            Some(quote @ ('"' | '\'')) => Token::String(self.string(quote)?),
            Some(first) if first.is_ascii_alphanumeric() || "_.-+".contains(first) => {
                Token::Word(self.word())
            }
            Some(symbol) => {
                self.take(symbol.len_utf8());
                Token::Symbol(symbol)
            }
        };
        Ok((token, position))
    }

    fn position(&self) -> Position {
        Some((self.line, self.column))
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        for character in taken.chars() {
            (self.line, self.column) = if character == '\n' {
                (self.line + 1, 1)
            } else {
                (self.line, self.column + 1)
            };
        }
        self.rest = rest;
        taken
    }

    fn skip_blanks(&mut self) -> Result<(), ParseError> {
        loop {
            self.take(self.rest.len() - self.rest.trim_start().len());
            if self.rest.starts_with("//") {
                self.take(self.rest.find('\n').unwrap_or(self.rest.len()));
            } else if let Some(comment) = self.rest.strip_prefix("/*") {
                let length = comment.find("*/");
                self.take(
                    length.ok_or_else(|| error(self.position(), "the comment is not closed"))? + 4,
                );
            } else {
                return Ok(());
            }
        }
    }

    fn word(&mut self) -> &'a str {
        let is_part = |pair: &[u8]| match pair[1] {
            b'-' | b'+' => matches!(pair[0], b'e' | b'E'),
            byte => byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'.',
        };
        self.take(
            1 + self
                .rest
                .as_bytes()
                .windows(2)
                .take_while(|pair| is_part(pair))
                .count(),
        )
    }

    fn string(&mut self, quote: char) -> Result<String, ParseError> {
        let mut is_escaped = false;
        let end = self.rest[1..].find(|character| {
            let is_end = character == '\n' || (character == quote && !is_escaped);
            is_escaped = character == '\\' && !is_escaped;
            is_end
        });
        let position = self.position();
        let end = end.filter(|end| self.rest[1 + end..].starts_with(quote));
        let end = end.ok_or_else(|| error(position, "the string is not closed"))?;
        unescape(&self.take(end + 2)[1..=end])
            .ok_or_else(|| error(position, "the string has an invalid escape"))
    }
}

/// Replaces the escapes of C. One that stands for a byte becomes the character with that number.
pub(super) fn unescape(mut rest: &str) -> Option<String> {
    let mut text = String::with_capacity(rest.len());
    while let Some((plain, escape)) = rest.split_once('\\') {
        text.push_str(plain);
        let letter = escape.chars().next()?;
        rest = &escape[letter.len_utf8()..];
        let (digits, radix, max_length) = match letter {
            '0'..='7' => (escape, 8, 3),
            'x' | 'X' => (rest, 16, 2),
            'u' => (rest, 16, 4),
            'U' => (rest, 16, 8),
            _ => {
                text.push(
                    ESCAPES
                        .iter()
                        .find(|(known, _)| *known == letter)
                        .map_or(letter, |(_, it)| *it),
                );
                continue;
            }
        };

        let length = digits
            .chars()
            .take(max_length)
            .take_while(|digit| digit.is_digit(radix))
            .count();
        text.push(char::from_u32(
            u32::from_str_radix(&digits[..length], radix).ok()?,
        )?);
        rest = &digits[length..];
    }
    Some(text + rest)
}

/// The letter behind a backslash, and the character that it stands for.
pub(super) const ESCAPES: [(char, char); 10] = [
    ('a', '\x07'),
    ('b', '\x08'),
    ('f', '\x0c'),
    ('n', '\n'),
    ('r', '\r'),
    ('t', '\t'),
    ('v', '\x0b'),
    ('\\', '\\'),
    ('\'', '\''),
    ('"', '"'),
];
