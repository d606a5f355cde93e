//! What a cluster must know of a topology: its sub-topologies, their topics, and which of these
//! must be divided alike.
//!
//! The fields are those of a streams group's topology (KIP-1071).

use super::{Plan, PlanKind, Role, SinkTopic, SourceTopic, Topology};
use crate::state::store::{StoreKind, changelog_topic};
use base::{ColdSort, CollectOrdered};
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

/// Kafka keeps changelogs of windows and versions for a day longer than these.
const ADDITIONAL_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// A part of a topology that shares neither operators nor state with the others. It has a task for
/// each partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subtopology {
    /// Identifies the sub-topology within its topology.
    pub id: usize,
    /// Topics of others that it reads.
    pub sources: Vec<Arc<str>>,
    /// Topics of the application that it reads.
    pub repartition_sources: Vec<RepartitionTopic>,
    /// Topics of the application that it writes for other parts.
    pub repartition_sinks: Vec<Arc<str>>,
    /// The changelog topics of its state stores.
    pub changelogs: Vec<Changelog>,
    /// Topics that must have the same number of partitions, because their records meet in a store.
    pub copartitioned: Vec<BTreeSet<Arc<str>>>,
}

impl Subtopology {
    /// All topics that it reads.
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Arc<str>> {
        self.sources.iter().chain(
            self.repartition_sources
                .iter()
                .map(|repartition| &repartition.topic),
        )
    }
}

/// A topic through which records move to other partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepartitionTopic {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// `None` gives it as many as the largest of the topics that are read before it.
    pub partitions: Option<u32>,
}

/// A topic that brings the state of a store back. It must be compacted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changelog {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// After this time records may be deleted, too. `None` keeps the last one of each key for ever.
    pub retention: Option<Duration>,
    /// How long every record is kept, not only the last one of its key.
    pub compaction_lag: Option<Duration>,
}

impl Topology {
    /// The sub-topologies with the full names of their topics. Global tables are none.
    ///
    /// ```
    /// # use mainstem_streams::{prelude::*, serde::Str};
    /// # let builder = StreamsBuilder::new();
    /// # let words = builder.stream("words", Consumed::with(Str, Str));
    /// # let grouped = words.group_by(|_, word| word.clone(), Grouped::with(Str, Str));
    /// grouped.count(Materialized::named("counts"));
    /// let parts = builder.build()?.subtopologies("app");
    /// assert_eq!(&*parts[0].repartition_sinks[0], "app-counts-repartition");
    /// assert_eq!(&*parts[1].changelogs[0].topic, "app-counts-changelog");
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn subtopologies(&self, application_id: &str) -> Vec<Subtopology> {
        let plan = &*self.0;
        let groups: BTreeSet<usize> = plan
            .nodes
            .iter()
            .filter(|node| node.make.is_some())
            .map(|node| node.group)
            .collect_set();
        groups
            .into_iter()
            .map(|id| subtopology(plan, id, application_id))
            .collect()
    }

    /// Returns this topology with fixed numbers of partitions for repartition topics. `partitions`
    /// gets their full names.
    ///
    /// Otherwise these topics follow the inputs, so an application with state stops when an input
    /// gets more partitions.
    #[must_use]
    pub fn with_repartition_counts(
        &self,
        application_id: &str,
        partitions: &dyn Fn(&str) -> Option<u32>,
    ) -> Self {
        let mut plan = (*self.0).clone();
        for node in &mut plan.nodes {
            let PlanKind::Source { topics, .. } = &mut node.kind else {
                continue;
            };
            for topic in topics
                .iter_mut()
                .filter(|topic| topic.internal && topic.partitions.is_none())
            {
                topic.partitions = partitions(&topic.full_name(application_id));
            }
        }
        Self(Arc::new(plan))
    }

    /// The full names of the topics that are written with a partitioner, which must know their
    /// numbers of partitions.
    pub fn partitioned_topics(&self, application_id: &str) -> Vec<Arc<str>> {
        let topics = self
            .0
            .nodes
            .iter()
            .filter_map(|node| match (&node.kind, node.role) {
                (PlanKind::Sink(SinkTopic::One(topic)), Role::Partitioner) => {
                    Some(topic.full_name(application_id))
                }
                _ => None,
            });
        topics.collect_set().into_iter().collect()
    }
}

