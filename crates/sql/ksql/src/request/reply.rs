//! What a port gets back for a request: rows or responses.
use crate::state::Response;
use config::policy::Notice;
use ksql_plan::catalogue::Schema;
use ksql_topology::topology::ResultRow;
use query::{Column, Direction, Error, Type};
use sql_runtime::request::reply::{Warnings, catch_panic, with_hint};
use std::sync::{Arc, OnceLock};
use tokio::sync::mpsc;

/// The result of a request, whichever port it has come through.
#[derive(Debug)]
pub struct Reply<T> {
    /// The [`Rows`] of a query, or the [`StatementResponse`]s of a script. For an ad-hoc query
    /// on the PostgreSQL port, it is the execution from which the port pulls rows.
    pub content: T,
    pub warnings: Warnings,
    /// The type of each column, if PostgreSQL's dialect answers. [`Rows`] has ksqlDB's nearest.
    pub postgres_types: Option<Vec<String>>,
    /// Set for a subscription with moments, whose client sorts its own copy.
    pub order: Option<Vec<(usize, Type, Direction)>>,
    pub failure: LateFailure,
}

/// The error behind an [`Item::Failed`], if it has a SQLSTATE. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct LateFailure(Arc<OnceLock<Error>>);

impl LateFailure {
    /// Keeps an error, and returns the item that ends the rows with it.
    pub fn item(&self, error: Error) -> Item {
        Item::Failed(with_hint(self.0.get_or_init(|| error)))
    }

    pub fn error(&self) -> Option<&Error> {
        self.0.get()
    }
}

impl<T> Reply<T> {
    pub fn new(content: T, warnings: Warnings) -> Self {
        Self {
            content,
            warnings,
            postgres_types: None,
            order: None,
            failure: LateFailure::default(),
        }
    }

    pub fn with_postgres_types(mut self, columns: &[Column]) -> Self {
        let types = columns.iter().map(|it| it.kind.format(it.modifier));
        self.postgres_types = Some(types.collect());
        self
    }
}

impl From<Vec<StatementResponse>> for Reply<Vec<StatementResponse>> {
    fn from(content: Vec<StatementResponse>) -> Self {
        let warnings = Warnings::default();
        for message in content.iter().flat_map(StatementResponse::warning_messages) {
            warnings.push(message);
        }

        Self::new(content, warnings)
    }
}

/// Begins the ids of pull queries.
pub const PULL_QUERY: &str = "query";

/// The response to a SELECT or PRINT. Dropping it ends the query.
#[derive(Debug)]
pub struct Rows {
    /// The id with which the query can be closed.
    pub id: String,
    /// `None` for PRINT, whose items are lines of text.
    pub schema: Option<Schema>,
    /// The rows, as the query produces them.
    pub items: mpsc::Receiver<Item>,
}

impl Rows {
    /// Whether the rows end by themselves, and soon.
    pub fn are_pulled(&self) -> bool {
        self.id.starts_with(PULL_QUERY)
    }
}

/// One element of the response to a SELECT or PRINT.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// A row of a SELECT.
    Row(ResultRow),
    /// The text that PRINT shows for a record.
    Line(String),
    /// The query has ended by itself.
    Final(&'static str),
    /// The query has ended with this error message.
    Failed(String),
}

/// Runs the work that sends the items of some [`Rows`], until it ends or the client leaves. Then
/// sends the last item that it returns, or a failure if it has panicked.
///
/// Every task that sends items must run in here. As in ksqlDB, some complete results have no last
/// item, so a channel that merely closed would pass for one of those.
pub async fn send_items(target: &mpsc::Sender<Item>, work: impl Future<Output = Option<Item>>) {
    let last = tokio::select! {
        outcome = catch_panic(work) => {
            outcome.unwrap_or_else(|error| Some(Item::Failed(with_hint(&error))))
        }
        () = target.closed() => None,
    };

    if let Some(item) = last {
        // It fails only if the client has left.
        let _ = target.send(item).await;
    }
}

/// The response to one statement of a request.
#[derive(Clone, Debug)]
pub struct StatementResponse {
    /// The text of the statement.
    pub statement: String,
    /// Its result.
    pub response: Response,
    /// The WITH properties of the statement, and the session settings of its new query, that have
    /// no effect.
    pub warnings: Vec<Notice>,
    /// Settings outside the server that the statement relies on.
    pub risks: Vec<String>,
}

impl StatementResponse {
    pub fn new(statement: &str, response: Response) -> Self {
        Self {
            statement: statement.to_owned(),
            response,
            warnings: Vec::new(),
            risks: Vec::new(),
        }
    }

    /// Returns the text of all warnings.
    pub fn warning_messages(&self) -> Vec<String> {
        self.warnings
            .iter()
            .map(Notice::to_string)
            .chain(self.risks.iter().cloned())
            .collect()
    }
}
