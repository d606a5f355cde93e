//! What a client knows about a cluster: its brokers, and the partitions and leaders of topics.
//!
//! [`Metadata`] never changes while somebody holds it; a response then makes a new one. A partition
//! never goes back to a leader with an older epoch while the topic stays the same, because a broker
//! with old metadata may have answered (KIP-320). Responses without epochs are always taken over.
use crate::Address;
use base::{ColdSort, CollectOrdered, NodeId, TopicId};
use protocol::{ErrorCode, MetadataResponse, metadata::response::MetadataResponseTopic};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt,
    sync::Arc,
};

/// A partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The number of the partition.
    pub partition: i32,
}

impl TopicPartition {
    /// Names a partition.
    pub fn new(topic: impl Into<Arc<str>>, partition: i32) -> Self {
        Self {
            topic: topic.into(),
            partition,
        }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// What is known about a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The id of the cluster, if the broker has sent it.
    pub cluster_id: Option<String>,
    /// The node that takes requests for the controller, if one is known.
    pub controller: Option<NodeId>,
    /// The brokers by their id.
    pub brokers: BTreeMap<NodeId, Broker>,
    /// The topics that somebody has asked for, with the metadata of the last response.
    pub topics: HashMap<Arc<str>, Arc<Topic>>,
}

/// A broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// The `node.id` of the broker.
    pub id: NodeId,
    /// Where clients reach the broker.
    pub address: Address,
    /// The `broker.rack` of the broker, if it has one.
    pub rack: Option<String>,
}

/// A topic and its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The name of the topic.
    pub name: Arc<str>,
    /// [`TopicId::NONE`] if the broker is older than Kafka 2.8.
    pub id: TopicId,
    /// Whether the topic belongs to Kafka itself, as `__consumer_offsets` does.
    pub internal: bool,
    /// Sorted by index, without gaps.
    pub partitions: Vec<Partition>,
}

/// A partition, with its leader and replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The number of the partition in its topic, from 0.
    pub index: i32,
    /// The leader, if there is one at the moment.
    pub leader: Option<NodeId>,
    /// Grows with each change of the leader. -1 if it is not known.
    pub leader_epoch: i32,
    /// The brokers that have a replica, with the preferred leader first.
    pub replicas: Vec<NodeId>,
    /// The in-sync replicas.
    pub isr: Vec<NodeId>,
    /// The replicas whose broker or log directory is offline.
    pub offline_replicas: Vec<NodeId>,
}

/// The leader of a partition, as an error response names it (KIP-951).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaderHint {
    pub(crate) at: TopicPartition,
    pub(crate) leader: NodeId,
    pub(crate) leader_epoch: i32,
}

/// The response about one topic.
pub(crate) type TopicAnswer = (Arc<str>, Result<Arc<Topic>, ErrorCode>);

/// What a response has brought.
pub(crate) struct Update {
    /// Whether the metadata differs from that before.
    pub(crate) has_news: bool,
    pub(crate) answers: Vec<TopicAnswer>,
}

