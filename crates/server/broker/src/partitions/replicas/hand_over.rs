//! Has another replica lead where this broker leads with a log that lacks records.
//!
//! It tells the controller that its replica is lost (AssignReplicasToDirs with the directory
//! "lost", KIP-858). The controller takes the replica out of the in-sync ones, and another one
//! leads. Then this broker says where its replica lies, follows the new leader, and gets back what
//! is missing. Without another in-sync replica it goes on to lead, because nobody else has all that
//! was acknowledged.
//!
//! A leader that its followers do not reach hands over in the same way.
use super::{Key, LeaderTasks};
use crate::{context::tasks, partitions::partition::Partition};
use ::metadata::{DirectoryId, MetadataImage};
use base::TopicId;
use protocol::{
    AssignReplicasToDirsRequest,
    assign_replicas_to_dirs::request::{DirectoryData, PartitionData, TopicData},
};
use std::time::Duration;
use storage::{Log, TopicPartition};

/// Time between two looks at all logs that are led here.
const PERIOD: Duration = Duration::from_secs(1);
/// Most replicas that one request names. The others follow with the next.
pub(super) const MAX_REPLICAS: usize = 2000;

impl LeaderTasks {
    /// Runs until it is aborted.
    pub(super) async fn hand_over_damaged(self) {
        // The end of the metadata in which none of this broker's replicas was lost.
        let mut checked = None;
        loop {
            tokio::time::sleep(PERIOD).await;
            let image = self.node.image();
            let mut directories = match checked == Some(image.next_offset()) {
                true => Vec::new(),
                false => self.lost_replicas(&image),
            };
            if directories.is_empty() {
                checked = Some(image.next_offset());
            }
            directories.extend(self.damaged_leaders(&image).await);
            if directories.is_empty() {
                continue;
            }
            directories.truncate(MAX_REPLICAS);
            self.assign_directories(directories).await;
        }
    }

    pub(super) async fn assign_directories(&self, directories: Vec<DirectoryData>) {
        let broker_id = self.node.node_id.0;
        let broker_epoch = self.node.broker_epoch().0;
        let request = AssignReplicasToDirsRequest {
            broker_id,
            broker_epoch,
            directories,
        };
        if let Err(error) = self.controller.send_and_apply(request).await {
            tracing::info!(%error, "the controller does not take note of replicas that hand over");
        }
    }

    /// Replicas that the controller takes for lost, with the directories that have them.
    fn lost_replicas(&self, image: &MetadataImage) -> Vec<DirectoryData> {
        let mut found = Vec::new();
        for topic in image.topics() {
            for (index, partition) in &topic.partitions {
                if partition.directory(self.node.node_id) != Some(DirectoryId::LOST) {
                    continue;
                }
                let log = self.storage.get(&TopicPartition::new(&*topic.name, *index));
                if let Some(log) = log.filter(|log| log.topic_id() == Some(topic.id)) {
                    found.push(assignment(
                        DirectoryId(log.directory_id().0),
                        topic.id,
                        *index,
                    ));
                }
            }
        }
        found
    }

    /// Replicas that lead without some of their records although another one could lead.
    async fn damaged_leaders(&self, image: &MetadataImage) -> Vec<DirectoryData> {
        let mut suspects = Vec::new();
        for topic in self.topics.load_full().iter() {
            let has_gap =
                |partition: &Partition| partition.has_followers() && partition.log.has_gap();
            for (index, partition) in topic
                .partitions
                .iter()
                .filter(|(_, partition)| has_gap(partition))
            {
                let known = image.partition(topic.id, *index);
                if known.is_some_and(|known| {
                    known.leader == Some(self.node.node_id) && known.isr.len() > 1
                }) {
                    suspects.push((topic.id, *index, partition.log.clone()));
                }
            }
        }

        if suspects.is_empty() {
            return Vec::new();
        }
        let look = move || {
            suspects.retain(|(_, _, log)| lacks_records(log));
            suspects
        };

        // Without an answer, the broker is being stopped.
        let damaged = tasks::blocking(&self.node.host.threads, look)
            .await
            .unwrap_or_default();
        damaged
            .into_iter()
            .map(|(topic, index, _)| lost((topic, index)))
            .collect()
    }
}

fn lacks_records(log: &Log) -> bool {
    let Ok(Some(gap)) = log.first_gap() else {
        return false;
    };
    let partition = log.partition();
    let from = gap.from;
    let to = gap.to;
    tracing::warn!(%partition, %from, %to, "this leader lacks records, so another replica is to lead");
    true
}

/// The assignment with which a leader gives a partition up.
pub(super) fn lost((topic, index): Key) -> DirectoryData {
    assignment(DirectoryId::LOST, topic, index)
}

fn assignment(directory: DirectoryId, topic: TopicId, partition_index: i32) -> DirectoryData {
    let topic = TopicData {
        topic_id: topic.0,
        partitions: vec![PartitionData { partition_index }],
    };
    DirectoryData {
        id: directory.0,
        topics: vec![topic],
    }
}
