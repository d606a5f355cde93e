//! Keeps tables equal for SQL's `CREATE SINK ... INTO JDBC`.
//!
//! The table `_mainstem_sinks` beside them says which sink has each one, with its columns and its
//! bookmark. A sink alters only the tables that it has created. It also takes an empty
//! table of somebody else, and then changes only its rows.

mod alter;
mod columns;
mod definitions;
mod migration;
mod state;

use super::{
    group::Group,
    plan::Tables,
    source::explain,
    statements::statements,
    write::{Change, Shape},
};
use crate::database::{
    address::{Address, Dialect},
    driver::{self, Database, Error, ErrorClass, Row, Statement, Write},
    names::{Quoting, TableName},
    table::Table,
};
use connect_api::{
    config_def::Settings,
    connector::Step,
    table_sink::{
        CopyMode, CopyReason, NAMESPACE, RowOperation, TableLayout, TableTarget, TextRow, is_owner,
    },
};
use definitions::{Definitions, plain};
use migration::Migration;
use state::{Custody, State};
use std::collections::BTreeMap;
use tokio::sync::mpsc;

type Result<T, E = Error> = std::result::Result<T, E>;

const PAGE_ROWS: usize = 500;
const PAGE_BYTES: usize = 1 << 20;

pub(super) struct Target {
    address: Address,
    namespace: Option<String>,
    /// It is taken out during a call, so none outlives an error or a call that is dropped.
    connection: Option<Connection>,
    /// Those in the state of each table.
    warnings: BTreeMap<String, Vec<String>>,
}

struct Connection {
    database: Box<dyn Database>,
    sql: Definitions,
    round: Round,
}

/// What `open` has found, and where the rows go.
#[derive(Default)]
struct Round {
    state: State,
    /// The table that gets the rows, if it exists.
    table: Option<Table>,
    destination: Destination,
    /// What waits for the rows of a copy. Until then, the state has the earlier layout.
    migration: Option<Migration>,
    /// The places of seconds in those columns of an adopted table that have fewer than six.
    time_places: BTreeMap<String, usize>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Destination {
    #[default]
    Table,
    /// A staging table, whose rows then replace those of the table.
    Staging,
}

impl Target {
    pub(super) fn new(address: &Address, settings: &Settings) -> Self {
        Self {
            address: address.clone(),
            namespace: settings.get(NAMESPACE).cloned(),
            connection: None,
            warnings: BTreeMap::new(),
        }
    }

    /// Returns why the sink with these settings cannot have some tables. It changes nothing.
    pub(super) async fn obstacles(
        &self,
        settings: &Settings,
        names: &[String],
    ) -> Result<Vec<String>> {
        let mut connection = self.connect().await?;
        let has_states = connection
            .database
            .describe(&connection.sql.name(state::TABLE))
            .await?
            .is_some();

        let mut obstacles = Vec::new();
        for name in names {
            if connection
                .database
                .describe(&connection.sql.name(name))
                .await?
                .is_none()
            {
                continue;
            }
            let state = if has_states {
                connection.state_of(name).await?
            } else {
                None
            };
            match state {
                Some(state) if is_owner(settings, &state.layout.owner) => {}
                Some(state) => obstacles.push(state.foreign().message),
                None => obstacles.extend(connection.obstacle_to_adoption(name).await?),
            }
        }
        Ok(obstacles)
    }

    async fn connect(&self) -> Result<Connection> {
        let dialect = self.address.dialect;
        if dialect == Dialect::Sqlite && self.namespace.is_some() {
            return Err(Error::permanent(
                "SQLite has no schemas; leave that option out".to_owned(),
            ));
        }

        let mut connection = Connection {
            database: driver::connect(&self.address, true).await?,
            sql: Definitions {
                quoting: Quoting {
                    dialect,
                    always: true,
                },
                namespace: self.namespace.clone(),
                key_collation: String::new(),
                is_mariadb: false,
            },
            round: Round::default(),
        };
        if dialect == Dialect::Mysql {
            let found = connection
                .query(plain(definitions::KEY_COLLATION.to_owned()))
                .await?;
            connection.sql.key_collation = found
                .first()
                .map_or_else(|| "utf8mb4_bin".to_owned(), |row| row[0].to_string());
            connection.sql.is_mariadb = found
                .iter()
                .any(|row| row[1].to_string().contains("MariaDB"));
        }
        Ok(connection)
    }

