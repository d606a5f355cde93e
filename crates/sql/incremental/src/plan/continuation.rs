//! Applies an edit from now on: a *continuation* is a new plan with the state of an earlier one.
//!
//! ```text
//! stream ─► filters, expressions ─► joins ─► last aggregation ─► tail ─► result
//!           may change              stay     gets aggregates     may change
//! ```
//!
//! A step may change if its input is append-only, because no old row is ever retracted through it.
//! Steps with state keep their kinds, their keys and their columns. The tail may change because the
//! aggregation [withdraws](crate::Subtask::withdraw) its groups, and emits them again. Rows that only
//! the result still has, such as closed windows, are *carried* over column by column.
//!
//! A continuation is *exact* if its result is that of its query over all records, so that nothing
//! applies only from now on. Otherwise its [past](super::past) says what it lacks.
mod aggregates;
mod conversion;
mod outline;
mod result;
mod spare_slots;

use super::{
    Content, Route, SINK_VERSION, Step, StepKind, ViewPlan,
    graft::Graft,
    past::{Age, EditTerms, ResultAges},
    succession::{all_pairs, keeps_values, reads_like},
};
use outline::{Flow, Outline, Symbols, is_pairing_lookup};
use query::{
    Type,
    algebra::{Join, Operation, Source},
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Why a plan cannot go on with the state of another.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    /// The state is divided among another number of workers.
    #[error("it has another number of partitions")]
    Partitions,
    /// Stored times would change their meaning.
    #[error("it computes with local times, and has another time zone")]
    Zone,
    /// The stored rows or the watermark of a source do not fit.
    #[error("it has other sources, reads other columns of a table, or gives up a watermark")]
    Sources,
    /// The stored values of the column with this name have other places.
    #[error(
        "the column \"{0}\" has another precision or scale, and the stored values would only fit if \
         it became a numeric without either"
    )]
    Scale(String),
    /// A graft has added a stage.
    #[error(
        "an earlier edit of its select list has moved the rows of its partitions to one worker"
    )]
    Gathered,
    /// A step with state differs.
    #[error("it has other joins, groups or keys, or they would store other columns")]
    Operators,
    /// A retraction would not match its row.
    #[error("it treats rows differently that can still change, such as those of a table")]
    ChangingRows,
    /// The same, for rows that the time retracts.
    #[error(
        "each change of the time computes its rows again, so it must keep the aggregates and the \
         conditions that come after a use of the time"
    )]
    TimedRows,
    /// The column with this name would lose its values.
    #[error("the column \"{0}\" cannot go on from its earlier values, so it needs another name")]
    Column(String),
    /// The column with this name would combine totals of different ages.
    #[error("the column \"{0}\" would combine totals that have counted since different times")]
    MixedColumn(String),
    /// A condition or an order would use a younger total than the view has.
    #[error(
        "it would choose or order its rows by a total that lacks the past of its other columns"
    )]
    MixedChoice,
    /// The plans cannot be compared.
    #[error("its expressions are too large to compare")]
    TooComplex,
}

/// How a plan takes over from the one just before it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Continuation {
    /// The aggregation of the earlier plan whose groups are emitted again.
    pub withdrawn_step: Option<usize>,
    /// If rows are carried: for each column, the earlier one that has its value.
    carried_columns: Option<Vec<Option<usize>>>,
    /// The names of the columns that know nothing of earlier rows.
    new_columns: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_exact: bool,
    /// The sources whose stored rows get other types.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    converted_sources: Vec<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    row_count: Option<RowCountSlot>,
}

/// A new `count(*)` of the withdrawn aggregation, which begins with the rows that each group has.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RowCountSlot {
    pub slot: usize,
    /// How many of those rows only keep the group in existence.
    pub placeholders: i64,
}

impl ViewPlan {
    /// Returns a plan that keeps what an earlier one has computed, and treats later rows as this one
    /// does. The caller compares the topics of their sources.
    pub fn continuing(&self, earlier: &Self, terms: EditTerms) -> Result<Self, Misfit> {
        let continued = self
            .with_state_of(earlier, terms)
            .or_else(|misfit| self.converting(earlier, terms).ok_or(misfit));
        continued.map_err(|misfit| {
            let has_only_streams = self.sources().iter().all(|it| it.is_append_only);
            match misfit {
                Misfit::ChangingRows if has_only_streams && follows_time(self) => Misfit::TimedRows,
                _ => misfit,
            }
        })
    }

