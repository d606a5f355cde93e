//! Pure: what a server knows, and what it decides.
//!
//! All servers of a cluster read the same command topic. [`Engine::apply`] takes each of its records
//! and says which queries must start or stop. It never fails: a command that cannot be applied
//! becomes a [`FailedCommand`] entry, and all others go on.
//!
//! [`Engine::prepare`] validates a statement. It returns a typed [`Response`], or the [`Write`] that
//! must go into the command topic, or a [`StatementError`]. [`Engine::select`] plans a push query or
//! pull query.
//!
//! Not here: the cluster, running queries and HTTP. They are in [`server`](crate::server) and
//! [`rest`](crate::rest).

pub use ksql::{
    entities::Reply,
    planner::{insertion, insertions, row_from_json},
};
pub use sql_catalog::engine::{
    Action, Command, CommandId, ConnectorPlugin, ConnectorSummary, ExternalRequest, FailedCommand,
    Insertion, LookupKey, NewTopic, Outcome, PartitionOffsets, PersistentQuery, Progress,
    PropertyValue, QueryDescription, QueryOffsets, QueryState, QueryStatus, QuerySummary,
    RebuildStatus, Refusal, Response, SETTINGS, Scope, Selection, Session, Setting,
    SourceDescription, StatementError, Statistic, Status, TopicInfo, Topics, VERSION, Write,
    check_setting, client_config, review_settings,
};

// Earlier names.
pub use self::{ExternalRequest as Elsewhere, FailedCommand as Broken, LookupKey as WantedKey};

use config::policy::Notice;
use ksql::planner::KsqlPlanner;
use schema::registry::Registry;
use sql_plan::{
    catalogue::Catalogue,
    functions::Functions,
    text::{Error, ParsedStatement, Query},
};
use std::{collections::BTreeMap, sync::Arc};

/// The catalogue, the persistent queries and the settings that result from the commands so far.
// The server's own engine cannot plan, because its crate lies below the planner's. This type joins
// the two, and hides the methods that only the server may call.
#[derive(Clone, Debug, Default)]
pub struct Engine(sql_catalog::engine::Engine);

impl Engine {
    /// Returns an engine without commands. The caller has reviewed the settings.
    pub fn new(settings: BTreeMap<String, String>) -> Self {
        Self(sql_catalog::engine::Engine::new(settings))
    }

    /// Takes columns that statements leave out from this registry.
    pub fn with_registry(self, registry: Option<Arc<dyn Registry>>) -> Self {
        Self(self.0.with_registry(registry))
    }

    /// Takes a record of the command topic.
    pub fn apply(&mut self, offset: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> Vec<Action> {
        self.0.apply(offset, key, value)
    }

    /// Notes what the owner of the queries has seen.
    pub fn query_changed(&mut self, id: &str, error: Option<String>) {
        self.0.query_changed(id, error);
    }

    /// Validates a statement, and decides what it does. Only the session changes. `now_ms` is the
    /// time for rows that are inserted without one.
    pub fn prepare(
        &self,
        parsed: &ParsedStatement,
        session: &mut Session,
        topics: &Topics,
        now_ms: i64,
    ) -> Result<Outcome, StatementError> {
        KsqlPlanner::new(&self.0).prepare(parsed, session, topics, now_ms)
    }

    /// Like [`Engine::prepare`], but returns a response as ksqlDB's JSON.
    pub fn ask(
        &self,
        parsed: &ParsedStatement,
        session: &mut Session,
        topics: &Topics,
        now_ms: i64,
    ) -> Result<Reply, Error> {
        KsqlPlanner::new(&self.0).ask(parsed, session, topics, now_ms)
    }

    /// Plans a push query or pull query.
    pub fn select(&self, query: &Query, session: &Session) -> Result<Selection, Refusal> {
        KsqlPlanner::new(&self.0).select(query, session)
    }

    /// Returns the streams, tables and types.
    pub fn catalogue(&self) -> &Catalogue {
        self.0.catalogue()
    }

    /// Returns the built-in functions, and those of users.
    pub fn functions(&self) -> &Functions {
        self.0.functions()
    }

    /// Returns the persistent queries with their ids.
    pub fn queries(&self) -> impl Iterator<Item = (&str, &PersistentQuery)> {
        self.0.queries()
    }

    /// Returns the number of persistent queries in a state.
    pub fn count_of(&self, state: QueryState) -> usize {
        self.0.count_of(state)
    }

    /// Returns the commands that failed, with the ids under which SHOW QUERIES lists them.
    pub fn broken(&self) -> impl Iterator<Item = (&str, &FailedCommand)> {
        self.0.broken()
    }

    /// Returns the status of the latest command with this id.
    pub fn status(&self, id: &CommandId) -> Option<&Status> {
        self.0.status(id)
    }

    /// Returns the statuses of the latest commands, oldest first.
    pub fn statuses(&self) -> impl Iterator<Item = (&CommandId, &Status)> {
        self.0.statuses()
    }

    /// The offset that the next command should get.
    pub fn next_offset(&self) -> i64 {
        self.0.next_offset()
    }

    /// A setting of the server as a session sees it.
    pub fn setting<'a>(&'a self, session: &'a Session, name: &str) -> Option<&'a str> {
        self.0.setting(session, name)
    }

    /// The settings that a query runs with: those of the server, and over them those of the session
    /// that made it.
    pub fn settings_of(&self, query: &str) -> BTreeMap<String, String> {
        self.0.settings_of(query)
    }

    /// Reviews the settings of a request, and returns those that have no effect.
    pub fn review_session(&self, session: &Session) -> Result<Vec<Notice>, Error> {
        self.0.review_session(session)
    }
}
