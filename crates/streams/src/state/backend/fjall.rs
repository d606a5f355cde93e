//! State on disk, in one keyspace of fjall. Data and offsets of a commit are one batch, so no crash
//! leaves one without the other.
//!
//! The journal reaches the system's page cache with each commit, and is not flushed to the disk.
//! When a program dies, nothing is lost. After a power cut the state may be that of an earlier
//! commit, and the changelogs bring back the rest.
//!
//! Large commits become files at once. That costs less than a journal, a table in memory, and a
//! file made from it later.
//!
//! The memory budget is divided in sixteenths:
//!
//! | share | for |
//! |---:|---|
//! | 4 | entries of windowed stores that tasks have read |
//! | 3 | fjall's cache of blocks, with the indexes and filters of its files |
//! | 2 | the memtable that is written to, and the one that is being flushed |
//! | 3 | changes that wait for a commit |
//! | 4 | their copies during the commit, and changes that a restore has not written yet |

use super::{Entry, Order, Snapshot, WriteBatch, long_keys};
use crate::model::{error::BoxError, sync::lock};
use bytes::Bytes;
use fjall::{
    Database, Iter, Keyspace, KeyspaceCreateOptions, PersistMode, Readable as _, UserKey,
    compaction::Leveled, config::PartitioningPolicy,
};
use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

/// From this many changes on a commit goes into files, and waits until they are on the disk.
const LARGE: usize = 10_000;
const MIN_MEMTABLE: u64 = 1 << 20;
const MAX_MEMTABLE: u64 = 64 << 20;
/// What an entry takes in a memtable besides its key and value.
const ENTRY_OVERHEAD: u64 = 128;
/// fjall's first worker only flushes, and spins while a compaction waits for another worker. So two
/// are too few: one long compaction would let it spin. With one, a flush would wait for the
/// compaction.
const WORKERS: usize = 3;
/// Each file of the first level spans all stores, so their compaction writes the whole next level
/// again. It begins with this many files, and the next level has about as many.
const FILES_PER_COMPACTION: u8 = 12;
/// Files of later levels are as large as a memtable, and at least this large. That keeps the second
/// level in proportion to the first.
const MIN_FILE_SIZE: u64 = 4 << 20;
/// Writes wait for the compaction while the first level has this many files. Each scan holds a
/// block of each of them.
const MAX_FIRST_LEVEL_FILES: usize = 24;
/// A write waits this long at most for a flush or a compaction. If those have failed, the write
/// reports it.
const MAX_STALL: Duration = Duration::from_secs(5);

/// A database while it is open. It takes no more changes once a write has failed.
pub(super) struct OpenDatabase {
    folder: PathBuf,
    database: Database,
    entries: Keyspace,
    memory: u64,
    /// Bytes in the memtable. fjall's own limit is stored with the keyspace, so it cannot follow
    /// the budget.
    unflushed: AtomicU64,
    /// The keys of failed writes. The journal's buffer may still bring those to the disk.
    doubtful_keys: Mutex<BTreeSet<Bytes>>,
}

impl OpenDatabase {
    pub(super) fn open(folder: impl AsRef<Path>, memory: u64) -> Result<Self, BoxError> {
        let folder = folder.as_ref().to_owned();
        let context = |error: fjall::Error| -> BoxError {
            match error {
                fjall::Error::Locked => {
                    let text = format!(
                        "the state folder {} is in use; each instance of an application needs \
                         its own",
                        folder.display()
                    );
                    io::Error::new(io::ErrorKind::ResourceBusy, text).into()
                }
                error => format!("cannot open the state in {}: {error}", folder.display()).into(),
            }
        };

        let database = Database::builder(&folder)
            .worker_threads(WORKERS)
            .cache_size(memory / 16 * 3)
            .open()
            .map_err(context)?;

        // Partitioned indexes and filters are read piece by piece through the cache, whatever the
        // size of the state.
        let partitioned = || PartitioningPolicy::new([false, true]);
        let compaction = Leveled::default()
            .with_l0_threshold(FILES_PER_COMPACTION)
            .with_table_target_size(memtable_size(memory).max(MIN_FILE_SIZE));

        // A folder keeps the options with which it was created.
        let options = || {
            KeyspaceCreateOptions::default()
                .max_memtable_size(MAX_MEMTABLE)
                .compaction_strategy(Arc::new(compaction))
                .index_block_partitioning_policy(partitioned())
                .filter_block_partitioning_policy(partitioned())
        };

        let entries = database.keyspace("entries", options).map_err(context)?;
        let unflushed = AtomicU64::new(database.write_buffer_size());
        Ok(Self {
            folder,
            database,
            entries,
            memory,
            unflushed,
            doubtful_keys: Mutex::default(),
        })
    }

