//! Cuts text into tokens that know their position.
use base::ColdSort;
use std::{fmt, sync::LazyLock};

/// Line and column of a token, both counted from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The line, or 0 if the position is unknown.
    pub line: u32,
    /// The column, in characters.
    pub column: u32,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Line: {}, Col: {}", self.line, self.column)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A keyword or an unquoted name.
    Word,
    /// A name that starts with a digit, such as `1ST`.
    DigitName,
    /// A name in double quotes or backticks.
    QuotedName,
    /// Text in single quotes.
    String,
    Integer,
    Decimal,
    Float,
    /// `${name}`
    Variable,
    Symbol,
    /// A quote or a comment that is never closed, with the rest of the text.
    Unclosed,
    Unrecognized,
    End,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'a> {
    pub kind: Kind,
    /// As it stands in the statement, with its quotes.
    pub text: &'a str,
    pub at: Position,
    pub start: usize,
}

impl Token<'_> {
    pub(super) fn is(&self, word: &str) -> bool {
        match self.kind {
            Kind::Word => self.text.eq_ignore_ascii_case(word),
            Kind::Symbol => self.text == word,
            _ => false,
        }
    }

    pub(super) fn is_number(&self) -> bool {
        matches!(self.kind, Kind::Integer | Kind::Decimal | Kind::Float)
    }

    /// The text between the quotes.
    pub(super) fn unquoted(&self) -> String {
        let quote = &self.text[..1];
        self.text[1..self.text.len() - 1].replace(&quote.repeat(2), quote)
    }
}

/// Words that are names only between quotes.
const RESERVED: &str = "SELECT FROM AS ALL DISTINCT WHERE WITHIN WINDOW GROUP BY HAVING LIMIT AT OR AND IN NOT \
     EXISTS BETWEEN LIKE IS NULL TRUE FALSE MILLISECOND YEARS MONTHS DAYS HOURS MINUTES SECONDS \
     MILLISECONDS TUMBLING HOPPING SIZE ADVANCE RETENTION CASE WHEN THEN ELSE END JOIN FULL OUTER \
     INNER LEFT RIGHT ON WITH VALUES CREATE TABLE TOPIC STREAM STREAMS INSERT DELETE INTO \
     DESCRIBE EXTENDED PRINT CAST LIST TOPICS QUERY QUERIES TERMINATE LOAD DROP TO RENAME SAMPLE \
     EXPORT CATALOG PROPERTIES BEGINNING UNSET RUN SCRIPT DECIMAL CONNECTOR CONNECTORS NAMESPACE \
     MATERIALIZED VIEW";

pub(super) fn is_reserved(word: &str) -> bool {
    static SORTED: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let mut words: Vec<&str> = RESERVED.split_ascii_whitespace().collect();
        words.cold_sort();
        words
    });
    let upper = || word.bytes().map(|byte| byte.to_ascii_uppercase());
    SORTED
        .binary_search_by(|reserved| reserved.bytes().cmp(upper()))
        .is_ok()
}

/// Longest first, so that `<=` is not read as `<`.
const SYMBOLS: [&str; 27] = [
    "<>", "!=", "<=", ">=", "||", ":=", "->", "=>", "=", "<", ">", "+", "-", "*", "/", "%", "(",
    ")", "[", "]", ",", ".", ";", "{", "}", ":", "?",
];

/// The tokens of a text, with one of kind `End` behind them. Comments and white space are left out.
pub(super) fn tokens(text: &str) -> impl Iterator<Item = Token<'_>> {
    let mut cursor = Cursor {
        text,
        offset: 0,
        at: Position { line: 1, column: 1 },
    };
    let mut has_ended = false;
    std::iter::from_fn(move || {
        if !cursor.skip_white_space_and_comments() {
            let end = Token {
                kind: Kind::End,
                text: "<EOF>",
                at: cursor.at,
                start: text.len(),
            };
            return (!std::mem::replace(&mut has_ended, true)).then_some(end);
        }

        let start = cursor.offset;
        let at = cursor.at;
        let (kind, length) = token(&text[start..]);
        cursor.advance(length);
        Some(Token {
            kind,
            text: &text[start..start + length],
            at,
            start,
        })
    })
}

