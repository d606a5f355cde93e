//! Lets a sink of events go on at its position, although it must make way for a change of its input.
//!
//! It cannot end an epoch over other columns. So it first drains, and is dropped only then. Its own
//! statement later finds it among the dropped sinks, as any new sink does.
use super::{Action, Planner, Verb};
use query::definition::Name;
use sql_catalog::catalog::{definition::Definition, relation::Relation};
use std::sync::Arc;

const LOST_OFFSETS: &str = "it loses its offsets, and writes all events again";

impl Planner<'_> {
    /// Pauses the sinks of events among some readers, and returns whether there are any.
    pub(super) fn drain_sinks(&mut self, readers: &[Arc<Relation>]) -> bool {
        let committed = Arc::clone(&self.committed);
        let running = readers
            .iter()
            .filter_map(|it| committed.objects().relations.get(&it.id));
        let sinks = Vec::from_iter(running.filter(|it| it.is_unlisted() && it.emits()));
        if sinks.is_empty() {
            return false;
        }

        for sink in &sinks {
            let marker = sink.definition().map(Definition::marker_generation);
            self.displaced.paused.extend(marker.map(|it| (sink.id, it)));
        }
        self.record_displaced();
        for sink in &sinks {
            self.push(Action::AwaitDrain(Arc::clone(sink)));
        }

        // The command that drops them also ends their pauses.
        let is_drained = |id| sinks.iter().any(|it| it.id == id);
        self.displaced.paused.retain(|(id, _)| !is_drained(*id));
        true
    }

    /// Lists a loss if the sink that has taken the place of a displaced one starts anew.
    pub(super) fn note_repeated_events(&mut self, name: &Name, label: &str, displaced: &Relation) {
        let sink = self.engine.objects().find_sink_view(name, &[]);
        if sink.is_some_and(|it| it.emits() && !self.goes_on_after(it, displaced)) {
            self.note(Verb::Rebuild, label, Some(LOST_OFFSETS.to_owned()));
        }
    }

    /// A view with a retention that has started anew has its events again, in another topic.
    fn goes_on_after(&self, sink: &Relation, displaced: &Relation) -> bool {
        let committed = self.committed.objects();
        let dropped = committed.dropped_sinks.get(&sink.id).map(|it| &it.view);
        let earlier = committed.relations.get(&sink.id).or(dropped);
        let (Some(before), Some(now)) = (earlier.and_then(|it| it.definition()), sink.definition())
        else {
            return false;
        };

        let known_topics = before.source_topics();
        let mut streams = now.sources.iter().filter(|it| it.is_append_only());
        sink.id == displaced.id && streams.all(|it| known_topics.contains(&it.topic()))
    }
}
