//! The typed results of statements. A protocol, such as the REST API, renders them.
use super::{ExternalRequest, QueryState, Write};
use ksql_plan::{
    catalogue::{Schema, Source, WindowInfo},
    functions::Function,
    text::{SourceKind, SqlType},
};
use serde_json::{Map, Value};
use sql_catalog::engine::{CommandId, Insertion, Status, TopicInfo, Topics};
use std::{collections::BTreeMap, sync::Arc};

/// What the engine decides for a statement.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The statement is complete, and has this result.
    Response(Response),
    /// The statement has changed the session, and has no result.
    SessionChanged,
    /// The statement must be written to the command topic.
    Write(Box<Write>),
    /// The statement produces this record.
    Insert(Insertion),
    /// The statement produces these records, in this order.
    InsertAll(Vec<Insertion>),
    /// The statement needs Connect, the cluster or the schema registry.
    External(ExternalRequest),
}

/// The result of a statement other than SELECT and PRINT.
#[derive(Clone, Debug)]
pub enum Response {
    /// The statement has no effect, for this reason.
    Warning(String),
    /// A command was written and applied.
    Command {
        /// The key of its record.
        id: CommandId,
        /// What it did.
        status: Status,
        /// Its offset in the command topic.
        offset: i64,
    },
    /// A statement about schemas or views has succeeded, with this message.
    Done(String),
    /// The rows of `RETURNING`, as PostgreSQL's text.
    Returned {
        /// The names of the columns.
        columns: Vec<String>,
        /// A cell for each column. `None` is NULL.
        rows: Vec<Vec<Option<String>>>,
    },
    /// Rows of text about schemas or views.
    Rows {
        /// The names of the columns.
        columns: Vec<&'static str>,
        /// A cell for each column.
        rows: Vec<Vec<String>>,
    },
    /// SHOW VIEWS: the name and the query of each.
    Views(Vec<(String, String)>),
    /// SHOW STREAMS or SHOW TABLES.
    Sources(SourceKind, Vec<Arc<Source>>),
    /// DESCRIBE of one stream or table.
    SourceDescription(SourceDescription),
    /// DESCRIBE of all streams or all tables.
    SourceDescriptions(Vec<SourceDescription>),
    /// SHOW QUERIES.
    Queries(Vec<QuerySummary>),
    /// EXPLAIN.
    QueryDescription(Box<QueryDescription>),
    /// SHOW QUERIES EXTENDED.
    QueryDescriptions(Vec<QueryDescription>),
    /// SHOW TOPICS.
    Topics {
        /// The topics by name.
        topics: Topics,
        /// True for EXTENDED.
        extended: bool,
    },
    /// SHOW PROPERTIES, ordered by name.
    Properties(Vec<PropertyValue>),
    /// SHOW FUNCTIONS.
    Functions(Vec<&'static Function>),
    /// DESCRIBE FUNCTION.
    Function(&'static Function),
    /// SHOW FUNCTIONS, once users have created some.
    FunctionTable(Arc<ksql_plan::functions::Functions>),
    /// DESCRIBE FUNCTION for the function of a user.
    UserFunction(Function),
    /// SHOW TYPES.
    Types(BTreeMap<String, SqlType>),
    /// SHOW VARIABLES.
    Variables(BTreeMap<String, String>),
    /// An ASSERT TOPIC that holds.
    TopicAssertion {
        /// The name of the topic.
        topic: String,
        /// False for ASSERT NOT EXISTS.
        exists: bool,
    },
    /// An ASSERT SCHEMA that holds.
    SchemaAssertion {
        /// The subject in the schema registry.
        subject: Option<String>,
        /// The id of the schema.
        id: Option<i32>,
        /// False for ASSERT NOT EXISTS.
        exists: bool,
    },
    /// CREATE CONNECTOR, with the connector as Connect's REST API describes it.
    ConnectorCreated(Value),
    /// DROP CONNECTOR, with the name of the connector.
    ConnectorDropped(String),
    /// DESCRIBE CONNECTOR.
    ConnectorDescription {
        /// The setting `connector.class`.
        class: Option<String>,
        /// The states of the connector and its tasks, as Connect's REST API has them.
        status: Value,
        /// The topics that it has used, if the worker tracks them.
        topics: Option<Vec<String>>,
    },
    /// SHOW CONNECTORS.
    Connectors(Vec<ConnectorSummary>),
    /// SHOW CONNECTOR PLUGINS.
    ConnectorPlugins(Vec<ConnectorPlugin>),
}

impl Response {
    /// Returns the id and the error of each query in it that has failed.
    pub fn query_errors(&mut self) -> Vec<(&str, &mut String)> {
        fn of_summary(query: &mut QuerySummary) -> Option<(&str, &mut String)> {
            Some((&query.id, query.error.as_mut()?))
        }
        fn of_description(query: &mut QueryDescription) -> Option<(&str, &mut String)> {
            Some((&query.id, query.error.as_mut()?))
        }
        fn of_source(source: &mut SourceDescription) -> Vec<(&str, &mut String)> {
            source
                .readers
                .iter_mut()
                .chain(&mut source.writers)
                .filter_map(of_summary)
                .collect()
        }

        match self {
            Self::Queries(all) => all.iter_mut().filter_map(of_summary).collect(),
            Self::QueryDescription(query) => Vec::from_iter(of_description(query)),
            Self::QueryDescriptions(all) => all.iter_mut().filter_map(of_description).collect(),
            Self::SourceDescription(source) => of_source(source),
            Self::SourceDescriptions(all) => all.iter_mut().flat_map(of_source).collect(),
            _ => Vec::new(),
        }
    }
}

/// A stream or table with the queries that use it.
#[derive(Clone, Debug, PartialEq)]
pub struct SourceDescription {
    /// Its entry in the catalogue.
    pub source: Arc<Source>,
    /// The statement that created it.
    pub statement: String,
    /// The persistent queries that read it.
    pub readers: Vec<QuerySummary>,
    /// The persistent queries that write it.
    pub writers: Vec<QuerySummary>,
    /// True for EXTENDED.
    pub extended: bool,
    /// Its topic, if the description is extended and the topic exists.
    pub topic: Option<TopicInfo>,
    /// How many of its rows the queries on this server have read and written. Only an extended description has them.
    pub statistics: Vec<Statistic>,
    /// How many have failed.
    pub errors: Vec<Statistic>,
    /// How far each query is that writes it.
    pub offsets: Vec<QueryOffsets>,
}

/// A count since the start of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statistic {
    /// What is counted, by ksqlDB's name where it has one.
    pub name: &'static str,
    /// The count.
    pub value: u64,
    /// When it last grew, in milliseconds since 1970; 0 if it never did.
    pub last_ms: i64,
    /// The server that has counted.
    pub host: String,
}

/// How far a persistent query has read its inputs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryOffsets {
    /// The id of its group.
    pub group: String,
    /// Ordered by topic and partition.
    pub partitions: Vec<PartitionOffsets>,
}

