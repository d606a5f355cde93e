//! A member of a share group. Decides when it sends heartbeats, and which partitions it has.
//!
//! `group::heartbeat` has the epochs, fencing and leaving.
//!
//! A heartbeat has all fields when the member joins, or if the last one may not have arrived.
//! Otherwise it has only changes. Partitions need not be given up before others get them: records
//! are locked one by one, so many members can read the same partition.
//!
//! There is no `max.poll.interval.ms`. A member that does not poll fetches nothing, and its locks
//! end by themselves.
//!
//! Source: KIP-932.
use crate::{
    Backoff, Error,
    group::{
        NextStep,
        heartbeat::{Heartbeats, LEAVE_EPOCH, Outcome, Phase, Response},
    },
};
use base::TopicId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

/// Partitions by topic.
pub(super) type Assignment = BTreeMap<TopicId, BTreeSet<i32>>;

#[derive(Debug)]
pub(super) struct Membership {
    heartbeats: Heartbeats,
    topics: BTreeSet<String>,
    /// The topics that the coordinator knows.
    reported: Option<BTreeSet<String>>,
    assignment: Assignment,
}

/// A request to the coordinator. `None` means no change.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Heartbeat {
    pub(super) epoch: i32,
    pub(super) topics: Option<BTreeSet<String>>,
}

/// The coordinator's response. An assignment of `None` means no change.
pub(super) type HeartbeatReply = Response<Option<Assignment>>;

impl Membership {
    pub(super) fn new(backoff: Backoff) -> Self {
        Self {
            heartbeats: Heartbeats::new(backoff),
            topics: BTreeSet::new(),
            reported: None,
            assignment: Assignment::new(),
        }
    }

    /// Reads these topics from now on. Without topics, the member leaves the group.
    pub(super) fn subscribe(&mut self, topics: BTreeSet<String>) {
        match (self.phase(), topics.is_empty()) {
            (Phase::Outside | Phase::Leaving, false) => {
                self.heartbeats.join();
                self.reported = None;
            }
            (Phase::Joining | Phase::Stable, true) => self.leave(),
            _ => {}
        }
        self.topics = topics;
    }

    pub(super) fn leave(&mut self) {
        self.heartbeats.leave(LEAVE_EPOCH);
        self.assignment.clear();
    }

    pub(super) fn phase(&self) -> Phase {
        self.heartbeats.phase()
    }

    pub(super) fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    pub(super) fn next(&mut self, now: Instant) -> Option<Heartbeat> {
        let has_changed =
            self.phase() != Phase::Leaving && self.reported.as_ref() != Some(&self.topics);
        if !self.heartbeats.can_send(now) || !(has_changed || self.heartbeats.is_due(now)) {
            return None;
        }
        let topics = has_changed.then(|| self.reported.insert(self.topics.clone()).clone());
        Some(Heartbeat {
            epoch: self.heartbeats.send(),
            topics,
        })
    }

    /// Returns when to call [`Membership::next`] again, after the call at `now`. `None` means at
    /// once, unless the member is outside the group.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        self.heartbeats.wake_at(now)
    }

    /// Takes the result of the last heartbeat.
    pub(super) fn on_response(
        &mut self,
        now: Instant,
        response: Result<HeartbeatReply, Error>,
    ) -> NextStep {
        let Some(number) = self.heartbeats.in_flight() else {
            return NextStep::Nothing;
        };
        match self.heartbeats.receive(now, number, response) {
            Outcome::Accepted(Some(assignment)) => self.assignment = assignment,
            Outcome::Accepted(None) | Outcome::Left | Outcome::Stale => {}
            Outcome::Fenced => {
                self.reported = None;
                self.assignment.clear();
            }
            Outcome::Retry(then) => {
                self.reported = None;
                return then;
            }
            Outcome::Failed(error) => {
                self.assignment.clear();
                return NextStep::Failed(error);
            }
        }
        NextStep::Nothing
    }
}

#[cfg(test)]
mod tests;
