//! The leader's side: uploads new batches in rounds, and deletes the objects after the commit.
//!
//! A round never waits for the bucket. Each request is a task, so uploads overlap.
use super::{
    Error, Relay,
    health::Transfer,
    leader_log,
    packing::{NewRecords, OBJECT_BYTES, Object, pack},
    within_timeout,
};
use crate::{
    context::{live_settings, tasks},
    partitions::topics::Topics,
};
use bytes::Bytes;
use planted::StorageBug;
use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    task::JoinSet,
    time::{sleep_until, timeout},
};

/// Maximum number of objects in memory.
const MAX_UPLOADS: usize = 16;
/// Further objects are left to the sweep.
const MAX_DELETIONS: usize = 256;
/// How long a request goes on for which no follower waits.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(5);
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// Under load, rounds aim at this size, so that most of them fit into one object.
const ROUND_BYTES: usize = OBJECT_BYTES / 4 * 3;
const MIN_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct Uploader {
    relay: Arc<Relay>,
    topics: Arc<Topics>,
    /// Has a random part, so that no two processes ever write the same key.
    key_prefix: String,
    next_number: u64,
    /// Uploads and probes. Each returns the key of its object, which may exist even after an error.
    uploads: JoinSet<Arc<str>>,
    /// The objects to delete once no extent refers to them.
    uploaded: Vec<Arc<str>>,
    deletions: JoinSet<()>,
    probed_at: Instant,
}

impl Uploader {
    pub(super) fn new(relay: Arc<Relay>, topics: Arc<Topics>) -> Self {
        let node = &relay.node;
        let start_id: u64 = rand::random();
        Self {
            key_prefix: format!(
                "{}/{}/{start_id:016x}",
                node.image().timeline(),
                node.node_id
            ),
            relay,
            topics,
            next_number: 0,
            uploads: JoinSet::new(),
            uploaded: Vec::new(),
            deletions: JoinSet::new(),
            probed_at: Instant::now(),
        }
    }

    pub(super) async fn run(mut self) {
        let max_interval = Duration::from_millis(live_settings::number(
            &self.relay.node,
            "mainstem.replication.interval.ms",
        ));
        let mut interval = max_interval;
        let mut began = Instant::now();

        loop {
            sleep_until((began + interval).into()).await;
            began = Instant::now();

            let queue = self.find_new_records(began);
            self.delete_unused_objects();
            self.probe_if_due(began);
            let bytes = self.upload_all(queue).await;

            let until_full = interval.mul_f64(ROUND_BYTES as f64 / bytes.max(1) as f64);
            interval = until_full.max(MIN_INTERVAL).min(max_interval);
        }
    }

    /// Also forgets committed extents, and the partitions that are no longer led here.
    fn find_new_records(&self, now: Instant) -> VecDeque<NewRecords> {
        let mut found = Vec::new();
        let mut partitions = self.relay.partitions.lock();
        let topics = self.topics.load();
        partitions.retain(|(topic, index), extents| {
            let Some(partition) = topics
                .by_id(*topic)
                .and_then(|topic| topic.partitions.get(index))
            else {
                return StorageBug::ExtentsKeptAcrossEpochs.is_planted();
            };

            let log = leader_log(partition);
            if let Some(offsets) = extents.begin_round(log, now) {
                found.push(NewRecords {
                    partition: partition.clone(),
                    epoch: log.epoch,
                    offsets,
                });
            }
            !extents.is_idle(now)
        });
        drop(partitions);

        // Partitions with the same followers lie together, so that each follower needs few reads.
        found.sort_by_cached_key(|records| {
            records
                .partition
                .inspect(|leader| BTreeSet::from_iter(leader.partition().isr.iter().copied()))
        });
        found.into()
    }

    /// Starts the uploads of a round. Returns the size of its records.
    async fn upload_all(&mut self, mut queue: VecDeque<NewRecords>) -> usize {
        let mut bytes = 0;
        while !queue.is_empty() && self.relay.health.may_upload(Instant::now()) {
            if self.uploads.len() >= MAX_UPLOADS {
                self.relay
                    .health
                    .record(Transfer::Upload, Err(Error::Backlog));
                break;
            }

            let key = self.next_key();
            let packing = tasks::blocking(&self.relay.node.host.threads, move || {
                (pack(key, &mut queue), queue)
            });
            let Ok((object, rest)) = packing.await else {
                // The thread is stopping.
                return bytes;
            };
            queue = rest;
            bytes += object.content.len();
            self.start_upload(object);
        }

        queue.iter().for_each(|records| self.send_directly(records));
        bytes
    }

