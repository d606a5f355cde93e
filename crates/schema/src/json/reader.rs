//! Reads JSON token by token.

use super::{
    Dialect, Error,
    skip::{self, NameFilter, Skipper},
    unescaped_length,
};
use std::{borrow::Cow, ops::Range};

type Result<T> = std::result::Result<T, Error>;

/// A position in a JSON text. Clone it to look ahead.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    /// The same bytes, if they are known to be UTF-8.
    text: Option<&'a str>,
    position: usize,
    depth: usize,
    dialect: &'static Dialect,
}

/// A scalar, or the start of an array or object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Token<'a> {
    /// `null`.
    Null,
    /// `true` or `false`.
    Boolean(bool),
    /// A number, as it was written.
    Number(&'a str),
    /// A string. It borrows from the input unless it has an escape.
    String(Cow<'a, str>),
    /// The start of an array. Continue with [`Reader::element`].
    Array,
    /// The start of an object. Continue with [`Reader::key`].
    Object,
}

impl Token<'_> {
    /// Returns the name of the type in Jackson's `JsonNodeType`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Null => "NULL",
            Self::Boolean(_) => "BOOLEAN",
            Self::Number(_) => "NUMBER",
            Self::String(_) => "STRING",
            Self::Array => "ARRAY",
            Self::Object => "OBJECT",
        }
    }
}

impl<'a> Reader<'a> {
    /// Returns a reader of bytes. Each string is checked for UTF-8 when it is read.
    #[inline]
    pub fn new(bytes: &'a [u8], dialect: &'static Dialect) -> Self {
        let mark = "\u{feff}".as_bytes();
        let position = if dialect.byte_order_mark && bytes.starts_with(mark) {
            mark.len()
        } else {
            0
        };
        Self {
            bytes,
            text: None,
            position,
            depth: 0,
            dialect,
        }
    }

    /// Returns a reader of text, whose strings need no check.
    #[inline]
    pub fn from_text(text: &'a str, dialect: &'static Dialect) -> Self {
        Self {
            text: Some(text),
            ..Self::new(text.as_bytes(), dialect)
        }
    }

    /// Returns the offset of the next byte.
    pub fn position(&self) -> usize {
        self.position
    }

    /// Returns another reader of the same input, at an offset that [`Reader::position`] or
    /// [`Reader::skip`] returned.
    #[must_use]
    pub fn at(&self, position: usize) -> Self {
        Self {
            position: position.min(self.bytes.len()),
            ..*self
        }
    }

    /// Returns whether only white space is left.
    #[inline]
    pub fn is_at_end(&mut self) -> bool {
        self.peek().is_none()
    }

    /// Fails unless only white space is left.
    pub fn finish(&mut self) -> Result<()> {
        if self.is_at_end() {
            Ok(())
        } else {
            Err(self.unexpected("the end of the input"))
        }
    }

