//! Reads the input of `produce`, and converts it to UTF-8 if it is in another character set.
//!
//! Records are bytes. So they stay as they are, unless `--encoding` or a byte order mark says that
//! they are text.
use base::text::{self, Charset, Decoder, MALFORMED, Problem};
use std::{
    io::{self, ErrorKind, Read},
    mem,
};

const ENCODING: &str = "--encoding";

/// The length of the longest byte order mark.
const MAX_MARK_LENGTH: usize = 4;
/// No byte becomes more than three bytes of UTF-8. The fourth leaves room for what was held back.
const MAX_GROWTH: usize = 4;

/// Each read reads the file at most once, so it blocks only if the file is not readable.
/// `Interrupted` means that the bytes gave no text yet.
#[derive(Debug)]
pub(super) struct Source<R> {
    pub(super) file: R,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    /// The first bytes may be a byte order mark.
    Start {
        head: Vec<u8>,
        encoding: Option<Charset>,
    },
    Bytes,
    Text {
        charset: Charset,
        decoder: Box<Decoder>,
        /// The number of the current line.
        line: u64,
    },
    /// The text before the error is returned already.
    Failed(text::Error),
    Ended,
}

impl<R: Read> Source<R> {
    /// For input that may be text. `encoding` is the value of the option.
    pub(super) fn new(file: R, encoding: Option<Charset>) -> Self {
        let phase = Phase::Start {
            head: Vec::new(),
            encoding,
        };
        Self { file, phase }
    }

    /// For input whose first bytes are never a mark.
    pub(super) fn binary(file: R) -> Self {
        Self {
            file,
            phase: Phase::Bytes,
        }
    }

    /// Returns the text of the next bytes. There are none at the end of the file.
    fn convert(&mut self, bytes: &[u8]) -> Result<Vec<u8>, text::Error> {
        let is_end = bytes.is_empty();
        let Phase::Start { head, encoding } = &mut self.phase else {
            return Ok(self.decode(bytes, is_end));
        };

        head.extend_from_slice(bytes);
        let may_be_mark = matches!(head[..], [0xef | 0xfe | 0xff, ..] | [0] | [0, 0, ..]);
        if may_be_mark && head.len() < MAX_MARK_LENGTH && !is_end {
            return Ok(Vec::new());
        }

        let head = mem::take(head);
        let (charset, mark_length) = charset_of(&head, *encoding)?;
        self.phase = charset.map_or(Phase::Bytes, |charset| Phase::Text {
            charset,
            decoder: Box::new(charset.decoder()),
            line: 1,
        });
        Ok(self.decode(&head[mark_length..], is_end))
    }

    /// Returns the text up to the first malformed bytes, which the next read reports.
    fn decode(&mut self, bytes: &[u8], is_end: bool) -> Vec<u8> {
        let Phase::Text {
            charset,
            decoder,
            line,
        } = &mut self.phase
        else {
            return bytes.to_vec();
        };

        let mut text = Vec::new();
        decoder.decode(bytes, &mut text);
        let malformed = memchr::memchr(MALFORMED, &text);
        text.truncate(malformed.unwrap_or(text.len()));
        *line += memchr::memchr_iter(b'\n', &text).count() as u64;

        let error = text::Error {
            line: *line,
            problem: Problem::Malformed(*charset),
        };
        if malformed.is_some() {
            self.phase = Phase::Failed(error);
        } else if is_end
            && let Phase::Text { decoder, .. } = mem::replace(&mut self.phase, Phase::Ended)
            && !decoder.finish()
        {
            self.phase = Phase::Failed(error);
        }
        text
    }
}

