//! The ways in which transactions can be broken, and their messages.

use crate::Record;
use std::fmt;

/// A promise about transactions that the cluster did not keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Anomaly {
    /// A reader got a record of a transaction that was not committed.
    AbortedRead { reader: u32, record: Record },
    /// A reader got nothing of a committed transaction, of which this is the first record.
    LostCommit { reader: u32, record: Record },
    /// A reader got only a part of a transaction.
    Torn {
        reader: u32,
        read: Record,
        missing: Record,
    },
    /// A reader got a record of a transaction more than once.
    ReadTwice { reader: u32, record: Record },
    /// A transaction with an unknown end is committed for one reader and aborted for another.
    ReadersDisagree {
        record: Record,
        read_by: u32,
        missed_by: u32,
    },
    /// A group was told an offset that no committed transaction has.
    AbortedOffset { group: u32, offset: i64 },
    /// A group does not end with the offset of its last committed transaction.
    TornOffset {
        group: u32,
        expected: Option<i64>,
        fetched: Option<i64>,
    },
    /// The history has transactions but no reader, so nothing could be checked.
    NotRead,
}

impl Anomaly {
    /// Returns the name of the kind, to count by.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::AbortedRead { .. } => "aborted read",
            Self::LostCommit { .. } => "lost commit",
            Self::Torn { .. } => "torn transaction",
            Self::ReadTwice { .. } => "read twice",
            Self::ReadersDisagree { .. } => "readers disagree",
            Self::AbortedOffset { .. } => "aborted offset",
            Self::TornOffset { .. } => "torn offset",
            Self::NotRead => "not read",
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown =
            |offset: &Option<i64>| offset.map_or("none".to_owned(), |offset| offset.to_string());
        match self {
            Self::AbortedRead { reader, record } => {
                write!(
                    f,
                    "reader {reader} got {record}, whose transaction was not committed"
                )
            }
            Self::LostCommit { reader, record } => {
                write!(
                    f,
                    "reader {reader} got nothing of the committed transaction with {record}"
                )
            }
            Self::Torn {
                reader,
                read,
                missing,
            } => {
                write!(
                    f,
                    "reader {reader} got {read}, but not {missing} of the same transaction"
                )
            }
            Self::ReadTwice { reader, record } => {
                write!(f, "reader {reader} got {record} more than once")
            }
            Self::ReadersDisagree {
                record,
                read_by,
                missed_by,
            } => {
                write!(
                    f,
                    "reader {read_by} got the transaction with {record}, and reader {missed_by} \
                     did not"
                )
            }
            Self::AbortedOffset { group, offset } => {
                write!(
                    f,
                    "group {group} was told offset {offset}, which no committed transaction has"
                )
            }
            Self::TornOffset {
                group,
                expected,
                fetched,
            } => write!(
                f,
                "the offset of group {group} is {}, and that of its last committed transaction \
                 is {}",
                shown(fetched),
                shown(expected)
            ),
            Self::NotRead => write!(
                f,
                "there were transactions, but nobody read with read_committed"
            ),
        }
    }
}

/// Counts the anomalies of each kind and shows the first of each, one line a kind.
pub fn summary(anomalies: &[Anomaly]) -> String {
    crate::violation::count_by_kind(anomalies, Anomaly::kind)
}
