//! The tasks of a stream thread while they open, run and close, and the memory of their uncommitted
//! changes.

use super::active::ActiveTask;
use crate::{
    cluster::opening::{self, OpenTask},
    instance::shared::Shared,
    model::{error::Error, ids::TaskId},
    planning::{assign::Tasks, layout::Layout},
    state::store::ChangeBudget,
};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};
use tokio::task::{AbortHandle, JoinSet};

type OpenResult = (TaskId, Result<OpenTask, Error>);

pub(super) struct TaskSet {
    shared: Arc<Shared>,
    /// The layout that the tasks were opened for.
    pub(super) layout: Arc<Layout>,
    /// The part of the assignment that the layout has.
    pub(super) runnable: Tasks,
    pub(super) active: BTreeMap<TaskId, ActiveTask>,
    opening: HashMap<TaskId, AbortHandle>,
    open_jobs: JoinSet<OpenResult>,
    /// Processors of tasks that have ended, while they close.
    pub(super) closing: JoinSet<()>,
    /// The bytes of all changes that wait for a commit.
    pub(super) uncommitted: usize,
    /// Tells the other applications in the same state about these bytes.
    pub(super) budget: ChangeBudget,
}

impl TaskSet {
    pub(super) fn new(shared: &Arc<Shared>) -> Self {
        Self {
            shared: Arc::clone(shared),
            layout: shared.layout(),
            runnable: Tasks::new(),
            active: BTreeMap::new(),
            opening: HashMap::new(),
            open_jobs: JoinSet::new(),
            closing: JoinSet::new(),
            uncommitted: 0,
            budget: shared.config.state.change_budget(),
        }
    }

    /// Begins to open a task in the background.
    pub(super) fn open(&mut self, id: TaskId) {
        let Some(inputs) = self.runnable.get(&id).cloned() else {
            return;
        };
        let shared = Arc::clone(&self.shared);
        let job = self
            .open_jobs
            .spawn(async move { (id, opening::open(shared, id, inputs).await) });
        self.opening.insert(id, job);
    }

    pub(super) fn opening(&self) -> impl Iterator<Item = &TaskId> {
        self.opening.keys()
    }

    /// Waits until a task is open, or has failed to open. If this call is dropped, nothing is lost.
    pub(super) async fn next_open(&mut self) -> Result<OpenResult, Error> {
        while let Some(ended) = self.open_jobs.join_next_with_id().await {
            match ended {
                // It may have been given to others meanwhile, and come back.
                Ok((job, (id, opened)))
                    if self.opening.get(&id).map(AbortHandle::id) == Some(job) =>
                {
                    self.opening.remove(&id);
                    return Ok((id, opened));
                }
                Err(error) if !error.is_cancelled() => return Err(Error::Thread(error.into())),
                _ => {}
            }
        }
        std::future::pending().await
    }

    /// Removes a task. Returns it if it was active, and otherwise stops opening it.
    pub(super) fn take(&mut self, id: TaskId) -> Option<ActiveTask> {
        if let Some(job) = self.opening.remove(&id) {
            job.abort();
        }
        let running = self.active.remove(&id)?;
        self.uncommitted -= running.uncommitted;
        self.budget.set(self.uncommitted);
        Some(running)
    }

    /// Waits until the removed tasks have released their state and closed their processors.
    pub(super) async fn shut_down(mut self) {
        self.open_jobs.shutdown().await;
        self.closing.join_all().await;
    }

    pub(super) fn is_over_budget(&self) -> bool {
        let Shared {
            config,
            tuning,
            wakers,
            ..
        } = &*self.shared;
        let budget = config
            .state
            .uncommitted_budget()
            .min(tuning.cache_bytes.unwrap_or(usize::MAX));
        self.budget.set(self.uncommitted) || self.uncommitted > budget / wakers.len()
    }

    /// The tasks, with those of each component next to each other.
    pub(super) fn in_components(&self) -> Vec<TaskId> {
        let mut ids: Vec<TaskId> = self.active.keys().copied().collect();
        if !self.shared.dataflow.cycles.is_empty() {
            ids.sort_by_key(|id| self.component(*id));
        }
        ids
    }

    pub(super) fn component(&self, id: TaskId) -> i32 {
        self.shared.dataflow.component(id.subtopology)
    }

    /// Whether two tasks write to the same topics of the application.
    pub(super) fn are_aligned(&self, one: TaskId, other: TaskId) -> bool {
        self.component(one) == self.component(other) && self.writes_for_others(one.subtopology)
    }

    pub(super) fn writes_for_others(&self, subtopology: i32) -> bool {
        self.shared.tuning.orders_results
            || self
                .layout
                .part(subtopology)
                .is_some_and(|part| !part.repartition_sinks.is_empty())
    }

    /// Lets the results of async calls go on only as far as all tasks of a group have them. A slow
    /// call would else make the records of its task late behind a repartition.
    pub(super) fn align_results(&mut self, group: &[TaskId]) {
        let ready = group
            .iter()
            .filter_map(|id| Some(self.active.get_mut(id)?.task.ready_up_to()));
        let limit = ready.min().filter(|_| group.len() > 1);
        for id in group {
            self.active
                .get_mut(id)
                .expect("the group is made of running tasks")
                .task
                .limit_results(limit);
        }
    }

    /// How many records of all inputs are known to be unprocessed. A pack counts with its probable
    /// number of rows.
    pub(super) fn backlog(&self, consumer: &client::Consumer) -> u64 {
        let of_task = |running: &ActiveTask| {
            let lags = running
                .inputs
                .keys()
                .filter_map(|at| consumer.current_lag(at));
            let records = lags
                .map(i64::unsigned_abs)
                .fold(running.task.waiting() as u64, u64::saturating_add);
            records.saturating_mul(running.task.engine().current.rows_per_pack.max(1))
        };
        self.active
            .values()
            .map(of_task)
            .fold(0, u64::saturating_add)
    }

    pub(super) fn has_uncommitted_work(&self) -> bool {
        self.active.values().any(|running| running.has_worked)
    }
}
