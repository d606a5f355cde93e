//! Why something does not come back.
use protocol::ErrorCode;
use serde::{Deserialize, Serialize};

/// The failure of a request. It travels to the client as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[allow(missing_docs, reason = "the messages explain the variants")]
pub enum Error {
    #[error("undo needs a later release than Mainstem 0.2 on every node of the cluster")]
    Unsupported,
    #[error("the brokers keep nothing of `{0}`")]
    NotKept(String),
    #[error("`{0}` is compacted or tiered, and the brokers keep no removed records of such topics")]
    NeverKept(String),
    #[error(
        "the running brokers have purged `{topic}`, but broker {broker} is not running, and may still have it"
    )]
    PartlyPurged { topic: String, broker: i32 },
    #[error("the topic `{0}` exists")]
    Exists(String),
    #[error("another command is bringing back `{0}`, or this one has taken too long")]
    NotReserved(String),
    #[error("{topic}-{partition} needs broker {broker}, which is not running")]
    ReplicaOffline {
        topic: String,
        partition: i32,
        broker: i32,
    },
    #[error(
        "no broker has the records of {topic}-{partition} any more; kept data is removed when a disk is nearly full"
    )]
    RecordsGone { topic: String, partition: i32 },
    #[error(
        "the retention of `{0}` would remove these records again at once; raise its retention.ms or retention.bytes first"
    )]
    StillExpired(String),
    #[error("broker {broker} is not ready: {reason}")]
    NotReady { broker: i32, reason: String },
    /// Any refusal for which Kafka has an error code.
    #[error("{message}")]
    Refused { code: i16, message: String },
}

impl Error {
    /// Returns a refusal with one of Kafka's error codes.
    pub fn refused(code: ErrorCode, message: impl Into<String>) -> Self {
        Self::Refused {
            code: code.0,
            message: message.into(),
        }
    }

    /// Returns the nearest of Kafka's error codes.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Unsupported => ErrorCode::UNSUPPORTED_VERSION,
            Self::NotKept(_) | Self::RecordsGone { .. } => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            Self::Exists(_) => ErrorCode::TOPIC_ALREADY_EXISTS,
            Self::NeverKept(_) | Self::NotReserved(_) | Self::StillExpired(_) => {
                ErrorCode::INVALID_REQUEST
            }
            Self::PartlyPurged { .. } | Self::ReplicaOffline { .. } | Self::NotReady { .. } => {
                ErrorCode::BROKER_NOT_AVAILABLE
            }
            Self::Refused { code, .. } => ErrorCode(*code),
        }
    }
}

impl From<metadata::Error> for Error {
    fn from(error: metadata::Error) -> Self {
        match error {
            metadata::Error::TopicExists(name) => Self::Exists(name),
            other => Self::refused(other.code(), other.to_string()),
        }
    }
}
