//! A consumer in a classic group. Decides which partitions it has, and when it is ready to join.
//!
//! `group::classic` decides about the membership itself. With an eager assignor, a consumer gives
//! up all partitions before it joins. With a cooperative one, it keeps them. After the round, it
//! gives up those that go to others, and joins again so that they get them (KIP-429). It joins only
//! after it has carried out all changes.
//!
//! The leader assigns partitions for all members, and watches their topics.
use super::{Change, Identity, NextStep, Ownership, Partitions, Polls};
use crate::{
    Backoff, Error,
    group::{
        Leave,
        classic::{self as group, JoinParameters},
    },
};
use base::CollectOrdered;
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

pub(in crate::consumer) use crate::group::classic::Round;

#[derive(Clone, Debug)]
pub(in crate::consumer) struct Settings {
    pub(in crate::consumer) heartbeat_interval: Duration,
    /// Longest time between two polls. In a rebalance, the others wait for this member as long.
    pub(in crate::consumer) max_poll_interval: Duration,
    pub(in crate::consumer) instance_id: Option<String>,
    /// Whether members keep their partitions during a rebalance, with every assignor that the group
    /// can choose.
    pub(in crate::consumer) is_cooperative: bool,
    pub(in crate::consumer) backoff: Backoff,
}

/// The number of partitions of each topic when the leader assigned them.
pub(in crate::consumer) type PartitionCounts = BTreeMap<Arc<str>, usize>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::consumer) struct Join {
    pub(in crate::consumer) joining: JoinParameters,
    pub(in crate::consumer) topics: BTreeSet<Arc<str>>,
    pub(in crate::consumer) owned: Partitions,
    /// What this member had after the last round, and the generation of that round. An eager member
    /// has given it up since.
    pub(in crate::consumer) before: (Partitions, i32),
}

pub(in crate::consumer) type MemberRequest = group::MemberRequest<Join>;

#[derive(Clone, Debug)]
pub(in crate::consumer) enum MemberResponse {
    Joined(Round),
    /// The id with which to join.
    MemberId(String),
    Assigned {
        assignments: Vec<(String, Bytes)>,
        watched: PartitionCounts,
    },
    Synced(Partitions),
    Alive,
    Left,
}

#[derive(Debug)]
pub(in crate::consumer) struct Classic {
    settings: Settings,
    member: group::Classic,
    /// Whether the member leaves, or has left, because the consumer has not polled for too long.
    is_expired: bool,
    topics: BTreeSet<Arc<str>>,
    /// The topics with which this member has joined.
    joined_with: BTreeSet<Arc<str>>,
    ownership: Ownership,
    before: (Partitions, i32),
    watched: Option<PartitionCounts>,
    polls: Polls,
}

impl Classic {
    pub(in crate::consumer) fn new(settings: Settings, now: Instant) -> Self {
        let of_group = group::Settings {
            heartbeat_interval: settings.heartbeat_interval,
            instance_id: settings.instance_id.clone(),
            backoff: settings.backoff,
        };
        let member = group::Classic::new(of_group, now);
        Self {
            polls: Polls {
                last: now,
                longest: settings.max_poll_interval,
            },
            settings,
            before: (Partitions::new(), member.identity().generation),
            member,
            is_expired: false,
            topics: BTreeSet::new(),
            joined_with: BTreeSet::new(),
            ownership: Ownership::default(),
            watched: None,
        }
    }

    /// Reads these topics from now on.
    pub(super) fn subscribe(&mut self, topics: BTreeSet<Arc<str>>) {
        let is_news = self.topics != topics;
        self.topics = topics;
        if !self.is_expired {
            self.member.enter();
        }
        if is_news {
            self.member.rejoin("the subscription changed");
        }
    }

    pub(super) fn rejoin(&mut self, reason: &'static str) {
        self.member.rejoin(reason);
    }

    /// Leaves the group. The consumer has given up its partitions before.
    pub(super) fn leave(&mut self, choice: Option<Leave>) {
        self.is_expired = false;
        self.member.leave(choice);
        self.ownership = Ownership {
            done: self.ownership.done + 1,
            ..Ownership::default()
        };
        self.watched = None;
    }

    /// See [`group::Classic::expect_no_id`].
    pub(in crate::consumer) fn expect_no_id(&mut self) {
        self.member.expect_no_id();
    }

    pub(super) fn polled(&mut self, at: Instant) {
        self.polls.last = self.polls.last.max(at);
    }

    /// Takes over the number of partitions of each topic, for the leader of the group. `None` is no
    /// news of a topic.
    pub(in crate::consumer) fn topics_are(&mut self, count: impl Fn(&str) -> Option<usize>) {
        let has_changed = |watched: &PartitionCounts| {
            watched
                .iter()
                .any(|(topic, known)| count(topic).is_some_and(|count| count != *known))
        };
        if self.member.is_stable() && self.watched.as_ref().is_some_and(has_changed) {
            self.rejoin("the partitions of a topic changed");
        }
    }

