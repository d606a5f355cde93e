//! Compaction: the cleaner removes records whose key was written again later
//! (`cleanup.policy=compact`).
//!
//! The model: a [`Candidate`] is a log with the part of it that can be cleaned now.
//! [`Cleaner::clean`] cleans it in one round:
//!
//! 1. It reads the records written since the last round and notes the latest offset of each key. If
//!    the memory for that is used up, the round ends there, and the next one goes on.
//! 2. It reads all segments from the oldest on, and writes those again that have records to remove.
//!    Small segments become one.
//! 3. It notes up to where the log is clean, in Kafka's `cleaner-offset-checkpoint`.
//!
//! Invariants:
//! - Offsets never change. What is at or beyond the last stable offset, or in the active segment,
//!   is never touched.
//! - A crash at any moment leaves each segment as it was before or as it is after. Readers notice
//!   nothing.
//! - A deletion is not forgotten while an older record of the key may be left.
//! - What cannot be read stays in its file: a segment with a damaged batch is not written again.
//! - Memory does not grow with the log, nor with what a batch inflates to.
//!
//! What to clean, what stays of a batch and when a marker may go are decisions without I/O, in
//! modules of their own.
//!
//! Not here: threads, throttling and metrics. The caller decides when to clean, and is asked before
//! each batch is processed.
//!
//! Sources: KIP-58 (minimum lag), KIP-354 (maximum lag), KIP-534 (delete horizon).
mod choice;
mod filter;
mod key_map;
mod offsets;
mod output;
mod remote;
mod retained;
mod round;
mod transactions;

pub(crate) use choice::{DirtySegment, LogFacts, first_dirty};
pub(crate) use offsets::CleanedOffsets;
pub(crate) use output::{Output, discard};
pub use remote::RemoteRound;
pub(crate) use retained::LastBatch;

use crate::{Log, TopicPartition, policy::millis};
use base::{ByteCount, ColdSort, Offset};
use choice::CleanableRange;
use config::TopicConfig;
use key_map::{KeyHasher, Limits};
use parking_lot::Mutex;
use std::{
    collections::HashSet,
    ops::ControlFlow,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

/// The settings of a topic that only compaction acts on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompactionConfig {
    /// `min.cleanable.dirty.ratio`
    pub min_dirty_ratio: f64,
    /// `min.compaction.lag.ms`
    pub min_lag: Duration,
    /// `max.compaction.lag.ms`
    pub max_lag: Duration,
    /// `delete.retention.ms`
    pub delete_retention: Duration,
}

impl CompactionConfig {
    /// Takes the settings of compaction from those of a topic.
    pub fn new(topic: &TopicConfig) -> Self {
        Self {
            min_dirty_ratio: topic.min_cleanable_dirty_ratio,
            min_lag: topic.min_compaction_lag_ms,
            max_lag: topic.max_compaction_lag_ms,
            delete_retention: topic.delete_retention_ms,
        }
    }
}

/// Why a log was not cleaned. Nothing is lost, whatever the reason.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The cleaning was stopped.
    #[error("the cleaning was stopped")]
    Stopped,
    /// Segments were removed or truncated meanwhile. Another try may succeed.
    #[error("the log has changed while it was cleaned")]
    Disturbed,
    /// The log is being cleaned already.
    #[error("the log is being cleaned already")]
    Busy,
    /// The log cannot be read or written.
    #[error(transparent)]
    Storage(crate::Error),
}

impl From<crate::Error> for Error {
    fn from(error: crate::Error) -> Self {
        match error {
            crate::Error::SegmentGone(_) => Self::Disturbed,
            error => Self::Storage(error),
        }
    }
}

/// Is told how many bytes are read next, or were written. It may wait, to slow the cleaning down,
/// or stop it.
pub type Pace<'a> = dyn FnMut(usize) -> ControlFlow<()> + 'a;

/// A compacted log, and the part of it that can be cleaned now.
#[derive(Clone, Debug)]
pub struct Candidate {
    log: Arc<Log>,
    config: CompactionConfig,
    cleanable: CleanableRange,
    truncations: u64,
    keeps_deletions: bool,
    /// A key can be personal data too. So with a maximum lag, its tombstone must not wait for new
    /// records to start a round.
    has_expired_tombstones: bool,
}

