//! Puts the aggregates of an edited plan into their slots, and keeps the discarded ones counting.
//!
//! The new query does not compute what a discarded total reads. So the steps before the aggregation
//! get further columns for it, which are NULL where they fail. If its source no longer has a column,
//! the total stands still, and has a gap when it returns.
use super::{
    Comparison,
    aggregates::{Projection, Slots},
    outline::Symbols,
};
use crate::plan::{
    Content, Route, SESSION_VERSION, Step, StepKind,
    discarded::{DiscardedTotal, unused_slot},
    past::EditTerms,
};
use query::algebra::{Aggregate, Expression, Operation};
use std::collections::{BTreeMap, btree_map::Entry};

impl Comparison<'_> {
    /// Changes `content`, which has the steps of the new plan and the past of the old one.
    pub(super) fn put_slots(
        &self,
        content: &mut Content,
        slots: Slots,
        symbols: &Symbols,
        terms: EditTerms,
    ) {
        let now = slots.steps.1;
        content.past.slots = slots.all.iter().map(|it| it.age).collect();
        let spares = Spares {
            comparison: self,
            steps: slots.steps,
            symbols,
            terms,
        };

        let mut aggregates = Vec::new();
        for (number, slot) in slots.all.iter().enumerate() {
            aggregates.push(match slot.aggregate {
                Some(index) => self.new.aggregates(now)[index].clone(),
                None => spares.keep(content, number),
            });
        }

        let steps = &mut content.layout.steps;
        if !aggregates.iter().all(Aggregate::needs_only_totals) {
            send_whole_rows(steps, now);
        }
        if let StepKind::Compute(Operation::Aggregate(aggregation)) = &mut steps[now].kind {
            aggregation.aggregates = aggregates;
        }
        replace_projection(steps, now, slots.projection);
    }
}

/// Keeps the slots that the new query does not use.
struct Spares<'a> {
    comparison: &'a Comparison<'a>,
    /// The aggregation in the old plan and in the new one.
    steps: (usize, usize),
    symbols: &'a Symbols,
    terms: EditTerms,
}

