//! The state that an application keeps on its machine: a backend, the numbers of the stores in it,
//! and how far they follow their changelogs.

use super::{
    groups::ReadCacheBudget,
    kind::StoreKind,
    layout::{self, MetaRow},
};
use crate::{
    model::{error::Error, sync::lock},
    state::backend::{Backend, WriteBatch, sort_entries},
};
use bytes::Bytes;
use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
};
use uuid::Uuid;

/// The state that an application keeps on this machine. Clones share it.
#[derive(Clone)]
pub struct State {
    pub(super) backend: Arc<dyn Backend>,
    /// Held while a store gets its number.
    pub(super) numbering: Arc<Mutex<()>>,
    /// The rows with the numbers of stores that were read from this namespace. Each query needs
    /// one, and none ever changes.
    pub(super) store_rows: Arc<Mutex<HashMap<Bytes, Bytes>>>,
    /// Bytes of entries that stores have read and keep.
    pub(super) kept: Arc<AtomicU64>,
    /// Bytes with which stores remember the keys of their segments.
    pub(super) hashed: Arc<AtomicU64>,
    /// Bytes of changes that wait for a commit.
    pub(super) changed: Arc<AtomicUsize>,
    /// Bytes that restores have not written yet.
    pub(super) restored: Arc<AtomicUsize>,
    /// Tells rows that were written since the backend was opened from those that an older version
    /// may have left outdated.
    pub(super) session: i64,
}

impl State {
    /// Keeps the state stores in this backend.
    pub fn new(backend: impl Backend + 'static) -> Self {
        let session = Uuid::new_v4().as_u64_pair().1.cast_signed();
        Self {
            backend: Arc::new(backend),
            numbering: Arc::default(),
            store_rows: Arc::default(),
            kept: Arc::default(),
            hashed: Arc::default(),
            changed: Arc::default(),
            restored: Arc::default(),
            session,
        }
    }

    /// State in a folder, which is created if it is missing. See
    /// [`Disk::open`](crate::backend::Disk::open) for `memory`.
    ///
    /// Fails if another instance uses the folder, in this process or another one.
    ///
    /// ```no_run
    /// # use mainstem_streams::{Config, State};
    /// let state = State::on_disk("state", 512 << 20)?;
    /// let config = Config { state, ..Config::new("words", "localhost:9092")? };
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[cfg(feature = "disk")]
    pub fn on_disk(folder: impl AsRef<std::path::Path>, memory: u64) -> Result<Self, Error> {
        Ok(Self::new(
            crate::backend::Disk::open(folder, memory).map_err(Error::State)?,
        ))
    }

    /// The size of the state's files in bytes. `None` for state in memory.
    pub fn size_bytes(&self) -> Option<u64> {
        self.backend.size_on_disk()
    }

    /// How many bytes the caches, buffers and uncommitted changes of all namespaces hold now. The
    /// entries of state in memory do not count.
    pub fn buffered_bytes(&self) -> u64 {
        let read_bytes = self.kept.load(Relaxed) + self.hashed.load(Relaxed);
        let unwritten_bytes = self.changed.load(Relaxed) + self.restored.load(Relaxed);
        self.backend.buffered_bytes() + read_bytes + unwritten_bytes as u64
    }

    /// How many bytes of uncommitted changes all tasks together may hold.
    pub(crate) fn uncommitted_budget(&self) -> usize {
        usize::try_from(self.backend.memory_for_changes()).unwrap_or(usize::MAX)
    }

    /// Three quarters of the memory for reads.
    pub(super) fn room_for_entries(&self) -> ReadCacheBudget {
        ReadCacheBudget::new(&self.kept, self.backend.memory_for_reads() / 4 * 3)
    }

    /// Lookups may fill half of that, so that windows always find room.
    pub(super) fn room_for_lookups(&self) -> ReadCacheBudget {
        ReadCacheBudget::new(&self.kept, self.backend.memory_for_reads() / 8 * 3)
    }

    /// The last quarter of the memory for reads.
    pub(super) fn room_for_hashes(&self) -> ReadCacheBudget {
        ReadCacheBudget::new(&self.hashed, self.backend.memory_for_reads() / 4)
    }

    /// The number of a store's partition. It gets one when it is opened for the first time.
    pub(super) fn number(&self, name: &str, partition: i32, kind: StoreKind) -> Result<u32, Error> {
        let _guard = lock(&self.numbering);
        let row = MetaRow::Store { name, partition }.key();
        let number = |bytes: Option<Bytes>| {
            bytes.and_then(|bytes| Some(u32::from_be_bytes(bytes.as_ref().try_into().ok()?)))
        };
        if let Some(found) = self.store_row(&row)? {
            let (form, number) = found.split_first().unwrap_or((&0, &[]));
            if *form != kind.form() {
                let problem = format!(
                    "`{name}` was another kind of store before; give the new one another name"
                );
                return Err(Error::State(problem.into()));
            }
            let number: [u8; 4] = number
                .try_into()
                .map_err(|_| Error::State("the table of stores is damaged".into()))?;
            return Ok(u32::from_be_bytes(number));
        }

        let next_row = MetaRow::NextStore.key();
        let number = number(self.get(&next_row)?).unwrap_or(layout::META + 1);
        self.write_rows(vec![
            (
                row,
                Some([&[kind.form()][..], &number.to_be_bytes()].concat().into()),
            ),
            (
                next_row,
                Some(Bytes::copy_from_slice(&(number + 1).to_be_bytes())),
            ),
        ])?;
        Ok(number)
    }