impl Candidate {
    /// `None` if the log's topic is not compacted.
    pub fn of(
        log: &Arc<Log>,
        config: CompactionConfig,
        now_ms: i64,
    ) -> Result<Option<Self>, crate::Error> {
        if !log.config().compact {
            return Ok(None);
        }

        // Before the look, so that a truncation after it is noticed.
        let truncations = log.truncations();
        let checkpoint = log.cleaned_offset()?;
        let has_max_lag = millis(config.max_lag) < i64::MAX;
        let facts = log.cleaning_facts(checkpoint, has_max_lag)?;
        let cleanable = choice::cleanable(&facts, &config, now_ms);
        let has_expired_tombstones = has_max_lag
            && facts.clean_bytes > 0
            && log.next_delete_horizon_ms.load(Relaxed) < now_ms;
        Ok(Some(Self {
            log: Arc::clone(log),
            config,
            cleanable,
            truncations,
            keeps_deletions: false,
            has_expired_tombstones,
        }))
    }

    /// Lets tombstones and transaction markers stay beyond their delete horizon. This is for a
    /// partition with a replica that may lack them: it would keep the deleted values, or never
    /// learn how a transaction ended.
    #[must_use]
    pub fn keeping_deletions(self) -> Self {
        Self {
            keeps_deletions: true,
            has_expired_tombstones: false,
            ..self
        }
    }

    /// The candidates that are due. The last one has the greatest part to clean, so it is the most
    /// urgent.
    pub fn by_urgency(candidates: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut due: Vec<_> = candidates.into_iter().filter(Self::is_due).collect();
        due.cold_sort_by(|a, b| a.dirty_ratio().total_cmp(&b.dirty_ratio()));
        due
    }

    /// Returns the log.
    pub fn log(&self) -> &Arc<Log> {
        &self.log
    }

    /// Returns the partition of the log.
    pub fn partition(&self) -> &TopicPartition {
        self.log.partition()
    }

    /// Whether enough of the log is dirty, or a record has waited for longer than
    /// `max.compaction.lag.ms`. With that setting, an expired tombstone counts too.
    pub fn is_due(&self) -> bool {
        self.has_expired_tombstones || self.cleanable.is_due(&self.config)
    }

    /// The part of the log that was not cleaned yet, from 0 to 1.
    pub fn dirty_ratio(&self) -> f64 {
        self.cleanable.dirty_ratio()
    }

    /// Size of that part.
    pub fn dirty_bytes(&self) -> u64 {
        self.cleanable.dirty_bytes
    }

    /// For how long a record has waited beyond `max.compaction.lag.ms`.
    pub fn overdue(&self) -> Duration {
        Duration::from_millis(self.cleanable.overdue_ms.unsigned_abs())
    }
}

/// What a round of cleaning has done.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Report {
    /// The log is clean up to here.
    pub clean_end: Offset,
    /// How much of the memory for keys was used, from 0 to 1.
    pub key_map_utilization: f64,
    /// Size of the segments that were looked at, before and after.
    pub bytes_before: u64,
    /// The size of the cleaned part afterwards.
    pub bytes_after: u64,
    /// Records that were removed because they had no key.
    pub records_without_key: u64,
    /// Batches that stay because their records cannot be read.
    pub unreadable_batches: u64,
    /// Segments that stay because a batch in them is damaged.
    pub damaged_segments: u64,
}

/// Cleans logs. One for a server; threads can share it.
#[derive(Debug)]
pub struct Cleaner {
    limits: Limits,
    hasher: KeyHasher,
    /// The numbers of the logs that are being cleaned.
    busy: Mutex<HashSet<u64>>,
}

impl Cleaner {
    /// Each round takes up to `memory` for keys: `log.cleaner.dedupe.buffer.size` divided by the
    /// number of threads. `load_factor` is `log.cleaner.io.buffer.load.factor`.
    pub fn new(memory: ByteCount, load_factor: f64) -> Self {
        let secret = uuid::Uuid::new_v4().as_u128();
        Self {
            limits: Limits {
                memory,
                load_factor,
            },
            hasher: KeyHasher::new(secret),
            busy: Mutex::default(),
        }
    }

    /// Cleans a log in one round. Blocks for as long as it takes to read all of it, twice for the
    /// dirty part.
    pub fn clean(
        &self,
        candidate: &Candidate,
        now_ms: i64,
        pace: &mut Pace<'_>,
    ) -> Result<Report, Error> {
        let number = candidate.log.number();
        if !self.busy.lock().insert(number) {
            return Err(Error::Busy);
        }
        let _busy = Busy {
            cleaner: self,
            number,
        };
        round::clean(candidate, self.limits, self.hasher, now_ms, pace)
    }
}

/// A log that is being cleaned until this is dropped, also by a panic.
struct Busy<'a> {
    cleaner: &'a Cleaner,
    number: u64,
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.cleaner.busy.lock().remove(&self.number);
    }
}
