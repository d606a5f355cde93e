//! A window on a text file, in UTF-8. It undoes gzip and other character sets.

use super::{Bookmark, Fault, Input, Item};
use crate::settings::refusal;
use bytes::Bytes;
use connect_api::config_def::Config;
use flate2::read::MultiGzDecoder;
use std::{io::Read, sync::Arc};

/// Maximum size of one record.
pub(super) const MAX_RECORD_SIZE: usize = 16 << 20;
const WINDOW_SIZE: usize = 256 << 10;
pub(super) const NOT_UTF8: &str =
    "the text is not UTF-8; set the character set of the file, such as windows-1252";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Charset {
    #[default]
    Utf8,
    Latin1,
    Windows1252,
    Utf16Be,
    Utf16Le,
    /// The bytes stay as they are, whatever they begin with.
    Binary,
}

impl Charset {
    pub(crate) const DOC: &str = "The character set: `UTF-8`, `ISO-8859-1`, `windows-1252`, `UTF-16LE` or `UTF-16BE`. A byte order mark wins.";

    pub(crate) fn from_setting(config: &Config, key: &str) -> connect_api::Result<Self> {
        let name = config.non_empty_string(key).unwrap_or("UTF-8");
        Ok(match name.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
            "utf8" | "usascii" | "ascii" => Self::Utf8,
            "iso88591" | "latin1" => Self::Latin1,
            "windows1252" | "cp1252" => Self::Windows1252,
            "utf16" | "utf16be" => Self::Utf16Be,
            "utf16le" => Self::Utf16Le,
            _ => {
                return Err(refusal(
                    key,
                    format!("is {name}; use UTF-8, ISO-8859-1, windows-1252 or UTF-16"),
                ));
            }
        })
    }

    /// Appends the whole characters of `raw` to `out`, and leaves the rest.
    fn decode(self, raw: &mut Vec<u8>, out: &mut Vec<u8>) {
        const WINDOWS: [u16; 32] = [
            0x20ac, 0x81, 0x201a, 0x192, 0x201e, 0x2026, 0x2020, 0x2021, 0x2c6, 0x2030, 0x160, 0x2039, 0x152,
            0x8d, 0x17d, 0x8f, 0x90, 0x2018, 0x2019, 0x201c, 0x201d, 0x2022, 0x2013, 0x2014, 0x2dc, 0x2122,
            0x161, 0x203a, 0x153, 0x9d, 0x17e, 0x178,
        ];
        let pairs = raw.as_chunks::<2>().0.iter();
        let mut units: Vec<u16> = match self {
            Self::Utf8 | Self::Binary => return out.append(raw),
            Self::Latin1 => raw.iter().map(|byte| (*byte).into()).collect(),
            Self::Windows1252 => {
                let unit = |byte: &u8| {
                    WINDOWS.get(usize::from(byte.wrapping_sub(0x80))).copied().unwrap_or((*byte).into())
                };
                raw.iter().map(unit).collect()
            }
            Self::Utf16Be => pairs.map(|pair| u16::from_be_bytes(*pair)).collect(),
            Self::Utf16Le => pairs.map(|pair| u16::from_le_bytes(*pair)).collect(),
        };
        units.pop_if(|unit| (0xd800..0xdc00).contains(unit));
        raw.drain(..units.len() * if matches!(self, Self::Utf16Be | Self::Utf16Le) { 2 } else { 1 });
        for character in char::decode_utf16(units) {
            match character {
                Ok(character) => out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
                // Not UTF-8 either, so that its record is a bad one.
                Err(_) => out.push(0xff),
            }
        }
    }
}

/// Like [`first_line`].
type FindLine = fn(&[u8], bool) -> Option<(usize, usize)>;

pub(super) struct TextInput {
    pub(super) input: Input,
    source: Box<dyn Read + Send>,
    charset: Charset,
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
    pub(super) fn open(input: Input, charset: Charset) -> Result<Self, Fault> {
        let is_gzip = *input.read(0..2)? == [0x1f, 0x8b];
        let stream = input.stream(0);
        let mut source: Box<dyn Read + Send> =
            if is_gzip { Box::new(MultiGzDecoder::new(stream)) } else { Box::new(stream) };
        let mut raw = Vec::new();
        source.by_ref().take(4).read_to_end(&mut raw)?;
        let (charset, mark) = match raw[..] {
            _ if charset == Charset::Binary => (charset, 0),
            [0xef, 0xbb, 0xbf, ..] => (Charset::Utf8, 3),
            [0xff, 0xfe, ..] => (Charset::Utf16Le, 2),
            [0xfe, 0xff, ..] => (Charset::Utf16Be, 2),
            [1..=255, 0, 1..=255, 0] => (Charset::Utf16Le, 0),
            [0, 1..=255, 0, 1..=255] => (Charset::Utf16Be, 0),
            [b'P', b'K', 3, 4]
            | [b'P', b'A', b'R', b'1']
            | [b'O', b'b', b'j', 1]
            | [0x28, 0xb5, 0x2f, 0xfd] => {
                return Err(Fault::Invalid(
                    "the file is not text, but ZIP, Excel, Zstandard, Parquet or Avro".to_owned(),
                ));
            }
            _ => (charset, 0),
        };
        raw.drain(..mark);
        let start = (!is_gzip && charset == Charset::Utf8).then_some(mark as u64);
        let (window, fault) = (Arc::default(), None);
        let mut text = Self {
            input,
            source,
            charset,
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
        Ok(text)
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
        match self.source.by_ref().take(wanted as u64).read_to_end(&mut self.raw) {
            Ok(length) => self.is_drained = length < wanted,
            Err(error) => self.fault = Some(error.into()),
        }
        let mut window = Vec::with_capacity(kept + self.raw.len());
        window.extend_from_slice(self.rest());
        self.charset.decode(&mut self.raw, &mut window);
        if self.is_drained && !self.raw.is_empty() {
            (self.is_drained, self.fault) =
                (false, Some(Fault::Incomplete("the file ends within a character".to_owned())));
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

    /// Returns the first bytes of the rest as a bad record.
    pub(super) fn bad(&self, length: usize, reason: &str) -> Item {
        let bytes = self.window.slice(self.at..self.at + length);
        Item::Bad { reason: format!("line {}: {reason}", self.lines + 1), bytes }
    }

    pub(super) fn bookmark(&self) -> Option<Bookmark> {
        let position = self.start.filter(|_| !self.is_unterminated)? + self.at as u64;
        Some(Bookmark { position, lines: self.lines })
    }

    /// Goes on at a bookmark. Returns `false` if that is not possible.
    pub(super) fn seek(&mut self, bookmark: Option<Bookmark>) -> bool {
        let Some(bookmark) = bookmark.filter(|it| self.start.is_some() && it.position <= self.input.size)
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

/// Returns the length of the line break that `bytes` begin with. `None` if only more bytes can tell.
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
