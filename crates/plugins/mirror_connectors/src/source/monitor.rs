//! Asks both clusters about a task's partitions in the background, so that its lag is known even if
//! no record arrives.

use crate::logs::{LogReader, Logs};
use client::{TopicId, TopicPartition};
use connect_api::Result;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::watch, task::JoinSet, time::sleep};

pub(super) const INTERVAL: Duration = Duration::from_secs(5);

/// What the clusters have said.
pub(super) struct Snapshot {
    pub taken: Instant,
    /// It lacks the partitions that the source no longer has.
    pub source: Logs,
    pub target_ids: BTreeMap<Arc<str>, TopicId>,
}

pub(super) struct Monitor {
    pub source: LogReader,
    pub target: LogReader,
    pub partitions: BTreeSet<TopicPartition>,
}

impl Monitor {
    pub(super) async fn snapshot(&self) -> Result<Arc<Snapshot>> {
        let target_ids = self.target.topic_ids().await?;
        let source = self.source.logs(&|at| self.partitions.contains(at)).await?;
        Ok(Arc::new(Snapshot {
            taken: Instant::now(),
            source,
            target_ids,
        }))
    }

    /// Takes snapshots until the returned task is dropped.
    pub(super) fn spawn(self, snapshots: watch::Sender<Arc<Snapshot>>) -> JoinSet<()> {
        let mut task = JoinSet::new();
        task.spawn(Box::pin(async move {
            loop {
                sleep(INTERVAL).await;
                match self.snapshot().await {
                    Ok(snapshot) => drop(snapshots.send_replace(snapshot)),
                    Err(error) => tracing::warn!(error = error.trace(), "cannot measure the lag"),
                }
            }
        }));
        task
    }
}
