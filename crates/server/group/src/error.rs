use super::{Generation, GroupId, InstanceId, MemberId};
use coordinator::Refusal;
use protocol::ErrorCode;
use wire::Text;

/// Why a request to a group failed. [`Error::code`] is what the client sees.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The group id is empty.
    #[error("the group id is empty")]
    InvalidGroupId,
    /// The session timeout is outside the broker's limits.
    #[error("a session timeout of {sent_ms} ms is outside {min_ms} to {max_ms} ms")]
    InvalidSessionTimeout {
        /// The requested timeout.
        sent_ms: i32,
        /// `group.min.session.timeout.ms`.
        min_ms: u128,
        /// `group.max.session.timeout.ms`.
        max_ms: u128,
    },
    /// The request contradicts itself.
    #[error("the request contradicts itself: {0}")]
    InvalidRequest(&'static str),
    /// The member must join again with this id (KIP-394).
    #[error("the member must join again as `{0}`")]
    MemberIdRequired(MemberId),
    /// The group has no member with this id.
    #[error("`{0}` is no member of the group")]
    UnknownMember(MemberId),
    /// The group has no static member with this instance id.
    #[error("instance `{0}` has no member in the group")]
    UnknownInstance(InstanceId),
    /// A newer member has taken over this instance id.
    #[error("instance `{0}` is another member by now")]
    FencedInstance(InstanceId),
    /// The request is for another generation than the group's.
    #[error("generation {sent} was sent, the group is at {current}")]
    IllegalGeneration {
        /// The value in the request.
        sent: Generation,
        /// The value that holds now.
        current: Generation,
    },
    /// The group is between two generations.
    #[error("the group is between two generations")]
    RebalanceInProgress,
    /// The members of the group share no protocol with this one.
    #[error("the members of the group share no protocol with this one")]
    InconsistentProtocol,
    /// The group cannot take another member.
    #[error("the group has its {max_size} members")]
    GroupFull {
        /// `group.max.size`.
        max_size: usize,
    },
    /// The group does not exist.
    #[error("there is no group `{0}`")]
    GroupNotFound(GroupId),
    /// The request needs a group without members.
    #[error("group `{0}` has members")]
    GroupNotEmpty(GroupId),
    /// Offsets of a topic that the group subscribes to cannot be deleted.
    #[error("the group reads topic `{0}`")]
    SubscribedToTopic(Text),
    /// The metadata of an offset is too long.
    #[error("an offset's metadata of {length} is longer than {max}")]
    MetadataTooLarge {
        /// The length of the metadata.
        length: usize,
        /// `offset.metadata.max.bytes`.
        max: usize,
    },
    /// An open transaction has committed an offset here.
    #[error("an open transaction has committed an offset here")]
    UnstableOffset,
    /// The log did not take the change.
    #[error("the log did not take the change")]
    Refused(#[from] Refusal),
    /// For the shell, while it replays the partition.
    #[error("the coordinator is still loading")]
    Loading,
    /// For the shell, when the partition is led elsewhere.
    #[error("this broker does not coordinate the group")]
    NotCoordinator,
}

impl Error {
    /// What a client sees. No `_` arm, so that a new variant asks for a decision.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::InvalidGroupId => ErrorCode::INVALID_GROUP_ID,
            Self::InvalidSessionTimeout { .. } => ErrorCode::INVALID_SESSION_TIMEOUT,
            Self::InvalidRequest(_) => ErrorCode::INVALID_REQUEST,
            Self::MemberIdRequired(_) => ErrorCode::MEMBER_ID_REQUIRED,
            Self::UnknownMember(_) | Self::UnknownInstance(_) => ErrorCode::UNKNOWN_MEMBER_ID,
            Self::FencedInstance(_) => ErrorCode::FENCED_INSTANCE_ID,
            Self::IllegalGeneration { .. } => ErrorCode::ILLEGAL_GENERATION,
            Self::RebalanceInProgress => ErrorCode::REBALANCE_IN_PROGRESS,
            Self::InconsistentProtocol => ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
            Self::GroupFull { .. } => ErrorCode::GROUP_MAX_SIZE_REACHED,
            Self::GroupNotFound(_) => ErrorCode::GROUP_ID_NOT_FOUND,
            Self::GroupNotEmpty(_) => ErrorCode::NON_EMPTY_GROUP,
            Self::SubscribedToTopic(_) => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
            Self::MetadataTooLarge { .. } => ErrorCode::OFFSET_METADATA_TOO_LARGE,
            Self::UnstableOffset => ErrorCode::UNSTABLE_OFFSET_COMMIT,
            Self::Refused(refusal) => match refusal {
                Refusal::NotLeader | Refusal::Storage => ErrorCode::NOT_COORDINATOR,
                Refusal::NotEnoughReplicas | Refusal::CommitTimeout => {
                    ErrorCode::COORDINATOR_NOT_AVAILABLE
                }
                Refusal::TooLarge => ErrorCode::UNKNOWN_SERVER_ERROR,
            },
            Self::Loading => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            Self::NotCoordinator => ErrorCode::NOT_COORDINATOR,
        }
    }
}
