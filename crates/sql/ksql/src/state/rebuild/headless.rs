//! Rebuilds on a headless server, whose file has only the new text of a query.
use super::{Phase, Request, TRANSITION, Transition};
use crate::state::{Command, KsqlState, Result};
use ksql_plan::{
    plan::{Plan, QueryPlan},
    text::Error,
};
use sql_catalog::engine::{Engine, settings, stored_settings};
use std::sync::Arc;

impl Command {
    /// If the command ends a phase, returns the id of the new query and the next phase. A complete
    /// rebuild has none.
    pub fn next_phase(&self) -> Option<(String, Option<Phase>)> {
        let transition: Transition = serde_json::from_str(&self.stored(TRANSITION)?).ok()?;
        Some((transition.query_id, transition.next))
    }
}

/// Puts an old query back in the place of one that the file has created, and begins the rebuild
/// from one into the other. The commands that end its phases follow, from offset 0 on.
pub fn rewind_to_rebuild(
    engine: &mut Engine,
    old: &Command,
    new: &Command,
    request: Request,
) -> Result<()> {
    let old_query = query_of(old)?;
    let new_id = &query_of(new)?.query_id;

    let (catalog, state) = engine.parts_mut::<KsqlState>();
    state.end(new_id);

    if let Some(Plan {
        ddl_command: Some(ddl),
        ..
    }) = &old.plan
    {
        state.catalogue.swap(ddl);
    }
    state.add_query(old, &Arc::new(old_query.clone()));
    let overrides = stored_settings::query_overrides(&old_query.query_id, old, None);
    state
        .overrides
        .insert(old_query.query_id.clone(), overrides);

    state.begin_rebuild(new, request)?;
    let overrides = state.overrides.entry(new_id.clone()).or_default();
    let from_start = [("auto.offset.reset".to_owned(), "earliest".to_owned())];
    settings::override_with(overrides, &from_start.into());
    catalog.rewind();
    Ok(())
}

fn query_of(command: &Command) -> Result<&QueryPlan> {
    let query = command.plan.as_ref().and_then(|it| it.query_plan.as_ref());
    query.ok_or_else(|| Error::new("the command starts no query"))
}
