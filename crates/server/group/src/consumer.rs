//! Consumer groups whose partitions the broker assigns (KIP-848).
//!
//! Members never meet. Each one sends heartbeats, and each response moves it one step towards the
//! target assignment: first it gives up what it must, then it gets what no other member holds any
//! more.
//!
//! ```text
//!             must give up partitions                 has given them up
//!   Stable ───────────────────────────► Unrevoked ─────────────────────────┐
//!     ▲ │                                                                  ▼
//!     │ └── new partitions are still held by others ──► Unreleased ◄── or Stable
//!     └──────────────── all of them have become free ───────┘
//! ```
//!
//! # Invariants
//!
//! - No partition is held by two members. A member holds what it is assigned and what it has yet to
//!   give up.
//! - A heartbeat that changes nothing writes nothing, and its cost does not grow with the group.
//! - A rebalance computes one target and writes a few records for each member. Joins within
//!   `consumer.assignment.interval.ms` share one target.
//!
//! Members of the classic protocol can take part. So a running group can change its protocol one
//! member at a time, in both directions.
//!
//! Sources: KIP-848, KIP-1082 (member ids), KIP-1101 (metadata hash), KIP-1251 (assignment epochs),
//! KIP-1263 (assignment interval).

mod assign;
mod classic_members;
mod convert;
mod describe;
mod heartbeat;
mod member;
mod operations;
mod patterns;
mod re2;
mod reconcile;
mod records;
mod removal;
mod target;
#[cfg(test)]
mod tests;

pub use operations::*;
pub use patterns::{PatternSearch, PatternsMatched, RestrictedHeartbeat, TopicFilter};
pub use re2::check_pattern;

use crate::{
    Commit, Error, Failure, FetchOffsets, Generation, GroupId, GroupSummary, GroupType, InstanceId,
    MemberId,
    counts::Counts,
    epochs::{INITIAL_EPOCH, Target},
    kind::Members,
    sessions::Timeout,
    turn::Turn,
};
use base::TopicId;
use coordinator::CoordinatorRecord;
use member::{Member, MemberState};
use patterns::{Matches, Searches};
use std::collections::{BTreeMap, BTreeSet};
use wire::Text;

/// The protocol type of consumers, in both protocols.
const PROTOCOL_TYPE: Text = Text::from_static("consumer");

type TopicPartition = (TopicId, i32);
type Assignment = BTreeSet<TopicPartition>;

#[derive(Debug)]
pub(crate) struct ConsumerGroup {
    id: GroupId,
    epoch: i32,
    /// The hash of the subscribed topics when the target was computed.
    metadata_hash: i64,
    members: BTreeMap<MemberId, Member>,
    target: Target<Assignment>,
    /// The topics that each pattern matches.
    matches: BTreeMap<Text, Matches>,
    /// The log has the record that Kafka 4.0 kept instead of the hash. It needs a tombstone one
    /// day.
    has_topics_record: bool,
    index: Index,
    /// The version of the cluster's topics for which `metadata_hash` is known to hold. Not in the
    /// log.
    hash_checked_at: Option<u64>,
    /// Not in the log.
    searches: Searches,
}

/// What follows from the members, so that no request has to look at all of them.
#[derive(Debug, Default, PartialEq, Eq)]
struct Index {
    instances: BTreeMap<InstanceId, MemberId>,
    /// How many members hold a partition. It can be two while a log is loaded that is being
    /// compacted (KAFKA-19862).
    holders: Counts<TopicPartition>,
    /// How many members are stable in each epoch.
    stable: Counts<i32>,
    topics: Counts,
    patterns: Counts,
    assignors: Counts,
    classic_protocols: Counts,
    classic_members: usize,
}

impl ConsumerGroup {
    fn empty(id: GroupId) -> Self {
        Self {
            id,
            epoch: INITIAL_EPOCH,
            metadata_hash: 0,
            members: BTreeMap::new(),
            target: Target::default(),
            matches: BTreeMap::new(),
            has_topics_record: false,
            index: Index::default(),
            hash_checked_at: None,
            searches: Searches::default(),
        }
    }

    fn state(&self) -> State {
        if self.members.is_empty() {
            State::Empty
        } else if self.epoch > self.target.epoch {
            State::Assigning
        } else if self.index.stable.get(&self.target.epoch) == self.members.len() {
            State::Stable
        } else {
            State::Reconciling
        }
    }

    fn member(&self, member_id: &MemberId) -> Result<&Member, Error> {
        self.members
            .get(member_id)
            .ok_or_else(|| Error::UnknownMember(member_id.clone()))
    }

    /// Returns the member that sent a request, which must be the present owner of its instance id.
    fn sender(
        &self,
        member_id: &MemberId,
        instance_id: Option<&InstanceId>,
    ) -> Result<&Member, Error> {
        match instance_id {
            Some(instance_id) if self.owner_of(instance_id)? != member_id => {
                Err(Error::FencedInstance(instance_id.clone()))
            }
            _ => self.member(member_id),
        }
    }

    fn owner_of(&self, instance_id: &InstanceId) -> Result<&MemberId, Error> {
        self.index
            .instances
            .get(instance_id)
            .ok_or_else(|| Error::UnknownInstance(instance_id.clone()))
    }
}

