//! What PostgreSQL's statements need of ksqlDB's dialect beyond the catalog: its relations as
//! tables, their rows, and their statements. The server implements these traits.
use super::{problem::Problem, pushdown::PositionColumns};
use query::{Constraint, Result, ScanRequest, Table, Value};
use schema::registry::Registry;
use sql_catalog::{
    catalog::definition::ViewSource,
    engine::{Engine, Session, Topics},
};
use sql_runtime::{
    cluster::interface::BoxFuture,
    request::{failure::Failure, reply::Warnings},
    rights::access::Access,
    runtime::outage::RegistryWait,
};
use std::{
    collections::BTreeMap,
    sync::Arc,
    task::{Context, Poll},
};
use streams::InputRecord;

pub type Pending<'a, T> = BoxFuture<'a, Result<T, Failure>>;

/// By their names in PostgreSQL's dialect.
pub type GuestTables = BTreeMap<String, Arc<GuestTable>>;

pub trait GuestDialect: Send + Sync {
    /// Returns the streams, tables and views of an engine.
    fn tables(&self, engine: &Arc<Engine>) -> Arc<GuestTables>;

    /// Declares the stream of the processing log, if this is its name.
    fn provide_log_stream<'a>(&'a self, name: &'a str) -> Pending<'a, ()>;

    /// Prints the streams, tables and views that the caller may see.
    fn export<'a>(
        &'a self,
        access: &'a Access,
        engine: &'a Engine,
        topics: &'a Topics,
    ) -> Pending<'a, Vec<ExportedObject>>;

    /// Runs one of its statements for a deployment, and returns the warnings.
    fn run<'a>(
        &'a self,
        access: &'a Access,
        text: &'a str,
        session: &'a mut Session,
    ) -> Pending<'a, Vec<String>>;
}

/// The statements of one object.
pub struct ExportedObject {
    /// Its name in ksqlDB's dialect, which has one for every relation.
    pub name: String,
    /// The names of what must come before it.
    pub needs: Vec<String>,
    pub statements: Vec<String>,
}

impl ExportedObject {
    pub fn new(name: &str, statements: Vec<String>) -> Self {
        Self {
            name: name.to_owned(),
            needs: Vec::new(),
            statements,
        }
    }
}

/// A stream, table or view of the guest, as a query sees it.
pub struct GuestTable {
    /// As the guest spells it.
    pub name: String,
    pub kind: GuestKind,
    pub table: Arc<Table>,
    /// The declared columns, as the guest spells them.
    pub column_names: Vec<String>,
    pub positions: PositionColumns,
    /// Those whose rights it has. Only a view can have several.
    pub topics: Vec<String>,
    /// The query of a view.
    pub view_text: Option<String>,
    pub takes_inserts: bool,
    pub reader: Box<dyn GuestReader>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GuestKind {
    /// Its rows are the records of its topic.
    Stream,
    Table,
    View,
}

impl GuestTable {
    /// Returns the topic of a stream or table.
    pub(super) fn topic(&self) -> &str {
        &self.topics[0]
    }

    pub(super) fn rights(&self, operation: web::Operation) -> Vec<web::Right> {
        self.topics
            .iter()
            .map(|topic| operation.on_topic(topic))
            .collect()
    }
}

/// Reads one relation of the guest.
pub trait GuestReader: Send + Sync {
    /// Returns what a materialized view stores about it.
    fn stored(&self) -> Result<ViewSource>;

    /// Returns the decoder of one thread for the records of a stream or table.
    fn decoder(
        &self,
        request: &ScanRequest,
        registry: Option<&Arc<dyn Registry>>,
        wait: Arc<RegistryWait>,
    ) -> Result<Box<dyn GuestDecoder>>;

    /// Prepares to read the rows of a table that can meet the constraints.
    fn read_table<'a>(
        &'a self,
        request: ReadRequest<'a>,
        constraints: &[Constraint],
    ) -> TableRead<'a>;

    /// Starts the pull query that reads a view. Returns `None` if that has got other columns.
    fn read_view<'a>(
        &'a self,
        request: ReadRequest<'a>,
        warnings: Warnings,
    ) -> Pending<'a, Option<Box<dyn ViewRows>>>;
}

/// Who reads, and in which state of the catalog.
#[derive(Clone, Copy)]
pub struct ReadRequest<'a> {
    pub access: &'a Access,
    pub engine: &'a Engine,
    pub session: &'a Session,
}

/// Makes rows of records in two steps, so that a row which fails a constraint costs little.
pub trait GuestDecoder: Send {
    /// Writes the columns that have a constraint. Returns whether the record has a row.
    fn begin_row(
        &mut self,
        record: (i32, InputRecord),
        row: &mut [Value],
        problems: &mut Vec<Problem>,
    ) -> Result<bool>;

    /// Writes the other wanted columns of the same record.
    fn finish_row(&mut self, row: &mut [Value]) -> Result<()>;
}

pub struct TableRead<'a> {
    /// Whether it reads only some keys.
    pub is_lookup: bool,
    /// Waits until the first rows can be read.
    pub start: Pending<'a, TableScan>,
}

/// The rows of a table, and what they leave out. A lookup by key reports no omissions.
pub struct TableScan {
    pub records: Box<dyn TableRecords>,
    pub unreadable: u64,
    pub warning: Option<String>,
}

/// The rows that a query has yet to read, as the records of their topic.
pub trait TableRecords: Send {
    /// Returns the next ones, which may be none, or `None` at the end.
    fn next_batch(&mut self) -> Pending<'_, Option<Vec<InputRecord>>>;
}

/// A pull query without a task. It produces rows only while its caller lets it work.
pub trait ViewRows: Send {
    /// Whether it must work before it has another row.
    fn needs_work(&self) -> bool;

    /// Works until it must wait. Returns the size of the keys and values that it has read.
    fn work(&mut self, context: &mut Context<'_>) -> u64;

    /// Returns how many records it has skipped so far.
    fn unreadable_count(&self) -> u64;

    /// Writes the next row, or returns `false` at the end.
    fn poll_row(&mut self, context: &mut Context<'_>, row: &mut [Value]) -> Poll<Result<bool>>;
}
