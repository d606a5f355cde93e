//! Pure: what a commit log remembers of the last time that a person has set its offset.

use connect_api::record::SinkRecord;
use serde_json::{Value as Json, json};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reset {
    /// See [`connect_api::resets`].
    pub(super) number: i64,
    /// The offset behind the files that were there before.
    pub(super) old_end: i64,
    /// No record in those files has a later timestamp.
    pub(super) max_timestamp: Option<i64>,
}

impl Reset {
    pub(super) fn parse(json: &Json) -> Option<Self> {
        Some(Self {
            number: json["number"].as_i64()?,
            old_end: json["old_end"].as_i64()?,
            max_timestamp: json["max_timestamp"].as_i64(),
        })
    }

    pub(super) fn to_json(self) -> Json {
        json!({"number": self.number, "old_end": self.old_end, "max_timestamp": self.max_timestamp})
    }

    /// Whether the old files have another record at this offset. They can be its only copy.
    pub(super) fn would_replace_another(self, record: &SinkRecord) -> bool {
        record.offset < self.old_end
            && self
                .max_timestamp
                .is_some_and(|max| record.record.timestamp > Some(max))
    }
}
