//! Keeps aggregates decoded in front of their store, if their serde allows it
//! ([`Serde::size_in_memory`]).
//!
//! An aggregate that changes often is then encoded once for each commit. The stored bytes are the
//! same.

mod slices;

pub(crate) use slices::Combine;

use super::engine::{Engine, InitContext};
use crate::{
    model::{
        error::{Failure, call},
        record::Datum,
        serde::Serde,
    },
    state::store::{
        Cause, CompactKey, Format, KeyMap, StoreId, StoreKind, Stores, Suffix, ValueAndTimestamp,
    },
};
use bytes::Bytes;
use slices::Slice;

/// What an entry takes besides its key and value, here or later in its store.
const ENTRY_SIZE: usize = 300;
/// The same for an aggregate, whose flush holds it in the store, in the changelog and on its way
/// downstream at once.
const AGGREGATE_SIZE: usize = 500;
/// A store with windows also has a group and a longer key for it.
const WINDOW_SIZE: usize = 1000;

/// The aggregates that have changed since their cached store was last flushed. The store does not
/// know them yet.
pub(crate) struct ChangedAggregates<A> {
    store: StoreId,
    size_of: fn(&A) -> usize,
    overhead: usize,
    indexes: KeyMap<KeyIndex>,
    keys: Vec<ChangedKey<A>>,
    next_revision: u64,
    /// The part of [`Engine::held`] that these entries make.
    records: usize,
    bytes: usize,
}

/// A key in [`ChangedAggregates`], until they are written back.
#[derive(Clone, Copy)]
pub(crate) struct KeyIndex(usize);

struct ChangedKey<A> {
    bytes: CompactKey,
    slice: Option<Slice<A>>,
    /// By suffix.
    entries: Vec<Changed<A>>,
    /// The store is known to have nothing of this key from this time on. It gets nothing until the
    /// write-back.
    store_ends_at: i64,
}

struct Changed<A> {
    suffix: Suffix,
    aggregate: ValueAndTimestamp<A>,
    /// Its place in the order of last changes.
    revision: u64,
    size: usize,
    cause: Cause,
}

impl<A: Datum> ChangedAggregates<A> {
    /// The suffix in a store without windows.
    pub(crate) const NO_WINDOW: Suffix = Suffix::window(0, 0);

    /// Returns `None` if anybody could see the store between two flushes, or if the serde does not
    /// allow it.
    pub(crate) fn open<K>(
        init: &InitContext<'_>,
        store: StoreId,
        format: &Format<K, A>,
    ) -> Option<Self> {
        let is_versioned = matches!(init.stores.kind(store), StoreKind::Versioned { .. });
        let is_private =
            init.stores.is_cached(store) && !is_versioned && !init.traits.shares_stores;
        let size_of = format.values.size_in_memory().filter(|_| is_private)?;
        Some(Self {
            store,
            size_of,
            overhead: if init.stores.kind(store).retention().is_some() {
                WINDOW_SIZE
            } else {
                AGGREGATE_SIZE
            },
            indexes: KeyMap::default(),
            keys: Vec::new(),
            next_revision: 0,
            records: 0,
            bytes: 0,
        })
    }

    pub(crate) fn index(&mut self, engine: &mut Engine, key: &[u8]) -> KeyIndex {
        if let Some(index) = self.indexes.get(key) {
            return *index;
        }
        let index = KeyIndex(self.keys.len());
        let key = CompactKey::from(key);
        self.count(engine, (0, ENTRY_SIZE + key.len()), (0, 0));
        self.indexes.insert(key.clone(), index);
        self.keys.push(ChangedKey {
            bytes: key,
            slice: None,
            entries: Vec::with_capacity(1),
            store_ends_at: i64::MAX,
        });
        index
    }

    pub(crate) fn get(&self, key: KeyIndex, suffix: Suffix) -> Option<&ValueAndTimestamp<A>> {
        Some(&self.keys[key.0].entries[self.find(key, suffix).ok()?].aggregate)
    }

