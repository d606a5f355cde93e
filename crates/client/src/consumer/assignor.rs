//! Assigns the partitions of topics to the members of a classic group.
//!
//! In a classic group, one member is the leader and assigns partitions for all. It gets the
//! [`Subscription`] of each member, takes the partitions from the metadata, and calls
//! [`Assignor::assign`].
//!
//! - Each partition of a subscribed topic goes to exactly one member.
//!   [`Assignor::CooperativeSticky`] can hold it back for one round.
//! - Members get only topics to which they subscribe.
//! - Equal input gives equal results, in any order. Where the results of the Java assignors depend
//!   on the order of hash maps, these depend on the order of member ids.
//!
//! Programs cannot add assignors of their own. In the protocol `consumer` (KIP-848), the broker
//! assigns partitions.
//!
//! Sources: KIP-54 (sticky), KIP-345 (static members keep their place), KIP-429 (cooperative),
//! KIP-792 (generation in the subscription), KIP-881 (racks).
mod range;
mod round_robin;
mod sticky;
mod subscription;
#[cfg(test)]
mod tests;

use crate::{Metadata, TopicPartition};
use base::{ColdSort, CollectOrdered};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
    sync::Arc,
};
use sticky::claims::{Claim, cooperative_user_data, sticky_user_data};
pub use subscription::{Assignment, Error, Subscription};

/// The protocol type that consumers name in JoinGroup.
pub const PROTOCOL_TYPE: &str = "consumer";

/// How partitions are assigned. The names are those of `partition.assignment.strategy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Assignor {
    /// Divides each topic into ranges. Topics with the same number of partitions are divided in the
    /// same way.
    Range,
    /// Gives the partitions to one member after the other.
    RoundRobin,
    /// Balances the partitions, and then lets members keep as many as possible.
    Sticky,
    /// As `Sticky`, but members continue to read during a rebalance. A partition that moves is free
    /// for one round.
    CooperativeSticky,
}

/// Whether members give up their partitions before a rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RebalanceProtocol {
    /// Members give up all partitions before each rebalance.
    Eager,
    /// Members give up only the partitions that move (KIP-429).
    Cooperative,
}

/// A member, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The id of the member in its group.
    pub id: Arc<str>,
    /// Set for a static member (`group.instance.id`).
    pub instance_id: Option<String>,
    /// What the member has sent when it joined.
    pub subscription: Subscription,
}

/// The racks with a replica of a partition. Replicas that are offline count, because they will
/// probably return.
pub type Racks = BTreeSet<Arc<str>>;

/// The partitions of each topic, by index. Topics without a subscriber are allowed.
pub type Topics = BTreeMap<Arc<str>, Vec<Racks>>;

/// The partitions of each member, by member id. It contains all members.
pub type Plan = BTreeMap<Arc<str>, BTreeSet<TopicPartition>>;

/// A name that is not an assignor.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not an assignor; use one of {names}", names = Assignor::ALL.map(Assignor::name).join(", "))]
pub struct UnknownAssignor(String);

impl Assignor {
    /// All assignors.
    pub const ALL: [Self; 4] = [
        Self::Range,
        Self::RoundRobin,
        Self::Sticky,
        Self::CooperativeSticky,
    ];

    /// Returns the name in JoinGroup and in `partition.assignment.strategy`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
            Self::Sticky => "sticky",
            Self::CooperativeSticky => "cooperative-sticky",
        }
    }

    fn java_class(self) -> &'static str {
        match self {
            Self::Range => "org.apache.kafka.clients.consumer.RangeAssignor",
            Self::RoundRobin => "org.apache.kafka.clients.consumer.RoundRobinAssignor",
            Self::Sticky => "org.apache.kafka.clients.consumer.StickyAssignor",
            Self::CooperativeSticky => {
                "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"
            }
        }
    }

    /// Returns the protocol of a member that has only this assignor. See [`RebalanceProtocol::of`].
    pub fn rebalance_protocol(self) -> RebalanceProtocol {
        match self {
            Self::Range | Self::RoundRobin | Self::Sticky => RebalanceProtocol::Eager,
            Self::CooperativeSticky => RebalanceProtocol::Cooperative,
        }
    }

    /// Returns the assignor's data for [`Subscription::user_data`]. `generation` and `owned` are
    /// those of the last assignment. Before the first one, they are -1 and empty.
    pub fn user_data(
        self,
        generation: i32,
        owned: &BTreeSet<TopicPartition>,
    ) -> Result<Option<Bytes>, Error> {
        match self {
            Self::Range | Self::RoundRobin => Ok(None),
            Self::Sticky => sticky_user_data(generation, owned),
            Self::CooperativeSticky => Ok(Some(cooperative_user_data(generation))),
        }
    }

    /// Assigns the partitions of `topics` to the members that subscribe to them.
    ///
    /// ```
    /// use mainstem_client::consumer::assignor::{Assignor, Member, Subscription, Topics};
    ///
    /// let subscription = Subscription { topics: ["orders".into()].into(), ..Default::default() };
    /// let members = ["a", "b"].map(|id| Member { id: id.into(), instance_id: None, subscription: subscription.clone() });
    /// let topics = Topics::from([("orders".into(), vec![Default::default(); 4])]);
    /// let plan = Assignor::Range.assign(&members, &topics);
    /// assert_eq!(plan["a"].iter().map(|at| at.partition).collect::<Vec<_>>(), [0, 1]);
    /// assert_eq!(plan["b"].iter().map(|at| at.partition).collect::<Vec<_>>(), [2, 3]);
    /// ```
    pub fn assign(self, members: &[Member], topics: &Topics) -> Plan {
        let mut members: Vec<&Member> = members.iter().collect();
        members.cold_sort_by(|a, b| a.id.cmp(&b.id));
        members.dedup_by(|a, b| a.id == b.id);
        let topics = subscribed(&members, topics);
        match self {
            Self::Range => range::assign(&members, &topics),
            Self::RoundRobin => round_robin::assign(&members, &topics),
            Self::Sticky => sticky::assign(&members, &topics, Claim::of_sticky, false),
            Self::CooperativeSticky => {
                sticky::assign(&members, &topics, Claim::of_cooperative, true)
            }
        }
    }
}

