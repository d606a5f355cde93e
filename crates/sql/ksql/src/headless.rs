//! Applies the file of statements of a headless server, which has no command topic.

mod earlier_windows;
mod known_queries;

pub use known_queries::transition_topic;

use crate::{
    persistent::{
        guarantee::Guarantees,
        result_retention::{expiry_risk, growth_risk, protect_results},
    },
    planner::{KsqlPlanner, with_clause_notices},
    request::statement::{parse_statement, split_script},
    rights::read_only::check_writable,
    state::{KsqlEngine, Outcome, Response, Write},
    statements::validation::Validator,
};
use known_queries::KnownQueries;
use ksql_plan::text::{Error, Statement};
use sql_catalog::engine::Session;
use sql_runtime::{
    cluster::{interface::BoxFuture, kafka::await_brokers},
    context::{environment::Environment, session_review::log_notice, shared_engine::SharedEngine},
    request::failure::Failure,
    rights::access::Access,
};
use std::sync::Arc;
use tokio::time::Instant;

/// Builds the catalog from a script at each start.
pub struct HeadlessScript {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub guarantees: Arc<Guarantees>,
    pub validator: Arc<Validator>,
}

impl HeadlessScript {
    /// Applies all statements to the engine, and creates their topics. It starts no query.
    ///
    /// Until the deadline, it waits for enough brokers to create a topic.
    pub fn apply<'a>(
        &'a self,
        script: &'a str,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let (known, _) = self.apply_all(script, deadline).await?;
            self.engine.change(|engine| known.begin_rebuilds(engine))?;
            Ok(known.save(&self.environment, deadline).await?)
        })
    }

    /// Returns the commands with which a stored catalog takes over the queries that have run
    /// without one. They keep their ids, and so their offsets and their state.
    pub fn handover<'a>(
        &'a self,
        script: &'a str,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Vec<Write>, Failure>> {
        Box::pin(async move {
            let (known, writes) = self.apply_all(script, deadline).await?;
            if known.has_unfinished_rebuild() {
                return Err(Failure::bad_request(
                    "An edited query has yet to be rebuilt.",
                ));
            }
            Ok(writes)
        })
    }

    async fn apply_all(
        &self,
        script: &str,
        deadline: Instant,
    ) -> Result<(KnownQueries, Vec<Write>), Failure> {
        let access = Access::unrestricted(&self.engine);
        let mut session = Session::default();

        let pieces = split_script(script)?;
        let mut known = KnownQueries::read(&self.environment, &pieces).await?;
        let mut writes = Vec::new();
        for piece in pieces {
            let applied = self.apply_statement(&access, piece, &mut session, &mut known, deadline);
            writes.extend(Box::pin(applied).await?);
        }
        Ok((known, writes))
    }

    async fn apply_statement(
        &self,
        access: &Access,
        piece: &str,
        session: &mut Session,
        known: &mut KnownQueries,
        deadline: Instant,
    ) -> Result<Option<Write>, Failure> {
        let cluster = &*self.environment.cluster;
        let failed = |error: &Error| Failure::statement(piece, error);

        let parsed = parse_statement(&self.engine.current(), piece, session)?;
        if !is_allowed(&parsed.statement) {
            return Err(failed(&Error::new(
                "A server with a file of statements runs only CREATE, INSERT INTO ... SELECT, \
                 SET, UNSET and DEFINE.",
            )));
        }

        let topics = cluster.topics().await?;
        let outcome = self
            .validator
            .prepare(access, parsed.clone(), session, topics.clone())
            .await?;
        let mut write = match outcome.map_err(|error| failed(&error.into()))? {
            Outcome::Write(write) => write,
            Outcome::Response(Response::Warning(warning)) => {
                tracing::warn!("{warning}");
                return Ok(None);
            }
            _ => return Ok(None),
        };

        check_writable(&Outcome::Write(write.clone()), &self.engine.current())
            .map_err(|error| failed(&error))?;
        for notice in with_clause_notices(&parsed.statement, &write) {
            log_notice(&notice);
        }

        let engine = self.engine.current();
        let mut identity = known.identify(&engine, &parsed, &mut write, &topics);
        if let Some(identity) = identity.as_mut() {
            Box::pin(known.rebuild_if_needed(&self.guarantees, identity, &mut write)).await?;
        }

        let window_marker = self
            .keep_earlier_windows(&mut write, &parsed.statement, session, &topics)
            .map_err(|error| failed(&error))?;

        // The cluster tells the retention of a new topic only if it has brokers for all replicas.
        if let Some(topic) = &write.creates {
            await_brokers(cluster, topic, deadline).await;
        }
        if let Some(client) = cluster.client() {
            Box::pin(protect_results(client, &mut write)).await?;
            if let Some(risk) = Box::pin(expiry_risk(client, &write)).await {
                tracing::warn!("{}: {risk}", write.id);
            }
        }
        if let Some(identity) = identity {
            known.continue_query(identity, &mut write);
        }
        if let Some(client) = cluster.client()
            && let Some(risk) = Box::pin(growth_risk(client, &write)).await
        {
            tracing::warn!("{}: {risk}", write.id);
        }
        for warning in KsqlPlanner::new(&engine).warnings(&write) {
            tracing::warn!("{}: {warning}", write.id);
        }

        if let Some(topic) = &write.creates {
            cluster.create_topic(topic).await?;
        }

        // The guarantee comes first: another server would take the marker for a sign that the query
        // has run before.
        self.guarantees
            .choose_headless_guarantee(&mut write, session, &topics, deadline)
            .await?;
        if let Some(marker) = &window_marker {
            cluster.create_topic(marker).await?;
        }

        self.engine.change(|engine| engine.apply_next(&write));
        known.note_applied(&write);
        Ok(Some(*write))
    }
}

fn is_allowed(statement: &Statement) -> bool {
    match statement {
        Statement::CreateSource(_)
        | Statement::CreateAs(_)
        | Statement::CreateType { .. }
        | Statement::InsertInto { .. }
        | Statement::SetProperty { .. }
        | Statement::UnsetProperty(_)
        | Statement::Define { .. }
        | Statement::Undefine(_) => true,
        other => other.as_function_text().is_some() || other.as_view().is_some(),
    }
}
