//! Pure: the membership in a group whose coordinator assigns the work. Consumers (KIP-848), share
//! consumers (KIP-932) and Streams applications (KIP-1071) all have it.
//!
//! ```text
//!   outside ──join──► joining ──accepted──► stable ──leave──► leaving ──any response──► outside
//!                        ▲                    │
//!                        └────── fenced ──────┘
//! ```
//!
//! This module keeps the member epoch, has at most one heartbeat in flight, and decides when the
//! next one is due and what a failure means. What a heartbeat reports and what an assignment is
//! belongs to each protocol.
use super::{Failure, InFlightRequest, NextStep, RetryBackoff, failure};
use crate::{Backoff, Error};
use protocol::ErrorCode;
use std::time::{Duration, Instant};

/// The member epoch with which a member joins.
pub(crate) const JOIN_EPOCH: i32 = 0;
/// The member epoch with which a member leaves permanently.
pub(crate) const LEAVE_EPOCH: i32 = -1;
/// The member epoch with which a static member leaves and keeps its assignment.
pub(crate) const STATIC_LEAVE_EPOCH: i32 = -2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The member sends no heartbeats.
    Outside,
    Joining,
    Stable,
    Leaving,
}

/// A successful response, with the assignment in the form of its protocol.
#[derive(Clone, Debug)]
pub(crate) struct Response<A> {
    pub(crate) epoch: i32,
    pub(crate) interval: Duration,
    pub(crate) assignment: A,
}

/// What a response has done to the membership.
#[derive(Debug)]
pub(crate) enum Outcome<A> {
    /// Nothing: the heartbeat was cancelled.
    Stale,
    /// The member is stable.
    Accepted(A),
    /// The member is outside, as it wanted.
    Left,
    /// Others may have the member's assignment. It joins again.
    Fenced,
    /// The coordinator may not have received the heartbeat, so the next one must report everything.
    Retry(NextStep),
    /// The member is outside, and has lost its assignment.
    Failed(Error),
}

#[derive(Debug)]
pub(crate) struct Heartbeats {
    phase: Phase,
    /// The epoch of the next heartbeat.
    epoch: i32,
    /// When a stable member must send a heartbeat, even without changes.
    due_at: Option<Instant>,
    in_flight: InFlightRequest,
    backoff: RetryBackoff,
}

impl Heartbeats {
    pub(crate) fn new(backoff: Backoff) -> Self {
        Self {
            phase: Phase::Outside,
            epoch: JOIN_EPOCH,
            due_at: None,
            in_flight: InFlightRequest::default(),
            backoff: RetryBackoff::new(backoff),
        }
    }

    pub(crate) fn phase(&self) -> Phase {
        self.phase
    }

    /// Returns the member epoch for commits: -1 unless the member is stable.
    pub(crate) fn generation(&self) -> i32 {
        if self.phase == Phase::Stable {
            self.epoch
        } else {
            -1
        }
    }

    /// Returns the number of the heartbeat in flight.
    pub(crate) fn in_flight(&self) -> Option<u64> {
        self.in_flight.number()
    }

    pub(crate) fn join(&mut self) {
        self.enter(Phase::Joining, JOIN_EPOCH);
    }

    /// Leaves with a last heartbeat, which waits for nothing.
    pub(crate) fn leave(&mut self, epoch: i32) {
        self.enter(
            if self.phase == Phase::Outside {
                Phase::Outside
            } else {
                Phase::Leaving
            },
            epoch,
        );
        self.backoff.succeeded();
    }

    /// Sends no more heartbeats. The coordinator keeps the member until its session times out.
    pub(crate) fn stop(&mut self) {
        self.enter(Phase::Outside, JOIN_EPOCH);
    }

    fn enter(&mut self, phase: Phase, epoch: i32) {
        (self.phase, self.epoch, self.due_at) = (phase, epoch, None);
        self.in_flight.close();
    }

    /// Whether a heartbeat may be sent now.
    pub(crate) fn can_send(&self, now: Instant) -> bool {
        self.phase != Phase::Outside && self.in_flight().is_none() && self.backoff.is_over(now)
    }

