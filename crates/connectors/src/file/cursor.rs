//! A position in a file that is followed through its rotations.
//!
//! A position counts only in the file that it was taken in. So it has a fingerprint of bytes before
//! it, which unlike the inode survives a copy or a new container. If the file under the name has
//! another fingerprint, the old one is looked for beside it, and read to its end first.

use super::lines::{LineCounter, Lines, cut};
use base::{
    CollectOrdered,
    text::{self, Charset, Problem},
};
use connect_api::{Error, Result, record::SourceOffset};
use crc_fast::{CrcAlgorithm::Crc32IsoHdlc, checksum};
use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// The maximum length of a line. No broker takes a larger record.
const MAX_LINE_BYTES: usize = 128 << 20;
/// The fingerprint covers so many bytes at the beginning of the file, and as many before the
/// position.
const FINGERPRINT_BYTES: u64 = 1024;

#[derive(Clone, Default)]
pub(super) struct Cursor {
    open: Option<Arc<File>>,
    position: u64,
    /// `None` at the beginning, and for positions of Kafka's connector or of earlier releases.
    fingerprint: Option<u64>,
    /// The number of lines before the position. It is only counted once an error needs it.
    line_count: Option<u64>,
    pub(super) state: State,
    /// How much of the file the last read has left.
    pub(super) unread_bytes: Option<u64>,
    /// Whether the file of an earlier position has vanished, with whatever was unread in it.
    pub(super) has_lost_file: bool,
    /// The file that the last read has opened. The task must check it before it uses the lines.
    pub(super) opened_path: Option<PathBuf>,
}

/// What the last read found behind its lines.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum State {
    #[default]
    More,
    End,
    /// A line without an end.
    OpenLine,
    NoFile,
}

#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// How much is read at once. A longer line doubles it.
    pub(super) bytes: usize,
    pub(super) lines: usize,
    /// `last.line.delay.ms`
    pub(super) last_line_delay: Option<Duration>,
    /// That of a file without a byte order mark.
    pub(super) charset: Charset,
}

/// What one read has found.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) lines: Lines,
    /// What is wrong with the malformed line, if there is one.
    pub(super) error: Option<text::Error>,
    /// That of the setting, or of the byte order mark.
    pub(super) charset: Charset,
}

pub(super) fn is_folder(name: &str) -> String {
    format!("{name} is a folder; name one of its files")
}

impl Cursor {
    pub(super) fn from_offset(offset: &SourceOffset) -> Self {
        let number = |key| offset.get(key)?.as_u64();
        Self {
            position: number("position").unwrap_or(0),
            fingerprint: number("fingerprint"),
            ..Self::default()
        }
    }

    /// Kafka's connector reads `position`, and ignores the rest.
    pub(super) fn to_offset(&self) -> SourceOffset {
        let fingerprint = self
            .fingerprint
            .map(|fingerprint| ("fingerprint".to_owned(), fingerprint.into()));
        [("position".to_owned(), self.position.into())]
            .into_iter()
            .chain(fingerprint)
            .collect_map()
    }

    /// Reads the next lines. A file that does not exist yet has none.
    pub(super) fn read(mut self, name: &str, limits: Limits) -> Result<(Self, Found)> {
        match self.next_lines(name, limits) {
            Ok(found) => Ok((self, found)),
            Err(error)
                if error
                    .get_ref()
                    .is_some_and(|cause| cause.is::<text::Error>()) =>
            {
                Err(Error::new(format!("{name}, {error}")))
            }
            Err(error) if error.kind() == ErrorKind::IsADirectory => {
                Err(Error::new(is_folder(name)))
            }
            Err(error) if error.kind() == ErrorKind::FileTooLarge => Err(Error::new(format!(
                "{name} has a line of more than {MAX_LINE_BYTES} bytes at {}",
                self.position
            ))),
            Err(error) => Err(Error::retriable(format!("cannot read {name}")).because(error)),
        }
    }

