//! Stores without windows: one value for each key, and the keys in their order.

use super::{Cause, DirtyEntry, State, Store, StoreId, Stores, detached, layout::backend_key};
use crate::{
    model::error::Error,
    state::backend::{Entry, Order},
};
use bytes::Bytes;
use std::{collections::BTreeMap, iter::Peekable, ops::Bound};

/// What a pending write takes besides its key and value: its share of a tree, and the headers of
/// its allocations.
const WRITE_OVERHEAD: usize = 200;
/// The same for the note that a key of a cached store has changed.
const DIRTY_OVERHEAD: usize = 300;

/// Entries that have been written since the last commit, by place; `None` is a deletion.
pub(super) type Writes = BTreeMap<Bytes, Option<Bytes>>;

impl Store {
    /// Keeps a write for the next commit.
    pub(super) fn write(&mut self, place: Bytes, value: Option<Bytes>) {
        let length = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
        self.lookups.remove(&place);
        let added = WRITE_OVERHEAD + place.len();
        self.pending_bytes += length(&value);
        match self.writes.insert(place, value) {
            Some(replaced) => self.pending_bytes -= length(&replaced),
            None => self.pending_bytes += added,
        }
    }
}

impl Stores {
    /// The value of a key, in a store without windows.
    pub(crate) fn get(&self, id: StoreId, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let store = &self.stores[id.0];
        match store.writes.get(key) {
            Some(written) => Ok(written.clone()),
            None => self.state.get(&store.backend_key(key)),
        }
    }

    /// Whether a key of a cached store without windows has a change that was not sent on yet.
    pub(crate) fn is_dirty(&self, id: StoreId, key: &[u8]) -> bool {
        self.stores[id.0].dirty.contains_key(key)
    }

    /// Sets or deletes the value of a key, in a store without windows.
    pub(crate) fn put(
        &mut self,
        id: StoreId,
        key: &[u8],
        value: Option<Bytes>,
        cause: Cause,
    ) -> Result<(), Error> {
        // The key may be a part of something larger.
        let key = Bytes::copy_from_slice(key);
        let value = value.map(detached);
        if self.stores[id.0].spec.cached {
            self.remember(id, &key, cause, |stores| stores.get(id, &key))?;
        } else {
            self.stores[id.0].log(
                key.clone(),
                value.as_ref(),
                &cause,
                &mut self.log,
                self.partition,
            );
        }

        self.stores[id.0].write(key, value);
        Ok(())
    }

    /// Like [`Self::put`], for a caller that has just read the value `old` of the key.
    pub(crate) fn replace(
        &mut self,
        id: StoreId,
        key: &[u8],
        [old, new]: [Option<Bytes>; 2],
        cause: Cause,
    ) -> Result<(), Error> {
        if !self.is_cached(id) {
            return self.put(id, key, new, cause);
        }

        let key = Bytes::copy_from_slice(key);
        self.remember(id, &key, cause, |_| Ok(old))?;
        self.stores[id.0].write(key, new.map(detached));
        Ok(())
    }

    /// Notes that a key of a cached store changes, with the value that it had at the last commit.
    fn remember(
        &mut self,
        id: StoreId,
        key: &Bytes,
        cause: Cause,
        read: impl FnOnce(&Self) -> Result<Option<Bytes>, Error>,
    ) -> Result<(), Error> {
        let old = match self.stores[id.0].dirty.remove(key) {
            Some(before) => {
                self.stores[id.0].revisions.remove(&before.revision);
                self.stores[id.0].pending_bytes -= before.cause.size();
                before.old
            }
            None => {
                let old = read(self)?;
                self.stores[id.0].pending_bytes +=
                    DIRTY_OVERHEAD + key.len() + old.as_ref().map_or(0, Bytes::len);
                old
            }
        };

        let store = &mut self.stores[id.0];
        store.pending_bytes += cause.size();
        let revision = store.next_revision;
        store.next_revision += 1;
        store.revisions.insert(revision, key.clone());
        store.dirty.insert(
            key.clone(),
            DirtyEntry {
                revision,
                old,
                cause,
            },
        );
        Ok(())
    }

    /// The entries of a key-value store with `from <= key < to`; without an end where that is
    /// `None`.
    pub(crate) fn scan(
        &self,
        id: StoreId,
        from: &Bytes,
        to: Option<&Bytes>,
        order: Order,
    ) -> Scan<'_> {
        let store = &self.stores[id.0];
        Entries {
            state: &self.state,
            number: store.number,
            writes: &store.writes,
        }
        .scan(from, to, order)
    }
}

/// The entries of one store: those in the backend, and pending writes over them.
#[derive(Clone, Copy)]
pub(super) struct Entries<'a> {
    pub(super) state: &'a State,
    pub(super) number: u32,
    pub(super) writes: &'a Writes,
}

impl<'a> Entries<'a> {
    /// The entries with `from <= place < to`; without an end where that is `None`.
    pub(super) fn scan(self, from: &Bytes, to: Option<&Bytes>, order: Order) -> Scan<'a> {
        let end = to.map_or_else(
            || backend_key(self.number + 1, &[]),
            |to| backend_key(self.number, to),
        );
        let below = self
            .state
            .backend
            .scan(backend_key(self.number, from), end, order)
            .peekable();
        let end = to.cloned().map_or(Bound::Unbounded, Bound::Excluded);

        // `BTreeMap::range` panics if the end comes before the start.
        let writes = to
            .is_none_or(|to| from < to)
            .then(|| self.writes.range((Bound::Included(from.clone()), end)));
        let writes = writes.into_iter().flatten();
        let above: PendingWrites<'_> = match order {
            Order::Ascending => Box::new(writes),
            Order::Descending => Box::new(writes.rev()),
        };
        Scan {
            above: above.peekable(),
            below,
            order,
        }
    }
}

/// Entries that have been written since the last commit; `None` is a deletion.
type PendingWrites<'a> = Box<dyn Iterator<Item = (&'a Bytes, &'a Option<Bytes>)> + 'a>;

/// What has been written since the last commit, over what the backend has.
pub(crate) struct Scan<'a> {
    above: Peekable<PendingWrites<'a>>,
    below: Peekable<Box<dyn Iterator<Item = Entry> + 'a>>,
    order: Order,
}

impl Iterator for Scan<'_> {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        loop {
            let below = match self.below.peek() {
                Some(Ok((key, _))) => Some(key.slice(4..)),
                Some(Err(_)) => return self.below.next(),
                None => None,
            };
            let Some((above, _)) = self.above.peek() else {
                let entry = self.below.next()?;
                return Some(entry.map(|(key, value)| (key.slice(4..), value)));
            };

            let ordering = below.as_ref().map(|below| match self.order {
                Order::Ascending => (*above).cmp(below),
                Order::Descending => below.cmp(above),
            });
            if ordering.is_some_and(std::cmp::Ordering::is_gt) {
                let entry = self.below.next()?;
                return Some(entry.map(|(key, value)| (key.slice(4..), value)));
            }

            if ordering.is_some_and(std::cmp::Ordering::is_eq) {
                self.below.next();
            }
            if let Some((key, Some(value))) = self.above.next() {
                return Some(Ok((key.clone(), value.clone())));
            }
        }
    }
}
