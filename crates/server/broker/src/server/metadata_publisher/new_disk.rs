//! Begins logs on a new disk for partitions that nobody leads.
//!
//! A replica gets its log when it leads or follows. But the controller elects no replica whose
//! directory is gone, and only a log is reported with its new directory. So the log is begun
//! without a role, unless that could cost the records of another replica.
use super::MetadataPublisher;
use crate::partitions::topics::TopicTable;
use ::metadata::{MetadataImage, PartitionUpdate};
use base::NodeId;
use storage::TopicPartition;

impl MetadataPublisher {
    /// Begins the logs on a new disk that no other replica is better than.
    pub(super) fn begin_logs_on_new_disk(&mut self, table: &TopicTable) {
        let mut begun = Vec::new();
        for key in std::mem::take(&mut self.on_new_disk) {
            let (Some(update), Some(topic)) = (self.present_state(key), table.by_id(key.0)) else {
                continue;
            };
            if !self.waits_on_new_disk(&update) {
                continue;
            }
            let may_begin = may_begin_empty(&self.image, &update.partition, self.node.node_id);
            if !may_begin && !topic.config.unclean_leader_election_enable {
                self.on_new_disk.insert(key);
                continue;
            }
            match self.open(&topic.config, &update) {
                Ok(log) => begun.push(log),
                Err(error) => self.note_failure(&update, &error),
            }
        }

        if let Some(first) = begun.first() {
            let partition = first.partition();
            let partitions = begun.len();
            tracing::warn!(%partition, partitions, "partitions were on a disk that is gone, and begin again without their records");
        }
    }

    /// Whether nobody leads a partition, and its replica here has no log because its directory is
    /// gone.
    pub(super) fn waits_on_new_disk(&self, update: &PartitionUpdate) -> bool {
        let here = self.node.node_id;
        update.partition.leader.is_none()
            && update.is_replica(here)
            && !may_have_records(&self.image, &update.partition, here)
            && !self.storage.has_log_of(
                update.topic.id,
                &TopicPartition::new(&*update.topic.name, update.index),
            )
    }
}

/// Whether a broker is registered with the directory in which it had its replica of a partition.
fn may_have_records(
    image: &MetadataImage,
    partition: &::metadata::Partition,
    replica: NodeId,
) -> bool {
    // A replica that has handed over is in no directory for a moment, and keeps its log.
    let directory = partition
        .directory(replica)
        .filter(|directory| *directory != ::metadata::DirectoryId::LOST);
    image
        .broker(replica)
        .is_some_and(|broker| directory.is_none_or(|directory| broker.has_online(directory)))
}

/// Whether an empty replica may become a candidate for a partition without a leader. If it led, the
/// others would give up their records.
fn may_begin_empty(
    image: &MetadataImage,
    partition: &::metadata::Partition,
    replica: NodeId,
) -> bool {
    let mut better = partition
        .replicas
        .iter()
        .filter(|id| may_have_records(image, partition, **id));
    let favorites = [
        &partition.isr,
        &partition.eligible_leader_replicas,
        &partition.last_known_elr,
    ];
    match favorites.iter().any(|ids| ids.contains(&replica)) {
        // The controller would elect it at once.
        true => better.next().is_none(),
        // Only an unclean election takes it, and that should take a better one that runs.
        false => !better.any(|id| image.is_active(*id)),
    }
}
