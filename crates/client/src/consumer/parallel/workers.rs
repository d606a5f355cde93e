//! The settings of parallel processing.
use crate::{Backoff, FOREVER, attempts::RetryPolicy};
use std::{sync::Arc, time::Duration};

/// Which records are handled one after the other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Order {
    /// Those of a partition that have the same key. Records without a key have no order.
    #[default]
    Key,
    /// All records of a partition.
    Partition,
    /// No record waits for another one.
    Unordered,
}

/// The limits and the retries of [`Consumer::process`](crate::Consumer::process).
#[derive(Clone, Debug)]
#[must_use]
pub struct Workers {
    pub(super) calls: usize,
    pub(super) order: Order,
    pub(super) max_records: usize,
    pub(super) max_bytes: usize,
    pub(super) timeout: Duration,
    pub(super) drain_timeout: Duration,
    pub(super) commit_interval: Duration,
    pub(super) retries: RetryPolicy,
    pub(super) dead_letter_topic: Option<Arc<str>>,
}

impl Workers {
    /// At most this many calls run at once, for all partitions together. A record that waits for
    /// its next attempt does not count.
    pub fn new(calls: usize) -> Self {
        Self {
            calls,
            order: Order::default(),
            max_records: 100_000,
            max_bytes: 64 << 20,
            timeout: Duration::from_secs(60),
            drain_timeout: Duration::from_secs(10),
            commit_interval: Duration::from_secs(1),
            retries: RetryPolicy::default(),
            dead_letter_topic: None,
        }
    }

    /// Chooses which records wait for each other. The default is [`Order::Key`].
    pub fn order(self, order: Order) -> Self {
        Self { order, ..self }
    }

    /// Limits the unfinished records in memory. Each partition gets an equal share, and is paused
    /// after the batch that fills it. The default is 100,000.
    pub fn max_records(self, max_records: usize) -> Self {
        Self {
            max_records,
            ..self
        }
    }

    /// Limits the bytes of those records in the same way. The default is 64 MiB.
    pub fn max_bytes(self, max_bytes: usize) -> Self {
        Self { max_bytes, ..self }
    }

    /// A call that takes longer is cancelled, and is a failed attempt. The default is a minute.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets how long a stop or a rebalance waits for running calls before it cancels them. The
    /// default is 10 seconds.
    pub fn drain_timeout(self, timeout: Duration) -> Self {
        Self {
            drain_timeout: timeout.min(FOREVER),
            ..self
        }
    }

    /// Sets how often finished records are committed. The default is a second.
    pub fn commit_interval(self, interval: Duration) -> Self {
        Self {
            commit_interval: interval.min(FOREVER),
            ..self
        }
    }

    /// Sets the first and the longest pause between attempts. The defaults are 50 milliseconds and
    /// 5 seconds.
    pub fn backoff(mut self, initial: Duration, max: Duration) -> Self {
        self.retries.backoff = Backoff {
            initial,
            max: max.min(FOREVER),
        };
        self
    }

    /// Writes a record to this topic after so many failed attempts, and goes on with its key.
    /// Errors that are marked as [`Unavailable`](crate::Unavailable) do not count.
    ///
    /// By default, a record is repeated until it succeeds.
    pub fn dead_letters(mut self, topic: &str, max_attempts: u32) -> Self {
        self.dead_letter_topic = Some(topic.into());
        self.retries.max_attempts = Some(max_attempts);
        self
    }
}
