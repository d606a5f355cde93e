//! A server for SQL: the [`Engine`](sql_catalog::engine::Engine) with a cluster around it.
//!
//! [`Server`] only passes calls on to the layers below it, which the [crate's page](crate) lists.
//!
//! The cluster and the queries are behind the traits [`Cluster`] and [`Queries`]: [`KafkaCluster`]
//! and [`Applications`] in production, and [`MemoryCluster`] in tests, which is both.

mod background;
mod command_topic;
mod components;
pub(crate) mod entrance;
mod follower;
pub(crate) mod grant_expiry;
mod info;
mod metrics;
mod registration;
mod restores;
mod rollout;
mod script_tests;
mod startup;

pub use crate::routing::{Endpoint, endpoint_of, is_write};
pub use ksql::request::{
    failure::ExecutionError,
    reply::{Item, Rows, StatementResponse},
    statement::is_adhoc_query,
};
pub use ksql::{
    persistent::{
        applications::{Applications, Queries, QueryChange},
        memory::MemoryCluster,
    },
    runner::Runner,
};
pub use ksql_topology::topology::Host;
pub use sql_catalog::engine::{client_config, review_settings};
pub use sql_runtime::{
    cluster::{
        interface::{
            BoxFuture, Cluster, ClusterError, CommandWrite, Read, Reader, Replay, StartAt,
            TopicRecord,
        },
        kafka::KafkaCluster,
    },
    context::environment::open_security,
    request::{
        failure::{Failure, FailureKind},
        reply::Warnings,
    },
};

use components::Components;
use config::policy::Notice;
use ksql::{entities::render, reading::transient::SelectOptions, rights::checks::source_names};
use ksql_plan::text::SourceNames;
use serde_json::Value;
use sql_catalog::engine::Session;
use sql_runtime::{
    context::{
        environment::{self, Environment},
        session_review::log_notice,
    },
    request::dialect::Dialect,
    rights::access::Access,
};
use startup::{start_headless, start_interactive};
use std::{collections::BTreeMap, fmt, sync::Arc};

/// What a server needs to run.
#[derive(Clone, Debug)]
pub struct Parts {
    /// The Kafka cluster.
    pub cluster: Arc<dyn Cluster>,
    /// Runs the persistent queries.
    pub queries: Arc<dyn Queries>,
    /// The clock, the processing log and the schema registry.
    pub host: Arc<Host>,
    /// By ksqlDB's names.
    pub settings: BTreeMap<String, String>,
}

/// A handle on a running server. Copies are the same server. Those of the REST API have the rights
/// of their caller.
#[derive(Clone)]
pub struct Server {
    pub(crate) components: Arc<Components>,
    /// The caller for whom this handle acts.
    pub(crate) access: Access,
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server")
            .field("commands", &self.components.commands.topic())
            .finish_non_exhaustive()
    }
}

impl Server {
    /// Starts a server. It serves requests as soon as it has read all commands.
    ///
    /// Fails if a setting is refused, and logs the settings that have no effect.
    pub async fn start(parts: Parts) -> Result<Self, ClusterError> {
        Self::start_with(parts, None, |notice| log_notice(&notice))
            .await
            .map_err(|failure| ClusterError(failure.message))
    }

    /// Starts a server that runs the statements of a text and takes no others.
    ///
    /// All servers with the same text run the same queries. They store a catalog only if the text
    /// has more than ksqlDB's streams, tables and queries.
    pub async fn headless(parts: Parts, statements: &str) -> Result<Self, Failure> {
        Self::start_with(parts, Some(statements), |notice| log_notice(&notice)).await
    }

    /// Like [`Server::start`], or with statements like [`Server::headless`], but hands the server's
    /// settings that have no effect to `on_notice` instead of logging them. A refused setting fails
    /// with [`FailureKind::BadRequest`].
    pub async fn start_with(
        parts: Parts,
        statements: Option<&str>,
        on_notice: impl FnMut(Notice),
    ) -> Result<Self, Failure> {
        match review_settings(&parts.settings) {
            Ok(notices) => notices.into_iter().for_each(on_notice),
            Err(refusals) => return Err(Failure::bad_request(refusals.to_string())),
        }

        let clock = Arc::clone(&parts.host);
        let host = environment::Host {
            now: Box::new(move || (clock.now)()),
            registry: parts.host.registry.clone(),
        };
        let environment = Environment::new(parts.cluster, host, parts.settings);
        if let Err(error) = environment.secret_keys.active() {
            return Err(Failure::bad_request(error.to_string()));
        }

        let components = match statements {
            Some(script) => start_headless(environment, parts.host, parts.queries, script).await?,
            None => start_interactive(environment, parts.host, parts.queries).await?,
        };

        Ok(Self {
            access: Access::unrestricted(&components.engine),
            components: Arc::new(components),
        })
    }

