//! The assignment that the phases of a plan change. Brokers and partitions are indexes here, and
//! each change takes constant time.
use super::{Goal, Move};
use crate::{Cluster, Partition, PartitionId};
use base::{CollectOrdered, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

pub(super) struct Layout<'a> {
    pub brokers: Vec<PlannedBroker>,
    pub partitions: Vec<PlannedPartition<'a>>,
    /// The number of replicas, by topic and broker.
    topic_replicas: BTreeMap<(usize, usize), i64>,
}

pub(super) struct PlannedBroker {
    pub id: NodeId,
    /// Brokers without a rack share one. `None` if the broker is not registered.
    pub rack: Option<usize>,
    /// Whether it may get replicas and leaders.
    pub is_available: bool,
    pub is_drained: bool,
    pub in_maintenance: bool,
    /// Its partitions, in any order.
    pub held: Vec<usize>,
    pub bytes: i128,
    /// The bytes that it can take. Replicas that leave make no room, because they may leave last.
    room: Option<i128>,
}

pub(super) struct PlannedPartition<'a> {
    pub id: &'a PartitionId,
    pub state: &'a Partition,
    pub size: i128,
    /// The index of the first partition of its topic.
    pub topic: usize,
    replicas: Vec<Replica>,
}

#[derive(Clone, Copy)]
struct Replica {
    broker: usize,
    /// Where the partition is in the broker's `held`.
    position: usize,
}

impl PlannedPartition<'_> {
    /// Returns its brokers, with the preferred leader first.
    pub(super) fn brokers(&self) -> impl Iterator<Item = usize> {
        self.replicas.iter().map(|replica| replica.broker)
    }

    pub(super) fn is_on(&self, broker: usize) -> bool {
        self.replicas.iter().any(|replica| replica.broker == broker)
    }

    pub(super) fn first(&self) -> Option<usize> {
        self.brokers().next()
    }

    /// Whether a move that is not required may change it.
    pub(super) fn is_settled(&self) -> bool {
        self.state.leader.is_some() && !self.state.is_reassigning()
    }

    /// Makes the broker the preferred leader. The others keep their order.
    pub(super) fn put_first(&mut self, broker: usize) {
        self.replicas
            .sort_by_key(|replica| replica.broker != broker);
    }

    /// Puts these brokers behind all others.
    pub(super) fn put_last(&mut self, is_last: impl Fn(usize) -> bool) {
        self.replicas.sort_by_key(|replica| is_last(replica.broker));
    }
}

impl<'a> Layout<'a> {
    /// Starts from the targets of the running reassignments.
    pub(super) fn new(cluster: &'a Cluster, goal: &Goal) -> Self {
        let brokers = brokers(cluster, goal);
        let indexes: BTreeMap<NodeId, usize> = brokers
            .iter()
            .map(|broker| broker.id)
            .zip(0..)
            .collect_map();
        let mut layout = Self {
            brokers,
            partitions: Vec::new(),
            topic_replicas: BTreeMap::new(),
        };

        for (index, (id, state)) in cluster.partitions.iter().enumerate() {
            let previous = layout.partitions.last();
            let topic = previous
                .filter(|other| other.id.topic == id.topic)
                .map_or(index, |other| other.topic);
            let size = state.size().into();
            layout.partitions.push(PlannedPartition {
                id,
                state,
                size,
                topic,
                replicas: Vec::new(),
            });
            for broker in state.target() {
                layout.add(index, indexes[&broker]);
            }
        }
        layout
    }

    /// Returns the brokers that may get replicas and leaders.
    pub(super) fn available(&self) -> Vec<usize> {
        (0..self.brokers.len())
            .filter(|broker| self.brokers[*broker].is_available)
            .collect()
    }

    /// Whether the broker has a replica of the partition today, so that nothing is copied to it.
    pub(super) fn has_today(&self, partition: usize, broker: usize) -> bool {
        self.partitions[partition]
            .state
            .replicas
            .contains(&self.brokers[broker].id)
    }

    pub(super) fn has_room(&self, partition: usize, broker: usize) -> bool {
        self.brokers[broker]
            .room
            .is_none_or(|room| room >= self.partitions[partition].size)
            || self.has_today(partition, broker)
    }

    /// Returns how many replicas of the partition are in the rack of the broker.
    pub(super) fn in_rack_of(&self, partition: usize, broker: usize) -> usize {
        let rack = self.brokers[broker].rack;
        self.partitions[partition]
            .brokers()
            .filter(|other| self.brokers[*other].rack == rack)
            .count()
    }

    /// Returns how many replicas of the partition's topic the broker has.
    pub(super) fn of_same_topic(&self, partition: usize, broker: usize) -> i64 {
        self.topic_replicas
            .get(&(self.partitions[partition].topic, broker))
            .copied()
            .unwrap_or(0)
    }

