//! Decides whether a statement changes a view in place, which keeps the history in its state.
use super::{Decider, Decision, Publication, Refusal, Step, Which};
use crate::{
    catalog::{
        definition::{Definition, DefinitionKind, Revision, ViewSource},
        history::{Cutover, History, time_text},
    },
    views::{
        new_view::NewView,
        state_reuse::{Meaning, SourceColumns, continues_source, continues_stream},
    },
};
use incremental::{EditTerms, Misfit, ViewPlan};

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
        let Self { new, previous, .. } = *self;

        // A rebuild can get another plan, as in a family, whose rows have other ids.
        let mut skipped = new.options.skipped_records.iter();
        let skips_rows = skipped.any(|it| it.starts_with(incremental::ROW_ID_PREFIX));
        let skips_others = previous.skipped_records != new.options.skipped_records
            && (skips_rows || previous.sources.iter().any(ViewSource::is_append_only));
        if new.wants_rebuild() || !(would_lose || skips_others) || !self.has_state() {
            return Ok(None);
        }

        let is_worthwhile = |it: &Definition| {
            would_lose || (it.plan.refill().is_none() && it.plan.new_columns().is_none())
        };
        let Some(mut revised) = revised(previous, new, self.terms()).filter(is_worthwhile) else {
            return Ok(None);
        };

        // The terms depend on the answer, so the decision is made again with it.
        if revised.plan.counts_stored_rows() {
            self.is_upgrade_confirmed()?;
        }
        if new.was_awaited {
            self.await_present_rows(&mut revised);
        }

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

    /// Returns the previous generation without its discarded totals, if the statement gives those up.
    pub(super) fn without_accepted_totals(&self) -> Step<'a, Option<Definition>> {
        let Self { new, previous, .. } = *self;
        if !new.options.accepts_history {
            return Ok(None);
        }
        let Some(plan) = previous
            .plan_with_ages()
            .without_discarded(u64::MAX, self.terms())
        else {
            return Ok(None);
        };

        if self.publication(Which::Previous, previous)? != Publication::LatestRevision {
            return Err(Decision::Refuse(Refusal::Unpublished));
        }
        Ok(
            with_plan(previous, plan, self.terms()).map(|view| Definition {
                max_state_bytes: new.options.max_state_bytes,
                ..view
            }),
        )
    }

    pub(super) fn terms(&self) -> EditTerms {
        let now_ms = self.facts.now_ms;
        let may_roll_back = self.facts.answers.is_upgrade_confirmed == Some(false);
        EditTerms {
            // DELETE also removes the row that stands in for an empty input.
            counts_stored_rows: !may_roll_back && !self.previous.history.has_deleted_groups,
            keep_until_ms: (now_ms + self.facts.discarded_totals_ms).unsigned_abs(),
            ..terms_after(self.previous, now_ms)
        }
    }

    /// Keeps a revision from publishing before it has read what the views below it have now.
    fn await_present_rows(&self, view: &mut Definition) {
        let looked_up = view.plan.looked_up_sources();
        for (index, extent) in view.extents.iter_mut().enumerate() {
            let present = self
                .facts
                .extents
                .iter()
                .find(|it| it.topic_id == extent.topic_id);
            if let (ViewSource::View { .. }, Some(present)) = (&view.sources[index], present)
                && !looked_up.contains(&index)
            {
                extent.ends.clone_from(&present.ends);
            }
        }
    }
}

/// Returns the terms of a revision that discards nothing.
fn terms_after(previous: &Definition, now_ms: i64) -> EditTerms {
    let time_ms = now_ms.unsigned_abs().max(previous.marker_generation() + 1);
    EditTerms {
        time_ms,
        keep_until_ms: time_ms,
        counts_stored_rows: false,
    }
}

/// Returns the revision that empties the discarded totals of a view whose time is up, if it has any.
/// The view must have published its last change.
pub fn without_expired_totals(view: &Definition, now_ms: i64) -> Option<Definition> {
    let terms = terms_after(view, now_ms);
    let plan = view.plan.without_discarded(now_ms.unsigned_abs(), terms)?;
    with_plan(view, plan, terms)
}

