//! AlterPartitionReassignments and ListPartitionReassignments.
use super::{Decide, Moment, code_and_message};
use crate::{
    Error, MetadataImage, Partition, Topic,
    controller::{Decision, Reassignment, alter_reassignments},
    topic::{ids, nodes},
};
use protocol::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ErrorCode,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    alter_partition_reassignments::response::{
        ReassignablePartitionResponse, ReassignableTopicResponse,
    },
    list_partition_reassignments::response::{
        OngoingPartitionReassignment, OngoingTopicReassignment,
    },
};
use wire::Text;

impl Decide for AlterPartitionReassignmentsRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        _: &mut Moment<'_>,
    ) -> Result<Decision<AlterPartitionReassignmentsResponse>, Error> {
        let mut requests = Vec::new();
        for topic in &self.topics {
            requests.extend(topic.partitions.iter().map(|partition| Reassignment {
                topic: topic.name.clone(),
                partition: partition.partition_index,
                replicas: partition.replicas.as_deref().map(nodes),
            }));
        }

        let decision = alter_reassignments(image, &requests, self.allow_replication_factor_change);
        let mut results = requests
            .iter()
            .zip(decision.reply)
            .map(|(request, result)| {
                let (error_code, error_message) = code_and_message(&result);
                ReassignablePartitionResponse {
                    partition_index: request.partition,
                    error_code,
                    error_message,
                }
            });

        let responses = self.topics.iter().map(|topic| ReassignableTopicResponse {
            name: topic.name.clone(),
            partitions: results.by_ref().take(topic.partitions.len()).collect(),
        });
        let reply = AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: self.allow_replication_factor_change,
            responses: responses.collect(),
            ..Default::default()
        };
        Ok(Decision {
            records: decision.records,
            reply,
        })
    }

    fn refuse(
        &self,
        _: i16,
        code: ErrorCode,
        message: &str,
    ) -> AlterPartitionReassignmentsResponse {
        AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: self.allow_replication_factor_change,
            error_code: code.0,
            error_message: Some(Text::copy_from(message)),
            ..Default::default()
        }
    }
}

impl Decide for ListPartitionReassignmentsRequest {
    /// Partitions that do not exist are passed over.
    fn decide(
        &self,
        image: &MetadataImage,
        _: &mut Moment<'_>,
    ) -> Result<Decision<ListPartitionReassignmentsResponse>, Error> {
        let topics = match &self.topics {
            None => image
                .topics()
                .filter_map(|topic| reassigning(topic, topic.partitions.keys().copied()))
                .collect(),
            Some(named) => named
                .iter()
                .filter_map(|named| {
                    reassigning(
                        image.topic_named(&named.name)?,
                        named.partition_indexes.iter().copied(),
                    )
                })
                .collect(),
        };
        Ok(Decision::reply(ListPartitionReassignmentsResponse {
            topics,
            ..Default::default()
        }))
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> ListPartitionReassignmentsResponse {
        ListPartitionReassignmentsResponse {
            error_code: code.0,
            error_message: Some(Text::copy_from(message)),
            ..Default::default()
        }
    }
}

/// `None` if none of these partitions is being reassigned.
fn reassigning(
    topic: &Topic,
    indexes: impl Iterator<Item = i32>,
) -> Option<OngoingTopicReassignment> {
    let entry = |partition_index, partition: &Partition| OngoingPartitionReassignment {
        partition_index,
        replicas: ids(&partition.replicas),
        adding_replicas: ids(&partition.adding_replicas),
        removing_replicas: ids(&partition.removing_replicas),
    };
    let partitions: Vec<_> = indexes
        .filter_map(|index| Some((index, topic.partition(index)?)))
        .filter(|(_, partition)| partition.is_reassigning())
        .map(|(index, partition)| entry(index, partition))
        .collect();
    (!partitions.is_empty()).then(|| OngoingTopicReassignment {
        name: topic.name.clone(),
        partitions,
    })
}
