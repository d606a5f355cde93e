//! Checks again and again that the caller of a statement still has the rights that were required.
//!
//! Spawning and aborting a task wakes other threads, which is too much for a lookup by key. So one
//! task looks at all new watches after a delay, and gives a task to those that still exist. Their
//! timers run from the start all the same.
use super::control::denied;
use parking_lot::Mutex;
use query::Result;
use sql_runtime::{cluster::interface::BoxFuture, rights::access::Access};
use std::{
    sync::{Arc, OnceLock, Weak},
    task::{Context, Waker},
    time::Duration,
};
use tokio::{task::AbortHandle, time::sleep};
use web::Denial;

/// Much shorter than the time until the first check of rights.
const SPAWN_DELAY: Duration = Duration::from_millis(100);

/// Watches the rights of a caller until it is dropped.
pub struct RightsWatch {
    /// `None` for a caller who has every right.
    watch: Option<Watch>,
}

struct Watch {
    _task: Arc<DelayedTask>,
    /// Set by the task when the caller has lost a right.
    denial: Arc<OnceLock<Denial>>,
}

impl RightsWatch {
    pub(crate) fn start(tasks: &DelayedTasks, access: &Access) -> Self {
        if access.caller.is_unrestricted() {
            return Self { watch: None };
        }

        let denial = Arc::new(OnceLock::new());
        let caller = access.caller.clone();
        let found = Arc::clone(&denial);
        let watch = Box::pin(async move { drop(found.set(caller.revoked().await)) });

        Self {
            watch: Some(Watch {
                _task: tasks.start(watch),
                denial,
            }),
        }
    }

    pub fn check(&self) -> Result<()> {
        self.watch
            .as_ref()
            .and_then(|watch| watch.denial.get())
            .map_or(Ok(()), |denial| Err(denied(denial)))
    }
}

/// The tasks that are not spawned yet. Unless it is empty, a timer runs that will spawn them.
#[derive(Default)]
pub(crate) struct DelayedTasks(Arc<Mutex<Vec<Weak<DelayedTask>>>>);

impl DelayedTasks {
    /// Polls a future now, and again within [`SPAWN_DELAY`]. It runs until the result is dropped.
    fn start(&self, mut future: BoxFuture<'static, ()>) -> Arc<DelayedTask> {
        let is_pending = future
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_pending();
        let task = Arc::new(DelayedTask {
            future: Mutex::new(is_pending.then_some(future)),
            spawned: OnceLock::new(),
        });
        let mut waiting = self.0.lock();

        if waiting.is_empty() {
            let waiting = Arc::clone(&self.0);
            let timer: BoxFuture<'static, ()> = Box::pin(async move {
                sleep(SPAWN_DELAY).await;
                let tasks = std::mem::take(&mut *waiting.lock());
                tasks
                    .iter()
                    .filter_map(Weak::upgrade)
                    .for_each(|task| task.spawn());
            });
            tokio::spawn(timer);
        }

        waiting.push(Arc::downgrade(&task));
        task
    }
}

struct DelayedTask {
    future: Mutex<Option<BoxFuture<'static, ()>>>,
    spawned: OnceLock<AbortHandle>,
}

impl DelayedTask {
    fn spawn(&self) {
        if let Some(future) = self.future.lock().take() {
            self.spawned
                .get_or_init(|| tokio::spawn(future).abort_handle());
        }
    }
}

impl Drop for DelayedTask {
    fn drop(&mut self) {
        if let Some(task) = self.spawned.get() {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{runtime::Handle, time::Instant};

    #[tokio::test(start_paused = true)]
    async fn a_task_ends_on_time_unless_it_is_dropped() {
        let tasks = DelayedTasks::default();
        let time = Duration::from_secs(10);
        for (kept_seconds, expected) in [(20, Some(time)), (0, None), (5, None), (20, Some(time))] {
            let began = Instant::now();
            let ended = Arc::new(OnceLock::new());
            let end = Arc::clone(&ended);
            let task = tasks.start(Box::pin(async move {
                sleep(time).await;
                end.set(began.elapsed()).unwrap();
            }));
            sleep(Duration::from_secs(kept_seconds)).await;
            drop(task);
            sleep(2 * time).await;
            assert_eq!(ended.get().copied(), expected);
        }
    }

    #[tokio::test]
    async fn short_tasks_share_one_timer() {
        let tasks = DelayedTasks::default();
        for _ in 0..100 {
            drop(tasks.start(Box::pin(std::future::pending())));
        }
        assert_eq!(Handle::current().metrics().num_alive_tasks(), 1);
    }
}
