//! Share groups: consumers that read the same partitions and acknowledge single records (KIP-932).
//!
//! Three parts of the cluster keep a share group, and each has a pure core here.
//!
//! | who | keeps | core |
//! |---|---|---|
//! | the group coordinator | members, assignments, and which partitions have state | the operations of this module |
//! | the leader of a partition | record locks and share sessions, in memory | [`locks`], [`sessions`] |
//! | the share coordinator | start offset and delivery states, in `__share_group_state` | [`state`] |
//!
//! The group coordinator has a partition's state initialized before it assigns the partition. The
//! leader reads that state with its leader epoch, which fences the leader before it, and stores
//! each change before it confirms it.
//!
//! Locks are ahead of the share coordinator and are never rolled back. A new group begins above the
//! log end offset at the load of its shard, so no state epoch repeats. `__share_group_state` is
//! cut, and never compacted.
//!
//! Sources: KIP-932, KIP-1191 (dead letter queues), KIP-1206 (record limit), KIP-1222 (renewal),
//! KIP-1226 (lag).

mod assignor;
mod dispatch;
pub mod locks;
mod members;
mod operations;
mod ranges;
pub mod sessions;
pub mod state;
#[cfg(test)]
mod tests;

pub(crate) use members::ShareGroup;
pub use operations::*;

use crate::GroupId;
use base::{Offset, TopicId};
use std::fmt;

/// A partition of a topic, by the id of the topic.
pub type PartitionId = (TopicId, i32);

/// Names a share partition: one partition as one share group sees it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShareKey {
    /// The id of the group.
    pub group_id: GroupId,
    /// The id of the topic.
    pub topic_id: TopicId,
    /// The index of the partition.
    pub partition: i32,
}

impl ShareKey {
    /// Returns the key of a group's partition.
    pub fn new(group_id: &GroupId, (topic_id, partition): PartitionId) -> Self {
        Self {
            group_id: group_id.clone(),
            topic_id,
            partition,
        }
    }

    /// Returns the partition of `__share_group_state` that has the state, among `partitions`.
    ///
    /// # Panics
    /// If `partitions` is not positive.
    pub fn coordinator_partition(&self, partitions: i32) -> i32 {
        crate::partition_for(&GroupId::from(self.to_string().as_str()), partitions)
    }
}

/// The key as FindCoordinator takes it.
impl fmt::Display for ShareKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group_id, self.topic_id, self.partition)
    }
}

/// What is stored about the delivery of some consecutive records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateBatch {
    /// The first offset.
    pub first: Offset,
    /// The last offset, which is included.
    pub last: Offset,
    /// One of the constants of this type.
    pub state: i8,
    /// How often the records were delivered.
    pub delivery_count: i16,
}

impl StateBatch {
    /// The records are to be delivered.
    pub const AVAILABLE: i8 = 0;
    /// A consumer has accepted the records.
    pub const ACKNOWLEDGED: i8 = 2;
    /// The records are on their way to the dead letter queue.
    pub const ARCHIVING: i8 = 3;
    /// The records are not delivered again, although nobody accepted them.
    pub const ARCHIVED: i8 = 4;

    /// Whether the offsets are those of records, and in order.
    pub fn is_valid(&self) -> bool {
        Offset::ZERO <= self.first && self.first <= self.last && self.last < Offset::MAX
    }
}
