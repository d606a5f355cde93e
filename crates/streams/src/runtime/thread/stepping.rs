//! Lets the tasks of a stream thread take their steps, and keeps them aligned with each other
//! (`alignment`) and with the writers of their repartition topics (`barriers`).

use super::{
    MAX_SLEEP, PAUSE, SHORT_PAUSE, StreamThread, aligner::StepBound, committing::Scope,
    step_size::STEP_TIME,
};
use crate::{
    cluster::outputs,
    instance::shared::now_ms,
    model::{error::Error, ids::TaskId, record::OutputRecord},
    planning::alignment,
    processing::task::{Progress, StepLimit},
};
use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

/// After a stop, tasks that stay aligned still complete their steps for the stop timeout divided by
/// this.
const STEP_AT_STOP_DIVISOR: u32 = 10;

/// Ends a step whose results are suddenly far larger than those from which its size was learned.
const MAX_RESULT_BYTES: usize = 16 << 20;

impl StreamThread {
    /// Lets each task take a step. Returns how long there is nothing more to do.
    pub(super) async fn step(&mut self) -> Result<Duration, Error> {
        let now = Instant::now();
        if self.commits.pending.is_some()
            || (self.group.is_rebalancing()
                && (now >= self.commits.due_at || self.tasks.is_over_budget()))
        {
            return Ok(PAUSE);
        }

        let mut pause = MAX_SLEEP;
        if !self.is_paused {
            let ids = self.tasks.in_components();
            let groups: Vec<&[TaskId]> = ids
                .chunk_by(|one, next| self.tasks.are_aligned(*one, *next))
                .collect();
            for group in groups {
                if self.is_stopping() || !self.group.session.is_alive() {
                    return Ok(Duration::ZERO);
                }
                pause = pause.min(self.step_group(group).await?);
                if self.tasks.is_over_budget()
                    && (self.group.is_rebalancing() || self.commit(Scope::All).await?.is_some())
                {
                    return Ok(PAUSE);
                }
            }
        }
        Ok(pause.min(self.until_commit()))
    }

    async fn step_group(&mut self, group: &[TaskId]) -> Result<Duration, Error> {
        if self.shared.topology.0.workers.is_some() {
            let mut pause = MAX_SLEEP;
            for id in group {
                pause = pause.min(Box::pin(self.step_worker(*id)).await?);
            }
            return Ok(pause);
        }

        let began = Instant::now();
        let component = self.tasks.component(group[0]);
        let mut bound = self
            .aligner
            .bound(&mut self.tasks, &self.inputs.consumer, group, began)?;
        if bound.records > 0 && self.shared.dataflow.cycles.contains_key(&component) {
            let end = Box::pin(self.slice_end(component, group)).await?;
            if self.commits.pending.is_some() {
                return Ok(PAUSE);
            }
            bound.up_to = Some(bound.up_to.map_or(end, |up_to| up_to.min(end)));
        }

        self.tasks.align_results(group);
        let mut pause = MAX_SLEEP;
        let mut outputs = Vec::with_capacity(group.len());
        for id in group {
            if self.is_stopping()
                && began.elapsed() > self.shared.tuning.stop_timeout / STEP_AT_STOP_DIVISOR
            {
                // Results of calls still go on with those of the other tasks. With the commit they
                // would be late.
                if !self.tasks.active[id].task.makes_calls() {
                    break;
                }
                bound.records = 0;
            }
            let mut records = Vec::new();
            pause = pause.min(self.step_task(*id, bound, &mut records)?);
            outputs.push(records);
        }

        self.send_joined(component, outputs).await?;
        Ok(pause)
    }

    /// Sends what the tasks of a component have written, in the order of time.
    pub(super) async fn send_joined(
        &mut self,
        component: i32,
        outputs: Vec<Vec<OutputRecord>>,
    ) -> Result<(), Error> {
        let records = alignment::joined(outputs);
        self.cycles
            .note_sent(&self.shared.dataflow, component, &records);
        self.outputs.send(&records).await
    }

    /// Lets a task take a step. Returns how long there is nothing more to do for it.
    fn step_task(
        &mut self,
        id: TaskId,
        bound: StepBound,
        records: &mut Vec<OutputRecord>,
    ) -> Result<Duration, Error> {
        let running = self
            .tasks
            .active
            .get_mut(&id)
            .expect("the group is made of running tasks");
        let began = Instant::now();
        let waiting = running.task.waiting();
        let mut size = if waiting == 0 {
            0
        } else {
            running.step_size.records().min(bound.records)
        };

        // Only after the others have waited too long for this task does it get here with a time.
        let max_idle = self.shared.tuning.max_task_idle;
        if size > 0
            && bound.up_to.is_some()
            && running.waits_for_others(&self.inputs.consumer, max_idle, began)
        {
            size = 0;
        }

        // Nothing tells that a partition has turned out to be empty.
        let retry = if waiting > 0 { SHORT_PAUSE } else { MAX_SLEEP };
        if bound
            .up_to
            .is_some_and(|up_to| running.task.next_time().is_some_and(|time| time > up_to))
        {
            size = 0;
        }

        if size == 0
            && running.task.pending_calls() == 0
            && running.timer.is_none_or(|timer| timer > began)
        {
            return Ok(retry.min(running.until_timer(began)));
        }

        let mut limit = match bound.up_to {
            // The records up to this time are at most a step of each input, so no deadline is
            // needed. It would let the others get ahead.
            Some(up_to) => StepLimit::records(size * running.inputs.len()).up_to(up_to),
            None => StepLimit::records(size).until(began + STEP_TIME),
        };
        limit.result_bytes = self
            .shared
            .tuning
            .has_large_results
            .then_some(MAX_RESULT_BYTES);

        let wall_time = now_ms();
        self.control
            .is_in_record
            .store(size == 1, Ordering::Relaxed);

        let progress = running.task.advance(wall_time, limit, records);
        self.control.is_in_record.store(false, Ordering::Relaxed);
        self.shared.metrics.count_drops(running.task.take_drops());
        let progress = progress?;
        if let Some(disorder) = &mut running.disorder {
            disorder.mark(&self.shared, records);
        }

        let processed = waiting - running.task.waiting();
        self.shared.metrics.processed.add(processed as u64);
        self.commits.has_progress |= processed > 0;
        let before = std::mem::replace(&mut running.uncommitted, running.task.uncommitted_bytes());
        self.tasks.uncommitted = self.tasks.uncommitted + running.uncommitted - before;

        let bytes = running.uncommitted.saturating_sub(before)
            + records.iter().map(outputs::size).sum::<usize>();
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
                running.set_timer(
                    running.task.engine().clocks.punctuations.next_wall_time(),
                    wall_time,
                    began,
                );
                if size > 0 {
                    Duration::ZERO
                } else {
                    retry.min(running.until_timer(began))
                }
            }
        };
        self.inputs.regulate(running)?;

        // A task that has run empty may have held the others of its group back.
        Ok(if processed > 0 && bound.up_to.is_some() {
            Duration::ZERO
        } else {
            pause
        })
    }
}