    fn start_upload(&mut self, object: Object) {
        let relay = &self.relay;
        let min_bytes = live_settings::number(&relay.node, "mainstem.replication.min.bytes");
        let is_worthwhile = object.content.len() as u64 >= min_bytes.max(1);

        for (records, extent) in &object.extents {
            let batches = object.content.slice(extent.bytes.clone());
            relay
                .health
                .record_batches(records.partition.topic_id, batches);
            if is_worthwhile {
                relay.update(&records.partition, |extents| {
                    extents.add(records.epoch, extent.clone());
                });
            } else {
                self.send_directly(records);
            }
        }
        for records in &object.unreadable {
            self.send_directly(records);
        }

        if is_worthwhile {
            self.uploads.spawn(upload(relay.clone(), object));
        }
    }

    fn send_directly(&self, records: &NewRecords) {
        self.relay.update(&records.partition, |extents| {
            extents.skip_to(records.epoch, records.offsets.end);
        });
        records.partition.wake_followers();
    }

    fn delete_unused_objects(&mut self) {
        while let Some(ended) = self.uploads.try_join_next() {
            self.uploaded.extend(ended.ok());
        }
        while self.deletions.try_join_next().is_some() {}

        let mut used = BTreeSet::new();
        for extents in self.relay.partitions.lock().values() {
            used.extend(extents.objects().cloned());
        }

        for key in self.uploaded.extract_if(.., |key| !used.contains(key)) {
            if self.deletions.len() < MAX_DELETIONS {
                self.deletions.spawn(delete(self.relay.clone(), key));
            }
        }
    }

    fn probe_if_due(&mut self, now: Instant) {
        if !self.relay.health.may_upload(now) && now >= self.probed_at + PROBE_INTERVAL {
            self.probed_at = now;
            let key = self.next_key();
            self.uploads.spawn(probe(self.relay.clone(), key));
        }
    }

    fn next_key(&mut self) -> Arc<str> {
        self.next_number += 1;
        format!("{}/{}", self.key_prefix, self.next_number).into()
    }
}

async fn upload(relay: Arc<Relay>, object: Object) -> Arc<str> {
    let report = |outcome: Result<(), Error>| {
        for (records, _) in &object.extents {
            relay.update(&records.partition, |extents| match outcome {
                Ok(()) => extents.confirm_upload(&object.key),
                Err(_) => extents.cancel_upload(&object.key),
            });
        }

        // A follower that woke earlier would need a second request for the rest of the object.
        for (records, _) in &object.extents {
            records.partition.wake_followers();
        }
        relay
            .health
            .record(Transfer::Upload, outcome.map(|()| object.content.len()));
    };
    put(&relay, &object.key, object.content.clone(), report).await;
    object.key
}

async fn probe(relay: Arc<Relay>, key: Arc<str>) -> Arc<str> {
    let report = |outcome| relay.health.record_probe(outcome);
    put(&relay, &key, Bytes::from_static(b"probe"), report).await;
    key
}

/// Reports the outcome of a write in time, and lets a late one go on. Otherwise its object could
/// appear after the deletion, and a slow login would never end.
async fn put(relay: &Relay, key: &str, content: Bytes, report: impl FnOnce(Result<(), Error>)) {
    let key = format!("{}/{key}", relay.folder());
    let mut request = Box::pin(async {
        relay.prepare_store().await?;
        relay.store.put(&key, content).await.map_err(Error::from)
    });

    let outcome = within_timeout(&mut request).await;
    let is_running = matches!(outcome, Err(Error::Timeout));
    report(outcome);
    if is_running {
        let _ = timeout(BACKGROUND_TIMEOUT, request).await;
    }
}

async fn delete(relay: Arc<Relay>, key: Arc<str>) {
    let key = format!("{}/{key}", relay.folder());
    // The sweep tries again, and reports a failure.
    let _ = timeout(BACKGROUND_TIMEOUT, relay.delete(&key)).await;
}
