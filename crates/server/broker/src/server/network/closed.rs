use crate::api::invocation;
use std::time::Duration;

/// Why a connection was closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("the peer closed it")]
    ByPeer,
    #[error("idle for {0:?}")]
    Idle(Duration),
    #[error("{0}")]
    Io(#[from] std::io::Error),
    #[error("{0}")]
    Frame(#[from] super::frames::Error),
    #[error("{0}")]
    Request(#[from] invocation::Error),
    #[error("the handler asked for it")]
    ByHandler,
    #[error("there are more than max.connections, and this one was silent longest")]
    ForOthers,
    #[error(
        "clients hold all of mainstem.client.memory.bytes, and others need the {0} bytes that \
         this one had"
    )]
    ForMemory(u64),
    #[error("a request began {0:?} ago and is not whole yet")]
    TooSlow(Duration),
    #[error("it did not authenticate")]
    NotAuthenticated,
    #[error("the authentication took longer than mainstem.authentication.timeout.ms")]
    AuthenticationTimeout,
    #[error("its SASL session has ended, and it did not authenticate again")]
    SessionExpired,
}
