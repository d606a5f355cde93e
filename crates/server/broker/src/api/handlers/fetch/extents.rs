//! Tells a follower where its records are in the bucket, in place of sending them.
use super::{
    Fetch,
    parts::{Part, Parts},
    reading::{Source, record_follower_position},
};
use crate::partitions::{fetch_sessions::Interest, relay::encoding, topics::TopicTable};
use base::Offset;
use planted::StorageBug;
use replication::relay::{Extent, Route};

/// How much a follower downloads for one response. It has one fetch under way, and each takes a
/// round trip to the bucket, so the usual limits would be too low.
const MAX_DOWNLOAD_BYTES: usize = 64 << 20;

impl Fetch {
    pub(super) fn takes_extents(&self) -> bool {
        self.limits
            .follower
            .as_ref()
            .is_some_and(|follower| follower.takes_extents)
    }

    /// Returns `None` if the bucket plays no part for this fetcher and topic.
    pub(super) fn route(
        &self,
        topics: &TopicTable,
        source: &Source<'_>,
        from: Offset,
        others: &Parts,
    ) -> Option<Route> {
        let follower = self
            .limits
            .follower
            .as_ref()
            .filter(|follower| follower.takes_extents)?;
        let relay = self.context.services().relay.as_ref()?;
        let Source::Leader(partition) = source else {
            return None;
        };

        // Objects are deleted at the commit, which waits only for the in-sync replicas.
        let is_relayed = topics.by_id(partition.topic_id)?.is_relayed()
            && partition.is_in_sync(follower.replica.broker);
        let max_bytes = MAX_DOWNLOAD_BYTES.saturating_sub(others.download_bytes);
        is_relayed.then(|| relay.route(partition, from, max_bytes))
    }

    pub(super) fn add_extents(
        &self,
        source: &Source<'_>,
        interest: &Interest,
        extents: &[Extent],
        part: &mut Part,
    ) {
        part.data.records = Some(encoding::encode(extents).into());
        part.download_bytes = extents.iter().map(|extent| extent.bytes.len()).sum();
        part.is_urgent = true;

        if StorageBug::AcknowledgedBeforeDownload.is_planted()
            && let (Some(follower), Source::Leader(partition)) = (&self.limits.follower, source)
            && let Some(last) = extents.last()
        {
            let ahead = Interest {
                fetch_offset: last.offsets.end,
                last_fetched_epoch: partition.leader_epoch(),
                ..*interest
            };
            let _ = record_follower_position(follower, partition, &ahead, &follower.image);
        }
    }
}
