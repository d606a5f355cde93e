//! The state machine of a member, played by hand. `tests/rebalances/members.rs` has members on a
//! real broker.
use super::{
    Identity, JoinedMember, Leave, NextStep,
    classic::{Classic, JoinParameters, MemberRequest, Round, Settings},
};
use crate::{Backoff, Error};
use bytes::Bytes;
use protocol::ErrorCode;
use std::time::{Duration, Instant};

/// A member that is played: heartbeats every 100 ms.
struct Play {
    member: Classic,
    start: Instant,
    requested: Option<(u64, MemberRequest<JoinParameters>)>,
}

fn round(generation: i32, members: Option<Vec<JoinedMember>>) -> Round {
    Round {
        generation,
        member_id: "m".to_owned(),
        leader: "l".to_owned(),
        protocol: "v1".to_owned(),
        members,
        keeps_assignment: false,
    }
}

impl Play {
    fn new(instance_id: Option<&str>) -> Self {
        let ms = Duration::from_millis;
        let settings = Settings {
            heartbeat_interval: ms(100),
            instance_id: instance_id.map(str::to_owned),
            backoff: Backoff {
                initial: ms(50),
                max: ms(200),
            },
        };
        let start = Instant::now();
        Self {
            member: Classic::new(settings, start),
            start,
            requested: None,
        }
    }

    fn at(&self, ms: u64) -> Instant {
        self.start + Duration::from_millis(ms)
    }

    /// What is asked now; empty for nothing. The caller is always ready to join.
    #[track_caller]
    fn sends(&mut self, ms: u64, expected: &str) {
        let now = self.at(ms);
        let request = match self.member.wants_to_join() && self.member.can_request(now) {
            true => Some(MemberRequest::Join(self.member.join())),
            false => self.member.next(now),
        };
        let shown = request.as_ref().map(|request| match request {
            MemberRequest::Join(JoinParameters { identity, reason }) => {
                format!(
                    "join {}@{}: {reason}",
                    identity.member_id, identity.generation
                )
            }
            MemberRequest::Assign(round) => format!("assign {}", round.generation),
            MemberRequest::Sync { round, assignments } => {
                format!("sync {} {}", round.generation, assignments.len())
            }
            MemberRequest::Heartbeat(identity) => format!("alive {}", identity.generation),
            MemberRequest::Leave(member_id) => format!("leave {member_id}"),
        });
        assert_eq!(shown.unwrap_or_default(), expected, "at {ms} ms");
        self.requested = self
            .member
            .in_flight_request()
            .zip(request)
            .or(self.requested.take());
    }

    /// Takes a response of the kind that `take` does.
    #[track_caller]
    fn receives(&mut self, take: impl FnOnce(&mut Classic)) {
        let (number, _) = self.requested.take().expect("something was asked");
        assert!(self.member.is_awaited(number));
        take(&mut self.member);
    }

    #[track_caller]
    fn is_refused(&mut self, ms: u64, code: ErrorCode) -> NextStep {
        let (number, requested) = self.requested.take().expect("something was asked");
        assert!(self.member.is_awaited(number));
        self.member.failed(
            self.at(ms),
            &requested,
            Error::refused("group", code.0, None),
        )
    }

    /// Follows a leader in generation 1.
    #[track_caller]
    fn settled(instance_id: Option<&str>) -> Self {
        let mut play = Self::new(instance_id);
        play.sends(0, "");
        play.member.enter();
        play.sends(0, "join @-1: the member is new");
        play.receives(|member| member.is_named("m".to_owned()));
        play.sends(0, "join m@-1: the member is new");
        play.receives(|member| member.has_joined(round(1, None)));
        play.sends(0, "sync 1 0");
        let now = play.at(0);
        play.receives(|member| assert_eq!(member.has_synced(now), Some(round(1, None))));
        play
    }
}

#[test]
fn a_member_joins_syncs_and_shows_that_it_is_alive() {
    let mut play = Play::settled(None);
    assert_eq!(
        *play.member.joined(),
        Identity {
            generation: 1,
            member_id: "m".to_owned()
        }
    );
    play.sends(99, "");
    assert_eq!(play.member.wake_at(play.at(99)), Some(play.at(100)));
    play.sends(100, "alive 1");
    play.receives(Classic::is_alive);
    play.member.rejoin("more to do".to_owned());
    play.sends(110, "join m@1: more to do");
}

