//! Pure: the streams, tables, functions and persistent queries of this dialect.
//!
//! [`KsqlState`] is the guest of the [`Engine`](sql_catalog::engine::Engine), which hands it the
//! commands that are not about PostgreSQL's objects. One that cannot be applied becomes a
//! [`FailedCommand`] entry, and all others go on. [`KsqlEngine`] leads from an engine to that state.
//!
//! The types of a planned statement are here, too. `planner` makes them.
pub mod alteration;
mod apply;
mod command;
pub mod conversion;
mod differences;
mod error;
pub mod flows;
mod functions;
mod guest;
mod key_filter;
mod ksql_engine;
mod names;
mod public_table;
mod query_ids;
pub mod rebuild;
mod response;
mod selection;
pub mod times;

pub use command::{Command, Write};
pub use error::StatementError;
pub use functions::{describe_function, list_functions, prepare_function};
pub use key_filter::{KeyCondition, KeyFilter, KeySpan, is_column};
pub use ksql_engine::{KsqlEngine, new_engine};
pub use names::{check_beside_objects, check_readable, dialect_warning, join_qualified_names};
pub use query_ids::{is_generated_id, rebuilt_id};
pub use response::{
    ConnectorPlugin, ConnectorSummary, Outcome, PartitionOffsets, PropertyValue, QueryDescription,
    QueryOffsets, QueryStatus, QuerySummary, RebuildStatus, Response, SourceDescription, Statistic,
};
pub use selection::{LookupKey, Refusal, Scope, Selection};

use ksql_plan::{
    catalogue::{Catalogue, DeclaredTiming},
    plan::{Planner, QueryPlan, Settings},
    text::{Error, Query, Statement},
};
use ksql_topology::topology::AggregateOptions;
use schema::registry::Registry;
use serde_json::{Map, Value};
use sql_catalog::engine::{
    Catalog, REOPENS_SESSIONS, find_setting,
    ownership::OWNER,
    settings::{COLLECT_LIMITS, override_with},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use web::Owner;

type Result<T> = std::result::Result<T, Error>;

/// Statements that the engine cannot complete by itself.
#[derive(Clone, Debug, PartialEq)]
pub enum ExternalRequest {
    /// A statement about connectors, for the Connect worker.
    Connect(Box<Statement>),
    /// ASSERT TOPIC, which waits for the cluster.
    AssertTopic {
        /// False for ASSERT NOT EXISTS.
        exists: bool,
        /// The name of the topic.
        topic: String,
        /// The expected `partitions` and `replicas`.
        expected: Vec<(String, i32)>,
        /// How long to wait until the assertion holds.
        timeout_ms: i64,
    },
    /// ASSERT SCHEMA, which waits for the schema registry.
    AssertSchema {
        /// False for ASSERT NOT EXISTS.
        exists: bool,
        /// The subject in the schema registry.
        subject: Option<String>,
        /// The id of the schema.
        id: Option<i32>,
        /// How long to wait until the assertion holds.
        timeout_ms: i64,
    },
}

/// What the owner of the queries must do.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Start a query. One with the same id runs no more.
    Start(Arc<QueryPlan>),
    /// Stop a query for good: nobody needs its state.
    Stop(String),
    /// Pause the query with this id, and keep its state.
    Pause(String),
    /// Resume the query with this id.
    Resume(String),
}

/// The state of a persistent query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryState {
    /// The query processes records.
    Running,
    /// PAUSE has stopped the query.
    Paused,
    /// The query has failed, and restarts after a backoff.
    Error,
}

impl QueryState {
    /// Returns the name that SHOW QUERIES prints.
    pub fn name(self) -> &'static str {
        match self {
            Self::Running => "RUNNING",
            Self::Paused => "PAUSED",
            Self::Error => "ERROR",
        }
    }
}

/// A query that runs until it is terminated.
#[derive(Clone, Debug, PartialEq)]
pub struct PersistentQuery {
    /// The statement that created the query.
    pub statement: String,
    /// The plan from the command topic.
    pub plan: Arc<QueryPlan>,
    /// The settings of the session that created the query.
    pub properties: Map<String, Value>,
    /// Whether the query runs on this server.
    pub state: QueryState,
    /// Why it has failed.
    pub error: Option<String>,
}

/// A command that could not be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedCommand {
    /// The statement of the command; empty if it cannot be read.
    pub statement: String,
    /// The error message.
    pub reason: String,
}

/// What the commands of this dialect have defined so far.
#[derive(Clone, Debug, Default)]
pub struct KsqlState {
    catalogue: Catalogue,
    functions: functions::UserFunctions,
    /// The statement that made each source.
    statements: BTreeMap<String, String>,
    queries: BTreeMap<String, PersistentQuery>,
    /// The settings that each query has over those of the server.
    overrides: BTreeMap<String, BTreeMap<String, String>>,
    /// What runs for the queries whose table has rows of another plan.
    replacements: BTreeMap<String, Arc<QueryPlan>>,
    /// The rebuilds that are under way, by the id of the query that each replaces.
    rebuilds: BTreeMap<String, rebuild::Rebuild>,
    /// The latest id of each query that was rebuilt, by its earlier ones.
    successors: BTreeMap<String, String>,
    /// Whether somebody takes rebuilds from phase to phase.
    pub can_rebuild: bool,
    /// What the streams and tables say about the times of their rows, by name.
    timings: BTreeMap<String, DeclaredTiming>,
    /// Each topic that a query has read, with the topic that it has written.
    copied: BTreeSet<(String, String)>,
    /// By the id under which they are shown and removed.
    broken: BTreeMap<String, FailedCommand>,
    /// What the latest command asks of the owner of the queries.
    actions: Vec<Action>,
    /// The number in the id of the next query. It counts commands, and not the markers of their transactions.
    next_number: u64,
    /// Has the schemas of topics.
    registry: Option<Arc<dyn Registry>>,
    /// Whether statements are planned at each start, and not stored.
    pub is_headless: bool,
    /// The seed of `UUID()` and `RANDOM()` in the next INSERT VALUES. Clones share it.
    next_seed: Arc<AtomicU64>,
}

