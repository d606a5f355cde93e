//! Works out the tasks of a topology and the partitions of its internal topics, from the topics
//! that exist.
//!
//! A repartition topic gets as many partitions as the largest input of the subtopology that writes
//! it, unless it names a number or is copartitioned with another topic. A subtopology has one task
//! for each partition of its largest input, and a changelog topic has one partition for each task.

use super::{
    InternalTopic, Status, StatusCode, Subtopology, TaskId, Topology, topology::MAX_TASKS,
};
use crate::Cluster;
use base::CollectOrdered;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
};
use wire::Text;

/// A topology, applied to the topics of a cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Layout {
    /// By subtopology. Empty if there is a problem.
    pub(super) tasks: BTreeMap<Text, TaskRange>,
    /// The number of partitions of each internal topic. Empty if there is a problem.
    pub(super) partitions: BTreeMap<Text, i32>,
    /// The internal topics that are to be created, with their numbers of partitions.
    pub(super) missing: BTreeMap<Text, InternalTopic>,
    /// Why no task can be assigned.
    pub(super) problem: Option<Status>,
    /// The problem is the number of tasks.
    pub(super) is_too_large: bool,
}

/// The tasks of one subtopology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TaskRange {
    pub(super) count: i32,
    pub(super) is_stateful: bool,
}

impl Layout {
    pub(super) fn new(topology: &Topology, cluster: &Cluster) -> Self {
        Self::derive(topology, cluster)
            .unwrap_or_else(|problem| Self::failed(problem, BTreeMap::new()))
    }

    pub(super) fn contains(&self, task: &TaskId) -> bool {
        self.tasks
            .get(&task.subtopology)
            .is_some_and(|range| (0..range.count).contains(&task.partition))
    }

    pub(super) fn is_stateful(&self, task: &TaskId) -> bool {
        self.tasks
            .get(&task.subtopology)
            .is_some_and(|range| range.is_stateful)
    }

    fn failed(problem: Status, missing: BTreeMap<Text, InternalTopic>) -> Self {
        Self {
            problem: Some(problem),
            missing,
            ..Self::default()
        }
    }

    fn derive(topology: &Topology, cluster: &Cluster) -> Result<Self, Status> {
        let existing = |topic: &Text| {
            cluster
                .topic_named(topic)
                .map(|topic| topic.partition_count)
        };
        let sources = topology
            .subtopologies
            .values()
            .flat_map(|subtopology| &subtopology.source_topics);
        let absent: BTreeSet<&Text> = sources
            .filter(|topic| existing(topic).is_none())
            .collect_set();
        if !absent.is_empty() {
            let detail = format!(
                "Source topics {} are missing.",
                summarize(absent.into_iter())
            );
            return Err(Status {
                code: StatusCode::MissingSourceTopics,
                detail,
            });
        }
        let derived = repartition_counts(topology, |topic| existing(topic).unwrap_or(0));
        let mut counts = Counts {
            cluster,
            derived: derived.map_err(incorrectly_partitioned)?,
        };
        counts.copartition(topology)?;

        let mut layout = Self::default();
        for (id, subtopology) in &topology.subtopologies {
            let count = subtopology
                .inputs()
                .map(|topic| counts.of(topic))
                .max()
                .unwrap_or(0);
            let is_stateful = !subtopology.changelog_topics.is_empty();
            layout
                .tasks
                .insert(id.clone(), TaskRange { count, is_stateful });
            for (name, topic) in &subtopology.repartition_source_topics {
                layout.expect_topic(name, topic, counts.derived[name], existing(name))?;
            }
            for (name, topic) in &subtopology.changelog_topics {
                layout.expect_topic(name, topic, count, existing(name))?;
            }
        }
        let total: i64 = layout
            .tasks
            .values()
            .map(|range| i64::from(range.count))
            .sum();
        if total > MAX_TASKS as i64 {
            let detail = format!(
                "it would have {total} tasks, and the maximum is {MAX_TASKS}; split the \
                 application"
            );
            return Ok(Self {
                is_too_large: true,
                ..Self::failed(incorrectly_partitioned(detail), BTreeMap::new())
            });
        }
        if !layout.missing.is_empty() {
            let detail = format!(
                "Internal topics are missing: {}",
                summarize(layout.missing.keys())
            );
            return Ok(Self::failed(
                Status {
                    code: StatusCode::MissingInternalTopics,
                    detail,
                },
                layout.missing,
            ));
        }
        Ok(layout)
    }

    fn expect_topic(
        &mut self,
        name: &Text,
        topic: &InternalTopic,
        partitions: i32,
        existing: Option<i32>,
    ) -> Result<(), Status> {
        match existing {
            Some(found) if found != partitions => {
                return Err(incorrectly_partitioned(format!(
                    "Existing topic {name} has different number of partitions: expected \
                     {partitions}, found {found}"
                )));
            }
            Some(_) => drop(self.partitions.insert(name.clone(), partitions)),
            None => drop(self.missing.insert(
                name.clone(),
                InternalTopic {
                    partitions,
                    ..topic.clone()
                },
            )),
        }
        Ok(())
    }
}

