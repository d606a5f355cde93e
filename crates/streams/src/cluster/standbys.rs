//! The standby and warm-up tasks of a stream thread. They follow the changelogs of tasks that run
//! elsewhere.
//!
//! A standby writes into the same state that the task would use. To promote it, it is stopped, and
//! the task opens as any other does: it finds only the last few records missing.

use super::opening;
use crate::{
    instance::{
        failures::{finished, is_transient},
        shared::Shared,
    },
    model::{error::Error, ids::TaskId, sync::boxed},
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, task::JoinSet, time::timeout};

const RETRY_PAUSE: Duration = Duration::from_secs(1);
const UNKNOWN_LAG: i64 = -1;

pub(crate) struct Standbys {
    shared: Arc<Shared>,
    following: HashMap<TaskId, Standby>,
    jobs: JoinSet<Result<(), Error>>,
}

struct Standby {
    stop: watch::Sender<bool>,
    lag: Arc<AtomicI64>,
}

impl Standbys {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            following: HashMap::new(),
            jobs: JoinSet::new(),
        }
    }

    /// Starts and stops standbys until there are these. The others go on undisturbed.
    pub(crate) fn keep(&mut self, wanted: &BTreeSet<TaskId>) {
        for (task, standby) in self.following.extract_if(|task, _| !wanted.contains(task)) {
            standby.stop.send_replace(true);
            self.shared.local_tasks.standby_ended(task, &standby.lag);
        }

        for task in wanted {
            self.following.entry(*task).or_insert_with(|| {
                tracing::info!(
                    "{}: a standby of task {task} begins",
                    self.shared.config.application_id
                );

                let (stop, stopped) = watch::channel(false);
                let lag = Arc::new(AtomicI64::new(UNKNOWN_LAG));
                self.shared
                    .local_tasks
                    .standby_started(*task, Arc::clone(&lag));
                self.jobs.spawn(boxed(follow(
                    Arc::clone(&self.shared),
                    *task,
                    stopped,
                    Arc::clone(&lag),
                )));
                Standby { stop, lag }
            });
        }
    }

    /// The standbys that know how many records they lack, with that number.
    pub(crate) fn lags(&self) -> BTreeMap<TaskId, i64> {
        let lags = self
            .following
            .iter()
            .map(|(task, standby)| (*task, standby.lag.load(Ordering::Relaxed)));
        lags.filter(|(_, lag)| *lag >= 0).collect_map()
    }

    /// Waits until a standby fails for good, as with a full disk. If this call is dropped, nothing
    /// is lost.
    pub(crate) async fn failure(&mut self) -> Error {
        while let Some(ended) = self.jobs.join_next().await {
            if let Err(error) = finished(ended) {
                return error;
            }
        }
        std::future::pending().await
    }

    /// Ends all standbys, and waits until they have let go of the state.
    pub(crate) async fn shut_down(&mut self) {
        self.keep(&BTreeSet::new());
        self.jobs.shutdown().await;
    }
}

async fn follow(
    shared: Arc<Shared>,
    task: TaskId,
    mut stop: watch::Receiver<bool>,
    lag: Arc<AtomicI64>,
) -> Result<(), Error> {
    let mut has_warned = false;
    while !*stop.borrow() {
        match Box::pin(opening::follow_standby(
            Arc::clone(&shared),
            task,
            stop.clone(),
            Arc::clone(&lag),
        ))
        .await
        {
            // The monitor decides when the cluster has been away for too long.
            Err(Error::Client(error)) if is_transient(&error) => {
                let was_following = lag.swap(UNKNOWN_LAG, Ordering::Relaxed) != UNKNOWN_LAG;
                if was_following || !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(
                        "the standby of task {task} cannot follow at present: {}",
                        transport::Chain(&error)
                    );
                }
                let _ = timeout(RETRY_PAUSE, stop.changed()).await;
            }
            outcome => return outcome,
        }
    }
    Ok(())
}