struct Cursor<'a> {
    text: &'a str,
    offset: usize,
    at: Position,
}

impl Cursor<'_> {
    fn advance(&mut self, length: usize) {
        for character in self.text[self.offset..self.offset + length].chars() {
            if character == '\n' {
                self.at = Position {
                    line: self.at.line.saturating_add(1),
                    column: 1,
                };
            } else {
                self.at.column = self.at.column.saturating_add(1);
            }
        }
        self.offset += length;
    }

    /// Returns false at the end of the text.
    fn skip_white_space_and_comments(&mut self) -> bool {
        loop {
            let rest = &self.text[self.offset..];
            let length = match rest.chars().next() {
                None => return false,
                Some(blank) if blank.is_whitespace() || blank == '\u{feff}' => blank.len_utf8(),
                Some('-') if rest.starts_with("--") => {
                    rest.find(['\n', '\r']).unwrap_or(rest.len())
                }
                Some('/') if rest.starts_with("/*") => match rest[2..].find("*/") {
                    Some(end) => end + 4,
                    None => return true,
                },
                Some(_) => return true,
            };
            self.advance(length);
        }
    }
}

fn token(rest: &str) -> (Kind, usize) {
    let first = rest
        .chars()
        .next()
        .expect("the caller has skipped to a character");
    match first {
        'a'..='z' | 'A'..='Z' | '_' => (Kind::Word, name_length(rest)),
        '0'..='9' => number(rest),
        '.' if rest[1..].starts_with(|c: char| c.is_ascii_digit()) => number(rest),
        '\'' => quoted(Kind::String, rest, first),
        '"' | '`' => quoted(Kind::QuotedName, rest, first),
        '/' if rest.starts_with("/*") => (Kind::Unclosed, rest.len()),
        '$' if rest.starts_with("${") => match 2 + name_length(&rest[2..]) {
            end if end > 2 && rest[end..].starts_with('}') => (Kind::Variable, end + 1),
            _ => (Kind::Unrecognized, 1),
        },
        _ => match SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol)) {
            Some(symbol) => (Kind::Symbol, symbol.len()),
            None => (Kind::Unrecognized, first.len_utf8()),
        },
    }
}

fn name_length(rest: &str) -> usize {
    rest.find(|c: char| !(c.is_ascii_alphanumeric() || c == '_' || c == '@'))
        .unwrap_or(rest.len())
}

/// A quoted text with its quotes; a doubled quote belongs to it.
fn quoted(kind: Kind, rest: &str, quote: char) -> (Kind, usize) {
    let mut offset = 1;
    while let Some(end) = rest[offset..].find(quote) {
        offset += end + 1;
        if !rest[offset..].starts_with(quote) {
            return (kind, offset);
        }
        offset += 1;
    }
    (Kind::Unclosed, rest.len())
}

/// A number, or a name that starts with a digit: whichever is longer, as in ksqlDB.
fn number(rest: &str) -> (Kind, usize) {
    let bytes = rest.as_bytes();
    let digits = |from: usize| {
        from + bytes[from..]
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count()
    };
    let mut kind = Kind::Integer;
    let mut end = digits(0);
    if bytes.get(end) == Some(&b'.') {
        kind = Kind::Decimal;
        end = digits(end + 1);
    }

    if matches!(bytes.get(end), Some(b'e' | b'E')) {
        let sign = usize::from(matches!(bytes.get(end + 1), Some(b'+' | b'-')));
        let exponent = digits(end + 1 + sign);
        if exponent > end + 1 + sign {
            (kind, end) = (Kind::Float, exponent);
        }
    }

    let name = name_length(rest);
    if name > end {
        (Kind::DigitName, name)
    } else {
        (kind, end)
    }
}
