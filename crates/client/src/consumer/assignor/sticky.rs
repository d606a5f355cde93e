//! Balances the partitions and moves as few as possible (KIP-54).
//!
//! Each member says what it had in its last generation ([`claims`]). If all subscribe to the same
//! topics, the share of each member is known in advance ([`alike`]). Otherwise, partitions move one
//! by one as long as that improves the balance ([`general`]). Balance comes first, then racks
//! (KIP-881), then keeping partitions: a member loses a partition without a replica in its rack if
//! another one can have it and the balance stays the same.
//!
//! The cooperative variant (KIP-429) makes the same decision. Then it holds back every partition
//! that another member still owns. The owner gives it up and joins again, and the next round
//! assigns it.
//!
//! Members, topics and partitions are numbers here, in the order of their names.
//!
//! One limit is the same as in the Java classes: a partition that is far from its owner is assigned
//! anew in every round. So a cooperative group in racks with few replicas can need several rounds.
//! If subscriptions also differ, it may, in rare cases, never settle.
//!
//! Differences from the Java classes, whose results depend on hash maps or which fail in these
//! cases:
//!
//! - Claims to partitions that do not exist are ignored.
//! - Of several claims, the one of the newest generation counts.
//! - No member gets back a partition of a topic to which it no longer subscribes.
//! - Every move improves the balance, so the search ends.
//! - The cooperative variant always holds back contested partitions.
mod alike;
pub(super) mod claims;
mod general;
mod movements;

use super::{Member, Plan, Racks, SubscribedTopics, index, nothing, racks_matter};
use crate::TopicPartition;
use claims::{Claim, PreviousClaims};
use std::{ops::Range, sync::Arc};

/// The group, with numbers in place of names.
struct Group<'a> {
    members: &'a [&'a Member],
    topics: Vec<Topic<'a>>,
    /// The partitions of the first topic, then those of the second, and so on.
    partitions: Vec<Partition<'a>>,
    racks_matter: bool,
}

struct Topic<'a> {
    name: &'a Arc<str>,
    partitions: Range<usize>,
    subscribers: Vec<usize>,
}

struct Partition<'a> {
    topic: usize,
    index: i32,
    racks: &'a Racks,
}

/// The owner of each partition, by number.
type Owners = Vec<usize>;

pub(super) fn assign(
    members: &[&Member],
    topics: &SubscribedTopics<'_>,
    claim: impl Fn(&Member) -> Claim,
    is_cooperative: bool,
) -> Plan {
    let mut plan = nothing(members);
    if members.is_empty() {
        return plan;
    }

    let group = Group::new(members, topics);
    let claims: Vec<Claim> = members.iter().map(|member| claim(member)).collect();
    let previous = PreviousClaims::new(&group, &claims);
    let owners = match members
        .iter()
        .all(|other| other.subscription.topics == members[0].subscription.topics)
    {
        true => alike::assign(&group, &previous),
        false => general::assign(&group, &previous),
    };

    for (number, &member) in owners.iter().enumerate() {
        if is_cooperative && previous.holds_back(number, member) {
            continue;
        }
        let Partition { topic, index, .. } = group.partitions[number];
        let given = plan
            .get_mut(&members[member].id)
            .expect("every member is in the plan");
        given.insert(TopicPartition::new(group.topics[topic].name.clone(), index));
    }
    plan
}

impl<'a> Group<'a> {
    fn new(members: &'a [&'a Member], subscribed: &SubscribedTopics<'a>) -> Self {
        let mut topics = Vec::new();
        let mut partitions = Vec::new();
        for (topic, (&name, &all)) in subscribed.iter().enumerate() {
            let first = partitions.len();
            let numbered = all.iter().enumerate();
            partitions.extend(numbered.map(|(at, racks)| Partition {
                topic,
                index: index(at),
                racks,
            }));
            let subscribers =
                (0..members.len()).filter(|&member| members[member].subscribes_to(name));
            topics.push(Topic {
                name,
                partitions: first..partitions.len(),
                subscribers: subscribers.collect(),
            });
        }

        let racks: Vec<&Racks> = partitions.iter().map(|partition| partition.racks).collect();
        let racks_matter = racks_matter(members.iter().copied(), &racks);
        Self {
            members,
            topics,
            partitions,
            racks_matter,
        }
    }

    /// Returns the number of a partition. `None` if it does not exist or has no subscriber.
    fn number_of(&self, at: &TopicPartition) -> Option<usize> {
        let topic = self
            .topics
            .binary_search_by(|topic| topic.name.cmp(&at.topic))
            .ok()?;
        let Range { start, end } = self.topics[topic].partitions;
        let number = start.checked_add(usize::try_from(at.partition).ok()?)?;
        (number < end).then_some(number)
    }

    fn subscribes_to(&self, member: usize, topic: usize) -> bool {
        self.topics[topic]
            .subscribers
            .binary_search(&member)
            .is_ok()
    }

    /// Whether the member is far from the partition. A member without a rack is far from none.
    fn is_far(&self, member: usize, partition: usize) -> bool {
        let racks = self.partitions[partition].racks;
        self.racks_matter
            && self.members[member]
                .rack()
                .is_some_and(|rack| !racks.contains(rack))
    }

    fn is_in_its_rack(&self, member: usize, partition: usize) -> bool {
        let racks = self.partitions[partition].racks;
        self.members[member]
            .rack()
            .is_some_and(|rack| racks.contains(rack))
    }
}
