//! What editors on Windows add to text: a byte-order mark before the first line, and a carriage
//! return at the end of each.
use std::str;

/// Returns the length of the byte-order mark at the front of the input. It is zero unless the input
/// is text in UTF-8.
pub(super) fn mark_length(input: &[u8]) -> usize {
    const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
    // The last character may not be complete yet.
    let is_text =
        || str::from_utf8(input).map_or_else(|error| error.error_len().is_none(), |_| true);
    if input.starts_with(BYTE_ORDER_MARK) && is_text() {
        BYTE_ORDER_MARK.len()
    } else {
        0
    }
}

/// Whether all lines end with a carriage return, so that it is likely no part of the values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum LineEnds {
    #[default]
    None,
    WithReturn,
    Other,
}

impl LineEnds {
    /// Looks at whole lines.
    pub(super) fn add_lines(&mut self, lines: &[u8]) {
        let mut ends = memchr::memchr_iter(b'\n', lines);
        while *self != Self::Other
            && let Some(end) = ends.next()
        {
            self.add(&lines[..end]);
        }
    }

    pub(super) fn add(&mut self, line: &[u8]) {
        *self = if *self != Self::Other && line.ends_with(b"\r") {
            Self::WithReturn
        } else {
            Self::Other
        };
    }

    /// Must be called at the end of the input. `way_out` says how to leave the carriage returns
    /// out.
    pub(super) fn warn(self, way_out: &str) {
        if self == Self::WithReturn {
            note!(
                "warning: every line ends with a carriage return, and the values were sent with \
                 it; to leave it out, {way_out}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_text_has_a_mark() {
        for (input, length) in [
            (&b"\xef\xbb\xbfk1:v1\n"[..], 3),
            ("\u{feff}ü".as_bytes(), 3),
            // A character is not complete.
            (b"\xef\xbb\xbfa\xc3", 3),
            (b"\xef\xbb\xbf", 3),
            (b"\xef\xbb\xbf\xff\n", 0),
            (b"\xef\xbb", 0),
            (b"k1:v1\n", 0),
            (b"", 0),
        ] {
            assert_eq!(mark_length(input), length, "{}", input.escape_ascii());
        }
    }

    #[test]
    fn all_lines_must_end_so() {
        for (chunks, expected) in [
            (&[&b"a\r\nb\r\n"[..], b"c\r\n"][..], LineEnds::WithReturn),
            // The last line has no end.
            (&[b"a\r\nb"], LineEnds::WithReturn),
            (&[b"a\r\nb\r\n", b"c\n"], LineEnds::Other),
            (&[b"a\n", b"b\r\n"], LineEnds::Other),
            (&[b"\n"], LineEnds::Other),
            (&[b"a"], LineEnds::None),
        ] {
            let mut ends = LineEnds::default();
            chunks.iter().for_each(|chunk| ends.add_lines(chunk));
            assert_eq!(ends, expected, "{chunks:?}");
        }
    }
}