    fn with_state_of(&self, earlier: &Self, terms: EditTerms) -> Result<Self, Misfit> {
        let zone = self.zone_after(earlier).ok_or(Misfit::Zone)?;
        check_frame(earlier, self)?;

        let mut symbols = Symbols::default();
        let old = Outline::of(earlier, &mut symbols)?;
        let new = Outline::of(self, &mut symbols)?;
        let withdrawn = old
            .aggregation_to_withdraw()
            .zip(new.aggregation_to_withdraw());
        let old_body = old.body(withdrawn.map(|(it, _)| it));
        let new_body = new.body(withdrawn.map(|(_, it)| it));
        if old_body.len() != new_body.len() {
            return Err(Misfit::Operators);
        }

        let mut content = Content::clone(&self.0);
        content.zone = zone.clone();
        content.past = earlier.0.past.clone();
        let comparison = Comparison {
            old: &old,
            new: &new,
        };
        let mut counts_alike = true;
        for (&before, &now) in old_body.iter().zip(new_body) {
            comparison.check_step(before, now, withdrawn == Some((before, now)))?;
            counts_alike &= comparison.gets_same_rows(before, now);
            content
                .state_numbers
                .insert(now, earlier.state_number(before));
        }

        let mut row_count = None;
        if let Some((before, now)) = withdrawn {
            let slots = comparison.slots((before, now), &symbols, terms)?;
            counts_alike &= !slots.has_other_arguments;
            row_count = slots.row_count;
            comparison.put_slots(&mut content, slots, &symbols, terms);
        } else {
            comparison.keep_last_route(&mut content.layout.steps)?;
        }
        number_tail(&mut content, earlier);

        // Its aggregates now have their earlier positions, so equal symbols mean equal columns.
        let plan = Self(Arc::new(content));
        let withdrawn_step = withdrawn.map(|(it, _)| it);
        let running = Outline::of(&plan, &mut symbols)?;
        let comparison = Comparison {
            old: &old,
            new: &running,
        };
        let carried_columns = comparison.carried_columns(withdrawn_step)?;
        if withdrawn.is_none() || carried_columns.is_some() {
            counts_alike &= comparison.publishes_alike(carried_columns.as_deref());
        }

        let mut plan = plan.with_ages(earlier, carried_columns.as_deref(), terms)?;
        let new_columns = plan.columns_since(terms.time_ms);
        let content = Arc::make_mut(&mut plan.0);
        if !counts_alike {
            content.past.changed_ms = terms.time_ms;
        }

        let is_exact = counts_alike
            && new_columns.is_empty()
            && content.past.choice.complete_from_ms() < terms.time_ms
            && reads_alike(earlier, self);
        let continuation = Continuation {
            withdrawn_step,
            carried_columns,
            new_columns,
            is_exact,
            converted_sources: Vec::new(),
            row_count,
        };
        plan.with_continuation(self, continuation, terms)
    }

    /// Notes the ages of the result, unless totals of different ages meet in it.
    fn with_ages(
        mut self,
        earlier: &Self,
        carried_columns: Option<&[Option<usize>]>,
        terms: EditTerms,
    ) -> Result<Self, Misfit> {
        let ages = ResultAges::of(&self, &self.0.past.slots);
        ages.check(&self)?;

        let mut columns = ages.columns();
        columns.resize(self.columns().len(), Age::default());
        for (age, origin) in columns.iter_mut().zip(carried_columns.unwrap_or_default()) {
            let of_carried_rows = match origin {
                Some(column) => earlier.0.past.of_column(*column),
                None => Age::since(terms.time_ms),
            };
            *age = of_carried_rows.max(*age);
        }

        let past = &mut Arc::make_mut(&mut self.0).past;
        past.columns = columns;
        past.choice = match carried_columns {
            Some(_) => ages.choice().max(past.choice),
            None => ages.choice(),
        };
        Ok(self)
    }

    /// Returns the names of the columns that have all records only from this time on.
    fn columns_since(&self, time_ms: u64) -> Vec<String> {
        let columns = self.columns().iter().zip(&self.0.past.columns);
        let young = columns.filter(|(_, age)| age.complete_from_ms() == time_ms);
        young.map(|(column, _)| column.name.clone()).collect()
    }

    fn with_continuation(
        mut self,
        declared: &Self,
        continuation: Continuation,
        terms: EditTerms,
    ) -> Result<Self, Misfit> {
        let content = Arc::make_mut(&mut self.0);
        content.version = content.version.max(SINK_VERSION);
        content.graft = Some(Graft::new(declared, None).ok_or(Misfit::TooComplex)?);
        content.continuation = Some(Box::new(continuation));
        Ok(self.noting_discarded(terms))
    }

    /// Whether it is a result of [`Self::continuing`] that lacks no more of the past than the plan
    /// before it.
    pub fn is_exact_continuation(&self) -> bool {
        self.0.continuation.as_ref().is_some_and(|it| it.is_exact)
    }

