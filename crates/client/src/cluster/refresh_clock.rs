use crate::{Backoff, Config, FOREVER};
use std::time::{Duration, Instant};

/// Decides when to refresh metadata: when somebody needs it or when it is old, but not more often
/// than the back-off allows.
#[derive(Debug)]
pub(crate) struct RefreshClock {
    last: Instant,
    wanted: bool,
    max_age: Duration,
    backoff: Backoff,
    pause: Duration,
    failures: u32,
}

impl RefreshClock {
    pub(crate) fn new(now: Instant, config: &Config) -> Self {
        let Config {
            metadata_max_age,
            backoff,
            ..
        } = *config;
        let max_age = metadata_max_age.min(FOREVER);
        Self {
            last: now,
            wanted: false,
            max_age,
            backoff,
            pause: backoff.initial,
            failures: 0,
        }
    }

    pub(crate) fn want(&mut self) {
        self.wanted = true;
    }

    /// Returns the time of the last response or failure.
    pub(crate) fn last(&self) -> Instant {
        self.last
    }

    pub(crate) fn due_at(&self) -> Instant {
        self.last
            + if self.wanted {
                self.pause
            } else {
                self.max_age
            }
    }

    /// Records the end of a request. Without a response, metadata is still needed.
    /// `random_fraction` is a random number in `0.0..1.0`.
    pub(crate) fn done(&mut self, now: Instant, is_answered: bool, random_fraction: f64) {
        self.last = now;
        self.wanted = !is_answered;
        self.failures = if is_answered { 0 } else { self.failures + 1 };
        self.pause = if is_answered {
            self.backoff.initial
        } else {
            self.backoff.wait(self.failures, random_fraction)
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_is_asked_for_on_demand_and_less_often_while_nobody_answers() {
        let start = Instant::now();
        let backoff = Backoff {
            initial: Duration::from_millis(100),
            max: Duration::from_millis(300),
        };
        let config = Config {
            backoff,
            metadata_max_age: Duration::from_millis(1000),
            ..Config::new(Vec::new())
        };
        let mut clock = RefreshClock::new(start, &config);
        let due = |clock: &RefreshClock| (clock.due_at() - start).as_millis();
        assert_eq!(due(&clock), 1000);
        clock.want();
        assert_eq!(due(&clock), 100);
        for pause in [100, 200, 300, 300] {
            clock.done(start, false, 0.5);
            assert_eq!(due(&clock), pause);
        }

        clock.done(start, true, 0.5);
        assert_eq!(due(&clock), 1000);
        clock.want();
        assert_eq!(due(&clock), 100);
    }
}
