//! What PostgreSQL's statements need of ksqlDB's dialect: the rows of its tables and views, and a
//! way to change its objects. A stream needs nothing, because its rows are its topic's records.
use crate::{
    cluster::interface::BoxFuture,
    request::{
        failure::Failure,
        reply::{Rows, StatementResponse, Warnings},
    },
    rights::access::Access,
    runtime::inline::InlineSlot,
};
use sql_catalog::engine::{Engine, KeyFilter, Session, Write};
use sql_plan::catalogue::Source;
use std::sync::Arc;
use streams::InputRecord;

pub type Pending<'a, T> = BoxFuture<'a, Result<T, Failure>>;

pub trait KsqlBridge: Send + Sync {
    /// Declares the stream of the processing log, if a text names it.
    fn provide_log_stream<'a>(&'a self, text: &'a str) -> Pending<'a, ()>;

    /// Waits until the first rows of a table can be read.
    fn read_table<'a>(&'a self, request: TableRequest<'a>) -> Pending<'a, TableScan>;

    /// Starts the pull query that reads a view, and leaves it in the slot for the caller to poll.
    fn select_view<'a>(
        &'a self,
        access: &'a Access,
        text: &'a str,
        session: &'a Session,
        slot: InlineSlot,
        warnings: Warnings,
    ) -> Pending<'a, Rows>;

    /// Runs a statement of a deployment, or one about an object that both dialects have.
    fn run<'a>(
        &'a self,
        access: &'a Access,
        text: &'a str,
        session: &'a mut Session,
    ) -> Pending<'a, Vec<StatementResponse>>;

    /// Fails if the cluster lacks what the rebuild of a persistent query needs.
    fn check_rebuild<'a>(&'a self, write: &'a Write) -> Pending<'a, ()>;
}

pub struct TableRequest<'a> {
    pub access: &'a Access,
    pub engine: &'a Engine,
    pub session: &'a Session,
    pub source: &'a Arc<Source>,
    pub keys: &'a KeyFilter,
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
