//! Joins, as nested loops. The planner makes the second input a hash lookup wherever it can.
use super::{Execution, Rows, memory::Reservation, no_rows};
use crate::{
    Result,
    plan::{Plan, Step},
    syntax::tree::{Direction, JoinKind},
};
use std::sync::Arc;

/// A lookup at a random place costs about as much as sorting so many rows.
const SORTED_ROWS_PER_LOOKUP: usize = 32;

/// A set of row numbers, with one bit for each.
struct RowMarks {
    bits: Vec<u8>,
    _memory: Reservation,
}

impl RowMarks {
    fn new(row_count: usize, mut memory: Reservation) -> Result<Self> {
        memory.grow(row_count / 8)?;
        Ok(Self {
            bits: vec![0; row_count.div_ceil(8)],
            _memory: memory,
        })
    }

    fn insert(&mut self, row: usize) {
        self.bits[row / 8] |= 1 << (row % 8);
    }

    fn contains(&self, row: usize) -> bool {
        self.bits[row / 8] & (1 << (row % 8)) != 0
    }
}

impl Execution {
    /// Opens the first input of a join.
    ///
    /// If the second does not fit into memory, each lookup reads a block of a file. Once those have
    /// cost as much as that file, the remaining rows are sorted by their keys, which makes this a
    /// merge join. So a join under a small `LIMIT` need not read all of its first input.
    fn probing_rows(&mut self, join: &Plan) -> Result<Rows> {
        let first = Arc::clone(&join.inputs[0]);
        let mut rows = self.open(&first, None)?;
        let mut lookup = Arc::clone(&join.inputs[1]);
        while matches!(lookup.step, Step::Filter) {
            lookup = Arc::clone(&lookup.inputs[0]);
        }
        let Step::Index { id, .. } = lookup.step else {
            return Ok(rows);
        };

        let mut may_sort = !lookup.exprs.is_empty() && join.sorted_keys == 0;
        let mut lookups = 0;
        Ok(Box::new(move |run| {
            lookups += 1;
            if may_sort
                && let Some(index) = &run.indexes[id]
                && index.is_sorted()
                && lookups > index.count() / SORTED_ROWS_PER_LOOKUP
            {
                let (_, probes) = lookup.index_keys();
                let order = vec![Direction::default(); probes.len()];
                rows = run.sort_rows(&mut rows, &first.live, probes, &order, None)?;
                may_sort = false;
            }
            rows(run)
        }))
    }

    /// Runs an inner or left join. The second input is opened for each row of the first, and checks
    /// the join's conditions itself.
    pub(super) fn join(&mut self, plan: Arc<Plan>, kind: JoinKind) -> Result<Rows> {
        let mut left = self.probing_rows(&plan)?;
        let mut right = no_rows();
        Ok(Box::new(move |run| {
            // The current left row may have more partners.
            if right(run)? {
                return Ok(true);
            }

            right = no_rows();
            while left(run)? {
                let mut matches = run.open(&plan.inputs[1], None)?;
                if matches(run)? {
                    right = matches;
                    return Ok(true);
                }
                if kind == JoinKind::Left {
                    run.write_nulls(&plan.inputs[1].live);
                    return Ok(true);
                }
            }
            Ok(false)
        }))
    }

    /// Marks the rows of the second input that find a partner, and returns the others at the end.
    pub(super) fn right_or_full_join(&mut self, plan: Arc<Plan>, kind: JoinKind) -> Result<Rows> {
        let index = self.index(&plan.inputs[1])?;
        // `None` once the first input has ended.
        let mut left = Some(self.probing_rows(&plan)?);
        let mut matched = RowMarks::new(index.count(), self.reservation())?;
        let mut remaining = 0..index.count();
        // The next row of the index that has the key of the current left row.
        let mut candidate = None;

        Ok(Box::new(move |run| {
            let right = &plan.inputs[1];

            // A left row from an earlier call has been returned already, so it needs no NULL
            // partner.
            let mut is_new_row = false;
            while let Some(next_left) = &mut left {
                while let Some(row) = candidate {
                    run.write(&right.live, &index.row(row)?)?;
                    candidate = index.next(row)?;
                    if run.satisfies(&plan.exprs)? {
                        matched.insert(row);
                        return Ok(true);
                    }
                }

                if is_new_row && kind == JoinKind::Full {
                    run.write_nulls(&right.live);
                    return Ok(true);
                }

                is_new_row = next_left(run)?;
                if is_new_row {
                    candidate = run.first_match(right, &index)?;
                } else {
                    left = None;
                }
            }

            let Some(row) = remaining.find(|row| !matched.contains(*row)) else {
                return Ok(false);
            };
            run.write_nulls(&plan.inputs[0].live);
            run.write(&right.live, &index.row(row)?)?;
            Ok(true)
        }))
    }
}
