//! The state of a worker, as compressed chunks in the store that Streams gives to it.
//!
//! Once it has chunks, the entries of a worker pass through these layers:
//!
//! ```text
//! operators, by stage ──┐
//!                       ├─► Context ─► ChunkStore ─► TaskStore ─► Streams' store and its changelog
//! tables, deletions, ───┘              many entries  cuts a large
//! staged results                       in a chunk    chunk into pieces
//! ```
//!
//! The control entry and the queued packs go to Streams' store without chunks.
//!
//! Release 0.2.0 has kept each entry under its own key there. Such a store is converted in place,
//! at whatever point of an epoch it is, once no member of the group runs that release. The entries
//! stay as they are, so no source is read again, and no row is published again.
use super::{
    cores,
    encoding::Area,
    error::{Error, Result},
    job::ViewJob,
    pieces,
};
use bytes::Bytes;
use incremental::{ChunkStore, Job, State};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use streams::{BoxError, WorkerContext, backend::Entry};

type StateResult<T> = std::result::Result<T, incremental::Error>;
type Page = Vec<(Vec<u8>, Vec<u8>)>;

/// The first version of workers that knows chunks.
pub(super) const CHUNKS_VERSION: u16 = 1;

/// The keys between these are converted. The areas before them have only a few large entries.
const FIRST_ENTRY: &[u8] = &[Area::Table as u8];
const CHUNKS: &[u8] = &[Area::Chunks as u8];
const CONVERSION_PAGE: usize = 256;

/// Where the entries of a worker are. A store goes through these in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Format {
    /// Each is under its own key.
    #[default]
    Entries,
    /// The first ones are in chunks too. None may change.
    Copying,
    /// All are in chunks, and some of their own keys are still to be deleted.
    Clearing,
    Chunks,
}

pub(super) struct Store {
    pub format: Format,
    job: Arc<ViewJob>,
    chunks: ChunkStore,
    /// From where the conversion goes on deleting. A scan would be slow over the deleted keys.
    uncleared_from: Vec<u8>,
}

impl Store {
    pub(super) fn open(
        job: &Arc<ViewJob>,
        format: Format,
        task: &mut WorkerContext<'_>,
    ) -> Result<Self> {
        let chunks = ChunkStore::open(
            &mut TaskStore::chunks(task),
            &job.cache,
            job.max_buffer_bytes,
        )?;
        Ok(Self {
            format,
            job: Arc::clone(job),
            chunks,
            uncleared_from: FIRST_ENTRY.to_vec(),
        })
    }

    /// Does a step of a merge or of the conversion. Nothing else may run until it returns `false`.
    pub(super) fn maintain(&mut self, task: &mut WorkerContext<'_>) -> Result<bool> {
        if self.chunks.maintain(&mut TaskStore::chunks(task))? {
            return Ok(true);
        }

        match self.format {
            Format::Entries | Format::Chunks => return Ok(false),
            Format::Copying => self.copy_page(task)?,
            Format::Clearing => self.clear_page(task)?,
        }
        Ok(true)
    }

    /// Does a step of removing deleted entries from the chunks. Returns whether one was due.
    pub(super) fn purge(&mut self, task: &mut WorkerContext<'_>) -> Result<bool> {
        let (Some(interval_ms), Format::Chunks) = (self.job.purge_interval_ms, self.format) else {
            return Ok(false);
        };
        let now_ms = task.wall_time();
        Ok(self
            .chunks
            .purge(&mut TaskStore::chunks(task), interval_ms, now_ms)?)
    }

    /// Prepares a commit, and brings the size of the keys and values up to date.
    pub(super) fn save(&mut self, bytes: &mut i64, task: &mut WorkerContext<'_>) -> Result<()> {
        self.chunks.save(&mut TaskStore::chunks(task))?;

        let growth = task.flush_store()?;
        match self.format {
            Format::Entries => *bytes += growth,
            Format::Copying => {}
            Format::Clearing | Format::Chunks => *bytes = self.chunks.live_bytes() as i64,
        }
        Ok(())
    }

    fn copy_page(&mut self, task: &mut WorkerContext<'_>) -> Result<()> {
        let copied = self
            .chunks
            .state(&mut TaskStore::chunks(task))
            .scan_backward(FIRST_ENTRY, CHUNKS, 1)?;
        let from = copied
            .first()
            .map_or(FIRST_ENTRY.to_vec(), |(last, _)| successor(last));

        let page = TaskStore::entries(task).scan(&from, CHUNKS, CONVERSION_PAGE)?;
        if page.is_empty() {
            self.format = Format::Clearing;
        }
        for (key, value) in page {
            self.chunks
                .state(&mut TaskStore::chunks(task))
                .put(&key, &value)?;
        }
        Ok(())
    }

