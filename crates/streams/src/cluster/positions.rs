//! Checks that the group's offsets still belong to a task's results. The two are stored apart, so
//! offsets can expire, be deleted or be restored while the state stays.

use super::logs::offsets;
use crate::{
    instance::shared::{Shared, now_ms},
    model::{error::Error, ids::TaskId, log_fingerprint::LogFingerprint},
    planning::{flows::topics_behind, restore},
    processing::task::Task,
};
use client::{
    TopicPartition,
    admin::{CommittedOffset, IsolationLevel, OffsetSpec},
};
use std::collections::BTreeSet;

/// An application that has stopped at a loss finds it again at its next start, which comes after the
/// time that a person has accepted losses until. So that time counts for this much longer.
const RESTART_ALLOWANCE_MS: i64 = 10 * 60 * 1000;

/// Whether a loss that is found now is the one that has stopped the application, and that somebody
/// has accepted since.
pub(crate) fn is_loss_accepted(shared: &Shared) -> bool {
    let tuning = &shared.tuning;
    tuning.fails_on_loss && tuning.losses_accepted_until >= now_ms() - RESTART_ALLOWANCE_MS
}

/// Returns a loss as an error. It is only logged if it is accepted, or if the settings say so.
pub(crate) fn report_loss(shared: &Shared, loss: &str) -> Result<(), Error> {
    let application = &shared.config.application_id;
    if !shared.tuning.fails_on_loss || is_loss_accepted(shared) {
        tracing::error!("{application}: {loss}");
        return Ok(());
    }

    Err(Error::Group {
        application: application.clone(),
        reason: format!(
            "{loss}; to go on all the same, start it within ten minutes with \
             `mainstem.accept.lost.input.until.ms` at the present time, which is {}, or in SQL run \
             `ALTER QUERY ... ACCEPT LOSS`. That covers all losses of those ten minutes",
            now_ms()
        ),
    })
}

/// Reports that the offsets no longer fit the results, for this reason.
pub(crate) fn report_lost_position(shared: &Shared, cause: &str) -> Result<(), Error> {
    let loss = format!(
        "it has lost its position: {cause}. A reset of the application, or in SQL `ALTER QUERY ... \
         REBUILD`, computes its results again"
    );
    report_loss(shared, &loss)
}

/// Returns whether a restored task without any committed offset has state from earlier input, and
/// reports that. A reset of the application is no such case, because it deletes the changelogs.
pub(super) async fn check_state_without_offsets(
    shared: &Shared,
    id: TaskId,
    inputs: &[TopicPartition],
) -> Result<bool, Error> {
    // Workers keep their progress in their state, and compare it themselves.
    if shared.topology.0.workers.is_some() {
        return Ok(false);
    }

    let config = &shared.config;
    let mut has_committed = false;
    for at in inputs {
        has_committed |=
            restore::input_position(&config.state, at)?.is_some_and(|offset| offset > 0);
    }

    if !restore::is_stateful(&shared.topology, id) {
        if has_committed && feeds_kept_state(shared, inputs).await? {
            let loss = format!(
                "the committed offsets of task {id} were deleted or have expired, but the state \
                 that it feeds is still there, so that can count records twice or lack some"
            );
            report_lost_position(shared, &loss)?;
            return Ok(true);
        }

        // Deleting the group is the usual way to run such a task over its input again.
        if has_committed {
            tracing::warn!(
                "{}: the committed offsets of task {id} were deleted or have expired, so it may \
                 repeat its results",
                config.application_id
            );
        }
        return Ok(false);
    }

    // Without transactions, a crash before the first commit leaves state without offsets too. So
    // does a punctuation in a task that has never had a record.
    let is_lost = restore::has_logged_entries(&shared.topology, id, &config.state)?
        && (has_committed
            || config.is_exactly_once()
                && has_had_records(shared, inputs).await?
                && !is_newly_repartitioned(shared, inputs).await?);
    if is_lost {
        let loss = format!(
            "task {id} has state, but its committed offsets were deleted or have expired, so its \
             results can count records twice or lack some"
        );
        report_lost_position(shared, &loss)?;
    }
    Ok(is_lost)
}

