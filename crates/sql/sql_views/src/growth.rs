//! Pure: measures how fast the state of a worker grows.
//!
//! The samples are committed with its offsets, so they outlast restarts, and every server has them.
use serde::{Deserialize, Serialize};

/// The rate covers between one and two such periods, so that a busy afternoon is no trend.
const PERIOD_MS: i64 = 24 * 3_600_000;

/// A shorter time says nothing.
const MIN_SPAN_MS: i64 = 10_000;

/// Earlier sizes of the state, from the end of the backfill on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    older: Sample,
    newer: Sample,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Sample {
    ms: i64,
    bytes: i64,
}

impl Growth {
    /// Takes note of the present size.
    pub(crate) fn sampled(known: Option<Self>, bytes: i64, now_ms: i64) -> Self {
        let newer = Sample { ms: now_ms, bytes };
        match known {
            None => Self {
                older: newer,
                newer,
            },
            Some(known) if now_ms - known.newer.ms < PERIOD_MS => known,
            Some(known) => Self {
                older: known.newer,
                newer,
            },
        }
    }

    /// Returns the time over which the rate is measured.
    pub fn span_ms(self, now_ms: i64) -> i64 {
        now_ms - self.older.ms
    }

    /// Returns the rate, given the present size. It is negative if the state shrinks.
    pub fn bytes_per_day(self, bytes: i64, now_ms: i64) -> i64 {
        const DAY_MS: f64 = 86_400_000.0;
        match self.span_ms(now_ms) {
            ..MIN_SPAN_MS => 0,
            span_ms => ((bytes - self.older.bytes) as f64 * DAY_MS / span_ms as f64) as i64,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_falls_to_zero_when_the_state_levels_off() {
        let mut growth = None;
        let mut rates = Vec::new();
        for (day, bytes) in (0..).zip([1000, 1500, 2000, 2000]) {
            let sampled = Growth::sampled(growth, bytes, day * PERIOD_MS);
            rates.push(sampled.bytes_per_day(bytes, day * PERIOD_MS));
            growth = Some(sampled);
        }
        assert_eq!(rates, [0, 500, 500, 0]);
    }
}