    /// Counts bytes that went into the memtable. A full one is flushed as soon as the one before it
    /// has been.
    fn limit_memtable(&self, added: u64) -> Result<(), BoxError> {
        if self.unflushed.fetch_add(added, Ordering::Relaxed) + added < memtable_size(self.memory) {
            return Ok(());
        }
        stall_while(|| self.entries.sealed_memtable_count() > 0);
        if self.unflushed.swap(0, Ordering::Relaxed) >= memtable_size(self.memory) {
            self.entries
                .rotate_memtable()
                .map_err(|error| self.explain(error))?;
        }
        Ok(())
    }

    fn get_stored(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        Ok(self
            .entries
            .get(key)?
            .map(|value| Bytes::copy_from_slice(&value)))
    }

    /// Returns the batch with the keys that fjall takes.
    fn shorten(&self, batch: WriteBatch) -> Result<WriteBatch, BoxError> {
        long_keys::shorten(batch, |key| self.get_stored(key))
    }

    pub(super) fn write_to_journal(&self, batch: &WriteBatch) -> Result<(), BoxError> {
        let mut changes = self.database.batch();
        let mut added = size(batch);
        for key in self.cleared(batch) {
            let key = key?;
            // An entry that is written again has one change in the batch.
            if batch
                .entries
                .binary_search_by(|(written, _)| written.as_ref().cmp(&*key))
                .is_err()
            {
                added += ENTRY_OVERHEAD + key.len() as u64;
                changes.remove(&self.entries, key);
            }
        }

        for (key, value) in &batch.entries {
            match value {
                Some(value) => changes.insert(&self.entries, key.as_ref(), value.as_ref()),
                None => changes.remove(&self.entries, key.as_ref()),
            }
        }

        if let Err(error) = changes.commit() {
            let cleared = self.cleared(batch).flatten();
            let mut doubtful = lock(&self.doubtful_keys);
            doubtful.extend(cleared.map(|key| Bytes::copy_from_slice(&key)));
            doubtful.extend(batch.entries.iter().map(|(key, _)| key.clone()));
            return Err(self.explain(error));
        }
        self.limit_memtable(added)
    }

    /// Returns the batch for [`Self::write_to_journal`] that takes failed writes back, in case they
    /// appear when the folder is opened again.
    pub(super) fn rollback(&self) -> Result<WriteBatch, BoxError> {
        let mut batch = WriteBatch::default();
        for key in lock(&self.doubtful_keys).iter() {
            batch.entries.push((key.clone(), self.get_stored(key)?));
        }
        Ok(batch)
    }

    fn write_to_files(&self, batch: &WriteBatch) -> Result<(), BoxError> {
        stall_while(|| self.entries.l0_table_count() >= MAX_FIRST_LEVEL_FILES);
        let mut cleared = self.cleared(batch).peekable();
        let mut files = self
            .entries
            .start_ingestion()
            .map_err(|error| self.explain(error))?;

        for (key, value) in &batch.entries {
            let comes_before = |cleared: &fjall::Result<UserKey>| {
                cleared.as_ref().map_or(true, |cleared| **cleared < **key)
            };
            while let Some(cleared) = cleared.next_if(comes_before) {
                files.write_tombstone(cleared?)?;
            }
            cleared.next_if(|cleared| cleared.as_ref().is_ok_and(|cleared| **cleared == **key));
            match value {
                Some(value) => files.write(key.as_ref(), value.as_ref())?,
                None => files.write_tombstone(key.as_ref())?,
            }
        }

        for cleared in cleared {
            files.write_tombstone(cleared?)?;
        }
        files.finish().map_err(|error| self.explain(error))
    }

