//! Keeps the events of a sink from coming back to it, where they would circle without end.
use super::Engine;
use crate::{catalog::definition::Definition, plan::Step};
use query::{Error, Result, SqlState};
use std::collections::BTreeSet;

impl Engine {
    /// Fails if a sink, or a view with dead letters, reads what it writes.
    pub(super) fn check_flows(&self, view: &Definition) -> Result<()> {
        if view.is_frozen
            || (self.objects.sink_views().next().is_none() && view.dead_letter_topic.is_none())
        {
            return Ok(());
        }
        view.written_topics()
            .try_for_each(|topic| self.check_no_way_back(view.source_topics(), topic))
    }

    /// Fails if the records of `target` reach one of the sources, through any sinks, views or queries.
    pub(crate) fn check_no_way_back<'a>(
        &'a self,
        mut sources: Vec<&'a str>,
        target: &str,
    ) -> Result<()> {
        let mut seen = BTreeSet::new();
        while let Some(topic) = sources.pop() {
            if topic == target {
                let message =
                    format!("the records of the topic {target} would come back to it in a cycle");
                return Err(Error::new(SqlState::INVALID_RECURSION, message)
                    .with_hint("Write another topic."));
            }
            if seen.insert(topic) {
                sources.extend(self.inputs_of_writers(topic));
            }
        }
        Ok(())
    }

    fn inputs_of_writers(&self, topic: &str) -> Vec<&str> {
        let views = self
            .objects
            .relations
            .values()
            .flat_map(|it| it.definitions())
            .filter(|it| !it.is_frozen && it.written_topics().any(|written| written == topic));
        let queries = self
            .queries()
            .map(|(_, query)| &query.plan.physical_plan)
            .filter(|plan| sink_topic(plan) == Some(topic));
        views
            .flat_map(Definition::source_topics)
            .chain(queries.flat_map(|plan| plan.topics()))
            .collect()
    }
}

/// Returns the topic that a persistent query writes.
pub(crate) fn sink_topic(plan: &Step) -> Option<&str> {
    match plan {
        Step::StreamSink(sink) | Step::TableSink(sink) => Some(&sink.topic_name),
        _ => None,
    }
}