    /// Stops the persistent queries of this server in good order, for its shutdown.
    pub async fn stop_queries(&self) {
        if let Some(rollout) = &self.components.rollout {
            rollout.stop().await;
        }

        let left = async {
            if let Some(registration) = &self.components.registration {
                registration.stop().await;
            }
        };
        if let Some(applications) = self.components.queries.applications() {
            tokio::join!(
                applications.close(),
                self.components.materialized.close(),
                left
            );
        }
    }

    /// Runs statements in order, and returns the responses of those that have one.
    ///
    /// All statements are validated before the first one runs.
    pub async fn run_statements(
        &self,
        statements: &str,
        session: &mut Session,
    ) -> Result<Vec<StatementResponse>, ExecutionError> {
        let reply = self
            .components
            .entrance
            .run_script(&self.access, statements, session, Dialect::Ksql)
            .await?;
        Ok(reply.content)
    }

    /// Like [`Server::run_statements`], but returns the responses as ksqlDB's JSON.
    pub async fn execute(
        &self,
        statements: &str,
        session: &mut Session,
    ) -> Result<Vec<Value>, Failure> {
        self.execute_in(Dialect::Ksql, statements, session).await
    }

    /// The same with the dialect of CREATE VIEW for a session that has chosen none.
    pub(crate) async fn execute_in(
        &self,
        dialect: Dialect,
        statements: &str,
        session: &mut Session,
    ) -> Result<Vec<Value>, Failure> {
        match self
            .components
            .entrance
            .run_script(&self.access, statements, session, dialect)
            .await
        {
            Ok(reply) => Ok(reply.content.iter().map(render).collect()),
            Err(error) => Err(Failure {
                entities: error.responses.iter().map(render).collect(),
                ..error.failure
            }),
        }
    }

    /// Runs a SELECT or PRINT.
    pub async fn select(&self, statement: &str, session: &Session) -> Result<Rows, Failure> {
        Ok(self.select_with_warnings(statement, session).await?.0)
    }

    /// Like [`Server::select`], with warnings about what the rows leave out. All of them are there
    /// when the rows have ended.
    pub async fn select_with_warnings(
        &self,
        statement: &str,
        session: &Session,
    ) -> Result<(Rows, Warnings), Failure> {
        let reply = self
            .components
            .entrance
            .select(&self.access, statement, session, &SelectOptions::default())
            .await?;
        Ok((reply.content, reply.warnings))
    }

    /// Writes a row that a client sends as a JSON object with a field for each column.
    pub async fn insert(&self, target: &str, row: &str) -> Result<(), Failure> {
        self.components
            .inserts
            .insert(&self.access, target, row)
            .await
    }

    /// Ends a SELECT. Returns false if there is none with this id.
    pub fn close(&self, id: &str) -> bool {
        self.components.selects.close(id)
    }

    /// Ends all SELECTs. Persistent queries go on.
    pub fn close_all(&self) {
        self.components.selects.close_all();
    }

    /// Waits until all commands before this offset are applied.
    pub async fn wait_for(&self, offset: i64) -> Result<(), Failure> {
        self.components.commands.wait_for(offset).await
    }

    /// Whether all commands are applied that were there when the server started.
    pub fn is_ready(&self) -> bool {
        self.components.commands.is_ready()
    }

    /// Whether a stream or table exists.
    pub fn has_source(&self, name: &str) -> bool {
        self.components.engine.has_source(name)
    }

    /// Returns the streams and tables with their columns, for completion.
    pub fn names(&self) -> Vec<SourceNames> {
        source_names(&self.components.engine.current())
    }

    /// Returns the response of `/status`: the results of the latest commands.
    pub fn statuses(&self) -> Value {
        self.components.info.statuses()
    }

    /// Returns the response of `/status/ID`, or `None` if the command is unknown.
    pub fn status(&self, id: &str) -> Option<Value> {
        self.components.info.status(id)
    }

    /// Returns the response of `/info`.
    pub async fn info(&self) -> Value {
        self.components.info.info().await
    }

    /// Returns whether the server is healthy, and the response of `/healthcheck`.
    pub async fn health(&self) -> (bool, Value) {
        self.components.info.health().await
    }

    /// Returns the response of `/metrics`.
    pub fn metrics(&self) -> String {
        self.components.metrics.render()
    }

    /// Returns a handle on the same server with the rights of another caller.
    pub(crate) fn acting_for(&self, caller: web::Caller) -> Self {
        Self {
            components: Arc::clone(&self.components),
            access: Access::new(&self.components.engine, caller),
        }
    }
}

#[cfg(test)]
mod tests;
