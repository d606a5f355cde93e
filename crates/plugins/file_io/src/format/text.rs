//! A window on a text file, in UTF-8. It undoes compression and other character sets.

use super::{
    Bookmark, Fault, Input, Item,
    codec::{self, Codec},
    magic,
};
use base::text::{Charset, Decoder, Problem};
use bytes::Bytes;
use std::{io::Read, sync::Arc};

/// Maximum size of one record.
pub(super) const MAX_RECORD_SIZE: usize = 16 << 20;
const WINDOW_SIZE: usize = 256 << 10;

/// Like [`first_line`].
type FindLine = fn(&[u8], bool) -> Option<(usize, usize)>;

pub(super) struct TextInput {
    pub(super) input: Input,
    source: Box<dyn Read + Send>,
    charset: Charset,
    /// `None` for UTF-8 and for records of bytes, which stay as they are.
    decoder: Option<Decoder>,
    /// Bytes that were read and are not decoded yet.
    raw: Vec<u8>,
    /// Values share it.
    pub(super) window: Arc<Bytes>,
    at: usize,
    /// Where the window begins in the file. `None` if the text is not the bytes of the file.
    start: Option<u64>,
    /// The number of lines before [`TextInput::rest`].
    pub(super) lines: u64,
    is_drained: bool,
    /// What lies behind the window.
    fault: Option<Fault>,
    pub(super) is_unterminated: bool,
}

impl TextInput {
    /// Without a character set, the bytes stay as they are, whatever they begin with.
    pub(super) fn open(input: Input, charset: Option<Charset>) -> Result<Self, Fault> {
        let is_binary = charset.is_none();
        // Records of bytes may be compressed themselves, so there only gzip needs no ending.
        let codec = if is_binary && codec::split_ending(&input.name).1.is_none() {
            (*input.read(0..2)? == [0x1f, 0x8b]).then_some(Codec::Gzip)
        } else {
            Codec::detect(&input)?
        };
        let mut source = codec::open(&input, codec)?;
        let mut raw = Vec::new();
        source
            .by_ref()
            .take(magic::HEAD_SIZE)
            .read_to_end(&mut raw)?;
        if !is_binary {
            magic::refuse_known(&raw)?;
        }

        let (charset, mark) = match charset {
            Some(charset) => charset
                .for_input(&raw)
                .map_err(|error| Fault::Invalid(error.problem.to_string()))?,
            None => (Charset::UTF_8, 0),
        };
        raw.drain(..mark);
        let has_positions = codec.is_none() && charset.is_utf8() && !is_binary;
        let start = has_positions.then_some(mark as u64);

        let window = Arc::default();
        let fault = None;
        let mut text = Self {
            input,
            source,
            charset,
            decoder: (!charset.is_utf8()).then(|| charset.decoder()),
            raw,
            window,
            at: 0,
            start,
            lines: 0,
            is_drained: false,
            fault,
            is_unterminated: false,
        };
        text.extend()?;
        if !is_binary {
            magic::refuse_binary(text.rest())?;
        }
        Ok(text)
    }

    /// Makes the window longer until it has `is_enough`, or as much as a record may have.
    pub(super) fn look_ahead(&mut self, is_enough: fn(&[u8]) -> bool) -> Result<(), Fault> {
        while !self.is_drained
            && self.fault.is_none()
            && self.rest().len() < MAX_RECORD_SIZE
            && !is_enough(self.rest())
        {
            self.extend()?;
        }
        Ok(())
    }

    /// The part of the window that is not consumed.
    pub(super) fn rest(&self) -> &[u8] {
        &self.window[self.at..]
    }

    /// Whether nothing will ever follow the window.
    pub(super) fn is_final(&self) -> bool {
        self.is_drained && self.input.is_settled
    }

