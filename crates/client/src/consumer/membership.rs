//! Membership in a consumer group: which partitions this consumer has, and which requests it sends
//! to the coordinator.
//!
//! Each of the two protocols has a state machine: [`classic`] and [`modern`]. Both have at most one
//! request in progress. Both describe changes of partitions as a [`Change`], which the consumer
//! carries out while it polls. So a program keeps its partitions between two polls, and can still
//! commit what it has read.
//!
//! A consumer that does not poll for `max.poll.interval.ms` leaves the group, so that others get
//! its partitions. It joins again with its next poll.
//!
//! `member` has the clock and the connections, and finds the names of topics whose id is known.
pub(super) mod classic;
pub(super) mod modern;

pub(super) use crate::group::{Identity, NextStep};
use crate::{Error, TopicPartition, group::Leave};
use classic::Classic;
use modern::Modern;
use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

pub(super) type Partitions = BTreeSet<TopicPartition>;

/// A change of the consumer's partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// These go to another member when this change is done. Until then, their offsets can be
    /// committed.
    Revoke(Partitions),
    /// These may already belong to another member.
    Lose(Partitions),
    /// These are new. An empty set marks the end of a rebalance.
    Assign(Partitions),
}

/// The consumer's partitions, and the changes to come.
#[derive(Debug, Default)]
pub(super) struct Ownership {
    owned: Partitions,
    /// The consumer may already have begun with the first one.
    changes: VecDeque<Change>,
    done: u64,
}

impl Ownership {
    pub(super) fn owned(&self) -> &Partitions {
        &self.owned
    }

    /// Returns the change to carry out, with its number.
    pub(super) fn change(&self) -> Option<(u64, &Change)> {
        self.changes.front().map(|change| (self.done, change))
    }

    fn is_settled(&self) -> bool {
        self.changes.is_empty()
    }

    fn push(&mut self, change: Change) {
        let is_nothing = match &change {
            Change::Revoke(partitions) | Change::Lose(partitions) => partitions.is_empty(),
            Change::Assign(_) => false,
        };
        if !is_nothing {
            self.changes.push_back(change);
        }
    }

    /// Gives up all partitions, because others may already have them. Other changes are dropped,
    /// unless the listener was already told of the first one.
    fn lose(&mut self) {
        if let Some(Change::Assign(partitions)) = self.changes.front() {
            self.owned.extend(partitions.iter().cloned());
        }
        if !self.changes.is_empty() {
            self.changes.clear();
            self.done += 1;
        }
        self.push(Change::Lose(self.owned.clone()));
    }

    /// Records that the consumer has carried out this change.
    fn complete_change(&mut self, number: u64) {
        if number == self.done
            && let Some(change) = self.changes.pop_front()
        {
            self.done += 1;
            apply(&mut self.owned, &change);
        }
    }
}

fn apply(owned: &mut Partitions, change: &Change) {
    match change {
        Change::Revoke(partitions) | Change::Lose(partitions) => {
            owned.retain(|at| !partitions.contains(at));
        }
        Change::Assign(partitions) => owned.extend(partitions.iter().cloned()),
    }
}

/// The time of the last poll.
#[derive(Clone, Copy, Debug)]
struct Polls {
    last: Instant,
    longest: Duration,
}

impl Polls {
    fn is_stuck(&self, now: Instant) -> bool {
        now >= self.expires_at()
    }

    fn expires_at(&self) -> Instant {
        self.last + self.longest
    }

    fn warn(&self) {
        tracing::warn!(
            max_poll_interval = ?self.longest,
            "the consumer has not polled for longer than `max.poll.interval.ms`; it leaves its \
             group until it polls again"
        );
    }
}

/// The topics to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Subscription {
    #[default]
    Nothing,
    Topics(BTreeSet<Arc<str>>),
    /// Topics whose names match. The coordinator matches them, with the syntax of RE2.
    Pattern(Arc<str>),
}

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "each consumer has one")]
pub(super) enum Membership {
    Classic(Classic),
    Modern(Modern),
}

#[derive(Clone, Debug)]
pub(super) enum MemberRequest {
    Classic(classic::MemberRequest),
    Modern(modern::Heartbeat),
}

#[derive(Clone, Debug)]
pub(super) enum MemberResponse {
    Classic(Result<classic::MemberResponse, Error>),
    Modern(Result<modern::HeartbeatReply, Error>),
}

impl Membership {
    /// Changes the subscription.
    pub(super) fn subscribe(&mut self, subscription: Subscription) {
        match self {
            Self::Classic(classic) => match subscription {
                Subscription::Topics(topics) => classic.subscribe(topics),
                // The caller has matched the pattern before, because the coordinator cannot do
                // that.
                Subscription::Nothing | Subscription::Pattern(_) => {}
            },
            Self::Modern(modern) => modern.subscribe(subscription),
        }
    }

    /// Ends the subscription. The consumer has given up its partitions before.
    pub(super) fn leave(&mut self, choice: Option<Leave>) {
        match self {
            Self::Classic(classic) => classic.leave(choice),
            Self::Modern(modern) => modern.leave(choice),
        }
    }

    pub(super) fn polled(&mut self, at: Instant) {
        match self {
            Self::Classic(classic) => classic.polled(at),
            Self::Modern(modern) => modern.polled(at),
        }
    }

    /// Asks for a rebalance.
    pub(super) fn rejoin(&mut self, reason: &'static str) {
        match self {
            Self::Classic(classic) => classic.rejoin(reason),
            // In this protocol, only the broker decides when to assign partitions.
            Self::Modern(_) => {}
        }
    }

