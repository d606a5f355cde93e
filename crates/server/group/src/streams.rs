//! Streams groups (KIP-1071): the members send a topology, and the coordinator assigns its tasks.
//!
//! # Model
//!
//! ```text
//! topology + topics ──► layout ──► assignor ──► target ──► refiner ──► step ──► reconciliation ──► member
//!                       (tasks,                 (stored)               (soft)    (revoke, then assign)
//!                        internal topics)
//! ```
//!
//! The assignor decides where a task belongs, and the refiner how it gets there: a stateful task
//! stays where it is while its next member warms up. Each step is a new epoch. Only the target is
//! stored; after a failover the step is worked out again from the tasks that the members hold.
//!
//! # Invariants
//!
//! - An active task is held by at most one member, counting one that has not confirmed its
//!   revocation.
//! - A process holds a task at most once, whatever the role.
//! - The stored state is what replaying the group's records gives. Task offsets, the step, the
//!   request to shut down and the epoch of the endpoints are soft state.
//! - The cost of a heartbeat that changes nothing depends only on the member's own tasks.
//!
//! # Deliberately absent
//!
//! Regular expressions for source topics and a change of topology while members run, as in Kafka
//! 4.4. Stored topology descriptions (KIP-1331), which Kafka leaves to a Java plugin.

mod assignor;
mod endpoints;
mod heartbeat;
mod layout;
mod loads;
mod member;
mod operations;
mod records;
mod refiner;
mod report;
mod soft;
mod state;
mod tasks;
#[cfg(test)]
mod tests;
mod topology;

pub use layout::summarize as summarize_topics;
pub use member::{Endpoint, MemberMetadata};
pub use operations::*;
pub use tasks::{Role, TaskId, TaskOffsets, Tasks, by_subtopology, from_lists};
pub use topology::{InternalTopic, MAX_TASKS, Subtopology, Topology};

use crate::{
    Cluster, Commit, Error, Failure, FetchOffsets, GroupId, GroupSummary, GroupType, MemberId,
    Notice,
    epochs::{LEAVE_EPOCH, STATIC_LEAVE_EPOCH},
    groups::Groups,
    kind::{Kind, Members, Missing},
    sessions::Timeout,
    turn::Turn,
};
use base::CollectOrdered;
use coordinator::{CoordinatorRecord, ReplayError};
use endpoints::EndpointsEpoch;
use member::{Member, MemberState};
use records::{Change, GroupMetadata, Record, Writer};
use soft::{CachedLayout, Soft};
use state::Stored;
use std::collections::BTreeSet;
use wire::Text;

#[derive(Debug)]
pub(crate) struct StreamsGroup {
    id: GroupId,
    stored: Stored,
    soft: Soft,
}

impl Groups {
    pub(crate) fn streams_heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        request: &Heartbeat,
    ) -> Result<HeartbeatReply, Failure> {
        request.validate()?;
        let missing = Missing::create_if(request.is_join());
        self.with_kind(
            turn,
            &request.group_id,
            missing,
            |group: &mut StreamsGroup, turn| group.heartbeat(turn, request),
        )
    }

    pub(crate) fn streams_describe(
        &self,
        turn: &Turn<'_>,
        request: &Describe,
    ) -> Result<Description, Failure> {
        Ok(self
            .kind::<StreamsGroup>(&request.group_id)?
            .describe(turn.cluster))
    }

    pub(crate) fn streams_topics_created(&mut self, turn: &Turn<'_>, report: &TopicsCreated) {
        if let Some(group) = self.kind_mut::<StreamsGroup>(&report.group_id) {
            group.soft.creation.end(&report.failures, turn.now.instant);
        }
    }
}