fn subtopology(plan: &Plan, id: usize, application_id: &str) -> Subtopology {
    let members: Vec<usize> = (0..plan.nodes.len())
        .filter(|at| plan.nodes[*at].group == id)
        .collect();
    let full = |topic: &SourceTopic| topic.full_name(application_id);
    let sources = || members.iter().flat_map(|at| topics(plan, *at));
    let sinks = members.iter().filter_map(|at| match &plan.nodes[*at].kind {
        PlanKind::Sink(SinkTopic::One(topic)) if topic.internal => Some(full(topic)),
        _ => None,
    });
    let stores = plan
        .stores_of(&members)
        .into_iter()
        .filter(|store| store.logged);
    let extended =
        |ms: i64| Duration::from_millis(u64::try_from(ms).unwrap_or(0)) + ADDITIONAL_RETENTION;
    let changelogs = stores.map(|store| Changelog {
        topic: changelog_topic(application_id, &store.name),
        retention: match store.kind {
            StoreKind::Window { retention } | StoreKind::Session { retention } => {
                Some(extended(retention))
            }
            _ => None,
        },
        compaction_lag: match store.kind {
            StoreKind::Versioned { history } => Some(extended(history)),
            _ => None,
        },
    });
    Subtopology {
        id,
        sources: sources()
            .filter(|topic| !topic.internal)
            .map(full)
            .collect(),
        repartition_sources: sources()
            .filter(|topic| topic.internal)
            .map(|topic| RepartitionTopic {
                topic: full(topic),
                partitions: topic.partitions,
            })
            .collect(),
        repartition_sinks: sinks.collect(),
        changelogs: changelogs.collect(),
        copartitioned: copartitioned(plan, &members, &full),
    }
}

fn topics(plan: &Plan, at: usize) -> &[SourceTopic] {
    match &plan.nodes[at].kind {
        PlanKind::Source { topics, .. } => topics,
        _ => &[],
    }
}

/// Records that meet in a store must come from partitions with the same number.
fn copartitioned(
    plan: &Plan,
    members: &[usize],
    full: &impl Fn(&SourceTopic) -> Arc<str>,
) -> Vec<BTreeSet<Arc<str>>> {
    let mut by_store: HashMap<&Arc<str>, BTreeSet<Arc<str>>> = HashMap::new();
    for at in members {
        for store in &plan.nodes[*at].stores {
            let mut next = vec![*at];
            let mut seen = BTreeSet::new();
            while let Some(at) = next.pop() {
                by_store
                    .entry(store)
                    .or_default()
                    .extend(topics(plan, at).iter().map(full));
                next.extend(
                    plan.nodes[at]
                        .parents
                        .iter()
                        .copied()
                        .filter(|parent| seen.insert(*parent)),
                );
            }
        }
    }

    // Sets that share a topic are one.
    let mut groups: Vec<BTreeSet<Arc<str>>> = Vec::new();
    for mut topics in by_store.into_values() {
        while let Some(other) = groups.iter().position(|group| !group.is_disjoint(&topics)) {
            topics.append(&mut groups.swap_remove(other));
        }
        groups.push(topics);
    }

    groups.retain(|group| group.len() > 1);
    groups.cold_sort();
    groups
}

#[cfg(test)]
mod tests {
    use crate::{JoinWindows, StreamJoined, prelude::*, serde::Str};
    use std::time::Duration;

    #[test]
    fn topics_that_meet_in_a_join_are_divided_alike() {
        let builder = StreamsBuilder::new();
        let read = |topic| builder.stream(topic, Consumed::with(Str, Str));
        let prices = builder.table(
            "prices",
            Consumed::with(Str, Str),
            Materialized::named("prices"),
        );
        let joined = StreamJoined::with(Str, Str, Str).name("paid");
        let minute = JoinWindows::of(Duration::from_secs(60));
        let orders = read("orders").select_key(|_, order| order.clone());
        orders
            .join_stream(&read("payments"), minute, joined, |_, order, _| {
                order.clone()
            })
            .join(&prices, Joined::new(), |_, order, _| order.clone());
        read("others")
            .merge(&read("more"))
            .to("out", Produced::with(Str, Str));

        let parts = builder.build().unwrap().subtopologies("app");
        let groups: Vec<Vec<String>> = parts
            .iter()
            .map(|part| {
                part.copartitioned
                    .iter()
                    .flatten()
                    .map(ToString::to_string)
                    .collect()
            })
            .collect();
        assert!(groups.contains(&vec![
            "app-paid-left-repartition".to_owned(),
            "payments".to_owned(),
            "prices".to_owned()
        ]));
        assert_eq!(groups.iter().filter(|group| !group.is_empty()).count(), 1);
    }
}
