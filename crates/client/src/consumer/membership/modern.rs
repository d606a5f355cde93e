//! A member of a group with the protocol `consumer`. It sends only heartbeats, and the broker
//! assigns the partitions.
//!
//! ```text
//!   joining ──► stable ⟲ heartbeats; an assignment is reconciled: revoke, take, acknowledge ──► leaving ──► left
//!      ▲          │
//!      └─ fenced: others may have its partitions
//! ```
//!
//! A heartbeat has all fields when the member joins, or if the last one may not have arrived.
//! Otherwise it has only changes. The member reports when it has given up a partition, and only
//! then another one gets it. So a new assignment waits until the last one was carried out.
//!
//! Topics have ids here. A partition of a topic without a known name does not count as assigned
//! until [`Modern::learn`] gets the name.
//!
//! `group::heartbeat` has the epochs, fencing and leaving.
//!
//! Sources: KIP-848, KIP-1082 (members choose their ids).
use super::{Change, Identity, Leave, NextStep, Ownership, Partitions, Polls, Subscription};
use crate::{
    Backoff, Error, TopicPartition,
    group::heartbeat::{Heartbeats, LEAVE_EPOCH, Outcome, Phase, Response, STATIC_LEAVE_EPOCH},
};
use base::{CollectOrdered, TopicId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

#[derive(Clone, Debug)]
pub(in crate::consumer) struct Settings {
    pub(in crate::consumer) max_poll_interval: Duration,
    pub(in crate::consumer) instance_id: Option<String>,
    pub(in crate::consumer) backoff: Backoff,
}

/// Partitions by topic id.
pub(in crate::consumer) type ById = BTreeMap<TopicId, BTreeSet<i32>>;

/// A request to the coordinator. `None` means no change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::consumer) struct Heartbeat {
    pub(in crate::consumer) member_id: String,
    pub(in crate::consumer) epoch: i32,
    pub(in crate::consumer) subscription: Option<Subscription>,
    pub(in crate::consumer) owned: Option<ById>,
}

/// The coordinator's response. An assignment of `None` means no change.
pub(in crate::consumer) type HeartbeatReply = Response<Option<ById>>;

#[derive(Debug)]
pub(in crate::consumer) struct Modern {
    settings: Settings,
    heartbeats: Heartbeats,
    member_id: String,
    joined: Identity,
    subscription: Subscription,
    /// The subscription and partitions that the coordinator knows.
    reported: Option<(Subscription, ById)>,
    /// Whether an assignment has arrived since the last report of owned partitions. The coordinator
    /// waits for a report even if nothing has changed.
    owes_report: bool,
    target: ById,
    names: BTreeMap<TopicId, Arc<str>>,
    ownership: Ownership,
    polls: Polls,
    /// Whether the member leaves, or has left, because the consumer has not polled for too long.
    is_expired: bool,
}

impl Modern {
    pub(in crate::consumer) fn new(settings: Settings, member_id: String, now: Instant) -> Self {
        Self {
            polls: Polls {
                last: now,
                longest: settings.max_poll_interval,
            },
            heartbeats: Heartbeats::new(settings.backoff),
            settings,
            member_id,
            joined: Identity::default(),
            subscription: Subscription::Nothing,
            reported: None,
            owes_report: false,
            target: ById::new(),
            names: BTreeMap::new(),
            ownership: Ownership::default(),
            is_expired: false,
        }
    }

    pub(super) fn subscribe(&mut self, subscription: Subscription) {
        self.subscription = subscription;
        if self.has_left() {
            self.join();
        }
    }

    fn join(&mut self) {
        self.heartbeats.join();
        (self.reported, self.is_expired) = (None, false);
        self.target.clear();
    }

    /// Leaves the group. The consumer has given up its partitions before.
    pub(super) fn leave(&mut self, choice: Option<Leave>) {
        self.subscription = Subscription::Nothing;
        if self.heartbeats.phase() == Phase::Leaving && !self.is_expired {
            return;
        }
        self.is_expired = false;
        self.begin_leaving(choice);
        self.ownership = Ownership {
            done: self.ownership.done + 1,
            ..Ownership::default()
        };
    }

    fn begin_leaving(&mut self, choice: Option<Leave>) {
        match (choice, self.settings.instance_id.is_some()) {
            (Some(Leave::Yes), _) | (None, false) => self.heartbeats.leave(LEAVE_EPOCH),
            (Some(Leave::No) | None, true) => self.heartbeats.leave(STATIC_LEAVE_EPOCH),
            // Only a static member can say that it will come back.
            (Some(Leave::No), false) => self.heartbeats.stop(),
        }
        self.target.clear();
    }

    pub(super) fn polled(&mut self, at: Instant) {
        self.polls.last = self.polls.last.max(at);
    }

    /// Takes over the names of topics.
    pub(in crate::consumer) fn learn(
        &mut self,
        names: impl IntoIterator<Item = (TopicId, Arc<str>)>,
    ) {
        self.names.extend(names);
        let is_wanted = |id: &TopicId| self.target.contains_key(id);
        let owned: BTreeSet<Arc<str>> = self
            .ownership
            .owned()
            .iter()
            .map(|at| at.topic.clone())
            .collect_set();
        self.names
            .retain(|id, name| is_wanted(id) || owned.contains(name));
        self.reconcile();
    }

    /// Returns the ids of assigned topics whose names are not known yet.
    pub(in crate::consumer) fn nameless(&self) -> impl Iterator<Item = TopicId> {
        self.target
            .keys()
            .copied()
            .filter(|id| !self.names.contains_key(id))
    }

    pub(super) fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    pub(super) fn identity(&self) -> Identity {
        Identity {
            generation: self.heartbeats.generation(),
            member_id: self.member_id.clone(),
        }
    }

