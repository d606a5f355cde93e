//! What a statement consists of.
mod expression;
pub(crate) mod extensions;
mod query;
mod streaming;

pub use expression::{Arithmetic, Branch, Call, Comparison, Expression};
pub use extensions::{InsertedRows, SortKey};
pub use query::{
    Emit, Join, JoinKind, Query, Relation, SelectItem, Span, TimeUnit, Window, WindowShape, Within,
};
pub use streaming::{Frame, ViewStatement};
pub(crate) use streaming::{Over, OverWindow, WINDOWS_FUNCTION};

use super::{Position, SqlType, format};
use std::{
    fmt,
    hash::{Hash, Hasher},
};

/// Where a part of a statement begins. Two parts that differ only in this are equal.
#[derive(Clone, Copy, Debug, Default)]
pub struct Location(pub Position);

impl PartialEq for Location {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Location {}

impl Hash for Location {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A statement with the text that it was read from.
#[derive(Clone, Debug, PartialEq)]
pub struct ParsedStatement {
    /// The syntax tree.
    pub statement: Statement,
    /// The text, including its semicolon.
    pub text: String,
    /// The position in the text, for error messages.
    pub at: Position,
}

/// Whether a source is a stream or a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SourceKind {
    /// Each record is an event.
    Stream,
    /// Each record replaces the row with the same key.
    Table,
}

/// The syntax tree of a statement.
#[derive(Clone, Debug, PartialEq)]
pub enum Statement {
    /// SELECT: a push query or a pull query.
    Query(Query),
    /// SHOW or LIST.
    List(Listing),
    /// DESCRIBE.
    Describe(Description),
    /// PRINT.
    Print(Print),
    /// TERMINATE.
    Terminate(QuerySelection),
    /// PAUSE.
    Pause(QuerySelection),
    /// RESUME.
    Resume(QuerySelection),
    /// SET, which changes a setting for the session.
    SetProperty {
        /// The key of the setting.
        name: String,
        /// The new value.
        value: String,
    },
    /// UNSET, with the key of the setting.
    UnsetProperty(String),
    /// ALTER SYSTEM, which changes a setting for all servers.
    AlterSystem {
        /// The key of the setting.
        name: String,
        /// The new value.
        value: String,
    },
    /// DEFINE, which sets a variable for the session.
    Define {
        /// The name of the variable.
        name: String,
        /// The new value.
        value: String,
    },
    /// UNDEFINE, with the name of the variable.
    Undefine(String),
    /// CREATE STREAM or CREATE TABLE without a query.
    CreateSource(CreateSource),
    /// CREATE STREAM or CREATE TABLE with AS SELECT.
    CreateAs(CreateAs),
    /// CREATE SOURCE CONNECTOR or CREATE SINK CONNECTOR.
    CreateConnector {
        /// True for a sink connector.
        sink: bool,
        /// True for IF NOT EXISTS.
        if_not_exists: bool,
        /// The name of the connector.
        name: String,
        /// The connector's configuration.
        properties: Vec<Property>,
    },
    /// DROP CONNECTOR.
    DropConnector {
        /// True for IF EXISTS.
        if_exists: bool,
        /// The name of the connector.
        name: String,
    },
    /// INSERT INTO with SELECT, which starts a persistent query.
    InsertInto {
        /// The name of the stream or table that gets the rows.
        target: String,
        /// The WITH clause.
        properties: Vec<Property>,
        /// The query that computes the rows.
        query: Query,
    },
    /// INSERT INTO with VALUES, and DELETE, which inserts tombstones.
    InsertValues(InsertValues),
    /// DROP STREAM or DROP TABLE.
    DropSource {
        /// Whether it is a stream or a table.
        kind: SourceKind,
        /// True for IF EXISTS.
        if_exists: bool,
        /// The name of the stream or table.
        name: String,
        /// True for DELETE TOPIC.
        delete_topic: bool,
    },
    /// EXPLAIN with the id of a persistent query.
    ExplainQuery(String),
    /// EXPLAIN with a statement, which is not run.
    Explain(Box<Statement>),
    /// CREATE TYPE.
    CreateType {
        /// True for IF NOT EXISTS.
        if_not_exists: bool,
        /// The name of the type.
        name: String,
        /// The type that the name stands for.
        kind: SqlType,
    },
    /// DROP TYPE.
    DropType {
        /// True for IF EXISTS.
        if_exists: bool,
        /// The name of the type.
        name: String,
    },
    /// ALTER STREAM or ALTER TABLE.
    AlterSource {
        /// Whether it is a stream or a table.
        kind: SourceKind,
        /// The name of the stream or table.
        name: String,
        /// The names and types of the new columns.
        added: Vec<(String, SqlType)>,
    },
    /// ASSERT TOPIC.
    AssertTopic {
        /// False for ASSERT NOT EXISTS.
        exists: bool,
        /// The name of the topic.
        topic: String,
        /// The WITH clause.
        properties: Vec<Property>,
        /// How long to wait until the assertion holds.
        timeout: Option<Span>,
    },
    /// ASSERT SCHEMA.
    AssertSchema {
        /// False for ASSERT NOT EXISTS.
        exists: bool,
        /// The subject in the schema registry.
        subject: Option<String>,
        /// The id of the schema.
        id: Option<i64>,
        /// How long to wait until the assertion holds.
        timeout: Option<Span>,
    },
    /// Only in test scripts, as are the three below.
    AssertValues(InsertValues),
    /// ASSERT NULL VALUES, which expects a tombstone for a key.
    AssertTombstone(InsertValues),
    /// ASSERT STREAM or ASSERT TABLE, which expects a definition.
    AssertSource(CreateSource),
    /// RUN SCRIPT, with the path of the file.
    RunScript(String),
}

/// What SHOW lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listing {
    /// The settings.
    Properties,
    /// The topics of the cluster.
    Topics {
        /// True for ALL, which includes internal topics.
        all: bool,
        /// True for EXTENDED, which adds details.
        extended: bool,
    },
    /// All streams.
    Streams {
        /// True for EXTENDED, which adds details.
        extended: bool,
    },
    /// All tables.
    Tables {
        /// True for EXTENDED, which adds details.
        extended: bool,
    },
    /// All functions.
    Functions,
    /// The connectors of the Connect worker.
    Connectors {
        /// True for sink connectors only, and false for source connectors only.
        sink: Option<bool>,
    },
    /// The connector plugins of the Connect worker.
    ConnectorPlugins,
    /// The named types.
    Types,
    /// The variables of the session.
    Variables,
    /// The persistent queries.
    Queries {
        /// True for EXTENDED, which adds details.
        extended: bool,
    },
}

