//! Applies a batch of changes group by group. Groups share no entries, so threads can divide them.
use super::AggregateOperator;
use crate::{
    change::{BUFFER_BYTES, ByteMap, Change},
    host::{Result, State},
    operators::group::Group,
    shares,
    table::{Table, push_columns},
};
use query::algebra::Aggregate;

/// The changes of one group.
struct GroupWork<'a> {
    key: Vec<u8>,
    changes: Vec<&'a Change>,
    /// Set while the group is in memory.
    group: Option<Group>,
    /// What it adds to the cache.
    bytes: usize,
}

impl AggregateOperator {
    pub(super) fn apply_by_groups(
        &mut self,
        batch: &[Change],
        state: &mut dyn State,
    ) -> Result<()> {
        let mut all = self.divide(batch);
        for work in &mut all {
            work.group = self.take_cached(&work.key, work.changes[0], state)?;
        }

        // Only the accesses to the state are worth a thread, and a sum needs none for each row.
        let accesses = if self.aggregates.iter().all(Aggregate::needs_only_totals) {
            all.len()
        } else {
            batch.len()
        };
        let size = all.len().div_ceil(shares::count(accesses, state)).max(1);
        shares::for_each(all.chunks_mut(size), state, &|share, state| {
            self.apply_share(share, state)
        })?;

        for work in all {
            self.cache_bytes += work.bytes;
            self.cache.extend(work.group.map(|group| (work.key, group)));
        }
        if self.cache_bytes > BUFFER_BYTES {
            self.write_cache(state)?;
        }
        Ok(())
    }

    /// Returns the groups in the order of their keys.
    fn divide<'a>(&self, batch: &'a [Change]) -> Vec<GroupWork<'a>> {
        let mut by_key = ByteMap::<Vec<&Change>>::default();
        let mut key = self.groups.prefix().to_vec();
        for change in batch {
            key.truncate(Table::PREFIX_BYTES);
            push_columns(&mut key, &change.row, &self.key_columns);
            match by_key.get_mut(&key) {
                Some(changes) => changes.push(change),
                None => _ = by_key.insert(key.clone(), vec![change]),
            }
        }

        let mut all = Vec::from_iter(by_key);
        all.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        let work = |(key, changes)| GroupWork {
            key,
            changes,
            group: None,
            bytes: 0,
        };
        all.into_iter().map(work).collect()
    }

    /// Keeps as many groups in memory as the cache could take, and writes the others.
    fn apply_share(&self, share: &mut [GroupWork<'_>], state: &mut dyn State) -> Result<()> {
        let mut loaded_bytes = self.cache_bytes;
        for work in share {
            let (mut group, bytes) = match work.group.take() {
                Some(group) => (group, 0),
                None => self.load(&work.key, state)?,
            };
            for change in &work.changes {
                self.add_change(&work.key, &mut group, change, state)?;
            }

            loaded_bytes += bytes;
            if loaded_bytes > BUFFER_BYTES {
                state.put(&work.key, &group.encode())?;
            } else {
                work.group = Some(group);
                work.bytes = bytes;
            }
        }
        Ok(())
    }
}