/// How far a persistent query has read one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionOffsets {
    /// The name of the topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: i32,
    /// The log start offset.
    pub start: i64,
    /// The last stable offset.
    pub end: i64,
    /// The committed offset, if there is one.
    pub committed: Option<i64>,
}

/// A persistent query, or a command that has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuerySummary {
    /// The id that TERMINATE takes.
    pub id: String,
    /// The statement that created it.
    pub statement: String,
    /// The principal whose rights it has, if a user has created it.
    pub owner: Option<String>,
    /// The stream or table that it writes.
    pub sink: Option<String>,
    /// The topic of that stream or table.
    pub sink_topic: Option<String>,
    /// Whether it runs on this server.
    pub state: QueryState,
    /// What the servers report.
    pub status: QueryStatus,
    /// Why it has failed.
    pub error: Option<String>,
}

/// The plan of a query.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryDescription {
    /// The id; empty for a statement that is only explained.
    pub id: String,
    /// The statement that created it.
    pub statement: String,
    /// The principal whose rights it has, if a user has created it.
    pub owner: Option<String>,
    /// The window of its result.
    pub window: Option<WindowInfo>,
    /// The columns of its result.
    pub schema: Option<Schema>,
    /// The streams and tables that it reads.
    pub sources: Vec<String>,
    /// The stream or table that it writes; `None` for a push query.
    pub sink: Option<String>,
    /// The Streams topology, as text.
    pub topology: String,
    /// The steps of the plan, as text.
    pub execution_plan: String,
    /// The settings of its session.
    pub properties: Map<String, Value>,
    /// Whether it runs on this server; `None` for a statement that is only explained.
    pub state: Option<QueryState>,
    /// What the servers report.
    pub status: QueryStatus,
    /// What the operator should know about its state, such as that it was rebuilt.
    pub notices: Vec<String>,
    /// Why it has failed.
    pub error: Option<String>,
}

/// A setting as a session sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyValue {
    /// The key.
    pub name: String,
    /// The value, or `[hidden]` if it can be a secret.
    pub value: Option<String>,
    /// Whether the session has set it.
    pub is_overridden: bool,
}

/// A connector of the Connect worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectorSummary {
    /// The name of the connector.
    pub name: String,
    /// `source` or `sink`.
    pub kind: String,
    /// The setting `connector.class`.
    pub class: Option<String>,
    /// The state of the connector, such as `RUNNING`.
    pub state: String,
    /// The number of its tasks.
    pub tasks: usize,
    /// The number of its tasks that run.
    pub running_tasks: usize,
}

/// A connector class that the Connect worker has.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize)]
#[non_exhaustive]
pub struct ConnectorPlugin {
    /// The value for `connector.class`.
    pub class: String,
    /// `source` or `sink`.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// The version of the plugin.
    pub version: Option<String>,
}

/// What the servers that could be reached report about a persistent query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryStatus {
    /// Its state on each server.
    pub hosts: BTreeMap<String, QueryState>,
    /// The records that were `late` or `unreadable`, have `failed`, were `unwritable`, or became `deadLetters`. The counts of
    /// skipped records outlive a restart.
    pub record_errors: BTreeMap<String, u64>,
    /// For each task, an object with `task`, `watermark` and `heldBy`.
    pub watermarks: Vec<Value>,
    /// When the last record error happened, in milliseconds since 1970. A restart forgets it.
    pub last_record_error_ms: Option<i64>,
    /// Whether the query waits for a broker or a service on some server.
    pub is_unavailable: bool,
    /// Set while another query is built to replace it.
    pub rebuild: Option<RebuildStatus>,
}

/// How far `ALTER QUERY ... REBUILD` is.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RebuildStatus {
    /// The id of the new query.
    pub query_id: String,
    /// `BUILDING`, `STOPPING`, `DRAINING` or `SWAPPING`.
    pub phase: &'static str,
    /// How many offsets must still be processed in this phase, once that is known.
    pub backlog: Option<i64>,
    /// Why the rebuild does not go on at present.
    pub error: Option<String>,
}
