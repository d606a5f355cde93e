//! Notices that a sink's committed offsets are gone although its topic is the same.
//!
//! The worker's store remembers for which partitions there were any. A reset through the REST API
//! forgets that. Deleting the group is also a usual way to write everything again, and cannot be
//! told from an expiry, so the sink warns and goes on.

use super::Sink;
use crate::{Result, connector::Offsets, runtime::losses::Losses};
use client::TopicPartition;

impl Sink {
    /// Stores the partitions for which this task has just made its first commit.
    pub(super) async fn remember_commits(&mut self) {
        let mut new = Vec::new();
        for (at, offset) in &self.committed {
            if *offset > 0 && !self.remembered.contains(at) {
                let topic_id = self.logs.identity(&at.topic).topic_id;
                new.extend(topic_id.map(|id| (at.clone(), id)));
            }
        }
        if new.is_empty() {
            return;
        }

        let losses = Losses::new(&*self.logs.store, &self.context.id.connector);
        if let Err(error) = losses.store_committed_partitions(&new).await {
            tracing::warn!(task = %self.context.id, %error, "a loss of the sink's offsets would go unnoticed");
            return;
        }
        self.remembered.extend(new.into_iter().map(|(at, _)| at));
    }

    /// Checks newly assigned partitions. `own` has the offsets that the task keeps in its target.
    pub(super) async fn check_lost_offsets(
        &mut self,
        partitions: &[TopicPartition],
        own: &Offsets,
    ) -> Result<()> {
        let mut lost: Vec<_> = partitions
            .iter()
            .filter(|at| !self.committed.contains_key(*at) && !own.contains_key(*at))
            .collect();
        if lost.is_empty() {
            return Ok(());
        }

        let losses = Losses::new(&*self.logs.store, &self.context.id.connector);
        let earlier = losses.committed_partitions().await?;
        lost.retain(|at| {
            let present = self.logs.identity(&at.topic).topic_id;
            present.is_some_and(|id| earlier.get(*at) == Some(&id))
        });

        for of_topic in lost.chunk_by(|a, b| a.topic == b.topic) {
            self.warn(format!(
                "its committed offsets of the topic {} were deleted or have expired, so it may \
                 write records again or skip some",
                of_topic[0].topic
            ));
        }
        Ok(())
    }
}
