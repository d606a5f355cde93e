//! Pure: finds out from a history of what clients saw whether a cluster lost, changed or repeated
//! anything.
//!
//! A partition is a list of records that only grows. Each record gets the next number in it, its
//! *offset*, from 0 on. Several nodes keep a copy of the partition, a *replica*. When a program
//! sends a record, the cluster acknowledges it and says at which offset it is. From then on the
//! record must stay there, once, on every replica, whatever happens to the nodes.
//!
//! A test that harms a cluster uses this crate in three steps:
//!
//! 1. While nodes fail, add an [`Event`] to the [`History`] for each thing that a client did, with
//!    the answer that it got.
//! 2. When all nodes work again and nothing is sent any more, read every replica from its beginning
//!    to its end, and add what it has as a [`ReplicaLog`].
//! 3. Call [`check()`]. It returns an empty list if all promises were kept.
//!
//! ```
//! use mainstem_history::{Event, History, Outcome, Record, ReplicaLog, Violation, check};
//!
//! let [first, second] = [0, 1].map(|number| Record { producer: 7, number });
//! let mut history = History::default();
//! history.events.push(Event::Sent { record: first, partition: 0, outcome: Outcome::Acknowledged { offset: Some(0) } });
//! history.events.push(Event::Sent { record: second, partition: 0, outcome: Outcome::Acknowledged { offset: Some(1) } });
//! history.logs.push(ReplicaLog { replica: 1, partition: 0, entries: vec![(0, Some(first))] });
//! assert_eq!(check(&history), [Violation::Lost { record: second, partition: 0, offset: Some(1) }]);
//! ```
//!
//! The check takes time in proportion to the length of the history. Other questions have modules of
//! their own: [`transactions`], [`compaction`], [`share`] groups, a [`lost_tail`], and a
//! [`restore`].

mod check;
pub mod compaction;
pub mod lost_tail;
pub mod restore;
pub mod share;
#[cfg(test)]
mod tests;
pub mod transactions;
mod violation;

pub use check::check;
pub use violation::{Violation, summary};

/// What clients saw, and what the cluster had at the end.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// In the order in which the clients got their answers.
    pub events: Vec<Event>,
    /// Every replica of every partition, read after the last fault.
    pub logs: Vec<ReplicaLog>,
}

/// Names a record. The test writes this into the record, so that it knows the record when it reads
/// it.
///
/// A producer numbers its records upwards in the order in which it sends them, over all partitions,
/// and uses no number twice. What its client library repeats on its own is still one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Record {
    pub producer: u32,
    pub number: u64,
}

/// One thing that a client did, with its result. The test chooses the numbers of partitions and
/// groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A producer sent a record, and will hear no more about it than `outcome`.
    Sent {
        record: Record,
        partition: u32,
        outcome: Outcome,
    },
    /// A consumer got this record.
    Read {
        partition: u32,
        offset: i64,
        record: Record,
    },
    /// A group of consumers saved how far it has read. `acknowledged` is `false` if it does not
    /// know whether that worked.
    ///
    /// Commits and fetches of one group and partition come from one client, one after the other.
    OffsetCommitted {
        group: u32,
        partition: u32,
        offset: i64,
        acknowledged: bool,
    },
    /// A group of consumers asked how far it has read. `None` means that the cluster knows nothing
    /// about the group.
    OffsetFetched {
        group: u32,
        partition: u32,
        offset: Option<i64>,
    },
    /// Records below `before` may be gone: somebody deleted them, or they were too old.
    Deleted { partition: u32, before: i64 },
}

/// What a producer knows about a record that it sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The cluster has the record, at this offset. `None` means that the client was not told the
    /// offset: some answers to a repeated request do not have it.
    Acknowledged { offset: Option<i64> },
    /// The cluster does not have the record and never will. Only an error that says so is a
    /// refusal.
    Refused,
    /// Nobody can tell, for example because the answer did not come in time.
    Unknown,
}

/// What one replica of a partition has, from its beginning to its end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaLog {
    /// The node that has it.
    pub replica: u32,
    pub partition: u32,
    /// Offsets with their records. `None` is for an offset that the cluster used for itself, such
    /// as the end of a transaction.
    pub entries: Vec<(i64, Option<Record>)>,
}
