//! Decides what became of a transaction that is open in a partition, after a log may have lost its
//! tail.
//!
//! With version 2, the producer epoch names the transaction. With version 1, all transactions of a
//! producer share an epoch, so a commit is certain only if none of them was aborted. What is not
//! certain is aborted: its records then count as part of the lost tail, and no aborted record
//! becomes visible.
use crate::{State, Transaction, Version};
use base::{ProducerEpoch, ProducerId};
use coordinator::{EndOfTransaction, Producer};
use wire::Text;

/// Maximum number of producer epochs whose ends are kept for a transactional id.
const MAX_EPOCHS: usize = 4;

/// A leader's description of a transaction that is open in its partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inquiry {
    /// The producer in the transaction's batches.
    pub producer: Producer,
    /// The topic of the partition.
    pub topic: Text,
    /// The index of the partition.
    pub partition: i32,
    /// The timestamp of the last batch, which the producer has chosen.
    pub timestamp_ms: i64,
    /// Whether the partition may have lost records since the transaction began.
    pub may_lack_marker: bool,
}

/// The response to an [`Inquiry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// No transactional id of this shard has the producer id.
    Unknown,
    /// The coordinator will send a marker.
    Pending,
    /// No marker will come, so the leader must write this one.
    End(EndOfTransaction),
}

/// How the recent transactions of an id have ended, as far as compaction has left their records.
#[derive(Debug)]
pub(crate) struct History {
    /// When the last InitProducerId was handled, or else when the oldest known transaction began.
    pub initialized_ms: i64,
    /// The oldest first. An id without a completed transaction only pays for the pointer.
    epochs: Option<Box<[Option<EpochEnds>; MAX_EPOCHS]>>,
}

/// The completed transactions of one producer epoch.
#[derive(Debug)]
struct EpochEnds {
    producer: Producer,
    version: Version,
    initialized_ms: i64,
    last_end_ms: i64,
    last_abort_ms: Option<i64>,
}

impl History {
    pub(crate) fn new(first: &Transaction) -> Self {
        let mut history = Self {
            initialized_ms: first.started_ms,
            epochs: None,
        };
        history.advance(first, first);
        history
    }

    pub(crate) fn advance(&mut self, before: &Transaction, after: &Transaction) {
        match after.state {
            State::Empty => self.initialized_ms = after.updated_ms,
            // The prepared state has the time of the decision, and the producer id before any
            // replacement.
            State::Complete(end) if before.state == State::Prepare(end) => self.add(before, end),
            State::Complete(end) => self.add(after, end),
            State::Ongoing | State::Prepare(_) => {}
        }
    }

    fn add(&mut self, ended: &Transaction, end: EndOfTransaction) {
        let producer = writer_of(ended);
        let epochs = self.epochs.get_or_insert_default();
        let earlier = epochs[MAX_EPOCHS - 1].take_if(|last| last.producer == producer);
        if earlier.is_none() {
            epochs.rotate_left(1);
        }
        let aborted_ms = (end == EndOfTransaction::Abort).then_some(ended.updated_ms);
        epochs[MAX_EPOCHS - 1] = Some(EpochEnds {
            producer,
            version: ended.version,
            initialized_ms: self.initialized_ms,
            last_end_ms: ended.updated_ms,
            last_abort_ms: aborted_ms.or(earlier.and_then(|earlier| earlier.last_abort_ms)),
        });
    }

    fn epochs(&self) -> impl Iterator<Item = &EpochEnds> {
        self.epochs
            .iter()
            .flat_map(|epochs| epochs.iter().flatten())
    }

    pub(crate) fn knows(&self, id: ProducerId) -> bool {
        self.epochs().any(|ends| ends.producer.id == id)
    }

    /// Returns `None` if the records may belong to the ongoing transaction or to an aborted one.
    /// Only an abort is right for both.
    pub(crate) fn resolve(&self, current: &Transaction, inquiry: &Inquiry) -> Option<Resolution> {
        use EndOfTransaction::{Abort, Commit};
        let ends = self.epochs().find(|ends| ends.producer == inquiry.producer);
        let is_written_until =
            |ends: &EpochEnds, ms| (ends.initialized_ms..=ms).contains(&inquiry.timestamp_ms);
        if writer_of(current) != inquiry.producer
            || !current
                .partitions
                .contains(&inquiry.topic, inquiry.partition)
        {
            // Records with another timestamp may be of a transaction that this log has lost or
            // compacted.
            let is_committed = ends.is_some_and(|ends| {
                ends.last_abort_ms.is_none()
                    && (ends.version == Version::V2 || is_written_until(ends, ends.last_end_ms))
            });
            return Some(Resolution::End(if is_committed { Commit } else { Abort }));
        }

        let abort = ends
            .filter(|_| inquiry.may_lack_marker)
            .and_then(|ends| Some((ends, ends.last_abort_ms?)));
        match (current.state, abort) {
            (State::Ongoing, Some(_)) => None,
            // The commit cannot be taken back, so the timestamp has to decide.
            (State::Prepare(Commit), Some((ends, ms))) if is_written_until(ends, ms) => {
                Some(Resolution::End(Abort))
            }
            _ => Some(Resolution::Pending),
        }
    }
}

/// Returns the producer in the batches of a transaction. An end of version 2 has raised the epoch
/// since.
fn writer_of(transaction: &Transaction) -> Producer {
    let is_raised = transaction.version == Version::V2 && transaction.state != State::Ongoing;
    let Producer { id, epoch } = transaction.producer;
    Producer {
        id,
        epoch: ProducerEpoch(epoch.0.saturating_sub(is_raised.into())),
    }
}
