//! Pure: the state machine that applies commands.
//!
//! All servers of a cluster read the same command topic. [`Engine::apply`] takes each of its records
//! and says which queries must start or stop. It never fails: a command that cannot be applied
//! becomes a [`FailedCommand`] entry, and all others go on.
//!
//! The types of a planned statement are here, too, because both dialects handle them. The crate
//! `ksql` has the planner that makes them.
pub mod alteration;
mod apply;
mod command;
pub mod conversion;
mod error;
pub mod flows;
mod functions;
mod key_filter;
pub mod object_changes;
mod object_names;
pub mod old_defaults;
mod ownership;
mod query_ids;
pub mod rebuild;
mod response;
mod selection;
pub mod settings;
pub(crate) mod sql_functions;
pub mod stored_settings;
pub mod times;

pub use command::{
    Command, CommandId, NewTopic, Progress, Status, TopicInfo, Topics, VERSION, Write,
};
pub use error::StatementError;
pub use key_filter::{KeyCondition, KeyFilter, KeySpan, is_column};
pub use object_names::CREATOR;
pub use ownership::{Ownership, SinkOrigin};
pub use query_ids::{is_generated_id, rebuilt_id};
pub use response::{
    ConnectorPlugin, ConnectorSummary, Insertion, Outcome, PartitionOffsets, PropertyValue,
    QueryDescription, QueryOffsets, QueryStatus, QuerySummary, RebuildStatus, Response,
    SourceDescription, Statistic,
};
pub use selection::{LookupKey, Refusal, Scope, Selection};
pub(crate) use settings::review_overrides;
pub use settings::{
    DEAD_LETTER_TOPIC, Origin, REOPENS_SESSIONS, SETTINGS, Setting, aggregate_options, check_name,
    check_setting, client_config, connect_tls, find as find_setting, is_exactly_once,
    review_settings, starts_at_latest, streams_settings,
};
pub use stored_settings::{
    AWAITS_ALL_SOURCES, CURRENT_TABLES, KEEPS_HISTORIES, RESULT_RETENTION, START_OFFSETS,
    WATERMARK_MODE,
};

use crate::catalog::objects::Objects;
use base::CollectOrdered;
use config::policy::Notice;
use schema::registry::Registry;
use serde_json::{Map, Value};
use sql_plan::{
    catalogue::{Catalogue, DeclaredTiming},
    plan::{Plan, Planner, QueryPlan, Settings},
    text::{self, Error, Query, Statement},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

type Result<T> = std::result::Result<T, Error>;

/// What a client has set for its statements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Session {
    /// Settings that override the server's, by ksqlDB's names.
    pub properties: BTreeMap<String, String>,
    /// The values of `${name}` in statements.
    pub variables: BTreeMap<String, String>,
}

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

/// What ksqlDB writes for a request to `/ksql/terminate`. Nobody can send it as a statement.
pub const TERMINATE_CLUSTER: &str = "TERMINATE CLUSTER;";

/// The catalogue, the persistent queries and the settings that result from the commands so far.
#[derive(Clone, Debug, Default)]
pub struct Engine {
    catalogue: Catalogue,
    functions: functions::UserFunctions,
    /// The schemas, and the views in PostgreSQL's dialect.
    objects: Objects,
    /// Who has taken each name in `catalogue`, if they had logged in.
    creators: BTreeMap<String, object_names::Creator>,
    /// Of the server. ALTER SYSTEM changes them.
    settings: Settings,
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
    /// Whether the server no longer reads its command topic, and so can have missed a REVOKE.
    pub is_outdated: bool,
    /// What the streams and tables say about the times of their rows, by name.
    timings: BTreeMap<String, DeclaredTiming>,
    /// Each topic that a query has read, with the topic that it has written.
    copied: BTreeSet<(String, String)>,
    /// By the id under which they are shown and removed.
    broken: BTreeMap<String, FailedCommand>,
    /// The latest ones, oldest first.
    statuses: VecDeque<(CommandId, Status)>,
    /// The offset after the last command.
    next_offset: i64,
    /// The number in the id of the next query. It counts commands, and not the markers of their transactions.
    next_number: u64,
    /// Has the schemas of topics.
    registry: Option<Arc<dyn Registry>>,
    /// Whether somebody has ended this service for good.
    is_terminated: bool,
    /// Whether statements are planned at each start, and not stored.
    pub is_headless: bool,
    /// The seed of `UUID()` and `RANDOM()` in the next INSERT VALUES. Clones share it.
    next_seed: Arc<AtomicU64>,
}

impl Engine {
    /// Returns an engine without commands. The caller has reviewed the settings.
    pub fn new(settings: BTreeMap<String, String>) -> Self {
        Self {
            settings: Settings(settings),
            ..Self::default()
        }
    }

    /// Returns an engine of the same server that has applied no command.
    pub fn without_commands(&self) -> Self {
        Self {
            settings: self.settings.clone(),
            can_rebuild: self.can_rebuild,
            registry: self.registry.clone(),
            next_seed: Arc::clone(&self.next_seed),
            ..Self::default()
        }
        .with_library(self.library().cloned())
    }

    /// Takes columns that statements leave out from this registry.
    pub fn with_registry(self, registry: Option<Arc<dyn Registry>>) -> Self {
        Self { registry, ..self }
    }

    /// Gives `UUID()` and `RANDOM()` other values than on other servers.
    pub fn with_seed(self, seed: u64) -> Self {
        Self {
            next_seed: Arc::new(seed.into()),
            ..self
        }
    }

