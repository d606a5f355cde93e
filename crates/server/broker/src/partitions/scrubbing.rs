//! Runs the storage's scrubber at its rate, and has what it finds repaired.
//!
//! A follower asks its leader for the damaged records. A leader with damage has another in-sync
//! replica lead, and then does the same. Without another replica, the damage stays in the log, in
//! the metrics and in `mainstem doctor`.
use super::{rate_limiter::RateLimiter, replicas::Fetchers};
use crate::context::{NodeContext, live_settings, tasks};
use std::{sync::Arc, time::Duration};
use storage::LogManager;
use tokio::time::Instant;

const RATE: &str = "mainstem.scrubber.bytes.per.second";
/// Time between two looks whether a pass is due.
const IDLE: Duration = Duration::from_secs(1);
/// A sole controller can repair its metadata log only while it runs.
const MAX_METADATA_INTERVAL: Duration = Duration::from_secs(3600);
/// Less is not worth a seek.
const MIN_STEP_BYTES: u32 = 256 << 10;

/// Runs until it is aborted.
pub(crate) async fn run(node: Arc<NodeContext>, storage: Arc<LogManager>, fetchers: Arc<Fetchers>) {
    tokio::time::sleep(node.config.log.log_initial_task_delay_ms).await;
    let mut limiter = RateLimiter::new(RATE);
    loop {
        let max_bytes = limiter.next_chunk(&node).await.max(MIN_STEP_BYTES);
        let interval = interval(&node);
        let storage = storage.clone();
        let now_ms = node.now_ms();
        match tasks::blocking(&node.host.threads, move || {
            storage.scrub(max_bytes, interval, now_ms)
        })
        .await
        {
            Ok(Some(step)) => {
                // Small logs cost seeks rather than bytes.
                limiter.charge(step.bytes.max(u64::from(MIN_STEP_BYTES) / 4));
                if step.damaged_places > 0 {
                    fetchers.repair();
                }
            }
            Ok(None) => tokio::time::sleep(IDLE).await,
            Err(error) => {
                return tracing::error!(%error, "the scrubber has stopped until the next start");
            }
        }
    }
}

/// Checks a controller's metadata log regularly. Snapshots keep it small, so it is read at once.
pub(crate) async fn run_for_metadata(node: Arc<NodeContext>, voter: quorum::Quorum) {
    // The start has read it.
    let mut checked = Instant::now();
    loop {
        tokio::time::sleep(IDLE).await;
        if checked.elapsed() < interval(&node).min(MAX_METADATA_INTERVAL)
            || live_settings::number(&node, RATE) == 0
        {
            continue;
        }
        if let Err(error) = voter.scrub().await {
            tracing::error!(
                error = &error as &dyn std::error::Error,
                "the metadata log stays damaged until the next pass"
            );
        }
        checked = Instant::now();
    }
}

fn interval(node: &NodeContext) -> Duration {
    Duration::from_millis(live_settings::number(node, "mainstem.scrubber.interval.ms"))
}
