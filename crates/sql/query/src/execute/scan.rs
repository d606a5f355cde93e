//! Reads a table, and tells its scan which columns and rows are wanted.
use super::{Execution, Rows, newest::OffsetRange, no_rows};
use crate::{
    Condition, Constraint, Result, ScanRequest, Table,
    plan::{Bound, Comparison, Plan, bounds},
};
use base::ColdSort;
use std::sync::Arc;

impl Execution {
    pub(super) fn scan(
        &mut self,
        plan: Arc<Plan>,
        table: &Arc<Table>,
        limit: Option<usize>,
    ) -> Result<Rows> {
        let range = self.offset_range.take();

        // Tools ask for the columns of a table with `WHERE 1 = 0`.
        for condition in &plan.exprs {
            if !condition.reads_columns() && !self.evaluate(condition)?.is_true() {
                return Ok(no_rows());
            }
        }

        // The slots of a scan are consecutive, so a column's index is its distance from the first.
        let first = plan.slots.first().copied().unwrap_or(0);
        let mut constraints = Vec::new();
        for bound in bounds(&plan) {
            let Some(condition) = self.condition(&bound)? else {
                return Ok(no_rows());
            };
            constraints.push(Constraint {
                column: bound.slot - first,
                condition,
            });
        }

        if let Some(OffsetRange { slot, offsets }) = &range {
            let conditions = [
                Condition::AtLeast(offsets.start.into()),
                Condition::Less(offsets.end.into()),
            ];
            constraints.extend(conditions.map(|condition| Constraint {
                column: slot - first,
                condition,
            }));
        }

        let request = ScanRequest {
            table: Arc::clone(table),
            columns: plan.live.iter().map(|slot| slot - first).collect(),
            constraints,
            limit: limit.map(|limit| limit as u64),
        };
        let mut scan = self.session.environment.scan(&request)?;

        // A scan may ignore constraints, so each row is checked against all conditions.
        Ok(Box::new(move |run| {
            while scan.next(&mut run.slots[first..first + plan.slots.len()])? {
                run.session.step()?;
                let is_in_range = range
                    .as_ref()
                    .is_none_or(|range| range.offsets.contains(&run.slots[range.slot].as_int()));
                if is_in_range && run.satisfies(&plan.exprs)? {
                    return Ok(true);
                }
            }
            Ok(false)
        }))
    }

    /// Evaluates the values of a bound. Returns `None` if no row can be within the bound.
    fn condition(&mut self, bound: &Bound<'_>) -> Result<Option<Condition>> {
        let mut values = Vec::new();
        for expr in &bound.values {
            match self.evaluate(expr)? {
                crate::Value::Array(items) => values.extend_from_slice(&items),
                value => values.push(value),
            }
        }

        values.retain(|value| !value.is_null());
        values.cold_sort();
        values.dedup();

        Ok(values.first().cloned().map(|first| match bound.comparison {
            Comparison::Less => Condition::Less(first),
            Comparison::AtMost => Condition::AtMost(first),
            Comparison::Greater => Condition::Greater(first),
            Comparison::AtLeast => Condition::AtLeast(first),
            Comparison::Equal | Comparison::NotEqual => Condition::In(values),
        }))
    }
}
