//! The groups of a shard, and which of them a request or a record is about.

use super::{
    AnyReply, Commit, DeleteGroup, DeleteOffsets, Describe, Description, Error, Failure,
    FetchOffsets, FetchedTopic, Generation, GroupId, GroupListing, GroupSummary, GroupType,
    Heartbeat, Join, Leave, LeaveResult, List, MemberId, Reply, Request, Sync, TopicResult,
    classic::ClassicGroup,
    consumer::ConsumerGroup,
    expiry::Expiry,
    kind::Members,
    membership::Membership,
    offsets::{self, GroupOffsets, StoredOffset},
    records::{self, ParsedRecord},
    turn::{Turn, Undo},
};
use base::{CollectOrdered, Offset, ProducerId, TopicId};
use bytes::Bytes;
use coordinator::{EndOfTransaction, Position, ReplayResult, Token};
use std::collections::{BTreeMap, BTreeSet};
use wire::Text;

#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) membership: Membership,
    pub(crate) offsets: GroupOffsets,
    /// The log has a group record, which a tombstone must follow one day.
    pub(crate) recorded: bool,
    /// The end of the group's last record: what is read from the group may rest on it.
    pub(crate) written_to: Offset,
}

#[derive(Debug, Default)]
pub(crate) struct Groups {
    pub(crate) by_id: BTreeMap<GroupId, Group>,
    /// The groups for which a producer's open transaction holds offsets.
    transactions: BTreeMap<ProducerId, BTreeSet<GroupId>>,
    /// The end of the last record that removed a group: that a group is not there may rest on it.
    removed_to: Offset,
    /// At least the highest epoch of a share group that was removed. New share groups begin above
    /// it.
    pub(crate) removed_share_epoch: i32,
    pub(crate) expiry: Expiry,
    /// See [`Turn::staged`].
    pub(crate) staged: Option<(GroupId, Membership)>,
}

impl Group {
    fn new(id: GroupId, unix_ms: Option<i64>) -> Self {
        Self {
            membership: Membership::Classic(ClassicGroup::new(id, unix_ms)),
            offsets: GroupOffsets::default(),
            recorded: false,
            written_to: Offset::ZERO,
        }
    }
}

impl Groups {
    pub(crate) fn handle(&mut self, turn: &mut Turn<'_>, token: Token, request: Request) {
        match request {
            Request::Join(join) => self.join(turn, token, &join),
            Request::Sync(sync) => self.sync(turn, token, &sync),
            Request::Heartbeat(heartbeat) => {
                let result = self.heartbeat(turn, &heartbeat);
                turn.answer(token, result.map(Reply::Heartbeat));
            }
            Request::Leave(leave) => {
                let result = self.leave(turn, &leave);
                turn.answer(token, result.map(Reply::Leave));
            }
            Request::Commit(commit) => {
                let result = self.commit(turn, &commit);
                turn.respond(
                    token,
                    result.map(Reply::Commit).map(AnyReply::Common),
                    Offset::ZERO,
                );
            }
            Request::FetchOffsets(fetch) => {
                let result = self.fetch(turn, &fetch).map(Reply::FetchOffsets);
                self.respond(turn, token, &fetch.group_id, result.map(AnyReply::Common));
            }
            Request::DeleteOffsets(delete) => {
                let result = self.delete_offsets(turn, &delete).map(Reply::DeleteOffsets);
                self.respond(turn, token, &delete.group_id, result.map(AnyReply::Common));
            }
            Request::DeleteGroup(delete) => {
                let result = self.delete_group(turn, &delete).map(Reply::DeleteGroup);
                self.respond(turn, token, &delete.group_id, result.map(AnyReply::Common));
            }
            Request::Describe(describe) => {
                let result = self.describe(&describe).map(Reply::Describe);
                self.respond(
                    turn,
                    token,
                    &describe.group_id,
                    result.map(AnyReply::Common),
                );
            }
            Request::List(list) => turn.answer(token, Ok(Reply::List(self.list(&list)))),
            Request::ForgetTopics(forget) => {
                self.forget_topics(turn, &forget.topics);
                turn.answer(token, Ok(Reply::ForgetTopics(())));
            }
        }
    }