    async fn open_table(&mut self, layout: &TableLayout) -> Result<Option<String>> {
        // Servers and firewalls close idle connections, so a failure counts only on a new one.
        if let Some(mut known) = self.connection.take() {
            match known.open(layout).await {
                Ok(bookmark) => {
                    self.keep(known);
                    return Ok(bookmark);
                }
                Err(error) if error.class == ErrorClass::Busy => return Err(error),
                Err(_) => {}
            }
        }

        let mut connection = self.connect().await?;
        connection.provide_state_table().await?;
        let bookmark = connection.open(layout).await?;
        self.keep(connection);
        Ok(bookmark)
    }

    /// Takes the connection back after a step that has succeeded.
    fn keep(&mut self, connection: Connection) {
        let state = &connection.round.state;
        self.warnings
            .insert(state.layout.name.clone(), state.warnings.clone());
        self.connection = Some(connection);
    }

    /// Runs a step of the round that `open` has begun.
    async fn in_round<F: Future<Output = Result<Connection>>>(
        &mut self,
        step: impl FnOnce(Connection) -> F,
    ) -> connect_api::Result<()> {
        let connection = self
            .connection
            .take()
            .ok_or_else(|| connect_api::Error::retriable("the connection has ended"))?;
        self.keep(step(connection).await.map_err(explain)?);
        Ok(())
    }
}

impl TableTarget for Target {
    fn open<'a>(
        &'a mut self,
        table: &'a TableLayout,
    ) -> Step<'a, connect_api::Result<Option<String>>> {
        Box::pin(async move { self.open_table(table).await.map_err(explain) })
    }

    fn begin_copy<'a>(
        &'a mut self,
        table: &'a TableLayout,
        reason: CopyReason,
    ) -> Step<'a, connect_api::Result<CopyMode>> {
        Box::pin(async move {
            self.in_round(|it| it.begin_copy(table, reason)).await?;
            Ok(CopyMode::Replace)
        })
    }

    fn write<'a>(
        &'a mut self,
        table: &'a TableLayout,
        operation: RowOperation,
        rows: Vec<TextRow>,
    ) -> Step<'a, connect_api::Result<()>> {
        Box::pin(self.in_round(move |it| it.write(table, operation, rows)))
    }

    fn commit<'a>(
        &'a mut self,
        table: &'a TableLayout,
        bookmark: &'a str,
    ) -> Step<'a, connect_api::Result<()>> {
        Box::pin(self.in_round(|it| it.commit(table, bookmark)))
    }

    fn read_back<'a>(
        &'a mut self,
        table: &'a TableLayout,
        rows: mpsc::Sender<Vec<TextRow>>,
    ) -> Step<'a, connect_api::Result<()>> {
        Box::pin(self.in_round(|it| it.read_back(table, rows)))
    }

    fn warnings(&self, table: &str) -> Vec<String> {
        self.warnings.get(table).cloned().unwrap_or_default()
    }
}

impl Connection {
    async fn provide_state_table(&mut self) -> Result<()> {
        let name = self.sql.name(state::TABLE);
        if self.database.describe(&name).await?.is_some() {
            return Ok(());
        }

        // A user without the right to create schemas gets an error also for one that exists.
        let mut schema_error = None;
        if let Some(sql) = self.sql.create_namespace() {
            schema_error = self.database.define(&sql).await.err();
        }
        match self
            .database
            .define(&self.sql.create_table(&name, &state::layout()))
            .await
        {
            // Another sink may have been faster.
            Err(error) if self.database.describe(&name).await?.is_none() => {
                Err(schema_error.unwrap_or(error))
            }
            _ => Ok(()),
        }
    }

