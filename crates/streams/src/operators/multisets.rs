//! Sets of values that are too large for the aggregate that they belong to.
//!
//! A second store has one entry for each value, so a record costs the same however large its set
//! is.
//!
//! | key | value |
//! |---|---|
//! | `v`, set, value | how often the set has the value |
//! | `h`, set | the number of distinct values, and the end of the set's window |
//! | `e`, end of the window, set | nothing: it orders the sets by their expiry |
//!
//! A set is named by its aggregate's key, a column, and the end that its window had when the set
//! was created. So a record that is processed again finds the same set. The sets of closed windows
//! are deleted bit by bit, with later records.

use crate::{
    model::error::{Error, Failure, call},
    processing::engine::Engine,
    state::{backend::Order, store::StoreId},
};
use bytes::{Buf as _, Bytes};
use std::{fmt, sync::Arc};

/// Maximum number of expired values that one record deletes, and of values that a merge reads at
/// once.
const PAGE: usize = 256;

/// Names one set of an aggregate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MultisetId {
    /// Tells apart the sets that an aggregate keeps for different purposes.
    pub column: u32,
    /// Tells apart those of different windows. It is positive.
    pub number: i64,
}

/// The sets of one aggregate. See
/// [`Materialized::with_multisets`](crate::Materialized::with_multisets).
pub struct Multisets<'a> {
    store: SetStore<'a>,
    key: &'a [u8],
    window_end: Option<i64>,
    expiry: &'a mut Expiry,
}

impl fmt::Debug for Multisets<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Multisets")
    }
}

impl Multisets<'_> {
    /// Returns the id for the first set of a column. The aggregate must keep it.
    pub fn new_id(&self, column: u32) -> MultisetId {
        MultisetId {
            column,
            number: self.window_end.unwrap_or(0).saturating_add(1),
        }
    }

    /// Adds each value so many times, or removes it if that number is negative. Returns the number
    /// of distinct values.
    ///
    /// Call it for each record of a session, also without values, so that the set lives as long as
    /// the session.
    pub fn add(&mut self, id: MultisetId, values: &[(Bytes, i64)]) -> Result<i64, Error> {
        let set = self.name(id);
        let header = self.store.header(&set)?;
        let mut size = header.map_or(0, |(size, _)| size);
        for (value, change) in values {
            let key = [b"v", &set[..], value].concat();
            let old = self.store.get(&key)?.try_get_i64().unwrap_or(0);
            // No record leaves a window, so its counts are of no use.
            let new = (old + change).clamp(
                0,
                if self.window_end.is_some() {
                    1
                } else {
                    i64::MAX
                },
            );
            if new != old {
                self.store.put(&key, (new > 0).then_some(&[new][..]))?;
            }
            size += new.signum() - old.signum();
        }

        let end = self.window_end.unwrap_or(i64::MAX);
        if header != Some((size, end)) {
            self.store
                .put(&header_key(&set), (size > 0).then_some(&[size, end][..]))?;
        }

        if header.is_none() && self.window_end.is_some() {
            self.store.put(&expiry_key(end, &set), Some(&[]))?;
            self.expiry.earliest_end = self.expiry.earliest_end.min(end);
        }
        Ok(size)
    }

    /// Moves all values of one set into another, after their sessions were merged.
    pub fn merge(&mut self, from: MultisetId, into: MultisetId) -> Result<(), Error> {
        let set = self.name(from);
        let mut position = Bytes::new();
        while from != into
            && let Some(values) = self.store.take_page(&set, &mut position)?
        {
            self.add(into, &values)?;
        }
        Ok(())
    }

    fn name(&self, id: MultisetId) -> Vec<u8> {
        let length = u32::try_from(self.key.len()).unwrap_or(u32::MAX);
        [
            &length.to_be_bytes()[..],
            self.key,
            &id.column.to_be_bytes(),
            &id.number.to_be_bytes(),
        ]
        .concat()
    }
}

fn header_key(set: &[u8]) -> Vec<u8> {
    [b"h", set].concat()
}

fn expiry_key(end: i64, set: &[u8]) -> Vec<u8> {
    [b"e", &end.to_be_bytes()[..], set].concat()
}

struct SetStore<'a> {
    engine: &'a mut Engine,
    id: StoreId,
}

