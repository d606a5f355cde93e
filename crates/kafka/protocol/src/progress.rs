//! What a Mainstem broker has observed over time, and one look at a cluster cannot show.
//!
//! A client asks DescribeConfigs for [`BROKER_PROGRESS`], and gets one line for each fact. Unlike
//! [`problems`](crate::problems), a fact need not be a fault, so readers skip unknown lines. The
//! lines pass between releases, so their forms never change.
use std::{fmt, ops::Range};

/// The setting whose lines are the facts.
pub const BROKER_PROGRESS: &str = "mainstem.broker.progress";

/// One observation of a broker. Its [`Display`](fmt::Display) is its line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the variants explain their fields")]
pub enum ProgressFact {
    /// Consumers that assign their own partitions commit regularly in this group.
    SelfAssigned { group: String },
    /// A group with members has not moved in a partition, although these offsets have been
    /// readable for so many seconds.
    Stalled {
        group: String,
        topic: String,
        partition: i32,
        unread: Range<i64>,
        seconds: i64,
    },
    /// So many batches in a row were invalid, the last one for this reason.
    WritesRefused {
        topic: String,
        batches: u64,
        reason: String,
    },
    /// The certificate of a listener is valid for so many more seconds.
    Certificate { listener: String, seconds_left: i64 },
    /// Replication that should go through the bucket goes directly, and not just for a moment.
    ReplicationFallback { reason: String },
    /// A topic that is replicated through the bucket gets batches that slow its producers down.
    SmallBatches { topic: String, average_bytes: u64 },
}

impl ProgressFact {
    /// Reads a line. Returns `None` for one that this release does not know.
    pub fn parse(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.split(' ').collect();
        Some(match &words[..] {
            ["self-assigned", group @ ..] => Self::SelfAssigned {
                group: group.join(" "),
            },
            ["stalled", topic, partition, start, end, seconds, group @ ..] => Self::Stalled {
                group: group.join(" "),
                topic: (*topic).to_owned(),
                partition: partition.parse().ok()?,
                unread: start.parse().ok()?..end.parse().ok()?,
                seconds: seconds.parse().ok()?,
            },
            ["refused", topic, batches, reason @ ..] => Self::WritesRefused {
                topic: (*topic).to_owned(),
                batches: batches.parse().ok()?,
                reason: reason.join(" "),
            },
            ["certificate", listener, seconds_left] => Self::Certificate {
                listener: (*listener).to_owned(),
                seconds_left: seconds_left.parse().ok()?,
            },
            ["replication-fallback", reason @ ..] => Self::ReplicationFallback {
                reason: reason.join(" "),
            },
            ["small-batches", topic, average_bytes] => Self::SmallBatches {
                topic: (*topic).to_owned(),
                average_bytes: average_bytes.parse().ok()?,
            },
            _ => return None,
        })
    }
}

impl fmt::Display for ProgressFact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = match self {
            Self::SelfAssigned { group } => format!("self-assigned {group}"),
            Self::Stalled {
                group,
                topic,
                partition,
                unread: Range { start, end },
                seconds,
            } => format!("stalled {topic} {partition} {start} {end} {seconds} {group}"),
            Self::WritesRefused {
                topic,
                batches,
                reason,
            } => format!("refused {topic} {batches} {reason}"),
            Self::Certificate {
                listener,
                seconds_left,
            } => format!("certificate {listener} {seconds_left}"),
            Self::ReplicationFallback { reason } => format!("replication-fallback {reason}"),
            Self::SmallBatches {
                topic,
                average_bytes,
            } => format!("small-batches {topic} {average_bytes}"),
        };

        // A line break in a group id would begin another fact.
        f.write_str(&line.replace('\n', " "))
    }
}