    /// The members of a group, if it is a classic one.
    pub(crate) fn classic_mut(&mut self, group_id: &GroupId) -> Option<&mut ClassicGroup> {
        match &mut self.by_id.get_mut(group_id)?.membership {
            Membership::Classic(classic) => Some(classic),
            Membership::Modern(_) => None,
        }
    }

    /// The members of a group, if it is not a classic one.
    pub(crate) fn modern_mut(&mut self, group_id: &GroupId) -> Option<&mut dyn Members> {
        match &mut self.by_id.get_mut(group_id)?.membership {
            Membership::Classic(_) => None,
            Membership::Modern(members) => Some(&mut **members),
        }
    }

    /// The high watermark at which what was read from a group, or from its absence, cannot be
    /// undone.
    pub(crate) fn read_to(&self, group_id: &GroupId) -> Offset {
        self.by_id
            .get(group_id)
            .map_or(self.removed_to, |group| group.written_to)
    }

    fn join(&mut self, turn: &mut Turn<'_>, token: Token, join: &Join) {
        if let Err(error) = check_join(turn, join) {
            return turn.answer(token, Err(error));
        }
        if !self.by_id.contains_key(&join.group_id) {
            if let Some(member_id) = &join.member_id {
                return turn.answer(token, Err(Error::UnknownMember(member_id.clone())));
            }
            let group_id = join.group_id.detached();
            self.by_id.insert(
                group_id.clone(),
                Group::new(group_id, Some(turn.now.unix_ms)),
            );
        }

        let group = self
            .by_id
            .get_mut(&join.group_id)
            .expect("it was just put there");
        match &mut group.membership {
            Membership::Classic(classic) => classic.join(turn, token, join),
            Membership::Modern(members)
                if members.is_empty() && members.summary().group_type != GroupType::Share =>
            {
                replace_with_classic(turn, token, join, &**members);
            }
            modern @ Membership::Modern(_) => {
                let joined = match modern.get_mut::<ConsumerGroup>() {
                    Some(consumer) => consumer.classic_join(turn, join),
                    None => Err(Error::InconsistentProtocol.into()),
                };
                turn.respond(
                    token,
                    joined.map(Reply::Join).map(AnyReply::Common),
                    group.written_to,
                );
            }
        }
        self.drop_unformed(&join.group_id);
    }

    /// A group that the log knows nothing of is gone with the last one who was about to join.
    pub(crate) fn drop_unformed(&mut self, group_id: &GroupId) {
        let unformed = |group: &Group| {
            !group.recorded && group.membership.is_deserted() && group.offsets.is_empty()
        };
        if self.by_id.get(group_id).is_some_and(unformed) {
            self.by_id.remove(group_id);
        }
    }

    fn sync(&mut self, turn: &mut Turn<'_>, token: Token, sync: &Sync) {
        match self.of_member(&sync.group_id, &sync.member_id) {
            Ok(Group {
                membership: Membership::Classic(classic),
                written_to,
                ..
            }) => {
                classic.sync(turn, token, sync, *written_to);
            }
            Ok(Group {
                membership,
                written_to,
                ..
            }) => {
                let synced = match membership.get::<ConsumerGroup>() {
                    Some(consumer) => consumer.classic_sync(turn, sync),
                    None => Err(Error::UnknownMember(sync.member_id.clone())),
                };
                turn.answer_after(token, synced.map(Reply::Sync), *written_to);
            }
            Err(error) => turn.answer(token, Err(error)),
        }
    }