    /// Whether it has used [`EditTerms::counts_stored_rows`]. Release 0.5.0 would ignore that.
    pub fn counts_stored_rows(&self) -> bool {
        self.row_count_slot().is_some()
    }

    pub(crate) fn row_count_slot(&self) -> Option<RowCountSlot> {
        self.0.continuation.as_ref()?.row_count
    }

    /// For a result of [`Self::continuing`], returns the columns that know nothing of earlier rows.
    pub fn new_columns(&self) -> Option<&[String]> {
        Some(&self.0.continuation.as_ref()?.new_columns)
    }
}

/// Whether the time can retract rows of a plan.
fn follows_time(plan: &ViewPlan) -> bool {
    plan.0.layout.steps.iter().any(|step| match &step.kind {
        StepKind::Compute(Operation::Threshold(threshold)) => threshold.clock.is_some(),
        kind => matches!(kind, StepKind::Compute(Operation::Clock(_))),
    })
}

fn check_frame(old: &ViewPlan, new: &ViewPlan) -> Result<(), Misfit> {
    if old.partitions() != new.partitions() {
        Err(Misfit::Partitions)
    } else if !all_pairs(old.sources(), new.sources(), continues_source) {
        let mut sources = old.sources().iter().zip(new.sources());
        let rescaled = sources.find_map(|(old, new)| rescaled_column(old, new));
        Err(rescaled.map_or(Misfit::Sources, Misfit::Scale))
    } else if old.stages().iter().any(|it| it.counts_failures) {
        Err(Misfit::Gathered)
    } else if old.stages() != new.stages() {
        Err(Misfit::Operators)
    } else {
        Ok(())
    }
}

/// Returns the name of a stored `numeric` column whose new type does not take its values as they are.
fn rescaled_column(old: &Source, new: &Source) -> Option<String> {
    let before = old.columns.iter().map(|it| &old.table.columns[*it]);
    let now = new.columns.iter().map(|it| &new.table.columns[*it]);
    let (column, _) = before.zip(now).find(|(before, now)| {
        before.name == now.name
            && (before.kind, now.kind) == (Type::Numeric, Type::Numeric)
            && !keeps_values(before, now)
    })?;
    (!old.is_append_only).then(|| column.name.clone())
}

/// The rows of a table are stored. Of a stream only the watermark is, which keeps windows closed.
fn continues_source(old: &Source, new: &Source) -> bool {
    if !(old.is_append_only && new.is_append_only) {
        return reads_like(old, new);
    }

    let time_column = |source: &Source| {
        let column = &source.table.columns[source.columns[source.event_time?]];
        Some((column.name.clone(), column.kind))
    };
    old.event_time.is_none() || time_column(old) == time_column(new)
}

/// Whether both take the same records for the same values, as far as both read a column.
fn reads_alike(old: &ViewPlan, new: &ViewPlan) -> bool {
    let is_alike = |old: &Source, new: &Source| {
        let before = old.columns.iter().map(|it| &old.table.columns[*it]);
        let mut pairs = before.flat_map(|before| {
            let now = new.columns.iter().map(|it| &new.table.columns[*it]);
            now.map(move |now| (before, now))
        });
        old.event_time.is_some() == new.event_time.is_some()
            && pairs.all(|(before, now)| before.name != now.name || keeps_values(before, now))
    };
    all_pairs(old.sources(), new.sources(), is_alike)
}

/// The last step keeps its state. The others after the body begin without any.
fn number_tail(content: &mut Content, earlier: &ViewPlan) {
    let old_last = earlier.0.layout.steps.len() - 1;
    let last = content.layout.steps.len() - 1;
    let numbers = &mut content.state_numbers;
    numbers.insert(last, earlier.state_number(old_last));

    let mut highest = (0..=old_last)
        .map(|it| earlier.state_number(it))
        .fold(0, usize::max);
    for (number, step) in content.layout.steps.iter().enumerate() {
        if outline::is_base_step(step) {
            numbers.entry(number).or_insert_with(|| {
                highest += 1;
                highest
            });
        }
    }
}

/// The running plan and the one that is to take its place.
struct Comparison<'a> {
    old: &'a Outline<'a>,
    new: &'a Outline<'a>,
}

