//! How far a file was read, and whether the file that is there now is still that file.

use connect_api::record::SourceOffset;
use file_io::{
    format::{self, Bookmark, CHUNK_SIZE, Input},
    store::Entry,
};
use std::io;

/// How many bytes at the start and at the end of a file its fingerprint covers.
const FINGERPRINT_BYTES: u64 = 64 << 10;
/// A file up to this size is read once more for its checksum, in a store whose files can get a new
/// time without a change.
pub(super) const MAX_CHECKSUM_BYTES: u64 = 1 << 30;

/// The first three fields are those of Java's connectors, whose offsets lack the others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// Bad records count too.
    pub(super) records: u64,
    pub(super) size: Option<u64>,
    pub(super) is_complete: bool,
    /// Of the first `size` bytes.
    pub(super) fingerprint: Option<u32>,
    /// Of all `size` bytes, if they are more than the fingerprint covers.
    pub(super) checksum: Option<u32>,
    pub(super) bad_records: u64,
    /// Whether the name has `=`, and was read with partition columns turned on.
    pub(super) has_columns: bool,
    pub(super) modified_ms: Option<i64>,
    pub(super) bookmark: Option<Bookmark>,
    /// Whether the last record had no line break.
    pub(super) is_unterminated: bool,
    /// Whether the rest of the file could not be read.
    pub(super) has_failed: bool,
}

impl Progress {
    pub(super) fn from_offset(offset: &SourceOffset) -> Option<Self> {
        let number = |key: &str| offset.get(key)?.as_u64();
        let flag = |key: &str| offset.get(key).is_some_and(|value| value == true);
        Some(Self {
            records: number("offset")?,
            size: number("file-size"),
            is_complete: flag("eof"),
            fingerprint: number("fingerprint").and_then(|it| it.try_into().ok()),
            checksum: number("checksum").and_then(|it| it.try_into().ok()),
            bad_records: number("bad").unwrap_or(0),
            modified_ms: offset.get("modified").and_then(serde_json::Value::as_i64),
            bookmark: number("position")
                .zip(number("lines"))
                .map(|(position, lines)| Bookmark { position, lines }),
            is_unterminated: flag("unterminated"),
            has_columns: flag("columns"),
            has_failed: flag("failed"),
        })
    }

    /// Returns the offset of a record in the middle of a batch. Going on there means counting
    /// records.
    pub(super) fn to_short_offset(&self) -> SourceOffset {
        let mut offset = SourceOffset::new();
        offset.insert("offset".to_owned(), self.records.into());
        offset.extend(self.size.map(|size| ("file-size".to_owned(), size.into())));
        offset.extend(
            self.fingerprint
                .map(|fingerprint| ("fingerprint".to_owned(), fingerprint.into())),
        );
        offset.extend(
            self.has_columns
                .then(|| ("columns".to_owned(), true.into())),
        );
        offset.extend((self.bad_records > 0).then(|| ("bad".to_owned(), self.bad_records.into())));
        offset
    }

    pub(super) fn to_offset(&self) -> SourceOffset {
        let more = [
            ("eof", Some(self.is_complete.into())),
            ("checksum", self.checksum.map(Into::into)),
            ("modified", self.modified_ms.map(Into::into)),
            ("position", self.bookmark.map(|it| it.position.into())),
            ("lines", self.bookmark.map(|it| it.lines.into())),
            ("unterminated", self.is_unterminated.then_some(true.into())),
            ("failed", self.has_failed.then_some(true.into())),
        ];
        let mut offset = self.to_short_offset();
        offset.extend(
            more.into_iter()
                .filter_map(|(key, value)| Some((key.to_owned(), value?))),
        );
        offset
    }

    /// Whether a listing shows the file as it was when it was read.
    pub(super) fn describes(&self, entry: &Entry) -> bool {
        self.size == Some(entry.size)
            && self
                .modified_ms
                .is_none_or(|modified| modified == entry.modified_ms)
    }

