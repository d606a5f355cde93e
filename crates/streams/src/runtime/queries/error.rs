//! Why a query has no result.

use crate::model::{
    error::{BoxError, Failure, is_outage},
    ids::Host,
};

/// Why a query has no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum QueryError {
    /// The topology has no store with this name.
    #[error("there is no store `{store}`; the topology has: {}", known.join(", "))]
    UnknownStore {
        /// The name that was given.
        store: String,
        /// The names of the stores that can be queried.
        known: Vec<String>,
    },
    /// The query does not fit the store.
    #[error("cannot query `{store}`: {reason}")]
    Invalid {
        /// The name of the store.
        store: String,
        /// What is wrong, and what to do instead.
        reason: String,
    },
    /// No instance has served a partition within the timeout, as during a rebalance or a restore.
    /// Try again later.
    #[error("partition {partition} of `{store}` is not available: {reason}")]
    Unavailable {
        /// The name of the store.
        store: String,
        /// The partition of the store.
        partition: i32,
        /// What each instance said that was asked last.
        reason: String,
    },
    /// Another instance has refused the request, or could not read its state.
    #[error("the instance at {host} has failed the query: {reason}")]
    Remote {
        /// The address of the instance.
        host: Host,
        /// What it has responded.
        reason: String,
    },
    /// A serde has failed. It is probably not the one that the topology uses for the store.
    #[error("a serde of the query has failed for the store `{store}`")]
    Serde {
        /// The name of the store.
        store: String,
        /// The error of the serde.
        #[source]
        source: BoxError,
    },
    /// The state of this instance cannot be read.
    #[error("cannot read the state of this instance")]
    State(#[source] BoxError),
    /// This instance was stopped, or has failed.
    #[error("this instance is not running")]
    Stopped,
}

impl QueryError {
    /// Whether the same query may succeed later or on another instance. A web service responds with
    /// 503 then.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Unavailable { .. } | Self::Stopped => true,
            Self::Serde { source, .. } => is_outage(&**source),
            Self::UnknownStore { .. }
            | Self::Invalid { .. }
            | Self::Remote { .. }
            | Self::State(_) => false,
        }
    }

    pub(super) fn serde(store: &str, failure: Failure) -> Self {
        let source = match failure.into_error("a query", store) {
            crate::Error::Record { source, .. } => source,
            error => error.into(),
        };
        Self::Serde {
            store: store.to_owned(),
            source,
        }
    }
}
