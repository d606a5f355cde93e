//! Joins, as nested loops. The planner makes the second input a hash lookup wherever it can.
use super::{Execution, Rows, no_rows};
use crate::{Result, plan::Plan, syntax::tree::JoinKind};
use std::sync::Arc;

impl Execution {
    /// Runs an inner or left join. The second input is opened for each row of the first, and checks
    /// the join's conditions itself.
    pub(super) fn join(&mut self, plan: Arc<Plan>, kind: JoinKind) -> Result<Rows> {
        let mut left = self.open(&plan.inputs[0], None)?;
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
        let mut left = Some(self.open(&plan.inputs[0], None)?);
        let mut is_matched = vec![false; index.rows.count()];
        let mut remaining = 0..index.rows.count();
        // The next row of the index that has the key of the current left row.
        let mut candidate = None;

        Ok(Box::new(move |run| {
            let right = &plan.inputs[1];

            // A left row from an earlier call has been returned already, so it needs no NULL
            // partner.
            let mut is_new_row = false;
            while let Some(next_left) = &mut left {
                while let Some(row) = candidate {
                    run.write(&right.live, index.rows.row(row))?;
                    candidate = index.next[row];
                    if run.satisfies(&plan.exprs)? {
                        is_matched[row] = true;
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

            let Some(row) = remaining.find(|row| !is_matched[*row]) else {
                return Ok(false);
            };
            run.write_nulls(&plan.inputs[0].live);
            run.write(&right.live, index.rows.row(row))?;
            Ok(true)
        }))
    }
}
