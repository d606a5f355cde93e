//! Pure: counts what the columns of a row group take, before it is allocated.

use crate::format::MAX_MEMORY_KEY;
use parquet::errors::{ParquetError, Result};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

pub(super) struct Memory {
    limit: usize,
    used: AtomicUsize,
    /// The part of `used` that ends with the current batch of rows.
    of_batch: AtomicUsize,
}

impl Memory {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            used: 0.into(),
            of_batch: 0.into(),
        }
    }

    pub(super) fn reserve(&self, size: usize) -> Result<()> {
        let needed = self.used.load(Relaxed).saturating_add(size);
        if needed > self.limit {
            return Err(ParquetError::General(format!(
                "the file needs {} MiB of memory, and may take {}; unless it is damaged, raise \
                 {MAX_MEMORY_KEY}, or write it with smaller pages and rows",
                needed.div_ceil(1 << 20),
                self.limit >> 20
            )));
        }
        self.used.store(needed, Relaxed);
        Ok(())
    }

    pub(super) fn release(&self, size: usize) {
        self.used.fetch_sub(size, Relaxed);
    }

    pub(super) fn release_after_batch(&self, size: usize) {
        self.of_batch.fetch_add(size, Relaxed);
    }

    pub(super) fn end_batch(&self) {
        self.release(self.of_batch.swap(0, Relaxed));
    }
}