    pub(super) fn is_stable(&self) -> bool {
        self.heartbeats.phase() == Phase::Stable
    }

    pub(super) fn in_flight_request(&self) -> Option<u64> {
        self.heartbeats.in_flight()
    }

    pub(super) fn joined(&self) -> &Identity {
        &self.joined
    }

    pub(super) fn waits_for_poll(&self) -> bool {
        self.is_expired && self.heartbeats.phase() == Phase::Outside
    }

    pub(super) fn has_left(&self) -> bool {
        !self.is_expired && self.heartbeats.phase() == Phase::Outside
    }

    pub(super) fn complete_change(&mut self, number: u64) {
        self.ownership.complete_change(number);
        self.reconcile();
    }

    /// Begins the next change towards the assignment, if no other one is in progress.
    fn reconcile(&mut self) {
        if !self.is_stable() || !self.ownership.is_settled() {
            return;
        }
        let named = self
            .target
            .iter()
            .filter_map(|(id, partitions)| Some((self.names.get(id)?, partitions)));
        let target: Partitions = named
            .flat_map(|(topic, partitions)| {
                partitions.iter().map(|&partition| TopicPartition {
                    topic: topic.clone(),
                    partition,
                })
            })
            .collect_set();

        let owned = self.ownership.owned();
        let revoked: Partitions = owned.difference(&target).cloned().collect_set();
        let added: Partitions = target.difference(owned).cloned().collect_set();
        if !revoked.is_empty() || !added.is_empty() {
            self.ownership.push(Change::Revoke(revoked));
            self.ownership.push(Change::Assign(added));
        }
    }

    fn owned_by_id(&self) -> ById {
        let mut ids: BTreeMap<&Arc<str>, TopicId> = self
            .names
            .iter()
            .map(|(id, name)| (name, *id))
            .collect_map();

        // A topic that was deleted and created again has two ids for a while. Use the one that is
        // assigned.
        let assigned = self
            .target
            .keys()
            .filter_map(|id| Some((self.names.get(id)?, *id)));
        ids.extend(assigned);

        let mut owned = ById::new();
        for at in self.ownership.owned() {
            if let Some(id) = ids.get(&at.topic) {
                owned.entry(*id).or_default().insert(at.partition);
            }
        }
        owned
    }

    pub(super) fn next(&mut self, now: Instant) -> Option<Heartbeat> {
        if self.waits_for_poll() && !self.polls.is_stuck(now) {
            self.join();
        }
        if self.needs_polls() && self.polls.is_stuck(now) {
            self.expire();
        }
        if !self.heartbeats.can_send(now) {
            return None;
        }

        let (subscription, owned) = match self.heartbeats.phase() {
            // A member first gives up what it had before it joins again.
            Phase::Joining if !self.ownership.is_settled() => return None,
            Phase::Leaving | Phase::Outside => (None, None),
            Phase::Joining => {
                self.reported = Some((self.subscription.clone(), ById::new()));
                (Some(self.subscription.clone()), Some(ById::new()))
            }
            Phase::Stable => {
                let owned = self.owned_by_id();
                let (subscription, reported_owned) = match &self.reported {
                    None => (Some(self.subscription.clone()), None),
                    Some((reported, had)) => (
                        (*reported != self.subscription).then(|| self.subscription.clone()),
                        Some(had),
                    ),
                };

                // Report the partitions only when no change is in progress.
                let is_due =
                    |had: &ById| self.ownership.is_settled() && (self.owes_report || *had != owned);
                let is_news = reported_owned.is_none_or(is_due);
                if subscription.is_none() && !is_news && !self.heartbeats.is_due(now) {
                    return None;
                }

                let had = reported_owned.cloned().unwrap_or_default();
                let says = if is_news { owned } else { had };
                self.reported = Some((self.subscription.clone(), says.clone()));
                self.owes_report &= !is_news;
                (subscription, is_news.then_some(says))
            }
        };
        Some(Heartbeat {
            member_id: self.member_id.clone(),
            epoch: self.heartbeats.send(),
            subscription,
            owned,
        })
    }

    /// Whether the member leaves if the consumer does not poll.
    fn needs_polls(&self) -> bool {
        matches!(self.heartbeats.phase(), Phase::Joining | Phase::Stable)
    }

    fn expire(&mut self) {
        self.polls.warn();
        self.is_expired = true;
        self.ownership.lose();
        self.begin_leaving(None);
    }

    /// Returns when to call [`Modern::next`] again, after it has returned nothing at `now`.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let expires_at = self.needs_polls().then(|| self.polls.expires_at());
        self.heartbeats
            .wake_at(now)
            .into_iter()
            .chain(expires_at)
            .min()
    }

    pub(super) fn on_response(
        &mut self,
        now: Instant,
        number: u64,
        response: Result<HeartbeatReply, Error>,
    ) -> NextStep {
        match self.heartbeats.receive(now, number, response) {
            Outcome::Accepted(assignment) => {
                self.joined = self.identity();
                if let Some(target) = assignment {
                    self.target = target;
                    self.owes_report = true;
                }
                self.reconcile();
            }
            // The consumer has subscribed again meanwhile.
            Outcome::Left if !self.is_expired && self.subscription != Subscription::Nothing => {
                self.join();
            }
            Outcome::Left | Outcome::Stale => {}
            Outcome::Fenced => {
                self.ownership.lose();
                self.join();
            }
            Outcome::Retry(then) => {
                self.reported = None;
                return then;
            }
            Outcome::Failed(error) => {
                self.ownership.lose();
                self.target.clear();
                return NextStep::Failed(error);
            }
        }
        NextStep::Nothing
    }
}

#[cfg(test)]
mod tests;
