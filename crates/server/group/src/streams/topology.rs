//! What a Streams application reads and writes, and which topologies are refused.

use super::layout;
use crate::Failure;
use base::CollectOrdered;
use protocol::group_records::{StreamsGroupTopologyValue, streams_group_topology_value as value};
use std::collections::{BTreeMap, BTreeSet};
use wire::Text;

/// Maximum number of active tasks of a group.
pub const MAX_TASKS: usize = 100_000;
const MAX_SUBTOPOLOGIES: usize = 10_000;
/// Maximum number of topics, topic settings and members of copartition groups, over all
/// subtopologies.
const MAX_ENTRIES: usize = 200_000;
/// The id is part of each task's id, so it is compared very often.
const MAX_SUBTOPOLOGY_ID_BYTES: usize = 255;

/// The topology of a streams group. Two are equal if they differ only in the order of their lists.
#[derive(Clone, Debug)]
pub struct Topology {
    /// As the member sent it. Kafka compares the order of lists too, so the record keeps it.
    pub(super) record: StreamsGroupTopologyValue,
    pub(super) subtopologies: BTreeMap<Text, Subtopology>,
    /// For each source and repartition topic, the subtopologies that read it.
    pub(super) readers: BTreeMap<Text, Vec<Text>>,
    /// The topics that must exist before tasks are assigned.
    pub(super) required_topics: BTreeSet<Text>,
}

/// A part of a topology that runs as one task for each partition of its source topics.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subtopology {
    /// The input topics that it reads.
    pub source_topics: BTreeSet<Text>,
    /// The repartition topics that it reads.
    pub repartition_source_topics: BTreeMap<Text, InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sink_topics: BTreeSet<Text>,
    /// The topics that keep its state.
    pub changelog_topics: BTreeMap<Text, InternalTopic>,
    /// Sets of its source topics that must have the same number of partitions.
    pub copartition_groups: BTreeSet<BTreeSet<Text>>,
}

/// How a repartition or changelog topic is to be created.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InternalTopic {
    /// 0 leaves the number to the coordinator.
    pub partitions: i32,
    /// 0 and -1 stand for the cluster's default.
    pub replication_factor: i16,
    /// The settings of the topic.
    pub configs: BTreeMap<Text, Text>,
}

impl PartialEq for Topology {
    fn eq(&self, other: &Self) -> bool {
        self.epoch() == other.epoch() && self.subtopologies == other.subtopologies
    }
}

impl Topology {
    /// Checks the topology that a member joins with.
    ///
    /// # Errors
    /// If it is too large, contradicts itself, or leaves the partitions of a repartition topic
    /// open.
    pub fn new(record: StreamsGroupTopologyValue) -> Result<Self, Failure> {
        if record
            .subtopologies
            .iter()
            .any(|subtopology| !subtopology.source_topic_regex.is_empty())
        {
            let message = "regular expressions for source topics are not supported; name the topics, or set \
                           group.protocol=classic";
            return Err(Failure::InvalidRequest(message.to_owned()));
        }
        check(&record).map_err(Failure::InvalidTopology)?;
        let topology = Self::from_record(record);
        layout::repartition_counts(&topology, |_| 1).map_err(Failure::InvalidTopology)?;
        Ok(topology)
    }

    /// Checks the id of a subtopology, wherever a request has one.
    ///
    /// # Errors
    /// A message, if the id is too long.
    pub fn check_subtopology_id(id: &str) -> Result<(), String> {
        match id.len() {
            ..=MAX_SUBTOPOLOGY_ID_BYTES => Ok(()),
            length => Err(format!(
                "a subtopology id has {length} bytes, and the maximum is \
                 {MAX_SUBTOPOLOGY_ID_BYTES}"
            )),
        }
    }

    pub(super) fn from_record(record: StreamsGroupTopologyValue) -> Self {
        let parts = record.subtopologies.iter();
        let subtopologies: BTreeMap<Text, Subtopology> = parts
            .map(|part| (part.subtopology_id.detached(), Subtopology::new(part)))
            .collect_map();
        let mut readers = BTreeMap::<Text, Vec<Text>>::new();
        let mut required_topics = BTreeSet::new();

        for (id, subtopology) in &subtopologies {
            for topic in subtopology.inputs() {
                readers.entry(topic.clone()).or_default().push(id.clone());
            }
            required_topics.extend(
                subtopology
                    .inputs()
                    .chain(subtopology.changelog_topics.keys())
                    .cloned(),
            );
        }

        Self {
            record,
            subtopologies,
            readers,
            required_topics,
        }
    }

    /// Returns the epoch, which the application raises when it changes the topology.
    pub fn epoch(&self) -> i32 {
        self.record.epoch
    }

    /// Returns the subtopologies by id.
    pub fn subtopologies(&self) -> &BTreeMap<Text, Subtopology> {
        &self.subtopologies
    }

