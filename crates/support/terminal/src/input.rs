//! Splits an input stream into records.
//!
//! All reads use one buffer, which grows to the size of the longest record.
use host::console;
use memchr::memmem;
use std::{
    fs::File,
    io::{self, Read},
    sync::Arc,
};

const CHUNK: usize = 256 << 10;

/// Returns standard input without Rust's buffer.
pub fn stdin_file() -> io::Result<File> {
    console::stdin()
}

/// Runs blocking work in a thread of its own. Opening a FIFO, for example, waits for its writer,
/// and records that were sent before must not wait for that.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(io::Error::other)?
}

/// Waits until the file can be read without blocking. Other tasks run meanwhile.
pub async fn ready(file: &Arc<File>) -> io::Result<()> {
    if console::is_readable(file)? {
        return Ok(());
    }
    let file = file.clone();
    run_blocking(move || console::wait_until_readable(&file)).await
}

/// The result of one read.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// The next whole records, with their delimiters. The last may lack its delimiter.
    Records(&'a [u8]),
    /// There is no complete record yet.
    Unfinished,
    /// The source has ended, and the buffer is empty.
    End,
}

/// A source, and the bytes of it that were read but not used yet.
#[derive(Debug)]
pub struct Input<R> {
    /// The stream that is read.
    pub source: R,
    buffer: Vec<u8>,
    filled: usize,
}

impl<R: Read> Input<R> {
    /// Wraps a source. The buffer is allocated at the first read.
    pub fn new(source: R) -> Self {
        Self {
            source,
            buffer: Vec::new(),
            filled: 0,
        }
    }

    /// Removes the first `used` bytes of the buffer, and reads once. Returns records as soon as one
    /// is complete, so that a typed line is sent at once.
    pub fn records(&mut self, used: usize, delimiter: &[u8]) -> io::Result<Step<'_>> {
        self.consume(used);
        let known = self.filled;
        if !self.fill()? {
            return Ok(if known > 0 {
                Step::Records(&self.buffer[..known])
            } else {
                Step::End
            });
        }
        Ok(
            match last_end(&self.buffer[..self.filled], known, delimiter) {
                Some(end) => Step::Records(&self.buffer[..end]),
                None => Step::Unfinished,
            },
        )
    }

    /// Removes the first `used` bytes of the buffer, and reads once. Returns the buffer, and
    /// `false` at the end of the source.
    pub fn more(&mut self, used: usize) -> io::Result<(&[u8], bool)> {
        self.consume(used);
        let grew = self.fill()?;
        Ok((&self.buffer[..self.filled], grew))
    }

    /// Returns the number of bytes in the buffer. This includes bytes that are used but not removed
    /// yet.
    pub fn buffered_len(&self) -> usize {
        self.filled
    }

    fn consume(&mut self, count: usize) {
        self.buffer.copy_within(count..self.filled, 0);
        self.filled -= count;
    }

    /// Reads once. Returns `false` at the end of the source.
    fn fill(&mut self) -> io::Result<bool> {
        if self.buffer.len() < self.filled + CHUNK / 2 {
            self.buffer
                .resize(self.filled.max(CHUNK / 2) + CHUNK / 2, 0);
        }
        loop {
            match self.source.read(&mut self.buffer[self.filled..]) {
                Ok(count) => {
                    self.filled += count;
                    return Ok(count > 0);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// Returns the end of the last delimiter. Only bytes after `filled` can complete one.
fn last_end(buffer: &[u8], filled: usize, delimiter: &[u8]) -> Option<usize> {
    if let [single] = delimiter {
        return memchr::memrchr(*single, &buffer[filled..]).map(|at| filled + at + 1);
    }
    // None was complete before, so the first one ends in what is new; `aaa` has one `aa`, from the
    // front.
    let from = filled.saturating_sub(delimiter.len() - 1);
    memmem::find_iter(&buffer[from..], delimiter)
        .last()
        .map(|at| from + at + delimiter.len())
}

/// Splits chunks into records.
#[derive(Clone, Debug)]
pub enum Splitter {
    /// A delimiter of one byte.
    Byte(u8),
    /// A longer delimiter.
    Bytes(Box<memmem::Finder<'static>>),
}

impl Splitter {
    /// Returns a splitter for this delimiter.
    pub fn new(delimiter: &[u8]) -> Self {
        match delimiter {
            [byte] => Self::Byte(*byte),
            bytes => Self::Bytes(Box::new(memmem::Finder::new(bytes).into_owned())),
        }
    }

    /// Returns the records of a chunk, without their delimiters. With a newline as delimiter, a
    /// carriage return is part of the record.
    pub fn split<'a>(&'a self, chunk: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        let mut rest = chunk;
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let found = match self {
                Self::Byte(byte) => memchr::memchr(*byte, rest).map(|at| (at, 1)),
                Self::Bytes(finder) => finder.find(rest).map(|at| (at, finder.needle().len())),
            };
            let (record, after) = match found {
                Some((at, length)) => (&rest[..at], &rest[at + length..]),
                None => (rest, &rest[rest.len()..]),
            };
            rest = after;
            Some(record)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives at most so many bytes at a time.
    struct Trickle<'a>(&'a [u8], usize);

    impl Read for Trickle<'_> {
        fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
            let count = self.1.min(self.0.len()).min(out.len());
            out[..count].copy_from_slice(&self.0[..count]);
            self.0 = &self.0[count..];
            Ok(count)
        }
    }

    fn records(input: &[u8], delimiter: &[u8], at_a_time: usize) -> Vec<Vec<u8>> {
        let mut records = Vec::new();
        let splitter = Splitter::new(delimiter);
        let mut input = Input::new(Trickle(input, at_a_time));
        let mut used = 0;
        loop {
            match input.records(used, delimiter).unwrap() {
                Step::Records(chunk) => {
                    records.extend(splitter.split(chunk).map(<[u8]>::to_vec));
                    used = chunk.len();
                }
                Step::Unfinished => used = 0,
                Step::End => return records,
            }
        }
    }

    #[test]
    fn records_come_whole_however_they_arrive() {
        let long = [vec![b'x'; 3 * CHUNK], b"\nend".to_vec()].concat();
        type Case<'a> = (&'a [u8], &'a [u8], Vec<&'a [u8]>);
        let cases: [Case<'_>; 11] = [
            (b"", b"\n", vec![]),
            (b"a", b"\n", vec![b"a"]),
            (b"a\n", b"\n", vec![b"a"]),
            (b"a\nb", b"\n", vec![b"a", b"b"]),
            (b"\n\na\r\n", b"\n", vec![b"", b"", b"a\r"]),
            (b"a\0b\0", b"\0", vec![b"a", b"b"]),
            (b"a\r\nb\rc\r\n", b"\r\n", vec![b"a", b"b\rc"]),
            (b"a--b---c--", b"--", vec![b"a", b"b", b"-c"]),
            (b"aaaaa", b"aa", vec![b"", b"", b"a"]),
            (b"a-", b"--", vec![b"a-"]),
            (&long, b"\n", vec![&long[..3 * CHUNK], b"end"]),
        ];

        for (input, delimiter, expected) in cases {
            for at_a_time in [1 + input.len() / 1000, 2, 7 + input.len() / 10, usize::MAX] {
                if at_a_time == 2 && input.len() > 100 {
                    continue;
                }
                assert_eq!(
                    records(input, delimiter, at_a_time),
                    expected,
                    "{at_a_time}"
                );
            }
        }
    }
}
