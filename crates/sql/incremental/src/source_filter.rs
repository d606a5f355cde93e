//! Tells from a few columns that a view has no use for a row, so that its reader need not build it.
//!
//! This only saves work. The view's own filters still test each row that arrives, and report errors.
use crate::{ViewPlan, change::Row, plan::StepKind};
use query::{
    Value,
    algebra::{Expression, Operation, RowEvaluator, RowLimits},
};
use std::mem::swap;

/// Testing a row twice pays only if many rows fail. Each round begins with a sample of this size.
const SAMPLED_ROWS: usize = 256;
const ROUND_ROWS: usize = 32 * SAMPLED_ROWS;

/// The conditions that a view applies first to the rows of a stream.
#[derive(Debug)]
pub struct SourceFilter {
    /// The conditions of each operator that reads the stream.
    alternatives: Vec<Vec<Expression>>,
    tested: Vec<TestedColumn>,
    /// A row as the conditions expect it. It borrows the tested values.
    row: Row,
    evaluator: RowEvaluator,
    /// The rows of this round, and how many of them were rejected.
    seen: usize,
    rejected: usize,
}

#[derive(Debug)]
struct TestedColumn {
    in_table: usize,
    in_row: usize,
}

impl SourceFilter {
    /// Returns the filter of a source, unless the view needs all its rows. It needs those of a
    /// table, because each replaces an earlier one; [`Subtask::rejects`](crate::Subtask::rejects) tests
    /// them before they are stored.
    pub fn new(plan: &ViewPlan, source: usize, limits: RowLimits) -> Option<Self> {
        let stream = plan.sources().get(source).filter(|it| it.is_append_only)?;

        // An edit may choose other events, so the worker notes the times of all.
        if plan.recency_column(source).is_some() {
            return None;
        }
        let alternatives = first_conditions(plan, source)?;

        let conditions = alternatives.iter().flatten();
        let positions: Vec<usize> = conditions.flat_map(Expression::columns).collect();
        let tested = (stream.columns.iter().enumerate())
            .filter(|(in_row, _)| positions.contains(in_row))
            .map(|(in_row, &in_table)| TestedColumn { in_table, in_row })
            .collect();

        Some(Self {
            alternatives,
            tested,
            row: vec![Value::Null; stream.columns.len()],
            evaluator: plan.evaluator(limits),
            seen: 0,
            rejected: 0,
        })
    }

    /// Whether [`Self::rejects`] needs this column of the table.
    pub fn reads(&self, column: usize) -> bool {
        self.tested.iter().any(|it| it.in_table == column)
    }

    /// Whether a row may be left out. While most rows pass, it tests only samples.
    ///
    /// `table_row` has a place for each column of the table, and is left unchanged.
    pub fn rejects(&mut self, table_row: &mut [Value]) -> bool {
        if self.seen == ROUND_ROWS {
            (self.seen, self.rejected) = (0, 0);
        }
        self.seen += 1;
        if self.seen > SAMPLED_ROWS && 2 * self.rejected < self.seen {
            return false;
        }

        self.swap_tested_values(table_row);
        let is_rejected = all_reject(&self.alternatives, &mut self.row, &mut self.evaluator);
        self.swap_tested_values(table_row);

        self.rejected += usize::from(is_rejected);
        is_rejected
    }

    fn swap_tested_values(&mut self, table_row: &mut [Value]) {
        for column in &self.tested {
            swap(
                &mut table_row[column.in_table],
                &mut self.row[column.in_row],
            );
        }
    }
}

/// Whether each list has a condition that the row does not meet. A row that fails must go on, so
/// that the view reports its error.
pub(crate) fn all_reject(
    alternatives: &[Vec<Expression>],
    row: &mut Row,
    evaluator: &mut RowEvaluator,
) -> bool {
    (alternatives.iter())
        .all(|conditions| matches!(evaluator.satisfies(conditions, row), Ok(false)))
}

/// Returns the conditions of each step that reads a source, if all of these steps are filters.
pub(crate) fn first_conditions(plan: &ViewPlan, source: usize) -> Option<Vec<Vec<Expression>>> {
    // An origin shifts the columns, and a second test of `random()` would drop further rows.
    if plan.takes_origins(source) || !plan.is_repeatable() {
        return None;
    }

    let steps = &plan.0.layout.steps;
    let scan = StepKind::Compute(Operation::Scan(source));
    let scan_index = steps.iter().position(|step| step.kind == scan)?;

    steps
        .iter()
        .filter(|step| step.inputs.contains(&scan_index))
        .map(|step| match &step.kind {
            StepKind::Compute(Operation::Filter(conditions)) => Some(conditions.clone()),
            _ => None,
        })
        .collect()
}
