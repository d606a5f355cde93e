//! Opens a task: finds where the group is, brings the state up to date, and makes the operators.

use super::{
    logs::offsets,
    outputs::max_ahead_ms,
    positions::{
        check_promotion, check_state_without_offsets, check_topic, is_loss_accepted,
        report_lost_position,
    },
    restored_topics::{check_inputs, check_outputs},
    restoring,
};
use crate::{
    instance::{
        local_tasks::Ownership,
        settings::FutureLimit,
        shared::{Shared, now_ms},
    },
    model::{error::Error, ids::TaskId},
    planning::{flows::topics_behind, restore},
    processing::task::{Part, Task, TaskOptions},
};
use base::CollectOrdered;
use client::{
    TopicPartition,
    admin::{CommittedOffset, IsolationLevel, OffsetSpec, OffsetsOf},
    consumer::Start,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    sync::{Arc, atomic::AtomicI64},
    time::{Duration, SystemTime},
};
use tokio::sync::watch;

/// While the group's offsets take longer than this, the state follows its changelogs.
const SLOW_OFFSETS: Duration = Duration::from_millis(200);
/// The request for log start offsets is retried for long if a topic was deleted meanwhile.
const LOG_START_TIMEOUT: Duration = Duration::from_secs(2);

/// A task that can begin.
pub(crate) struct OpenTask {
    pub(crate) task: Task,
    /// Where to read each input.
    pub(crate) starts: Vec<(TopicPartition, Start)>,
    /// Whether a start depends on the time at which the task was opened, so that it must be
    /// committed at once.
    pub(crate) has_new_start: bool,
    pub(crate) committed: BTreeMap<TopicPartition, i64>,
    /// The first offset that is not processed, for the inputs that a cut limits.
    pub(crate) limits: BTreeMap<TopicPartition, i64>,
    pub(crate) ownership: Ownership,
}

/// Opens a task that reads these partitions.
pub(crate) async fn open(
    shared: Arc<Shared>,
    id: TaskId,
    inputs: BTreeSet<TopicPartition>,
) -> Result<OpenTask, Error> {
    let ownership = shared.local_tasks.own(id).await;
    // The offsets come first: what belongs to them is in the changelogs then.
    let mut committed = committed_while_following(&shared, id, &inputs).await?;
    Box::pin(restoring::restore(&shared, id)).await?;

    let inputs = Vec::from_iter(inputs);
    let mut has_lost_position =
        committed.is_empty() && Box::pin(check_state_without_offsets(&shared, id, &inputs)).await?;
    has_lost_position |= Box::pin(check_inputs(&shared, &mut committed)).await?;

    let mut first_offsets = BTreeMap::new();
    for at in inputs {
        let start = match committed.get(&at) {
            Some(committed) => Some(committed.offset),
            None => first_offset(&shared, &at).await?,
        };
        first_offsets.insert(at, start);
    }

    forget_inputs(&shared, id, &first_offsets).await?;
    let log_starts = log_starts(&shared, &first_offsets).await;
    if has_lost_position {
        // The loss is stored with an offset, so there must be one even if no record comes.
        first_offsets.extend(
            log_starts
                .iter()
                .map(|(at, start)| (at.clone(), Some(*start))),
        );
    }

    let has_new_start = first_offsets
        .iter()
        .any(|(at, start)| start.is_some() && !committed.contains_key(at));
    let config = &shared.config;
    let options = TaskOptions {
        state: config.state.clone(),
        errors: config.errors.clone(),
        caches: config.caches,
        wall_time: now_ms(),
        ..TaskOptions::new(&config.application_id)
    };

    let part = Part::Subtopology(usize::try_from(id.subtopology).unwrap_or(usize::MAX));
    let mut task = Task::open(&shared.current_topology(), part, id.partition, options)?;
    if shared.topology.0.workers.is_some() {
        task.set_worker_inputs(&Vec::from_iter(first_offsets.keys()))?;
    }

    let mut starts = Vec::with_capacity(first_offsets.len());
    for (at, start) in first_offsets {
        has_lost_position |= check_topic(&shared, &mut task, &at, committed.get(&at))?;
        has_lost_position |= check_promotion(&shared, &at, committed.get(&at))?;
        task.resume_at(
            &at,
            start,
            committed
                .get(&at)
                .map_or("", |committed| &committed.metadata),
        )?;
        let start = start.or_else(|| log_starts.get(&at).copied());
        starts.push((at, start.map_or(Start::Earliest, Start::Offset)));
    }

    has_lost_position |= Box::pin(check_outputs(&shared, &mut task, &committed)).await?;
    set_up_time(&shared, id, &mut task);
    if has_lost_position {
        if !is_loss_accepted(&shared) {
            task.note_lost_position(now_ms());
        }
        // The next commit must store the loss, or end its cause, even if no offset has moved.
        committed.clear();
    }
    let has_new_start =
        review_losses(&shared, id, &mut task)? || has_new_start || has_lost_position;
    for (at, _) in starts
        .iter()
        .filter(|(at, _)| !shared.repartitions.contains(&at.topic))
    {
        let millis = match shared.tuning.future_limit {
            FutureLimit::None => continue,
            FutureLimit::Millis(millis) => millis,
            FutureLimit::OfTopics => Box::pin(max_ahead_ms(&shared, &at.topic)).await,
        };
        task.limit_future(at, millis);
    }

    let committed = committed
        .into_iter()
        .map(|(at, committed)| (at, committed.offset))
        .collect_map();
    let limit = |(at, start): &(TopicPartition, Start)| {
        let first = if let Start::Offset(offset) = start {
            *offset
        } else {
            0
        };
        Some((
            at.clone(),
            shared.tuning.cut.as_ref()?.limit(at)?.max(first),
        ))
    };
    let limits = starts.iter().filter_map(limit).collect_map();
    Ok(OpenTask {
        task,
        starts,
        has_new_start,
        committed,
        limits,
        ownership,
    })
}