/// Returns what the latest change in place has cost.
pub fn revision_warnings(view: &Definition) -> Vec<String> {
    let DefinitionKind::View {
        revision: Some(revision),
        ..
    } = &view.kind
    else {
        return Vec::new();
    };

    let topic = &view.topic;
    let earlier = &revision.earlier.plan;
    let mut warnings = Vec::new();
    if let Some(cutover) = view.history.cutovers.last()
        && cutover.time_ms.unsigned_abs() == revision.number
    {
        let mut warning = format!(
            "the view of {topic} keeps the history of the columns that stay, and the edit applies \
             from now on"
        );
        if !cutover.new_columns.is_empty() {
            warning += &format!(
                "; these lack the past, because they have a new aggregate or value: {}",
                cutover.new_columns.join(", ")
            );
        }
        warnings.push(warning);
    }

    let is_irreversible = match view.plan.refill() {
        Some(_) => earlier.declared().grafted_on(&view.plan).is_none(),
        None => view.plan.drops_carried_column(earlier),
    };
    let latest_return = view.plan.discarded_until().max();
    if is_irreversible {
        warnings.push(format!(
            "the view of {topic} keeps its history only in the new rows and columns, so this \
             change cannot be undone"
        ));
    } else if let Some(until_ms) =
        latest_return.filter(|it| Some(*it) > earlier.discarded_until().max())
    {
        warnings.push(format!(
            "the view of {topic} keeps the totals that it no longer shows until {}, so that an edit \
             can bring them back",
            time_text(until_ms.cast_signed())
        ));
    }

    if view.plan.refill().is_some() && view.plan.has_leftover_expressions() {
        warnings.push(format!(
            "to keep its history, the view of {topic} still computes expressions of its earlier \
             query, so a row that fails in those is still an error"
        ));
    }
    let lingering = view.plan.lingering_columns();
    if !lingering.is_subset(&earlier.lingering_columns()) {
        warnings.push(format!(
            "to keep its history, the view of {topic} still stores these columns of its earlier \
             query: {}",
            Vec::from_iter(lingering).join(", ")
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
fn recomputed(previous: &Definition, new: &Meaning<'_>, terms: EditTerms) -> Option<ViewPlan> {
    let earlier = previous.plan_with_ages();
    let plan = if new.plan.can_succeed(&earlier) {
        new.plan.clone()
    } else {
        new.plan.grafted_on(&earlier)?
    };

    let plan = plan.inheriting(&earlier, terms).ok()?;
    (can_change_in_place(previous, new) && has_same_sources(previous, new, &plan)).then_some(plan)
}

/// The same over the versions of its tables that the view knows, which it also returns.
///
/// After an earlier edit, the view can store a column that its query does not read. The table may
/// have dropped that since, and its present version then no longer fits the stored rows.
fn recomputed_over_known_tables(
    previous: &Definition,
    new: &Meaning<'_>,
    terms: EditTerms,
) -> Option<(ViewPlan, Vec<ViewSource>)> {
    let mut plan = new.plan.clone();
    let mut sources = new.sources.to_vec();
    let mut has_earlier_table = false;

    for (index, (before, now)) in previous.sources.iter().zip(new.sources).enumerate() {
        // The workers ignore a dropped column only in a table that no database writes.
        let is_altered = matches!(
            (before, now),
            (ViewSource::Table(known), ViewSource::Table(present))
                if known.captured.is_none() && known.versions.number() != present.versions.number()
        );
        if !is_altered {
            continue;
        }
        let Some(over_known) = plan.with_source_of(&previous.plan, index) else {
            continue;
        };

        // The plans compare only names and types, which another column may have taken.
        let known = SourceColumns {
            source: before,
            read: &over_known.sources()[index].columns,
        };
        let present = SourceColumns {
            source: now,
            read: &new.plan.sources()[index].columns,
        };
        if present.are_read_like(known) {
            plan = over_known;
            sources[index] = before.clone();
            has_earlier_table = true;
        }
    }
    if !has_earlier_table {
        return None;
    }

    let meaning = Meaning {
        plan: &plan,
        sources: &sources,
        ..*new
    };
    let recomputed = recomputed(previous, &meaning, terms)?;
    Some((recomputed, sources))
}

fn has_same_sources(previous: &Definition, new: &Meaning<'_>, plan: &ViewPlan) -> bool {
    let running = Meaning { plan, ..*new };
    (0..new.sources.len()).all(|it| continues_source(previous, &running, it))
}

/// Returns a plan that applies the new query from now on, or even to the past if it can.
pub(super) fn continued(
    previous: &Definition,
    new: &Meaning<'_>,
    terms: EditTerms,
) -> Result<ViewPlan, Hindrance> {
    if matches!(previous.kind, DefinitionKind::Member { .. }) {
        return Err(hindrance_of_member(new));
    }
    if !can_change_in_place(previous, new) {
        return Err(Hindrance::Kind);
    }

    let plan = new.plan.continuing(&previous.plan_with_ages(), terms)?;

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

/// Whether a continuation gives all records what the new query would give them.
fn is_exact(previous: &Definition, new: &Meaning<'_>, plan: &ViewPlan) -> bool {
    plan.is_exact_continuation() && has_same_sources(previous, new, plan)
}

fn next_plan(previous: &Definition, new: &NewView, terms: EditTerms) -> Option<ViewPlan> {
    let meaning = new.meaning();
    let continuation = || continued(previous, &meaning, terms).ok();

    // A conversion retracts and inserts all rows of a table, which is slow. A view can do without it
    // unless its integers have become decimals.
    let needs_no_choice = |plan: &ViewPlan| {
        is_exact(previous, &meaning, plan)
            && (plan.converted_sources().is_empty() || plan.converts_integers(&previous.plan))
    };

    match recomputed(previous, &meaning, terms) {
        // A further stage would rule out later edits from now on.
        Some(graft) if graft.stages() != previous.plan.stages() => {
            continuation().filter(needs_no_choice).or(Some(graft))
        }
        Some(plan) => Some(plan),
        None => continuation().filter(|it| new.keeps_history() || needs_no_choice(it)),
    }
}

/// Returns `None` unless the state of a generation fits the new view.
pub(super) fn revised(
    previous: &Definition,
    new: &NewView,
    terms: EditTerms,
) -> Option<Definition> {
    let (plan, sources) = match next_plan(previous, new, terms) {
        Some(plan) => (plan, new.sources.clone()),
        None => recomputed_over_known_tables(previous, &new.meaning(), terms)?,
    };
    let cutover = plan
        .new_columns()
        .filter(|_| !is_exact(previous, &new.meaning(), &plan));
    let cutover = cutover.map(|columns| Cutover {
        time_ms: terms.time_ms.cast_signed(),
        new_columns: columns.to_vec(),
    });

    let mut view = Definition {
        sources,
        formats: new.options.formats(),
        skips_errors: new.options.skips_errors,
        dead_letter_topic: new.options.dead_letter_topic.clone(),
        skipped_records: new.options.skipped_records.clone(),
        max_state_bytes: new.options.max_state_bytes,
        ..with_plan(previous, plan, terms)?
    };
    view.history.cutovers.extend(cutover);
    if !has_same_layout(previous, &view) {
        view.layout = terms.time_ms;
    }

    if let DefinitionKind::View {
        revision: Some(revision),
        ..
    } = &mut view.kind
    {
        for (before, now) in revision.earlier.sources.iter_mut().zip(&mut view.sources) {
            align_layouts(before, now, new.was_paused);
        }
    }
    Some(view)
}

/// Tells both plans of a revision which rows of a view below them to skip.
fn align_layouts(before: &mut ViewSource, now: &mut ViewSource, was_paused: bool) {
    match (&mut *before, &*now) {
        // Its unread rows can have any columns, and are all written again with the new layout.
        (ViewSource::View { layout, .. }, ViewSource::View { layout: new, .. }) if was_paused => {
            *layout = *new;
        }
        // The log of a view can have unread rows with the layout that was known so far.
        (ViewSource::View { .. }, _) => now.clone_from(before),
        _ => {}
    }
}

/// Returns the revision of a generation that differs only in its plan, if its kind can have one.
fn with_plan(previous: &Definition, plan: ViewPlan, terms: EditTerms) -> Option<Definition> {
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

    let earlier = Definition {
        generation: previous.marker_generation(),
        kind: with_revision(None),
        history: History::default(),
        ..previous.clone()
    };
    let revision = Revision {
        number: terms.time_ms,
        earlier,
    };
    Some(Definition {
        plan,
        kind: with_revision(Some(Box::new(revision))),
        ..previous.clone()
    })
}

/// Whether equal rows of both have equal records in the same topic.
pub fn has_same_layout(previous: &Definition, new: &Definition) -> bool {
    new.extends(previous)
        && previous.extends(new)
        && previous.output() == new.output()
        && (&previous.formats, &previous.topic_id) == (&new.formats, &new.topic_id)
}
