//! Notices that a table was dropped, emptied or restored, by looking up the last rows that the sink
//! has written.
//!
//! The sink itself may have deleted such a row, after its last commit of offsets or in a transaction
//! whose answer was lost. The record that did so then comes again. So a missing row is only a
//! suspect until the records that may have been written before have passed without its deletion.

use crate::{
    database::{
        driver::{Database, Error, ErrorClass, Statement},
        names::TableName,
    },
    jdbc::{
        group::Group,
        settings::Sink,
        stored_row::{Comparison, StoredRow},
    },
};
use client::TopicPartition;
use connect_api::{loss::CommittedPosition, record::SinkRecord};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct LastRows {
    /// The last row of each partition that has ended a transaction.
    rows: BTreeMap<TopicPartition, LastRow>,
    /// The partition of the newest of them.
    newest: Option<TopicPartition>,
}

struct LastRow {
    row: StoredRow,
    /// An earlier task may have written the records before this offset. `None` once they have
    /// passed.
    replay_end: Option<i64>,
    /// What it means that the row is missing, unless a record explains it.
    suspicion: Option<Cause>,
}

/// Why a row is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// Somebody has deleted this row, as a trigger or a foreign key can.
    Deleted,
    EmptiedOrRestored,
    Dropped,
}

/// When the sink looks for a row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// A restore ends all connections, so it shows only here.
    NewConnection,
    NextWrite,
}

impl LastRow {
    /// Whether the row is missing, and no record can explain that any more.
    fn is_missing(&self) -> bool {
        match self.suspicion {
            None => false,
            Some(Cause::Dropped) => true,
            Some(Cause::Deleted | Cause::EmptiedOrRestored) => self.replay_end.is_none(),
        }
    }

    fn suggests_loss(&self) -> bool {
        self.suspicion.is_some_and(|it| it != Cause::Deleted)
    }
}

impl LastRows {
    /// Takes the row that an earlier task has committed with its offset.
    pub(super) fn restore(
        &mut self,
        at: &TopicPartition,
        committed: &CommittedPosition,
        settings: &Sink,
    ) {
        let bookmark = committed.bookmark.as_deref();
        let Some(row) = bookmark.and_then(|it| StoredRow::of_bookmark(settings.access.quoting, it))
        else {
            return;
        };

        let removes_rows = settings.rules.delete || settings.rules.truncate;
        let replay_end = committed
            .log_end_offset
            .filter(|end| removes_rows && *end > committed.offset);
        let last = LastRow {
            row,
            replay_end,
            suspicion: None,
        };
        self.rows.insert(at.clone(), last);
    }

    pub(super) fn bookmark(&self, at: &TopicPartition) -> Option<String> {
        self.rows.get(at)?.row.bookmark(&at.topic)
    }

    pub(super) fn forget(&mut self, partitions: &[TopicPartition]) {
        self.rows.retain(|at, _| !partitions.contains(at));
    }

    /// Looks up the row of each partition.
    pub(super) async fn look_up_all(
        &mut self,
        database: &mut dyn Database,
        settings: &Sink,
    ) -> Result<(), Error> {
        for last in self.rows.values_mut().filter(|it| it.suspicion.is_none()) {
            last.suspicion =
                look_up(&last.row, Occasion::NewConnection, settings, database).await?;
        }
        Ok(())
    }

    /// Looks up the newest row, and all others if its table has lost its rows. This cannot wait for
    /// a later write, because the next one makes an emptied table look used again.
    pub(super) async fn look_up_newest(
        &mut self,
        database: &mut dyn Database,
        settings: &Sink,
    ) -> Result<(), Error> {
        let Some(last) = self.newest.as_ref().and_then(|at| self.rows.get(at)) else {
            return Ok(());
        };
        match look_up(&last.row, Occasion::NextWrite, settings, database).await? {
            None | Some(Cause::Deleted) => Ok(()),
            Some(Cause::EmptiedOrRestored | Cause::Dropped) => {
                self.look_up_all(database, settings).await
            }
        }
    }

    /// Takes the next records, and the rows that they write. That clears the suspects which they
    /// delete.
    pub(super) fn note_plan(&mut self, records: &[&SinkRecord], groups: &[Group]) {
        self.rows.retain(|at, last| {
            if last.suspicion.is_none() {
                return true;
            }
            if let Some(end) = last.replay_end
                && records
                    .iter()
                    .any(|it| it.at == *at && it.offset + 1 >= end)
            {
                last.replay_end = None;
            }
            !groups.iter().any(|it| last.row.is_deleted_by(it))
        });
    }

    pub(super) fn has_dropped_table(&self) -> bool {
        let mut rows = self.rows.values();
        rows.any(|last| last.suspicion == Some(Cause::Dropped))
    }

    /// Returns the rows that show a loss. The suspects go with them, so that one decision covers all.
    pub(super) fn lost(&self) -> Vec<&StoredRow> {
        let suspects = self.rows.values().filter(|last| last.suggests_loss());
        if !suspects.clone().any(LastRow::is_missing) {
            return Vec::new();
        }
        suspects.map(|last| &last.row).collect()
    }

    /// Forgets the rows that are missing or lost, and returns their tables.
    pub(super) fn remove_missing(&mut self) -> Vec<TableName> {
        let has_loss = !self.lost().is_empty();
        self.rows
            .extract_if(.., |_, last| {
                last.is_missing() || has_loss && last.suggests_loss()
            })
            .map(|(_, last)| last.row.table)
            .collect()
    }

    /// Takes the records of a transaction, and its last row with the partition of that row's record.
    pub(super) fn note_write(
        &mut self,
        records: &[&SinkRecord],
        written: Option<(TopicPartition, StoredRow)>,
    ) {
        // A suspect stays in the commits, so that the next task finds it too.
        for run in records.chunk_by(|a, b| a.at == b.at) {
            let at = &run[0].at;
            if self.rows.get(at).is_some_and(|it| it.suspicion.is_none()) {
                self.rows.remove(at);
            }
        }

        self.newest = None;
        if let Some((at, row)) = written.filter(|(at, _)| !self.rows.contains_key(at)) {
            let last = LastRow {
                row,
                replay_end: None,
                suspicion: None,
            };
            self.rows.insert(at.clone(), last);
            self.newest = Some(at);
        }
    }
}

/// Returns `None` if the row is there, or if the user may not read it.
async fn look_up(
    row: &StoredRow,
    occasion: Occasion,
    settings: &Sink,
    database: &mut dyn Database,
) -> Result<Option<Cause>, Error> {
    if row.compare(database, &[]).await? != Comparison::Missing {
        return Ok(None);
    }

    let table = settings.access.quoting.table(&row.table);
    let any_row = Statement {
        sql: format!("SELECT 1 FROM {table} LIMIT 1"),
        parameters: Vec::new(),
    };
    let is_empty = match database.query(&any_row).await {
        Err(error) if error.class == ErrorClass::NoTable => return Ok(Some(Cause::Dropped)),
        rows => rows?.is_empty(),
    };

    // The truncate event of another partition may have emptied the table.
    let rules = &settings.rules;
    let is_lost =
        !rules.truncate && (is_empty || occasion == Occasion::NewConnection && !rules.delete);
    Ok(Some(if is_lost {
        Cause::EmptiedOrRestored
    } else {
        Cause::Deleted
    }))
}
