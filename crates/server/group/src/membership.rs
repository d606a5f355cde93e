//! Who is in a group, by the kind of the group.
//!
//! Offsets, expiry, deletion and listing are the same for every kind, and ask their questions here.
//! Requests that belong to one kind's protocol match on [`Membership`] themselves.

use super::{
    Commit, Error, Failure, FetchOffsets, GroupId, GroupSummary, GroupType, State,
    classic::ClassicGroup,
    kind::{Kind, Members},
    records,
    turn::Turn,
};
use coordinator::CoordinatorRecord;
use std::any::Any;
use wire::Text;

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "most groups are classic ones")]
pub(crate) enum Membership {
    /// Members use JoinGroup and SyncGroup. A group that only stores offsets is an empty one of
    /// these, as in Kafka.
    Classic(ClassicGroup),
    /// The broker computes the assignment.
    Modern(Box<dyn Members>),
}

/// When the retention of an offset begins (KIP-211).
#[derive(Clone, Copy, Debug)]
pub(crate) enum RetentionStart {
    Commit,
    /// The group lost its last member at this time, in milliseconds since 1970.
    EmptySince(i64),
}

impl Membership {
    pub(crate) fn get<K: Kind>(&self) -> Option<&K> {
        match self {
            Self::Classic(_) => None,
            Self::Modern(members) => (&**members as &dyn Any).downcast_ref(),
        }
    }

    pub(crate) fn get_mut<K: Kind>(&mut self) -> Option<&mut K> {
        match self {
            Self::Classic(_) => None,
            Self::Modern(members) => (&mut **members as &mut dyn Any).downcast_mut(),
        }
    }

    /// The error for a request that needs another kind of group.
    pub(crate) fn wrong_kind(&self, wanted: GroupType) -> Failure {
        let GroupSummary {
            group_id,
            group_type,
            ..
        } = self.summary();
        Failure::WrongKind {
            group_id,
            wanted,
            actual: group_type,
        }
    }

    /// Sets the timers of members that were loaded from the log.
    pub(crate) fn start(&mut self, turn: &mut Turn<'_>) {
        match self {
            Self::Classic(classic) => classic.start(turn),
            Self::Modern(members) => members.start(turn),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Classic(classic) => classic.state() == State::Empty,
            Self::Modern(members) => members.is_empty(),
        }
    }

    pub(crate) fn is_empty_classic(&self) -> bool {
        matches!(self, Self::Classic(_)) && self.is_empty()
    }

    /// No members, nobody about to become one, and no other reason to keep the group.
    pub(crate) fn is_deserted(&self) -> bool {
        match self {
            Self::Classic(classic) => classic.is_deserted(),
            Self::Modern(members) => members.is_empty() && members.expires(),
        }
    }

    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match self {
            Self::Classic(classic) => classic.is_subscribed_to(topic),
            Self::Modern(members) => members.is_subscribed_to(topic),
        }
    }

    pub(crate) fn subscribed_topics(&self) -> Vec<Text> {
        match self {
            Self::Classic(classic) => classic.subscribed_topics(),
            Self::Modern(members) => members.subscribed_topics(),
        }
    }

    /// Checks that the sender may commit. In a classic group and outside a transaction, the commit
    /// also counts as a heartbeat.
    pub(crate) fn accept_commit(
        &mut self,
        turn: &mut Turn<'_>,
        commit: &Commit,
    ) -> Result<(), Failure> {
        let member_id = commit.member_id.as_ref();
        let in_transaction = commit.producer.is_some();
        match self {
            Self::Classic(classic) => {
                classic.validate_commit(
                    member_id,
                    commit.instance_id.as_ref(),
                    commit.generation,
                    in_transaction,
                )?;
                if let (Some(member_id), false) = (member_id, in_transaction) {
                    classic.record_heartbeat(turn, member_id);
                }
                Ok(())
            }
            Self::Modern(members) => members.accept_commit(commit),
        }
    }

    pub(crate) fn accept_fetch(&self, fetch: &FetchOffsets) -> Result<(), Failure> {
        match self {
            Self::Classic(_) => Ok(()),
            Self::Modern(members) => members.accept_fetch(fetch),
        }
    }

    pub(crate) fn check_deletion(&self, group_id: &GroupId) -> Result<(), Failure> {
        match self {
            _ if !self.is_empty() => Err(Error::GroupNotEmpty(group_id.clone()).into()),
            Self::Classic(_) => Ok(()),
            Self::Modern(members) => members.check_deletion(),
        }
    }

    /// Offsets can be deleted only if it is known which topics the members read.
    pub(crate) fn check_offset_deletion(&self, group_id: &GroupId) -> Result<(), Failure> {
        match self {
            Self::Classic(classic) if self.is_empty() || classic.is_consumer() => Ok(()),
            Self::Classic(_) => Err(Error::GroupNotEmpty(group_id.clone()).into()),
            Self::Modern(members) => members.check_offset_deletion(),
        }
    }

    /// `None` while no offset of the group expires.
    pub(crate) fn retention_start(&self) -> Option<RetentionStart> {
        match self {
            Self::Classic(classic) => match classic.state() {
                _ if !classic.has_protocol_type() => Some(RetentionStart::Commit),
                State::Empty => Some(
                    classic
                        .state_since_ms
                        .map_or(RetentionStart::Commit, RetentionStart::EmptySince),
                ),
                State::Stable if classic.is_consumer() && classic.knows_subscription() => {
                    Some(RetentionStart::Commit)
                }
                State::Stable
                | State::PreparingRebalance
                | State::CompletingRebalance
                | State::Dead => None,
            },
            // Their records do not say when the last member left.
            Self::Modern(_) => Some(RetentionStart::Commit),
        }
    }

    /// Adds the records that remove the group, but not its offsets.
    pub(crate) fn tombstones(&self, group_id: &GroupId, records: &mut Vec<CoordinatorRecord>) {
        match self {
            Self::Classic(_) => records.push(records::group_tombstone(group_id)),
            Self::Modern(members) => members.tombstones(records),
        }
    }

    pub(crate) fn summary(&self) -> GroupSummary {
        match self {
            Self::Classic(classic) => classic.summary(),
            Self::Modern(members) => members.summary(),
        }
    }

    #[cfg(test)]
    pub(crate) fn classic(&self) -> &ClassicGroup {
        let Self::Classic(classic) = self else {
            panic!("not a classic group: {self:?}")
        };
        classic
    }
}
