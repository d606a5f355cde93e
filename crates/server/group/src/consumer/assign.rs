//! The assignors: which member is to read which partition.
//!
//! Members with the same topics form a class. Most groups have one, and no assignor looks at each
//! topic for each member.

mod range;
#[cfg(test)]
mod tests;
mod uniform;

use super::Assignment;
use crate::{Cluster, InstanceId, MemberId};
use base::{ColdSort, CollectOrdered, TopicId};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Assignor {
    Uniform,
    Range,
}

impl Assignor {
    /// The assignors that members can choose, the default first. Never empty.
    pub(super) fn offered(cluster: &Cluster) -> Vec<Self> {
        let listed: Vec<_> = cluster
            .config()
            .group_consumer_assignors
            .iter()
            .filter_map(|name| Self::named(name))
            .collect();
        if listed.is_empty() {
            vec![Self::Uniform, Self::Range]
        } else {
            listed
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Kafka's setting also takes the names of its classes.
    fn named(name: &str) -> Option<Self> {
        match name
            .strip_prefix("org.apache.kafka.coordinator.group.assignor.")
            .unwrap_or(name)
        {
            "uniform" | "UniformAssignor" => Some(Self::Uniform),
            "range" | "RangeAssignor" => Some(Self::Range),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Subscriber<'a> {
    pub(super) member_id: &'a MemberId,
    pub(super) instance_id: Option<&'a InstanceId>,
    /// From [`Problem::add_class`].
    pub(super) class: usize,
    /// The last target. It may have partitions that are gone, or that the member no longer
    /// subscribes to.
    pub(super) previous: Option<&'a Assignment>,
}

#[derive(Debug)]
struct SubscribedTopic {
    partition_count: usize,
    /// The classes that subscribe to it, sorted.
    classes: Vec<usize>,
}

/// The input of an assignor. Every class must have a member.
#[derive(Debug, Default)]
pub(super) struct Problem<'a> {
    members: Vec<Subscriber<'a>>,
    topics: BTreeMap<TopicId, SubscribedTopic>,
    classes: BTreeMap<Vec<TopicId>, usize>,
}

impl<'a> Problem<'a> {
    /// Returns the class of members that subscribe to these topics, each given with its number of
    /// partitions.
    pub(super) fn add_class(&mut self, topics: impl IntoIterator<Item = (TopicId, i32)>) -> usize {
        let topics: BTreeMap<TopicId, i32> = topics.into_iter().collect_map();
        let next = self.classes.len();
        *self
            .classes
            .entry(topics.keys().copied().collect())
            .or_insert_with(|| {
                for (topic_id, count) in topics {
                    let partition_count = usize::try_from(count).unwrap_or(0);
                    let new = SubscribedTopic {
                        partition_count,
                        classes: Vec::new(),
                    };
                    self.topics
                        .entry(topic_id)
                        .or_insert(new)
                        .classes
                        .push(next);
                }
                next
            })
    }

    pub(super) fn add_member(&mut self, member: Subscriber<'a>) {
        self.members.push(member);
    }

    /// Returns each member with its target. The order in which members were added does not matter.
    pub(super) fn solve(
        mut self,
        assignor: Assignor,
    ) -> impl Iterator<Item = (Subscriber<'a>, Assignment)> {
        // Static members come first, by instance id, so that a restart does not change their order.
        self.members.cold_sort_by_key(|member| {
            (
                member.instance_id.is_none(),
                member.instance_id,
                member.member_id,
            )
        });
        let targets = match assignor {
            Assignor::Uniform => uniform::assign(&self),
            Assignor::Range => range::assign(&self),
        };
        self.members.into_iter().zip(targets)
    }
}
