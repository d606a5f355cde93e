//! Decides whether a statement changes a view in place, which keeps the history in its state.
use super::{Decider, Decision, Publication, Refusal, Step, Which};
use crate::{
    catalog::{
        definition::{Definition, DefinitionKind, Revision, ViewSource},
        history::{Cutover, History},
    },
    views::{
        new_view::NewView,
        state_reuse::{Meaning, continues_source, continues_stream},
    },
};
use incremental::{Misfit, ViewPlan};

/// Why an edit cannot apply from now on.
#[derive(Debug, thiserror::Error)]
pub(super) enum Hindrance {
    #[error(
        "only the trunk of its family still has its rows, and that lacks a join, a column or a type \
         of the new query"
    )]
    Trunk,
    #[error("only the trunk of its family still has its rows, so it must stay there, without {0}")]
    LeavesFamily(&'static str),
    #[error("only a materialized view changes in place")]
    Kind,
    #[error("it reads other topics, or reads their records in another way")]
    Records,
    #[error(transparent)]
    Plan(#[from] Misfit),
}

impl<'a> Decider<'a, '_> {
    /// Returns the previous generation with the new plan and options, if that is possible and better.
    ///
    /// A rebuild also reads the records again that have failed, so it is better unless it loses some.
    pub(super) fn revision(&self, would_lose: bool) -> Step<'a, Option<Definition>> {
        let Self {
            new,
            previous,
            facts,
        } = *self;

        // A rebuild can get another plan, as in a family, whose rows have other ids.
        let mut skipped = new.options.skipped_records.iter();
        let skips_rows = skipped.any(|it| it.starts_with(incremental::ROW_ID_PREFIX));
        let skips_others = previous.skipped_records != new.options.skipped_records
            && (skips_rows || previous.sources.iter().any(ViewSource::is_append_only));
        if new.wants_rebuild() || !(would_lose || skips_others) || !self.has_state() {
            return Ok(None);
        }

        let now = facts.now_ms.unsigned_abs();
        let is_worthwhile = |it: &Definition| {
            would_lose || (it.plan.refill().is_none() && it.plan.new_columns().is_none())
        };
        let Some(revised) = revised(previous, new, now).filter(is_worthwhile) else {
            return Ok(None);
        };
        let publication = self.publication(Which::Previous, previous)?;
        if publication == Publication::Nothing || !self.is_intact(Which::Previous, previous)? {
            return Ok(None);
        }

        if publication == Publication::EarlierRevision {
            return Err(Decision::Refuse(Refusal::Unpublished));
        }
        match self.failing_row(&revised.plan)? {
            Some(error) => Err(Decision::Refuse(Refusal::FailingRow(error))),
            None => Ok(Some(revised)),
        }
    }
}

/// Returns what the latest change in place has cost.
pub fn revision_warnings(view: &Definition) -> Vec<String> {
    if let Some(new_columns) = view.plan.new_columns() {
        let mut warning = format!(
            "the view of {} keeps the history of the columns that stay, and the edit applies from \
             now on",
            view.topic
        );
        if !new_columns.is_empty() {
            warning += &format!(
                "; these lack the past, because they have a new aggregate or value: {}",
                new_columns.join(", ")
            );
        }
        return vec![warning];
    }

    let DefinitionKind::View {
        revision: Some(revision),
        ..
    } = &view.kind
    else {
        return Vec::new();
    };
    if view.plan.refill().is_none() {
        return Vec::new();
    }

    let topic = &view.topic;
    let mut warnings = Vec::new();
    if revision
        .earlier
        .plan
        .declared()
        .grafted_on(&view.plan)
        .is_none()
    {
        warnings.push(format!(
            "the view of {topic} keeps its history only in the new rows and columns, so this \
             change cannot be undone"
        ));
    }
    if view.plan.has_leftover_expressions() {
        warnings.push(format!(
            "to keep its history, the view of {topic} still computes expressions of its earlier \
             query, so a row that fails in those is still an error"
        ));
    }
    warnings
}

fn can_change_in_place(previous: &Definition, new: &Meaning<'_>) -> bool {
    matches!(previous.kind, DefinitionKind::View { .. })
        && !new.is_frozen
        && new.options.sink.is_none()
}

/// Returns a plan that computes the past of the new query from what the view stores.
fn recomputed(previous: &Definition, new: &Meaning<'_>) -> Option<ViewPlan> {
    let mut plans = [new.plan].into_iter().chain(new.earlier_plans);
    let plan = match plans.clone().find(|it| it.can_succeed(&previous.plan)) {
        Some(plan) => plan.clone(),
        None => plans.find_map(|it| it.grafted_on(&previous.plan))?,
    };

    let running = Meaning {
        plan: &plan,
        ..*new
    };
    let has_same_sources =
        (0..new.sources.len()).all(|it| continues_source(previous, &running, it));
    (can_change_in_place(previous, new) && has_same_sources).then_some(plan)
}