/// Returns the number of partitions of each repartition topic, before copartitioning.
///
/// A topology may have loops, as a foreign-key join does. Kafka goes through the subtopologies
/// again and again, in the order of a hash map, and takes for each the largest input that is known
/// by then. The result depends on that order, and an application may bring topics that Kafka
/// created. So this function keeps the order, but visits a subtopology only once: in the first
/// round in which one of its inputs is known.
pub(super) fn repartition_counts(
    topology: &Topology,
    source_count: impl Fn(&Text) -> i32,
) -> Result<BTreeMap<Text, i32>, String> {
    let mut order: Vec<(&Text, &Subtopology)> = topology.subtopologies.iter().collect();
    java::sort_in_hash_order(&mut order, |(id, _)| id.as_str());
    let positions: BTreeMap<&Text, usize> = order
        .iter()
        .enumerate()
        .map(|(at, (id, _))| (*id, at))
        .collect_map();
    let mut counts: BTreeMap<Text, i32> = fixed_counts(topology)
        .map(|(name, count)| (name.clone(), count))
        .collect_map();
    let largest_input = |subtopology: &Subtopology, counts: &BTreeMap<Text, i32>| {
        let known = subtopology
            .repartition_source_topics
            .keys()
            .filter_map(|topic| counts.get(topic).copied());
        subtopology
            .source_topics
            .iter()
            .map(&source_count)
            .chain(known)
            .max()
    };

    let first_round = (0..order.len()).filter(|at| largest_input(order[*at].1, &counts).is_some());
    let mut queue: BinaryHeap<Reverse<(usize, usize)>> =
        first_round.map(|at| Reverse((0, at))).collect();
    let mut is_visited = vec![false; order.len()];
    while let Some(Reverse((round, at))) = queue.pop() {
        if std::mem::replace(&mut is_visited[at], true) {
            continue;
        }
        let Some(count) = largest_input(order[at].1, &counts) else {
            continue;
        };

        for sink in &order[at].1.repartition_sink_topics {
            if counts.contains_key(sink) {
                continue;
            }
            counts.insert(sink.clone(), count);
            let readers = topology
                .readers
                .get(sink)
                .into_iter()
                .flatten()
                .map(|id| positions[id]);
            queue
                .extend(readers.map(|reader| Reverse((round + usize::from(reader <= at), reader))));
        }
    }

    let read = order
        .iter()
        .flat_map(|(_, subtopology)| subtopology.repartition_source_topics.keys());
    let open: BTreeSet<&Text> = read
        .filter(|topic| !counts.contains_key(*topic))
        .collect_set();
    if open.is_empty() {
        return Ok(counts);
    }

    Err(format!(
        "the partitions of repartition topics {} cannot be derived, because nothing writes them \
         or they form a loop without a source topic; give them a number of partitions",
        summarize(open.into_iter())
    ))
}

/// Returns the repartition topics that name their number of partitions.
fn fixed_counts(topology: &Topology) -> impl Iterator<Item = (&Text, i32)> {
    let topics = topology
        .subtopologies
        .values()
        .flat_map(|subtopology| &subtopology.repartition_source_topics);
    topics
        .filter(|(_, topic)| topic.partitions > 0)
        .map(|(name, topic)| (name, topic.partitions))
}

/// The partitions of source and repartition topics.
struct Counts<'a> {
    cluster: &'a Cluster,
    derived: BTreeMap<Text, i32>,
}

impl Counts<'_> {
    /// What exists comes before what was derived.
    fn of(&self, topic: &Text) -> i32 {
        let existing = self
            .cluster
            .topic_named(topic)
            .map(|topic| topic.partition_count);
        existing
            .or_else(|| self.derived.get(topic).copied())
            .unwrap_or(0)
    }

    /// Gives the repartition topics of each copartition group the partitions of the group's other
    /// topics.
    fn copartition(&mut self, topology: &Topology) -> Result<(), Status> {
        let fixed: BTreeSet<&Text> = fixed_counts(topology).map(|(name, _)| name).collect_set();
        for subtopology in topology.subtopologies.values() {
            let is_flexible = |topic: &Text| {
                subtopology.repartition_source_topics.contains_key(topic) && !fixed.contains(topic)
            };
            for group in &subtopology.copartition_groups {
                let (flexible, given): (Vec<&Text>, Vec<&Text>) =
                    group.iter().partition(|topic| is_flexible(topic));
                if given
                    .windows(2)
                    .any(|pair| self.of(pair[0]) != self.of(pair[1]))
                {
                    let counts: Vec<String> = given
                        .iter()
                        .take(LISTED_COUNTS)
                        .map(|topic| format!("{topic}={}", self.of(topic)))
                        .collect();
                    let more = if given.len() > LISTED_COUNTS {
                        ", ..."
                    } else {
                        ""
                    };
                    return Err(incorrectly_partitioned(format!(
                        "Following topics do not have the same number of partitions: \
                         [{{{}{more}}}]",
                        counts.join(", ")
                    )));
                }

                let deciding = if given.is_empty() { &flexible } else { &given };
                let count = deciding
                    .iter()
                    .map(|topic| self.of(topic))
                    .max()
                    .unwrap_or(0);
                self.derived
                    .extend(flexible.into_iter().map(|topic| (topic.clone(), count)));
            }
        }
        Ok(())
    }
}

/// How many topics of a copartition group a status names. A status is a string, whose length is
/// limited.
const LISTED_COUNTS: usize = 50;

fn incorrectly_partitioned(detail: String) -> Status {
    Status {
        code: StatusCode::IncorrectlyPartitionedTopics,
        detail,
    }
}

/// Names the first three topics and counts the others.
pub fn summarize<'a>(topics: impl ExactSizeIterator<Item = &'a Text>) -> String {
    /// The longest name that a topic can have. Only a name that is refused is longer.
    const MAX_NAME: usize = 249;
    let others = topics.len().saturating_sub(3);
    let names: Vec<String> = topics
        .take(3)
        .map(|topic| format!("{:.MAX_NAME$}", topic.as_str()))
        .collect();
    match others {
        0 => names.join(", "),
        _ => format!("{} and {others} additional topics", names.join(", ")),
    }
}