    /// The keys in the ranges that a batch empties, in their order.
    fn cleared(&self, batch: &WriteBatch) -> impl Iterator<Item = fjall::Result<UserKey>> {
        let mut ranges: Vec<(&[u8], &[u8])> = Vec::new();
        let mut sorted: Vec<_> = batch
            .cleared
            .iter()
            .filter(|(from, to)| from < to)
            .collect();
        sorted.sort_unstable();

        for (from, to) in sorted {
            match ranges.last_mut() {
                Some((_, end)) if &from[..] <= *end => *end = (*end).max(&to[..]),
                _ => ranges.push((&from[..], &to[..])),
            }
        }

        ranges
            .into_iter()
            .flat_map(move |(from, to)| self.entries.range(from..to))
            .map(fjall::Guard::key)
    }

    fn is_large(&self, batch: &WriteBatch) -> bool {
        let entries = batch.entries.len();
        entries >= LARGE
            || size(batch) >= memtable_size(self.memory)
            || entries + self.cleared(batch).take(LARGE).count() >= LARGE
    }

    /// Says which folder a failed write was for. After one that failed in the background, fjall
    /// only says `Poisoned`.
    fn explain(&self, error: impl Into<BoxError>) -> BoxError {
        let folder = self.folder.display();
        let error = error.into();
        if let Some(fjall::Error::Poisoned) = error.downcast_ref() {
            return format!(
                "the state in {folder} takes no more changes since a write failed; is the disk \
                 full?"
            )
            .into();
        }
        format!("cannot write the state in {folder}: {error}").into()
    }
}

impl Drop for OpenDatabase {
    fn drop(&mut self) {
        // What is not on the disk can be restored.
        let _ = self.database.persist(PersistMode::SyncAll);
    }
}

fn memtable_size(memory: u64) -> u64 {
    (memory / 16).clamp(MIN_MEMTABLE, MAX_MEMTABLE)
}

/// What the entries of a batch take in a memtable.
fn size(batch: &WriteBatch) -> u64 {
    let size =
        |(key, value): &(Bytes, Option<Bytes>)| key.len() + value.as_ref().map_or(0, Bytes::len);
    batch
        .entries
        .iter()
        .map(|entry| size(entry) as u64 + ENTRY_OVERHEAD)
        .sum()
}

fn stall_while(is_busy: impl Fn() -> bool) {
    let began = Instant::now();
    while is_busy() && began.elapsed() < MAX_STALL {
        thread::sleep(Duration::from_millis(2));
    }
}

/// These do what the methods of [`Backend`](super::Backend) say.
impl OpenDatabase {
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        long_keys::get(key, |key| self.get_stored(key))
    }

    pub(super) fn scan(
        &self,
        from: Bytes,
        to: Bytes,
        order: Order,
    ) -> Box<dyn Iterator<Item = Entry>> {
        long_keys::scan(from, to, order, |range| {
            in_order(self.entries.range::<Bytes, _>(range), order)
        })
    }

    pub(super) fn write(&self, batch: WriteBatch) -> Result<(), BoxError> {
        let batch = self.shorten(batch)?;
        if self.is_large(&batch) {
            self.write_to_files(&batch)
        } else {
            self.write_to_journal(&batch)
        }
    }

    /// Writes files at once, without the journal.
    pub(super) fn ingest(&self, batch: WriteBatch) -> Result<(), BoxError> {
        self.write_to_files(&self.shorten(batch)?)
    }

    pub(super) fn buffered_bytes(&self) -> u64 {
        self.database.cache_size() + self.database.write_buffer_size()
    }

    pub(super) fn size_on_disk(&self) -> Option<u64> {
        self.database.disk_space().ok()
    }

    pub(super) fn purge(&self) -> Result<(), BoxError> {
        Ok(super::purge::purge(&self.database, &self.entries)?)
    }

    pub(super) fn snapshot(&self) -> Box<dyn Snapshot> {
        Box::new(View {
            entries: self.entries.clone(),
            at: self.database.snapshot(),
        })
    }
}

