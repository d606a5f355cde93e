//! Holds a new worker of a sink back until its server has confirmed that the sink is still wanted.
use super::error::Error;
use std::sync::{Arc, OnceLock};
use streams::{BoxError, Worker, WorkerContext, WorkerStep};

const CHECK_INTERVAL_MS: i64 = 5;

/// Whether a worker may write events.
#[derive(Clone, Copy, Debug)]
pub enum Admission {
    /// Its sink is neither dropped nor replaced.
    Granted,
    /// Its server lacks some commands, and cannot tell.
    Refused,
}

/// Starts the check for a worker that has joined its group. The server sets the result.
pub type RequestAdmission = Box<dyn Fn() -> Arc<OnceLock<Admission>> + Send + Sync>;

pub(crate) struct FencedWorker {
    pub worker: Box<dyn Worker>,
    pub admission: Arc<OnceLock<Admission>>,
}

impl Worker for FencedWorker {
    fn step(&mut self, task: &mut WorkerContext<'_>) -> Result<WorkerStep, BoxError> {
        match self.admission.get() {
            Some(Admission::Granted) => self.worker.step(task),
            Some(Admission::Refused) => Err(Error::OutdatedCatalog.into()),
            None => {
                let mut idle = WorkerStep::default();
                idle.next_step = Some(task.wall_time() + CHECK_INTERVAL_MS);
                Ok(idle)
            }
        }
    }

    fn checkpoint(&mut self, task: &mut WorkerContext<'_>) -> Result<String, BoxError> {
        self.worker.checkpoint(task)
    }
}
