//! What a cluster knows about itself, and the only ways in which that may change.
//!
//! [`MetadataImage`] is the state: topics, partitions, brokers, configurations, quotas,
//! credentials, features. It is changed by [`Record`]s alone, one after the other, and equal
//! records make equal images on every node. The [`controller`] decides: it looks at an image and a
//! request and answers with the records that would fulfil it. Whoever owns the replicated log (the
//! `quorum` crate) commits these records and applies them everywhere.
//!
//! Invariants: an image never changes under its reader (a clone is a few reference counts); `apply`
//! is deterministic and leaves the image untouched when it refuses; an image rebuilt from its own
//! [`MetadataImage::to_records`] is equal to it; leader and partition epochs never decrease.
//!
//! Not here: tokio, clocks, files, randomness. Times and ids that a decision needs are arguments.
//! Sources: KIP-631 (the records), KIP-630 (snapshots), KIP-516 (topic ids), KIP-858 (directories),
//! KIP-966 (ELR).
#![warn(missing_docs)]

mod acl_filter;
mod broker;
mod changes;
pub mod controller;
mod error;
mod image;
pub mod record;
mod security;
mod topic;

pub use self::security::{AccessControlEntry, DelegationToken, ScramCredential, ScramMechanism};
pub use acl_filter::WireAclFilter;
pub use broker::{BrokerRegistration, ControllerRegistration, Endpoint, VersionRange};
pub use changes::{Change, Changes, PartitionUpdate};
pub use error::Error;
pub use image::{
    ConfigResource, ConfigResourceType, ConfigValues, MetadataImage, QuotaEntity, UncleanElection,
    release,
    restore::{MAIN_TIMELINE, Restore},
};
pub use protocol::MetadataRecord as Record;
pub use topic::{DirectoryId, LeaderRecoveryState, Partition, Topic};

/// The id of a topic, and the index of one of its partitions.
pub type PartitionKey = (base::TopicId, i32);

/// Names of the finalized features that decisions look at.
pub mod feature {
    /// The format of metadata records.
    pub const METADATA_VERSION: &str = "metadata.version";
    /// The protocol of transactions (KIP-890).
    pub const TRANSACTION_VERSION: &str = "transaction.version";
    /// The consumer group protocol (KIP-848).
    pub const GROUP_VERSION: &str = "group.version";
    /// Eligible leader replicas (KIP-966).
    pub const ELIGIBLE_LEADER_REPLICAS_VERSION: &str = "eligible.leader.replicas.version";
    /// Level 1: the voters of the quorum are in records (KIP-853).
    pub const KRAFT_VERSION: &str = "kraft.version";
    /// Share groups (KIP-932).
    pub const SHARE_VERSION: &str = "share.version";
    /// Streams groups (KIP-1071).
    pub const STREAMS_VERSION: &str = "streams.version";
    /// The features of transactions and of the newer kinds of groups. Earlier releases of Mainstem
    /// lack them.
    pub const OF_COORDINATORS: [&str; 4] = [
        GROUP_VERSION,
        SHARE_VERSION,
        STREAMS_VERSION,
        TRANSACTION_VERSION,
    ];

    /// Kafka's 4.3-IV0: the level of a cluster whose folders no tool has formatted. Later levels
    /// add nothing that a single server needs, and Kafka 4.3 can open its folder once
    /// `share.version` is lowered to 1.
    pub const METADATA_VERSION_LEVEL: i16 = 30;
    /// Kafka's 4.4-IV2: the highest level that is supported.
    ///
    /// No level since 30 changes a request between nodes or the version of a record. 31 is the base
    /// of `share.version` 2, 32 allows address ranges as the hosts of ACLs, and 33 adds the record
    /// that unregisters a controller.
    pub const MAX_METADATA_VERSION_LEVEL: i16 = 33;
    /// From this level of `metadata.version` on, the host of an ACL can be an address range.
    pub const ADDRESS_RANGES_LEVEL: i16 = 32;
    /// From this level of `metadata.version` on, controllers can be unregistered.
    pub const CONTROLLER_UNREGISTRATION_LEVEL: i16 = 33;
}