impl Spares<'_> {
    /// Returns the aggregate that such a slot gets.
    fn keep(&self, content: &mut Content, slot: usize) -> Aggregate {
        let old = self.comparison.old;
        let aggregate = &old.aggregates(self.steps.0)[slot];
        let place = (old.plan.state_number(self.steps.0), slot);
        let known = content.past.discarded.iter().find(|it| it.place == place);
        let known = known.copied();
        let lost_inputs = known.and_then(|it| it.lost_inputs);

        if *aggregate != unused_slot() {
            if lost_inputs.is_none()
                && let Some(counting) = self.counting(content, aggregate)
            {
                return counting;
            }

            if let Some(standing) = self.standing_still(content, aggregate) {
                if lost_inputs.is_none() {
                    let values = old.values_of(self.steps.0, aggregate);
                    let past = &mut content.past;
                    past.slots[slot].gap_ms = Some([self.terms.time_ms; 2]);
                    past.discarded.retain(|it| it.place != place);
                    past.discarded.push(DiscardedTotal {
                        place,
                        until_ms: known.map_or(self.terms.keep_until_ms, |it| it.until_ms),
                        lost_inputs: Some(self.symbols.hash_of(&values)),
                    });
                }
                return standing;
            }
        }

        if content.past.emptied.insert(place) {
            content.past.emptied_ms = self.terms.time_ms;
        }
        unused_slot()
    }

    /// Returns an old aggregate over the inputs of the new plan, to which it adds what is missing.
    fn counting(&self, content: &mut Content, aggregate: &Aggregate) -> Option<Aggregate> {
        let mut extended = content.clone();
        let mut positions = BTreeMap::new();
        for column in aggregate.columns() {
            if let Entry::Vacant(entry) = positions.entry(column) {
                let known = self.position_of(column);
                entry.insert(known.or_else(|| self.add_input(&mut extended, column))?);
            }
        }

        *content = extended;
        Some(aggregate.renumbered(&|column| positions[&column]))
    }

    /// Returns an old aggregate whose filter lets no row pass.
    fn standing_still(&self, content: &mut Content, aggregate: &Aggregate) -> Option<Aggregate> {
        let mut position = None;
        for map in self.last_maps(content)? {
            position = Some(append(content, map, Expression::null()));
        }
        position.map(|position| aggregate.renumbered(&|_| position))
    }

    /// Returns where each input of the new aggregation has a column of the old one.
    fn position_of(&self, column: usize) -> Option<usize> {
        let old_inputs = self.comparison.old.inputs(self.steps.0);
        let new_inputs = self.comparison.new.inputs(self.steps.1);
        (0..new_inputs[0].columns.len()).find(|position| {
            let mut pairs = old_inputs.iter().zip(&new_inputs);
            pairs.all(|(old, new)| old.columns[column].widens_to(&new.columns[*position]))
        })
    }

    /// Computes a column of the old aggregation's inputs for the new one, and returns its position.
    fn add_input(&self, content: &mut Content, column: usize) -> Option<usize> {
        let old_inputs = self.comparison.old.inputs(self.steps.0);
        let mut position = None;

        for (old, map) in old_inputs.iter().zip(self.last_maps(content)?) {
            let value = &old.columns[column];
            let below = content.layout.steps[map].inputs[0];

            // A further scanned column moves the others, so no position is asked for before.
            for symbol in value.columns() {
                self.scan(content, symbol)?;
            }
            let mut places = BTreeMap::new();
            for symbol in value.columns() {
                places.insert(symbol, self.pass_on(content, below, symbol)?);
            }

            let mut value = value.renumbered(&|symbol| places[&symbol]);
            if value.may_fail() {
                value = value.or_null();
                content.version = content.version.max(SESSION_VERSION);
            }
            position = Some(append(content, map, value));
        }
        position
    }

    /// Returns the projection that makes each input of the new aggregation, if all can get a column.
    fn last_maps(&self, content: &Content) -> Option<Vec<usize>> {
        let steps = &content.layout.steps;
        let last_map = |input: &usize| {
            let map = match steps[*input].kind {
                StepKind::Compute(_) => *input,
                _ => steps[*input].inputs[0],
            };
            let uses = steps
                .iter()
                .flat_map(|it| &it.inputs)
                .filter(|it| **it == map);
            let is_map = matches!(steps[map].kind, StepKind::Compute(Operation::Map(_)));
            (is_map && uses.count() == 1).then_some(map)
        };

        let aggregation = Some(&steps[self.steps.1]).filter(|it| it.is_append_only)?;
        aggregation.inputs.iter().map(last_map).collect()
    }

    /// Lets the plan read the column of a symbol, if it is one of a source that still has it.
    fn scan(&self, content: &mut Content, symbol: usize) -> Option<()> {
        let Some((index, name)) = self.symbols.scanned(symbol) else {
            return Some(());
        };
        let old_columns = &self.comparison.old.plan.sources()[index].table.columns;
        let old = old_columns.iter().find(|it| it.name == name)?;

        let source = &content.sources[index];
        let column = source.table.columns.iter().position(|it| {
            (&it.name, it.kind, it.modifier) == (&old.name, old.kind, old.modifier)
        })?;
        if source.columns.contains(&column) {
            return Some(());
        }

        let columns = [&source.columns[..], &[column]].concat();
        let scan = StepKind::Compute(Operation::Scan(index));
        let step = content.layout.steps.iter().position(|it| it.kind == scan)?;
        content.scan_columns(step, columns)
    }

    /// Lets a step have a symbol among its columns, and returns its position.
    fn pass_on(&self, content: &mut Content, step: usize, symbol: usize) -> Option<usize> {
        let Step { kind, inputs, .. } = content.layout.steps[step].clone();
        match kind {
            StepKind::Compute(Operation::Filter(_)) => self.pass_on(content, inputs[0], symbol),
            StepKind::Compute(Operation::Map(columns)) => {
                let below = Expression::column(self.pass_on(content, inputs[0], symbol)?);
                columns.iter().position(|it| *it == below).or_else(|| {
                    content.projecting_readers(step)?;
                    Some(append(content, step, below))
                })
            }
            StepKind::Compute(Operation::Scan(index)) => {
                let (_, name) = self.symbols.scanned(symbol).filter(|it| it.0 == index)?;
                let source = &content.sources[index];
                let mut columns = source.columns.iter();
                columns.position(|it| source.table.columns[*it].name == name)
            }
            // Any other step stores its rows, or appends columns that a further one would move.
            _ => {
                let mut columns = self.comparison.new.flows[step].columns.iter();
                columns.position(|it| it.as_column() == Some(symbol))
            }
        }
    }
}

/// Adds a column to a projection, and returns its position.
fn append(content: &mut Content, map: usize, value: Expression) -> usize {
    let StepKind::Compute(Operation::Map(columns)) = &mut content.layout.steps[map].kind else {
        unreachable!("the caller has matched the step");
    };
    columns.push(value);
    columns.len() - 1
}

/// Lets an aggregation get rows in the place of partial sums.
fn send_whole_rows(steps: &mut [Step], aggregation: usize) {
    for input in steps[aggregation].inputs.clone() {
        if let StepKind::PartialAggregate(key) = &steps[input].kind {
            steps[input].kind = StepKind::Exchange(Route::Hash(key.clone()));
        }
    }
}

/// Replaces the steps after an aggregation that a projection stands for.
fn replace_projection(steps: &mut Vec<Step>, aggregation: usize, projection: Projection) {
    let first = aggregation + 1;
    let stage = steps[aggregation].stage;
    let filter = Some(projection.conditions).filter(|it| !it.is_empty());
    let operations = filter.map(Operation::Filter).into_iter();
    let operations = operations.chain([Operation::Map(projection.columns)]);

    let new_steps = Vec::from_iter(
        operations
            .zip(aggregation..)
            .map(|(operation, input)| Step {
                stage,
                kind: StepKind::Compute(operation),
                inputs: vec![input],
                is_append_only: false,
                expiries: Vec::new(),
            }),
    );

    // The rest of the tail reads the last of those steps, and its own steps.
    let rest = first + projection.step_count;
    for input in steps[rest..].iter_mut().flat_map(|it| &mut it.inputs) {
        *input = *input + new_steps.len() - projection.step_count;
    }
    steps.splice(first..rest, new_steps);
}
