//! What the handlers of share groups have in common.
use super::{current_leader::CurrentLeader, *};
use crate::coordinators::persister::ShareError;
use base::CollectOrdered;
use group::{
    GroupId, GroupType, MemberId,
    share::{
        PartitionId,
        locks::{self, Acknowledgements},
        sessions::{self, ConnectionId, SessionKey},
    },
};
use std::collections::{BTreeMap, btree_map::Entry};

/// The length of a UUID as text, which is what Kafka allows.
const MAX_MEMBER_ID_BYTES: usize = 36;

/// Fails as Kafka does while `share.version` is 0.
pub(super) fn check_served(context: &RequestContext) -> Result<(), ShareError> {
    if context.services().groups.serves(GroupType::Share) {
        return Ok(());
    }
    let message =
        "share groups are turned off; upgrade all brokers and raise the feature share.version";
    Err(ShareError::new(ErrorCode::UNSUPPORTED_VERSION, message))
}

/// Checks what the requests about offsets have in common.
pub(super) fn group_id(context: &RequestContext, group_id: &Text) -> Result<GroupId, ShareError> {
    check_served(context)?;
    Ok(GroupId::optional(group_id.clone())
        .ok_or(group::Failure::from(group::Error::InvalidGroupId))?)
}

pub(super) fn check_member_id(member_id: &str) -> Result<(), ShareError> {
    if (1..=MAX_MEMBER_ID_BYTES).contains(&member_id.len()) {
        return Ok(());
    }
    let message = format!(
        "a member id has 1 to {MAX_MEMBER_ID_BYTES} bytes, not {}; use a UUID",
        member_id.len()
    );
    Err(ShareError::new(ErrorCode::INVALID_REQUEST, message))
}

/// Returns the session that a request names, and the connection that it came by.
pub(super) fn session(
    context: &RequestContext,
    group_id: Option<&Text>,
    member_id: Option<&Text>,
) -> Result<(SessionKey, ConnectionId), ShareError> {
    check_served(context)?;
    let group_id = group_id.and_then(|id| GroupId::optional(id.detached()));
    let group_id = group_id.ok_or_else(|| {
        ShareError::new(ErrorCode::INVALID_REQUEST, "the request has no group id")
    })?;
    let member_id = MemberId(member_id.map(Text::detached).unwrap_or_default());
    check_member_id(member_id.as_str())?;

    let connection = context
        .connection
        .share
        .get_or_init(|| context.services().share.connect());
    Ok((
        SessionKey {
            group_id,
            member_id,
        },
        connection.id,
    ))
}

/// Returns the partitions that the sender may not read, each with its error.
pub(super) fn unreadable<'a>(
    context: &RequestContext,
    partitions: impl Iterator<Item = &'a PartitionId>,
) -> BTreeMap<PartitionId, ShareError> {
    let access = context.access();
    if !access.has_authorizer() {
        return BTreeMap::new();
    }
    let mut topics = BTreeMap::new();
    let mut check = |id: TopicId| {
        *topics
            .entry(id)
            .or_insert_with(|| access.require_by_id(permission!(Read on Topic), id))
    };
    partitions
        .filter_map(|id| Some((*id, check(id.0).err()?.into())))
        .collect_map()
}

/// Applies the acknowledgements of a request now. The returned future waits until they are stored.
pub(super) fn acknowledge(
    context: &RequestContext,
    session: &SessionKey,
    partitions: Vec<(PartitionId, Result<Acknowledgements, locks::Error>)>,
) -> impl Future<Output = BTreeMap<PartitionId, Result<(), ShareError>>> + Send + use<> {
    let mut checked = BTreeMap::new();
    let unreadable = unreadable(context, partitions.iter().map(|(id, _)| id));
    for (id, parsed) in partitions {
        match checked.entry(id) {
            Entry::Vacant(entry) => {
                entry.insert(parsed.map_err(|error| ShareError::new(error.code(), error)));
            }
            Entry::Occupied(mut entry) => {
                let message =
                    "the request acknowledges this partition twice; put its batches into one list";
                *entry.get_mut() = Err(ShareError::new(ErrorCode::INVALID_REQUEST, message));
            }
        }
    }

    checked.extend(unreadable.into_iter().map(|(id, error)| (id, Err(error))));
    let share = &context.services().share;
    let applied = checked.into_iter().map(|(id, parsed)| {
        (
            id,
            parsed.and_then(|parsed| share.acknowledge(session, id, &parsed)),
        )
    });
    let applied: Vec<_> = applied.collect();
    async move {
        let mut results = BTreeMap::new();
        for (id, applied) in applied {
            let result = match applied {
                Ok(stored) => stored.await,
                Err(error) => Err(error),
            };
            results.insert(id, result);
        }
        results
    }
}

pub(super) fn lock_timeout_ms(context: &RequestContext, session: &SessionKey) -> i32 {
    let duration = context
        .node()
        .group_settings(session.group_id.as_str())
        .share_record_lock_duration_ms;
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

/// Returns who leads a partition, if one of these error codes says that this broker does not
/// (KIP-951).
pub(super) fn other_leader(
    context: &RequestContext,
    (topic_id, index): PartitionId,
    codes: &[i16],
) -> Option<CurrentLeader> {
    codes
        .contains(&ErrorCode::NOT_LEADER_OR_FOLLOWER.0)
        .then_some(())?;
    let image = context.node().image();
    CurrentLeader::of(context, &image, image.topic(topic_id)?, index)
}

impl From<sessions::Error> for ShareError {
    fn from(error: sessions::Error) -> Self {
        Self::new(error.code(), error)
    }
}
