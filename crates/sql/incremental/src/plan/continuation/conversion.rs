//! Lets the numbers of a table get other types, in a plan whose streams cannot be read again.
//!
//! ```text
//! stream ─► subtotals ─┐
//!                      ├─► inner join ─► aggregation ─► result
//! table ───────────────┘
//!           keeps its state             is emptied, and filled again
//! ```
//!
//! The worker retracts each stored row of the table under the old plan. That *empties* all steps
//! which depend on the table, apart from the stream's side of a join. It then converts the rows, and
//! inserts them under the new plan. So the result is exact, however the types change an expression.
use super::{
    Comparison, Continuation, number_tail,
    outline::{Flow, Outline, Symbols},
};
use crate::{
    host::{Error, Result},
    plan::{
        Content, SESSION_VERSION, StepKind, ViewPlan,
        past::EditTerms,
        succession::{all_pairs, keeps_values, reads_like},
    },
};
use query::{
    Column, Type, Value,
    algebra::{Expression, Join, JoinTiming, JoinType, Operation, RowLimits, Source},
};
use std::sync::Arc;

/// Only numbers are cast.
const MAX_MEMORY_BYTES: usize = 1 << 20;

const MAX_PRECISION: i32 = 1000;
const MODIFIER_OFFSET: i32 = 4;

impl ViewPlan {
    /// Returns the continuation of a plan that differs only after the tables with other types.
    pub(super) fn converting(&self, earlier: &Self, terms: EditTerms) -> Option<Self> {
        // Several workers would need barriers in between.
        let has_same_frame = (earlier.partitions(), self.partitions()) == (1, 1)
            && earlier.stages() == self.stages()
            && all_pairs(earlier.sources(), self.sources(), |old, new| {
                is_converted(old, new) || reads_like(old, new)
            });
        let pairs = earlier.sources().iter().zip(self.sources());
        let is_source_converted = Vec::from_iter(pairs.map(|(old, new)| is_converted(old, new)));
        if !(has_same_frame && is_source_converted.contains(&true)) {
            return None;
        }

        let mut symbols = Symbols::default();
        let old = Outline::of(earlier, &mut symbols).ok()?;
        let new = Outline::of(self, &mut symbols).ok()?;
        let mut conversion = Conversion {
            comparison: Comparison {
                old: &old,
                new: &new,
            },
            is_source_converted: &is_source_converted,
            is_emptied: Vec::new(),
        };
        if old.body(None).len() != new.body(None).len() {
            return None;
        }

        let mut content = Content::clone(&self.0);
        content.version = content.version.max(SESSION_VERSION);
        content.zone = self.zone_after(earlier)?.clone();
        content.past = earlier.0.past.clone();
        for (&before, &now) in old.body(None).iter().zip(new.body(None)) {
            let number = earlier.state_number(before);
            content.state_numbers.insert(now, number);

            let is_emptied = conversion.empties(before, now)?;
            conversion.is_emptied.push(is_emptied);
            if is_emptied {
                content.past.emptied.retain(|it| it.0 != number);
            }
        }
        if !conversion.is_emptied[old.result().base] || !old.last_step().expiries.is_empty() {
            return None;
        }
        number_tail(&mut content, earlier);

        let sources = 0..is_source_converted.len();
        let continuation = Continuation {
            withdrawn_step: old.aggregation_to_withdraw(),
            is_exact: true,
            converted_sources: sources.filter(|it| is_source_converted[*it]).collect(),
            ..Continuation::default()
        };
        let plan = Self(Arc::new(content));
        plan.with_continuation(self, continuation, terms).ok()
    }

    /// Returns the sources whose stored rows the workers must retract before they take this plan
    /// up, and [convert](Self::convert) and insert afterwards.
    pub fn converted_sources(&self) -> &[usize] {
        let continuation = self.0.continuation.as_ref();
        continuation.map_or(&[], |it| &it.converted_sources)
    }

    /// Whether one of those has integers that become decimals.
    pub fn converts_integers(&self, earlier: &Self) -> bool {
        self.converted_sources().iter().any(|it| {
            let mut pairs = column_pairs(&earlier.sources()[*it], &self.sources()[*it]);
            pairs.any(|(old, new)| old.kind != Type::Numeric && new.kind == Type::Numeric)
        })
    }

    /// Gives rows that an earlier plan has read of a source the types of this one.
    pub fn convert(&self, earlier: &Self, source: usize, rows: &mut [Vec<Value>]) -> Result<()> {
        let pairs = column_pairs(&earlier.sources()[source], &self.sources()[source]);
        let casts = Vec::from_iter(pairs.enumerate().map(|(position, (old, new))| {
            if keeps_values(old, new) {
                Expression::column(position)
            } else {
                Expression::converted(position, old, &without_precision(new))
            }
        }));

        let mut evaluator = self.evaluator(RowLimits::of_memory(MAX_MEMORY_BYTES));
        for row in rows {
            *row = evaluator.values(&casts, row).map_err(Error::Limit)?;
        }
        Ok(())
    }
}

fn column_pairs<'a>(
    old: &'a Source,
    new: &'a Source,
) -> impl Iterator<Item = (&'a Column, &'a Column)> {
    let before = old.columns.iter().map(|it| &old.table.columns[*it]);
    before.zip(new.columns.iter().map(|it| &new.table.columns[*it]))
}

/// Whether both are one table, some of whose numbers have got a type that holds all their values.
fn is_converted(old: &Source, new: &Source) -> bool {
    let fits = |(old, new): (&Column, &Column)| {
        old.name == new.name && (keeps_values(old, new) || holds_all(old, new))
    };
    let is_same_key = |before: &usize, now: &usize| {
        keeps_values(&old.table.columns[*before], &new.table.columns[*now])
    };

    !(old.is_append_only || new.is_append_only)
        && old.columns.len() == new.columns.len()
        && old.event_time == new.event_time
        && all_pairs(&old.table.key, &new.table.key, is_same_key)
        && column_pairs(old, new).all(fits)
        && column_pairs(old, new)
            .any(|(old, new)| (old.kind, old.modifier) != (new.kind, new.modifier))
}

