//! Keeps background work on the disks to a rate that can change at any time.
use super::live_settings;
use crate::context::NodeContext;
use std::time::Duration;
use tokio::time::Instant;

/// A step is what the rate gives in one such part of a second, within bounds.
const STEPS_PER_SECOND: u64 = 8;
const MAX_STEP_BYTES: u32 = 1 << 20;
/// Time after which a pause looks at the rate again.
const MAX_SLEEP: Duration = Duration::from_millis(250);
/// Shorter pauses are saved up, because a task does not wake as precisely.
const MIN_SLEEP: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(crate) struct Pace {
    /// The setting with the bytes per second.
    key: &'static str,
    /// Bytes that were moved and that the rate has not paid for.
    debt: f64,
    paid_at: Instant,
}

impl Pace {
    pub(crate) fn new(key: &'static str) -> Self {
        Self {
            key,
            debt: 0.0,
            paid_at: Instant::now(),
        }
    }

    /// Waits until the rate has paid for all steps so far, and is not 0. Returns how many bytes the next one should have.
    pub(crate) async fn next_step(&mut self, node: &NodeContext) -> u32 {
        loop {
            let rate = live_settings::number(node, self.key);
            match self.pause(rate, Instant::now()) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => {
                    return u32::try_from(rate / STEPS_PER_SECOND)
                        .unwrap_or(u32::MAX)
                        .clamp(1, MAX_STEP_BYTES);
                }
            }
        }
    }

    pub(crate) fn charge(&mut self, bytes: u64) {
        self.debt += bytes as f64;
    }

    /// How long to wait before another look. Time without work is not saved up.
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
            let mut pace = Pace::new("");
            let start = pace.paid_at;
            let mut now = pace.paid_at;
            for _ in 0..steps {
                pace.charge(bytes);
                while let Some(pause) = pace.pause(rate, now) {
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
        let mut pace = Pace::new("");
        let now = pace.paid_at;
        assert_eq!(pace.pause(0, now), Some(MAX_SLEEP));
        pace.charge(1000);
        assert_eq!(
            [0, 1, 1 << 30].map(|rate| pace.pause(rate, now)),
            [Some(MAX_SLEEP), Some(MAX_SLEEP), None]
        );
    }
}
