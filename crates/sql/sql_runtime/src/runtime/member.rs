//! This server as a member of its service: what it runs, and what it knows of the others.
use super::applications::ApplicationHost;

/// Servers know each other once they share an application, in either dialect.
pub trait ServiceMember: Send + Sync {
    /// Returns `None` on a cluster in memory.
    fn applications(&self) -> Option<&dyn ApplicationHost>;

    fn has_other_servers(&self) -> bool;
}
