//! What a client can ask of a group coordinator, and what it is told.
//!
//! Each operation is a struct; [`Operation`] ties it to the type of its reply. Versions of the wire
//! show here only as what they mean: a flag, or an `Option` that old versions leave empty.

use super::{Error, Generation, GroupId, InstanceId, MemberId, State};
use base::{LeaderEpoch, Offset, TopicId};
use bytes::Bytes;
use coordinator::Producer;
use uuid::Uuid;
use wire::Text;

/// One kind of request and its reply.
pub trait Operation: Into<Request> {
    /// The response to this operation.
    type Reply;

    /// # Panics
    /// If the reply belongs to another operation.
    fn expect(reply: Reply) -> Self::Reply;
}

macro_rules! operations {
    ($($request:ident => $reply:ty),* $(,)?) => {
        /// What a shard can be asked.
        #[derive(Clone, Debug)]
        pub enum Request {
            $(
                #[doc = concat!("See [`", stringify!($request), "`].")]
                $request($request),
            )*
        }

        /// What it replies, under the name of the request.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Reply {
            $(
                #[doc = concat!("The response to [`", stringify!($request), "`].")]
                $request($reply),
            )*
        }

        $(
            impl From<$request> for Request {
                fn from(request: $request) -> Self {
                    Self::$request(request)
                }
            }

            impl Operation for $request {
                type Reply = $reply;

                fn expect(reply: Reply) -> $reply {
                    match reply {
                        Reply::$request(reply) => reply,
                        other => panic!("{} was answered with {other:?}", stringify!($request)),
                    }
                }
            }
        )*
    };
}

operations! {
    Join => JoinReply,
    Sync => SyncReply,
    Heartbeat => (),
    Leave => Vec<LeaveResult>,
    Commit => Vec<TopicResult>,
    FetchOffsets => Vec<FetchedTopic>,
    DeleteOffsets => Vec<TopicResult>,
    DeleteGroup => (),
    Describe => Description,
    List => Vec<GroupListing>,
    ForgetTopics => (),
}

/// JoinGroup: waits until the round ends.
///
/// An error is answered with the member id of the request, except that [`Error::MemberIdRequired`]
/// brings a new one.
#[derive(Clone, Debug, Default)]
pub struct Join {
    /// The id of the group.
    pub group_id: GroupId,
    /// `None` for a member that has no id yet.
    pub member_id: Option<MemberId>,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// The member's `client.id`.
    pub client_id: Text,
    /// The address that the member connected from.
    pub client_host: Text,
    /// The member is removed after this long without a heartbeat.
    pub session_timeout_ms: i32,
    /// Negative where the client has none (v0): the session timeout stands in.
    pub rebalance_timeout_ms: i32,
    /// The kind of the members, such as `consumer` or `connect`.
    pub protocol_type: Text,
    /// Most preferred first.
    pub protocols: Vec<Protocol>,
    /// Why the client joins (KIP-800), for logs.
    pub reason: Option<Text>,
    /// A dynamic member must come back with the id it is given (v4, KIP-394).
    pub requires_known_member: bool,
    /// The client understands [`JoinReply::skip_assignment`] (v9, KIP-814).
    pub can_skip_assignment: bool,
    /// The random part of a new member's id.
    pub uuid: Uuid,
}

/// A protocol that a joining member supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// Its name; for consumers, that of an assignor.
    pub name: Text,
    /// What the leader needs to know about the member, such as its subscription.
    pub metadata: Bytes,
}

/// The response to [`Join`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinReply {
    /// The generation of the group.
    pub generation: Generation,
    /// The kind of the members, such as `consumer` or `connect`.
    pub protocol_type: Option<Text>,
    /// The protocol that the group uses; for consumers, the name of an assignor.
    pub protocol: Option<Text>,
    /// The member that computes the assignment.
    pub leader: MemberId,
    /// The id that the coordinator gave the member.
    pub member_id: MemberId,
    /// The leader must not compute a new assignment.
    pub skip_assignment: bool,
    /// For the leader only.
    pub members: Vec<JoinedMember>,
}

