//! SQLite, on a thread of its own, as it waits for the disk.
//!
//! A column of SQLite holds any value, and its declared type is a hint. Rows have the values as
//! they are stored.

use super::{
    BatchError, BatchStep, Database, Error, ErrorClass, Part, Row, RowStream, Statement, Step,
    Write,
};
use crate::database::{
    address::{Address, Dialect},
    cell::Cell,
    column::{Column, Kind},
    names::{Quoting, TableName},
    table::Table,
};
use rusqlite::{
    ErrorCode, OpenFlags, ToSql, ffi,
    limits::Limit,
    params_from_iter,
    types::{Assign, ValueRef},
};
use std::{
    sync::mpsc::{Sender, channel},
    thread,
    time::Duration,
};
use tokio::sync::{mpsc, oneshot};

type Job = Box<dyn FnOnce(&mut rusqlite::Connection) + Send>;

pub(super) struct Connection {
    /// The thread ends when this is dropped.
    jobs: Sender<Job>,
    place: String,
}

impl Connection {
    pub(super) async fn open(address: &Address, create: bool) -> Result<Self, Error> {
        let place = address.to_string();
        let (jobs, queue) = channel::<Job>();
        let (opened, result) = oneshot::channel();
        let file = address.database.clone();
        let shown = place.clone();
        let mut flags = OpenFlags::SQLITE_OPEN_READ_WRITE
            | OpenFlags::SQLITE_OPEN_URI
            | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        flags.set(OpenFlags::SQLITE_OPEN_CREATE, create);

        let busy_timeout = address
            .parameter("busy_timeout")
            .unwrap_or("5000")
            .parse()
            .map_err(|_| Error {
                class: ErrorClass::Statement,
                message: "busy_timeout is not a number of milliseconds".to_owned(),
            })?;

        let pragmas = ["foreign_keys", "query_only"]
            .map(|name| address.flag(name).map(|is_on| (name, is_on)));
        let work = move || {
            let open = || {
                let connection = rusqlite::Connection::open_with_flags(&file, flags)?;
                // ATTACH and VACUUM INTO would let a query open other files than the checked one.
                connection.set_limit(Limit::SQLITE_LIMIT_ATTACHED, 0)?;
                connection.busy_timeout(Duration::from_millis(busy_timeout))?;
                for (name, is_on) in pragmas.into_iter().flatten() {
                    connection.pragma_update(None, name, is_on)?;
                }
                Ok(connection)
            };
            let mut connection = match open().map_err(|error| explain(&error, &shown)) {
                Ok(connection) => connection,
                Err(error) => return drop(opened.send(Err(error))),
            };
            if opened.send(Ok(())).is_ok() {
                queue.into_iter().for_each(|job: Job| job(&mut connection));
            }
        };

        let failed = |error| Error {
            class: ErrorClass::Unavailable,
            message: format!("no thread for SQLite: {error}"),
        };
        thread::Builder::new()
            .name("sqlite".to_owned())
            .spawn(work)
            .map_err(failed)?;
        result.await.map_err(|_| gone(&place))??;
        Ok(Self { jobs, place })
    }

    /// Runs something on the thread.
    async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut rusqlite::Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, result) = oneshot::channel();
        let job = move |connection: &mut rusqlite::Connection| drop(sender.send(job(connection)));
        self.jobs
            .send(Box::new(job))
            .map_err(|_| gone(&self.place))?;
        result
            .await
            .map_err(|_| gone(&self.place))?
            .map_err(|error| explain(&error, &self.place))
    }
}

fn gone(place: &str) -> Error {
    Error {
        class: ErrorClass::Unavailable,
        message: format!("{place} was closed"),
    }
}

