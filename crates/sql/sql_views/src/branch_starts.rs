//! Tells the worker of a trunk that a new branch needs a snapshot, so that an idle one can sleep.
use parking_lot::Mutex;
use std::task::Waker;

/// The highest offset of a trunk's log at which a branch starts.
#[derive(Debug, Default)]
pub struct BranchStarts(Mutex<(i64, Option<Waker>)>);

impl BranchStarts {
    /// Notes the start of a branch, and wakes the trunk's worker if that runs on this server.
    pub fn add(&self, offset: i64) {
        let (latest, worker) = &mut *self.0.lock();
        *latest = offset.max(*latest);
        if let Some(worker) = worker {
            worker.wake_by_ref();
        }
    }

    pub(crate) fn latest(&self) -> i64 {
        self.0.lock().0
    }

    /// A trunk has one worker, which calls this before it reads [`Self::latest`].
    pub(crate) fn watch(&self, worker: Waker) {
        self.0.lock().1 = Some(worker);
    }
}
