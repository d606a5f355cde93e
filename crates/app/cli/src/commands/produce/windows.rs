//! The carriage return that editors on Windows add at the end of each line.
use std::str;

/// Returns a line without the carriage returns at its end.
pub(super) fn without_returns(mut line: &[u8]) -> &[u8] {
    while let [rest @ .., b'\r'] = line {
        line = rest;
    }
    line
}

/// Whether the input is text whose lines end with a carriage return alone, as spreadsheets on a Mac
/// can save it.
pub(super) fn has_only_returns(input: &[u8]) -> bool {
    !input.contains(&b'\n')
        && without_returns(input).contains(&b'\r')
        && str::from_utf8(input).is_ok()
}

/// Counts the lines that end with a carriage return, which is likely no part of their values.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LineEnds {
    with_return: u64,
}

impl LineEnds {
    /// Looks at whole lines. The last line of the input need not have a newline.
    pub(super) fn add_lines(&mut self, lines: &[u8]) {
        let returns = memchr::memchr_iter(b'\r', lines);
        let at_ends = returns.filter(|at| matches!(lines.get(at + 1), Some(b'\n') | None));
        self.with_return += at_ends.count() as u64;
    }

    pub(super) fn add(&mut self, line: &[u8]) {
        self.with_return += u64::from(line.ends_with(b"\r"));
    }

    /// Must be called at the end of the input, with the number of its lines.
    pub(super) fn warn_of_any(self, lines: u64) {
        let count = self.with_return;
        if (1..lines).contains(&count) {
            let verb = if count == 1 { "ends" } else { "end" };
            note!(
                "warning: {count} of {lines} lines {verb} with a carriage return, and the values \
                 were sent with it; to leave it out, add --strip-cr"
            );
        } else {
            self.warn_of_all(lines, r"add --strip-cr, or use -D '\r\n'");
        }
    }

    /// The same for input in which a single carriage return may well be data. `way_out` says how to
    /// leave them out.
    pub(super) fn warn_of_all(self, lines: u64, way_out: &str) {
        if lines > 0 && self.with_return == lines {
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
    fn only_returns_at_the_end_of_a_line_count() {
        for (chunks, expected) in [
            (&[&b"a\r\nb\r\n"[..], b"c\r\n"][..], 3),
            // The last line has no newline.
            (&[b"a\r\nb"], 1),
            (&[b"a\n", b"b\r"], 1),
            (&[b"a\r\r\n", b"c\n"], 1),
            (&[b"a\rb\n"], 0),
            (&[b"\n"], 0),
        ] {
            let mut ends = LineEnds::default();
            chunks.iter().for_each(|chunk| ends.add_lines(chunk));
            assert_eq!(ends.with_return, expected, "{chunks:?}");
        }
    }
}