impl<R: Read> Read for Source<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.phase {
            Phase::Bytes => return self.file.read(buffer),
            Phase::Failed(error) => return Err(error.into()),
            Phase::Ended => return Ok(0),
            Phase::Start { .. } | Phase::Text { .. } => {}
        }

        let room = buffer.len() / MAX_GROWTH;
        let length = self.file.read(&mut buffer[..room])?;
        let text = self.convert(&buffer[..length])?;
        buffer[..text.len()].copy_from_slice(&text);

        let is_finished = length == 0 && !matches!(self.phase, Phase::Failed(_));
        if text.is_empty() && !is_finished {
            return Err(ErrorKind::Interrupted.into());
        }
        Ok(text.len())
    }
}

/// Returns the character set from which the input must be converted, and the length of its mark.
fn charset_of(
    head: &[u8],
    encoding: Option<Charset>,
) -> Result<(Option<Charset>, usize), text::Error> {
    let chosen = encoding.unwrap_or_default().with_setting(ENCODING);
    let (charset, mark_length) = match chosen.for_input(head) {
        // Binary records can have the same zero bytes.
        Err(error)
            if encoding.is_none()
                && matches!(
                    error.problem,
                    Problem::MissingMark(_) | Problem::Utf32WithoutMark(_)
                ) =>
        {
            note!("warning: {}. The bytes are sent as they are", error.problem);
            return Ok((None, 0));
        }
        found => found?,
    };

    if encoding.is_some() {
        return Ok((Some(charset), mark_length));
    }
    if !charset.is_utf8() {
        note!(
            "note: the input has the byte order mark of {}, and is sent as UTF-8",
            charset.name()
        );
        return Ok((Some(charset), mark_length));
    }

    // The last character may not be complete yet.
    let is_text = str::from_utf8(head).map_or_else(|error| error.error_len().is_none(), |_| true);
    Ok((None, if is_text { mark_length } else { 0 }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives one byte at a time.
    struct Trickle<'a>(&'a [u8]);

    impl Read for Trickle<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.read(&mut buffer[..1])
        }
    }

    /// Returns what is read, and the error after it.
    fn read_all(file: impl Read, encoding: &str) -> (Vec<u8>, String) {
        let mut source = Source::new(file, encoding.parse().ok());
        let mut buffer = [0; 256];
        let mut all = Vec::new();
        loop {
            match source.read(&mut buffer) {
                Ok(0) => return (all, String::new()),
                Ok(length) => all.extend_from_slice(&buffer[..length]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return (all, error.to_string()),
            }
        }
    }

    #[track_caller]
    fn check(input: &[u8], encoding: &str, expected: impl AsRef<[u8]>, error: &str) {
        for (bytes, found) in [
            read_all(input, encoding),
            read_all(Trickle(input), encoding),
        ] {
            assert_eq!(bytes, expected.as_ref());
            assert_eq!(found.is_empty(), error.is_empty(), "{found}");
            assert!(found.contains(error), "{found}");
        }
    }

    #[test]
    fn bytes_stay_as_they_are() {
        for input in [
            &b""[..],
            b"k1:v1\n",
            b"\xcf\xf0\n",
            b"\xef\xbb",
            b"\xef\xbb\xbf\xff\n",
            b"a\0b\0",
        ] {
            check(input, "", input, "");
        }
    }

    #[test]
    fn a_mark_or_the_option_makes_text() {
        check(b"\xef\xbb\xbfk1:v1\n", "", "k1:v1\n", "");
        check(b"\xef\xbb\xbf", "", "", "");
        check(b"\xff\xfe\x1f\x04\n\0", "", "П\n", "");
        check(b"\xfe\xff\x04\x1f", "windows-1252", "П", "");
        check(b"\xcf\xf0\n", "windows-1251", "Пр\n", "");
    }

    #[test]
    fn the_text_before_an_error_is_read() {
        let error = "line 2: the text is not UTF-8; set `--encoding`";
        check(b"a\n\xcf\xf0\n", "UTF-8", "a\n", error);
        check(b"\xff\xfea\0\n\0b", "", "a\n", "line 2");
        check(b"\xff\xfe\0\0a\0\0\0", "", "", "iconv -f UTF-32");
    }
}
