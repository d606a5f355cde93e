//! Connections to databases. A cargo feature brings the driver of each.
//!
//! A driver knows nothing of records: it takes statements and [`Cell`]s, and returns rows of them.
//! Dropping a connection ends what it does, and an open transaction is rolled back.

#[cfg(feature = "mariadb")]
pub(crate) mod mysql;
#[cfg(feature = "postgres")]
pub(crate) mod postgres;
#[cfg(feature = "sqlite")]
mod sqlite;
#[cfg(any(feature = "mariadb", feature = "postgres"))]
mod tls;

use super::{
    address::{Address, Dialect},
    cell::Cell,
    column::Column,
    names::TableName,
    table::{ElementType, Table},
};
use std::{collections::VecDeque, fmt::Display, pin::Pin};
use tokio::sync::mpsc;

/// Both keys of the advisory lock that marks the transactions in which connectors read from
/// PostgreSQL. It is "Main" in ASCII.
pub(crate) const READER_LOCK: i32 = 0x4d61_696e;

/// After this time without traffic, the system probes a connection. So firewalls keep it, and a
/// lost server is noticed.
#[cfg(any(feature = "mariadb", feature = "postgres"))]
const KEEPALIVE: std::time::Duration = std::time::Duration::from_secs(60);

pub(crate) type Row = Vec<Cell>;

pub(crate) type Step<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// An open connection. Only one of its methods runs at a time.
pub(crate) trait Database: Send + Sync {
    /// Lists all tables and views that the user may see, each with its kind in JDBC's words.
    fn tables(&mut self) -> Step<'_, Vec<(TableName, String)>>;

    /// Returns the columns and keys of a table, or `None` if there is no such table.
    fn describe<'a>(&'a mut self, table: &'a TableName) -> Step<'a, Option<Table>>;

    /// Runs a query with a short result, and returns all of its rows.
    fn query<'a>(&'a mut self, statement: &'a Statement) -> Step<'a, Vec<Row>>;

    /// Begins to read rows. They come while they are asked for, so that a long result takes little
    /// memory. Who drops them before their end must drop the connection, too.
    fn read<'a>(&'a mut self, statement: &'a Statement) -> Step<'a, RowStream>;

    /// Changes a table.
    fn define<'a>(&'a mut self, sql: &'a str) -> Step<'a, ()>;

    /// Writes all rows in one transaction, or none. Fails with [`ErrorClass::Changed`] if a table
    /// is no longer as it was `planned_for`.
    fn write<'a>(
        &'a mut self,
        planned_for: &'a [(&'a TableName, &'a Table)],
        writes: &'a [Write],
    ) -> Step<'a, ()>;

    /// Runs statements in as few round trips as it can, until one fails. It neither begins nor ends
    /// a transaction. Returns the rows of each write, whose values may all be texts.
    fn batch<'a>(&'a mut self, writes: &'a [Write]) -> BatchStep<'a>;
}

pub(crate) type BatchStep<'a> =
    Pin<Box<dyn Future<Output = Result<Vec<Vec<Row>>, BatchError>> + Send + 'a>>;

/// The error of a batch.
#[derive(Debug)]
pub(crate) struct BatchError {
    /// That of the write that has failed. It can be behind the last one.
    pub(crate) position: usize,
    pub(crate) error: Error,
}

impl From<BatchError> for Error {
    fn from(failure: BatchError) -> Self {
        failure.error
    }
}

/// A statement with the values of its parameters.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Statement {
    pub(crate) sql: String,
    pub(crate) parameters: Vec<Cell>,
}

/// A statement, and the parameters of each time that it runs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Write {
    pub(crate) sql: String,
    pub(crate) parameters: Vec<Row>,
    /// If it has types, the statement runs once, with each column of `parameters` as an array. See
    /// [`Table::element_types`].
    pub(crate) arrays: Vec<ElementType>,
}

impl Write {
    pub(crate) fn new(sql: String, parameters: Row) -> Self {
        Self {
            sql,
            parameters: vec![parameters],
            arrays: Vec::new(),
        }
    }
}

/// Connects to a database. `create` allows a new file.
pub(crate) async fn connect(address: &Address, create: bool) -> Result<Box<dyn Database>, Error> {
    let _ = create;
    match address.dialect {
        #[cfg(feature = "postgres")]
        Dialect::Postgres => Ok(Box::new(postgres::Connection::open(address).await?)),
        #[cfg(feature = "mariadb")]
        Dialect::Mysql => Ok(Box::new(mysql::Connection::open(address).await?)),
        #[cfg(feature = "sqlite")]
        Dialect::Sqlite => Ok(Box::new(sqlite::Connection::open(address, create).await?)),
        #[allow(
            unreachable_patterns,
            reason = "every dialect has its driver when all features are on"
        )]
        missing => {
            let message = format!("this program was built without the driver for {missing:?}");
            Err(Error::permanent(message))
        }
    }
}

#[cfg(any(feature = "mariadb", feature = "postgres"))]
async fn dial((host, port): &(String, u16)) -> std::io::Result<tokio::net::TcpStream> {
    let socket = tokio::net::TcpStream::connect((host.as_str(), *port)).await?;
    socket.set_nodelay(true)?;
    socket2::SockRef::from(&socket)
        .set_tcp_keepalive(&socket2::TcpKeepalive::new().with_time(KEEPALIVE))?;
    Ok(socket)
}

/// Returns the columns of each index. The rows have an index and a column, and are ordered by the
/// index.
fn unique_keys(rows: &[Row]) -> Vec<Vec<String>> {
    let indexes = rows.chunk_by(|a, b| a.first() == b.first());
    indexes
        .map(|index| {
            index
                .iter()
                .filter_map(|row| Some(row.get(1)?.to_string()))
                .collect()
        })
        .collect()
}

