//! Pure: what a task reports about its work, and when its connection counts as silent.

use crate::{Error, Result, managed::TableStatus};
use std::time::{Duration, Instant};

/// A task that has not heard from its other system for this long is not healthy.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// The facts that the status and the metrics of each task show. `None` means unknown, never zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// When the other system last responded, with or without records.
    pub last_contact: Option<Instant>,
    /// The time that the task lets pass between two requests on purpose. It does not count as
    /// silence.
    pub contact_interval: Duration,
    /// How many records wait to be read.
    pub lag_records: Option<u64>,
    /// How many bytes wait to be read.
    pub lag_bytes: Option<u64>,
    /// How far the task is behind its source in time.
    pub lag_time: Option<Duration>,
    /// How many records this task has dropped by itself, because a setting says so. Those that the
    /// worker skips are not among them.
    pub dropped_records: u64,
    /// What people should know although the task goes on, such as a guess that it has made.
    pub warnings: Vec<String>,
    /// Further numbers, by names such as `snapshot_remaining_tables`.
    pub gauges: Vec<(&'static str, u64)>,
    /// What somebody must act on at once, with the remedy. It makes the task unhealthy.
    pub urgent: Vec<String>,
    /// The tables of a source or a sink of SQL. One that has stopped makes the task unhealthy.
    pub tables: Vec<TableStatus>,
}

impl Progress {
    /// Returns for how long the other system has been silent, if that is too long.
    pub fn silence(&self, now: Instant) -> Option<Duration> {
        let silence = now.saturating_duration_since(self.last_contact?);
        (silence >= self.contact_interval.saturating_add(SILENCE_TIMEOUT)).then_some(silence)
    }

    /// Fails with a retriable error if `peer` has been silent for too long. The task then drops its
    /// connection.
    ///
    /// Call it only after a read has timed out, because a task that was paused has not listened.
    pub fn check_silence(&self, now: Instant, peer: &str) -> Result<()> {
        let Some(silence) = self.silence(now) else {
            return Ok(());
        };
        Err(Error::retriable(format!(
            "{peer} has sent nothing for {} s",
            silence.as_secs()
        )))
    }
}
