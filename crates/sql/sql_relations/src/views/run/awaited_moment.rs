//! Pure: limits for how long all statements together wait for a view that lags.
use incremental::Coverage;
use std::time::{Duration, Instant};

/// The oldest moment that a view has not reached, and when a statement first waited for it.
#[derive(Default)]
pub(crate) struct AwaitedMoment(Option<(Coverage, Instant)>);

impl AwaitedMoment {
    /// Notes that a statement waits, and returns for how long the view has been known to lag.
    pub(crate) fn note(&mut self, reached: &Coverage, wanted: &Coverage, now: Instant) -> Duration {
        self.0.take_if(|(moment, _)| !reached.is_behind(moment));
        let (_, since) = self.0.get_or_insert_with(|| (wanted.clone(), now));
        now.duration_since(*since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use incremental::Cut;

    fn at(offset: i64) -> Coverage {
        let mut coverage = Coverage::default();
        coverage.set("log", 0, Cut::at(offset));
        coverage
    }

    #[test]
    fn the_time_starts_anew_only_when_the_view_has_reached_the_first_moment() {
        let start = Instant::now();
        let mut awaited = AwaitedMoment::default();
        let mut lag = |reached: i64, wanted: i64, seconds: u64| {
            let now = start + Duration::from_secs(seconds);
            awaited.note(&at(reached), &at(wanted), now).as_secs()
        };

        assert_eq!(lag(1, 100, 0), 0);
        assert_eq!(lag(99, 200, 60), 60);
        assert_eq!(lag(100, 300, 70), 0);
        assert_eq!(lag(200, 300, 75), 5);
    }
}