impl Metadata {
    /// Returns the leader of a partition, if it is known.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<NodeId> {
        self.topics.get(topic)?.partition(partition)?.leader
    }

    /// Returns metadata with these leaders, or `None` if none of them is new. A leader that is not
    /// one of the known brokers is ignored.
    pub(crate) fn with_leaders(&self, hints: &[LeaderHint], brokers: &[Broker]) -> Option<Self> {
        let mut next = self.clone();
        let mut has_news = false;
        next.brokers
            .extend(brokers.iter().map(|broker| (broker.id, broker.clone())));
        for hint in hints {
            let Some(topic) = next.topics.get_mut(&hint.at.topic) else {
                continue;
            };
            let is_news = topic
                .partition(hint.at.partition)
                .is_some_and(|known| known.leader_epoch < hint.leader_epoch);
            if !is_news || !next.brokers.contains_key(&hint.leader) {
                continue;
            }
            let index = usize::try_from(hint.at.partition)
                .expect("a known partition's index is not below zero");
            let partition = &mut Arc::make_mut(topic).partitions[index];
            partition.leader = Some(hint.leader);
            partition.leader_epoch = hint.leader_epoch;
            has_news = true;
        }
        has_news.then_some(next)
    }

    /// Returns the partitions of these hints that are known to have another leader than `from`.
    pub(crate) fn led_by_others(
        &self,
        from: NodeId,
        hints: &[LeaderHint],
    ) -> BTreeSet<TopicPartition> {
        let leader = |at: &TopicPartition| self.leader(&at.topic, at.partition);
        let partitions = hints.iter().map(|hint| &hint.at);
        partitions
            .filter(|at| leader(at).is_some_and(|leader| leader != from))
            .cloned()
            .collect_set()
    }

    /// Returns what one response says.
    pub(crate) fn of(response: &MetadataResponse) -> Self {
        let mut metadata = Self::default();
        metadata.update(response);
        metadata
    }

    /// Takes a response over. It visits only the topics of the response, however many are known.
    pub(crate) fn update(&mut self, response: &MetadataResponse) -> Update {
        let mut has_news = self.update_brokers(response);

        let mut answers = Vec::with_capacity(response.topics.len());
        for responded in &response.topics {
            let Some(name) = responded.name.as_ref() else {
                continue;
            };
            let name: Arc<str> = name.as_str().into();
            let code = ErrorCode(responded.error_code);
            if code == ErrorCode::NONE {
                let topic = Arc::new(read_topic(name.clone(), responded, self.topics.get(&name)));
                let earlier = self.topics.insert(name.clone(), topic.clone());
                has_news |= earlier.as_ref() != Some(&topic);
                answers.push((name, Ok(topic)));
            } else {
                if code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
                    has_news |= self.topics.remove(&name).is_some();
                }
                answers.push((name, Err(code)));
            }
        }
        Update { has_news, answers }
    }

    /// Takes over all but the topics. Returns whether anything has changed.
    fn update_brokers(&mut self, response: &MetadataResponse) -> bool {
        let cluster_id = response.cluster_id.as_ref().map(String::from);
        let controller = known(response.controller_id);
        let mut brokers: BTreeMap<NodeId, Broker> = response
            .brokers
            .iter()
            .filter_map(read_broker)
            .map(|broker| (broker.id, broker))
            .collect_map();

        // A broker that has just started names no brokers. Keep those that are known.
        if brokers.is_empty() {
            brokers.clone_from(&self.brokers);
        }

        let has_changed = cluster_id != self.cluster_id
            || controller != self.controller
            || brokers != self.brokers;
        self.cluster_id = cluster_id;
        self.controller = controller;
        self.brokers = brokers;
        has_changed
    }
}

impl Topic {
    /// Returns the partition with this index.
    pub fn partition(&self, index: i32) -> Option<&Partition> {
        usize::try_from(index)
            .ok()
            .and_then(|index| self.partitions.get(index))
    }
}

/// Removes all leader epochs, as if the broker were too old to have them.
pub(crate) fn drop_epochs(response: &mut MetadataResponse) {
    for partition in response
        .topics
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
    {
        partition.leader_epoch = -1;
    }
}

fn read_broker(broker: &protocol::metadata::response::MetadataResponseBroker) -> Option<Broker> {
    let port = u16::try_from(broker.port).ok()?;
    let address = Address {
        host: broker.host.as_str().to_owned(),
        port,
    };
    Some(Broker {
        id: NodeId(broker.node_id),
        address,
        rack: broker.rack.as_ref().map(String::from),
    })
}

