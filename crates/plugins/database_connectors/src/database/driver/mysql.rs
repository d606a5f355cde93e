//! MySQL and MariaDB.
//!
//! The session stays in the server's time zone, as with the JDBC drivers, so that defaults and
//! triggers compute the same times as for other clients. `TIMESTAMP` and `DATETIME` columns both
//! show what a clock shows.
mod columns;
mod instants;
mod login;
mod script;
pub(crate) mod text;
mod tunnel;

use super::{
    BatchStep, Database, Error, ErrorClass, Part, Row, RowStream, Statement, Step, Write, size,
};
use crate::database::{
    address::{Address, Dialect},
    cell::Cell,
    column::{Column, Kind},
    names::{Quoting, TableName},
    table::Table,
};
use columns::{ZeroDay, cells, kinds, values, written_column};
use mysql_async::{Conn, consts::ColumnFlags, prelude::Queryable};
use std::{collections::HashMap, sync::Arc};
use tokio::sync::{Mutex, mpsc, oneshot};

pub(super) struct Connection {
    /// A task that reads rows holds it until it has them all.
    server: Arc<Mutex<Server>>,
}

struct Server {
    client: Conn,
    place: String,
    zero: ZeroDay,
    is_in_utc: bool,
    /// `max_allowed_packet`. The server ends a connection that sends more.
    max_packet_bytes: usize,
    /// The columns that each table had when it was described last.
    columns: HashMap<TableName, Vec<Column>>,
    /// How often they have changed. MySQL keeps the types of a prepared statement's parameters
    /// through `ALTER TABLE`, and would still make 7 of `007`. So this number is in a comment of
    /// each write, which is then prepared anew.
    changes: u64,
}

impl Connection {
    pub(super) async fn open(address: &Address) -> Result<Self, Error> {
        let zero = ZeroDay::new(address)?;
        let place = address.to_string();
        let mut client = login::connect(address, None).await?;
        let facts = client
            .query_first(
                "SELECT @@max_allowed_packet, IF(@@time_zone = 'SYSTEM', @@system_time_zone, \
             @@time_zone) IN ('UTC', '+00:00')",
            )
            .await
            .map_err(|error| explain(&error, &place))?;
        let (max_packet_bytes, is_in_utc) = facts.unwrap_or((usize::MAX, false));
        let server = Server {
            client,
            place,
            zero,
            max_packet_bytes,
            is_in_utc,
            columns: HashMap::new(),
            changes: 0,
        };
        Ok(Self {
            server: Arc::new(Mutex::new(server)),
        })
    }
}

impl Server {
    async fn run(&mut self, sql: &str) -> Result<(), Error> {
        self.client
            .query_drop(sql)
            .await
            .map_err(|error| explain(&error, &self.place))
    }

    async fn rows(&mut self, sql: &str, parameters: &[Cell]) -> Result<Vec<Row>, Error> {
        let rows: Vec<mysql_async::Row> = self
            .client
            .exec(sql, values(parameters))
            .await
            .map_err(|error| explain(&error, &self.place))?;
        let kinds = rows
            .first()
            .map(|row| kinds(row.columns_ref()))
            .unwrap_or_default();
        Ok(rows
            .into_iter()
            .map(|row| cells(row, &kinds, self.zero))
            .collect())
    }

