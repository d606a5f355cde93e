//! Finds the totals that each aggregate of an edited query goes on with.
//!
//! A group stores its aggregates by position, their *slots*. So an old aggregate keeps its slot, a
//! new one gets a further slot, and the expressions after the aggregation read the slots.
//!
//! Each of those expressions gets the oldest totals that are all of one age. So an aggregate can
//! have several slots. When `sum(a), max(b)` becomes `sum(a), sum(a) / count(b)`:
//!
//! ```text
//! slot         0           1            2           3
//! before       sum(a)      max(b)
//! after        sum(a)      discarded    sum(a)      count(b)      the last two begin empty
//! read by      column 1                 column 2    column 2
//! ```
//!
//! Only a new `count(*)` need not begin empty, because each group stores its number of rows.
use super::{
    Comparison, Misfit, RowCountSlot,
    outline::{Outline, Symbols},
};
use crate::plan::{
    Step, StepKind,
    past::{Age, EditTerms},
    succession::all_pairs,
};
use query::algebra::{Aggregate, Expression, Method, Moments, Operation};
use std::collections::BTreeMap;

/// The slots of the withdrawn aggregation after an edit.
pub(super) struct Slots {
    /// The aggregation in the old plan and in the new one.
    pub steps: (usize, usize),
    pub all: Vec<Slot>,
    /// Whether some total goes on with other values than it has counted so far.
    pub has_other_arguments: bool,
    pub row_count: Option<RowCountSlot>,
    /// It reads the slots.
    pub projection: Projection,
}

#[derive(Clone, Copy)]
pub(super) struct Slot {
    /// The aggregate of the new plan that it has, if any.
    pub aggregate: Option<usize>,
    pub age: Age,
}

/// What the filters and the projections directly after an aggregation make of its groups.
pub(super) struct Projection {
    /// The number of those steps.
    pub step_count: usize,
    pub conditions: Vec<Expression>,
    pub columns: Vec<Expression>,
}

/// An old slot from which an aggregate of the new plan could go on.
#[derive(Clone, Copy)]
struct Offer {
    slot: usize,
    aggregate: usize,
    age: Age,
    has_other_arguments: bool,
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

    /// Gives each expression after the aggregation its totals.
    pub(super) fn slots(
        &self,
        (before, now): (usize, usize),
        symbols: &Symbols,
        terms: EditTerms,
    ) -> Result<Slots, Misfit> {
        let old_count = self.old.aggregates(before).len();
        let key_count = self.new.aggregation(now).map_or(0, |it| it.key_count);

        // An emptied slot needs some column as its filter.
        let mut inputs = self.new.step(now).inputs.iter();
        if old_count > 0 && inputs.any(|it| self.new.flows[*it].columns.is_empty()) {
            return Err(Misfit::Operators);
        }

        let mut offers = self.unchanged_totals((before, now), symbols, terms);
        if !self.new.step(now).is_append_only
            && (0..self.new.aggregates(now).len()).any(|it| !is_offered(&offers, it))
        {
            return Err(Misfit::ChangingRows);
        }
        self.add_namesakes((before, now), symbols, &mut offers)?;

        let placeholders = self.placeholders(now).filter(|_| terms.counts_stored_rows);
        let row_count = placeholders
            .and(self.row_count(now))
            .filter(|it| !is_offered(&offers, *it));

        let old_slot = |slot| Slot {
            aggregate: None,
            age: self.old.plan.0.past.of_slot(slot),
        };
        let mut assignment = Assignment {
            key_count,
            offers,
            row_count,
            new_age: Age::since(terms.time_ms),
            slots: (0..old_count).map(old_slot).collect(),
            has_other_arguments: false,
        };
        let mut projection = self.new.projection_after(now)?;
        for expression in projection
            .columns
            .iter_mut()
            .chain(&mut projection.conditions)
        {
            *expression = assignment.over_slots(expression);
        }

        if assignment.slots.len() > old_count && !self.new.step(now).is_append_only {
            return Err(Misfit::ChangingRows);
        }

        let whole_count = row_count.and_then(|it| assignment.offer(it, Age::default()));
        let row_count = whole_count
            .zip(placeholders)
            .map(|(offer, placeholders)| RowCountSlot {
                slot: offer.slot,
                placeholders,
            });
        Ok(Slots {
            steps: (before, now),
            row_count,
            all: assignment.slots,
            has_other_arguments: assignment.has_other_arguments,
            projection,
        })
    }

