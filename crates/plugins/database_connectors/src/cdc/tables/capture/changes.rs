//! Writes the entries of the log to the tables.

use super::{Capture, Followed, within, write_failure};
use crate::cdc::{
    database::{Change, Entry, Operation},
    shape::{ColumnShape, OlderRows},
    table::{Description, Raw, Row},
};
use connect_api::{Error, Result};
use table::{Cell, source::RowChange};

/// A table as the log has described it last.
pub(super) struct LoggedTable {
    pub(super) description: Description,
    pub(super) binding: Binding,
}

pub(super) enum Binding {
    /// The catalog has not been asked since the log's description.
    Unchecked,
    /// Its shape has changed, or the table is not followed.
    Unbound,
    /// For each column of the shape, its place in the log's rows, unless they are older than it.
    Places(Vec<Option<usize>>),
}

impl Capture<'_> {
    pub(super) async fn read_entry(&mut self) -> Result<()> {
        match within(self.query_timeout(), self.database.next()).await? {
            Entry::Begin => {
                self.log.is_in_transaction = true;
                self.log.just_described = None;
                self.context
                    .status
                    .lock()
                    .behind_since
                    .get_or_insert(self.database.commit_time());
            }
            Entry::Commit => self.log.is_in_transaction = false,
            Entry::Table(number, description) => {
                self.log.just_described = Some(number);
                self.log.tables.insert(
                    number,
                    LoggedTable {
                        description: *description,
                        binding: Binding::Unchecked,
                    },
                );
            }
            Entry::Change(change) => self.write_change(change).await?,
            Entry::Truncate(number) => Box::pin(self.truncate(number)).await?,
            Entry::Alteration(alteration) => Box::pin(self.follow_alteration(&alteration)).await?,
            Entry::Unreadable(id) => {
                if let Some(table) = self.tables.get_mut(&id).filter(|it| it.is_following()) {
                    table.make_stale("the log's rows cannot be read");
                }
            }
            Entry::Nothing | Entry::Message { .. } | Entry::SchemaChange { .. } => {}
        }
        self.database.advance();

        if !self.log.is_in_transaction
            && let Some(reason) = self.context.settings.report.take_divergence()
        {
            for table in self.tables.values_mut().filter(|it| it.is_following()) {
                table.make_stale(&reason);
            }
        }
        Ok(())
    }

    async fn write_change(&mut self, mut change: Change) -> Result<()> {
        if matches!(self.logged(change.table)?.binding, Binding::Unchecked) {
            Box::pin(self.check_logged(change.table)).await?;
        }
        self.note_cascades(&change);
        let partition = self
            .log
            .just_described
            .take()
            .filter(|it| *it != change.table);

        let logged = self
            .log
            .tables
            .get_mut(&change.table)
            .expect("it was just looked up");
        let Some(table) = self
            .tables
            .get_mut(&logged.description.id)
            .filter(|it| it.is_following())
        else {
            return Ok(());
        };
        if let (Some(partition), Some(relation)) = (partition, &table.shape.relation)
            && !relation.members.contains(&partition)
        {
            table.make_stale("a partition has come and gone");
            return Ok(());
        }

        if matches!(logged.binding, Binding::Unbound)
            && let Some(places) = places(table, change.table, &logged.description)
        {
            logged.binding = Binding::Places(places);
        }
        let Binding::Places(places) = &logged.binding else {
            table.make_stale("the log has other columns than the catalog");
            return Ok(());
        };

        change.fill_unchanged();
        let before = change
            .before
            .as_ref()
            .map(|it| cells(&table.shape.columns, places, it));
        let after = change
            .after
            .as_ref()
            .map(|it| cells(&table.shape.columns, places, it));
        let rows = RowChange {
            // PostgreSQL leaves out the old row if its key stays.
            before: before.as_deref().or(after
                .as_deref()
                .filter(|_| change.operation == Operation::Update)),
            after: after.as_deref(),
        };

        let mut outcome = Ok(());
        if table.doubt.is_some() {
            outcome = Box::pin(self.writer.keep_copy(&table.name)).await;
        }
        if outcome.is_ok() {
            outcome = self.writer.apply(&table.name, rows).await;
        }
        note_outcome(table, outcome)
    }

    async fn truncate(&mut self, number: u32) -> Result<()> {
        self.log.just_described = None;
        self.check_logged(number).await?;
        let id = self.logged(number)?.description.id.clone();
        let Some(table) = self.tables.get_mut(&id).filter(|it| it.is_following()) else {
            return Ok(());
        };

        let outcome = self.writer.truncate(&table.name).await;
        note_outcome(table, outcome)
    }

    pub(super) fn logged(&mut self, number: u32) -> Result<&mut LoggedTable> {
        self.log.tables.get_mut(&number).ok_or_else(|| {
            Error::new(format!(
                "the log has a row of the table {number} without its columns"
            ))
        })
    }

    /// Must be called when a table has got another shape.
    pub(super) fn unbind(&mut self) {
        for logged in self
            .log
            .tables
            .values_mut()
            .filter(|it| matches!(it.binding, Binding::Places(_)))
        {
            logged.binding = Binding::Unbound;
        }
    }
}

