//! Keeps the task offsets that a member reports, and ends warm-ups whose lag the member cannot
//! report.
//!
//! Kafka Streams learns where a changelog ends only from a record that it restores. So it reports
//! no lag for a task with an empty changelog, or with state on disk that is up to date. Such a task
//! has caught up when its offset stands still. If only one of its stores is idle, the offset moves
//! and the lag stays unknown; that warm-up ends after a fixed time.

use super::{Heartbeat, Role, TaskId, TaskOffsets, Tasks, Topology, tasks::Progress};
use base::CollectOrdered;
use config::GroupSettings;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// An offset must stand still for this many heartbeat intervals. A lag may be unknown for this many
/// report intervals.
const INTERVALS: u32 = 3;
/// Opening a store can take longer than a few short heartbeat intervals.
const MIN_IDLE_TIME: Duration = Duration::from_secs(15);

/// The task offsets of one member.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) progress: Progress,
    /// The member's warm-up tasks whose lag is unknown.
    unknown: BTreeMap<TaskId, Watch>,
}

#[derive(Clone, Copy, Debug)]
struct Watch {
    since: Instant,
    offset: Option<i64>,
    /// The last time at which the offset changed, or had a reason to stand still.
    moved_at: Instant,
}

impl Report {
    /// Takes in the offsets of a heartbeat. A state directory can have tasks of an earlier
    /// topology; they are left out.
    pub(super) fn update(&mut self, request: &Heartbeat, topology: &Topology) {
        let keep = |offsets: &TaskOffsets| {
            let known = offsets.iter().filter_map(|(task, offset)| {
                let (subtopology, _) = topology.subtopologies.get_key_value(&task.subtopology)?;
                Some((
                    TaskId {
                        subtopology: subtopology.clone(),
                        partition: task.partition,
                    },
                    *offset,
                ))
            });
            known.collect_map()
        };

        if request.is_join() {
            *self = Self::default();
        }
        if let Some(offsets) = &request.task_offsets {
            self.progress.offsets = Some(keep(offsets));
        }
        if let Some(end_offsets) = &request.task_end_offsets {
            self.progress.end_offsets = keep(end_offsets);
        }
    }

    /// Decides which warm-up tasks count as caught up without a lag.
    pub(super) fn watch_warmups(
        &mut self,
        assigned: &Tasks,
        now: Instant,
        settings: &GroupSettings,
    ) {
        let with_role = |role: Role| {
            assigned
                .iter()
                .filter(move |(_, held)| **held == role)
                .map(|(task, _)| task)
        };
        let Self { progress, unknown } = self;
        if with_role(Role::Warmup).next().is_some() {
            // It has reported to the previous coordinator, and sends offsets only when they change.
            progress.offsets.get_or_insert_default();
        }
        // A member reports an active task only while it restores it. Its other copies wait for
        // that.
        let is_restoring = || with_role(Role::Active).any(|task| progress.offset(task).is_some());
        let mut is_paused = None;
        let watch = |task: &TaskId| {
            let offset = progress.offset(task);
            let mut watch = unknown.get(task).copied().unwrap_or(Watch {
                since: now,
                offset,
                moved_at: now,
            });
            if watch.offset != offset || *is_paused.get_or_insert_with(is_restoring) {
                (watch.offset, watch.moved_at) = (offset, now);
            }
            (task.clone(), watch)
        };
        *unknown = with_role(Role::Warmup)
            .filter(|task| progress.reported_lag(task).is_none())
            .map(watch)
            .collect_map();

        let idle_limit = MIN_IDLE_TIME.max(settings.streams_heartbeat_interval_ms * INTERVALS);
        let limit = idle_limit.max(settings.streams_task_offset_interval_ms * INTERVALS);
        let ready = unknown
            .iter()
            .filter(|(_, watch)| now - watch.moved_at >= idle_limit || now - watch.since >= limit);
        progress.presumed_ready = ready.map(|(task, _)| task.clone()).collect_set();
    }
}

/// Returns how often a member with these tasks should report offsets. During a warm-up that is with
/// each heartbeat, or an offset would seem to stand still.
pub(super) fn interval(assigned: &Tasks, settings: &GroupSettings) -> Duration {
    match assigned.values().any(|role| *role == Role::Warmup) {
        true => settings
            .streams_task_offset_interval_ms
            .min(settings.streams_heartbeat_interval_ms),
        false => settings.streams_task_offset_interval_ms,
    }
}
