//! What a [`TableTarget`](super::TableTarget) gets from a sink of events.

use super::TargetRow;
use crate::Error;
use client::TopicPartition;

/// Some events of one partition, in their order.
#[derive(Clone, Copy, Debug)]
pub struct EventBatch<'a> {
    /// Where they were read.
    pub partition: &'a TopicPartition,
    /// How often that topic's cluster was restored. Each restore gives offsets out again.
    pub restores: i32,
    /// There is at least one.
    pub events: &'a [TargetEvent],
    /// The offsets of the events that the target has refused since its last append. If one of them
    /// comes again, the target must try it again, because its dead letter may not be written yet.
    pub refused: &'a [i64],
}

/// One event of an [`EventBatch`].
#[derive(Debug)]
pub struct TargetEvent {
    /// Its offset in the partition.
    pub offset: i64,
    /// That of its record, in milliseconds since 1970.
    pub timestamp: Option<i64>,
    /// Its values.
    pub row: TargetRow,
}

/// Why a target has taken no event of a batch.
#[derive(Debug)]
pub enum AppendError {
    /// The values of one of them do not fit.
    Refused(Error),
    /// Other events would fail too.
    Target(Error),
}
