//! Sorts rows. Under a `LIMIT`, only those that can be among the first are kept.
use super::{Execution, Rows, buffers::RowBuffer};
use crate::{Result, Value, plan::Plan, syntax::tree::Direction};
use std::{cmp::Ordering, sync::Arc};

/// Rows beyond twice the limit that are collected before the worst are dropped.
const SPARE_ROWS: usize = 64;

impl Execution {
    pub(super) fn sort(
        &mut self,
        plan: Arc<Plan>,
        order: &[Direction],
        limit: Option<usize>,
    ) -> Result<Rows> {
        let mut input = self.open(&plan.inputs[0], None)?;
        let mut rows = RowBuffer::new(self.reservation());
        let mut row = Vec::new();
        // The last row within the limit so far. Rows that do not sort before it are skipped.
        let mut worst = None;

        while input(self)? {
            self.evaluate_into(&plan.exprs, &mut row)?;
            if worst.is_some_and(|worst| compare_keys(&row, rows.row(worst), order).is_ge()) {
                continue;
            }

            // A buffered row has the sort keys, and then the live columns.
            row.extend(plan.live.iter().map(|slot| self.slots[*slot].clone()));
            rows.push(&row)?;

            if let Some(limit) = limit
                && rows.count().saturating_sub(SPARE_ROWS) / 2 > limit
            {
                let all = std::mem::replace(&mut rows, RowBuffer::new(self.reservation()));
                for position in &self.sorted_positions(&all, order)?[..limit] {
                    rows.push(all.row(*position))?;
                }
                worst = limit.checked_sub(1);
            }
        }

        let mut positions = self.sorted_positions(&rows, order)?.into_iter();
        Ok(Box::new(move |run| {
            let Some(position) = positions.next() else {
                return Ok(false);
            };
            run.write(&plan.live, &rows.row(position)[plan.exprs.len()..])?;
            Ok(true)
        }))
    }

    /// Sorts by the first values of each row. Equal rows keep their order.
    ///
    /// This merge sort can be interrupted, unlike that of the standard library.
    pub(super) fn sorted_positions(
        &self,
        rows: &RowBuffer,
        order: &[Direction],
    ) -> Result<Vec<usize>> {
        let mut positions: Vec<usize> = (0..rows.count()).collect();
        let is_before = |left, right| compare_keys(rows.row(left), rows.row(right), order).is_lt();
        let mut first_run = Vec::new();

        // Each pass merges pairs of sorted runs of this length.
        let mut width = 1;
        while width < positions.len() {
            for runs in positions.chunks_mut(2 * width) {
                self.session.step()?;
                let is_sorted = runs.len() <= width || !is_before(runs[width], runs[width - 1]);
                if is_sorted {
                    continue;
                }

                // Only the first run is copied. Once it is used up, the rest of the second is in
                // place.
                runs[..width].clone_into(&mut first_run);
                let mut first = 0;
                let mut second = width;
                while first < width {
                    self.session.step()?;

                    let target = first + second - width;
                    if second < runs.len() && is_before(runs[second], first_run[first]) {
                        runs[target] = runs[second];
                        second += 1;
                    } else {
                        runs[target] = first_run[first];
                        first += 1;
                    }
                }
            }
            width *= 2;
        }
        Ok(positions)
    }
}

/// Compares the first values of two rows, one for each direction.
pub(super) fn compare_keys(left: &[Value], right: &[Value], order: &[Direction]) -> Ordering {
    for ((left, right), direction) in left.iter().zip(right).zip(order) {
        // Values put NULL last. Only `NULLS FIRST` changes that, whatever the direction is.
        let is_reversed = if left.is_null() || right.is_null() {
            direction.nulls_first
        } else {
            direction.is_descending
        };
        match left.cmp(right) {
            Ordering::Equal => {}
            ordering if is_reversed => return ordering.reverse(),
            ordering => return ordering,
        }
    }
    Ordering::Equal
}
