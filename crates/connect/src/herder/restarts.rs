//! When a failed connector or task starts again.
//!
//! Kafka Connect leaves it failed. Here it starts again after a pause, so a database that was
//! unavailable for a minute needs nobody. `errors.restart.delay.ms=-1` turns that off.

use crate::{Error, config_def::Config};
use std::time::{Duration, Instant};

/// When a failed task is started again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Restarts {
    /// `None` leaves failed tasks alone.
    first_delay: Option<Duration>,
    max_delay: Duration,
    failures: u32,
}

impl Restarts {
    /// Reads `errors.restart.delay.ms` and `errors.restart.delay.max.ms` of a connector.
    pub fn new(config: &Config) -> Self {
        let max_delay = config
            .millis("errors.restart.delay.max.ms")
            .unwrap_or(Duration::MAX);
        Self {
            first_delay: config.millis("errors.restart.delay.ms"),
            max_delay,
            failures: 0,
        }
    }

    /// Counts a failure, and returns the pause before the next start. A task that ran longer than
    /// the longest pause had recovered, so it begins with the shortest one again.
    pub fn failed_after(&mut self, ran: Duration) -> Option<Duration> {
        let first = self.first_delay?;
        self.failures = if ran > self.max_delay {
            1
        } else {
            self.failures.saturating_add(1)
        };
        Some(doubled(first, self.failures, self.max_delay))
    }
}

/// When one connector or task was started, and when it starts again if it has failed.
#[derive(Clone, Debug)]
pub(crate) struct RestartTimer {
    restarts: Restarts,
    started: Instant,
    due: Option<Instant>,
}

impl RestartTimer {
    pub(crate) fn new(restarts: Restarts, now: Instant) -> Self {
        Self {
            restarts,
            started: now,
            due: None,
        }
    }

    pub(crate) fn note_start(&mut self, now: Instant) {
        (self.started, self.due) = (now, None);
    }

    /// Plans the next start, and returns the text for the status.
    pub(crate) fn note_failure(
        &mut self,
        now: Instant,
        Cause {
            trace,
            allows_restart,
            restarts,
        }: Cause,
    ) -> String {
        self.restarts = Restarts {
            failures: self.restarts.failures,
            ..restarts.unwrap_or(self.restarts)
        };
        let pause = self
            .restarts
            .failed_after(now.saturating_duration_since(self.started))
            .filter(|_| allows_restart);
        self.due = pause.and_then(|pause| now.checked_add(pause));
        match pause {
            Some(pause) => connect_api::status::with_restart(&trace, pause),
            None => trace,
        }
    }

    pub(crate) fn due(&self) -> Option<Instant> {
        self.due
    }
}

/// Why a connector or task has failed.
#[derive(Debug)]
pub(crate) struct Cause {
    pub(crate) trace: String,
    pub(crate) allows_restart: bool,
    /// What the settings of this run say, once their references were looked up.
    pub(crate) restarts: Option<Restarts>,
}

impl From<Error> for Cause {
    fn from(error: Error) -> Self {
        Self {
            trace: error.trace(),
            allows_restart: error.allows_restart(),
            restarts: None,
        }
    }
}

/// Returns `first`, doubled for each attempt after the first one, but at most `longest`.
pub(crate) fn doubled(first: Duration, attempts: u32, longest: Duration) -> Duration {
    first
        .saturating_mul(2_u32.saturating_pow(attempts.saturating_sub(1)))
        .min(longest)
}

#[cfg(test)]
mod tests;
