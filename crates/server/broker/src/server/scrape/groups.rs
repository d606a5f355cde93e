//! Groups of every kind, and how far they have read.
use super::{COORDINATOR_TIMEOUT, time_lag};
use crate::{api::services::Services, context::progress::GroupPartition};
use base::{CollectOrdered, NodeId};
use group::{FetchOffsets, GroupId, GroupType, List, SubscribedTopics};
use protocol::{
    ErrorCode, ListOffsetsRequest,
    list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic},
};
use std::collections::{BTreeMap, BTreeSet};
use telemetry::{Encoder, Kind};
use tokio::time::timeout;
use wire::Text;

/// What ListOffsets takes for the high watermark.
const LATEST: i64 = -1;
/// What it takes for the log start offset.
const EARLIEST: i64 = -2;

/// Which offset of a partition is wanted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    Start,
    LastStable,
    HighWatermark,
}

/// By topic and partition.
type Offsets = BTreeMap<String, BTreeMap<i32, i64>>;

pub(super) fn write(services: &Services, groups: Option<&GroupMetrics>, encoder: &mut Encoder) {
    if let Some(groups) = groups {
        groups.write(encoder);
    }

    let mut family = encoder.family(
        "mainstem_group_rebalances_total",
        Kind::Counter,
        "Rebalances of groups.",
    );
    for (group_type, count) in services.groups.events.rebalances() {
        family.sample(&[("type", group_type.name())], count);
    }
}

/// What kafka_exporter tells of groups.
#[derive(Default)]
pub(super) struct GroupMetrics {
    members: BTreeMap<String, usize>,
    /// Committed offset by group, topic and partition.
    committed: BTreeMap<GroupPartition, i64>,
    /// The committed offsets, and the log start offset in the other partitions of a group's topics.
    positions: BTreeMap<GroupPartition, i64>,
    /// The high watermarks of these partitions by topic and index, as far as their leaders tell
    /// them.
    ends: Offsets,
    /// By group and topic. It is `None` if that of a partition is unknown.
    lag_ms: BTreeMap<(String, String), Option<i64>>,
    by_state: BTreeMap<(GroupType, String), usize>,
}

impl GroupMetrics {
    /// Returns `None` if a coordinator does not respond in time.
    pub(super) async fn collect(services: &Services) -> Option<Self> {
        let mut metrics = Self::default();
        // A group that vanishes, or whose partition is still loading, is simply not told of this
        // time.
        let all = List::default();
        let listed = timeout(COORDINATOR_TIMEOUT, services.groups.list(&all))
            .await
            .ok()?;

        let mut topics_read = BTreeSet::new();
        for group in listed.unwrap_or_default() {
            *metrics
                .by_state
                .entry((group.group_type, group.state.to_lowercase()))
                .or_default() += 1;
            metrics
                .members
                .insert(group.group_id.to_string(), group.members);

            let id = group.group_id;
            let offsets = timeout(COORDINATOR_TIMEOUT, committed_offsets(services, id.clone()));
            let offsets = offsets.await.ok()?;
            for ((group, topic, _), _) in &offsets {
                topics_read.insert((group.clone(), topic.clone()));
            }

            // A group that has never committed may keep its offsets elsewhere.
            if group.members > 0 && !offsets.is_empty() {
                let subscribed = services.groups.execute(&id, SubscribedTopics(id.clone()));
                let subscribed = timeout(COORDINATOR_TIMEOUT, subscribed).await.ok()?;
                for topic in subscribed.unwrap_or_default() {
                    topics_read.insert((id.to_string(), topic.to_string()));
                }
            }
            metrics.committed.extend(offsets);
        }

        metrics.collect_positions(services, &topics_read).await;
        let partitions = metrics
            .positions
            .keys()
            .map(|(_, topic, index)| (topic, *index))
            .collect_set();
        metrics.ends = list_offsets(services, partitions, Bound::HighWatermark).await;
        metrics.collect_time_lag(services).await;
        Some(metrics)
    }

