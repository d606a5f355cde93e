use crate::InvalidAddress;
use protocol::{ApiKey, ErrorCode};
use std::{io, ops::RangeInclusive, sync::Arc, time::Duration};
use wire::{DecodeError, EncodeError};

/// Why a call failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// An address has the wrong form.
    #[error(transparent)]
    Address(#[from] InvalidAddress),
    /// No connection to a broker could be opened.
    #[error("cannot connect to {address}")]
    Connect {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The cause.
        source: Arc<io::Error>,
    },
    /// Connecting to a broker took too long.
    #[error("{address} did not answer within {after:?}")]
    ConnectTimeout {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// How long the call has waited.
        after: Duration,
    },
    /// A broker closed the connection.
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
    /// A broker did not respond in time.
    #[error("{address} did not answer {api:?} within {after:?}")]
    RequestTimeout {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The type of the request.
        api: ApiKey,
        /// How long the call has waited.
        after: Duration,
    },
    /// The broker and this client have no common version of a request.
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
    /// The broker is too old for a request, or does not have it.
    #[error("{address} does not support {api:?}")]
    UnsupportedApi {
        /// The address of the other side, as `HOST:PORT`.
        address: Arc<str>,
        /// The type of the request.
        api: ApiKey,
    },
    /// A response is too large, or the address does not belong to a broker.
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
    /// The broker answered requests in the wrong order. `expected` is the request that is next, if
    /// there is one.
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
    /// Records cannot be read. See [`crate::Consumer::skip_unreadable`].
    #[error("cannot read the records of {partition} at offset {offset}: {reason}")]
    Records {
        /// The topic and partition, as `TOPIC-NUMBER`.
        partition: String,
        /// The offset at which reading has failed.
        offset: i64,
        /// What is wrong.
        reason: String,
    },
    /// The broker refused a request. `subject` is the topic, group or other thing that the error is
    /// about.
    #[error("{subject}: {} ({code})", message.as_deref().unwrap_or(code.message()))]
    Refused {
        /// What the error is about, such as a topic or a group.
        subject: String,
        /// Kafka's error code.
        code: ErrorCode,
        /// The explanation of the other side.
        message: Option<String>,
    },
    /// A partition has no leader at the moment.
    #[error("{subject} has no leader")]
    NoLeader {
        /// The partition or topic.
        subject: String,
    },
    /// No broker has this id.
    #[error("the cluster has no broker {0}")]
    UnknownBroker(base::NodeId),
    /// The configuration has no address.
    #[error("no broker address is given; set `bootstrap.servers`")]
    NoBootstrap,
    /// Something did not arrive before the time ran out. It can still arrive.
    #[error("still waiting for {what}")]
    Awaited {
        /// What has not arrived.
        what: String,
    },
    /// The topic does not exist.
    #[error("topic `{0}` does not exist")]
    UnknownTopic(String),
    /// The topic exists, but does not have this partition.
    #[error("topic `{topic}` has partitions 0 to {}, not {partition}", .partitions.saturating_sub(1))]
    UnknownPartition {
        /// The name of the topic.
        topic: String,
        /// The number of the partition.
        partition: i32,
        /// How many partitions the topic has.
        partitions: usize,
    },
    /// The log does not have this offset.
    #[error("offset {offset} of {partition} is outside {earliest} to {latest}")]
    OffsetOutOfRange {
        /// The topic and partition, as `TOPIC-NUMBER`.
        partition: String,
        /// The offset that was requested.
        offset: i64,
        /// The log start offset.
        earliest: i64,
        /// The offset after the last record.
        latest: i64,
    },
    /// The consumer does not read this partition.
    #[error("{partition} is not assigned to this consumer")]
    NotAssigned {
        /// The topic and partition, as `TOPIC-NUMBER`.
        partition: String,
    },
    /// The broker's log lost records that the consumer has already read (KIP-320). From offset
    /// `divergent` on, the log has other records now. It is `None` if that offset is not known.
    #[error(
        "the log of {partition} was truncated before offset {offset}{}; seek to the offset from \
         which to continue",
        divergent.map(|at| format!(" and has other records from offset {at} on")).unwrap_or_default()
    )]
    LogTruncated {
        /// The topic and partition, as `TOPIC-NUMBER`.
        partition: String,
        /// The position of the consumer.
        offset: i64,
        /// The first offset at which the log differs, if it is known.
        divergent: Option<i64>,
    },
    /// Several attempts have failed. `last` is the last error.
    #[error("gave up after {after:.1?}")]
    GaveUp {
        /// How long the call has waited.
        after: Duration,
        /// The error of the last attempt.
        #[source]
        last: Box<Error>,
    },
    /// A record was not delivered within `delivery.timeout.ms`. `last` is the last error, if there
    /// was one.
    #[error("a record of {partition} was not delivered within {after:?}")]
    DeliveryTimeout {
        /// The topic and partition, as `TOPIC-NUMBER`.
        partition: String,
        /// The value of `delivery.timeout.ms`.
        after: Duration,
        /// The error of the last attempt, if there was one.
        #[source]
        last: Option<Box<Error>>,
    },
    /// A record is larger than `max.request.size`.
    #[error("a record of {size} bytes is larger than `max.request.size`, which is {limit}")]
    RecordTooLarge {
        /// The size of the record, in bytes.
        size: usize,
        /// The value of `max.request.size`.
        limit: usize,
    },
    /// The producer was closed before the record was delivered.
    #[error("the producer is closed")]
    Closed,
    /// Encryption failed.
    #[error(transparent)]
    Tls(#[from] crate::tls::Error),
    /// The authentication failed.
    #[error(transparent)]
    Sasl(#[from] crate::sasl::Error),
    /// The share consumer must acknowledge all records itself, and some are missing.
    #[error(
        "{records} records of the last poll are not acknowledged; acknowledge them before the \
         next poll"
    )]
    Unacknowledged {
        /// How many records are not acknowledged.
        records: usize,
    },
    /// The share consumer does not hold this record.
    #[error(
        "this consumer does not hold offset {offset} of {partition}, or has already acknowledged \
         it"
    )]
    NotAcquired {
        /// The topic and partition, as `TOPIC-NUMBER`.
        partition: String,
        /// The offset of the record in its partition.
        offset: i64,
    },
    /// The consumer no longer holds the records, and others may get them.
    #[error("the share session in which the records were delivered has ended")]
    ShareSessionLost,
    /// This call needs a consumer group.
    #[error("the consumer has no group; set `group.id`")]
    NoGroup,
    /// The consumer has subscribed to topics, or has assigned partitions, and cannot do both.
    #[error(
        "a consumer cannot subscribe and have assigned partitions at the same time; call \
         `unsubscribe` or `unassign` first"
    )]
    SubscribedAndAssigned,
    /// A pattern for topic names is not valid, or takes too long.
    #[error("the pattern `{pattern}` cannot be used: {reason}")]
    Pattern {
        /// The pattern as it was given.
        pattern: String,
        /// What is wrong.
        reason: String,
    },
    /// The consumer does not know where to begin.
    #[error(
        "there is no committed offset for {partition}, and `auto.offset.reset` is `none`; seek \
         to an offset"
    )]
    NoOffset {
        /// The topic and partition, as `TOPIC-NUMBER`.
        partition: String,
    },
    /// The member cannot work with the group's coordinator or its other members.
    #[error("group `{group}`: {reason}")]
    Group {
        /// The id of the group.
        group: String,
        /// What is wrong.
        reason: String,
    },
    /// A transactional producer can send records only in a transaction.
    #[error(
        "no transaction is open; a producer with a transactional id must call `begin` before it \
         sends records"
    )]
    NotInTransaction,
    /// Consumers that read committed records see none of this transaction. The producer can begin
    /// another one.
    #[error("the transaction was aborted")]
    TransactionAborted {
        /// The error that made the producer abort, if there was one.
        #[source]
        cause: Option<Box<Error>>,
    },
    /// It is not known yet whether the transaction was committed.
    /// [`crate::producer::TransactionalProducer::begin`] waits until it is.
    #[error("the coordinator did not confirm the end of the transaction within {after:?}")]
    TransactionUnconfirmed {
        /// How long the call has waited.
        after: Duration,
    },
    /// The producer was replaced by a newer one, and can no longer be used.
    #[error(
        "another producer with the transactional id `{transactional_id}` has started, or the \
         transaction timed out"
    )]
    ProducerFenced {
        /// The `transactional.id` of the producer.
        transactional_id: String,
    },
    /// The producer can no longer be used. Create a new one.
    #[error("the producer with the transactional id `{transactional_id}` has had a fatal error")]
    ProducerFailed {
        /// The `transactional.id` of the producer.
        transactional_id: String,
        /// The fatal error.
        #[source]
        cause: Box<Error>,
    },
}