    /// The command that ends all servers of this service, and their queries.
    pub fn termination(&self) -> Write {
        let command = self.command(TERMINATE_CLUSTER, &Session::default(), None);
        Write {
            id: CommandId::new("terminate", "CLUSTER", "execute"),
            command,
            creates: None,
            deletes: None,
        }
    }

    /// Chooses the number in the id of the next query.
    pub fn number_next_query(&mut self, number: u64) {
        self.next_number = number;
    }

    pub fn is_terminated(&self) -> bool {
        self.is_terminated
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

    /// Returns the status of the latest command with this id.
    pub fn status(&self, id: &CommandId) -> Option<&Status> {
        self.statuses
            .iter()
            .rev()
            .find(|(known, _)| known == id)
            .map(|(_, status)| status)
    }

    /// Returns the statuses of the latest commands, oldest first.
    pub fn statuses(&self) -> impl Iterator<Item = (&CommandId, &Status)> {
        self.statuses.iter().map(|(id, status)| (id, status))
    }

    /// The offset that the next command should get.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// A setting of the server as a session sees it.
    pub fn setting<'a>(&'a self, session: &'a Session, name: &str) -> Option<&'a str> {
        let own = session
            .properties
            .get(name)
            .or_else(|| self.settings.0.get(name));
        own.map(|value| value.trim())
            .or_else(|| settings::default_of(name))
    }

    /// The settings that a query runs with: those of the server, and over them those of the session that made it.
    pub fn settings_of(&self, query: &str) -> BTreeMap<String, String> {
        let mut settings = self.settings.0.clone();
        if let Some(overrides) = self.overrides.get(query) {
            settings::override_with(&mut settings, overrides);
        }
        self.add_role(query, &mut settings);
        self.keep_versions(query, &mut settings);
        settings
    }

    /// Reviews the settings of a request, and returns those that have no effect.
    pub fn review_session(&self, session: &Session) -> Result<Vec<Notice>> {
        self.review(Origin::Session, &session.properties)
    }

    pub fn review(
        &self,
        origin: Origin,
        overrides: &BTreeMap<String, String>,
    ) -> Result<Vec<Notice>> {
        let denylist = find_setting(&self.settings.0, "ksql.properties.overrides.denylist");
        review_overrides(origin, overrides, denylist.unwrap_or_default())
    }

    /// Replaces the variables in a statement, unless the session has turned that off.
    pub fn substitute(&self, statement: &str, session: &Session) -> Result<String> {
        if self.is_enabled(session, "ksql.variable.substitution.enable") {
            text::substitute(statement, &session.variables)
        } else {
            Ok(statement.to_owned())
        }
    }

    /// Checks that clients may insert rows.
    pub fn check_inserts(&self) -> std::result::Result<(), StatementError> {
        let is_enabled = self.is_enabled(&Session::default(), "ksql.insert.into.values.enabled");
        if is_enabled {
            Ok(())
        } else {
            Err(StatementError::InsertsDisabled)
        }
    }

    pub fn number<T: std::str::FromStr>(&self, session: &Session, name: &str) -> Option<T> {
        self.setting(session, name)?.parse().ok()
    }

    /// Returns the timeout of a statement, or else the value of a setting.
    pub fn timeout_ms(&self, timeout: Option<text::Span>, session: &Session, setting: &str) -> i64 {
        timeout
            .map(text::Span::milliseconds)
            .or_else(|| self.number(session, setting))
            .unwrap_or_default()
    }

    pub fn is_enabled(&self, session: &Session, name: &str) -> bool {
        self.setting(session, name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub fn settings_for(&self, session: &Session) -> Settings {
        let mut settings = self.settings.clone();
        settings::override_with(&mut settings.0, &session.properties);
        settings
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

    /// Returns the settings without those of any session or query.
    pub fn server_settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the number in the id of the next query.
    pub fn next_number(&self) -> u64 {
        self.next_number
    }

    /// Returns a seed for `UUID()` and `RANDOM()` that no other statement gets.
    pub fn take_seed(&self) -> u64 {
        self.next_seed.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the command for a statement, with the settings that it is replayed with.
    pub fn command(&self, statement: &str, session: &Session, plan: Option<Plan>) -> Command {
        // Everybody who reads the topic sees this, so the server's passwords are no part of it.
        let mut original_properties = to_json_map(&self.settings.0);
        original_properties.retain(|name, _| settings::is_public(name));
        let marks = [
            stored_settings::REVIEWED,
            stored_settings::AWAITS_ALL_SOURCES,
            stored_settings::KEEPS_HISTORIES,
        ];
        let marks = marks.into_iter().chain(old_defaults::marks());
        original_properties.extend(marks.map(|mark| (mark.to_owned(), "true".into())));
        Command {
            statement: statement.to_owned(),
            streams_properties: to_json_map(&session.properties),
            original_properties,
            plan,
            version: Some(VERSION),
        }
    }
}

/// Returns settings that came as JSON, with each number or boolean as its text.
pub fn to_text(settings: &Map<String, Value>) -> BTreeMap<String, String> {
    let text = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    settings
        .iter()
        .map(|(name, value)| (name.clone(), text(value)))
        .collect_map()
}

pub fn to_json_map(settings: &BTreeMap<String, String>) -> Map<String, Value> {
    settings
        .iter()
        .map(|(name, value)| (name.clone(), Value::from(value.as_str())))
        .collect()
}
