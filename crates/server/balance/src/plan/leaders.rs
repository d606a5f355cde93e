//! Chooses the preferred leaders. That only changes the order of replicas, so nothing is copied.
//!
//! Traffic differs between topics far more than between the partitions of one. So each topic is
//! made even first. The totals come second, and only decide which brokers lead one partition more
//! of a topic.
use super::{
    Goal,
    layout::{Layout, scramble},
};
use crate::ReplicaOrders;
use base::NodeId;
use handovers::Handovers;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

mod handovers;

pub(super) fn choose(layout: &mut Layout<'_>, goal: &Goal) {
    let unrecorded = goal
        .restore
        .as_ref()
        .map(|(broker, orders)| restore(layout, *broker, orders))
        .unwrap_or_default();
    let mut counts = Counts {
        totals: vec![0; layout.brokers.len()],
        by_topic: BTreeMap::new(),
    };

    for planned in &layout.partitions {
        planned
            .first()
            .into_iter()
            .for_each(|first| counts.add(planned.topic, first, 1));
    }

    let mut settled: Vec<usize> = (0..layout.partitions.len())
        .filter(|partition| layout.partitions[*partition].is_settled())
        .collect();
    settled.sort_by_cached_key(|partition| scramble(*partition));
    for partition in &settled {
        leave_maintenance(layout, *partition, &mut counts);
    }

    let mut topics = BTreeMap::new();
    for partition in settled {
        let topic = layout.partitions[partition].topic;
        if goal.spread_leaders || unrecorded.contains(&topic) {
            topics
                .entry(topic)
                .or_insert_with(|| Handovers::new(topic))
                .offer(layout, partition);
        }
    }

    let mut topics: Vec<Handovers> = topics.into_values().collect();
    topics
        .iter_mut()
        .for_each(|topic| topic.even(layout, &mut counts));
    even_totals(layout, &mut topics, &mut counts);
}

/// How many partitions each broker is to lead.
struct Counts {
    totals: Vec<i64>,
    by_topic: BTreeMap<(usize, usize), i64>,
}

impl Counts {
    fn of(&self, topic: usize, broker: usize) -> i64 {
        self.by_topic.get(&(topic, broker)).copied().unwrap_or(0)
    }

    /// Orders the brokers by their share of a topic, and then by their totals.
    fn rank(&self, topic: usize, broker: usize) -> (i64, i64) {
        (self.of(topic, broker), self.totals[broker])
    }

    fn add(&mut self, topic: usize, broker: usize, change: i64) {
        self.totals[broker] += change;
        *self.by_topic.entry((topic, broker)).or_default() += change;
    }
}

/// Puts the replicas of a broker's partitions into their former order. Returns its topics of which
/// no order is known.
fn restore(layout: &mut Layout<'_>, broker: NodeId, orders: &ReplicaOrders) -> BTreeSet<usize> {
    let Layout {
        brokers,
        partitions,
        ..
    } = layout;
    let mut unrecorded = BTreeSet::new();

    for planned in partitions
        .iter_mut()
        .filter(|planned| planned.state.replicas.contains(&broker))
    {
        let Some(order) = orders.get(planned.id) else {
            unrecorded.insert(planned.topic);
            continue;
        };
        if planned.is_settled() {
            let former = order
                .iter()
                .rev()
                .filter_map(|id| brokers.iter().position(|known| known.id == *id));
            former.for_each(|replica| planned.put_first(replica));
        }
    }
    unrecorded
}

/// Puts brokers in maintenance last, so that no election prefers them. If one of them leads, a
/// replica that can take over comes first.
fn leave_maintenance(layout: &mut Layout<'_>, partition: usize, counts: &mut Counts) {
    let Layout {
        brokers,
        partitions,
        ..
    } = layout;
    let planned = &mut partitions[partition];
    let Some(before) = planned.first() else {
        return;
    };

    let state = planned.state;
    let can_take_over = |broker: &usize| {
        let id = brokers[*broker].id;
        brokers[*broker].is_available && (state.isr.contains(&id) || !state.replicas.contains(&id))
    };
    let leads =
        |broker: usize| brokers[broker].in_maintenance && state.leader == Some(brokers[broker].id);
    let needs_other =
        brokers[before].in_maintenance || (planned.brokers().any(leads) && !can_take_over(&before));
    let successor = planned
        .brokers()
        .filter(can_take_over)
        .min_by_key(|broker| counts.rank(planned.topic, *broker));
    planned.put_last(|broker| brokers[broker].in_maintenance);
    if let Some(successor) = successor.filter(|_| needs_other) {
        planned.put_first(successor);
    }

    counts.add(planned.topic, before, -1);
    counts.add(planned.topic, planned.first().unwrap_or(before), 1);
}

/// A broker gives a leader of a topic to one that has fewer of them, so the topic stays as even as
/// it was.
#[derive(Clone, Copy)]
struct Exchange {
    /// The index among the topics that are spread.
    topic: usize,
    from: usize,
    to: usize,
}

/// Makes exchanges until no broker can pass a leader, directly or through others, to a broker with
/// two fewer.
fn even_totals(layout: &mut Layout<'_>, topics: &mut [Handovers], counts: &mut Counts) {
    let available = layout.available();
    let mut open = layout.available();
    let mut first_topic = 0;
    while let Some(from) = open
        .iter()
        .copied()
        .max_by_key(|broker| counts.totals[*broker])
    {
        if available
            .iter()
            .all(|other| counts.totals[*other] + 2 > counts.totals[from])
        {
            return;
        }

        let has_passed =
            exchanges(layout, topics, counts, (from, first_topic)).is_some_and(|chain| {
                first_topic = chain[0].topic;
                chain
                    .iter()
                    .all(|step| topics[step.topic].pass(layout, counts, step.from, step.to))
            });

        if !has_passed {
            open.retain(|broker| *broker != from);
        }
    }
}

/// Returns the shortest chain of exchanges to a broker with at least two leaders fewer, the last
/// one first. The search begins at the topic where the previous one ended, because those before it
/// have little left to give.
fn exchanges(
    layout: &Layout<'_>,
    topics: &mut [Handovers],
    counts: &Counts,
    (start, first_topic): (usize, usize),
) -> Option<Vec<Exchange>> {
    let mut reached: Vec<Option<Exchange>> = vec![None; counts.totals.len()];
    let mut queue = VecDeque::from([start]);
    while let Some(from) = queue.pop_front() {
        for topic in (first_topic..topics.len()).chain(0..first_topic) {
            for to in topics[topic].takers(layout, counts, from, 1) {
                if to == start || reached[to].is_some() {
                    continue;
                }
                reached[to] = Some(Exchange { topic, from, to });
                if counts.totals[to] + 2 <= counts.totals[start] {
                    return Some(
                        std::iter::successors(reached[to], |step| reached[step.from]).collect(),
                    );
                }
                queue.push_back(to);
            }
        }
    }
    None
}