/// Returns a plan that applies the new query from now on.
pub(super) fn continued(previous: &Definition, new: &Meaning<'_>) -> Result<ViewPlan, Hindrance> {
    if matches!(previous.kind, DefinitionKind::Member { .. }) {
        return Err(hindrance_of_member(new));
    }
    if !can_change_in_place(previous, new) {
        return Err(Hindrance::Kind);
    }

    // A view of an earlier release has the operators of that release's plans.
    let plan = new.plan.continuing(&previous.plan).or_else(|misfit| {
        let mut others = new.earlier_plans.iter();
        others
            .find_map(|it| it.continuing(&previous.plan).ok())
            .ok_or(misfit)
    })?;

    let running = Meaning {
        plan: &plan,
        ..*new
    };
    let goes_on = |index: usize| {
        continues_stream(&previous.sources[index], &new.sources[index])
            || continues_source(previous, &running, index)
    };
    if !(0..new.sources.len()).all(goes_on) {
        return Err(Hindrance::Records);
    }
    Ok(plan)
}

/// A member takes every edit of its own part from its trunk (`new_branch.rs`), with all of its past.
fn hindrance_of_member(new: &Meaning<'_>) -> Hindrance {
    if new.options.family == Some(false) {
        Hindrance::LeavesFamily("family = false")
    } else if new.options.dead_letter_topic.is_some() {
        Hindrance::LeavesFamily("a dead_letter_topic")
    } else if new.plan.partitions() > 1 {
        Hindrance::LeavesFamily("further partitions")
    } else {
        Hindrance::Trunk
    }
}

fn next_plan(previous: &Definition, new: &NewView) -> Option<ViewPlan> {
    let meaning = new.meaning();
    let from_now_on = || {
        continued(previous, &meaning)
            .ok()
            .filter(|_| new.keeps_history())
    };

    match recomputed(previous, &meaning) {
        // A further stage would rule out later edits from now on.
        Some(graft) if graft.stages() != previous.plan.stages() => from_now_on()
            .filter(|it| it.has_past_of(&graft))
            .or(Some(graft)),
        Some(plan) => Some(plan),
        None => from_now_on(),
    }
}

/// Returns `None` unless the state of a generation fits the new view.
pub(super) fn revised(previous: &Definition, new: &NewView, now_ms: u64) -> Option<Definition> {
    let DefinitionKind::View {
        result_log_id,
        connector,
        ..
    } = &previous.kind
    else {
        return None;
    };
    let with_revision = |revision| DefinitionKind::View {
        result_log_id: result_log_id.clone(),
        revision,
        connector: connector.clone(),
    };

    let plan = next_plan(previous, new)?;
    let mut earlier = Definition {
        generation: previous.marker_generation(),
        kind: with_revision(None),
        history: History::default(),
        ..previous.clone()
    };

    let mut sources = new.sources.clone();
    for (before, now) in earlier.sources.iter_mut().zip(&mut sources) {
        match before {
            // Its unread rows can have any columns, and are all written again with the new layout.
            ViewSource::View { .. } if new.was_paused => before.clone_from(now),
            // The log of a view can have unread rows with the layout that was known so far.
            ViewSource::View { .. } => now.clone_from(before),
            _ => {}
        }
    }
    let number = now_ms.max(earlier.generation + 1);

    let mut view = Definition {
        plan,
        sources,
        formats: new.options.formats(),
        skips_errors: new.options.skips_errors,
        dead_letter_topic: new.options.dead_letter_topic.clone(),
        skipped_records: new.options.skipped_records.clone(),
        max_state_bytes: new.options.max_state_bytes,
        kind: with_revision(Some(Box::new(Revision { number, earlier }))),
        ..previous.clone()
    };
    if !has_same_layout(previous, &view) {
        view.layout = number;
    }
    if let Some(columns) = view.plan.new_columns() {
        view.history.cutovers.push(Cutover {
            time_ms: now_ms.cast_signed(),
            new_columns: columns.to_vec(),
        });
    }
    Some(view)
}

/// Whether equal rows of both have equal records in the same topic.
pub fn has_same_layout(previous: &Definition, new: &Definition) -> bool {
    new.extends(previous)
        && previous.extends(new)
        && previous.output() == new.output()
        && (&previous.formats, &previous.topic_id) == (&new.formats, &new.topic_id)
}
