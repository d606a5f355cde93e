//! Turns users' bytes into text, with `encoding_rs`.
//!
//! A byte order mark names the character set. Without one it is that of the user's setting, and
//! without a setting it is UTF-8. Nothing is guessed: bytes that do not fit are an [`Error`] with
//! their line and the setting to change.
//!
//! | input | call |
//! |---|---|
//! | settings, SQL, a schema or a key, for which there is no setting | [`decode`], [`read`], [`read_file`] |
//! | data as a whole | [`Charset::decode`] |
//! | data in pieces | [`Charset::for_input`], and then [`Charset::decoder`] or [`Charset::decode_part`] |

mod decoder;
mod missing_mark;
mod names;
#[cfg(test)]
mod tests;

pub use decoder::{Decoder, MALFORMED};
pub use names::UnknownCharset;

use encoding_rs::Encoding;
use std::{borrow::Cow, fs::File, io, path::Path};

/// Decodes UTF-8, or what a byte order mark names.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    Charset::UTF_8.decode(bytes)
}

/// Reads to the end, and [decodes](decode) the bytes.
pub fn read(mut source: impl io::Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    source.read_to_end(&mut bytes)?;
    Ok(decode(&bytes)?.into_owned())
}

/// [Reads](read) a file.
pub fn read_file(path: impl AsRef<Path>) -> io::Result<String> {
    read(File::open(path)?)
}

/// Why bytes are not text, and where.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct Error {
    /// The number of the line, from 1.
    pub line: u64,
    /// What is wrong there.
    pub problem: Problem,
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Why bytes are not text, and what the user can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The character set lacks some of the bytes.
    #[error("the text is not {}; {}", .0.name(), .0.advice("the file's character set, such as windows-1252"))]
    Malformed(Charset),
    /// The text has the zero bytes of this form of UTF-16, which neither a mark nor the setting
    /// names.
    #[error("the text looks like {} without a byte order mark; {}", .0.name(), .0.advice(.0.name()))]
    MissingMark(Charset),
    /// The text has the byte order mark of UTF-32.
    #[error("the text is in UTF-32; convert it with `iconv -f UTF-32 -t UTF-8`")]
    Utf32,
    /// The text has the zero bytes of this form of UTF-32.
    #[error("the text looks like {0}; convert it with `iconv -f {0} -t UTF-8`")]
    Utf32WithoutMark(&'static str),
}

