//! What the reader needs of a database: queries, a consistent snapshot, and its log of changes.

use super::{
    flavor::Flavor,
    names::TableId,
    order::Index,
    settings::Settings,
    shape::{Alteration, Cascade, Shape},
    table::{Description, Raw, Row},
    watermark::{Commits, Inclusion, SnapshotBounds, Watermark},
};
use crate::database::driver::{self, ErrorClass};
use bytes::Bytes;
use connect_api::{
    Error, Result,
    connector::{Finding, Step},
    record::Document,
};
use schema::data::{Text, Value};
use std::sync::Arc;

/// The values of a query's row, as text.
pub(super) type TextRow = Vec<Option<Bytes>>;

/// An entry of the log.
#[derive(Debug)]
pub(super) enum Entry {
    /// Nothing that is captured.
    Nothing,
    /// The columns of the rows that follow with this number.
    Table(u32, Box<Description>),
    Begin,
    Commit,
    Change(Change),
    Truncate(u32),
    /// A message of `pg_logical_emit_message`.
    Message {
        prefix: String,
        content: Bytes,
    },
    /// A statement that changes the definition of something.
    SchemaChange {
        table: TableId,
        ddl: String,
    },
    /// The same for a source.
    Alteration(Box<Alteration>),
    /// A source skips changes of this table.
    Unreadable(TableId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Create,
    Update,
    Delete,
    Truncate,
}

impl Operation {
    /// Reads Debezium's code of an operation. The row of a snapshot counts as created.
    pub(crate) fn parse(code: &str) -> Option<Self> {
        match code {
            "c" | "r" => Some(Self::Create),
            "u" => Some(Self::Update),
            "d" => Some(Self::Delete),
            "t" => Some(Self::Truncate),
            _ => None,
        }
    }
}

#[derive(Debug)]
pub(super) struct Change {
    pub(super) table: u32,
    pub(super) operation: Operation,
    pub(super) before: Option<Row>,
    pub(super) after: Option<Row>,
    /// Whether the log also has what foreign keys have made of it.
    pub(super) has_logged_cascades: bool,
}

impl Change {
    /// Gives the new row the large values that only the old one has.
    pub(super) fn fill_unchanged(&mut self) {
        for (new, old) in self
            .after
            .iter_mut()
            .flatten()
            .zip(self.before.iter().flatten())
        {
            if *new == Raw::Unchanged && matches!(old, Raw::Text(_)) {
                *new = old.clone();
            }
        }
    }
}

/// The part of an event's `source` that the database knows.
#[derive(Debug)]
pub(super) struct Origin {
    pub(super) micros: i64,
    pub(super) database: Text,
    pub(super) sequence: Value,
    /// The fields behind `ts_ns`.
    pub(super) rest: [Value; 8],
}

/// The kinds of losses. A reader returns them as the id of its error, and the task makes that
/// unique.
pub(super) const GAP: &str = "gap";
/// The log cannot be read past the gap; see [`Database::skip_log`].
pub(super) const IMPASSABLE_GAP: &str = "impassable-gap";
/// Rows have come or gone without events. The log is skipped too, because it would bring the same
/// statement again.
pub(super) const DIVERGENCE: &str = "divergence";

/// What a look at the database has found while its log is read.
#[derive(Debug, Default)]
pub(super) struct Review {
    pub(super) findings: Vec<Finding>,
    /// Which writes of the application the database refuses for the sake of the connector.
    pub(super) blocked_writes: Option<String>,
    pub(super) lag_bytes: Option<u64>,
    /// The size of the log that the server keeps.
    pub(super) retained_bytes: Option<u64>,
    /// The tables that the log has only from now on, so that their rows must be read.
    pub(super) new_tables: Vec<TableId>,
    /// The tables that the settings ask for, and that the log can never have.
    pub(super) unlogged_tables: Vec<TableId>,
}

/// A transaction of PostgreSQL that has not ended.
#[derive(Debug)]
pub(super) struct OpenWriter {
    /// The object id of a table that it may have written. `None` stands for any.
    pub(super) table: Option<u32>,
    pub(super) transaction: String,
}

pub(super) trait Database: Send + Sync {
    /// Begins a query, and returns the names of its columns. All of its rows must be read before
    /// the next call.
    fn query<'a>(&'a mut self, sql: &'a str) -> Step<'a, Result<Vec<String>>>;

