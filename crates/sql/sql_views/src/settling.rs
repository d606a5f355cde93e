//! Waits for those who write a derived topic, before a time that was seen there counts.
use client::TopicPartition;
use std::collections::BTreeMap;

/// How often a worker looks whether the wait is over.
const CHECK_INTERVAL_MS: i64 = 200;

/// The persistent queries and views that write the topic of a source.
pub trait SourceWriters: Send + Sync {
    /// Whether there are any, or were.
    fn exist(&self) -> bool;

    /// Begins to wait until they have written the results of all their present input.
    fn catch_up(&self, time_micros: i64) -> SettledTime;

    /// Like [`Self::catch_up`], but settles for any time from `last` on. A join of streams can still
    /// write earlier events when it has no input left.
    fn catch_up_after(&self, _last: Option<i64>, time_micros: i64) -> SettledTime {
        self.catch_up(time_micros)
    }

    /// Begins to wait until the only writer has a later watermark, and has written all before it.
    fn next_watermark(&self, last: Option<i64>) -> SettledTime;
}

/// Returns the time once the writers have caught up. Dropping it ends the wait.
pub type SettledTime = Box<dyn Fn() -> Option<i64> + Send + Sync>;

/// A time on its way to being settled. After a restart, it begins again.
pub(crate) struct Settling {
    /// It is known once the writers have caught up.
    pub time_micros: Option<i64>,
    phase: Phase,
}

enum Phase {
    AwaitingWriters(SettledTime),
    /// The next listing of the topic's ends covers their results.
    Listing,
    Reading {
        ends: BTreeMap<TopicPartition, i64>,
        checked_ms: i64,
    },
}

impl Settling {
    pub(crate) fn begin(time: SettledTime) -> Self {
        Self {
            time_micros: None,
            phase: Phase::AwaitingWriters(time),
        }
    }

    /// Must be called before the ends for [`Self::is_read`] are listed.
    pub(crate) fn check_writers(&mut self) {
        if let Phase::AwaitingWriters(settled) = &self.phase
            && let Some(time) = settled()
        {
            self.time_micros = Some(time);
            self.phase = Phase::Listing;
        }
    }

    /// Returns whether the worker has read the writers' results in its own partitions.
    pub(crate) fn is_read(
        &mut self,
        present_ends: BTreeMap<TopicPartition, i64>,
        position: impl Fn(&TopicPartition) -> i64,
        now_ms: i64,
    ) -> bool {
        let ends = match &mut self.phase {
            Phase::AwaitingWriters(_) => return false,
            Phase::Listing => present_ends,
            Phase::Reading { ends, .. } => std::mem::take(ends),
        };

        let is_read = ends.iter().all(|(at, end)| position(at) >= *end);
        self.phase = Phase::Reading {
            ends,
            checked_ms: now_ms,
        };
        is_read
    }

    /// Returns when it needs an epoch, or when that must be decided again.
    pub(crate) fn next_due_ms(&self, now_ms: i64) -> i64 {
        match &self.phase {
            Phase::AwaitingWriters(settled) if settled().is_none() => now_ms + CHECK_INTERVAL_MS,
            Phase::AwaitingWriters(_) | Phase::Listing => now_ms,
            // The last offsets may be only transaction markers, which start no epoch.
            Phase::Reading { checked_ms, .. } => checked_ms + CHECK_INTERVAL_MS,
        }
    }
}
