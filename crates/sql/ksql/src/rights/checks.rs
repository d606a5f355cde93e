//! Checks the rights of a request's caller. `required` says which ones are needed.
use super::required;
use crate::state::{KsqlEngine, Outcome, Response};
use ksql_plan::{
    catalogue::Source,
    text::{SourceNames, Statement},
};
use sql_catalog::engine::Engine;
use sql_runtime::{request::failure::Failure, rights::access::Access};
use std::sync::Arc;
use web::Operation;

/// Checks that the caller may do what the engine has planned for a statement.
pub async fn require_outcome(
    access: &Access,
    statement: &Statement,
    outcome: &Outcome,
) -> Result<(), Failure> {
    let engine = access.engine();
    let mut needed = required::of_outcome(&engine, statement, outcome);
    needed.extend(required::of_protection(
        &engine,
        statement,
        outcome,
        access.caller.principal().as_deref(),
    ));
    access.require(needed).await
}

/// Checks that the caller may insert rows into a stream or table.
pub async fn require_insert(access: &Access, target: &str) -> Result<(), Failure> {
    access
        .require(Vec::from_iter(required::on_source(
            &access.engine(),
            Operation::Write,
            target,
        )))
        .await
}

/// Checks that the caller may see the status of a command.
pub async fn require_status(access: &Access, command_id: &str) -> Result<(), Failure> {
    access
        .require(vec![required::of_status(&access.engine(), command_id)])
        .await
}

/// Checks a request of another server for a page of a state store. The caller's credentials
/// come with it.
pub async fn require_stores(access: &Access, query_id: &str) -> Result<(), Failure> {
    access
        .require(required::of_stores(&access.engine(), query_id))
        .await
}

/// Whether other servers would give the caller the pages of a query's state stores.
pub async fn may_read_stores(access: &Access, query_id: &str) -> Result<bool, Failure> {
    if access.caller.is_unrestricted() {
        return Ok(true);
    }

    let rights = required::of_stores(&access.engine(), query_id);
    access.has_all(&rights).await
}

/// Removes from a list what the caller may not see.
pub async fn hide_items(access: &Access, response: &mut Response) -> Result<(), Failure> {
    if access.caller.is_unrestricted() {
        return Ok(());
    }
    let items = required::of_items(&access.engine(), response);
    let mut granted = access.caller.has(&items.concat()).await?.into_iter();

    // Counting takes all answers of an item, so that the next item starts at its own.
    let mut visible = items.iter().map(|rights| {
        granted
            .by_ref()
            .take(rights.len())
            .filter(|has| !has)
            .count()
            == 0
    });
    required::retain_items(response, || visible.next() == Some(true));
    Ok(())
}

/// Returns the streams and tables that the caller may see, with their columns.
pub async fn visible_names(access: &Access) -> Result<Vec<SourceNames>, Failure> {
    let engine = access.engine();
    let mut names = source_names(&engine);
    let right = |source: &SourceNames| {
        required::on_source(&engine, Operation::Describe, &source.name)
            .unwrap_or_else(|| Operation::Describe.on_cluster())
    };
    let rights: Vec<_> = names.iter().map(right).collect();
    let mut visible = access.caller.has(&rights).await?.into_iter();
    names.retain(|_| visible.next() == Some(true));
    Ok(names)
}

/// Returns all streams and tables with their columns, as completion takes them.
pub fn source_names(engine: &Engine) -> Vec<SourceNames> {
    let names = |source: &Arc<Source>| SourceNames {
        name: source.name.clone(),
        columns: source.schema.0.iter().map(|it| it.name.clone()).collect(),
    };
    engine.ksql().catalogue().sources().map(names).collect()
}
