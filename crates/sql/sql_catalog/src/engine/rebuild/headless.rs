//! Rebuilds on a headless server, whose file has only the new text of a query.
use super::{Phase, Request, TRANSITION, Transition};
use crate::engine::{Command, Engine, Result, settings, stored_settings};
use sql_plan::{
    plan::{Plan, QueryPlan},
    text::Error,
};
use std::sync::Arc;

impl Command {
    /// If the command ends a phase, returns the id of the new query and the next phase. A complete
    /// rebuild has none.
    pub fn next_phase(&self) -> Option<(String, Option<Phase>)> {
        let transition: Transition = serde_json::from_str(&self.stored(TRANSITION)?).ok()?;
        Some((transition.query_id, transition.next))
    }
}

impl Engine {
    /// Puts an old query back in the place of one that the file has created, and begins the rebuild
    /// from one into the other. The commands that end its phases follow, from offset 0 on.
    pub fn rewind_to_rebuild(
        &mut self,
        old: &Command,
        new: &Command,
        request: Request,
    ) -> Result<()> {
        let (old_query, new_id) = (query_of(old)?, &query_of(new)?.query_id);
        self.end(new_id);

        if let Some(Plan {
            ddl_command: Some(ddl),
            ..
        }) = &old.plan
        {
            self.catalogue.swap(ddl);
        }
        self.add_query(old, &Arc::new(old_query.clone()));
        let overrides = stored_settings::query_overrides(&old_query.query_id, old, None);
        self.overrides.insert(old_query.query_id.clone(), overrides);

        self.begin_rebuild(new, request)?;
        let overrides = self.overrides.entry(new_id.clone()).or_default();
        let from_start = [("auto.offset.reset".to_owned(), "earliest".to_owned())];
        settings::override_with(overrides, &from_start.into());
        self.next_offset = 0;
        Ok(())
    }
}

fn query_of(command: &Command) -> Result<&QueryPlan> {
    let query = command.plan.as_ref().and_then(|it| it.query_plan.as_ref());
    query.ok_or_else(|| Error::new("the command starts no query"))
}
