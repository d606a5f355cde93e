//! Proposes a whole assignment of some topics to chosen brokers, for a file that an operator
//! reviews.
//!
//! This is what `kafka-reassign-partitions --generate` prints. Unlike [`plan()`](crate::plan()), it
//! knows only these topics, and neither their sizes nor the state of the brokers.
//!
//! Every replica that moves is a copy over the network. So replicas stay where they are, unless
//! their broker is not among the chosen ones, or another one has less to do. In this order, a plan
//! has
//!
//! 1. as few replicas of a partition in the same rack as there can be,
//! 2. the replicas of each topic spread evenly, and then those of all topics,
//! 3. the same for preferred leaders.
//!
//! Each step moves one replica, and only if that makes the plan better, so it ends.
use crate::PartitionId;
use base::NodeId;
use std::{collections::BTreeMap, sync::Arc};

/// The replicas of each partition, with the preferred leader first.
pub type Assignment = BTreeMap<PartitionId, Vec<NodeId>>;

/// A broker that may get replicas.
#[derive(Clone, Debug)]
pub struct Broker {
    /// `node.id`
    pub id: NodeId,
    /// `broker.rack`, or `None` to ignore racks.
    pub rack: Option<String>,
}

/// A partition has more replicas than there are brokers to choose from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{replication_factor} replicas do not fit on {brokers} brokers")]
pub struct TooFewBrokers {
    /// The largest number of replicas of a partition.
    pub replication_factor: usize,
    /// Number of chosen brokers.
    pub brokers: usize,
}

/// How many partitions each broker has, by its index in the list of brokers.
struct Load {
    of_topic: Vec<usize>,
    total: Vec<usize>,
}

impl Load {
    /// Begins a topic with the totals so far.
    fn new(total: Vec<usize>) -> Self {
        Self {
            of_topic: vec![0; total.len()],
            total,
        }
    }

    fn add(&mut self, broker: usize) {
        self.of_topic[broker] += 1;
        self.total[broker] += 1;
    }

    fn remove(&mut self, broker: usize) {
        self.of_topic[broker] -= 1;
        self.total[broker] -= 1;
    }

    /// Orders brokers by what they have: less is better.
    fn of(&self, broker: usize) -> (usize, usize) {
        (self.of_topic[broker], self.total[broker])
    }
}

/// Returns the same partitions with as many replicas as they have, all on these brokers.
pub fn propose(current: &Assignment, brokers: &[Broker]) -> Result<Assignment, TooFewBrokers> {
    let replication_factor = current.values().map(Vec::len).max().unwrap_or_default();
    if replication_factor > brokers.len() {
        return Err(TooFewBrokers {
            replication_factor,
            brokers: brokers.len(),
        });
    }

    let index_of = |id: &NodeId| brokers.iter().position(|broker| broker.id == *id);
    let mut topics: BTreeMap<&Arc<str>, Vec<Partition<'_>>> = BTreeMap::new();
    for (at, replicas) in current {
        let stay = replicas.iter().filter_map(index_of).collect();
        topics.entry(&at.topic).or_default().push(Partition {
            at,
            replication_factor: replicas.len(),
            replicas: stay,
        });
    }

    let mut replica_counts = vec![0; brokers.len()];
    for partition in topics.values().flatten() {
        for broker in &partition.replicas {
            replica_counts[*broker] += 1;
        }
    }

    let mut leader_counts = vec![0; brokers.len()];
    let mut proposed = Assignment::new();
    for mut partitions in topics.into_values() {
        replica_counts = spread_replicas(&mut partitions, brokers, replica_counts);
        leader_counts = spread_leaders(&mut partitions, leader_counts);

        for partition in partitions {
            let replicas = partition.replicas.iter().map(|index| brokers[*index].id);
            proposed.insert(partition.at.clone(), replicas.collect());
        }
    }
    Ok(proposed)
}

