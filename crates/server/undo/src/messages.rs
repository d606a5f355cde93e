//! What clients, brokers and the controller tell each other.
//!
//! The names of variants and fields pass between releases, so they never change. A new field needs
//! a default.
#![allow(missing_docs, reason = "the variants and structs explain their fields")]
use base::TopicId;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use std::collections::BTreeMap;

/// The id of a topic or of a log directory, in Kafka's text form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id(pub TopicId);

impl Serialize for Id {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map(Self).map_err(D::Error::custom)
    }
}

/// A request, by who sends it to whom.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Call {
    Client(Command),
    Replica(Inquiry),
    Controller(Proposal),
}

/// One try at bringing a topic back. A later one takes its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    pub id: Id,
    /// The name that the topic gets.
    pub name: String,
    /// Tells the tries apart.
    pub number: u64,
}

/// What a client asks of a broker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// The reply is [`Reply::Listing`].
    List,
    /// Brings back a deleted topic. The reply is [`Reply::Returned`].
    ReturnTopic {
        topic: String,
        id: Id,
        new_name: String,
        replace: bool,
    },
    /// Brings back the records that were removed since a time. The reply is [`Reply::Returned`].
    ReturnRecords { topic: String, since_ms: i64 },
    /// Removes what is kept under a name, or only that of one id.
    Purge { topic: String, id: Option<Id> },
    /// Reserves the name for a topic from a backup, or renews that. The reply is
    /// [`Reply::Placement`].
    BeginRestore {
        attempt: Attempt,
        topic: SavedTopic,
        replace: bool,
    },
    /// Appends the request's batches to a log that ends at `offset`. The first request lets the log
    /// begin there, and the last one names its offsets.
    Fill {
        attempt: Attempt,
        partition: i32,
        offset: i64,
        is_first: bool,
        bounds: Option<Bounds>,
    },
    /// Makes the filled logs a topic with these settings. The reply is [`Reply::Returned`].
    FinishRestore {
        attempt: Attempt,
        ends: Vec<i64>,
        settings: BTreeMap<String, String>,
    },
    /// Frees the name after a failure.
    CancelRestore { attempt: Attempt },
}

/// The start and end offsets of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    pub start: i64,
    pub end: i64,
}

/// A topic as a restore point has it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SavedTopic {
    pub partitions: i32,
    pub replication_factor: i16,
    /// The highest among its partitions.
    pub leader_epoch: i32,
    pub settings: BTreeMap<String, String>,
    /// Whether groups get their positions back.
    pub with_positions: bool,
}

/// What one broker asks of the others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Inquiry {
    /// The reply is [`Reply::Logs`], for one topic or for all.
    KeptLogs { id: Option<Id> },
    /// The same, once the broker has prepared the topic's return.
    Prepare { attempt: Attempt },
    /// The reply is [`Reply::Removals`], for one topic or for all.
    Removals { id: Option<Id>, since_ms: i64 },
    /// Responds when the broker has applied a leader epoch of a partition. It also waits some
    /// seconds for the high watermarks of the topic's partitions that it leads.
    AwaitEpoch {
        id: Id,
        partition: i32,
        leader_epoch: i32,
    },
    /// Deletes the removed records of an existing topic, and the logs of forgotten ones.
    Purge {
        existing: Option<Id>,
        forgotten: Vec<Id>,
    },
}

/// What a broker asks of the controller. Each can be repeated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Proposal {
    /// Reserves the name for a kept topic. `replace` deletes a topic that has it.
    Reserve {
        attempt: Attempt,
        replace: bool,
    },
    /// The same for a topic from a backup. The reply is [`Reply::Placement`].
    ReserveForRestore {
        attempt: Attempt,
        topic: SavedTopic,
        replace: bool,
    },
    /// Notes that the logs of such a topic are complete.
    Filled {
        attempt: Attempt,
        ends: Vec<i64>,
        settings: BTreeMap<String, String>,
    },
    /// Creates the topic on the best of these logs.
    Return {
        attempt: Attempt,
        logs: Vec<KeptLog>,
    },
    Release {
        attempt: Attempt,
    },
    /// Lets partitions start at earlier offsets.
    LowerStarts {
        id: Id,
        starts: BTreeMap<i32, EarlierStart>,
    },
    Forget {
        ids: Vec<Id>,
    },
}

/// The new log start offset of a partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EarlierStart {
    pub offset: i64,
    /// The in-sync replicas that have the records from there on.
    pub holders: Vec<i32>,
}

/// The result of a request that has succeeded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    Done,
    Listing(Listing),
    Returned(Outcome),
    Placement(Placement),
    Logs(Vec<KeptLog>),
    Removals(Vec<Removal>),
}

/// Everything that the caller may see of what is kept.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Listing {
    /// `mainstem.undo.retention.ms`
    pub retention_ms: i64,
    /// The newest first.
    pub items: Vec<Item>,
    /// What these brokers keep is not counted.
    pub silent_brokers: Vec<i32>,
}

/// A deleted topic, or the removed records of an existing one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Item {
    pub topic: String,
    pub id: Id,
    pub kind: ItemKind,
    pub partitions: usize,
    /// Those of them that no responding broker has.
    pub missing_partitions: usize,
    pub offsets: i64,
    /// What it takes on the disks of all replicas.
    pub bytes: u64,
    /// The time of the last deletion.
    pub deleted_ms: i64,
    /// When the first of it expires.
    pub until_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ItemKind {
    Topic,
    Records,
}

/// What has come back.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    pub partitions: usize,
    pub offsets: i64,
    /// Offsets that stay removed, because retention would remove them again.
    pub expired_offsets: i64,
    /// Offsets that stay removed, because too few in-sync replicas have them.
    pub unavailable_offsets: i64,
    /// Partitions in which a transaction was open at the deletion.
    pub open_transactions: usize,
    /// The topic that had the name. It is kept as a deleted one.
    pub replaced: Option<Id>,
}

/// Where a topic from a backup is filled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Placement {
    /// The broker for each partition.
    pub brokers: Vec<i32>,
    pub leader_epoch: i32,
    /// Whether the coordinators have the positions from the time of the deletion.
    pub has_positions: bool,
    /// The same for the state of share groups.
    #[serde(default)]
    pub has_share_state: bool,
}

/// A broker's log of a deleted topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeptLog {
    pub id: Id,
    pub partition: i32,
    pub broker: i32,
    pub directory: Id,
    pub bounds: Bounds,
    pub bytes: u64,
    /// The leader epoch of the last batch, or -1.
    pub last_epoch: i32,
    /// Whether the broker flushed it when the topic was deleted. Otherwise it has restarted in
    /// between, and may have lost the end.
    pub is_complete: bool,
    pub has_open_transaction: bool,
}

/// The records that a replica has before its log start offset.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Removal {
    pub id: Id,
    pub partition: i32,
    pub broker: i32,
    /// The log start offset.
    pub start: i64,
    /// The first offset that it still has.
    pub kept_from: i64,
    /// The log start offset at the time that was asked for.
    pub wanted_from: i64,
    /// The first offset that the present retention would leave.
    pub retained_from: i64,
    /// The size of the segments that end before the log start offset.
    pub bytes: u64,
    pub first_ms: i64,
    pub last_ms: i64,
}
