//! Pure: decides how long to wait before the next attempt.
//!
//! The wait doubles with each failure, from `initial` up to `max`. It varies at random by a fifth,
//! so that clients that failed together do not all come back at the same time. The random number is
//! an argument, so equal arguments give equal waits.
//! Source: KIP-580.
use crate::Address;
use std::time::{Duration, Instant};

/// Pauses between attempts. They grow from `initial` to `max`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The pause after the first failure.
    pub initial: Duration,
    /// The maximum pause, before jitter.
    pub max: Duration,
}

const JITTER: f64 = 0.2;

impl Backoff {
    /// Returns the wait after this many failures (at least one). `random_fraction` is a random
    /// number in `0.0..1.0`.
    #[must_use]
    pub fn wait(&self, failures: u32, random_fraction: f64) -> Duration {
        let doublings = failures.saturating_sub(1).min(30);
        let base = self.initial.saturating_mul(1 << doublings).min(self.max);
        base.mul_f64(1.0 - JITTER + 2.0 * JITTER * random_fraction.clamp(0.0, 1.0))
            .min(self.max)
    }
}

/// The failed attempts to connect to a node. After each, the node is left alone for a while, and
/// who asks for it gets the last error.
#[derive(Debug)]
pub struct Failures<E> {
    count: u32,
    last: Option<Failure<E>>,
}

#[derive(Debug)]
struct Failure<E> {
    tried: Vec<Address>,
    rests_until: Instant,
    error: E,
}

impl<E> Default for Failures<E> {
    fn default() -> Self {
        Self {
            count: 0,
            last: None,
        }
    }
}

impl<E: Clone> Failures<E> {
    /// Records that nobody answered at these addresses. `random_fraction` is a random number in
    /// `0.0..1.0`.
    pub fn add(
        &mut self,
        tried: &[Address],
        error: E,
        now: Instant,
        backoff: Backoff,
        random_fraction: f64,
    ) {
        self.count += 1;
        let rests_until = now + backoff.wait(self.count, random_fraction);
        self.last = Some(Failure {
            tried: tried.to_vec(),
            rests_until,
            error,
        });
    }

    /// Returns the last error if these addresses are not to be tried yet. If the node has moved,
    /// they are new and can be tried.
    pub fn resting(&self, addresses: &[Address], now: Instant) -> Option<E> {
        let last = self.last.as_ref()?;
        (last.tried == addresses && now < last.rests_until).then(|| last.error.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_to_the_cap_and_wanders_by_a_fifth() {
        let backoff = Backoff {
            initial: Duration::from_millis(100),
            max: Duration::from_secs(1),
        };
        for (failures, random_fraction, ms) in [
            (1, 0.5, 100),
            (2, 0.5, 200),
            (3, 0.5, 400),
            (4, 0.5, 800),
            (5, 0.5, 1000),
            (u32::MAX, 0.5, 1000),
            (1, 0.0, 80),
            (1, 1.0, 120),
            (5, 0.0, 800),
            (5, 1.0, 1000),
            (0, 0.5, 100),
        ] {
            assert_eq!(
                backoff.wait(failures, random_fraction).as_millis(),
                ms,
                "{failures} {random_fraction}"
            );
        }
    }

    #[test]
    fn a_node_rests_after_each_failure_for_longer_but_not_after_it_moved() {
        let ms = Duration::from_millis;
        let address: [Address; 1] = ["a:1".parse().unwrap()];
        let moved: [Address; 1] = ["a:2".parse().unwrap()];
        let backoff = Backoff {
            initial: ms(50),
            max: ms(150),
        };
        let now = Instant::now();
        let mut failures = Failures::<usize>::default();
        assert_eq!(failures.resting(&address, now), None);

        for (error, rest) in [50, 100, 150, 150].into_iter().enumerate() {
            failures.add(&address, error, now, backoff, 0.5);
            for (after, expected) in [(0, Some(error)), (rest - 1, Some(error)), (rest, None)] {
                assert_eq!(
                    failures.resting(&address, now + ms(after)),
                    expected,
                    "{rest} {after}"
                );
            }
            assert_eq!(failures.resting(&moved, now), None);
        }
    }
}
