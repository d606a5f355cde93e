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

/// Counts the values of a user's format that end with a carriage return.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LineEnds {
    with_return: u64,
}

impl LineEnds {
    pub(super) fn add(&mut self, line: &[u8]) {
        self.with_return += u64::from(line.ends_with(b"\r"));
    }

    /// Must be called at the end of the input, with the number of its lines. A single carriage
    /// return may well be data.
    pub(super) fn warn_of_all(self, lines: u64) {
        if lines > 0 && self.with_return == lines {
            note!(
                "warning: every line ends with a carriage return, and the values were sent with \
                 it; to leave it out, write `\\r\\n` in the format"
            );
        }
    }
}
