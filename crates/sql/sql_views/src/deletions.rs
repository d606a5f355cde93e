//! Forgets the deleted keys of tables, once no older row of them can come from another partition.
//!
//! The time alone does not show that, because a partition can lag for any time. Timestamps do not
//! either, because producers choose them. So the server lists the ends of the partitions from time
//! to time, as a [`Horizon`]. When all workers have read up to these ends, the view has every record
//! that was written before that moment. A deletion goes if it had expired by then.
use super::{
    encoding::Area,
    error::{Error, Result},
    job::Horizon,
    store::Context,
};
use bytes::Bytes;
use incremental::State;
use std::{collections::BTreeMap, sync::Arc};

/// Covers records that are on their way to a broker, and the difference between servers' clocks.
const MIN_RETENTION_MS: i64 = 60_000;
/// So many deletions are forgotten between two chances to commit.
const BATCH_DELETIONS: usize = 1024;

/// How long the deletion of a key hides older rows in other partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Retention {
    /// For [`MIN_RETENTION_MS`]. Nothing suggests that a key is in two partitions.
    Minimum,
    /// For as long as the topic must keep the tombstone, so that an ad-hoc query sees it too.
    OfTopic,
}

/// The deletions of one source with one retention, in the order in which they were stored. Each
/// entry has a time and the key of the table's entry, and a copy of that entry as its value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ExpiryIndex {
    pub source: usize,
    pub retention: Retention,
}

impl ExpiryIndex {
    fn key(self, stored_ms: i64, table_key: &[u8]) -> Bytes {
        let mut key = Area::Deletions.key(self.source, &[self.retention as u8]);
        key.extend_from_slice(&stored_ms.max(0).to_be_bytes());
        key.extend_from_slice(table_key);
        key.into()
    }
}

/// What a worker knows about its deletions. It is not stored: a restart only delays the expiry.
#[derive(Default)]
pub(crate) struct Deletions {
    /// The horizon that the worker reads towards. One that always lags never reaches the latest.
    target: Option<Arc<Horizon>>,
    reached: Arc<Horizon>,
    /// No index has entries before its key here. A scan would be slow over those that are removed.
    starts: BTreeMap<ExpiryIndex, Bytes>,
    /// How many deletions this epoch may forget beyond its first batch. So the expiry outpaces new
    /// deletions, and yet those of a whole backfill do not hold up one epoch.
    budget: usize,
}

impl Deletions {
    /// Notes that the entry of a table is a deletion now.
    pub(crate) fn add(
        &mut self,
        index: ExpiryIndex,
        table_key: &[u8],
        deletion: &[u8],
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        let key = index.key(context.task.wall_time(), table_key);

        // The clock may have gone back.
        if self.starts.get(&index).is_some_and(|start| *start > key) {
            self.starts.remove(&index);
        }
        self.budget += 2;
        Ok(context.put(&key, deletion)?)
    }

    /// Returns the time of the latest horizon up to which this worker has read its partitions.
    pub(crate) fn advance(
        &mut self,
        latest: Arc<Horizon>,
        has_read: impl Fn(&Horizon) -> bool,
    ) -> i64 {
        self.target.get_or_insert(latest);
        if let Some(target) = self.target.take_if(|target| has_read(target)) {
            self.reached = target;
        }
        self.reached.listed_ms
    }

    /// Forgets some deletions, and returns whether this epoch should forget more. The worker must
    /// have applied all records that were written before `read_until_ms`.
    pub(crate) fn expire(
        &mut self,
        read_until_ms: i64,
        context: &mut Context<'_, '_>,
    ) -> Result<bool> {
        let mut count = 0;
        for (index, before_ms) in self.expired(read_until_ms) {
            count += self.forget_batch(index, before_ms, context)?;
        }

        self.budget = if count < BATCH_DELETIONS {
            0
        } else {
            self.budget.saturating_sub(count)
        };
        Ok(self.budget > 0)
    }

    /// Returns each index with the time before which its entries have expired.
    fn expired(&self, read_until_ms: i64) -> Vec<(ExpiryIndex, i64)> {
        let mut expired = Vec::new();
        for table in &self.reached.tables {
            let mut add = |retention: Retention, retention_ms: i64| {
                let source = table.source;
                let before_ms = read_until_ms.saturating_sub(retention_ms);
                expired.push((ExpiryIndex { source, retention }, before_ms));
            };

            add(Retention::Minimum, MIN_RETENTION_MS);
            if let Some(retention_ms) = table.tombstone_retention_ms {
                add(Retention::OfTopic, retention_ms.max(MIN_RETENTION_MS));
            }
        }
        expired
    }

    /// Returns how many entries it has removed from the index.
    fn forget_batch(
        &mut self,
        index: ExpiryIndex,
        before_ms: i64,
        context: &mut Context<'_, '_>,
    ) -> Result<usize> {
        let end = index.key(before_ms, &[]);
        let start = self
            .starts
            .entry(index)
            .or_insert_with(|| index.key(0, &[]));
        if *start >= end {
            return Ok(0);
        }

        let entries = context.scan(start, &end, BATCH_DELETIONS)?;
        for (key, deletion) in &entries {
            // The key may have a row again, or a later deletion.
            let table_key = key.get(end.len()..).ok_or(Error::Damaged)?;
            if context.get(table_key)?.as_ref() == Some(deletion) {
                context.delete(table_key)?;
            }
            context.delete(key)?;
        }

        *start = match entries.get(BATCH_DELETIONS - 1) {
            Some((last, _)) => last.clone().into(),
            None => end,
        };
        Ok(entries.len())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::job::TableHorizon, *};

    fn horizon(listed_ms: i64, end: i64, tombstone_retention_ms: Option<i64>) -> Arc<Horizon> {
        let tables = vec![TableHorizon {
            source: 0,
            ends: vec![end],
            tombstone_retention_ms,
        }];
        Arc::new(Horizon { listed_ms, tables })
    }

    #[test]
    fn a_worker_that_always_lags_reaches_earlier_horizons() {
        let mut deletions = Deletions::default();
        let mut advance = |listed_ms: i64, end: i64, position: i64| {
            let latest = horizon(listed_ms, end, None);
            deletions.advance(latest, |it| it.tables[0].ends[0] <= position)
        };

        assert_eq!(advance(1000, 10, 9), 0);
        assert_eq!(advance(2000, 20, 10), 1000);
        assert_eq!(advance(3000, 30, 29), 1000);
        assert_eq!(advance(4000, 40, 35), 3000);
    }

    #[test]
    fn deletions_expire_by_the_slowest_worker_and_the_retention_of_the_topic() {
        let expired = |retention_ms: Option<i64>| -> Vec<i64> {
            let mut deletions = Deletions::default();
            deletions.advance(horizon(900_000, 0, retention_ms), |_| true);
            deletions.expired(500_000).iter().map(|it| it.1).collect()
        };

        assert_eq!(expired(Some(200_000)), [440_000, 300_000]);
        assert_eq!(expired(Some(0)), [440_000, 440_000]);
        assert_eq!(expired(None), [440_000]);
    }
}
