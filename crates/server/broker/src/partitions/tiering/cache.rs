//! Keeps pages, indexes and blocks that were read from the bucket, in bounded memory. Readers of
//! the same piece share one request.
//!
//! A block is protected from eviction until a reader has reached its end, or for some seconds. If
//! all blocks are protected, further readers wait. Otherwise a fetch of many partitions would evict
//! each block before its first use.
use base::ColdSort;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tier::{BlockBatches, Entry, Error, Extent, Index};
use tokio::sync::SetOnce;

/// How long a piece is protected from eviction after its load or its last use.
const PROTECTION_TIME: Duration = Duration::from_secs(3);
/// How long readers get an error before the request is repeated.
const ERROR_LIFETIME: Duration = Duration::from_secs(1);
const MAX_IDLE: Duration = Duration::from_secs(60);
/// The minimum size that a piece is charged with, which bounds the number of pieces.
const MIN_BYTES: u64 = 8 << 10;

#[derive(Clone, Debug)]
pub(super) enum Piece {
    Page(Arc<[Entry]>),
    Index(Arc<Index>),
    Block(Arc<BlockBatches>),
}

#[derive(Debug, Default)]
pub(super) struct Slot {
    /// The result of the load, and its time.
    pub loaded: SetOnce<(Result<Piece, Error>, Instant)>,
    /// How far to read ahead after this block. Its first reader takes the value and leaves 0.
    pub read_ahead_bytes: AtomicU64,
    /// A reader has reached the end of the piece.
    pub is_spent: AtomicBool,
}

/// Decides how full the cache may be, after eviction, for a load to begin.
#[derive(Clone, Copy, Debug)]
pub(super) enum Priority {
    /// Up to half of the capacity.
    ReadAhead,
    /// Up to the capacity.
    Records,
    /// A little more, since blocks are found through pages and indexes.
    Index,
}

#[derive(Debug)]
pub(crate) struct Cache {
    capacity: u64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// By the key of the object and the position in it.
    items: BTreeMap<(Arc<str>, u64), Item>,
    bytes: u64,
}

#[derive(Debug)]
struct Item {
    slot: Arc<Slot>,
    bytes: u64,
    last_used: Instant,
}

impl Cache {
    pub(super) fn new(capacity: u64) -> Self {
        Self {
            capacity,
            state: Mutex::default(),
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.state.lock().bytes
    }

    /// Returns the slot of a piece, and whether the caller must load it. `None` if there is no room
    /// now.
    pub(super) fn slot(
        &self,
        key: &Arc<str>,
        extent: Extent,
        priority: Priority,
        now: Instant,
    ) -> Option<(Arc<Slot>, bool)> {
        let mut state = self.state.lock();
        let key = (key.clone(), extent.position);

        if let Some(item) = state.items.get_mut(&key) {
            let is_retry = item.has_expired_error(now);
            if is_retry {
                item.slot = Arc::default();
            }
            item.last_used = now;
            return Some((item.slot.clone(), is_retry));
        }

        let limit = match priority {
            Priority::ReadAhead => self.capacity / 2,
            Priority::Records => self.capacity,
            Priority::Index => self.capacity + self.capacity / 8,
        };
        if state.bytes >= limit {
            // A margin, so that not every load has to sort the pieces.
            state.shrink(limit - limit / 16, now);
        }
        if state.bytes >= limit {
            return None;
        }

        let slot = Arc::<Slot>::default();
        let bytes = MIN_BYTES.max(extent.length.into());
        state.bytes += bytes;
        state.items.insert(
            key,
            Item {
                slot: slot.clone(),
                bytes,
                last_used: now,
            },
        );
        Some((slot, true))
    }

    pub(crate) fn drop_idle(&self) {
        self.state
            .lock()
            .remove(&|item| item.slot.loaded.initialized() && item.last_used.elapsed() > MAX_IDLE);
    }
}

impl Item {
    fn has_expired_error(&self, now: Instant) -> bool {
        match self.slot.loaded.get() {
            Some((Err(_), failed_at)) => {
                now.saturating_duration_since(*failed_at) >= ERROR_LIFETIME
            }
            _ => false,
        }
    }

    fn is_evictable(&self, now: Instant) -> bool {
        let Some((_, loaded_at)) = self.slot.loaded.get() else {
            return false;
        };
        let idle = now.saturating_duration_since(self.last_used.max(*loaded_at));
        self.slot.is_spent.load(Relaxed) || idle > PROTECTION_TIME
    }
}

impl State {
    /// Drops the least recently used of the pieces that no reader is about to need.
    fn shrink(&mut self, target: u64, now: Instant) {
        let mut evictable: Vec<_> = self
            .items
            .values()
            .filter(|item| item.is_evictable(now))
            .map(|item| (item.last_used, item.bytes))
            .collect();
        evictable.cold_sort_by_key(|(last_used, _)| *last_used);

        // Finds the newest piece that must go. If the target is out of reach, all of them go.
        let mut left = self.bytes;
        let last = evictable.iter().find(|(_, bytes)| {
            left -= bytes;
            left <= target
        });
        if let Some(&(newest, _)) = last.or(evictable.last()) {
            self.remove(&|item| item.last_used <= newest && item.is_evictable(now));
        }
    }

    fn remove(&mut self, should_remove: &dyn Fn(&Item) -> bool) {
        self.items.retain(|_, item| !should_remove(item));
        self.bytes = self.items.values().map(|item| item.bytes).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_not_displaced_before_its_reader_is_done_or_gone() {
        let cache = Cache::new(2 * MIN_BYTES);
        let start = Instant::now();
        let load = |key: &str, priority, seconds| {
            let now = start + Duration::from_secs(seconds);
            let (slot, is_new) = cache.slot(&key.into(), Extent::default(), priority, now)?;
            assert_eq!(
                slot.loaded
                    .set((Ok(Piece::Index(Arc::default())), now))
                    .is_ok(),
                is_new
            );
            Some(slot)
        };

        let first = load("a", Priority::Records, 0).unwrap();
        assert!(load("b", Priority::ReadAhead, 0).is_none());
        assert!(load("b", Priority::Records, 0).is_some());
        assert!(load("c", Priority::Records, 1).is_none());
        first.is_spent.store(true, Relaxed);
        assert!(load("c", Priority::Records, 2).is_some());
        assert!(load("d", Priority::Records, 3).is_none());
        assert!(load("d", Priority::Records, 4).is_some());
        assert_eq!(cache.bytes(), 2 * MIN_BYTES);
    }
}