impl StreamsGroup {
    fn heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        request: &Heartbeat,
    ) -> Result<HeartbeatReply, Failure> {
        if request.member_epoch > LEAVE_EPOCH {
            self.stay(turn, request)
        } else {
            self.leave(turn, request)
        }
    }

    fn describe(&self, cluster: &Cluster) -> Description {
        let Stored {
            metadata,
            topology,
            members,
            target,
            ..
        } = &self.stored;

        let layout =
            |topology| CachedLayout::refresh(self.soft.layout.as_ref(), topology, cluster).layout;
        let describe = |(id, member): (&MemberId, &Member)| {
            let progress = self
                .soft
                .reports
                .get(id)
                .map(|report| report.progress.clone())
                .unwrap_or_default();
            MemberDescription {
                member_id: id.clone(),
                member_epoch: member.current.epoch,
                metadata: member.metadata.clone(),
                assigned: member.current.assigned.clone(),
                target: target.members.get(id).cloned().unwrap_or_default(),
                task_offsets: progress.offsets.unwrap_or_default(),
                task_end_offsets: progress.end_offsets,
            }
        };
        Description {
            state: self.stored.state(),
            group_epoch: metadata.epoch,
            assignment_epoch: target.epoch,
            assignor: assignor::NAME,
            topology: topology.clone(),
            internal_partitions: topology
                .as_deref()
                .map(|it| layout(it).partitions.clone())
                .unwrap_or_default(),
            members: members.iter().map(describe).collect(),
        }
    }

    /// Finds the sender of a heartbeat that is not a join.
    fn identify<'a>(stored: &'a Stored, request: &Heartbeat) -> Result<&'a Member, Error> {
        let id = &request.member_id;
        let Some(instance_id) = &request.instance_id else {
            return stored
                .members
                .get(id)
                .ok_or_else(|| Error::UnknownMember(id.clone()));
        };
        match stored.static_member(instance_id) {
            Some((known, member)) if known == id => Ok(member),
            Some(_) => Err(Error::FencedInstance(instance_id.clone())),
            None => Err(Error::UnknownInstance(instance_id.clone())),
        }
    }

    fn leave(
        &mut self,
        turn: &mut Turn<'_>,
        request: &Heartbeat,
    ) -> Result<HeartbeatReply, Failure> {
        let member = Self::identify(&self.stored, request)?;
        if request.shutdown_application {
            self.soft
                .shutdown_requested_by
                .get_or_insert_with(|| request.member_id.detached());
        }

        if request.member_epoch == STATIC_LEAVE_EPOCH {
            let mut current = member.current.clone();
            current.epoch = STATIC_LEAVE_EPOCH;
            current.revoking.clear();
            // The member that returns may commit with any of its epochs.
            let active = current
                .assigned
                .iter()
                .filter(|(_, role)| **role == Role::Active);
            current.active_since = active.map(|(task, _)| (task.clone(), 0)).collect_map();
            Writer {
                group_id: &self.id,
                batch: &mut turn.out.records,
            }
            .current(&request.member_id, &current);
        } else {
            self.remove(turn, &request.member_id);
        }

        Ok(HeartbeatReply {
            member_epoch: request.member_epoch,
            ..HeartbeatReply::default()
        })
    }

    fn remove(&mut self, turn: &mut Turn<'_>, member_id: &MemberId) {
        let mut writer = Writer {
            group_id: &self.id,
            batch: &mut turn.out.records,
        };
        let epoch = self.stored.metadata.epoch.saturating_add(1);
        writer.remove_member(member_id);
        writer.group(&GroupMetadata {
            epoch,
            ..self.stored.metadata.clone()
        });
        if self.stored.members.len() == 1 {
            writer.target_epoch(epoch, 0);
        }

        if self
            .stored
            .members
            .get(member_id)
            .is_some_and(|member| member.metadata.endpoint.is_some())
        {
            self.soft.endpoints_epoch.bump();
        }
    }

    fn member(&self, member_id: Option<&MemberId>) -> Result<&Member, Error> {
        let found = member_id.and_then(|id| self.stored.members.get(id));
        found.ok_or_else(|| Error::UnknownMember(member_id.cloned().unwrap_or_default()))
    }

    /// Whether the member has run the task of this partition since `epoch` or longer.
    fn has_run_since(&self, member: &Member, topic: &Text, partition: i32, epoch: i32) -> bool {
        let readers = self
            .stored
            .topology
            .as_ref()
            .and_then(|topology| topology.readers.get(topic));
        readers.into_iter().flatten().any(|subtopology| {
            let task = TaskId {
                subtopology: subtopology.clone(),
                partition,
            };
            member
                .current
                .active_since
                .get(&task)
                .is_some_and(|since| *since <= epoch)
        })
    }
}

impl Kind for StreamsGroup {
    const TYPE: GroupType = GroupType::Streams;
    const GROUP_RECORD: i16 = records::GROUP_RECORD;
    const RECORD_TYPES: &'static [i16] = records::RECORD_TYPES;

    type Record = Record;

    fn new(id: GroupId) -> Self {
        Self {
            id,
            stored: Stored::default(),
            soft: Soft::default(),
        }
    }

