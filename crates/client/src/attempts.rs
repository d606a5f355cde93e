//! Pure: decides whether the call for one record is repeated after a failure.
//!
//! [`Consumer::process`](crate::Consumer::process) and the async operators of the Streams library
//! share these rules.
use crate::Backoff;
use std::{
    error::Error,
    fmt,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

/// If so many records time out without a success in between, the service hangs.
const TIMEOUTS_OF_AN_OUTAGE: u32 = 10;

/// Any error of a program's own function.
pub type BoxError = Box<dyn Error + Send + Sync>;

/// Marks an error as an outage, such as a service that is down. The record is not at fault, so it
/// is never skipped or sent to a dead letter queue.
///
/// The mark is also found inside other errors, such as those of `anyhow`.
#[derive(Debug)]
pub struct Unavailable(OutageMark);

/// The source of each [`Unavailable`]. Transparent wrappers hide the type of the error that they
/// wrap, but not that of its source.
#[derive(Debug)]
struct OutageMark(BoxError);

impl Unavailable {
    /// Marks an error as not being the fault of the record.
    pub fn new(cause: impl Into<BoxError>) -> Self {
        Self(OutageMark(cause.into()))
    }

    /// Whether an error or one of its causes has the mark.
    pub fn marks(error: &(dyn Error + 'static)) -> bool {
        std::iter::successors(Some(error), |&error| error.source())
            .any(|error| error.is::<OutageMark>())
    }
}

impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(OutageMark(cause)) = self;
        cause.fmt(f)
    }
}

impl Error for Unavailable {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&self.0)
    }
}

impl fmt::Display for OutageMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("this counts as an outage")
    }
}

impl Error for OutageMark {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source()
    }
}

/// How often and how soon a failed call is repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RetryPolicy {
    /// The pauses between attempts. By default, they grow from 50 milliseconds to 5 seconds.
    pub backoff: Backoff,
    /// The number of failures after which a record is given up. Outages do not count.
    pub max_attempts: Option<u32>,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        let backoff = Backoff {
            initial: Duration::from_millis(50),
            max: Duration::from_secs(5),
        };
        Self {
            backoff,
            max_attempts: None,
        }
    }
}

/// The failed attempts for one record.
#[derive(Clone, Copy, Debug, Default)]
pub struct Attempts {
    failures: u32,
    outages: u32,
}

impl Attempts {
    /// Counts a failure. Returns the pause before the next attempt, or `None` if the record is
    /// given up. `random_fraction` is a random number in `0.0..1.0`.
    pub fn fail(
        &mut self,
        policy: &RetryPolicy,
        error: &(dyn Error + 'static),
        random_fraction: f64,
    ) -> Option<Duration> {
        if Unavailable::marks(error) {
            self.outages = self.outages.saturating_add(1);
        } else {
            self.failures = self.failures.saturating_add(1);
            if policy.max_attempts.is_some_and(|max| self.failures >= max) {
                return None;
            }
        }
        Some(policy.backoff.wait(self.count(), random_fraction))
    }

    /// Returns the number of failed attempts, including outages.
    pub fn count(&self) -> u32 {
        self.failures.saturating_add(self.outages)
    }
}

/// Tells a service that hangs from single records that take too long.
#[derive(Debug, Default)]
pub struct Timeouts {
    records_in_a_row: AtomicU32,
}

impl Timeouts {
    /// Notes that a call has succeeded.
    pub fn reset(&self) {
        self.records_in_a_row.store(0, Ordering::Relaxed);
    }

    /// Returns the error for a timeout after the `earlier` attempts of its record.
    pub fn error(&self, earlier: Attempts, message: String) -> BoxError {
        let new_records = u32::from(earlier.failures == 0);
        let before = self
            .records_in_a_row
            .fetch_add(new_records, Ordering::Relaxed);
        if before.saturating_add(new_records) >= TIMEOUTS_OF_AN_OUTAGE {
            Unavailable::new(message).into()
        } else {
            message.into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_of_many_records_are_an_outage_until_a_call_succeeds() {
        let timeouts = Timeouts::default();
        let is_outage = || Unavailable::marks(&*timeouts.error(Attempts::default(), String::new()));
        assert_eq!((1..100).find(|_| is_outage()), Some(TIMEOUTS_OF_AN_OUTAGE));
        timeouts.reset();
        assert!(!is_outage());
    }

    #[test]
    fn outages_use_up_no_attempts_however_they_are_wrapped() {
        let outage = || Unavailable::new("away");
        let errors: [BoxError; 6] = [
            "refused".into(),
            outage().into(),
            anyhow::Error::new(outage()).into(),
            anyhow::Error::new(outage()).context("billing").into(),
            std::io::Error::other(outage()).into(),
            "refused".into(),
        ];
        let policy = RetryPolicy {
            max_attempts: Some(2),
            ..RetryPolicy::default()
        };
        let mut attempts = Attempts::default();
        let pauses = errors.map(|error| {
            attempts
                .fail(&policy, &*error, 0.5)
                .map(|pause| pause.as_millis())
        });
        assert_eq!(
            pauses,
            [Some(50), Some(100), Some(200), Some(400), Some(800), None]
        );
    }
}
