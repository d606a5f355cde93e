//! Pure: splits CSV into rows and cells.

use crate::format::text::line_break;
use std::{borrow::Cow, ops::Range};

#[derive(Clone, Debug)]
pub struct Dialect {
    /// Not empty.
    pub separator: Vec<u8>,
    pub quote: Option<u8>,
    /// Within quotes, it makes a quote or itself plain. Without a `quote`, it begins `\t`, `\n` and
    /// `\r`.
    pub escape: Option<u8>,
    pub trims_start: bool,
    pub trims_end: bool,
    /// Whether CRLF within quotes stays, and does not become LF.
    pub keeps_carriage_returns: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Cell {
    /// Without the quotes.
    range: Range<usize>,
    pub(super) is_quoted: bool,
}

impl Cell {
    /// Whether this cell of `row` has blanks at an end, and no quotes around them.
    pub(super) fn is_padded(&self, row: &[u8]) -> bool {
        let text = &row[self.range.clone()];
        !self.is_quoted && text.trim_ascii().len() < text.len()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Split {
    /// Its length without and with the line break.
    Row(usize, usize),
    /// A quote is not closed, or text follows it. The number says how far the search went.
    Malformed(usize),
    NeedsMore,
}

impl Dialect {
    /// Finds the cells of the first row.
    pub(super) fn split(&self, bytes: &[u8], is_final: bool, cells: &mut Vec<Cell>) -> Split {
        cells.clear();
        let first = self.separator[0];
        let blanks = |from: usize| {
            from + bytes[from..]
                .iter()
                .take_while(|byte| matches!(byte, b' ' | b'\t') && **byte != first)
                .count()
        };
        let is_separator = |at: usize| {
            bytes.get(at) == Some(&first)
                && (self.separator.len() == 1 || bytes[at..].starts_with(&self.separator))
        };
        let mut at = 0;

        loop {
            let opening = blanks(at);
            if let Some(quote) = self.quote.filter(|quote| bytes.get(opening) == Some(quote)) {
                let Some(closing) = self.closing_quote(bytes, opening + 1, quote) else {
                    return if is_final {
                        Split::Malformed(bytes.len())
                    } else {
                        Split::NeedsMore
                    };
                };
                cells.push(Cell {
                    range: opening + 1..closing,
                    is_quoted: true,
                });
                at = blanks(closing + 1);
            } else {
                let start = at;
                while bytes
                    .get(at)
                    .is_some_and(|byte| !matches!(byte, b'\n' | b'\r'))
                    && !is_separator(at)
                {
                    at += 1;
                }
                cells.push(Cell {
                    range: start..at,
                    is_quoted: false,
                });
            }

            if is_separator(at) {
                at += self.separator.len();
                continue;
            }

            return match bytes.get(at) {
                None | Some(b'\n' | b'\r') => line_break(&bytes[at..], is_final)
                    .map_or(Split::NeedsMore, |length| Split::Row(at, at + length)),
                _ if !is_final && self.separator.starts_with(&bytes[at..]) => Split::NeedsMore,
                _ => Split::Malformed(at),
            };
        }
    }

    fn closing_quote(&self, bytes: &[u8], mut at: usize, quote: u8) -> Option<usize> {
        loop {
            at += memchr::memchr2(quote, self.escape.unwrap_or(quote), bytes.get(at..)?)?;
            let is_doubled = bytes.get(at + 1) == Some(&quote);
            if bytes[at] == quote && !is_doubled {
                return Some(at);
            }
            at += 2;
        }
    }

    /// Returns the text of a cell of `row`.
    pub(super) fn text<'a>(&self, row: &'a str, cell: &Cell) -> Cow<'a, str> {
        let mut text = &row[cell.range.clone()];
        if !cell.is_quoted {
            text = if self.trims_start {
                text.trim_ascii_start()
            } else {
                text
            };
            text = if self.trims_end {
                text.trim_ascii_end()
            } else {
                text
            };
            if self.quote.is_some() {
                return text.into();
            }
        }

        let is_special =
            |byte: u8| Some(byte) == self.quote || Some(byte) == self.escape || byte == b'\r';
        if text.bytes().any(is_special) {
            self.unescape(text).into()
        } else {
            text.into()
        }
    }

    fn unescape(&self, text: &str) -> String {
        let quote = self.quote.map(char::from);
        let escape = self.escape.map(char::from);
        let mut plain = String::with_capacity(text.len());
        let mut rest = text.chars().peekable();
        while let Some(character) = rest.next() {
            let is_quote = Some(character) == quote;
            let is_escape = Some(character) == escape;
            let replacement = match rest.peek().copied() {
                Some('\n') if character == '\r' && !self.keeps_carriage_returns => Some('\n'),
                next if next == quote && (is_quote || is_escape) => next,
                next if next == escape && is_escape => next,
                Some('t') if is_escape && quote.is_none() => Some('\t'),
                Some('n') if is_escape && quote.is_none() => Some('\n'),
                Some('r') if is_escape && quote.is_none() => Some('\r'),
                _ => None,
            };
            if replacement.is_some() {
                rest.next();
            }
            plain.push(replacement.unwrap_or(character));
        }
        plain
    }
}