    fn next_row(&mut self) -> Step<'_, Result<Option<TextRow>>>;

    /// Returns what keeps the connector from working, each with the statement that fixes it.
    fn check(&mut self) -> Step<'_, Result<Vec<Finding>>>;

    /// Lists the captured tables.
    fn tables(&mut self) -> Step<'_, Result<Vec<TableId>>>;

    /// Describes a table, or returns `None` if it is gone. In a snapshot, it fails with a retriable
    /// error if the snapshot cannot see its rows.
    fn describe<'a>(&'a mut self, table: &'a TableId) -> Step<'a, Result<Option<Description>>>;

    /// Returns the unique indexes of a table, and first that of its primary key.
    fn indexes<'a>(&'a mut self, table: &'a TableId) -> Step<'a, Result<Vec<Index>>>;

    /// Returns the shapes of all captured tables, or only of one.
    fn shapes<'a>(&'a mut self, only: Option<&'a TableId>) -> Step<'a, Result<Vec<Shape>>>;

    /// Makes the log have the changes of a source's tables. Returns whether their shapes change.
    fn publish<'a>(&'a mut self, _shapes: &'a [Shape]) -> Step<'a, Result<bool>> {
        Box::pin(async { Ok(false) })
    }

    /// Returns the statements that end the capture of the tables whose writes it blocks.
    fn unblocking_statements(&mut self) -> Step<'_, Result<Vec<String>>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Returns the open transactions that may have written tables before those were published.
    fn open_writers(&mut self) -> Step<'_, Result<Vec<OpenWriter>>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Whether only a new connection is sure to get the changes of a table that was just published.
    fn needs_new_stream(&mut self) -> Step<'_, Result<bool>> {
        Box::pin(async { Ok(false) })
    }

    /// Returns the foreign keys whose changes the log may lack.
    fn cascades(&mut self) -> Step<'_, Result<Vec<Cascade>>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Returns why the log does not have all changes behind an offset, if that is so.
    fn gap<'a>(&'a mut self, offset: &'a Document) -> Step<'a, Result<Option<String>>>;

    /// Gives up the log that the database has kept for the connector.
    fn skip_log(&mut self) -> Step<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }

    /// Checks that the log still gets the changes of all captured tables. Fails with a loss if it
    /// is sure to lack some.
    fn review(&mut self) -> Step<'_, Result<Review>>;

    /// Waits a moment for the transactions that are in the log before their commit. Returns one
    /// that is still open.
    fn await_prepared(&mut self) -> Step<'_, Result<Option<String>>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the time of the last transaction, in microseconds since 1970.
    fn commit_time(&self) -> i64;

    /// Goes to an offset, or to the beginning if there is none. With `snapshot`, queries see one
    /// state until [`Database::end_snapshot`].
    fn start<'a>(
        &'a mut self,
        offset: Option<&'a Document>,
        snapshot: bool,
    ) -> Step<'a, Result<()>>;

    /// Whether the database itself remembers where a connector without an offset began.
    fn remembers_start(&self) -> bool;

    /// Whether the log has unread changes that the snapshot sees. [`Database::next`] goes no
    /// further until the snapshot has ended.
    fn is_before_snapshot(&self) -> bool;

    /// Whether the log may lack changes of a table between the last entry and the snapshot.
    fn is_before_gap(&self, _table: &TableId) -> bool {
        false
    }

    fn end_snapshot(&mut self) -> Step<'_, Result<()>>;

    /// Begins to read the log, unless that has happened.
    fn follow(&mut self) -> Step<'_, Result<()>>;

    /// Waits until [`Database::next`] has an entry. It may be dropped at any time.
    fn wait(&mut self) -> Step<'_, Result<()>>;

    fn next(&mut self) -> Step<'_, Result<Entry>>;

    /// Whether the last entry lies before the offset of the start. A transaction is always read
    /// from its beginning.
    fn is_repeated(&self) -> bool;

    /// Moves the offset behind the last entry.
    fn advance(&mut self);

    /// Returns the position in the log, in Debezium's form.
    fn offset(&self) -> Document;

    /// Returns where the last entry, or the row of a snapshot, comes from.
    fn origin(&mut self, table: &TableId, is_read: bool) -> Origin;

    fn transaction_id(&self) -> String;

    /// Whether a query sees all changes that were read. The log has a commit a moment before other
    /// sessions see it.
    fn sees_log(&mut self) -> Step<'_, Result<bool>>;

    /// Does the same, but need not see so many of the last transactions. It takes nothing on trust
    /// on a server without GTIDs.
    fn sees_log_except(&mut self, _last: u64) -> Step<'_, Result<bool>> {
        self.sees_log()
    }

    /// Whether changes were read whose transaction is only prepared.
    fn has_prepared_rows(&self) -> bool {
        false
    }

    /// Returns the id of the log's open transaction, if the catalog has such ids too.
    fn xid(&self) -> Option<u32> {
        None
    }

    /// Lets queries see one state until [`Database::end_snapshot`], and waits for no transaction.
    /// If it must, it locks the given table for an instant.
    fn open_snapshot<'a>(
        &'a mut self,
        lockable: Option<&'a TableId>,
    ) -> Step<'a, Result<SnapshotBounds>>;

    /// Returns whether a snapshot has the log's open transaction.
    fn inclusion(&self, snapshot: &SnapshotBounds) -> Inclusion;

    /// Returns where the log ends now.
    fn watermark(&mut self, commits: Commits) -> Step<'_, Result<Watermark>>;

    /// Whether all transactions before a watermark were read.
    fn has_reached(&self, watermark: &Watermark) -> bool;

    /// Notes where the log ends now.
    fn mark_end(&mut self) -> Step<'_, Result<()>>;

    /// Whether the log was read up to that mark.
    fn is_at_mark(&self) -> bool;

    /// Lets the database release its log up to an offset that the worker has committed.
    fn confirm(&mut self, offset: &Document);

    /// Cleans up after a deleted connector, and returns what stays.
    fn remove(&mut self) -> Step<'_, Result<Vec<String>>>;
}

