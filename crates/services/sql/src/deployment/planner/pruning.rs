//! Plans what becomes of the objects that have left the file.
use super::{Action, Planner, Verb, label_of, readers::undeclared_reader};
use crate::{deployment::file::located, export::in_ksql::inserts};
use ksql::state::KsqlEngine;
use ksql_plan::text::quoted;
use query::{
    Result, SqlState,
    definition::{Kind, Name},
};
use sql_catalog::{
    catalog::{
        deployments::{Member, Removal},
        relation::Relation,
    },
    engine::Engine,
};
use std::sync::Arc;

impl Planner<'_> {
    pub(super) fn prune(&mut self) -> Result<()> {
        let mut surplus = self.surplus();
        if !self.request.prune {
            self.check_nothing_vanishes(&[])?;
            return self.keep(surplus);
        }
        self.check_nothing_vanishes(&surplus)?;

        // A view reads its old inputs until its replacement has taken over.
        if !self.unswapped.is_empty() && !surplus.is_empty() {
            self.push(Action::Commit);
        }

        // They may be of several versions of the file, so each round drops those that nothing reads.
        surplus.reverse();
        loop {
            let count = surplus.len();
            let mut first_error = None;
            surplus.retain(|member| {
                let Err(error) = self.drop_member(member) else {
                    return false;
                };
                first_error.get_or_insert(located(&error, &self.place));
                true
            });
            if surplus.len() == count {
                return first_error.map_or(Ok(()), Err);
            }
        }
    }

    /// Leaves out what has moved to another deployment.
    fn surplus(&self) -> Vec<Member> {
        let has_moved = |removal: &Removal| {
            self.engine
                .objects()
                .deployments
                .iter()
                .any(|(name, other)| *name != self.request.name && other.member(removal).is_some())
        };
        let members = self.stored.members.iter();
        members
            .filter(|it| !self.is_declared(&it.removal) && !has_moved(&it.removal))
            .cloned()
            .collect()
    }

    /// Lets those stay members that still exist, which an attempt to drop each one shows.
    fn keep(&mut self, surplus: Vec<Member>) -> Result<()> {
        let engine = Arc::clone(&self.engine);
        let steps = self.plan.steps.len();
        for member in surplus {
            self.client.control.check()?;
            let exists = self.remove(&member.removal).unwrap_or(true);
            self.engine = Arc::clone(&engine);
            self.plan.steps.truncate(steps);

            if exists {
                self.warn_of_surplus(&member.label);
                self.members.push(member);
            }
        }
        while self.client.control.warnings.pop().is_some() {}
        Ok(())
    }

    pub(super) fn warn_of_surplus(&mut self, label: &str) {
        self.plan.report.warn(format!(
            "the file no longer has the {label}, which stays; `mainstem sql apply --prune` drops it"
        ));
    }

    fn drop_member(&mut self, member: &Member) -> Result<()> {
        self.place = format!("cannot prune the {}", member.label);
        let before = Arc::clone(&self.engine);
        if self.remove(&member.removal)? {
            let loss = self.loss_since(&before)?;
            self.note(Verb::Drop, &member.label, loss);
        }
        Ok(())
    }

    /// Returns whether the object has existed.
    fn remove(&mut self, removal: &Removal) -> Result<bool> {
        const GONE: [SqlState; 3] = [
            SqlState::UNDEFINED_TABLE,
            SqlState::INVALID_SCHEMA_NAME,
            SqlState::WRONG_OBJECT_TYPE,
        ];

        match removal {
            Removal::Postgres(statement) => match self.edit_by(statement) {
                Err(error) if GONE.contains(&error.code()) => Ok(false),
                outcome => outcome,
            },
            Removal::Ksql(statement) => self.command(statement),
            Removal::Insert(text) => {
                let is_rebuilt = |id: &str| {
                    self.engine
                        .ksql()
                        .rebuilds()
                        .any(|it| it.old.query_id == id)
                };
                match inserts(&self.engine)
                    .into_iter()
                    .find(|(id, known)| known == text && !is_rebuilt(id))
                {
                    Some((id, _)) => self.command(&format!("TERMINATE {};", quoted(&id))),
                    None => Ok(false),
                }
            }
        }
    }

    fn loss_since(&self, before: &Engine) -> Result<Option<String>> {
        let mut ended = before
            .ksql()
            .queries()
            .filter(|(id, _)| self.engine.ksql().queries().all(|(known, _)| known != *id));
        if ended.any(|(_, query)| query.plan.physical_plan.has_state()) {
            return Ok(Some("the state of its query is deleted".to_owned()));
        }

        let dropped = before
            .objects()
            .relations
            .values()
            .find(|it| !self.engine.objects().relations.contains_key(&it.id));
        let committed = dropped.and_then(|it| self.committed.objects().relations.get(&it.id));
        committed.map_or(Ok(None), |it| self.loss_of(it))
    }

    fn loss_of(&self, view: &Relation) -> Result<Option<String>> {
        match view.definition() {
            _ if view.keyword() == Kind::Table => Ok(Some("its rows are deleted".to_owned())),
            Some(running) => self
                .client
                .control
                .wait(Box::pin(self.client.view_creator().sole_history(running)))?,
            None => Ok(None),
        }
    }

    /// Checks that each reader which had to make way for a change is there again, or may be pruned.
    pub(super) fn check_nothing_vanishes(&mut self, prunable: &[Member]) -> Result<()> {
        let before = self.committed.objects();
        let after = self.engine.objects();
        let mut vanished = Vec::new();
        for view in before.relations.values().filter(|it| !it.is_captured()) {
            if after.relation(&view.schema, &view.name).is_none()
                && !(view.is_unlisted() && after.find_sink(&view.full_name(), &[]).is_some())
                // A renamed sink keeps its id, and loses nothing.
                && !(view.is_unlisted() && after.relations.contains_key(&view.id))
                && !self.engine.is_declared(&view.ksql_name())
            {
                vanished.push((label_of(view), self.loss_of(view)?));
            }
        }
        for sink in before.sinks().filter(|it| it.own_view().is_none()) {
            let name = Name {
                schema: Some(sink.schema.clone()),
                name: sink.name.clone(),
            };
            if after.find_sink(&name, &[]).is_none() {
                vanished.push((format!("sink {name}"), None));
            }
        }

        for (label, loss) in vanished {
            if prunable.iter().all(|it| it.label != label) {
                return Err(undeclared_reader(&label));
            }
            self.note(Verb::Drop, &label, loss);
        }
        Ok(())
    }
}