    /// The same for a change whose size counts with the next update.
    pub(crate) fn get_mut(&mut self, key: KeyIndex, suffix: Suffix) -> Option<&mut A> {
        let at = self.find(key, suffix).ok()?;
        Some(&mut self.keys[key.0].entries[at].aggregate.value)
    }

    /// The aggregates of a key whose suffix has this time or a later one, in the order of their
    /// suffixes.
    pub(crate) fn since(&self, key: KeyIndex, time: i64) -> impl Iterator<Item = (Suffix, &A)> {
        let entries = &self.keys[key.0].entries;
        let first = entries.partition_point(|entry| entry.suffix.time() < time);
        entries[first..]
            .iter()
            .map(|entry| (entry.suffix, &entry.aggregate.value))
    }

    /// Whether the store may have an aggregate of a key whose suffix has this time or a later one.
    pub(crate) fn may_be_stored(&self, key: KeyIndex, time: i64) -> bool {
        time < self.keys[key.0].store_ends_at
    }

    /// Notes that it has none.
    pub(crate) fn note_store_end(&mut self, key: KeyIndex, time: i64) {
        self.keys[key.0].store_ends_at = time;
    }

    /// Sets an aggregate, as a change by the current record.
    pub(crate) fn put(
        &mut self,
        engine: &mut Engine,
        key: KeyIndex,
        suffix: Suffix,
        aggregate: ValueAndTimestamp<A>,
    ) {
        let cause = engine.cause(self.store);
        let size = self.overhead + (self.size_of)(&aggregate.value) + cause.size();
        let changed = Changed {
            suffix,
            aggregate,
            revision: self.next_revision,
            size,
            cause,
        };
        self.next_revision += 1;

        let found = self.find(key, suffix);
        let entries = &mut self.keys[key.0].entries;
        let freed = match found {
            Ok(at) => (1, std::mem::replace(&mut entries[at], changed).size),
            Err(at) => {
                entries.insert(at, changed);
                (0, 0)
            }
        };
        self.count(engine, (1, size), freed);
    }

    /// Changes an aggregate for the current record, which has this timestamp. Returns whether it
    /// was here.
    #[inline]
    pub(crate) fn update(
        &mut self,
        engine: &mut Engine,
        (key, suffix): (KeyIndex, Suffix),
        timestamp: i64,
        change: impl FnOnce(&mut A),
    ) -> Result<bool, Failure> {
        let Ok(at) = self.find(key, suffix) else {
            return Ok(false);
        };
        self.update_at(engine, (key, at), timestamp, change)
            .map(|()| true)
    }

    /// Adds the current record to the last session of a key, if it belongs to that one alone.
    /// Returns whether it does. Sessions that end before `first_open` are left alone.
    #[inline]
    pub(crate) fn extend_session(
        &mut self,
        engine: &mut Engine,
        key: KeyIndex,
        (gap, first_open): (i64, i64),
        add: impl FnOnce(&mut A),
    ) -> Result<bool, Failure> {
        let time = engine.current.timestamp;
        let Some((last, earlier)) = self.keys[key.0].entries.split_last() else {
            return Ok(false);
        };

        let start = last.suffix.session_start();
        let end = last.suffix.time();
        let at = earlier.len();
        let has_others = self.may_be_stored(key, time - gap)
            || earlier
                .last()
                .is_some_and(|entry| entry.suffix.time() >= time - gap);
        if has_others || start > time + gap || end < first_open.max(time - gap) {
            return Ok(false);
        }

        self.update_at(engine, (key, at), time, add)?;
        self.keys[key.0].entries[at].suffix = Suffix::session(start.min(time), end.max(time));
        Ok(true)
    }