pub(super) async fn connect(settings: &Arc<Settings>) -> Result<Box<dyn Database>> {
    let mut database: Box<dyn Database> = match settings.flavor {
        #[cfg(feature = "postgres")]
        Flavor::Postgres => {
            Box::new(super::postgres::connection::Postgres::connect(settings).await?)
        }
        #[cfg(feature = "mariadb")]
        Flavor::Mysql | Flavor::Mariadb => {
            Box::new(super::mysql::connection::Mysql::connect(settings).await?)
        }
        #[allow(
            unreachable_patterns,
            reason = "every database has its driver when all features are on"
        )]
        missing => Err(Error::new(format!(
            "this program was built without the driver for {}",
            missing.name()
        )))?,
    };

    for statement in &settings.initial_statements {
        rows(&mut *database, statement)
            .await
            .map_err(|error| error.for_setting("database.initial.statements"))?;
    }
    Ok(database)
}

/// Runs a query with a short result. A null becomes an empty text.
pub(super) async fn rows(database: &mut dyn Database, sql: &str) -> Result<Vec<Vec<String>>> {
    database.query(sql).await?;
    let mut rows = Vec::new();
    while let Some(row) = database.next_row().await? {
        let text =
            |value: Option<Bytes>| String::from_utf8_lossy(&value.unwrap_or_default()).into_owned();
        rows.push(row.into_iter().map(text).collect());
    }
    Ok(rows)
}

/// Runs a query for one value. No row and a null become an empty text.
pub(super) async fn scalar(database: &mut dyn Database, sql: &str) -> Result<String> {
    Ok(rows(database, sql)
        .await?
        .into_iter()
        .flatten()
        .next()
        .unwrap_or_default())
}

/// Runs a query with a short result of `N` columns.
pub(super) async fn records<const N: usize>(
    database: &mut dyn Database,
    sql: &str,
) -> Result<Vec<[String; N]>> {
    let fit = |mut row: Vec<String>| {
        row.resize(N, String::new());
        row.try_into().expect("it has that length")
    };
    Ok(rows(database, sql).await?.into_iter().map(fit).collect())
}

pub(super) fn explain(error: driver::Error) -> Error {
    match error.class {
        ErrorClass::Authentication => Error::new(error.message).for_setting("database.password"),
        _ if error.is_retriable() => {
            Error::retriable(error.message).for_setting("database.hostname")
        }
        _ => Error::new(error.message),
    }
}

/// Returns microseconds since 1970.
pub fn now() -> i64 {
    jiff::Timestamp::now().as_microsecond()
}
