//! The page at the server's address, which is the first of a console: its files, and what its
//! editor asks while somebody types.
//!
//! Everything else the page asks of ksqlDB's interface in [`rest`](crate::rest), like any other
//! client.
mod check;
mod files;

pub(crate) use files::home;

use super::{RestResult, Statements, body};
use crate::server::Server;
use axum::{Json, body::Bytes, http::HeaderMap};
use check::CheckResult;
use ksql::{request::statement::KsqlText, rights::checks::visible_names};
use ksql_plan::{functions::Functions, text};
use serde_json::{Value, json};
use std::{collections::BTreeSet, sync::Arc};
use web::{Need, Routes};

pub(crate) fn add_routes(routes: Routes<Server>) -> Routes<Server> {
    routes
        .get("/console/{*path}", Need::Login, files::file)
        .post("/console/check", Need::Login, check)
        .post("/console/complete", Need::Login, complete)
}

/// Validates statements without running them, and says where a mistake is. ksqlDB's own responses
/// do not.
async fn check(server: Server, headers: HeaderMap, bytes: Bytes) -> RestResult<Json<Value>> {
    let request: Statements = body(&headers, &bytes)?;
    server.components.commands.ready().await?;

    // At an editor, the last semicolon may be missing.
    let complete = format!("{}\n;", request.ksql);

    // Only a dry run finds the topics behind the names. If the caller lacks a right on one, the
    // next run passes over it.
    let mut denied = BTreeSet::new();
    let checked = loop {
        let mut dry_run = server
            .components
            .validator
            .dry_run(&server.access, request.session())
            .await?;
        let script = request.ksql.clone();
        let pieces = Vec::from_iter(
            text::split(&complete)
                .statements
                .into_iter()
                .map(KsqlText::new),
        );
        dry_run.declarations = server
            .components
            .inference
            .declarations(&server.access, &pieces, &dry_run.session)
            .await?;
        dry_run.denied.clone_from(&denied);

        let (checked, assumed) = server
            .components
            .user_limits
            .compute(&server.access, move || {
                (check::check(&script, &mut dry_run), dry_run.assumed)
            })
            .await?;
        let missing = server
            .access
            .missing_rights(
                assumed
                    .into_iter()
                    .filter(|right| !denied.contains(right))
                    .collect(),
            )
            .await?;

        if missing.is_empty() {
            break checked;
        }
        denied.extend(missing);
    };
    Ok(Json(
        json!({ "statements": check_adhoc_queries(&server, checked).await }),
    ))
}

/// Plans the queries of PostgreSQL's dialect, and ends the list at its first mistake.
async fn check_adhoc_queries(server: &Server, mut checked: Vec<CheckResult>) -> Vec<CheckResult> {
    for (index, result) in checked.iter_mut().enumerate() {
        let Some(adhoc) = &result.adhoc else {
            continue;
        };

        let planned = server.components.entrance.check_adhoc(
            &server.access,
            &adhoc.query,
            &adhoc.session,
            Arc::clone(&adhoc.engine),
        );
        let Err(error) = planned.await else {
            continue;
        };

        result.problem = Some(adhoc.problem(&error));
        checked.truncate(index + 1);
        break;
    }
    checked
}

/// Completes the word at the end of a text: how many of its characters are typed, and the
/// candidates.
async fn complete(server: Server, headers: HeaderMap, bytes: Bytes) -> RestResult<Json<Value>> {
    let request: Statements = body(&headers, &bytes)?;
    let names = visible_names(&server.access).await?;
    let functions: Vec<String> = Functions::built_in()
        .iter()
        .map(|function| function.name.to_uppercase())
        .collect();
    let functions: Vec<&str> = functions.iter().map(String::as_str).collect();
    let (start, words) = text::complete(&request.ksql, &names, &functions);
    // A word that can be completed is ASCII, so bytes are characters.
    Ok(Json(
        json!({ "length": request.ksql.len() - start, "words": words }),
    ))
}

#[cfg(test)]
mod tests;
