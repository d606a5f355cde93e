//! Why a query could not take a record in, or hand a row on. The kind decides whether the query may
//! go on.
use crate::eval::RowError;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering::Relaxed},
    },
};

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Key { "key" } else { "value" })
    }
}

/// A failure at the edge of a topology.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RecordError {
    /// The bytes of an input record are not what its stream or table declares.
    #[error("{1}")]
    Unreadable(Target, RowError),
    /// The timestamp column of a row has no time.
    #[error("{0}")]
    NoTimestamp(RowError),
    /// The format of the sink cannot hold a result.
    #[error("{1}")]
    Unwritable(Target, RowError),
}

/// How many rows have passed the edges of a topology.
#[derive(Debug, Default)]
pub struct RowCounts {
    /// The rows of each source.
    pub read: TopicTallies,
    /// The rows of the sink.
    pub written: Arc<Tally>,
}

/// A tally for each topic.
#[derive(Debug, Default)]
pub struct TopicTallies(Mutex<BTreeMap<String, Arc<Tally>>>);

impl TopicTallies {
    /// Returns the tally of a topic, which starts at 0.
    pub fn of(&self, topic: &str) -> Arc<Tally> {
        Arc::clone(self.0.lock().entry(topic.to_owned()).or_default())
    }

    /// Returns each topic with its count.
    pub fn counts(&self) -> Vec<(String, u64)> {
        let tallies = self.0.lock();
        tallies
            .iter()
            .map(|(topic, tally)| (topic.clone(), tally.count()))
            .collect()
    }
}

/// A count, and when it last grew.
#[derive(Debug, Default)]
pub struct Tally {
    count: AtomicU64,
    last_ms: AtomicI64,
}

impl Tally {
    /// Counts one more.
    pub fn add(&self, now_ms: i64) {
        self.count.fetch_add(1, Relaxed);
        self.last_ms.store(now_ms, Relaxed);
    }

    /// The count so far.
    pub fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }

    /// 0 before the first one.
    pub fn last_ms(&self) -> i64 {
        self.last_ms.load(Relaxed)
    }
}
