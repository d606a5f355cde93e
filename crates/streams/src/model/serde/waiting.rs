//! Tells the instance that a serde on one of its threads waits for a service.
//!
//! Serdes are synchronous and know nothing of the instance, so the link is a property of the
//! thread.
#![cfg_attr(
    not(feature = "registry"),
    allow(dead_code, reason = "only the serdes of a registry wait")
)]

use std::{
    cell::{Cell, RefCell},
    thread,
    time::{Duration, Instant},
};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::block_in_place,
};

/// How soon a pause notices a stop.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(50);

thread_local! {
    static OWNER: RefCell<Option<Box<dyn Owner>>> = const { RefCell::new(None) };
    static MAY_WAIT: Cell<bool> = const { Cell::new(true) };
}

/// The instance that a thread belongs to.
pub(crate) trait Owner {
    /// Notes that the thread begins or ends to wait.
    fn set_waiting(&self, is_waiting: bool);

    fn is_stopping(&self) -> bool;
}

/// Links this thread to an instance, until it is linked to another one.
pub(crate) fn set_owner(owner: Box<dyn Owner>) {
    OWNER.set(Some(owner));
}

/// Makes a call in which serdes report an outage at once. For callers that have a timeout of their
/// own.
pub(crate) fn without_waiting<T>(call: impl FnOnce() -> T) -> T {
    struct Restore(bool);

    impl Drop for Restore {
        fn drop(&mut self) {
            MAY_WAIT.set(self.0);
        }
    }

    let _restore = Restore(MAY_WAIT.replace(false));
    call()
}

pub(super) fn may_wait() -> bool {
    MAY_WAIT.get()
}

fn set_waiting(is_waiting: bool) {
    OWNER.with_borrow(|slot| {
        if let Some(owner) = slot {
            owner.set_waiting(is_waiting);
        }
    });
}

/// The instance of this thread is unavailable for as long as this lives.
pub(super) struct Waiting {
    pub(super) since: Instant,
}

impl Waiting {
    pub(super) fn begin() -> Self {
        set_waiting(true);
        Self {
            since: Instant::now(),
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        set_waiting(false);
    }
}

/// Blocks the thread for a time, but not the other tasks of its runtime. Returns `false` as soon as
/// its instance stops.
pub(super) fn pause(time: Duration) -> bool {
    match Handle::try_current() {
        Ok(handle) if handle.runtime_flavor() == RuntimeFlavor::MultiThread => {
            block_in_place(|| sleep(time))
        }
        _ => sleep(time),
    }
}

fn sleep(time: Duration) -> bool {
    let began = Instant::now();
    while !OWNER.with_borrow(|slot| slot.as_ref().is_some_and(|owner| owner.is_stopping())) {
        let left = time.saturating_sub(began.elapsed());
        if left.is_zero() {
            return true;
        }
        thread::sleep(left.min(STOP_CHECK_INTERVAL));
    }
    false
}