impl KsqlState {
    /// Chooses the number in the id of the next query.
    pub fn number_next_query(&mut self, number: u64) {
        self.next_number = number;
    }

    pub fn registry(&self) -> Option<&Arc<dyn Registry>> {
        self.registry.as_ref()
    }

    /// Returns the streams, tables and types.
    pub fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// Returns the persistent queries with their ids.
    pub fn queries(&self) -> impl Iterator<Item = (&str, &PersistentQuery)> {
        self.queries.iter().map(|(id, query)| (id.as_str(), query))
    }

    /// Returns the plan that runs for a query, if another plan has written rows of its table.
    pub fn replacement(&self, id: &str) -> Option<&Arc<QueryPlan>> {
        self.replacements.get(id)
    }

    /// Returns the commands that failed, with the ids under which SHOW QUERIES lists them.
    pub fn broken(&self) -> impl Iterator<Item = (&str, &FailedCommand)> {
        self.broken.iter().map(|(id, broken)| (id.as_str(), broken))
    }

    /// Notes what the owner of the queries has seen.
    pub fn query_changed(&mut self, id: &str, error: Option<String>) {
        if let Some(query) = self.queries.get_mut(id) {
            query.state = match (&error, query.state) {
                (Some(_), _) => QueryState::Error,
                (None, QueryState::Paused) => QueryState::Paused,
                (None, _) => QueryState::Running,
            };
            query.error = error;
        } else if let Some(rebuild) = self.rebuild_into(id) {
            rebuild.error = error;
        }
    }

    pub fn planner<'a>(&'a self, settings: &'a Settings) -> Planner<'a> {
        Planner {
            catalogue: &self.catalogue,
            functions: self.functions(),
            settings,
        }
    }

    /// Returns the number of persistent queries in a state.
    pub fn count_of(&self, state: QueryState) -> usize {
        self.queries
            .values()
            .filter(|query| query.state == state)
            .count()
    }

    /// Returns the streams and tables that a query reads, also through views.
    pub fn sources_behind(&self, query: &Query) -> Vec<String> {
        self.catalogue
            .without_views(query)
            .as_ref()
            .unwrap_or(query)
            .sources()
    }

    /// Returns the persistent query with this id.
    pub fn query(&self, id: &str) -> Option<&PersistentQuery> {
        self.queries.get(id)
    }

    pub fn has_query(&self, id: &str) -> bool {
        self.queries.contains_key(id)
    }

    /// Whether this is the id of a command that has failed.
    pub fn is_broken(&self, id: &str) -> bool {
        self.broken.contains_key(id)
    }

    /// Whether a query has ever read the first topic and written the second.
    pub fn has_copied(&self, topics: &(String, String)) -> bool {
        self.copied.contains(topics)
    }

    /// Returns the number in the id of the next query.
    pub fn next_number(&self) -> u64 {
        self.next_number
    }

    /// Returns a seed for `UUID()` and `RANDOM()` that no other statement gets.
    pub fn take_seed(&self) -> u64 {
        self.next_seed.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the principal of a query's owner.
    pub fn owner_of(&self, query_id: &str) -> Option<String> {
        Some(self.query_owner(query_id)?.principal().to_owned())
    }

    fn query_owner(&self, query_id: &str) -> Option<Owner> {
        Owner::parse(self.overrides.get(query_id)?.get(OWNER)?)
    }

    /// Returns the owner of the query that a command replaces or rebuilds.
    pub fn replaced_owner(&self, write: &Write) -> Option<Owner> {
        match write.command.rebuild_request() {
            Some(request) => self.query_owner(&request.replaces),
            None => self.query_owner(&write.query()?.query_id),
        }
    }

    fn settings_of(&self, catalog: &Catalog, query: &str) -> BTreeMap<String, String> {
        let mut settings = catalog.server_settings().clone();
        if let Some(overrides) = self.overrides.get(query) {
            override_with(&mut settings, overrides);
        }
        self.add_role(query, &mut settings);
        self.keep_versions(query, &mut settings);
        settings
    }
}

pub fn aggregate_options(settings: &BTreeMap<String, String>) -> AggregateOptions {
    let [list_limit, set_limit] =
        COLLECT_LIMITS.map(|name| find_setting(settings, name)?.parse().ok());
    let reopens_sessions =
        find_setting(settings, REOPENS_SESSIONS).is_some_and(|it| it.eq_ignore_ascii_case("true"));
    AggregateOptions {
        list_limit,
        set_limit,
        reopens_sessions,
    }
}
