//! Pure: notices that two rows of PostgreSQL have had the same key within a transaction.
//!
//! A deferrable primary key allows that, as in a statement that swaps keys. The event that removes
//! the old row then follows the one that creates the new row, so a copy loses the new one. Rows
//! that are equal in all columns cannot be told apart, and go unnoticed.

use super::{
    database::{Change, Operation},
    settings::Settings,
    table::{Raw, Row, Table},
};
use std::{collections::HashMap, hash::BuildHasher};

/// Limits the memory for a large transaction, whose older rows are then forgotten.
const MAX_ROWS: usize = 500_000;

/// The rows that the open transaction has written in tables with a deferrable key.
#[derive(Debug, Default)]
pub(super) struct WrittenRows {
    /// The hash of each row, by the number of its table and the hash of its key.
    hashes: HashMap<(u32, u64), u64>,
}

impl WrittenRows {
    pub(super) fn clear(&mut self) {
        self.hashes = HashMap::new();
    }

    /// Forgets the rows of a table whose columns may have changed.
    pub(super) fn forget_table(&mut self, number: u32) {
        self.hashes.retain(|(table, _), _| *table != number);
    }

    /// Notes a divergence if the old row is not the one that was last written under its key.
    pub(super) fn note_change(&mut self, settings: &Settings, table: &Table, change: &Change) {
        // Without these events, nobody keeps a copy.
        let is_skipped = |operation: Operation| settings.skipped.contains(&operation);
        if !table.has_deferrable_key()
            || is_skipped(Operation::Update)
            || is_skipped(Operation::Delete)
        {
            return;
        }

        if let Some(before) = &change.before
            && let Some((key, old)) = self.hash(table, before)
            && let Some(written) = self.hashes.remove(&(change.table, key))
            && written != old
        {
            settings.report.note_divergence(format!(
                "two rows of `{}` had the same deferrable key, as in a swap, so its events remove \
                 the wrong one; CREATE SOURCE follows such changes",
                table.id()
            ));
        }

        let Some(after) = &change.after else {
            return;
        };
        if self.hashes.len() >= MAX_ROWS {
            self.hashes.clear();
        }
        match self.hash(table, after) {
            Some((key, new)) => {
                self.hashes.insert((change.table, key), new);
            }
            None => self.forget_table(change.table),
        }
    }

    /// Returns the hashes of a row's key and of all its values, unless the log lacks some.
    fn hash(&self, table: &Table, row: &Row) -> Option<(u64, u64)> {
        let is_missing = |raw: &Raw| matches!(raw, Raw::Absent | Raw::Unchanged);
        if row.iter().any(is_missing) {
            return None;
        }

        let key = Vec::from_iter(table.description.primary_key.iter().map(|at| row.get(*at)));
        let hasher = self.hashes.hasher();
        Some((hasher.hash_one(key), hasher.hash_one(row)))
    }
}
