//! Pure: spreads reading and writing over time (`log.cleaner.io.max.bytes.per.second`).
use std::time::{Duration, Instant};

/// Longest time that a batch is paid for with. So nothing overflows if the rate is next to nothing.
const MAX_PAUSE: Duration = Duration::from_secs(24 * 3600);

/// Shorter pauses are saved up, because a thread does not wake as precisely.
const MIN_PAUSE: Duration = Duration::from_millis(20);

/// What all cleaner threads have read and written, as the time at which that much is allowed.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    allowed_at: Option<Instant>,
}

impl Throttle {
    /// Takes note of bytes that are read or written. Returns how long to wait first. A rate of 0 or
    /// less is no limit.
    pub(super) fn pause(&mut self, now: Instant, bytes: usize, bytes_per_second: f64) -> Duration {
        if bytes_per_second <= 0.0 {
            return Duration::ZERO;
        }
        let seconds = bytes as f64 / bytes_per_second;
        let time =
            Duration::try_from_secs_f64(seconds).map_or(MAX_PAUSE, |time| time.min(MAX_PAUSE));
        let allowed_at = self.allowed_at.map_or(now, |at| at.max(now)) + time;
        self.allowed_at = Some(allowed_at);
        Some(allowed_at - now)
            .filter(|pause| *pause >= MIN_PAUSE)
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Waits as long as it is told to before each of `count` batches. Returns how long all of them
    /// took.
    fn time_for(count: usize, bytes: usize, bytes_per_second: f64) -> Duration {
        let mut throttle = Throttle::default();
        let start = Instant::now();
        let mut now = start;
        for _ in 0..count {
            now += throttle.pause(now, bytes, bytes_per_second);
        }
        now - start
    }

    #[test]
    fn the_average_is_the_rate() {
        for (count, bytes, bytes_per_second, expected_ms) in [
            (10, 1000, 1000.0, 10_000),
            (1000, 10, 1000.0, 10_000),
            (1000, 10, f64::MAX, 0),
            (1000, 10, f64::INFINITY, 0),
            (1000, 10, 0.0, 0),
            (1000, 10, -1.0, 0),
        ] {
            let time = time_for(count, bytes, bytes_per_second);
            let expected = Duration::from_millis(expected_ms);
            assert!(
                time <= expected && time + MIN_PAUSE >= expected,
                "{time:?}, {expected:?}"
            );
        }
    }

    #[test]
    fn the_lowest_rate_has_a_longest_pause() {
        assert_eq!(time_for(2, 1, f64::MIN_POSITIVE), 2 * MAX_PAUSE);
    }

    #[test]
    fn idle_time_is_not_saved_up() {
        let mut throttle = Throttle::default();
        let start = Instant::now();
        assert_eq!(throttle.pause(start, 1000, 1000.0), Duration::from_secs(1));
        let later = start + Duration::from_secs(100);
        assert_eq!(throttle.pause(later, 1000, 1000.0), Duration::from_secs(1));
        // Two threads share the rate.
        assert_eq!(throttle.pause(later, 1000, 1000.0), Duration::from_secs(2));
    }
}
