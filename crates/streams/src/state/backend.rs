//! Where the state of tasks lies between commits.
//!
//! A backend is one ordered map from bytes to bytes. Tasks begin their keys with the number of a
//! store, so that few or many stores can share one. Each commit is one write, all or nothing.

#[cfg(feature = "disk")]
mod disk;
#[cfg(feature = "disk")]
mod fjall;
#[cfg(feature = "disk")]
mod long_keys;
mod memory;
mod prefixed;
#[cfg(feature = "disk")]
mod purge;

#[cfg(feature = "disk")]
pub use disk::Disk;
pub use memory::Memory;
pub(crate) use prefixed::{Prefix, Prefixed};

use crate::model::error::BoxError;
use bytes::Bytes;
use std::fmt;

/// An entry as a scan gives it.
pub type Entry = Result<(Bytes, Bytes), BoxError>;

/// In which order a scan goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// From the smallest key to the largest.
    Ascending,
    /// From the largest key to the smallest.
    Descending,
}

/// An ordered map of bytes that survives what its kind promises.
pub trait Backend: fmt::Debug + Send + Sync {
    /// Returns the value of a key, if it has one.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError>;

    /// All entries with `from <= key < to`.
    fn scan(&self, from: Bytes, to: Bytes, order: Order) -> Box<dyn Iterator<Item = Entry> + '_>;

    /// Writes everything in the batch, or nothing.
    fn write(&self, batch: WriteBatch) -> Result<(), BoxError>;

    /// As [`write`](Self::write), for large batches that nobody reads soon, as when state is
    /// restored.
    fn ingest(&self, batch: WriteBatch) -> Result<(), BoxError> {
        self.write(batch)
    }

    /// How many bytes of entries tasks may keep in memory, so that they need not read them again.
    /// It is the sum for all tasks.
    fn memory_for_reads(&self) -> u64 {
        16 << 20
    }

    /// How many bytes of changes all tasks together may hold before they commit early. Restores may
    /// hold half as much.
    fn memory_for_changes(&self) -> u64 {
        128 << 20
    }

    /// How many bytes the backend's own caches and write buffers hold now.
    fn buffered_bytes(&self) -> u64 {
        0
    }

    /// The size of the backend's files in bytes. `None` if it has none.
    fn size_on_disk(&self) -> Option<u64> {
        None
    }

    /// Removes all that was deleted or replaced so far from the backend's files. It may write the
    /// whole state again, and fails while an older snapshot is in use.
    fn purge(&self) -> Result<(), BoxError> {
        Ok(())
    }

    /// The map as it is now. Later writes do not change it. It is to be dropped soon, as it keeps
    /// what they replace.
    fn snapshot(&self) -> Box<dyn Snapshot>;
}

/// The map of a [`Backend`] at one time.
pub trait Snapshot: Send + Sync {
    /// Returns the value that a key had when the snapshot was taken.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError>;

    /// All entries with `from <= key < to`.
    fn scan(&self, from: Bytes, to: Bytes, order: Order) -> Box<dyn Iterator<Item = Entry> + '_>;
}

/// What one commit changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteBatch {
    /// Ranges `from <= key < to` that are emptied before the entries are written.
    pub cleared: Vec<(Bytes, Bytes)>,
    /// Sorted by key; `None` deletes.
    pub entries: Vec<(Bytes, Option<Bytes>)>,
}

impl WriteBatch {
    /// Joins batches that have no key in common.
    pub(crate) fn merge(batches: Vec<Self>) -> Self {
        let count = batches.iter().map(|batch| batch.entries.len()).sum();
        let mut all = Self {
            cleared: Vec::new(),
            entries: Vec::with_capacity(count),
        };
        for Self { cleared, entries } in batches {
            all.cleared.extend(cleared);
            all.entries.extend(entries);
        }
        sort_entries(&mut all.entries);
        all
    }
}

/// Sorts the entries of a batch by key. It is fast if they consist of sorted runs.
pub(crate) fn sort_entries(entries: &mut [(Bytes, Option<Bytes>)]) {
    entries.sort_by(|(left, _), (right, _)| left.cmp(right));
}