/// What DESCRIBE describes.
#[derive(Clone, Debug, PartialEq)]
pub enum Description {
    /// One stream or table.
    Source {
        /// The name of the stream or table.
        name: String,
        /// True for EXTENDED, which adds details.
        extended: bool,
    },
    /// All streams.
    Streams {
        /// True for EXTENDED, which adds details.
        extended: bool,
    },
    /// All tables.
    Tables {
        /// True for EXTENDED, which adds details.
        extended: bool,
    },
    /// The function with this name.
    Function(String),
    /// The connector with this name.
    Connector(String),
}

/// PRINT, which shows the raw records of a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct Print {
    /// The name of the topic.
    pub topic: String,
    /// True for FROM BEGINNING.
    pub from_beginning: bool,
    /// Shows only every nth record.
    pub interval: Option<i32>,
    /// The maximum number of records.
    pub limit: Option<i32>,
}

/// The persistent queries that TERMINATE, PAUSE or RESUME applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuerySelection {
    /// All of them.
    All,
    /// The one with this id.
    Id(String),
}

/// `NAME = literal` in a WITH clause. Names are in upper case, but for those of connectors.
#[derive(Clone, Debug, PartialEq)]
pub struct Property {
    /// The name of the property.
    pub name: String,
    /// A literal.
    pub value: Expression,
}

/// CREATE STREAM or CREATE TABLE over a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateSource {
    /// Whether it is a stream or a table.
    pub kind: SourceKind,
    /// True for CREATE OR REPLACE.
    pub or_replace: bool,
    /// CREATE SOURCE: read only, and a table is materialised.
    pub read_only: bool,
    /// True for IF NOT EXISTS.
    pub if_not_exists: bool,
    /// The name of the stream or table.
    pub name: String,
    /// The declared columns. The schema registry supplies those that are left out.
    pub columns: Vec<Column>,
    /// The WITH clause.
    pub properties: Vec<Property>,
}

/// A column of a stream or table.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Column {
    /// The name, in upper case unless it was quoted.
    pub name: String,
    /// The type of its values.
    pub kind: SqlType,
    /// The part of the record that it comes from.
    pub role: ColumnRole,
    /// The position in the text, for error messages.
    pub at: Location,
}

/// The part of a record that a column comes from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ColumnRole {
    /// The value.
    Value,
    /// The key.
    Key,
    /// The key, as CREATE TABLE declares it.
    PrimaryKey,
    /// All headers, or the last with this key.
    Headers(Option<String>),
}

/// CREATE STREAM or CREATE TABLE with AS SELECT, which starts a persistent query.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateAs {
    /// Whether it is a stream or a table.
    pub kind: SourceKind,
    /// True for CREATE OR REPLACE.
    pub or_replace: bool,
    /// True for IF NOT EXISTS.
    pub if_not_exists: bool,
    /// The name of the stream or table.
    pub name: String,
    /// The WITH clause.
    pub properties: Vec<Property>,
    /// The query that computes the rows.
    pub query: Query,
}

/// The rows of INSERT INTO, DELETE and ASSERT VALUES. [`InsertValues::rows`] tells the forms apart.
#[derive(Clone, Debug, PartialEq)]
pub struct InsertValues {
    /// The name of the stream or table that gets the rows.
    pub target: String,
    /// The column names; empty for all columns in order.
    pub columns: Vec<String>,
    /// One expression for each column, if the statement has one row.
    pub values: Vec<Expression>,
}

impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format::statement(self))
    }
}

impl fmt::Display for SourceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Stream => "STREAM",
            Self::Table => "TABLE",
        })
    }
}
