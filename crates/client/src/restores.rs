//! Notices that a cluster was restored from a backup.
//!
//! A restored cluster has the ids of the old one, and gives out the offsets after its restore point
//! again. So whatever a program remembers about those offsets is wrong. `mainstem restore` raises
//! the leader epoch of every partition far above the old one, which any client can see without
//! further rights. No fetch succeeds before the client's metadata has the new epoch.
//!
//! The restore of one topic takes a much larger step, so an epoch also tells how often that has
//! happened.
use crate::{Cluster, Metadata, Topic};
use base::LeaderEpoch;
use std::{collections::HashMap, sync::Arc};

/// How far `mainstem backup restore-topic` advances the leader epochs of its topic.
pub const TOPIC_RESTORE_STEP: i32 = 100 * LeaderEpoch::RESTORE_STEP;

/// Returns how often a topic with this leader epoch was restored without the rest of its cluster.
pub fn topic_restores(leader_epoch: i32) -> i32 {
    leader_epoch.max(0) / TOPIC_RESTORE_STEP
}

/// Returns how many restores, of the cluster or of the topic, lie between two leader epochs of a
/// partition. A negative epoch is unknown, and shows none.
///
/// ```
/// use mainstem_client::restores::restores_between;
///
/// assert_eq!(restores_between(3, 40), 0);
/// assert_eq!(restores_between(40, 100_003), 1);
/// assert_eq!(restores_between(40, 10_000_003), 1);
/// ```
pub fn restores_between(earlier_epoch: i32, present_epoch: i32) -> i32 {
    if earlier_epoch < 0 || present_epoch < earlier_epoch {
        return 0;
    }

    let of_topic = topic_restores(present_epoch) - topic_restores(earlier_epoch);
    of_topic + cluster_restores_between(earlier_epoch, present_epoch)
}

/// Like [`restores_between`], without the restores of the topic alone.
pub fn cluster_restores_between(earlier_epoch: i32, present_epoch: i32) -> i32 {
    let earlier_epoch = earlier_epoch % TOPIC_RESTORE_STEP;
    let present_epoch = present_epoch % TOPIC_RESTORE_STEP;
    if earlier_epoch < 0 || present_epoch < earlier_epoch {
        return 0;
    }

    // The old cluster held elections after the point, so the difference can be less than a step.
    let step = LeaderEpoch::RESTORE_STEP;
    (present_epoch - earlier_epoch).saturating_add(step / 2) / step
}

/// Returns the highest leader epoch among a topic's partitions, or -1.
pub fn highest_epoch(topic: &Topic) -> i32 {
    let epochs = topic
        .partitions
        .iter()
        .map(|partition| partition.leader_epoch);
    epochs.max().unwrap_or(-1)
}

/// Watches the metadata that a client has anyway, and sends no request.
#[derive(Debug)]
pub struct RestoreWatch {
    cluster: Cluster,
    checked: Arc<Metadata>,
    /// The highest leader epoch that each topic has had.
    epochs: HashMap<Arc<str>, i32>,
    is_restored: bool,
}

impl RestoreWatch {
    /// Begins with the topics that the client knows now. Others count from their first check on.
    pub fn new(cluster: &Cluster) -> Self {
        let mut watch = Self {
            cluster: cluster.clone(),
            checked: Arc::default(),
            epochs: HashMap::new(),
            is_restored: false,
        };
        watch.is_restored();
        watch
    }

    /// Whether the cluster was restored since the watch began. It is cheap while the metadata stays
    /// the same.
    pub fn is_restored(&mut self) -> bool {
        let metadata = self.cluster.metadata();
        if Arc::ptr_eq(&metadata, &self.checked) {
            return self.is_restored;
        }

        for (name, topic) in &metadata.topics {
            let present = highest_epoch(topic);
            let known = self.epochs.entry(name.clone()).or_insert(present);
            self.is_restored |= cluster_restores_between(*known, present) > 0;
            *known = present.max(*known);
        }
        self.checked = metadata;
        self.is_restored
    }
}
