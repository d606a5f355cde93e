//! Divides all work anew, in turn, as Kafka Connect did before KIP-415.

use crate::distributed::part::Part;
use base::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

/// Returns what each member runs from now on. First all connectors are given out and then all
/// tasks, since a task costs more than the connector it belongs to.
pub(crate) fn assign(
    configured: &BTreeSet<Part>,
    members: &BTreeSet<String>,
) -> BTreeMap<String, Vec<Part>> {
    let mut given: BTreeMap<_, Vec<_>> = members
        .iter()
        .map(|member| (member.clone(), Vec::new()))
        .collect_map();
    // Connectors are less than tasks, so they come first.
    for (part, member) in configured.iter().zip(members.iter().cycle()) {
        given.entry(member.clone()).or_default().push(part.clone());
    }
    given
}
