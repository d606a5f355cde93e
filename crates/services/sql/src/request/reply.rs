//! What a port gets back for a request: rows or responses, and warnings about them.
use crate::{catalogue::Schema, engine::Response, topology::ResultRow};
use config::policy::Notice;
use parking_lot::Mutex;
use std::{collections::VecDeque, sync::Arc};
use tokio::sync::mpsc;

/// The result of a request, whichever port it has come through.
#[derive(Debug)]
pub(crate) struct Reply<T> {
    /// The [`Rows`] of a query, or the [`StatementResponse`]s of a script. For an ad-hoc query
    /// on the PostgreSQL port, it is the execution from which the port pulls rows.
    pub content: T,
    pub warnings: Warnings,
}

impl From<Rows> for Reply<Rows> {
    fn from(content: Rows) -> Self {
        Self {
            content,
            warnings: Warnings::default(),
        }
    }
}

impl From<Vec<StatementResponse>> for Reply<Vec<StatementResponse>> {
    fn from(content: Vec<StatementResponse>) -> Self {
        let warnings = Warnings::default();
        for message in content.iter().flat_map(StatementResponse::warning_messages) {
            warnings.push(message);
        }

        Self { content, warnings }
    }
}

/// The warnings that a port has not sent yet. Clones share one queue, so a running query can add to
/// it. It must do so before it sends its last item.
#[derive(Clone, Debug, Default)]
pub(crate) struct Warnings(Arc<Mutex<VecDeque<String>>>);

impl Warnings {
    pub(crate) fn push(&self, message: String) {
        self.0.lock().push_back(message);
    }

    /// Removes and returns the oldest warning.
    pub(crate) fn pop(&self) -> Option<String> {
        self.0.lock().pop_front()
    }
}

/// Begins the ids of pull queries.
pub(crate) const PULL_QUERY: &str = "query";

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
    pub(crate) fn are_pulled(&self) -> bool {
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

/// The response to one statement of a request.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StatementResponse {
    /// The text of the statement.
    pub statement: String,
    /// Its result.
    pub response: Response,
    /// The WITH properties of the statement, and the session settings of its new query, that have
    /// no effect.
    pub warnings: Vec<Notice>,
    /// Settings outside the server that the statement relies on.
    pub(crate) risks: Vec<String>,
}

impl StatementResponse {
    pub(crate) fn new(statement: &str, response: Response) -> Self {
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