    async fn open(&mut self, layout: &TableLayout) -> Result<Option<String>> {
        self.sql.check_names(layout)?;
        let name = self.sql.name(&layout.name);
        let Some(table) = self.database.describe(&name).await? else {
            self.round = Round {
                state: State::new(layout, Custody::Created),
                ..Round::default()
            };
            return Ok(None);
        };

        let mut state = match self.state_of(&layout.name).await? {
            Some(state) if state.layout.owner == layout.owner => state,
            Some(state) => return Err(state.foreign()),
            None => match self.obstacle_to_adoption(&layout.name).await? {
                Some(obstacle) => return Err(Error::permanent(obstacle)),
                None => State::new(layout, Custody::Adopted),
            },
        };
        if state.has_rows && !self.has_rows(&name).await? {
            tracing::warn!("the table `{name}` was emptied, and is filled again");
            state.bookmark = None;
        }

        self.round = match state.custody {
            Custody::Adopted => self.open_adopted(state, layout, table).await?,
            Custody::Created | Custody::Outdated => self.open_own(state, layout, table).await?,
        };
        Ok(self.round.state.bookmark.clone())
    }

    async fn open_adopted(
        &mut self,
        mut state: State,
        layout: &TableLayout,
        table: Table,
    ) -> Result<Round> {
        let name = self.sql.name(&layout.name);
        if let Some(misfit) = columns::misfit(layout, &table, self.sql.quoting.dialect) {
            return Err(Error::permanent(format!(
                "the table `{name}` {misfit}; alter it, or drop it \
                 so that the sink creates its own"
            )));
        }

        if state.layout != *layout {
            state = State::new(layout, Custody::Adopted);
        }
        Ok(Round {
            state,
            table: Some(table),
            time_places: self.time_places(&name).await?,
            ..Round::default()
        })
    }

    /// Alters the table, unless that must wait for a copy. If it needs one, it has no bookmark.
    async fn open_own(
        &mut self,
        mut state: State,
        layout: &TableLayout,
        table: Table,
    ) -> Result<Round> {
        let is_current = state.custody == Custody::Created
            && state.layout == *layout
            && columns::misfit(layout, &table, self.sql.quoting.dialect).is_none();
        if is_current {
            return Ok(Round {
                state,
                table: Some(table),
                ..Round::default()
            });
        }

        let types = self.present_types(layout).await?;
        let migration = Migration::plan(&self.sql, &state, layout, &table, &types);
        if !migration.keeps_rows {
            state.note_refill(&table);
        }
        if migration.needs_staged_rows() {
            return Ok(Round {
                state: State {
                    bookmark: None,
                    ..state
                },
                table: Some(table),
                migration: Some(migration),
                ..Round::default()
            });
        }

        let mut next = state.with_layout(layout);
        next.bookmark.take_if(|_| !migration.keeps_rows);
        Box::pin(self.alter(&migration, &state, &mut next)).await?;
        Ok(Round {
            state: next,
            table: self.database.describe(&self.sql.name(&layout.name)).await?,
            ..Round::default()
        })
    }

    async fn begin_copy(mut self, layout: &TableLayout, reason: CopyReason) -> Result<Self> {
        let name = self.sql.name(&layout.name);
        if self.round.table.is_some()
            && let Some(obstacle) = self.obstacle_to_copy(&name).await?
        {
            return Err(Error::permanent(obstacle));
        }

        let staging = self.sql.staging_name(layout);
        self.round.state.bookmark = None;
        if reason == CopyReason::Refresh {
            self.round.state.warnings.clear();
        }

        let mut writes = vec![
            self.round.state.write(&self.sql),
            self.sql.drop_table(&staging),
        ];
        if self.round.table.is_none() {
            writes.push(plain(self.sql.create_table(&name, layout)));
        } else if let Some(migration) = self.round.migration.take() {
            Box::pin(self.check_migration(&migration, layout)).await?;
            self.round.migration = Some(migration);
            writes.push(plain(self.sql.create_table(&staging, layout)));
            self.round.destination = Destination::Staging;
        } else if self.has_rows(&name).await? {
            writes.push(self.sql.create_staging_alike(layout));
            self.round.destination = Destination::Staging;
        }
        writes.extend(self.staging_protection(layout).await?);

        self.database.write(&[], &writes).await?;
        let destination = self.destination(layout);
        self.round.table = self.database.describe(&destination).await?;
        Ok(self)
    }

