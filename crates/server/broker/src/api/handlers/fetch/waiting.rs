//! Reads the partitions of a fetch, and waits for changes until there is enough or the time is
//! over.
//!
//! A partition is identified by its index in `AdmittedFetch::wanted`. A waiting fetch holds no
//! records, so that it costs little memory; it reads them again when it wakes.
//!
//! The connection's thread reads only what is in memory or in the page cache. Whatever needs the
//! disk is read on a thread that may block.
use super::{
    Fetch,
    parts::{Part, Parts},
    reading::{ReadBounds, Source},
    response::summary,
};
use crate::{
    context::read_threads::on_read_thread,
    partitions::{
        fetch_sessions::{LastResponse, PartitionKey, Wanted},
        partition::Partition,
        waiters::Waiter,
    },
};
use protocol::ErrorCode;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use storage::fs::cached_only;
use tokio::time::{Instant, timeout_at};

/// Number of partitions that are read before the fetch yields to the thread's other connections.
const PARTITIONS_PER_YIELD: usize = 64;

impl Fetch {
    /// Reads all partitions, and then those that change, until the response is ready.
    pub(super) async fn read_when_ready(self: &Arc<Self>) -> Vec<Part> {
        let begun = Instant::now();
        let everything: Vec<usize> = (0..self.admitted.wanted.len()).collect();
        let mut found = self.read_partitions(Parts::default(), &everything).await;
        let deadline = begun + self.max_wait(&found);
        if self.is_enough(&found) || deadline == begun || everything.is_empty() {
            return found.parts;
        }

        let waiter = Arc::new(Waiter::default());
        self.watch(&waiter, &everything);

        // What changed before the registration wakes nobody.
        let mut changed = self.changed_since(&found);

        // The partitions whose records were dropped for the wait.
        let mut released = Vec::new();
        loop {
            if !changed.is_empty() {
                changed.append(&mut released);
                changed.sort_unstable();
                changed.dedup();
                found = self.read_partitions(found, &changed).await;
                if self.is_enough(&found) {
                    return found.parts;
                }
            }

            released.append(&mut found.release_records());
            changed = match timeout_at(found.wait_until(deadline), waiter.changed()).await {
                Ok(changed) => changed,
                Err(_) => return self.read_partitions(found, &released).await.parts,
            };

            // A registration wakes only once. Renewing it before the read misses no append.
            self.watch(&waiter, &changed);
        }
    }

    /// Serves an incremental fetch: reads only the partitions that its session knows to have
    /// changed, and adds others as they change.
    ///
    /// Returns the parts, and a fetch whose list of partitions matches them.
    pub(super) async fn read_changes(
        mut self: Arc<Self>,
        waiter: &Arc<Waiter>,
    ) -> (Arc<Self>, Vec<Part>) {
        let begun = Instant::now();
        let mut failures = BTreeMap::new();
        loop {
            let everything: Vec<usize> = (0..self.admitted.wanted.len()).collect();
            // Registering before the read misses no append.
            let not_served = self.register(waiter);
            let mut found = self.read_partitions(Parts::default(), &everything).await;

            // The remote tier forgets an error after a moment, and begins to load again. The
            // response must still have that error.
            for (wanted, part) in self.admitted.wanted.iter().zip(&mut found.parts) {
                if let Some(failure) = failures.remove(&wanted.key).filter(|_| part.is_loading) {
                    *part = failure;
                }
            }

            // This broker may have begun to serve them between the two steps. Their records would
            // not wake the session, so they stay due.
            for index in &not_served {
                found.parts[*index].has_more = true;
            }
            let is_newly_served = |index: &usize| !found.parts[*index].has_failed();

            let deadline = begun + self.max_wait(&found);
            if not_served.iter().any(is_newly_served)
                || self.is_enough(&found)
                || self.has_offsets_to_report(&found)
                || Instant::now() >= deadline
            {
                return (self, found.parts);
            }

            // Records are not held while the fetch waits.
            self.admitted.settle(found.parts.iter().map(summary));
            let until = found.wait_until(deadline);
            failures = self.failures(found);
            let _ = timeout_at(until, waiter.woken()).await;

            let admitted = self.admitted.with_changes();
            self = Self::new(&self.context, admitted, self.limits.clone());
        }
    }

    /// Keeps the parts with an error, and drops the others.
    fn failures(&self, found: Parts) -> BTreeMap<PartitionKey, Part> {
        let parts = self.admitted.wanted.iter().zip(found.parts);
        parts
            .filter(|(_, part)| part.has_failed())
            .map(|(wanted, part)| (wanted.key.clone(), part))
            .collect()
    }

    /// Registers a session with its partitions. Returns the indexes of those that are not served
    /// here, and so cannot wake it.
    fn register(&self, waiter: &Arc<Waiter>) -> Vec<usize> {
        let mut not_served = Vec::new();
        let topics = self.context.services().topics.load();
        for (index, wanted) in self.admitted.wanted.iter().enumerate() {
            match (
                self.find_source(&topics, &wanted.key),
                &self.limits.follower,
            ) {
                (Ok(Source::Leader(partition)), None) => partition.watch(waiter, wanted.number),
                (Ok(Source::Leader(partition)), Some(_)) => {
                    self.register_follower(waiter, partition, wanted);
                }
                (Ok(Source::Follower(followed)), _) => followed.watch(waiter, wanted.number),
                (Err(_), _) => not_served.push(index),
            }
        }
        not_served
    }