    fn next_lines(&mut self, name: &str, limits: Limits) -> io::Result<Found> {
        let Some(file) = self.file(name)? else {
            if std::mem::replace(&mut self.state, State::NoFile) != State::NoFile {
                tracing::warn!(
                    file = name,
                    "there is no such file; its lines are sent when it is there"
                );
            }
            return Ok(Found::default());
        };

        let found = file.metadata()?;
        // A writer goes on with a renamed file until it opens the new one. So this is asked before
        // the old one is read.
        let is_superseded = matches!(host::fs::is_same_file(&file, name.as_ref()), Ok(false))
            && fs::metadata(name).is_ok_and(|named| named.len() > 0);
        let quiet = found
            .modified()
            .ok()
            .and_then(|at| at.elapsed().ok())
            .unwrap_or_default();
        let is_finished =
            is_superseded || limits.last_line_delay.is_some_and(|delay| quiet >= delay);

        let head = read_at(&file, 0, Charset::HEAD_SIZE)?;
        let (charset, mark) = limits.charset.for_input(&head)?;
        let position = self.position.max(mark as u64);
        let mut chunk = limits.bytes;
        let (lines, is_all, length) = loop {
            let bytes = read_at(&file, position, chunk)?;
            let is_all = bytes.len() < chunk;
            let length = bytes.len();
            let lines = cut(bytes.into(), charset, limits.lines, is_all && is_finished);
            if is_all || lines.count() > 0 {
                break (lines, is_all, length);
            }
            chunk *= 2;
            if chunk > MAX_LINE_BYTES {
                return Err(ErrorKind::FileTooLarge.into());
            }
        };
        self.state = match (is_all && lines.length == length, lines.count() == 0) {
            (true, _) => State::End,
            (false, true) => State::OpenLine,
            (false, false) => State::More,
        };
        self.unread_bytes = Some(found.len().saturating_sub(position + lines.length as u64));

        let mut error = None;
        if lines.malformed.is_some() {
            error = Some(text::Error {
                line: self.count_lines(&file, charset)? + 1,
                problem: Problem::Malformed(charset),
            });
        }

        if lines.count() > 0 {
            self.position = position + lines.length as u64;
            self.line_count = self.line_count.map(|count| count + lines.count() as u64);
            self.fingerprint = Some(fingerprint(&file, self.position)?);
        } else if is_superseded {
            // An editor saves a new file that begins as the old one did.
            let is_continued = self.fingerprint.is_some() && self.fits(&File::open(name)?)?;
            *self = if is_continued {
                Self {
                    open: None,
                    opened_path: None,
                    state: State::More,
                    ..*self
                }
            } else {
                Self::default()
            };
        }
        Ok(Found {
            lines,
            error,
            charset,
        })
    }

    /// Returns the number of lines before the position.
    fn count_lines(&mut self, file: &File, charset: Charset) -> io::Result<u64> {
        const CHUNK: usize = 256 << 10;
        if let Some(count) = self.line_count {
            return Ok(count);
        }

        let mut counter = LineCounter::default();
        for start in (0..self.position).step_by(CHUNK) {
            let left = usize::try_from(self.position - start).unwrap_or(CHUNK);
            counter.add(&read_at(file, start, left.min(CHUNK))?, charset);
        }
        Ok(*self.line_count.insert(counter.count))
    }

    /// Returns the file that the position belongs to. If that is gone, reading begins anew with the
    /// one that has the name.
    fn file(&mut self, name: &str) -> io::Result<Option<Arc<File>>> {
        if let Some(file) = &self.open
            && self.fits(file)?
        {
            return Ok(self.open.clone());
        }

        let named = match File::open(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            opened => Some(opened?),
        };
        let file = match named {
            Some(file) if self.fits(&file)? => Some((file, PathBuf::from(name))),
            named => self.rotated(Path::new(name)).or_else(|| {
                let file = named?;
                let position = std::mem::take(self).position;
                self.has_lost_file = true;
                tracing::warn!(
                    file = name,
                    position,
                    "the file was replaced or cut, so it is read from its beginning"
                );
                Some((file, PathBuf::from(name)))
            }),
        };

        let (file, path) = file.unzip();
        self.open = file.map(Arc::new);
        self.opened_path = path;
        Ok(self.open.clone())
    }

    fn fits(&self, file: &File) -> io::Result<bool> {
        Ok(match self.fingerprint {
            _ if file.metadata()?.len() < self.position => false,
            Some(known) => fingerprint(file, self.position)? == known,
            None => true,
        })
    }

    /// Looks for the file under a name such as `app.log.1` or `app-2026-12-23.log`.
    fn rotated(&self, path: &Path) -> Option<(File, PathBuf)> {
        self.fingerprint?;
        let folder = path
            .parent()
            .filter(|folder| *folder != Path::new(""))
            .unwrap_or(Path::new("."));
        let stem = path.file_stem()?.as_encoded_bytes();
        let mut similar = fs::read_dir(folder).ok()?.flatten().filter(|entry| {
            entry.file_name().as_encoded_bytes().starts_with(stem)
                && entry.file_type().is_ok_and(|kind| kind.is_file())
        });
        similar.find_map(|entry| {
            let file = File::open(entry.path()).ok().filter(|file| self.fits(file).unwrap_or(false))?;
            tracing::warn!(file = %entry.path().display(), "the file was rotated; the rest of this one comes first, and then the one that \
                 has the name");
            Some((file, entry.path()))
        })
    }
}