impl Database for Connection {
    fn tables(&mut self) -> Step<'_, Vec<(TableName, String)>> {
        Box::pin(self.run(|connection| {
            let sql = "SELECT name, upper(type) FROM sqlite_master WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\\_%' \
                       ESCAPE '\\' ORDER BY name";
            let mut statement = connection.prepare(sql)?;
            let table = |row: &rusqlite::Row<'_>| {
                Ok((TableName { catalog: None, schema: None, name: row.get(0)? }, row.get(1)?))
            };
            statement.query_map([], table)?.collect()
        }))
    }

    fn describe<'a>(&'a mut self, table: &'a TableName) -> Step<'a, Option<Table>> {
        let table = table.clone();
        Box::pin(self.run(move |connection| describe(connection, &table)))
    }

    fn query<'a>(&'a mut self, statement: &'a Statement) -> Step<'a, Vec<Row>> {
        let Statement { sql, parameters } = statement.clone();
        Box::pin(self.run(move |connection| {
            let mut statement = connection.prepare(&sql)?;
            let count = statement.column_count();
            let row = |row: &rusqlite::Row<'_>| {
                (0..count)
                    .map(|index| Ok(plain(row.get_ref(index)?)))
                    .collect()
            };
            statement
                .query_map(params_from_iter(parameters.iter().map(Parameter)), row)?
                .collect()
        }))
    }

    fn read<'a>(&'a mut self, statement: &'a Statement) -> Step<'a, RowStream> {
        let Statement { sql, parameters } = statement.clone();
        let (sender, parts) = mpsc::channel(1);
        let (begun, columns) = oneshot::channel();
        let place = self.place.clone();
        let job = move |connection: &mut rusqlite::Connection| {
            let mut begun = Some(begun);
            let mut read = || -> rusqlite::Result<()> {
                let mut statement = connection.prepare(&sql)?;
                // Columns without a declared type take that of the first value.
                let found = {
                    let mut rows =
                        statement.query(params_from_iter(parameters.iter().map(Parameter)))?;
                    let cells = |row: &rusqlite::Row<'_>| {
                        (0..)
                            .map_while(|index| row.get_ref(index).ok().map(plain))
                            .collect::<Row>()
                    };
                    let first = rows.next()?.map(cells);
                    drop(rows);
                    self::columns(&statement, first.as_ref())
                };

                if let Some(begun) = begun.take() {
                    let _ = begun.send(Ok(found.clone()));
                }
                let mut rows =
                    statement.query(params_from_iter(parameters.iter().map(Parameter)))?;
                let mut part = Part::default();

                while let Some(row) = rows.next()? {
                    let cells = (0..found.len()).map(|index| Ok(plain(row.get_ref(index)?)));
                    if let Some(full) = part.add(cells.collect::<rusqlite::Result<_>>()?)
                        && sender.blocking_send(Ok(full)).is_err()
                    {
                        return Ok(());
                    }
                }

                if part.rows.is_empty() || sender.blocking_send(Ok(part.rows)).is_ok() {
                    let _ = sender.blocking_send(Ok(Vec::new()));
                }
                Ok(())
            };

            if let Err(error) = read().map_err(|error| explain(&error, &place)) {
                match begun {
                    Some(begun) => drop(begun.send(Err(error))),
                    None => drop(sender.blocking_send(Err(error))),
                }
            }
        };
        Box::pin(async move {
            self.jobs
                .send(Box::new(job))
                .map_err(|_| gone(&self.place))?;
            Ok(RowStream::new(
                columns.await.map_err(|_| gone(&self.place))??,
                parts,
            ))
        })
    }

    fn define<'a>(&'a mut self, sql: &'a str) -> Step<'a, ()> {
        let sql = sql.to_owned();
        Box::pin(self.run(move |connection| connection.execute_batch(&sql)))
    }

    fn write<'a>(
        &'a mut self,
        planned_for: &'a [(&'a TableName, &'a Table)],
        writes: &'a [Write],
    ) -> Step<'a, ()> {
        let writes = writes.to_vec();
        let planned_for: Vec<_> = planned_for
            .iter()
            .map(|(name, table)| ((*name).clone(), (*table).clone()))
            .collect();
        let written = self.run(move |connection| {
            // It takes the lock at once, so that it cannot fail half way because another one
            // writes.
            let transaction =
                connection.transaction_with_behavior(rusqlite::TransactionBehavior::Immediate)?;
            for (name, table) in planned_for {
                if describe(&transaction, &name)? != Some(table) {
                    return Ok(Err(Error::changed(&name)));
                }
            }
            for write in &writes {
                let mut statement = transaction.prepare_cached(&write.sql)?;
                for row in &write.parameters {
                    statement.execute(params_from_iter(row.iter().map(Parameter)))?;
                }
            }
            transaction.commit().map(Ok)
        });
        Box::pin(async { written.await? })
    }

    fn batch<'a>(&'a mut self, writes: &'a [Write]) -> BatchStep<'a> {
        let writes = writes.to_vec();
        let place = self.place.clone();
        let ran = self.run(move |connection| {
            let run = |(position, write)| {
                rows_of(connection, write).map_err(|error| BatchError {
                    position,
                    error: explain(&error, &place),
                })
            };
            Ok(writes.iter().enumerate().map(run).collect())
        });
        Box::pin(async {
            ran.await
                .map_err(|error| BatchError { position: 0, error })?
        })
    }
}

