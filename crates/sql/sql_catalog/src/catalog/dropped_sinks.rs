//! Pure: remembers the dropped sinks of events, so that a new one can go on where one has ended.
//!
//! Such a sink keeps its offsets and its state for as long as it would wait for an input. Its successor gets
//! the id of its relation, and is then a replacement like any other. The entries follow from the
//! commands that drop them, and are stored nowhere.
use super::{connectors::ManagedConnector, objects::Objects, relation::Relation};
use std::sync::Arc;

/// By then, each server has deleted the state.
const MEMORY_MS: i64 = 7 * 24 * 3_600_000;

#[derive(Clone, Debug)]
pub struct DroppedSink {
    pub view: Arc<Relation>,
    /// A sink into Kafka has none.
    pub connector: Option<Arc<ManagedConnector>>,
    /// When it has stopped.
    pub time_ms: i64,
}

impl Objects {
    /// Returns what is remembered if a relation of this catalog is dropped.
    pub fn as_dropped_sink(&self, view: &Arc<Relation>, time_ms: i64) -> Option<DroppedSink> {
        if !view.is_unlisted() || !view.emits() {
            return None;
        }

        let connector = self.sinks().find(|it| it.own_view() == Some(view.id));
        Some(DroppedSink {
            view: Arc::clone(view),
            connector: connector.cloned(),
            time_ms: view.waits_since_ms().unwrap_or(time_ms),
        })
    }

    /// Whether a dropped sink has written this topic.
    pub(crate) fn has_dropped_sink_of(&self, topic: &str) -> bool {
        let mut sinks = self.dropped_sinks.values();
        sinks.any(|it| it.view.read_topic() == Some(topic))
    }

    /// Forgets those that have returned or expired, and those whose topic a command deletes.
    pub(crate) fn forget_dropped_sinks(&mut self, deleted_topic: Option<&str>, now_ms: i64) {
        let relations = &self.relations;
        self.dropped_sinks.retain(|id, sink| {
            !relations.contains_key(id)
                && sink.view.read_topic() != deleted_topic
                && now_ms - sink.time_ms < MEMORY_MS
        });
    }
}
