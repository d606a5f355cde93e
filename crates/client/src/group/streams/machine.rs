//! Pure: decides when a member of a streams group sends heartbeats, what they say, and what the
//! program learns.
//!
//! ```text
//!   joining ──► stable ⟲ heartbeats; new tasks: tell the program, wait for it, tell the broker ──► leaving ──► away
//!      ▲          │
//!      └─ fenced: the program gives up its tasks first
//! ```
//!
//! The program carries out one change of its tasks after the other. If the broker changes its mind
//! meanwhile, only the last assignment follows. `group::heartbeat` has the epochs, fencing and
//! leaving. Source: KIP-1071.
use super::{EndpointPartitions, StreamsEvent, StreamsStatus};
use crate::{
    Backoff, Error,
    admin::StreamsTasks,
    group::{
        Identity, NextStep,
        heartbeat::{Heartbeats, LEAVE_EPOCH, Outcome, Phase, Response},
    },
};
use std::{collections::VecDeque, time::Instant};

/// A request to the coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Heartbeat {
    pub(super) member_id: String,
    pub(super) epoch: i32,
    pub(super) endpoint_epoch: i32,
    /// The tasks that the program has. `None` means no change.
    pub(super) tasks: Option<StreamsTasks>,
    pub(super) shuts_down: bool,
}

/// The coordinator's response.
pub(super) type Reply = Response<Assignment>;

#[derive(Clone, Debug)]
pub(super) struct Assignment {
    /// `None` means no change.
    pub(super) tasks: Option<StreamsTasks>,
    pub(super) statuses: Vec<StreamsStatus>,
    pub(super) endpoint_epoch: i32,
    pub(super) endpoints: Option<Vec<EndpointPartitions>>,
}

/// The change of its tasks that the program carries out.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Change {
    None,
    /// To these tasks.
    To(StreamsTasks),
    /// It has lost all tasks, or the member has failed.
    Losing,
}

#[derive(Debug)]
pub(super) struct Machine {
    heartbeats: Heartbeats,
    member_id: String,
    endpoint_epoch: i32,
    /// What the program has.
    owned: StreamsTasks,
    /// What the broker knows about that. `None` if the last heartbeat may not have arrived.
    reported: Option<StreamsTasks>,
    /// Whether an assignment has arrived since the last report. The coordinator waits for a report
    /// even if nothing has changed.
    owes_report: bool,
    /// What the broker wants the program to have.
    target: StreamsTasks,
    /// Whether an assignment has arrived since the member joined.
    has_target: bool,
    /// Whether the program must be told of the next assignment even if it is the one that it has.
    is_new: bool,
    change: Change,
    /// The number of the last change. Older ones are void.
    changes: u64,
    statuses: Vec<StreamsStatus>,
    /// With the number of the change, if it is one.
    events: VecDeque<(Option<u64>, StreamsEvent)>,
    shuts_down: bool,
    /// Whether the program knows why the last heartbeat was refused.
    is_refused: bool,
}