    /// All records of a partition without a commit count as lag. `topics_read` has pairs of a group
    /// and a topic.
    async fn collect_positions(
        &mut self,
        services: &Services,
        topics_read: &BTreeSet<(String, String)>,
    ) {
        let image = services.node.image();
        let mut uncommitted = Vec::new();
        for (group, name) in topics_read {
            let Some(topic) = image.topic_named(name) else {
                continue;
            };
            let keys = topic
                .partitions
                .keys()
                .map(|index| (group.clone(), name.clone(), *index));
            uncommitted.extend(keys.filter(|key| !self.committed.contains_key(key)));
        }

        let partitions = uncommitted
            .iter()
            .map(|(_, topic, index)| (topic, *index))
            .collect_set();
        let starts = list_offsets(services, partitions, Bound::Start).await;
        self.positions.clone_from(&self.committed);
        for (group, topic, index) in uncommitted {
            if let Some(start) = starts.get(&topic).and_then(|starts| starts.get(&index)) {
                self.positions.insert((group, topic, index), *start);
            }
        }
    }

    fn end(&self, topic: &str, index: i32) -> Option<i64> {
        self.ends.get(topic)?.get(&index).copied()
    }

    async fn collect_time_lag(&mut self, services: &Services) {
        let lagging = self
            .positions
            .iter()
            .filter(|((_, topic, index), offset)| self.end(topic, *index) > Some(**offset));
        let lagging = lagging
            .map(|((_, topic, index), _)| (topic, *index))
            .collect_set();
        let starts = list_offsets(services, lagging, Bound::Start).await;

        // Records that retention has removed wait for nobody.
        let unread = |((_, topic, index), offset): (&(String, String, i32), &i64)| {
            let start = starts
                .get(topic)
                .and_then(|starts| starts.get(index))
                .unwrap_or(offset);
            Some((
                (topic.clone(), *index, *start.max(offset)),
                self.end(topic, *index)?,
            ))
        };

        let ages = time_lag::measure(
            services,
            self.positions.iter().filter_map(unread).collect_map(),
        )
        .await;
        let mut lag_ms = BTreeMap::new();
        for committed @ ((group, topic, _), _) in &self.positions {
            let age = unread(committed).and_then(|(position, _)| ages.get(&position).copied());
            let oldest = lag_ms.entry((group.clone(), topic.clone())).or_insert(age);
            *oldest = oldest.zip(age).map(|(oldest, age)| oldest.max(age));
        }
        self.lag_ms = lag_ms;
    }

    fn write(&self, encoder: &mut Encoder) {
        let name = "kafka_coordinator_group_groupmetadatamanager_numgroups";
        encoder.gauge(
            name,
            "Groups coordinated here.",
            self.by_state.values().sum::<usize>(),
        );

        for group_state in [
            "preparingrebalance",
            "completingrebalance",
            "stable",
            "dead",
            "empty",
        ] {
            let count: usize = self
                .by_state
                .iter()
                .filter(|((_, state), _)| state == group_state)
                .map(|(_, count)| count)
                .sum();
            encoder.gauge(
                &format!("{name}{group_state}"),
                "Groups coordinated here in this state.",
                count,
            );
        }

        let mut family = encoder.family("mainstem_groups", Kind::Gauge, "Groups coordinated here.");
        for ((group_type, state), count) in &self.by_state {
            family.sample(&[("type", group_type.name()), ("state", state)], *count);
        }

        let mut family = encoder.family(
            "kafka_consumergroup_members",
            Kind::Gauge,
            "Members of the group.",
        );
        for (group, members) in &self.members {
            family.sample(&[("consumergroup", group)], *members);
        }

        let help = "Offset that the group has committed.";
        self.by_partition(encoder, "current_offset", help, |key, _| {
            self.committed.get(key).copied()
        });
        let help = "Committed records that the group has not read. Negative if its offset is beyond the \
             end.";
        self.by_partition(encoder, "lag", help, |(_, topic, index), offset| {
            Some(self.end(topic, *index)? - offset)
        });

        let help = "Age of the oldest record of the topic that the group has not processed.";
        let mut family = encoder.family("mainstem_consumergroup_lag_seconds", Kind::Gauge, help);
        for ((group, topic), lag_ms) in &self.lag_ms {
            if let Some(lag_ms) = lag_ms {
                family.sample(
                    &[("consumergroup", group), ("topic", topic)],
                    *lag_ms as f64 / 1000.0,
                );
            }
        }
    }

