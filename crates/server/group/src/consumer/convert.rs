//! Changes a group with members from classic to consumer and back
//! (`group.consumer.migration.policy`).
//!
//! The first member of the consumer protocol upgrades a group, and the last one to go downgrades
//! it. Either is one batch: the tombstones of the old kind, then the records of the new one.
//! Offsets stay as they are.

use super::{
    Assignment, ConsumerGroup, Event, PROTOCOL_TYPE, State,
    classic_members::{encode_assignment, owned_partitions, subscriber, with_topic_ids},
    heartbeat::{Sender, max_size},
    member::{ClassicProfile, Profile, Progress},
    target::Update,
};
use crate::{
    Cluster, Failure, Generation, GroupType, MemberId, Protocol,
    classic::{ClassicGroup, ClassicMember},
    epochs::INITIAL_EPOCH,
    kind::Members,
    membership::Membership,
    records::{self, MemberMetadata},
    subscription,
    turn::Turn,
};
use base::CollectOrdered;
use bytes::Bytes;
use protocol::consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use std::collections::BTreeSet;
use wire::Text;

/// `direction` is `upgrade` or `downgrade`.
fn allows(cluster: &Cluster, direction: &str) -> bool {
    let policy = &cluster.config().group_consumer_migration_policy;
    [direction, "bidirectional"]
        .iter()
        .any(|allowed| policy.eq_ignore_ascii_case(allowed))
}

