//! What `DROP ... CASCADE` does with the objects that it does not name. A sink waits for the
//! relations that it reads, unless its own schema is gone. All others go, and the catalog remembers
//! them for health.
use super::Editor;
use query::{
    Result,
    definition::{Kind, Name},
};
use sql_catalog::catalog::{
    cascades::Cascade, connectors::Role, history::time_text, relation::Relation,
};
use sql_runtime::context::erasure::Deadline;
use std::sync::Arc;

impl Editor<'_> {
    /// Takes the views that are removed from the catalog already, and the names in the statement.
    pub(super) fn cascade(&mut self, dependents: &[Arc<Relation>], cause: &str) -> Result<()> {
        let cascade = Cascade {
            before: self.scope.objects(),
            cause,
            time_ms: self.scope.client.now_ms(),
        };

        for view in dependents {
            let name = view.full_name();
            if view.is_unlisted() && self.lets_sinks_wait(&view.schema) {
                self.objects.let_view_wait(view, &cascade);
                self.warnings
                    .push(format!("the sink {name} waits for its input"));
                continue;
            }

            // A sink with a connector is named when that goes.
            if view.feeds_connector() {
                continue;
            }
            self.warnings
                .push(format!("drop cascades to {} {name}", view.noun()));

            // Who drops a schema means its tables and views, but a sink has readers elsewhere.
            let is_meant = !self.objects.has_schema(&view.schema) && !view.is_unlisted();
            if !is_meant && !view.is_temporary() {
                self.objects.remember_view(view, &cascade);
            }
        }

        for connector in self.objects.connectors.clone().values() {
            let name = connector.full_name();
            if !self.objects.is_orphan(connector) {
                continue;
            }
            // Anybody could take the name of a schema, and so overwrite the tables of its sink.
            let is_of_relation = matches!(connector.role, Role::RelationSink { .. });
            if is_of_relation && self.lets_sinks_wait(&connector.schema) {
                self.objects.let_connector_wait(connector, &cascade);
                self.warnings
                    .push(format!("the sink {name} waits for its input"));
                continue;
            }

            self.forget_connector(connector)?;
            self.warnings
                .push(format!("drop cascades to {} {name}", connector.noun()));
            if !connector.is_source() {
                self.objects.remember_sink(connector, &cascade);
            }
        }
        Ok(())
    }

    /// A deployment creates the sinks again that it drops, and gives them their positions itself.
    fn lets_sinks_wait(&self, schema: &str) -> bool {
        self.objects.has_schema(schema) && !self.scope.client.access.applies_file
    }

    /// Ends the report about an object that does not exist, if the caller could have dropped that.
    pub(super) fn confirm_cascade(&mut self, kind: Kind, name: &Name) {
        let path = self.scope.client.state.search_path();
        let Some(object) = self.objects.find_cascaded(kind, name, &path).cloned() else {
            return;
        };

        let schema = self.objects.schemas.get(&object.schema);
        if self.roles.owns(&object.privileges()) || schema.is_some_and(|it| self.roles.owns(it)) {
            self.objects.cascaded.remove(&object.key());
        }
    }

    /// Says so if the deadline for deletions shortens the time in which dropped views can return.
    pub(super) fn warn_of_early_expiry(&mut self) {
        const USUAL_RETURN_MS: i64 = 5 * 24 * 3_600_000;

        let client = self.scope.client;
        let Some(deadline) = Deadline::of(&client.service.environment) else {
            return;
        };
        let mut before = self.scope.objects().relations.values();
        let drops_result = before.any(|view| {
            view.is_materialized_view()
                && view
                    .topic()
                    .is_some_and(|it| Some(it) != self.deleted_topic.as_deref())
                && !self.objects.relations.contains_key(&view.id)
        });

        if drops_result && deadline.retention_ms() < USUAL_RETURN_MS {
            self.warnings.push(format!(
                "because of the deadline for deletions, a dropped materialized view keeps its state \
                 only until {}, and its topic is deleted after {}",
                time_text(client.now_ms() + client.relations.views.resumption_ms()),
                time_text(client.now_ms() + deadline.retention_ms())
            ));
        }
    }
}