    /// Reads the next scalar, or enters the next array or object.
    #[inline]
    pub fn token(&mut self) -> Result<Token<'a>> {
        match self.peek() {
            Some(b'{') => self.enter(Token::Object),
            Some(b'[') => self.enter(Token::Array),
            Some(b'"') => self.string().map(Token::String),
            Some(b'-' | b'0'..=b'9') => self.number().map(Token::Number),
            Some(b'n') => self.keyword("null", Token::Null),
            Some(b't') => self.keyword("true", Token::Boolean(true)),
            Some(b'f') => self.keyword("false", Token::Boolean(false)),
            _ => Err(self.unexpected("a value")),
        }
    }

    /// Advances to the next element of an array, or leaves the array and returns `false`. Pass
    /// `first` as `true` to the first call for an array, and unchanged to the following ones.
    #[inline]
    pub fn element(&mut self, first: &mut bool) -> Result<bool> {
        self.advance(b']', first)
    }

    /// Advances to the next member of an object and returns its name, or leaves the object and
    /// returns `None`. `first` is as for [`Reader::element`].
    #[inline]
    pub fn key(&mut self, first: &mut bool) -> Result<Option<Cow<'a, str>>> {
        if !self.advance(b'}', first)? {
            return Ok(None);
        }
        if self.peek() != Some(b'"') {
            return Err(self.unexpected("a name in quotes"));
        }
        let key = self.string()?;
        if self.peek() != Some(b':') {
            return Err(self.unexpected("a colon"));
        }
        self.position += 1;
        Ok(Some(key))
    }

    /// Reads the next member of an object faster than [`Reader::key`] and [`Reader::token`], if it
    /// is a usual one: a number or a string without escapes, in a reader of text. Otherwise nothing
    /// changes. `first` is as for [`Reader::element`].
    #[inline(always)]
    pub fn plain_member(&mut self, first: &mut bool) -> Option<(&'a str, Token<'a>)> {
        let text = self.text?;
        let offset = |rest: &[u8]| text.len() - rest.len();
        let member = match self.rest() {
            member if *first => member,
            [b',', member @ ..] => member,
            _ => return None,
        };

        let (name, value) = skip::split_name(member)?;
        let name_end = offset(value) - "\":".len();
        let name = text.get(name_end - name.len()..name_end)?;

        let (token, rest) = match skip::without_blank(value) {
            [b'"', content @ ..] => {
                let end = &content[unescaped_length(content)..];
                let string = text.get(offset(content)..offset(end))?;
                (Token::String(string.into()), end.strip_prefix(b"\"")?)
            }
            value => {
                let rest = skip::number(value)?;
                let number = text.get(offset(value)..offset(rest))?;
                let is_whole = matches!(rest, [b',' | b'}', ..]);
                if !is_whole || number.len() > self.dialect.max_number_length {
                    return None;
                }
                (Token::Number(number), rest)
            }
        };

        self.position = offset(rest);
        *first = false;
        Some((name, token))
    }

    /// Checks the next value and passes over it. Returns its range in the input.
    pub fn skip(&mut self) -> Result<Range<usize>> {
        self.peek();
        let start = self.position;

        // The skipper checks no UTF-8, and needs the comma or the bracket after a member.
        if self.text.is_some()
            && self.depth > 0
            && let Some(rest) = Skipper::new(self.dialect, self.depth).value(self.rest())
        {
            self.position = self.bytes.len() - rest.len();
        } else {
            self.skip_tokens()?;
        }
        Ok(start..self.position)
    }

    fn skip_tokens(&mut self) -> Result<()> {
        let mut first = true;
        match self.token()? {
            Token::Array => {
                while self.element(&mut first)? {
                    self.skip_tokens()?;
                }
            }
            Token::Object => {
                while self.key(&mut first)?.is_some() {
                    self.skip_tokens()?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Passes over the value of a member in text, and perhaps over further members that are not
    /// wanted.
    #[inline]
    pub(super) fn skip_members(&mut self, wanted: &NameFilter) -> Result<()> {
        debug_assert!(self.text.is_some(), "the skipper does not check UTF-8");
        let Some(rest) = Skipper::new(self.dialect, self.depth).members(self.rest(), wanted) else {
            return self.skip_tokens();
        };
        self.position = self.bytes.len() - rest.len();
        Ok(())
    }

    /// Passes over the name of the next member and its colon, if they are `expected`. Otherwise
    /// nothing changes.
    #[inline]
    pub(super) fn skip_expected_key(&mut self, expected: &ExpectedKey, first: &mut bool) -> bool {
        let start = match self.rest() {
            _ if *first => 0,
            [b',', b' ', ..] => 2,
            [b',', ..] => 1,
            _ => return false,
        };
        let Some(length) = expected.length_in(&self.rest()[start..]) else {
            return false;
        };
        (self.position, *first) = (self.position + start + length, false);
        true
    }

    /// Reads a whole number of at most 18 digits that ends a member or an element. Anything else is
    /// left for [`Reader::token`].
    #[inline]
    pub(super) fn plain_integer(&mut self) -> Option<i64> {
        let is_negative = self.peek()? == b'-';
        let rest = &self.rest()[usize::from(is_negative)..];
        let mut number = 0;
        let mut length = 0;
        while let digit @ b'0'..=b'9' = *rest.get(length)?
            && length < 18
        {
            (number, length) = (number * 10 + i64::from(digit - b'0'), length + 1);
        }
        let has_digits = length == 1 || (length > 1 && rest[0] != b'0');
        (has_digits && matches!(rest[length], b',' | b'}' | b']')).then(|| {
            self.position += usize::from(is_negative) + length;
            if is_negative { -number } else { number }
        })
    }

    /// Reads a string without escapes from a reader of text. Anything else is left for
    /// [`Reader::token`].
    #[inline]
    pub(super) fn plain_string(&mut self) -> Option<&'a str> {
        self.peek().filter(|first| *first == b'"')?;
        let start = self.position + 1;
        let end = start + unescaped_length(&self.bytes[start..]);
        let string = self
            .text?
            .get(start..end)
            .filter(|_| self.bytes.get(end) == Some(&b'"'))?;
        self.position = end + 1;
        Some(string)
    }

    #[inline]
    fn rest(&self) -> &'a [u8] {
        &self.bytes[self.position..]
    }

    #[inline]
    fn current(&self) -> Option<u8> {
        self.bytes.get(self.position).copied()
    }

    /// Skips white space and returns the next byte.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        while let Some(b' ' | b'\t' | b'\r' | b'\n') = self.current() {
            self.position += 1;
        }
        self.current()
    }

    #[inline]
    fn enter(&mut self, token: Token<'a>) -> Result<Token<'a>> {
        if self.depth == self.dialect.max_depth {
            return Err(invalid(
                "value",
                self.position,
                &format!("is nested more than {} levels deep", self.depth),
            ));
        }
        self.position += 1;
        self.depth += 1;
        Ok(token)
    }

    #[inline]
    fn advance(&mut self, end: u8, first: &mut bool) -> Result<bool> {
        let first = std::mem::take(first);
        match self.peek() {
            Some(byte) if byte == end => {
                self.position += 1;
                self.depth = self.depth.saturating_sub(1);
                Ok(false)
            }
            Some(b',') if !first => {
                self.position += 1;
                Ok(true)
            }
            Some(_) if first => Ok(true),
            _ => Err(self.unexpected(if end == b']' {
                "`,` or `]`"
            } else {
                "`,` or `}`"
            })),
        }
    }

    #[inline]
    fn keyword(&mut self, word: &str, token: Token<'a>) -> Result<Token<'a>> {
        match self.rest().strip_prefix(word.as_bytes()) {
            Some(rest) if !rest.first().is_some_and(u8::is_ascii_alphanumeric) => {
                self.position += word.len();
                Ok(token)
            }
            _ => Err(self.unexpected(word)),
        }
    }

    #[inline]
    fn number(&mut self) -> Result<&'a str> {
        let start = self.position;
        self.position += usize::from(self.current() == Some(b'-'));
        let has_leading_zero = matches!(self.rest(), [b'0', b'0'..=b'9', ..]);
        self.digits()?;
        if self.current() == Some(b'.') {
            self.position += 1;
            self.digits()?;
        }

        if let Some(b'e' | b'E') = self.current() {
            self.position += 1;
            self.position += usize::from(matches!(self.current(), Some(b'+' | b'-')));
            self.digits()?;
        }

        let Dialect {
            lenient_numbers,
            max_number_length,
            ..
        } = *self.dialect;
        if !lenient_numbers
            && (has_leading_zero
                || matches!(self.current(), Some(b'+' | b'-' | b'.' | b'e' | b'E')))
        {
            return Err(invalid("number", start, "is malformed"));
        }

        if self.position - start > max_number_length {
            return Err(invalid(
                "number",
                start,
                &format!("has more than {max_number_length} characters"),
            ));
        }
        self.slice(start..self.position)
    }

    #[inline]
    fn digits(&mut self) -> Result<()> {
        let count = self
            .rest()
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count();
        self.position += count;
        if count == 0 {
            Err(self.unexpected("a digit"))
        } else {
            Ok(())
        }
    }

    #[inline]
    fn string(&mut self) -> Result<Cow<'a, str>> {
        self.position += 1;
        let start = self.position;
        self.skip_unescaped();
        if self.current() != Some(b'"') {
            return self.string_with_escapes(start).map(Cow::Owned);
        }
        self.position += 1;
        self.slice(start..self.position - 1).map(Cow::Borrowed)
    }

    /// Advances to the next quote, backslash or control character.
    #[inline]
    fn skip_unescaped(&mut self) {
        self.position += unescaped_length(self.rest());
    }

    fn string_with_escapes(&mut self, start: usize) -> Result<String> {
        let mut string = self.bytes[start..self.position].to_vec();
        loop {
            match self.current() {
                Some(b'"') => break,
                Some(b'\\') => {
                    string.extend_from_slice(self.escape()?.encode_utf8(&mut [0; 4]).as_bytes());
                }
                Some(byte) if byte >= 0x20 || self.dialect.control_characters => {
                    string.push(byte);
                    self.position += 1;
                }
                _ => return Err(self.unexpected("the end of a string")),
            }
        }

        self.position += 1;
        String::from_utf8(string).map_err(|_| invalid("string", start, "is not UTF-8"))
    }

    /// Reads a backslash and what it escapes.
    fn escape(&mut self) -> Result<char> {
        self.position += 1;
        let character = match self.current() {
            Some(byte @ (b'"' | b'\\' | b'/')) => char::from(byte),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode_escape(),
            _ => return Err(self.unexpected("a valid escape")),
        };
        self.position += 1;
        Ok(character)
    }

    /// Reads `uXXXX`, and the second escape of a surrogate pair.
    fn unicode_escape(&mut self) -> Result<char> {
        let start = self.position - 1;
        self.position += 1;
        let mut code = self.code_unit()?;
        if (0xd800..0xdc00).contains(&code) && self.rest().starts_with(b"\\u") {
            let mut ahead = self.at(self.position + 2);
            if let low @ 0xdc00..0xe000 = ahead.code_unit()? {
                code = 0x1_0000 + ((code - 0xd800) << 10) + (low - 0xdc00);
                self.position = ahead.position;
            }
        }

        let replacement = self
            .dialect
            .lone_surrogates
            .then_some(char::REPLACEMENT_CHARACTER);
        char::from_u32(code)
            .or(replacement)
            .ok_or_else(|| invalid("escape", start, "is half of a surrogate pair"))
    }

    fn code_unit(&mut self) -> Result<u32> {
        let add = |code: u32, digit: &u8| Some(code * 16 + char::from(*digit).to_digit(16)?);
        let code = self
            .rest()
            .get(..4)
            .and_then(|digits| digits.iter().try_fold(0, add));
        let code = code.ok_or_else(|| self.unexpected("four hexadecimal digits"))?;
        self.position += 4;
        Ok(code)
    }

    #[inline]
    fn slice(&self, range: Range<usize>) -> Result<&'a str> {
        let start = range.start;
        let slice = match self.text {
            Some(text) => text.get(range),
            None => std::str::from_utf8(&self.bytes[range]).ok(),
        };
        slice.ok_or_else(|| invalid("string", start, "is not UTF-8"))
    }

    #[cold]
    fn unexpected(&self, expected: &str) -> Error {
        let mut found = match self.current() {
            None => "the end of the input".to_owned(),
            Some(byte) => format!("`{}` at byte {}", byte.escape_ascii(), self.position),
        };
        if self.bytes.first() == Some(&0) {
            found.push_str(
                ". The record begins with a zero byte, as those with a schema in a registry do: \
                 use the converter or format that wrote it",
            );
        }
        Error(format!("expected {expected} in the JSON, but found {found}").into())
    }
}

