//! Finds out when an empty repartition topic is really idle, and not only waiting for its writers.
//!
//! A task that joins a source with a repartition topic must not run ahead in the source while older records are still on
//! their way. The writers may be in any instance, so their committed offsets tell how far they are. A *mark* is taken so:
//!
//! 1. Look up the end offsets of the reader's inputs.
//! 2. Look up the end offsets of all inputs upstream, and wait until they are committed. Repeat that for each
//!    repartition topic on the way.
//! 3. Look up the end offsets of the reader's inputs again.
//!
//! Whoever has read a repartition topic up to (3) has everything that comes from records which existed at (1). So it may
//! process its other inputs up to (1). Writers never wait for readers, and marks are taken only while a task needs one.

use super::{flow::Flow, layout::Layout, logs, shared::Shared};
use crate::{error::Error, sync::lock};
use client::{
    TopicPartition,
    admin::{IsolationLevel, OffsetSpec, OffsetsOf},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::{sync::Notify, time::sleep};

/// The shortest time between two requests for the same thing. It grows while the writers have a backlog.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// A wait for writers that make no progress is logged after this time.
const WARNING_AFTER: Duration = Duration::from_secs(60);

type Offsets = BTreeMap<TopicPartition, i64>;

#[derive(Debug)]
pub(super) struct Mark {
    pub(super) began: Instant,
    /// The end offsets of the inputs before the writers were awaited.
    pub(super) before: Offsets,
    /// The same afterwards.
    pub(super) after: Offsets,
}

/// The last mark of each unit that needs marks.
pub(super) struct Marks(BTreeMap<i32, Slot>);

#[derive(Default)]
struct Slot {
    last: Mutex<Option<Arc<Mark>>>,
    wanted: Notify,
}

impl Marks {
    pub(super) fn new(flow: &Flow) -> Self {
        Self(flow.readers.keys().chain(&flow.ordered).map(|part| (*part, Slot::default())).collect())
    }

    pub(super) fn units(&self) -> impl Iterator<Item = i32> {
        self.0.keys().copied()
    }

    pub(super) fn last(&self, unit: i32) -> Option<Arc<Mark>> {
        lock(&self.0[&unit].last).clone()
    }

    /// Asks for a new mark. The stream threads are woken when it is there.
    pub(super) fn request(&self, unit: i32) {
        self.0[&unit].wanted.notify_one();
    }
}

/// Takes a mark of a unit each time one is requested.
pub(super) async fn take_on_request(shared: Arc<Shared>, unit: i32) -> Result<(), Error> {
    let slot = &shared.marks.0[&unit];
    loop {
        slot.wanted.notified().await;
        match take(&shared, unit).await {
            Ok(mark) => {
                *lock(&slot.last) = Some(Arc::new(mark));
                shared.wake_threads();
                sleep(MIN_PAUSE).await;
            }
            // The monitor decides when the cluster has been away for too long, and what a missing topic means.
            Err(error) if super::thread::is_transient(&error) => {
                tracing::debug!("sub-topology {unit}: cannot look up offsets: {}", transport::Chain(&error));
                sleep(MAX_PAUSE).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

async fn take(shared: &Shared, unit: i32) -> Result<Mark, client::Error> {
    let (layout, began) = (shared.layout(), Instant::now());
    let own = inputs_of(&layout, shared.flow.parts(unit));
    let before = ends(shared, &own).await?;
    let Some(reader) = shared.flow.readers.get(&unit) else {
        return Ok(Mark { began, after: before.clone(), before });
    };
    let mut upstream = inputs_of(&layout, reader.upstream.iter().copied());
    let on_the_way = reader.upstream.iter().filter_map(|part| layout.part(*part));
    for _ in 0..=on_the_way.map(|part| part.repartition_sources.len()).sum() {
        wait_until_committed(shared, unit, ends(shared, &upstream).await?).await?;
        upstream.retain(|at| shared.repartitions.contains(&at.topic));
    }
    Ok(Mark { began, before, after: ends(shared, &own).await? })
}

fn inputs_of(layout: &Layout, subtopologies: impl IntoIterator<Item = i32>) -> Vec<TopicPartition> {
    let tasks = subtopologies.into_iter().flat_map(|part| layout.tasks_of(part));
    tasks.flat_map(|(_, inputs)| inputs.iter().cloned()).collect()
}

async fn ends(shared: &Shared, partitions: &[TopicPartition]) -> Result<Offsets, client::Error> {
    // In a repartition topic, committed records may lie behind another writer's open transaction, which ends soon.
    let isolation_of = |at: &TopicPartition| match shared.repartitions.contains(&at.topic) {
        true => IsolationLevel::ReadUncommitted,
        false => shared.main.config.isolation,
    };
    let mut ends = Offsets::new();
    for isolation in [IsolationLevel::ReadCommitted, IsolationLevel::ReadUncommitted] {
        let alike: Vec<_> = partitions.iter().filter(|at| isolation_of(at) == isolation).cloned().collect();
        if !alike.is_empty() {
            ends.extend(logs::offsets(shared, &alike, OffsetSpec::Latest, isolation).await?);
        }
    }
    Ok(ends)
}

/// Waits until the group has committed these offsets, or has made no progress for `task.timeout.ms`.
async fn wait_until_committed(shared: &Shared, reader: i32, mut left: Offsets) -> Result<(), client::Error> {
    let group = &shared.config.application_id;
    let (mut pause, mut least, mut progress_at, mut has_warned) =
        (MIN_PAUSE, i64::MAX, Instant::now(), false);
    left.retain(|_, end| *end > 0);
    while !left.is_empty() {
        let requested = OffsetsOf { group: group.clone(), partitions: Some(left.keys().cloned().collect()) };
        let committed = shared.admin.list_group_offsets(&[requested], false).await.only()?.committed;
        let lag =
            |at: &TopicPartition, end: i64| end - committed.get(at).map_or(0, |committed| committed.offset);
        let layout = shared.layout();
        left.retain(|at, end| lag(at, *end) > 0 && layout.inputs.contains(&at.topic));
        let Some(behind) = left.keys().next() else { break };
        let total = left.iter().map(|(at, end)| lag(at, *end)).sum();
        if total < least || shared.is_paused() {
            (least, progress_at) = (total, Instant::now());
        } else if progress_at.elapsed() > shared.config.patience {
            tracing::warn!(
                "{group}: sub-topology {reader} goes on without {behind}, whose records may be late now"
            );
            break;
        } else if progress_at.elapsed() > WARNING_AFTER && !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(
                "{group}: sub-topology {reader} waits for the task that reads {behind}, which does not commit"
            );
        }
        sleep(pause).await;
        pause = (pause * 3 / 2).min(MAX_PAUSE);
    }
    Ok(())
}
