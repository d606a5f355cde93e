//! Pure: the topics and tasks of an application at one time, and what it means when they change.
//!
//! A sub-topology without state follows new partitions and new matches of its patterns. With state,
//! a key would come to another task than the one that has its past, so the application must stop.
//! So it must when a topic is deleted, because offsets and state belong to the old one.

use super::{
    assign::{self, SAME_TOPOLOGY, Tasks},
    topics::{self, InternalTopic},
};
use crate::{
    model::{error::Error, ids::TaskId},
    processing::topology::{Subtopology, Topology},
};
use base::CollectOrdered;
use client::{
    TopicId, TopicPartition,
    restores::{highest_epoch, topic_restores},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What matters of a topic here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TopicMetadata {
    pub(crate) id: TopicId,
    pub(crate) partitions: i32,
    /// How often it was restored from a backup. `None` if the broker has named no leader epoch.
    pub(crate) restores: Option<i32>,
}

impl From<&client::Topic> for TopicMetadata {
    fn from(topic: &client::Topic) -> Self {
        Self {
            id: topic.id,
            partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            restores: Self::restores_in(highest_epoch(topic)),
        }
    }
}

impl From<&client::admin::TopicDescription> for TopicMetadata {
    fn from(topic: &client::admin::TopicDescription) -> Self {
        let epochs = topic
            .partitions
            .iter()
            .map(|partition| partition.leader_epoch);
        Self {
            id: topic.id,
            partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            restores: epochs.max().and_then(Self::restores_in),
        }
    }
}

impl TopicMetadata {
    fn restores_in(leader_epoch: i32) -> Option<i32> {
        (leader_epoch >= 0).then(|| topic_restores(leader_epoch))
    }

    /// Whether the topic was restored from a backup between this look at it and a later one.
    pub(crate) fn is_restored_in(self, later: Self) -> bool {
        self.restores.is_some() && self.restores < later.restores
    }

    /// Old brokers have no ids.
    pub(crate) fn is_other_topic(self, id: TopicId) -> bool {
        self.id != id && !self.id.is_none() && !id.is_none()
    }
}

pub(crate) type TopicsByName = BTreeMap<Arc<str>, TopicMetadata>;

pub(crate) struct Layout {
    /// With the topics that its patterns match.
    pub(crate) topology: Topology,
    pub(crate) parts: Vec<Subtopology>,
    pub(crate) own: Vec<InternalTopic>,
    pub(crate) tasks: Arc<Tasks>,
    /// The topics that tasks read.
    pub(crate) inputs: BTreeSet<Arc<str>>,
    /// Those of them that only a pattern names.
    pub(crate) matched: BTreeSet<Arc<str>>,
    /// The inputs and the changelogs, as far as they exist.
    pub(crate) topics: TopicsByName,
    has_patterns: bool,
}

/// How the topics of the cluster differ from a layout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    None,
    /// Partitions were added, or a pattern matches other topics.
    Tasks,
    Deleted(Arc<str>),
    Recreated(Arc<str>),
}

impl Layout {
    /// Plans the layout for the topics that exist. Fails if they do not fit the topology, or the
    /// state from `before`.
    pub(crate) fn plan(
        written: &Topology,
        application_id: &str,
        existing: &TopicsByName,
        before: Option<&Self>,
    ) -> Result<Self, Error> {
        let topology = resolve(written, application_id, existing)?;
        let parts = topology.subtopologies(application_id);
        if let Some(problem) = before.and_then(|before| before.growth_with_state(&parts, existing))
        {
            return Err(Error::Topics(vec![problem]));
        }

        let counts = existing
            .iter()
            .map(|(name, metadata)| (Arc::clone(name), metadata.partitions))
            .collect_map();
        let (own, tasks) = match &topology.0.workers {
            Some(workers) => plan_workers(&parts, &counts, workers.count)?,
            None => {
                let topics = topics::plan(&parts, &counts).map_err(Error::Topics)?;
                (topics.own, assign::tasks(&parts, &topics.inputs))
            }
        };
        let inputs: BTreeSet<Arc<str>> = parts
            .iter()
            .flat_map(Subtopology::inputs)
            .cloned()
            .collect_set();
        let named = written.subtopologies(application_id);
        let named: BTreeSet<Arc<str>> = named
            .iter()
            .flat_map(Subtopology::inputs)
            .cloned()
            .collect_set();
        let used = inputs.iter().chain(own.iter().map(|topic| &topic.name));
        Ok(Self {
            topics: used
                .filter_map(|name| Some((Arc::clone(name), *existing.get(name)?)))
                .collect_map(),
            tasks: Arc::new(tasks),
            matched: inputs.difference(&named).cloned().collect_set(),
            own,
            has_patterns: written.has_patterns(),
            inputs,
            parts,
            topology,
        })
    }

