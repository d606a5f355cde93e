//! Ends a fetch from a silent broker as soon as one of its partitions has another leader.
//!
//! A frozen broker keeps its connections open, and the cluster replaces it long before the request
//! times out. Metadata is requested only while a response is overdue.
use super::fetcher::Target;
use crate::{Cluster, Error, OnUnknownTopic};
use base::NodeId;
use std::time::Duration;
use tokio::time::sleep;

/// How late a response must be, and the pause between two requests for metadata from then on.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Returns a retriable error when a fetch that may wait for `max_wait` is overdue, and another
/// broker can serve it.
pub(super) async fn until_leader_changes(
    cluster: &Cluster,
    node: NodeId,
    targets: &[Target],
    max_wait: Duration,
) -> Error {
    sleep(max_wait).await;
    loop {
        sleep(CHECK_INTERVAL).await;
        Box::pin(refresh(cluster)).await;
        let metadata = cluster.metadata();
        let has_moved = |target: &&Target| {
            let topic = metadata.topics.get(&target.at.topic);
            topic
                .and_then(|topic| topic.partition(target.at.partition))
                .is_some_and(|partition| {
                    partition.leader_epoch > target.leader_epoch
                        && partition.leader.is_some_and(|leader| leader != node)
                })
        };

        if let Some(target) = targets.iter().find(has_moved) {
            return Error::Awaited {
                what: format!("a response of the former leader of {}", target.at),
            };
        }
    }
}

/// Asks about all known topics, so that a producer with the same metadata also leaves the silent
/// broker.
async fn refresh(cluster: &Cluster) {
    let metadata = cluster.metadata();
    if metadata.brokers.len() < 2 {
        return;
    }
    let topics: Vec<_> = metadata.topics.keys().cloned().collect();
    if cluster
        .refresh_within(CHECK_INTERVAL, &topics, OnUnknownTopic::Fail)
        .await
        .is_err()
    {
        // The silent broker may be the one that is asked for metadata.
        cluster.mark_stale();
    }
}
