//! Tells the members of a group which endpoint has which partitions, so that they can route
//! interactive queries.

use super::{EndpointPartitions, MemberMetadata, Role, Tasks, Topology};
use crate::Cluster;
use std::collections::BTreeMap;
use wire::Text;

/// Changes whenever an endpoint or its partitions do. It is not in the log, and 0 until there is an
/// endpoint.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EndpointsEpoch(pub(super) i32);

impl EndpointsEpoch {
    /// Returns a number that the previous coordinator is unlikely to have reached. If it had,
    /// members would keep outdated endpoints.
    pub(super) fn after_load(unix_ms: i64) -> Self {
        Self(1 + unix_ms.rem_euclid(i64::from(i32::MAX)) as i32)
    }

    pub(super) fn bump(&mut self) {
        self.0 = self.0.checked_add(1).unwrap_or(1);
    }
}

/// Returns `None` for a member without an endpoint.
pub(super) fn partitions(
    metadata: &MemberMetadata,
    tasks: &Tasks,
    topology: &Topology,
    cluster: &Cluster,
) -> Option<EndpointPartitions> {
    let endpoint = metadata.endpoint.clone()?;
    let list = |is_active: bool| {
        let mut by_subtopology = BTreeMap::<&Text, Vec<i32>>::new();
        for (task, _) in tasks
            .iter()
            .filter(|(_, role)| (**role == Role::Active) == is_active)
        {
            by_subtopology
                .entry(&task.subtopology)
                .or_default()
                .push(task.partition);
        }

        let mut topics = Vec::new();
        for (id, partitions) in by_subtopology {
            let inputs = topology
                .subtopologies
                .get(id)
                .into_iter()
                .flat_map(|subtopology| subtopology.inputs());
            for topic in inputs.filter_map(|name| cluster.topic_named(name)) {
                // A subtopology has as many tasks as its largest input has partitions.
                let existing = &partitions
                    [..partitions.partition_point(|index| *index < topic.partition_count)];
                if !existing.is_empty() {
                    topics.push((topic.name.clone(), existing.to_vec()));
                }
            }
        }
        topics
    };
    Some(EndpointPartitions {
        endpoint,
        active: list(true),
        standby: list(false),
    })
}
