//! Pure: gaps in the data, and the identities of logs by which a task finds them.
//!
//! An offset means nothing after a restore, or in a topic that was created again. So a task stores
//! the identity of its log beside each position, and compares it before it goes on. If records are
//! missing, it fails with [`Error::loss`]. The worker stores that error, and starts no task of the
//! connector until somebody accepts the loss or sets the offsets.

use crate::{Error, Result};
use client::{consumer::ConsumedRecord, murmur2};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The ids of the losses that somebody has accepted for a connector.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcceptedLosses(BTreeSet<String>);

impl AcceptedLosses {
    /// Adds a loss.
    pub fn insert(&mut self, id: &str) {
        self.0.insert(id.to_owned());
    }

    /// Returns whether this loss was accepted.
    pub fn contains(&self, id: &str) -> bool {
        self.0.contains(id)
    }

    /// Fails with [`Error::loss`] unless this loss was accepted. After `Ok`, the task goes on
    /// behind the gap.
    pub fn check(&self, id: &str, message: &str) -> Result<()> {
        if self.contains(id) {
            Ok(())
        } else {
            Err(Error::loss(id, message))
        }
    }
}

/// The topic to which an offset belongs. An id is `None` if the cluster does not report it, or if a
/// position was stored without it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicIdentity {
    /// The id of the Kafka cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The id of the topic, as Kafka prints it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<String>,
}

/// How a topic differs from the one for which a position was stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicChange {
    /// It is in another cluster.
    OtherCluster,
    /// It was deleted and created again.
    Recreated,
}

impl TopicIdentity {
    /// Compares this topic with the one of a stored position. An id that either lacks counts as
    /// equal.
    pub fn change_since(&self, stored: &Self) -> Option<TopicChange> {
        let differ = |a: &Option<String>, b: &Option<String>| a.is_some() && b.is_some() && a != b;
        if differ(&self.cluster_id, &stored.cluster_id) {
            return Some(TopicChange::OtherCluster);
        }
        differ(&self.topic_id, &stored.topic_id).then_some(TopicChange::Recreated)
    }
}

/// Tells a record from another one at the same offset. A Kafka cluster that was restored from a
/// backup keeps its ids, and uses offsets again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    /// The offset of the record.
    pub offset: i64,
    /// Covers its timestamp, and the length and both ends of its key and value, as they are in the
    /// topic.
    pub checksum: u32,
}

impl Fingerprint {
    /// Returns the fingerprint of a record, in constant time. Sinks store it, so the formula must
    /// not change.
    pub fn of(record: &ConsumedRecord) -> Self {
        const END_BYTES: usize = 32;
        let mut checksum = murmur2(&record.timestamp.to_be_bytes());
        for part in [&record.key, &record.value].into_iter().flatten() {
            let (head, rest) = part.split_at(part.len().min(END_BYTES));
            let tail = &rest[rest.len().saturating_sub(END_BYTES)..];
            for term in [
                u32::try_from(part.len()).unwrap_or(u32::MAX),
                murmur2(head),
                murmur2(tail),
            ] {
                checksum = checksum.wrapping_mul(31).wrapping_add(term);
            }
        }

        Self {
            offset: record.offset,
            checksum,
        }
    }
}

/// What the consumer group of a sink has committed for a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CommittedPosition {
    /// The next offset to read.
    pub offset: i64,
    /// What [`SinkTask::bookmark`](crate::connector::SinkTask::bookmark) returned for this commit.
    pub bookmark: Option<String>,
    /// Whether the log has lost its end, and somebody has accepted that. It has other records from
    /// `offset` on, so a higher offset in the other system must not make the task skip them.
    pub is_truncated: bool,
    /// The log end offset at the assignment, if there is a bookmark and the cluster has told it. An
    /// earlier task may have written the records up to there, which now come again.
    pub log_end_offset: Option<i64>,
}
