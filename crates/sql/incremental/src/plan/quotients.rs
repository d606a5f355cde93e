//! Follows quotients through a plan, because a sink may round only those to fit its format.
use super::{StepKind, ViewPlan};
use query::algebra::Operation;
use std::collections::BTreeSet;

impl ViewPlan {
    /// Returns the columns of the result whose last digits the query has rounded already.
    pub fn quotient_columns(&self) -> Vec<usize> {
        self.quotient_columns_with(&|_, _| false)
    }

    /// Does the same if its sources have quotients too. `is_quotient` gets the index of a source,
    /// and that of a column in its table.
    pub fn quotient_columns_with(&self, is_quotient: &dyn Fn(usize, usize) -> bool) -> Vec<usize> {
        let steps = &self.0.layout.steps;
        let mut of_steps = Vec::<BTreeSet<usize>>::new();
        for (number, step) in steps.iter().enumerate() {
            let inputs = Vec::from_iter(step.inputs.iter().map(|it| &of_steps[*it]));
            let quotients = match &step.kind {
                StepKind::Compute(Operation::Scan(source)) => {
                    let first = usize::from(self.has_origin(number));
                    (first..)
                        .zip(&self.sources()[*source].columns)
                        .filter(|(_, column)| is_quotient(*source, **column))
                        .map(|(position, _)| position)
                        .collect()
                }
                StepKind::Compute(operation) => operation.quotients(&inputs, self.width_of(number)),
                _ => inputs[0].clone(),
            };
            of_steps.push(quotients);
        }

        // An event that has come through stages has its origin before its columns.
        let first = usize::from(self.emits() && !self.is_stateless());
        let of_result = of_steps.pop().unwrap_or_default();
        (0..self.columns().len())
            .filter(|it| of_result.contains(&(first + it)))
            .collect()
    }
}
