//! The active and standby tasks of all stream threads of an instance.

use crate::model::{ids::TaskId, sync::lock};
use base::CollectOrdered;
use client::group::Session;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{
        Arc, Mutex,
        atomic::{AtomicI64, Ordering},
    },
};
use tokio::sync::OwnedMutexGuard;

#[derive(Default)]
pub(crate) struct LocalTasks {
    /// Held by who has the state of a task.
    owners: Mutex<HashMap<TaskId, Arc<tokio::sync::Mutex<()>>>>,
    /// Each task with the session of its stream thread.
    running: Mutex<HashMap<TaskId, Session>>,
    /// The lag of each standby; -1 while it is not known.
    standbys: Mutex<BTreeMap<TaskId, Arc<AtomicI64>>>,
}

/// The right to use the state of a task.
pub(crate) type Ownership = OwnedMutexGuard<()>;

impl LocalTasks {
    /// Waits until nobody else in this program uses the state of a task.
    pub(crate) async fn own(&self, task: TaskId) -> Ownership {
        let owner = Arc::clone(lock(&self.owners).entry(task).or_default());
        owner.lock_owned().await
    }

    pub(crate) fn started(&self, task: TaskId, session: Session) {
        lock(&self.running).insert(task, session);
    }

    pub(crate) fn ended(&self, task: TaskId) {
        lock(&self.running).remove(&task);
    }

    /// The tasks that run in this program, and that no other instance can have taken over.
    pub(crate) fn running(&self) -> BTreeSet<TaskId> {
        lock(&self.running)
            .iter()
            .filter(|(_, session)| session.is_alive())
            .map(|(task, _)| *task)
            .collect_set()
    }

    /// Whether a task is among those of [`running`](Self::running).
    pub(crate) fn is_running(&self, task: TaskId) -> bool {
        lock(&self.running)
            .get(&task)
            .is_some_and(Session::is_alive)
    }

    pub(crate) fn standby_started(&self, task: TaskId, lag: Arc<AtomicI64>) {
        lock(&self.standbys).insert(task, lag);
    }

    /// Another stream thread may have started a standby of the same task meanwhile.
    pub(crate) fn standby_ended(&self, task: TaskId, lag: &Arc<AtomicI64>) {
        let mut standbys = lock(&self.standbys);
        if standbys
            .get(&task)
            .is_some_and(|known| Arc::ptr_eq(known, lag))
        {
            standbys.remove(&task);
        }
    }

    pub(crate) fn standby_lags(&self) -> Vec<(TaskId, Option<u64>)> {
        lock(&self.standbys)
            .iter()
            .map(|(task, lag)| (*task, known_lag(lag)))
            .collect()
    }
}

fn known_lag(lag: &AtomicI64) -> Option<u64> {
    u64::try_from(lag.load(Ordering::Relaxed)).ok()
}
