//! Moves one member towards its target assignment, without ever giving it a partition that another
//! one holds.

use super::{
    Assignment, ConsumerGroup, TopicPartition,
    heartbeat::Sender,
    member::{HeldPartitions, MemberState, Progress, Subscription},
    target::{MemberTarget, Update},
};
use crate::{
    Cluster,
    epochs::{JOIN_EPOCH, STATIC_LEAVE_EPOCH},
    turn::Turn,
};
use base::TopicId;
use std::borrow::Cow;

/// What a join or a heartbeat does to a member's assignment.
#[derive(Debug)]
pub(super) struct Step<'a> {
    pub(super) before: Cow<'a, Progress>,
    /// `None` if nothing changes.
    pub(super) after: Option<Progress>,
}

impl ConsumerGroup {
    /// Writes what has changed: the member, the group epoch, the target, and the member's
    /// assignment. `owned` is what the member says that it owns, if it says so.
    pub(super) fn update_member<'a>(
        &self,
        turn: &mut Turn<'_>,
        update: Update<'a>,
        owned: Option<&Assignment>,
    ) -> Step<'a> {
        let before = self.write_profile(turn, update);
        let target = self.advance(turn, update, self.needs_new_epoch(turn, update));
        let mut after = self.reconcile(turn.cluster, update, &before, &target, owned);
        if matches!(before, Cow::Owned(_)) && after.is_none() {
            after = Some(before.clone().into_owned());
        }

        if let Some(after) = &after {
            turn.out
                .records
                .push(self.progress_record(update.member_id, Some(after)));
            // A timeout is checked against the member's state when it is due, so none has to be
            // cancelled.
            if after.state == MemberState::Unrevoked && update.profile.classic.is_none() {
                let timeout = update.profile.rebalance_timeout();
                turn.start_rebalance_timeout(&self.id, update.member_id, after.epoch, timeout);
            }
        }
        Step { before, after }
    }

    /// Returns where the member stands. That is borrowed if the log has it already.
    fn write_profile<'a>(&self, turn: &mut Turn<'_>, update: Update<'a>) -> Cow<'a, Progress> {
        let records = &mut turn.out.records;
        let before = update.sender.member();
        if let Sender::Successor(former_id, _) = update.sender {
            records.extend(self.member_tombstones(former_id));
        }
        if !matches!(update.sender, Sender::Known(member) if member.profile == *update.profile) {
            records.push(self.profile_record(update.member_id, Some(update.profile)));
        }

        if let Some(pattern) =
            before.and_then(|member| member.profile.subscription.pattern.as_ref())
            && update.profile.subscription.pattern.as_ref() != Some(pattern)
            && self.index.patterns.get(pattern) == 1
            && self.matches.contains_key(pattern)
        {
            records.push(self.matches_tombstone(pattern));
        }

        match update.sender {
            Sender::New => Cow::Owned(Progress::default()),
            Sender::Known(member) if member.progress.epoch != STATIC_LEAVE_EPOCH => {
                Cow::Borrowed(&member.progress)
            }
            Sender::Known(member) => Cow::Owned(member.progress.restarted(JOIN_EPOCH)),
            Sender::Successor(former_id, member) => {
                if let Some(target) = self.target.members.get(former_id) {
                    records.push(self.target_record(update.member_id, Some(target)));
                }
                Cow::Owned(member.progress.restarted(JOIN_EPOCH))
            }
        }
    }

    /// Returns the member's next state, or `None` if it stays as it is.
    fn reconcile(
        &self,
        cluster: &Cluster,
        update: Update<'_>,
        before: &Progress,
        target: &MemberTarget<'_>,
        owned: Option<&Assignment>,
    ) -> Option<Progress> {
        // A heartbeat without owned partitions confirms nothing.
        let owns_any = |held: &HeldPartitions| {
            !held.is_empty()
                && owned
                    .is_none_or(|owned| owned.iter().any(|partition| held.contains_key(partition)))
        };
        let is_revoking = owns_any(&before.revoking);
        let is_done = before.state == MemberState::Stable && before.epoch == target.epoch;
        if (is_revoking || is_done) && !update.changes_subscription() {
            return None;
        }

        // The target may be older than the subscription.
        let is_wanted = |partition: &TopicPartition| {
            self.subscribes(cluster, &update.profile.subscription, partition.0)
        };
        let keeps = |partition: &TopicPartition| {
            is_wanted(partition) && (is_revoking || target.assignment.contains(partition))
        };
        let (mut assigned, mut revoking): (HeldPartitions, HeldPartitions) = before
            .assigned
            .iter()
            .partition(|(partition, _)| keeps(partition));
        if is_revoking {
            revoking.extend(&before.revoking);
        }

        let (epoch, state) = if owns_any(&revoking) {
            (before.epoch, MemberState::Unrevoked)
        } else {
            revoking.clear();
            let mut state = MemberState::Stable;
            for partition in target
                .assignment
                .iter()
                .filter(|partition| is_wanted(partition))
            {
                if self.is_free_for(before, *partition) {
                    assigned.entry(*partition).or_insert(target.epoch);
                } else {
                    state = MemberState::Unreleased;
                }
            }
            (target.epoch, state)
        };

        let is_same = (epoch, state, &assigned, &revoking)
            == (
                before.epoch,
                before.state,
                &before.assigned,
                &before.revoking,
            );
        (!is_same).then_some(Progress {
            epoch,
            previous_epoch: before.epoch,
            state,
            assigned,
            revoking,
        })
    }

    /// Whether no other member holds the partition.
    pub(super) fn is_free_for(&self, member: &Progress, partition: TopicPartition) -> bool {
        member.held_since(partition).is_some() || self.index.holders.get(&partition) == 0
    }

    /// A pattern matches nothing until the topics have been searched.
    fn subscribes(
        &self,
        cluster: &Cluster,
        subscription: &Subscription,
        topic_id: TopicId,
    ) -> bool {
        let matches = subscription
            .pattern
            .as_ref()
            .and_then(|pattern| self.matches.get(pattern));
        cluster.topic(topic_id).is_some_and(|topic| {
            subscription.topics.contains(&topic.name)
                || matches.is_some_and(|matches| matches.topics.contains(&topic.name))
        })
    }
}
