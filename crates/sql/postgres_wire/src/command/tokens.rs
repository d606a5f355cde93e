//! Finds words and quotes in a text of either dialect. It never fails, and keeps no list of tokens.
use query::{Error, Result, SqlState};

/// The rest of a text. As an iterator, it returns each token as it is written.
#[derive(Clone)]
pub(crate) struct Tokens<'a> {
    pub text: &'a str,
    /// Where the next token begins.
    pub offset: usize,
}

impl<'a> Iterator for Tokens<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        let token = self.peek();
        self.offset += token.len();
        self.skip_blanks();
        (!token.is_empty()).then_some(token)
    }
}

impl<'a> Tokens<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        let mut tokens = Self { text, offset: 0 };
        tokens.skip_blanks();
        tokens
    }

    /// Returns the next token, which is empty at the end.
    pub(crate) fn peek(&self) -> &'a str {
        let rest = &self.text[self.offset..];
        &rest[..token_length(rest).unwrap_or(rest.len())]
    }

    /// Whether the next token is one of these, which are separated by spaces.
    pub(crate) fn is_any(&self, words: &str) -> bool {
        let next = self.peek();
        words.split(' ').any(|word| word.eq_ignore_ascii_case(next))
    }

    pub(crate) fn eat_any(&mut self, words: &str) -> bool {
        self.is_any(words) && self.next().is_some()
    }

    /// Takes all these tokens in order, or none.
    pub(crate) fn eat(&mut self, words: &str) -> bool {
        let start = self.offset;
        let is_found = words.split(' ').all(|word| self.eat_any(word));
        if !is_found {
            self.offset = start;
        }
        is_found
    }

    pub(crate) fn require(&mut self, words: &str) -> Result<()> {
        if self.eat(words) {
            Ok(())
        } else {
            Err(self.unexpected())
        }
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.offset == self.text.len()
    }

    pub(crate) fn unexpected(&self) -> Error {
        let message = match self.peek() {
            "" => "syntax error at end of input".to_owned(),
            token => format!("syntax error at or near \"{token}\""),
        };
        Error::new(SqlState::SYNTAX_ERROR, message).at(self.offset)
    }

    /// Takes an identifier.
    pub(crate) fn name(&mut self) -> Result<String> {
        let is_name = self
            .peek()
            .bytes()
            .next()
            .is_some_and(|first| first == b'"' || is_letter(first));
        if is_name {
            self.value()
        } else {
            Err(self.unexpected())
        }
    }

    /// Takes identifiers that have a separator between them.
    pub(crate) fn names(&mut self, separator: &str) -> Result<Vec<String>> {
        const MAX_NAMES: usize = 2000;
        let mut names = vec![self.name()?];
        while names.len() < MAX_NAMES && self.eat(separator) {
            names.push(self.name()?);
        }
        Ok(names)
    }

    /// Takes an identifier, a string, or a number with its sign.
    pub(crate) fn value(&mut self) -> Result<String> {
        let sign = if !self.eat("+") && self.eat("-") {
            "-"
        } else {
            ""
        };
        let is_symbol = matches!(self.peek().as_bytes(), [only] if !only.is_ascii_alphanumeric() && *only != b'_');
        let mut found = query::tokenize(self.peek()).unwrap_or_default();
        let token = found
            .pop()
            .filter(|_| found.is_empty() && !is_symbol && self.parameter().is_none());
        let token = token.ok_or_else(|| self.unexpected())?;
        self.next();
        Ok(format!("{sign}{}", token.text))
    }

    /// Returns the index of the parameter that comes next, from 0.
    pub(crate) fn parameter(&self) -> Option<usize> {
        usize::from(self.peek().strip_prefix('$')?.parse::<u16>().ok()?).checked_sub(1)
    }

    /// Moves to the first of these tokens that is not in further brackets, or to the end.
    pub(crate) fn skip_to(&mut self, ends: &str) {
        let mut depth = 0_usize;
        while depth > 0 || !self.is_any(ends) {
            match self.next() {
                Some("(" | "[") => depth += 1,
                Some(")" | "]") => depth = depth.saturating_sub(1),
                Some(_) => {}
                None => return,
            }
        }
    }

    fn skip_blanks(&mut self) {
        while let Some(length) = blank_length(&self.text.as_bytes()[self.offset..]) {
            self.offset += length;
        }
    }
}

fn is_letter(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_' || !byte.is_ascii()
}

fn blank_length(text: &[u8]) -> Option<usize> {
    match text {
        [b'-', b'-', ..] => Some(
            text.iter()
                .take_while(|byte| !b"\r\n".contains(byte))
                .count(),
        ),
        [b'/', b'*', ..] => {
            let mut depth = 1;
            let mut at = 2;
            while depth > 0 {
                (depth, at) = match text.get(at..at + 2)? {
                    b"/*" => (depth + 1, at + 2),
                    b"*/" => (depth - 1, at + 2),
                    _ => (depth, at + 1),
                };
            }
            Some(at)
        }
        _ => text.first()?.is_ascii_whitespace().then_some(1),
    }
}

/// Returns `None` for a token or a comment that has no end.
fn token_length(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let run =
        |is_part: fn(u8) -> bool| 1 + bytes[1..].iter().take_while(|byte| is_part(**byte)).count();
    match bytes {
        [] | [b'/', b'*', ..] => None,
        [b'\'' | b'"' | b'`', ..] => quoted_length(bytes, false),
        [b'e' | b'E', b'\'', ..] => Some(1 + quoted_length(&bytes[1..], true)?),
        [b'$', b'0'..=b'9', ..] => Some(run(|byte| byte.is_ascii_digit())),
        [b'$', ..] => match text.get(..=run(|byte| is_letter(byte) || byte.is_ascii_digit())) {
            Some(tag) if tag.ends_with('$') => Some(text[tag.len()..].find(tag)? + 2 * tag.len()),
            _ => Some(1),
        },
        [b'0'..=b'9', ..] => Some(run(|byte| byte.is_ascii_digit() || byte == b'.')),
        [first, ..] if is_letter(*first) => Some(run(|byte| {
            is_letter(byte) || byte.is_ascii_digit() || byte == b'$'
        })),
        _ => Some(1),
    }
}

fn quoted_length(text: &[u8], has_escapes: bool) -> Option<usize> {
    let quote = text[0];
    let mut at = 1;
    loop {
        at += match *text.get(at)? {
            b'\\' if has_escapes => 2,
            byte if byte != quote => 1,
            _ if text.get(at + 1) == Some(&quote) => 2,
            _ => return Some(at + 1),
        };
    }
}