fn fingerprint(file: &File, position: u64) -> io::Result<u64> {
    let length = position.min(FINGERPRINT_BYTES);
    let part = |from| read_at(file, from, usize::try_from(length).unwrap_or(0));
    Ok(checksum(
        Crc32IsoHdlc,
        &[part(0)?, part(position - length)?].concat(),
    ))
}

/// Reads up to `length` bytes, fewer only at the end of the file.
fn read_at(file: &File, position: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let filled = host::fs::read_at(file, &mut bytes, position)?;
    bytes.truncate(filled);
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    struct Log {
        folder: tempfile::TempDir,
        cursor: Cursor,
    }

    impl Log {
        /// Returns a log whose first lines were read.
        fn new(text: &str) -> Self {
            let mut log = Self {
                folder: tempfile::tempdir().unwrap(),
                cursor: Cursor::default(),
            };
            log.append("app.log", text);
            assert_eq!(log.lines(), text.lines().collect::<Vec<_>>());
            log
        }

        fn path(&self, name: &str) -> String {
            self.folder.path().join(name).display().to_string()
        }

        fn append(&self, name: &str, bytes: impl AsRef<[u8]>) {
            File::options()
                .create(true)
                .append(true)
                .open(self.path(name))
                .unwrap()
                .write_all(bytes.as_ref())
                .unwrap();
        }

        fn rotate(&self, name: &str) {
            fs::rename(self.path("app.log"), self.path(name)).unwrap();
        }

        fn restart(&mut self) {
            self.cursor = Cursor::from_offset(&self.cursor.to_offset());
        }

        fn lines(&mut self) -> Vec<String> {
            let mut all = Vec::new();
            for _ in 0..4 {
                let limits = Limits {
                    bytes: 100,
                    lines: 100,
                    last_line_delay: None,
                    charset: Charset::UTF_8,
                };
                let (cursor, found) = self
                    .cursor
                    .clone()
                    .read(&self.path("app.log"), limits)
                    .unwrap();
                self.cursor = cursor;
                all.extend(found.lines.texts.iter().map(ToString::to_string));
            }
            all
        }
    }

    #[test]
    fn a_log_is_rotated_while_nobody_reads() {
        for (name, expected) in [
            ("app.log.1", &["late", "a new line"][..]),
            ("app-2026.log", &["late", "a new line"]),
            ("gone", &["a new line"]),
        ] {
            let mut log = Log::new("old\n");
            log.restart();
            log.append("app.log", "late");
            log.rotate(name);
            log.append("app.log", "a new line\n");
            assert_eq!(log.lines(), expected, "{name}");
        }
    }

    #[test]
    fn a_writer_opens_the_new_file_late() {
        let mut log = Log::new("a\n");
        log.rotate("app.log.1");
        log.append("app.log", "");
        assert_eq!(log.lines(), [""; 0]);
        log.append("app.log.1", "b\n");
        assert_eq!(log.lines(), ["b"]);
        log.restart();
        log.append("app.log.1", "c\n");
        log.append("app.log", "d\n");
        assert_eq!(log.lines(), ["c", "d"]);
    }

    #[test]
    fn a_log_is_copied_and_cut_and_grows_beyond_the_position() {
        let mut log = Log::new("a\n");
        log.append("app.log", "b\n");
        fs::copy(log.path("app.log"), log.path("app.log.1")).unwrap();
        fs::write(log.path("app.log"), "longer\n").unwrap();
        assert_eq!(log.lines(), ["b", "longer"]);
        assert!(!log.cursor.has_lost_file);
    }

    #[test]
    fn a_log_that_is_cut_without_a_copy_may_have_lost_lines() {
        let mut log = Log::new("a\n");
        log.append("app.log", "unread\n");
        fs::write(log.path("app.log"), "new\n").unwrap();
        assert_eq!(log.lines(), ["new"]);
        assert!(log.cursor.has_lost_file);
    }

    #[test]
    fn an_editor_saves_a_longer_file_under_the_name() {
        let mut log = Log::new("a\n");
        log.append("saved", "a\nb\n");
        fs::rename(log.path("saved"), log.path("app.log")).unwrap();
        assert_eq!(log.lines(), ["b"]);
    }

    #[test]
    fn the_encoding_is_that_of_the_first_bytes_whenever_they_come() {
        let mut log = Log::new("");
        let mut all = Vec::new();
        for byte in "\u{feff}één\r\ntwo\r\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
        {
            log.append("app.log", [byte]);
            all.extend(log.lines());
        }
        assert_eq!(all, ["één", "two"]);
    }

    #[test]
    fn a_position_without_a_fingerprint_counts() {
        let mut log = Log::new("a\nb\n");
        log.cursor = Cursor::from_offset(&[("position".to_owned(), 2.into())].into());
        assert_eq!(log.lines(), ["b"]);
    }
}
