//! Pure: notices that a sink which ignores keys loses columns, as those of a view's `GROUP BY`.

use client::consumer::ConsumedRecord;
use schema::data::{Data, View};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// Looks at the first whole record of each topic.
#[derive(Default)]
pub(super) struct DroppedKeys {
    seen_topics: BTreeSet<String>,
}

impl DroppedKeys {
    /// `decode` returns the key and the value, if they have schemas.
    pub(super) fn warning(
        &mut self,
        raw: &ConsumedRecord,
        decode: impl FnOnce() -> Option<(Data, Data)>,
    ) -> Option<String> {
        let topic: &str = &raw.at.topic;
        let (key, value) = raw.key.as_ref().zip(raw.value.as_ref())?;
        if self.seen_topics.contains(topic) {
            return None;
        }
        self.seen_topics.insert(topic.to_owned());

        let [key, value] = match decode() {
            Some((key, value)) => [field_names(key.view()), field_names(value.view())],
            None => [
                serde_json::from_slice(key).ok()?,
                serde_json::from_slice(value).ok()?,
            ],
        };
        let column = key.keys().find(|name| !has_member(&value, name))?;
        Some(format!(
            "the column {column:.100} of {topic} is only in the keys, which this sink does not \
             write; for a table or a view, CREATE SINK delivers whole rows and deletions"
        ))
    }
}

/// Returns a struct as JSON without its values.
fn field_names(data: View<'_>) -> Map<String, Value> {
    data.fields()
        .map(|(name, inner)| (name.to_string(), field_names(inner).into()))
        .collect()
}

/// A change event has its row one level down.
fn has_member(object: &Map<String, Value>, name: &str) -> bool {
    let mut inner = object.values().filter_map(Value::as_object);
    object.keys().any(|it| it.eq_ignore_ascii_case(name)) || inner.any(|it| has_member(it, name))
}
