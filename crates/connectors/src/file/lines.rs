//! Pure: cuts the bytes of a file into lines.
//!
//! A line ends with `\n`, `\r\n` or `\r`. Files come as people save them: in UTF-8, with a
//! byte-order mark or without, in UTF-16, which has one, or in the code page of western Windows,
//! which is what text is that cannot be UTF-8.

use bytes::Bytes;
use schema::data::Text;
use std::{ops::Range, sync::Arc};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    /// UTF-8, or Windows-1252 in lines that are none.
    Bytes,
    Utf16 {
        is_little_endian: bool,
    },
}

impl Encoding {
    /// Finds the encoding in the first bytes of a file, and the length of the mark that told it.
    pub(super) fn detect(start: &[u8]) -> (Self, usize) {
        match start {
            [0xef, 0xbb, 0xbf, ..] => (Self::Bytes, 3),
            [0xff, 0xfe, ..] => (
                Self::Utf16 {
                    is_little_endian: true,
                },
                2,
            ),
            [0xfe, 0xff, ..] => (
                Self::Utf16 {
                    is_little_endian: false,
                },
                2,
            ),
            _ => (Self::Bytes, 0),
        }
    }

    fn width(self) -> usize {
        match self {
            Self::Bytes => 1,
            Self::Utf16 { .. } => 2,
        }
    }

    /// Returns the place of the next line end from `from` on, and its length. A `\r` at the end of
    /// the bytes may belong to a `\r\n`, so it is none yet.
    fn line_end(self, bytes: &[u8], from: usize) -> Option<(usize, usize)> {
        let width = self.width();
        let unit = |place: usize| -> Option<u16> {
            let unit = bytes.get(place..place + width)?;
            Some(match (self, unit) {
                (
                    Self::Utf16 {
                        is_little_endian: false,
                    },
                    [high, low],
                ) => u16::from_be_bytes([*high, *low]),
                (_, [low, high]) => u16::from_le_bytes([*low, *high]),
                (_, unit) => unit[0].into(),
            })
        };

        let mut place = from;
        loop {
            match unit(place)? {
                0x0a => return Some((place, width)),
                0x0d => {
                    let next = unit(place + width)?;
                    return Some((place, if next == 0x0a { 2 * width } else { width }));
                }
                _ => place += width,
            }
        }
    }

    /// Decodes a line. UTF-8 shares the buffer's memory.
    fn text(self, buffer: &Arc<Bytes>, line: Range<usize>) -> Text {
        let bytes = &buffer[line.clone()];
        if let Self::Utf16 { is_little_endian } = self {
            let unit = |pair: &[u8]| match (is_little_endian, pair) {
                (true, [low, high]) => u16::from_le_bytes([*low, *high]),
                (_, [high, low]) => u16::from_be_bytes([*high, *low]),
                _ => 0xfffd,
            };
            let units = bytes.chunks(2).map(unit);
            let text: String = char::decode_utf16(units)
                .map(|unit| unit.unwrap_or(char::REPLACEMENT_CHARACTER))
                .collect();
            return text.into();
        }

        Text::shared(buffer, line).unwrap_or_else(|| {
            bytes
                .iter()
                .map(|byte| windows_1252(*byte))
                .collect::<String>()
                .into()
        })
    }
}

/// The characters of Windows-1252 that Latin-1 does not have.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

fn windows_1252(byte: u8) -> char {
    match byte {
        0x80..=0x9f => WINDOWS_1252[usize::from(byte - 0x80)],
        _ => byte.into(),
    }
}

/// Lines, and how many bytes they had with their ends.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Lines {
    pub(super) texts: Vec<Text>,
    pub(super) length: usize,
}

/// Returns the whole lines at the beginning of a buffer, at most `most`. With `is_end`, the rest is
/// a line, too.
pub(super) fn cut(buffer: Bytes, encoding: Encoding, most: usize, is_end: bool) -> Lines {
    let buffer = Arc::new(buffer);
    let mut texts = Vec::new();
    let mut length = 0;
    while texts.len() < most {
        let Some((end, width)) = encoding.line_end(&buffer, length) else {
            break;
        };
        texts.push(encoding.text(&buffer, length..end));
        length = end + width;
    }

    if is_end && texts.len() < most && length < buffer.len() {
        // A single `\r` at the end of the file is the end of its last line.
        let rest = buffer[length..]
            .strip_suffix(b"\r")
            .filter(|_| encoding == Encoding::Bytes);
        let end = rest.map_or(buffer.len(), |rest| length + rest.len());
        texts.push(encoding.text(&buffer, length..end));
        length = buffer.len();
    }
    Lines { texts, length }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Cuts a whole file as the task does, and checks the lines and how many bytes are left.
    #[track_caller]
    fn check(file: &[u8], is_end: bool, expected: &[&str], left: usize) {
        let (encoding, mark) = Encoding::detect(file);
        let Lines { texts, length } =
            cut(Bytes::copy_from_slice(&file[mark..]), encoding, 100, is_end);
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
        check(
            b"gr\xf6\xdfe \x80\nplain\n",
            false,
            &["größe €", "plain"],
            0,
        );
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
        let lines = cut(Bytes::from_static(b"a\nb\nc\n"), Encoding::Bytes, 2, true);
        assert_eq!((lines.texts.len(), lines.length), (2, 4));
    }
}
