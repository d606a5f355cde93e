//! Reads the tokens of a path.
use crate::{
    Error, Result,
    data::numeric,
    error::{error, fail},
};
use schema::data::Decimal;

/// These end a name without quotes.
const SEPARATORS: &str = "?%$.[]{}()|&!=<>@#,*:-+/\\\" \t\n\r\x0c";

pub(super) struct Lexer<'a> {
    pub rest: &'a str,
}

impl<'a> Lexer<'a> {
    pub(super) fn unexpected(&self) -> Error {
        match self.rest.trim_ascii_start() {
            "" => error!(SYNTAX_ERROR, "syntax error at end of jsonpath input"),
            rest => error!(
                SYNTAX_ERROR,
                "syntax error at or near \"{rest:.30}\" of jsonpath input"
            ),
        }
    }

    /// Skips white space and comments, and returns the text after them.
    pub(super) fn peek(&mut self) -> &'a str {
        loop {
            self.rest = self.rest.trim_ascii_start();
            match self
                .rest
                .strip_prefix("/*")
                .and_then(|it| it.split_once("*/"))
            {
                Some((_, rest)) => self.rest = rest,
                None => return self.rest,
            }
        }
    }

    /// Takes a symbol or a keyword, if it comes next.
    pub(super) fn eat(&mut self, token: &str) -> bool {
        let rest = self.peek();
        let is_next = match token {
            "true" | "false" | "null" => self.word() == token,
            _ if token.starts_with(char::is_alphabetic) => self.word().eq_ignore_ascii_case(token),
            _ => rest.starts_with(token),
        };
        if is_next {
            self.rest = &rest[token.len()..];
        }
        is_next
    }

    pub(super) fn expect(&mut self, token: &str) -> Result<()> {
        if self.eat(token) {
            Ok(())
        } else {
            Err(self.unexpected())
        }
    }

    /// Takes one of some tokens, and returns what it stands for.
    pub(super) fn choose<T: Copy>(&mut self, choices: &[(&str, T)]) -> Option<T> {
        choices
            .iter()
            .find(|(token, _)| self.eat(token))
            .map(|(_, meaning)| *meaning)
    }

    /// Takes a name with or without quotes, if one follows without a space.
    pub(super) fn name(&mut self) -> Result<Option<String>> {
        if self.rest.starts_with('"') {
            return self.string().map(Some);
        }
        let word = self.word();
        self.rest = &self.rest[word.len()..];
        Ok((!word.is_empty()).then(|| word.to_owned()))
    }

    pub(super) fn number(&mut self) -> Result<Decimal> {
        let after_digits = |text: &'a str| text.trim_start_matches(|it: char| it.is_ascii_digit());
        let text = self.peek();
        let mut rest = text.strip_prefix('0').unwrap_or_else(|| after_digits(text));
        rest = rest.strip_prefix('.').map_or(rest, after_digits);
        if let Some(exponent) = rest.strip_prefix(['e', 'E']) {
            rest = after_digits(exponent.strip_prefix(['+', '-']).unwrap_or(exponent));
        }

        let number =
            numeric::parse(&text[..text.len() - rest.len()]).map_err(|_| self.unexpected())?;
        self.rest = rest;
        if self.word().is_empty() {
            Ok(number)
        } else {
            Err(self.unexpected())
        }
    }

    /// Takes a string with JavaScript's escapes.
    pub(super) fn string(&mut self) -> Result<String> {
        self.expect("\"")?;
        let mut units = Vec::<u16>::new();
        loop {
            let code = match self.character()? {
                '"' => break,
                '\\' => self.escape()?,
                other => other.into(),
            };
            match char::from_u32(code) {
                Some('\0') => fail!(
                    UNTRANSLATABLE_CHARACTER,
                    "\\u0000 cannot be converted to text"
                ),
                Some(character) => units.extend_from_slice(character.encode_utf16(&mut [0; 2])),
                None => units.push(u16::try_from(code).map_err(|_| self.unexpected())?),
            }
        }
        String::from_utf16(&units).map_err(|_| {
            error!(
                INVALID_TEXT_REPRESENTATION,
                "a jsonpath string has half of a surrogate pair"
            )
        })
    }

    fn escape(&mut self) -> Result<u32> {
        let digits = match self.character()? {
            'b' => return Ok(8),
            't' => return Ok(9),
            'n' => return Ok(10),
            'v' => return Ok(11),
            'f' => return Ok(12),
            'r' => return Ok(13),
            'x' => self.rest.split_at_checked(2),
            'u' if self.rest.starts_with('{') => self.rest[1..].split_once('}'),
            'u' => self.rest.split_at_checked(4),
            other => return Ok(other.into()),
        };

        let (digits, rest) = digits.ok_or_else(|| self.unexpected())?;
        let code = u32::from_str_radix(digits, 16).map_err(|_| self.unexpected())?;
        self.rest = rest;
        Ok(code)
    }

    fn character(&mut self) -> Result<char> {
        let next = self.rest.chars().next().ok_or_else(|| self.unexpected())?;
        self.rest = &self.rest[next.len_utf8()..];
        Ok(next)
    }

    fn word(&self) -> &'a str {
        self.rest
            .split(|it: char| SEPARATORS.contains(it))
            .next()
            .unwrap_or_default()
    }
}