    #[inline]
    fn update_at(
        &mut self,
        engine: &mut Engine,
        (key, at): (KeyIndex, usize),
        timestamp: i64,
        change: impl FnOnce(&mut A),
    ) -> Result<(), Failure> {
        let entry = &mut self.keys[key.0].entries[at];
        call(|| change(&mut entry.aggregate.value))?;
        entry.aggregate.timestamp = entry.aggregate.timestamp.max(timestamp);
        engine.update_cause(self.store, &mut entry.cause);
        entry.revision = self.next_revision;
        self.next_revision += 1;
        let size = self.overhead + (self.size_of)(&entry.aggregate.value) + entry.cause.size();
        let freed = std::mem::replace(&mut entry.size, size);
        self.count(engine, (0, size), (0, freed));
        Ok(())
    }

    /// Forgets an aggregate. Returns whether it was here.
    pub(crate) fn remove(&mut self, engine: &mut Engine, key: KeyIndex, suffix: Suffix) -> bool {
        let Ok(at) = self.find(key, suffix) else {
            return false;
        };
        let size = self.keys[key.0].entries.remove(at).size;
        self.count(engine, (0, 0), (1, size));
        true
    }

    /// Writes all aggregates to the store, in the order of their last changes.
    pub(crate) fn write_back<K: 'static>(
        &mut self,
        engine: &mut Engine,
        format: &Format<K, A>,
    ) -> Result<(), Failure> {
        let mut entries = Vec::with_capacity(self.records);
        let mut buffer = Vec::new();
        self.count(engine, (0, 0), (self.records, self.bytes));
        self.indexes = KeyMap::default();

        let keys = std::mem::take(&mut self.keys);
        let kind = engine.stores.kind(self.store);
        for ChangedKey {
            bytes: key,
            entries: changes,
            ..
        } in keys
        {
            for Changed {
                suffix,
                aggregate: ValueAndTimestamp { value, timestamp },
                revision,
                cause,
                ..
            } in changes
            {
                buffer.clear();
                if kind.is_stamped() {
                    buffer.extend(timestamp.to_be_bytes());
                }
                let value = format.value_behind(&mut buffer, &value)?;
                entries.push(Encoded {
                    revision,
                    key: key.clone(),
                    suffix,
                    value,
                    cause,
                });
            }
        }
        engine.stores.put_in_order(self.store, entries)
    }

    fn find(&self, key: KeyIndex, suffix: Suffix) -> Result<usize, usize> {
        /// Most records change the latest windows, and looking at older ones would only miss the
        /// processor's cache.
        const RECENT: usize = 8;
        let entries = &self.keys[key.0].entries;
        let older = entries.len().saturating_sub(RECENT);
        match entries[older..]
            .iter()
            .rposition(|entry| entry.suffix <= suffix)
            .map(|at| older + at)
        {
            Some(at) if entries[at].suffix == suffix => Ok(at),
            Some(at) => Err(at + 1),
            None => entries[..older].binary_search_by_key(&suffix, |entry| entry.suffix),
        }
    }

    /// Takes numbers of records and of bytes.
    fn count(&mut self, engine: &mut Engine, added: (usize, usize), freed: (usize, usize)) {
        (self.records, self.bytes) = (
            self.records + added.0 - freed.0,
            self.bytes + added.1 - freed.1,
        );
        engine.held.records = (engine.held.records + added.0).saturating_sub(freed.0);
        engine.held.bytes = (engine.held.bytes + added.1).saturating_sub(freed.1);
    }
}

struct Encoded {
    revision: u64,
    key: CompactKey,
    suffix: Suffix,
    value: Bytes,
    cause: Cause,
}

impl Stores {
    fn put_in_order(&mut self, id: StoreId, mut entries: Vec<Encoded>) -> Result<(), Failure> {
        entries.sort_by_cached_key(|entry| entry.revision);
        let has_windows = self.kind(id).retention().is_some();
        for Encoded {
            key,
            suffix,
            value,
            cause,
            ..
        } in entries
        {
            if has_windows {
                self.put_window(id, &key, suffix, Some(value), cause)?;
            } else {
                self.put(id, &key, Some(value), cause)?;
            }
        }
        Ok(())
    }
}
