//! A circuit breaker: decides when replication avoids a failing bucket.
use std::time::{Duration, Instant};

/// So many failures in a row open the breaker.
const MAX_FAILURES: u32 = 3;
/// After one failure, this is enough to get past the records of a lost object.
const SHORT_PAUSE: Duration = Duration::from_secs(1);
/// The time between two attempts while the breaker is open.
const LONG_PAUSE: Duration = Duration::from_secs(10);
/// An outage counts as over when nothing has failed for so long, even if nothing was tried.
const QUIET_PERIOD: Duration = Duration::from_secs(30);

/// The recent failures of uploads, or of the downloads of one leader's objects.
#[derive(Clone, Copy, Debug, Default)]
pub struct Breaker(Option<Outage>);

#[derive(Clone, Copy, Debug)]
struct Outage {
    failures: u32,
    first_failure: Instant,
    last_failure: Instant,
}

impl Breaker {
    /// Records a failed transfer or probe.
    pub fn record_failure(&mut self, now: Instant) {
        let before = self.outage(now);
        self.0 = Some(Outage {
            failures: before.map_or(1, |outage| outage.failures.saturating_add(1)),
            first_failure: before.map_or(now, |outage| outage.first_failure),
            last_failure: now,
        });
    }

    /// Records a transfer of records, which ends an outage.
    pub fn record_success(&mut self) {
        self.0 = None;
    }

    /// Allows one more attempt. The outage goes on if that fails, because a bucket can be fast
    /// enough for a probe and too slow for records.
    pub fn record_passed_probe(&mut self) {
        if let Some(outage) = &mut self.0 {
            outage.failures = outage.failures.min(MAX_FAILURES - 1);
        }
    }

    /// Whether the bucket is avoided.
    pub fn is_open(&self, now: Instant) -> bool {
        self.outage(now)
            .is_some_and(|outage| outage.failures >= MAX_FAILURES)
    }

    /// Whether the pause after the last failure is over.
    pub fn may_retry(&self, now: Instant) -> bool {
        let pause = if self.is_open(now) {
            LONG_PAUSE
        } else {
            SHORT_PAUSE
        };
        self.0
            .is_none_or(|outage| now >= outage.last_failure + pause)
    }

    /// Returns for how long all transfers have failed, while the breaker is open.
    pub fn open_for(&self, now: Instant) -> Option<Duration> {
        let outage = self.0.filter(|_| self.is_open(now))?;
        Some(outage.last_failure - outage.first_failure)
    }

    fn outage(&self, now: Instant) -> Option<Outage> {
        self.0
            .filter(|outage| now < outage.last_failure + QUIET_PERIOD)
    }
}
