//! One limit for the memory of all records that are under way in a worker.

use client::ByteCount;
use host::memory::{Part, Pool};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::SeqCst},
};
use tokio::sync::Notify;

/// The minimum memory that a task is given. With less, batches would become tiny.
const MIN_GRANT_BYTES: u64 = 64 << 10;
/// The maximum that one call may return, so that a single task does not take everything.
const MAX_GRANT_BYTES: u64 = 4 << 20;

/// Hands out memory. Nothing is read while there is none.
#[derive(Clone, Debug)]
pub(crate) struct Budget(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    limit: u64,
    used: AtomicU64,
    freed: Notify,
}

/// Memory that is in use until this is dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    budget: Budget,
    bytes: u64,
}

impl Budget {
    pub(crate) fn new(limit: ByteCount) -> Self {
        let inner = Arc::new(Inner {
            limit: limit.0.max(MIN_GRANT_BYTES),
            used: AtomicU64::new(0),
            freed: Notify::new(),
        });

        let observed = Arc::downgrade(&inner);
        let used_bytes = move || Some(observed.upgrade()?.used.load(SeqCst) as usize);
        Pool::process().observe(Part::Connect, used_bytes);
        Self(inner)
    }

    /// Waits until there is memory, and returns how much a task may read next.
    pub(crate) async fn room(&self) -> ByteCount {
        loop {
            let freed = self.0.freed.notified();
            if !self.is_full() {
                return ByteCount(self.free().min(MAX_GRANT_BYTES));
            }
            freed.await;
        }
    }

    fn free(&self) -> u64 {
        self.0.limit.saturating_sub(self.0.used.load(SeqCst))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.free() < MIN_GRANT_BYTES
    }

    /// Counts what was read. It can be more than there was room for, as a record cannot be divided.
    pub(crate) fn take(&self, bytes: u64) -> Permit {
        self.0.used.fetch_add(bytes, SeqCst);
        Permit {
            budget: self.clone(),
            bytes,
        }
    }

    /// The memory in use.
    pub(crate) fn used(&self) -> u64 {
        self.0.used.load(SeqCst)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.budget.0.used.fetch_sub(self.bytes, SeqCst);
        self.budget.0.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::timeout;

    #[tokio::test]
    async fn nobody_reads_while_the_memory_is_used_up() {
        let budget = Budget::new(ByteCount(1 << 20));
        assert_eq!(budget.room().await, ByteCount(1 << 20));
        let permit = budget.take(2 << 20);
        assert!(
            timeout(Duration::from_millis(10), budget.room())
                .await
                .is_err()
        );
        let waiting = budget.room();
        drop(permit);
        assert_eq!(waiting.await, ByteCount(1 << 20));
        assert_eq!(budget.used(), 0);
    }
}
