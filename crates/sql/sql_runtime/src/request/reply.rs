//! What a port gets back for a request: rows or responses, and warnings about them.
use config::policy::Notice;
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use query::{Column, Direction, Error, Type};
use sql_catalog::engine::Response;
use sql_plan::catalogue::Schema;
use sql_topology::topology::ResultRow;
use std::{
    collections::VecDeque,
    panic::AssertUnwindSafe,
    sync::{Arc, OnceLock},
};
use tokio::sync::{Notify, mpsc};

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

/// The positions of the columns by which rows are sorted.
pub type RowOrder = Vec<(usize, Direction)>;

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

pub fn with_hint(error: &Error) -> String {
    error
        .hint()
        .map_or_else(|| error.to_string(), |hint| format!("{error}\n{hint}"))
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

/// The warnings that nobody has taken yet. Clones share one queue, so a running query can add to
/// it. It must do so before it sends its last item.
#[derive(Clone, Debug, Default)]
pub struct Warnings {
    queue: Arc<Mutex<VecDeque<String>>>,
    added: Arc<Notify>,
}

impl Warnings {
    /// Adds a warning, unless the same one is waiting.
    pub fn push(&self, message: String) {
        let mut queue = self.queue.lock();
        if !queue.contains(&message) {
            queue.truncate(MAX_WARNINGS - 1);
            queue.push_back(message);
        }
        self.added.notify_one();
    }

    /// Adds the warnings that hold now, and did not hold before.
    pub fn push_new(&self, present: &[String], earlier: &[String]) {
        for warning in present.iter().filter(|it| !earlier.contains(it)) {
            self.push(warning.clone());
        }
    }

    /// Removes and returns the oldest warning.
    pub fn pop(&self) -> Option<String> {
        self.queue.lock().pop_front()
    }

    /// Waits for a warning, and removes it. It is cancel safe.
    pub async fn next(&self) -> String {
        loop {
            if let Some(message) = self.pop() {
                return message;
            }
            self.added.notified().await;
        }
    }
}

/// If nobody takes them, the latest warning replaces the one before it.
const MAX_WARNINGS: usize = 100;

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

/// Returns an error in place of a panic.
pub async fn catch_panic<T>(work: impl Future<Output = T>) -> Result<T, Error> {
    let outcome = AssertUnwindSafe(work).catch_unwind().await;
    outcome.map_err(|_| postgres_wire::internal_error())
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
