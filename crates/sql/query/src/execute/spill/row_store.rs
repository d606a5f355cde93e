//! Rows that are written once, and then read by their numbers.
use super::{Access, BlockStore, Entry};
use crate::{
    Result, Value,
    data::encoding::encode_row,
    execute::{
        buffers::RowBuffer,
        memory::{Memory, Reservation},
    },
};
use std::{borrow::Cow, sync::Arc};

/// Keeps its first rows as values, which are fast to read, and packs the others.
pub(crate) struct RowStore {
    memory: Arc<Memory>,
    first_rows: RowBuffer,
    further_rows: Option<Box<BlockStore>>,
    encoded: Vec<u8>,
}

impl RowStore {
    pub(crate) fn new(memory: &Arc<Memory>) -> Self {
        Self {
            memory: Arc::clone(memory),
            first_rows: RowBuffer::new(Reservation::new(memory)),
            further_rows: None,
            encoded: Vec::new(),
        }
    }

    pub(crate) fn push(&mut self, row: &[Value]) -> Result<()> {
        if self.further_rows.is_none() && !self.memory.should_spill(self.first_rows.bytes()) {
            return self.first_rows.push(row);
        }

        self.encoded.clear();
        encode_row(row, &mut self.encoded);
        self.further_rows
            .get_or_insert_with(|| Box::new(BlockStore::new(&self.memory, Access::Sequential)))
            .push(Entry {
                key: &[],
                row: &self.encoded,
            })
    }

    /// Makes all rows readable.
    pub(crate) fn finish(&mut self) -> Result<()> {
        self.further_rows
            .as_mut()
            .map_or(Ok(()), |rows| rows.end_block())
    }

    pub(crate) fn count(&self) -> usize {
        self.first_rows.count() + self.further_rows.as_ref().map_or(0, |rows| rows.count())
    }

    #[inline]
    pub(crate) fn row(&self, index: usize) -> Result<Cow<'_, [Value]>> {
        match (
            &self.further_rows,
            index.checked_sub(self.first_rows.count()),
        ) {
            (Some(rows), Some(number)) => {
                rows.with_entry(number, |entry| entry.values().map(Cow::Owned))
            }
            _ => Ok(Cow::Borrowed(self.first_rows.row(index))),
        }
    }
}