/// Tells a task in which order it reads its inputs, and what moves its clocks.
fn set_up_time(shared: &Shared, id: TaskId, task: &mut Task) {
    let tuning = &shared.tuning;
    for topic in &tuning.read_first {
        let behind = topics_behind(
            &shared.topology,
            &shared.config.application_id,
            topic,
            false,
        );
        for topic in behind.iter().chain([topic]) {
            task.read_first(&TopicPartition::new(Arc::clone(topic), id.partition));
        }
    }
    task.set_result_lag(tuning.result_lag);

    let Some(slot) = shared.watermarks.get(&id.subtopology) else {
        return;
    };
    if tuning.cut.is_some() {
        return task.hold_for_cut();
    }
    if tuning.follows_sources && shared.topology.has_final_results() {
        task.follow_inputs(&slot.inputs);
        if slot
            .inputs
            .iter()
            .any(|topic| tuning.writers.has_written(topic))
        {
            task.follow_writers();
        }
    }
    if task.has_own_disorder() {
        task.wait_for_watermarks();
    }
}

/// Repeats the report of lost input until it is accepted. Returns whether that must be committed.
fn review_losses(shared: &Shared, id: TaskId, task: &mut Task) -> Result<bool, Error> {
    let is_accepted = task.accept_losses(shared.tuning.losses_accepted_until);
    if let Some(count) = task.lost_offsets() {
        tracing::error!(
            "{}: the results of task {id} lack up to {count} records that were deleted unread; \
             `mainstem.accept.lost.input.until.ms={}` accepts that",
            shared.config.application_id,
            now_ms()
        );
    }
    if task.has_lost_position() {
        let cause = format!("the results of task {id} may be wrong, and nobody has accepted that");
        report_lost_position(shared, &cause)?;
    }
    Ok(is_accepted)
}

/// Looks up the log start offsets of the inputs without a first offset. If that fails, the consumer
/// looks them up.
///
/// The consumer's request waits behind its fetch, so that each new task would hold up the stream
/// thread for `fetch.max.wait.ms`.
async fn log_starts(
    shared: &Shared,
    first_offsets: &BTreeMap<TopicPartition, Option<i64>>,
) -> BTreeMap<TopicPartition, i64> {
    let inputs: Vec<_> = first_offsets
        .iter()
        .filter(|(_, start)| start.is_none())
        .map(|(at, _)| at.clone())
        .collect();
    if inputs.is_empty() {
        return BTreeMap::new();
    }

    let found = offsets(
        shared,
        &inputs,
        OffsetSpec::Earliest,
        IsolationLevel::ReadUncommitted,
    );
    tokio::time::timeout(LOG_START_TIMEOUT, found)
        .await
        .ok()
        .and_then(Result::ok)
        .unwrap_or_default()
}