fn read_topic(
    name: Arc<str>,
    responded: &MetadataResponseTopic,
    before: Option<&Arc<Topic>>,
) -> Topic {
    let id = TopicId(responded.topic_id);
    // During an upgrade, an older broker may answer without ids.
    let before = before.filter(|before| id.is_none() || before.id == id);
    let mut partitions: Vec<Partition> = responded.partitions.iter().map(read_partition).collect();
    partitions.cold_sort_by_key(|partition| partition.index);
    partitions.dedup_by_key(|partition| partition.index);

    // Ignore partitions after a gap, because the position in the list must be the index.
    let whole = partitions
        .iter()
        .zip(0..)
        .take_while(|(partition, index)| partition.index == *index)
        .count();
    partitions.truncate(whole);

    for partition in &mut partitions {
        let known = before.and_then(|topic| topic.partition(partition.index));
        if let Some(known) = known.filter(|known| {
            partition.leader_epoch >= 0 && known.leader_epoch > partition.leader_epoch
        }) {
            *partition = known.clone();
        }
    }

    Topic {
        name,
        id,
        internal: responded.is_internal,
        partitions,
    }
}

fn read_partition(
    partition: &protocol::metadata::response::MetadataResponsePartition,
) -> Partition {
    let nodes = |ids: &[i32]| ids.iter().copied().map(NodeId).collect();
    Partition {
        index: partition.partition_index,
        leader: known(partition.leader_id),
        leader_epoch: partition.leader_epoch,
        replicas: nodes(&partition.replica_nodes),
        isr: nodes(&partition.isr_nodes),
        offline_replicas: nodes(&partition.offline_replicas),
    }
}

