use super::{Error, GroupId, GroupType, InstanceId};
use coordinator::Refusal;
use protocol::ErrorCode;
use wire::Text;

/// Why a request to a group of any kind failed. [`Failure::code`] is what the client sees.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// An error that classic groups have too.
    #[error(transparent)]
    Common(#[from] Error),
    /// A share group cannot be deleted before its state in the share coordinator is.
    #[error("share group `{0}` has state for some partitions; delete the group again")]
    HasShareState(GroupId),
    /// State of a share group is being deleted.
    #[error("offsets of share group `{0}` are being deleted; try again")]
    DeletingShareState(GroupId),
    /// A field of the request is missing or not allowed.
    #[error("{0}")]
    InvalidRequest(String),
    /// The group exists, but is of another kind than the request needs.
    #[error("group `{group_id}` is a {actual} group, not a {wanted} group")]
    WrongKind {
        /// The id of the group.
        group_id: GroupId,
        /// The kind that the request needs.
        wanted: GroupType,
        /// The kind of the group.
        actual: GroupType,
    },
    /// A heartbeat has an epoch that the member cannot have.
    #[error(
        "member epoch {sent} was sent, the member is at {current}; it must give up its \
         partitions and join again"
    )]
    FencedMemberEpoch {
        /// The value in the request.
        sent: i32,
        /// The epoch of the member.
        current: i32,
    },
    /// A request for offsets has an outdated epoch.
    #[error(
        "member epoch {sent} was sent, the member is at {current}; retry after the next heartbeat"
    )]
    StaleMemberEpoch {
        /// The value in the request.
        sent: i32,
        /// The epoch of the member.
        current: i32,
    },
    /// The topology of a streams group's member cannot work.
    #[error("the topology is not valid: {0}")]
    InvalidTopology(String),
    /// Another member still uses this instance id.
    #[error(
        "instance `{0}` is still in the group; stop it first, or use another group.instance.id"
    )]
    UnreleasedInstance(InstanceId),
    /// The broker does not offer this assignor.
    #[error("assignor `{name}` is not supported; use one of: {supported}")]
    UnsupportedAssignor {
        /// The name in the request.
        name: Text,
        /// The names that the broker offers, with commas between them.
        supported: String,
    },
    /// A subscription's regular expression cannot be used.
    #[error("{0}")]
    InvalidPattern(String),
    /// A classic group with members cannot become a consumer group.
    #[error(
        "classic group `{group_id}` cannot become a consumer group while it has members: {reason}"
    )]
    CannotUpgrade {
        /// The id of the group.
        group_id: GroupId,
        /// What prevents it.
        reason: String,
    },
    /// The version of the request cannot carry a member epoch.
    #[error("a member of a {0} group must commit offsets with version 9 or later of OffsetCommit")]
    CommitVersionTooOld(GroupType),
}

impl Failure {
    /// What a client sees.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Common(error) => error.code(),
            Self::HasShareState(_) => ErrorCode::NON_EMPTY_GROUP,
            Self::DeletingShareState(_) => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            Self::InvalidRequest(_) => ErrorCode::INVALID_REQUEST,
            Self::WrongKind { .. } | Self::CannotUpgrade { .. } => ErrorCode::GROUP_ID_NOT_FOUND,
            Self::FencedMemberEpoch { .. } => ErrorCode::FENCED_MEMBER_EPOCH,
            Self::StaleMemberEpoch { .. } => ErrorCode::STALE_MEMBER_EPOCH,
            Self::InvalidTopology(_) => ErrorCode::STREAMS_INVALID_TOPOLOGY,
            Self::UnreleasedInstance(_) => ErrorCode::UNRELEASED_INSTANCE_ID,
            Self::UnsupportedAssignor { .. } => ErrorCode::UNSUPPORTED_ASSIGNOR,
            Self::InvalidPattern(_) => ErrorCode::INVALID_REGULAR_EXPRESSION,
            Self::CommitVersionTooOld(_) => ErrorCode::UNSUPPORTED_VERSION,
        }
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::Common(refusal.into())
    }
}
