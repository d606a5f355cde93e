use crate::{sasl, tls};
use base::NodeId;
use protocol::{ApiKey, ErrorCode};
use std::{io, ops::RangeInclusive, sync::Arc, time::Duration};
use wire::{DecodeError, EncodeError};

/// Why a connection could not be opened, or a request has no response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// No connection could be opened.
    #[error("cannot connect to {address}")]
    Connect {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The cause.
        source: Arc<io::Error>,
    },
    /// Connecting took too long.
    #[error("{address} did not answer within {after:?}")]
    ConnectTimeout {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// How long the call has waited.
        after: Duration,
    },
    /// The other side closed the connection.
    #[error("{address} closed the connection")]
    Disconnected {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
    },
    /// The network failed.
    #[error("lost the connection to {address}")]
    ConnectionLost {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The cause.
        source: Arc<io::Error>,
    },
    /// There was no response in time.
    #[error("{address} did not answer {api:?} within {after:?}")]
    RequestTimeout {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The type of the request.
        api: ApiKey,
        /// How long the call has waited.
        after: Duration,
    },
    /// The two sides have no common version of a request.
    #[error(
        "{address} supports {api:?} in versions {} to {}, and this client in {} to {}",
        theirs.start(), theirs.end(), ours.start(), ours.end()
    )]
    UnsupportedVersion {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The type of the request.
        api: ApiKey,
        /// The versions that this client supports.
        ours: RangeInclusive<i16>,
        /// The versions that the other side supports.
        theirs: RangeInclusive<i16>,
    },
    /// The other side is too old for a request, or does not have it.
    #[error("{address} does not support {api:?}")]
    UnsupportedApi {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The type of the request.
        api: ApiKey,
    },
    /// A response is too large, or the address does not belong to a Kafka node.
    #[error(
        "{address} sent a response of {length} bytes, but the limit is {limit}; is this the port \
         of a Kafka broker?"
    )]
    FrameLength {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The announced size of the response, in bytes.
        length: i64,
        /// The maximum size of a response, in bytes.
        limit: usize,
    },
    /// Requests were answered in the wrong order. `expected` is the request that is next, if there
    /// is one.
    #[error("{address} sent a response to request {received} out of order")]
    OutOfStep {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The correlation id of the oldest request in flight, if there is one.
        expected: Option<i32>,
        /// The correlation id in the response.
        received: i32,
    },
    /// A response cannot be decoded.
    #[error("cannot read the {api:?} response of {address}")]
    Malformed {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The type of the request.
        api: ApiKey,
        /// The cause.
        source: Arc<DecodeError>,
    },
    /// A request cannot be encoded, for example because a name is too long.
    #[error("cannot write a {api:?} request")]
    Encode {
        /// The type of the request.
        api: ApiKey,
        /// The cause.
        source: Arc<EncodeError>,
    },
    /// A request that belongs to opening a connection was refused. `subject` says where, and which
    /// request.
    #[error("{subject}: {} ({code})", message.as_deref().unwrap_or(code.message()))]
    Refused {
        /// What the error is about, such as a topic or a group.
        subject: String,
        /// Kafka's error code.
        code: ErrorCode,
        /// The explanation of the other side.
        message: Option<String>,
    },
    /// Nobody has said where this node is.
    #[error("no address of node {0} is known")]
    UnknownNode(NodeId),
    /// Encryption failed.
    #[error(transparent)]
    Tls(#[from] tls::Error),
    /// The authentication failed.
    #[error(transparent)]
    Sasl(#[from] sasl::Error),
}

impl Error {
    pub(crate) fn refused(subject: impl Into<String>, code: i16, message: Option<&str>) -> Self {
        let message = message.filter(|text| !text.is_empty()).map(str::to_owned);
        Self::Refused {
            subject: subject.into(),
            code: ErrorCode(code),
            message,
        }
    }

    /// Returns the error code of the other side, if it refused something.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            Self::Sasl(error) => error.code(),
            _ => None,
        }
    }

    /// Whether the other side could not be reached, or the connection to it was lost.
    pub fn is_connection(&self) -> bool {
        matches!(
            self,
            Self::Connect { .. }
                | Self::ConnectTimeout { .. }
                | Self::Disconnected { .. }
                | Self::ConnectionLost { .. }
        )
    }

    /// Whether TLS or the authentication failed.
    pub fn is_authentication(&self) -> bool {
        match self {
            Self::Tls(_) | Self::Sasl(_) => true,
            Self::Refused { code, .. } => matches!(
                *code,
                ErrorCode::SASL_AUTHENTICATION_FAILED | ErrorCode::UNSUPPORTED_SASL_MECHANISM
            ),
            _ => false,
        }
    }

    /// Whether the same call can succeed later.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Connect { .. }
            | Self::ConnectTimeout { .. }
            | Self::Disconnected { .. }
            | Self::ConnectionLost { .. }
            | Self::RequestTimeout { .. }
            | Self::UnknownNode(_) => true,
            Self::Refused { code, .. } => code.retriable(),
            Self::Sasl(error) => error.is_retriable(),
            Self::Tls(_)
            | Self::UnsupportedVersion { .. }
            | Self::UnsupportedApi { .. }
            | Self::FrameLength { .. }
            | Self::OutOfStep { .. }
            | Self::Malformed { .. }
            | Self::Encode { .. } => false,
        }
    }
}
