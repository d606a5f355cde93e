//! The state of a worker, as compressed chunks in the store that Streams gives to it.
//!
//! The entries of a worker pass through these layers:
//!
//! ```text
//! operators, by stage ──┐
//!                       ├─► Context ─► ChunkStore ─► TaskStore ─► Streams' store and its changelog
//! tables, deletions, ───┘              many entries  cuts a large
//! staged results                       in a chunk    chunk into pieces
//! ```
//!
//! The control entry and the queued packs go to Streams' store without chunks.
use super::{
    cores,
    encoding::Area,
    error::{Error, Result},
    job::ViewJob,
    pieces,
};
use bytes::Bytes;
use incremental::{ChunkStore, Job, State};
use std::sync::Arc;
use streams::{BoxError, WorkerContext, backend::Entry};

type StateResult<T> = std::result::Result<T, incremental::Error>;
type Page = Vec<(Vec<u8>, Vec<u8>)>;

pub(crate) const CHUNKS: &[u8] = &[Area::Chunks as u8];

pub(crate) struct Store {
    job: Arc<ViewJob>,
    chunks: ChunkStore,
}

impl Store {
    pub(crate) fn open(job: &Arc<ViewJob>, task: &mut WorkerContext<'_>) -> Result<Self> {
        let chunks = ChunkStore::open(
            &mut TaskStore::chunks(task),
            &job.cache,
            job.max_buffer_bytes,
        )?;
        Ok(Self {
            job: Arc::clone(job),
            chunks,
        })
    }

    /// Does a step of a merge. Nothing else may run until it returns `false`.
    pub(crate) fn maintain(&mut self, task: &mut WorkerContext<'_>) -> Result<bool> {
        Ok(self.chunks.maintain(&mut TaskStore::chunks(task))?)
    }

    /// Does a step of removing deleted entries from the chunks. Returns whether one was due.
    pub(crate) fn purge(&mut self, task: &mut WorkerContext<'_>) -> Result<bool> {
        let Some(interval_ms) = self.job.purge_interval_ms else {
            return Ok(false);
        };
        let now_ms = task.wall_time();
        Ok(self
            .chunks
            .purge(&mut TaskStore::chunks(task), interval_ms, now_ms)?)
    }

    /// Prepares a commit. Returns the size of the keys and values.
    pub(crate) fn save(&mut self, task: &mut WorkerContext<'_>) -> Result<i64> {
        self.chunks.save(&mut TaskStore::chunks(task))?;
        task.flush_store()?;
        Ok(self.chunks.live_bytes() as i64)
    }
}

/// What the parts of a worker work with: its inputs and outputs, and its entries as a [`State`].
pub(crate) struct Context<'a, 'b> {
    pub task: &'a mut WorkerContext<'b>,
    pub store: &'a mut Store,
}

impl Context<'_, '_> {
    /// Sets the value of a key, or deletes it.
    pub(crate) fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> StateResult<()> {
        match value {
            Some(value) => self.put(key, value),
            None => self.delete(key),
        }
    }

    fn with_entries<T>(&mut self, access: impl FnOnce(&mut dyn State) -> T) -> T {
        access(&mut self.store.chunks.state(&mut TaskStore::chunks(self.task)))
    }
}

impl State for Context<'_, '_> {
    fn get(&mut self, key: &[u8]) -> StateResult<Option<Vec<u8>>> {
        self.with_entries(|entries| entries.get(key))
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> StateResult<()> {
        self.with_entries(|entries| entries.put(key, value))
    }

    fn delete(&mut self, key: &[u8]) -> StateResult<()> {
        self.with_entries(|entries| entries.delete(key))
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> StateResult<Page> {
        self.with_entries(|entries| entries.scan(from, to, limit))
    }

    fn scan_backward(&mut self, from: &[u8], to: &[u8], limit: usize) -> StateResult<Page> {
        self.with_entries(|entries| entries.scan_backward(from, to, limit))
    }

    fn threads(&self) -> usize {
        cores::threads(&self.store.job)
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

/// The part of the task's store that has the chunks.
struct TaskStore<'a, 'b> {
    task: &'a mut WorkerContext<'b>,
}

impl<'a, 'b> TaskStore<'a, 'b> {
    fn chunks(task: &'a mut WorkerContext<'b>) -> Self {
        Self { task }
    }

    fn key(key: &[u8]) -> Bytes {
        [CHUNKS, key].concat().into()
    }

    fn page(entries: impl Iterator<Item = Entry>) -> StateResult<Page> {
        let mut page = Vec::new();
        for entry in entries {
            let (key, value) = entry.map_err(host_error)?;
            page.push((key[CHUNKS.len()..].to_vec(), value.into()));
        }
        Ok(page)
    }
}

impl State for TaskStore<'_, '_> {
    fn get(&mut self, key: &[u8]) -> StateResult<Option<Vec<u8>>> {
        let found = pieces::get(&Self::key(key), self.task).map_err(host_error)?;
        Ok(found.map(Vec::from))
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> StateResult<()> {
        pieces::put(&Self::key(key), value, self.task).map_err(host_error)
    }

    fn delete(&mut self, key: &[u8]) -> StateResult<()> {
        let key = Self::key(key);
        pieces::put(&key, &[], self.task).map_err(host_error)
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> StateResult<Page> {
        Self::page(self.task.scan(&Self::key(from), &Self::key(to)).take(limit))
    }

    fn scan_backward(&mut self, from: &[u8], to: &[u8], limit: usize) -> StateResult<Page> {
        Self::page(
            self.task
                .scan_backward(&Self::key(from), &Self::key(to))
                .take(limit),
        )
    }
}

pub(crate) fn host_error(error: impl Into<BoxError>) -> incremental::Error {
    incremental::Error::Host(error.into())
}

/// Returns the first key after this one.
pub(crate) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