/// Whether a `numeric` takes the values of an integer or of another `numeric` without rounding them.
fn holds_all(old: &Column, new: &Column) -> bool {
    let old_scale = match old.kind {
        Type::Int2 | Type::Int4 | Type::Int8 => Some(0),
        Type::Numeric => scale_of(old),
        _ => None,
    };
    new.kind == Type::Numeric
        && old_scale.is_some_and(|old| scale_of(new).is_none_or(|new| old <= new))
}

/// The modifier of a `numeric` has its scale in the low half, as a signed number of 11 bits.
fn scale_of(column: &Column) -> Option<i32> {
    let packed = column.modifier - MODIFIER_OFFSET;
    (column.modifier >= 0).then_some(((packed & 0x7ff) ^ 0x400) - 0x400)
}

/// A stored row can be older than the migration, and so need not fit the new precision.
fn without_precision(column: &Column) -> Column {
    let with_scale = |scale: i32| ((MAX_PRECISION << 16) | scale) + MODIFIER_OFFSET;
    Column {
        modifier: scale_of(column).map_or(column.modifier, with_scale),
        ..column.clone()
    }
}

/// Goes through the base steps of both plans.
struct Conversion<'a> {
    comparison: Comparison<'a>,
    is_source_converted: &'a [bool],
    /// For each base step so far, whether it has no output once the converted tables have no rows.
    is_emptied: Vec<bool>,
}

impl Conversion<'_> {
    /// Returns that for the next pair of steps, or `None` if the new one cannot have the old state.
    fn empties(&self, before: usize, now: usize) -> Option<bool> {
        let Comparison { old, new } = self.comparison;
        let (old_step, new_step) = (old.step(before), new.step(now));
        let (old_inputs, new_inputs) = (old.inputs(before), new.inputs(now));
        let is_emptied = |flow: &Flow<'_>| self.is_emptied[flow.base];

        if let StepKind::Compute(Operation::Scan(source)) = old_step.kind {
            let fits = old_step.kind == new_step.kind
                && (!self.is_source_converted[source] || self.stores_same_rows(before, now));
            return fits.then_some(self.is_source_converted[source]);
        }
        if !old_inputs.iter().any(is_emptied) {
            self.comparison.check_step(before, now, false).ok()?;
            return self.comparison.gets_same_rows(before, now).then_some(false);
        }

        let is_same_input = |old: &Flow<'_>, new: &Flow<'_>| {
            old.base == new.base
                && (is_emptied(old)
                    || (old.chooses_like(new)
                        && old.may_become(new)
                        && new.has_columns_of(old, None)))
        };
        let has_same_place = old_step.stage == new_step.stage
            && old_step.expiries.is_empty()
            && new_step.expiries.is_empty()
            && all_pairs(&old_inputs, &new_inputs, |old, new| old.base == new.base);
        let (StepKind::Compute(old_operation), StepKind::Compute(new_operation)) =
            (&old_step.kind, &new_step.kind)
        else {
            return None;
        };

        let is_all_emptied = old_inputs.iter().all(is_emptied);
        let fits = match (old_operation, new_operation) {
            (Operation::Join(old), Operation::Join(new)) => {
                let needs_emptied_side = old.kind == JoinType::Inner
                    || (old.kind != JoinType::Full && is_emptied(&old_inputs[0]));
                old.timing == JoinTiming::Regular
                    && (is_all_emptied || needs_emptied_side)
                    && stores_alike(old, new)
                    && all_pairs(&old_inputs, &new_inputs, is_same_input)
            }
            // Without `GROUP BY`, a further input has a constant row, whose group is withdrawn.
            (Operation::Aggregate(old_groups), Operation::Aggregate(new_groups)) => {
                let is_constant = |flow: &Flow<'_>| {
                    old.step(old.body(None)[flow.base]).kind == StepKind::Compute(Operation::OneRow)
                };
                let is_withdrawn = old.aggregation_to_withdraw() == Some(before);
                is_all_emptied
                    || (is_withdrawn
                        && (old_groups.key_count, new_groups.key_count) == (0, 0)
                        && old_inputs
                            .iter()
                            .all(|it| is_emptied(it) || is_constant(it)))
            }
            (old, new) => is_all_emptied && old.computes_like(new),
        };
        (has_same_place && fits).then_some(true)
    }

    /// Whether the first filters of a table pass the same rows, because the others are not stored.
    fn stores_same_rows(&self, before: usize, now: usize) -> bool {
        let first_conditions = |outline: &Outline<'_>, scan: usize| {
            let steps = outline.plan.0.layout.steps.iter();
            let readers = steps.filter(|it| it.inputs.contains(&scan));
            Vec::from_iter(readers.map(|it| match &it.kind {
                StepKind::Compute(Operation::Filter(conditions)) => conditions.clone(),
                _ => Vec::new(),
            }))
        };
        let old = first_conditions(self.comparison.old, before);
        let new = first_conditions(self.comparison.new, now);

        old.iter().any(Vec::is_empty)
            || all_pairs(&old, &new, |old, new| {
                all_pairs(old, new, Expression::compares_like)
            })
    }
}

/// Whether both joins store the rows of each side in the same way.
fn stores_alike(old: &Join, new: &Join) -> bool {
    let without_conditions = |join: &Join| Join {
        conditions: Vec::new(),
        ..join.clone()
    };
    without_conditions(old) == without_conditions(new)
}