fn rows_of(connection: &rusqlite::Connection, write: &Write) -> rusqlite::Result<Vec<Row>> {
    let mut statement = connection.prepare_cached(&write.sql)?;
    let count = statement.column_count();

    let mut found = Vec::new();
    for parameters in &write.parameters {
        let mut rows = statement.query(params_from_iter(parameters.iter().map(Parameter)))?;
        while let Some(row) = rows.next()? {
            let cells = (0..count).map(|index| Ok(plain(row.get_ref(index)?)));
            found.push(cells.collect::<rusqlite::Result<_>>()?);
        }
    }
    Ok(found)
}

fn describe(
    connection: &rusqlite::Connection,
    table: &TableName,
) -> rusqlite::Result<Option<Table>> {
    let quoted = Quoting {
        dialect: Dialect::Sqlite,
        always: true,
    }
    .table(table);
    let texts = |sql: &str, name: &str| {
        let mut statement = connection.prepare(sql)?;
        statement
            .query_map([name], |row| row.get::<_, String>(0))?
            .collect::<rusqlite::Result<Vec<_>>>()
    };
    if texts("SELECT name FROM pragma_table_info(?)", &table.name)?.is_empty() {
        return Ok(None);
    }

    let columns = columns(
        &connection.prepare(&format!("SELECT * FROM {quoted}"))?,
        None,
    );
    let primary = texts(
        "SELECT name FROM pragma_table_info(?) WHERE pk > 0 ORDER BY pk",
        &table.name,
    )?;
    let mut unique = Vec::new();
    let whole = "SELECT name FROM pragma_index_list(?) WHERE \"unique\" = 1 AND partial = 0";

    for index in texts(whole, &table.name)? {
        unique.push(texts(
            "SELECT coalesce(name, '') FROM pragma_index_info(?)",
            &index,
        )?);
    }

    // A single INTEGER PRIMARY KEY is the number that SQLite gives to each row.
    let generated = match primary.as_slice() {
        [only] => columns
            .iter()
            .find(|column| column.name == *only && column.kind == Kind::Int64),
        _ => None,
    };
    let generated = generated.map(|column| column.name.clone());
    if !primary.is_empty() {
        unique.push(primary);
    }

    Ok(Some(Table {
        columns,
        unique,
        generated,
        ..Table::default()
    }))
}

fn explain(error: &rusqlite::Error, place: &str) -> Error {
    let duplicate = error.sqlite_error().is_some_and(|error| {
        matches!(
            error.extended_code.get(),
            ffi::SQLITE_CONSTRAINT_UNIQUE | ffi::SQLITE_CONSTRAINT_PRIMARYKEY
        )
    });
    let class = match error.sqlite_error_code() {
        _ if duplicate => ErrorClass::Duplicate,
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => ErrorClass::Busy,
        Some(ErrorCode::DiskFull | ErrorCode::SystemIoFailure) => ErrorClass::Unavailable,
        Some(ErrorCode::ConstraintViolation | ErrorCode::TypeMismatch | ErrorCode::TooBig) => {
            ErrorClass::Data
        }
        // SQLite has no code for this.
        _ if error.to_string().starts_with("no such table") => ErrorClass::NoTable,
        _ => ErrorClass::Statement,
    };
    Error {
        class,
        message: format!("SQLite says of {place}: {error}"),
    }
}

struct Parameter<'a>(&'a Cell);

