//! Finds the file and position of each key of a table with upserts.
//!
//! The index is derived data on the local disk, and belongs to a snapshot. It catches up by reading
//! the id columns of files that it does not know. An entry for a row that somebody else has deleted
//! is harmless: the row is deleted once more.
//!
//! Storing a key costs many times more than reading it. So a commit stores the keys that it needs,
//! and only a quota of the others. The quota doubles, until the index is complete.

use super::{
    scan,
    spec::{
        bounds::to_stable_bytes,
        column::Column,
        manifest::{Content, ContentFile},
    },
    table::Table,
};
use base::CollectOrdered;
use bytes::{Buf, BufMut};
use connect_api::{Error, Result};
use file_io::format::avro::write_bytes;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, config::PartitioningPolicy};
use schema::data::Value;
use std::{
    collections::{BTreeMap, HashSet},
    fs::{self, File},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::{Duration, Instant},
};
use tempfile::TempDir;

const FOLDER_PREFIX: &str = "mainstem-iceberg-index-";
const LOCK_FILE: &str = "owner";
const CACHE_SIZE: u64 = 16 << 20;
const MEMTABLE_SIZE: u64 = 2 << 20;
/// So many entries become a sorted file at once, without the memtable and the journal.
const MIN_INGESTED_ENTRIES: usize = 5000;
/// The keys of a data file are sorted in chunks.
const MAX_CHUNK_MEMORY: usize = 16 << 20;
const CHUNK_ENTRY_SIZE: usize = 96;
/// A longer call would look like a stalled task.
const MAX_CATCH_UP_TIME: Duration = Duration::from_secs(60);
const FIRST_QUOTA: usize = if cfg!(test) { 1 } else { 100_000 };
/// The keys of the store are shorter than 64 KiB.
const MAX_KEY_SIZE: usize = 60_000;

/// The encoded values of the id columns.
pub(super) type Key = Vec<u8>;

pub(super) fn key<'a>(ids: impl Iterator<Item = &'a Value>) -> Result<Key, String> {
    let mut key = Vec::new();
    for value in ids {
        // In this order, new ids are neighbours in the index.
        if let Some(number) = value.as_i64() {
            key.put_i64(number);
            continue;
        }
        write_bytes(
            &to_stable_bytes(value)
                .ok_or("an id column is null or missing; upserts need an id in each record")?,
            &mut key,
        );
    }

    if key.len() > MAX_KEY_SIZE {
        Err(format!("the id has more than {MAX_KEY_SIZE} bytes"))
    } else {
        Ok(key)
    }
}

/// A row, by the number of its file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowAddress {
    pub(super) file: usize,
    pub(super) position: i64,
}

/// The store that the indexes of a task share.
pub(super) struct IndexStore {
    entries: Keyspace,
    _database: Database,
    _lock: File,
    _folder: TempDir,
}

impl IndexStore {
    pub(super) fn create() -> Result<Self> {
        remove_abandoned();
        let folder = tempfile::Builder::new().prefix(FOLDER_PREFIX).tempdir()?;

        // The file gets its name when it is locked, so that the folder never looks abandoned.
        let lock = File::create(folder.path().join("draft"))?;
        lock.lock()?;
        fs::rename(folder.path().join("draft"), folder.path().join(LOCK_FILE))?;

        let database = Database::builder(folder.path().join("keys"))
            .worker_threads(1)
            .cache_size(CACHE_SIZE)
            .open()
            .map_err(failed)?;
        let options = || {
            KeyspaceCreateOptions::default()
                .max_memtable_size(MEMTABLE_SIZE)
                .manual_journal_persist(true)
                .index_block_partitioning_policy(PartitioningPolicy::new([true]))
                .filter_block_partitioning_policy(PartitioningPolicy::new([true]))
        };

        let entries = database.keyspace("entries", options).map_err(failed)?;
        Ok(Self {
            entries,
            _database: database,
            _lock: lock,
            _folder: folder,
        })
    }
}

