//! What groups know of the cluster: topics, feature levels and settings.
//!
//! The shell keeps one view up to date and hands a clone to each shard. Clones share everything.

use super::{GroupId, GroupType, KeptTopic};
use base::{ColdSort, TopicId};
use config::{GroupSettings, ModernGroupConfig};
use imbl::OrdMap;
use std::{ops::Bound, sync::Arc};
use wire::Text;
use xxhash_rust::xxh3::xxh3_64;

/// A topic, as far as assignments depend on it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Topic {
    /// The name of the topic.
    pub name: Text,
    /// The id of the topic.
    pub id: TopicId,
    /// The number of its partitions.
    pub partition_count: i32,
    /// Empty if no replica has a rack.
    racks: Vec<Vec<Text>>,
    hash: i64,
}

impl Topic {
    /// Returns a topic whose replicas have no racks.
    pub fn new(name: Text, id: TopicId, partition_count: i32) -> Self {
        Self::with_racks(name, id, (0..partition_count).map(|_| Vec::new()).collect())
    }

    /// Returns a topic with one partition for each list of racks. A list has an entry for each
    /// replica with a rack.
    pub fn with_racks(name: Text, id: TopicId, mut racks: Vec<Vec<Text>>) -> Self {
        racks.iter_mut().for_each(|racks| racks.cold_sort());
        let partition_count = i32::try_from(racks.len()).expect("partitions are counted in i32");
        let hash = topic_hash(&name, id, &racks);
        if racks.iter().all(Vec::is_empty) {
            racks = Vec::new();
        }
        Self {
            name,
            id,
            partition_count,
            racks,
            hash,
        }
    }

    /// Returns the racks of a partition's replicas, sorted.
    pub fn racks(&self, partition: i32) -> &[Text] {
        usize::try_from(partition)
            .ok()
            .and_then(|index| self.racks.get(index))
            .map_or(&[], Vec::as_slice)
    }
}

/// The view of the cluster that a [`GroupShard`](crate::GroupShard) decides by.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    by_name: OrdMap<Text, Arc<Topic>>,
    by_id: OrdMap<TopicId, Arc<Topic>>,
    pub(crate) kept_topics: OrdMap<TopicId, Arc<KeptTopic>>,
    topics_version: u64,
    names_version: u64,
    metadata_offset: i64,
    features: OrdMap<Text, i16>,
    config: Arc<ModernGroupConfig>,
    /// For groups without settings of their own.
    default_settings: Arc<GroupSettings>,
    group_settings: OrdMap<GroupId, Arc<GroupSettings>>,
}

impl Cluster {
    /// Returns the topic with this name.
    pub fn topic_named(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    /// Returns the topic with this id.
    pub fn topic(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// Returns all topics in the order of their names.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.values()
    }

    /// Returns the topics whose names come after this one, in the order of their names.
    pub(crate) fn topics_after(&self, name: &str) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name
            .range::<_, str>((Bound::Excluded(name), Bound::Unbounded))
            .map(|(_, topic)| topic)
    }

    /// Returns a number that changes whenever a topic does. It means nothing on another broker.
    pub fn topics_version(&self) -> u64 {
        self.topics_version
    }

    /// Like [`Self::topics_version`], but changes only when a topic is created or deleted.
    pub fn names_version(&self) -> u64 {
        self.names_version
    }

    /// Returns the offset of the last metadata record in this view.
    pub fn metadata_offset(&self) -> i64 {
        self.metadata_offset
    }

    /// Returns Kafka's hash of these topics, which must be sorted and distinct (KIP-1101). Those
    /// that do not exist are left out, and the hash of no topics is 0.
    pub fn metadata_hash(&self, names: impl IntoIterator<Item = impl AsRef<str>>) -> i64 {
        let topics = names
            .into_iter()
            .filter_map(|name| self.topic_named(name.as_ref()));
        let bytes: Vec<u8> = topics.flat_map(|topic| topic.hash.to_le_bytes()).collect();
        if bytes.is_empty() {
            0
        } else {
            xxh3_64(&bytes).cast_signed()
        }
    }

    /// Returns the finalized level of a feature, or 0 if it is off.
    pub fn feature_level(&self, name: &str) -> i16 {
        self.features.get(name).copied().unwrap_or(0)
    }