    /// Returns how many rows of each group no aggregate reads, if that is equal for all groups.
    fn placeholders(&self, step: usize) -> Option<i64> {
        let key_count = self.new.aggregation(step)?.key_count;
        match (self.new.step(step).inputs.len(), key_count) {
            (1, _) => Some(0),
            // Without `GROUP BY`, the second input gives the group a row from the start.
            (2, 0) => Some(1),
            _ => None,
        }
    }

    /// Returns the aggregate of a new step that is a `count(*)` without a filter.
    fn row_count(&self, step: usize) -> Option<usize> {
        let values = &self.new.flows[self.new.step(step).inputs[0]].columns;
        self.new.aggregates(step).iter().position(|it| {
            matches!(it.method, Method::Totals(_, Moments::Count))
                && it.arguments.is_empty()
                && !it.is_distinct
                && values[it.filter].is_true()
        })
    }

    /// Returns the slots whose aggregates the new plan has too, also discarded ones.
    fn unchanged_totals(
        &self,
        (before, now): (usize, usize),
        symbols: &Symbols,
        terms: EditTerms,
    ) -> Vec<Offer> {
        let past = &self.old.plan.0.past;
        let mut offers = Vec::<Offer>::new();

        for (slot, old) in self.old.aggregates(before).iter().enumerate() {
            let place = (self.old.plan.state_number(before), slot);
            let discarded = past.discarded.iter().find(|it| it.place == place);
            let lost_inputs = discarded.and_then(|it| it.lost_inputs);

            let mut age = past.of_slot(slot);
            if let (Some(_), Some([_, end_ms])) = (lost_inputs, &mut age.gap_ms) {
                *end_ms = terms.time_ms;
            }

            let fits = |(index, new): &(usize, &Aggregate)| {
                let is_same = match lost_inputs {
                    Some(hash) => {
                        new.continues(old) && hash == symbols.hash_of(&self.new.values_of(now, new))
                    }
                    None => self.continues((before, old), (now, new), &Expression::widens_to),
                };
                is_same
                    && offers
                        .iter()
                        .all(|it| (it.aggregate, it.age) != (*index, age))
            };
            if let Some((aggregate, _)) = self.new.aggregates(now).iter().enumerate().find(fits) {
                offers.push(Offer {
                    slot,
                    aggregate,
                    age,
                    has_other_arguments: false,
                });
            }
        }
        offers
    }

