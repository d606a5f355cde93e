//! Keeps background work on the disks to a rate that can change at any time.
use crate::context::{NodeContext, live_settings};
use std::time::Duration;
use tokio::time::Instant;

/// A chunk of work is the rate divided by this, and at most [`MAX_CHUNK_BYTES`].
const CHUNKS_PER_SECOND: u64 = 8;
const MAX_CHUNK_BYTES: u32 = 1 << 20;
/// Maximum time until a waiting task notices a changed rate.
const MAX_SLEEP: Duration = Duration::from_millis(250);
/// Shorter pauses are saved up, because a task does not wake as precisely.
const MIN_SLEEP: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(crate) struct RateLimiter {
    /// The setting with the bytes per second.
    key: &'static str,
    /// Bytes that were moved and that the rate has not paid for.
    debt: f64,
    paid_at: Instant,
}

impl RateLimiter {
    pub(crate) fn new(key: &'static str) -> Self {
        Self {
            key,
            debt: 0.0,
            paid_at: Instant::now(),
        }
    }

    /// Waits until the rate has paid for all bytes so far, and is not 0. Returns the size for the
    /// next chunk of work.
    pub(crate) async fn next_chunk(&mut self, node: &NodeContext) -> u32 {
        loop {
            let rate = live_settings::number(node, self.key);
            match self.pause(rate, Instant::now()) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => {
                    return u32::try_from(rate / CHUNKS_PER_SECOND)
                        .unwrap_or(u32::MAX)
                        .clamp(1, MAX_CHUNK_BYTES);
                }
            }
        }
    }

    pub(crate) fn charge(&mut self, bytes: u64) {
        self.debt += bytes as f64;
    }

    /// Returns how long to sleep before checking again, or `None` if work may go on. Idle time
    /// earns no credit.
    fn pause(&mut self, rate: u64, now: Instant) -> Option<Duration> {
        let elapsed = now.saturating_duration_since(std::mem::replace(&mut self.paid_at, now));
        self.debt = (self.debt - elapsed.as_secs_f64() * rate as f64).max(0.0);
        let left = Duration::try_from_secs_f64(self.debt / rate as f64).unwrap_or(MAX_SLEEP);
        Some(left.min(MAX_SLEEP)).filter(|pause| *pause >= MIN_SLEEP)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_average_is_the_rate() {
        for (steps, bytes, rate, expected_ms) in [
            (10, 1000, 1000, 10_000),
            (10_000, 1, 1000, 10_000),
            (1000, 1 << 20, u64::MAX, 0),
        ] {
            let mut limiter = RateLimiter::new("");
            let start = limiter.paid_at;
            let mut now = limiter.paid_at;
            for _ in 0..steps {
                limiter.charge(bytes);
                while let Some(pause) = limiter.pause(rate, now) {
                    now += pause;
                }
            }
            assert!(
                (now - start).abs_diff(Duration::from_millis(expected_ms)) <= MIN_SLEEP,
                "{:?}",
                now - start
            );
        }
    }

    #[test]
    fn a_rate_of_zero_waits_and_a_higher_one_ends_the_pause() {
        let mut limiter = RateLimiter::new("");
        let now = limiter.paid_at;
        assert_eq!(limiter.pause(0, now), Some(MAX_SLEEP));
        limiter.charge(1000);
        assert_eq!(
            [0, 1, 1 << 30].map(|rate| limiter.pause(rate, now)),
            [Some(MAX_SLEEP), Some(MAX_SLEEP), None]
        );
    }
}
