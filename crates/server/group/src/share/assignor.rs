//! Kafka's `simple` assignor for share groups.
//!
//! With M members and P partitions, each partition goes to ceil(M / P) members, and the members'
//! numbers of partitions are as even as that allows. Members keep what they have where they can. If
//! all subscribe to the same topics, the partitions of all topics are spread together; otherwise
//! each topic is spread over its own subscribers.

use super::PartitionId;
use crate::epochs::Partitions;
use base::{CollectOrdered, TopicId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct Subscriber<'a> {
    pub(super) topics: BTreeSet<TopicId>,
    pub(super) previous: Option<&'a Partitions>,
}

/// Returns the partitions of each member, in the order of `members`.
pub(super) fn assign(members: &[Subscriber<'_>], assignable: &Partitions) -> Vec<Partitions> {
    let mut assigned = vec![Partitions::new(); members.len()];
    if members
        .windows(2)
        .all(|pair| pair[0].topics == pair[1].topics)
    {
        let is_subscribed = |topic: &TopicId| {
            members
                .first()
                .is_some_and(|member| member.topics.contains(topic))
        };
        let partitions = flatten(assignable).filter(|(topic, _)| is_subscribed(topic));
        let everyone: Vec<_> = (0..members.len()).collect();
        spread(members, &everyone, partitions, &mut assigned);
        return assigned;
    }

    for (topic, partitions) in assignable {
        let subscribers: Vec<_> = (0..members.len())
            .filter(|index| members[*index].topics.contains(topic))
            .collect();
        spread(
            members,
            &subscribers,
            partitions.iter().map(|index| (*topic, *index)),
            &mut assigned,
        );
    }
    assigned
}

fn flatten(partitions: &Partitions) -> impl Iterator<Item = PartitionId> {
    partitions
        .iter()
        .flat_map(|(topic, indexes)| indexes.iter().map(|index| (*topic, *index)))
}

/// Spreads `partitions` over the members at the indexes `among`.
fn spread(
    members: &[Subscriber<'_>],
    among: &[usize],
    partitions: impl Iterator<Item = PartitionId>,
    assigned: &mut [Partitions],
) {
    let mut holders: BTreeMap<PartitionId, BTreeSet<usize>> =
        partitions.map(|id| (id, BTreeSet::new())).collect_map();
    let (Some(&(first, _)), Some(&(last, _))) = (holders.keys().next(), holders.keys().next_back())
    else {
        return;
    };

    if among.is_empty() {
        return;
    }
    let sharing = among.len().div_ceil(holders.len());
    let slots = sharing * holders.len();
    let quota = slots / among.len();
    let mut above_quota = slots % among.len();
    let mut loads = BTreeSet::new();

    for &member in among {
        let previous = members[member]
            .previous
            .into_iter()
            .flat_map(|previous| previous.range(first..=last));
        let mut load = 0;
        for id in previous.flat_map(|(topic, indexes)| indexes.iter().map(|index| (*topic, *index)))
        {
            let Some(holders) = holders
                .get_mut(&id)
                .filter(|holders| holders.len() < sharing)
            else {
                continue;
            };
            if load > quota || (load == quota && above_quota == 0) {
                break;
            }
            above_quota -= usize::from(load == quota);
            holders.insert(member);
            load += 1;
        }

        // Among equal loads, the member with the fewest other topics comes first.
        loads.insert((load, assigned[member].len(), member));
    }

    for ((topic, index), mut holders) in holders {
        while holders.len() < sharing {
            let free = loads.iter().find(|(.., member)| !holders.contains(member));
            let (load, topics, member) =
                *free.expect("no partition has more holders than there are members");
            loads.remove(&(load, topics, member));
            loads.insert((load + 1, topics, member));
            holders.insert(member);
        }
        for member in holders {
            assigned[member].entry(topic).or_default().insert(index);
        }
    }
}
