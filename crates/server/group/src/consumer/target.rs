//! When the group epoch rises, and when a new target assignment is computed.

use super::{
    Assignment, ConsumerGroup, Event,
    assign::{Assignor, Problem, Subscriber},
    heartbeat::Sender,
    member::{Profile, Subscription},
};
use crate::{Cluster, Effect, MemberId, turn::Turn};
use base::CollectOrdered;
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};
use wire::Text;

/// A member as a request leaves it. The group does not show that before the records of the turn are
/// replayed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Update<'a> {
    pub(super) member_id: &'a MemberId,
    pub(super) sender: Sender<'a>,
    pub(super) profile: &'a Profile,
}

impl<'a> Update<'a> {
    /// The id under which the group has the member so far.
    pub(super) fn stored_id(self) -> &'a MemberId {
        match self.sender {
            Sender::Successor(former_id, _) => former_id,
            Sender::New | Sender::Known(_) => self.member_id,
        }
    }

    pub(super) fn changes_subscription(self) -> bool {
        let subscription = &self.profile.subscription;
        match self.sender.member() {
            Some(member) => member.profile.subscription != *subscription,
            None => !subscription.topics.is_empty() || subscription.pattern.is_some(),
        }
    }
}

/// The target of one member at the end of a turn.
#[derive(Debug)]
pub(super) struct MemberTarget<'a> {
    pub(super) epoch: i32,
    pub(super) assignment: Cow<'a, Assignment>,
}

impl ConsumerGroup {
    /// Notes that a change of the cluster's topics does not concern this group, so that the next
    /// heartbeats need not look.
    pub(super) fn check_metadata_hash(&mut self, turn: &Turn<'_>) {
        if self.may_have_changed_topics(turn.cluster) {
            let subscriptions = self
                .index
                .patterns
                .keys()
                .flat_map(|pattern| self.topics_matching(pattern));
            let names: BTreeSet<&Text> =
                self.index.topics.keys().chain(subscriptions).collect_set();
            if turn.cluster.metadata_hash(names) == self.metadata_hash {
                self.hash_checked_at = Some(turn.cluster.topics_version());
            }
        }
    }

    /// A target that is awaited anyway will be computed from the newest topics.
    fn may_have_changed_topics(&self, cluster: &Cluster) -> bool {
        self.epoch <= self.target.epoch && self.hash_checked_at != Some(cluster.topics_version())
    }

    /// Whether the update calls for a new target.
    pub(super) fn needs_new_epoch(&self, turn: &Turn<'_>, update: Update<'_>) -> bool {
        let before = update.sender.member().map(|member| &member.profile);
        let after = update.profile;
        let changes_topics = || match before {
            Some(before) => before.subscription.topics != after.subscription.topics,
            None => !after.subscription.topics.is_empty(),
        };

        // The epoch rises anyway once a new pattern is matched.
        let awaits_matches = || {
            after
                .subscription
                .pattern
                .as_ref()
                .is_some_and(|it| !self.matches.contains_key(it))
        };

        let changes_assignor =
            || self.assignor(turn.cluster, Some(update)) != self.assignor(turn.cluster, None);
        (update.changes_subscription() && (changes_topics() || !awaits_matches()))
            || (before.and_then(|before| before.assignor.as_ref()) != after.assignor.as_ref()
                && changes_assignor())
    }

    /// Raises the group epoch if `has_changed` or if topics have, and computes a new target if one
    /// is due. Call [`Self::check_metadata_hash`] first.
    pub(super) fn advance(
        &self,
        turn: &mut Turn<'_>,
        update: Update<'_>,
        has_changed: bool,
    ) -> MemberTarget<'_> {
        let has_changed = has_changed || self.may_have_changed_topics(turn.cluster);
        let epoch = if has_changed {
            self.next_epoch()
        } else {
            self.epoch
        };
        let interval = turn
            .cluster
            .settings(&self.id)
            .consumer_assignment_interval_ms;

        if self.target.is_due(epoch, turn.now.unix_ms, interval) {
            return MemberTarget {
                epoch,
                assignment: Cow::Owned(self.write_target(turn, update, epoch)),
            };
        }

        if has_changed {
            turn.out
                .records
                .push(self.group_record(epoch, self.metadata_hash));
        }

