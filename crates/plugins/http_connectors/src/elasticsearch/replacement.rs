//! Pure: notices that an index was deleted, created again or restored from a snapshot.
//!
//! Each of these changes its `uuid` or its `history.uuid`. They are committed with the offsets, so
//! the next task compares them too.

use serde_json::Value;
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// A user who has never seen the ids probably lacks the right, and each refusal is a line in an
/// audit log.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(300);

/// The index to which each topic was written last.
#[derive(Default)]
pub(super) struct IndexWatch {
    by_topic: HashMap<Arc<str>, Index>,
}

struct Index {
    name: String,
    uuids: Option<String>,
    check_at: Instant,
}

impl IndexWatch {
    pub(super) fn watch(&mut self, topic: &Arc<str>, index: &str, now: Instant) {
        if self
            .by_topic
            .get(topic)
            .is_none_or(|known| known.name != index)
        {
            self.by_topic.insert(
                topic.clone(),
                Index {
                    name: index.to_owned(),
                    uuids: None,
                    check_at: now,
                },
            );
        }
    }

    pub(super) fn bookmark(&self, topic: &str) -> Option<String> {
        let index = self.by_topic.get(topic)?;
        Some(format!("{} {}", index.uuids.as_ref()?, index.name))
    }

    pub(super) fn restore(&mut self, topic: &Arc<str>, bookmark: &str, now: Instant) {
        if let Some((uuids, name)) = bookmark.split_once(' ') {
            let index = Index {
                name: name.to_owned(),
                uuids: Some(uuids.to_owned()),
                check_at: now,
            };
            self.by_topic.entry(topic.clone()).or_insert(index);
        }
    }

    /// Returns when which index must be checked next.
    pub(super) fn next_check(&self) -> Option<(Instant, &str)> {
        self.by_topic
            .values()
            .map(|index| (index.check_at, index.name.as_str()))
            .min()
    }

    /// Keeps the ids of an index whose check was refused, since a refusal can pass.
    pub(super) fn postpone(&mut self, name: &str, now: Instant) {
        for index in self
            .by_topic
            .values_mut()
            .filter(|index| index.name == name)
        {
            index.check_at = now
                + if index.uuids.is_some() {
                    CHECK_INTERVAL
                } else {
                    REFUSAL_INTERVAL
                };
        }
    }

    /// Takes the response to `GET _settings`, and returns whether the index was replaced.
    ///
    /// An alias or a data stream has no id. Such a name is not checked again.
    pub(super) fn note(&mut self, name: &str, response: &Value, now: Instant) -> bool {
        let settings = &response[name]["settings"]["index"];
        let history = settings["history"]["uuid"].as_str().unwrap_or_default();
        let uuids = settings["uuid"]
            .as_str()
            .map(|uuid| format!("{uuid}:{history}"));
        let is_known = uuids.is_some() || response["error"]["type"] == "index_not_found_exception";
        let mut is_replaced = false;

        for index in self
            .by_topic
            .values_mut()
            .filter(|index| index.name == name)
        {
            is_replaced |= is_known && index.uuids.is_some() && index.uuids != uuids;
            (index.uuids, index.check_at) = (uuids.clone(), now + CHECK_INTERVAL);
        }

        self.by_topic
            .retain(|_, index| index.name != name || index.uuids.is_some());
        is_replaced
    }
}
