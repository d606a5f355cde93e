//! Runs a stateless plan, one event at a time.
//!
//! The caller still has the record when it gets the rows. So they carry no origin, and an error
//! belongs to that record.
use crate::{
    ViewPlan,
    change::{Change, Row},
    operators::stateless::Expand,
    plan::StepKind,
};
use query::{
    Result, Value,
    algebra::{Expression, Operation, RowEvaluator, row_bytes},
};
use std::{fmt, iter::repeat_n};

/// The operators of a [stateless](ViewPlan::is_stateless) plan.
pub struct Pipeline {
    operators: Vec<Operator>,
    /// The steps that read each step.
    readers: Vec<Vec<usize>>,
    /// The step that scans each source.
    scans: Vec<usize>,
    /// The rows that wait for a step. The last one is next.
    stack: Vec<(usize, Row)>,
    evaluator: RowEvaluator,
    /// The size of the rows into which the current event has multiplied.
    multiplied_bytes: usize,
}

enum Operator {
    Pass,
    Map(Vec<Expression>),
    Filter(Vec<Expression>),
    Expand(Expand),
    Repeat(usize),
    Emit,
}

impl Pipeline {
    /// `max_memory_bytes` limits one value, and all rows of one event.
    pub fn new(plan: &ViewPlan, max_memory_bytes: usize) -> Self {
        assert!(
            plan.is_stateless(),
            "a pipeline runs only a plan without stages"
        );

        let steps = &plan.0.layout.steps;
        let mut readers = vec![Vec::new(); steps.len()];
        let mut scans = vec![0; plan.sources().len()];
        let mut operators = Vec::new();

        for (number, step) in steps.iter().enumerate() {
            for input in &step.inputs {
                readers[*input].push(number);
            }
            operators.push(match step.kind.clone() {
                StepKind::Compute(Operation::Scan(source)) => {
                    scans[source] = number;
                    Operator::Pass
                }
                StepKind::Compute(Operation::Union) => Operator::Pass,
                StepKind::Compute(Operation::Map(values)) => Operator::Map(values),
                StepKind::Compute(Operation::Filter(conditions)) => Operator::Filter(conditions),
                StepKind::Compute(Operation::Expand(calls)) => Operator::Expand(Expand::new(calls)),
                StepKind::Compute(Operation::Repeat(column)) => Operator::Repeat(column),
                StepKind::Emit => Operator::Emit,
                _ => unreachable!("the plan is stateless"),
            });
        }
        Self {
            operators,
            readers,
            scans,
            stack: Vec::new(),
            evaluator: plan.evaluator(max_memory_bytes),
            multiplied_bytes: 0,
        }
    }

    /// Sets the value of `now()`, and starts another sequence of random values.
    pub fn set_moment(&mut self, now_micros: i64, seed: u64) {
        self.evaluator.set_moment(now_micros, seed);
    }

    /// Replaces the content of `results` with the rows that one row of a source becomes.
    pub fn run(
        &mut self,
        source: usize,
        row: Vec<Value>,
        results: &mut Vec<Vec<Value>>,
    ) -> Result<()> {
        results.clear();
        self.stack.clear();
        self.multiplied_bytes = 0;
        self.pass_on(self.scans[source], row);

        while let Some((step, mut row)) = self.stack.pop() {
            match &mut self.operators[step] {
                Operator::Emit => results.push(row),
                Operator::Pass => self.pass_on(step, row),
                Operator::Map(expressions) => {
                    let values = self.evaluator.values(expressions, &mut row)?;
                    self.pass_on(step, values);
                }
                Operator::Filter(conditions) => {
                    if self.evaluator.satisfies(conditions, &mut row)? {
                        self.pass_on(step, row);
                    }
                }
                Operator::Repeat(column) => {
                    let copies = row[*column].as_int().max(0) as usize;
                    self.evaluator
                        .check_memory(copies.saturating_mul(row_bytes(&row)))?;
                    repeat_n(row, copies).for_each(|copy| self.pass_on(step, copy));
                }
                Operator::Expand(expand) => {
                    let mut change = Change::new(row, 1);
                    let mut rows = Vec::new();
                    expand.reset();
                    while let Some(row) = expand.next_row(&mut change, &mut self.evaluator)? {
                        self.multiplied_bytes += row_bytes(&row);
                        self.evaluator.check_memory(self.multiplied_bytes)?;
                        rows.push(row);
                    }
                    rows.into_iter()
                        .rev()
                        .for_each(|row| self.pass_on(step, row));
                }
            }
        }
        Ok(())
    }

    fn pass_on(&mut self, step: usize, row: Row) {
        let (first, others) = self.readers[step]
            .split_first()
            .expect("only Emit has no reader");
        for reader in others.iter().rev() {
            self.stack.push((*reader, row.clone()));
        }
        self.stack.push((*first, row));
    }
}

impl fmt::Debug for Pipeline {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Pipeline").finish_non_exhaustive()
    }
}