/// A character set, and the setting with which the user chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Charset {
    form: Form,
    setting: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Standard(&'static Encoding),
    /// The Encoding Standard reads ISO-8859-1 as Windows-1252, and Java does not.
    Latin1,
    /// Japanese with the punctuation of JIS X 0208, as in Java. The Encoding Standard has
    /// Microsoft's.
    Jis(&'static Encoding),
}

impl Default for Charset {
    fn default() -> Self {
        Self::UTF_8
    }
}

impl Charset {
    /// The description of a setting that takes a character set.
    pub const DOC: &str = "The character set by its name in Java, such as `UTF-16LE`, \
         `windows-1250` or `Shift_JIS`. A byte order mark wins.";

    /// UTF-8.
    pub const UTF_8: Self = Self::of(Form::Standard(encoding_rs::UTF_8));
    /// UTF-16 with the high byte first.
    pub const UTF_16BE: Self = Self::of(Form::Standard(encoding_rs::UTF_16BE));
    /// UTF-16 with the low byte first.
    pub const UTF_16LE: Self = Self::of(Form::Standard(encoding_rs::UTF_16LE));
    /// Each byte is the character with its number.
    pub const ISO_8859_1: Self = Self::of(Form::Latin1);
    /// The code page of Windows in Western Europe.
    pub const WINDOWS_1252: Self = Self::of(Form::Standard(encoding_rs::WINDOWS_1252));

    /// How many of the first bytes [`Charset::for_input`] looks at.
    pub const HEAD_SIZE: usize = 512;

    const fn of(form: Form) -> Self {
        Self {
            form,
            setting: None,
        }
    }

    /// Makes errors name this setting. Without one, they say to save the file as UTF-8.
    #[must_use]
    pub const fn with_setting(self, setting: &'static str) -> Self {
        Self {
            setting: Some(setting),
            ..self
        }
    }

    /// Returns the usual name.
    pub fn name(self) -> &'static str {
        match self.form {
            Form::Standard(encoding) | Form::Jis(encoding) => encoding.name(),
            Form::Latin1 => "ISO-8859-1",
        }
    }

    /// Whether valid text needs no conversion.
    pub fn is_utf8(self) -> bool {
        self.form == Self::UTF_8.form
    }

    /// Returns the bytes of a line feed. There are two in UTF-16, and one in all others.
    pub fn line_feed(self) -> &'static [u8] {
        if self.form == Self::UTF_16LE.form {
            b"\n\0"
        } else if self.form == Self::UTF_16BE.form {
            b"\0\n"
        } else {
            b"\n"
        }
    }

    /// Decodes a whole input. A byte order mark wins over this character set, and is removed.
    pub fn decode(self, bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
        let (charset, mark_length) = self.for_input(bytes)?;
        let content = &bytes[mark_length..];

        charset.decode_part(content).ok_or_else(|| Error {
            line: charset.first_malformed_line(content),
            problem: Problem::Malformed(charset),
        })
    }

    /// Returns the character set of an input that begins with these bytes, and the length of its
    /// byte order mark.
    pub fn for_input(self, head: &[u8]) -> Result<(Self, usize), Error> {
        let refuse = |problem| Err(Error { line: 1, problem });

        // The mark of UTF-32LE begins with that of UTF-16LE.
        if let [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] = head {
            return refuse(Problem::Utf32);
        }
        // The setting cannot override a mark, so errors must not name it.
        if let Some((encoding, mark_length)) = Encoding::for_bom(head) {
            return Ok((Self::of(Form::Standard(encoding)), mark_length));
        }

        let head = &head[..head.len().min(Self::HEAD_SIZE)];
        missing_mark::check(self, head).map_or_else(refuse, |()| Ok((self, 0)))
    }

    /// Decodes whole characters from within an input, where no bytes are a mark. Returns `None` if
    /// some are malformed.
    pub fn decode_part(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        let (text, has_errors) = self.decode_with_replacement(bytes);
        (!has_errors).then_some(text)
    }

    /// Like [`Charset::decode_part`], with U+FFFD for malformed bytes, as Java's strings have it.
    pub fn decode_part_lossy(self, bytes: &[u8]) -> Cow<'_, str> {
        self.decode_with_replacement(bytes).0
    }

    fn decode_with_replacement(self, bytes: &[u8]) -> (Cow<'_, str>, bool) {
        match self.form {
            Form::Standard(encoding) => encoding.decode_without_bom_handling(bytes),
            Form::Latin1 => (encoding_rs::mem::decode_latin1(bytes), false),
            Form::Jis(encoding) => {
                let (text, has_errors) = encoding.decode_without_bom_handling(bytes);
                (with_jis_punctuation(&text).into(), has_errors)
            }
        }
    }

    fn first_malformed_line(self, bytes: &[u8]) -> u64 {
        let mut text = Vec::new();
        self.decoder().decode(bytes, &mut text);

        let valid = text.iter().take_while(|byte| **byte != MALFORMED);
        1 + valid.filter(|byte| **byte == b'\n').count() as u64
    }

    fn advice(self, value: &str) -> String {
        match self.setting {
            Some(setting) => format!("set `{setting}` to {value}"),
            None => "save the file as UTF-8".to_owned(),
        }
    }
}

fn with_jis_punctuation(text: &str) -> String {
    let to_jis = |character| match character {
        '\u{2015}' => '\u{2014}',
        '\u{2225}' => '\u{2016}',
        '\u{ff0d}' => '\u{2212}',
        '\u{ff5e}' => '\u{301c}',
        '\u{ffe0}' => '¢',
        '\u{ffe1}' => '£',
        '\u{ffe2}' => '¬',
        other => other,
    };
    text.chars().map(to_jis).collect()
}
