//! Finds out whether a sink's events have a column of their source unchanged.
use super::{StepKind, ViewPlan};
use query::algebra::{Join, JoinType, Operation};
use std::collections::BTreeSet;

impl ViewPlan {
    /// Whether each event that a source causes shows this column of that source's table.
    pub fn selects(&self, source: usize, column: usize) -> bool {
        let steps = &self.0.layout.steps;
        let Some(emit) = steps.iter().find(|it| it.kind == StepKind::Emit) else {
            return false;
        };
        let read = &self.sources()[source].columns;
        let Some(position) = read.iter().position(|it| *it == column) else {
            return false;
        };

        // Each entry has a step, and those of its columns that reach the result unchanged.
        let first = usize::from(self.has_origin(emit.inputs[0]));
        let of_result = BTreeSet::from_iter(first..first + self.columns().len());
        let mut pending = BTreeSet::from([(emit.inputs[0], of_result)]);

        while let Some((number, shown)) = pending.pop_last() {
            let mut inputs = &steps[number].inputs[..];
            let of_inputs: BTreeSet<usize> = match &steps[number].kind {
                StepKind::Compute(Operation::Scan(scanned)) if *scanned == source => {
                    let origins = usize::from(self.has_origin(number));
                    if !shown.contains(&(origins + position)) {
                        return false;
                    }
                    continue;
                }
                StepKind::Compute(Operation::Map(values)) => shown
                    .iter()
                    .filter_map(|it| values.get(*it)?.as_column())
                    .collect(),
                StepKind::Compute(Operation::Aggregate(aggregation)) => {
                    shown.range(..aggregation.key_count).copied().collect()
                }
                // The event is that of the left side.
                StepKind::Compute(Operation::Join(join)) => {
                    inputs = &inputs[..1];
                    shown_on_left(join, &shown)
                }
                StepKind::Compute(Operation::Threshold(_)) => {
                    inputs = &inputs[..1];
                    shown
                }
                // The others keep the positions of their columns.
                _ => shown,
            };
            pending.extend(inputs.iter().map(|it| (*it, of_inputs.clone())));
        }
        true
    }
}

/// A key of an inner join is also shown by its equal on the right side.
fn shown_on_left(join: &Join, shown: &BTreeSet<usize>) -> BTreeSet<usize> {
    let width = join.widths[0];
    let mut left = BTreeSet::from_iter(shown.range(..width).copied());
    for key in &join.keys {
        if join.kind == JoinType::Inner && shown.contains(&(width + key.columns[1])) {
            left.insert(key.columns[0]);
        }
    }
    left
}
