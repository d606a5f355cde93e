use crate::State;
use base::{ProducerEpoch, ProducerId};
use coordinator::Refusal;
use protocol::ErrorCode;

/// Why a request to the transaction coordinator failed. [`Error::code`] is what the client sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The transactional id is empty, or too long for a record.
    #[error("a transactional id has 1 to 32767 bytes, and this one has {0}")]
    InvalidId(usize),
    /// The transaction timeout is outside the broker's limits.
    #[error(
        "a transaction timeout of {sent_ms} ms is outside 1 to {max_ms} ms \
         (transaction.max.timeout.ms)"
    )]
    InvalidTimeout {
        /// The requested timeout.
        sent_ms: i32,
        /// `transaction.max.timeout.ms`.
        max_ms: u128,
    },
    /// The transactional id is unknown, or belongs to another producer id.
    #[error("producer {0} does not own the transactional id")]
    UnknownProducer(ProducerId),
    /// The transactional id has a newer epoch.
    #[error("producer epoch {sent} was sent, the transactional id is at {current}")]
    Fenced {
        /// The value in the request.
        sent: ProducerEpoch,
        /// The value that holds now.
        current: ProducerEpoch,
    },
    /// The transaction cannot end in the requested way.
    #[error("a transaction in state {} cannot end in this way", .0.name())]
    InvalidState(State),
    /// The previous transaction is still ending.
    #[error("the previous transaction is still ending")]
    ConcurrentTransactions,
    /// There is no such transactional id to describe.
    #[error("the transactional id is not known")]
    NotFound,
    /// For the shell, which repeats the request with an unused producer id.
    #[error("a new producer id is needed")]
    NeedsProducerId,
    /// The log did not take the change.
    #[error("the log did not take the change")]
    Refused(#[from] Refusal),
    /// For the shell, while it replays the partition.
    #[error("the coordinator is still loading")]
    Loading,
    /// For the shell, when the partition is led elsewhere.
    #[error("this broker does not coordinate the transactional id")]
    NotCoordinator,
}

impl Error {
    /// Returns the error code of the newest versions of the requests.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::InvalidId(_) => ErrorCode::INVALID_REQUEST,
            Self::InvalidTimeout { .. } => ErrorCode::INVALID_TRANSACTION_TIMEOUT,
            Self::UnknownProducer(_) => ErrorCode::INVALID_PRODUCER_ID_MAPPING,
            Self::Fenced { .. } => ErrorCode::PRODUCER_FENCED,
            Self::InvalidState(_) => ErrorCode::INVALID_TXN_STATE,
            Self::ConcurrentTransactions => ErrorCode::CONCURRENT_TRANSACTIONS,
            Self::NotFound => ErrorCode::TRANSACTIONAL_ID_NOT_FOUND,
            Self::Refused(refusal) => match refusal {
                Refusal::NotLeader | Refusal::Storage => ErrorCode::NOT_COORDINATOR,
                Refusal::NotEnoughReplicas | Refusal::CommitTimeout => {
                    ErrorCode::COORDINATOR_NOT_AVAILABLE
                }
                Refusal::TooLarge => ErrorCode::UNKNOWN_SERVER_ERROR,
            },
            Self::Loading | Self::NeedsProducerId => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            Self::NotCoordinator => ErrorCode::NOT_COORDINATOR,
        }
    }
}
