//! Keeps tables equal for SQL's `CREATE SINK ... INTO JDBC`.
//!
//! The table `_mainstem_sinks` beside them says which sink has each one, with its columns and its
//! bookmark. A sink alters or replaces only the tables that it has created. It also takes an empty
//! table of somebody else, and then changes only its rows.

mod columns;
mod definitions;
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
        CopyMode, CopyReason, NAMESPACE, RowOperation, TableLayout, TableTarget, TextRow,
    },
};
use definitions::{Definitions, plain};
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
    /// The places of seconds in those columns of an adopted table that have fewer than six.
    time_places: BTreeMap<String, usize>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Destination {
    #[default]
    Table,
    /// A staging table, whose rows then replace those of the table. Indexes and grants stay.
    StagedRows,
    /// A staging table, which then replaces the table.
    StagedTable,
}

impl Target {
    pub(super) fn new(address: &Address, settings: &Settings) -> Self {
        Self {
            address: address.clone(),
            namespace: settings.get(NAMESPACE).cloned(),
            connection: None,
        }
    }

    /// Returns why the sink of this connector cannot have some tables. It changes nothing.
    pub(super) async fn obstacles(&self, connector: &str, names: &[String]) -> Result<Vec<String>> {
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
                Some(state) if state.layout.owner.starts_with(&format!("{connector} ")) => {}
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
        }
        Ok(connection)
    }

    async fn open_table(&mut self, layout: &TableLayout) -> Result<Option<String>> {
        // Servers and firewalls close idle connections, so a failure counts only on a new one.
        if let Some(mut known) = self.connection.take()
            && let Ok(bookmark) = known.open(layout).await
        {
            self.connection = Some(known);
            return Ok(bookmark);
        }

        let mut connection = self.connect().await?;
        connection.provide_state_table().await?;
        let bookmark = connection.open(layout).await?;
        self.connection = Some(connection);
        Ok(bookmark)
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
        self.connection = Some(step(connection).await.map_err(explain)?);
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
        _: CopyReason,
    ) -> Step<'a, connect_api::Result<CopyMode>> {
        Box::pin(async move {
            self.in_round(|it| it.begin_copy(table)).await?;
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

        let table = self.migrate(&mut state, layout, table).await?;
        let bookmark = state.bookmark.clone();
        let time_places = match state.custody {
            Custody::Adopted => self.time_places(&name).await?,
            Custody::Created | Custody::Outdated => BTreeMap::new(),
        };
        self.round = Round {
            state,
            time_places,
            table,
            destination: Destination::Table,
        };
        Ok(bookmark)
    }

    /// Alters a table if that is enough, and otherwise takes the bookmark out of its state.
    async fn migrate(
        &mut self,
        state: &mut State,
        layout: &TableLayout,
        table: Table,
    ) -> Result<Option<Table>> {
        let dialect = self.sql.quoting.dialect;
        if state.custody == Custody::Adopted {
            if let Some(misfit) = columns::misfit(layout, &table, dialect) {
                let name = self.sql.name(&layout.name);
                return Err(Error::permanent(format!(
                    "the table `{name}` {misfit}; alter it, or drop it \
                     so that the sink creates its own"
                )));
            }
            if state.layout != *layout {
                *state = State::new(layout, Custody::Adopted);
            }
            return Ok(Some(table));
        }

        let is_intact = state.custody == Custody::Created
            && columns::misfit(&state.layout, &table, dialect).is_none();
        if is_intact && state.layout == *layout {
            return Ok(Some(table));
        }
        let outdated = State::new(layout, Custody::Outdated);
        let Some(alterations) = layout.alterations_from(&state.layout).filter(|_| is_intact) else {
            let keeps_columns =
                is_intact && self.sql.table_body(&state.layout) == self.sql.table_body(layout);
            *state = if keeps_columns {
                State::new(layout, Custody::Created)
            } else {
                outdated
            };
            return Ok(Some(table));
        };

        // MySQL commits before each ALTER. A crash then leaves a table that is known to need a
        // copy.
        let mut writes = vec![outdated.write(&self.sql)];
        for alteration in alterations {
            writes.extend(self.sql.alter(layout, alteration)?);
        }
        state.layout = layout.clone();
        writes.push(state.write(&self.sql));
        self.database.write(&[], &writes).await?;
        self.database.describe(&self.sql.name(&layout.name)).await
    }

    async fn begin_copy(mut self, layout: &TableLayout) -> Result<Self> {
        let name = self.sql.name(&layout.name);
        if self.round.table.is_some()
            && let Some(obstacle) = self.obstacle_to_copy(&name).await?
        {
            return Err(Error::permanent(obstacle));
        }

        let staging = self.sql.staging_name(layout);
        self.round.state.bookmark = None;

        let mut writes = vec![
            self.round.state.write(&self.sql),
            self.sql.drop_table(&staging),
        ];
        if self.round.table.is_none() {
            writes.push(plain(self.sql.create_table(&name, layout)));
        } else if self.round.state.custody == Custody::Outdated {
            writes.push(plain(self.sql.create_table(&staging, layout)));
            self.round.destination = Destination::StagedTable;
        } else if self.has_rows(&name).await? {
            writes.push(self.sql.create_staging_alike(layout));
            self.round.destination = Destination::StagedRows;
        }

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
        let mut cells = Vec::with_capacity(rows.len());
        for mut row in rows {
            columns::check_times(layout, &row, &self.round.time_places)?;
            let positions = layout.key.iter().chain(&others);
            cells.push(
                positions
                    .map(|at| columns::cell(dialect, &layout.columns[*at], row[*at].take()))
                    .collect::<Result<Row>>()?,
            );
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
                error
            })?;
        Ok(self)
    }

    async fn commit(mut self, layout: &TableLayout, bookmark: &str) -> Result<Self> {
        let mut state = std::mem::take(&mut self.round.state);
        let destination = self.destination(layout);
        state.has_rows = self.has_rows(&destination).await?;
        state.bookmark = Some(bookmark.to_owned());

        let mut writes = match self.round.destination {
            Destination::Table => Vec::new(),
            Destination::StagedRows => self.sql.replace_rows(layout),
            Destination::StagedTable => {
                state.custody = Custody::Created;
                self.sql.replace_table(layout)
            }
        };
        writes.push(state.write(&self.sql));
        self.database.write(&[], &writes).await?;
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
            page.push(row.iter().map(columns::text).collect());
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
            Destination::StagedRows | Destination::StagedTable => self.sql.staging_name(layout),
        }
    }
}
