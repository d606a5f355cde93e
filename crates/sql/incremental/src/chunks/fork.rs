//! Lets several threads work on different keys of one store.
//!
//! The store does not change meanwhile, so all can read it. Each writes to a buffer of its own, and
//! the store takes these buffers when all threads are done.
//!
//! A *fork* looks for a key in its own buffer first, and then in the store:
//!
//! ```text
//! thread 1 ─► buffer of fork 1 ─┐
//!                               ├─► buffer of the store ─► runs, through the cache or a lock
//! thread 2 ─► buffer of fork 2 ─┘
//! ```
use super::{
    ChunkState, ChunkStore, DAMAGED,
    cursor::Direction,
    layers::{Layers, TopLayer},
};
use crate::host::{Entry, Result, State};
use parking_lot::Mutex;
use std::collections::HashSet;

/// The entries of a [`ChunkStore`] for one thread, which does not see the writes of the others.
#[expect(missing_debug_implementations, reason = "a space cannot be printed")]
pub struct Fork<'a> {
    store: &'a ChunkStore,
    space: SharedSpace<'a>,
    top: TopLayer,
    /// What the store would have with only its writes.
    live_bytes: usize,
}

impl ChunkState<'_> {
    /// Gives so many forks to `work`, and then takes their writes. No two may write the same key.
    pub fn with_forks(
        &mut self,
        count: usize,
        work: impl FnOnce(&mut [Fork<'_>]) -> Result<()>,
    ) -> Result<()> {
        let live_before = self.store.live_bytes();
        let space = Mutex::new(&mut *self.space);
        let read = |key: &[u8]| space.lock().get(key);
        let mut forks = Vec::from_iter((0..count).map(|_| Fork {
            store: self.store,
            space: SharedSpace(&read),
            top: TopLayer::default(),
            live_bytes: live_before,
        }));
        work(&mut forks)?;
        debug_assert!(
            have_disjoint_writes(&forks),
            "no two forks write the same key"
        );

        let written = Vec::from_iter(forks.into_iter().map(|it| (it.top, it.live_bytes)));
        for (top, live_after) in written {
            let grown = self.store.run_list.live_bytes + live_after;
            self.store.run_list.live_bytes = grown.checked_sub(live_before).ok_or(DAMAGED)?;
            self.store.top.absorb(&top);
            self.note_write()?;
        }
        Ok(())
    }
}

fn have_disjoint_writes(forks: &[Fork<'_>]) -> bool {
    let mut keys = HashSet::new();
    let mut written = forks
        .iter()
        .flat_map(|it| it.top.buffer.ascending_from(&[]));
    written.all(|version| keys.insert(version.key))
}

impl Fork<'_> {
    fn layers(&mut self) -> Layers<'_> {
        Layers {
            top: &mut self.top,
            lower: Some(&self.store.top.buffer),
            runs: &self.store.run_list.runs,
            live_bytes: &mut self.live_bytes,
            space: &mut self.space,
            cache: &self.store.cache,
        }
    }
}

impl State for Fork<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.layers().get(key)
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        assert!(!value.is_empty(), "an empty value would be a deletion");
        self.layers().write(key, value).map(drop)
    }

    fn delete(&mut self, key: &[u8]) -> Result<()> {
        self.layers().write(key, &[]).map(drop)
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>> {
        self.layers().page(from..to, limit, Direction::Forward)
    }

    fn scan_backward(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>> {
        self.layers().page(from..to, limit, Direction::Backward)
    }
}

type ReadChunk<'a> = dyn Fn(&[u8]) -> Result<Option<Vec<u8>>> + Sync + 'a;

/// Reads the chunks that are not in the cache, for one thread at a time.
struct SharedSpace<'a>(&'a ReadChunk<'a>);

impl State for SharedSpace<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        (self.0)(key)
    }

    fn put(&mut self, _: &[u8], _: &[u8]) -> Result<()> {
        unreachable!("a fork writes no chunks")
    }

    fn delete(&mut self, _: &[u8]) -> Result<()> {
        unreachable!("a fork writes no chunks")
    }

    fn scan(&mut self, _: &[u8], _: &[u8], _: usize) -> Result<Vec<Entry>> {
        unreachable!("the run list names all chunks")
    }

    fn scan_backward(&mut self, _: &[u8], _: &[u8], _: usize) -> Result<Vec<Entry>> {
        unreachable!("the run list names all chunks")
    }
}
