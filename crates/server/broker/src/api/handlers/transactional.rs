//! What the handlers of transactions share.
use base::{ProducerEpoch, ProducerId};
use coordinator::{EndOfTransaction, Producer};
use protocol::ErrorCode;

pub(super) fn producer(id: i64, epoch: i16) -> Producer {
    Producer {
        id: ProducerId(id),
        epoch: ProducerEpoch(epoch),
    }
}

pub(super) fn end(is_commit: bool) -> EndOfTransaction {
    if is_commit {
        EndOfTransaction::Commit
    } else {
        EndOfTransaction::Abort
    }
}

/// Returns the code for a request of `version`. Clients know PRODUCER_FENCED from
/// `fenced_from_version` on (KIP-588).
pub(super) fn code_for(code: ErrorCode, version: i16, fenced_from_version: i16) -> i16 {
    match code {
        ErrorCode::PRODUCER_FENCED if version < fenced_from_version => {
            ErrorCode::INVALID_PRODUCER_EPOCH.0
        }
        code => code.0,
    }
}