#[test]
fn an_aligned_heartbeat_comes_early_once_and_then_at_its_interval() {
    let mut play = Play::settled(None);
    let origin = play.at(10);
    for due in [85, 185, 285] {
        play.member.align_heartbeat(origin);
        assert_eq!(play.member.wake_at(play.at(due - 1)), Some(play.at(due)));
        play.sends(due + 2, "alive 1");
        play.receives(Classic::is_alive);
    }
}

#[test]
fn a_leader_decides_before_it_syncs() {
    let mut play = Play::new(None);
    play.member.enter();
    play.sends(0, "join @-1: the member is new");
    play.receives(|member| member.has_joined(round(1, Some(Vec::new()))));
    play.sends(0, "assign 1");
    play.receives(|member| member.has_assigned(vec![("m".to_owned(), Bytes::new())]));
    play.sends(0, "sync 1 1");
    // The round is over before all have synced.
    assert!(matches!(
        play.is_refused(0, ErrorCode::REBALANCE_IN_PROGRESS),
        NextStep::Nothing
    ));
    play.sends(0, "join m@1: the group rebalances");
}

#[test]
fn a_member_that_the_group_forgot_says_so_and_comes_back() {
    for (code, join) in [
        (
            ErrorCode::UNKNOWN_MEMBER_ID,
            "join @-1: it was taken for gone",
        ),
        (
            ErrorCode::ILLEGAL_GENERATION,
            "join m@-1: it was taken for gone",
        ),
    ] {
        let mut play = Play::settled(None);
        play.sends(100, "alive 1");
        assert!(matches!(play.is_refused(100, code), NextStep::FellOut));
        play.sends(100, join);
    }
}

#[test]
fn a_member_leaves_as_its_kind_does_or_as_it_is_told() {
    for (instance_id, choice, leaves) in [
        (None, Some(Leave::No), false),
        (None, Some(Leave::Yes), true),
        (Some("i"), Some(Leave::No), false),
        (Some("i"), Some(Leave::Yes), true),
    ] {
        let mut play = Play::settled(instance_id);
        play.member.leave(choice);
        play.sends(10, if leaves { "leave m" } else { "" });
        assert_eq!(play.member.is_away(), !leaves);
    }
    let mut play = Play::settled(None);
    play.member.leave(None);
    play.sends(10, "leave m");
    assert!(!play.member.is_away() && !play.member.is_in());
    play.member.enter();
    play.member.has_left();
    play.sends(10, "join @-1: the member is new");

    let mut play = Play::settled(Some("i"));
    play.member.leave(None);
    assert!(play.member.is_away());
    play.sends(10, "");
}

#[test]
fn a_member_that_leaves_during_its_first_join_waits_for_its_id() {
    let leaving = |instance_id| {
        let mut play = Play::new(instance_id);
        play.member.enter();
        play.sends(0, "join @-1: the member is new");
        play.member.leave(Some(Leave::Yes));
        assert!(!play.member.is_away() && !play.member.is_in());
        play
    };
    let mut play = leaving(None);
    play.sends(0, "");
    play.receives(|member| member.is_named("m".to_owned()));
    play.sends(0, "leave m");

    let mut play = leaving(None);
    play.receives(|member| member.has_joined(round(1, None)));
    play.sends(0, "leave m");

    let mut play = leaving(None);
    assert!(matches!(
        play.is_refused(0, ErrorCode::NOT_COORDINATOR),
        NextStep::Nothing
    ));
    assert!(play.member.is_away());

    let mut play = leaving(None);
    play.member.expect_no_id();
    assert!(play.member.is_away() && play.member.in_flight_request().is_none());

    let mut play = leaving(None);
    play.member.enter();
    play.receives(|member| member.is_named("m".to_owned()));
    play.sends(0, "leave m");
    play.member.has_left();
    play.sends(0, "join @-1: the member is new");

    leaving(Some("i")).sends(0, "leave ");
}

#[test]
fn a_final_error_ends_the_membership_until_the_caller_enters_again() {
    let mut play = Play::settled(None);
    play.sends(100, "alive 1");
    assert!(matches!(
        play.is_refused(100, ErrorCode::GROUP_AUTHORIZATION_FAILED),
        NextStep::Failed(_)
    ));
    play.sends(1000, "");
    play.member.enter();
    play.sends(1000, "join @-1: the member is new");
}
