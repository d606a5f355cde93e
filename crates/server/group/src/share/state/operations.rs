//! The requests to the share coordinator, with their replies and errors.

use crate::share::{ShareKey, StateBatch};
use base::{LeaderEpoch, Offset, TopicId};
use coordinator::Refusal;
use protocol::ErrorCode;
use std::collections::BTreeSet;

/// The state of a share partition, as requests and replies have it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareState {
    /// Counts the initializations.
    pub state_epoch: i32,
    /// The epoch of the partition's leader.
    pub leader_epoch: LeaderEpoch,
    /// Everything below it is complete. [`Offset::NONE`] until `share.auto.offset.reset` has been
    /// applied.
    pub start_offset: Offset,
    /// How many offsets from the start offset on are complete, or -1 if that is unknown.
    pub complete_count: i32,
    /// The states of records from the start offset on.
    pub batches: Vec<StateBatch>,
}

impl Default for ShareState {
    fn default() -> Self {
        Self {
            state_epoch: 0,
            leader_epoch: LeaderEpoch::ZERO,
            start_offset: Offset::NONE,
            complete_count: -1,
            batches: Vec::new(),
        }
    }
}

/// What is done with the state of one share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Replaces the state by an empty one.
    Initialize {
        /// The new state epoch.
        state_epoch: i32,
        /// [`Offset::NONE`] leaves it to `share.auto.offset.reset`.
        start_offset: Offset,
    },
    /// Returns the state, and fences earlier leaders.
    Read(LeaderEpoch),
    /// Adds changes to the state.
    Write(ShareState),
    /// Returns the state without its batches. That of an unknown partition is the default.
    Summarize,
    /// Removes the state, if there is one.
    Delete,
}

/// A request to a [`StateShard`](super::StateShard). The reply is the default state unless
/// something is read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Request {
    /// An operation on one share partition.
    Partition(ShareKey, Operation),
    /// Removes the state of deleted topics, in all groups.
    ForgetTopics(BTreeSet<TopicId>),
    /// [`Operation::Initialize`], which also stores the leader epoch in which the start offset was
    /// chosen.
    InitializeIn {
        /// The share partition.
        key: ShareKey,
        /// The new state epoch.
        state_epoch: i32,
        /// The first offset that the group gets.
        start_offset: Offset,
        /// The current epoch of the partition's leader.
        leader_epoch: LeaderEpoch,
    },
    /// Forgets what the state says about records that the partition has lost.
    Rewind {
        /// The share partition.
        key: ShareKey,
        /// What was compared with the log. The request is fenced if an epoch has changed since.
        checked: Extent,
        /// The first lost offset.
        end: Offset,
        /// The epoch of the leader that lacks the records.
        leader_epoch: LeaderEpoch,
    },
}

/// How far the state of a share partition reaches into the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Extent {
    /// The state says nothing about this offset and those after it.
    pub end: Offset,
    /// The epoch of the last leader that has used the state.
    pub leader_epoch: LeaderEpoch,
    /// Whether that epoch is known to be from after the last initialization, which keeps the former
    /// one.
    pub is_epoch_current: bool,
    pub(super) state_epoch: i32,
}

/// The periodic work of the shell.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Prune {
    /// The records below this offset can be deleted, once the log is committed up to `after`.
    pub before: Offset,
    /// The end of the records that replace them.
    pub after: Offset,
    /// The topics that have state. One of them may have been deleted while no shard was loaded.
    pub topics: BTreeSet<TopicId>,
}

/// Why a request to the share coordinator failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A field is out of range.
    #[error("{field} cannot be {value}")]
    InvalidField {
        /// What the field is.
        field: &'static str,
        /// The value in the request.
        value: i64,
    },
    /// The partition has no state.
    #[error(
        "the share partition is not initialized; a member of the group must subscribe to its \
         topic first"
    )]
    Uninitialized,
    /// A newer leader has read the state.
    #[error("leader epoch {sent} was sent, the state is at {current}")]
    FencedLeaderEpoch {
        /// The value in the request.
        sent: i32,
        /// The value in the state.
        current: i32,
    },
    /// The state was initialized again.
    #[error("state epoch {sent} was sent, the state is at {current}")]
    FencedStateEpoch {
        /// The value in the request.
        sent: i32,
        /// The value in the state.
        current: i32,
    },
    /// The log refused the change, or the shard is not available.
    #[error(transparent)]
    Coordinator(#[from] crate::Error),
}

impl Error {
    /// What the sender sees.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::InvalidField { .. } | Self::Uninitialized => ErrorCode::INVALID_REQUEST,
            Self::FencedLeaderEpoch { .. } => ErrorCode::FENCED_LEADER_EPOCH,
            Self::FencedStateEpoch { .. } => ErrorCode::FENCED_STATE_EPOCH,
            Self::Coordinator(error) => error.code(),
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::Coordinator(refusal.into())
    }
}

pub(super) fn check_fields(key: &ShareKey, operation: &Operation) -> Result<(), Error> {
    let at_least = |field, value: i64, minimum: i64| match value < minimum {
        true => Err(Error::InvalidField { field, value }),
        false => Ok(()),
    };
    match key.group_id.as_str().len() {
        1..=0x7fff => {}
        length => {
            return Err(Error::InvalidField {
                field: "the length of the group id",
                value: length as i64,
            });
        }
    }

    at_least("the partition", key.partition.into(), 0)?;
    match operation {
        Operation::Initialize {
            state_epoch,
            start_offset,
        } => {
            at_least("the state epoch", (*state_epoch).into(), 0)?;
            at_least("the start offset", start_offset.0, -1)
        }
        Operation::Read(leader_epoch) => at_least("the leader epoch", leader_epoch.0.into(), 0),
        Operation::Write(update) => {
            at_least("the leader epoch", update.leader_epoch.0.into(), 0)?;
            at_least("the state epoch", update.state_epoch.into(), 0)?;
            match update.batches.iter().find(|batch| !batch.is_valid()) {
                Some(batch) => Err(Error::InvalidField {
                    field: "the last offset of a batch",
                    value: batch.last.0,
                }),
                None => Ok(()),
            }
        }
        Operation::Summarize | Operation::Delete => Ok(()),
    }
}
