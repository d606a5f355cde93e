//! The rows of one partition that the frames of OVER still need. Each has the arguments of all
//! functions, and then its time.
//!
//! The newest few are stored with the partition, and older ones have entries of their own.
use super::{
    Context, Outcome,
    encoding::{Decoder, damaged, sortable, write_number, write_row},
    functions::GroupStore,
};
use crate::topology::rows::{Row, row_size};
use bytes::Bytes;
use std::{collections::VecDeque, sync::Arc};

/// The rows that are stored with their partition take at most so much memory.
const MAX_INLINE_BYTES: usize = 4 << 10;

#[derive(Default)]
pub(super) struct FrameRows {
    /// The number of the first row that is kept, and of the first one in `newest`.
    first: i64,
    first_newest: i64,
    newest: VecDeque<Row>,
}

fn row_key(partition: &[u8], number: i64) -> Bytes {
    [partition, b"r", &sortable(number)].concat().into()
}

impl FrameRows {
    /// Returns the number that the next row gets.
    pub(super) fn end(&self) -> i64 {
        self.first_newest + self.newest.len() as i64
    }

    pub(super) fn push(&mut self, row: Row) {
        self.newest.push_back(row);
    }

    pub(super) fn get(&self, store: &GroupStore<'_, '_, '_>, number: i64) -> Outcome<Row> {
        match usize::try_from(number - self.first_newest) {
            Ok(index) => self.newest.get(index).map(Arc::clone).ok_or_else(damaged),
            Err(_) => Decoder(
                &store
                    .context
                    .get(&row_key(store.key, number))?
                    .ok_or_else(damaged)?,
            )
            .row(),
        }
    }

    /// Forgets the rows before this number.
    pub(super) fn keep_from(
        &mut self,
        context: &mut Context<'_, '_>,
        partition: &[u8],
        number: i64,
    ) -> Outcome {
        for old in self.first..number.min(self.first_newest) {
            context.put(&row_key(partition, old), None)?;
        }
        self.newest
            .drain(..usize::try_from(number - self.first_newest).unwrap_or(0));
        (self.first, self.first_newest) = (number, self.first_newest.max(number));
        Ok(())
    }

    /// Takes all remaining bytes.
    pub(super) fn read(decoder: &mut Decoder<'_>) -> Outcome<Self> {
        let mut rows = Self {
            first: decoder.number()?,
            first_newest: decoder.number()?,
            newest: VecDeque::new(),
        };
        while !decoder.0.is_empty() {
            rows.push(decoder.row()?);
        }
        Ok(rows)
    }

    pub(super) fn write(
        mut self,
        context: &mut Context<'_, '_>,
        partition: &[u8],
        bytes: &mut Vec<u8>,
    ) -> Outcome {
        if self.newest.iter().map(row_size).sum::<usize>() > MAX_INLINE_BYTES {
            for row in self.newest.drain(..) {
                let mut entry = Vec::new();
                write_row(&mut entry, &row);
                context.put(&row_key(partition, self.first_newest), Some(entry.into()))?;
                self.first_newest += 1;
            }
        }
        write_number(bytes, self.first);
        write_number(bytes, self.first_newest);
        self.newest.iter().for_each(|row| write_row(bytes, row));
        Ok(())
    }
}
