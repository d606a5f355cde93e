//! Reads only the end of a stream for `ORDER BY rowoffset DESC LIMIT n`.
//!
//! The input of the sort runs for the last offsets, and then for ever longer ranges before them,
//! until it has given enough rows. No row with a lower offset can then be among the first.
use super::{Execution, Rows, no_rows};
use crate::{
    Result,
    plan::{Plan, Slot, Step},
    syntax::tree::Direction,
};
use std::{ops::Range, sync::Arc};

/// The first range has so many offsets beyond the limit, because markers and tombstones take some.
const SPARE_OFFSETS: i64 = 32;
const GROWTH: i64 = 16;

/// Restricts the scan that writes this slot.
pub(super) struct OffsetRange {
    pub slot: Slot,
    pub offsets: Range<i64>,
}

impl Execution {
    /// Returns enough of a sort's input for its first `limit` rows, if it sorts by falling offsets.
    pub(super) fn newest_rows(
        &self,
        sort: &Plan,
        order: &[Direction],
        limit: usize,
    ) -> Option<Rows> {
        if !order.first()?.is_descending {
            return None;
        }
        let input = Arc::clone(&sort.inputs[0]);
        let (slot, mut end) = self.scanned_offset(&input, sort.exprs[0].slot()?)?;
        let mut length = i64::try_from(limit).ok()?.saturating_add(SPARE_OFFSETS);
        let mut rows = no_rows();
        let mut count = 0;

        Some(Box::new(move |run| -> Result<bool> {
            while !run.next_or_close(&mut rows)? {
                if count >= limit || end <= 0 {
                    return Ok(false);
                }
                let start = (end - length).max(0);
                run.offset_range = Some(OffsetRange {
                    slot,
                    offsets: start..end,
                });
                rows = run.open(&input, None)?;
                end = start;
                length = length.saturating_mul(GROWTH);
            }
            count += 1;
            Ok(true)
        }))
    }

    /// Follows a slot down to its scan. If it has offsets, returns its slot there and their end.
    fn scanned_offset(&self, plan: &Plan, slot: Slot) -> Option<(Slot, i64)> {
        let position = plan.slots.iter().position(|written| *written == slot);
        match (&plan.step, position) {
            (Step::Scan(table), Some(column)) => {
                Some((slot, self.session.environment.end_offset(table, column)?))
            }
            (Step::Project, Some(index)) => {
                self.scanned_offset(&plan.inputs[0], plan.exprs[index].slot()?)
            }
            (Step::Project | Step::Filter, None) => self.scanned_offset(&plan.inputs[0], slot),
            _ => None,
        }
    }
}
