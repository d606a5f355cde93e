//! Rows that wait for the end of an epoch, and then leave in the order of their origins.
//!
//! Most epochs fit between two commits. So the rows stay as they are, and are encoded only for a
//! commit, or if they are too many.
use crate::{
    change::{BUFFER_BYTES, Row},
    host::{Result, State},
    pending::Pending,
    table::{Table, row_of, with_row},
};
use query::{Value, algebra::row_bytes};
use std::collections::VecDeque;

/// The origin of an event begins with its source, its partition and its offset. They are big-endian
/// numbers of 4, 4 and 8 bytes.
pub const POSITION_BYTES: usize = 16;

const MAX_MEMORY_BYTES: usize = 16 * BUFFER_BYTES;

/// Returns the source partition of a row that comes from an event.
pub(crate) fn origin_partition(row: &[Value]) -> Option<u32> {
    matches!(row[0], Value::Bytes(_)).then(|| (position(row) >> u64::BITS) as u32)
}

/// Returns a number that orders events by their offsets, and closed groups by their times.
fn position(row: &[Value]) -> u128 {
    match &row[0] {
        Value::Bytes(origin) => origin
            .first_chunk::<POSITION_BYTES>()
            .map_or(0, |it| u128::from_be_bytes(*it)),
        Value::Null => 0,
        time => time.as_int().abs_diff(i64::MIN).into(),
    }
}

/// All rows are added first, and are then taken.
pub(crate) struct OrderedRows {
    memory: VecDeque<(Row, i64)>,
    memory_bytes: usize,
    is_sorted: bool,
    stored: Pending,
    /// Keeps stored rows with the same origin in the order of their arrival.
    sequence: u64,
}

impl OrderedRows {
    pub(crate) fn open(table: Table, state: &mut dyn State) -> Result<Self> {
        Ok(Self {
            memory: VecDeque::new(),
            memory_bytes: 0,
            is_sorted: true,
            stored: Pending::open(table, state)?,
            sequence: 0,
        })
    }

    pub(crate) fn add(&mut self, row: Row, copies: i64, state: &mut dyn State) -> Result<()> {
        self.memory_bytes += row_bytes(&row);
        self.memory.push_back((row, copies));
        self.is_sorted = false;
        if self.memory_bytes > MAX_MEMORY_BYTES {
            self.spill(state)?;
        }
        Ok(())
    }

    /// Removes and returns the first row, with its number of copies.
    pub(crate) fn pop(&mut self, state: &mut dyn State) -> Result<Option<(Row, i64)>> {
        if !self.stored.is_empty() {
            self.spill(state)?;
            let first = self.stored.pop(state)?;
            return first
                .map(|(key, copies)| Ok((row_of(&key)?, copies)))
                .transpose();
        }

        if !self.is_sorted {
            self.memory
                .make_contiguous()
                .sort_by_key(|(row, _)| position(row));
            self.is_sorted = true;
            self.memory_bytes = 0;
        }
        Ok(self.memory.pop_front())
    }

    pub(crate) fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.spill(state)?;
        self.stored.save(state)
    }

    fn spill(&mut self, state: &mut dyn State) -> Result<()> {
        self.memory_bytes = 0;
        for (row, copies) in std::mem::take(&mut self.memory) {
            self.sequence += 1;
            let order = [
                self.stored.table().prefix(),
                &position(&row).to_be_bytes(),
                &self.sequence.to_be_bytes(),
            ]
            .concat();
            self.stored.add(with_row(order, &row), copies, state)?;
        }
        Ok(())
    }
}