    /// A changed aggregate keeps its totals if its function and the name of its column stay.
    fn add_namesakes(
        &self,
        (before, now): (usize, usize),
        symbols: &Symbols,
        offers: &mut Vec<Offer>,
    ) -> Result<(), Misfit> {
        let old = self.old.aggregates(before);
        let unchanged = offers.clone();
        let is_same_column = |old: &Expression, new: &Expression| {
            let scanned = |it: &Expression| symbols.scanned(it.as_column()?);
            old.widens_to(new) || scanned(old).is_some_and(|it| scanned(new) == Some(it))
        };

        for (position, column) in self.new.plan.columns().iter().enumerate() {
            let namesake = self.old.position_of(&column.name);
            let old_slots = namesake
                .map(|it| self.old.aggregates_of(it, before))
                .unwrap_or_default();
            for index in self.new.aggregates_of(position, now) {
                if is_offered(&unchanged, index) || old_slots.is_empty() {
                    continue;
                }

                let aggregate = &self.new.aggregates(now)[index];
                let stores_alike = |old: &Expression, new: &Expression| {
                    aggregate.needs_only_totals()
                        || old.widens_to(new)
                        || symbols
                            .kind_of(old)
                            .is_some_and(|it| symbols.kind_of(new) == Some(it))
                };
                let continues = |slot: usize, fits: &dyn Fn(&Expression, &Expression) -> bool| {
                    self.continues((before, &old[slot]), (now, aggregate), fits)
                };
                let candidates = Vec::from_iter(old_slots.iter().copied().filter(|slot| {
                    offers.iter().all(|it| it.slot != *slot) && continues(*slot, &stores_alike)
                }));

                match candidates[..] {
                    [slot] => offers.push(Offer {
                        slot,
                        aggregate: index,
                        age: self.old.plan.0.past.of_slot(slot),
                        has_other_arguments: !continues(slot, &is_same_column),
                    }),
                    _ if is_offered(offers, index) => {}
                    _ => return Err(Misfit::Column(column.name.clone())),
                }
            }
        }
        Ok(())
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

    pub(super) fn aggregates(&self, step: usize) -> &[Aggregate] {
        self.aggregation(step).map_or(&[], |it| &it.aggregates)
    }

    /// Returns the values that an aggregate of a step reads from its first input.
    pub(super) fn values_of(&self, step: usize, aggregate: &Aggregate) -> Vec<Expression> {
        let values = &self.flows[self.step(step).inputs[0]].columns;
        let columns = aggregate.columns().into_iter();
        columns.map(|it| values[it].clone()).collect()
    }

    fn projection_after(&self, step: usize) -> Result<Projection, Misfit> {
        let width = self.flows[step].columns.len();
        let mut projection = Projection {
            step_count: 0,
            conditions: Vec::new(),
            columns: (0..width).map(Expression::column).collect(),
        };

        for Step { kind, .. } in &self.plan.0.layout.steps[step + 1..] {
            let compose = |all: &[Expression]| {
                let composed = all.iter().map(|it| it.composed_with(&projection.columns));
                composed
                    .collect::<Option<Vec<_>>>()
                    .ok_or(Misfit::TooComplex)
            };
            match kind {
                StepKind::Compute(Operation::Map(columns)) => {
                    projection.columns = compose(columns)?;
                }
                StepKind::Compute(Operation::Filter(conditions)) => {
                    let conditions = compose(conditions)?;
                    projection.conditions.extend(conditions);
                }
                _ => break,
            }
            projection.step_count += 1;
        }
        Ok(projection)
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

fn is_offered(offers: &[Offer], aggregate: usize) -> bool {
    offers.iter().any(|it| it.aggregate == aggregate)
}

/// Hands the slots out to the expressions that read them.
struct Assignment {
    key_count: usize,
    offers: Vec<Offer>,
    /// The aggregate that can get a further slot with all of its past.
    row_count: Option<usize>,
    new_age: Age,
    slots: Vec<Slot>,
    has_other_arguments: bool,
}

impl Assignment {
    /// Takes an expression over the keys and the aggregates of the new plan.
    fn over_slots(&mut self, expression: &Expression) -> Expression {
        let key_count = self.key_count;
        let read = expression.columns().into_iter();
        let aggregates = Vec::from_iter(read.filter_map(|it| it.checked_sub(key_count)));

        let is_common = |age: &Age| aggregates.iter().all(|it| self.can_have(*it, *age));
        let offered = self.offers.iter().map(|it| it.age);
        let ages = offered.chain([Age::default()]).filter(is_common);
        let age = ages.min().unwrap_or(self.new_age);

        let slots = BTreeMap::from_iter(aggregates.iter().map(|it| (*it, self.take(*it, age))));
        expression.renumbered(&|column| match column.checked_sub(key_count) {
            Some(aggregate) => key_count + slots[&aggregate],
            None => column,
        })
    }

    fn can_have(&self, aggregate: usize, age: Age) -> bool {
        let is_row_count = self.row_count == Some(aggregate) && age == Age::default();
        is_row_count || self.offer(aggregate, age).is_some()
    }

    fn offer(&self, aggregate: usize, age: Age) -> Option<Offer> {
        let mut offers = self.offers.iter().copied();
        offers.find(|it| (it.aggregate, it.age) == (aggregate, age))
    }

    /// Returns the slot of an aggregate with this age. It adds one that is missing.
    fn take(&mut self, aggregate: usize, age: Age) -> usize {
        let taken = Slot {
            aggregate: Some(aggregate),
            age,
        };
        if let Some(offer) = self.offer(aggregate, age) {
            self.slots[offer.slot] = taken;
            self.has_other_arguments |= offer.has_other_arguments;
            return offer.slot;
        }

        let slot = self.slots.len();
        self.slots.push(taken);
        self.offers.push(Offer {
            slot,
            aggregate,
            age,
            has_other_arguments: false,
        });
        slot
    }
}
