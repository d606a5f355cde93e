//! Flushes several logs in one round, through the [write-ahead log](crate::wal) of their directory.
use super::{Log, flush::SegmentPosition};
use crate::{
    Error,
    directory::Directory,
    open_files::FileKind,
    wal::{Entry, FileSize, MAX_ENTRY_BYTES},
};
use base::Offset;
use std::{
    io,
    ops::{Range, RangeInclusive},
    sync::atomic::Ordering::Acquire,
    time::Instant,
};

/// What a log has beyond its flushed offset, if that is in one segment.
struct UnflushedRange {
    base: Offset,
    positions: Range<u32>,
    end: Offset,
}

/// Moves the flushed offsets of these logs to their ends, with one sync. A log is left out if it is
/// busy, or if the write-ahead log does not take it.
pub(crate) fn flush_together<'a>(
    directory: &Directory,
    logs: impl Iterator<Item = &'a Log>,
) -> Result<FileSize, Error> {
    let mut entries = Vec::new();
    let mut locked = Vec::new();
    for log in logs {
        // Nothing is truncated, moved or deleted until the round is over. But nobody waits for one
        // who does that.
        let Some(lock) = log.flush_lock.try_lock() else {
            continue;
        };
        let Some(range) = log
            .range_for(directory)
            .filter(|range| !range.positions.is_empty())
        else {
            continue;
        };
        entries.push((&log.files, log.entry(&range)?));
        locked.push((log, range, lock));
    }

    if entries.is_empty() {
        return Ok(FileSize::Small);
    }
    let begun = Instant::now();
    let outcome = directory.wal.append(directory, &entries)?;
    directory.flushed(begun.elapsed());

    for (
        log,
        UnflushedRange {
            base,
            positions,
            end,
        },
        _lock,
    ) in locked
    {
        log.set_flushed(
            end,
            SegmentPosition {
                base,
                position: positions.end,
            },
        );
    }
    Ok(outcome)
}

impl Log {
    /// Whether a round of this directory would flush the log now.
    pub(crate) fn fits_round(&self, directory: &Directory) -> bool {
        self.range_for(directory)
            .is_some_and(|range| !range.positions.is_empty())
    }

    /// Returns when nobody flushes, truncates, moves or deletes the log.
    pub(crate) fn wait_for_flush_lock(&self) {
        drop(self.flush_lock.lock());
    }

    fn range_for(&self, directory: &Directory) -> Option<UnflushedRange> {
        if !directory.wal.is_in_use()
            || !std::ptr::eq(self.directory(), directory)
            || self.is_closed()
        {
            return None;
        }

        let flushed = (*self.flushed_position.lock())?;
        let view = self.view.read();
        let base = view.active.base;
        let size = view.active.size;

        // A replay creates no file, so the names must be durable. A roll says so before the first
        // append to its segment.
        let fits = base == flushed.base
            && size.checked_sub(flushed.position)? <= MAX_ENTRY_BYTES
            && !self.offsets.folder_unsynced.load(Acquire);
        fits.then(|| UnflushedRange {
            base,
            positions: flushed.position..size,
            end: self.log_end_offset(),
        })
    }

    /// Reads the batches back from the page cache, which costs less than to keep them from each
    /// append.
    fn entry(&self, range: &UnflushedRange) -> Result<Entry, Error> {
        let base = range.base;
        let position = range.positions.start;
        let length = range.positions.len();
        let failed = |error: io::Error| self.files.failed(base, FileKind::Log, &error);
        let mut batches = Vec::new();
        self.files
            .log_file(base)?
            .read_at(&mut batches, length, u64::from(position))
            .map_err(failed)?;
        if batches.len() < length {
            return Err(failed(io::ErrorKind::UnexpectedEof.into()));
        }

        let folder = self
            .files
            .folder
            .read()
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        Ok(Entry {
            folder,
            topic_id: self.topic_id(),
            base,
            position,
            batches: batches.into(),
        })
    }

    /// To be called with the flush lock, before these segments change otherwise than by growing, or
    /// change their path.
    pub(super) fn leave_write_ahead_log(&self, bases: RangeInclusive<Offset>) -> Result<(), Error> {
        self.void_checkpoint();
        let directory = self.directory();
        directory.wal.release(directory, self.number(), bases)
    }
}