impl SetStore<'_> {
    fn get(&self, key: &[u8]) -> Result<Bytes, Error> {
        Ok(self.engine.stores.get(self.id, key)?.unwrap_or_default())
    }

    fn put(&mut self, key: &[u8], numbers: Option<&[i64]>) -> Result<(), Error> {
        let value = numbers.map(|numbers| {
            numbers
                .iter()
                .flat_map(|number| number.to_be_bytes())
                .collect()
        });
        let cause = self.engine.cause(self.id);
        self.engine.stores.put(self.id, key, value, cause)
    }

    fn header(&self, set: &[u8]) -> Result<Option<(i64, i64)>, Error> {
        let mut header = self.get(&header_key(set))?;
        Ok(header.try_get_i64().ok().zip(header.try_get_i64().ok()))
    }

    /// Returns the first entries whose keys have a prefix and then at least `from`. The keys come
    /// without the prefix.
    fn scan(&self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, i64)>, Error> {
        let mut end = prefix.to_vec();
        while end.pop_if(|last| *last == u8::MAX).is_some() {}
        *end.last_mut().expect("each prefix begins with a letter") += 1;
        let from = [prefix, from].concat().into();
        let mut entries = Vec::new();
        for entry in self
            .engine
            .stores
            .scan(self.id, &from, Some(&end.into()), Order::Ascending)
            .take(limit)
        {
            let (key, mut value) = entry.map_err(Error::State)?;
            entries.push((key.slice(prefix.len()..), value.try_get_i64().unwrap_or(0)));
        }
        Ok(entries)
    }

    /// Removes the next values of a set, or the set if it has no more. `position` spares the search
    /// the deleted ones.
    fn take_page(
        &mut self,
        set: &[u8],
        position: &mut Bytes,
    ) -> Result<Option<Vec<(Bytes, i64)>>, Error> {
        let prefix = [b"v", set].concat();
        let values = self.scan(&prefix, &std::mem::take(position), PAGE)?;
        let Some((last, _)) = values.last() else {
            return self.put(&header_key(set), None).map(|()| None);
        };
        *position = last.clone();
        for (value, _) in &values {
            self.put(&[&prefix[..], value].concat(), None)?;
        }
        Ok(Some(values))
    }
}

/// Deletes the sets of closed windows.
#[derive(Default)]
struct Expiry {
    /// No set has a window that ends earlier.
    earliest_end: i64,
    /// The entry of the set that is being deleted, and the last value that was.
    entry: Bytes,
    position: Bytes,
}

impl Expiry {
    /// Does a bounded part of the work for the windows that end before `time`.
    fn advance(&mut self, store: &mut SetStore<'_>, time: i64) -> Result<(), Error> {
        if self.earliest_end >= time {
            return Ok(());
        }
        let entry = store
            .scan(b"e", &self.entry, 1)?
            .pop()
            .unwrap_or_default()
            .0;
        let mut set = entry.clone();
        self.earliest_end = set.try_get_i64().unwrap_or(i64::MAX);
        if self.earliest_end >= time {
            return Ok(());
        }

        self.entry = entry;
        match store.header(&set)? {
            // Its session has grown.
            Some((_, end)) if end >= time => store.put(&expiry_key(end, &set), Some(&[]))?,
            _ if store.take_page(&set, &mut self.position)?.is_some() => return Ok(()),
            _ => {}
        }
        store.put(&expiry_key(self.earliest_end, &set), None)
    }
}

/// Moves values from an aggregate into its sets.
pub(crate) type SpillFunction<A> =
    Arc<dyn Fn(&mut Multisets<'_>, &mut A) -> Result<(), Error> + Send + Sync>;

/// The sets of an operator in one task.
pub(crate) struct Spiller<A> {
    store: StoreId,
    spill: SpillFunction<A>,
    retention: i64,
    expiry: Expiry,
}

impl<A> Spiller<A> {
    pub(crate) fn new(store: StoreId, spill: SpillFunction<A>, retention: i64) -> Self {
        Self {
            store,
            spill,
            retention,
            expiry: Expiry::default(),
        }
    }

    /// Takes an aggregate that has changed. `window` has the end of its window, and the time before
    /// which windows are closed.
    pub(crate) fn spill(
        &mut self,
        engine: &mut Engine,
        key: &[u8],
        window: Option<(i64, i64)>,
        aggregate: Option<&mut A>,
    ) -> Result<(), Failure> {
        let (window_end, close) = window.unzip();
        let mut sets = Multisets {
            store: SetStore {
                engine,
                id: self.store,
            },
            key,
            window_end,
            expiry: &mut self.expiry,
        };

        if let Some(aggregate) = aggregate {
            call(|| (self.spill)(&mut sets, aggregate))??;
        }
        if let Some(close) = close {
            sets.expiry
                .advance(&mut sets.store, close.saturating_sub(self.retention))?;
        }
        Ok(())
    }
}
