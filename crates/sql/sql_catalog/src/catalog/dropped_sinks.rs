//! Pure: remembers the dropped sinks of events, so that a new one can go on where one has ended.
//!
//! Such a sink keeps its offsets and its state for as long as it would wait for an input. Its successor gets
//! the id of its relation, and is then a replacement like any other. The entries follow from the
//! commands that drop them, and are stored nowhere.
use super::{
    connectors::ManagedConnector,
    objects::Objects,
    relation::{Relation, ViewQuery},
};
use query::{Token, TokenKind, is_same_sql, tokenize};
use std::{collections::BTreeSet, sync::Arc};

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

impl DroppedSink {
    /// Whether it still has its position and its state, which it keeps for `resumption_ms`.
    pub fn can_return_at(&self, now_ms: i64, resumption_ms: i64) -> bool {
        now_ms - self.time_ms < resumption_ms
    }
}

/// Chooses the one at whose position a new sink goes on, among those that have its target.
///
/// It must have the name or the query of the new one. The name counts most, and then the later drop.
pub fn choose_predecessor(sinks: Vec<DroppedSink>, successor: &Relation) -> Option<DroppedSink> {
    let has_same_name = |it: &DroppedSink| it.view.full_name() == successor.full_name();
    let has_same_query = |it: &DroppedSink| is_same_query(it.view.latest_query(), &successor.query);

    sinks
        .into_iter()
        .filter(|it| has_same_name(it) || has_same_query(it))
        .max_by_key(|it| (has_same_name(it), it.time_ms))
}

/// Whether two queries are the same, also if only one names the schemas of its inputs.
fn is_same_query(one: &ViewQuery, other: &ViewQuery) -> bool {
    let [own_inputs, other_inputs] =
        [one, other].map(|query| BTreeSet::from_iter(query.inputs.iter().map(|it| &it.target)));

    is_same_sql(&one.text, &other.text)
        || (own_inputs == other_inputs && without_schemas(one) == without_schemas(other))
}

/// Returns the tokens of a query, with `orders` for `shop.orders`.
fn without_schemas(query: &ViewQuery) -> Vec<(TokenKind, String)> {
    let is_input = |schema: &Token, name: &Token| {
        let mut inputs = query.inputs.iter();
        inputs.any(|it| it.schema.as_ref() == Some(&schema.text) && it.name == name.text)
    };

    let mut kept = Vec::<Token>::new();
    for token in tokenize(&query.text).unwrap_or_default() {
        if let [.., schema, dot] = &kept[..]
            && dot.text == "."
            && is_input(schema, &token)
        {
            kept.truncate(kept.len() - 2);
        }
        kept.push(token);
    }
    kept.into_iter().map(|it| (it.kind, it.text)).collect()
}

impl Objects {
    /// Returns what is remembered if a relation of this catalog is dropped.
    pub fn as_dropped_sink(&self, view: &Arc<Relation>, time_ms: i64) -> Option<DroppedSink> {
        if !view.is_unlisted() || !view.emits() {
            return None;
        }

        // It has no claim on the columns of its inputs any more, also while its successor starts.
        let mut remembered = Relation::clone(view);
        for input in remembered.inputs_mut() {
            input.columns.clear();
        }

        let connector = self.sinks().find(|it| it.own_view() == Some(view.id));
        Some(DroppedSink {
            view: Arc::new(remembered),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{objects::Privileges, relation::RelationKind, waiting_sinks::WAIT_MS};

    const HOUR_MS: i64 = 3_600_000;
    const NOW_MS: i64 = 1000 * HOUR_MS;

    /// The name of a sink, its query, and how many hours ago it was dropped.
    type Case = (&'static str, &'static str, i64);

    /// The dropped sinks, and the index of the one that `out` with the query `TABLE a` succeeds.
    const CASES: &[(&[Case], Option<u64>)] = &[
        (&[("out", "TABLE b", 1)], Some(0)),
        (&[("old", "table /* renamed */ a", 1)], Some(0)),
        (&[("old", "TABLE b", 1)], None),
        (&[("out", "TABLE b", 9), ("old", "TABLE a", 1)], Some(0)),
        (&[("one", "TABLE a", 1), ("two", "TABLE a", 9)], Some(0)),
        (&[("out", "TABLE a", 119)], Some(0)),
        (&[("out", "TABLE a", 120)], None),
        (&[("out", "TABLE a", 120), ("old", "TABLE a", 1)], Some(1)),
    ];

    fn relation(id: u64, name: &str, text: &str) -> Relation {
        let privileges = Privileges::default();
        let mut view = Relation::new(id, ("public", name), privileges, RelationKind::View);
        text.clone_into(&mut view.query.text);
        view
    }

    #[test]
    fn a_sink_succeeds_one_with_its_name_or_its_query_for_five_days() {
        for (drops, expected) in CASES {
            let mut sinks = Vec::new();
            for (id, (name, text, hours)) in (0..).zip(*drops) {
                sinks.push(DroppedSink {
                    view: Arc::new(relation(id, name, text)),
                    connector: None,
                    time_ms: NOW_MS - hours * HOUR_MS,
                });
            }
            sinks.retain(|it| it.can_return_at(NOW_MS, WAIT_MS));

            let found = choose_predecessor(sinks, &relation(99, "out", "TABLE a"));
            assert_eq!(found.map(|it| it.view.id), *expected, "{drops:?}");
        }
    }
}
