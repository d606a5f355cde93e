//! Lets the steps of views that compute large values take turns with the memory of the process.
//!
//! A step begins without any. When one of its expressions is about to take several MiB, the thread
//! takes a lease of the pool, and keeps that until the step ends. A step waits for nothing else
//! meanwhile, so each turn comes, and no result depends on the load.
use host::memory::{Lease, Part, Pool};
use std::{cell::RefCell, sync::Arc};
use streams::{BoxError, Worker, WorkerContext, WorkerStep};

/// So much needs no lease.
const FREE_BYTES: usize = 4 << 20;
/// A value exists so many times, until its step has passed it on.
const COPIES: usize = 3;
/// A value that takes less than this fraction of the memory for views ends no process.
const HARMLESS_DIVISOR: usize = 4;

/// Records the turns that could end the process, so that the next one knows who has ended it.
pub trait TurnLog: Send + Sync {
    /// Whether the last process has ended during its turn. It then shares its turns with no other
    /// view, so that a further end has one suspect.
    fn is_suspect(&self) -> bool;

    /// Notes that one more of its threads has a turn.
    fn begin_turn(&self);

    /// Notes that one of those turns is over.
    fn end_turn(&self);
}

thread_local! {
    /// The step that this thread runs. Expressions are pure, and cannot be handed it.
    static STEP: RefCell<Option<Step>> = const { RefCell::new(None) };
}

struct Step {
    log: Arc<dyn TurnLog>,
    turn: Option<Turn>,
}

struct Turn {
    /// Set once the turn is recorded there.
    log: Option<Arc<dyn TurnLog>>,
    lease: Lease,
}

impl Drop for Turn {
    fn drop(&mut self) {
        if let Some(log) = &self.log {
            log.end_turn();
        }
    }
}

/// Lets this thread take turns for a view, until it is dropped.
pub(crate) struct StepScope(());

impl StepScope {
    pub(crate) fn begin(log: Arc<dyn TurnLog>) -> Self {
        STEP.set(Some(Step { log, turn: None }));
        Self(())
    }
}

impl Drop for StepScope {
    fn drop(&mut self) {
        STEP.set(None);
    }
}

/// Returns what a helper of this thread needs for its own [`StepScope`].
pub(crate) fn current_log() -> Option<Arc<dyn TurnLog>> {
    STEP.with_borrow(|step| step.as_ref().map(|it| Arc::clone(&it.log)))
}

/// Gives up the turn of this thread, which is about to wait for others that may need one.
pub(crate) fn end_turn() {
    STEP.with_borrow_mut(|step| step.as_mut().map(|it| it.turn.take()));
}

/// Blocks until the step of this thread may compute a value of this size. Outside of a step, it
/// returns at once.
pub fn reserve_for_step(bytes: usize) {
    if bytes > FREE_BYTES {
        STEP.with_borrow_mut(|step| step.as_mut().map(|it| it.reserve(bytes * COPIES)));
    }
}

impl Step {
    fn reserve(&mut self, bytes: usize) {
        let pool = Pool::process();
        let whole = pool.budget().of(Part::Views);
        let is_short = pool.is_short();
        let wanted = if is_short || self.log.is_suspect() {
            whole
        } else {
            bytes.min(whole)
        };
        self.take_turn(wanted, whole);

        // A server is also killed for other reasons, which must not stop a view with modest values.
        let is_risky = is_short || bytes >= whole / HARMLESS_DIVISOR;
        if is_risky
            && let Some(turn) = &mut self.turn
            && turn.log.is_none()
        {
            self.log.begin_turn();
            turn.log = Some(Arc::clone(&self.log));
        }
    }

    fn take_turn(&mut self, wanted: usize, whole: usize) {
        if self
            .turn
            .as_mut()
            .is_some_and(|it| it.lease.try_grow_to(wanted))
        {
            return;
        }

        // Nobody waits with a lease. What has outgrown one asks for all, and so waits only once.
        let has_outgrown = self.turn.take().is_some();
        let bytes = if has_outgrown { whole } else { wanted };
        let lease = Pool::process().lease_blocking(Part::Views, bytes);
        self.turn = Some(Turn { log: None, lease });
    }
}

/// Runs each call of a worker as a step.
pub(crate) struct TurnTakingWorker {
    pub worker: Box<dyn Worker>,
    pub log: Arc<dyn TurnLog>,
}

impl Worker for TurnTakingWorker {
    fn step(&mut self, task: &mut WorkerContext<'_>) -> Result<WorkerStep, BoxError> {
        let _scope = StepScope::begin(Arc::clone(&self.log));
        self.worker.step(task)
    }

    fn checkpoint(&mut self, task: &mut WorkerContext<'_>) -> Result<String, BoxError> {
        let _scope = StepScope::begin(Arc::clone(&self.log));
        self.worker.checkpoint(task)
    }
}
