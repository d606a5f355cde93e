//! The members of a share group and their assignments.
//!
//! Members share partitions, so nobody revokes anything: a member gets its part of the target
//! assignment with its next heartbeat. Only partitions whose state is initialized are assigned.

mod heartbeat;
mod records;
mod topics;

use self::{records::Record, topics::StateTopics};
use super::{Description, MemberDescription, TopicPartitions};
use crate::{
    Cluster, Commit, Error, Failure, FetchOffsets, GroupId, GroupSummary, GroupType, MemberId,
    counts::Counts,
    epochs::{INITIAL_EPOCH, Partitions, Target},
    kind::{Kind, Members},
    sessions::Timeout,
    turn::Turn,
};
use base::CollectOrdered;
use coordinator::{CoordinatorRecord, ReplayError};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};
use wire::Text;

/// What a member says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Subscription {
    rack_id: Option<Text>,
    client_id: Text,
    client_host: Text,
    topics: BTreeSet<Text>,
}

/// What a member was told.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Assignment {
    epoch: i32,
    previous_epoch: i32,
    partitions: Partitions,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Member {
    subscription: Subscription,
    assignment: Assignment,
}

#[derive(Debug)]
pub(crate) struct ShareGroup {
    id: GroupId,
    epoch: i32,
    metadata_hash: i64,
    members: BTreeMap<MemberId, Member>,
    subscribed: Counts,
    target: Target<Partitions>,
    topics: StateTopics,
    // The rest is not in the log.
    /// The version of the cluster's topics with which the group was found up to date, since its
    /// last record.
    checked_version: Option<u64>,
    /// Until then, an initialization is taken to be under way.
    initializing_until: Option<Instant>,
    /// Until then, a deletion of state is taken to be under way.
    deleting_until: Option<Instant>,
}

impl ShareGroup {
    pub(crate) fn describe(&self, cluster: &Cluster) -> Description {
        let members = self
            .members
            .iter()
            .map(|(member_id, member)| MemberDescription {
                member_id: member_id.clone(),
                member_epoch: member.assignment.epoch,
                rack_id: member.subscription.rack_id.clone(),
                client_id: member.subscription.client_id.clone(),
                client_host: member.subscription.client_host.clone(),
                topics: member.subscription.topics.iter().cloned().collect(),
                assignment: named(&member.assignment.partitions, cluster),
            });
        Description {
            state: self.state(),
            group_epoch: self.epoch,
            assignment_epoch: self.target.epoch,
            assignor: "simple",
            members: members.collect(),
        }
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch
    }

    /// Has a new group continue from the epoch of the deleted ones. State epochs are group epochs,
    /// so its state then fences a leader that still has the state of a deleted group with the same
    /// id.
    pub(crate) fn begin_after(&mut self, removed_epoch: i32) {
        if self.epoch == INITIAL_EPOCH {
            self.epoch = self.epoch.max(removed_epoch);
        }
    }

    fn state(&self) -> &'static str {
        if self.members.is_empty() {
            "Empty"
        } else {
            "Stable"
        }
    }

    fn remove_member(&self, turn: &mut Turn<'_>, member_id: &MemberId) {
        let Some(member) = self.members.get(member_id) else {
            return;
        };
        let is_last = |name: &Text| {
            self.subscribed.get(name) == 1 && member.subscription.topics.contains(name)
        };
        let hash = turn
            .cluster
            .metadata_hash(self.subscribed.keys().filter(|name| !is_last(name)));
        let epoch = self.epoch.saturating_add(1);
        turn.out
            .records
            .extend(records::member_tombstones(&self.id, member_id));
        turn.out.records.push(records::epoch(&self.id, epoch, hash));
        if self.members.len() == 1 {
            turn.out
                .records
                .push(records::target_epoch(&self.id, epoch, 0));
        }
    }

    fn not_for_offsets(&self) -> Failure {
        Failure::WrongKind {
            group_id: self.id.clone(),
            wanted: GroupType::Consumer,
            actual: GroupType::Share,
        }
    }
}

/// Leaves out the topics that no longer exist.
fn named(partitions: &Partitions, cluster: &Cluster) -> Vec<TopicPartitions> {
    let named = partitions.iter().filter_map(|(topic_id, indexes)| {
        let name = cluster.topic(*topic_id)?.name.clone();
        Some(TopicPartitions {
            topic_id: *topic_id,
            name,
            partitions: indexes.iter().copied().collect(),
        })
    });
    named.collect()
}