    fn register_follower(&self, waiter: &Arc<Waiter>, partition: &Partition, wanted: &Wanted) {
        // More records are of no use to a follower that waits for the throttle or an upload.
        let is_behind = || wanted.interest.fetch_offset < partition.log.log_end_offset();
        let waits_for_throttle = self.is_throttled(partition) && is_behind();
        if self.takes_extents() && is_behind() {
            partition.watch_uploads(waiter, wanted.number);
        } else if !waits_for_throttle {
            partition.watch_end(waiter, wanted.number);
        }
    }

    /// Whether a follower must learn of an offset at once: of the log start offset, because a
    /// deletion of records waits for it, or of the high watermark, because consumers read from
    /// followers.
    fn has_offsets_to_report(&self, found: &Parts) -> bool {
        if self.limits.follower.is_none() {
            return false;
        }
        let config = &self.context.node().config.replication;
        let serves_consumers = config.replica_selector_class.is_some();

        self.admitted
            .wanted
            .iter()
            .zip(&found.parts)
            .any(|(wanted, part)| {
                let reported = wanted.reported;
                let has_new_start = reported.log_start_offset.0 != part.data.log_start_offset;
                let has_new_watermark = reported.high_watermark.0 != part.data.high_watermark;
                reported != LastResponse::NOTHING
                    && (has_new_start || (serves_consumers && has_new_watermark))
            })
    }

    fn is_enough(&self, found: &Parts) -> bool {
        // Even with `min_bytes` of 0, an empty response waits for the remote tier.
        let awaits_remote = || found.bytes == 0 && found.is_loading();
        found.urgent > 0 || (found.bytes >= self.limits.min_bytes && !awaits_remote())
    }

    /// A fetch with nothing else to send gives the remote tier some time, however short its own
    /// limit is.
    fn max_wait(&self, found: &Parts) -> Duration {
        match &self.context.services().tiering {
            Some(tiering) if found.bytes == 0 && found.is_loading() => self
                .limits
                .max_wait
                .max(tiering.duration("remote.fetch.max.wait.ms")),
            _ => self.limits.max_wait,
        }
    }

    /// Registers the waiter: for the high watermark if a consumer fetches, and for the log end
    /// offset if a follower does.
    fn watch(&self, waiter: &Arc<Waiter>, indexes: &[usize]) {
        let topics = self.context.services().topics.load();
        for &index in indexes {
            let key = &self.admitted.wanted[index].key;
            match (self.find_source(&topics, key), &self.limits.follower) {
                (Ok(Source::Leader(partition)), None) => partition.watch(waiter, index),
                (Ok(Source::Leader(partition)), Some(_)) => partition.watch_end(waiter, index),
                (Ok(Source::Follower(followed)), _) => followed.watch(waiter, index),
                (Err(_), _) => {}
            }
        }
    }

    /// Returns the indexes of the partitions that may have more to read than was found, or are
    /// gone.
    fn changed_since(&self, found: &Parts) -> Vec<usize> {
        let topics = self.context.services().topics.load();
        let has_changed = |(Wanted { key, interest, .. }, part): (&Wanted, &Part)| {
            let Ok(source) = self.find_source(&topics, key) else {
                return true;
            };
            if self.limits.follower.is_some() {
                return source.log().log_end_offset() > interest.fetch_offset;
            }

            let bounds = ReadBounds::of(source.log());
            part.is_loading
                || bounds.high_watermark.0 != part.data.high_watermark
                || bounds.last_stable_offset.0 != part.data.last_stable_offset
        };

        let partitions = self.admitted.wanted.iter().zip(&found.parts).enumerate();
        partitions
            .filter(|(_, found)| has_changed(*found))
            .map(|(index, _)| index)
            .collect()
    }

    /// Reads these partitions without blocking the thread. The indexes must be sorted.
    async fn read_partitions(self: &Arc<Self>, mut found: Parts, indexes: &[usize]) -> Parts {
        for (chunk, indexes) in indexes.chunks(PARTITIONS_PER_YIELD).enumerate() {
            if chunk > 0 {
                tokio::task::yield_now().await;
            }
            if cached_only(|| self.read_chunk(&mut found, indexes)).is_some() {
                continue;
            }

            // The page cache lacked something, so the whole chunk is read again.
            let fetch = self.clone();
            let indexes = indexes.to_vec();
            found = on_read_thread(move || {
                fetch.read_chunk(&mut found, &indexes);
                found
            })
            .await;
        }
        found
    }

    fn read_chunk(&self, found: &mut Parts, indexes: &[usize]) {
        // The earlier records of these partitions must not count for the limits.
        for index in indexes {
            found.clear(*index);
        }

        let topics = self.context.services().topics.load();
        for &index in indexes {
            let Wanted { key, interest, .. } = &self.admitted.wanted[index];
            let mut part = self.read_partition(&topics, key, interest, found);

            // The records may have left the disk for the remote tier during the read.
            if matches!(part, Err(ErrorCode::OFFSET_OUT_OF_RANGE))
                && self.context.services().tiering.is_some()
            {
                part = self.read_partition(&topics, key, interest, found);
            }

            let part = part.unwrap_or_else(|code| self.failed_part(&topics, key, code));
            found.put(index, part);
        }
    }
}