    fn heartbeat(&mut self, turn: &mut Turn<'_>, heartbeat: &Heartbeat) -> Result<(), Error> {
        let group = self.of_member(&heartbeat.group_id, &heartbeat.member_id)?;
        match &mut group.membership {
            Membership::Classic(classic) => classic.heartbeat(turn, heartbeat),
            modern @ Membership::Modern(_) => match modern.get_mut::<ConsumerGroup>() {
                Some(consumer) => consumer.classic_heartbeat(turn, heartbeat),
                None => Err(Error::UnknownMember(heartbeat.member_id.clone())),
            },
        }
    }

    fn of_member(&mut self, group_id: &GroupId, member_id: &MemberId) -> Result<&mut Group, Error> {
        check_group_id(group_id)?;
        self.by_id
            .get_mut(group_id)
            .ok_or_else(|| Error::UnknownMember(member_id.clone()))
    }

    fn leave(&mut self, turn: &mut Turn<'_>, leave: &Leave) -> Result<Vec<LeaveResult>, Error> {
        check_group_id(&leave.group_id)?;
        if let Some(consumer) = self.kind_mut::<ConsumerGroup>(&leave.group_id) {
            return Ok(consumer.classic_leave(turn, leave));
        }

        let Some(classic) = self.classic_mut(&leave.group_id) else {
            let unknown = leave.members.iter().map(|leaving| LeaveResult {
                member_id: leaving.member_id.clone(),
                instance_id: leaving.instance_id.clone(),
                result: Err(Error::UnknownMember(
                    leaving.member_id.clone().unwrap_or_default(),
                )),
            });
            return Ok(unknown.collect());
        };

        let left = classic.leave(turn, leave);
        self.drop_unformed(&leave.group_id);
        Ok(left)
    }

    fn commit(
        &mut self,
        turn: &mut Turn<'_>,
        commit: &Commit,
    ) -> Result<Vec<TopicResult>, Failure> {
        if commit.producer.is_some() {
            check_group_id(&commit.group_id)?;
        }
        self.check_offsets_placed(turn.cluster, &commit.group_id)?;
        match self.by_id.get_mut(&commit.group_id) {
            Some(group) => group.membership.accept_commit(turn, commit)?,
            // The replay of the first offset makes the group.
            None if commit.generation < Generation(0) => {}
            None => return Err(Error::GroupNotFound(commit.group_id.clone()).into()),
        }
        Ok(offsets::commit(turn, commit))
    }

    pub(crate) fn commit_without_epoch(
        &mut self,
        turn: &mut Turn<'_>,
        commit: &Commit,
    ) -> Result<Vec<TopicResult>, Failure> {
        match (self.modern_mut(&commit.group_id), &commit.member_id) {
            (Some(members), Some(member_id)) if members.needs_epoch(member_id) => {
                Err(Failure::CommitVersionTooOld(members.summary().group_type))
            }
            _ => self.commit(turn, commit),
        }
    }

    fn fetch(&self, turn: &Turn<'_>, fetch: &FetchOffsets) -> Result<Vec<FetchedTopic>, Failure> {
        self.check_offsets_placed(turn.cluster, &fetch.group_id)?;
        let Some(group) = self.by_id.get(&fetch.group_id) else {
            return Ok(GroupOffsets::default().fetch(fetch));
        };
        group.membership.accept_fetch(fetch)?;
        Ok(group.offsets.fetch(fetch))
    }

    fn delete_offsets(
        &self,
        turn: &mut Turn<'_>,
        delete: &DeleteOffsets,
    ) -> Result<Vec<TopicResult>, Failure> {
        check_group_id(&delete.group_id)?;
        let group = self.existing(&delete.group_id)?;
        group.membership.check_offset_deletion(&delete.group_id)?;
        let mut results = Vec::with_capacity(delete.topics.len());
        for (topic, partitions) in &delete.topics {
            let subscribed = group.membership.is_subscribed_to(topic);
            let mut of_topic = Vec::with_capacity(partitions.len());
            for partition in partitions {
                if subscribed {
                    of_topic.push((*partition, Err(Error::SubscribedToTopic(topic.clone()))));
                    continue;
                }
                if group.offsets.contains(topic, *partition) {
                    turn.out.records.push(records::offset_tombstone(
                        &delete.group_id,
                        topic,
                        *partition,
                    ));
                }
                of_topic.push((*partition, Ok(())));
            }

            results.push(TopicResult {
                name: topic.clone(),
                id: TopicId::NONE,
                partitions: of_topic,
            });
        }
        Ok(results)
    }

