//! Appends events, each exactly once.
//!
//! The table of states has a row for each partition of the sink's topic, which says how far its
//! events are written. One transaction locks that row, writes the later events, and moves it on. So
//! neither a crash nor a task that was replaced repeats an event.

use super::{
    Connection, Result, Target,
    definitions::plain,
    fit,
    limits::Limits,
    locks::Patience,
    quirks::Quirks,
    rows::{Receiver, Suspects},
    state,
    survey::Fingerprint,
    transaction::ABANDONMENT,
};
use crate::{
    database::{
        address::Dialect,
        driver::{Error, ErrorClass, Write},
        table::Table,
    },
    jdbc::{source::explain, write::Change},
};
use connect_api::table_sink::{
    AppendError, EventBatch, TableLayout, TargetEvent, TargetRow, Value,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

/// After this time, a table is examined again, also for what its fingerprint does not show.
const MAX_DESCRIPTION_AGE: Duration = Duration::from_secs(2);
/// The worker has written the dead letters of earlier events long ago.
const MAX_REFUSED_OFFSETS: usize = 4000;

/// The table that gets the events of one layout.
pub(super) struct EventTable {
    given: TableLayout,
    /// It can have three more columns, for the place of an event.
    written: TableLayout,
    table: Table,
    quirks: Quirks,
    limits: Limits,
    fingerprint: Fingerprint,
    described_at: Instant,
}

/// How far the events of one partition are written. This is a stored format.
#[derive(Default, Serialize, Deserialize)]
struct Position {
    next_offset: i64,
    /// That of the event before this offset.
    last_timestamp: Option<i64>,
    restores: i32,
    /// The latest of the earlier events that are not written.
    refused: BTreeSet<i64>,
}

impl Position {
    fn lacks(&self, event: &TargetEvent) -> bool {
        event.offset >= self.next_offset || self.refused.contains(&event.offset)
    }

    /// Whether the offsets before it may belong to other events than those that were written.
    fn is_doubtful_for(&self, batch: EventBatch<'_>) -> bool {
        let is_other = |event: &TargetEvent| {
            let is_last = event.offset + 1 == self.next_offset;
            batch.restores != self.restores || (is_last && event.timestamp != self.last_timestamp)
        };
        let mut events = batch.events.iter();
        events.any(|it| !self.lacks(it) && is_other(it))
    }

    fn advance(&mut self, batch: EventBatch<'_>) {
        self.refused.extend(batch.refused);
        for event in batch.events {
            self.refused.remove(&event.offset);
            if event.offset >= self.next_offset {
                self.next_offset = event.offset + 1;
                self.last_timestamp = event.timestamp;
                self.restores = batch.restores;
            }
        }

        while self.refused.len() > MAX_REFUSED_OFFSETS {
            self.refused.pop_first();
        }
    }
}

impl Target {
    pub(super) async fn append_events(
        &mut self,
        layout: &TableLayout,
        batch: EventBatch<'_>,
    ) -> Result<(), AppendError> {
        let _turn = self.pool.turn().await;

        // The server may have closed the connection, and the table may have changed. So only the
        // failure of a second attempt counts.
        if self.connection.is_some() && Box::pin(self.try_append(layout, batch)).await.is_ok() {
            return Ok(());
        }
        let outcome = Box::pin(self.try_append(layout, batch)).await;
        outcome.map_err(|error| {
            if is_refusal(&error) {
                AppendError::Refused(explain(error))
            } else {
                AppendError::Target(explain(error))
            }
        })
    }

    async fn try_append(&mut self, layout: &TableLayout, batch: EventBatch<'_>) -> Result<()> {
        let mut connection = match self.connection.take() {
            Some(known) => known,
            None => self.pool.connect().await?,
        };

        let outcome = connection.append(layout, batch).await;
        let is_usable = match &outcome {
            Ok(()) => true,
            Err(error) if is_refusal(error) => connection.roll_back().await.is_ok(),
            Err(_) => false,
        };
        self.connection = is_usable.then_some(connection);
        outcome
    }
}

impl Connection {
    /// After an error, its transaction can still be open.
    async fn append(&mut self, layout: &TableLayout, batch: EventBatch<'_>) -> Result<()> {
        let is_current = |known: &Arc<EventTable>| {
            known.given == *layout && known.described_at.elapsed() < MAX_DESCRIPTION_AGE
        };
        let table = match self.round.event_table.take().filter(is_current) {
            Some(known) => known,
            None => Arc::new(Box::pin(self.open_event_table(layout)).await?),
        };

        let key = format!("{} {}", batch.partition.topic, batch.partition.partition);
        let mut position = self.begin_at_position(&key).await?;
        if position.is_doubtful_for(batch) {
            return Err(Error::permanent(format!(
                "the table `{}` may have other events from these offsets, as after a restore of \
                 the cluster; drop the sink with DELETE TOPIC, and create it again",
                layout.name
            )));
        }

        let missing = batch.events.iter().filter(|it| position.lacks(it));
        let rows = Vec::from_iter(missing.map(|it| table.row_of(it, batch)));
        let mut writes = self.event_writes(&table, rows)?;
        position.advance(batch);

        let json = serde_json::json!(position).to_string();
        writes.push(state::write_row(&self.sql, &key, json));

        // An altered column may have rounded these rows. Since they are written, nobody can alter it.
        if self.fingerprint_after(writes, layout).await? != table.fingerprint {
            return Err(Error::changed(&self.sql.name(&layout.name)));
        }
        self.database.batch(&[plain("COMMIT".to_owned())]).await?;

        self.round.event_table = Some(table);
        Ok(())
    }

    /// Runs some statements, and reads the fingerprint of a table in the same round trip.
    async fn fingerprint_after(
        &mut self,
        mut writes: Vec<Write>,
        layout: &TableLayout,
    ) -> Result<Fingerprint> {
        let first = writes.len();
        let name = self.sql.name(&layout.name);
        writes.extend(Fingerprint::queries(&self.sql, &name));

        let results = self.database.batch(&writes).await?;
        Ok(Fingerprint::read(&results[first], &results[first + 1]))
    }

    async fn open_event_table(&mut self, given: &TableLayout) -> Result<EventTable> {
        self.sql.check_names(given)?;
        self.provide_state_table().await?;
        let mut table = Box::pin(self.provide_shared_table(given)).await?;
        let fingerprint = self.fingerprint_after(Vec::new(), given).await?;
        table.padded_keys = self.key_equality(given, &table).await?.padded;

        let name = self.sql.name(&given.name);
        Ok(EventTable {
            given: given.clone(),
            written: fit::layout_for(given, Some(&table)),
            quirks: self.quirks(&name).await?,
            limits: self.limits(given).await?,
            fingerprint,
            table,
            described_at: Instant::now(),
        })
    }

    /// Begins a transaction that has the lock on a position.
    async fn begin_at_position(&mut self, key: &str) -> Result<Position> {
        let sql = &self.sql;
        let first: &[&str] = match sql.quoting.dialect {
            Dialect::Postgres => &["BEGIN", ABANDONMENT],
            Dialect::Mysql => &["START TRANSACTION"],
            Dialect::Sqlite => &["BEGIN IMMEDIATE"],
        };
        let mut writes = Vec::from_iter(first.iter().map(|it| plain((*it).to_owned())));
        writes.extend(sql.preamble(Patience::Long));

        // Only a row that exists can be locked.
        let start = serde_json::json!(Position::default()).to_string();
        writes.push(state::provide_row(sql, key, start));
        let mut select = state::select_row(sql, key);
        if sql.quoting.dialect != Dialect::Sqlite {
            select.sql += " FOR UPDATE";
        }
        writes.push(select);

        let results = self.database.batch(&writes).await?;
        let row = results.last().and_then(|rows| rows.first());
        let position = row.and_then(|it| serde_json::from_str(&it[0].to_string()).ok());
        position.ok_or_else(|| {
            Error::permanent(format!(
                "the row `{key}` of {} is damaged; delete it, which can repeat the latest events",
                state::TABLE
            ))
        })
    }

    fn event_writes(&self, table: &EventTable, rows: Vec<TargetRow>) -> Result<Vec<Write>> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }

        let layout = &table.written;
        let refusal = |message: String| Error {
            class: ErrorClass::Data,
            message,
        };
        let has_null = |at: &&usize| rows.iter().any(|row| row[**at].is_null());
        if let Some(at) = layout.key.iter().find(has_null) {
            let name = &layout.columns[*at].name;
            return Err(refusal(format!(
                "the column {name} of primary_key is NULL; filter such events out in the query, \
                 and pass those that wait with \"errors.tolerance\" = 'all' and an \
                 \"errors.deadletterqueue.topic.name\""
            )));
        }

        let receiver = Receiver {
            layout,
            name: self.sql.name(&layout.name),
            table: &table.table,
            quirks: table.quirks,
            limits: &table.limits,
        };
        let change = if layout.key.is_empty() {
            Change::Insert
        } else {
            Change::Upsert
        };
        let writes = receiver.writes(&self.sql, change, rows, &mut Suspects::default());
        writes.map_err(|error| refusal(error.message))
    }
}

impl EventTable {
    fn row_of(&self, event: &TargetEvent, batch: EventBatch<'_>) -> TargetRow {
        let mut row = Vec::with_capacity(self.written.columns.len());
        if self.written.columns.len() > event.row.len() {
            row.push(Value::from(batch.partition.topic.to_string()));
            row.push(Value::Int(batch.partition.partition.into()));
            row.push(Value::Int(event.offset));
        }
        row.extend(event.row.iter().cloned());
        row
    }
}

fn is_refusal(error: &Error) -> bool {
    matches!(error.class, ErrorClass::Data | ErrorClass::Duplicate)
}
