//! Keeps a log as it is, while somebody copies it.
use super::Log;
use crate::{Error, Read};
use base::Offset;
use bytes::Bytes;
use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering::Relaxed},
};

/// Until this is dropped, retention and the cleaner leave a log's records alone.
#[derive(Debug)]
pub struct LogPin {
    log: Arc<Log>,
    from: Arc<AtomicI64>,
    truncations: u64,
}

impl Log {
    /// Pins all records. It does not block.
    pub fn pin(self: &Arc<Self>) -> LogPin {
        let from = Arc::new(AtomicI64::new(0));
        self.pins.lock().push(from.clone());
        LogPin {
            log: self.clone(),
            from,
            truncations: self.truncations(),
        }
    }

    /// Returns the first offset that is pinned.
    pub fn pinned_from(&self) -> Option<Offset> {
        self.pins
            .lock()
            .iter()
            .map(|from| Offset(from.load(Relaxed)))
            .min()
    }
}

impl LogPin {
    /// Returns the log.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Lets retention delete the records below an offset.
    pub fn release_below(&self, offset: Offset) {
        self.from.store(offset.0, Relaxed);
    }

    /// Reads batches like [`Log::read`], also below a log start offset that DeleteRecords has moved
    /// since. It fails after a truncation.
    pub fn read(&self, read: Read) -> Result<Bytes, Error> {
        let log = &self.log;
        // A removal that began before the pin ends first.
        drop(log.flush_lock.lock());
        let found =
            log.undisturbed(|| log.in_segments(&read, |segment| log.read_segment(segment, &read)))?;
        let start = log.first_segment();

        if read.from < start || log.truncations() != self.truncations {
            return Err(Error::OffsetOutOfRange {
                requested: read.from,
                start,
                end: log.log_end_offset(),
            });
        }

        // A read of a file gives one chunk.
        Ok(found
            .and_then(|mut found| found.chunks.pop())
            .unwrap_or_default())
    }
}

impl Drop for LogPin {
    fn drop(&mut self) {
        self.log
            .pins
            .lock()
            .retain(|from| !Arc::ptr_eq(from, &self.from));
    }
}
