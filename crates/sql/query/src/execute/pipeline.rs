//! The steps that keep no rows.
use super::{Execution, Rows, no_rows};
use crate::{Result, Value, data::row_bytes, error::fail, functions::Series, plan::Plan};
use std::sync::Arc;

/// Returns the rows of `VALUES`, or one empty row if the plan has no columns.
pub(super) fn values(plan: Arc<Plan>) -> Rows {
    let width = plan.slots.len();
    let mut rows = 0..plan.exprs.len().checked_div(width).unwrap_or(1);
    Box::new(move |run| {
        let Some(row) = rows.next() else {
            return Ok(false);
        };
        let values = run.evaluate_all(&plan.exprs[row * width..][..width])?;
        run.write(&plan.slots, &values)?;
        Ok(true)
    })
}

impl Execution {
    pub(super) fn filter(&mut self, plan: Arc<Plan>) -> Result<Rows> {
        let mut input = self.open_input(&plan, None)?;
        Ok(Box::new(move |run| {
            while input(run)? {
                if run.satisfies(&plan.exprs)? {
                    return Ok(true);
                }
            }
            Ok(false)
        }))
    }

    pub(super) fn project(&mut self, plan: Arc<Plan>, limit: Option<usize>) -> Result<Rows> {
        let mut input = self.open_input(&plan, limit)?;
        let mut memory = self.reservation();
        Ok(Box::new(move |run| {
            if !input(run)? {
                return Ok(false);
            }

            // Only one row is held at a time, so the reservation is that of the largest.
            let mut bytes = 0;
            for (slot, expr) in plan.slots.iter().zip(&plan.exprs) {
                run.slots[*slot] = run.evaluate(expr)?.into_compact();
                bytes += run.slots[*slot].heap_bytes();
                memory.grow_to(bytes)?;
            }
            Ok(true)
        }))
    }

    /// Runs set-returning functions side by side for each input row. Those that end early yield
    /// NULL until the longest has ended.
    pub(super) fn expand(&mut self, plan: Arc<Plan>) -> Result<Rows> {
        let mut input = self.open(&plan.inputs[0], None)?;
        let mut memory = self.reservation();
        let mut running = Vec::<Series>::new();
        let mut ordinality = 0;
        Ok(Box::new(move |run| {
            loop {
                run.session.step()?;
                let mut has_row = false;
                for (slot, series) in plan.slots.iter().zip(&mut running) {
                    let value = series.next().transpose()?;
                    has_row |= value.is_some();
                    run.slots[*slot] = value.into();
                }

                if has_row {
                    run.count_expanded_row()?;
                    ordinality += 1;
                    // There is a further slot only for `WITH ORDINALITY`.
                    let ordinality_slot = &plan.slots[running.len()..];
                    run.write(ordinality_slot, &[Value::Int(ordinality)])?;
                    return Ok(true);
                }

                if !input(run)? {
                    return Ok(false);
                }
                running.clear();
                ordinality = 0;

                let mut bytes = 0;
                for call in &plan.exprs {
                    let arguments = run.evaluate_all(&call.operands)?;
                    let series = call.function().run_for_rows(&run.call(call, &arguments))?;
                    bytes += row_bytes(&arguments) + series.size_hint().0 * size_of::<Value>();
                    memory.grow_to(bytes)?;
                    running.push(series);
                }
            }
        }))
    }

    pub(super) fn limit(&mut self, plan: Arc<Plan>) -> Result<Rows> {
        let (count, offset, tie_keys) = plan.limit_clauses();
        let Ok(offset) = usize::try_from(self.evaluate(offset)?.as_int()) else {
            fail!(INVALID_ROW_COUNT_IN_OFFSET, "OFFSET must not be negative")
        };
        let end = match self.evaluate(count)? {
            Value::Int(..0) => fail!(INVALID_ROW_COUNT_IN_LIMIT, "LIMIT must not be negative"),
            Value::Int(0) => return Ok(no_rows()),
            Value::Int(count) => Some(offset.saturating_add(count as usize)),
            _ => None,
        };

        // With ties, it is unknown how many rows are needed.
        let with_ties = !tie_keys.is_empty();
        let mut input = self.open(&plan.inputs[0], end.filter(|_| !with_ties))?;
        let mut position = 0;
        let mut last_keys = Vec::new();

        Ok(Box::new(move |run| {
            let (.., tie_keys) = plan.limit_clauses();
            if Some(position) == end {
                return Ok(with_ties && input(run)? && run.evaluate_all(tie_keys)? == last_keys);
            }

            while input(run)? {
                position += 1;
                if position > offset {
                    run.evaluate_into(tie_keys, &mut last_keys)?;
                    return Ok(true);
                }
            }
            Ok(false)
        }))
    }
}
