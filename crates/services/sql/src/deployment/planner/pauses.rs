//! Keeps a view from running its old query over the new rows of a view below it.
//!
//! A file that changes euros to cents below, and a threshold above from 100 to 10000, is right only as
//! a whole. In between, each harmless row would raise an alert. So the view above pauses in the
//! command that changes the view below, until it has its own statement.
use super::{Action, Planner};
use query::Result;
use sql_catalog::catalog::relation::{Relation, ViewQuery};
use sql_relations::views::define::creation::dry_run::Forecast;
use std::sync::Arc;

impl Planner<'_> {
    /// Takes a view that a step has just defined.
    pub(super) fn pause_restated_readers(
        &mut self,
        view: &Relation,
        forecast: &Forecast,
    ) -> Result<()> {
        let marker_of = |view: &Relation| Some(view.definitions().last()?.marker_generation());
        let committed = Arc::clone(&self.committed);
        let running = committed.objects().relations.get(&view.id);
        let is_changed = *forecast != Forecast::KeepsState
            || running.and_then(|it| marker_of(it)) != marker_of(view);

        let paused_before = self.displaced.paused.clone();
        if is_changed {
            for reader in self.restated_readers(view) {
                let running = committed.objects().relations.get(&reader.id);
                if let Some(running) = running.and_then(|it| it.definition()) {
                    let entry = (reader.id, running.marker_generation());
                    self.displaced.paused.retain(|it| *it != entry);
                    self.displaced.paused.push(entry);
                }
            }
        } else {
            // Its statement has only another spelling, so it goes on as it is.
            self.displaced.paused.retain(|(id, _)| *id != view.id);
        }

        if self.displaced.paused != paused_before {
            self.record_displaced();
        }
        Ok(())
    }

    /// Lets the views that a query reads have all new rows, before a paused reader gets that query.
    pub(super) fn catch_up_for_paused_readers(&mut self, query: &ViewQuery) {
        if self.displaced.paused.is_empty() {
            return;
        }

        let objects = self.engine.objects();
        let inputs = query.inputs.iter();
        let named = inputs.filter_map(|it| Some(&**objects.by_target(&it.target)?));
        let below = objects.with_inputs(named.collect()).into_values();
        let views = Vec::from_iter(
            below
                .filter(|it| it.is_materialized_view())
                .map(|it| it.full_name()),
        );
        if !views.is_empty() {
            self.commit_swaps();
            self.push(Action::CatchUp(views));
        }
    }

    /// Returns the stored results above a view whose queries later statements change, also those of
    /// the plain views within them.
    fn restated_readers(&self, view: &Relation) -> Vec<Arc<Relation>> {
        let objects = self.engine.objects();
        let above = objects.dependents(view.target(), |_| true);
        if above.is_empty() {
            return above;
        }

        let restated = self.restated_views();
        let mut readers = Vec::new();
        for reader in above.into_iter().filter(|it| restated.contains(&it.id)) {
            if reader.is_plain() {
                readers.extend(objects.dependents(reader.target(), Relation::is_plain));
            }
            readers.push(reader);
        }
        readers
    }
}
