//! Deletes the records of repartition topics that were processed.

use crate::{instance::shared::Shared, model::sync::boxed};
use client::TopicPartition;
use std::{collections::BTreeMap, time::Instant};

pub(super) struct RepartitionPurger {
    /// Nobody needs the records before these offsets.
    processed: BTreeMap<TopicPartition, i64>,
    purged_at: Instant,
}

impl RepartitionPurger {
    pub(super) fn new() -> Self {
        Self {
            processed: BTreeMap::new(),
            purged_at: Instant::now(),
        }
    }

    pub(super) fn note_committed(&mut self, shared: &Shared, at: TopicPartition, offset: i64) {
        if shared.repartitions.contains(&at.topic) {
            self.processed.insert(at, offset);
        }
    }

    pub(super) fn purge_if_due(&mut self, shared: &Shared) {
        if self.purged_at.elapsed() < shared.tuning.purge_interval || self.processed.is_empty() {
            return;
        }
        self.purged_at = Instant::now();
        let admin = shared.admin.clone();
        let processed = std::mem::take(&mut self.processed);
        tokio::spawn(boxed(async move {
            for (at, deleted) in admin.delete_records(&processed).await {
                if let Err(error) = deleted {
                    tracing::debug!("cannot delete processed records of {at}: {error}");
                }
            }
        }));
    }
}
