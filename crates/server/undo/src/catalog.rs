//! What the metadata says about kept topics, and about those that have come back.
//!
//! The facts are settings of topics that cannot exist, so no request can read or change them, and
//! Apache Kafka passes over them. Each is a JSON document, cut into values that fit a record.
use crate::messages::{Attempt, Id};
use base::{LeaderEpoch, Offset, TopicId};
use metadata::{ConfigResource, ConfigResourceType, MetadataImage, Record};
use protocol::metadata_records::ConfigRecord;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use wire::Text;

const MAX_VALUE_BYTES: usize = 30_000;

/// A kind of fact about a topic id.
pub trait Fact: Serialize + DeserializeOwned {
    /// The beginning of its keys.
    const NAME: &'static str;

    /// Returns the fact about this topic, if there is one.
    fn of(image: &MetadataImage, id: TopicId) -> Option<Self> {
        read(image, id, Self::NAME)
    }
}

/// A deleted topic of which something is kept.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeptTopic {
    /// Its id.
    pub id: Id,
    /// The name that it had.
    pub name: String,
    /// The number of its partitions.
    pub partitions: usize,
    /// When it was deleted.
    pub deleted_ms: i64,
    /// When its logs go; `None` if they have gone.
    pub records_until_ms: Option<i64>,
    /// The same for the positions of its groups. They stay as long as a backup can have the topic.
    pub positions_until_ms: Option<i64>,
}

/// What it takes to create a kept topic again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Layout {
    /// The topic's own settings.
    pub settings: BTreeMap<String, String>,
    /// By index.
    pub partitions: Vec<Replicas>,
    /// Above all leader epochs that the topic has had.
    pub leader_epoch: i32,
    /// Above all partition epochs that it has had.
    pub partition_epoch: i32,
}

/// The brokers of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Replicas {
    /// Its assignment.
    pub assigned: Vec<i32>,
    /// Those that had all acknowledged records.
    pub in_sync: Vec<i32>,
}

/// The claim of a returning topic to its name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Reservation {
    /// Who has it.
    pub attempt: Attempt,
    /// When it ends by itself.
    pub until_ms: i64,
    /// Where the records come from.
    pub origin: Origin,
    /// The topic that was deleted to free the name.
    pub replaced: Option<Id>,
}

/// Where the records of a returning topic come from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Origin {
    /// The logs that the brokers have kept.
    KeptLogs,
    /// A backup, which a client is still sending.
    Filling,
    /// A backup whose partitions have these end offsets.
    Backup(Vec<i64>),
}

/// The leader epoch in which a topic has last come back.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReturnEpoch(pub i32);

/// The leader epoch in which a topic was last restored from a backup. It outlives the topic,
/// because the next restore must take a later one.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct RestoreEpoch(pub i32);

impl Fact for KeptTopic {
    const NAME: &'static str = "topic";
}

impl Fact for Layout {
    const NAME: &'static str = "layout";
}

impl Fact for Reservation {
    const NAME: &'static str = "reservation";
}

impl Fact for ReturnEpoch {
    const NAME: &'static str = "returned";
}

impl Fact for RestoreEpoch {
    const NAME: &'static str = "restored";
}

/// Returns the facts of one kind about all topics.
pub fn all<F: Fact>(image: &MetadataImage) -> impl Iterator<Item = F> {
    image.undo_topic_ids().filter_map(|id| F::of(image, id))
}

/// Returns the reservation of an attempt, unless it has ended.
pub fn reservation(image: &MetadataImage, attempt: &Attempt) -> Option<Reservation> {
    Reservation::of(image, attempt.id.0).filter(|reservation| reservation.attempt == *attempt)
}

/// Whether brokers keep the logs of this deleted topic.
pub fn keeps_records(image: &MetadataImage, id: TopicId) -> bool {
    KeptTopic::of(image, id).is_some_and(|topic| topic.records_until_ms.is_some())
        || Reservation::of(image, id).is_some()
}

/// Whether coordinators keep the state of share groups for this deleted topic.
///
/// They do not if a backup with fewer partitions takes its place, because a partition that is added
/// later would get the state of the lost one.
pub fn keeps_share_state(image: &MetadataImage, id: TopicId) -> bool {
    KeptTopic::of(image, id).is_some_and(|topic| {
        let has_all_partitions =
            Layout::of(image, id).is_none_or(|layout| layout.partitions.len() >= topic.partitions);
        topic.positions_until_ms.is_some() && has_all_partitions
    })
}

