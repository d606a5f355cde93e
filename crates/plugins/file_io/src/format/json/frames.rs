//! Finds where the values of a JSON file begin and end.

use super::Options;
use crate::format::{
    Bookmark, Fault, Input,
    text::{TextInput, count_lines},
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Framing {
    /// A broken value costs only its line.
    Lines,
    Values,
    Array {
        is_open: bool,
    },
}

impl Framing {
    fn detect(text: &mut TextInput) -> Result<Self, Fault> {
        let start = text.rest().trim_ascii_start();
        if !start.starts_with(b"[") {
            let is_object =
                |line: &[u8]| line.starts_with(b"{") && value_length(line, true, true).is_some();
            let has_lines = start.split(|byte| *byte == b'\n').take(5).any(is_object);
            return Ok(if has_lines { Self::Lines } else { Self::Values });
        }

        text.look_ahead(|rest| rest.trim_ascii().contains(&b'\n'))?;
        let start = text.rest().trim_ascii_start();
        let Some(length) = value_length(start, true, true) else {
            return Ok(Self::Array { is_open: false });
        };

        let rest = &start[length..];
        let has_objects = start[1..].trim_ascii_start().starts_with(b"{");
        match rest.iter().position(|byte| !byte.is_ascii_whitespace()) {
            Some(next) if rest[..next].contains(&b'\n') => Ok(Self::Lines),
            Some(_) => Ok(Self::Values),
            None if has_objects || start == b"[]" => Ok(Self::Array { is_open: false }),
            None if !text.input.is_settled => Err(Fault::Incomplete(
                "the file has one line with an array".to_owned(),
            )),
            None => {
                text.input
                    .note("each element of the only array is a record (json.lines)");
                Ok(Self::Array { is_open: false })
            }
        }
    }
}

pub(super) struct Frames {
    pub(super) text: TextInput,
    framing: Framing,
}

impl Frames {
    pub(super) fn open(input: Input, options: &Options) -> Result<Self, Fault> {
        let mut text = TextInput::open(input, Some(options.charset))?;
        let framing = if options.has_lines {
            Framing::Lines
        } else {
            Framing::detect(&mut text)?
        };
        Ok(Self { text, framing })
    }

    /// Moves to the next value and returns its length, or `None` at the end of the file.
    pub(super) fn next(&mut self) -> Result<Option<usize>, Fault> {
        self.pass_gap()?.then(|| self.frame()).transpose()
    }

    pub(super) fn consume(&mut self, length: usize) {
        let lines = if self.framing == Framing::Lines {
            0
        } else {
            count_lines(&self.text.rest()[..length])
        };
        self.text.consume(length, lines);
    }

    pub(super) fn bookmark(&self) -> Option<Bookmark> {
        self.text
            .bookmark()
            .filter(|_| self.framing != Framing::Array { is_open: false })
    }

    /// Goes on at a bookmark. Returns `false` if that is not possible.
    pub(super) fn seek(&mut self, bookmark: Option<Bookmark>) -> bool {
        let has_moved = self.text.seek(bookmark);
        if let Framing::Array { is_open } = &mut self.framing {
            *is_open |= has_moved;
        }
        has_moved
    }

    /// Passes what stands between two values. Returns `false` at the end of the file.
    fn pass_gap(&mut self) -> Result<bool, Fault> {
        loop {
            match (self.text.rest().first().copied(), self.framing) {
                (Some(b'\n'), _) => self.text.consume(1, 1),
                (Some(b' ' | b'\t' | b'\r'), _)
                | (Some(b','), Framing::Array { is_open: true }) => {
                    self.text.consume(1, 0);
                }
                (
                    Some(b'['),
                    Framing::Array {
                        is_open: is_open @ false,
                    },
                )
                | (
                    Some(b']'),
                    Framing::Array {
                        is_open: is_open @ true,
                    },
                ) => {
                    self.framing = Framing::Array { is_open: !is_open };
                    self.text.consume(1, 0);
                }
                (Some(_), _) => return Ok(true),
                (None, _) if self.text.extend()? => {}
                (None, Framing::Array { is_open: true }) => {
                    return Err(Fault::Incomplete("the array is not closed".to_owned()));
                }
                (None, _) => return Ok(false),
            }
        }
    }

    /// Returns the length of the value or the broken line that the window begins with.
    fn frame(&mut self) -> Result<usize, Fault> {
        loop {
            let rest = self.text.rest();
            let is_final = self.text.is_final();
            let length = value_length(rest, is_final, self.framing == Framing::Lines);
            if self.framing != Framing::Lines {
                if let Some(length) = length {
                    return Ok(length);
                }
            } else if let Some(length) = length.filter(|it| {
                rest[0] == b'{'
                    && matches!(
                        rest[*it..]
                            .iter()
                            .find(|byte| !matches!(byte, b' ' | b'\t')),
                        None | Some(b'{' | b'\n' | b'\r')
                    )
            }) {
                return Ok(length);
            } else if let Some(end) = memchr::memchr(b'\n', rest).or(is_final.then_some(rest.len()))
            {
                return Ok(end);
            }
            self.text.extend()?;
        }
    }
}

/// Returns the length of the first value, by its brackets and quotes alone. It is at least 1.
fn value_length(bytes: &[u8], is_final: bool, must_end_in_line: bool) -> Option<usize> {
    if !matches!(bytes.first()?, b'{' | b'[' | b'"') {
        let end = bytes
            .iter()
            .skip(1)
            .position(|byte| byte.is_ascii_whitespace() || b",]{".contains(byte));
        return end.map(|end| end + 1).or(is_final.then_some(bytes.len()));
    }

    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for (index, byte) in bytes.iter().enumerate() {
        match byte {
            b'\n' if must_end_in_line => return None,
            _ if is_escaped => is_escaped = false,
            b'\\' if is_in_string => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        if depth == 0 && !is_in_string {
            return Some(index + 1);
        }
    }
    None
}
