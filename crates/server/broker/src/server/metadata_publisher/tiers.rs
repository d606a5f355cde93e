//! Tells logs whether they have a remote tier, and gives their roles the task that works on it.
//!
//! A log forgets its tier only while it has a role. Before the registration, the metadata may be
//! from before the topic was tiered.
use super::MetadataPublisher;
use crate::partitions::topics::Topic;
use ::metadata::PartitionUpdate;
use base::LeaderEpoch;
use storage::{Log, TopicPartition};

impl MetadataPublisher {
    /// Keeps ordinary retention away from the logs of a tiered topic, also from those without a
    /// role.
    pub(super) fn protect_tiered_logs(&self, topic: &Topic) {
        if self.tiering.is_some() && topic.is_tiered() {
            let logs = (0..)
                .take(topic.partition_count)
                .filter_map(|index| self.storage.get(&TopicPartition::new(&*topic.name, index)));
            logs.for_each(|log| log.enable_tier(false));
        }
    }

    pub(super) fn reconfigure_tiers(&self, topic: &Topic) {
        topic
            .logs()
            .for_each(|(index, log)| self.apply_tier(topic, index, log, true));
        self.protect_tiered_logs(topic);
    }

    /// To be called after a partition has got its role.
    pub(super) fn serve_tier(&self, topic: &Topic, update: &PartitionUpdate) {
        if let Some(log) = topic.log(update.index) {
            self.apply_tier(
                topic,
                update.index,
                log,
                update.partition.leader_epoch == LeaderEpoch(0) && log.log_start_offset().0 == 0,
            );
        }
        if let Some(tiering) = self
            .tiering
            .as_ref()
            .filter(|_| update.partition.leader != Some(self.node.node_id))
        {
            tiering.forget_empty_leader((topic.id, update.index));
        }
    }

    fn apply_tier(&self, topic: &Topic, index: i32, log: &Log, is_new: bool) {
        if !topic.is_tiered() {
            log.disable_tier();
        } else if self.tiering.is_some() {
            log.enable_tier(is_new);
        }
        if let Some(tiering) = &self.tiering {
            tiering.serve(topic, index, topic.tier_is_needed());
        }
    }

    /// Whether a log can be led now. An empty one asks the bucket first, unless the partition is
    /// known to be empty.
    pub(super) fn may_lead(
        &mut self,
        topic: &Topic,
        update: &PartitionUpdate,
        log: &Log,
        has_followed: bool,
    ) -> bool {
        let Some(tiering) = self.tiering.as_ref().filter(|_| topic.is_tiered()) else {
            return true;
        };
        let partition = &update.partition;
        let here = self.node.node_id;
        let was_in_sync = has_followed
            && update
                .before
                .as_ref()
                .is_some_and(|before| before.isr.contains(&here));
        let is_only_copy =
            partition.replicas.len() == 1 && log.is_tiered() && log.is_start_confirmed();

        if log.log_end_offset() > log.earliest_offset()
            || partition.leader_epoch == LeaderEpoch(0)
            || was_in_sync
            || is_only_copy
        {
            return true;
        }

        let continued =
            tiering.continue_tier((topic.id, update.index), partition.leader_epoch, log);
        continued
            .inspect_err(|error| self.note_failure(update, error))
            .unwrap_or(false)
    }
}