    /// Returns every topic that the topology names, once.
    pub fn topics(&self) -> BTreeSet<&Text> {
        let sinks = self
            .subtopologies
            .values()
            .flat_map(|subtopology| &subtopology.repartition_sink_topics);
        self.required_topics.iter().chain(sinks).collect_set()
    }
}

impl Subtopology {
    fn new(part: &value::Subtopology) -> Self {
        let internal = |topics: &[value::TopicInfo]| {
            topics
                .iter()
                .map(|topic| (topic.name.clone(), InternalTopic::new(topic)))
                .collect_map()
        };
        let copartitioned = |group| {
            copartitioned_topics(part, group)
                .flatten()
                .cloned()
                .collect_set()
        };
        Self {
            source_topics: part.source_topics.iter().cloned().collect_set(),
            repartition_source_topics: internal(&part.repartition_source_topics),
            repartition_sink_topics: part.repartition_sink_topics.iter().cloned().collect_set(),
            changelog_topics: internal(&part.state_changelog_topics),
            copartition_groups: part
                .copartition_groups
                .iter()
                .map(copartitioned)
                .collect_set(),
        }
    }

    /// Returns all topics that its tasks read.
    pub(super) fn inputs(&self) -> impl Iterator<Item = &Text> {
        self.source_topics
            .iter()
            .chain(self.repartition_source_topics.keys())
    }
}

impl InternalTopic {
    fn new(topic: &value::TopicInfo) -> Self {
        let configs = topic
            .topic_configs
            .iter()
            .map(|config| (config.key.clone(), config.value.clone()));
        Self {
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            configs: configs.collect_map(),
        }
    }
}

/// A copartition group names topics by their indexes in the subtopology's lists. `None` is an index
/// beyond its list.
fn copartitioned_topics<'a>(
    part: &'a value::Subtopology,
    group: &'a value::CopartitionGroup,
) -> impl Iterator<Item = Option<&'a Text>> {
    let source = |index: &i16| part.source_topics.get(usize::try_from(*index).ok()?);
    let repartition = |index: &i16| {
        Some(
            &part
                .repartition_source_topics
                .get(usize::try_from(*index).ok()?)?
                .name,
        )
    };
    group
        .source_topics
        .iter()
        .map(source)
        .chain(group.repartition_source_topics.iter().map(repartition))
}

fn check(record: &StreamsGroupTopologyValue) -> Result<(), String> {
    if record.epoch < 0 {
        return Err(format!(
            "its epoch is {}, and must be 0 or more",
            record.epoch
        ));
    }

    let parts = record.subtopologies.len();
    let entries = record.subtopologies.iter().map(entries).sum::<usize>();
    if parts > MAX_SUBTOPOLOGIES || entries > MAX_ENTRIES {
        return Err(format!(
            "it has {parts} subtopologies with {entries} topics and topic settings, and the \
             maximum is {MAX_SUBTOPOLOGIES} with {MAX_ENTRIES}; split the application"
        ));
    }

    let mut ids = BTreeSet::new();
    for part in &record.subtopologies {
        let id = &part.subtopology_id;
        Topology::check_subtopology_id(id)?;
        if !ids.insert(id) {
            return Err(format!("two subtopologies have the id `{id}`"));
        }
        check_subtopology(part)?;
    }
    Ok(())
}

fn entries(part: &value::Subtopology) -> usize {
    let internal = part
        .repartition_source_topics
        .iter()
        .chain(&part.state_changelog_topics);
    let copartitioned = part.copartition_groups.iter();
    part.source_topics.len()
        + part.repartition_sink_topics.len()
        + internal
            .map(|topic| 1 + topic.topic_configs.len())
            .sum::<usize>()
        + copartitioned
            .map(|group| 1 + group.source_topics.len() + group.repartition_source_topics.len())
            .sum::<usize>()
}

fn check_subtopology(part: &value::Subtopology) -> Result<(), String> {
    let id = &part.subtopology_id;
    if part.source_topics.is_empty() && part.repartition_source_topics.is_empty() {
        return Err(format!("subtopology `{id}` has no source topic"));
    }

    if let Some(topic) = part
        .state_changelog_topics
        .iter()
        .find(|topic| topic.partitions != 0)
    {
        return Err(format!(
            "changelog topic `{}` asks for {} partitions; send 0, because it gets one for each \
             task",
            topic.name, topic.partitions
        ));
    }

    let is_possible = |count| usize::try_from(count).is_ok_and(|count: usize| count <= MAX_TASKS);
    if let Some(topic) = part
        .repartition_source_topics
        .iter()
        .find(|topic| !is_possible(topic.partitions))
    {
        return Err(format!(
            "repartition topic `{}` asks for {} partitions; use 1 to {MAX_TASKS}, or 0 to have \
             them derived",
            topic.name, topic.partitions
        ));
    }

    let mut copartitioned = part
        .copartition_groups
        .iter()
        .flat_map(|group| copartitioned_topics(part, group));
    if copartitioned.any(|topic| topic.is_none()) {
        return Err(format!(
            "a copartition group of subtopology `{id}` has an index beyond its source topics"
        ));
    }
    Ok(())
}
