//! Pure: whose offsets the ids and versions in an index are.
//!
//! The field `_meta` of the mapping has the id of the first topic of each name that was written to
//! the index. The offsets of another topic of that name would overwrite its documents, or lose
//! against their versions.

use serde_json::{Value, json};

const TOPIC_IDS: &str = "kafka_topic_ids";

/// A topic whose name another one has had in an index.
pub(super) struct Successor {
    pub(super) topic_id: String,
    /// Whether somebody has accepted that its documents replace those with higher versions.
    pub(super) overwrites: bool,
}

impl Successor {
    pub(super) fn loss_id(index: &str, topic_id: &str) -> String {
        format!("versions of topic {topic_id} in {index}")
    }
}

/// Returns the mapping of each index in a response to `GET _mapping`.
pub(super) fn mappings(response: &Value) -> impl Iterator<Item = &Value> {
    response
        .as_object()
        .into_iter()
        .flat_map(|indexes| indexes.values())
        .map(|index| &index["mappings"])
}

pub(super) fn first_topic_id<'a>(response: &'a Value, topic: &str) -> Option<&'a str> {
    mappings(response).find_map(|mapping| mapping["_meta"][TOPIC_IDS][topic].as_str())
}

/// Returns the request that notes a topic. It replaces all of `_meta`, so there is none if the
/// indexes behind an alias differ in that.
pub(super) fn claim(response: &Value, topic: &str, topic_id: &str) -> Option<Value> {
    let mut meta = mappings(response).next()?["_meta"].clone();
    let is_open = |value: &Value| value.is_null() || value.is_object();
    if mappings(response).any(|mapping| mapping["_meta"] != meta)
        || !is_open(&meta)
        || !is_open(&meta[TOPIC_IDS])
    {
        return None;
    }
    meta[TOPIC_IDS][topic] = topic_id.into();
    Some(json!({"_meta": meta}))
}
