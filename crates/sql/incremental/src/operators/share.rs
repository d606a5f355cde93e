//! Hands the rows of a trunk's output to its branches.
use super::{Context, Operator};
use crate::{
    change::{Change, ENTRY_BYTES},
    host::{Output, Progress, Result},
};
use base::varint::write_varint;
use query::algebra::encode_row;

/// Has the number of the output.
pub(super) struct Share(pub usize);

impl Operator for Share {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let mut row = Vec::with_capacity(ENTRY_BYTES);
        write_varint(self.0 as u64, &mut row);
        encode_row(&change.row, &mut row);

        context.work_bytes += row.len();
        context.sink.emit(Output::Shared {
            row,
            weight: change.weight,
        })?;
        Ok(Progress::Done)
    }
}