struct View {
    entries: Keyspace,
    at: fjall::Snapshot,
}

impl Snapshot for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        long_keys::get(key, |key| {
            Ok(self
                .at
                .get(&self.entries, key)?
                .map(|value| Bytes::copy_from_slice(&value)))
        })
    }

    fn scan(&self, from: Bytes, to: Bytes, order: Order) -> Box<dyn Iterator<Item = Entry> + '_> {
        long_keys::scan(from, to, order, |range| {
            in_order(self.at.range::<Bytes, _>(&self.entries, range), order)
        })
    }
}

fn in_order<'a>(entries: Iter, order: Order) -> Box<dyn Iterator<Item = Entry> + 'a> {
    let read = |entry: fjall::Guard| -> Entry {
        let (key, value) = entry.into_inner()?;
        Ok((Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&value)))
    };
    match order {
        Order::Ascending => Box::new(entries.map(read)),
        Order::Descending => Box::new(entries.rev().map(read)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::{Backend, Disk};

    const MEMORY: u64 = 8 << 20;

    fn key(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    fn entries(numbers: std::ops::Range<u32>) -> WriteBatch {
        let entries = numbers
            .map(|number| (key(number), Some(key(number))))
            .collect();
        WriteBatch {
            cleared: Vec::new(),
            entries,
        }
    }

    fn numbers(disk: &Disk, order: Order) -> Vec<u32> {
        let number =
            |entry: Entry| u32::from_be_bytes(entry.unwrap().0.as_ref().try_into().unwrap());
        disk.scan(key(0), key(u32::MAX), order)
            .map(number)
            .collect()
    }

    #[test]
    fn what_was_written_is_there_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(folder.path(), MEMORY).unwrap();
        disk.write(entries(0..10)).unwrap();
        disk.ingest(entries(8..12)).unwrap();

        let rewritten = vec![(key(3), None), (key(5), Some(key(50)))];
        disk.write(WriteBatch {
            cleared: vec![(key(4), key(7))],
            entries: rewritten,
        })
        .unwrap();
        drop(disk);

        let disk = Disk::open(folder.path(), MEMORY).unwrap();
        let expected = [0, 1, 2, 5, 7, 8, 9, 10, 11];
        assert_eq!(numbers(&disk, Order::Ascending), expected);
        assert_eq!(
            numbers(&disk, Order::Descending),
            expected.into_iter().rev().collect::<Vec<_>>()
        );
        assert_eq!(disk.get(&key(5)).unwrap(), Some(key(50)));
        assert_eq!(disk.scan(key(9), key(2), Order::Ascending).count(), 0);
    }

    #[test]
    fn the_last_write_counts_whichever_way_it_came() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(folder.path(), MEMORY).unwrap();
        let large = LARGE as u32;
        disk.write(entries(0..10)).unwrap();

        let rewritten = (5..large + 5)
            .map(|number| (key(number), Some(key(number + 1))))
            .collect();
        disk.write(WriteBatch {
            cleared: vec![(key(0), key(8))],
            entries: rewritten,
        })
        .unwrap();
        disk.write(WriteBatch {
            cleared: Vec::new(),
            entries: vec![(key(6), Some(key(60)))],
        })
        .unwrap();

        let check = |disk: &Disk| {
            let values = [4, 5, 6, 7].map(|number| disk.get(&key(number)).unwrap());
            assert_eq!(values, [None, Some(key(6)), Some(key(60)), Some(key(8))]);
            assert_eq!(
                numbers(disk, Order::Ascending),
                (5..large + 5).collect::<Vec<_>>()
            );
        };
        check(&disk);
        drop(disk);
        check(&Disk::open(folder.path(), MEMORY).unwrap());
    }

    #[test]
    fn large_ranges_are_emptied_in_small_commits() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(folder.path(), MEMORY).unwrap();
        let large = LARGE as u32;
        disk.write(entries(0..large * 2)).unwrap();

        // The ranges overlap, and are not in order.
        let cleared = vec![
            (key(9), key(large * 2 - 5)),
            (key(7), key(20)),
            (key(7), key(3)),
        ];
        disk.write(WriteBatch {
            cleared,
            ..entries(10..12)
        })
        .unwrap();

        let expected: Vec<u32> = (0..7)
            .chain(10..12)
            .chain(large * 2 - 5..large * 2)
            .collect();
        assert_eq!(numbers(&disk, Order::Ascending), expected);
    }

    #[test]
    fn a_snapshot_does_not_see_later_writes() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(folder.path(), MEMORY).unwrap();
        disk.write(entries(0..3)).unwrap();
        let snapshot = disk.snapshot();
        disk.write(entries(3..6)).unwrap();
        assert_eq!(snapshot.scan(key(0), key(9), Order::Descending).count(), 3);
        assert_eq!(snapshot.get(&key(4)).unwrap(), None);
    }

    #[test]
    fn a_folder_has_one_user() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(folder.path(), MEMORY).unwrap();
        let error = Disk::open(folder.path(), MEMORY).unwrap_err().to_string();
        assert!(error.contains("is in use"), "{error}");
        drop(disk);
        Disk::open(folder.path(), MEMORY).unwrap();
    }

    #[test]
    fn long_keys_give_the_same_as_in_memory() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(folder.path(), MEMORY).unwrap();
        let memory = crate::backend::Memory::default();
        let long = |first: u8, length: usize, last: u8| {
            Bytes::from([vec![first], vec![7; length - 2], vec![last]].concat())
        };
        let lengths = [2, 65_534, 65_535, 65_536, 70_000];
        let mut keys: Vec<Bytes> = lengths
            .iter()
            .flat_map(|&n| [long(1, n, 0), long(1, n, 7), long(1, n, 9), long(2, n, 7)])
            .collect();
        keys.sort();

        let mut chance = testkit::seed();
        let mut below = |limit: usize| {
            chance = chance
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (chance >> 33) as usize % limit
        };

        for round in 0..40 {
            let mut batch = WriteBatch::default();
            let [from, to] = [0; 2].map(|_| keys[below(keys.len())].clone());
            if from < to && round % 2 == 0 {
                batch.cleared.push((from, to));
            }

            for changed in &keys {
                match below(6) {
                    0 => batch.entries.push((changed.clone(), None)),
                    1 | 2 => batch.entries.push((changed.clone(), Some(key(round)))),
                    _ => {}
                }
            }

            memory.write(batch.clone()).unwrap();
            if round % 10 == 9 {
                disk.ingest(batch)
            } else {
                disk.write(batch)
            }
            .unwrap();

            let snapshot = disk.snapshot();
            for key in &keys {
                let expected = memory.get(key).unwrap();
                assert_eq!(
                    (disk.get(key).unwrap(), snapshot.get(key).unwrap()),
                    (expected.clone(), expected)
                );

                let to = &keys[below(keys.len())];
                let order = [Order::Ascending, Order::Descending][below(2)];
                let scan = |backend: &dyn Backend| -> Vec<_> {
                    backend
                        .scan(key.clone(), to.clone(), order)
                        .map(Result::unwrap)
                        .collect()
                };
                assert!(
                    scan(&disk) == scan(&memory),
                    "round {round}, {} to {} bytes",
                    key.len(),
                    to.len()
                );
            }
        }
    }
}