/// A member, as the group's leader is told about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// The id that the coordinator gave the member.
    pub member_id: MemberId,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// The member's metadata for the chosen protocol.
    pub metadata: Bytes,
}

/// SyncGroup: the leader hands in the assignment, the others wait for theirs.
#[derive(Clone, Debug, Default)]
pub struct Sync {
    /// The id of the group.
    pub group_id: GroupId,
    /// The id that the coordinator gave the member.
    pub member_id: MemberId,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// The generation of the group.
    pub generation: Generation,
    /// Checked where given (v5).
    pub protocol_type: Option<Text>,
    /// The protocol that the group uses; for consumers, the name of an assignor.
    pub protocol: Option<Text>,
    /// From the leader.
    pub assignments: Vec<(MemberId, Bytes)>,
}

/// The response to [`Sync`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncReply {
    /// The kind of the members, such as `consumer` or `connect`.
    pub protocol_type: Option<Text>,
    /// The protocol that the group uses; for consumers, the name of an assignor.
    pub protocol: Option<Text>,
    /// The member's assignment, as the leader encoded it.
    pub assignment: Bytes,
}

/// Heartbeat. While the shard loads, the answer is a plain success: nothing is known against the
/// member.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    /// The id of the group.
    pub group_id: GroupId,
    /// The id that the coordinator gave the member.
    pub member_id: MemberId,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// The generation of the group.
    pub generation: Generation,
}

/// LeaveGroup. Before v3 it is one member without an instance id, whose result is the request's.
#[derive(Clone, Debug, Default)]
pub struct Leave {
    /// The id of the group.
    pub group_id: GroupId,
    /// The members that leave.
    pub members: Vec<LeavingMember>,
}

/// A member that leaves, or that an administrator removes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeavingMember {
    /// `None` when an administrator removes a static member by its instance id.
    pub member_id: Option<MemberId>,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// Why it leaves, for the log (KIP-800).
    pub reason: Option<Text>,
}

/// The result for one member of a [`Leave`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaveResult {
    /// The id that the coordinator gave the member.
    pub member_id: Option<MemberId>,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// Whether it was removed.
    pub result: Result<(), Error>,
}

/// OffsetCommit and TxnOffsetCommit, for topics that exist and that the client may read.
///
/// For a group that does not exist, [`Error::GroupNotFound`] is ILLEGAL_GENERATION to clients
/// before v9 of OffsetCommit and v5 of TxnOffsetCommit.
#[derive(Clone, Debug, Default)]
pub struct Commit {
    /// The id of the group.
    pub group_id: GroupId,
    /// `None` for a consumer that assigns partitions to itself.
    pub member_id: Option<MemberId>,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// Negative for a consumer that assigns partitions to itself.
    pub generation: Generation,
    /// How long to keep the offsets, where the client says so (v2-v4).
    pub retention_ms: Option<i64>,
    /// Set for TxnOffsetCommit: the offsets count once this producer's transaction is committed.
    pub producer: Option<Producer>,
    /// The offsets, by topic.
    pub topics: Vec<CommitTopic>,
}

/// The offsets of one topic in a [`Commit`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitTopic {
    /// The name of the topic.
    pub name: Text,
    /// The id of the topic, or [`TopicId::NONE`].
    pub id: TopicId,
    /// The offset of each partition.
    pub partitions: Vec<CommitPartition>,
}

/// One offset of a [`Commit`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitPartition {
    /// The index of the partition.
    pub partition: i32,
    /// The offset of the next record that the group reads.
    pub offset: Offset,
    /// The leader epoch of the last record that was read, if the client knows it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Free text that the client stores with the offset.
    pub metadata: Option<Text>,
}

/// Results for the partitions of one topic, in the order of the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicResult {
    /// The name of the topic.
    pub name: Text,
    /// The id of the topic, or [`TopicId::NONE`].
    pub id: TopicId,
    /// The index and the result of each partition.
    pub partitions: Vec<(i32, Result<(), Error>)>,
}