    pub(crate) fn delete_group(
        &self,
        turn: &mut Turn<'_>,
        delete: &DeleteGroup,
    ) -> Result<(), Failure> {
        let group = self.existing(&delete.group_id)?;
        group.membership.check_deletion(&delete.group_id)?;
        for (topic, partition) in group.offsets.keys() {
            turn.out.records.push(records::offset_tombstone(
                &delete.group_id,
                topic,
                partition,
            ));
        }
        group
            .membership
            .tombstones(&delete.group_id, &mut turn.out.records);
        Ok(())
    }

    fn describe(&self, describe: &Describe) -> Result<Description, Failure> {
        match &self.existing(&describe.group_id)?.membership {
            Membership::Classic(classic) => Ok(classic.describe()),
            other @ Membership::Modern(_) => Err(other.wrong_kind(GroupType::Classic)),
        }
    }

    pub(crate) fn existing(&self, group_id: &GroupId) -> Result<&Group, Error> {
        self.by_id
            .get(group_id)
            .ok_or_else(|| Error::GroupNotFound(group_id.clone()))
    }

    fn list(&self, filter: &List) -> Vec<GroupListing> {
        let classic = self
            .matching(filter)
            .filter_map(|membership| match membership {
                Membership::Classic(classic) => Some(classic.list()),
                Membership::Modern(_) => None,
            });
        classic.collect()
    }

    pub(crate) fn list_all(&self, filter: &List) -> Vec<GroupSummary> {
        self.matching(filter).map(Membership::summary).collect()
    }

    fn matching(&self, filter: &List) -> impl Iterator<Item = &Membership> {
        let wanted = |filter: &[Text]| -> BTreeSet<String> {
            filter
                .iter()
                .map(|wanted| wanted.trim().to_ascii_lowercase())
                .collect_set()
        };
        let states = wanted(&filter.states);
        let types = wanted(&filter.types);
        let matches = |filter: &BTreeSet<String>, value: &str| {
            filter.is_empty() || filter.contains(&value.to_ascii_lowercase())
        };
        self.by_id
            .values()
            .map(|group| &group.membership)
            .filter(move |membership| {
                let summary = membership.summary();
                matches(&states, summary.state) && matches(&types, summary.group_type.name())
            })
    }

    pub(crate) fn replay(&mut self, position: Position, parsed: ParsedRecord) -> ReplayResult {
        let written_to = position.offset.next();
        match parsed {
            ParsedRecord::Unknown { record_type } => return ReplayResult::Unknown { record_type },
            ParsedRecord::Offset {
                group_id,
                topic,
                partition,
                value: Some(value),
            } => {
                let producer = position.producer.map(|producer| producer.id);
                let committed = StoredOffset {
                    value,
                    written_at: position.offset,
                };
                let group = self.written(&group_id, written_to);
                group.offsets.replay(&topic, partition, committed, producer);
                if let Some(producer) = producer {
                    self.transactions
                        .entry(producer)
                        .or_default()
                        .insert(group_id);
                }
            }
            ParsedRecord::Offset {
                group_id,
                topic,
                partition,
                value: None,
            } => {
                // A tombstone can outlive its group in a compacted log.
                if let Some(group) = self.by_id.get_mut(&group_id) {
                    group.written_to = written_to;
                    group.offsets.replay_tombstone(&topic, partition);
                }
            }
            ParsedRecord::Group {
                group_id,
                value: Some(value),
            } => {
                let staged = self.staged.take_if(|(id, staged)| {
                    *id == group_id && matches!(staged, Membership::Classic(_))
                });
                let group = self.written(&group_id, written_to);
                group.recorded = true;
                match (staged, &mut group.membership) {
                    // It is what the record was made from, and has gone on from there.
                    (Some((_, staged)), membership) => *membership = staged,
                    (None, Membership::Classic(classic)) => classic.restore(value),
                    (None, membership) => {
                        let mut classic = ClassicGroup::new(group_id, None);
                        classic.restore(value);
                        *membership = Membership::Classic(classic);
                    }
                }
            }
            ParsedRecord::Group {
                group_id,
                value: None,
            } => {
                self.replay_group_tombstone(&group_id, written_to);
            }
        }
        ReplayResult::Applied
    }