impl From<transport::Error> for Error {
    fn from(error: transport::Error) -> Self {
        match error {
            transport::Error::Connect { address, source } => Self::Connect { address, source },
            transport::Error::ConnectTimeout { address, after } => {
                Self::ConnectTimeout { address, after }
            }
            transport::Error::Disconnected { address } => Self::Disconnected { address },
            transport::Error::ConnectionLost { address, source } => {
                Self::ConnectionLost { address, source }
            }
            transport::Error::RequestTimeout {
                address,
                api,
                after,
            } => Self::RequestTimeout {
                address,
                api,
                after,
            },
            transport::Error::UnsupportedVersion {
                address,
                api,
                ours,
                theirs,
            } => Self::UnsupportedVersion {
                address,
                api,
                ours,
                theirs,
            },
            transport::Error::UnsupportedApi { address, api } => {
                Self::UnsupportedApi { address, api }
            }
            transport::Error::FrameLength {
                address,
                length,
                limit,
            } => Self::FrameLength {
                address,
                length,
                limit,
            },
            transport::Error::OutOfStep {
                address,
                expected,
                received,
            } => Self::OutOfStep {
                address,
                expected,
                received,
            },
            transport::Error::Malformed {
                address,
                api,
                source,
            } => Self::Malformed {
                address,
                api,
                source,
            },
            transport::Error::Encode { api, source } => Self::Encode { api, source },
            transport::Error::Refused {
                subject,
                code,
                message,
            } => Self::Refused {
                subject,
                code,
                message,
            },
            transport::Error::UnknownNode(id) => Self::UnknownBroker(id),
            transport::Error::Tls(error) => Self::Tls(error),
            transport::Error::Sasl(error) => Self::Sasl(error),
        }
    }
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

