//! Slices of hopping windows. Consecutive records of a key that belong to the same windows are
//! aggregated once, and the result is combined with each of these windows. That happens before any
//! other record of the key, so the order of records is kept.

use super::{Changed, ChangedAggregates, KeyIndex};
use crate::{
    model::{
        error::{Failure, call},
        record::Datum,
    },
    processing::engine::Engine,
    state::store::{Suffix, ValueAndTimestamp},
};
use std::{ops::Range, sync::Arc};

/// Adds to an aggregate that of later records.
pub(crate) type Combine<A> = Arc<dyn Fn(&mut A, &A) + Send + Sync>;

pub(super) struct Slice<A> {
    /// The starts of its first and its last window.
    starts: (i64, i64),
    /// Where these windows are among the entries of the key.
    entries: Range<usize>,
    /// The records that the windows lack. Its revision is that of the first window.
    partial: Option<Changed<A>>,
}

impl<A: Datum> ChangedAggregates<A> {
    /// Opens a slice of windows that the current record has all changed. It must be closed before
    /// any other call for this key.
    pub(crate) fn open_slice(&mut self, key: KeyIndex, starts: (i64, i64)) {
        if let [Ok(first), Ok(last)] =
            [starts.0, starts.1].map(|start| self.find(key, Suffix::window(start, 0)))
        {
            self.keys[key.0].slice = Some(Slice {
                starts,
                entries: first..last + 1,
                partial: None,
            });
        }
    }

    /// Adds the current record to the open slice of a key. Returns `false` if there is none with
    /// these windows.
    #[inline]
    pub(crate) fn add_to_slice(
        &mut self,
        engine: &mut Engine,
        (key, starts): (KeyIndex, (i64, i64)),
        first: impl FnOnce() -> A,
        add: impl FnOnce(&mut A),
    ) -> Result<bool, Failure> {
        let Some(slice) = self.keys[key.0]
            .slice
            .as_mut()
            .filter(|slice| slice.starts == starts)
        else {
            return Ok(false);
        };

        let timestamp = engine.current.timestamp;
        let partial = match &mut slice.partial {
            Some(partial) => {
                call(|| add(&mut partial.aggregate.value))?;
                partial.aggregate.timestamp = partial.aggregate.timestamp.max(timestamp);
                engine.update_cause(self.store, &mut partial.cause);
                partial
            }
            empty => {
                let aggregate = ValueAndTimestamp {
                    value: call(first)?,
                    timestamp,
                };
                let cause = engine.cause(self.store);
                empty.insert(Changed {
                    suffix: Self::NO_WINDOW,
                    aggregate,
                    revision: 0,
                    size: 0,
                    cause,
                })
            }
        };
        partial.revision = self.next_revision;
        self.next_revision += slice.entries.len() as u64;

        // Each window may grow by as much.
        let size =
            (self.size_of)(&partial.aggregate.value) * slice.entries.len() + partial.cause.size();
        let freed = std::mem::replace(&mut partial.size, size);
        self.count(engine, (0, size), (0, freed));
        Ok(true)
    }

    /// Combines the open slice of a key with its windows.
    pub(crate) fn close_slice(
        &mut self,
        engine: &mut Engine,
        key: KeyIndex,
        combine: &Combine<A>,
    ) -> Result<(), Failure> {
        let key = &mut self.keys[key.0];
        let Some(Slice {
            entries,
            partial: Some(partial),
            ..
        }) = key.slice.take()
        else {
            return Ok(());
        };

        let mut added = 0;
        let mut freed = partial.size;
        for (entry, revision) in key.entries[entries].iter_mut().zip(partial.revision..) {
            // No single record is to blame, so the policy must not skip one.
            call(|| combine(&mut entry.aggregate.value, &partial.aggregate.value))
                .map_err(|failure| failure.into_error("combine", "a slice of windows"))?;
            entry.aggregate.timestamp = entry.aggregate.timestamp.max(partial.aggregate.timestamp);
            (entry.revision, entry.cause) = (revision, partial.cause.clone());
            freed += entry.size;
            entry.size =
                self.overhead + (self.size_of)(&entry.aggregate.value) + entry.cause.size();
            added += entry.size;
        }

        self.count(engine, (0, added), (0, freed));
        Ok(())
    }

    /// The same for all keys, before they are written back.
    pub(crate) fn close_slices(
        &mut self,
        engine: &mut Engine,
        combine: &Combine<A>,
    ) -> Result<(), Failure> {
        (0..self.keys.len()).try_for_each(|key| self.close_slice(engine, KeyIndex(key), combine))
    }
}
