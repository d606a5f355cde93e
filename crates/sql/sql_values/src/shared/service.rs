//! What both dialects know about the service that runs them.
use std::collections::BTreeMap;

/// The topic with the modules in WebAssembly of a cluster.
pub const MODULES_TOPIC: &str = "_mainstem-modules";

/// Whether callers log in as users of the cluster, and so can be members of teams.
pub fn has_cluster_users(settings: &BTreeMap<String, String>) -> bool {
    settings
        .get("mainstem.http.authentication")
        .map(|it| it.trim())
        .is_some_and(|it| !it.is_empty() && !it.eq_ignore_ascii_case("none"))
}