    /// Returns the error code of the broker, if the broker refused something.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            Self::UnknownTopic(_) => Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            Self::Sasl(error) => error.code(),
            Self::GaveUp { last, .. } => last.code(),
            Self::DeliveryTimeout { last, .. } => last.as_ref().and_then(|last| last.code()),
            Self::TransactionAborted { cause } => cause.as_ref().and_then(|cause| cause.code()),
            Self::ProducerFenced { .. } => Some(ErrorCode::PRODUCER_FENCED),
            Self::ProducerFailed { cause, .. } => cause.code(),
            _ => None,
        }
    }

    /// Whether no broker could be reached, or the connection to it was lost.
    pub fn is_connection(&self) -> bool {
        match self {
            Self::Connect { .. }
            | Self::ConnectTimeout { .. }
            | Self::Disconnected { .. }
            | Self::ConnectionLost { .. } => true,
            Self::GaveUp { last, .. } => last.is_connection(),
            Self::DeliveryTimeout { last, .. } => {
                last.as_ref().is_some_and(|last| last.is_connection())
            }
            _ => false,
        }
    }

    /// Whether TLS or the authentication failed.
    pub fn is_authentication(&self) -> bool {
        match self {
            Self::Tls(_) | Self::Sasl(_) => true,
            Self::Refused { code, .. } => matches!(
                *code,
                ErrorCode::SASL_AUTHENTICATION_FAILED | ErrorCode::UNSUPPORTED_SASL_MECHANISM
            ),
            Self::GaveUp { last, .. } => last.is_authentication(),
            Self::DeliveryTimeout { last, .. } => {
                last.as_ref().is_some_and(|last| last.is_authentication())
            }
            _ => false,
        }
    }

    /// Whether time ran out.
    pub fn is_timeout(&self) -> bool {
        match self {
            Self::RequestTimeout { .. }
            | Self::GaveUp { .. }
            | Self::DeliveryTimeout { .. }
            | Self::TransactionUnconfirmed { .. } => true,
            Self::Refused { code, .. } => *code == ErrorCode::REQUEST_TIMED_OUT,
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
            | Self::NoLeader { .. }
            | Self::UnknownBroker(_)
            | Self::Awaited { .. } => true,
            // `Cluster` then connects to the bootstrap addresses again.
            Self::Refused { code, .. } => {
                code.retriable() || *code == ErrorCode::REBOOTSTRAP_REQUIRED
            }
            Self::Sasl(error) => error.is_retriable(),
            Self::Tls(_)
            | Self::Address(_)
            | Self::UnsupportedVersion { .. }
            | Self::UnsupportedApi { .. }
            | Self::FrameLength { .. }
            | Self::OutOfStep { .. }
            | Self::Malformed { .. }
            | Self::Encode { .. }
            | Self::Records { .. }
            | Self::NoBootstrap
            | Self::UnknownTopic(_)
            | Self::UnknownPartition { .. }
            | Self::OffsetOutOfRange { .. }
            | Self::NotAssigned { .. }
            | Self::LogTruncated { .. }
            | Self::GaveUp { .. }
            | Self::DeliveryTimeout { .. }
            | Self::RecordTooLarge { .. }
            | Self::Closed
            | Self::Unacknowledged { .. }
            | Self::NotAcquired { .. }
            | Self::ShareSessionLost
            | Self::NoGroup
            | Self::SubscribedAndAssigned
            | Self::Pattern { .. }
            | Self::NoOffset { .. }
            | Self::Group { .. }
            | Self::NotInTransaction
            | Self::TransactionAborted { .. }
            | Self::TransactionUnconfirmed { .. }
            | Self::ProducerFenced { .. }
            | Self::ProducerFailed { .. } => false,
        }
    }

    /// Whether the client's metadata about the partition's leader is probably out of date.
    pub(crate) fn needs_metadata(&self) -> bool {
        match self {
            Self::Refused { code, .. } => matches!(
                *code,
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                    | ErrorCode::LEADER_NOT_AVAILABLE
                    | ErrorCode::NOT_LEADER_OR_FOLLOWER
                    | ErrorCode::REPLICA_NOT_AVAILABLE
                    | ErrorCode::FENCED_LEADER_EPOCH
                    | ErrorCode::UNKNOWN_LEADER_EPOCH
                    | ErrorCode::KAFKA_STORAGE_ERROR
                    | ErrorCode::LISTENER_NOT_FOUND
                    | ErrorCode::UNKNOWN_TOPIC_ID
                    | ErrorCode::INCONSISTENT_TOPIC_ID
            ),
            Self::NoLeader { .. } | Self::UnknownBroker(_) => true,
            other => other.is_connection() || matches!(other, Self::RequestTimeout { .. }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_connections_say_the_same_here() {
        let address: Arc<str> = "a:1".into();
        let address = || address.clone();
        let network = || Arc::new(io::Error::other("cut"));
        let api = ApiKey::Fetch;
        let after = Duration::from_secs(1);
        let code = ErrorCode::NOT_CONTROLLER;

        for error in [
            transport::Error::Connect {
                address: address(),
                source: network(),
            },
            transport::Error::ConnectTimeout {
                address: address(),
                after,
            },
            transport::Error::Disconnected { address: address() },
            transport::Error::ConnectionLost {
                address: address(),
                source: network(),
            },
            transport::Error::RequestTimeout {
                address: address(),
                api,
                after,
            },
            transport::Error::UnsupportedVersion {
                address: address(),
                api,
                ours: 1..=2,
                theirs: 3..=4,
            },
            transport::Error::UnsupportedApi {
                address: address(),
                api,
            },
            transport::Error::FrameLength {
                address: address(),
                length: 2,
                limit: 1,
            },
            transport::Error::OutOfStep {
                address: address(),
                expected: Some(1),
                received: 2,
            },
            transport::Error::Malformed {
                address: address(),
                api,
                source: Arc::new(DecodeError::InvalidUtf8),
            },
            transport::Error::Encode {
                api,
                source: Arc::new(EncodeError::TooManyBytes(1)),
            },
            transport::Error::Refused {
                subject: "a".to_owned(),
                code,
                message: None,
            },
            crate::tls::Error::NoSystemRoots.into(),
            crate::sasl::Error::NotSasl { address: address() }.into(),
        ] {
            let here = Error::from(error.clone());
            assert_eq!(here.to_string(), error.to_string());
            assert_eq!(here.code(), error.code(), "{error}");
            assert_eq!(here.is_connection(), error.is_connection(), "{error}");
            assert_eq!(
                here.is_authentication(),
                error.is_authentication(),
                "{error}"
            );
            assert_eq!(here.is_retriable(), error.is_retriable(), "{error}");
        }
    }
}