    /// In a transaction, it also keeps others from changing the table.
    async fn describe(&mut self, table: &TableName) -> Result<Table, Error> {
        const KEYS: &str = "SELECT index_name, column_name FROM information_schema.statistics WHERE \
             table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND non_unique = 0 ORDER \
             BY index_name, seq_in_index";
        const WITHOUT_TRANSACTIONS: &str = "SELECT 1 FROM information_schema.tables WHERE table_schema = COALESCE(?, \
             DATABASE()) AND table_name = ? AND engine IN (SELECT engine FROM \
             information_schema.engines WHERE transactions = 'NO')";
        let name = Quoting {
            dialect: Dialect::Mysql,
            always: true,
        }
        .table(table);
        let failed = |error| explain(&error, &self.place);
        let found = self
            .client
            .query_iter(format!("SELECT * FROM {name} WHERE 1 = 0"))
            .await
            .map_err(failed)?;
        let all = found.columns().unwrap_or_default();
        found.drop_result().await.map_err(failed)?;

        let numbered = all
            .iter()
            .find(|column| column.flags().contains(ColumnFlags::AUTO_INCREMENT_FLAG));
        let catalog = table
            .catalog
            .as_ref()
            .map_or(Cell::Null, |name| Cell::Text(name.into()));
        let names = [catalog, Cell::Text(table.name.as_str().into())];
        let columns: Vec<Column> = all.iter().map(written_column).collect();
        let before = self.columns.insert(table.clone(), columns.clone());
        self.changes += u64::from(before.is_some_and(|before| before != columns));

        let instants = columns
            .iter()
            .zip(kinds(&all))
            .filter(|(_, kind)| *kind == Kind::Timestamp { zoned: true });
        Ok(Table {
            instants: instants.map(|(column, _)| column.name.clone()).collect(),
            columns,
            unique: super::unique_keys(&self.rows(KEYS, &names).await?),
            generated: numbered.map(|column| column.name_str().into_owned()),
            cannot_roll_back: !self.rows(WITHOUT_TRANSACTIONS, &names).await?.is_empty(),
            ..Table::default()
        })
    }

    /// Hands over the columns and then the rows of a statement, and returns the last rows. They
    /// wait at the server until there is room for them.
    async fn fetch(
        &mut self,
        statement: Statement,
        columns: oneshot::Sender<Vec<Column>>,
        parts: &mpsc::Sender<Result<Vec<Row>, Error>>,
    ) -> Result<Part, Error> {
        let failed = |error| explain(&error, &self.place);
        let mut rows = self
            .client
            .exec_iter(statement.sql, values(&statement.parameters))
            .await
            .map_err(failed)?;
        let kinds: Vec<Kind> = kinds(rows.columns_ref());
        let _ = columns.send(
            rows.columns_ref()
                .iter()
                .map(|found| self.zero.column(found))
                .collect(),
        );
        let mut part = Part::default();
        while let Some(row) = rows.next().await.map_err(failed)? {
            if let Some(full) = part.add(cells(row, &kinds, self.zero)) {
                parts.send(Ok(full)).await.map_err(|_| Error::abandoned())?;
            }
        }
        Ok(part)
    }

    async fn write(
        &mut self,
        planned_for: &[(&TableName, &Table)],
        writes: &[Write],
    ) -> Result<(), Error> {
        self.run("START TRANSACTION").await?;
        for (name, table) in planned_for {
            if self.describe(name).await? != **table {
                return Err(Error::changed(name));
            }
        }

        for write in writes {
            for row in &write.parameters {
                self.write_row(&write.sql, row).await?;
            }
        }
        self.run("COMMIT").await
    }

    async fn write_row(&mut self, sql: &str, row: &[Cell]) -> Result<(), Error> {
        let bytes = size(row) + super::MYSQL_PARAMETER_BYTES * row.len();
        let limit = self.max_packet_bytes;
        if bytes > limit {
            let message = format!(
                "the row has about {bytes} bytes, and the database's max_allowed_packet is {limit}"
            );
            return Err(Error {
                class: ErrorClass::Data,
                message,
            });
        }

        let sql = format!("{sql} /* {} */", self.changes);
        self.execute_with_instants(&sql, row).await
    }
}

