//! Decides when a member of a consumer, share or streams group has timed out.
//!
//! The deadlines are kept by the shard and not by the group, because they are not in the log. None
//! is removed when its member leaves: the log may refuse that. It is dropped when it comes due and
//! the group has nothing to write. A member has one timer. A heartbeat moves its deadline, and the
//! timer only when half of the session timeout has passed. So the timer of a live member never
//! fires.

use super::{GroupId, MemberId, groups::Groups, timers::Timer, turn::Turn};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// Time until a timeout is acted on again, in case the log refused the member's removal.
const RETRY: Duration = Duration::from_secs(1);

/// From so many members in a shard on, their heartbeats are gathered on a grid.
const MANY_MEMBERS: usize = 64;
const GRID_MS: u64 = 25;
/// Shorter intervals stay as they are.
const MIN_ALIGNED_INTERVAL: Duration = Duration::from_secs(1);

/// What a member has failed to do in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timeout {
    /// It has sent no heartbeat.
    Session,
    /// It has not completed the step of a rebalance that it began in this member epoch.
    Rebalance { epoch: i32 },
}

#[derive(Debug, Default)]
pub(crate) struct Sessions(BTreeMap<(GroupId, MemberId), Deadlines>);

#[derive(Debug, Default)]
struct Deadlines {
    session: Option<Instant>,
    rebalance: Option<(Instant, i32)>,
    /// When the timer looks at the deadlines; never later than either.
    timer_at: Option<Instant>,
}

impl Deadlines {
    fn next(&self) -> Option<Instant> {
        self.session
            .into_iter()
            .chain(self.rebalance.map(|(at, _)| at))
            .min()
    }

    fn take_due(&mut self, now: Instant) -> Option<Timeout> {
        let session = self
            .session
            .take_if(|at| *at <= now)
            .map(|_| Timeout::Session);
        session.or_else(|| {
            self.rebalance
                .take_if(|(at, _)| *at <= now)
                .map(|(_, epoch)| Timeout::Rebalance { epoch })
        })
    }
}

impl Turn<'_> {
    /// The member is alive: its session ends after `timeout` from now.
    pub(crate) fn extend_session(
        &mut self,
        group_id: &GroupId,
        member_id: &MemberId,
        timeout: Duration,
    ) {
        let at = self.now.instant + timeout;
        let halfway = at - timeout / 2;
        let mut early = None;
        self.change_deadlines(group_id, member_id, |deadlines| {
            deadlines.session = Some(at);
            if deadlines.rebalance.is_none() {
                early = deadlines.timer_at.take_if(|timer_at| *timer_at < halfway);
            }
        });
        if early.is_some() {
            self.timers
                .cancel(early, Timer::Member(group_id.clone(), member_id.clone()));
        }
    }

    /// Returns the time until a member's next heartbeat. With many members it is up to 24 ms
    /// shorter than `interval`, so that heartbeats arrive together: waking a thread for one costs
    /// several times as much as handling it.
    pub(crate) fn heartbeat_interval(&self, interval: Duration) -> Duration {
        if self.sessions.0.len() < MANY_MEMBERS || interval < MIN_ALIGNED_INTERVAL {
            return interval;
        }
        let due_ms = interval.as_millis() + u128::from(self.now.unix_ms.unsigned_abs());
        interval - Duration::from_millis((due_ms % u128::from(GRID_MS)) as u64)
    }

    /// The member has `timeout` from now for a step of a rebalance. Replaces an earlier rebalance
    /// timeout.
    pub(crate) fn start_rebalance_timeout(
        &mut self,
        group_id: &GroupId,
        member_id: &MemberId,
        epoch: i32,
        timeout: Duration,
    ) {
        let at = self.now.instant + timeout;
        self.change_deadlines(group_id, member_id, |deadlines| {
            deadlines.rebalance = Some((at, epoch));
        });
    }

    pub(crate) fn has_rebalance_timeout(&self, group_id: &GroupId, member_id: &MemberId) -> bool {
        let deadlines = self.sessions.0.get(&(group_id.clone(), member_id.clone()));
        deadlines.is_some_and(|deadlines| deadlines.rebalance.is_some())
    }

    pub(crate) fn cancel_rebalance_timeout(&mut self, group_id: &GroupId, member_id: &MemberId) {
        self.change_deadlines(group_id, member_id, |deadlines| deadlines.rebalance = None);
    }

    fn change_deadlines(
        &mut self,
        group_id: &GroupId,
        member_id: &MemberId,
        change: impl FnOnce(&mut Deadlines),
    ) {
        let key = (group_id.clone(), member_id.clone());
        let deadlines = match self.sessions.0.get_mut(&key) {
            Some(deadlines) => deadlines,
            None => self
                .sessions
                .0
                .entry((group_id.detached(), member_id.detached()))
                .or_default(),
        };
        change(deadlines);

        let timer = || Timer::Member(group_id.detached(), member_id.detached());
        match deadlines.next() {
            Some(next) if deadlines.timer_at.is_none_or(|at| at > next) => {
                self.timers
                    .cancel(deadlines.timer_at.replace(next), timer());
                self.timers.set(next, timer());
            }
            Some(_) => {}
            None => {
                self.timers.cancel(deadlines.timer_at, timer());
                self.sessions.0.remove(&key);
            }
        }
    }
}

impl Groups {
    /// The timer of a member has come due.
    pub(crate) fn judge_member(
        &mut self,
        turn: &mut Turn<'_>,
        group_id: &GroupId,
        member_id: &MemberId,
    ) {
        let now = turn.now.instant;
        let mut due = None;
        turn.change_deadlines(group_id, member_id, |deadlines| {
            deadlines.timer_at = None;
            due = deadlines.take_due(now);
        });

        let (Some(timeout), Some(members)) = (due, self.modern_mut(group_id)) else {
            return;
        };
        members.timed_out(turn, member_id, timeout);
        match timeout {
            // The member is gone.
            Timeout::Session if turn.out.records.is_empty() => {
                turn.cancel_rebalance_timeout(group_id, member_id);
            }
            Timeout::Rebalance { .. } if turn.out.records.is_empty() => {}
            Timeout::Session => turn.extend_session(group_id, member_id, RETRY),
            Timeout::Rebalance { epoch } => {
                turn.start_rebalance_timeout(group_id, member_id, epoch, RETRY);
            }
        }
    }
}