    pub(crate) fn written(&mut self, group_id: &GroupId, written_to: Offset) -> &mut Group {
        if !self.by_id.contains_key(group_id) {
            let group_id = group_id.detached();
            self.by_id
                .insert(group_id.clone(), Group::new(group_id, None));
        }
        let group = self.by_id.get_mut(group_id).expect("it was just put there");
        group.written_to = written_to;
        group
    }

    pub(crate) fn replay_group_tombstone(&mut self, group_id: &GroupId, written_to: Offset) {
        self.removed_to = written_to;
        let Some(group) = self.by_id.remove(group_id) else {
            return;
        };
        if let Some(share) = group.membership.get::<crate::share::ShareGroup>() {
            self.removed_share_epoch = self.removed_share_epoch.max(share.epoch());
        }

        if !group.offsets.is_empty() {
            // The log says that the members are gone; it says nothing about these.
            let group_id = group_id.detached();
            let rest = Group {
                offsets: group.offsets,
                written_to,
                ..Group::new(group_id.clone(), None)
            };
            self.by_id.insert(group_id, rest);
        }
    }

    pub(crate) fn replay_end(
        &mut self,
        offset: Offset,
        producer: ProducerId,
        end: EndOfTransaction,
    ) {
        for group_id in self.transactions.remove(&producer).into_iter().flatten() {
            if let Some(group) = self.by_id.get_mut(&group_id) {
                group.written_to = offset.next();
                group.offsets.replay_end(producer, end);
            }
        }
    }
}

/// A classic member joins an empty group of another kind. Unless it is turned away, the group
/// becomes a classic one.
fn replace_with_classic(turn: &mut Turn<'_>, token: Token, join: &Join, former: &dyn Members) {
    let group_id = join.group_id.detached();
    let mut classic = ClassicGroup::new(group_id.clone(), Some(turn.now.unix_ms));
    let empty = classic.record(|_, _| Bytes::new());
    classic.join(turn, token, join);
    if classic.is_deserted() {
        return;
    }
    if turn.out.answers.is_empty() {
        *turn.undo = Undo::Join(token);
    }
    former.tombstones(&mut turn.out.records);
    turn.out
        .records
        .push(records::group_metadata(&group_id, &empty));
    *turn.staged = Some((group_id, Membership::Classic(classic)));
}

fn check_group_id(group_id: &GroupId) -> Result<(), Error> {
    if group_id.as_str().is_empty() {
        Err(Error::InvalidGroupId)
    } else {
        Ok(())
    }
}

fn check_join(turn: &Turn<'_>, join: &Join) -> Result<(), Error> {
    check_group_id(&join.group_id)?;
    let min_ms = turn.config.group_min_session_timeout_ms.as_millis();
    let max_ms = turn.config.group_max_session_timeout_ms.as_millis();
    let sent_ms = join.session_timeout_ms;
    let within = u128::try_from(sent_ms).is_ok_and(|ms| (min_ms..=max_ms).contains(&ms));
    if within {
        Ok(())
    } else {
        Err(Error::InvalidSessionTimeout {
            sent_ms,
            min_ms,
            max_ms,
        })
    }
}
