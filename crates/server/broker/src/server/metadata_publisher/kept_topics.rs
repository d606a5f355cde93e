//! Carries out what the catalog of the crate `undo` says about logs and positions.
use super::MetadataPublisher;
use ::metadata::{Changes, ConfigResource, PartitionUpdate};
use base::{LeaderEpoch, Offset, TopicId};
use group::ForgetTopics;
use std::collections::BTreeSet;
use storage::{Error, Log, TopicPartition};
use undo::catalog::{self, Fact, KeptTopic, Reservation, RestoreEpoch, ReturnEpoch};

impl MetadataPublisher {
    /// Whether the metadata proves that a topic was deleted, even if it has come back since.
    pub(super) fn has_deletion_record(&self, id: TopicId) -> bool {
        self.image.was_deleted(id) || self.image.config(&ConfigResource::undo(id)).is_some()
    }

    /// Keeps or deletes the logs of deleted topics. Returns those that stay in use, and why.
    pub(super) fn retire_logs(
        &self,
        logs: Vec<TopicPartition>,
        are_complete: bool,
    ) -> Vec<(TopicPartition, Error)> {
        // Before the registration, the metadata may lack the return of a topic. If there is none,
        // the log is deleted soon after.
        let is_wanted = |id| {
            !self.has_roles
                || self.image.topic(id).is_some()
                || catalog::keeps_records(&self.image, id)
        };
        let (kept, mut deleted): (Vec<_>, Vec<_>) = logs
            .into_iter()
            .partition(|log| self.storage.topic_id(log).is_some_and(is_wanted));

        for (partition, error) in self.storage.keep_all(&kept, are_complete) {
            tracing::warn!(%partition, %error, "the log of a deleted topic cannot be kept for an undo");
            deleted.push(partition);
        }
        self.storage.delete_all(&deleted, self.node.now_ms())
    }

    /// Removes what is left of deleted topics that are not kept, or no longer.
    pub(super) fn forget_topics(&self, changes: &Changes) {
        let image = &self.image;
        let deleted = changes
            .topics_deleted
            .iter()
            .filter(|topic| image.topic(topic.id).is_none());
        let topics: Vec<_> = deleted
            .clone()
            .filter(|topic| KeptTopic::of(image, topic.id).is_none())
            .map(|topic| (topic.name.clone(), topic.id))
            .collect();
        if !topics.is_empty() {
            self.groups.forget_topics(&ForgetTopics { topics });
        }

        let in_catalog = changes
            .configs
            .iter()
            .filter_map(ConfigResource::undo_topic_id)
            .filter(|id| image.topic(*id).is_none());
        let without_share_state: BTreeSet<_> = deleted
            .map(|topic| topic.id)
            .chain(in_catalog.clone())
            .filter(|id| !catalog::keeps_share_state(image, *id))
            .collect();
        if !without_share_state.is_empty() {
            self.groups.forget_share_state(&without_share_state);
        }

        let without_records: BTreeSet<_> = in_catalog
            .filter(|id| KeptTopic::of(image, *id).is_none_or(|it| it.records_until_ms.is_none()))
            .collect();
        if !without_records.is_empty() {
            self.remove_unfinished_restores(&without_records);
        }
    }

    /// Deletes the logs that a client has stopped filling.
    fn remove_unfinished_restores(&self, ids: &BTreeSet<TopicId>) {
        let is_abandoned = |id| ids.contains(&id) && Reservation::of(&self.image, id).is_none();
        let logs = self.storage.logs();
        let abandoned = logs
            .iter()
            .filter(|log| log.topic_id().is_some_and(is_abandoned));
        for (partition, error) in self.retire_logs(
            abandoned.map(|log| log.partition().clone()).collect(),
            false,
        ) {
            tracing::error!(%partition, %error, "the log of an unfinished restore stays until the next start");
        }
    }

    /// A power cut can leave a new log without its topic id. Usually the name then tells whose it
    /// is. But it may be that of a topic which a returning one has replaced.
    pub(super) fn set_aside_nameless_log(
        &self,
        log: &TopicPartition,
        update: &PartitionUpdate,
    ) -> Result<(), Error> {
        let id = update.topic.id;
        let lacks_id = self
            .storage
            .get(log)
            .is_some_and(|log| log.topic_id().is_none());
        if !lacks_id || ReturnEpoch::of(&self.image, id).is_none() {
            return Ok(());
        }

        let has_kept_log = self
            .storage
            .kept_logs()
            .iter()
            .any(|kept| kept.topic_id == id && kept.partition.partition == update.index);
        if (has_kept_log || self.is_dispensable(update))
            && let Some((_, error)) = self.storage.set_aside(std::slice::from_ref(log)).pop()
        {
            return Err(error);
        }
        Ok(())
    }

    /// Whether another broker leads a partition, and this one could not be elected.
    fn is_dispensable(&self, update: &PartitionUpdate) -> bool {
        let here = self.node.node_id;
        let partition = &update.partition;
        partition.leader.is_some()
            && !partition.isr.contains(&here)
            && !partition.eligible_leader_replicas.contains(&here)
    }

    /// Applies the last restore and the last earlier start offset to a replica, each once.
    ///
    /// A replica that cannot get there by itself copies its leader's log anew. One that could be
    /// elected never gives up records.
    pub(super) fn carry_out_undo(&self, log: &Log, update: &PartitionUpdate) -> Result<(), Error> {
        let id = update.topic.id;
        let may_start_over = |epoch: LeaderEpoch| {
            self.is_dispensable(update)
                && log.log_end_offset() > Offset::ZERO
                && log.latest_epoch() < Some(epoch)
        };

        let restored_in = RestoreEpoch::of(&self.image, id).map(|epoch| LeaderEpoch(epoch.0));
        if let Some(epoch) = restored_in.filter(|epoch| *epoch > log.undo_epoch()) {
            if may_start_over(epoch) {
                log.truncate_fully_and_start_at(Offset::ZERO)?;
            }
            log.set_undo_epoch(epoch)?;
        }

        let lowered = catalog::lowered_start(&self.image, id, update.index);
        if let Some((epoch, start)) = lowered.filter(|(epoch, _)| *epoch > log.undo_epoch()) {
            log.lower_start(start)?;
            if log.earliest_offset() > start && may_start_over(epoch) {
                log.truncate_fully_and_start_at(start)?;
            }
            self.storage.checkpoint_log_start_offsets()?;
            log.set_undo_epoch(epoch)?;
        }
        Ok(())
    }
}