/// Removes the stores of workers that were killed.
fn remove_abandoned() {
    for entry in fs::read_dir(std::env::temp_dir())
        .into_iter()
        .flatten()
        .flatten()
    {
        if entry
            .file_name()
            .to_string_lossy()
            .starts_with(FOLDER_PREFIX)
            && File::open(entry.path().join(LOCK_FILE)).is_ok_and(|lock| lock.try_lock().is_ok())
        {
            // It may be another user's.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn failed(error: fjall::Error) -> Error {
    Error::new("cannot use the index of keys; check the space in TMPDIR").because(error)
}

pub(super) struct Index {
    store: Arc<IndexStore>,
    /// Sets this table's keys apart.
    prefix: [u8; 8],
    snapshot_id: Option<i64>,
    /// Entries count only while their file is here. No number is used twice.
    files: BTreeMap<usize, Arc<ContentFile>>,
    next_file: usize,
    /// The files of which some keys are not stored yet.
    backlog: BTreeMap<usize, Backlog>,
    /// How many keys the next search stores beyond the wanted ones.
    quota: usize,
}

#[derive(Default)]
struct Backlog {
    /// The keys of all rows before this position are stored.
    next_position: i64,
    /// The id of the last search that has read the file.
    search_id: Option<u64>,
}

/// One pass over the backlog.
struct Search<'a> {
    /// A hash of the wanted keys, so that another attempt goes on where this one has ended.
    id: u64,
    wanted: HashSet<&'a [u8]>,
    quota: usize,
}

impl<'a> Search<'a> {
    fn new(wanted: &[&'a [u8]], quota: usize) -> Self {
        let mut hasher = DefaultHasher::new();
        wanted.hash(&mut hasher);
        Self {
            id: hasher.finish(),
            wanted: wanted.iter().copied().collect(),
            quota,
        }
    }
}

impl Index {
    pub(super) fn new(store: Arc<IndexStore>) -> Self {
        Self {
            store,
            prefix: rand::random(),
            snapshot_id: None,
            files: BTreeMap::new(),
            next_file: 0,
            backlog: BTreeMap::new(),
            quota: FIRST_QUOTA,
        }
    }

    /// Moves the index to the table's newest snapshot, at least for the wanted keys. After a
    /// retriable error, the next call goes on.
    pub(super) fn catch_up(
        &mut self,
        table: &mut Table,
        id_columns: &[Column],
        wanted: &[&[u8]],
    ) -> Result<()> {
        let head = table.head()?.map(|head| head.id);

        // A rollback brings deleted rows back.
        if !table
            .metadata()
            .ancestors(head)
            .any(|it| [Some(it.id), it.parent].contains(&self.snapshot_id))
        {
            self.files.clear();
        }

        self.snapshot_id = head;
        let live = table.live_files()?;
        let mut unknown = live
            .iter()
            .filter(|file| file.content == Content::Data)
            .map(|file| file.path.as_str())
            .collect_set();
        self.files
            .retain(|_, file| unknown.remove(file.path.as_str()));

        self.backlog
            .retain(|number, _| self.files.contains_key(number));
        for file in live
            .iter()
            .filter(|file| unknown.contains(file.path.as_str()))
        {
            let number = self.add_file(file.clone());
            self.backlog.insert(number, Backlog::default());
        }

        if self.backlog.is_empty() {
            return Ok(());
        }
        let mut search = Search::new(wanted, self.quota);
        self.search_backlog(table, &live, id_columns, &mut search)?;
        if search.quota == 0 {
            self.quota = self.quota.saturating_mul(2);
        }
        Ok(())
    }

    fn search_backlog(
        &mut self,
        table: &Table,
        live: &[Arc<ContentFile>],
        id_columns: &[Column],
        search: &mut Search<'_>,
    ) -> Result<()> {
        let started = Instant::now();
        let mut left = self
            .backlog
            .iter()
            .filter(|(_, backlog)| backlog.search_id != Some(search.id))
            .map(|(number, _)| (self.files[number].path.clone(), *number))
            .collect_map();

        for files in scan::by_partition(live) {
            if !files.iter().any(|file| left.contains_key(&file.path)) {
                continue;
            }
            let deletes = scan::deletes(table, &files)?;
            for file in &files {
                let Some(number) = left.remove(&file.path) else {
                    continue;
                };
                self.read_keys(table, number, id_columns, &deletes, search)?;
                if started.elapsed() >= MAX_CATCH_UP_TIME && !left.is_empty() {
                    return Err(Error::retriable(format!(
                        "the keys of {} are being read; {} files are left",
                        table.name,
                        left.len()
                    )));
                }
            }
        }
        Ok(())
    }

    /// Returns the rows with a key that was wanted. A table that had plain appends can have several.
    pub(super) fn find(&self, key: &[u8]) -> Result<Vec<(&ContentFile, i64)>> {
        Ok(self
            .addresses(key)?
            .iter()
            .map(|row| (&*self.files[&row.file], row.position))
            .collect())
    }

    /// Takes over a commit of this task. The addresses of `changes` count in `files`.
    pub(super) fn apply(
        &mut self,
        snapshot_id: i64,
        files: &[ContentFile],
        changes: &BTreeMap<Key, Option<RowAddress>>,
    ) -> Result<()> {
        // The next commit searches again, also if it has the same keys.
        for backlog in self.backlog.values_mut() {
            backlog.search_id = None;
        }

        let first = self.next_file;
        for file in files {
            self.add_file(Arc::new(ContentFile {
                details: Vec::new(),
                ..file.clone()
            }));
        }

        self.snapshot_id = Some(snapshot_id);
        self.store(&mut changes.iter().map(|(key, row)| {
            (
                key.as_slice(),
                encode(
                    row.map(|row| RowAddress {
                        file: first + row.file,
                        ..row
                    })
                    .as_slice(),
                ),
            )
        }))
    }

    fn read_keys(
        &mut self,
        table: &Table,
        file: usize,
        id_columns: &[Column],
        deletes: &scan::Deletes,
        search: &mut Search<'_>,
    ) -> Result<()> {
        let start = self.backlog[&file].next_position;
        let mut first_skipped = None;
        let mut chunk = Vec::new();
        let mut memory = 0;
        scan::rows(
            table,
            &self.files[&file],
            id_columns,
            deletes,
            &mut |position, ids| {
                if position < start {
                    return Ok(());
                }
                // No record can name a row without an id.
                let Ok(key) = key(ids.iter()) else {
                    return Ok(());
                };
                if search.quota > 0 {
                    search.quota -= 1;
                } else if !search.wanted.contains(key.as_slice()) {
                    first_skipped.get_or_insert(position);
                    return Ok(());
                }

                memory += key.len() + CHUNK_ENTRY_SIZE;
                chunk.push((key, position));
                if memory >= MAX_CHUNK_MEMORY {
                    memory = 0;
                    self.add_rows(file, std::mem::take(&mut chunk))?;
                }
                Ok(())
            },
        )?;
        self.add_rows(file, chunk)?;

        match first_skipped {
            Some(next_position) => self.backlog.insert(
                file,
                Backlog {
                    next_position,
                    search_id: Some(search.id),
                },
            ),
            None => self.backlog.remove(&file),
        };
        Ok(())
    }

    fn add_rows(&self, file: usize, mut rows: Vec<(Key, i64)>) -> Result<()> {
        rows.sort_unstable();
        let mut entries = Vec::new();
        for run in rows.chunk_by(|a, b| a.0 == b.0) {
            let mut addresses = self.addresses(&run[0].0)?;
            addresses.extend(run.iter().map(|(_, position)| RowAddress {
                file,
                position: *position,
            }));
            // An earlier search may have stored the row.
            addresses.sort_unstable();
            addresses.dedup();
            entries.push((run[0].0.as_slice(), encode(&addresses)));
        }
        self.store(&mut entries.into_iter())
    }

    fn add_file(&mut self, file: Arc<ContentFile>) -> usize {
        self.files.insert(self.next_file, file);
        self.next_file += 1;
        self.next_file - 1
    }

    fn addresses(&self, key: &[u8]) -> Result<Vec<RowAddress>> {
        let value = self
            .store
            .entries
            .get([&self.prefix[..], key].concat())
            .map_err(failed)?;
        let decode = |entry: &[u8; 16]| {
            let mut bytes = &entry[..];
            RowAddress {
                file: bytes.get_u64() as usize,
                position: bytes.get_i64(),
            }
        };
        let (entries, _) = value.as_deref().unwrap_or_default().as_chunks();
        Ok(entries
            .iter()
            .map(decode)
            .filter(|row| self.files.contains_key(&row.file))
            .collect())
    }

    /// Takes keys in ascending order. An empty value removes its key.
    fn store(&self, sorted: &mut dyn ExactSizeIterator<Item = (&[u8], Vec<u8>)>) -> Result<()> {
        let entries = &self.store.entries;
        let mut ingestion = (sorted.len() >= MIN_INGESTED_ENTRIES)
            .then(|| entries.start_ingestion())
            .transpose()
            .map_err(failed)?;
        for (key, value) in sorted {
            let key = [&self.prefix[..], key].concat();
            let written = match (&mut ingestion, value.is_empty()) {
                (Some(ingestion), true) => ingestion.write_tombstone(key),
                (Some(ingestion), false) => ingestion.write(key, value),
                (None, true) => entries.remove(key),
                (None, false) => entries.insert(key, value),
            };
            written.map_err(failed)?;
        }
        ingestion.map_or(Ok(()), |ingestion| ingestion.finish().map_err(failed))
    }
}

fn encode(rows: &[RowAddress]) -> Vec<u8> {
    let mut value = Vec::with_capacity(rows.len() * 16);
    for row in rows {
        value.put_u64(row.file as u64);
        value.put_i64(row.position);
    }
    value
}
