//! Decides how far tasks may go in their next step, so that they get ahead neither of each other
//! nor of the writers of their repartition topics.

use super::{active::ActiveTask, tasks::TaskSet};
use crate::{
    instance::shared::Shared,
    model::{error::Error, ids::TaskId},
    planning::alignment::{self, Input},
};
use client::Consumer;
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// How long tasks wait for one that should stay aligned with them.
const MAX_ALIGNMENT_WAIT: Duration = Duration::from_secs(10);

/// A barrier that is not reached after this time is taken again, because the log may have been
/// truncated.
const MAX_BARRIER_WAIT: Duration = Duration::from_secs(5);

/// How far the tasks of a group may go in their next steps.
#[derive(Clone, Copy)]
pub(super) struct StepBound {
    /// For each input. With 0, only timers fire and finished calls are handed on.
    pub(super) records: usize,
    /// The time that all tasks go up to, if there are several.
    pub(super) up_to: Option<i64>,
}

pub(super) struct Aligner {
    shared: Arc<Shared>,
    /// The components whose tasks wait for one of them.
    waits: HashMap<i32, Wait>,
}

struct Wait {
    since: Instant,
    has_warned: bool,
}

impl Aligner {
    pub(super) fn new(shared: &Arc<Shared>) -> Self {
        Self {
            shared: Arc::clone(shared),
            waits: HashMap::new(),
        }
    }

    pub(super) fn bound(
        &mut self,
        tasks: &mut TaskSet,
        consumer: &Consumer,
        group: &[TaskId],
        now: Instant,
    ) -> Result<StepBound, Error> {
        const CLOSED: Result<StepBound, Error> = Ok(StepBound {
            records: 0,
            up_to: None,
        });
        let component = tasks.component(group[0]);

        // Opening a task ends by itself. Whoever went ahead meanwhile would make its records late.
        if tasks.writes_for_others(component)
            && tasks.opening().any(|id| tasks.component(*id) == component)
        {
            return CLOSED;
        }

        if group.iter().all(|id| tasks.active[id].task.waiting() == 0) {
            self.waits.remove(&component);
            return CLOSED;
        }

        let records = self.covered(tasks, consumer, group);
        if records == 0 {
            return CLOSED;
        }

        let max_idle = self.shared.tuning.max_task_idle;
        let mut inputs = Vec::new();
        for id in group {
            let running = tasks
                .active
                .get_mut(id)
                .expect("the group is made of running tasks");
            let waits = running.waits_for_others(consumer, max_idle, now);
            if group.len() == 1 {
                return if waits {
                    CLOSED
                } else {
                    Ok(StepBound {
                        records,
                        up_to: None,
                    })
                };
            }

            // A task whose calls are at their limit takes nothing, and the others must not get
            // ahead of it.
            let step = if running.task.makes_calls() {
                1
            } else {
                running.step_size.records().min(records)
            };
            inputs.push(match running.task.reach(step)? {
                Some(up_to) if !waits => Input::Buffered { up_to },
                None if !running.expects_records(consumer) => Input::Idle,
                _ => Input::Lagging,
            });
        }

        if let Some(up_to) = alignment::up_to(inputs.iter().copied()) {
            self.waits.remove(&component);
            return Ok(StepBound {
                records,
                up_to: Some(up_to),
            });
        }

        // A partition without a leader must not stop the others for ever.
        let wait = self.waits.entry(component).or_insert(Wait {
            since: now,
            has_warned: false,
        });
        if now.saturating_duration_since(wait.since) < MAX_ALIGNMENT_WAIT {
            return CLOSED;
        }

        let goes_ahead = inputs
            .iter()
            .any(|input| matches!(input, Input::Buffered { .. }));
        if goes_ahead && !std::mem::replace(&mut wait.has_warned, true) {
            let lagging = group
                .iter()
                .zip(&inputs)
                .filter(|(_, input)| **input == Input::Lagging);
            tracing::warn!(
                "{}: tasks [{}] have waited {MAX_ALIGNMENT_WAIT:?} for an input partition, so \
                 the other tasks continue without them; their records may be late for joins and \
                 windows",
                self.shared.config.application_id,
                lagging
                    .map(|(id, _)| id.to_string())
                    .collect::<Vec<_>>()
                    .join(", ")
            );
        }

        Ok(StepBound {
            records,
            up_to: alignment::up_to(inputs.into_iter().filter(|input| *input != Input::Lagging)),
        })
    }

    /// How many records each task of a group can take without running ahead of the writers of an
    /// empty input.
    fn covered(&self, tasks: &TaskSet, consumer: &Consumer, group: &[TaskId]) -> usize {
        let component = tasks.component(group[0]);
        let dataflow = &self.shared.dataflow;
        let reader = dataflow.readers.get(&component);
        let looks_up = dataflow.lookups.contains_key(&component);
        if reader.is_none() && !looks_up {
            return usize::MAX;
        }

        let is_awaited = |topic: &str| {
            reader.is_some_and(|reader| reader.topics.contains(topic))
                || (looks_up && self.shared.has_other_writer(topic))
        };
        let tasks = || group.iter().map(|id| &tasks.active[id]);
        let mut empty = tasks()
            .flat_map(ActiveTask::empty_inputs)
            .filter(|at| is_awaited(&at.topic))
            .peekable();
        if empty.peek().is_none() {
            return usize::MAX;
        }

        let Some(barrier) = self.shared.barriers.last(component) else {
            self.shared.barriers.request(component);
            return 0;
        };

        let is_reached = empty.all(|at| {
            consumer.position(at).map(|next| next.offset) >= barrier.after.get(at).copied()
        });
        let covered = tasks()
            .map(|running| running.covered_by(&barrier))
            .min()
            .unwrap_or(0);
        if covered == 0 || (!is_reached && barrier.began.elapsed() > MAX_BARRIER_WAIT) {
            self.shared.barriers.request(component);
        }
        if is_reached { covered } else { 0 }
    }
}
