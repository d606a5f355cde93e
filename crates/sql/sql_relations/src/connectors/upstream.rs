//! Says why the rows of a relation may differ from the databases that they come from.
//!
//! Queries, subscriptions and sinks all get these warnings, however many views lie between.

use super::service::ManagedConnectors;
use sql_catalog::catalog::{objects::Objects, relation::Relation};
use std::collections::{BTreeMap, BTreeSet};
use table::manifest::Notice;

/// Takes the place of the warnings for a reader who has only a grant.
pub const HIDDEN_WARNING: &str =
    "the rows may differ from their database; the view's owner sees why";

impl ManagedConnectors {
    /// Returns the warnings about a relation, and about all that it reads.
    pub fn upstream_warnings(&self, objects: &Objects, relation: &Relation) -> BTreeSet<String> {
        let behind = objects.with_inputs(vec![relation]).into_values();
        behind
            .flat_map(|it| self.own_warnings(objects, it))
            .collect()
    }

    /// Returns the warnings about one table or view.
    pub fn own_warnings(&self, objects: &Objects, relation: &Relation) -> Vec<String> {
        let mut warnings = objects.drift_of(relation);
        if let Some(source) = objects.database_source(&relation.schema) {
            warnings.extend(self.table_warnings(source, relation));
        }
        warnings.extend(self.halt_warning(objects, relation));
        warnings
    }

    /// Returns what the worker of a sink cannot see in the logs of these relations.
    pub(super) fn notices(
        &self,
        objects: &Objects,
        relations: &BTreeMap<&str, &Relation>,
    ) -> Vec<Notice> {
        let mut names = BTreeMap::<_, BTreeSet<_>>::new();
        for (name, relation) in relations {
            let warnings = match relation.stored() {
                Some(_) => BTreeSet::from_iter(self.halt_warning(objects, relation)),
                None => self.upstream_warnings(objects, relation),
            };
            let has_stopped = relation
                .definition()
                .is_some_and(|it| self.materialized.has_stopped(it));
            let error = has_stopped.then(|| {
                format!(
                    "the query of {} does not run, so the target is out of date; mainstem doctor \
                     says why",
                    relation.full_name()
                )
            });

            let warnings = warnings.into_iter().map(|it| (it, false));
            for key in warnings.chain(error.map(|it| (it, true))) {
                names.entry(key).or_default().insert((*name).to_owned());
            }
        }

        let notice = |((message, is_error), relations)| Notice {
            message,
            is_error,
            relations,
        };
        names.into_iter().map(notice).collect()
    }

    /// Finds the sources that have no task, which could put a warning into their journals.
    pub(super) async fn find_halted_sources(&self) {
        let sources = Vec::from_iter(self.engine.current().objects().database_sources().cloned());
        let mut halted = BTreeMap::new();
        for source in sources {
            // Without a login for Connect, the server cannot tell.
            if let Ok(client) = self.client(&source, None)
                && let Ok(status) = client.task_status().await
                && matches!(status.state.as_str(), "stopped" | "failed")
            {
                halted.insert(source.id, status.state);
            }
        }
        *self.sources.halted.lock() = halted;
    }

    fn halt_warning(&self, objects: &Objects, table: &Relation) -> Option<String> {
        let source = objects
            .database_source(&table.schema)
            .filter(|_| table.is_captured())?;
        let state = self.sources.halted.lock().get(&source.id)?.clone();
        Some(format!(
            "the rows may be out of date, because the source {} has {state}",
            source.name
        ))
    }
}
