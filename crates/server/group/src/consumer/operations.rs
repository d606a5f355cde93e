//! The requests of the consumer protocol, their responses, and what a group reports.

use crate::{GroupId, GroupType, InstanceId, MemberId};
use base::TopicId;
use wire::Text;

/// ConsumerGroupHeartbeat. A field that is `None` has not changed since the last heartbeat.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    /// The id of the group.
    pub group_id: GroupId,
    /// The id that the member has chosen, or that the caller has chosen for it.
    pub member_id: MemberId,
    /// 0 joins, -1 leaves, and -2 leaves for a restart of a static member.
    pub member_epoch: i32,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// The member's `client.rack`.
    pub rack_id: Option<Text>,
    /// The member's `client.id`.
    pub client_id: Text,
    /// The address that the member connected from.
    pub client_host: Text,
    /// How long the member may take to give up partitions.
    pub rebalance_timeout_ms: Option<i32>,
    /// The topics that the member subscribes to by name.
    pub topics: Option<Vec<Text>>,
    /// A regular expression that has passed [`check_pattern`](super::check_pattern). The empty text
    /// removes it.
    pub pattern: Option<Text>,
    /// The assignor that the member prefers.
    pub assignor: Option<Text>,
    /// The partitions that the member owns now.
    pub owned: Option<Vec<(TopicId, Vec<i32>)>>,
}

/// The response to [`Heartbeat`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HeartbeatReply {
    /// The epoch that the member has now.
    pub member_epoch: i32,
    /// When to send the next heartbeat; 0 for a member that has left.
    pub heartbeat_interval_ms: i32,
    /// All partitions that the member may use. `None` if they have not changed.
    pub assignment: Option<Vec<(TopicId, Vec<i32>)>>,
}

/// ConsumerGroupDescribe, for one group.
#[derive(Clone, Debug, Default)]
pub struct Describe {
    /// The id of the group.
    pub group_id: GroupId,
}

/// The state of a consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// No members; perhaps offsets.
    Empty,
    /// A new target assignment is needed.
    Assigning,
    /// Some members have not reached their target assignment.
    Reconciling,
    /// All members have their target assignment.
    Stable,
}

impl State {
    /// Returns the name that Kafka's tools show.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

/// The response to [`Describe`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Description {
    /// The state of the group.
    pub state: State,
    /// Rises when members, subscriptions or topics change.
    pub group_epoch: i32,
    /// The group epoch that the target assignment was computed for.
    pub assignment_epoch: i32,
    /// The assignor that most members prefer, or the broker's default.
    pub assignor: &'static str,
    /// All members of the group.
    pub members: Vec<DescribedMember>,
}

/// A member in a [`Description`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DescribedMember {
    /// The id of the member.
    pub member_id: MemberId,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// The member's `client.rack`.
    pub rack_id: Option<Text>,
    /// The assignment epoch that the member has reached; -2 for a static member that is away.
    pub member_epoch: i32,
    /// The member's `client.id`.
    pub client_id: Text,
    /// The address that the member connected from.
    pub client_host: Text,
    /// The topics that the member subscribes to by name.
    pub topics: Vec<Text>,
    /// The regular expression that the member subscribes to.
    pub pattern: Option<Text>,
    /// The partitions that the member may use now.
    pub assignment: Vec<AssignedTopic>,
    /// The partitions that the member is to have in the end.
    pub target: Vec<AssignedTopic>,
    /// The member uses JoinGroup and SyncGroup.
    pub is_classic: bool,
}

/// The partitions of one topic in a [`DescribedMember`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AssignedTopic {
    /// The id of the topic.
    pub id: TopicId,
    /// The name of the topic.
    pub name: Text,
    /// The indexes of the partitions, sorted.
    pub partitions: Vec<i32>,
}

/// What happened in a consumer group, for logs and counters.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A new target assignment was computed.
    Rebalanced {
        /// The new assignment epoch.
        epoch: i32,
        /// The number of members.
        members: usize,
    },
    /// A member was removed because it sent no heartbeat in time.
    SessionTimedOut(MemberId),
    /// A member was removed because it did not give up partitions, or did not join again, in time.
    RebalanceTimedOut(MemberId),
    /// The group has become one of this kind, and has kept its members.
    Converted(GroupType),
}