    /// A family for each partition, and one that sums it up for each topic.
    fn by_partition(
        &self,
        encoder: &mut Encoder,
        short: &str,
        help: &str,
        value: impl Fn(&(String, String, i32), i64) -> Option<i64>,
    ) {
        let mut sums = BTreeMap::<(&str, &str), i64>::new();
        let mut family = encoder.family(&format!("kafka_consumergroup_{short}"), Kind::Gauge, help);
        for (key, offset) in &self.positions {
            let (group, topic, partition) = key;
            let Some(value) = value(key, *offset) else {
                continue;
            };
            let labels = [
                ("consumergroup", &**group),
                ("topic", topic),
                ("partition", &partition.to_string()),
            ];
            family.sample(&labels, value);
            *sums.entry((group, topic)).or_default() += value.max(0);
        }

        let mut family = encoder.family(
            &format!("kafka_consumergroup_{short}_sum"),
            Kind::Gauge,
            help,
        );
        for ((group, topic), sum) in sums {
            family.sample(&[("consumergroup", group), ("topic", topic)], sum);
        }
    }
}

/// A group's coordinator leads only some of the partitions that the group reads. It asks the
/// leaders of the others.
pub(crate) async fn list_offsets(
    services: &Services,
    partitions: BTreeSet<(&String, i32)>,
    bound: Bound,
) -> Offsets {
    let image = services.node.image();
    let mut offsets = Offsets::new();
    let mut requests = BTreeMap::<NodeId, ListOffsetsRequest>::new();
    for (topic, index) in partitions {
        if let Some(partition) = services.topics.partition(topic, index) {
            let offset = match bound {
                Bound::Start => partition.log.earliest_offset(),
                Bound::LastStable => partition.log.last_stable_offset(),
                Bound::HighWatermark => partition.high_watermark(),
            };
            offsets
                .entry(topic.clone())
                .or_default()
                .insert(index, offset.0);
        } else if let Some(leader) = image
            .topic_named(topic)
            .and_then(|topic| topic.partition(index)?.leader)
        {
            let new = || ListOffsetsRequest {
                replica_id: -1,
                isolation_level: i8::from(bound == Bound::LastStable),
                ..Default::default()
            };
            let topics = &mut requests.entry(leader).or_insert_with(new).topics;
            let partition = ListOffsetsPartition {
                partition_index: index,
                timestamp: if bound == Bound::Start {
                    EARLIEST
                } else {
                    LATEST
                },
                ..Default::default()
            };

            match topics.last_mut().filter(|last| *last.name == **topic) {
                Some(last) => last.partitions.push(partition),
                None => topics.push(ListOffsetsTopic {
                    name: Text::copy_from(topic),
                    partitions: vec![partition],
                }),
            }
        }
    }

    let responses = services.other_brokers.request_each(requests).await;
    for topic in responses.into_values().flat_map(|response| response.topics) {
        let found = topic
            .partitions
            .iter()
            .filter(|partition| partition.error_code == ErrorCode::NONE.0);
        let of_topic = offsets.entry(topic.name.to_string()).or_default();
        of_topic.extend(found.map(|partition| (partition.partition_index, partition.offset)));
    }
    offsets
}

/// Returns the committed offsets of a group that is coordinated here.
pub(crate) async fn committed_offsets(
    services: &Services,
    group_id: GroupId,
) -> Vec<(GroupPartition, i64)> {
    let fetch = FetchOffsets {
        group_id: group_id.clone(),
        member_epoch: -1,
        ..Default::default()
    };
    let topics = services.groups.execute(&group_id, fetch).await;

    let mut offsets = Vec::new();
    for topic in topics.unwrap_or_default() {
        for partition in &topic.partitions {
            if let Ok(Some(committed)) = &partition.offset {
                let key = (
                    group_id.to_string(),
                    topic.name.to_string(),
                    partition.partition,
                );
                offsets.push((key, committed.offset.0));
            }
        }
    }
    offsets
}
