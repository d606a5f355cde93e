//! Deletes the records of a trunk's log that no branch needs. Any server may do that.
use super::ticks::confirm_time;
use crate::views::{context::ViewContext, progress::Progress};
use client::{
    TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
};
use query::Result;
use sql_catalog::catalog::{
    definition::{Definition, DefinitionKind},
    errors::system_error,
};
use sql_runtime::context::erasure::Deadline;
use std::time::Duration;

const INTERVAL_MS: i64 = 180_000;
/// A view that is being defined may start at such a recent record, and is in no catalog yet.
const MIN_AGE_MS: i64 = 300_000;
/// A view that has stopped must not fill the disks. After this time, it needs a rebuild.
const MAX_AGE_MS: i64 = 7 * 24 * 3_600_000;

/// Never returns.
pub(crate) async fn keep_trimming(context: &ViewContext, trunk: &Definition) {
    let interval_ms = context
        .environment
        .within_deadline(INTERVAL_MS, Deadline::interval_ms);
    loop {
        tokio::time::sleep(Duration::from_millis(interval_ms.unsigned_abs())).await;
        if let Err(error) = trim(context, trunk).await {
            tracing::warn!("the topic {} was not trimmed: {error}", trunk.topic);
        }
    }
}

async fn trim(context: &ViewContext, trunk: &Definition) -> Result<()> {
    let log = TopicPartition::new(trunk.topic.as_str(), 0);
    let now = context.environment.now();

    let mut positions = Vec::new();
    let mut has_expired_view = false;
    for view in context.engine.current().materialized_views() {
        if let DefinitionKind::Member { family, .. } = &view.definition.kind
            && family.trunk.id == trunk.id
        {
            let dropped_for_ms = view.dropped_at_ms.map(|time| now - time);
            if dropped_for_ms.is_some_and(|age| age >= context.suspension_ms()) {
                has_expired_view = true;
                continue;
            }

            let progress = Progress::of(context, &view.definition).await?;
            positions.push(*progress.offsets.get(&log).unwrap_or(&family.start.offset));
        }
    }
    let Some(slowest) = positions.into_iter().min() else {
        return Ok(());
    };

    let limited = |age_ms| {
        context
            .environment
            .within_deadline(age_ms, Deadline::retention_ms)
    };

    // This comes last, so that it also finds the records that were written meanwhile.
    let recent = first_offset_since(context, &log, now - limited(MIN_AGE_MS)).await?;
    let unexpired = first_offset_since(context, &log, now - limited(MAX_AGE_MS)).await?;
    let needed = recent.map_or(slowest, |recent| recent.min(slowest));

    let first_kept = needed.max(unexpired.unwrap_or(0));
    if has_expired_view || first_kept > slowest {
        Box::pin(confirm_time(context, now)).await?;
    }

    let before = [(log, first_kept)].into();
    context
        .admin()
        .delete_records(&before)
        .await
        .only()
        .map(drop)
        .map_err(system_error)
}

async fn first_offset_since(
    context: &ViewContext,
    log: &TopicPartition,
    time_ms: i64,
) -> Result<Option<i64>> {
    let requested = [(log.clone(), OffsetSpec::Timestamp(time_ms))].into();
    let listed = context
        .admin()
        .list_offsets(&requested, IsolationLevel::ReadUncommitted)
        .await;
    Ok(listed.only().map_err(system_error)?.offset)
}
