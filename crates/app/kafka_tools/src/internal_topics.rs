//! Decodes the records of the topics in which coordinators keep their state.
use crate::dump_log::coordinator::{CoordinatorRecord, RecordError};
use protocol::{
    layout::Layout,
    layouts::{GROUP_RECORDS, SHARE_RECORDS, TRANSACTION_RECORDS},
};
use serde_json::Value;

/// Reads the records of one coordinator's topic.
#[derive(Clone, Copy, Debug)]
pub struct Decoder(&'static [Layout]);

/// A record of a coordinator, with the names of Kafka's fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decoded {
    /// What the record is, such as `OffsetCommit` or `TransactionLog`.
    pub kind: &'static str,
    /// The fields of the key.
    pub key: Value,
    /// The fields of the value. Null for a tombstone.
    pub value: Value,
}

impl Decoder {
    /// Returns the decoder for `__consumer_offsets`, `__transaction_state` or
    /// `__share_group_state`.
    pub fn for_topic(topic: &str) -> Option<Self> {
        match topic {
            "__consumer_offsets" => Some(Self(GROUP_RECORDS)),
            "__transaction_state" => Some(Self(TRANSACTION_RECORDS)),
            "__share_group_state" => Some(Self(SHARE_RECORDS)),
            _ => None,
        }
    }

    /// Decodes a record. Returns `None` for a type that a later release has added, and the reason
    /// if the bytes do not fit their type.
    pub fn decode(self, key: &[u8], value: Option<&[u8]>) -> Result<Option<Decoded>, String> {
        match CoordinatorRecord::read(self.0, key, value) {
            Ok(CoordinatorRecord {
                name, key, value, ..
            }) => Ok(Some(Decoded {
                kind: name.strip_suffix("Key").unwrap_or(name),
                key,
                value: value.map_or(Value::Null, |value| value.data),
            })),
            Err(RecordError::Unknown(_)) => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }
}