    async fn write(
        mut self,
        layout: &TableLayout,
        operation: RowOperation,
        rows: Vec<TextRow>,
    ) -> Result<Self> {
        let change = match operation {
            RowOperation::Delete => Change::Delete,
            // In a copy, keys that the target takes for equal must fail, and not replace each
            // other.
            RowOperation::Upsert if self.round.state.bookmark.is_none() => Change::Insert,
            RowOperation::Upsert => Change::Upsert,
        };
        let others = (0..layout.columns.len())
            .filter(|at| change != Change::Delete && !layout.key.contains(at));
        let others = Vec::from_iter(others);

        let table = self.round.table.clone().unwrap_or_default();
        let names = |positions: &[usize]| {
            Vec::from_iter(positions.iter().map(|at| layout.columns[*at].name.clone()))
        };
        let shape = Shape {
            table: self.destination(layout),
            change,
            keys: names(&layout.key),
            others: names(&others),
            has_other_key: change == Change::Upsert && table.unique.len() > 1,
        };

        let dialect = self.sql.quoting.dialect;
        let has_zero_date = rows.iter().any(|row| columns::has_zero_date(layout, row));
        let mut cells = Vec::with_capacity(rows.len());
        for mut row in rows {
            columns::check_times(layout, &row, &self.round.time_places)?;
            let mut values = Row::with_capacity(row.len());
            for at in layout.key.iter().chain(&others) {
                let value = columns::cell(dialect, &layout.columns[*at], row[*at].take());
                values.push(value.map_err(|error| columns::in_row(error, layout, &values))?);
            }
            cells.push(values);
        }

        let has_identity = table.generated.is_some();
        let tables = Tables::from([(shape.table.clone(), table)]);
        let group = Group {
            shape: shape.clone(),
            rows: cells,
        };
        let mut writes = statements(vec![group], self.sql.quoting, Some(&tables));
        if has_identity {
            writes
                .iter_mut()
                .for_each(|write| self.sql.override_identity(&shape, write));
        }

        // A task that was replaced thus takes the bookmark back, and its successor repeats the
        // rest.
        self.round.state.has_rows &= change != Change::Delete;
        writes.push(self.round.state.write(&self.sql));
        self.database
            .write(&[], &writes)
            .await
            .map_err(|mut error| {
                if error.class == ErrorClass::Duplicate && shape.has_other_key {
                    error.message +=
                        " Rows arrive in any order; drop that index, or run REFRESH SINK.";
                }
                if error.class == ErrorClass::Data && has_zero_date {
                    error.message +=
                        "; for zero dates, create the sink again with zero_dates = 'null'";
                }
                error
            })?;
        Ok(self)
    }

    async fn commit(mut self, layout: &TableLayout, bookmark: &str) -> Result<Self> {
        let mut state = self.round.state.clone();
        let destination = self.destination(layout);
        state.has_rows = self.has_rows(&destination).await?;
        state.bookmark = Some(bookmark.to_owned());

        if let Some(migration) = self.round.migration.take() {
            let earlier = std::mem::take(&mut self.round.state);
            state = state.with_layout(layout);
            Box::pin(self.alter(&migration, &earlier, &mut state)).await?;
        } else {
            let mut writes = match self.round.destination {
                Destination::Table => Vec::new(),
                Destination::Staging => self.sql.replace_rows(layout).into(),
            };
            writes.push(state.write(&self.sql));
            self.database.write(&[], &writes).await?;
        }
        self.round.state = state;
        Ok(self)
    }

    async fn read_back(
        mut self,
        layout: &TableLayout,
        pages: mpsc::Sender<Vec<TextRow>>,
    ) -> Result<Self> {
        let select = Statement {
            sql: self.sql.select_all(layout),
            parameters: Vec::new(),
        };
        let mut rows = self.database.read(&select).await?;
        let abandoned = |_| Error::permanent("the comparison has ended".to_owned());

        let mut page = Vec::new();
        let mut bytes = 0;
        while let Some(row) = rows.next().await? {
            bytes += driver::size(&row);
            let cells = row.iter().zip(&layout.columns);
            page.push(
                cells
                    .map(|(cell, column)| columns::text(cell, column))
                    .collect(),
            );
            if page.len() >= PAGE_ROWS || bytes >= PAGE_BYTES {
                pages
                    .send(std::mem::take(&mut page))
                    .await
                    .map_err(abandoned)?;
                bytes = 0;
            }
        }
        pages.send(page).await.map_err(abandoned)?;
        Ok(self)
    }

