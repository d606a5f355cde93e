//! What mirrors remember about their copies, in a compacted topic of the target.
//!
//! Entries name their topic by its id, so none applies to a later topic with the same name. A
//! position is never stored: it is the end of the copy.
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The name of the topic. It has one partition.
pub const TOPIC: &str = "__mainstem_mirror";
/// The maximum time between two [`Progress`] entries for a copy whose mirror runs.
pub const PROGRESS_INTERVAL_MS: i64 = 10_000;

/// The value of a record, as JSON. A variant about a copy begins with its id.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entry {
    /// Written when a topic becomes a copy, and when it is promoted.
    Link(String, Link),
    /// Written while the mirror runs.
    Progress(String, Progress),
    /// Whether a mirror has created the ACL with this text. Written before the ACL.
    Acl(String, bool),
}

/// What a topic is, or was, a copy of.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The source, as `CLUSTER-ID:TOPIC-ID`.
    pub origin: String,
    /// How often the direction between the two topics has changed.
    pub reversals: u32,
    /// The producer id of the mirror, in a target that has no copies of its own.
    pub producer_id: Option<i64>,
    /// The end offset of each partition at the promotion.
    pub promoted_at: Option<Vec<i64>>,
}

impl Link {
    /// Returns the id of the source's cluster.
    pub fn source_cluster(&self) -> &str {
        self.origin
            .rsplit_once(':')
            .map_or("", |(cluster, _)| cluster)
    }
}

/// How far a copy is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// When this was written, in milliseconds since 1970.
    pub written_ms: i64,
    /// The copy has all that the source had at this time.
    pub complete_ms: i64,
    /// How many offsets the copy is known to lack.
    pub lag: i64,
    /// Why the last attempt has failed.
    pub failure: Option<String>,
    /// The partitions that stay stopped until a person decides.
    pub losses: BTreeMap<i32, Loss>,
    /// Whether the source has deleted the topic, so that no further report is due.
    #[serde(default)]
    pub is_source_deleted: bool,
    /// Whether the source has another topic of this name now, which the copy keeps from being copied.
    #[serde(default)]
    pub is_source_replaced: bool,
}

/// Why a copy cannot be made equal to its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Loss {
    /// The source has deleted these offsets, both included.
    #[error("the source has deleted the offsets {0} to {1} before they were copied")]
    Deleted(i64, i64),
    /// Compaction has overtaken the copy at this offset.
    #[error(
        "the copy was behind for longer than delete.retention.ms, and may miss tombstones from offset {0} on"
    )]
    Tombstones(i64),
    /// The logs differ at this offset.
    #[error("the source and the copy differ at offset {0}")]
    Diverged(i64),
}

impl Loss {
    /// Whether copying can go on in spite of it.
    pub fn is_acceptable(self) -> bool {
        !matches!(self, Self::Diverged(_))
    }

    /// Says what a person can do.
    pub fn next_step(self) -> &'static str {
        if self.is_acceptable() {
            "start the mirror with --accept-loss, or delete the copy to have it made anew"
        } else {
            "save what only the copy has, and delete it to have it made anew"
        }
    }
}

impl Entry {
    /// Returns the key and the value of its record.
    pub fn to_record(&self) -> (String, Vec<u8>) {
        let key = match self {
            Self::Link(id, _) => format!("link {id}"),
            Self::Progress(id, _) => format!("progress {id}"),
            Self::Acl(text, _) => format!("acl {text}"),
        };
        (
            key,
            serde_json::to_vec(self).expect("entries are plain data"),
        )
    }
}

/// The latest entries, by the id of the copy.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    /// The origin of each topic that is or was a copy.
    pub links: BTreeMap<String, Link>,
    /// The last report about each copy.
    pub progress: BTreeMap<String, Progress>,
    /// The ACLs that mirrors have created.
    pub acls: BTreeSet<String>,
}

impl Ledger {
    /// Applies the value of the next record. Kinds of entries from later releases are skipped.
    pub fn apply(&mut self, value: &[u8]) {
        match serde_json::from_slice(value) {
            Ok(Entry::Link(id, link)) => _ = self.links.insert(id, link),
            Ok(Entry::Progress(id, progress)) => _ = self.progress.insert(id, progress),
            Ok(Entry::Acl(text, true)) => _ = self.acls.insert(text),
            Ok(Entry::Acl(text, false)) => _ = self.acls.remove(&text),
            Err(_) => {}
        }
    }
}
