//! Decides when the statements of one thread need a turn with the memory of the process.
//!
//! Any statement may use a little. It gets more at once while the part for small statements has
//! room. Otherwise it waits for a turn, which covers its whole budget with all copies. So it waits
//! once, and never for somebody who waits for memory.
//!
//! It can still wait for a client, or for a lock whose holder needs a turn. After some seconds of
//! that, it loses its turn. Its rows go on counting in `RowMemory`, which can only refuse.
use super::limits::AdHocLimits;
use host::memory::{Lease, Part, Pool};
use parking_lot::Mutex;
use query::{Error, Result, SqlState};
use std::{sync::Arc, time::Duration};
use tokio::{runtime::Handle, task::AbortHandle, time};

/// So much needs no lease.
const FREE_BYTES: usize = 2 << 20;
/// Rows exist so many times, while buffers grow or results are encoded.
const COPIES: usize = 2;
/// A statement that waits for so long at a stretch loses its turn.
const MAX_STALL: Duration = Duration::from_secs(5);

pub(super) struct WorkMemory {
    turn_bytes: usize,
    max_wait: Duration,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// What the longest text takes, once it is parsed and planned.
    plan_bytes: usize,
    grant: Grant,
}

#[derive(Default)]
enum Grant {
    #[default]
    None,
    Small(Lease),
    Turn {
        _lease: Lease,
    },
}

/// What a statement is about to keep.
#[derive(Clone, Copy)]
pub(super) enum Demand {
    Plan(usize),
    Rows(usize),
}

impl WorkMemory {
    pub(super) fn new(limits: &AdHocLimits) -> Self {
        Self {
            turn_bytes: limits.max_memory_bytes.saturating_mul(COPIES),
            max_wait: limits.timeout,
            state: Arc::default(),
        }
    }

    /// Returns `false` if the statement must [wait for a turn](Self::next_turn).
    pub(super) fn try_cover(&self, demand: Demand) -> Result<bool> {
        let mut state = self.state.lock();
        let row_bytes = match demand {
            Demand::Plan(bytes) => {
                state.plan_bytes = state.plan_bytes.max(bytes);
                0
            }
            Demand::Rows(bytes) => bytes.saturating_mul(COPIES),
        };
        let bytes = state.plan_bytes.saturating_add(row_bytes);
        if bytes <= FREE_BYTES {
            return Ok(true);
        }

        // A statement without a turn can wait until the one that fills the process is over.
        let pool = Pool::process();
        let is_small = bytes <= pool.budget().of(Part::SmallStatements) / 2 && !pool.is_short();
        Ok(match &mut state.grant {
            Grant::Turn { .. } => check_process().map(|()| true)?,
            Grant::Small(lease) => is_small && lease.try_grow_to(bytes),
            Grant::None if is_small => {
                let lease = pool.try_lease(Part::SmallStatements, bytes);
                state.grant = lease.map_or(Grant::None, Grant::Small);
                matches!(state.grant, Grant::Small(_))
            }
            Grant::None => false,
        })
    }

    pub(super) async fn next_turn(&self) -> Result<()> {
        let lease = self.lease(Part::Statements, self.turn_bytes).await?;
        self.state.lock().grant = Grant::Turn { _lease: lease };
        check_process()
    }

    /// Waits for room in the pool, for as long as a query may run.
    pub(super) async fn lease(&self, part: Part, bytes: usize) -> Result<Lease> {
        let lease = time::timeout(self.max_wait, Pool::process().lease(part, bytes));
        lease.await.map_err(|_| {
            let message = format!(
                "the statement has waited for memory for {} ms",
                self.max_wait.as_millis()
            );
            Error::new(SqlState::OUT_OF_MEMORY, message)
                .with_hint("Run fewer large statements at a time, or give the server more memory.")
        })
    }

    /// Gives back all that it has.
    pub(super) fn release(&self) {
        *self.state.lock() = State::default();
    }

    /// Starts the timer that takes the turn away, if it has one.
    pub(super) fn begin_stall(&self, runtime: &Handle) -> Stall {
        if !matches!(self.state.lock().grant, Grant::Turn { .. }) {
            return Stall(None);
        }

        let state = Arc::clone(&self.state);
        let timer = runtime.spawn(async move {
            time::sleep(MAX_STALL).await;
            state.lock().grant = Grant::None;
        });
        Stall(Some(timer.abort_handle()))
    }
}

/// A wait of a statement, which ends when this is dropped.
pub(super) struct Stall(Option<AbortHandle>);

impl Drop for Stall {
    fn drop(&mut self) {
        if let Some(timer) = &self.0 {
            timer.abort();
        }
    }
}

/// No count is complete. So the statement with a turn, which is the largest, ends near the limit.
fn check_process() -> Result<()> {
    let pool = Pool::process();
    if !pool.is_short() {
        return Ok(());
    }

    let limit = pool.budget().limit();
    let message = format!("the server has nearly used up its {limit} bytes of memory");
    Err(Error::new(SqlState::OUT_OF_MEMORY, message)
        .with_hint("Try again later, or give the server more memory."))
}