/// A row that does not fit may be gone by now. If it is not, the snapshot stops the table.
fn note_outcome(table: &mut Followed, outcome: table::Result<()>) -> Result<()> {
    match outcome {
        Err(error) if error.is_of_one_table() => table.make_stale(&error.to_string()),
        outcome => outcome.map_err(write_failure)?,
    }
    Ok(())
}

/// Finds the columns of a table in the log's rows. Returns `None` in doubt.
fn places(table: &Followed, number: u32, logged: &Description) -> Option<Vec<Option<usize>>> {
    let columns = &table.shape.columns;
    let Some(oid) = table.shape.oid() else {
        // MariaDB's log has a hidden column for each unique index on a long text.
        let visible = logged
            .columns
            .iter()
            .filter(|it| !it.name.starts_with("DB_ROW_HASH_"));
        let places = Vec::from_iter(columns.iter().map(|it| logged.position(&it.name)));
        return (visible.count() == columns.len() && !places.contains(&None)).then_some(places);
    };

    // PostgreSQL's catalog is ahead of its log, and names can be swapped. But between two layouts,
    // columns were either only added at the end or only dropped.
    let width = logged.columns.len();
    let present = table.shape.column_ids();
    let layouts = Vec::from_iter(table.earlier_layouts.iter().chain([&present]));
    let mut candidates = Vec::from_iter(
        layouts
            .iter()
            .filter(|it| it.len() == width)
            .map(|it| &it[..]),
    );
    for pair in layouts.windows(2) {
        if pair[0].len() < width && width < pair[1].len() {
            candidates.push(&pair[1][..width]);
        } else if pair[1].len() < width && width < pair[0].len() {
            return None;
        }
    }

    candidates.dedup();
    let [layout] = candidates[..] else {
        return None;
    };
    (oid == number).then(|| {
        columns
            .iter()
            .map(|it| layout.iter().position(|id| *id == it.id))
            .collect()
    })
}

fn cells<'a>(columns: &'a [ColumnShape], places: &[Option<usize>], row: &'a Row) -> Vec<Cell<'a>> {
    let mut cells = Vec::with_capacity(columns.len());
    for (column, place) in columns.iter().zip(places) {
        cells.push(match (place.map(|it| row.get(it)), &column.older_rows) {
            (Some(Some(Raw::Text(raw))), _) => Cell::Text(column.form.text(raw)),
            (Some(Some(Raw::Unchanged | Raw::Absent) | None), _) => Cell::Unchanged,
            (None, OlderRows::Constant(text)) => Cell::Text(text.into()),
            (Some(Some(Raw::Null)) | None, _) => Cell::Null,
        });
    }
    cells
}
