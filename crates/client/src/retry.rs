use crate::{Backoff, Config, Error, future::BoxFuture};
use std::time::{Duration, Instant};

/// The attempts of one call: counts failures and decides whether to try again.
#[derive(Debug)]
pub(crate) struct Retry {
    backoff: Backoff,
    started: Instant,
    timeout: Duration,
    failures: u32,
}

impl Retry {
    pub(crate) fn new(config: &Config) -> Self {
        Self::within(config, config.api_timeout)
    }

    pub(crate) fn within(config: &Config, timeout: Duration) -> Self {
        Self {
            backoff: config.backoff,
            started: Instant::now(),
            timeout,
            failures: 0,
        }
    }

    /// Returns how much time is left for the next attempt.
    pub(crate) fn remaining(&self) -> Duration {
        self.timeout.saturating_sub(self.started.elapsed())
    }

    /// Waits before the next attempt. Returns the error if another attempt cannot help or the time
    /// is up.
    pub(crate) async fn after(&mut self, error: Error) -> Result<(), Error> {
        if !error.is_retriable() {
            return Err(error);
        }
        self.failures += 1;

        let wait = self.backoff.wait(self.failures, rand::random());
        if wait < self.remaining() {
            tracing::debug!(%error, ?wait, "will try again");
            tokio::time::sleep(wait).await;
            // An attempt without any time left would replace the real error with a timeout.
            if !self.remaining().is_zero() {
                return Ok(());
            }
        }

        Err(match self.failures {
            1 => error,
            _ => Error::GaveUp {
                after: self.started.elapsed(),
                last: Box::new(error),
            },
        })
    }
}

/// Runs `doing`. Fails if that takes longer than `limit`.
pub(crate) async fn within<T>(
    limit: Duration,
    what: &str,
    doing: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let late = |_| {
        Err(Error::Awaited {
            what: what.to_owned(),
        })
    };
    tokio::time::timeout(limit, doing)
        .await
        .unwrap_or_else(late)
}

/// Runs `doing` in a task of its own, so that it is completed even if the caller is dropped.
pub(crate) async fn run_in_background<T: Send + 'static>(
    doing: BoxFuture<'static, Result<T, Error>>,
) -> Result<T, Error> {
    match tokio::spawn(doing).await {
        Ok(result) => result,
        Err(ended) if ended.is_panic() => std::panic::resume_unwind(ended.into_panic()),
        Err(_) => Err(Error::Awaited {
            what: "a task of a runtime that has ended".to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn nothing_is_tried_when_the_wait_took_all_the_time() {
        let wait = Duration::from_millis(1);
        let config = Config {
            backoff: Backoff {
                initial: wait,
                max: wait,
            },
            ..Config::new(Vec::new())
        };

        let mut retry = Retry::within(&config, 5 * wait);
        let failed = Error::Awaited {
            what: "an answer".to_owned(),
        };

        // The thread is away for longer than the call may last.
        let away = async || std::thread::sleep(10 * wait);
        let (next, ()) = tokio::join!(retry.after(failed), away());
        assert!(matches!(next, Err(Error::Awaited { .. })), "{next:?}");
    }
}
