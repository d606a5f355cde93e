//! Whether replication through the bucket works, for the fallback, the metrics and `doctor`.
use super::{Error, Relay, rack_of};
use crate::{context::NodeContext, partitions::topics::TopicTable};
use base::{NodeId, TopicId};
use bytes::Bytes;
use parking_lot::Mutex;
use protocol::progress::ProgressFact;
use records::Batches;
use replication::relay::Breaker;
use std::{
    collections::BTreeMap,
    fmt,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant},
};

/// A fallback is reported once it has lasted so long.
const LASTING: Duration = Duration::from_secs(20);
/// Twice the default `batch.size` of Java's producer.
const SMALL_BATCH_BYTES: u64 = 32 << 10;
/// The number of batches whose average size is judged.
const SAMPLE_BATCHES: u64 = 100;
/// A topic that takes longer for a sample is too quiet to slow a producer down.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Downloads are judged for each leader, because a single one may have another store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Transfer {
    Upload,
    Download(NodeId),
}

impl fmt::Display for Transfer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Upload => f.write_str("uploads"),
            Self::Download(leader) => write!(f, "downloads of the objects of broker {leader}"),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Health {
    pub uploads: Counters,
    pub downloads: Counters,
    transfers: Mutex<BTreeMap<Transfer, TransferState>>,
    batch_sizes: Mutex<BTreeMap<TopicId, BatchSample>>,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub bytes: AtomicU64,
    pub failures: AtomicU64,
}

#[derive(Debug, Default)]
struct TransferState {
    breaker: Breaker,
    /// The last error of an outage that has opened the breaker.
    outage: Option<Error>,
}

#[derive(Debug)]
struct BatchSample {
    began: Instant,
    batches: u64,
    bytes: u64,
    previous_average: Option<u64>,
}

impl BatchSample {
    fn new(previous_average: Option<u64>) -> Self {
        Self {
            began: Instant::now(),
            batches: 0,
            bytes: 0,
            previous_average,
        }
    }

    fn is_recent(&self) -> bool {
        self.began.elapsed() < SAMPLE_TIMEOUT
    }
}

impl Health {
    /// Uploads pause after each failure. Otherwise the records that queue in a producer would wait
    /// for several timeouts in a row.
    pub(super) fn may_upload(&self, now: Instant) -> bool {
        let breaker = self.breaker(Transfer::Upload);
        !breaker.is_open(now) && breaker.may_retry(now)
    }

    /// Only a leader's real objects can show that downloads work again, so they have no probe.
    pub(crate) fn may_download(&self, leader: NodeId, now: Instant) -> bool {
        self.breaker(Transfer::Download(leader)).may_retry(now)
    }

    /// Whether uploads or downloads are avoided after several failures.
    pub(crate) fn is_falling_back(&self) -> bool {
        let now = Instant::now();
        self.transfers
            .lock()
            .values()
            .any(|state| state.breaker.is_open(now))
    }

    /// Records the size of a transfer, or its failure.
    pub(super) fn record(&self, transfer: Transfer, outcome: Result<usize, Error>) {
        let counters = match transfer {
            Transfer::Upload => &self.uploads,
            Transfer::Download(_) => &self.downloads,
        };
        let now = Instant::now();
        let mut transfers = self.transfers.lock();
        let state = transfers.entry(transfer).or_default();

        match outcome {
            Ok(bytes) => {
                counters.bytes.fetch_add(bytes as u64, Relaxed);
                state.breaker.record_success();
                if state.outage.take().is_some() {
                    tracing::info!(%transfer, "replication goes through the bucket again");
                }
            }
            Err(error) => {
                counters.failures.fetch_add(1, Relaxed);
                tracing::debug!(%transfer, %error, "records go directly");
                state.breaker.record_failure(now);
                if state.breaker.is_open(now) {
                    if state.outage.is_none() {
                        tracing::warn!(%transfer, %error, "the bucket fails, so replication goes directly");
                    }
                    state.outage = Some(error);
                }
            }
        }
    }

    pub(super) fn record_probe(&self, outcome: Result<(), Error>) {
        if let Err(error) = outcome {
            self.record(Transfer::Upload, Err(error));
        } else if let Some(state) = self.transfers.lock().get_mut(&Transfer::Upload) {
            state.breaker.record_passed_probe();
        }
    }

    pub(super) fn record_batches(&self, topic: TopicId, batches: Bytes) {
        let mut samples = self.batch_sizes.lock();
        if !samples.get(&topic).is_some_and(BatchSample::is_recent) {
            samples.retain(|_, sample| sample.is_recent());
        }

        let sample = samples
            .entry(topic)
            .or_insert_with(|| BatchSample::new(None));
        for batch in Batches::new(batches)
            .map_while(Result::ok)
            .filter(|batch| !batch.is_control())
        {
            sample.batches += 1;
            sample.bytes += batch.size_in_bytes() as u64;
        }
        if sample.batches >= SAMPLE_BATCHES {
            *sample = BatchSample::new(Some(sample.bytes / sample.batches));
        }
    }

    fn breaker(&self, transfer: Transfer) -> Breaker {
        self.transfers
            .lock()
            .get(&transfer)
            .map(|state| state.breaker)
            .unwrap_or_default()
    }

    fn lasting_outage(&self) -> Option<String> {
        let now = Instant::now();
        self.transfers.lock().iter().find_map(|(transfer, state)| {
            let duration = state
                .breaker
                .open_for(now)
                .filter(|duration| *duration >= LASTING)?;
            let error = state.outage.as_ref()?;
            Some(format!(
                "{transfer} have failed for {} s: {error}",
                duration.as_secs()
            ))
        })
    }

    fn small_average(&self, topic: TopicId) -> Option<u64> {
        let samples = self.batch_sizes.lock();
        let sample = samples.get(&topic).filter(|sample| sample.is_recent())?;
        sample
            .previous_average
            .filter(|bytes| *bytes < SMALL_BATCH_BYTES)
    }
}

/// Returns what this broker lacks for replication through a bucket.
pub(crate) fn missing_setting(node: &NodeContext, relay: Option<&Relay>) -> Option<&'static str> {
    if relay.is_none() {
        Some("it has neither `mainstem.replication.url` nor a shared `mainstem.remote.url`")
    } else if rack_of(&node.image(), node.node_id).is_none() {
        Some("it has no `broker.rack`")
    } else {
        None
    }
}

/// Whether a topic with a replica here should be replicated through the bucket.
pub(crate) fn is_wanted(topics: &TopicTable) -> bool {
    topics
        .iter()
        .any(|topic| topic.is_relayed() && topic.logs().next().is_some())
}

/// Returns the lines for the broker's report.
pub(crate) fn facts(
    node: &NodeContext,
    relay: Option<&Relay>,
    topics: &TopicTable,
) -> Vec<ProgressFact> {
    let mut facts = Vec::new();
    if !is_wanted(topics) {
        return facts;
    }

    let reason = missing_setting(node, relay)
        .map(str::to_owned)
        .or_else(|| relay?.health.lasting_outage());
    facts.extend(reason.map(|reason| ProgressFact::ReplicationFallback { reason }));

    for topic in topics.iter().filter(|topic| topic.is_relayed()) {
        if let Some(average_bytes) = relay.and_then(|relay| relay.health.small_average(topic.id)) {
            facts.push(ProgressFact::SmallBatches {
                topic: topic.name.to_string(),
                average_bytes,
            });
        }
    }
    facts
}
