//! Keeps short what a producer's flush finds ahead of it in the disk.
//!
//! That is two things: the requests in the disk's queue, and the bytes in its volatile cache, all
//! of which a flush must write. So background work waits for each piece before it sends the next,
//! and flushes the cache itself every few pieces. Nothing counts as durable by this.
use crate::{
    Error,
    directory::Directory,
    fs::{Access, LogFile},
    names,
};
use parking_lot::Mutex;
use std::{
    io::{self, ErrorKind},
    num::NonZeroU64,
    ops::Range,
};

/// What one background job has in the disk's queue, at most.
pub(crate) const IN_FLIGHT_BYTES: u64 = 4 << 20;
/// What all background jobs together leave in the disk's cache.
const CACHED_BYTES: u64 = 8 << 20;
/// What a small file counts as, because it needs a request of its own.
pub(crate) const SMALL_FILE_BYTES: u64 = 16 << 10;

/// The pace of one directory's background writes.
#[derive(Debug, Default)]
pub(crate) struct Pacing {
    /// Bytes since the cache was flushed. The lock is held during a flush, so all jobs wait for it.
    cached_bytes: Mutex<u64>,
}

impl Directory {
    /// Sends a part of a file to the disk. `threads` is how many callers share the disk's queue.
    /// `failed` says what becomes of a failed write.
    pub(crate) fn write_back(
        &self,
        file: &dyn LogFile,
        mut positions: Range<u64>,
        threads: usize,
        failed: impl Fn(&io::Error) -> Error,
    ) -> Result<(), Error> {
        let piece_bytes = IN_FLIGHT_BYTES / threads as u64;
        while let Some(length) = NonZeroU64::new(piece_bytes.min(positions.end - positions.start)) {
            let sent = file.write_back(positions.start, length);
            if !sent.map_err(|error| failed(&error))? {
                return Ok(());
            }
            positions.start += length.get();
            self.note_written_back(length.get())?;
        }
        Ok(())
    }

    /// Counts bytes that were sent to the disk, and flushes its cache if they are enough.
    pub(crate) fn note_written_back(&self, bytes: u64) -> Result<(), Error> {
        let mut cached_bytes = self.pacing.cached_bytes.lock();
        *cached_bytes += bytes;
        if *cached_bytes < CACHED_BYTES {
            return Ok(());
        }
        *cached_bytes = 0;

        // On ext4 and XFS, the sync of an unchanged file flushes the cache and writes no records.
        let path = self.path.join(names::META_PROPERTIES);
        let Ok(file) = self.fs.open(&path, Access::ReadOnly) else {
            return Ok(());
        };
        match file.sync().as_ref().map_err(|error| (error.kind(), error)) {
            // The file may be mounted from elsewhere.
            Ok(()) | Err((ErrorKind::InvalidInput | ErrorKind::ReadOnlyFilesystem, _)) => Ok(()),
            // The cache may have lost records, which a later sync would not report.
            Err((_, error)) => Err(self.fatal(&path, error)),
        }
    }
}