    fn store_row(&self, key: &Bytes) -> Result<Option<Bytes>, Error> {
        let mut known = lock(&self.store_rows);
        if let Some(row) = known.get(key) {
            return Ok(Some(row.clone()));
        }
        let row = self.get(key)?;
        known.extend(row.clone().map(|row| (key.clone(), row)));
        Ok(row)
    }

    /// Up to where a store's partition has what is in its changelog. `None` if that is not known.
    pub(crate) fn restored(&self, name: &str, partition: i32) -> Result<Option<Checkpoint>, Error> {
        let row = self.get(&MetaRow::Changelog { name, partition }.key())?;
        let numbers = row.and_then(|row| layout::numbers(&row));
        Ok(numbers.map(|[offset, written]| Checkpoint { offset, written }))
    }

    /// Which topic that checkpoint belongs to. `None` in the state of a version that did not record
    /// it.
    pub(crate) fn identity(
        &self,
        name: &str,
        partition: i32,
    ) -> Result<Option<LogIdentity>, Error> {
        let row = self.get(&MetaRow::Identity { name, partition }.key())?;
        Ok(row.and_then(|row| LogIdentity::read(&row)))
    }

    /// The number that an operator keeps beside a store.
    pub(super) fn operator_state(&self, name: &str, partition: i32) -> Result<Option<i64>, Error> {
        let row = self.get(&MetaRow::OperatorState { name, partition }.key())?;
        Ok(row
            .and_then(|row| layout::numbers(&row))
            .map(|[operator_state]| operator_state))
    }

    /// The largest time of a windowed store, and the session that has written it.
    pub(super) fn observed(&self, name: &str, partition: i32) -> Result<Option<[i64; 2]>, Error> {
        Ok(self
            .get(&MetaRow::Observed { name, partition }.key())?
            .and_then(|row| layout::numbers(&row)))
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.backend.get(key).map_err(Error::State)
    }

    pub(crate) fn write(&self, batch: WriteBatch) -> Result<(), Error> {
        self.backend.write(batch).map_err(Error::State)
    }

    /// Writes rows that are not part of a store, in any order.
    pub(crate) fn write_rows(&self, mut entries: Vec<(Bytes, Option<Bytes>)>) -> Result<(), Error> {
        sort_entries(&mut entries);
        self.write(WriteBatch {
            cleared: Vec::new(),
            entries,
        })
    }

    /// As [`write`](Self::write), for large batches that nobody reads soon.
    pub(crate) fn ingest(&self, batch: WriteBatch) -> Result<(), Error> {
        self.backend.ingest(batch).map_err(Error::State)
    }
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("State").field(&self.backend).finish()
    }
}

/// [`Memory`](crate::backend::Memory).
impl Default for State {
    fn default() -> Self {
        Self::new(crate::backend::Memory::default())
    }
}

/// How far a store follows its changelog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// The offset after the last record that the store has.
    pub(crate) offset: i64,
    /// When the store last had all of its changelog, or began to be rebuilt, in milliseconds
    /// since 1970. It has missed no deletion from before.
    pub(crate) written: i64,
}

impl Checkpoint {
    pub(crate) fn row(self, name: &str, partition: i32) -> (Bytes, Option<Bytes>) {
        (
            MetaRow::Changelog { name, partition }.key(),
            Some(layout::row([self.offset, self.written])),
        )
    }
}

/// What a [`Checkpoint`] is valid for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogIdentity {
    /// A topic that is deleted and created again has the same name and offsets, but another id.
    pub(crate) topic_id: Uuid,
    /// The keys of a windowed store depend on it.
    pub(crate) segment_interval: i64,
    /// The partition's leader epoch when the store was last opened, or -1. A restored cluster has
    /// the same topic ids, but other epochs.
    pub(crate) leader_epoch: i32,
}

impl LogIdentity {
    fn read(row: &[u8]) -> Option<Self> {
        // Earlier releases wrote no leader epoch.
        let without_epoch =
            || layout::numbers(row).map(|[high, low, interval]| [high, low, interval, -1]);
        let [high, low, segment_interval, leader_epoch] =
            layout::numbers(row).or_else(without_epoch)?;

        Some(Self {
            topic_id: Uuid::from_u64_pair(high.cast_unsigned(), low.cast_unsigned()),
            segment_interval,
            leader_epoch: leader_epoch.try_into().ok()?,
        })
    }

    pub(crate) fn row(self, name: &str, partition: i32) -> (Bytes, Option<Bytes>) {
        let (high, low) = self.topic_id.as_u64_pair();
        let numbers = [
            high.cast_signed(),
            low.cast_signed(),
            self.segment_interval,
            self.leader_epoch.into(),
        ];
        (
            MetaRow::Identity { name, partition }.key(),
            Some(layout::row(numbers)),
        )
    }
}
