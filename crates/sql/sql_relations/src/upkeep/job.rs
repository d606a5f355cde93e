//! Runs one job of the upkeep in rounds.
use super::problems::{Problem, Problems};
use crate::running::Relations;
use query::Result;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::time::{Instant, sleep};

const MIN_PAUSE: Duration = Duration::from_secs(1);
/// A statement can shorten the interval of a job.
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// A round that has met a problem is repeated after this time at the latest.
const RETRY_MS: i64 = 3_600_000;

pub(super) trait Job: Send + 'static {
    /// Completes the sentence "The server cannot ...".
    const PURPOSE: &'static str;

    /// Returns the time between the starts of two rounds.
    fn interval_ms(&self, relations: &Relations) -> i64;

    fn round(&mut self, relations: &Relations)
    -> impl Future<Output = Result<Vec<Problem>>> + Send;
}

pub(super) fn spawn(job: impl Job, relations: &Arc<Relations>, problems: &Arc<Problems>) {
    tokio::spawn(Box::pin(repeat(
        job,
        Arc::downgrade(relations),
        Arc::clone(problems),
    )));
}

async fn repeat<J: Job>(mut job: J, relations: Weak<Relations>, problems: Arc<Problems>) {
    let mut last_start: Option<Instant> = None;
    let mut max_interval_ms = i64::MAX;
    let mut has_failed = false;
    let mut interval = Duration::ZERO;
    loop {
        let remaining = last_start.map(|it| interval.saturating_sub(it.elapsed()));
        sleep(remaining.unwrap_or_default().clamp(MIN_PAUSE, MAX_PAUSE)).await;

        let Some(relations) = relations.upgrade() else {
            return;
        };
        let interval_ms = job.interval_ms(&relations).min(max_interval_ms);
        interval = Duration::from_millis(interval_ms.unsigned_abs());
        if !relations.connectors.is_active() || last_start.is_some_and(|it| it.elapsed() < interval)
        {
            continue;
        }

        last_start = Some(Instant::now());
        let outcome = Box::pin(job.round(&relations)).await;
        let is_done = outcome.as_ref().is_ok_and(Vec::is_empty);
        max_interval_ms = if is_done { i64::MAX } else { RETRY_MS };

        // A single failure is mostly a restart of a broker, or a relation that was just dropped.
        let had_failed = std::mem::replace(&mut has_failed, outcome.is_err());
        match outcome {
            Ok(found) => problems.replace(J::PURPOSE, found),
            Err(error) => {
                tracing::warn!("cannot {}: {error}", J::PURPOSE);
                if had_failed {
                    problems.replace(J::PURPOSE, vec![Problem::of_server(J::PURPOSE)]);
                }
            }
        }
    }
}
