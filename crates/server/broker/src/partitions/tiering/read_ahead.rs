//! Pure: how far a reader may read ahead.
//!
//! A distant store needs many requests at once. With a near one they only cost memory and CPU time,
//! on both sides.
use std::time::{Duration, Instant};

const MIN_BYTES: u64 = 16 << 20;
const MAX_BYTES: u64 = 96 << 20;
/// Bytes of read-ahead for each millisecond of an index read. It is generous, because a block takes
/// several times as long as an index.
const BYTES_PER_MS: u64 = 8 << 20;
/// After this time, a measured latency is replaced even by a longer one.
const LIFETIME: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct ReadAheadLimit {
    /// The shortest recent read of an index, and when it ended. Longer reads have queued after
    /// blocks, so they do not show the store's distance.
    min_latency: Option<(Duration, Instant)>,
}

impl ReadAheadLimit {
    pub(super) fn note_index_read(&mut self, begun: Instant, now: Instant) {
        let latency = now - begun;
        if self
            .min_latency
            .is_none_or(|(min, at)| latency <= min || now - at >= LIFETIME)
        {
            self.min_latency = Some((latency, now));
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.min_latency
            .map_or(0, |(min, _)| min.as_millis() as u64 * BYTES_PER_MS)
            .clamp(MIN_BYTES, MAX_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_follows_the_shortest_recent_latency() {
        let mut limit = ReadAheadLimit::default();
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        for (begun, latency, mib) in [
            (0, 50, 96),
            (100, 5, 40),
            (200, 1, 16),
            (300, 50, 16),
            (2200, 50, 96),
        ] {
            limit.note_index_read(at(begun), at(begun + latency));
            assert_eq!(limit.bytes(), mib << 20);
        }
    }
}
