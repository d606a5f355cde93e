//! AlterPartition.
use super::{Decide, Moment};
use crate::{
    Error, LeaderRecoveryState, MetadataImage, Partition,
    controller::{AlterPartition, AlteredPartition, Decision, InSyncReplica, alter_partition},
};
use base::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, TopicId};
use protocol::{
    AlterPartitionRequest, AlterPartitionResponse, ErrorCode,
    alter_partition::{
        request::{BrokerState, PartitionData},
        response,
    },
};

/// From this version on, the in-sync replicas are named with their broker epochs (KIP-903).
const WITH_EPOCHS: i16 = 3;

impl Decide for AlterPartitionRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<AlterPartitionResponse>, Error> {
        let mut requests = Vec::new();
        for topic in &self.topics {
            for partition in &topic.partitions {
                requests.push(request(TopicId(topic.topic_id), partition, moment.version)?);
            }
        }

        let broker = NodeId(self.broker_id);
        let epoch = BrokerEpoch(self.broker_epoch);
        let Decision {
            records,
            reply: altered,
        } = alter_partition(image, broker, epoch, &requests)?;
        let mut altered = altered.into_iter();
        let topics = self.topics.iter().map(|topic| response::TopicData {
            topic_id: topic.topic_id,
            partitions: altered
                .by_ref()
                .take(topic.partitions.len())
                .map(outcome)
                .collect(),
        });

        let reply = AlterPartitionResponse {
            topics: topics.collect(),
            ..Default::default()
        };
        Ok(Decision { records, reply })
    }

    fn refuse(&self, _: i16, code: ErrorCode, _: &str) -> AlterPartitionResponse {
        AlterPartitionResponse {
            error_code: code.0,
            ..Default::default()
        }
    }
}

fn request(
    topic_id: TopicId,
    partition: &PartitionData,
    version: i16,
) -> Result<AlterPartition, Error> {
    let with_epoch = |member: &BrokerState| InSyncReplica {
        broker: NodeId(member.broker_id),
        epoch: BrokerEpoch(member.broker_epoch),
    };
    let without_epoch = |id: &i32| InSyncReplica {
        broker: NodeId(*id),
        epoch: BrokerEpoch::NONE,
    };
    let recovery_state = LeaderRecoveryState::from_wire(partition.leader_recovery_state);
    let unknown = || {
        Error::InvalidRequest(format!(
            "leader recovery state {} is not known",
            partition.leader_recovery_state
        ))
    };
    Ok(AlterPartition {
        topic_id,
        partition: partition.partition_index,
        leader_epoch: LeaderEpoch(partition.leader_epoch),
        partition_epoch: PartitionEpoch(partition.partition_epoch),
        isr: match version {
            WITH_EPOCHS.. => partition
                .new_isr_with_epochs
                .iter()
                .map(with_epoch)
                .collect(),
            _ => partition.new_isr.iter().map(without_epoch).collect(),
        },
        recovery_state: recovery_state.ok_or_else(unknown)?,
    })
}

fn outcome(
    AlteredPartition {
        partition: partition_index,
        result,
        ..
    }: AlteredPartition,
) -> response::PartitionData {
    let Partition {
        leader,
        leader_epoch,
        isr,
        leader_recovery_state,
        partition_epoch,
        ..
    } = match result {
        Ok(partition) => partition,
        Err(error) => {
            let error_code = error.code().0;
            return response::PartitionData {
                partition_index,
                error_code,
                ..Default::default()
            };
        }
    };
    response::PartitionData {
        partition_index,
        error_code: ErrorCode::NONE.0,
        leader_id: leader.unwrap_or(NodeId::NONE).0,
        leader_epoch: leader_epoch.0,
        isr: isr.iter().map(|id| id.0).collect(),
        leader_recovery_state: leader_recovery_state.to_wire(),
        partition_epoch: partition_epoch.0,
    }
}
