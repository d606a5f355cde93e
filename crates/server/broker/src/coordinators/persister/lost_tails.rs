//! Compares share state with its partition before it is read in a new leader epoch.
//!
//! If the partition has lost its tail, new records take offsets that the group has completed. A
//! share consumer cannot notice that, so the coordinator moves the state back to where the log was
//! cut.
use super::{ShareCoordinator, ShareError};
use crate::coordinators::runtime::CoordinatorShard;
use ::metadata::MetadataImage;
use base::{LeaderEpoch, Offset};
use group::share::{
    PartitionId, ShareKey,
    state::{Extent, Operation, Request, StateShard},
};
use protocol::ErrorCode;
use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use undo::catalog::{Fact, RestoreEpoch};

/// A state that may reach beyond the end of an epoch.
pub(super) struct Check {
    key: ShareKey,
    extent: Extent,
    /// The epoch whose end bounds the state.
    bound: LeaderEpoch,
    current: LeaderEpoch,
}

impl ShareCoordinator {
    /// Returns the check that must come before an operation.
    pub(super) fn check_before(
        &self,
        key: ShareKey,
        operation: &Operation,
    ) -> Result<Option<Check>, ShareError> {
        let reader = match operation {
            Operation::Read(leader_epoch) => Some(*leader_epoch),
            Operation::Summarize => None,
            _ => return Ok(None),
        };
        let extent = self.shard_of(&key)?.inspect(|shard| shard.extent(&key));
        let extent = extent
            .ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?
            .filter(|extent| extent.end > Offset::ZERO);
        let image = self.node.image();
        let Some((extent, partition)) = extent.zip(image.partition(key.topic_id, key.partition))
        else {
            return Ok(None);
        };

        let current = partition.leader_epoch;
        // A leader on another broker can learn of its election first.
        if partition.replicas != [self.node.node_id]
            && reader.is_some_and(|reader| reader > current.max(extent.leader_epoch))
        {
            let message = format!(
                "the share coordinator knows the partition only up to leader epoch {current}"
            );
            return Err(ShareError::new(
                ErrorCode::COORDINATOR_NOT_AVAILABLE,
                message,
            ));
        }

        // Kafka and earlier releases can store an outdated epoch. So without a cause for a loss,
        // only the end of the log counts.
        let has_cause = had_unclean_election(&image, &key, extent)
            || was_restored(&image, &key, extent)
            || partition.replicas.len() == 1 && extent.is_epoch_current;
        let bound = if has_cause {
            extent.leader_epoch
        } else {
            current
        };
        Ok((extent.leader_epoch < current).then_some(Check {
            key,
            extent,
            bound,
            current,
        }))
    }

    /// Gives a share partition a new state if the shard may have lost the former one. Its group
    /// would never ask for another.
    pub(super) fn replace_lost_state(
        &self,
        shard: &Arc<CoordinatorShard<StateShard>>,
        key: &ShareKey,
    ) {
        if shard.partition.last_loss(&self.node.image()).is_some()
            && shard.inspect(|state| state.extent(key)) == Some(None)
        {
            tracing::warn!(%key, "a share partition has no state after its coordinator's log lost its tail; it \
                 begins by share.auto.offset.reset");
            let initialize = Operation::Initialize {
                state_epoch: 0,
                start_offset: Offset::NONE,
            };
            shard.notify(Request::Partition(key.clone(), initialize));
        }
    }

    /// Rewinds the states that reach into a lost tail. Returns the partitions that could not be
    /// checked or rewound.
    pub(super) async fn rewind(&self, checks: Vec<Check>) -> BTreeSet<PartitionId> {
        let id = |key: &ShareKey| (key.topic_id, key.partition);
        let ends = self
            .epoch_ends
            .find(
                checks
                    .iter()
                    .map(|check| (id(&check.key), check.bound))
                    .collect(),
            )
            .await;

        let mut failed = BTreeSet::new();
        for check in checks {
            let is_right = match ends.get(&id(&check.key)) {
                Some(end) => {
                    *end >= check.extent.end || self.rewind_one(&check, *end).await.is_some()
                }
                None => false,
            };
            if !is_right {
                failed.insert(id(&check.key));
            }
        }
        failed
    }

    async fn rewind_one(&self, check: &Check, end: Offset) -> Option<()> {
        let Check {
            key,
            extent,
            current,
            ..
        } = check;
        let request = Request::Rewind {
            key: key.clone(),
            checked: *extent,
            end,
            leader_epoch: *current,
        };
        self.shard_of(key).ok()?.submit(request).ok()?.await.ok()?;
        self.epoch_ends.rewinds.fetch_add(1, Relaxed);

        let topic = self.node.image().topic(key.topic_id)?.name.clone();
        tracing::warn!(
            group = %key.group_id, %topic, partition = key.partition, from = %extent.end, to = %end,
            "a partition has lost its tail, so a share group goes back to where the log was \
             truncated"
        );
        Some(())
    }
}

fn had_unclean_election(image: &MetadataImage, key: &ShareKey, since: Extent) -> bool {
    let last = image.unclean_elections(key.topic_id, key.partition).last();
    last.is_some_and(|election| election.leader_epoch > since.leader_epoch)
}

/// A topic from a backup ends at its restore point.
fn was_restored(image: &MetadataImage, key: &ShareKey, since: Extent) -> bool {
    RestoreEpoch::of(image, key.topic_id).is_some_and(|epoch| epoch.0 > since.leader_epoch.0)
}
