//! Runs the subqueries that are part of a stored expression.
use super::{Execution, evaluate::rows_needed};
use crate::{
    Result, Value,
    error::fail,
    plan::{Expr, RowQuery},
};
use std::mem::replace;

/// A worker cannot pause within an expression. Unlike a timeout, this limit fails a retraction
/// exactly if it has failed the insertion.
const MAX_EXPANDED_ROWS: u64 = 50_000_000;

impl Execution {
    pub(super) fn row_query(&mut self, query: &RowQuery, operands: &[Expr]) -> Result<Value> {
        let mut slots = Vec::with_capacity(query.slot_count);
        self.append_values(operands, &mut slots)?;
        slots.resize(query.slot_count, Value::Null);

        let outer_slots = replace(&mut self.slots, slots);
        let is_outermost = self.expanded_rows.is_none();
        self.expanded_rows.get_or_insert(0);

        let result = self
            .open(&query.plan, rows_needed(query.kind))
            .and_then(|rows| self.subquery_result(query.kind, rows, query.output.as_slice()));

        self.slots = outer_slots;
        if is_outermost {
            self.expanded_rows = None;
        }
        result
    }

    /// Counts a row of a function in `FROM`, if a row query is running.
    pub(super) fn count_expanded_row(&mut self) -> Result<()> {
        match &mut self.expanded_rows {
            Some(MAX_EXPANDED_ROWS) => fail!(
                DATA_EXCEPTION,
                "a subquery reads more than {MAX_EXPANDED_ROWS} elements for one row; use a join instead"
            ),
            Some(count) => *count += 1,
            None => {}
        }
        Ok(())
    }
}
