//! Takes the changes and the snapshots of a source's tables, in bounded memory.

use super::SourceWriter;
use crate::{
    Cell, Error, Result,
    log::Log,
    source::{Mismatch, RowChange, copy::TableCopy},
};
use std::mem::take;

/// Pending rows are committed at this size, also in the middle of a database's transaction.
const MAX_PENDING_BYTES: usize = 16 << 20;

/// Compares a table with the rows of a snapshot, which can come in any order.
///
/// Unlike a [`Replacement`](crate::Replacement), it commits the difference while it finds it, and
/// parses no value.
#[derive(Debug)]
pub struct Comparison<'a> {
    writer: &'a mut SourceWriter,
    table: &'a str,
    /// The rows that the snapshot has not had so far.
    old: TableCopy,
    repairs: bool,
}

impl SourceWriter {
    /// Whether so many rows are pending that the next chance for a moment should be taken.
    pub fn is_half_full(&self) -> bool {
        self.pending_bytes >= MAX_PENDING_BYTES / 2
    }

    /// Writes a change. After any error, its table must be replaced.
    pub async fn apply(&mut self, name: &str, change: RowChange<'_>) -> Result<()> {
        let mut table = self.table_mut(name);
        if table.copy.is_none() && table.needs_copy(change) {
            self.keep_copy(name).await?;
            table = self.table_mut(name);
        }

        // The copy can have half of a change that has failed.
        table.apply(change).inspect_err(|_| table.copy = None)?;
        let bytes = take(&mut table.new_bytes);
        self.count_pending(bytes).await
    }

    /// Compares the next changes of a table with its rows. That keeps their number right if the
    /// database's log lacks changes.
    pub async fn keep_copy(&mut self, name: &str) -> Result<()> {
        let copy = self.take_copy(name).await?;
        self.table_mut(name).copy = Some(copy);
        Ok(())
    }

    /// Begins to compare a table with a snapshot, without changing it.
    pub async fn check<'a>(&'a mut self, table: &'a str) -> Result<Comparison<'a>> {
        // The topic is what readers have.
        self.table_mut(table).copy = None;
        let old = self.take_copy(table).await?;
        Ok(Comparison {
            writer: self,
            table,
            old,
            repairs: false,
        })
    }

    /// Begins to replace all rows of a table. One that is not finished must be repeated.
    pub async fn replace<'a>(&'a mut self, table: &'a str) -> Result<Comparison<'a>> {
        let mut comparison = self.check(table).await?;
        comparison.repairs = true;
        comparison.writer.table_mut(table).state.partitions[0].rows = 0;
        Ok(comparison)
    }

    /// Deletes all rows of a table.
    pub async fn truncate(&mut self, table: &str) -> Result<()> {
        let old = self.take_copy(table).await?;
        self.table_mut(table).state.partitions[0].rows = 0;
        Comparison {
            writer: self,
            table,
            old,
            repairs: true,
        }
        .finish(drop)
        .await
    }

    async fn take_copy(&mut self, name: &str) -> Result<TableCopy> {
        if let Some(copy) = self.table_mut(name).copy.take() {
            return Ok(copy);
        }
        if !self.table_mut(name).pending.is_empty() {
            self.commit_rows().await?;
        }

        let log = Log::new(&self.journal.cluster, &self.tables[name].state.topic);
        let table = self.table_mut(name);
        match Box::pin(TableCopy::load(&log, table.state.partition(), &table.codec)).await {
            Err(Error::Loss(loss)) => {
                table.is_damaged = true;
                Err(Error::DamagedTable(loss))
            }
            outcome => outcome,
        }
    }

    async fn count_pending(&mut self, bytes: usize) -> Result<()> {
        self.pending_bytes += bytes;
        if self.pending_bytes >= MAX_PENDING_BYTES {
            self.commit_rows().await?;
        }
        Ok(())
    }
}

impl Comparison<'_> {
    /// Takes a row of the snapshot.
    pub async fn put(&mut self, cells: &[Cell<'_>]) -> Result<Option<Mismatch>> {
        let table = self.writer.table_mut(self.table);
        let mismatch = table.compare(&mut self.old, cells, self.repairs)?;

        let bytes = take(&mut table.new_bytes);
        self.writer.count_pending(bytes).await?;
        Ok(mismatch)
    }

    /// Ends the snapshot, and hands on each row that it has lacked.
    pub async fn finish(mut self, mut note: impl FnMut(Mismatch)) -> Result<()> {
        loop {
            let keys = self.old.next_keys()?;
            if keys.is_empty() {
                return Ok(());
            }

            let table = self.writer.table_mut(self.table);
            for key in keys {
                if self.repairs {
                    table.write(key.clone(), None)?;
                }
                note(Mismatch::Extra(key));
            }

            let bytes = take(&mut table.new_bytes);
            self.writer.count_pending(bytes).await?;
            tokio::task::yield_now().await;
        }
    }
}