impl Database for Connection {
    fn tables(&mut self) -> Step<'_, Vec<(TableName, String)>> {
        Box::pin(async {
            let sql = "SELECT table_schema, table_name, CASE table_type WHEN 'BASE TABLE' THEN 'TABLE' \
                 ELSE table_type END FROM information_schema.tables WHERE table_schema NOT IN \
                 ('mysql', 'information_schema', 'performance_schema', 'sys') ORDER BY \
                 table_schema, table_name";
            let table = |row: Row| {
                let [catalog, name, kind] = row.try_into().ok()?;
                let table = TableName {
                    catalog: Some(catalog.to_string()),
                    schema: None,
                    name: name.to_string(),
                };
                Some((table, kind.to_string()))
            };
            Ok(self
                .server
                .lock()
                .await
                .rows(sql, &[])
                .await?
                .into_iter()
                .filter_map(table)
                .collect())
        })
    }

    fn describe<'a>(&'a mut self, table: &'a TableName) -> Step<'a, Option<Table>> {
        Box::pin(
            async move { super::unless_missing(self.server.lock().await.describe(table).await) },
        )
    }

    fn query<'a>(&'a mut self, statement: &'a Statement) -> Step<'a, Vec<Row>> {
        Box::pin(async move {
            self.server
                .lock()
                .await
                .rows(&statement.sql, &statement.parameters)
                .await
        })
    }

    fn read<'a>(&'a mut self, statement: &'a Statement) -> Step<'a, RowStream> {
        Box::pin(async move {
            let mut server = Arc::clone(&self.server).lock_owned().await;
            let statement = statement.clone();
            let (sender, parts) = mpsc::channel(1);
            let (begun, columns) = oneshot::channel();
            tokio::spawn(async move {
                Part::finish(server.fetch(statement, begun, &sender), &sender).await;
            });
            let mut stream = RowStream::new(Vec::new(), parts);
            match columns.await {
                Ok(columns) => stream.columns = columns,
                // The error takes the place of the first rows.
                Err(_) => drop(stream.next().await?),
            }
            Ok(stream)
        })
    }

    fn define<'a>(&'a mut self, sql: &'a str) -> Step<'a, ()> {
        Box::pin(async move { self.server.lock().await.run(sql).await })
    }

    fn write<'a>(
        &'a mut self,
        planned_for: &'a [(&'a TableName, &'a Table)],
        writes: &'a [Write],
    ) -> Step<'a, ()> {
        Box::pin(async move {
            let mut server = self.server.lock().await;
            let outcome = server.write(planned_for, writes).await;
            if outcome
                .as_ref()
                .is_err_and(|error| error.class != ErrorClass::Unavailable)
            {
                server.run("ROLLBACK").await?;
            }
            outcome
        })
    }

    fn batch<'a>(&'a mut self, writes: &'a [Write]) -> BatchStep<'a> {
        Box::pin(async move { self.server.lock().await.batch(writes).await })
    }
}

/// Says what happened, and where if the server is unavailable.
fn explain(error: &mysql_async::Error, place: &str) -> Error {
    let reply = match error {
        mysql_async::Error::Server(reply) => reply,
        mysql_async::Error::Io(error) => return Error::unreachable(place, error),
        mysql_async::Error::Driver(error) => return Error::unreachable(place, error),
        other => return Error::unreachable(place, other),
    };
    let class = match reply.code {
        // Too many connections, shutting down, killed, closed while idle.
        1040 | 1053 | 1077 | 1152..=1161 | 1203 | 1226 | 1927 | 4031 => ErrorClass::Unavailable,
        // The disk is full, or the server has become a replica.
        1021 | 1114 | 1290 | 1836 => ErrorClass::Unavailable,
        // Waited too long for a lock, deadlock, interrupted, ran too long.
        1205 | 1213 | 1317 | 1969 | 3024 => ErrorClass::Busy,
        1044 | 1045 | 1698 => ErrorClass::Authentication,
        1049 | 1146 => ErrorClass::NoTable,
        1062 => ErrorClass::Duplicate,
        // No default, out of range, cut off, not a number, a value for a generated column.
        1364 | 1264 | 1265 | 1406 | 1366 | 1292 | 1906 | 3105 => ErrorClass::Data,
        // Too long for a row, no character of the column, no partition, a check of a view or a
        // table, a trigger's signal.
        1118 | 1267 | 1300 | 3854 | 3988 | 1526 | 1369 | 3819 | 1644 => ErrorClass::Data,
        _ => Error::class_of_state(&reply.state).unwrap_or(ErrorClass::Statement),
    };
    Error {
        class,
        message: format!("the database says: {}", reply.message),
    }
}
