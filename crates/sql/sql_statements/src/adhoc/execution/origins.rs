//! Tells a statement why rows that come from a database or a topic may differ from it, also behind views.

use super::Execution;
use query::Result;
use sql_catalog::catalog::{definition::ViewSource, relation::Target, source::Envelope};
use sql_relations::connectors::upstream::HIDDEN_WARNING;
use std::{collections::BTreeSet, sync::atomic::Ordering::Relaxed};

impl Execution {
    pub(super) fn warn_of_origins(&self, targets: &[Target]) -> Result<()> {
        let objects = self.engine.objects();
        let connectors = &self.runner.relations.connectors;
        let views = objects.with_inputs(
            targets
                .iter()
                .filter_map(|it| Some(&**objects.by_target(it)?))
                .collect(),
        );

        let mut warnings = BTreeSet::new();
        let mut event_topics = BTreeSet::new();
        for view in views.values() {
            warnings.extend(connectors.own_warnings(objects, view));
            if let Some(table) = view.stored()
                && self
                    .runner
                    .relations
                    .tables
                    .with_strays
                    .lock()
                    .contains(&table.id)
            {
                warnings.insert(format!(
                    "the table {} ignores records that another producer has written to its topic; \
                     write those rows with INSERT",
                    view.full_name()
                ));
            }
            for input in view.definition().iter().flat_map(|it| &it.sources) {
                if let ViewSource::Topic(source) = input {
                    self.warn_of_running_findings(source)?;
                }
            }
            let events = view
                .source()
                .filter(|it| it.rows.envelope == Envelope::Debezium);
            event_topics.extend(events.map(|it| it.rows.topic.clone()));
        }
        for target in views
            .values()
            .flat_map(|it| it.inputs())
            .map(|it| &it.target)
            .chain(targets)
        {
            if let Target::Declared(name) = target
                && let Some(source) = self.engine.guest().source(name)
                && source.has_change_events
            {
                event_topics.insert(source.topic.to_owned());
            }
        }

        for topic in &event_topics {
            warnings.extend(
                self.control
                    .wait(Box::pin(connectors.event_warnings(&self.access, topic)))?,
            );
        }
        if !warnings.is_empty() && self.control.hides_records.load(Relaxed) {
            warnings = [HIDDEN_WARNING.to_owned()].into();
        }
        for warning in warnings {
            self.control.warnings.push(warning);
        }
        Ok(())
    }
}