/// Returns the earlier start offset that a partition has last got, with the leader epoch of that.
pub fn lowered_start(
    image: &MetadataImage,
    id: TopicId,
    index: i32,
) -> Option<(LeaderEpoch, Offset)> {
    let (epoch, offset) = read(image, id, &start_name(index))?;
    Some((LeaderEpoch(epoch), Offset(offset)))
}

/// Whether a setting is a fact about data on the brokers' disks, which a restored cluster lacks.
pub fn is_about_disks(setting: &ConfigRecord) -> bool {
    setting.resource_type == ConfigResourceType::Topic.to_wire()
        && ConfigResource::topic(setting.resource_name.clone())
            .undo_topic_id()
            .is_some()
        && !setting.name.starts_with(RestoreEpoch::NAME)
}

fn start_name(index: i32) -> String {
    format!("start-{index}")
}

fn key(name: &str, part: usize) -> String {
    format!("{name}.{part}")
}

fn read<T: DeserializeOwned>(image: &MetadataImage, id: TopicId, name: &str) -> Option<T> {
    let values = image.config(&ConfigResource::undo(id))?;
    let parts = (0..).map_while(|part| values.get(key(name, part).as_str()));
    let document: String = parts.map(Text::as_str).collect();
    serde_json::from_str(&document).ok()
}

/// The records of one decision, with the image that they lead to.
pub(crate) struct Draft {
    pub(crate) image: MetadataImage,
    pub(crate) records: Vec<Record>,
}

impl Draft {
    pub(crate) fn new(image: &MetadataImage) -> Self {
        Self {
            image: image.clone(),
            records: Vec::new(),
        }
    }

    pub(crate) fn push(&mut self, record: impl Into<Record>) -> Result<(), metadata::Error> {
        let record = record.into();
        self.image.apply(&record)?;
        self.records.push(record);
        Ok(())
    }

    pub(crate) fn set<F: Fact>(&mut self, id: TopicId, fact: &F) {
        self.write(id, F::NAME, fact);
    }

    pub(crate) fn set_start(&mut self, id: TopicId, index: i32, epoch: i32, offset: i64) {
        self.write(id, &start_name(index), &(epoch, offset));
    }

    pub(crate) fn remove<F: Fact>(&mut self, id: TopicId) {
        self.remove_parts(id, F::NAME, 0);
    }

    /// Removes all facts about a topic, apart from its [`RestoreEpoch`].
    pub(crate) fn forget(&mut self, id: TopicId) {
        let resource = ConfigResource::undo(id);
        let values = self.image.config(&resource).cloned().unwrap_or_default();
        for key in values
            .keys()
            .filter(|key| !key.starts_with(RestoreEpoch::NAME))
        {
            self.configure(&resource, key, None);
        }
    }

    pub(crate) fn configure(&mut self, resource: &ConfigResource, key: &str, value: Option<&str>) {
        let record = ConfigRecord {
            resource_type: resource.resource_type.to_wire(),
            resource_name: resource.name.clone(),
            name: Text::copy_from(key),
            value: value.map(Text::copy_from),
        };
        self.push(record).expect("an image takes any setting");
    }

    fn write(&mut self, id: TopicId, name: &str, fact: &impl Serialize) {
        let resource = ConfigResource::undo(id);
        let document = serde_json::to_string(fact).expect("facts are plain data");

        let mut rest = document.as_str();
        let mut parts = 0;
        while !rest.is_empty() {
            let (part, after) = rest.split_at(rest.floor_char_boundary(MAX_VALUE_BYTES));
            self.configure(&resource, &key(name, parts), Some(part));
            rest = after;
            parts += 1;
        }
        self.remove_parts(id, name, parts);
    }

    fn remove_parts(&mut self, id: TopicId, name: &str, first: usize) {
        let resource = ConfigResource::undo(id);
        for key in (first..).map(|part| key(name, part)) {
            if self.image.config_value(&resource, &key).is_none() {
                break;
            }
            self.configure(&resource, &key, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_fact_fits_into_records_and_can_shrink() {
        let id = TopicId(uuid::Uuid::from_u128(500));
        let mut draft = Draft::new(&MetadataImage::default());
        for length in [50_000, 1] {
            let layout = Layout {
                settings: BTreeMap::from([("k".to_owned(), "€".repeat(length))]),
                partitions: Vec::new(),
                leader_epoch: 1,
                partition_epoch: 1,
            };
            draft.set(id, &layout);
            assert_eq!(all::<Layout>(&draft.image).collect::<Vec<_>>(), [layout]);
        }

        draft.forget(id);
        assert_eq!(draft.image.configs().count(), 0);
        assert!(
            draft
                .records
                .iter()
                .all(|record| metadata::record::encode(record).is_ok())
        );
    }
}
