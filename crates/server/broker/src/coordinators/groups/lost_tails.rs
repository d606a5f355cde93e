//! Compares a group's committed offsets with the partitions that had an unclean election since.
use super::GroupCoordinator;
use crate::coordinators::runtime::Unavailable;
use base::LeaderEpoch;
use group::{Failure, GroupId, RewindOffsets, UncheckedOffset};
use std::sync::atomic::Ordering::Relaxed;

impl GroupCoordinator {
    /// Moves offsets back at which the group would skip new records.
    ///
    /// An offset stays while its partition has no leader that responds. It also stays if nothing
    /// was written since the election: it may have been committed beyond the end on purpose, and a
    /// fetch gets OFFSET_OUT_OF_RANGE.
    pub(crate) async fn rewind_offsets(&self, group_id: &GroupId) -> Result<(), Failure> {
        let image = self.node.image();
        if image.all_unclean_elections().next().is_none() {
            return Ok(());
        }

        let offsets = self
            .shard_of(group_id)?
            .inspect(|shard| shard.unchecked_offsets(group_id));
        let with_last_epoch = |committed: UncheckedOffset| {
            let id = (image.topic_id(&committed.topic)?, committed.partition);
            let mut elections = image.unclean_elections(id.0, id.1).iter();
            let next = elections.find(|election| election.timestamp_ms > committed.commit_ms)?;
            Some(((id, LeaderEpoch(next.leader_epoch.0 - 1)), (id, committed)))
        };
        let (epochs, mut offsets): (Vec<_>, Vec<_>) = offsets
            .ok_or(Unavailable::Loading)?
            .into_iter()
            .filter_map(with_last_epoch)
            .unzip();
        let cuts = self.epoch_ends.find(epochs).await;
        offsets.retain(|(id, committed)| cuts.get(id).is_some_and(|cut| *cut < committed.offset));

        let log_ends = self
            .epoch_ends
            .find(
                offsets
                    .iter()
                    .map(|(id, _)| (*id, LeaderEpoch(i32::MAX)))
                    .collect(),
            )
            .await;
        offsets.retain(|(id, _)| log_ends.get(id) > cuts.get(id));
        if offsets.is_empty() {
            return Ok(());
        }

        let offsets = offsets
            .into_iter()
            .map(|(id, committed)| (committed, cuts[&id]))
            .collect();
        for (committed, to) in self
            .execute(
                group_id,
                RewindOffsets {
                    group_id: group_id.clone(),
                    offsets,
                },
            )
            .await?
        {
            self.epoch_ends.rewinds.fetch_add(1, Relaxed);
            tracing::warn!(
                group = %group_id, topic = %committed.topic, partition = committed.partition, from = %committed.offset, %to,
                "a partition has lost its tail, so a committed offset goes back to where the log \
                 was truncated"
            );
        }
        Ok(())
    }
}
