//! Decides when to refresh metadata from another broker.
//!
//! A broker that has lost its controllers still answers, but with old metadata. One response does
//! not show that. This is suspicious:
//!
//! - Somebody asks again before the metadata is old, because something was missing, and the
//!   response has no news.
//! - The broker names a coordinator that does not answer as one.
//!
//! Then the client asks another broker. It does so at most once per pause, so that waiting for a
//! topic that does not exist costs little.
//!
//! This module has no clock and no connection, and does not choose the other broker.
use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(crate) struct StalenessCheck {
    is_raised: bool,
    last_response: Option<Instant>,
    rests_until: Option<Instant>,
}

impl StalenessCheck {
    /// Records a response with metadata. `max_age` is the age at which the client normally asks
    /// again.
    pub(crate) fn on_response(&mut self, now: Instant, is_news: bool, max_age: Duration) {
        let is_early = self.last_response.is_some_and(|last| now < last + max_age);
        self.is_raised = !is_news && (self.is_raised || is_early);
        self.last_response = Some(now);
    }

    /// Announces a request that is early although nothing is missing.
    pub(crate) fn expect_no_news(&mut self) {
        self.last_response = None;
    }

    pub(crate) fn raise(&mut self) {
        self.is_raised = true;
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.is_raised && self.rests_until.is_none_or(|until| until <= now)
    }

    /// Records that another broker was asked. The next change is not before `until`.
    pub(crate) fn rest(&mut self, until: Instant) {
        self.is_raised = false;
        self.rests_until = Some(until);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_without_news_for_who_asks_early_is_doubted() {
        const MAX_AGE: Duration = Duration::from_millis(100);
        let news = true;
        let old = false;
        for (received, expected) in [
            (vec![(0, news)], false),
            (vec![(0, old)], false),
            (vec![(0, news), (10, news)], false),
            (vec![(0, news), (10, old)], true),
            (vec![(0, news), (10, old), (20, news)], false),
            (vec![(0, news), (100, old), (200, old)], false),
            (vec![(0, news), (10, old), (200, old)], true),
        ] {
            let start = Instant::now();
            let mut doubt = StalenessCheck::default();
            for (ms, is_news) in &received {
                doubt.on_response(start + Duration::from_millis(*ms), *is_news, MAX_AGE);
            }
            assert_eq!(doubt.is_due(start), expected, "{received:?}");
        }
    }

    #[test]
    fn only_an_announced_request_may_be_early_without_news() {
        let now = Instant::now();
        let max_age = Duration::from_secs(300);
        let mut doubt = StalenessCheck::default();
        doubt.on_response(now, true, max_age);
        doubt.expect_no_news();
        for is_due in [false, true] {
            doubt.on_response(now, false, max_age);
            assert_eq!(doubt.is_due(now), is_due);
        }
    }

    #[test]
    fn it_is_left_once_per_rest() {
        let now = Instant::now();
        let until = now + Duration::from_millis(10);
        let mut doubt = StalenessCheck::default();
        doubt.raise();
        assert!(doubt.is_due(now));
        doubt.rest(until);
        assert!(!doubt.is_due(until));
        doubt.raise();
        assert_eq!([now, until].map(|at| doubt.is_due(at)), [false, true]);
    }
}