fn known(node: i32) -> Option<NodeId> {
    (node >= 0).then_some(NodeId(node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::metadata::response::{MetadataResponseBroker, MetadataResponsePartition};

    fn partition(
        partition_index: i32,
        leader_id: i32,
        leader_epoch: i32,
    ) -> MetadataResponsePartition {
        MetadataResponsePartition {
            partition_index,
            leader_id,
            leader_epoch,
            ..Default::default()
        }
    }

    fn about(
        error_code: ErrorCode,
        id: u128,
        partitions: Vec<MetadataResponsePartition>,
    ) -> MetadataResponse {
        let topic = MetadataResponseTopic {
            name: Some("t".into()),
            topic_id: TopicId(uuid::Uuid::from_u128(id)).0,
            error_code: error_code.0,
            partitions,
            ..Default::default()
        };

        let broker = MetadataResponseBroker {
            node_id: 1,
            host: "h".into(),
            port: 9092,
            ..Default::default()
        };
        MetadataResponse {
            topics: vec![topic],
            brokers: vec![broker],
            controller_id: 1,
            ..Default::default()
        }
    }

    fn after(responses: &[MetadataResponse]) -> Metadata {
        let mut image = Metadata::default();
        for response in responses {
            image.update(response);
        }
        image
    }

    /// Leaders of topic `t` by partition after the responses; `None` when the topic is not known.
    fn leaders(responses: &[MetadataResponse]) -> Option<Vec<Option<i32>>> {
        let image = after(responses);
        let topic = image.topics.get("t")?;
        Some(
            topic
                .partitions
                .iter()
                .map(|partition| partition.leader.map(|node| node.0))
                .collect(),
        )
    }

    #[test]
    fn leaders_follow_the_epoch() {
        let none = ErrorCode::NONE;
        let old = || about(none, 1, vec![partition(0, 1, 5)]);
        for (responses, expected) in [
            (vec![old()], Some(vec![Some(1)])),
            (
                vec![old(), about(none, 1, vec![partition(0, 2, 6)])],
                Some(vec![Some(2)]),
            ),
            (
                vec![old(), about(none, 1, vec![partition(0, 2, 4)])],
                Some(vec![Some(1)]),
            ),
            (
                vec![old(), about(none, 1, vec![partition(0, 2, -1)])],
                Some(vec![Some(2)]),
            ),
            (
                vec![old(), about(none, 2, vec![partition(0, 2, 0)])],
                Some(vec![Some(2)]),
            ),
            // An old broker, which knows no ids.
            (
                vec![old(), about(none, 0, vec![partition(0, 2, 4)])],
                Some(vec![Some(1)]),
            ),
            (
                vec![old(), about(none, 0, vec![partition(0, 2, 6)])],
                Some(vec![Some(2)]),
            ),
            (
                vec![old(), about(none, 1, vec![partition(0, -1, 6)])],
                Some(vec![None]),
            ),
            (
                vec![
                    old(),
                    about(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, 0, vec![]),
                ],
                None,
            ),
            (
                vec![old(), about(ErrorCode::LEADER_NOT_AVAILABLE, 0, vec![])],
                Some(vec![Some(1)]),
            ),
        ] {
            assert_eq!(leaders(&responses), expected);
        }
    }

    #[test]
    fn brokers_are_known_until_others_are_named() {
        let none = ErrorCode::NONE;
        let image = Metadata::of(&about(none, 1, vec![]));
        let nobody = MetadataResponse {
            brokers: Vec::new(),
            ..about(none, 1, vec![])
        };
        let mut next = image.clone();
        next.update(&nobody);
        assert_eq!(next.brokers, image.brokers);
    }

    #[test]
    fn a_response_has_news_only_if_it_changes_the_metadata() {
        let led = |leader, epoch| about(ErrorCode::NONE, 1, vec![partition(0, leader, epoch)]);
        let unknown = || about(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, 0, vec![]);
        let other_controller = MetadataResponse {
            controller_id: 2,
            ..unknown()
        };

        let mut image = Metadata::default();
        for (response, expected) in [
            (led(1, 5), true),
            (led(1, 5), false),
            (led(2, 4), false),
            (led(2, 6), true),
            (unknown(), true),
            (unknown(), false),
            (other_controller, true),
        ] {
            let before = image.clone();
            assert_eq!(image.update(&response).has_news, expected);
            assert_eq!(image != before, expected);
        }
    }

    #[test]
    fn a_hint_moves_a_partition_if_it_is_newer_and_its_leader_has_an_address() {
        let image = Metadata::of(&about(ErrorCode::NONE, 1, vec![partition(0, 1, 5)]));
        let address = Address {
            host: "h".to_owned(),
            port: 9093,
        };

        for (at, leader, leader_epoch, expected) in [
            (0, 2, 6, Some(2)),
            (0, 1, 6, Some(1)),
            (0, 2, 5, None),
            (0, 3, 6, None),
            (1, 2, 6, None),
            (-1, 2, 6, None),
        ] {
            let hint = LeaderHint {
                at: TopicPartition::new("t", at),
                leader: NodeId(leader),
                leader_epoch,
            };
            let endpoint = Broker {
                id: NodeId(2),
                address: address.clone(),
                rack: None,
            };
            let next = image.with_leaders(&[hint], &[endpoint]);
            let led_by = next.map(|next| next.leader("t", 0).map(|leader| leader.0));
            assert_eq!(led_by, expected.map(Some), "{at} {leader} {leader_epoch}");
        }
    }

    #[test]
    fn a_hint_is_of_use_also_when_it_is_no_news() {
        let none = ErrorCode::NONE;
        for (known, from, expected) in [
            (Some(2), 1, true),
            // The broker does not know yet that it leads.
            (Some(2), 2, false),
            (None, 1, false),
        ] {
            let responses = known.map(|leader| about(none, 1, vec![partition(0, leader, 5)]));
            let image = after(responses.as_slice());
            let at = TopicPartition::new("t", 0);
            let hint = LeaderHint {
                at: at.clone(),
                leader: NodeId(2),
                leader_epoch: 5,
            };
            let found = image.led_by_others(NodeId(from), &[hint]);
            assert_eq!(found.contains(&at), expected, "{known:?} {from}");
        }
    }

    #[test]
    fn a_partition_stands_at_its_index() {
        let none = ErrorCode::NONE;
        let shuffled = vec![
            partition(2, 3, 0),
            partition(0, 1, 0),
            partition(1, 2, 0),
            partition(1, 9, 0),
        ];
        assert_eq!(
            leaders(&[about(none, 1, shuffled)]),
            Some(vec![Some(1), Some(2), Some(3)])
        );
        assert_eq!(
            leaders(&[about(none, 1, vec![partition(0, 1, 0), partition(2, 1, 0)])]),
            Some(vec![Some(1)])
        );
        assert_eq!(
            leaders(&[about(none, 1, vec![partition(-1, 1, 0)])]),
            Some(vec![])
        );
    }
}