    /// Returns the topics that the leader watches.
    pub(in crate::consumer) fn watched(&self) -> impl Iterator<Item = &Arc<str>> {
        self.watched.iter().flat_map(BTreeMap::keys)
    }

    pub(super) fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    pub(super) fn identity(&self) -> Identity {
        self.member.identity()
    }

    pub(super) fn is_stable(&self) -> bool {
        self.member.is_stable()
    }

    pub(super) fn in_flight_request(&self) -> Option<u64> {
        self.member.in_flight_request()
    }

    pub(super) fn joined(&self) -> &Identity {
        self.member.joined()
    }

    pub(super) fn waits_for_poll(&self) -> bool {
        self.is_expired && self.member.is_away()
    }

    pub(super) fn has_left(&self) -> bool {
        !self.is_expired && self.member.is_away()
    }

    pub(super) fn complete_change(&mut self, number: u64) {
        self.ownership.complete_change(number);
    }

    pub(super) fn next(&mut self, now: Instant) -> Option<MemberRequest> {
        if self.waits_for_poll() && !self.polls.is_stuck(now) {
            self.is_expired = false;
            self.member.enter();
        }

        if self.member.is_in() && self.polls.is_stuck(now) {
            self.polls.warn();
            self.lose();
            self.member.leave(None);
            self.is_expired = true;
        }

        if self.member.wants_to_join()
            && self.ownership.is_settled()
            && self.member.can_request(now)
        {
            let revoked = self.before_joining();
            if revoked.is_empty() {
                return Some(MemberRequest::Join(self.join()));
            }
            self.ownership.push(Change::Revoke(revoked));
        }
        self.member.next(now)
    }

    fn join(&mut self) -> Join {
        self.joined_with.clone_from(&self.topics);
        self.watched = None;
        Join {
            joining: self.member.join(),
            topics: self.topics.clone(),
            owned: self.ownership.owned().clone(),
            before: self.before.clone(),
        }
    }

    /// Returns the partitions to give up before joining: all with an eager assignor, and otherwise
    /// those of topics that are no longer read.
    fn before_joining(&self) -> Partitions {
        let owned = self.ownership.owned().iter();
        owned
            .filter(|at| !self.settings.is_cooperative || !self.topics.contains(&at.topic))
            .cloned()
            .collect_set()
    }

    /// Gives up all partitions, because others may already have them.
    fn lose(&mut self) {
        self.ownership.lose();
        self.watched = None;
    }

    /// Returns when to call [`Classic::next`] again, after it has returned nothing at `now`.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let expires_at = self.member.is_in().then(|| self.polls.expires_at());
        self.member.wake_at(now).into_iter().chain(expires_at).min()
    }

    pub(super) fn on_response(
        &mut self,
        now: Instant,
        number: u64,
        requested: &MemberRequest,
        response: Result<MemberResponse, Error>,
    ) -> NextStep {
        if let MemberRequest::Leave(_) = requested {
            self.member.has_left();
            return NextStep::Nothing;
        }

        // Otherwise the response belongs to the time before the member left or expired.
        if !self.member.is_awaited(number) {
            return NextStep::Nothing;
        }

        match response {
            Ok(MemberResponse::MemberId(member_id)) => self.member.is_named(member_id),
            Ok(MemberResponse::Joined(round)) => self.member.has_joined(round),
            Ok(MemberResponse::Assigned {
                assignments,
                watched,
            }) => {
                self.watched = Some(watched);
                self.member.has_assigned(assignments);
            }
            Ok(MemberResponse::Synced(target)) => self.synced(now, target),
            Ok(MemberResponse::Alive | MemberResponse::Left) => self.member.is_alive(),
            Err(error) => {
                let then = self.member.failed(now, requested, error);
                if let NextStep::FellOut | NextStep::Failed(_) = then {
                    self.lose();
                }
                // The consumer learns it from the change of its partitions.
                return if let NextStep::FellOut = then {
                    NextStep::Nothing
                } else {
                    then
                };
            }
        }
        NextStep::Nothing
    }

    fn synced(&mut self, now: Instant, target: Partitions) {
        self.member.has_synced(now);
        let owned = self.ownership.owned();
        let revoked: Partitions = owned.difference(&target).cloned().collect_set();
        let added: Partitions = target.difference(owned).cloned().collect_set();
        if !revoked.is_empty() {
            // Others get these partitions in the next round.
            self.rejoin("partitions were given up");
        }
        self.ownership.push(Change::Revoke(revoked));
        self.ownership.push(Change::Assign(added));
        self.before = (target, self.member.identity().generation);
        if self.topics != self.joined_with {
            self.rejoin("the subscription changed");
        }
    }
}

#[cfg(test)]
mod tests;