impl fmt::Display for Assignor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Assignor {
    type Err = UnknownAssignor;

    fn from_str(text: &str) -> Result<Self, UnknownAssignor> {
        let text = text.trim();
        let is_meant = |assignor: &Self| [assignor.name(), assignor.java_class()].contains(&text);
        Self::ALL
            .into_iter()
            .find(is_meant)
            .ok_or_else(|| UnknownAssignor(text.to_owned()))
    }
}

impl RebalanceProtocol {
    /// Returns the protocol of a member with these assignors. It is cooperative only if all of them
    /// are, because the group can choose any.
    pub fn of(assignors: &[Assignor]) -> Self {
        let is_cooperative =
            |assignor: &Assignor| assignor.rebalance_protocol() == Self::Cooperative;
        match !assignors.is_empty() && assignors.iter().all(is_cooperative) {
            true => Self::Cooperative,
            false => Self::Eager,
        }
    }
}

impl Member {
    /// Reads a member from the leader's response to JoinGroup.
    pub fn decode(
        id: impl Into<Arc<str>>,
        instance_id: Option<String>,
        metadata: impl Into<Bytes>,
    ) -> Result<Self, Error> {
        let id = id.into();
        let subscription = Subscription::decode(&id, metadata)?;
        Ok(Self {
            id,
            instance_id,
            subscription,
        })
    }

    fn subscribes_to(&self, topic: &str) -> bool {
        self.subscription.topics.contains(topic)
    }

    fn rack(&self) -> Option<&str> {
        self.subscription
            .rack
            .as_deref()
            .filter(|rack| !rack.is_empty())
    }

    /// Returns the order of the member. Static members come first, by instance id. So a restart,
    /// which changes the member id, changes nothing.
    fn place(&self) -> (bool, Option<&str>, &str) {
        (
            self.instance_id.is_none(),
            self.instance_id.as_deref(),
            &self.id,
        )
    }
}

/// Returns the partitions of all topics in `metadata`.
pub fn topics_of(metadata: &Metadata) -> Topics {
    let rack_by_node: BTreeMap<_, Arc<str>> = metadata
        .brokers
        .values()
        .filter_map(|broker| Some((broker.id, broker.rack.as_deref()?.into())))
        .collect_map();
    let racks = |partition: &crate::Partition| {
        partition
            .replicas
            .iter()
            .filter_map(|node| rack_by_node.get(node).cloned())
            .collect_set()
    };

    let topics = metadata.topics.values();
    topics
        .map(|topic| {
            (
                topic.name.clone(),
                topic.partitions.iter().map(racks).collect(),
            )
        })
        .collect_map()
}

/// The topics that have subscribers and partitions.
type SubscribedTopics<'a> = BTreeMap<&'a Arc<str>, &'a [Racks]>;

fn subscribed<'a>(members: &[&'a Member], topics: &'a Topics) -> SubscribedTopics<'a> {
    let names: BTreeSet<&Arc<str>> = members
        .iter()
        .flat_map(|member| &member.subscription.topics)
        .collect_set();
    let known = names
        .into_iter()
        .filter_map(|name| topics.get_key_value(name));
    known
        .filter(|(_, partitions)| !partitions.is_empty())
        .map(|(name, all)| (name, all.as_slice()))
        .collect_map()
}

/// Returns a plan without partitions.
fn nothing(members: &[&Member]) -> Plan {
    members
        .iter()
        .map(|member| (member.id.clone(), BTreeSet::new()))
        .collect_map()
}

/// Converts a number to Kafka's `int32`.
fn index(partition: usize) -> i32 {
    i32::try_from(partition).expect("a topic has fewer partitions than an int32 counts")
}

/// Whether racks can make a difference: some partition is not in all racks, and some member is in
/// one of them.
fn racks_matter<'a>(members: impl Iterator<Item = &'a Member>, partitions: &[&Racks]) -> bool {
    let all: BTreeSet<&str> = partitions
        .iter()
        .flat_map(|racks| racks.iter().map(AsRef::as_ref))
        .collect_set();
    let is_near = members
        .filter_map(Member::rack)
        .any(|rack| all.contains(rack));
    is_near && partitions.iter().any(|racks| racks.len() < all.len())
}
