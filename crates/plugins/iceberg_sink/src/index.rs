//! Finds the file and position of each key of a table with upserts.
//!
//! The index is derived data on the local disk, and belongs to a snapshot. It catches up by reading
//! the id columns of files that it does not know. An entry for a row that somebody else has deleted
//! is harmless: the row is deleted once more.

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
    collections::BTreeMap,
    fs::{self, File},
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
#[derive(Clone, Copy)]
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
}

impl Index {
    pub(super) fn new(store: Arc<IndexStore>) -> Self {
        Self {
            store,
            prefix: rand::random(),
            snapshot_id: None,
            files: BTreeMap::new(),
            next_file: 0,
        }
    }

    /// Moves the index to the table's newest snapshot. After a retriable error, the next call goes
    /// on.
    pub(super) fn catch_up(&mut self, table: &mut Table, id_columns: &[Column]) -> Result<()> {
        let started = Instant::now();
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

        let is_unknown = |file: &Arc<ContentFile>| unknown.contains(file.path.as_str());
        for files in scan::by_partition(&live)
            .iter()
            .filter(|files| files.iter().any(is_unknown))
        {
            let deletes = scan::deletes(table, files)?;
            for file in files.iter().filter(|file| is_unknown(file)) {
                let number = self.add_file(file.clone());
                self.read_keys(table, number, id_columns, &deletes)
                    .inspect_err(|_| drop(self.files.remove(&number)))?;
                if started.elapsed() >= MAX_CATCH_UP_TIME {
                    return Err(Error::retriable(format!(
                        "the keys of {} are being read; {} files are done",
                        table.name,
                        self.files.len()
                    )));
                }
            }
        }
        Ok(())
    }

    /// Returns the rows with this key. A table that had plain appends can have several.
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
        &self,
        table: &Table,
        file: usize,
        id_columns: &[Column],
        deletes: &scan::Deletes,
    ) -> Result<()> {
        let mut chunk = Vec::new();
        let mut memory = 0;
        scan::rows(
            table,
            &self.files[&file],
            id_columns,
            deletes,
            &mut |position, ids| {
                // No record can name a row without an id.
                let Ok(key) = key(ids.iter()) else {
                    return Ok(());
                };
                memory += key.len() + CHUNK_ENTRY_SIZE;
                chunk.push((key, position));
                if memory >= MAX_CHUNK_MEMORY {
                    memory = 0;
                    self.add_rows(file, std::mem::take(&mut chunk))?;
                }
                Ok(())
            },
        )?;
        self.add_rows(file, chunk)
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
        let decode = |mut bytes: &[u8]| RowAddress {
            file: bytes.get_u64() as usize,
            position: bytes.get_i64(),
        };
        let rows = value
            .as_deref()
            .unwrap_or_default()
            .chunks_exact(16)
            .map(decode);
        Ok(rows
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
