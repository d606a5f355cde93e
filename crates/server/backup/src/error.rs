//! Why a backup or a restore fails.
use std::{io, path::PathBuf};

/// Why a backup or a restore fails. The messages include their causes, because they travel between
/// brokers as text.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A request to the bucket has failed.
    #[error(transparent)]
    Bucket(#[from] bucket::Error),
    /// The object with this key is missing or has changed.
    #[error("the object {0} {1}")]
    Damaged(String, &'static str),
    /// There is no such restore point.
    #[error("{0}")]
    NotFound(String),
    /// Going on would lose or mix data. The message says what to do.
    #[error("{0}")]
    Refused(String),
    /// The cluster is not ready for a restore point just now.
    #[error("{0}")]
    NotReady(String),
    /// The log of this partition cannot be read.
    #[error("cannot read {0}: {1}")]
    Log(String, Box<storage::Error>),
    /// A log directory cannot be written.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// A file in this folder cannot be written.
    #[error("cannot write to {path}: {1}", path = .0.display())]
    Folder(PathBuf, io::Error),
    /// The objects of a tiered topic cannot be used.
    #[error(transparent)]
    Tier(#[from] tier::Error),
    /// The process is stopping.
    #[error(transparent)]
    Stopped(#[from] tokio::task::JoinError),
}

impl Error {
    /// Whether another attempt cannot help.
    pub fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::Refused(_)
                | Self::Bucket(bucket::Error {
                    kind: bucket::ErrorKind::Refused,
                    ..
                })
        )
    }

    /// Turns damage into `None`. An outage stays an error.
    pub(crate) fn unless_damaged<T>(result: Result<T, Self>) -> Result<Option<T>, Self> {
        match result {
            Err(Self::Damaged(..)) => Ok(None),
            other => other.map(Some),
        }
    }
}
