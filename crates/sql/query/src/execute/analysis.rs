//! Counts what each step does, for `EXPLAIN ANALYZE`.
use super::{Execution, Rows};
use crate::{Result, plan::Plan};
use std::collections::BTreeMap;

/// The counts of the steps that have run, by the address of their plan.
#[derive(Default)]
pub(super) struct Analysis(BTreeMap<usize, Counts>);

#[derive(Default)]
struct Counts {
    /// How often the step was started.
    loops: u64,
    /// The rows of all those times.
    rows: u64,
}

impl Analysis {
    pub(super) fn counted(&mut self, plan: &Plan, mut rows: Rows) -> Rows {
        let step = address(plan);
        self.0.entry(step).or_default().loops += 1;
        Box::new(move |run| {
            let has_row = rows(run)?;
            if let Some(Self(steps)) = &mut run.analysis {
                steps.entry(step).or_default().rows += u64::from(has_row);
            }
            Ok(has_row)
        })
    }

    fn describe(&self, plan: &Plan) -> String {
        // A right or full join reads its hash table without starting that step.
        let input = || self.0.get(&address(plan.inputs.first()?));
        match self.0.get(&address(plan)).or_else(input) {
            // As in PostgreSQL, the rows are the average of the loops.
            Some(Counts { loops, rows }) => {
                format!(
                    " (actual rows={} loops={loops})",
                    (rows + loops / 2) / loops
                )
            }
            None => " (never executed)".to_owned(),
        }
    }
}

impl Execution {
    /// Runs the statement, drops its rows, and describes what it has done.
    pub(crate) fn analyze(&mut self) -> Result<Vec<String>> {
        self.analysis = Some(Analysis::default());
        let mut rows = self.start()?;
        while rows(self)? {}

        let analysis = self.analysis.take().unwrap_or_default();
        let memory = &self.session.memory;
        let mut lines = self.program.explain(&|plan| analysis.describe(plan));
        lines.push(format!(
            "Peak Memory: {} kB",
            memory.peak_bytes().div_ceil(1024)
        ));
        lines.push(format!(
            "Spilled: {} kB",
            memory.spilled_bytes().div_ceil(1024)
        ));
        Ok(lines)
    }
}

fn address(plan: &Plan) -> usize {
    std::ptr::from_ref(plan).addr()
}
