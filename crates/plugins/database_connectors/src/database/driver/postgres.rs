//! PostgreSQL. Values come in the binary form of their types, and go as text, which the server
//! reads as each column needs it.
//!
//! The session keeps the server's settings, and nothing outlasts a transaction. So it works through
//! a pooler in transaction mode.
mod arrays;
mod columns;
mod login;
mod session;
pub(crate) mod text;

use super::{
    BatchError, BatchStep, Database, Error, ErrorClass, Part, Row, RowStream, Statement, Step,
    Write,
};
use crate::database::{
    address::{Address, Dialect},
    cell::Cell,
    column::Column,
    names::{Quoting, TableName},
    table::Table,
};
use base::CollectOrdered;
use columns::Types;
use session::{DataRow, Event, Field, ResultSet, Session};
use std::{
    collections::HashSet,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::{Mutex, mpsc};

/// Longer names are cut off.
const MAX_NAME_BYTES: usize = 63;
const PORTAL: &str = "rows";
/// `statement_timeout` counts for each fetch. The first has as many rows as those of Confluent's
/// connector.
const FIRST_FETCH_ROWS: i32 = 100;
const MAX_FETCH_ROWS: i32 = 3200;
/// A fetch that takes less than this is followed by a larger one. At a distance, so is one that
/// spends half of its time on the way.
const QUICK_FETCH: Duration = Duration::from_millis(20);
/// So many bytes of requests are sent before their responses are awaited.
const PIPELINE_BYTES: usize = 1 << 20;

pub(super) struct Connection {
    /// A task that reads rows holds it until it has them all.
    server: Arc<Mutex<Server>>,
}

struct Server {
    session: Session,
    types: Types,
    /// `readOnly`
    is_read_only: bool,
}

impl Connection {
    pub(super) async fn open(address: &Address) -> Result<Self, Error> {
        let session = login::connect(address, false).await?;
        let is_read_only = address.flag("readOnly") == Some(true);
        Ok(Self {
            server: Arc::new(Mutex::new(Server {
                session,
                types: Types::default(),
                is_read_only,
            })),
        })
    }
}

impl Server {
    async fn rows(&mut self, sql: &str, parameters: &[Cell]) -> Result<Vec<Row>, Error> {
        self.session.statement(sql, parameters)?;
        let result = self.session.run().await?.pop().unwrap_or_default();
        result
            .rows
            .iter()
            .map(|row| cells(&result.fields, row))
            .collect()
    }

    fn begin(&mut self) -> Result<(), Error> {
        self.session.statement(
            if self.is_read_only {
                "BEGIN READ ONLY"
            } else {
                "BEGIN"
            },
            &[],
        )
    }

    /// Commits the transaction, or rolls it back after an error.
    async fn end<T>(&mut self, outcome: Result<T, Error>) -> Result<T, Error> {
        match &outcome {
            Ok(_) => drop(self.rows("COMMIT", &[]).await?),
            Err(error) if error.class == ErrorClass::Unavailable => {}
            Err(_) => drop(self.rows("ROLLBACK", &[]).await?),
        }
        outcome
    }

    /// `filled` says of a field that it cannot be null.
    async fn columns(
        &mut self,
        fields: &[Field],
        filled: impl Fn(&Field) -> bool,
    ) -> Result<Vec<Column>, Error> {
        if let Some(sql) = self.types.lookup(fields.iter().map(|field| field.type_id)) {
            let rows = self.rows(&sql, &[]).await?;
            self.types.learn(rows);
        }
        let column = |field: &Field| Column {
            name: field.name.clone(),
            kind: self.types.kind(field.type_id, field.modifier),
            optional: !filled(field),
        };
        Ok(fields.iter().map(column).collect())
    }

    /// In a transaction, it also keeps others from changing the table.
    async fn describe(&mut self, table: &TableName) -> Result<Table, Error> {
        const FACTS: &str = "SELECT 'filled', 0::oid, attname, attnum FROM pg_catalog.pg_attribute WHERE \
             attrelid = $1::regclass AND attnotnull UNION ALL SELECT 'generated', 0::oid, \
             a.attname, a.attnum FROM pg_catalog.pg_attribute a LEFT JOIN pg_catalog.pg_attrdef d \
             ON d.adrelid = a.attrelid AND d.adnum = a.attnum WHERE a.attrelid = $1::regclass AND \
             a.attnum > 0 AND NOT a.attisdropped AND (a.attidentity <> '' OR \
             pg_catalog.pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%') UNION ALL SELECT \
             'unique', i.indexrelid, a.attname, a.attnum FROM pg_catalog.pg_index i JOIN \
             pg_catalog.pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY \
             ((i.indkey::int2[])[0:i.indnkeyatts - 1]) WHERE i.indrelid = $1::regclass AND \
             i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL ORDER BY \
             1, 2, 4";

        let name = Quoting {
            dialect: Dialect::Postgres,
            always: true,
        }
        .table(table);

        // Without running it, this needs no right to read.
        self.session.parse(&format!("SELECT * FROM {name}"))?;
        self.session.describe()?;
        self.session
            .statement(FACTS, &[Cell::Text(name.as_str().into())])?;

        let mut results = self.session.run().await?;
        let facts = results.pop().unwrap_or_default();
        let all = results.pop().unwrap_or_default();
        let mut filled = HashSet::new();
        let mut generated = None;
        let mut keys = Vec::new();

        for row in &facts.rows {
            let [fact, index, column, _] = &cells(&facts.fields, row)?[..] else {
                continue;
            };
            match &*fact.to_string() {
                "filled" => drop(filled.insert(column.to_string())),
                "generated" => drop(generated.get_or_insert(column.to_string())),
                _ => keys.push(vec![index.clone(), column.clone()]),
            }
        }

        let columns = self
            .columns(&all.fields, |field| filled.contains(&field.name))
            .await?;
        let unique = super::unique_keys(&keys);
        let element =
            |field: &Field| Some((field.name.clone(), arrays::element_type(field.type_id)?));
        let element_types = all.fields.iter().filter_map(element).collect_map();
        let max_name_bytes = Some(MAX_NAME_BYTES);
        Ok(Table {
            columns,
            unique,
            generated,
            max_name_bytes,
            element_types,
            ..Table::default()
        })
    }

    /// Begins a transaction with a portal for the statement.
    async fn open_portal(
        &mut self,
        statement: &Statement,
    ) -> Result<(Vec<Field>, Vec<Column>), Error> {
        self.begin()?;
        self.session.statement(
            &format!(
                "SELECT pg_catalog.pg_try_advisory_xact_lock_shared({0}, {0})",
                super::READER_LOCK
            ),
            &[],
        )?;
        self.session.parse(&statement.sql)?;
        self.session.describe()?;

        let fields = self
            .session
            .run()
            .await?
            .into_iter()
            .nth(1)
            .unwrap_or_default()
            .fields;

        // Types that records have as text must come as text.
        let is_binary = Vec::from_iter(fields.iter().map(|it| columns::is_binary(it.type_id)));
        self.session
            .bind_with_formats(PORTAL, &statement.parameters, &is_binary)?;

        // Only the columns of tables are known not to be null.
        let tables: Vec<String> = fields
            .iter()
            .map(|field| field.origin.0.to_string())
            .collect();
        let sql = "SELECT attrelid, attnum FROM pg_catalog.pg_attribute WHERE attnotnull AND attrelid \
             = ANY ($1)";
        let filled = self
            .rows(
                sql,
                &[Cell::Text(format!("{{{}}}", tables.join(",")).into())],
            )
            .await?;
        let is_filled = |field: &Field| {
            filled.iter().any(|row| {
                *row == [
                    Cell::Integer(field.origin.0.into()),
                    Cell::Integer(field.origin.1.into()),
                ]
            })
        };

        let columns = self.columns(&fields, is_filled).await?;
        Ok((fields, columns))
    }

    /// Hands over the rows of the portal, and returns the last of them. Rows wait at the server
    /// until there is room for them.
    async fn fetch(
        &mut self,
        fields: &[Field],
        parts: &mpsc::Sender<Result<Vec<Row>, Error>>,
    ) -> Result<Part, Error> {
        let mut part = Part::default();
        let mut count = FIRST_FETCH_ROWS;
        let mut round_trip = None;
        let mut has_more = true;
        while std::mem::take(&mut has_more) {
            let started = Instant::now();
            self.session.execute(PORTAL, count)?;
            self.session.sync().await?;
            loop {
                match self.session.event().await? {
                    Event::Row(row) => {
                        if let Some(full) = part.add(cells(fields, &row)?) {
                            parts.send(Ok(full)).await.map_err(|_| Error::abandoned())?;
                        }
                    }
                    Event::Suspended => has_more = true,
                    Event::Fields(_) => {}
                    Event::Ready => break,
                }
            }

            let elapsed = started.elapsed();
            if has_more && elapsed >= QUICK_FETCH && round_trip.is_none() {
                round_trip = Some(self.measure_round_trip().await?);
            }
            count = if elapsed < QUICK_FETCH + 2 * round_trip.unwrap_or_default() {
                count * 2
            } else {
                count / 2
            }
            .clamp(FIRST_FETCH_ROWS, MAX_FETCH_ROWS);
        }
        Ok(part)
    }

    /// Times a request that gives the server no work.
    async fn measure_round_trip(&mut self) -> Result<Duration, Error> {
        let started = Instant::now();
        self.session.run().await?;
        Ok(started.elapsed())
    }

    async fn write(
        &mut self,
        planned_for: &[(&TableName, &Table)],
        writes: &[Write],
    ) -> Result<(), Error> {
        self.begin()?;
        for (name, table) in planned_for {
            if self.describe(name).await? != **table {
                return Err(Error::changed(name));
            }
        }

        let mut parsed = "";
        for write in writes {
            let sql = &write.sql;
            if std::mem::replace(&mut parsed, sql) != sql {
                self.session.parse(sql)?;
            }
            if write.arrays.is_empty() {
                for parameters in &write.parameters {
                    self.session.bind("", parameters)?;
                    self.execute().await?;
                }
                continue;
            }

            self.session.bind_arrays(&encode_arrays(write))?;
            self.execute().await?;
        }
        self.session.run().await.map(drop)
    }

    /// The server does not say which statement has failed, but it confirms each one before that.
    async fn batch(&mut self, writes: &[Write]) -> Result<Vec<Vec<Row>>, BatchError> {
        let mut count = self.session.completed();
        let ends = Vec::from_iter(writes.iter().map(|write| {
            count += if write.arrays.is_empty() {
                write.parameters.len()
            } else {
                1
            };
            count
        }));
        let position_of = |number: usize| ends.partition_point(|end| *end <= number);

        let mut sets = Vec::new();
        for (position, write) in writes.iter().enumerate() {
            let added = self
                .session
                .parse(&write.sql)
                .and_then(|()| self.session.describe());
            added.map_err(|error| BatchError { position, error })?;
            self.add_executions(write)
                .map_err(|error| BatchError { position, error })?;

            if position + 1 == writes.len() || self.session.requests.len() >= PIPELINE_BYTES {
                let ran = self.session.run().await;
                let position = position_of(self.session.completed());
                sets.extend(ran.map_err(|error| BatchError { position, error })?);
            }
        }

        let mut results = vec![Vec::new(); writes.len()];
        for ResultSet {
            fields,
            rows,
            number,
        } in sets
        {
            let position = position_of(number);
            for row in &rows {
                let row = cells(&fields, row).map_err(|error| BatchError { position, error })?;
                results[position].push(row);
            }
        }
        Ok(results)
    }

    /// Adds the requests that run the last statement with the parameters of a write.
    fn add_executions(&mut self, write: &Write) -> Result<(), Error> {
        if !write.arrays.is_empty() {
            self.session.bind_arrays(&encode_arrays(write))?;
            return self.session.execute("", 0);
        }
        for parameters in &write.parameters {
            self.session.bind("", parameters)?;
            self.session.execute("", 0)?;
        }
        Ok(())
    }

    /// Runs the statement that was bound last, without waiting for each response.
    async fn execute(&mut self) -> Result<(), Error> {
        self.session.execute("", 0)?;
        if self.session.requests.len() >= PIPELINE_BYTES {
            self.session.run().await?;
        }
        Ok(())
    }
}

impl Database for Connection {
    fn tables(&mut self) -> Step<'_, Vec<(TableName, String)>> {
        Box::pin(async {
            let sql = "SELECT pg_catalog.current_database(), n.nspname, c.relname, CASE c.relkind WHEN \
                 'r' THEN 'TABLE' WHEN 'p' THEN 'PARTITIONED TABLE' WHEN 'v' THEN 'VIEW' WHEN 'm' \
                 THEN 'MATERIALIZED VIEW' ELSE 'FOREIGN TABLE' END FROM pg_catalog.pg_class c \
                 JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN \
                 ('r', 'p', 'v', 'm', 'f') AND n.nspname !~ '^pg_' AND n.nspname <> \
                 'information_schema' ORDER BY n.nspname, c.relname";
            let rows = self.server.lock().await.rows(sql, &[]).await?;
            let table = |row: Row| {
                let [catalog, schema, name, kind] = row.try_into().ok()?;
                let catalog = Some(catalog.to_string());
                let schema = Some(schema.to_string());
                Some((
                    TableName {
                        catalog,
                        schema,
                        name: name.to_string(),
                    },
                    kind.to_string(),
                ))
            };
            Ok(rows.into_iter().filter_map(table).collect())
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
            let (fields, columns) = match server.open_portal(statement).await {
                Ok(opened) => opened,
                Err(error) => return server.end(Err(error)).await,
            };
            let (sender, parts) = mpsc::channel(1);
            tokio::spawn(async move {
                let read = async {
                    let fetched = server.fetch(&fields, &sender).await;
                    server.end(fetched).await
                };
                Part::finish(read, &sender).await;
            });
            Ok(RowStream::new(columns, parts))
        })
    }

    fn define<'a>(&'a mut self, sql: &'a str) -> Step<'a, ()> {
        Box::pin(async move {
            let mut server = self.server.lock().await;
            server.begin()?;
            let outcome = server.rows(sql, &[]).await;
            server.end(outcome).await.map(drop)
        })
    }

    fn write<'a>(
        &'a mut self,
        planned_for: &'a [(&'a TableName, &'a Table)],
        writes: &'a [Write],
    ) -> Step<'a, ()> {
        Box::pin(async move {
            let mut server = self.server.lock().await;
            let outcome = server.write(planned_for, writes).await;
            server.end(outcome).await
        })
    }

    fn batch<'a>(&'a mut self, writes: &'a [Write]) -> BatchStep<'a> {
        Box::pin(async move { self.server.lock().await.batch(writes).await })
    }
}

fn encode_arrays(write: &Write) -> Vec<arrays::Array> {
    let column = |(at, element): (usize, &_)| {
        arrays::encode(*element, write.parameters.iter().map(move |row| &row[at]))
    };
    write.arrays.iter().enumerate().map(column).collect()
}

fn cells(fields: &[Field], row: &DataRow) -> Result<Row, Error> {
    let mut cells = Vec::with_capacity(fields.len());
    for (field, range) in fields.iter().zip(row.ranges()) {
        let cell = range.map_or(Some(Cell::Null), |range| {
            columns::decode(field.type_id, &row.0, range)
        });
        cells.push(cell.ok_or_else(|| Error {
            // The rest of the response is unread, so the connection cannot be used again.
            class: ErrorClass::Unavailable,
            message: format!(
                "a value of the column `{}` does not have the form of its type",
                field.name
            ),
        })?);
    }
    Ok(cells)
}