    /// Whoever may read all tables must not find the rows there that a policy hides from them.
    async fn staging_protection(&mut self, layout: &TableLayout) -> Result<Option<Write>> {
        const HAS_ROW_SECURITY: &str =
            "SELECT 1 FROM pg_catalog.pg_class WHERE oid = $1::regclass AND relrowsecurity";

        let is_needed = self.sql.quoting.dialect == Dialect::Postgres
            && self.round.destination == Destination::Staging
            && !self.facts(HAS_ROW_SECURITY, layout).await?.is_empty();
        let [_, staging] = self.sql.both_names(layout);
        Ok(is_needed.then(|| plain(format!("ALTER TABLE {staging} ENABLE ROW LEVEL SECURITY"))))
    }

    async fn obstacle_to_adoption(&mut self, table: &str) -> Result<Option<String>> {
        let name = self.sql.name(table);
        // Some databases ignore the case of names.
        if self.has_mark(&name).await? {
            return Ok(Some(format!(
                "a sink has created the table `{name}`, perhaps under another name; \
                 drop it, or choose another table or schema"
            )));
        }
        if self.has_rows(&name).await? {
            return Ok(Some(format!(
                "the table `{name}` has rows that this sink has not written; empty \
                 or drop it, or choose another table or schema"
            )));
        }
        self.obstacle_to_copy(&name).await
    }

    /// A copy deletes all rows, which could also cascade to the tables of others.
    async fn obstacle_to_copy(&mut self, name: &TableName) -> Result<Option<String>> {
        let keys = self.query(self.sql.foreign_keys(name)).await?;
        Ok((!keys.is_empty()).then(|| {
            format!(
                "the table `{name}` has foreign keys, but rows arrive in \
                 any order; drop those keys, or the table"
            )
        }))
    }

    /// Returns `None` also for the state of an earlier table of this name.
    async fn state_of(&mut self, table: &str) -> Result<Option<State>> {
        let rows = self.query(state::select(&self.sql, table)).await?;
        let Some(row) = rows.first() else {
            return Ok(None);
        };

        let state = State::read(table, &row[0])?;
        let name = self.sql.name(table);
        let is_current = state.custody == Custody::Adopted || self.has_mark(&name).await?;
        Ok(is_current.then_some(state))
    }

    async fn time_places(&mut self, name: &TableName) -> Result<BTreeMap<String, usize>> {
        let mut places = BTreeMap::new();
        if let Some(query) = self.sql.coarse_times(name) {
            for row in self.query(query).await? {
                places.insert(row[0].to_string(), row[1].to_string().parse().unwrap_or(0));
            }
        }
        Ok(places)
    }

    async fn has_mark(&mut self, name: &TableName) -> Result<bool> {
        Ok(!self.query(self.sql.mark(name)).await?.is_empty())
    }

    async fn has_rows(&mut self, name: &TableName) -> Result<bool> {
        let sql = format!("SELECT 1 FROM {} LIMIT 1", self.sql.quoting.table(name));
        Ok(!self.query(plain(sql)).await?.is_empty())
    }

    /// Runs a query whose parameters name a table.
    async fn facts(&mut self, sql: &str, layout: &TableLayout) -> Result<Vec<Row>> {
        let parameters = self.sql.quoting.parameters(&self.sql.name(&layout.name));
        self.query(Write::new(sql.to_owned(), parameters)).await
    }

    async fn query(&mut self, mut query: Write) -> Result<Vec<Row>> {
        let statement = Statement {
            sql: query.sql,
            parameters: query.parameters.pop().unwrap_or_default(),
        };
        self.database.query(&statement).await
    }

    fn destination(&self, layout: &TableLayout) -> TableName {
        match self.round.destination {
            Destination::Table => self.sql.name(&layout.name),
            Destination::Staging => self.sql.staging_name(layout),
        }
    }
}
