//! Sorts the rows that a compaction merges. Only their sort keys are in memory.

use super::{data_file::OpenFile, spec::sort_order::SortOrder};
use connect_api::{Error, Result};
use schema::data::Value;
use std::ops::Range;

/// A compaction sorts about so many rows at once.
pub(super) const MAX_SORTED_ROWS: i64 = 1_000_000;

pub(super) struct Sorter<'a> {
    order: &'a SortOrder,
    /// The sort key of each row, and its bytes in the file.
    rows: Vec<(Vec<Value>, Range<u64>)>,
}

impl<'a> Sorter<'a> {
    pub(super) fn new(order: &'a SortOrder) -> Self {
        Self {
            order,
            rows: Vec::new(),
        }
    }

    pub(super) fn write(&mut self, file: &mut OpenFile, row: &[Value]) -> Result<()> {
        let key = self.order.key(row).map_err(Error::new)?;
        let start = file.row_bytes();
        file.write(row)?;
        self.rows.push((key, start..file.row_bytes()));
        Ok(())
    }

    /// Brings the rows of the file into their order.
    pub(super) fn finish(mut self, file: &mut OpenFile) -> Result<()> {
        self.rows
            .sort_by(|left, right| self.order.compare(&left.0, &right.0));
        file.reorder(self.rows.into_iter().map(|(_, bytes)| bytes))
            .map_err(|error| {
                Error::new("cannot sort a temporary file; check the space in TMPDIR").because(error)
            })
    }
}
