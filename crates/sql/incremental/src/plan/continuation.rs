//! Applies an edit from now on: a *continuation* is a new plan with the state of an earlier one.
//!
//! ```text
//! stream ─► filters, expressions ─► joins ─► last aggregation ─► tail ─► result
//!           may change              stay     gets aggregates     may change
//! ```
//!
//! A step may change if its input is append-only, because no old row is ever retracted through it.
//! Steps with state keep their kinds, their keys and their columns. The tail may change because the
//! aggregation [withdraws](crate::Task::withdraw) its groups, and emits them again. Rows that only
//! the result still has, such as closed windows, are *carried* over column by column.
mod aggregates;
mod outline;
mod result;

use super::{
    Content, Route, SINK_VERSION, Step, StepKind, ViewPlan,
    graft::Graft,
    succession::{all_pairs, keeps_values, reads_like},
};
use outline::{Flow, Outline, Symbols};
use query::{
    Type,
    algebra::{Operation, Source},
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
    #[error("it has another time zone")]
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
    /// The plans cannot be compared.
    #[error("its expressions are too large to compare")]
    TooComplex,
}

/// How a plan takes over from the one just before it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Continuation {
    /// The aggregation of the earlier plan whose groups are emitted again.
    pub withdrawn_step: Option<usize>,
    /// If rows are carried: for each column, the earlier one that has its value.
    carried_columns: Option<Vec<Option<usize>>>,
    /// The names of the columns that know nothing of earlier rows.
    new_columns: Vec<String>,
}

impl ViewPlan {
    /// Returns a plan that keeps what an earlier one has computed, and treats later rows as this one
    /// does. The caller compares the topics of their sources.
    pub fn continuing(&self, earlier: &Self) -> Result<Self, Misfit> {
        self.with_state_of(earlier).map_err(|misfit| {
            let has_only_streams = self.sources().iter().all(|it| it.is_append_only);
            match misfit {
                Misfit::ChangingRows if has_only_streams && follows_time(self) => Misfit::TimedRows,
                _ => misfit,
            }
        })
    }

    fn with_state_of(&self, earlier: &Self) -> Result<Self, Misfit> {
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
        let comparison = Comparison {
            old: &old,
            new: &new,
        };
        for (&before, &now) in old_body.iter().zip(new_body) {
            comparison.check_step(before, now, withdrawn == Some((before, now)))?;
            content
                .state_numbers
                .insert(now, earlier.state_number(before));
        }

        let mut new_columns = Vec::new();
        if let Some((before, now)) = withdrawn {
            let slots = comparison.slots(before, now, &symbols)?;
            new_columns = slots.new_columns(&new);
            slots.apply_to(&mut content.layout.steps);
        } else {
            comparison.keep_last_route(&mut content.layout.steps)?;
        }
        number_tail(&mut content, earlier);

        // Its aggregates now have their earlier positions, so equal symbols mean equal columns.
        let mut plan = Self(Arc::new(content));
        let withdrawn_step = withdrawn.map(|(it, _)| it);
        let running = Outline::of(&plan, &mut symbols)?;
        let carried_columns = Comparison {
            old: &old,
            new: &running,
        }
        .carried_columns(withdrawn_step)?;
        for (origin, column) in carried_columns.iter().flatten().zip(self.columns()) {
            if origin.is_none() && !new_columns.contains(&column.name) {
                new_columns.push(column.name.clone());
            }
        }

        let content = Arc::make_mut(&mut plan.0);
        content.version = content.version.max(SINK_VERSION);
        content.graft = Some(Graft::new(self, None).ok_or(Misfit::TooComplex)?);
        content.continuation = Some(Box::new(Continuation {
            withdrawn_step,
            carried_columns,
            new_columns,
        }));
        Ok(plan)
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
    } else if old.zone() != new.zone() {
        Err(Misfit::Zone)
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

        let stores_alike = match (&old.kind, &new.kind) {
            (Compute(Aggregate(old)), Compute(Aggregate(new))) => {
                old.key_count == new.key_count
                    && has_columns(Some(old.key_count))
                    && (is_withdrawn || self.has_same_aggregates(before, now))
            }
            (Compute(old), Compute(new)) => old.computes_like(new) && has_columns(None),
            (old, new) => old == new && has_columns(None),
        };
        // Rows from before a new watermark have no timers, which a retraction would miss.
        let expires_alike =
            old.expiries == new.expiries || (old.expiries.is_empty() && old.is_append_only);
        let has_same_place = old.stage == new.stage
            && old.is_append_only == new.is_append_only
            && all_pairs(&old_inputs, &new_inputs, |old, new| {
                old.base == new.base && old.route == new.route
            });

        if !(stores_alike && expires_alike && has_same_place) {
            return Err(Misfit::Operators);
        }
        if !all_pairs(&old_inputs, &new_inputs, Flow::may_become) {
            return Err(Misfit::ChangingRows);
        }
        Ok(())
    }

    /// Lets each row reach the task that has counted its earlier copies.
    fn keep_last_route(&self, steps: &mut [Step]) -> Result<(), Misfit> {
        let old = self.old.result();
        let new = self.new.result();
        let is_by_whole_row =
            |it: &Flow<'_>| it.route == Some(Route::Hash((0..it.columns.len()).collect()));
        if old.route == new.route || (is_by_whole_row(&old) && is_by_whole_row(&new)) {
            return Ok(());
        }

        // A graft has brought all rows to the first task.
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
