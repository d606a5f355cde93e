//! Removes kept topics from the metadata when their time is over.
use crate::context::NodeContext;
use quorum::Quorum;
use std::{sync::Arc, time::Duration};
use undo::controller::expire;

const INTERVAL: Duration = Duration::from_secs(5);

/// Runs until it is aborted. Only the leading controller acts.
pub(crate) async fn run(node: Arc<NodeContext>, voter: Quorum) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(expiry) = node.clock.expiry() else {
            continue;
        };
        let now_ms = expiry.now_ms;
        let longest_ms = expiry.longest_limit_ms();

        if !voter.is_leader() || expire(&node.image(), now_ms, longest_ms).records.is_empty() {
            continue;
        }
        let expired = voter.decide(move |image| Ok(expire(image, now_ms, longest_ms)));
        if let Err(error) = expired.await {
            tracing::warn!(%error, "deleted topics are kept beyond their time");
        }
    }
}
