//! Decides whether a statement changes a view in place, which keeps the history in its state.
use super::{NewView, has_same_layout};
use crate::{
    catalog::definition::{Definition, Revision, ViewSource},
    cluster::brokers::NOT_READY,
    views::{
        progress::Progress,
        service::MaterializedViews,
        state_reuse::{Meaning, continues_source},
    },
};
use query::{Error, Result};

impl MaterializedViews {
    /// Returns the previous generation with the new plan and options, if that is possible and better.
    ///
    /// A rebuild also reads the records again that have failed, so it is better unless it loses some.
    pub(super) async fn revise(
        &self,
        new: &NewView,
        would_lose: bool,
    ) -> Result<Option<Definition>> {
        let Some(previous) = new.previous.as_deref() else {
            return Ok(None);
        };

        // A rebuild can get another plan, as in a family, whose rows have other ids.
        let mut skipped = new.options.skipped_records.iter();
        let skips_rows = skipped.any(|it| it.starts_with(incremental::ROW_ID_PREFIX));
        let skips_others = previous.skipped_records != new.options.skipped_records
            && (skips_rows || previous.sources.iter().any(ViewSource::is_append_only));
        if new.wants_rebuild() || !(would_lose || skips_others) || !self.has_state(new) {
            return Ok(None);
        }

        let now = self.context.environment.now().unsigned_abs();
        let is_worthwhile = |it: &Definition| would_lose || it.plan.refill().is_none();
        let Some(revised) = revised(previous, &new.meaning(), now).filter(is_worthwhile) else {
            return Ok(None);
        };
        let progress = Progress::of(&self.context, previous).await?;
        if progress.published() == 0 || !self.is_intact(previous).await? {
            return Ok(None);
        }

        if !progress.shows_revision(previous) {
            return Err(
                Error::new(NOT_READY, "the view has yet to publish its last change").with_hint(
                    "Let it run with its last statement until FLUSH returns, and try again.",
                ),
            );
        }

        Box::pin(self.check_graft(previous, &revised)).await?;
        Ok(Some(revised))
    }
}

/// Returns what the latest change in place has cost.
pub(crate) fn graft_warnings(view: &Definition) -> Vec<String> {
    let Some(revision) = view
        .revision
        .as_ref()
        .filter(|_| view.plan.refill().is_some())
    else {
        return Vec::new();
    };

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

/// Returns `None` unless the state of a generation fits the new view.
fn revised(previous: &Definition, new: &Meaning<'_>, now_ms: u64) -> Option<Definition> {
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
    if previous.is_frozen
        || previous.family.is_some()
        || new.is_frozen
        || previous.output.is_some()
        || new.options.sink.is_some()
        || !has_same_sources
    {
        return None;
    }

    // The log of a view can have unread rows with the layout that was known so far.
    let sources = previous
        .sources
        .iter()
        .zip(new.sources)
        .map(|(before, now)| match before {
            ViewSource::View { .. } => before.clone(),
            _ => now.clone(),
        });
    let earlier = Definition {
        generation: previous.marker_generation(),
        revision: None,
        ..previous.clone()
    };
    let number = now_ms.max(earlier.generation + 1);

    let mut view = Definition {
        plan,
        sources: sources.collect(),
        formats: new.options.formats(),
        skips_errors: new.options.skips_errors,
        dead_letter_topic: new.options.dead_letter_topic.clone(),
        skipped_records: new.options.skipped_records.clone(),
        max_state_bytes: new.options.max_state_bytes,
        revision: Some(Box::new(Revision { number, earlier })),
        ..previous.clone()
    };
    if !has_same_layout(previous, &view) {
        view.layout = number;
    }
    Some(view)
}
