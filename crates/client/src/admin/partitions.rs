//! Leaders and replicas of partitions.
use super::{
    Admin, Each, check, fanout::Target, nodes, records::by_topic, route::Call, words::words,
};
use crate::{Error, TopicPartition};
use base::NodeId;
use protocol::{
    AlterPartitionReassignmentsRequest, ElectLeadersRequest, ListPartitionReassignmentsRequest,
    alter_partition_reassignments::request::{ReassignablePartition, ReassignableTopic},
    elect_leaders::{request::TopicPartitions, response::ReplicaElectionResult},
    list_partition_reassignments::request::ListPartitionReassignmentsTopics,
};
use std::collections::BTreeMap;

words! {
    /// How the leader of a partition is elected.
    ElectionType is "an election type", else "UNKNOWN" {
        /// The first replica, if it is in sync (KIP-183).
        Preferred "PREFERRED",
        /// Any live replica, if none is in sync. Records may be lost (KIP-460).
        Unclean "UNCLEAN",
    }
}

/// A partition whose replicas are being moved (KIP-455).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// All present replicas.
    pub replicas: Vec<NodeId>,
    /// The new ones among `replicas`.
    pub adding: Vec<NodeId>,
    /// Those among `replicas` that will be removed.
    pub removing: Vec<NodeId>,
}

impl Admin {
    /// Elects the leaders of partitions. The error ELECTION_NOT_NEEDED means that the right replica
    /// is the leader already. If this call is dropped, leaders may still be elected.
    pub async fn elect_leaders(
        &self,
        election: ElectionType,
        partitions: &[TopicPartition],
    ) -> Each<TopicPartition, ()> {
        self.each(
            Call::new(partitions.iter().cloned(), |_| Target::Controller),
            |partitions, _| self.election_request(election, Some(partitions)),
            |_, response| {
                check("election", response.error_code, None)?;
                Ok(read_elections(&response.replica_election_results))
            },
        )
        .await
    }

    /// As [`Admin::elect_leaders`], for all partitions that need an election. The result has only
    /// those. If this call is dropped, leaders may still be elected.
    pub async fn elect_all_leaders(
        &self,
        election: ElectionType,
    ) -> Result<Each<TopicPartition, ()>, Error> {
        self.one(
            Target::Controller,
            "election",
            |_| self.election_request(election, None),
            |response| {
                check("election", response.error_code, None)?;
                Ok(Each(read_elections(&response.replica_election_results)))
            },
        )
        .await
    }

    fn election_request(
        &self,
        election: ElectionType,
        partitions: Option<&[TopicPartition]>,
    ) -> ElectLeadersRequest {
        let topic_partitions = partitions.map(|partitions| {
            by_topic(
                partitions
                    .iter()
                    .map(|at| (at.topic.as_ref(), at.partition)),
                |topic, partitions| TopicPartitions {
                    topic: topic.into(),
                    partitions,
                },
            )
        });

        let election_type = i8::from(election == ElectionType::Unclean);
        ElectLeadersRequest {
            election_type,
            topic_partitions,
            timeout_ms: self.timeout_ms(),
        }
    }

    /// Begins to move partitions to other replicas. The preferred leader comes first. `None`
    /// cancels a move.
    ///
    /// `allow_replication_factor_change` says whether the number of replicas can change (KIP-860).
    /// If this call is dropped, the moves may still begin or be cancelled.
    pub async fn alter_reassignments(
        &self,
        moves: &BTreeMap<TopicPartition, Option<Vec<NodeId>>>,
        allow_replication_factor_change: bool,
    ) -> Each<TopicPartition, ()> {
        self.each(
            Call::new(moves.keys().cloned(), |_| Target::Controller),
            |partitions, _| AlterPartitionReassignmentsRequest {
                timeout_ms: self.timeout_ms(),
                allow_replication_factor_change,
                topics: by_topic(
                    partitions.iter().filter_map(|at| {
                        let replicas = moves.get(at)?.as_ref();
                        let partition = ReassignablePartition {
                            partition_index: at.partition,
                            replicas: replicas
                                .map(|replicas| replicas.iter().map(|node| node.0).collect()),
                        };
                        Some((at.topic.as_ref(), partition))
                    }),
                    |name, partitions| ReassignableTopic {
                        name: name.into(),
                        partitions,
                    },
                ),
            },
            |_, response| {
                check(
                    "reassignment",
                    response.error_code,
                    response.error_message.as_deref(),
                )?;
                let mut responses = Vec::new();
                for topic in &response.responses {
                    for p in &topic.partitions {
                        let at = TopicPartition::new(topic.name.as_str(), p.partition_index);
                        let result =
                            check(at.to_string(), p.error_code, p.error_message.as_deref());
                        responses.push((at, result));
                    }
                }
                Ok(responses)
            },
        )
        .await
    }

    /// Returns which of these partitions, or of all partitions, are being moved. It can be dropped
    /// at any time.
    pub async fn list_reassignments(
        &self,
        only: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, Reassignment>, Error> {
        self.one(
            Target::Controller,
            "reassignments",
            |_| ListPartitionReassignmentsRequest {
                timeout_ms: self.timeout_ms(),
                topics: only.map(|partitions| {
                    by_topic(
                        partitions
                            .iter()
                            .map(|at| (at.topic.as_ref(), at.partition)),
                        |name, partition_indexes| ListPartitionReassignmentsTopics {
                            name: name.into(),
                            partition_indexes,
                        },
                    )
                }),
            },
            |response| {
                check(
                    "reassignments",
                    response.error_code,
                    response.error_message.as_deref(),
                )?;

                let mut moving = BTreeMap::new();
                for topic in &response.topics {
                    for p in &topic.partitions {
                        let reassignment = Reassignment {
                            replicas: nodes(&p.replicas),
                            adding: nodes(&p.adding_replicas),
                            removing: nodes(&p.removing_replicas),
                        };
                        moving.insert(
                            TopicPartition::new(topic.name.as_str(), p.partition_index),
                            reassignment,
                        );
                    }
                }
                Ok(moving)
            },
        )
        .await
    }
}

fn read_elections(results: &[ReplicaElectionResult]) -> Vec<(TopicPartition, Result<(), Error>)> {
    let mut responses = Vec::new();
    for topic in results {
        for p in &topic.partition_result {
            let at = TopicPartition::new(topic.topic.as_str(), p.partition_id);
            let response = check(at.to_string(), p.error_code, p.error_message.as_deref());
            responses.push((at, response));
        }
    }
    responses
}
