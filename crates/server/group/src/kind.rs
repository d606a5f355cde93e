//! What the kinds of group with a broker-side assignment have in common: consumer, streams and
//! share groups.
//!
//! A kind implements [`Kind`] for its records and [`Members`] for the questions that offsets,
//! expiry, deletion and listing ask. Its stored state changes only in [`Kind::apply`]. A request
//! reads the state and writes records, so a refused batch leaves nothing to undo.
//!
//! A log that is compacted while it is loaded can lack any record that a later one replaces. So a
//! tombstone without its group is ignored, and a record of another kind replaces the members but
//! keeps the offsets (KAFKA-17306).

use super::{
    Commit, Error, Failure, FetchOffsets, GroupId, MemberId,
    consumer::ConsumerGroup,
    groups::Groups,
    membership::Membership,
    records::{self, ParsedRecord},
    sessions::Timeout,
    share::ShareGroup,
    streams::StreamsGroup,
    turn::Turn,
};
use coordinator::{CoordinatorRecord, Position, ReplayError, ReplayResult};
use std::{any::Any, fmt};
use wire::Text;

/// The kind of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum GroupType {
    /// Members use JoinGroup and SyncGroup, or the group only stores offsets.
    Classic,
    /// Consumers whose partitions the broker assigns (KIP-848).
    Consumer,
    /// Consumers that share partitions (KIP-932).
    Share,
    /// Instances of a Streams application whose tasks the broker assigns (KIP-1071).
    Streams,
}

impl GroupType {
    /// Returns the name that ListGroups uses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }
}

impl fmt::Display for GroupType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A group in the response to [`ListAll`](crate::ListAll).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupSummary {
    /// The id of the group.
    pub group_id: GroupId,
    /// The kind of the group.
    pub group_type: GroupType,
    /// The kind of the members, such as `consumer` or `connect`.
    pub protocol_type: Text,
    /// The state, as Kafka's tools show it.
    pub state: &'static str,
    /// The number of members.
    pub members: usize,
}

/// The members of a group that is not classic.
pub(crate) trait Members: Any + fmt::Debug + Send + Sync {
    /// Must not depend on the number of members in its cost.
    fn summary(&self) -> GroupSummary;

    fn is_empty(&self) -> bool;

    /// Offsets of such a topic neither expire nor can be deleted.
    fn is_subscribed_to(&self, topic: &str) -> bool;

    /// Returns the topics in which the members are expected to commit offsets.
    fn subscribed_topics(&self) -> Vec<Text> {
        Vec::new()
    }

