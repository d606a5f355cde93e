//! One transaction for several tables. Unless it has many rows, it takes three round trips:
//!
//! 1. It locks the tables' states, and compares them and the fingerprints with what it expects.
//!    That also fences a task that was replaced, whose bookmarks are no longer the stored ones.
//! 2. It writes the rows, and asks which tables have any.
//! 3. It writes the states, and commits.
//!
//! After the first step, it gives those tables their staged rows that have any.

use super::{
    Connection,
    definitions::plain,
    locks::{Patience, Wanted},
    mysql_session,
    pool::{Pool, Turn},
    rows::{Receiver, Suspects},
    state::{self, Custody, State},
    survey::{Fingerprint, Survey},
};
use crate::{
    database::{
        address::Dialect,
        driver::{self, BatchError, ErrorClass, Row, Write},
    },
    jdbc::{source::explain, write::Change},
};
use connect_api::{
    connector::Step,
    table_sink::{JointTable, RowOperation, Setback, TableLayout, TargetRow, TargetTransaction},
};
use std::{collections::BTreeMap, sync::Arc};

/// Statements are sent when their values have so many bytes.
const BATCH_BYTES: usize = 1 << 20;
/// If the worker's machine vanishes, PostgreSQL ends its transaction and so frees its locks.
pub(super) const ABANDONMENT: &str = "SET LOCAL idle_in_transaction_session_timeout = '60s'";

pub(super) struct Transaction {
    pool: Arc<Pool>,
    /// It is taken out during a call, so none outlives an error or a call that is dropped.
    connection: Option<Connection>,
    _turn: Turn,
    /// By the names of their layouts.
    members: BTreeMap<String, Member>,
    /// The tables that have got their staged rows.
    swapped: Vec<TableLayout>,
    batch: Batch,
}

struct Member {
    survey: Arc<Survey>,
    /// What the commit stores, unless the table is only looked at.
    next: Option<State>,
    needs_room: bool,
    suspects: Suspects,
}

impl Member {
    fn new(pool: &Pool, survey: Arc<Survey>) -> Self {
        let known = pool.table(&survey.layout.name);
        let wants_room = known.needs_room || survey.quirks().refuses_upserts;
        Self {
            needs_room: wants_room && can_make_room(pool, &survey),
            survey,
            next: None,
            suspects: Suspects::default(),
        }
    }
}

/// Statements that are sent together.
#[derive(Default)]
struct Batch {
    writes: Vec<Write>,
    /// For each of them, the table that is to blame if it fails.
    culprits: Vec<Option<(Arc<Survey>, Wanted)>>,
    bytes: usize,
}

impl Batch {
    /// Returns the position of its result.
    fn add(&mut self, write: Write, culprit: Option<(&Arc<Survey>, Wanted)>) -> usize {
        self.bytes += write
            .parameters
            .iter()
            .map(|row| driver::size(row))
            .sum::<usize>();
        self.writes.push(write);
        self.culprits
            .push(culprit.map(|(survey, wanted)| (Arc::clone(survey), wanted)));
        self.writes.len() - 1
    }

    fn add_plain(&mut self, sql: &str) {
        self.add(plain(sql.to_owned()), None);
    }
}

/// The positions of what the first batch finds out about a table.
struct Look {
    state: usize,
    any_row: usize,
    fingerprint: [usize; 2],
}

