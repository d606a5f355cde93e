//! Pure: how group members send requests to their coordinator: one at a time, with a backoff after
//! failures.
use crate::{Backoff, Error};
use protocol::ErrorCode;
use std::time::Instant;

/// The identity of a member for the coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    /// The generation of a classic group, or the member epoch. -1 outside the group.
    pub(crate) generation: i32,
    pub(crate) member_id: String,
}

impl Default for Identity {
    fn default() -> Self {
        Self {
            generation: -1,
            member_id: String::new(),
        }
    }
}

/// What happens in its group to a member that ends (KIP-1092).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leave {
    /// It leaves permanently, even if it is static. Others get its partitions at once.
    Yes,
    /// It stays until its session ends. A static member that comes back before that has the same
    /// partitions, and the group does not rebalance. A dynamic one comes back with another id.
    No,
}

/// The backoff after failed requests.
#[derive(Debug)]
pub(crate) struct RetryBackoff {
    backoff: Backoff,
    pub(crate) failures: u32,
    pub(crate) until: Option<Instant>,
}

impl RetryBackoff {
    pub(crate) fn new(backoff: Backoff) -> Self {
        Self {
            backoff,
            failures: 0,
            until: None,
        }
    }

    pub(crate) fn is_over(&self, now: Instant) -> bool {
        self.until.is_none_or(|until| until <= now)
    }

    pub(crate) fn failed(&mut self, now: Instant) {
        self.failures += 1;
        self.until = Some(now + self.backoff.wait(self.failures, 0.5));
    }

    /// As [`RetryBackoff::failed`], without a pause after the first failure.
    pub(crate) fn failed_once(&mut self, now: Instant) {
        self.failed(now);
        if self.failures == 1 {
            self.until = None;
        }
    }

    pub(crate) fn succeeded(&mut self) {
        (self.failures, self.until) = (0, None);
    }
}

/// Numbers the requests. At most one is open. Responses to cancelled ones are ignored.
#[derive(Debug, Default)]
pub(crate) struct InFlightRequest {
    last: u64,
    is_open: bool,
}

impl InFlightRequest {
    pub(crate) fn number(&self) -> Option<u64> {
        self.is_open.then_some(self.last)
    }

    pub(crate) fn begin(&mut self) {
        (self.last, self.is_open) = (self.last + 1, true);
    }

    pub(crate) fn close(&mut self) {
        self.is_open = false;
    }

    /// Closes this request. Returns whether it was open.
    pub(crate) fn close_if(&mut self, number: u64) -> bool {
        let is_open = self.number() == Some(number);
        self.is_open &= !is_open;
        is_open
    }
}

/// What a failed request means, in all protocols of groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Look for the coordinator again.
    Coordinator,
    Passing,
    /// Tell the program. The member continues.
    Report,
    /// The member cannot continue.
    Final,
}

pub(crate) fn failure(error: &Error) -> Failure {
    match error.code() {
        Some(
            ErrorCode::NOT_COORDINATOR
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            // This comes from the search for the coordinator.
            | ErrorCode::REBOOTSTRAP_REQUIRED,
        ) => Failure::Coordinator,
        Some(code) if code.retriable() => Failure::Passing,
        Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => Failure::Report,
        None if error.is_retriable() || error.is_timeout() => Failure::Coordinator,
        _ => Failure::Final,
    }
}

/// What the caller must do after a response.
#[derive(Clone, Debug)]
pub(crate) enum NextStep {
    Nothing,
    FindCoordinator,
    /// Tell the program. The member continues.
    Report(Error),
    /// The member is no longer in its generation, and others may have what it had. It joins again.
    FellOut,
    /// The member cannot continue, and has left the group.
    Failed(Error),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_of_four_kinds() {
        let refused = |code: ErrorCode| Error::refused("group", code.0, None);
        for (error, expected) in [
            (refused(ErrorCode::NOT_COORDINATOR), Failure::Coordinator),
            (
                refused(ErrorCode::REBOOTSTRAP_REQUIRED),
                Failure::Coordinator,
            ),
            (
                refused(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
                Failure::Passing,
            ),
            (
                refused(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
                Failure::Report,
            ),
            (
                refused(ErrorCode::GROUP_AUTHORIZATION_FAILED),
                Failure::Final,
            ),
            (
                Error::NoLeader {
                    subject: "group".to_owned(),
                },
                Failure::Coordinator,
            ),
            (Error::Closed, Failure::Final),
        ] {
            assert_eq!(failure(&error), expected, "{error}");
        }
    }
}
