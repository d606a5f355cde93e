//! Throttles a tool to a rate in records per second. A negative rate is unlimited, and at zero
//! nothing is sent.
use std::time::{Duration, Instant};

/// Delays a sender that is ahead of its rate.
#[derive(Debug)]
pub struct Throttler {
    started: Instant,
    per_second: f64,
}

impl Throttler {
    /// Creates a throttler for a sender that began at `started`.
    pub fn new(started: Instant, per_second: f64) -> Self {
        Self {
            started,
            per_second,
        }
    }

    /// Waits while `sent` records are more than there should be by now.
    pub async fn wait_if_ahead(&self, sent: u64) {
        if self.per_second == 0.0 {
            return std::future::pending().await;
        }
        let wait = self.early_by(sent, self.started.elapsed());
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }

    fn early_by(&self, sent: u64, elapsed: Duration) -> Duration {
        if self.per_second < 0.0 {
            return Duration::ZERO;
        }
        let due =
            Duration::try_from_secs_f64(sent as f64 / self.per_second).unwrap_or(Duration::MAX);
        due.saturating_sub(elapsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_early_waits() {
        for (per_second, sent, elapsed_ms, wait_ms) in [
            (-1.0, 1000, 0, 0),
            (10.0, 5, 400, 100),
            (10.0, 5, 500, 0),
            (10.0, 5, 900, 0),
            (0.5, 1, 500, 1500),
        ] {
            let throttler = Throttler::new(Instant::now(), per_second);
            let found = throttler.early_by(sent, Duration::from_millis(elapsed_ms));
            assert_eq!(
                found,
                Duration::from_millis(wait_ms),
                "{per_second} {sent} {elapsed_ms}"
            );
        }
    }
}