    pub(super) fn next(&mut self, now: Instant) -> Option<MemberRequest> {
        match self {
            Self::Classic(classic) => classic.next(now).map(MemberRequest::Classic),
            Self::Modern(modern) => modern.next(now).map(MemberRequest::Modern),
        }
    }

    /// Returns the number of the open request. A request from [`Membership::next`] is cancelled if
    /// this has another number or none.
    pub(super) fn in_flight_request(&self) -> Option<u64> {
        match self {
            Self::Classic(classic) => classic.in_flight_request(),
            Self::Modern(modern) => modern.in_flight_request(),
        }
    }

    pub(super) fn on_response(
        &mut self,
        now: Instant,
        number: u64,
        requested: &MemberRequest,
        response: MemberResponse,
    ) -> NextStep {
        match (self, requested, response) {
            (
                Self::Classic(classic),
                MemberRequest::Classic(requested),
                MemberResponse::Classic(response),
            ) => classic.on_response(now, number, requested, response),
            (Self::Modern(modern), MemberRequest::Modern(_), MemberResponse::Modern(response)) => {
                modern.on_response(now, number, response)
            }
            _ => NextStep::Nothing,
        }
    }

    pub(super) fn complete_change(&mut self, number: u64) {
        match self {
            Self::Classic(classic) => classic.complete_change(number),
            Self::Modern(modern) => modern.complete_change(number),
        }
    }

    pub(super) fn ownership(&self) -> &Ownership {
        match self {
            Self::Classic(classic) => classic.ownership(),
            Self::Modern(modern) => modern.ownership(),
        }
    }

    pub(super) fn identity(&self) -> Identity {
        match self {
            Self::Classic(classic) => classic.identity(),
            Self::Modern(modern) => modern.identity(),
        }
    }

    /// Whether the member is in the current generation, as far as it knows, so that it may commit.
    pub(super) fn is_stable(&self) -> bool {
        match self {
            Self::Classic(classic) => classic.is_stable(),
            Self::Modern(modern) => modern.is_stable(),
        }
    }

    /// Returns the last identity in the group. It stays after the group has removed the member, so
    /// that a transaction with it is refused (KIP-447).
    pub(super) fn joined(&self) -> &Identity {
        match self {
            Self::Classic(classic) => classic.joined(),
            Self::Modern(modern) => modern.joined(),
        }
    }

    /// Whether nothing happens before the consumer polls again.
    pub(super) fn waits_for_poll(&self) -> bool {
        match self {
            Self::Classic(classic) => classic.waits_for_poll(),
            Self::Modern(modern) => modern.waits_for_poll(),
        }
    }

    pub(super) fn has_left(&self) -> bool {
        match self {
            Self::Classic(classic) => classic.has_left(),
            Self::Modern(modern) => modern.has_left(),
        }
    }

    /// Returns when to call [`Membership::next`] again, after it has returned nothing at `now`.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        match self {
            Self::Classic(classic) => classic.wake_at(now),
            Self::Modern(modern) => modern.wake_at(now),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn partitions(of: &[i32]) -> Partitions {
        of.iter()
            .map(|&partition| TopicPartition::new("t", partition))
            .collect()
    }

    #[test]
    fn a_change_counts_when_it_is_carried_out() {
        let mut ownership = Ownership::default();
        ownership.push(Change::Assign(partitions(&[0, 1, 2])));
        assert!(ownership.owned().is_empty());
        ownership.complete_change(0);
        ownership.complete_change(0);
        assert_eq!(*ownership.owned(), partitions(&[0, 1, 2]));
        ownership.push(Change::Revoke(partitions(&[1])));
        ownership.complete_change(0);
        assert_eq!(ownership.owned().len(), 3, "the first change was that");
        ownership.complete_change(1);
        assert_eq!(*ownership.owned(), partitions(&[0, 2]));
    }

    /// After `changes`, of which the consumer may be at the first, it hears of one loss.
    #[track_caller]
    fn loses(owned: &[i32], changes: &[Change], lost: &[i32]) {
        let mut ownership = Ownership {
            owned: partitions(owned),
            ..Ownership::default()
        };
        changes
            .iter()
            .for_each(|change| ownership.push(change.clone()));

        let begun = ownership.change().map(|(number, _)| number);
        ownership.lose();

        // That it carried out the first change says nothing of the loss.
        begun
            .into_iter()
            .for_each(|number| ownership.complete_change(number));

        let expected = Change::Lose(partitions(lost));
        assert_eq!(
            ownership.change().map(|(_, change)| change),
            (!lost.is_empty()).then_some(&expected)
        );

        let number = ownership.change().map(|(number, _)| number);
        number
            .into_iter()
            .for_each(|number| ownership.complete_change(number));
        assert!(ownership.is_settled() && ownership.owned().is_empty());
    }

    #[test]
    fn what_may_be_others_is_lost_at_once_whatever_was_to_change() {
        let [revoke, assign] = [
            Change::Revoke(partitions(&[1])),
            Change::Assign(partitions(&[3])),
        ];
        loses(&[], &[], &[]);
        loses(&[0, 1], &[], &[0, 1]);
        loses(&[0, 1], std::slice::from_ref(&revoke), &[0, 1]);
        loses(&[0, 1], &[revoke.clone(), assign.clone()], &[0, 1]);
        loses(&[0, 1], std::slice::from_ref(&assign), &[0, 1, 3]);
        loses(&[], &[assign, revoke], &[3]);
    }
}
