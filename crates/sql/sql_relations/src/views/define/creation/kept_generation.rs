//! Keeps a dropped generation whose history its successor lacks, and brings its result back.
use super::ViewCreator;
use crate::views::succession::{
    fencing::{retire, until_stopped},
    saved_result,
};
use query::Result;
use sql_catalog::{
    catalog::{definition::Definition, history::KeptGeneration},
    views::new_view::NewView,
};
use sql_runtime::context::erasure::Deadline;

/// Five days, and an hour in which nothing resumes. Brokers keep offsets and records for seven.
const KEEP_MS: i64 = 121 * 3_600_000;

impl ViewCreator<'_> {
    /// Ends a dropped generation, and puts the saved result of the one before it into its log.
    pub(super) async fn restore_kept(&self, dropped: &Definition) -> Result<()> {
        let kept = dropped
            .history
            .kept()
            .expect("only a kept generation is resumed");
        retire(self.context, &self.context.application_id(dropped)).await?;
        Box::pin(saved_result::restore(
            self.context,
            dropped,
            &kept.definition,
        ))
        .await
    }

    /// Saves the result of a dropped generation, which its successor is about to overwrite.
    pub(super) async fn keep(&self, new: &NewView, dropped: &Definition) -> Result<KeptGeneration> {
        let context = self.context;
        let dropped_at_ms = new.dropped_at_ms.expect("only a dropped view is kept");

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
        Ok(KeptGeneration {
            definition,
            suspended_at_ms,
            resumable_until_ms: suspended_at_ms + context.resumption_ms(),
        })
    }
}