    fn clear_page(&mut self, task: &mut WorkerContext<'_>) -> Result<()> {
        let mut entries = TaskStore::entries(task);
        let page = entries.scan(&self.uncleared_from, CHUNKS, CONVERSION_PAGE)?;
        if page.is_empty() {
            self.format = Format::Chunks;
        }
        for (key, _) in page {
            entries.delete(&key)?;
            self.uncleared_from = key;
        }
        Ok(())
    }
}

/// What the parts of a worker work with: its inputs and outputs, and its entries as a [`State`].
pub(super) struct Context<'a, 'b> {
    pub task: &'a mut WorkerContext<'b>,
    pub store: &'a mut Store,
}

impl Context<'_, '_> {
    /// Sets the value of a key, or deletes it.
    pub(super) fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> StateResult<()> {
        match value {
            Some(value) => self.put(key, value),
            None => self.delete(key),
        }
    }

    fn debug_assert_writable(&self) {
        debug_assert!(
            self.store.format != Format::Copying,
            "no entry changes while the entries are copied into chunks"
        );
    }

    fn with_entries<T>(&mut self, access: impl FnOnce(&mut dyn State) -> T) -> T {
        if self.store.format < Format::Clearing {
            return access(&mut TaskStore::entries(self.task));
        }
        access(&mut self.store.chunks.state(&mut TaskStore::chunks(self.task)))
    }
}

impl State for Context<'_, '_> {
    fn get(&mut self, key: &[u8]) -> StateResult<Option<Vec<u8>>> {
        self.with_entries(|entries| entries.get(key))
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> StateResult<()> {
        self.debug_assert_writable();
        self.with_entries(|entries| entries.put(key, value))
    }

    fn delete(&mut self, key: &[u8]) -> StateResult<()> {
        self.debug_assert_writable();
        self.with_entries(|entries| entries.delete(key))
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> StateResult<Page> {
        self.with_entries(|entries| entries.scan(from, to, limit))
    }

    fn scan_backward(&mut self, from: &[u8], to: &[u8], limit: usize) -> StateResult<Page> {
        self.with_entries(|entries| entries.scan_backward(from, to, limit))
    }

    fn threads(&self) -> usize {
        match self.store.format {
            Format::Chunks => cores::threads(&self.store.job),
            Format::Entries | Format::Copying | Format::Clearing => 1,
        }
    }

    fn run_jobs(&mut self, jobs: Vec<Job<'_>>) -> StateResult<()> {
        let mut space = TaskStore::chunks(self.task);
        self.store
            .chunks
            .state(&mut space)
            .with_forks(jobs.len(), |forks| {
                let results = cores::map(jobs.into_iter().zip(forks), &|(job, fork)| job(fork));
                results
                    .map_err(|error| host_error(Error::Thread(error)))?
                    .into_iter()
                    .collect()
            })
    }
}

/// The part of the task's store whose keys have some prefix.
struct TaskStore<'a, 'b> {
    task: &'a mut WorkerContext<'b>,
    prefix: &'static [u8],
}

impl<'a, 'b> TaskStore<'a, 'b> {
    fn entries(task: &'a mut WorkerContext<'b>) -> Self {
        Self { task, prefix: &[] }
    }

    fn chunks(task: &'a mut WorkerContext<'b>) -> Self {
        Self {
            task,
            prefix: CHUNKS,
        }
    }

    fn key(&self, key: &[u8]) -> Bytes {
        [self.prefix, key].concat().into()
    }

    fn page(&self, entries: impl Iterator<Item = Entry>) -> StateResult<Page> {
        let mut page = Vec::new();
        for entry in entries {
            let (key, value) = entry.map_err(host_error)?;
            page.push((key[self.prefix.len()..].to_vec(), value.into()));
        }
        Ok(page)
    }
}

impl State for TaskStore<'_, '_> {
    fn get(&mut self, key: &[u8]) -> StateResult<Option<Vec<u8>>> {
        let found = pieces::get(&self.key(key), self.task).map_err(host_error)?;
        Ok(found.map(Vec::from))
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> StateResult<()> {
        let key = self.key(key);
        if self.prefix == CHUNKS {
            return pieces::put(&key, value, self.task).map_err(host_error);
        }
        self.task
            .put(&key, Some(Bytes::copy_from_slice(value)))
            .map_err(host_error)
    }

    fn delete(&mut self, key: &[u8]) -> StateResult<()> {
        let key = self.key(key);
        pieces::put(&key, &[], self.task).map_err(host_error)
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> StateResult<Page> {
        self.page(self.task.scan(&self.key(from), &self.key(to)).take(limit))
    }

    fn scan_backward(&mut self, from: &[u8], to: &[u8], limit: usize) -> StateResult<Page> {
        self.page(
            self.task
                .scan_backward(&self.key(from), &self.key(to))
                .take(limit),
        )
    }
}

pub(super) fn host_error(error: impl Into<BoxError>) -> incremental::Error {
    incremental::Error::Host(error.into())
}

/// Returns the first key after this one.
pub(super) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