impl Comparison<'_> {
    /// Checks that a new step can take the state of an old one.
    fn check_step(&self, before: usize, now: usize, is_withdrawn: bool) -> Result<(), Misfit> {
        use {Operation::Aggregate, StepKind::Compute};

        let old = self.old.step(before);
        let new = self.new.step(now);
        let old_inputs = self.old.inputs(before);
        let new_inputs = self.new.inputs(now);
        let has_columns = |count| {
            all_pairs(&old_inputs, &new_inputs, |old, new| {
                new.has_columns_of(old, count)
            })
        };

        let is_same_lookup = match (&old.kind, &new.kind) {
            (Compute(Operation::Join(old)), Compute(Operation::Join(new))) => {
                self.looks_up_alike((before, old), (now, new))
            }
            _ => false,
        };
        let stores_alike = match (&old.kind, &new.kind) {
            (Compute(Aggregate(old)), Compute(Aggregate(new))) => {
                old.key_count == new.key_count
                    && has_columns(Some(old.key_count))
                    && (is_withdrawn || self.has_same_aggregates(before, now))
            }
            _ if is_same_lookup => true,
            (Compute(old), Compute(new)) => old.computes_like(new) && has_columns(None),
            (old, new) => old == new && has_columns(None),
        };
        // Rows from before a new watermark have no timers, which a retraction would miss.
        let expires_alike =
            old.expiries == new.expiries || (old.expiries.is_empty() && old.is_append_only);
        // The keys of a lookup are the same, although they can be at other positions of its events.
        let has_same_route =
            |port: usize, old: &Flow<'_>, new: &Flow<'_>| match (&old.route, &new.route) {
                (Some(Route::Hash(old)), Some(Route::Hash(new))) if is_same_lookup && port == 0 => {
                    old.len() == new.len()
                }
                (old, new) => old == new,
            };
        let mut ports = old_inputs.iter().zip(&new_inputs).enumerate();
        let has_same_place = old.stage == new.stage
            && old.is_append_only == new.is_append_only
            && old_inputs.len() == new_inputs.len()
            && ports
                .all(|(port, (old, new))| old.base == new.base && has_same_route(port, old, new));

        if !(stores_alike && expires_alike && has_same_place) {
            return Err(Misfit::Operators);
        }
        if !all_pairs(&old_inputs, &new_inputs, Flow::may_become) {
            return Err(Misfit::ChangingRows);
        }
        Ok(())
    }

    /// Whether two lookups store the same table, and find the same rows in it. Each comes with the
    /// number of its step.
    ///
    /// Their streams may have other columns. A lookup holds events only after a partial epoch, and a
    /// view is never revised there.
    fn looks_up_alike(&self, (before, old): (usize, &Join), (now, new): (usize, &Join)) -> bool {
        if !(is_pairing_lookup(old) && is_pairing_lookup(new)) {
            return false;
        }

        let old_table = &self.old.inputs(before)[1];
        let new_table = &self.new.inputs(now)[1];
        let has_same_table =
            old.is_unique[1] == new.is_unique[1] && new_table.has_columns_of(old_table, None);

        // A row of a lookup has the columns of the event, and then those of the table.
        let old_row = &self.old.flows[before].columns;
        let new_row = &self.new.flows[now].columns;
        let has_same_keys = all_pairs(&old.keys, &new.keys, |old, new| {
            (old.columns[1], old.matches_null) == (new.columns[1], new.matches_null)
                && old_row[old.columns[0]].widens_to(&new_row[new.columns[0]])
        });
        let has_same_conditions = all_pairs(&old.conditions, &new.conditions, |old, new| {
            let composed = old.composed_with(old_row).zip(new.composed_with(new_row));
            composed.is_some_and(|(old, new)| old.widens_to(&new))
        });

        old.kind == new.kind && has_same_table && has_same_keys && has_same_conditions
    }

    /// Whether the same conditions choose the rows of both steps.
    fn gets_same_rows(&self, before: usize, now: usize) -> bool {
        let old_inputs = self.old.inputs(before);
        all_pairs(&old_inputs, &self.new.inputs(now), Flow::chooses_like)
    }

    /// Lets each row reach the subtask that has counted its earlier copies.
    fn keep_last_route(&self, steps: &mut [Step]) -> Result<(), Misfit> {
        let old = self.old.result();
        let new = self.new.result();
        let is_by_whole_row =
            |it: &Flow<'_>| it.route == Some(Route::Hash((0..it.columns.len()).collect()));
        if old.route == new.route || (is_by_whole_row(&old) && is_by_whole_row(&new)) {
            return Ok(());
        }

        // A graft has brought all rows to the first subtask.
        let gather = Route::Hash(Vec::new());
        match &mut steps[steps.len() - 2].kind {
            StepKind::Exchange(route) if old.route.as_ref() == Some(&gather) => {
                *route = gather;
                Ok(())
            }
            _ => Err(Misfit::Operators),
        }
    }
}
