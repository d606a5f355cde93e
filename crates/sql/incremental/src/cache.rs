//! Keeps the decoded entries of an operator in memory, across epochs and commits.
//!
//! A *clean* entry equals what the state has. A *dirty* one has changed since it was last written.
//!
//! ```text
//!               a change                   write_dirty
//! state, clean ──────────► dirty ───────────────────────────────► state and clean
//! ```
//!
//! Its operator writes the dirty entries before a commit, by the end of an epoch, and when there are
//! too many. So the state is complete between two epochs, and whatever only reads it then need not
//! know of a cache. Whatever else changes a cached key must evict it.
//!
//! A full cache drops all its clean entries. That costs each entry one more read for each time that
//! the cache has filled, and spares every hit the upkeep of an order.
use crate::{
    change::{BUFFER_BYTES, ByteMap},
    host::Result,
};

/// A larger cache would take too long to grow or to drop within one step.
const MAX_BYTES: usize = 256 << 20;
/// The dirty entries are written without a pause, so they must be few enough for one step.
const MAX_DIRTY_BYTES: usize = 64 * BUFFER_BYTES;

/// A value that can be cached.
pub(crate) trait HeapSize {
    /// Estimates the memory that it owns. This is called for each change, and must be cheap.
    fn heap_bytes(&self) -> usize;
}

/// What others than its operator do with a [`Cache`].
pub(crate) trait CacheControl {
    /// Estimates its memory.
    fn bytes(&self) -> usize;

    /// Sets its size, and evicts what exceeds that. Dirty entries stay until they are written.
    fn set_limit(&mut self, max_bytes: usize);

    /// Forgets a key that has changed in the state. It must not be dirty.
    fn evict(&mut self, key: &[u8]);
}

/// Decoded entries by their keys. It keeps no clean ones until it gets a limit.
pub(crate) struct Cache<T> {
    clean: Entries<T>,
    /// These are apart, so that a commit costs nothing for the clean ones.
    dirty: Entries<T>,
    max_bytes: usize,
}

impl<T: HeapSize> Cache<T> {
    pub(crate) fn new() -> Self {
        Self {
            clean: Entries::new(),
            dirty: Entries::new(),
            max_bytes: 0,
        }
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&T> {
        self.dirty.get(key).or_else(|| self.clean.get(key))
    }

    /// Removes an entry. If it was dirty, the caller must write it or insert it again.
    pub(crate) fn take(&mut self, key: &[u8]) -> Option<T> {
        self.dirty.remove(key).or_else(|| self.clean.remove(key))
    }

    /// Like [`Self::take`], but it leaves a clean entry.
    pub(crate) fn take_dirty(&mut self, key: &[u8]) -> Option<T> {
        self.dirty.remove(key)
    }

    /// Adds what the state has for a key that is not cached.
    pub(crate) fn insert_clean(&mut self, key: Vec<u8>, value: T) {
        self.clean.insert(key, value);
        self.shrink();
    }

    /// Adds a new value for a key that is not cached.
    pub(crate) fn insert_dirty(&mut self, key: Vec<u8>, value: T) {
        self.dirty.insert(key, value);
        self.shrink();
    }

    pub(crate) fn has_dirty(&self) -> bool {
        !self.dirty.slots.is_empty()
    }

    /// Returns how many more bytes may become dirty. At 0, [`Self::write_dirty`] is due.
    pub(crate) fn dirty_room(&self) -> usize {
        // However little memory there is, an operator has one buffer.
        let max_bytes = self.max_bytes.clamp(BUFFER_BYTES, MAX_DIRTY_BYTES);
        max_bytes.saturating_sub(self.dirty.bytes())
    }

    /// Gives each dirty entry to `write`, after which it is clean.
    pub(crate) fn write_dirty(
        &mut self,
        mut write: impl FnMut(&[u8], &mut T) -> Result<()>,
    ) -> Result<()> {
        let dirty = std::mem::replace(&mut self.dirty, Entries::new());

        // The store is fastest in the order of its keys.
        let mut slots = Vec::from_iter(dirty.slots);
        slots.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));

        for (key, mut slot) in slots {
            write(&key, &mut slot.value)?;
            self.insert_clean(key, slot.value);
        }
        Ok(())
    }

    pub(crate) fn evict_all_clean(&mut self) {
        self.clean = Entries::new();
    }

    fn shrink(&mut self) {
        if self.bytes() > self.max_bytes {
            self.evict_all_clean();
        }
    }
}

impl<T: HeapSize> CacheControl for Cache<T> {
    fn bytes(&self) -> usize {
        self.clean.bytes() + self.dirty.bytes()
    }

    fn set_limit(&mut self, max_bytes: usize) {
        self.max_bytes = max_bytes.min(MAX_BYTES);
        self.shrink();
    }

    fn evict(&mut self, key: &[u8]) {
        debug_assert!(
            self.dirty.get(key).is_none(),
            "only its operator changes the key of a dirty entry"
        );
        self.clean.remove(key);
    }
}

/// A map that knows its size.
struct Entries<T> {
    slots: ByteMap<Slot<T>>,
    heap_bytes: usize,
}

struct Slot<T> {
    value: T,
    /// Those of the key and the value.
    heap_bytes: usize,
}

impl<T: HeapSize> Entries<T> {
    fn new() -> Self {
        Self {
            slots: ByteMap::default(),
            heap_bytes: 0,
        }
    }

    fn bytes(&self) -> usize {
        self.heap_bytes + self.slots.capacity() * size_of::<(Vec<u8>, Slot<T>)>()
    }

    fn get(&self, key: &[u8]) -> Option<&T> {
        self.slots.get(key).map(|slot| &slot.value)
    }

    fn insert(&mut self, key: Vec<u8>, value: T) {
        let heap_bytes = key.capacity() + value.heap_bytes();
        self.heap_bytes += heap_bytes;

        let earlier = self.slots.insert(key, Slot { value, heap_bytes });
        debug_assert!(earlier.is_none(), "a key is cached once");
    }

    fn remove(&mut self, key: &[u8]) -> Option<T> {
        let slot = self.slots.remove(key)?;
        self.heap_bytes -= slot.heap_bytes;
        Some(slot.value)
    }
}
