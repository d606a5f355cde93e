//! Lets a sink of events that has got another name in the file go on at its position.
use super::{Planner, Verb, label_of, objects::qualified};
use crate::routing::Route;
use postgres_wire::codes;
use query::{
    Error, Result,
    definition::{Change, CreateSink, Name, Statement},
};
use sql_catalog::catalog::relation::Relation;
use sql_statements::statements::{editor::Editor, request::PostgresStatement};
use std::sync::Arc;

impl Planner<'_> {
    /// Drops the sink that a new one succeeds, in the command that creates the new one.
    pub(super) fn drop_renamed_sink(&mut self, create: &CreateSink) -> Result<()> {
        let name = qualified(&create.name);
        let objects = self.engine.objects();
        if objects.find_sink_view(&name, &[]).is_some() || objects.find_sink(&name, &[]).is_some() {
            return Ok(());
        }

        for old in self.abandoned_sinks() {
            if !Editor::new(&self.scope()?)?.would_succeed(create, &old)? {
                continue;
            }

            let label = label_of(&old);
            if !self.request.prune {
                let message = format!(
                    "the {label} has left the file, and writes the same events to the same target"
                );
                return Err(Error::new(codes::DUPLICATE_TABLE, message).with_hint(
                    "With --prune, the new sink takes its place and repeats no event.",
                ));
            }
            self.edit_by(&format!("DROP SINK {}", old.full_name()))?;
            self.note(Verb::Drop, &label, None);
            break;
        }
        Ok(())
    }

    /// Returns the sinks of events that the file has had, and that none of its statements declares.
    fn abandoned_sinks(&self) -> Vec<Arc<Relation>> {
        let is_abandoned = |view: &&Arc<Relation>| {
            let label = label_of(view);
            // The successor of an earlier statement has its id, but another name.
            let present = self.engine.objects().relations.get(&view.id);
            self.stored.members.iter().any(|it| it.label == label)
                && self.members.iter().all(|it| it.label != label)
                && present.is_some_and(|it| it.full_name() == view.full_name())
        };
        let relations = self.committed.objects().relations.values();
        let sinks = relations.filter(|it| it.is_unlisted() && it.emits());

        let mut sinks = Vec::from_iter(sinks.filter(is_abandoned).cloned());
        if !sinks.is_empty() {
            let later = self.later_sinks();
            sinks.retain(|it| !later.contains(&it.full_name()));
        }
        sinks
    }

    fn later_sinks(&self) -> Vec<Name> {
        let mut names = Vec::new();
        for piece in self.rest {
            if let Ok(Route::Postgres(PostgresStatement::Definition(request))) = self.route(piece)
                && let Statement::Change(change) = &request.statement
                && let Change::CreateSink(create) = &**change
            {
                names.push(qualified(&create.name));
            }
        }
        names
    }
}