impl Machine {
    pub(super) fn new(backoff: Backoff, member_id: String) -> Self {
        let mut heartbeats = Heartbeats::new(backoff);
        heartbeats.join();
        Self {
            heartbeats,
            member_id,
            endpoint_epoch: -1,
            owned: StreamsTasks::default(),
            reported: None,
            owes_report: false,
            target: StreamsTasks::default(),
            has_target: false,
            is_new: true,
            change: Change::None,
            changes: 0,
            statuses: Vec::new(),
            events: VecDeque::new(),
            shuts_down: false,
            is_refused: false,
        }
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

    pub(super) fn is_away(&self) -> bool {
        self.heartbeats.phase() == Phase::Outside
    }

    /// Returns the next event for the program. Its number is for [`Machine::complete_change`].
    pub(super) fn event(&mut self) -> Option<(Option<u64>, StreamsEvent)> {
        self.events.pop_front()
    }

    /// Records that the program has carried out this change of its tasks.
    pub(super) fn complete_change(&mut self, number: u64) {
        if number != self.changes {
            return;
        }
        match std::mem::replace(&mut self.change, Change::None) {
            Change::None => {}
            Change::To(tasks) => self.owned = tasks,
            Change::Losing => {
                self.owned = StreamsTasks::default();
                if self.is_away() {
                    self.heartbeats.join();
                }
            }
        }
        self.reconcile();
    }

    pub(super) fn shut_down(&mut self) {
        self.shuts_down = true;
        // Tell the others soon.
        self.owes_report = true;
    }

    pub(super) fn leave(&mut self) {
        self.heartbeats.leave(LEAVE_EPOCH);
    }

    /// Returns the heartbeat to send now, with its number.
    pub(super) fn next(&mut self, now: Instant) -> Option<(u64, Heartbeat)> {
        if !self.heartbeats.can_send(now) {
            return None;
        }
        let tasks = match self.heartbeats.phase() {
            Phase::Leaving | Phase::Outside => None,
            // First the program gives up what it had.
            Phase::Joining if self.change != Change::None => return None,
            Phase::Joining => Some(StreamsTasks::default()),
            Phase::Stable => {
                let is_settled = self.change == Change::None;
                let is_news = self
                    .reported
                    .as_ref()
                    .is_none_or(|reported| *reported != self.owned);
                let reports = is_settled && (is_news || self.owes_report);
                if !reports && !self.heartbeats.is_due(now) {
                    return None;
                }
                // Without a report in doubt, a heartbeat says nothing of tasks that are changing.
                let in_doubt = self.reported.is_none();
                (reports || in_doubt).then(|| self.owned.clone())
            }
        };

        if let Some(tasks) = &tasks {
            self.reported = Some(tasks.clone());
            self.owes_report &= self.change != Change::None;
        }

        let heartbeat = Heartbeat {
            member_id: self.member_id.clone(),
            epoch: self.heartbeats.send(),
            endpoint_epoch: self.endpoint_epoch,
            tasks,
            shuts_down: self.shuts_down,
        };
        Some((self.heartbeats.in_flight()?, heartbeat))
    }

    /// Returns when to call [`Machine::next`] again, after it has returned nothing at `now`.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        self.heartbeats.wake_at(now)
    }

    pub(super) fn on_response(
        &mut self,
        now: Instant,
        number: u64,
        response: Result<Reply, Error>,
    ) -> NextStep {
        match self.heartbeats.receive(now, number, response) {
            Outcome::Accepted(assignment) => self.take(assignment),
            Outcome::Left | Outcome::Stale => {}
            Outcome::Fenced => self.lose(StreamsEvent::Lost),
            Outcome::Failed(error) => self.lose(StreamsEvent::Failed(error)),
            Outcome::Retry(then) => {
                self.reported = None;
                let NextStep::Report(error) = then else {
                    return then;
                };
                // The member stays, so that it works when the permission is given.
                if !std::mem::replace(&mut self.is_refused, true) {
                    self.events.push_back((None, StreamsEvent::Refused(error)));
                }
            }
        }
        NextStep::Nothing
    }

    fn take(&mut self, reply: Assignment) {
        self.is_refused = false;
        if reply.statuses != self.statuses {
            self.statuses.clone_from(&reply.statuses);
            self.events
                .push_back((None, StreamsEvent::Statuses(reply.statuses)));
        }

        self.endpoint_epoch = reply.endpoint_epoch;
        self.events.extend(
            reply
                .endpoints
                .map(|endpoints| (None, StreamsEvent::Endpoints(endpoints))),
        );
        if let Some(tasks) = reply.tasks {
            self.target = tasks;
            self.owes_report = true;
            self.has_target = true;
        }
        self.reconcile();
    }

    /// Begins the next change towards the assignment, if no other one is in progress.
    fn reconcile(&mut self) {
        let is_due = self.heartbeats.phase() == Phase::Stable && self.change == Change::None;
        if is_due && (self.target != self.owned || (self.is_new && self.has_target)) {
            self.is_new = false;
            self.begin(
                Change::To(self.target.clone()),
                StreamsEvent::Tasks(self.target.clone()),
            );
        }
    }

    fn begin(&mut self, change: Change, event: StreamsEvent) {
        self.change = change;
        self.changes += 1;
        self.events.push_back((Some(self.changes), event));
    }

    /// Takes all tasks from the program. The member joins again after that.
    fn lose(&mut self, event: StreamsEvent) {
        let has_tasks = self.owned != StreamsTasks::default() || self.change != Change::None;
        (self.reported, self.target) = (None, StreamsTasks::default());
        (self.is_new, self.has_target) = (true, false);
        // The program may already have begun with what it was about to get.
        if has_tasks || self.is_away() {
            self.begin(Change::Losing, event);
        }
    }
}

#[cfg(test)]
mod tests;
