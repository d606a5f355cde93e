//! AssignReplicasToDirs.
use super::{Decide, Moment};
use crate::{
    DirectoryId, Error, MetadataImage,
    controller::{AssignedReplica, Decision, assign_directories},
};
use base::{BrokerEpoch, NodeId, TopicId};
use protocol::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, ErrorCode,
    assign_replicas_to_dirs::response::{DirectoryData, PartitionData, TopicData},
};

impl Decide for AssignReplicasToDirsRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        _: &mut Moment<'_>,
    ) -> Result<Decision<AssignReplicasToDirsResponse>, Error> {
        let mut replicas = Vec::new();
        for directory in &self.directories {
            for topic in &directory.topics {
                replicas.extend(topic.partitions.iter().map(|partition| AssignedReplica {
                    topic_id: TopicId(topic.topic_id),
                    partition: partition.partition_index,
                    directory: DirectoryId(directory.id),
                }));
            }
        }

        let broker = NodeId(self.broker_id);
        let epoch = BrokerEpoch(self.broker_epoch);
        let Decision {
            records,
            reply: results,
        } = assign_directories(image, broker, epoch, &replicas)?;
        let mut results = replicas
            .iter()
            .zip(results)
            .map(|(replica, result)| PartitionData {
                partition_index: replica.partition,
                error_code: result
                    .map_or_else(|error| error.code(), |()| ErrorCode::NONE)
                    .0,
            });

        let mut directories = Vec::with_capacity(self.directories.len());
        for directory in &self.directories {
            let mut topics = Vec::with_capacity(directory.topics.len());
            for topic in &directory.topics {
                let partitions = results.by_ref().take(topic.partitions.len()).collect();
                topics.push(TopicData {
                    topic_id: topic.topic_id,
                    partitions,
                });
            }
            directories.push(DirectoryData {
                id: directory.id,
                topics,
            });
        }

        let reply = AssignReplicasToDirsResponse {
            directories,
            ..Default::default()
        };
        Ok(Decision { records, reply })
    }

    fn refuse(&self, _: i16, code: ErrorCode, _: &str) -> AssignReplicasToDirsResponse {
        AssignReplicasToDirsResponse {
            error_code: code.0,
            ..Default::default()
        }
    }
}