impl ConsumerGroup {
    /// Converts a classic group and lets `join` add a member to it. If either fails, the classic
    /// group goes on undisturbed.
    pub(super) fn upgrade<T>(
        turn: &mut Turn<'_>,
        classic: &mut ClassicGroup,
        join: impl FnOnce(&mut Self, &mut Turn<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut group =
            Self::from_classic(turn.cluster, classic).map_err(|reason| Failure::CannotUpgrade {
                group_id: classic.summary().group_id,
                reason,
            })?;
        let joined = turn.all_or_nothing(|turn| {
            turn.out.records.push(records::group_tombstone(&group.id));
            group.write_all(turn);
            group.report(turn, Event::Converted(GroupType::Consumer));
            join(&mut group, turn)
        })?;
        classic.interrupt_waiting(turn);
        group.start(turn);
        Ok(joined)
    }

    fn from_classic(cluster: &Cluster, classic: &ClassicGroup) -> Result<Self, String> {
        let summary = classic.summary();
        if !allows(cluster, "upgrade") {
            let policy = &cluster.config().group_consumer_migration_policy;
            return Err(format!(
                "group.consumer.migration.policy is `{policy}`; stop all members first"
            ));
        }

        if !classic.is_consumer() {
            return Err(format!(
                "they are of type `{}`, not consumers; use another group id",
                summary.protocol_type
            ));
        }

        if summary.members > max_size(cluster) {
            return Err(format!(
                "its {} members are more than group.consumer.max.size",
                summary.members
            ));
        }

        let (Generation(generation), members) = classic.export();
        let mut group = Self::empty(summary.group_id);
        group.target.epoch = generation.max(INITIAL_EPOCH);

        // A round that was under way is replaced by a new target.
        group.epoch = if classic.state() == crate::State::Stable {
            group.target.epoch
        } else {
            group.next_epoch()
        };

        let mut claims = Vec::with_capacity(members.len());
        for ClassicMember { stored, protocols } in members {
            let (subscription, assigned) = read_member(cluster, &stored, &protocols)?;
            claims.push((
                stored.member_id.clone(),
                assigned,
                owned_partitions(cluster, &subscription),
            ));
            let profile = Profile {
                instance_id: stored.instance_id,
                client_id: stored.client_id,
                client_host: stored.client_host,
                rebalance_timeout_ms: stored.rebalance_timeout_ms,
                classic: Some(ClassicProfile::new(stored.session_timeout_ms, protocols)),
                ..subscriber(&subscription)
            };
            group.set_profile(&stored.member_id, profile);
        }

        let mut taken = Assignment::new();
        claims
            .iter_mut()
            .for_each(|(_, assigned, _)| assigned.retain(|partition| taken.insert(*partition)));

        // If the leader has left partitions out, the hash stays 0, and the first heartbeat computes
        // a target.
        let topics = group
            .index
            .topics
            .keys()
            .filter_map(|name| cluster.topic_named(name));

        if topics
            .flat_map(|topic| (0..topic.partition_count).map(|index| (topic.id, index)))
            .all(|it| taken.contains(&it))
        {
            group.metadata_hash = cluster.metadata_hash(group.index.topics.keys());
        }

        for (member_id, mut assigned, owned) in claims {
            // During a cooperative rebalance a member can still own a partition that is assigned to
            // nobody.
            assigned.extend(
                owned
                    .into_iter()
                    .filter(|partition| taken.insert(*partition)),
            );

            let held = assigned
                .iter()
                .map(|partition| (*partition, generation))
                .collect_map();
            let progress = Progress {
                epoch: generation,
                previous_epoch: generation,
                assigned: held,
                ..Progress::default()
            };
            group.set_progress(&member_id, progress);
            group.target.members.insert(member_id, assigned);
        }
        Ok(group)
    }

    fn write_all(&self, turn: &mut Turn<'_>) {
        let records = &mut turn.out.records;
        records.extend(
            self.members
                .iter()
                .map(|(id, member)| self.profile_record(id, Some(&member.profile))),
        );
        records.push(self.group_record(self.epoch, self.metadata_hash));
        records.extend(
            self.target
                .members
                .iter()
                .map(|(id, target)| self.target_record(id, Some(target))),
        );
        records.push(self.target_epoch_record(self.target.epoch, self.target.computed_ms));
        records.extend(
            self.members
                .iter()
                .map(|(id, member)| self.progress_record(id, Some(&member.progress))),
        );
    }

    /// Downgrades the group if only classic members are left without these. Returns whether it has.
    pub(super) fn downgrade_without(
        &self,
        turn: &mut Turn<'_>,
        leaving: &BTreeSet<&MemberId>,
    ) -> bool {
        let classic_leaving = leaving
            .iter()
            .filter(|id| self.members[**id].profile.classic.is_some())
            .count();
        let staying = self.members.len() - leaving.len();
        if self.index.classic_members - classic_leaving < staying
            || !self.may_downgrade(turn, staying)
        {
            return false;
        }

        let members = self
            .members
            .iter()
            .filter(|(member_id, _)| !leaving.contains(member_id));
        let members =
            members.map(|(member_id, member)| (member_id, &member.profile, &member.progress));
        self.downgrade(turn, members, leaving.first().copied())
            .is_some()
    }

    /// Downgrades the group if a classic member takes the place of the last static member of the
    /// consumer protocol. Returns the generation and the protocol of the classic group if it has.
    pub(super) fn downgrade_with(
        &self,
        turn: &mut Turn<'_>,
        update: Update<'_>,
    ) -> Option<(Generation, Text)> {
        let Sender::Successor(former_id, former) = update.sender else {
            return None;
        };
        let is_last = former.profile.classic.is_none()
            && self.index.classic_members + 1 == self.members.len();
        if !is_last || !self.may_downgrade(turn, self.members.len()) {
            return None;
        }

        let others = || {
            self.members
                .iter()
                .filter(|(member_id, _)| *member_id != former_id)
        };

        // Without a rebalance, the assignment must be complete and fit the subscription
        // (KAFKA-19546).
        let is_settled = !update.changes_subscription()
            && self.state() != State::Assigning
            && self.hash_checked_at == Some(turn.cluster.topics_version())
            && others().all(|(_, member)| member.progress.epoch == self.epoch)
            && self.members.iter().all(|(id, member)| {
                self.target.members.get(id) == Some(&member.progress.assignment())
            });

        let members =
            others().map(|(member_id, member)| (member_id, &member.profile, &member.progress));
        let members = members.chain([(update.member_id, update.profile, &former.progress)]);
        self.downgrade(turn, members, (!is_settled).then_some(former_id))
    }

    fn may_downgrade(&self, turn: &Turn<'_>, members: usize) -> bool {
        (1..=turn.config.max_size()).contains(&members) && allows(turn.cluster, "downgrade")
    }

    /// `departed` is the member whose departure calls for a rebalance, if one is needed. Returns
    /// `None`, and does nothing, if the members have no protocol in common.
    fn downgrade<'a>(
        &self,
        turn: &mut Turn<'_>,
        members: impl Iterator<Item = (&'a MemberId, &'a Profile, &'a Progress)>,
        departed: Option<&MemberId>,
    ) -> Option<(Generation, Text)> {
        let mut converted = Vec::new();
        // The group epoch may be ahead of all members. With it, they would lose their partitions
        // before they can commit.
        let mut newest_epoch = None;
        for (member_id, profile, progress) in members {
            converted.push(classic_member(turn.cluster, member_id, profile, progress)?);
            newest_epoch =
                newest_epoch.max(Some(progress.epoch).filter(|epoch| *epoch >= INITIAL_EPOCH));
        }

        let generation = Generation(newest_epoch.unwrap_or(self.epoch));
        let (mut classic, mut record) =
            ClassicGroup::import(turn, &self.id, (PROTOCOL_TYPE, generation), converted)?;
        if let Some(member_id) = departed {
            // The log does not know of a rebalance until it ends. As in any classic group, the
            // departed member stays in the record, so that a coordinator that takes over meanwhile
            // sees it time out and rebalances.
            let timeout_ms = turn
                .cluster
                .settings(&self.id)
                .consumer_session_timeout_ms
                .as_millis();
            record.members.push(MemberMetadata {
                member_id: member_id.clone(),
                session_timeout_ms: i32::try_from(timeout_ms).unwrap_or(i32::MAX),
                subscription: subscription::encode(&ConsumerProtocolSubscription::default(), 0),
                ..MemberMetadata::default()
            });
            classic.prepare_rebalance(
                turn,
                format!("member {member_id} has left, and only classic members remain"),
            );
        }

        self.write_tombstones(&mut turn.out.records);
        turn.out
            .records
            .push(records::group_metadata(&self.id, &record));
        *turn.staged = Some((self.id.clone(), Membership::Classic(classic)));
        self.report(turn, Event::Converted(GroupType::Classic));
        Some((generation, record.protocol.unwrap_or_default()))
    }
}

/// Returns the subscription and the assignment of a member of a classic group.
fn read_member(
    cluster: &Cluster,
    stored: &MemberMetadata,
    protocols: &[Protocol],
) -> Result<(ConsumerProtocolSubscription, Assignment), String> {
    let member_id = &stored.member_id;
    let unreadable =
        |what| format!("the {what} of member `{member_id}` cannot be read; stop all members first");

    // No protocol is chosen before the first round ends.
    let metadata = Some(&stored.subscription).filter(|metadata| !metadata.is_empty());
    let metadata = metadata.or_else(|| Some(&protocols.first()?.metadata));
    let subscription = metadata.and_then(|metadata| subscription::decode(metadata).ok());
    let subscription = subscription.ok_or_else(|| unreadable("subscription"))?;
    if stored.assignment.is_empty() {
        return Ok((subscription, Assignment::new()));
    }

    let assignment: ConsumerProtocolAssignment =
        subscription::decode(&stored.assignment).map_err(|_| unreadable("assignment"))?;
    if assignment.user_data.is_some_and(|data| !data.is_empty()) {
        return Err(format!(
            "the assignment of member `{member_id}` has user data of a custom assignor, which \
             would be lost; change to a built-in assignor, or stop all members first"
        ));
    }

    let topics = assignment
        .assigned_partitions
        .iter()
        .map(|topic| (&topic.topic, &topic.partitions));
    Ok((subscription, with_topic_ids(cluster, topics)))
}

fn classic_member(
    cluster: &Cluster,
    member_id: &MemberId,
    profile: &Profile,
    progress: &Progress,
) -> Option<ClassicMember> {
    let classic = profile.classic.as_ref()?;
    let stored = MemberMetadata {
        member_id: member_id.clone(),
        instance_id: profile.instance_id.clone(),
        client_id: profile.client_id.clone(),
        client_host: profile.client_host.clone(),
        rebalance_timeout_ms: profile.rebalance_timeout_ms,
        session_timeout_ms: classic.session_timeout_ms,
        subscription: Bytes::new(),
        assignment: encode_assignment(
            cluster,
            progress.assigned.keys(),
            classic.protocols.first()?,
        ),
    };
    Some(ClassicMember {
        stored,
        protocols: classic.protocols.clone(),
    })
}
