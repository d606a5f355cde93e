//! Runs `DELETE` on a materialized view, which removes groups of events from its state.
//!
//! It is for erasure: nothing else takes back what a view has computed from events. The events stay
//! in their topics, and a later event starts its group anew. From then on, a rebuild counts as a loss
//! of the view's history, because it would read those events again.
use super::scope::Scope;
use crate::adhoc::user_commits::Changed;
use incremental::{GroupDeletion, Undeletable};
use postgres_wire::{WriteRequest, codes};
use query::{
    Error, Result, SqlState, Table,
    algebra::{Expression, RowEvaluator},
    write::{Write, WriteResult},
};
use sql_catalog::{
    catalog::{definition::Definition, relation::Relation},
    engine::object_changes::Edit,
};
use sql_runtime::commands::objects;
use web::Operation;

pub(super) fn view_of<'a>(scope: &'a Scope<'_>, table: &Table) -> Option<&'a Relation> {
    let view = scope.execution.view_of(table)?;
    (view.is_materialized_view() && !view.has_retention()).then_some(view)
}

/// Nothing could take the statement back, so it cannot be part of a transaction.
pub(super) fn check(request: &WriteRequest<'_, '_>) -> Result<()> {
    if request.transaction_start_micros.is_some() {
        let message = "a materialized view takes DELETE only outside a transaction";
        return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("Send DELETE alone, with autocommit."));
    }
    Ok(())
}

/// Its count is that of the rows which a `SELECT` with the same condition would have returned.
pub(super) fn run(
    scope: &Scope<'_>,
    view: &Relation,
    write: &Write,
    request: &WriteRequest<'_, '_>,
) -> Result<WriteResult> {
    let definition = view
        .definition()
        .expect("only a transaction block has new views");
    check_rights(scope, view, definition)?;

    let options = scope.context.options();
    let parameters = (request.parameters)()
        .next()
        .transpose()?
        .unwrap_or_default();
    let condition =
        Expression::of_deletion(request.text, write, &parameters, &*scope.context, &options)?;
    definition
        .plan
        .check_deletion(&condition)
        .map_err(|reason| refusal(view, &reason))?;

    let groups = GroupDeletion {
        condition,
        zone: options.zone,
    };
    let count = delete(scope, view, definition, &groups)?;

    // The views above must lack the rows too, when this user reads them.
    let user = scope.client.access.caller.principal();
    let commits = &scope.client.runner.user_commits;
    commits.note_commit(user, [Changed::View(view.id)]);

    warn_of_other_copies(scope, definition, &groups);
    Ok(WriteResult {
        count,
        rows: Vec::new(),
    })
}

/// The deletion is as final as a `DROP`, so it takes the owner, and no grant or ACL alone.
fn check_rights(scope: &Scope<'_>, view: &Relation, definition: &Definition) -> Result<()> {
    let execution = &scope.execution;
    if !execution.roles()?.manages(scope.objects(), view) {
        let message = format!("must be owner of materialized view {}", view.name);
        return Err(Error::new(codes::INSUFFICIENT_PRIVILEGE, message));
    }

    let mut rights = execution.rights_to_read_view(view)?;
    rights.push(Operation::Write.on_topic(&definition.topic));
    execution.require(rights)
}

/// Stores that the view has forgotten groups, so that no later edit brings them back unasked. This
/// precedes the request, because the statement can be interrupted. The command has no value of the
/// condition.
fn note_deletion(scope: &Scope<'_>, view: &Relation) -> Result<()> {
    let mut noted = view.clone();
    let running = noted.generations_mut().and_then(|it| it.current.as_mut());
    let Some(running) = running.filter(|it| !it.history.has_deleted_groups) else {
        return Ok(());
    };
    running.history.has_deleted_groups = true;

    let mut after = scope.objects().clone();
    after.put(noted);
    let summary = format!("-- Groups are deleted from {}", view.full_name());
    let edits = [Edit::new(&summary, scope.objects(), &after)];

    let client = scope.client;
    let service = &client.service;
    let write = objects::commit(&service.engine, &service.commands, &edits);
    client.control.wait(write)?.or_else(|error| {
        // Another session's first deletion has made the same change.
        let engine = client.engine();
        let present = engine.objects().relations.get(&view.id);
        let is_noted = present.is_some_and(|it| it.definition().is_some_and(has_deleted_groups));
        if is_noted { Ok(()) } else { Err(error) }
    })
}

fn has_deleted_groups(view: &Definition) -> bool {
    view.history.has_deleted_groups
}

fn delete(
    scope: &Scope<'_>,
    relation: &Relation,
    view: &Definition,
    groups: &GroupDeletion,
) -> Result<u64> {
    let control = &scope.client.control;
    let views = &scope.client.relations.views;

    let mut evaluator = RowEvaluator::new(&scope.context.options());
    let mut matching_rows = || {
        control
            .wait(views.flushed_rows(view))??
            .matching(|mut row| {
                control.check()?;
                evaluator.satisfies(std::slice::from_ref(&groups.condition), &mut row)
            })
    };

    // A condition that fails has deleted nothing, and so must not restrict later edits.
    let mut rows = matching_rows()?;
    let count = rows.count;
    note_deletion(scope, relation)?;

    // A window can close between the reading of the rows and the deletion, so those take two rounds.
    let mut rounds_left = if view.plan.forgets_groups() { 2 } else { 1 };
    loop {
        let outcome = control
            .wait(views.delete_groups(view, groups, &rows))
            .flatten();
        let is_complete = outcome.map_err(|error| {
            error.with_hint("The groups may have been deleted. Run the statement again.")
        })?;

        rounds_left -= u8::from(is_complete);
        if rounds_left == 0 {
            return Ok(count);
        }
        rows = matching_rows()?;
        if rows.count == 0 {
            return Ok(count);
        }
    }
}

fn warn_of_other_copies(scope: &Scope<'_>, view: &Definition, groups: &GroupDeletion) {
    let client = scope.client;
    if view.plan.stores_other_events(&groups.condition) {
        client.warn(
            "the view also stores events for a join or another grouping, which DELETE does not \
             reach; EXPLAIN MATERIALIZED VIEW shows that state",
        );
    }
    if view.history.kept().is_some() {
        client.warn(
            "the history that is kept from before the view was dropped still has these groups; \
             ALTER MATERIALIZED VIEW ... SET (history = 'accept') gives that up",
        );
    }
}

fn refusal(view: &Relation, reason: &Undeletable) -> Error {
    let hint = match reason {
        Undeletable::NoKey(_) => {
            "Use only columns of GROUP BY or DISTINCT ON that the view selects as they are."
        }
        Undeletable::FollowsTable(_) => "Delete the rows there.",
        Undeletable::SeveralGroupings | Undeletable::FinalRows => {
            "Put the GROUP BY of the events into a materialized view of its own, and delete there."
        }
        Undeletable::NoGroups => {
            "To make it forget, drop it with DELETE TOPIC, and create it again."
        }
    };
    let message = format!("cannot delete from {}, because {reason}", view.full_name());
    Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(hint)
}