impl Transaction {
    pub(super) async fn begin(
        pool: &Arc<Pool>,
        tables: &[JointTable<'_>],
    ) -> Result<Self, Setback> {
        let mut transaction = Self {
            pool: Arc::clone(pool),
            connection: None,
            _turn: pool.turn().await,
            members: members(pool, tables)?,
            swapped: Vec::new(),
            batch: Batch::default(),
        };

        transaction.connect_and_verify(tables).await?;
        for table in tables.iter().filter(|it| it.stored.is_none()) {
            Box::pin(transaction.swap(table)).await?;
        }
        Ok(transaction)
    }

    async fn connect_and_verify(&mut self, tables: &[JointTable<'_>]) -> Result<(), Setback> {
        // Servers and firewalls close idle connections, so an outage counts only on a new one.
        if let Some(idle) = self.pool.take_idle() {
            match self.verify(idle, tables).await {
                Err(Setback::Target(error)) if error.is_retriable() => {}
                outcome => return outcome,
            }
        }
        let connection = self
            .pool
            .connect()
            .await
            .map_err(|error| Setback::Target(explain(error)))?;
        self.verify(connection, tables).await
    }

    /// Gives a table its staged rows, and makes it a member.
    async fn swap(&mut self, table: &JointTable<'_>) -> Result<(), Setback> {
        let layout = table.layout;
        let mut connection = self.connection.take().ok_or_else(ended)?;
        let outcome = swap_and_survey(&self.pool, &mut connection, layout).await;
        self.connection = Some(connection);

        let (state, survey) = match outcome {
            Ok(Some(swapped)) => swapped,
            Ok(None) => {
                self.roll_back().await;
                return Err(Setback::Outdated(vec![layout.name.clone()]));
            }
            Err(error) if error.class == ErrorClass::Unavailable => {
                return Err(Setback::Target(explain(error)));
            }
            Err(error) => {
                self.roll_back().await;
                let error = self.pool.explain(error, layout, Wanted::Either).await;
                return Err(Setback::Table(layout.name.clone(), error));
            }
        };

        let mut member = Member::new(&self.pool, survey);
        member.next = Some(State {
            bookmark: table.next.map(str::to_owned),
            ..state
        });
        self.members.insert(layout.name.clone(), member);
        self.swapped.push(layout.clone());
        Ok(())
    }

    async fn verify(
        &mut self,
        connection: Connection,
        tables: &[JointTable<'_>],
    ) -> Result<(), Setback> {
        let has_writes = tables.iter().any(|it| it.next.is_some());
        let tables = Vec::from_iter(tables.iter().copied().filter(|it| it.stored.is_some()));
        let looks = self.add_looks(&connection, &tables, has_writes);
        self.connection = Some(connection);
        let results = self.flush().await?;

        let mut outdated = Vec::new();
        for (table, look) in tables.iter().zip(looks) {
            let name = &table.layout.name;
            let member = self.members.get_mut(name).expect("each table is a member");
            let [definition, triggers] = look.fingerprint.map(|at| &results[at]);
            let has_changed = Fingerprint::read(definition, triggers) != member.survey.fingerprint;

            let state = results[look.state]
                .first()
                .and_then(|row| State::read(name, &row[0]).ok());
            // Others may remove all rows of a table that they share.
            let has_rows = self.pool.options.is_shared() || !results[look.any_row].is_empty();
            match state.filter(|it| !has_changed && is_expected(it, table, has_rows)) {
                Some(state) => {
                    member.next = table.next.map(|bookmark| State {
                        bookmark: Some(bookmark.to_owned()),
                        ..state
                    });
                }
                None => outdated.push(name.clone()),
            }
        }

        if outdated.is_empty() {
            return Ok(());
        }
        self.roll_back().await;
        Err(Setback::Outdated(outdated))
    }

    fn add_looks(
        &mut self,
        connection: &Connection,
        tables: &[JointTable<'_>],
        has_writes: bool,
    ) -> Vec<Look> {
        let sql = &connection.sql;
        let dialect = sql.quoting.dialect;
        let is_immediate = dialect == Dialect::Sqlite && has_writes;

        let batch = &mut self.batch;
        batch.add_plain(match dialect {
            Dialect::Mysql => "START TRANSACTION",
            _ if is_immediate => "BEGIN IMMEDIATE",
            _ => "BEGIN",
        });
        if dialect == Dialect::Postgres {
            batch.add_plain(ABANDONMENT);
        }
        for write in sql.preamble(Patience::Short) {
            batch.add(write, None);
        }

        // Only an earlier task locks states. All tables wait for it, so none is to blame.
        let locks = |table: &JointTable<'_>| table.next.is_some() && dialect != Dialect::Sqlite;
        let mut states = Vec::new();
        for table in tables {
            let mut select = state::select(sql, &table.layout.name);
            if locks(table) {
                select.sql += " FOR UPDATE";
            }
            states.push(batch.add(select, None));
        }

        let mut looks = Vec::new();
        for (table, state) in tables.iter().zip(states) {
            let name = sql.name(&table.layout.name);
            let survey = &self.members[&table.layout.name].survey;
            let culprit = Some((survey, Wanted::Table));
            if dialect == Dialect::Mysql && locks(table) {
                // It takes the table's lock, so a later timeout is that of a row.
                let select = format!(
                    "SELECT 1 FROM {} WHERE 1 = 0 FOR UPDATE",
                    sql.quoting.table(&name)
                );
                batch.add(plain(select), culprit);
            }
            looks.push(Look {
                state,
                // From here on, nobody can alter the table.
                any_row: batch.add(sql.any_row(&name, survey.quirks()), culprit),
                fingerprint: Fingerprint::queries(sql, &name).map(|it| batch.add(it, culprit)),
            });
        }
        looks
    }

    async fn add_rows(
        &mut self,
        layout: &TableLayout,
        operation: RowOperation,
        rows: Vec<TargetRow>,
    ) -> Result<(), Setback> {
        let (Some(connection), Some(member)) =
            (&self.connection, self.members.get_mut(&layout.name))
        else {
            return Err(ended());
        };
        let quirks = member.survey.quirks();
        let receiver = Receiver {
            layout,
            name: connection.sql.name(&layout.name),
            table: &member.survey.table,
            quirks,
            limits: &member.survey.limits,
        };
        let change = match operation {
            RowOperation::Delete => Change::Delete,
            RowOperation::Upsert if member.needs_room && quirks.refuses_upserts => Change::Insert,
            RowOperation::Upsert => Change::Upsert,
        };

        let writes = receiver.writes(&connection.sql, change, rows, &mut member.suspects);
        for write in writes.map_err(|error| Setback::Table(layout.name.clone(), explain(error)))? {
            self.batch.add(write, Some((&member.survey, Wanted::Rows)));
        }
        if self.batch.bytes >= BATCH_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    async fn finish(&mut self) -> Result<(), Setback> {
        let sql = &self.connection.as_ref().ok_or_else(ended)?.sql;
        let mut changed = Vec::new();
        for (name, member) in &mut self.members {
            if let Some(state) = member.next.take() {
                let culprit = Some((&member.survey, Wanted::Table));
                let any_row = sql.any_row(&sql.name(name), member.survey.quirks());
                changed.push((state, self.batch.add(any_row, culprit)));
            }
        }
        let results = self.flush().await?;

        let connection = self.connection.as_ref().ok_or_else(ended)?;
        for (mut state, any_row) in changed {
            state.has_rows = !results[any_row].is_empty();
            self.batch.add(state.write(&connection.sql), None);
        }
        self.batch.add_plain("COMMIT");
        if self.pool.dialect() == Dialect::Mysql {
            for layout in &self.swapped {
                self.batch.add(connection.staging_removal(layout), None);
            }
        }
        self.flush().await?;

        for layout in &self.swapped {
            let survey = Arc::clone(&self.members[&layout.name].survey);
            self.pool.update(&layout.name, |known| {
                known.survey = Some(survey);
                known.staged = None;
            });
        }
        self.pool
            .give_back(self.connection.take().ok_or_else(ended)?);
        Ok(())
    }

    /// Sends the batch, and returns the rows of each statement.
    async fn flush(&mut self) -> Result<Vec<Vec<Row>>, Setback> {
        let batch = std::mem::take(&mut self.batch);
        if batch.writes.is_empty() {
            return Ok(Vec::new());
        }

        let mut connection = self.connection.take().ok_or_else(ended)?;
        let outcome = connection.database.batch(&batch.writes).await;
        let BatchError { position, error } = match outcome {
            Ok(results) => {
                self.connection = Some(connection);
                return Ok(results);
            }
            Err(failure) => failure,
        };
        if error.class == ErrorClass::Unavailable {
            return Err(Setback::Target(explain(error)));
        }

        self.connection = Some(connection);
        self.roll_back().await;
        let culprit = batch.culprits.get(position).cloned().flatten();
        Err(self.setback(error, culprit).await)
    }

    async fn setback(
        &mut self,
        error: driver::Error,
        culprit: Option<(Arc<Survey>, Wanted)>,
    ) -> Setback {
        let is_file_locked =
            self.pool.dialect() == Dialect::Sqlite && error.class == ErrorClass::Busy;
        let Some((survey, wanted)) = culprit.filter(|_| !is_file_locked) else {
            return Setback::Target(explain(error));
        };

        let name = survey.layout.name.clone();
        let member = &self.members[&name];
        if error.class == ErrorClass::Duplicate
            && can_make_room(&self.pool, &survey)
            && !member.needs_room
        {
            self.pool.update(&name, |it| it.needs_room = true);
            return Setback::Outdated(vec![name]);
        }
        // SQLite reports a missing column or key like any other wrong statement.
        let is_gone = error.class == ErrorClass::NoTable
            || (self.pool.dialect() == Dialect::Sqlite && error.class == ErrorClass::Statement);
        if is_gone && matches!(wanted, Wanted::Table) {
            return Setback::Outdated(vec![name]);
        }

        let error = member.suspects.with_remedy(error);
        Setback::Table(name, self.pool.explain(error, &survey.layout, wanted).await)
    }

    async fn roll_back(&mut self) {
        if let Some(mut connection) = self.connection.take()
            && connection.roll_back().await.is_ok()
        {
            self.pool.give_back(connection);
        }
    }
}

impl Connection {
    /// Ends a transaction whose batch has failed. Afterwards the connection can be used again.
    pub(super) async fn roll_back(&mut self) -> Result<(), BatchError> {
        let mut statements = vec![plain("ROLLBACK".to_owned())];
        if self.sql.quoting.dialect == Dialect::Mysql {
            // The batch may have ended in the middle of a table's rows.
            statements.push(mysql_session::leave_utc());
        }
        self.database.batch(&statements).await.map(drop)
    }
}

impl TargetTransaction for Transaction {
    fn needs_room(&self, table: &str) -> bool {
        self.members.get(table).is_some_and(|it| it.needs_room)
    }

    fn write<'a>(
        &'a mut self,
        table: &'a TableLayout,
        operation: RowOperation,
        rows: Vec<TargetRow>,
    ) -> Step<'a, Result<(), Setback>> {
        Box::pin(self.add_rows(table, operation, rows))
    }

    fn commit(&mut self) -> Step<'_, Result<(), Setback>> {
        Box::pin(self.finish())
    }
}

fn members(pool: &Pool, tables: &[JointTable<'_>]) -> Result<BTreeMap<String, Member>, Setback> {
    let mut members = BTreeMap::new();
    let mut unknown = Vec::new();
    for table in tables.iter().filter(|it| it.stored.is_some()) {
        let name = table.layout.name.clone();
        let known = pool.table(&name);
        let is_usable = |survey: &Arc<Survey>| {
            let is_refused =
                pool.options.refuses_triggers() && !survey.fingerprint.triggers.is_empty();
            survey.layout == *table.layout && !is_refused
        };
        let Some(survey) = known.survey.filter(is_usable) else {
            unknown.push(name);
            continue;
        };
        members.insert(name, Member::new(pool, survey));
    }

    if unknown.is_empty() {
        Ok(members)
    } else {
        Err(Setback::Outdated(unknown))
    }
}

/// Returns `None` if the staged rows are gone, or somebody else has changed the table.
async fn swap_and_survey(
    pool: &Pool,
    connection: &mut Connection,
    layout: &TableLayout,
) -> Result<Option<(State, Arc<Survey>)>, driver::Error> {
    let Some(round) = pool.table(&layout.name).staged else {
        return Ok(None);
    };
    let Some(state) = Box::pin(connection.swap(layout, &round)).await? else {
        return Ok(None);
    };

    let survey = Box::pin(connection.survey(layout, None)).await?;
    Ok(survey.map(|it| (state, it)))
}

/// Whether rows can be deleted before they are written. Without triggers and foreign keys, that has
/// no further effects.
fn can_make_room(pool: &Pool, survey: &Survey) -> bool {
    pool.options.skips_triggers() && survey.has_only_sink_columns()
}

/// Whether nobody else has written, restored or emptied a table.
fn is_expected(state: &State, table: &JointTable<'_>, has_rows: bool) -> bool {
    state.layout == *table.layout
        && state.bookmark.as_deref() == table.stored
        && state.custody != Custody::Outdated
        && (has_rows || !state.has_rows)
}

fn ended() -> Setback {
    Setback::Target(connect_api::Error::retriable("the connection has ended"))
}
