//! What a cluster knows about the restore that made it.
//!
//! The facts are settings of the metadata log's own topic. No request can change those, and Kafka's
//! records can hold them.
use super::{ConfigResource, ConfigResourceType, MetadataImage};
use crate::Record;
use base::ProducerId;
use protocol::metadata_records::ConfigRecord;
use wire::Text;

/// The timeline of a cluster that was never restored.
pub const MAIN_TIMELINE: &str = "main";

const TOPIC: Text = Text::from_static("__cluster_metadata");
const TIMELINE: &str = "mainstem.restore.timeline";
const NAME: &str = "mainstem.restore.name";
const PLAN: &str = "mainstem.restore.plan";
const FIRST_PRODUCER_ID: &str = "mainstem.restore.first.producer.id";

/// The last restore of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restore<'a> {
    /// See [`MetadataImage::timeline`].
    pub timeline: &'a str,
    /// Tells the cluster from the others that have its id.
    pub name: &'a str,
    /// The choices on which all nodes must agree, as text.
    pub plan: &'a str,
    /// Lower ids belong to producers of the earlier cluster.
    pub first_producer_id: ProducerId,
}

impl Restore<'_> {
    /// Returns the records that put these facts into an image.
    pub fn to_records(&self) -> [Record; 4] {
        let id = self.first_producer_id.0.to_string();
        [
            (TIMELINE, self.timeline),
            (NAME, self.name),
            (PLAN, self.plan),
            (FIRST_PRODUCER_ID, &id),
        ]
        .map(|(name, value)| {
            Record::from(ConfigRecord {
                resource_type: ConfigResourceType::Topic.to_wire(),
                resource_name: TOPIC,
                name: Text::from_static(name),
                value: Some(Text::copy_from(value)),
            })
        })
    }
}

impl MetadataImage {
    /// Returns the last restore, if the cluster was made by one.
    pub fn restore(&self) -> Option<Restore<'_>> {
        let values = self.config(&ConfigResource::topic(TOPIC))?;
        let get = |key: &str| values.get(key).map(Text::as_str);
        Some(Restore {
            timeline: get(TIMELINE)?,
            name: get(NAME)?,
            plan: get(PLAN)?,
            first_producer_id: ProducerId(get(FIRST_PRODUCER_ID)?.parse().ok()?),
        })
    }

    /// Returns the prefix under which the cluster writes to a bucket. A restored cluster keeps its
    /// id, so only this keeps it apart from the original.
    pub fn timeline(&self) -> &str {
        self.restore()
            .map_or(MAIN_TIMELINE, |restore| restore.timeline)
    }
}