    /// Returns how much of a file is left. One without bookmarks counts as unread until its end.
    pub(super) fn unread_bytes(&self, entry: &Entry) -> u64 {
        let position = if self.is_complete {
            self.size
        } else {
            self.bookmark.map(|it| it.position)
        };
        position
            .and_then(|position| entry.size.checked_sub(position))
            .unwrap_or(entry.size)
    }

    /// Returns where to go on in the file that is there now. One that has only grown goes on; any
    /// other begins anew.
    ///
    /// `is_consumed` says that files are removed once they are read, so that an equal file is a new
    /// delivery. A file of more than `max_checksum_bytes` gets no checksum.
    pub(super) fn resume(
        &self,
        entry: &Entry,
        input: &Input,
        is_consumed: bool,
        max_checksum_bytes: u64,
    ) -> io::Result<Self> {
        let current = fingerprint(input, entry.size)?;
        let size = self.size.unwrap_or(0);

        // A large file that grows in small steps must not be read whole for each.
        let has_grown_little = entry.size > size.max(CHUNK_SIZE) && entry.size - size < size / 4;
        let whole =
            if self.describes(entry) && size > CHUNK_SIZE && self.fingerprint == Some(current) {
                self.checksum
            } else if entry.size > 2 * FINGERPRINT_BYTES
                && entry.size <= max_checksum_bytes
                && !has_grown_little
            {
                Some(checksum(input, entry.size)?)
            } else {
                None
            };

        let start = Self {
            size: Some(entry.size),
            fingerprint: Some(current),
            checksum: whole,
            modified_ms: Some(entry.modified_ms),
            ..Self::default()
        };

        let is_same = match self.fingerprint {
            _ if self.records == 0 => return Ok(start),
            _ if entry.size < size
                || is_consumed
                    && self.is_complete
                    && entry.size == size
                    && !self.describes(entry) =>
            {
                false
            }
            _ if self.checksum.is_some() && whole.is_some() && entry.size == size => {
                self.checksum == whole
            }
            _ if self.checksum.is_some() => self.checksum == Some(checksum(input, size)?),
            // Only the time shows a change in the middle.
            _ if entry.size == size && size > 2 * FINGERPRINT_BYTES && !self.describes(entry) => {
                false
            }
            Some(earlier) if entry.size > size => earlier == fingerprint(input, size)?,
            earlier => earlier.is_none_or(|earlier| earlier == current),
        };

        if !is_same {
            tracing::warn!(
                file = &*input.name,
                "the file was replaced or changed, so it is read from its start"
            );
            input.note("a file that was replaced or changed is read again from its start");
            return Ok(start);
        }

        // A bookmark shows that the bytes of such a file were counted as text.
        if self.bookmark.is_some() && format::is_encoded(input) == Ok(true) {
            input.note("a binary file that was taken for text is read again from its start");
            return Ok(start);
        }

        let start = Self {
            bad_records: self.bad_records,
            ..start
        };
        if self.is_unterminated
            && input
                .read(size..size + 1)?
                .iter()
                .any(|byte| !matches!(byte, b'\n' | b'\r'))
        {
            tracing::warn!(
                file = &*input.name,
                "the last line was not whole when it was read, so it is read again; raise \
                 file.settle.ms"
            );
            return Ok(Self {
                records: self.records - 1,
                ..start
            });
        }

        let is_unterminated = self.is_unterminated && entry.size == size;
        Ok(Self {
            records: self.records,
            bookmark: self.bookmark,
            is_unterminated,
            ..start
        })
    }
}

fn checksum(input: &Input, size: u64) -> io::Result<u32> {
    let mut crc = flate2::Crc::new();
    for start in (0..size).step_by(CHUNK_SIZE as usize) {
        crc.update(&input.read(start..size.min(start + CHUNK_SIZE))?);
    }
    Ok(crc.sum())
}

fn fingerprint(input: &Input, size: u64) -> io::Result<u32> {
    let mut crc = flate2::Crc::new();
    let head = size.min(FINGERPRINT_BYTES);
    crc.update(&input.read(0..head)?);
    crc.update(&input.read(size.saturating_sub(FINGERPRINT_BYTES).max(head)..size)?);
    Ok(crc.sum())
}
