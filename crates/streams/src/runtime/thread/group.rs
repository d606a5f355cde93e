//! What a stream thread knows of its group: the phase, the assignment, and when to ask for a
//! rebalance.

use crate::{cluster::membership::Membership, instance::shared::now_ms, planning::assign::Tasks};
use client::group::Session;
use std::time::{Duration, Instant};

pub(super) struct GroupState {
    pub(super) member: Membership,
    pub(super) session: Session,
    pub(super) phase: GroupPhase,
    pub(super) assigned: Tasks,
    pub(super) next_rebalance: NextRebalance,
    /// The version of workers that all members can run.
    pub(super) worker_version: u16,
    /// The last claim of the instance for which it has requested a rebalance.
    pub(super) claimed_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GroupPhase {
    /// The stream thread has no assignment.
    Joining,
    /// The group takes no commits until the next assignment.
    Rebalancing,
    Stable,
    /// The session has not been alive since this time, although the group has not said that it
    /// rebalances.
    SessionLapsed(Instant),
}

/// When a stream thread asks its classic group for another rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextRebalance {
    Never,
    /// When a warm-up task has caught up or a backlog is read, and at this time at the latest.
    WhenAdvanced(Instant),
    /// It has asked, and the rebalance has not ended yet.
    Requested,
}

impl GroupState {
    pub(super) fn new(member: Membership) -> Self {
        let session = member.session();
        let phase = GroupPhase::Joining;
        Self {
            member,
            session,
            phase,
            assigned: Tasks::new(),
            next_rebalance: NextRebalance::Never,
            worker_version: 0,
            claimed_ms: 0,
        }
    }

    pub(super) fn is_rebalancing(&self) -> bool {
        self.phase == GroupPhase::Rebalancing
    }

    /// Takes over an assignment, which the member reports in the next rebalance.
    pub(super) fn assign(&mut self, tasks: Tasks, generation: i32) {
        self.member
            .set_owned(tasks.values().flatten().cloned().collect(), generation);
        self.assigned = tasks;
        if matches!(self.phase, GroupPhase::Joining | GroupPhase::Rebalancing) {
            self.phase = GroupPhase::Stable;
        }
    }

    pub(super) fn lose_assignment(&mut self) {
        self.assign(Tasks::new(), -1);
        (self.phase, self.next_rebalance) = (GroupPhase::Joining, NextRebalance::Never);
    }

    /// Returns whether the tasks are certainly still those of this stream thread.
    pub(super) fn check_session(&mut self, thread: &str) -> bool {
        let is_alive = self.session.is_alive();
        match self.phase {
            GroupPhase::Stable if !is_alive => {
                tracing::warn!(
                    "{thread}: no heartbeat was accepted for a session timeout; the tasks rest \
                     until one is"
                );
                self.phase = GroupPhase::SessionLapsed(Instant::now());
            }
            GroupPhase::SessionLapsed(_) if is_alive => self.phase = GroupPhase::Stable,
            _ => {}
        }
        is_alive
    }

    /// `at` is the leader's time in milliseconds since 1970, and `i64::MAX` for never.
    pub(super) fn schedule_rebalance(&mut self, at: i64) {
        let after = Duration::from_millis(u64::try_from(at.saturating_sub(now_ms())).unwrap_or(0));
        // The leader may have any clock.
        let latest = Instant::now() + after.min(Duration::from_secs(3600));
        self.next_rebalance = if at == i64::MAX {
            NextRebalance::Never
        } else {
            NextRebalance::WhenAdvanced(latest)
        };
    }

    pub(super) fn request_rebalance(&mut self, reason: &str) {
        if self.member.rejoin(reason) {
            self.next_rebalance = NextRebalance::Requested;
        }
    }
}
