//! Records on their way between connectors and topics, and the source offsets.

use base::CollectOrdered;
use client::{TopicPartition, producer::RecordMetadata};
use schema::data::{Data, Text};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// A record with its values decoded, as transformations and connectors see it.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The topic that it was read from, or is written to.
    pub topic: Arc<str>,
    /// `None` lets the producer choose.
    pub partition: Option<i32>,
    /// The record's offset in its topic. Only records that were read from a topic have one.
    pub offset: Option<i64>,
    /// Milliseconds since 1970.
    pub timestamp: Option<i64>,
    /// The key, which can be null.
    pub key: Data,
    /// The value. It is null for a tombstone.
    pub value: Data,
    /// The headers, in their order.
    pub headers: Vec<Header>,
}

/// A named value beside a record. Several headers can have the same name.
#[derive(Clone, Debug, PartialEq)]
pub struct Header {
    /// The name of the header.
    pub key: Text,
    /// Its value.
    pub value: Data,
}

impl Record {
    /// Creates a record with a value and nothing else.
    pub fn new(topic: impl Into<Arc<str>>, value: Data) -> Self {
        Self {
            topic: topic.into(),
            partition: None,
            offset: None,
            timestamp: None,
            key: Data::null(),
            value,
            headers: Vec::new(),
        }
    }

    /// Returns the last header with this name, which is the one that counts.
    pub fn header(&self, key: &str) -> Option<&Data> {
        self.headers
            .iter()
            .rfind(|header| &*header.key == key)
            .map(|header| &header.value)
    }
}

/// A JSON object that names a part of a source or a place in it, such as
/// `{"filename": "/var/log/messages"}`.
pub type Document = BTreeMap<String, serde_json::Value>;

/// Returns a document with these fields.
pub fn document<'a>(fields: impl IntoIterator<Item = (&'a str, serde_json::Value)>) -> Document {
    fields
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect_map()
}

/// The part of a source that a record came from, such as a file or a table. Each part has its own
/// position.
pub type SourcePartition = Arc<Document>;

/// A place in a part of a source: where to go on after the record that carries it.
pub type SourceOffset = Document;

/// The position in each part of a source.
pub type SourceOffsets = HashMap<SourcePartition, SourceOffset>;

/// The only key of [`offset_tombstone`].
const TOMBSTONE: &str = "mainstem.tombstone";

/// Returns the position that deletes the offset of its source partition, for example when a file
/// was moved away.
pub fn offset_tombstone() -> SourceOffset {
    document([(TOMBSTONE, true.into())])
}

/// Returns whether a position is [`offset_tombstone`].
pub fn is_offset_tombstone(offset: &SourceOffset) -> bool {
    offset.contains_key(TOMBSTONE)
}

/// A record that a source connector read.
#[derive(Clone, Debug, PartialEq)]
pub struct SourceRecord {
    /// The record for Kafka.
    pub record: Record,
    /// The source partition that it came from.
    pub partition: SourcePartition,
    /// Where to go on after this record. `None` if reading cannot go on there, as in the middle of
    /// a transaction. The next record that has an offset then covers this one.
    pub offset: Option<SourceOffset>,
}

/// Where a record of a source is in Kafka.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct WrittenRecord {
    /// The source partition that it came from.
    pub source_partition: SourcePartition,
    /// The source offset that it carried.
    pub source_offset: Option<SourceOffset>,
    /// Where it was written, after all transformations.
    pub at: TopicPartition,
    /// Its offset there. `None` with `acks=0`, and if the broker only answered a repeated request.
    pub offset: Option<i64>,
}

impl WrittenRecord {
    /// Joins the origin of a record with what the producer says about it.
    pub fn new(
        source_partition: SourcePartition,
        source_offset: Option<SourceOffset>,
        metadata: RecordMetadata,
    ) -> Self {
        let at = TopicPartition::new(metadata.topic, metadata.partition);
        Self {
            source_partition,
            source_offset,
            at,
            offset: metadata.offset,
        }
    }
}

/// A record for a sink connector.
#[derive(Clone, Debug, PartialEq)]
pub struct SinkRecord {
    /// The record after all transformations, which may have changed its topic.
    pub record: Record,
    /// Where it was read, whatever transformations made of it.
    pub at: TopicPartition,
    /// The offset at which it was read.
    pub offset: i64,
}