    /// Whether groups of this kind are turned on, by their feature and by the broker's settings.
    pub fn serves(&self, group_type: GroupType) -> bool {
        let is_listed = || {
            let protocols = &self.config.group_coordinator_rebalance_protocols;
            protocols
                .iter()
                .any(|protocol| protocol.eq_ignore_ascii_case(group_type.name()))
        };
        match group_type {
            GroupType::Classic => true,
            GroupType::Consumer => self.feature_level("group.version") > 0 && is_listed(),
            GroupType::Share => self.feature_level("share.version") > 0,
            GroupType::Streams => self.feature_level("streams.version") > 0 && is_listed(),
        }
    }

    /// Returns the broker's settings for all groups.
    pub fn config(&self) -> &ModernGroupConfig {
        &self.config
    }

    /// Returns the settings that hold for a group.
    pub fn settings(&self, group_id: &GroupId) -> &Arc<GroupSettings> {
        self.group_settings
            .get(group_id)
            .unwrap_or(&self.default_settings)
    }

    /// Adds a topic, or replaces the one with its name.
    pub fn set_topic(&mut self, topic: Topic) {
        match self.by_name.get(&topic.name) {
            Some(known) if **known == topic => return,
            Some(known) if known.id == topic.id => {}
            Some(known) => self.remove_topic(known.id),
            None => self.names_version += 1,
        }
        let topic = Arc::new(topic);
        self.by_id.insert(topic.id, topic.clone());
        self.by_name.insert(topic.name.clone(), topic);
        self.topics_version += 1;
    }

    /// Removes a topic, if there is one with this id.
    pub fn remove_topic(&mut self, id: TopicId) {
        if let Some(topic) = self.by_id.remove(&id) {
            self.by_name.remove(&topic.name);
            self.topics_version += 1;
            self.names_version += 1;
        }
    }

    /// Says what becomes of the offsets of a deleted topic. With `None` they are not kept.
    pub fn set_kept_topic(&mut self, id: TopicId, topic: Option<KeptTopic>) {
        match topic {
            Some(topic) => self.kept_topics.insert(id, Arc::new(topic)),
            None => self.kept_topics.remove(&id),
        };
    }

    /// Sets the offset of the last metadata record in this view.
    pub fn set_metadata_offset(&mut self, offset: i64) {
        self.metadata_offset = offset;
    }

    /// Replaces all feature levels.
    pub fn set_features(&mut self, levels: impl IntoIterator<Item = (Text, i16)>) {
        self.features = levels.into_iter().collect();
    }

    /// Replaces the broker's settings, and those of groups that have none of their own.
    pub fn set_config(&mut self, config: ModernGroupConfig, default_settings: GroupSettings) {
        self.config = Arc::new(config);
        self.default_settings = Arc::new(default_settings);
    }

    /// Replaces the settings of a group. With `None` it has the default ones again.
    pub fn set_group_settings(&mut self, group_id: GroupId, settings: Option<GroupSettings>) {
        match settings {
            Some(settings) => self.group_settings.insert(group_id, Arc::new(settings)),
            None => self.group_settings.remove(&group_id),
        };
    }
}

/// The bytes are those that Kafka feeds to XXH3: numbers with the low byte first, and text as
/// UTF-16 followed by its length. With another hash, every group would rebalance when its
/// coordinator moves between Kafka and Mainstem.
fn topic_hash(name: &str, id: TopicId, racks: &[Vec<Text>]) -> i64 {
    const HASH_VERSION: u8 = 0;
    let put_count = |bytes: &mut Vec<u8>, count: usize| bytes.extend((count as u32).to_le_bytes());
    let put_text = |bytes: &mut Vec<u8>, text: &str| {
        bytes.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
        put_count(bytes, text.encode_utf16().count());
    };
    let mut bytes = vec![HASH_VERSION];
    let (high, low) = id.0.as_u64_pair();
    bytes.extend([high, low].into_iter().flat_map(u64::to_le_bytes));
    put_text(&mut bytes, name);
    put_count(&mut bytes, racks.len());

    for (partition, racks) in racks.iter().enumerate() {
        put_count(&mut bytes, partition);
        for rack in racks {
            put_count(&mut bytes, rack.encode_utf16().count());
            put_text(&mut bytes, rack);
        }
    }
    xxh3_64(&bytes).cast_signed()
}