    /// Whether a heartbeat is needed even without changes.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.due_at.is_none_or(|at| at <= now)
    }

    /// Records that a heartbeat is sent. Returns its member epoch.
    pub(crate) fn send(&mut self) -> i32 {
        self.in_flight.begin();
        self.epoch
    }

    /// Returns when a heartbeat can be next, after none was sent at `now`.
    pub(crate) fn wake_at(&self, now: Instant) -> Option<Instant> {
        if self.phase == Phase::Outside || self.in_flight().is_some() {
            return None;
        }
        self.backoff
            .until
            .filter(|until| *until > now)
            .or(self.due_at)
    }

    /// Takes the result of the heartbeat with this number.
    pub(crate) fn receive<A>(
        &mut self,
        now: Instant,
        number: u64,
        result: Result<Response<A>, Error>,
    ) -> Outcome<A> {
        if !self.in_flight.close_if(number) {
            return Outcome::Stale;
        }
        if self.phase == Phase::Leaving {
            // If the coordinator did not receive it, the session times out.
            self.stop();
            return Outcome::Left;
        }

        match result {
            Ok(Response {
                epoch,
                interval,
                assignment,
            }) => {
                self.backoff.succeeded();
                (self.phase, self.epoch, self.due_at) =
                    (Phase::Stable, epoch, Some(now + interval));
                Outcome::Accepted(assignment)
            }
            Err(error) => self.fail(now, error),
        }
    }

    fn fail<A>(&mut self, now: Instant, error: Error) -> Outcome<A> {
        if let Some(
            ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::GROUP_ID_NOT_FOUND,
        ) = error.code()
        {
            self.backoff.failed_once(now);
            self.join();
            return Outcome::Fenced;
        }

        self.backoff.failed(now);
        match failure(&error) {
            Failure::Coordinator => Outcome::Retry(NextStep::FindCoordinator),
            Failure::Passing => Outcome::Retry(NextStep::Nothing),
            Failure::Report => Outcome::Retry(NextStep::Report(error)),
            Failure::Final => {
                self.stop();
                Outcome::Failed(error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(5);

    /// Returns a member in epoch 7 with a heartbeat in flight, and the number of that.
    fn stable(now: Instant) -> (Heartbeats, u64) {
        let mut member = Heartbeats::new(Backoff {
            initial: Duration::from_millis(100),
            max: INTERVAL,
        });
        member.join();
        assert_eq!(member.send(), JOIN_EPOCH);
        member.receive(
            now,
            1,
            Ok(Response {
                epoch: 7,
                interval: INTERVAL,
                assignment: (),
            }),
        );
        assert_eq!(
            (member.generation(), member.wake_at(now)),
            (7, Some(now + INTERVAL))
        );
        assert_eq!(member.send(), 7);
        assert!(!member.can_send(now));
        (member, 2)
    }

    #[test]
    fn an_error_decides_the_phase_and_whether_the_member_backs_off() {
        for (code, phase, can_send) in [
            (ErrorCode::FENCED_MEMBER_EPOCH, Phase::Joining, true),
            (ErrorCode::UNKNOWN_MEMBER_ID, Phase::Joining, true),
            (ErrorCode::NOT_COORDINATOR, Phase::Stable, false),
            (ErrorCode::TOPIC_AUTHORIZATION_FAILED, Phase::Stable, false),
            (ErrorCode::GROUP_AUTHORIZATION_FAILED, Phase::Outside, false),
        ] {
            let now = Instant::now();
            let (mut member, number) = stable(now);
            member.receive::<()>(now, number, Err(Error::refused("group", code.0, None)));
            assert_eq!(
                (member.phase(), member.can_send(now)),
                (phase, can_send),
                "{code}"
            );
        }
    }

    #[test]
    fn leaving_cancels_the_heartbeat_in_flight() {
        let now = Instant::now();
        let (mut member, number) = stable(now);
        member.leave(STATIC_LEAVE_EPOCH);
        assert_eq!(member.send(), STATIC_LEAVE_EPOCH);

        let late = Response {
            epoch: 8,
            interval: INTERVAL,
            assignment: (),
        };
        assert!(matches!(
            member.receive(now, number, Ok(late)),
            Outcome::Stale
        ));
        assert!(matches!(
            member.receive::<()>(now, number + 1, Err(Error::Closed)),
            Outcome::Left
        ));
        assert_eq!(
            (member.phase(), member.wake_at(now)),
            (Phase::Outside, None)
        );
    }
}