/// Returns whether an offset was committed for an earlier topic of its name, and reports that. Such
/// an offset comes from a backup, and the results may have got further since.
///
/// Tools commit no metadata, so an offset that a person has set always fits.
pub(super) fn check_topic(
    shared: &Shared,
    task: &mut Task,
    at: &TopicPartition,
    committed: Option<&CommittedOffset>,
) -> Result<bool, Error> {
    let cluster = shared.admin.cluster().metadata();
    let cluster_id = cluster.cluster_id.as_deref().unwrap_or_default();
    let topic = shared.layout().topics.get(&at.topic).copied();
    let Some(log) = topic.and_then(|topic| LogFingerprint::new(cluster_id, topic.id)) else {
        return Ok(false);
    };

    let is_lost = task.identify_log(&at.topic, log, committed.map_or("", |it| &it.metadata));
    if is_lost {
        let loss = format!(
            "the committed offset of {at} is from an earlier topic of this name, so the results \
             can count records twice or lack some"
        );
        report_lost_position(shared, &loss)?;
    }
    Ok(is_lost)
}

/// Returns whether a mirror may have copied results without their offset, and reports that. A task
/// without transactions repeats records after any crash, so it has lost nothing.
pub(super) fn check_promotion(
    shared: &Shared,
    at: &TopicPartition,
    committed: Option<&CommittedOffset>,
) -> Result<bool, Error> {
    let is_lost = shared.config.is_exactly_once()
        && committed.is_some_and(|it| Task::is_promoted_by_force(&it.metadata));
    if is_lost {
        let loss = format!(
            "{at} is a copy that was promoted by force, so the results can count records twice"
        );
        report_lost_position(shared, &loss)?;
    }
    Ok(is_lost)
}

/// Returns whether the records of these inputs are repartitioned for tasks with state, and those
/// still have their offsets. That happens if only the input was created again. A reset of the
/// application deletes the repartition topics, and their offsets with them.
async fn feeds_kept_state(shared: &Shared, inputs: &[TopicPartition]) -> Result<bool, Error> {
    let application = &shared.config.application_id;
    let topology = shared.current_topology();
    let mut downstream = BTreeSet::new();
    for at in inputs {
        downstream.extend(topics_behind(&topology, application, &at.topic, false));
    }

    let has_changelog = !downstream.is_subset(&shared.repartitions);
    if !has_changelog {
        return Ok(false);
    }

    let committed = shared.admin.group_offsets(application).await?;
    Ok(committed.keys().any(|at| downstream.contains(&at.topic)))
}

/// Returns whether a repartitioning has been put before a task, as SQL does when a source gets more
/// partitions. The group then still has its other offsets, and no record of the new inputs has been
/// purged, which would follow a commit.
async fn is_newly_repartitioned(shared: &Shared, inputs: &[TopicPartition]) -> Result<bool, Error> {
    if !inputs
        .iter()
        .all(|at| shared.repartitions.contains(&at.topic))
    {
        return Ok(false);
    }

    let isolation = IsolationLevel::ReadUncommitted;
    let starts = offsets(shared, inputs, OffsetSpec::Earliest, isolation).await?;
    if starts.values().any(|start| *start > 0) {
        return Ok(false);
    }

    let application = &shared.config.application_id;
    Ok(!shared.admin.group_offsets(application).await?.is_empty())
}

async fn has_had_records(shared: &Shared, inputs: &[TopicPartition]) -> Result<bool, Error> {
    let ends = offsets(
        shared,
        inputs,
        OffsetSpec::Latest,
        IsolationLevel::ReadUncommitted,
    )
    .await?;
    Ok(ends.values().any(|end| *end > 0))
}