fn unless_missing(described: Result<Table, Error>) -> Result<Option<Table>, Error> {
    match described {
        Err(error) if error.class == ErrorClass::NoTable => Ok(None),
        described => described.map(Some),
    }
}

/// What to do about an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorClass {
    /// The database is unavailable. Connect again.
    Unavailable,
    /// Another transaction was in the way. Repeat.
    Busy,
    /// A value does not fit, or breaks a rule of the table.
    Data,
    /// There is a row with this key.
    Duplicate,
    /// The database does not let this user in.
    Authentication,
    /// A table or its schema does not exist.
    NoTable,
    /// PostgreSQL has logged a change while the publication did not exist.
    NoPublication,
    /// A table has other columns or keys than it had. Describe it again.
    Changed,
    /// The statement cannot run: a column is missing, or a right.
    Statement,
}

/// An error of a database. Its text has no password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Error {
    pub(crate) class: ErrorClass,
    pub(crate) message: String,
}

impl Error {
    /// Returns an error that the next attempt would have, too.
    pub(crate) fn permanent(message: String) -> Self {
        Self {
            class: ErrorClass::Statement,
            message,
        }
    }

    fn unreachable(place: impl Display, reason: impl Display) -> Self {
        Self {
            class: ErrorClass::Unavailable,
            message: format!("{place} cannot be reached: {reason}"),
        }
    }

    /// Returns an error of the settings for TLS or authentication.
    fn refused(message: String) -> Self {
        Self {
            class: ErrorClass::Authentication,
            message,
        }
    }

    pub(crate) fn changed(table: &TableName) -> Self {
        Self {
            class: ErrorClass::Changed,
            message: format!("the table `{table}` was changed during the write"),
        }
    }

    fn abandoned() -> Self {
        Self {
            class: ErrorClass::Unavailable,
            message: "the connection ended in the middle of a result".to_owned(),
        }
    }

    pub(crate) fn is_retriable(&self) -> bool {
        matches!(
            self.class,
            ErrorClass::Unavailable | ErrorClass::Busy | ErrorClass::Changed
        )
    }

    /// By the first characters of SQL's standard codes.
    #[cfg(any(feature = "mariadb", feature = "postgres"))]
    fn class_of_state(state: &str) -> Option<ErrorClass> {
        Some(match state.get(..2)? {
            // The states of transactions say that the server has become a standby, or has ended an
            // idle one.
            "08" | "25" | "53" | "57" | "58" => ErrorClass::Unavailable,
            "40" | "55" => ErrorClass::Busy,
            // A unique index or an exclusion constraint.
            _ if matches!(state, "23505" | "23P01") => ErrorClass::Duplicate,
            "21" | "22" | "23" | "44" | "45" => ErrorClass::Data,
            "28" => ErrorClass::Authentication,
            _ => return None,
        })
    }
}

/// Rows that are being read.
pub(crate) struct RowStream {
    pub(crate) columns: Vec<Column>,
    /// An empty part is the end.
    parts: mpsc::Receiver<Result<Vec<Row>, Error>>,
    ready: VecDeque<Row>,
    ended: bool,
}

impl RowStream {
    #[cfg(any(feature = "mariadb", feature = "postgres", feature = "sqlite"))]
    fn new(columns: Vec<Column>, parts: mpsc::Receiver<Result<Vec<Row>, Error>>) -> Self {
        Self {
            columns,
            parts,
            ready: VecDeque::new(),
            ended: false,
        }
    }

    /// Returns the next row, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Row>, Error> {
        while self.ready.is_empty() && !self.ended {
            match self.parts.recv().await {
                Some(part) => {
                    let rows = part?;
                    self.ended = rows.is_empty();
                    self.ready.extend(rows);
                }
                None => return Err(Error::abandoned()),
            }
        }
        Ok(self.ready.pop_front())
    }
}

/// Collects rows into parts of bounded size.
#[cfg(any(feature = "mariadb", feature = "postgres", feature = "sqlite"))]
#[derive(Default)]
struct Part {
    rows: Vec<Row>,
    bytes: usize,
}

#[cfg(any(feature = "mariadb", feature = "postgres", feature = "sqlite"))]
impl Part {
    const ROWS: usize = 500;
    const BYTES: usize = 1 << 20;

    /// Adds a row, and returns the part when it is full.
    fn add(&mut self, row: Row) -> Option<Vec<Row>> {
        self.bytes += size(&row);
        self.rows.push(row);
        let full = self.rows.len() >= Self::ROWS || self.bytes >= Self::BYTES;
        full.then(|| std::mem::take(self).rows)
    }

    /// Hands over the last part that `read` returns and then the end, or its error. It gives up
    /// when nobody reads any more.
    async fn finish(
        read: impl Future<Output = Result<Self, Error>>,
        parts: &mpsc::Sender<Result<Vec<Row>, Error>>,
    ) {
        let last = tokio::select! {
            last = read => last,
            () = parts.closed() => return,
        };
        let has_rows = last.as_ref().is_ok_and(|last| !last.rows.is_empty());
        let _ = parts.send(last.map(|last| last.rows)).await;
        if has_rows {
            let _ = parts.send(Ok(Vec::new())).await;
        }
    }
}

/// What a parameter of MySQL takes beside its value: its type and its length, or the text of a
/// number.
pub(crate) const MYSQL_PARAMETER_BYTES: usize = 80;

/// About how many bytes a row takes.
pub(crate) fn size(row: &[Cell]) -> usize {
    let long = row.iter().map(|cell| match cell {
        Cell::Text(text) => text.as_utf8().len(),
        Cell::Bytes(bytes) => bytes.len(),
        _ => 8,
    });
    long.sum()
}
