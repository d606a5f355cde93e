//! What a commit takes out of the stores: changes for the operators behind them, records for the
//! changelogs, and writes for the backend.

use super::{
    Cause, DirtyEntry, Store, StoreId, Stores,
    groups::{UnsentChange, UnsentEntry},
    kind::StoreKind,
    layout::{self, MetaRow},
    windowed::{backend_entry, place_in},
};
use crate::{
    model::{
        error::Error,
        record::{Headers, Origin, OutputRecord},
    },
    state::backend::{WriteBatch, sort_entries},
};
use bytes::Bytes;

/// An entry of a cached store that has just been written.
#[derive(Clone, Debug)]
pub(crate) struct FlushedEntry {
    /// Kafka's key bytes.
    pub(crate) key: Bytes,
    pub(crate) new: Option<Bytes>,
    /// The value at the commit before.
    pub(crate) old: Option<Bytes>,
    pub(crate) timestamp: i64,
    pub(crate) headers: Headers,
    pub(crate) origin: Origin,
}

impl FlushedEntry {
    /// The bytes of its key and its new value.
    pub(crate) fn size(&self) -> usize {
        self.key.len() + self.new.as_ref().map_or(0, Bytes::len)
    }
}

impl Stores {
    /// The cached stores with their owners, in the order in which they are flushed.
    pub(crate) fn cached(&self) -> Vec<(StoreId, Option<usize>)> {
        let stores = self
            .stores
            .iter()
            .enumerate()
            .filter(|(_, store)| store.spec.cached);
        stores
            .map(|(index, store)| (StoreId(index), store.owner))
            .collect()
    }

    /// Takes the changed entries of a cached store, in the order of their last changes, and logs
    /// them.
    pub(crate) fn flush(&mut self, id: StoreId) -> Result<Vec<FlushedEntry>, Error> {
        let store = &mut self.stores[id.0];
        if store.spec.kind.retention().is_some() {
            return Ok(self.flush_windows(id));
        }

        let revisions = std::mem::take(&mut store.revisions);
        let mut dirty = std::mem::take(&mut store.dirty);
        let mut entries = Vec::with_capacity(revisions.len());
        for key in revisions.into_values() {
            let Some(DirtyEntry { old, cause, .. }) = dirty.remove(&key) else {
                continue;
            };
            let new = self.get(id, &key)?;
            let store = &self.stores[id.0];
            if new.is_none() && old.is_none() && store.spec.kind != StoreKind::Buffer {
                continue;
            }

            store.log(
                key.clone(),
                new.as_ref(),
                &cause,
                &mut self.log,
                self.partition,
            );

            let Cause {
                timestamp,
                headers,
                origin,
            } = cause;
            entries.push(FlushedEntry {
                key,
                new,
                old,
                timestamp,
                headers,
                origin,
            });
        }
        Ok(entries)
    }

    /// Spares the backend the deletions of keys that have come and gone since the last commit,
    /// because its scans would step over them. The store must not have been flushed since then.
    pub(crate) fn forget_short_lived(&mut self, id: StoreId) {
        let store = &mut self.stores[id.0];
        let is_new = |key: &Bytes| store.dirty.get(key).is_some_and(|it| it.old.is_none());
        store
            .writes
            .retain(|key, value| value.is_some() || !is_new(key));
    }

    fn flush_windows(&mut self, id: StoreId) -> Vec<FlushedEntry> {
        let store = &mut self.stores[id.0];
        let sending = store.groups.take_unsent();
        let mut entries = Vec::with_capacity(sending.len());
        for UnsentEntry {
            key,
            suffix,
            new,
            unsent: UnsentChange { old, cause, .. },
        } in sending
        {
            // What was too old for the store behind the cache was not there any more. But a session
            // that was merged must be deleted however old it is, or its records would count in
            // both. Java leaves that tombstone out.
            let old =
                old.filter(|_| new.is_none() || suffix.time() >= store.horizon_at(store.flushed));
            if new.is_none() && old.is_none() {
                continue;
            }

            let key = store.spec.kind.windowed_key(&key, suffix);
            store.log(
                key.clone(),
                new.as_ref(),
                &cause,
                &mut self.log,
                self.partition,
            );
            store.flushed = store.flushed.max(suffix.time());

            let Cause {
                timestamp,
                headers,
                origin,
            } = cause;
            entries.push(FlushedEntry {
                key,
                new,
                old,
                timestamp,
                headers,
                origin,
            });
        }
        entries
    }

    /// How many changes wait for the next commit.
    pub(crate) fn uncommitted(&self) -> usize {
        self.stores
            .iter()
            .map(|store| store.writes.len() + store.groups.changed())
            .sum::<usize>()
            + self.log.len()
    }

    /// The memory that these changes take, in bytes.
    pub(crate) fn uncommitted_bytes(&self) -> usize {
        let stores = self
            .stores
            .iter()
            .map(|store| store.pending_bytes + store.groups.changed_bytes());
        stores.sum::<usize>() + self.log.bytes()
    }

    /// Takes the changelog records that are not sent yet.
    pub(crate) fn take_log(&mut self) -> Vec<OutputRecord> {
        self.log.take()
    }

    /// Takes everything that has been written since the last commit, for the backend.
    pub(crate) fn take_writes(&mut self) -> WriteBatch {
        let mut batch = WriteBatch::default();
        let mut rows = Vec::new();
        let mut stores: Vec<&mut Store> = self.stores.iter_mut().collect();
        stores.sort_unstable_by_key(|store| store.number);
        for store in stores {
            if store.spec.kind.retention().is_some() {
                let first = store.first_kept();
                let kept = store.segments.split_off(&first);
                for segment in std::mem::replace(&mut store.segments, kept) {
                    let [from, to] = [segment, segment + 1]
                        .map(|segment| store.backend_key(&place_in(segment, &[])));
                    batch.cleared.push((from, to));
                }

                let number = store.number;
                let kind = store.spec.kind;
                store.segment_keys.keep_from(first);
                store
                    .groups
                    .take_changes(first, |segment, key, suffix, value| {
                        store.segment_keys.add(segment, key);
                        batch
                            .entries
                            .push((backend_entry(number, kind, segment, key, suffix), value));
                    });

                if store.saved_observed.replace(store.observed) != Some(store.observed) {
                    let row = MetaRow::Observed {
                        name: &store.spec.name,
                        partition: self.partition,
                    };
                    rows.push((
                        row.key(),
                        Some(layout::row([store.observed, self.state.session])),
                    ));
                }
            }

            store.pending_bytes = 0;
            for (place, value) in std::mem::take(&mut store.writes) {
                batch.entries.push((store.backend_key(&place), value));
            }

            if std::mem::take(&mut store.operator_state_changed) {
                let row = MetaRow::OperatorState {
                    name: &store.spec.name,
                    partition: self.partition,
                };
                rows.push((
                    row.key(),
                    store.operator_state.map(|operator_state| {
                        Bytes::copy_from_slice(&operator_state.to_be_bytes())
                    }),
                ));
            }
        }

        // Most often they are sorted, as only keys of different lengths can be in another order.
        sort_entries(&mut batch.entries);
        layout::add_rows(&mut batch, rows);
        batch
    }
}
