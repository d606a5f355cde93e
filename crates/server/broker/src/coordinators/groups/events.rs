//! Logs and counts what happens in groups.
use group::{GroupId, GroupType, Notice, consumer::Event};
use std::sync::atomic::{AtomicU64, Ordering};

/// Counters since the start of this broker.
#[derive(Debug, Default)]
pub(crate) struct GroupEvents {
    classic_rebalances: AtomicU64,
    consumer_rebalances: AtomicU64,
}

impl GroupEvents {
    /// The number of rebalances, for each kind of group that reports them.
    pub(crate) fn rebalances(&self) -> [(GroupType, u64); 2] {
        [
            (GroupType::Classic, &self.classic_rebalances),
            (GroupType::Consumer, &self.consumer_rebalances),
        ]
        .map(|(group_type, count)| (group_type, count.load(Ordering::Relaxed)))
    }

    pub(super) fn record_notice(&self, notice: &Notice) {
        if matches!(notice, Notice::Stabilized { .. }) {
            self.classic_rebalances.fetch_add(1, Ordering::Relaxed);
        }
        tracing::debug!(?notice, "group");
    }

    pub(super) fn record_consumer_event(&self, group: &GroupId, event: &Event) {
        match event {
            Event::Rebalanced { epoch, members } => {
                self.consumer_rebalances.fetch_add(1, Ordering::Relaxed);
                tracing::debug!(%group, epoch, members, "a consumer group has a new target assignment");
            }
            Event::SessionTimedOut(member) => {
                tracing::info!(%group, %member, "a member was removed because its session timed out");
            }
            Event::RebalanceTimedOut(member) => {
                tracing::info!(%group, %member, "a member was removed because it did not rebalance within its \
                     max.poll.interval.ms");
            }
            Event::Converted(group_type) => {
                tracing::info!(%group, "a running group has become a {group_type} group");
            }
            event => tracing::debug!(%group, ?event, "consumer group"),
        }
    }
}
