//! Changes of the in-sync replicas, on their way from leaders to the task that sends them to the
//! controller.
use super::Key;
use parking_lot::Mutex;
use replication::IsrChange;
use std::collections::BTreeMap;
use tokio::sync::Notify;

/// Changes that the controller does not know yet.
#[derive(Debug, Default)]
pub(crate) struct Proposals {
    newest: Mutex<BTreeMap<Key, IsrChange>>,
    notify: Notify,
}

impl Proposals {
    pub(crate) fn add(&self, partition: Key, change: IsrChange) {
        self.newest.lock().insert(partition, change);
        self.notify.notify_one();
    }

    /// Waits for changes, and takes all of them.
    pub(super) async fn take(&self) -> BTreeMap<Key, IsrChange> {
        loop {
            let changes = std::mem::take(&mut *self.newest.lock());
            if !changes.is_empty() {
                return changes;
            }
            self.notify.notified().await;
        }
    }

    /// Puts a change back, unless there is a newer one.
    pub(super) fn put_back(&self, partition: Key, change: IsrChange) {
        self.newest.lock().entry(partition).or_insert(change);
        self.notify.notify_one();
    }
}
