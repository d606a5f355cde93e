//! This server as a member of its service: what it runs, and what it knows of the others.
use super::applications::ApplicationHost;
use crate::{cluster::interface::BoxFuture, rights::access::Access};
use serde_json::Value;

/// The field of a server's status that says which plans it can run. Earlier releases lack it.
pub const PLAN_VERSION_FIELD: &str = "planVersion";
pub const PLAN_VERSION: u64 = 6;

/// Servers know each other once they share an application, in either dialect.
pub trait ServiceMember: Send + Sync {
    /// Returns `None` on a cluster in memory.
    fn applications(&self) -> Option<&dyn ApplicationHost>;

    fn has_other_servers(&self) -> bool;

    /// Returns the status of each server by its name, as far as the caller may see it.
    fn statuses<'a>(&'a self, access: &'a Access) -> BoxFuture<'a, Value>;
}

/// Returns a server that responds, and cannot run all plans.
pub fn earlier_release(statuses: &Value, version: u64) -> Option<String> {
    let is_earlier = |status: &Value| {
        status["hostAlive"] == true && status[PLAN_VERSION_FIELD].as_u64() < Some(version)
    };
    statuses
        .as_object()?
        .iter()
        .find(|(_, status)| is_earlier(status))
        .map(|(host, _)| host.clone())
}