/// Returns where to begin in an input without a committed offset (`auto.offset.reset`). `None` is
/// the log start offset.
///
/// The result is an offset, so that the task commits it even if no record comes. Otherwise each
/// restart would jump to the end again, past the records that were written meanwhile.
async fn first_offset(shared: &Shared, at: &TopicPartition) -> Result<Option<i64>, client::Error> {
    if let Some(offset) = shared.tuning.start_offsets.get(at) {
        return Ok(Some(*offset));
    }
    if shared.reads_from_start(at) {
        return Ok(None);
    }

    let list = async |spec| {
        // The last stable offset: an open transaction may still be committed.
        let requested = [(at.clone(), spec)].into();
        let listed = shared
            .admin
            .list_offsets(&requested, IsolationLevel::ReadCommitted)
            .await;
        listed.only().map(|listed| listed.offset)
    };

    match shared.main.config.on_out_of_range.start(SystemTime::now()) {
        None => Err(client::Error::NoOffset {
            partition: at.to_string(),
        }),
        Some(Start::Earliest) => Ok(None),
        Some(start) => {
            // The end comes first, so that no record arrives unseen between the two requests.
            let end = list(OffsetSpec::Latest).await?;
            match start {
                Start::Timestamp(time) => Ok(list(OffsetSpec::Timestamp(time)).await?.or(end)),
                _ => Ok(end),
            }
        }
    }
}

/// Keeps the state of a standby task up to date until `stop` changes. `lag` is the number of
/// records that the saved state lacks, or -1 while that is not known. It can be aborted at any
/// time.
pub(crate) async fn follow_standby(
    shared: Arc<Shared>,
    id: TaskId,
    mut stop: watch::Receiver<bool>,
    lag: Arc<AtomicI64>,
) -> Result<(), Error> {
    let _ownership = tokio::select! {
        biased;
        _ = stop.changed() => return Ok(()),
        ownership = shared.local_tasks.own(id) => ownership,
    };
    let stopped = async {
        let _ = stop.changed().await;
    };
    Box::pin(restoring::follow(&shared, id, stopped, &lag)).await
}

async fn committed(
    shared: &Shared,
    inputs: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
    let group = shared.config.application_id.clone();
    let requested = OffsetsOf {
        group,
        partitions: Some(inputs.iter().cloned().collect()),
    };
    let found = shared
        .admin
        .list_group_offsets(&[requested], true)
        .await
        .only()?;
    match found.failed.into_iter().next() {
        Some((_, error)) => Err(error.into()),
        None => Ok(found.committed),
    }
}

/// Waits for the group's offsets, which takes until a transaction of the last owner has ended.
/// Meanwhile the state is restored, and queries can read it as a standby.
async fn committed_while_following(
    shared: &Shared,
    id: TaskId,
    inputs: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
    let following = async {
        tokio::time::sleep(SLOW_OFFSETS).await;
        Box::pin(restoring::follow(
            shared,
            id,
            pending(),
            &AtomicI64::default(),
        ))
        .await
    };
    tokio::select! {
        committed = committed(shared, inputs) => committed,
        Err(error) = following => Err(error),
    }
}

/// Forgets what the local state says about inputs whose offsets were reset.
async fn forget_inputs(
    shared: &Shared,
    id: TaskId,
    starts: &BTreeMap<TopicPartition, Option<i64>>,
) -> Result<(), Error> {
    let state = &shared.config.state;
    let mut is_rewound = false;
    for (at, start) in starts {
        is_rewound |= restore::take_input_position(state, at)?
            .is_some_and(|position| start.unwrap_or(0) < position);
    }

    // The changelogs tell whether a task with changelogs was reset.
    if !is_rewound || restore::is_stateful(&shared.topology, id) {
        return Ok(());
    }

    let inputs: Vec<TopicPartition> = starts.keys().cloned().collect();
    let firsts = offsets(
        shared,
        &inputs,
        OffsetSpec::Earliest,
        IsolationLevel::ReadUncommitted,
    )
    .await?;

    if starts
        .iter()
        .all(|(at, start)| *start <= firsts.get(at).copied())
    {
        restore::clear_unlogged(&shared.topology, id, state)?;
    }
    Ok(())
}
