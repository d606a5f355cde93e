//! Keeps the readers of a relation readable while a file changes the columns that they read.
//!
//! A materialized view or a sink has a plan of its own, so it waits for its statement as it is. A
//! plain view is bound by each query. So it gets its new query ahead of its turn, in the command
//! that changes the columns.
use super::{Action, Planner, Verb, label_of};
use crate::{
    catalog::{
        deployments::Successor,
        relation::{Input, Relation},
    },
    deployment::file::zone_of,
    engine::Engine,
    statements::{
        editor::Editor,
        routing::{PostgresStatement, Route},
        upward_rebuilds::{follow_types, outdates_readers, with_view},
    },
};
use postgres_wire::codes;
use query::{
    Error, Result,
    definition::{Change, CreateView, Existing, Kind, Statement},
};
use std::sync::Arc;

impl Planner<'_> {
    /// Keeps the servers from rebuilding the readers of a view with the queries that they have had.
    pub(super) fn hold_readers(&mut self, view: &Relation) {
        if outdates_readers(self.committed.objects(), view) {
            let readers = self
                .engine
                .objects()
                .dependents(view.target(), Relation::is_plain);
            self.displaced
                .readers
                .extend(readers.iter().map(|it| it.id));
            self.record_displaced();
        }
    }

    /// Notes the readers of a changed relation that need new queries, and gives the plain ones theirs.
    pub(super) fn hold_misfits(&mut self, changed: &Relation) -> Result<()> {
        let objects = self.engine.objects();
        let changed = Arc::clone(&objects.relations[&changed.id]);
        let readers = objects.dependents(changed.target(), Relation::is_plain);
        let has_plain_readers = readers.iter().any(|it| it.is_plain());

        let mut misfits = Vec::new();
        for reader in readers {
            if self.needs_new_query(&reader)? {
                misfits.push(reader.id);
            }
        }
        if misfits.is_empty() {
            return Ok(());
        }
        self.displaced.readers.extend(misfits);
        self.record_displaced();

        if !has_plain_readers {
            Ok(())
        } else if self.unswapped.contains(&changed.id) {
            self.swap_with_plain_views(&changed)
        } else {
            self.replace_plain_views()
        }
    }

    /// A statement that cannot run yet, or has a mistake, is left to its turn.
    fn replace_plain_views(&mut self) -> Result<()> {
        for (text, create) in self.later_plain_views() {
            if let Some(view) = self.successor_of(&self.engine, &create)?
                && !self.reads_unswapped(&view.query)
                && self.edit(&text, Change::CreateView(create)).is_ok()
            {
                self.note(Verb::Change, &label_of(&view), None);
            }
        }
        Ok(())
    }

    fn swap_with_plain_views(&mut self, input: &Relation) -> Result<()> {
        let mut engine = Arc::clone(&self.engine);
        for (_, create) in self.later_plain_views() {
            let Some(new) = self.successor_of(&engine, &create)? else {
                continue;
            };

            // Any other input could be gone by then, which would keep the swap from ever happening.
            let old = &engine.objects().relations[&new.id];
            let is_known = |input: &Input| old.inputs().any(|it| it.target == input.target);
            if new.inputs().all(is_known) {
                self.displaced.successors.push(Successor {
                    view: new.id,
                    query: new.query.clone(),
                    replaced_text: old.query.text.clone(),
                    input: input.id,
                    input_text: input.query.text.clone(),
                });
                engine = with_view(engine, new)?;
            }
        }

        self.record_displaced();
        self.commit_swaps();
        self.displaced.successors.clear();
        self.record_displaced();
        Ok(())
    }

    /// Returns a plain view that needs a new query with that of its statement, if that is valid yet.
    fn successor_of(&self, engine: &Arc<Engine>, create: &CreateView) -> Result<Option<Relation>> {
        let old = engine
            .find_relation(&create.name, &self.client.state.search_path())
            .filter(|it| it.is_plain() && !it.is_in_both_dialects)
            .filter(|it| self.displaced.readers.contains(&it.id));
        let Some(old) = old else {
            return Ok(None);
        };

        let scope = self.client.scope_of(Arc::clone(engine))?;
        let editor = Editor::new(&scope)?;
        if editor.require_manager(old).is_err() || !editor.needs_new_query(old) {
            return Ok(None);
        }
        Ok(editor.new_view(create).ok().map(|new| Relation {
            query: new.query,
            ..Relation::clone(old)
        }))
    }

    /// Returns the later statements of plain views, up to one that may change what they mean.
    fn later_plain_views(&self) -> Vec<(String, CreateView)> {
        let mut found = Vec::new();
        for piece in self.rest.iter().take_while(|it| zone_of(it).is_none()) {
            let Ok(Route::Postgres(PostgresStatement::Definition(request))) = self.route(piece)
            else {
                break;
            };
            if let Statement::Change(change) = &request.statement
                && let Change::CreateView(create) = &**change
                && create.kind == Kind::View
            {
                let create = CreateView {
                    existing: Existing::Replace,
                    ..create.clone()
                };
                found.push((request.text.clone(), create));
            }
        }
        found
    }

    /// Commits the edits so far, and waits until their replacements have taken their places.
    pub(super) fn commit_swaps(&mut self) {
        self.push(Action::Commit);
        self.unswapped.clear();
    }

    /// Whether a reader still has a query that an earlier statement has made unfit.
    pub(super) fn awaits_new_query(&self, reader: &Relation) -> Result<bool> {
        Ok(self.displaced.readers.contains(&reader.id) && self.needs_new_query(reader)?)
    }

    fn needs_new_query(&self, reader: &Relation) -> Result<bool> {
        let scope = self.scope()?;
        Ok(Editor::new(&scope)?.needs_new_query(reader))
    }

    fn held_readers(&self) -> impl Iterator<Item = &Arc<Relation>> {
        let ids = self.displaced.readers.iter();
        ids.filter_map(|id| self.engine.objects().relations.get(id))
    }

    /// Checks that the statements so far leave no reader with a query that does not fit.
    pub(super) fn check_readers_fit(&self) -> Result<()> {
        for reader in self.held_readers() {
            if self.awaits_new_query(reader)? {
                return Err(undeclared_reader(&label_of(reader)));
            }
        }
        Ok(())
    }

    /// Checks that the file leaves no reader behind that does not fit the views below it.
    pub(super) fn check_readers_follow(&self) -> Result<()> {
        self.check_readers_fit()?;
        for reader in self.held_readers() {
            if self.engine.objects().is_paused(reader) {
                return Err(undeclared_reader(&label_of(reader)));
            }
            follow_types(&self.client, &self.engine, reader.id)?;
        }
        Ok(())
    }
}

pub(super) fn undeclared_reader(label: &str) -> Error {
    let message = format!(
        "the {label} does not fit the new columns of what it reads, and the file does not declare \
         it afterwards"
    );
    Error::new(codes::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .with_hint("Add it to the file, prune or drop it, or add columns only at the end.")
}
