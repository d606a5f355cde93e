//! Why metadata does not change as asked.
use crate::{ConfigResource, topic::InvalidPartition};
use base::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, TopicId};
use protocol::ErrorCode;
use uuid::Uuid;

/// Why the controller refuses a request, or a record does not fit the image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A topic with this name exists already.
    #[error("topic `{0}` already exists")]
    TopicExists(String),
    /// No topic can have this name.
    #[error("topic name `{name}` {reason}")]
    InvalidTopicName {
        /// The name of the topic.
        name: String,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// The name differs from that of another topic only in `.` and `_`.
    #[error(
        "topic name `{name}` differs from `{existing}` only in `.` and `_`, which metric names \
         do not tell apart"
    )]
    TopicNameCollision {
        /// The name of the topic.
        name: String,
        /// The name of the other topic.
        existing: String,
    },
    /// No topic has this name.
    #[error("topic `{0}` does not exist")]
    UnknownTopic(String),
    /// No topic has this id.
    #[error("there is no topic with id {0}")]
    UnknownTopicId(TopicId),
    /// The topic has no such partition.
    #[error("topic {topic} has no partition {index}")]
    UnknownPartition {
        /// The topic.
        topic: TopicId,
        /// The index of the partition.
        index: i32,
    },
    /// The broker has no replica of the partition.
    #[error("broker {broker} has no replica of partition {index} of topic {topic}")]
    NotReplica {
        /// The id of the broker.
        broker: NodeId,
        /// The topic.
        topic: TopicId,
        /// The index of the partition.
        index: i32,
    },
    /// The request is malformed, or contradicts itself.
    #[error("{0}")]
    InvalidRequest(String),
    /// The number of partitions is not allowed.
    #[error("{0}")]
    InvalidPartitions(String),
    /// The replication factor is not allowed, or there are too few brokers for it.
    #[error("{0}")]
    InvalidReplicationFactor(String),
    /// The chosen brokers cannot have these replicas.
    #[error("{0}")]
    InvalidReplicaAssignment(String),
    /// The request exceeds a limit of the controller.
    #[error("{0}")]
    PolicyViolation(String),
    /// A setting is unknown, or its value is refused.
    #[error("invalid setting of {resource}: {reason}")]
    InvalidConfig {
        /// The resource that the setting is for.
        resource: ConfigResource,
        /// What is wrong with it.
        reason: String,
    },
    /// No kind of resource has this number.
    #[error("config resource type {0} is not known")]
    UnknownConfigResourceType(i8),
    /// No broker with this id is registered.
    #[error("broker {0} is not registered")]
    UnknownBroker(NodeId),
    /// The request is from another registration of the broker than the current one.
    #[error("broker epoch {sent} was sent for broker {broker}, the current one is {current}")]
    StaleBrokerEpoch {
        /// The id of the broker.
        broker: NodeId,
        /// The value in the request.
        sent: BrokerEpoch,
        /// The value that holds now.
        current: BrokerEpoch,
    },
    /// Another process has a live session with this broker id.
    #[error("another process is registered as broker {0} and its session has not expired")]
    DuplicateBroker(NodeId),
    /// The broker belongs to another cluster.
    #[error("the broker belongs to cluster `{sent}`, this is cluster `{expected}`")]
    InconsistentClusterId {
        /// The value in the request.
        sent: String,
        /// The id of this cluster.
        expected: String,
    },
    /// The registration cannot be accepted.
    #[error("{0}")]
    InvalidRegistration(String),
    /// No controller with this id is registered.
    #[error("controller {0} is not registered")]
    UnknownController(NodeId),
    /// The sender has an outdated leader epoch.
    #[error("leader epoch {sent} was sent, the partition is at {current}")]
    FencedLeaderEpoch {
        /// The value in the request.
        sent: LeaderEpoch,
        /// The value that holds now.
        current: LeaderEpoch,
    },
    /// The sender has an outdated partition epoch.
    #[error("partition epoch {sent} was sent, the partition is at {current}")]
    StalePartitionEpoch {
        /// The value in the request.
        sent: PartitionEpoch,
        /// The value that holds now.
        current: PartitionEpoch,
    },
    /// The sender knows a newer epoch than this controller.
    #[error("the sender knows a newer epoch than this controller")]
    NotController,
    /// This broker cannot be in sync: it is fenced, shutting down, or has restarted.
    #[error("broker {0} cannot be in sync: it is fenced, shutting down, or another incarnation")]
    IneligibleReplica(NodeId),
    /// The change has ended a reassignment, and another broker leads now.
    #[error("the change has ended a reassignment, and another broker leads now")]
    NewLeaderElected,
    /// No reassignment of the partition is in progress.
    #[error("no reassignment of the partition is in progress")]
    NoReassignment,
    /// The partition already has the leader asked for.
    #[error("the partition already has the leader asked for")]
    ElectionNotNeeded,
    /// The preferred leader is not in sync, or not alive.
    #[error("preferred leader {0} is not in sync or not alive")]
    PreferredLeaderNotAvailable(NodeId),
    /// No replica of the partition is alive and may lead.
    #[error("no replica of the partition is alive and may lead")]
    EligibleLeadersNotAvailable,
    /// The feature cannot get this level.
    #[error("{0}")]
    InvalidFeatureLevel(String),
    /// A version or feature level is not supported.
    #[error("{0}")]
    UnsupportedVersion(String),
    /// Producer ids are used up.
    #[error("producer ids are used up")]
    ProducerIdsExhausted,
    /// This user has no such SCRAM credential.
    #[error("user `{0}` has no such SCRAM credential")]
    UnknownScramCredential(String),
    /// No SCRAM mechanism has this number.
    #[error("SCRAM mechanism {0} is not known")]
    UnknownScramMechanism(i8),
    /// No ACL has this id.
    #[error("there is no ACL with id {0}")]
    UnknownAcl(Uuid),
    /// No delegation token has this id.
    #[error("there is no delegation token `{0}`")]
    UnknownDelegationToken(String),
    /// A partition record is invalid.
    #[error("invalid partition record")]
    InvalidPartition(#[from] InvalidPartition),
    /// Mainstem does not have this feature.
    #[error("{0} is not supported")]
    Unsupported(&'static str),
}

impl Error {
    /// What a client sees. No `_` arm, so that a new variant asks for a decision.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::TopicExists(_) => ErrorCode::TOPIC_ALREADY_EXISTS,
            Self::InvalidTopicName { .. } | Self::TopicNameCollision { .. } => {
                ErrorCode::INVALID_TOPIC_EXCEPTION
            }
            Self::UnknownTopic(_) | Self::UnknownPartition { .. } => {
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            }
            Self::UnknownTopicId(_) => ErrorCode::UNKNOWN_TOPIC_ID,
            Self::NotReplica { .. } => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            Self::InvalidRequest(_) | Self::UnknownConfigResourceType(_) => {
                ErrorCode::INVALID_REQUEST
            }
            Self::InvalidPartitions(_) => ErrorCode::INVALID_PARTITIONS,
            Self::InvalidReplicationFactor(_) => ErrorCode::INVALID_REPLICATION_FACTOR,
            Self::InvalidReplicaAssignment(_) => ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            Self::PolicyViolation(_) => ErrorCode::POLICY_VIOLATION,
            Self::InvalidConfig { .. } => ErrorCode::INVALID_CONFIG,
            Self::UnknownBroker(_) => ErrorCode::BROKER_ID_NOT_REGISTERED,
            Self::StaleBrokerEpoch { .. } => ErrorCode::STALE_BROKER_EPOCH,
            Self::DuplicateBroker(_) => ErrorCode::DUPLICATE_BROKER_REGISTRATION,
            Self::InconsistentClusterId { .. } => ErrorCode::INCONSISTENT_CLUSTER_ID,
            Self::InvalidRegistration(_) => ErrorCode::INVALID_REGISTRATION,
            Self::UnknownController(_) => ErrorCode::CONTROLLER_ID_NOT_REGISTERED,
            Self::FencedLeaderEpoch { .. } => ErrorCode::FENCED_LEADER_EPOCH,
            Self::StalePartitionEpoch { .. } | Self::InvalidFeatureLevel(_) => {
                ErrorCode::INVALID_UPDATE_VERSION
            }
            Self::NotController => ErrorCode::NOT_CONTROLLER,
            Self::IneligibleReplica(_) => ErrorCode::INELIGIBLE_REPLICA,
            Self::NewLeaderElected => ErrorCode::NEW_LEADER_ELECTED,
            Self::NoReassignment => ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
            Self::ElectionNotNeeded => ErrorCode::ELECTION_NOT_NEEDED,
            Self::PreferredLeaderNotAvailable(_) => ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
            Self::EligibleLeadersNotAvailable => ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
            Self::UnsupportedVersion(_) | Self::Unsupported(_) => ErrorCode::UNSUPPORTED_VERSION,
            Self::ProducerIdsExhausted | Self::InvalidPartition(_) | Self::UnknownAcl(_) => {
                ErrorCode::UNKNOWN_SERVER_ERROR
            }
            Self::UnknownScramCredential(_) => ErrorCode::RESOURCE_NOT_FOUND,
            Self::UnknownScramMechanism(_) => ErrorCode::UNSUPPORTED_SASL_MECHANISM,
            Self::UnknownDelegationToken(_) => ErrorCode::DELEGATION_TOKEN_NOT_FOUND,
        }
    }
}
