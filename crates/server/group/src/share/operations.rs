//! What the group coordinator does for share groups.

use crate::{GroupId, MemberId};
use base::{Offset, TopicId};
use std::{collections::BTreeSet, time::Duration};
use wire::Text;

/// Some partitions of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicPartitions {
    /// The id of the topic.
    pub topic_id: TopicId,
    /// The name of the topic.
    pub name: Text,
    /// The indexes of the partitions, in ascending order.
    pub partitions: Vec<i32>,
}

/// ShareGroupHeartbeat: joins, stays in or leaves a group.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    /// The id of the group.
    pub group_id: GroupId,
    /// The id that the member has chosen.
    pub member_id: MemberId,
    /// 0 joins and -1 leaves.
    pub member_epoch: i32,
    /// `None` leaves it as it is.
    pub rack_id: Option<Text>,
    /// The member's `client.id`.
    pub client_id: Text,
    /// The address that the member connects from.
    pub client_host: Text,
    /// `None` leaves them as they are.
    pub topics: Option<Vec<Text>>,
}

/// The response to a [`Heartbeat`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HeartbeatReply {
    /// The epoch for the next heartbeat.
    pub member_epoch: i32,
    /// The time until the next heartbeat.
    pub interval: Duration,
    /// `None` if the member knows it.
    pub assignment: Option<Vec<TopicPartitions>>,
}

/// ShareGroupDescribe, for one group.
#[derive(Clone, Debug)]
pub struct Describe(pub GroupId);

/// The response to a [`Describe`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Description {
    /// `Empty` or `Stable`.
    pub state: &'static str,
    /// Rises when members, subscriptions or topics change.
    pub group_epoch: i32,
    /// The group epoch that the assignment was computed for.
    pub assignment_epoch: i32,
    /// The name of the assignor.
    pub assignor: &'static str,
    /// All members.
    pub members: Vec<MemberDescription>,
}

/// A member in a [`Description`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberDescription {
    /// The id of the member.
    pub member_id: MemberId,
    /// The assignment epoch that the member has reached.
    pub member_epoch: i32,
    /// The member's `client.rack`.
    pub rack_id: Option<Text>,
    /// The member's `client.id`.
    pub client_id: Text,
    /// The address that the member connects from.
    pub client_host: Text,
    /// The topics that it subscribes to.
    pub topics: Vec<Text>,
    /// The partitions that it reads.
    pub assignment: Vec<TopicPartitions>,
}

/// Returns the partitions that have state in the share coordinator; none if there is no such share
/// group.
#[derive(Clone, Debug)]
pub struct ListInitialized(pub GroupId);

/// Asks the shell to initialize state in the share coordinator, and to report with [`Initialized`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InitializeState {
    /// The id of the group.
    pub group_id: GroupId,
    /// The epoch of the new state.
    pub state_epoch: i32,
    /// The partitions of each topic, with their start offset.
    pub topics: Vec<(TopicPartitions, Offset)>,
}

/// Reports which partitions now have state, and so can be assigned.
#[derive(Clone, Debug)]
pub struct Initialized {
    /// The id of the group.
    pub group_id: GroupId,
    /// The partitions whose state was written.
    pub partitions: Vec<super::PartitionId>,
    /// Whether others failed. The next heartbeat tries them again.
    pub has_failures: bool,
}

/// The first step of AlterShareGroupOffsets. Creates the group if need be, and returns the epoch
/// for the new state.
#[derive(Clone, Debug)]
pub struct BeginAlter {
    /// The id of the group, which must have no members.
    pub group_id: GroupId,
    /// The partitions whose state is replaced.
    pub partitions: Vec<super::PartitionId>,
}

/// The first step of DeleteShareGroupOffsets and DeleteGroups. Returns the partitions whose state
/// is to be deleted.
#[derive(Clone, Debug)]
pub struct BeginDeletion {
    /// The id of the group, which must have no members.
    pub group_id: GroupId,
    /// `None` stands for all.
    pub topics: Option<BTreeSet<TopicId>>,
}

/// Follows each [`BeginDeletion`], also one that failed in the share coordinator.
#[derive(Clone, Debug)]
pub struct FinishDeletion {
    /// The id of the group.
    pub group_id: GroupId,
    /// The topics whose state is gone.
    pub deleted: BTreeSet<TopicId>,
}

/// These topics were deleted. All share groups of the shard forget them.
#[derive(Clone, Debug)]
pub struct ForgetTopics(pub BTreeSet<TopicId>);
