use std::{
    mem,
    time::{Duration, Instant},
};

/// Kafka's dashboards expect that quantiles and rates are about the last minute.
const WINDOW: Duration = Duration::from_secs(60);

/// Earlier values of a number that grows, so that a scrape can report the recent change: that of
/// the last one to two minutes, or at first since the start.
#[derive(Debug)]
pub struct Recent<T> {
    older: (T, Instant),
    newer: (T, Instant),
}

impl<T: Clone + Default> Recent<T> {
    /// Returns an empty history that begins at `start`.
    pub fn since(start: Instant) -> Self {
        Self {
            older: (T::default(), start),
            newer: (T::default(), start),
        }
    }

    /// Returns the earlier value to subtract from `value`, which is the value at `now`, and how
    /// long ago it was.
    pub fn base(&mut self, now: Instant, value: &T) -> (&T, Duration) {
        if now.saturating_duration_since(self.newer.1) >= WINDOW {
            self.older = mem::replace(&mut self.newer, (value.clone(), now));
        }
        (&self.older.0, now.saturating_duration_since(self.older.1))
    }
}

impl Recent<u64> {
    /// Returns the history of a count that is first seen now.
    pub fn from_count(now: Instant, count: u64) -> Self {
        Self {
            older: (count, now),
            newer: (count, now),
        }
    }

    /// Returns by how much a count has recently grown in a second.
    pub fn rate(&mut self, now: Instant, count: u64) -> f64 {
        let (earlier, time) = self.base(now, &count);
        count.saturating_sub(*earlier) as f64 / time.as_secs_f64().max(1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_base_follows_one_to_two_windows_behind() {
        let start = Instant::now();
        let mut recent = Recent::since(start);
        for (second, base, ago) in [
            (0, 0, 0),
            (59, 0, 59),
            (60, 0, 60),
            (119, 0, 119),
            (120, 60, 60),
            (179, 60, 119),
            (900, 120, 780),
        ] {
            let found = recent.base(start + Duration::from_secs(second), &second);
            assert_eq!(found, (&base, Duration::from_secs(ago)), "{second}");
        }
    }
}