    /// Returns all partitions of the partition's topic.
    pub(super) fn topic_of(&self, partition: usize) -> Range<usize> {
        let topic = self.partitions[partition].topic;
        topic
            ..self
                .partitions
                .partition_point(|other| other.topic <= topic)
    }

    /// Returns how many partitions of the partition's topic one of so many brokers may have to
    /// lead.
    pub(super) fn leader_share(&self, partition: usize, brokers: usize) -> i64 {
        self.topic_of(partition).len().div_ceil(brokers.max(1)) as i64
    }

    /// Whether the replica can move, without crowding a rack more than before.
    pub(super) fn can_move(&self, partition: usize, from: usize, to: usize) -> bool {
        let planned = &self.partitions[partition];
        !planned.is_on(to)
            && planned.is_settled()
            && (self.brokers[from].rack == self.brokers[to].rack
                || self.in_rack_of(partition, to) < self.in_rack_of(partition, from))
            && self.has_room(partition, to)
    }

    /// Moves a replica. The new one takes the place of the old one in the order of the replicas.
    pub(super) fn replace(&mut self, partition: usize, from: usize, to: usize) {
        let place = self.remove(partition, from);
        self.add(partition, to);
        self.partitions[partition].replicas[place..].rotate_right(1);
    }

    /// Adds a replica behind the others.
    pub(super) fn add(&mut self, partition: usize, broker: usize) {
        let position = self.brokers[broker].held.len();
        self.brokers[broker].held.push(partition);
        self.partitions[partition]
            .replicas
            .push(Replica { broker, position });
        self.count(partition, broker, 1);
    }

    /// Removes a replica, and returns its place in the order of the replicas.
    pub(super) fn remove(&mut self, partition: usize, broker: usize) -> usize {
        let place = self.partitions[partition]
            .brokers()
            .position(|other| other == broker);
        let place = place.expect("only a replica that exists is removed");
        let position = self.partitions[partition].replicas.remove(place).position;
        let held = &mut self.brokers[broker].held;
        held.swap_remove(position);
        if let Some(shifted) = held.get(position) {
            let replicas = self.partitions[*shifted].replicas.iter_mut();
            replicas
                .filter(|replica| replica.broker == broker)
                .for_each(|replica| replica.position = position);
        }
        self.count(partition, broker, -1);
        place
    }

    fn count(&mut self, partition: usize, broker: usize, change: i64) {
        let is_copied = !self.has_today(partition, broker);
        let PlannedPartition { size, topic, .. } = self.partitions[partition];
        let planned = &mut self.brokers[broker];
        let bytes = size * i128::from(change);
        planned.bytes += bytes;
        if let Some(room) = planned.room.as_mut().filter(|_| is_copied) {
            *room -= bytes;
        }
        *self.topic_replicas.entry((topic, broker)).or_default() += change;
    }

    /// Returns what differs from the cluster.
    pub(super) fn moves(&self, includes_running: bool) -> Vec<Move> {
        let of_partition = |planned: &PlannedPartition<'_>| {
            let to: Vec<NodeId> = planned
                .brokers()
                .map(|broker| self.brokers[broker].id)
                .collect();
            let from = planned.state.origin();
            let size = planned.state.size();
            let running = planned
                .state
                .is_reassigning()
                .then(|| planned.state.target());
            let is_included = if running.is_some() {
                includes_running
            } else {
                to != from
            };
            is_included.then(|| Move {
                partition: planned.id.clone(),
                from,
                to,
                running,
                size,
            })
        };
        self.partitions.iter().filter_map(of_partition).collect()
    }
}

fn brokers(cluster: &Cluster, goal: &Goal) -> Vec<PlannedBroker> {
    let mut ids: BTreeSet<NodeId> = cluster.brokers.keys().copied().collect_set();
    ids.extend(
        cluster
            .partitions
            .values()
            .flat_map(|partition| &partition.replicas),
    );

    let racks: BTreeMap<_, usize> = cluster
        .brokers
        .values()
        .map(|broker| &broker.rack)
        .zip(0..)
        .collect_map();
    let room = cluster.room(goal.min_free);
    let planned = |id| {
        let broker = cluster.brokers.get(&id);
        let is_drained = goal.drain.contains(&id);
        PlannedBroker {
            id,
            rack: broker.map(|broker| racks[&broker.rack]),
            is_available: !is_drained && broker.is_some_and(|broker| broker.is_available()),
            is_drained,
            in_maintenance: broker.is_some_and(|broker| broker.in_maintenance),
            held: Vec::new(),
            bytes: 0,
            room: room.get(&id).copied(),
        }
    };
    ids.into_iter().map(planned).collect()
}

/// Returns a number that looks random, and is the same for the same argument. It spreads choices
/// over the topics.
pub(super) fn scramble(number: usize) -> usize {
    let mixed = (number as u64)
        .wrapping_add(1)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed ^ (mixed >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 32) as usize
}
