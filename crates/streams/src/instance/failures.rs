//! Tells the errors of clients and jobs apart.

use crate::model::error::Error;
use client::{ErrorCode, TopicPartition};
use tokio::task::JoinError;

/// Whether the same work can succeed later.
pub(crate) fn is_transient(error: &client::Error) -> bool {
    use client::Error::{ProducerFailed, ProducerFenced, TransactionAborted, UnknownTopic};
    // The monitor decides what a missing topic means.
    matches!(
        error,
        TransactionAborted { .. } | ProducerFenced { .. } | ProducerFailed { .. } | UnknownTopic(_)
    ) || is_outage(error)
        || is_about_membership(error)
}

/// Whether the group refuses a commit because it rebalances, or does not know this member any more.
pub(crate) fn is_about_membership(error: &client::Error) -> bool {
    let codes = [
        ErrorCode::REBALANCE_IN_PROGRESS,
        ErrorCode::ILLEGAL_GENERATION,
        ErrorCode::UNKNOWN_MEMBER_ID,
        ErrorCode::STALE_MEMBER_EPOCH,
    ];
    error.code().is_some_and(|code| codes.contains(&code))
}

/// Whether a later attempt may succeed.
pub(crate) fn is_outage(error: &client::Error) -> bool {
    error.is_retriable() || error.is_connection() || error.is_timeout()
}

/// Whether an error says that the log of a partition no longer has the consumer's position.
pub(crate) fn has_lost_position(error: &client::Error, at: &TopicPartition) -> bool {
    matches!(error, client::Error::OffsetOutOfRange { partition, .. } | client::Error::LogTruncated { partition, .. } if *partition == at.to_string())
}

/// Returns the result of a spawned job, or an error if it has panicked.
pub(crate) fn finished<T>(outcome: Result<Result<T, Error>, JoinError>) -> Result<T, Error> {
    outcome.map_err(|error| Error::Thread(error.into()))?
}