impl Members for ShareGroup {
    fn summary(&self) -> GroupSummary {
        GroupSummary {
            group_id: self.id.clone(),
            group_type: GroupType::Share,
            protocol_type: Text::from_static("share"),
            state: self.state(),
            members: self.members.len(),
        }
    }

    fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    fn is_subscribed_to(&self, topic: &str) -> bool {
        self.subscribed.get(topic) > 0
    }

    fn start(&mut self, turn: &mut Turn<'_>) {
        let timeout = turn.cluster.settings(&self.id).share_session_timeout_ms;
        for member_id in self.members.keys() {
            turn.extend_session(&self.id, member_id, timeout);
        }
        // The coordinator before this one may still be at it.
        self.deleting_until = self.topics.has_deletions().then(|| self.retry_time(turn));
    }

    fn accept_commit(&self, _: &Commit) -> Result<(), Failure> {
        Err(self.not_for_offsets())
    }

    /// The answer is empty, as in Kafka, so that a program can ask for the offsets of all groups
    /// that it has listed.
    fn accept_fetch(&self, _: &FetchOffsets) -> Result<(), Failure> {
        Ok(())
    }

    fn tombstones(&self, out: &mut Vec<CoordinatorRecord>) {
        let member_ids: BTreeSet<_> = self
            .members
            .keys()
            .chain(self.target.members.keys())
            .collect_set();
        out.extend(
            member_ids
                .into_iter()
                .flat_map(|member_id| records::member_tombstones(&self.id, member_id)),
        );
        out.extend(records::group_tombstones(&self.id));
    }

    fn timed_out(&mut self, turn: &mut Turn<'_>, member_id: &MemberId, _: Timeout) {
        self.remove_member(turn, member_id);
    }

    fn check_deletion(&self) -> Result<(), Failure> {
        match self.topics == StateTopics::default() {
            true => Ok(()),
            false => Err(Failure::HasShareState(self.id.clone())),
        }
    }

    fn check_offset_deletion(&self) -> Result<(), Failure> {
        Err(self.not_for_offsets())
    }

    fn expires(&self) -> bool {
        false
    }
}

impl Kind for ShareGroup {
    const TYPE: GroupType = GroupType::Share;
    const GROUP_RECORD: i16 = 11;
    const RECORD_TYPES: &'static [i16] = &[10, 11, 12, 13, 14, 15];

    type Record = Record;

    fn new(id: GroupId) -> Self {
        Self {
            id,
            epoch: INITIAL_EPOCH,
            metadata_hash: 0,
            members: BTreeMap::new(),
            subscribed: Counts::default(),
            target: Target::default(),
            topics: StateTopics::default(),
            checked_version: None,
            initializing_until: None,
            deleting_until: None,
        }
    }

    fn parse(record_type: i16, record: &CoordinatorRecord) -> Result<Record, ReplayError> {
        records::parse(record_type, record)
    }

    fn apply(&mut self, record: Record) {
        self.checked_version = None;
        match record {
            Record::Subscription(member_id, subscription) => {
                let old = self.members.remove(&member_id).unwrap_or_default();
                old.subscription
                    .topics
                    .iter()
                    .for_each(|name| self.subscribed.remove(name));
                if let Some(subscription) = subscription {
                    subscription
                        .topics
                        .iter()
                        .for_each(|name| self.subscribed.add(name));
                    self.members.insert(
                        member_id,
                        Member {
                            subscription,
                            ..old
                        },
                    );
                }
            }
            Record::Assignment(member_id, Some(assignment)) => {
                self.members.entry(member_id).or_default().assignment = assignment;
            }
            Record::Assignment(member_id, None) => {
                if let Some(member) = self.members.get_mut(&member_id) {
                    member.assignment = Assignment::default();
                }
            }
            Record::Epoch {
                epoch,
                metadata_hash,
            } => {
                (self.epoch, self.metadata_hash) = (epoch, metadata_hash);
            }
            Record::TargetEpoch { epoch, computed_ms } => {
                (self.target.epoch, self.target.computed_ms) = (epoch, computed_ms);
            }
            Record::Target(member_id, Some(partitions)) => {
                drop(self.target.members.insert(member_id, partitions));
            }
            Record::Target(member_id, None) => drop(self.target.members.remove(&member_id)),
            Record::Topics(topics) => self.topics = topics,
        }
    }
}

fn unknown_member(member_id: &MemberId) -> Failure {
    Error::UnknownMember(member_id.clone()).into()
}
