//! How tasks and instances are named.

use std::{fmt, hash::Hash, str::FromStr};

/// A task: the part of the topology that it runs, and the partition that it reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskId {
    /// The id of the sub-topology.
    pub subtopology: i32,
    /// The number of the partition.
    pub partition: i32,
}

/// As Kafka Streams writes it, such as `0_3`.
impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.subtopology, self.partition)
    }
}

/// Where other programs reach an instance of the application (`application.server`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Host {
    /// A host name or an IP address.
    pub name: String,
    /// The TCP port.
    pub port: u16,
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.port)
    }
}

/// Text that is not `HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not of the form HOST:PORT")]
pub struct InvalidHost(String);

impl FromStr for Host {
    type Err = InvalidHost;

    fn from_str(text: &str) -> Result<Self, InvalidHost> {
        let parts = text.rsplit_once(':').filter(|(name, _)| !name.is_empty());
        let host = parts.and_then(|(name, port)| {
            Some(Self {
                name: name.to_owned(),
                port: port.parse().ok()?,
            })
        });
        host.ok_or_else(|| InvalidHost(text.to_owned()))
    }
}