/// Spreads the replicas of one topic. Takes and returns each broker's replicas of all topics.
fn spread_replicas(
    partitions: &mut [Partition<'_>],
    brokers: &[Broker],
    totals: Vec<usize>,
) -> Vec<usize> {
    let mut load = Load::new(totals);
    for broker in partitions.iter().flat_map(|partition| &partition.replicas) {
        load.of_topic[*broker] += 1;
    }

    for partition in &mut *partitions {
        partition.fill(brokers, &mut load);
    }
    until_settled(partitions, |partition| {
        partition.move_one(brokers, &mut load)
    });
    load.total
}

/// Spreads the preferred leaders of one topic, and adds them to the totals of the topics before it.
fn spread_leaders(partitions: &mut [Partition<'_>], totals: Vec<usize>) -> Vec<usize> {
    let mut load = Load::new(totals);
    for leader in partitions
        .iter()
        .filter_map(|partition| partition.replicas.first())
    {
        load.add(*leader);
    }

    until_settled(partitions, |partition| partition.change_leader(&mut load));
    load.total
}

/// Improves one partition after the other, until none can be improved.
fn until_settled(
    partitions: &mut [Partition<'_>],
    mut improve: impl FnMut(&mut Partition<'_>) -> bool,
) {
    loop {
        let mut has_changed = false;
        for partition in &mut *partitions {
            has_changed |= improve(partition);
        }
        if !has_changed {
            return;
        }
    }
}

struct Partition<'a> {
    at: &'a PartitionId,
    replication_factor: usize,
    /// Indexes of brokers, the preferred leader first.
    replicas: Vec<usize>,
}

impl Partition<'_> {
    /// How many other replicas are in the broker's rack.
    fn replicas_in_rack(&self, brokers: &[Broker], broker: usize) -> usize {
        let Some(rack) = &brokers[broker].rack else {
            return 0;
        };
        let others = self.replicas.iter().filter(|other| **other != broker);
        others
            .filter(|other| brokers[**other].rack.as_ref() == Some(rack))
            .count()
    }

    /// The best broker that has no replica yet.
    fn best(&self, brokers: &[Broker], load: &Load) -> Option<usize> {
        let free = (0..brokers.len()).filter(|broker| !self.replicas.contains(broker));
        free.min_by_key(|broker| (self.replicas_in_rack(brokers, *broker), load.of(*broker)))
    }

    fn fill(&mut self, brokers: &[Broker], load: &mut Load) {
        while self.replicas.len() < self.replication_factor {
            let best = self.best(brokers, load).expect("there are enough brokers");
            self.replicas.push(best);
            load.add(best);
        }
    }

    /// Moves a replica to a broker that is better off with it, followers before the leader.
    fn move_one(&mut self, brokers: &[Broker], load: &mut Load) -> bool {
        for slot in (0..self.replicas.len()).rev() {
            let present = self.replicas.remove(slot);
            load.remove(present);
            let cost = |broker| (self.replicas_in_rack(brokers, broker), load.of(broker));
            let best = self
                .best(brokers, load)
                .filter(|best| cost(*best) < cost(present));
            let chosen = best.unwrap_or(present);
            self.replicas.insert(slot, chosen);
            load.add(chosen);
            if best.is_some() {
                return true;
            }
        }
        false
    }

    /// Puts the replica first whose broker leads less.
    fn change_leader(&mut self, load: &mut Load) -> bool {
        let Some(first) = self.replicas.first().copied() else {
            return false;
        };
        load.remove(first);
        let best = (0..self.replicas.len())
            .min_by_key(|slot| load.of(self.replicas[*slot]))
            .unwrap_or(0);
        self.replicas.swap(0, best);
        load.add(self.replicas[0]);
        best != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn brokers(ids: impl IntoIterator<Item = i32>, racks: i32) -> Vec<Broker> {
        let broker = |id| Broker {
            id: NodeId(id),
            rack: (racks > 0).then(|| (id % racks).to_string()),
        };
        ids.into_iter().map(broker).collect()
    }

    fn topic(name: &str, partitions: &[&[i32]]) -> Assignment {
        let partition = |(index, replicas): (i32, &&[i32])| {
            (
                PartitionId {
                    topic: name.into(),
                    index,
                },
                replicas.iter().copied().map(NodeId).collect(),
            )
        };
        (0..).zip(partitions).map(partition).collect()
    }

    /// How many replicas are new.
    fn copies(before: &Assignment, after: &Assignment) -> usize {
        let new = after.iter().map(|(at, replicas)| {
            replicas
                .iter()
                .filter(|id| !before[at].contains(id))
                .count()
        });
        new.sum()
    }

    /// Each count once: how many replicas or leaders a broker has.
    fn counts<'a>(brokers: &[Broker], list: impl Iterator<Item = &'a NodeId>) -> BTreeSet<usize> {
        let list: Vec<_> = list.collect();
        brokers
            .iter()
            .map(|broker| list.iter().filter(|id| ***id == broker.id).count())
            .collect()
    }

    #[track_caller]
    fn check_even(plan: &Assignment, brokers: &[Broker]) {
        let replicas = counts(brokers, plan.values().flatten());
        let leaders = counts(
            brokers,
            plan.values().filter_map(|replicas| replicas.first()),
        );
        for counts in [replicas, leaders] {
            assert!(
                counts.last().unwrap() - counts.first().unwrap() <= 1,
                "{counts:?}: {plan:?}"
            );
        }

        for replicas in plan.values() {
            assert_eq!(
                replicas.iter().collect::<BTreeSet<_>>().len(),
                replicas.len(),
                "{plan:?}"
            );
        }
    }

    #[test]
    fn what_is_even_stays() {
        let current = topic("t", &[&[1, 2], &[2, 3], &[3, 1]]);
        assert_eq!(propose(&current, &brokers(1..=3, 0)), Ok(current));
    }

    #[test]
    fn a_new_broker_gets_its_share_and_no_more_moves() {
        let of_three: [&[i32]; 3] = [&[1, 2], &[2, 3], &[3, 1]];
        let current = topic("t", &of_three.repeat(4));
        let all = brokers(1..=4, 0);
        let plan = propose(&current, &all).unwrap();
        check_even(&plan, &all);
        assert_eq!(copies(&current, &plan), 24 / 4);
    }

    #[test]
    fn a_broker_that_is_not_chosen_keeps_nothing() {
        let current = topic("t", &[&[1, 2], &[2, 3], &[3, 4], &[4, 1], &[1, 3], &[2, 4]]);
        let left = brokers(1..=3, 0);
        let plan = propose(&current, &left).unwrap();
        check_even(&plan, &left);
        assert_eq!(copies(&current, &plan), 3, "only what broker 4 had");
    }

    #[test]
    fn topics_of_one_partition_are_spread_together() {
        let names: Vec<String> = (0..12).map(|number| format!("topic-{number}")).collect();
        let current: Assignment = names
            .iter()
            .flat_map(|name| topic(name, &[&[1, 2, 3]]))
            .collect();
        let all = brokers(1..=6, 0);
        let plan = propose(&current, &all).unwrap();
        check_even(&plan, &all);
        assert_eq!(copies(&current, &plan), 36 / 2);
    }

    #[test]
    fn replicas_are_in_different_racks() {
        let all = brokers(1..=6, 3);
        let current = topic("t", &[&[1, 4], &[2, 5], &[3, 6], &[1, 4], &[2, 5], &[3, 6]]);
        let plan = propose(&current, &all).unwrap();
        check_even(&plan, &all);
        for replicas in plan.values() {
            assert_ne!(replicas[0].0 % 3, replicas[1].0 % 3, "{plan:?}");
        }
    }

    #[test]
    fn there_must_be_a_broker_for_each_replica() {
        let refused = propose(&topic("t", &[&[1, 2, 3]]), &brokers(1..=2, 0)).unwrap_err();
        assert_eq!((refused.replication_factor, refused.brokers), (3, 2));
    }
}
