//! Lets the tasks of a stream thread take their steps, and keeps them in pace with each other (`pace`) and with the
//! writers of their repartition topics (`marks`).

use super::{
    MAX_SLEEP, PAUSE, SHORT_PAUSE, StreamThread, active::ActiveTask, committing::Scope, step_size::STEP_TIME,
};
use crate::{
    Progress, StepLimit,
    assign::TaskId,
    error::Error,
    record::OutputRecord,
    runtime::{
        outputs,
        pace::{self, Input},
        shared::now_ms,
    },
};
use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

/// How long tasks wait for one that should keep pace with them.
const MAX_PACE_WAIT: Duration = Duration::from_secs(10);
/// A mark that is not reached after this time is taken again, because the log may have been truncated.
const MAX_MARK_WAIT: Duration = Duration::from_secs(5);
/// After a stop, tasks that keep pace still complete their steps for the stop timeout divided by this.
const ROUND_AT_STOP_DIVISOR: u32 = 10;

/// How far the tasks of a group may go in their next steps.
#[derive(Clone, Copy)]
struct Bound {
    /// For each input. With 0, only timers fire and finished calls are handed on.
    records: usize,
    /// The time that all tasks go up to, if there are several.
    up_to: Option<i64>,
}

impl StreamThread {
    /// Lets each task take a step. Returns how long there is nothing more to do.
    pub(super) async fn step(&mut self) -> Result<Duration, Error> {
        let now = Instant::now();
        if self.pending.is_some() || (self.is_rejoining && (now >= self.commit_at || self.is_over_budget())) {
            return Ok(PAUSE);
        }
        let mut pause = MAX_SLEEP;
        if !self.is_paused {
            let ids = self.in_units();
            let groups: Vec<&[TaskId]> = ids.chunk_by(|one, next| self.keep_pace(*one, *next)).collect();
            for group in groups {
                if self.is_stopping() || !self.session.is_alive() {
                    return Ok(Duration::ZERO);
                }
                pause = pause.min(self.step_group(group).await?);
                if self.is_over_budget() && (self.is_rejoining || self.commit(Scope::All).await?.is_some()) {
                    return Ok(PAUSE);
                }
            }
        }
        Ok(pause.min(self.until_commit()))
    }

    /// The tasks, with those of each unit next to each other.
    pub(super) fn in_units(&self) -> Vec<TaskId> {
        let mut ids: Vec<TaskId> = self.tasks.keys().copied().collect();
        if !self.shared.flow.circles.is_empty() {
            ids.sort_by_key(|id| self.unit(*id));
        }
        ids
    }

    pub(super) fn unit(&self, id: TaskId) -> i32 {
        self.shared.flow.unit(id.subtopology)
    }

    /// Whether two tasks write to the same topics of the application.
    pub(super) fn keep_pace(&self, one: TaskId, other: TaskId) -> bool {
        self.unit(one) == self.unit(other) && self.writes_for_others(one.subtopology)
    }

    fn writes_for_others(&self, subtopology: i32) -> bool {
        self.layout.part(subtopology).is_some_and(|part| !part.repartition_sinks.is_empty())
    }

    async fn step_group(&mut self, group: &[TaskId]) -> Result<Duration, Error> {
        let began = Instant::now();
        let (unit, mut bound) = (self.unit(group[0]), self.bound(group, began)?);
        if bound.records > 0 && self.shared.flow.circles.contains_key(&unit) {
            let end = Box::pin(self.span_end(unit, group)).await?;
            if self.pending.is_some() {
                return Ok(PAUSE);
            }
            bound.up_to = Some(bound.up_to.map_or(end, |up_to| up_to.min(end)));
        }
        self.align_results(group);
        let (mut pause, mut outputs) = (MAX_SLEEP, Vec::with_capacity(group.len()));
        for id in group {
            if self.is_stopping() && began.elapsed() > self.shared.tuning.stop_timeout / ROUND_AT_STOP_DIVISOR
            {
                // Results of calls still go on with those of the other tasks. With the commit they would be late.
                if !self.tasks[id].task.makes_calls() {
                    break;
                }
                bound.records = 0;
            }
            let mut records = Vec::new();
            pause = pause.min(self.step_task(*id, bound, &mut records)?);
            outputs.push(records);
        }
        self.send_joined(unit, outputs).await?;
        Ok(pause)
    }

    /// Lets the results of async calls go on only as far as all tasks of a group have them. A slow call would else make the
    /// records of its task late behind a repartition.
    pub(super) fn align_results(&mut self, group: &[TaskId]) {
        let ready = group.iter().filter_map(|id| Some(self.tasks.get_mut(id)?.task.ready_up_to()));
        let limit = ready.min().filter(|_| group.len() > 1);
        for id in group {
            self.tasks.get_mut(id).expect("the group is made of running tasks").task.limit_results(limit);
        }
    }

    /// Sends what the tasks of a unit have written, in the order of time.
    pub(super) async fn send_joined(
        &mut self,
        unit: i32,
        outputs: Vec<Vec<OutputRecord>>,
    ) -> Result<(), Error> {
        let records = pace::joined(outputs);
        self.note_sent(unit, &records);
        self.outputs.send(&records).await
    }