/// The name of a member with its quotes and its colon, which is compared eight bytes at a time.
#[derive(Debug)]
pub(super) struct ExpectedKey {
    /// The bytes, and the bits of them that count. Letters may have either case.
    words: Box<[(u64, u64)]>,
    length: usize,
}

impl ExpectedKey {
    /// Returns `None` if the name needs an escape.
    pub(super) fn new(name: &[u8]) -> Option<Self> {
        let bytes = [b"\"", name, b"\":"].concat();
        let word = |chunk: &[u8]| {
            chunk
                .iter()
                .rev()
                .fold((0, 0), |(word, mask): (u64, u64), byte| {
                    let bits: u8 = if byte.is_ascii_alphabetic() {
                        !0x20
                    } else {
                        !0
                    };
                    (
                        word << 8 | u64::from(byte & bits),
                        mask << 8 | u64::from(bits),
                    )
                })
        };
        (unescaped_length(name) == name.len()).then(|| Self {
            words: bytes.chunks(8).map(word).collect(),
            length: bytes.len(),
        })
    }

    /// Returns its length if the bytes begin with it. Near the end of the input it may not be
    /// found.
    #[inline]
    pub(super) fn length_in(&self, bytes: &[u8]) -> Option<usize> {
        let found = bytes.as_chunks::<8>().0.get(..self.words.len())?;
        let mut pairs = found.iter().zip(&self.words);
        pairs
            .all(|(found, (word, mask))| u64::from_le_bytes(*found) & mask == *word)
            .then_some(self.length)
    }
}

#[cold]
fn invalid(what: &str, position: usize, problem: &str) -> Error {
    Error(format!("the {what} at byte {position} of the JSON {problem}").into())
}
