//! Stops a server whose cluster was restored under it.
//!
//! Its catalog may have statements from after the restore point, and its tables have rows from that
//! time. A new process reads the restored command topic, and rebuilds the state.
use super::follower::CommandFollower;
use client::{Cluster, restores::RestoreWatch};
use ksql::state::KsqlEngine;
use std::{sync::Weak, time::Duration};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const MESSAGE: &str = "The Kafka cluster was restored while this server ran, so its statements \
    and tables may be newer than the cluster. Restart the server.";

/// Waits for a restore. Then it pauses all queries, and lets all requests fail.
pub(super) async fn stop_after_restore(cluster: Cluster, follower: Weak<CommandFollower>) {
    let mut watch = RestoreWatch::new(&cluster);
    while follower.strong_count() > 0 && !watch.is_restored() {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let Some(follower) = follower.upgrade() else {
        return;
    };

    tracing::error!("{MESSAGE}");
    follower.commands.mark_outdated(MESSAGE);
    for (id, _) in follower.engine.current().ksql().queries() {
        follower.queries.pause(id);
    }
    follower.materialized.close().await;
}