    /// Makes the window longer. Returns `false` if everything is consumed.
    pub(super) fn extend(&mut self) -> Result<bool, Fault> {
        let kept = self.rest().len();
        if let Some(fault) = self.fault.take() {
            return Err(fault);
        } else if self.is_drained && kept == 0 {
            return Ok(false);
        } else if self.is_drained {
            return Err(Fault::Incomplete(format!(
                "the file ends within the record at line {}",
                self.lines + 1
            )));
        } else if kept >= MAX_RECORD_SIZE {
            return Err(Fault::Invalid(format!(
                "the record at line {} is larger than 16 MiB",
                self.lines + 1
            )));
        }

        let wanted = WINDOW_SIZE.max(kept);
        let expected = wanted.min(self.input.size as usize);
        self.raw.reserve(expected);
        match self
            .source
            .by_ref()
            .take(wanted as u64)
            .read_to_end(&mut self.raw)
        {
            Ok(length) => self.is_drained = length < wanted,
            Err(error) => self.fault = Some(error.into()),
        }

        let mut window = Vec::with_capacity(kept + self.raw.len());
        window.extend_from_slice(self.rest());
        match &mut self.decoder {
            Some(decoder) => decoder.decode(&self.raw, &mut window),
            None => window.extend_from_slice(&self.raw),
        }
        self.raw.clear();

        if self.is_drained && !self.decoder.take().is_none_or(Decoder::finish) {
            let reason = "the file ends within a character";
            self.is_drained = false;
            self.fault = Some(Fault::Incomplete(reason.to_owned()));
        }

        self.start = self.start.map(|start| start + self.at as u64);
        (self.window, self.at) = (Arc::new(window.into()), 0);
        Ok(true)
    }

    /// Passes bytes that contain so many line breaks.
    pub(super) fn consume(&mut self, length: usize, lines: u64) {
        self.at += length;
        self.lines += lines;
    }

    /// Returns the length of the next line without and with its line break, or `None` at the end.
    pub(super) fn line(&mut self) -> Result<Option<(usize, usize)>, Fault> {
        self.find_line(first_line)
    }

    pub(super) fn find_line(&mut self, find: FindLine) -> Result<Option<(usize, usize)>, Fault> {
        loop {
            if let Some(line) = find(self.rest(), self.is_final()) {
                return Ok(Some(line));
            }
            if !self.extend()? {
                return Ok(None);
            }
        }
    }

    /// Returns the first bytes of the rest as text, or the reason why their record is a bad one.
    pub(super) fn text_of(&self, length: usize) -> Result<&str, Problem> {
        str::from_utf8(&self.rest()[..length]).map_err(|_| Problem::Malformed(self.charset))
    }

    /// Returns the first bytes of the rest as a bad record.
    pub(super) fn bad(&self, length: usize, reason: &str) -> Item {
        let bytes = self.window.slice(self.at..self.at + length);
        Item::Bad {
            reason: format!("line {}: {reason}", self.lines + 1),
            bytes,
        }
    }

    pub(super) fn bookmark(&self) -> Option<Bookmark> {
        let position = self.start.filter(|_| !self.is_unterminated)? + self.at as u64;
        Some(Bookmark {
            position,
            lines: self.lines,
        })
    }

    /// Goes on at a bookmark. Returns `false` if that is not possible.
    pub(super) fn seek(&mut self, bookmark: Option<Bookmark>) -> bool {
        let Some(bookmark) =
            bookmark.filter(|it| self.start.is_some() && it.position <= self.input.size)
        else {
            return false;
        };
        self.source = Box::new(self.input.stream(bookmark.position));
        (self.window, self.at, self.start, self.lines) =
            (Arc::default(), 0, Some(bookmark.position), bookmark.lines);
        (self.is_drained, self.fault) = (false, None);
        true
    }
}

/// Returns the length of the first line without and with its line break: LF, CRLF or CR.
pub(super) fn first_line(bytes: &[u8], is_final: bool) -> Option<(usize, usize)> {
    match memchr::memchr2(b'\n', b'\r', bytes) {
        Some(end) => Some((end, end + line_break(&bytes[end..], is_final)?)),
        None => (is_final && !bytes.is_empty()).then_some((bytes.len(), bytes.len())),
    }
}

/// Returns the length of the line break that `bytes` begin with. `None` if only more bytes can
/// tell.
pub(super) fn line_break(bytes: &[u8], is_final: bool) -> Option<usize> {
    match bytes {
        [b'\r', b'\n', ..] => Some(2),
        [] | [b'\r'] => is_final.then_some(bytes.len()),
        _ => Some(1),
    }
}

pub(super) fn count_lines(bytes: &[u8]) -> u64 {
    memchr::memchr_iter(b'\n', bytes).count() as u64
}
