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

    /// Returns the index of the source that has all values of a column of its result, and the
    /// index of that column in the source's table.
    pub fn source_column(&self, column: usize) -> Option<(usize, usize)> {
        let steps = &self.0.layout.steps;
        let is_output = |kind: &StepKind| matches!(kind, StepKind::Emit | StepKind::Publish);
        let emitted = steps.iter().find(|it| is_output(&it.kind))?.inputs[0];
        self.source_column_at(emitted, usize::from(self.has_origin(emitted)) + column)
    }

    fn source_column_at(&self, number: usize, column: usize) -> Option<(usize, usize)> {
        let step = &self.0.layout.steps[number];
        match &step.kind {
            StepKind::Compute(Operation::Scan(source)) => {
                let position = column.checked_sub(usize::from(self.has_origin(number)))?;
                Some((*source, *self.sources()[*source].columns.get(position)?))
            }
            StepKind::Compute(Operation::Map(values)) => {
                self.source_column_at(step.inputs[0], values.get(column)?.as_column()?)
            }
            StepKind::Compute(Operation::Join(join)) => match column.checked_sub(join.widths[0]) {
                None => self.source_column_at(step.inputs[0], column),
                Some(_) if join.kind == JoinType::Mark => None,
                Some(on_right) => self.source_column_at(step.inputs[1], on_right),
            },
            StepKind::Compute(Operation::Aggregate(it)) if column >= it.key_count => None,
            StepKind::Compute(Operation::Aggregate(_) | Operation::Union) => {
                let mut found = step
                    .inputs
                    .iter()
                    .map(|it| self.source_column_at(*it, column));
                let first = found.next()?;
                found.all(|it| it == first).then_some(first)?
            }
            // The others keep the positions of their columns. Further down, no step has one that
            // they append.
            _ => self.source_column_at(*step.inputs.first()?, column),
        }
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
