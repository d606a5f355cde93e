//! Divides each topic into ranges, one for each subscriber. The first ones get one partition more
//! if the numbers do not fit.
//!
//! Topics with the same subscribers and the same number of partitions are divided in the same way:
//! the same member gets partition 0 of all of them. Where racks matter (KIP-881), members first get
//! partitions with a replica in their rack, within the same shares. The rest is divided without
//! looking at racks. Equal division is more important than racks.
use super::{Member, Plan, Racks, SubscribedTopics, index, nothing, racks_matter};
use crate::TopicPartition;
use base::ColdSort;
use std::{collections::BTreeMap, sync::Arc};

pub(super) fn assign(members: &[&Member], topics: &SubscribedTopics<'_>) -> Plan {
    let mut places = members.to_vec();
    places.cold_sort_by_key(|member| member.place());
    let mut shares: Vec<Share<'_>> = topics
        .iter()
        .map(|(topic, partitions)| Share::new(topic, partitions, &places))
        .collect();

    let mut plan = nothing(members);
    if shares.iter().any(|share| share.racks_matter) {
        match_racks(&mut shares, &mut plan);
    }
    for share in &mut shares {
        for consumer in 0..share.consumers.len() {
            share.give_while_due(consumer, |_, _| true, &mut plan);
        }
    }
    plan
}

fn match_racks(shares: &mut [Share<'_>], plan: &mut Plan) {
    let mut alike: BTreeMap<(Vec<&str>, usize), Vec<&mut Share<'_>>> = BTreeMap::new();
    for share in shares {
        if share
            .consumers
            .iter()
            .any(|consumer| consumer.member.rack().is_some())
        {
            let ids = share
                .consumers
                .iter()
                .map(|consumer| consumer.member.id.as_ref())
                .collect();
            alike
                .entry((ids, share.partitions.len()))
                .or_default()
                .push(share);
        }
    }

    for mut group in alike.into_values() {
        match &mut group[..] {
            [alone] if alone.racks_matter => {
                for consumer in 0..alone.consumers.len() {
                    alone.give_while_due(consumer, is_near, plan);
                }
            }
            [_] => {}
            group => match_co_partitioned(group, plan),
        }
    }
}

/// Gives a partition of all these topics to the first member that has a share left in all of them
/// and a replica of each nearby.
fn match_co_partitioned(shares: &mut [&mut Share<'_>], plan: &mut Plan) {
    let [first, ..] = shares else { return };
    let partitions = first.partitions.len();
    let mut open = (0..first.consumers.len()).collect::<Vec<_>>();
    for partition in 0..partitions {
        let suits = |share: &&mut Share<'_>, consumer: usize| {
            share.due(consumer) > 0
                && is_near(
                    share.consumers[consumer].member,
                    &share.partitions[partition],
                )
        };

        let Some(at) = open
            .iter()
            .position(|&consumer| shares.iter().all(|share| suits(share, consumer)))
        else {
            continue;
        };

        let consumer = open[at];
        for share in &mut *shares {
            share.unassigned.retain(|&other| other != partition);
            share.give(consumer, &[partition], plan);
        }

        if shares.iter().all(|share| share.due(consumer) == 0) {
            open.remove(at);
        }
    }
}

/// Whether the member is near the partition. A member without a rack is near all of them.
fn is_near(member: &Member, racks: &Racks) -> bool {
    member.rack().is_none_or(|rack| racks.contains(rack))
}

/// How a topic is divided.
struct Share<'a> {
    topic: &'a Arc<str>,
    partitions: &'a [Racks],
    consumers: Vec<Consumer<'a>>,
    racks_matter: bool,
    unassigned: Vec<usize>,
    /// The smallest number of partitions for each consumer.
    quota: usize,
    /// How many consumers still get one more than `quota`.
    extras: usize,
}

struct Consumer<'a> {
    member: &'a Member,
    given: usize,
}

impl<'a> Share<'a> {
    fn new(topic: &'a Arc<str>, partitions: &'a [Racks], places: &[&'a Member]) -> Self {
        let subscribers = places.iter().filter(|member| member.subscribes_to(topic));
        let consumers: Vec<_> = subscribers
            .map(|&member| Consumer { member, given: 0 })
            .collect();
        let all_racks: Vec<&Racks> = partitions.iter().collect();
        Self {
            topic,
            partitions,
            racks_matter: racks_matter(
                consumers.iter().map(|consumer| consumer.member),
                &all_racks,
            ),
            unassigned: (0..partitions.len()).collect(),
            quota: partitions.len() / consumers.len(),
            extras: partitions.len() % consumers.len(),
            consumers,
        }
    }

    /// Returns how many partitions the consumer can still get.
    fn due(&self, consumer: usize) -> usize {
        (self.quota + usize::from(self.extras > 0)).saturating_sub(self.consumers[consumer].given)
    }

    fn give_while_due(
        &mut self,
        consumer: usize,
        suits: impl Fn(&Member, &Racks) -> bool,
        plan: &mut Plan,
    ) {
        let mut due = self.due(consumer);
        let member = self.consumers[consumer].member;
        let partitions = self.partitions;
        let taken = self.unassigned.extract_if(.., |partition| {
            let takes = due > 0 && suits(member, &partitions[*partition]);
            due -= usize::from(takes);
            takes
        });
        let taken: Vec<usize> = taken.collect();
        self.give(consumer, &taken, plan);
    }

    fn give(&mut self, consumer: usize, partitions: &[usize], plan: &mut Plan) {
        let Consumer { member, given } = &mut self.consumers[consumer];
        let had = *given;
        *given += partitions.len();
        if had <= self.quota && *given > self.quota {
            self.extras -= 1;
        }
        let entry = plan
            .get_mut(&member.id)
            .expect("every member is in the plan");
        entry.extend(
            partitions
                .iter()
                .map(|&partition| TopicPartition::new(self.topic.clone(), index(partition))),
        );
    }
}
