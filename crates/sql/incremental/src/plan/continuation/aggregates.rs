//! Finds the totals that each aggregate of an edited query goes on with.
//!
//! A group stores its aggregates by position, their *slots*. So an old aggregate keeps its slot, a
//! new one gets a further slot, and a projection restores the order of the query.
//!
//! When `sum(a), count(*)` becomes `max(b), count(*)`, and `max(b)` gets a new name:
//!
//! ```text
//! slot            0          1           2
//! before          sum(a)     count(*)
//! after           unused     count(*)    max(b), which begins empty
//! projection                 column 2    column 1
//! ```
use super::{
    Comparison, Misfit,
    outline::{Outline, Symbols},
};
use crate::plan::{Step, StepKind, succession::all_pairs};
use query::algebra::{Aggregate, Expression, Method, Moments, Operation};

pub(super) struct Slots {
    /// The aggregation in the new plan.
    step: usize,
    /// For each of its aggregates, the old one that it goes on from.
    kept: Vec<Option<usize>>,
    old_count: usize,
}

impl Comparison<'_> {
    /// Whether two aggregations give the same results in the same order.
    pub(super) fn has_same_aggregates(&self, before: usize, now: usize) -> bool {
        all_pairs(
            self.old.aggregates(before),
            self.new.aggregates(now),
            |old, new| {
                old.method == new.method
                    && self.continues((before, old), (now, new), &Expression::widens_to)
            },
        )
    }

    /// An aggregate keeps its totals if it is unchanged, or else if its function and the name of its
    /// column are.
    pub(super) fn slots(
        &self,
        before: usize,
        now: usize,
        symbols: &Symbols,
    ) -> Result<Slots, Misfit> {
        let old = self.old.aggregates(before);
        let new = self.new.aggregates(now);
        let mut kept = vec![None; new.len()];
        for (index, aggregate) in new.iter().enumerate() {
            kept[index] = (0..old.len()).find(|slot| {
                !kept.contains(&Some(*slot))
                    && self.continues(
                        (before, &old[*slot]),
                        (now, aggregate),
                        &Expression::widens_to,
                    )
            });
        }
        if kept.contains(&None) && !self.new.step(now).is_append_only {
            return Err(Misfit::ChangingRows);
        }

        for (position, column) in self.new.plan.columns().iter().enumerate() {
            let namesake = self.old.position_of(&column.name);
            let old_slots = namesake
                .map(|it| self.old.aggregates_of(it, before))
                .unwrap_or_default();
            for index in self.new.aggregates_of(position, now) {
                if kept[index].is_some() || old_slots.is_empty() {
                    continue;
                }

                let aggregate = &new[index];
                let stores_alike = |old: &Expression, new: &Expression| {
                    aggregate.needs_only_totals()
                        || old.widens_to(new)
                        || symbols
                            .kind_of(old)
                            .is_some_and(|it| symbols.kind_of(new) == Some(it))
                };
                let candidates = Vec::from_iter(old_slots.iter().copied().filter(|slot| {
                    !kept.contains(&Some(*slot))
                        && self.continues((before, &old[*slot]), (now, aggregate), &stores_alike)
                }));
                let [slot] = candidates[..] else {
                    return Err(Misfit::Column(column.name.clone()));
                };
                kept[index] = Some(slot);
            }
        }

        // An unused slot needs some column as its filter.
        if !old.is_empty() && self.new.flows[now].columns.is_empty() {
            return Err(Misfit::Operators);
        }
        Ok(Slots {
            step: now,
            kept,
            old_count: old.len(),
        })
    }

    /// Each aggregate comes with the number of its step. `fits` compares the values that they read.
    fn continues(
        &self,
        (before, old): (usize, &Aggregate),
        (now, new): (usize, &Aggregate),
        fits: &dyn Fn(&Expression, &Expression) -> bool,
    ) -> bool {
        let reads_alike = |old_input: &usize, new_input: &usize| {
            let old_values = &self.old.flows[*old_input].columns;
            let new_values = &self.new.flows[*new_input].columns;
            all_pairs(&old.columns(), &new.columns(), |old, new| {
                fits(&old_values[*old], &new_values[*new])
            })
        };
        new.continues(old)
            && all_pairs(
                &self.old.step(before).inputs,
                &self.new.step(now).inputs,
                reads_alike,
            )
    }
}

