//! Runs the statements of a request, other than SELECT and PRINT.
//!
//! They are validated on a copy of the engine first, so a request with a mistake changes nothing.
//! What must change is written into the command topic, and the response waits until this server has
//! read it there, as all others do. If another server's command came first, the statement is
//! planned again.
use super::{
    deletion::Deletions,
    external::ExternalRequests,
    inserts::Inserts,
    validation::{ScriptEffect, Validator},
    writer::{CommandWriter, PlannedCommand},
};
use crate::{
    persistent::statistics::Statistics,
    request::{failure::ExecutionError, reply::StatementResponse, statement::KsqlText},
    rights::checks::{hide_items, require_outcome},
    state::{Outcome, Response},
};
use ksql_plan::text::{self, ParsedStatement};
use sql_catalog::engine::{Session, Topics};
use sql_runtime::{
    cluster::interface::BoxFuture,
    commands::log::CommandLog,
    context::{environment::Environment, shared_engine::SharedEngine},
    rights::access::Access,
};
use std::sync::Arc;

/// Carries out what the engine has planned for each statement of a script.
pub struct Executor {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub statistics: Statistics,
    pub commands: Arc<CommandLog>,
    pub validator: Arc<Validator>,
    pub writer: CommandWriter,
    pub inserts: Arc<Inserts>,
    pub deletions: Deletions,
    pub external: ExternalRequests,
}

impl Executor {
    /// Validates all statements, and then runs them in order.
    pub fn run_pieces<'a>(
        &'a self,
        access: &'a Access,
        pieces: &'a [KsqlText<'_>],
        session: &'a mut Session,
    ) -> BoxFuture<'a, Result<Vec<StatementResponse>, ExecutionError>> {
        Box::pin(async move {
            let effect = self
                .validator
                .validate(access, pieces, session.clone())
                .await?;

            // Only the scripts that write commands wait for each other.
            let (_writing, mut topics) = match effect {
                ScriptEffect::WritesCommands => {
                    (Some(self.commands.lock_for_writing().await), None)
                }
                ScriptEffect::KeepsCatalog { topics } => (None, Some(topics)),
            };

            let mut responses = Vec::new();

            for piece in pieces {
                let parsed = match piece.parse(&self.engine.current(), session) {
                    Ok(parsed) => parsed,
                    Err(error) => return Err(ExecutionError { responses, ..error }),
                };
                match self
                    .run_statement(access, piece.text, &parsed, session, &mut topics)
                    .await
                {
                    Ok(response) => {
                        // A new stream changes the catalogue, although it needs only Read on its topic.
                        let is_command = response
                            .as_ref()
                            .is_some_and(|it| matches!(it.response, Response::Command { .. }));
                        access
                            .caller
                            .audit_step(is_command, || audit_detail(piece.text, &parsed));
                        responses.extend(response);
                    }
                    Err(error) => return Err(ExecutionError { responses, ..error }),
                }
            }
            Ok(responses)
        })
    }

    /// Plans and runs one statement. `known` caches the cluster's topics between the statements
    /// that cannot have changed them.
    async fn run_statement(
        &self,
        access: &Access,
        piece: &str,
        parsed: &ParsedStatement,
        session: &mut Session,
        known: &mut Option<Topics>,
    ) -> Result<Option<StatementResponse>, ExecutionError> {
        // A statement that is planned again finds the topic of its first attempt.
        let mut creates_sink = false;
        loop {
            let topics = match known.take() {
                Some(topics) => topics,
                None => self.environment.cluster.topics().await?,
            };
            let next_offset = self.engine.current().next_offset();
            let outcome = self
                .validator
                .prepare(access, parsed.clone(), session, topics.clone())
                .await?;
            let outcome = outcome.map_err(|error| ExecutionError::rejected(piece, error))?;

            // Since the dry run, a name may have come to mean another topic.
            require_outcome(access, &parsed.statement, &outcome).await?;
            let warning = Box::pin(self.deletions.delete_stray_rows(
                access,
                &parsed.statement,
                &outcome,
            ))
            .await?;
            let warning = warning.map(|warning| StatementResponse::new(&parsed.text, warning));
            let response = match outcome {
                Outcome::Response(mut response) => {
                    hide_items(access, &mut response).await?;
                    self.statistics.add_statistics(access, &mut response).await;
                    Box::pin(self.statistics.hide_errors(access, &mut response)).await?;
                    Some(StatementResponse::new(&parsed.text, response))
                }
                Outcome::SessionChanged => None,
                Outcome::Insert(record) => {
                    self.environment.cluster.write(record).await?;
                    warning
                }
                Outcome::InsertAll(records) => {
                    self.inserts.write_all(records).await?;
                    warning
                }
                Outcome::Write(write) => {
                    creates_sink |= write.query().is_some() && write.creates.is_some();
                    let command = PlannedCommand {
                        text: piece,
                        statement: &parsed.statement,
                        write,
                        next_offset,
                        creates_sink,
                    };

                    match self.writer.submit(access, command, session).await? {
                        Some(response) => return Ok(Some(response)),
                        // Another server's command came first.
                        None => continue,
                    }
                }
                Outcome::External(request) => {
                    let mut response = self
                        .external
                        .run_external(access, piece, request, &topics)
                        .await?;
                    hide_items(access, &mut response).await?;
                    return Ok(Some(StatementResponse::new(piece, response)));
                }
            };
            *known = Some(topics);
            return Ok(response);
        }
    }
}

/// Returns a statement without the literals that can be secret. The name of an owner is not.
fn audit_detail(piece: &str, parsed: &ParsedStatement) -> String {
    match parsed.statement.as_owner_change() {
        Some((id, owner)) => format!("ALTER QUERY {id} OWNER TO '{owner}';"),
        None => text::without_literals(piece),
    }
}