    /// Names a source with partitions for which a sub-topology with state has no tasks.
    fn growth_with_state(&self, parts: &[Subtopology], existing: &TopicsByName) -> Option<String> {
        parts
            .iter()
            .filter(|part| self.has_fixed_inputs(id_of(part)))
            .find_map(|part| {
                let tasks = self.tasks_of(id_of(part)).count();
                let (topic, partitions) = part.sources.iter().find_map(|topic| {
                    let partitions = usize::try_from(existing.get(topic)?.partitions).ok()?;
                    (tasks > 0 && partitions > tasks).then_some((topic, partitions))
                })?;
                Some(format!(
                    "`{topic}` has {partitions} partitions now, but the state that is made from it \
                 has {tasks}, so keys would lose their past; reset the application with `mainstem \
                 streams reset`, or give it another id"
                ))
            })
    }

    /// Compares the layout with the topics that exist. With patterns, these must be all topics of
    /// the cluster.
    pub(crate) fn change(
        &self,
        written: &Topology,
        application_id: &str,
        existing: &TopicsByName,
    ) -> Result<Change, Error> {
        let mut change = Change::None;
        for (name, known) in &self.topics {
            match existing.get(name) {
                None if self.matched.contains(name) => change = Change::Tasks,
                None => return Ok(Change::Deleted(Arc::clone(name))),
                Some(metadata)
                    if known.is_other_topic(metadata.id) || known.is_restored_in(*metadata) =>
                {
                    return Ok(Change::Recreated(Arc::clone(name)));
                }
                // Fewer partitions are old news from a broker that lags.
                Some(metadata) if metadata.partitions > known.partitions => change = Change::Tasks,
                Some(_) => {}
            }
        }

        if self.has_patterns
            && resolve(written, application_id, existing)?.subtopologies(application_id)
                != self.parts
        {
            change = Change::Tasks;
        }
        Ok(change)
    }

    pub(crate) fn part(&self, subtopology: i32) -> Option<&Subtopology> {
        self.parts.iter().find(|part| id_of(part) == subtopology)
    }

    pub(crate) fn tasks_of(
        &self,
        subtopology: i32,
    ) -> impl Iterator<Item = (&TaskId, &BTreeSet<TopicPartition>)> {
        self.tasks.range(
            TaskId {
                subtopology,
                partition: 0,
            }..=TaskId {
                subtopology,
                partition: i32::MAX,
            },
        )
    }

    /// Workers place their state themselves, so they can take further partitions.
    fn has_fixed_inputs(&self, subtopology: i32) -> bool {
        self.topology.0.workers.is_none() && self.has_state(subtopology)
    }

    pub(crate) fn has_state(&self, subtopology: i32) -> bool {
        let plan = &self.topology.0;
        !plan
            .stores_of(&plan.members(usize::try_from(subtopology).ok()))
            .is_empty()
    }

    /// Returns those of the assigned tasks and inputs that this layout has. The rest may come with
    /// the next one.
    ///
    /// Fails if the assignment was made for another topology.
    pub(crate) fn runnable(&self, assigned: &Tasks) -> Result<Tasks, String> {
        let mut runnable = Tasks::new();
        for (id, inputs) in assigned {
            let known = self.tasks.get(id).cloned().unwrap_or_default();
            if let Some(difference) = self.difference(*id, inputs, &known) {
                return Err(format!(
                    "its instances have different topologies: {difference}; {SAME_TOPOLOGY}"
                ));
            }
            let inputs = if inputs.is_empty() {
                known
            } else {
                &known & inputs
            };
            if !inputs.is_empty() {
                runnable.insert(*id, inputs);
            }
        }
        Ok(runnable)
    }

    fn difference(
        &self,
        id: TaskId,
        given: &BTreeSet<TopicPartition>,
        known: &BTreeSet<TopicPartition>,
    ) -> Option<String> {
        let Some(part) = self.part(id.subtopology) else {
            return Some(format!(
                "the group has a task {id}, and this instance has no sub-topology {}",
                id.subtopology
            ));
        };

        // The leader may know other matches of a pattern.
        let may_match = |at: &TopicPartition| self.has_patterns && !self.inputs.contains(&at.topic);
        if let Some(at) = given
            .iter()
            .find(|at| !part.inputs().any(|topic| *topic == at.topic) && !may_match(at))
        {
            return Some(format!(
                "task {id} reads `{}` in the group, but not in this instance",
                at.topic
            ));
        }

        // Without state, the leader may only not have seen a new partition yet.
        let lacking = known
            .difference(given)
            .find(|at| !self.matched.contains(&at.topic))?;
        (!given.is_empty() && self.has_fixed_inputs(id.subtopology)).then(|| {
            format!(
                "task {id} reads `{}` in this instance, but not in the group",
                lacking.topic
            )
        })
    }
}