/// OffsetFetch, for one group.
///
/// Consumers before 3.9 do not expect COORDINATOR_NOT_AVAILABLE here; they understand
/// NOT_COORDINATOR.
#[derive(Clone, Debug, Default)]
pub struct FetchOffsets {
    /// The id of the group.
    pub group_id: GroupId,
    /// Who asks (v9). A classic group does not look at it.
    pub member_id: Option<MemberId>,
    /// The epoch of the member that sends the request (KIP-848).
    pub member_epoch: i32,
    /// `None` asks for every topic.
    pub topics: Option<Vec<FetchTopic>>,
    /// Refuse an offset that an open transaction may replace (v7, KIP-447).
    pub require_stable: bool,
}

/// The partitions of one topic in a [`FetchOffsets`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchTopic {
    /// The name of the topic.
    pub name: Text,
    /// [`TopicId::NONE`] where the client does not know it.
    pub id: TopicId,
    /// Their indexes.
    pub partitions: Vec<i32>,
}

/// The committed offsets of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedTopic {
    /// The name of the topic.
    pub name: Text,
    /// The id of the topic, or [`TopicId::NONE`].
    pub id: TopicId,
    /// The result for each partition.
    pub partitions: Vec<FetchedPartition>,
}

/// The result of [`FetchOffsets`] for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedPartition {
    /// The index of the partition.
    pub partition: i32,
    /// `None` where nothing is committed: -1 on the wire, without an error.
    pub offset: Result<Option<CommittedOffset>, Error>,
}

/// An offset that a group has committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record that the group reads.
    pub offset: Offset,
    /// The leader epoch of the last record that was read, if the client knows it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Free text that the client stores with the offset.
    pub metadata: Text,
}

/// OffsetDelete (KIP-496).
#[derive(Clone, Debug, Default)]
pub struct DeleteOffsets {
    /// The id of the group.
    pub group_id: GroupId,
    /// The name of each topic, with the indexes of its partitions.
    pub topics: Vec<(Text, Vec<i32>)>,
}

/// DeleteGroups, for one group.
#[derive(Clone, Debug, Default)]
pub struct DeleteGroup {
    /// The id of the group.
    pub group_id: GroupId,
}

/// DescribeGroups, for one group. [`Error::GroupNotFound`] is a `Dead` group without an error
/// before v6.
#[derive(Clone, Debug, Default)]
pub struct Describe {
    /// The id of the group.
    pub group_id: GroupId,
}

/// The response to [`Describe`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// The state of the group.
    pub state: State,
    /// Empty where the group never had members.
    pub protocol_type: Text,
    /// Empty unless the group is stable.
    pub protocol: Text,
    /// All members of the group.
    pub members: Vec<DescribedMember>,
}

/// A member in a [`Description`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// The id that the coordinator gave the member.
    pub member_id: MemberId,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<InstanceId>,
    /// The member's `client.id`.
    pub client_id: Text,
    /// The address that the member connected from.
    pub client_host: Text,
    /// Empty unless the group is stable.
    pub metadata: Bytes,
    /// The member's assignment, as the leader encoded it.
    pub assignment: Bytes,
}

/// ListGroups, for the groups of one shard.
#[derive(Clone, Debug, Default)]
pub struct List {
    /// In any case; empty means all (KIP-518).
    pub states: Vec<Text>,
    /// In any case; empty means all (KIP-848).
    pub types: Vec<Text>,
}

/// A group in the response to [`List`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// The id of the group.
    pub group_id: GroupId,
    /// The kind of the members, such as `consumer` or `connect`.
    pub protocol_type: Text,
    /// The state of the group.
    pub state: State,
    /// `classic`.
    pub group_type: &'static str,
}

/// Topics were deleted: their offsets go in the background.
#[derive(Clone, Debug, Default)]
pub struct ForgetTopics {
    /// Name and id of each deleted topic.
    pub topics: Vec<(Text, TopicId)>,
}