    fn parse(record_type: i16, record: &CoordinatorRecord) -> Result<Record, ReplayError> {
        records::parse(record_type, record)
    }

    fn apply(&mut self, Record(change): Record) {
        match &change {
            Change::Topology(_) => self.soft.layout = None,
            Change::Member(id, None) => drop(self.soft.reports.remove(id)),
            // This record follows the removal of a member, but not the replacement of a static one.
            Change::Group(_) if self.stored.members.is_empty() => self.soft = Soft::default(),
            _ => {}
        }
        self.stored.apply(change);
    }
}

impl Members for StreamsGroup {
    fn summary(&self) -> GroupSummary {
        GroupSummary {
            group_id: self.id.clone(),
            group_type: Self::TYPE,
            protocol_type: Text::from_static("streams"),
            state: self.stored.state(),
            members: self.stored.members.len(),
        }
    }

    fn is_empty(&self) -> bool {
        self.stored.members.is_empty()
    }

    fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.is_empty()
            && self
                .stored
                .topology
                .as_ref()
                .is_some_and(|topology| topology.readers.contains_key(topic))
    }

    fn subscribed_topics(&self) -> Vec<Text> {
        match &self.stored.topology {
            Some(topology) if !self.is_empty() => topology.readers.keys().cloned().collect(),
            _ => Vec::new(),
        }
    }

    fn start(&mut self, turn: &mut Turn<'_>) {
        let session_timeout = turn.cluster.settings(&self.id).streams_session_timeout_ms;
        for (id, Member { metadata, current }) in &self.stored.members {
            turn.extend_session(&self.id, id, session_timeout);
            if current.state == MemberState::Unrevoked && current.epoch != STATIC_LEAVE_EPOCH {
                turn.start_rebalance_timeout(
                    &self.id,
                    id,
                    current.epoch,
                    heartbeat::rebalance_timeout(metadata),
                );
            }
            if metadata.endpoint.is_some() {
                self.soft.endpoints_epoch = EndpointsEpoch::after_load(turn.now.unix_ms);
            }
        }
    }

    fn accept_commit(&self, commit: &Commit) -> Result<(), Failure> {
        let sent = commit.generation.0;
        if commit.needs_no_member(self) {
            return Ok(());
        }

        let member = self.member(commit.member_id.as_ref())?;
        let current = member.current.epoch;
        let has_run_all = || {
            commit.topics.iter().all(|topic| {
                topic
                    .partitions
                    .iter()
                    .all(|offset| self.has_run_since(member, &topic.name, offset.partition, sent))
            })
        };

        if sent == current || (sent < current && has_run_all()) {
            Ok(())
        } else {
            Err(Failure::StaleMemberEpoch { sent, current })
        }
    }

    fn needs_epoch(&self, member_id: &MemberId) -> bool {
        self.stored.members.contains_key(member_id)
    }

    fn accept_fetch(&self, fetch: &FetchOffsets) -> Result<(), Failure> {
        let sent = fetch.member_epoch;
        if fetch.member_id.is_none() && sent < 0 {
            return Ok(());
        }
        let current = self.member(fetch.member_id.as_ref())?.current.epoch;
        if sent == current {
            Ok(())
        } else {
            Err(Failure::StaleMemberEpoch { sent, current })
        }
    }

    fn tombstones(&self, records: &mut Vec<CoordinatorRecord>) {
        let mut writer = Writer {
            group_id: &self.id,
            batch: records,
        };
        let ids: BTreeSet<&MemberId> = self
            .stored
            .members
            .keys()
            .chain(self.stored.target.members.keys())
            .collect_set();
        for id in ids {
            writer.remove_member(id);
        }
        writer.remove_group();
    }

    fn timed_out(&mut self, turn: &mut Turn<'_>, member_id: &MemberId, timeout: Timeout) {
        let Some(Member { current, .. }) = self.stored.members.get(member_id) else {
            // The log has refused its join.
            self.soft.reports.remove(member_id);
            return;
        };

        let is_late = match timeout {
            Timeout::Session => true,
            Timeout::Rebalance { epoch } => {
                (current.state, current.epoch) == (MemberState::Unrevoked, epoch)
            }
        };

        if is_late {
            self.remove(turn, member_id);
            turn.notify(Notice::MemberExpired {
                group_id: self.id.clone(),
                member_id: member_id.clone(),
            });
        }
    }
}
