//! Lets only a few subscriptions to a relation start at a time.
//!
//! After a restart, all clients come back at once. Their threads would compete for one copy of the
//! relation, and wake up often while they wait. In this queue, a subscription has no thread yet.
use parking_lot::Mutex;
use sql_catalog::catalog::relation::RelationId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::sync::{Semaphore, oneshot};

const PERMITS_PER_RELATION: usize = 8;
/// A start that takes longer goes on, but no longer holds up another.
const PERMIT_TIME: Duration = Duration::from_secs(1);

/// Each relation has its own permits, so one that is stalled delays no other.
#[derive(Default)]
pub(super) struct StartQueue(Mutex<BTreeMap<RelationId, Weak<Semaphore>>>);

/// Dropping it lets the next subscription start.
pub(super) struct StartPermit {
    _release: oneshot::Sender<()>,
}

impl StartQueue {
    /// Must be called on the server's runtime.
    pub(super) async fn acquire(&self, relation: RelationId) -> StartPermit {
        let permit = self.permits_of(relation).acquire_owned().await;
        let (sender, released) = oneshot::channel();
        tokio::spawn(async move {
            let _ = tokio::time::timeout(PERMIT_TIME, released).await;
            drop(permit);
        });
        StartPermit { _release: sender }
    }

    fn permits_of(&self, relation: RelationId) -> Arc<Semaphore> {
        let mut relations = self.0.lock();
        if let Some(permits) = relations.get(&relation).and_then(Weak::upgrade) {
            return permits;
        }

        let permits = Arc::new(Semaphore::new(PERMITS_PER_RELATION));
        relations.retain(|_, it| it.strong_count() > 0);
        relations.insert(relation, Arc::downgrade(&permits));
        permits
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_start_waits_only_for_its_own_relation_and_not_for_ever() {
        let queue = StartQueue::default();
        let began = Instant::now();
        let mut stalled = Vec::new();
        for _ in 0..PERMITS_PER_RELATION {
            stalled.push(queue.acquire(1).await);
        }

        let _of_other_relation = queue.acquire(2).await;
        drop(stalled.pop());
        let _successor = queue.acquire(1).await;
        assert!(began.elapsed() < PERMIT_TIME);

        let _late = queue.acquire(1).await;
        assert!(began.elapsed() >= PERMIT_TIME);
    }
}
