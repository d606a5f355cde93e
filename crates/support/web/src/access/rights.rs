//! Pure: Kafka's resources and operations, which are the only rights that a port knows.

use std::fmt;

/// What an ACL is about.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Resource {
    /// The cluster as a whole.
    Cluster,
    /// The topic with this name, which need not exist.
    Topic(String),
    /// The group with this id, which need not exist.
    Group(String),
    /// A transactional id. Kafka does not tell a caller's rights on it, so only owners have them.
    TransactionalId(String),
    /// At least one topic.
    AnyTopic,
}

/// An operation of an ACL, with its number in Kafka's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Operation {
    /// Reads records.
    Read = 3,
    /// Writes records.
    Write = 4,
    /// Creates the resource.
    Create = 5,
    /// Deletes the resource.
    Delete = 6,
    /// Changes the resource. On the cluster, it is the right of an administrator.
    Alter = 7,
    /// Sees that the resource exists, and its state.
    Describe = 8,
    /// Sees the settings.
    DescribeConfigs = 10,
    /// Changes the settings.
    AlterConfigs = 11,
}

/// A set of operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operations(i32);

/// An operation on a resource.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Right {
    /// What is done.
    pub operation: Operation,
    /// What it is done with.
    pub resource: Resource,
}

impl Operation {
    /// Returns the right to do this with the cluster.
    pub fn on_cluster(self) -> Right {
        Right {
            operation: self,
            resource: Resource::Cluster,
        }
    }

    /// Returns the right to do this with a topic.
    pub fn on_topic(self, name: impl Into<String>) -> Right {
        Right {
            operation: self,
            resource: Resource::Topic(name.into()),
        }
    }

    /// Returns the right to do this with at least one topic.
    pub fn on_any_topic(self) -> Right {
        Right {
            operation: self,
            resource: Resource::AnyTopic,
        }
    }

    /// Returns the right to do this with a transactional id.
    pub fn on_transactional_id(self, id: impl Into<String>) -> Right {
        Right {
            operation: self,
            resource: Resource::TransactionalId(id.into()),
        }
    }

    /// Returns the right to do this with a group.
    pub fn on_group(self, id: impl Into<String>) -> Right {
        Right {
            operation: self,
            resource: Resource::Group(id.into()),
        }
    }
}

impl Operations {
    /// No operation.
    pub const NONE: Self = Self(0);
    /// Every operation.
    pub const ALL: Self = Self(i32::MAX);

    /// Reads a field `authorized_operations` of a response (KIP-430). A field that was not filled
    /// in allows nothing.
    pub fn from_bits(bits: i32) -> Self {
        Self(bits.max(0))
    }

    pub(super) fn includes(self, other: Self) -> bool {
        other.0 & !self.0 == 0
    }

    /// Whether the set has this operation.
    pub fn contains(self, operation: Operation) -> bool {
        self.0 & (1 << operation as i32) != 0
    }
}

impl FromIterator<Operation> for Operations {
    fn from_iter<I: IntoIterator<Item = Operation>>(operations: I) -> Self {
        Self(
            operations
                .into_iter()
                .fold(0, |bits, operation| bits | 1 << operation as i32),
        )
    }
}

impl Resource {
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Cluster | Self::AnyTopic => "",
            Self::Topic(name) | Self::Group(name) | Self::TransactionalId(name) => name,
        }
    }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operation = self.operation;
        let name = excerpt(self.resource.name());
        match self.resource {
            Resource::Cluster => write!(f, "{operation:?} on the cluster"),
            Resource::Topic(_) => write!(f, "{operation:?} on the topic `{name}`"),
            Resource::Group(_) => write!(f, "{operation:?} on the group `{name}`"),
            Resource::TransactionalId(_) => {
                write!(f, "{operation:?} on the transactional id `{name}`")
            }
            Resource::AnyTopic => write!(f, "{operation:?} on some topic"),
        }
    }
}

/// Returns a name that a client has chosen as one line of bounded length.
pub(crate) fn excerpt(name: &str) -> String {
    name.chars()
        .map(|character| {
            if character.is_control() {
                '?'
            } else {
                character
            }
        })
        .take(256)
        .collect()
}
