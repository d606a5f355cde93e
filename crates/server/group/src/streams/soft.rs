//! What the coordinator knows about a streams group besides its records. A failover loses it.

use super::{
    InternalTopic, Topology, endpoints::EndpointsEpoch, layout::Layout, refiner::Refined,
    report::Report,
};
use crate::{Cluster, MemberId};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use wire::Text;

/// Time between two attempts to create internal topics.
const CREATION_BACKOFF: Duration = Duration::from_secs(1);
/// An attempt whose result has not come after this long is taken as lost.
const CREATION_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Soft {
    pub(super) layout: Option<CachedLayout>,
    /// The step towards the target that members take in this assignment epoch.
    pub(super) refined: Option<(i32, Refined)>,
    pub(super) reports: BTreeMap<MemberId, Report>,
    /// The end of the delay that lets more members join an empty group.
    pub(super) assign_after: Option<Instant>,
    pub(super) shutdown_requested_by: Option<MemberId>,
    pub(super) endpoints_epoch: EndpointsEpoch,
    pub(super) creation: Creation,
}

#[derive(Clone, Debug)]
pub(super) struct CachedLayout {
    topics_version: u64,
    pub(super) metadata_hash: i64,
    pub(super) layout: Arc<Layout>,
}

impl CachedLayout {
    /// Returns `known`, unless one of the topology's topics has changed since.
    pub(super) fn refresh(known: Option<&Self>, topology: &Topology, cluster: &Cluster) -> Self {
        let topics_version = cluster.topics_version();
        if let Some(known) = known.filter(|known| known.topics_version == topics_version) {
            return known.clone();
        }
        let metadata_hash = cluster.metadata_hash(&topology.required_topics);
        let layout = match known.filter(|known| known.metadata_hash == metadata_hash) {
            Some(known) => known.layout.clone(),
            None => Arc::new(Layout::new(topology, cluster)),
        };
        Self {
            topics_version,
            metadata_hash,
            layout,
        }
    }
}

/// The attempts to create internal topics. One runs at a time, however many members send
/// heartbeats.
#[derive(Debug, Default)]
pub(super) struct Creation {
    next_at: Option<Instant>,
    failures: Vec<(Text, String)>,
}

impl Creation {
    /// Returns the topics to create now.
    pub(super) fn begin(&mut self, layout: &Layout, now: Instant) -> BTreeMap<Text, InternalTopic> {
        if layout.missing.is_empty() {
            *self = Self::default();
        } else if self.next_at.is_none_or(|at| at <= now) {
            self.next_at = Some(now + CREATION_TIMEOUT);
            return layout.missing.clone();
        }
        BTreeMap::new()
    }

    pub(super) fn end(&mut self, failures: &[(Text, String)], now: Instant) {
        self.next_at = Some(now + CREATION_BACKOFF);
        let shortened =
            |(topic, reason): &(Text, String)| (topic.detached(), format!("{reason:.500}"));
        self.failures = failures.iter().take(3).map(shortened).collect();
    }

    /// Returns the end of the status about missing internal topics.
    pub(super) fn explanation(&self, layout: &Layout) -> String {
        let current = self
            .failures
            .iter()
            .filter(|(topic, _)| layout.missing.contains_key(topic));
        let failures: Vec<String> = current
            .map(|(topic, reason)| format!("{topic} ({reason})"))
            .collect();
        if failures.is_empty() {
            String::new()
        } else {
            format!("; Creation failed: {}.", failures.join(", "))
        }
    }
}