    fn bound(&mut self, group: &[TaskId], now: Instant) -> Result<Bound, Error> {
        const CLOSED: Result<Bound, Error> = Ok(Bound { records: 0, up_to: None });
        let unit = self.unit(group[0]);
        // Opening a task ends by itself. Whoever went ahead meanwhile would make its records late.
        if self.writes_for_others(unit) && self.aborts.keys().any(|id| self.unit(*id) == unit) {
            return CLOSED;
        }
        if group.iter().all(|id| self.tasks[id].task.waiting() == 0) {
            self.waiting_since.remove(&unit);
            return CLOSED;
        }
        let records = self.covered(group);
        if records == 0 {
            return CLOSED;
        }
        let (max_idle, mut inputs) = (self.shared.tuning.max_task_idle, Vec::new());
        for id in group {
            let running = self.tasks.get_mut(id).expect("the group is made of running tasks");
            let waits = running.waits_for_others(&self.consumer, max_idle, now);
            if group.len() == 1 {
                return if waits { CLOSED } else { Ok(Bound { records, up_to: None }) };
            }
            // A task whose calls are at their limit takes nothing, and the others must not get ahead of it.
            let step = if running.task.makes_calls() { 1 } else { running.step_size.records().min(records) };
            inputs.push(match running.task.reach(step)? {
                Some(up_to) if !waits => Input::Waits { up_to },
                None if !running.expects_records(&self.consumer) => Input::Ended,
                _ => Input::Comes,
            });
        }
        if let Some(up_to) = pace::up_to(inputs.iter().copied()) {
            self.waiting_since.remove(&unit);
            return Ok(Bound { records, up_to: Some(up_to) });
        }
        // A partition without a leader must not stop the others for ever.
        if now.saturating_duration_since(*self.waiting_since.entry(unit).or_insert(now)) < MAX_PACE_WAIT {
            return CLOSED;
        }
        Ok(Bound { records, up_to: pace::up_to(inputs.into_iter().filter(|input| *input != Input::Comes)) })
    }

    /// How many records each task of a group can take without running ahead of the writers of an empty input.
    fn covered(&self, group: &[TaskId]) -> usize {
        let unit = self.unit(group[0]);
        let Some(reader) = self.shared.flow.readers.get(&unit) else { return usize::MAX };
        let tasks = || group.iter().map(|id| &self.tasks[id]);
        let mut empty = tasks()
            .flat_map(ActiveTask::empty_inputs)
            .filter(|at| reader.topics.contains(&at.topic))
            .peekable();
        if empty.peek().is_none() {
            return usize::MAX;
        }
        let Some(mark) = self.shared.marks.last(unit) else {
            self.shared.marks.request(unit);
            return 0;
        };
        let is_reached =
            empty.all(|at| self.consumer.position(at).map(|next| next.offset) >= mark.after.get(at).copied());
        let covered = tasks().map(|running| running.covered_by(&mark)).min().unwrap_or(0);
        if covered == 0 || (!is_reached && mark.began.elapsed() > MAX_MARK_WAIT) {
            self.shared.marks.request(unit);
        }
        if is_reached { covered } else { 0 }
    }

    /// Lets a task take a step. Returns how long there is nothing more to do for it.
    fn step_task(
        &mut self,
        id: TaskId,
        bound: Bound,
        records: &mut Vec<OutputRecord>,
    ) -> Result<Duration, Error> {
        let running = self.tasks.get_mut(&id).expect("the group is made of running tasks");
        let (began, waiting) = (Instant::now(), running.task.waiting());
        let mut size = if waiting == 0 { 0 } else { running.step_size.records().min(bound.records) };
        // Only after the others have waited too long for this task does it get here with a time.
        let max_idle = self.shared.tuning.max_task_idle;
        if size > 0 && bound.up_to.is_some() && running.waits_for_others(&self.consumer, max_idle, began) {
            size = 0;
        }
        // Nothing tells that a partition has turned out to be empty.
        let retry = if waiting > 0 { SHORT_PAUSE } else { MAX_SLEEP };
        if bound.up_to.is_some_and(|up_to| running.task.next_time().is_some_and(|time| time > up_to)) {
            size = 0;
        }
        if size == 0 && running.task.pending_calls() == 0 && running.timer.is_none_or(|timer| timer > began) {
            return Ok(retry.min(running.until_timer(began)));
        }
        let limit = match bound.up_to {
            // The records up to this time are at most a step of each input, so no deadline is needed. It would let the
            // others get ahead.
            Some(up_to) => StepLimit::records(size * running.inputs.len()).up_to(up_to),
            None => StepLimit::records(size).until(began + STEP_TIME),
        };
        let wall_time = now_ms();
        self.control.is_in_record.store(size == 1, Ordering::Relaxed);
        let progress = running.task.advance(wall_time, limit, records);
        self.control.is_in_record.store(false, Ordering::Relaxed);
        self.shared.metrics.count_drops(running.task.take_drops());
        let progress = progress?;
        let processed = waiting - running.task.waiting();
        self.shared.metrics.processed.add(processed as u64);
        let before = std::mem::replace(&mut running.uncommitted, running.task.uncommitted_bytes());
        self.uncommitted = self.uncommitted + running.uncommitted - before;
        let bytes =
            running.uncommitted.saturating_sub(before) + records.iter().map(outputs::size).sum::<usize>();
        running.step_size.learn(processed, began.elapsed(), bytes);
        running.has_worked |= processed > 0
            || !records.is_empty()
            || running.uncommitted > 0
            || running.task.pending_calls() > 0;
        let pause = match progress {
            Progress::NeedsInput { until } | Progress::AwaitsCalls { until } => {
                running.set_timer(until, wall_time, began);
                running.until_timer(began)
            }
            Progress::Again => {
                running.set_timer(running.task.run().clocks.punctuations.next_wall_time(), wall_time, began);
                if size > 0 { Duration::ZERO } else { retry.min(running.until_timer(began)) }
            }
        };
        self.regulate(id)?;
        // A task that has run empty may have held the others of its group back.
        Ok(if processed > 0 && bound.up_to.is_some() { Duration::ZERO } else { pause })
    }
}
