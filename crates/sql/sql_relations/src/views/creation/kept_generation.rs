//! Keeps a dropped generation whose history its successor lacks, and resumes it for its statement.
//!
//! Tools such as dbt drop and create a view for each edit, and show no warnings. So such a loss is
//! stored with the new view until somebody accepts it, and can be undone for some days.
use super::{NewView, revision::revised};
use crate::views::{
    budget::has_room_to_keep,
    fencing::{retire, until_stopped},
    progress::Progress,
    saved_result,
    service::MaterializedViews,
};
use query::Result;
use sql_catalog::{
    catalog::{
        definition::{Definition, DefinitionKind},
        history::{KeptGeneration, UnacceptedLoss},
    },
    views::state_reuse::{Difference, difference},
};
use sql_runtime::context::erasure::Deadline;

/// Five days, and an hour in which nothing resumes. Brokers keep offsets and records for seven.
const KEEP_MS: i64 = 121 * 3_600_000;

impl MaterializedViews {
    /// Stores a loss with the new generation, unless somebody has asked for it.
    pub(super) async fn note_loss(
        &self,
        new: &NewView,
        view: &mut Definition,
        reason: &str,
    ) -> Result<()> {
        // After a second edit, the first generation still has the longest history.
        if new.wants_rebuild()
            || new.is_frozen
            || new.options.sink.is_some()
            || self.kept_by(new).is_some()
        {
            return Ok(());
        }

        let kept = Box::pin(self.keep(new)).await?;
        if kept.is_some() {
            // If a resumption is interrupted, no restored row may pass for one of this generation.
            view.layout = view.generation;
        }
        let reason = reason.to_owned();
        view.history.loss = Some(Box::new(UnacceptedLoss { reason, kept }));
        Ok(())
    }

    /// Returns the kept generation, if the view was dropped and this is that generation's statement.
    pub(super) async fn resume_kept(&self, new: &NewView) -> Result<Option<Definition>> {
        let context = &self.context;
        let (Some(dropped), Some(kept)) = (new.previous.as_deref(), self.kept_by(new)) else {
            return Ok(None);
        };
        let is_wanted = new.dropped_at_ms.is_some()
            && !new.wants_rebuild()
            && difference(kept, &new.meaning()) != Difference::Meaning;
        if !is_wanted
            || !self.can_go_on(kept).await?
            || !saved_result::exists(context, kept).await?
        {
            return Ok(None);
        }

        let number = context
            .environment
            .now()
            .unsigned_abs()
            .max(dropped.marker_generation() + 1);
        let Some(mut view) = revised(kept, new, number) else {
            return Ok(None);
        };
        // With a new layout, the workers write each row again, and readers skip those in between.
        view.layout = view.marker_generation();
        view.compatible_since = Some(view.layout);

        self.register_schemas(new).await?;
        retire(context, &context.application_id(dropped)).await?;
        Box::pin(saved_result::restore(context, dropped, kept)).await?;
        Ok(Some(view))
    }

    fn kept_by<'a>(&self, new: &'a NewView) -> Option<&'a Definition> {
        let kept = new.previous.as_ref()?.history.kept()?;
        (self.context.environment.now() < kept.resumable_until_ms).then_some(&kept.definition)
    }

    async fn keep(&self, new: &NewView) -> Result<Option<KeptGeneration>> {
        let context = &self.context;
        let (Some(dropped), Some(dropped_at_ms)) = (new.previous.as_deref(), new.dropped_at_ms)
        else {
            return Ok(None);
        };
        let is_suitable = self.has_state(new)
            && matches!(
                dropped.kind,
                DefinitionKind::View { .. } | DefinitionKind::Frozen { .. }
            )
            && difference(dropped, &new.meaning()) == Difference::Meaning;
        if !is_suitable
            || !self.can_go_on(dropped).await?
            || !has_room_to_keep(context, dropped).await?
        {
            return Ok(None);
        }

        let [_, log] = self.topics(new, &saved_result::id_of(dropped));
        until_stopped(context, dropped).await?;
        self.create(&log).await?;
        Box::pin(saved_result::save(context, dropped)).await?;

        let mut definition = dropped.clone();
        if let Some(earlier) = &mut definition.history.loss {
            earlier.kept = None;
        }
        let keep_ms = context
            .environment
            .within_deadline(KEEP_MS, Deadline::retention_ms);
        let suspended_at_ms = dropped_at_ms + keep_ms - context.suspension_ms();
        Ok(Some(KeptGeneration {
            definition,
            suspended_at_ms,
            resumable_until_ms: suspended_at_ms + context.resumption_ms(),
        }))
    }

    async fn can_go_on(&self, view: &Definition) -> Result<bool> {
        let progress = Progress::of(&self.context, view).await?;
        Ok(progress.published() > 0
            && progress.shows_revision(view)
            && Box::pin(self.is_intact(view)).await?)
    }
}