/// Plans a fixed number of tasks, which take the partitions of each source in turn.
fn plan_workers(
    parts: &[Subtopology],
    existing: &topics::Partitions,
    workers: i32,
) -> Result<(Vec<InternalTopic>, Tasks), Error> {
    let mut counts = existing.clone();
    for source in parts.iter().flat_map(|part| &part.sources) {
        counts
            .entry(Arc::clone(source))
            .and_modify(|count| *count = workers);
    }
    let mut topics = topics::plan(parts, &counts).map_err(Error::Topics)?;
    topics.inputs.extend(existing.clone());

    let mut tasks = Tasks::new();
    for (mut id, inputs) in assign::tasks(parts, &topics.inputs) {
        id.partition %= workers;
        tasks.entry(id).or_default().extend(inputs);
    }
    Ok((topics.own, tasks))
}

pub(crate) fn id_of(part: &Subtopology) -> i32 {
    i32::try_from(part.id).unwrap_or(i32::MAX)
}

fn resolve(
    written: &Topology,
    application_id: &str,
    existing: &TopicsByName,
) -> Result<Topology, Error> {
    if !written.has_patterns() {
        return Ok(written.clone());
    }
    written.matching(
        application_id,
        &existing.keys().cloned().collect::<Vec<_>>(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{prelude::*, serde::Str};

    /// Each topic is its name, its id, and its number of partitions.
    fn existing(topics: &[(&str, u128, i32)]) -> TopicsByName {
        let metadata = |id, partitions| TopicMetadata {
            restores: None,
            id: TopicId(uuid::Uuid::from_u128(id)),
            partitions,
        };
        topics
            .iter()
            .map(|(name, id, partitions)| (Arc::from(*name), metadata(*id, *partitions)))
            .collect()
    }

    /// Copies `a`, and keeps `b` in a table.
    fn layout() -> Layout {
        let builder = StreamsBuilder::new();
        builder
            .stream("a", Consumed::with(Str, Str))
            .to("out", Produced::with(Str, Str));
        builder.table("b", Consumed::with(Str, Str), Materialized::named("b"));
        Layout::plan(
            &builder.build().unwrap(),
            "app",
            &existing(&[("a", 1, 2), ("b", 2, 2)]),
            None,
        )
        .unwrap()
    }

    #[test]
    fn a_change_of_the_topics_is_named() {
        let layout = layout();
        for (topics, expected) in [
            (
                &[("a", 1, 2), ("b", 2, 2), ("other", 3, 1)][..],
                Change::None,
            ),
            (&[("a", 1, 1), ("b", 0, 2)], Change::None),
            (&[("a", 1, 3), ("b", 2, 2)], Change::Tasks),
            (&[("a", 1, 3)], Change::Deleted("b".into())),
            (&[("a", 7, 2), ("b", 2, 2)], Change::Recreated("a".into())),
        ] {
            assert_eq!(
                layout
                    .change(&layout.topology, "app", &existing(topics))
                    .unwrap(),
                expected,
                "{topics:?}"
            );
        }
    }

    #[test]
    fn only_topics_without_state_may_grow() {
        let before = layout();
        let plan = |topics| Layout::plan(&before.topology, "app", &existing(topics), Some(&before));
        assert_eq!(plan(&[("a", 1, 4), ("b", 2, 2)]).unwrap().tasks.len(), 6);
        let error = plan(&[("a", 1, 2), ("b", 2, 4)])
            .map(drop)
            .unwrap_err()
            .to_string();
        assert!(error.contains("`b` has 4 partitions now"), "{error}");
    }

    #[test]
    fn an_assignment_for_another_topology_is_refused() {
        let runnable = |subtopology, topic: &str, partition| {
            let assigned = [(
                TaskId {
                    subtopology,
                    partition,
                },
                [TopicPartition::new(topic, partition)].into(),
            )];
            layout().runnable(&assigned.into()).map(|tasks| tasks.len())
        };
        assert_eq!(runnable(0, "a", 1), Ok(1));
        assert_eq!(runnable(0, "a", 2), Ok(0));
        assert!(
            runnable(0, "b", 1)
                .unwrap_err()
                .contains("different topologies: task 0_1 reads `b`")
        );
        assert!(
            runnable(2, "c", 0)
                .unwrap_err()
                .contains("no sub-topology 2")
        );
    }
}
