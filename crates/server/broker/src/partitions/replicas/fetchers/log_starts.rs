//! Makes the log start offsets of followers durable before their leaders hear of them.
//!
//! A leader responds to DeleteRecords when its followers report the new start. The disk is awaited
//! in the background, so that the fetches go on and no producer waits.
use super::{Common, FollowerPartition};
use crate::context::tasks;
use std::sync::Arc;

/// Begins to persist the starts that have moved.
pub(super) fn persist<'a>(
    common: &Arc<Common>,
    partitions: impl Iterator<Item = &'a Arc<FollowerPartition>>,
) {
    let moved: Vec<_> = partitions
        .filter_map(|followed| Some((followed.take_moved_start()?, followed.clone())))
        .collect();
    if moved.is_empty() {
        return;
    }

    let threads = &common.threads;
    let common = common.clone();
    drop(tasks::blocking(threads, move || {
        let logs: Vec<_> = moved.iter().map(|(_, it)| it.log.clone()).collect();
        // It must remain possible to delete records from a full disk.
        match common
            .storage
            .upgrade()
            .map(|storage| storage.persist_log_starts(&logs))
        {
            None | Some(Ok(()) | Err(storage::Error::Closed(_))) => {}
            Some(Err(error)) => tracing::warn!(%error, "log start offsets were not written"),
        }
        for (start, followed) in &moved {
            followed.set_durable_start(*start);
        }

        // A partition can have changed its lane meanwhile.
        for fetcher in common.running.lock().loops.values() {
            let mut partitions = fetcher.partitions.lock();
            for (_, followed) in &moved {
                if partitions.all.contains_key(&followed.key) {
                    partitions.changed.insert(followed.key);
                    fetcher.notify.notify_one();
                }
            }
        }
    }));
}
