use super::{Admin, check, fanout::Target, missing_result, read_node};
use crate::{Address, Error};
use base::{CollectOrdered, NodeId};
use protocol::{
    AddRaftVoterRequest, DescribeQuorumRequest, DescribeQuorumResponse, RemoveRaftVoterRequest,
    add_raft_voter,
    describe_quorum::{
        request::{PartitionData, TopicData},
        response,
    },
};
use std::{collections::BTreeMap, fmt, str::FromStr};
use uuid::Uuid;

/// The controllers that vote on metadata, and the nodes that follow them (KIP-595).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// The leader, if there is one at the moment.
    pub leader: Option<NodeId>,
    /// Grows with each election.
    pub leader_epoch: i32,
    /// All offsets below this one are committed.
    pub high_watermark: i64,
    /// The controllers that elect the leader.
    pub voters: Vec<QuorumReplica>,
    /// Brokers, and controllers that do not vote.
    pub observers: Vec<QuorumReplica>,
    /// The addresses of the voters, by listener. Empty if the broker is older than Kafka 3.9.
    pub endpoints: BTreeMap<NodeId, Vec<QuorumEndpoint>>,
}

/// A member of the metadata quorum, or a node that follows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumReplica {
    /// The `node.id` of the node.
    pub id: NodeId,
    /// `None` if the quorum was set up without directory ids (before KIP-853).
    pub directory: Option<DirectoryId>,
    /// The offset after the last record. `None` if the leader does not know it.
    pub log_end_offset: Option<i64>,
    /// In milliseconds since 1970. `None` if the leader does not know it (KIP-836).
    pub last_fetch_ms: Option<i64>,
    /// When the replica last had all records, in milliseconds since 1970.
    pub last_caught_up_ms: Option<i64>,
}

/// The address of a controller.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuorumEndpoint {
    /// The name of the listener, such as `CONTROLLER`.
    pub listener: String,
    /// Where other nodes reach the listener.
    pub address: Address,
}

/// The id of a controller's metadata folder. It never changes. As text, it looks like a topic id
/// (KIP-853).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DirectoryId(pub Uuid);

impl fmt::Display for DirectoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        base::TopicId(self.0).fmt(f)
    }
}

impl FromStr for DirectoryId {
    type Err = base::InvalidTopicId;

    fn from_str(text: &str) -> Result<Self, base::InvalidTopicId> {
        text.parse::<base::TopicId>().map(|id| Self(id.0))
    }
}

const METADATA_TOPIC: &str = "__cluster_metadata";

impl Admin {
    /// Returns the members of the metadata quorum, and how far each has read the log. It can be
    /// dropped at any time.
    pub async fn describe_quorum(&self) -> Result<Quorum, Error> {
        self.one(
            Target::Any,
            "metadata quorum",
            |_| {
                let partitions = vec![PartitionData { partition_index: 0 }];
                DescribeQuorumRequest {
                    topics: vec![TopicData {
                        topic_name: METADATA_TOPIC.into(),
                        partitions,
                    }],
                }
            },
            |response| read_quorum(&response),
        )
        .await
    }

    /// Makes a controller a voter. It must already follow the quorum. `endpoints` are its
    /// addresses; the active controller connects to them first. If this call is dropped, the
    /// controller may still become a voter.
    pub async fn add_voter(
        &self,
        id: NodeId,
        directory: DirectoryId,
        endpoints: &[QuorumEndpoint],
    ) -> Result<(), Error> {
        self.one(
            Target::Any,
            format!("controller {id}"),
            |_| AddRaftVoterRequest {
                cluster_id: cluster_id(self),
                timeout_ms: self.timeout_ms(),
                voter_id: id.0,
                voter_directory_id: directory.0,
                listeners: endpoints.iter().map(write_listener).collect(),
                ..Default::default()
            },
            |response| {
                check(
                    format!("controller {id}"),
                    response.error_code,
                    response.error_message.as_deref(),
                )
            },
        )
        .await
    }

    /// Removes a controller from the voters. The last voter cannot be removed. If this call is
    /// dropped, the controller may still be removed.
    pub async fn remove_voter(&self, id: NodeId, directory: DirectoryId) -> Result<(), Error> {
        self.one(
            Target::Any,
            format!("controller {id}"),
            |_| RemoveRaftVoterRequest {
                cluster_id: cluster_id(self),
                voter_id: id.0,
                voter_directory_id: directory.0,
            },
            |response| {
                check(
                    format!("controller {id}"),
                    response.error_code,
                    response.error_message.as_deref(),
                )
            },
        )
        .await
    }
}

/// Returns the cluster id, so that the request fails if the address now belongs to another cluster.
fn cluster_id(admin: &Admin) -> Option<wire::Text> {
    admin
        .cluster
        .metadata()
        .cluster_id
        .as_deref()
        .map(Into::into)
}

fn write_listener(endpoint: &QuorumEndpoint) -> add_raft_voter::request::Listener {
    add_raft_voter::request::Listener {
        name: endpoint.listener.as_str().into(),
        host: endpoint.address.host.as_str().into(),
        port: endpoint.address.port,
    }
}

fn read_quorum(response: &DescribeQuorumResponse) -> Result<Quorum, Error> {
    let subject = "metadata quorum";
    check(
        subject,
        response.error_code,
        response.error_message.as_deref(),
    )?;

    let partition = response
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .next();
    let partition = partition.ok_or_else(|| missing_result(subject.to_owned()))?;
    check(
        subject,
        partition.error_code,
        partition.error_message.as_deref(),
    )?;

    let endpoints = response.nodes.iter().map(|node| {
        let listeners = node.listeners.iter().map(|listener| QuorumEndpoint {
            listener: listener.name.to_string(),
            address: Address {
                host: listener.host.to_string(),
                port: listener.port,
            },
        });
        (NodeId(node.node_id), listeners.collect())
    });
    Ok(Quorum {
        leader: read_node(partition.leader_id),
        leader_epoch: partition.leader_epoch,
        high_watermark: partition.high_watermark,
        voters: partition.current_voters.iter().map(read_replica).collect(),
        observers: partition.observers.iter().map(read_replica).collect(),
        endpoints: endpoints.collect_map(),
    })
}

fn read_replica(replica: &response::ReplicaState) -> QuorumReplica {
    let known = |value: i64| (value >= 0).then_some(value);
    QuorumReplica {
        id: NodeId(replica.replica_id),
        directory: Some(DirectoryId(replica.replica_directory_id)).filter(|id| !id.0.is_nil()),
        log_end_offset: known(replica.log_end_offset),
        last_fetch_ms: known(replica.last_fetch_timestamp),
        last_caught_up_ms: known(replica.last_caught_up_timestamp),
    }
}
