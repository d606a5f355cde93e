//! Pure: cuts the bytes of a file into lines.
//!
//! A line ends with `\n`, `\r\n` or `\r`. Lines are cut before they are decoded, so that positions
//! count the bytes of the file in every character set.

use base::text::Charset;
use bytes::Bytes;
use schema::data::Text;
use std::{ops::Range, sync::Arc};

const LINE_FEED: u16 = 0x0a;
const CARRIAGE_RETURN: u16 = 0x0d;

/// Lines, and how many bytes they had with their ends.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Lines {
    pub(super) texts: Vec<Text>,
    /// A line that is not in the character set. It comes alone, without `texts`.
    pub(super) malformed: Option<Bytes>,
    pub(super) length: usize,
}

impl Lines {
    pub(super) fn count(&self) -> usize {
        self.texts.len() + usize::from(self.malformed.is_some())
    }
}

/// Returns the whole lines at the beginning of a buffer, at most `max_lines`. With `is_end`, the
/// rest is a line, too.
pub(super) fn cut(buffer: Bytes, charset: Charset, max_lines: usize, is_end: bool) -> Lines {
    let buffer = Arc::new(buffer);
    let mut lines = Lines::default();
    while lines.texts.len() < max_lines {
        let Some((length, total)) = first_line(&buffer[lines.length..], charset, is_end) else {
            break;
        };

        let line = lines.length..lines.length + length;
        match decode(&buffer, line.clone(), charset) {
            Some(text) => lines.texts.push(text),
            None if lines.texts.is_empty() => {
                lines.malformed = Some(buffer.slice(line));
                lines.length = total;
                break;
            }
            None => break,
        }
        lines.length += total;
    }
    lines
}

/// Returns the length of the first line without and with its end. Before the end of the file, a
/// `\r` at the end of the bytes may belong to a `\r\n`, so it ends no line yet.
fn first_line(bytes: &[u8], charset: Charset, is_end: bool) -> Option<(usize, usize)> {
    let width = charset.line_feed().len();
    let is_end_of_line = |unit| matches!(unit, LINE_FEED | CARRIAGE_RETURN);
    let found = match width {
        1 => bytes.iter().position(|byte| is_end_of_line((*byte).into())),
        _ => code_units(bytes, charset).position(is_end_of_line),
    };
    let Some(length) = found.map(|units| units * width) else {
        return (is_end && !bytes.is_empty()).then_some((bytes.len(), bytes.len()));
    };

    let mut units = code_units(&bytes[length..], charset);
    let end_units = match (units.next(), units.next()) {
        (Some(CARRIAGE_RETURN), Some(LINE_FEED)) => 2,
        (Some(CARRIAGE_RETURN), None) if !is_end => return None,
        _ => 1,
    };
    Some((length, length + end_units * width))
}

/// Returns the bytes, or in UTF-16 their pairs, as numbers.
fn code_units(bytes: &[u8], charset: Charset) -> impl Iterator<Item = u16> {
    let line_feed = charset.line_feed();
    let is_big_endian = line_feed[0] == 0;
    bytes
        .chunks_exact(line_feed.len())
        .map(move |unit| match *unit {
            [high, low] if is_big_endian => u16::from_be_bytes([high, low]),
            [low, high] => u16::from_le_bytes([low, high]),
            _ => unit[0].into(),
        })
}

/// UTF-8 shares the buffer's memory.
fn decode(buffer: &Arc<Bytes>, line: Range<usize>, charset: Charset) -> Option<Text> {
    if charset.is_utf8() {
        return Text::shared(buffer, line);
    }
    charset.decode_part(&buffer[line]).map(Text::from)
}

/// Counts the lines that end in a file, which it gets in pieces of even length.
#[derive(Default)]
pub(super) struct LineCounter {
    pub(super) count: u64,
    last_unit: u16,
}

impl LineCounter {
    pub(super) fn add(&mut self, bytes: &[u8], charset: Charset) {
        for unit in code_units(bytes, charset) {
            let is_end =
                unit == CARRIAGE_RETURN || (unit == LINE_FEED && self.last_unit != CARRIAGE_RETURN);
            self.count += u64::from(is_end);
            self.last_unit = unit;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Cuts a whole file as the task does, and checks the lines and how many bytes are left.
    #[track_caller]
    fn check(file: &[u8], is_end: bool, expected: &[&str], left: usize) {
        let (charset, mark) = Charset::UTF_8.for_input(file).unwrap();
        let Lines { texts, length, .. } =
            cut(Bytes::copy_from_slice(&file[mark..]), charset, 100, is_end);
        assert_eq!(texts.iter().map(Text::as_str).collect::<Vec<_>>(), expected);
        assert_eq!(file.len() - mark - length, left);
    }

    fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn lines_end_as_on_any_system() {
        check(b"a\nb\r\nc\rd\n\ne", false, &["a", "b", "c", "d", ""], 1);
        check(b"a\nb\r", false, &["a"], 2);
        check(b"a\nb\r", true, &["a", "b"], 0);
        check(b"a\nlast", true, &["a", "last"], 0);
        check(b"", true, &[], 0);
    }

    #[test]
    fn files_are_read_in_their_encoding() {
        check("\u{feff}größe\n€\n".as_bytes(), false, &["größe", "€"], 0);
        check(b"plain\ngr\xf6\xdfe\n", false, &["plain"], 6);
        check(&utf16("\u{feff}上Њ\r", u16::to_le_bytes), true, &["上Њ"], 0);
        check(
            &utf16("\u{feff}größe\r\nend", u16::to_le_bytes),
            false,
            &["größe"],
            6,
        );
        check(
            &utf16("\u{feff}größe\r\nend", u16::to_be_bytes),
            true,
            &["größe", "end"],
            0,
        );
    }

    #[test]
    fn no_more_lines_are_cut_than_asked_for() {
        let lines = cut(Bytes::from_static(b"a\nb\nc\n"), Charset::UTF_8, 2, true);
        assert_eq!((lines.texts.len(), lines.length), (2, 4));
    }
}
