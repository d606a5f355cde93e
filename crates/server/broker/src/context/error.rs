//! Why a broker does not start, or cannot go on.
use std::{io, time::Duration};

/// What errors call a log directory that is refused.
pub(crate) const LOG_DIRECTORY: &str = "log directory";

/// What they call the store of the remote tier.
pub(crate) const REMOTE_STORE: &str = "remote store";

/// Why a broker does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listener cannot be opened, or must not be: the settings ask for a protection that does not
    /// exist ([`io::ErrorKind::Unsupported`]), or its settings of TLS or SASL cannot be used
    /// ([`io::ErrorKind::InvalidData`]).
    #[error("cannot listen on {address}{}", why_not(source))]
    Bind {
        /// The listener, as the settings name it.
        address: String,
        /// The cause.
        source: io::Error,
    },
    /// The listener of this name has a security protocol that is not supported. All of Kafka's are
    /// now.
    #[error("listener `{0}` asks for {1}, which is not supported")]
    Protocol(String, &'static str),
    /// A node with the role `broker` has only listeners for controllers.
    #[error("there is no listener for clients in `listeners`")]
    NoListener,
    /// A log directory cannot be used.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The metadata log cannot be opened, or the controllers cannot be reached.
    #[error("the metadata quorum did not start")]
    Quorum(#[from] quorum::Error),
    /// The controller refused the registration, or did not respond in time.
    #[error("the broker could not register with its controller: {0}")]
    Register(String),
    /// The cluster has features at higher levels than this broker supports.
    #[error(
        "the cluster uses features that this broker does not have yet: {missing}; lower them \
         first: {command}"
    )]
    Features {
        /// The features and their levels.
        missing: String,
        /// The command that lowers them.
        command: String,
    },
    /// This other broker runs a release from which no rolling upgrade leads to this one.
    #[error(
        "broker {0} runs an earlier release, and a rolling upgrade starts only from a confirmed \
         Mainstem {previous}; upgrade to that and run `mainstem upgrade confirm` first, or stop all \
         processes before you start this release",
        previous = protocol::release::PREVIOUS_RELEASE
    )]
    RollingUpgrade(base::NodeId),
    /// The start exceeded `server.max.startup.time.ms`.
    #[error("the start took longer than server.max.startup.time.ms, {0:?}")]
    TooSlow(Duration),
    /// The operating system refused a thread.
    #[error("the threads for connections did not start")]
    Threads(#[source] io::Error),
}

impl From<super::security::Error> for StartError {
    fn from(error: super::security::Error) -> Self {
        Self::Bind {
            address: error.listener,
            source: io::Error::new(io::ErrorKind::InvalidData, error.reason),
        }
    }
}

impl StartError {
    /// Whether the message itself says what to do.
    pub fn has_advice(&self) -> bool {
        matches!(
            self,
            Self::Features { .. }
                | Self::Storage(storage::Error::Malformed {
                    what: LOG_DIRECTORY | REMOTE_STORE,
                    ..
                })
        )
    }

    /// Whether the controllers belong to another cluster than the data of this node.
    pub fn is_of_other_cluster(&self) -> bool {
        let cause: &quorum::Error = match self {
            Self::Quorum(quorum::Error::Observer(cause)) => cause.as_ref(),
            Self::Quorum(cause) => cause,
            _ => return false,
        };
        matches!(cause, quorum::Error::OtherCluster { .. })
    }
}

fn why_not(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => "; another program listens there",
        io::ErrorKind::AddrNotAvailable => "; this machine does not have that address",
        _ => "",
    }
}

/// Why a broker cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum FatalError {
    /// The metadata log cannot be written or followed.
    #[error("the metadata can no longer be changed")]
    Metadata(#[source] quorum::Error),
    /// The last log directory went offline.
    #[error("no log directory is left that can be used")]
    LogDirectories(#[source] storage::Error),
}
