//! This server as a member of its service: what it runs, and what it knows of the others.
use super::applications::ApplicationHost;
use crate::{cluster::interface::BoxFuture, rights::access::Access};
use serde_json::Value;

/// Servers know each other once they share an application, in either dialect.
pub trait ServiceMember: Send + Sync {
    /// Returns `None` on a cluster in memory.
    fn applications(&self) -> Option<&dyn ApplicationHost>;

    fn has_other_servers(&self) -> bool;

    /// Returns the status of each server by its name, as far as the caller may see it.
    fn statuses<'a>(&'a self, access: &'a Access) -> BoxFuture<'a, Value>;
}
