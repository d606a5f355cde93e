//! Replaces the stale tables, and compares those of `CHECK SOURCE`.
//!
//! The other tables first get the log up to the snapshot, so that all are at one position. If a
//! migration overtakes the snapshot, the finished tables follow the log up to the next one.

use super::{
    Capture, Followed, MOMENT_INTERVAL,
    migrations::Shapes,
    table::{Phase, fingerprint},
    within, write_failure,
};
use crate::cdc::{database::rows, flavor::Flavor, names::TableId, shape::Shape};
use connect_api::{
    Error, Result,
    managed::{self, TableComparison},
    record::Document,
};
use table::{Cell, source::Mismatch};
use tokio::time::sleep;

/// A table that fails so often is stopped, because it holds up all others.
const MAX_ATTEMPTS: u32 = 20;
const ROWS_PER_REPORT: u64 = 2048;
/// Releases the lock on a table that was read, behind which a migration and its writers would wait.
const RELEASE: &str = "ROLLBACK TO SAVEPOINT mainstem";

/// Why a table was not read.
enum Failure {
    Database(Error),
    Writer(table::Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Database(error)
    }
}

impl From<table::Error> for Failure {
    fn from(error: table::Error) -> Self {
        Self::Writer(error)
    }
}

impl Capture<'_> {
    pub(super) fn needs_snapshot(&self) -> bool {
        self.tables
            .iter()
            .any(|(id, it)| it.is_stale() || self.requests.wants(id))
    }

    /// Without an offset, the log begins at this snapshot.
    pub(super) async fn take_snapshot(&mut self, offset: Option<&Document>) -> Result<()> {
        self.begin_snapshot(offset).await?;
        let listed = within(self.query_timeout(), self.database.shapes(None)).await?;
        let shapes = self.compare_catalog(listed).await?;

        // Before its releases of 2025, PostgreSQL can go on leaving out a newly published table.
        let has_new_entry = |(id, table): (&TableId, &Followed)| {
            let entry = |shape: &Shape| shape.relation.as_ref()?.entry.clone();
            shapes.get(id).and_then(entry) != entry(&table.shape)
        };
        let needs_new_stream = self.log.is_following && self.tables.iter().any(has_new_entry);
        let is_usable = self.read_tables(&shapes).await?;
        self.forget_unknown();
        self.unbind();

        if is_usable && !needs_new_stream {
            return within(self.query_timeout(), self.database.end_snapshot()).await;
        }
        let offset = self.database.offset();
        self.reconnect(Some(&offset), false).await
    }

    async fn begin_snapshot(&mut self, offset: Option<&Document>) -> Result<()> {
        let name = &self.source().name;
        let warning = format!(
            "the source {name} stays at this moment while it reads a snapshot; SHOW SOURCE {name} \
             has its progress"
        );
        self.writer.hold(warning).await.map_err(write_failure)?;
        self.review_catalog().await?;
        self.report_tables();

        let wait = "the database's open transactions, which a snapshot must outlast";
        self.context.settings.report.set_wait(Some(wait.to_owned()));
        let connected = self.reconnect(offset, true).await;
        self.context.settings.report.set_wait(None);
        connected?;

        while self.database.is_before_snapshot() {
            self.read_log().await?;
        }
        self.execute("SAVEPOINT mainstem").await
    }

    /// Returns whether the connection can still be used.
    async fn read_tables(&mut self, shapes: &Shapes) -> Result<bool> {
        for id in Vec::from_iter(self.tables.keys().cloned()) {
            let table = &self.tables[&id];
            if !table.is_stale() && !self.requests.wants(&id) {
                continue;
            }

            let mut found = TableComparison::new(&table.name);
            let outcome = if table.is_stale() {
                self.replace(&id, shapes.get(&id), &mut found).await
            } else if table.is_following() {
                self.check(&id, &mut found).await
            } else {
                Ok(())
            };
            if let Err(failure) = outcome {
                self.note_failure(&id, shapes.get(&id), failure).await?;
                return Ok(false);
            }

            if let Some(table) = self.tables.get_mut(&id) {
                table.attempts = 0;
                found.error = table.error();
            }
            self.requests.note(&id, &found);
            self.report_tables();
        }
        Ok(true)
    }

    async fn check(&mut self, id: &TableId, found: &mut TableComparison) -> Result<(), Failure> {
        let shape = self.tables[id].shape.clone();
        let sql = self.select(&shape).await?;
        self.read_rows(id, &sql, found).await
    }

    async fn replace(
        &mut self,
        id: &TableId,
        shape: Option<&Shape>,
        found: &mut TableComparison,
    ) -> Result<(), Failure> {
        let Some(shape) = shape else {
            // Nobody has seen a table that has come and gone between two moments.
            let name = &self.tables[id].name;
            if self.requests.refreshes(id)
                || self
                    .writer
                    .moment()
                    .tables
                    .values()
                    .all(|it| it.name != *name)
            {
                self.tables.remove(id);
                return Ok(());
            }
            let name = self.source().qualified(name);
            let error = format!(
                "the table {id} is gone from the database; to forget it, run: REFRESH TABLE {name};"
            );
            return Ok(self.stop(id, None, error).await?);
        };

        // Only after this is it certain that the shape is that of the snapshot.
        let sql = self.select(shape).await?;
        let table = self.tables.get_mut(id).expect("the table is followed");
        table.shape = table.successor(shape, &self.writer);
        self.writer
            .describe(&table.name, table.shape.description())
            .await?;
        self.read_rows(id, &sql, found).await?;

        let table = self.tables.get_mut(id).expect("the table is followed");
        table.phase = Phase::Following;
        table.doubt = None;
        table.store(&mut self.writer);
        Ok(())
    }

    /// Locks a table against migrations, and returns the query for its rows. It fails with a
    /// retriable error if there was one since the snapshot began.
    async fn select(&mut self, shape: &Shape) -> Result<String> {
        let id = shape.id();
        let flavor = self.context.settings.flavor;
        let changed =
            || Error::retriable(format!("the table {id} was changed during the snapshot"));
        let table = within(self.query_timeout(), self.database.describe(&id))
            .await?
            .ok_or_else(changed)?;

        if flavor == Flavor::Postgres {
            // The catalog's rows are those of the snapshot, but a query has the present columns.
            let sql = format!("SELECT * FROM {} LIMIT 0", table.from);
            let names = within(self.query_timeout(), self.database.query(&sql)).await?;
            within(self.query_timeout(), self.database.next_row()).await?;
            if !names.iter().eq(table.columns.iter().map(|it| &it.name)) {
                return Err(changed());
            }
        }

        let mut selected = Vec::new();
        for column in &shape.columns {
            let position = table.position(&column.name).ok_or_else(changed)?;
            selected.push(flavor.selected(&table.columns[position]));
        }
        Ok(format!(
            "SELECT {} FROM {}",
            selected.join(", "),
            table.from
        ))
    }

    /// Compares a table with the snapshot, and writes the difference if it is stale.
    async fn read_rows(
        &mut self,
        id: &TableId,
        sql: &str,
        found: &mut TableComparison,
    ) -> Result<(), Failure> {
        let limit = self.query_timeout();
        let table = &self.tables[id];
        let mut comparison = if table.is_stale() {
            self.writer.replace(&table.name).await?
        } else {
            self.writer.check(&table.name).await?
        };

        within(limit, self.database.query(sql)).await?;
        while let Some(row) = within(limit, self.database.next_row()).await? {
            let mut cells = Vec::with_capacity(row.len());
            for (column, raw) in table.shape.columns.iter().zip(&row) {
                cells.push(
                    raw.as_ref()
                        .map_or(Cell::Null, |it| Cell::Text(column.form.text(it))),
                );
            }
            if let Some(mismatch) = comparison.put(&cells).await? {
                note(found, &mismatch);
            }

            found.rows += 1;
            if found.rows.is_multiple_of(ROWS_PER_REPORT) {
                self.context
                    .status
                    .lock()
                    .note_copied(&table.name, found.rows);
                tokio::task::yield_now().await;
            }
        }

        within(limit, rows(&mut *self.database, RELEASE)).await?;
        comparison.finish(|it| note(found, &it)).await?;

        let mut status = self.context.status.lock();
        status.note_copied(&table.name, found.rows);
        status.snapshot_rows += found.rows;
        Ok(())
    }

    /// Leaves a table to the next snapshot, or stops it if that would fail too.
    async fn note_failure(
        &mut self,
        id: &TableId,
        shape: Option<&Shape>,
        failure: Failure,
    ) -> Result<()> {
        let (reason, may_pass) = match failure {
            Failure::Database(error) => (error.to_string(), error.is_retriable()),
            Failure::Writer(table::Error::DamagedTable(loss)) => (loss.to_string(), true),
            Failure::Writer(error) if error.is_of_one_table() => (error.to_string(), false),
            Failure::Writer(error) => return Err(write_failure(error)),
        };

        let table = self.tables.get_mut(id).expect("the table is followed");
        table.attempts += 1;
        if may_pass && table.attempts < MAX_ATTEMPTS {
            tracing::info!("the table {id} waits for another snapshot: {reason}");
            if self
                .writer
                .tables()
                .get(&table.name)
                .is_some_and(|it| it.is_damaged())
            {
                table.make_stale(&reason);
            }
            sleep(MOMENT_INTERVAL * table.attempts).await;
            return Ok(());
        }

        let name = self.source().qualified(&self.tables[id].name);
        let error = format!(
            "the table {id} cannot be copied: {reason}; when that is mended, run: REFRESH TABLE \
             {name};"
        );
        self.stop(id, shape, error).await
    }

    pub(super) async fn stop(
        &mut self,
        id: &TableId,
        shape: Option<&Shape>,
        error: String,
    ) -> Result<()> {
        tracing::warn!(connector = self.context.settings.name, "{error}");
        let table = self.tables.get_mut(id).expect("the table is followed");
        table.phase = Phase::Stopped {
            error,
            fingerprint: fingerprint(shape),
        };
        table.attempts = 0;

        // SQL lists a new table all the same, so that a query of it gets the error.
        if !self.writer.tables().contains_key(&table.name) {
            table.shape = table.successor(shape.unwrap_or(&table.shape), &self.writer);
            self.writer
                .describe(&table.name, table.shape.description())
                .await
                .map_err(write_failure)?;
        }
        table.store(&mut self.writer);
        Ok(())
    }

    /// Removes the written tables that are no longer followed.
    fn forget_unknown(&mut self) {
        let mut unknown =
            std::collections::BTreeSet::from_iter(self.writer.tables().keys().cloned());
        for table in self.tables.values() {
            unknown.remove(&table.name);
        }
        for name in &unknown {
            self.writer.remove(name);
        }
    }

    async fn execute(&mut self, sql: &str) -> Result<()> {
        within(self.query_timeout(), rows(&mut *self.database, sql))
            .await
            .map(drop)
    }
}

fn note(found: &mut TableComparison, mismatch: &Mismatch) {
    let (kind, key) = match mismatch {
        Mismatch::Missing(key) => (managed::Mismatch::Missing, key),
        Mismatch::Extra(key) => (managed::Mismatch::Extra, key),
        Mismatch::Different(key) => (managed::Mismatch::Different, key),
    };
    found.note(kind, str::from_utf8(key).unwrap_or_default());
}
