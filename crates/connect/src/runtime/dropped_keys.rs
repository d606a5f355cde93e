//! Pure: notices that a sink which ignores keys loses columns, as those of a view's `GROUP BY`.

use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// Looks at the first whole record of each topic. It understands only JSON.
#[derive(Default)]
pub(super) struct DroppedKeys {
    seen_topics: BTreeSet<String>,
}

impl DroppedKeys {
    pub(super) fn warning(
        &mut self,
        topic: &str,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Option<String> {
        let (key, value) = key.zip(value)?;
        if self.seen_topics.contains(topic) {
            return None;
        }
        self.seen_topics.insert(topic.to_owned());

        let key: Map<String, Value> = serde_json::from_slice(key).ok()?;
        let value: Map<String, Value> = serde_json::from_slice(value).ok()?;
        let column = key.keys().find(|name| !has_member(&value, name))?;
        Some(format!(
            "the column {column:.100} of {topic} is only in the keys, which this sink does not \
             write; for a table or a view, CREATE SINK delivers whole rows and deletions"
        ))
    }
}

/// A change event has its row one level down.
fn has_member(object: &Map<String, Value>, name: &str) -> bool {
    let mut inner = object.values().filter_map(Value::as_object);
    object.keys().any(|it| it.eq_ignore_ascii_case(name)) || inner.any(|it| has_member(it, name))
}