        let assignment = self
            .target
            .members
            .get(update.stored_id())
            .map(Cow::Borrowed)
            .unwrap_or_default();
        MemberTarget {
            epoch: self.target.epoch,
            assignment,
        }
    }

    pub(super) fn next_epoch(&self) -> i32 {
        self.epoch.max(self.target.epoch).saturating_add(1)
    }

    /// The assignor that most members prefer; of equals, the first that the broker offers.
    pub(super) fn assignor(&self, cluster: &Cluster, update: Option<Update<'_>>) -> Assignor {
        let votes = |assignor: &Assignor| {
            let vote =
                |profile: Option<&Profile>| {
                    usize::from(profile.is_some_and(|profile| {
                        profile.assignor.as_deref() == Some(assignor.name())
                    }))
                };
            let before = update
                .and_then(|update| update.sender.member())
                .map(|member| &member.profile);
            self.index.assignors.get(assignor.name()) + vote(update.map(|update| update.profile))
                - vote(before)
        };
        Assignor::offered(cluster)
            .into_iter()
            .rev()
            .max_by_key(votes)
            .expect("an assignor is always offered")
    }

    /// Writes the targets that differ from the last ones. Returns that of the updated member.
    fn write_target(&self, turn: &mut Turn<'_>, update: Update<'_>, epoch: i32) -> Assignment {
        let others = self
            .members
            .iter()
            .filter(|(member_id, _)| *member_id != update.stored_id());
        let others = others.map(|(member_id, member)| (member_id, &member.profile, member_id));
        let members = others.chain([(update.member_id, update.profile, update.stored_id())]);

        let mut problem = Problem::default();
        let mut classes: BTreeMap<&Subscription, usize> = BTreeMap::new();
        let mut names = BTreeSet::new();
        for (member_id, profile, stored_id) in members {
            let class = *classes.entry(&profile.subscription).or_insert_with(|| {
                let topics = self
                    .topics_of(&profile.subscription)
                    .inspect(|name| _ = names.insert(*name));
                let topics = topics.filter_map(|name| turn.cluster.topic_named(name));
                problem.add_class(topics.map(|topic| (topic.id, topic.partition_count)))
            });
            let instance_id = profile.instance_id.as_ref();
            let previous = self.target.members.get(stored_id);
            problem.add_member(Subscriber {
                member_id,
                instance_id,
                class,
                previous,
            });
        }

        let metadata_hash = turn.cluster.metadata_hash(names);
        if (epoch, metadata_hash) != (self.epoch, self.metadata_hash) {
            turn.out
                .records
                .push(self.group_record(epoch, metadata_hash));
        }
        let assignor = self.assignor(turn.cluster, Some(update));
        let mut own = Assignment::new();
        let mut members = 0;
        for (subscriber, target) in problem.solve(assignor) {
            if subscriber.previous != Some(&target) {
                turn.out
                    .records
                    .push(self.target_record(subscriber.member_id, Some(&target)));
            }
            if subscriber.member_id == update.member_id {
                own = target;
            }
            members += 1;
        }
        let orphans = self
            .targets_without_member()
            .filter(|member_id| *member_id != update.member_id);
        turn.out
            .records
            .extend(orphans.map(|member_id| self.target_record(member_id, None)));
        turn.out
            .records
            .push(self.target_epoch_record(epoch, turn.now.unix_ms));
        self.report(turn, Event::Rebalanced { epoch, members });
        own
    }

    /// The names that a member subscribes to, some of them twice.
    fn topics_of<'a>(&'a self, subscription: &'a Subscription) -> impl Iterator<Item = &'a Text> {
        let matching = subscription
            .pattern
            .iter()
            .flat_map(|pattern| self.topics_matching(pattern));
        subscription.topics.iter().chain(matching)
    }

    fn topics_matching(&self, pattern: &Text) -> impl Iterator<Item = &Text> + use<'_> {
        self.matches
            .get(pattern)
            .into_iter()
            .flat_map(|matches| &matches.topics)
    }

    pub(super) fn report(&self, turn: &mut Turn<'_>, event: Event) {
        turn.out
            .effects
            .push(Effect::ConsumerEvent(self.id.clone(), event));
    }
}
