//! Promises that were broken, and how to say so.

use crate::Record;
use std::{collections::BTreeMap, fmt};

/// A promise that the cluster did not keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Violation {
    /// A replica does not have a record that was acknowledged.
    Lost {
        record: Record,
        partition: u32,
        offset: Option<i64>,
    },
    /// A replica has a record that nobody sent to this partition, or that was refused.
    Phantom {
        record: Record,
        partition: u32,
        offset: i64,
    },
    /// A replica has a record twice.
    Repeated {
        record: Record,
        partition: u32,
        first: i64,
        again: i64,
    },
    /// A record is at another offset than the one at which it was acknowledged.
    Moved {
        record: Record,
        partition: u32,
        acknowledged: i64,
        found: i64,
    },
    /// A record stands behind one that its producer sent later.
    Reordered {
        partition: u32,
        record: Record,
        offset: i64,
        behind: u64,
    },
    /// Offsets are missing in a log, or they are not in order.
    Gap {
        partition: u32,
        expected: i64,
        found: i64,
    },
    /// A consumer got a record at an offset where a replica has something else now, or nothing.
    Changed {
        partition: u32,
        offset: i64,
        read: Record,
        now: Option<Record>,
    },
    /// Two replicas of a partition differ, first at this offset.
    Diverged {
        partition: u32,
        offset: i64,
        replicas: [u32; 2],
    },
    /// A group was told a lower offset than the one that it had committed.
    WentBack {
        group: u32,
        partition: u32,
        committed: i64,
        fetched: Option<i64>,
    },
    /// Clients used the partition, but the history has no replica of it, so nothing could be
    /// checked.
    NotScanned { partition: u32 },
}

impl Violation {
    /// One word for the kind, to count by.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Lost { .. } => "lost",
            Self::Phantom { .. } => "phantom",
            Self::Repeated { .. } => "repeated",
            Self::Moved { .. } => "moved",
            Self::Reordered { .. } => "reordered",
            Self::Gap { .. } => "gap",
            Self::Changed { .. } => "changed",
            Self::Diverged { .. } => "diverged",
            Self::WentBack { .. } => "went back",
            Self::NotScanned { .. } => "not scanned",
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record {} of producer {}", self.number, self.producer)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lost {
                record,
                partition,
                offset,
            } => {
                write!(
                    f,
                    "partition {partition} has lost {record}, which was acknowledged"
                )?;
                offset.map_or(Ok(()), |offset| write!(f, " at offset {offset}"))
            }
            Self::Phantom {
                record,
                partition,
                offset,
            } => {
                write!(
                    f,
                    "partition {partition} has {record} at offset {offset}, which was refused or \
                     never sent there"
                )
            }
            Self::Repeated {
                record,
                partition,
                first,
                again,
            } => {
                write!(
                    f,
                    "partition {partition} has {record} twice, at offsets {first} and {again}"
                )
            }
            Self::Moved {
                record,
                partition,
                acknowledged,
                found,
            } => write!(
                f,
                "partition {partition} has {record} at offset {found}, but acknowledged it at \
                 {acknowledged}"
            ),
            Self::Reordered {
                partition,
                record,
                offset,
                behind,
            } => {
                write!(
                    f,
                    "partition {partition} has {record} at offset {offset}, behind the later \
                     record {behind}"
                )
            }
            Self::Gap {
                partition,
                expected,
                found,
            } => {
                write!(
                    f,
                    "partition {partition} has offset {found} where {expected} should be"
                )
            }
            Self::Changed {
                partition,
                offset,
                read,
                now,
            } => {
                write!(
                    f,
                    "a consumer got {read} at offset {offset} of partition {partition}; now \
                     there is "
                )?;
                match now {
                    Some(now) => write!(f, "{now}"),
                    None => write!(f, "nothing"),
                }
            }
            Self::Diverged {
                partition,
                offset,
                replicas: [one, other],
            } => {
                write!(
                    f,
                    "partition {partition} differs on nodes {one} and {other} from offset \
                     {offset} on"
                )
            }
            Self::WentBack {
                group,
                partition,
                committed,
                fetched,
            } => {
                write!(
                    f,
                    "group {group} committed offset {committed} of partition {partition}, and \
                     was told "
                )?;
                match fetched {
                    Some(fetched) => write!(f, "{fetched}"),
                    None => write!(f, "nothing"),
                }
            }
            Self::NotScanned { partition } => {
                write!(
                    f,
                    "partition {partition} was used, but no replica of it was read"
                )
            }
        }
    }
}

/// Counts the violations of each kind and shows the first of each, one line a kind.
pub fn summary(violations: &[Violation]) -> String {
    count_by_kind(violations, Violation::kind)
}

pub(crate) fn count_by_kind<T: fmt::Display>(
    findings: &[T],
    kind: fn(&T) -> &'static str,
) -> String {
    let mut kinds: BTreeMap<&str, (usize, &T)> = BTreeMap::new();
    for finding in findings {
        kinds.entry(kind(finding)).or_insert((0, finding)).0 += 1;
    }
    let lines = kinds
        .iter()
        .map(|(kind, (count, first))| format!("{count} {kind}: {first}"));
    lines.collect::<Vec<_>>().join("\n")
}
