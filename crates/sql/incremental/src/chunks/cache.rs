//! Keeps decoded chunks in memory, within one budget for all stores.
//!
//! The cache only owns them. A store finds a chunk through its own weak reference, so that a hit
//! needs neither a search nor the cache's lock. Eviction is by the clock algorithm.
use crate::host::Result;
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    fmt,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

/// The memory for the chunks that some [`ChunkStore`](super::ChunkStore)s have read.
pub struct ChunkCache {
    max_bytes: usize,
    content: Mutex<Content>,
}

#[derive(Default)]
struct Content {
    queue: VecDeque<Arc<Cached<dyn Send + Sync>>>,
    bytes: usize,
}

pub(super) struct Cached<T: ?Sized> {
    bytes: usize,
    was_used: AtomicBool,
    pub chunk: T,
}

/// Refers to a chunk for as long as that is in memory.
pub(super) struct CacheSlot<T>(Mutex<Weak<Cached<T>>>);

impl ChunkCache {
    /// Returns an empty cache.
    pub fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            content: Mutex::default(),
        }
    }

    fn keep(&self, chunk: Arc<Cached<dyn Send + Sync>>) {
        let mut content = self.content.lock();
        content.bytes += chunk.bytes;
        content.queue.push_back(chunk);

        while let Some(oldest) = content.queue.front() {
            // No slot refers to the chunks of a run that was merged.
            let is_reachable = Arc::weak_count(oldest) > 0;
            if is_reachable && content.bytes <= self.max_bytes {
                break;
            }

            if is_reachable && oldest.was_used.swap(false, Relaxed) {
                content.queue.rotate_left(1);
            } else if let Some(evicted) = content.queue.pop_front() {
                content.bytes -= evicted.bytes;
            }
        }
    }
}

impl fmt::Debug for ChunkCache {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ChunkCache").finish_non_exhaustive()
    }
}

impl<T> Default for CacheSlot<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Send + Sync + 'static> CacheSlot<T> {
    /// Returns the chunk. `load` reads it, and also returns the memory that it takes.
    pub(super) fn get_or_load(
        &self,
        cache: Option<&ChunkCache>,
        load: impl FnOnce() -> Result<(T, usize)>,
    ) -> Result<Arc<Cached<T>>> {
        let mut slot = self.0.lock();
        if let Some(known) = slot.upgrade() {
            known.was_used.store(true, Relaxed);
            return Ok(known);
        }

        let (chunk, bytes) = load()?;
        let loaded = Arc::new(Cached {
            bytes,
            was_used: AtomicBool::new(false),
            chunk,
        });
        *slot = Arc::downgrade(&loaded);
        if let Some(cache) = cache {
            cache.keep(loaded.clone());
        }
        Ok(loaded)
    }
}
