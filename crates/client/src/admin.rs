//! Calls that show and change a cluster: topics, settings, groups, offsets, transactions, access
//! control, quotas and the metadata quorum.
//!
//! A call about several things returns [`Each`], with a result for each of them. A call that asks
//! all brokers returns [`BrokerResults`], with the results of those that answered.
//!
//! Each request goes to the broker that can answer it, such as the leader of a partition or the
//! coordinator of a group. Failed requests are repeated for up to [`crate::Config::api_timeout`],
//! if that can help.
//!
//! If the response to a change was lost, the change is sent again. So a topic that the first
//! attempt has created can be reported as existing. Kafka's own client does the same.
//! [`Admin::lost_responses`] tells whether that can be the case.
//!
//! `fanout` decides where requests go and which ones are repeated, and `route` sends them.
mod acls;
mod cluster;
mod configs;
mod definitions;
mod fanout;
mod groups;
mod log_dirs;
mod offsets;
mod own_topics;
mod partitions;
mod quorum;
mod quotas;
mod records;
mod route;
mod scram;
mod tokens;
mod topics;
mod transactions;
mod words;

use crate::{Cluster, Error};
pub use acls::{
    AclBinding, AclFilter, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME, PatternType,
    ResourcePattern,
};
pub use cluster::{
    ClusterDescription, ClusterNode, DescribeClusterOptions, FeatureUpdate, Features,
    SupportedVersions, UpgradeType,
};
pub use configs::{
    ConfigChange, ConfigEntry, ConfigSource, ConfigSynonym, ConfigType, DescribeConfigsOptions,
    Resource, ResourceType,
};
pub use fanout::CoordinatorKind;
pub use groups::{
    CommittedOffset, DescribeGroupsOptions, GroupDescription, GroupFilter, GroupListing,
    GroupMember, GroupOffsets, GroupState, GroupType, MemberRef, OffsetsOf, ShareGroupOffset,
    ShareGroupOffsets, StreamsGroupDescription, StreamsMember, StreamsTasks, StreamsTopology,
    Subtopology, TaskOffset, TopicInfo,
};
pub use log_dirs::{LogDir, LogDirReplica, LogDirReplicas, PartitionReplica, ReplicaLogDirs};
pub use offsets::{IsolationLevel, ListedOffset, OffsetSpec};
pub use partitions::{ElectionType, Reassignment};
use protocol::ErrorCode;
pub use quorum::{DirectoryId, Quorum, QuorumEndpoint, QuorumReplica};
pub use quotas::{QuotaEntity, QuotaEntityType, QuotaFilter, QuotaMatch, Quotas};
pub use records::HIGH_WATERMARK;
pub use route::BrokerResults;
pub use scram::{SaltedPassword, ScramChange, ScramCredential, ScramMechanism};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};
pub use tokens::{DelegationToken, InvalidPrincipal, NewToken, Principal};
pub use topics::{
    CreateOptions, CreatedTopic, DescribeTopicsOptions, NewPartitions, NewTopic,
    PartitionDescription, TopicDescription, TopicRef,
};
pub use transactions::{
    AbortTransaction, FencedProducer, ProducerState, TransactionDescription, TransactionFilter,
    TransactionListing, TransactionState,
};
pub use words::UnknownWord;

/// The admin client. Clones share the cluster.
#[derive(Clone, Debug)]
pub struct Admin {
    cluster: Cluster,
    lost_responses: Arc<AtomicU64>,
}

impl Admin {
    /// Creates an admin client for a cluster.
    pub fn new(cluster: &Cluster) -> Self {
        Self {
            cluster: cluster.clone(),
            lost_responses: Arc::default(),
        }
    }

    /// Returns the cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns how many requests of this client and its clones were sent, and got no response. The
    /// cluster may have carried them out.
    ///
    /// If the number has grown during a call, an error such as TOPIC_ALREADY_EXISTS can be the
    /// result of the call's own first attempt.
    pub fn lost_responses(&self) -> u64 {
        self.lost_responses.load(Ordering::Relaxed)
    }
}

/// The results of a call about several things, in the order of the arguments. If something was
/// named twice, it appears once.
#[derive(Clone, Debug)]
pub struct Each<K, V>(pub Vec<(K, Result<V, Error>)>);

impl<K, V> Each<K, V> {
    /// Returns all results, or the first error.
    pub fn all<C: FromIterator<(K, V)>>(self) -> Result<C, Error> {
        self.into_iter()
            .map(|(key, response)| Ok((key, response?)))
            .collect()
    }

    /// Returns the result of a call about one thing.
    pub fn only(self) -> Result<V, Error> {
        let first = self.into_iter().next();
        first.map_or_else(
            || Err(missing_result("nothing".to_owned())),
            |(_, response)| response,
        )
    }
}

impl<K, V> IntoIterator for Each<K, V> {
    type Item = (K, Result<V, Error>);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

/// Converts an error code of a response. `NONE` is `Ok`.
pub(crate) fn check(
    subject: impl Into<String>,
    code: i16,
    message: Option<&str>,
) -> Result<(), Error> {
    if code == ErrorCode::NONE.0 {
        return Ok(());
    }
    Err(Error::refused(subject, code, message))
}

/// The error for something that the broker's response left out.
fn missing_result(subject: String) -> Error {
    Error::refused(
        subject,
        ErrorCode::UNKNOWN_SERVER_ERROR.0,
        Some("the broker's response leaves it out"),
    )
}

fn read_node(id: i32) -> Option<base::NodeId> {
    (id >= 0).then_some(base::NodeId(id))
}

fn nodes(ids: &[i32]) -> Vec<base::NodeId> {
    ids.iter().copied().map(base::NodeId).collect()
}