impl Members for ConsumerGroup {
    fn summary(&self) -> GroupSummary {
        GroupSummary {
            group_id: self.id.clone(),
            group_type: GroupType::Consumer,
            protocol_type: PROTOCOL_TYPE,
            state: self.state().name(),
            members: self.members.len(),
        }
    }

    fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    fn is_subscribed_to(&self, topic: &str) -> bool {
        let matches = |pattern| {
            self.matches
                .get(pattern)
                .is_some_and(|matches| matches.topics.contains(topic))
        };
        self.index.topics.get(topic) > 0 || self.index.patterns.keys().any(matches)
    }

    fn subscribed_topics(&self) -> Vec<Text> {
        let matched = self
            .index
            .patterns
            .keys()
            .filter_map(|pattern| self.matches.get(pattern))
            .flat_map(|matches| &matches.topics);
        self.index.topics.keys().chain(matched).cloned().collect()
    }

    fn start(&mut self, turn: &mut Turn<'_>) {
        for (member_id, Member { profile, progress }) in &self.members {
            self.extend_session(turn, member_id, profile);
            if progress.state == MemberState::Unrevoked {
                turn.start_rebalance_timeout(
                    &self.id,
                    member_id,
                    progress.epoch,
                    profile.rebalance_timeout(),
                );
            }
        }
    }

    /// A commit can cross the heartbeat that raises the member's epoch. So an older epoch counts
    /// for the partitions that the member has held ever since (KIP-1251).
    fn accept_commit(&self, commit: &Commit) -> Result<(), Failure> {
        let Generation(sent) = commit.generation;
        if commit.needs_no_member(self) {
            return Ok(());
        }

        let member = self.member(&commit.member_id.clone().unwrap_or_default())?;
        let mut partitions = commit.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|partition| (topic.id, partition.partition))
        });
        let was_held = |partition| {
            member
                .progress
                .held_since(partition)
                .is_some_and(|epoch| epoch <= sent)
        };

        if sent == member.progress.epoch
            || (sent < member.progress.epoch && partitions.all(was_held))
        {
            Ok(())
        } else {
            Err(member.stale_epoch(sent))
        }
    }

    fn needs_epoch(&self, member_id: &MemberId) -> bool {
        self.members
            .get(member_id)
            .is_some_and(|member| member.profile.classic.is_none())
    }

    fn accept_fetch(&self, fetch: &FetchOffsets) -> Result<(), Failure> {
        if fetch.member_id.is_none() && fetch.member_epoch < 0 {
            return Ok(());
        }
        let member = self.member(&fetch.member_id.clone().unwrap_or_default())?;
        if fetch.member_epoch == member.progress.epoch {
            Ok(())
        } else {
            Err(member.stale_epoch(fetch.member_epoch))
        }
    }

    fn tombstones(&self, records: &mut Vec<CoordinatorRecord>) {
        self.write_tombstones(records);
    }

    fn timed_out(&mut self, turn: &mut Turn<'_>, member_id: &MemberId, timeout: Timeout) {
        self.remove_timed_out(turn, member_id, timeout);
    }
}

impl Index {
    fn add_profile(&mut self, member_id: &MemberId, profile: &member::Profile) {
        if let Some(instance_id) = &profile.instance_id {
            self.instances
                .insert(instance_id.clone(), member_id.clone());
        }
        self.classic_members += usize::from(profile.classic.is_some());
        self.count_names(profile, Counts::add);
    }

    fn remove_profile(&mut self, member_id: &MemberId, profile: &member::Profile) {
        if let Some(instance_id) = &profile.instance_id
            && self.instances.get(instance_id) == Some(member_id)
        {
            self.instances.remove(instance_id);
        }
        self.classic_members -= usize::from(profile.classic.is_some());
        self.count_names(profile, Counts::remove);
    }

    fn count_names(&mut self, profile: &member::Profile, count: fn(&mut Counts, &Text)) {
        profile
            .subscription
            .topics
            .iter()
            .for_each(|topic| count(&mut self.topics, topic));
        profile
            .subscription
            .pattern
            .iter()
            .for_each(|pattern| count(&mut self.patterns, pattern));
        profile
            .assignor
            .iter()
            .for_each(|assignor| count(&mut self.assignors, assignor));

        for protocol in profile
            .classic
            .iter()
            .flat_map(|classic| &classic.protocols)
        {
            count(&mut self.classic_protocols, &protocol.name);
        }
    }

    fn add_progress(&mut self, progress: &member::Progress) {
        for partition in progress.held() {
            self.holders.insert(partition);
        }
        if progress.state == MemberState::Stable {
            self.stable.insert(progress.epoch);
        }
    }

    fn remove_progress(&mut self, progress: &member::Progress) {
        for partition in progress.held() {
            self.holders.remove(&partition);
        }
        if progress.state == MemberState::Stable {
            self.stable.remove(&progress.epoch);
        }
    }
}

/// Groups partitions that are sorted by topic.
fn by_topic<T>(partitions: impl IntoIterator<Item = (TopicId, T)>) -> Vec<(TopicId, Vec<T>)> {
    let mut topics: Vec<(TopicId, Vec<T>)> = Vec::new();
    for (topic_id, partition) in partitions {
        match topics.last_mut() {
            Some((last, partitions)) if *last == topic_id => partitions.push(partition),
            _ => topics.push((topic_id, vec![partition])),
        }
    }
    topics
}
