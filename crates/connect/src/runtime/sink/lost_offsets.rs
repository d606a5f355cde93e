//! Notices that a sink's committed offsets are gone although its topic is the same.
//!
//! The worker's store remembers for which partitions there were any. A reset through the REST API
//! forgets that. Deleting the group is also a usual way to write everything again, and cannot be
//! told from an expiry, so the sink warns and goes on. But if Kafka has deleted records, nobody
//! knows any more whether the sink had read them, so that counts like deleted input.

use super::Sink;
use crate::{Result, connector::Offsets, runtime::losses::Losses};
use base::CollectOrdered;
use client::{
    Admin, Cluster, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
};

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
            let topic = &of_topic[0].topic;
            let gone =
                format!("its committed offsets of the topic {topic} were deleted or have expired");

            if Self::has_deleted_records(&self.logs.cluster, of_topic).await? {
                let topic_id = self.logs.identity(topic).topic_id.unwrap_or_default();
                let message = format!("{gone}, and so have records that it may not have read");
                self.note_deletion(&format!("offsets in topic {topic_id}"), message)?;
            } else {
                self.warn(format!(
                    "{gone}, so it may write records again or skip some"
                ));
            }
        }
        Ok(())
    }

    async fn has_deleted_records(
        cluster: &Cluster,
        partitions: &[&TopicPartition],
    ) -> Result<bool> {
        let requested = partitions
            .iter()
            .map(|at| ((*at).clone(), OffsetSpec::Earliest))
            .collect_map();
        let admin = Admin::new(cluster);

        let mut has_deleted = false;
        for (_, start) in admin
            .list_offsets(&requested, IsolationLevel::ReadUncommitted)
            .await
        {
            has_deleted |= start?.offset > Some(0);
        }
        Ok(has_deleted)
    }
}
