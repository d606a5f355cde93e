//! Follows quotients through a plan, because a sink may round only those to fit its format.
use super::{StepKind, ViewPlan};
use std::collections::BTreeSet;

impl ViewPlan {
    /// Returns the columns of the result whose last digits the query has rounded already.
    pub fn quotient_columns(&self) -> Vec<usize> {
        let steps = &self.0.layout.steps;
        let mut of_steps = Vec::<BTreeSet<usize>>::new();
        for (number, step) in steps.iter().enumerate() {
            let inputs = Vec::from_iter(step.inputs.iter().map(|it| &of_steps[*it]));
            let quotients = match &step.kind {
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