impl Outline<'_> {
    pub(super) fn position_of(&self, column: &str) -> Option<usize> {
        self.plan.columns().iter().position(|it| it.name == column)
    }

    fn aggregates(&self, step: usize) -> &[Aggregate] {
        self.aggregation(step).map_or(&[], |it| &it.aggregates)
    }

    /// Returns the aggregates of a step from which a column of the result is computed.
    fn aggregates_of(&self, column: usize, step: usize) -> Vec<usize> {
        let mut symbols = self.result().columns[column].columns();

        // A comparison with the time appends its outcome, which comes from the compared column.
        for number in (step + 1..self.flows.len()).rev() {
            let columns = &self.flows[number].columns;
            if let StepKind::Compute(Operation::Threshold(threshold)) = &self.step(number).kind
                && let Some(outcome) = columns.last().and_then(Expression::as_column)
                && symbols.contains(&outcome)
            {
                symbols.extend(columns[threshold.column].columns());
            }
        }

        let outputs = &self.flows[step].columns;
        let results = &outputs[outputs.len() - self.aggregates(step).len()..];
        let is_read = |index: &usize| {
            results[*index]
                .as_column()
                .is_some_and(|it| symbols.contains(&it))
        };
        (0..results.len()).filter(is_read).collect()
    }
}

impl Slots {
    /// Returns the names of the columns with an aggregate that begins empty.
    pub(super) fn new_columns(&self, new: &Outline<'_>) -> Vec<String> {
        let is_new = |column| {
            new.aggregates_of(column, self.step)
                .iter()
                .any(|it| self.kept[*it].is_none())
        };
        let columns = new.plan.columns().iter().enumerate();
        columns
            .filter(|(it, _)| is_new(*it))
            .map(|(_, it)| it.name.clone())
            .collect()
    }

    /// Moves each aggregate of the new plan into its slot.
    pub(super) fn apply_to(&self, steps: &mut Vec<Step>) {
        let StepKind::Compute(Operation::Aggregate(aggregation)) = &mut steps[self.step].kind
        else {
            unreachable!("only an aggregation has slots");
        };

        let unused = vec![unused_slot(); self.old_count];
        let declared = std::mem::replace(&mut aggregation.aggregates, unused);
        let mut projection = Vec::from_iter((0..aggregation.key_count).map(Expression::column));
        for (aggregate, kept) in declared.into_iter().zip(&self.kept) {
            let slot = kept.unwrap_or(aggregation.aggregates.len());
            projection.push(Expression::column(aggregation.key_count + slot));
            match kept {
                Some(_) => aggregation.aggregates[slot] = aggregate,
                None => aggregation.aggregates.push(aggregate),
            }
        }

        // The tail reads the aggregation, and its own steps.
        let tail = self.step + 1;
        let reordering = Step {
            kind: StepKind::Compute(Operation::Map(projection)),
            inputs: vec![self.step],
            is_append_only: false,
            expiries: Vec::new(),
            stage: steps[tail].stage,
        };
        for input in steps[tail..].iter_mut().flat_map(|it| &mut it.inputs) {
            *input += 1;
        }
        steps.insert(tail, reordering);
    }
}

/// Holds the place of an aggregate that was removed. It cannot fail, and nothing reads its result.
fn unused_slot() -> Aggregate {
    Aggregate {
        method: Method::Subtotals(Moments::Count),
        arguments: Vec::new(),
        filter: 0,
        is_distinct: false,
        order: Vec::new(),
    }
}
