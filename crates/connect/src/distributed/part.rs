//! Pure: the unit in which the workers of a group share their work.

use crate::herder::TaskId;
use std::fmt;

/// A piece of work: a connector itself, which divides its work, or one of its tasks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Part {
    /// The connector with this name.
    Connector(String),
    /// A task of a connector.
    Task(TaskId),
}

impl Part {
    /// Returns the name of the connector that the part belongs to.
    pub(crate) fn connector(&self) -> &str {
        match self {
            Self::Connector(name) => name,
            Self::Task(id) => &id.connector,
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connector(name) => f.write_str(name),
            Self::Task(id) => id.fmt(f),
        }
    }
}