    /// Sets the timers of members that were loaded from the log.
    fn start(&mut self, turn: &mut Turn<'_>);

    /// Checks that the sender may commit. The member epoch is in `commit.generation`.
    fn accept_commit(&self, commit: &Commit) -> Result<(), Failure>;

    /// Whether this member has an epoch, which OffsetCommit carries only from version 9.
    fn needs_epoch(&self, _: &MemberId) -> bool {
        false
    }

    /// Checks that the sender may read offsets.
    fn accept_fetch(&self, fetch: &FetchOffsets) -> Result<(), Failure>;

    /// Adds a tombstone for each record of the group, that of [`Kind::GROUP_RECORD`] last.
    fn tombstones(&self, records: &mut Vec<CoordinatorRecord>);

    /// Writes the removal of a member, or nothing if the member is gone or the timeout is outdated.
    fn timed_out(&mut self, turn: &mut Turn<'_>, member_id: &MemberId, timeout: Timeout);

    /// Checks that the group, which has no members, can be deleted.
    fn check_deletion(&self) -> Result<(), Failure> {
        Ok(())
    }

    fn check_offset_deletion(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Whether the group is removed once it has neither members nor offsets.
    fn expires(&self) -> bool {
        true
    }
}

impl Commit {
    /// Whether the group takes it from anybody: from a consumer outside an empty group, or from a
    /// producer before KIP-447.
    pub(crate) fn needs_no_member(&self, group: &dyn Members) -> bool {
        let epoch = self.generation.0;
        let is_anonymous = epoch == -1 && self.member_id.is_none() && self.instance_id.is_none();
        (epoch < 0 && group.is_empty()) || (is_anonymous && self.producer.is_some())
    }
}

/// The records of one kind of group.
pub(crate) trait Kind: Members + Sized {
    const TYPE: GroupType;
    /// The record whose tombstone removes the group.
    const GROUP_RECORD: i16;
    /// All types of record, with [`Self::GROUP_RECORD`]. Each key begins with the group id.
    const RECORD_TYPES: &'static [i16];

    type Record;

    fn new(id: GroupId) -> Self;

    fn parse(record_type: i16, record: &CoordinatorRecord) -> Result<Self::Record, ReplayError>;

    /// Takes in a record. After compaction, any of the earlier ones may be missing.
    fn apply(&mut self, record: Self::Record);
}

/// What a request does when its group does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Missing {
    Create,
    Fail,
}

impl Missing {
    pub(crate) fn create_if(is_joining: bool) -> Self {
        if is_joining { Self::Create } else { Self::Fail }
    }
}

impl Groups {
    pub(crate) fn replay_record(
        &mut self,
        position: Position,
        record: &CoordinatorRecord,
    ) -> Result<ReplayResult, ReplayError> {
        match records::parse(record)? {
            ParsedRecord::Unknown { record_type }
                if ConsumerGroup::RECORD_TYPES.contains(&record_type) =>
            {
                self.replay_kind::<ConsumerGroup>(position, record_type, record)
            }
            ParsedRecord::Unknown { record_type }
                if StreamsGroup::RECORD_TYPES.contains(&record_type) =>
            {
                self.replay_kind::<StreamsGroup>(position, record_type, record)
            }
            ParsedRecord::Unknown { record_type }
                if ShareGroup::RECORD_TYPES.contains(&record_type) =>
            {
                self.replay_kind::<ShareGroup>(position, record_type, record)
            }
            ParsedRecord::Unknown { record_type } => Ok(ReplayResult::Unknown { record_type }),
            parsed => Ok(self.replay(position, parsed)),
        }
    }

    fn replay_kind<K: Kind>(
        &mut self,
        position: Position,
        record_type: i16,
        record: &CoordinatorRecord,
    ) -> Result<ReplayResult, ReplayError> {
        let parsed = K::parse(record_type, record)?;
        let group_id = records::group_id(record_type, record)?;
        let written_to = position.offset.next();
        let exists = self.kind::<K>(&group_id).is_ok();
        match (&record.value, exists) {
            (None, false) => {}
            (None, true) if record_type == K::GROUP_RECORD => {
                self.replay_group_tombstone(&group_id, written_to);
            }
            _ => {
                let staged = self
                    .staged
                    .take_if(|(id, staged)| *id == group_id && staged.get::<K>().is_some());
                let group = self.written(&group_id, written_to);
                if !exists {
                    let new = || Membership::Modern(Box::new(K::new(group_id.detached())));
                    group.membership = staged.map_or_else(new, |(_, staged)| staged);
                    group.recorded = true;
                }
                group
                    .membership
                    .get_mut::<K>()
                    .expect("it has this kind by now")
                    .apply(parsed);
            }
        }
        Ok(ReplayResult::Applied)
    }

    /// Returns a group of this kind.
    pub(crate) fn kind<K: Kind>(&self, group_id: &GroupId) -> Result<&K, Failure> {
        let membership = &self.existing(group_id)?.membership;
        membership
            .get()
            .ok_or_else(|| membership.wrong_kind(K::TYPE))
    }

    /// Returns a group of this kind, if there is one.
    pub(crate) fn kind_mut<K: Kind>(&mut self, group_id: &GroupId) -> Option<&mut K> {
        self.by_id.get_mut(group_id)?.membership.get_mut()
    }

    /// Returns all groups of this kind.
    pub(crate) fn all_mut<K: Kind>(&mut self) -> impl Iterator<Item = &mut K> {
        self.by_id
            .values_mut()
            .filter_map(|group| group.membership.get_mut())
    }

    /// Handles a request to a group of this kind. If it fails, it writes nothing and has no
    /// effects.
    ///
    /// A group that is created takes the place of an empty classic one and keeps its offsets,
    /// unless it is a share group. It exists once its first record is appended.
    pub(crate) fn with_kind<K: Kind, T>(
        &mut self,
        turn: &mut Turn<'_>,
        group_id: &GroupId,
        missing: Missing,
        handle: impl FnOnce(&mut K, &mut Turn<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        turn.all_or_nothing(|turn| {
            match self.by_id.get_mut(group_id) {
                None if missing == Missing::Fail => {
                    return Err(Error::GroupNotFound(group_id.clone()).into());
                }
                None => {}
                Some(group) => {
                    if let Some(members) = group.membership.get_mut::<K>() {
                        return handle(members, turn);
                    }
                    let is_replaced = missing == Missing::Create && K::TYPE != GroupType::Share;
                    if !is_replaced || !group.membership.is_empty_classic() {
                        return Err(group.membership.wrong_kind(K::TYPE));
                    }
                    turn.out.records.push(records::group_tombstone(group_id));
                }
            }

            let group_id = group_id.detached();
            let mut members = K::new(group_id.clone());
            let result = handle(&mut members, turn)?;
            *turn.staged = Some((group_id, Membership::Modern(Box::new(members))));
            Ok(result)
        })
    }
}