impl ToSql for Parameter<'_> {
    fn to_sql(&self, to: Assign<'_>) -> rusqlite::Result<()> {
        match self.0 {
            Cell::Null => ValueRef::Null.to_sql(to),
            Cell::Boolean(value) => value.to_sql(to),
            Cell::Integer(value) => value.to_sql(to),
            Cell::Float(value) => value.to_sql(to),
            Cell::Text(text) => ValueRef::Text(text.as_utf8()).to_sql(to),
            Cell::Bytes(bytes) => ValueRef::Blob(bytes).to_sql(to),
            Cell::Instant(at) => Cell::Local(*at).to_string().to_sql(to),
            other => other.to_string().to_sql(to),
        }
    }
}

fn columns(statement: &rusqlite::Statement<'_>, first: Option<&Row>) -> Vec<Column> {
    let column = |(index, column): (usize, rusqlite::Column<'_>)| {
        let declared = column.decl_type().map(kind);
        let kind = declared.unwrap_or_else(|| match first.and_then(|row| row.get(index)) {
            Some(Cell::Integer(_)) => Kind::Int64,
            Some(Cell::Float(_)) => Kind::Float64,
            Some(Cell::Bytes(_)) => Kind::Bytes,
            _ => Kind::String,
        });

        // The number of a row is never null, though nobody declares it so.
        let number = column
            .decl_type()
            .is_some_and(|declared| declared.eq_ignore_ascii_case("INTEGER"));
        let about = statement.column_metadata(index).ok().flatten();
        let filled = about.is_some_and(|(.., filled, primary, _)| filled || primary && number);
        Column {
            name: column.name().to_owned(),
            kind,
            optional: !filled,
        }
    };
    statement.columns().enumerate().map(column).collect()
}

/// The kind that a declared type means: `VARCHAR(20)`, `DECIMAL(10, 2)`, `UNSIGNED BIG INT`.
fn kind(declared: &str) -> Kind {
    let upper = declared.to_ascii_uppercase();
    let (name, digits) = upper.split_once('(').unwrap_or((&upper, ""));
    let mut digits = digits
        .trim_end_matches(')')
        .split(',')
        .map(|number| number.trim().parse().unwrap_or(0));

    match name.trim() {
        "BOOLEAN" | "BOOL" => Kind::Boolean,
        "TINYINT" => Kind::Int8,
        "SMALLINT" | "INT2" => Kind::Int16,
        "DATE" => Kind::Date,
        "TIME" => Kind::Time,
        "DATETIME" | "TIMESTAMP" => Kind::Timestamp { zoned: false },
        "JSON" => Kind::Json,
        "DECIMAL" | "NUMERIC" | "NUMBER" => Kind::Numeric {
            precision: digits.next().unwrap_or(0),
            scale: digits.next().unwrap_or(0),
        },
        name if name.contains("INT") => Kind::Int64,
        name if ["REAL", "FLOA", "DOUB"]
            .iter()
            .any(|part| name.contains(part)) =>
        {
            Kind::Float64
        }
        name if ["BLOB", "BINARY"].iter().any(|part| name.contains(part)) => Kind::Bytes,
        _ => Kind::String,
    }
}

fn plain(value: ValueRef<'_>) -> Cell {
    match value {
        ValueRef::Null => Cell::Null,
        ValueRef::Integer(value) => Cell::Integer(value),
        ValueRef::Real(value) => Cell::Float(value),
        ValueRef::Text(text) => Cell::Text(String::from_utf8_lossy(text).into()),
        ValueRef::Blob(bytes) => Cell::Bytes(bytes.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_types() {
        for (declared, expected) in [
            ("INTEGER", Kind::Int64),
            ("varchar(20)", Kind::String),
            (
                "DECIMAL(10, 2)",
                Kind::Numeric {
                    precision: 10,
                    scale: 2,
                },
            ),
            (
                "NUMERIC",
                Kind::Numeric {
                    precision: 0,
                    scale: 0,
                },
            ),
            ("UNSIGNED BIG INT", Kind::Int64),
            ("DATETIME", Kind::Timestamp { zoned: false }),
            ("double precision", Kind::Float64),
        ] {
            assert_eq!(kind(declared), expected, "{declared}");
        }
    }
}
