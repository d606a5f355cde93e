//! Pure: decides when a member of a classic group joins, syncs, sends heartbeats and leaves. Any
//! kind of group works so: consumers, the workers of Kafka Connect, schema registries that elect a
//! leader.
//!
//! ```text
//!   away ──enter──► outside ──join──► joining ──as leader──► assigning ──► syncing ──► stable
//!                      ▲                 └──────as follower──────────────────►┘          │
//!                      └── rebalance in progress; the caller asks for it; unknown member ┘
//! ```
//!
//! The coordinator makes one member the leader, which decides what each member gets. What that is,
//! the bytes do not say here. A member joins when its caller says that it is ready, because it may
//! first have to give up what it has. Heartbeats continue until then.
//!
//! The coordinator reserves an id for a member with the response to its first join, and holds the
//! next round back until that id joins or its session ends. So a member that leaves meanwhile waits
//! for that response, and leaves with the id.
//!
//! Sources: KIP-62 (heartbeats apart from the program), KIP-345 (static members), KIP-394 (an id
//! before joining), KIP-800 (reasons), KIP-814 (a static leader that returns).
use super::retry::{Failure, Identity, InFlightRequest, Leave, NextStep, RetryBackoff, failure};
use crate::{Backoff, Error};
use bytes::Bytes;
use protocol::ErrorCode;
use std::{
    borrow::Cow,
    time::{Duration, Instant},
};

/// Why a member joins.
pub(crate) type Reason = Cow<'static, str>;

/// What the leader gives to each member, by member id.
pub(crate) type Assignments = Vec<(String, Bytes)>;

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) heartbeat_interval: Duration,
    pub(crate) instance_id: Option<String>,
    pub(crate) backoff: Backoff,
}

/// What to do next for the member. `J` is what its caller needs for a join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MemberRequest<J> {
    Join(J),
    /// Decide what all members get, as the leader. This is not a request.
    Assign(Round),
    Sync {
        round: Round,
        assignments: Assignments,
    },
    Heartbeat(Identity),
    Leave(String),
}

/// The part of a join that is the same in all kinds of groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JoinParameters {
    /// Without a member id, it asks for a new one.
    pub(crate) identity: Identity,
    pub(crate) reason: Reason,
}

/// A round of a group, as the coordinator has begun it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Round {
    pub(crate) generation: i32,
    pub(crate) member_id: String,
    pub(crate) leader: String,
    /// The name of the protocol that all members have.
    pub(crate) protocol: String,
    /// The members and what they said when they joined. Only the leader gets them.
    pub(crate) members: Option<Vec<JoinedMember>>,
    /// Whether the leader must leave the assignment as it is.
    pub(crate) keeps_assignment: bool,
}

/// A member of a group, as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// The id of the member in its group.
    pub member_id: String,
    /// Set for a static member.
    pub instance_id: Option<String>,
    /// What the member said about itself when it joined.
    pub metadata: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Not in the group, and does not want to be.
    Away,
    /// Not in a generation. The next step is to join.
    Outside,
    Joining,
    Assigning,
    Syncing,
    Stable,
    /// The member leaves as soon as the join in flight has returned its id.
    AwaitingId,
    /// The coordinator must be told.
    Leaving,
}

#[derive(Debug)]
pub(crate) struct Classic {
    settings: Settings,
    state: State,
    member_id: String,
    generation: i32,
    joined: Identity,
    /// Whether to join again after leaving.
    comes_back: bool,
    /// Why another round is needed, if it is.
    rejoin: Option<Reason>,
    /// The current round, with its assignments as soon as they exist.
    round: Option<Round>,
    assignments: Assignments,
    heartbeat_at: Instant,
    in_flight_request: InFlightRequest,
    timeout: RetryBackoff,
}

const NO_GENERATION: i32 = -1;

impl Classic {
    pub(crate) fn new(settings: Settings, now: Instant) -> Self {
        Self {
            timeout: RetryBackoff::new(settings.backoff),
            settings,
            state: State::Away,
            member_id: String::new(),
            generation: NO_GENERATION,
            joined: Identity::default(),
            comes_back: false,
            rejoin: None,
            round: None,
            assignments: Assignments::new(),
            heartbeat_at: now,
            in_flight_request: InFlightRequest::default(),
        }
    }

    /// Wants to be a member from now on.
    pub(crate) fn enter(&mut self) {
        match self.state {
            State::Away => self.state = State::Outside,
            // First tell the coordinator that the member leaves. It then comes back, with a new id.
            State::AwaitingId | State::Leaving => self.comes_back = true,
            _ => {}
        }
    }

    /// Asks for another round.
    pub(crate) fn rejoin(&mut self, reason: impl Into<Reason>) {
        if matches!(
            self.state,
            State::Joining | State::Assigning | State::Syncing | State::Stable
        ) {
            self.rejoin.get_or_insert(reason.into());
        }
    }

    /// Ends the membership. Without a choice, a static member stays until its session ends.
    pub(crate) fn leave(&mut self, choice: Option<Leave>) {
        self.comes_back = false;
        if matches!(self.state, State::AwaitingId | State::Leaving) {
            return;
        }

        let is_static = self.settings.instance_id.is_some();
        let leaves = choice.map_or(!is_static, |choice| choice == Leave::Yes);
        self.timeout.succeeded();
        self.state = match self.state {
            _ if !leaves => State::Away,
            State::Away => State::Away,
            _ if !self.member_id.is_empty() => State::Leaving,
            // A static member gets its id only with the round. The coordinator finds it by its
            // instance id.
            State::Joining if is_static => State::Leaving,
            State::Joining => State::AwaitingId,
            _ => State::Away,
        };

        if self.state == State::AwaitingId {
            return;
        }
        self.in_flight_request.close();
        if self.state == State::Away {
            self.forget_member();
        }
    }

    /// Ends the wait of a leaving member for its id. Call it while no join is on the network that
    /// will return one.
    pub(crate) fn expect_no_id(&mut self) {
        if self.state == State::AwaitingId {
            self.finish_leaving();
        }
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity {
            generation: self.generation,
            member_id: self.member_id.clone(),
        }
    }

    /// Returns the last identity in the group. It stays after the group has removed the member.
    pub(crate) fn joined(&self) -> &Identity {
        &self.joined
    }

    pub(crate) fn is_stable(&self) -> bool {
        self.state == State::Stable
    }

    /// Whether the member has left the group and does not come back.
    pub(crate) fn is_away(&self) -> bool {
        self.state == State::Away
    }

    /// Whether the member is in the group, or wants to be.
    pub(crate) fn is_in(&self) -> bool {
        !matches!(self.state, State::Away | State::AwaitingId | State::Leaving)
    }

    /// Returns the number of the open request.
    pub(crate) fn in_flight_request(&self) -> Option<u64> {
        self.in_flight_request.number()
    }

    /// Whether a new question can be asked now.
    pub(crate) fn can_request(&self, now: Instant) -> bool {
        self.in_flight_request.number().is_none() && self.timeout.is_over(now)
    }

    /// Whether the caller must prepare the next join.
    pub(crate) fn wants_to_join(&self) -> bool {
        match self.state {
            State::Outside => true,
            State::Stable => self.rejoin.is_some(),
            _ => false,
        }
    }

    /// Joins. The caller must have given up what the group distributes anew.
    pub(crate) fn join(&mut self) -> JoinParameters {
        self.state = State::Joining;
        self.in_flight_request.begin();
        let reason = self
            .rejoin
            .take()
            .unwrap_or(Cow::Borrowed("the member is new"));
        JoinParameters {
            identity: self.identity(),
            reason,
        }
    }

    /// Returns what to do now, apart from joining.
    pub(crate) fn next<J>(&mut self, now: Instant) -> Option<MemberRequest<J>> {
        if !self.can_request(now) {
            return None;
        }
        let request = match self.state {
            State::Assigning => MemberRequest::Assign(self.round.clone()?),
            State::Syncing => {
                let assignments = std::mem::take(&mut self.assignments);
                MemberRequest::Sync {
                    round: self.round.clone()?,
                    assignments,
                }
            }
            State::Stable if self.heartbeat_at <= now => {
                self.heartbeat_at = now + self.settings.heartbeat_interval;
                MemberRequest::Heartbeat(self.identity())
            }
            State::Leaving => MemberRequest::Leave(self.member_id.clone()),
            _ => return None,
        };
        self.in_flight_request.begin();
        Some(request)
    }

    /// Makes the next heartbeat due at a multiple of a quarter of the interval since `origin`, and
    /// never later than it was.
    ///
    /// Members with the same origin then wake up together, which costs a program with many of them
    /// much less.
    pub(crate) fn align_heartbeat(&mut self, origin: Instant) {
        let step = (self.settings.heartbeat_interval / 4).as_nanos().max(1);
        let excess = self
            .heartbeat_at
            .saturating_duration_since(origin)
            .as_nanos()
            % step;
        self.heartbeat_at -= Duration::from_nanos(u64::try_from(excess).unwrap_or(0));
    }

    /// Returns when to call [`Classic::next`] again, after it has returned nothing at `now`.
    pub(crate) fn wake_at(&self, now: Instant) -> Option<Instant> {
        if self.in_flight_request.number().is_some() {
            return None;
        }
        let pause = self.timeout.until.filter(|until| *until > now);
        match self.state {
            State::Away => None,
            State::Stable => pause.or(Some(self.heartbeat_at)),
            _ => pause,
        }
    }

    /// Takes a response, which is of no use unless this returns true. Then call the method for what
    /// was answered.
    pub(crate) fn is_awaited(&mut self, number: u64) -> bool {
        self.in_flight_request.close_if(number)
    }

    /// Records the id with which to join.
    pub(crate) fn is_named(&mut self, member_id: String) {
        self.timeout.succeeded();
        self.member_id = member_id;
        self.state = if self.state == State::AwaitingId {
            State::Leaving
        } else {
            State::Outside
        };
    }

    pub(crate) fn has_joined(&mut self, round: Round) {
        if self.state == State::AwaitingId {
            return self.is_named(round.member_id);
        }
        self.timeout.succeeded();
        self.generation = round.generation;
        self.member_id.clone_from(&round.member_id);
        self.state = if round.members.is_some() {
            State::Assigning
        } else {
            State::Syncing
        };
        self.round = Some(round);
    }

    /// Takes over what this member has decided as the leader.
    pub(crate) fn has_assigned(&mut self, assignments: Assignments) {
        self.timeout.succeeded();
        self.assignments = assignments;
        self.state = State::Syncing;
    }

    /// Records that the member has its part. Returns the round.
    pub(crate) fn has_synced(&mut self, now: Instant) -> Option<Round> {
        self.timeout.succeeded();
        self.state = State::Stable;
        self.joined = self.identity();
        self.heartbeat_at = now + self.settings.heartbeat_interval;
        self.round.take()
    }

    pub(crate) fn is_alive(&mut self) {
        self.timeout.succeeded();
    }

    /// Records that the coordinator was told that the member leaves. If it did not receive that,
    /// the session times out.
    pub(crate) fn has_left(&mut self) {
        if self.state == State::Leaving {
            self.finish_leaving();
        }
    }

    fn finish_leaving(&mut self) {
        self.state = if self.comes_back {
            State::Outside
        } else {
            State::Away
        };
        self.in_flight_request.close();
        self.forget_member();
    }

    /// Takes an error in place of a response.
    pub(crate) fn failed<J>(
        &mut self,
        now: Instant,
        requested: &MemberRequest<J>,
        error: Error,
    ) -> NextStep {
        if self.state == State::AwaitingId {
            self.finish_leaving();
            return NextStep::Nothing;
        }

        match error.code() {
            Some(ErrorCode::UNKNOWN_MEMBER_ID) => {
                self.timeout.failed_once(now);
                self.member_id.clear();
                return self.fall_out();
            }
            Some(ErrorCode::ILLEGAL_GENERATION) => {
                self.timeout.failed_once(now);
                return self.fall_out();
            }
            Some(ErrorCode::REBALANCE_IN_PROGRESS) => {
                match requested {
                    MemberRequest::Heartbeat(_) => {
                        self.timeout.succeeded();
                        self.rejoin("the group rebalances");
                    }
                    _ => {
                        self.timeout.failed_once(now);
                        self.again();
                    }
                }
                return NextStep::Nothing;
            }
            _ => {}
        }

        let kind = match (requested, error.code()) {
            // Like no response, this says nothing about the member.
            (MemberRequest::Heartbeat(_), Some(ErrorCode::UNKNOWN_SERVER_ERROR)) => {
                Failure::Passing
            }
            _ => failure(&error),
        };

        let then = match kind {
            Failure::Coordinator => NextStep::FindCoordinator,
            Failure::Passing => NextStep::Nothing,
            Failure::Report => NextStep::Report(error),
            Failure::Final => {
                self.forget_member();
                self.state = State::Away;
                return NextStep::Failed(error);
            }
        };
        self.timeout.failed(now);

        match requested {
            MemberRequest::Join(_) => self.state = State::Outside,
            // The round may have continued without this member. Joining again shows that.
            MemberRequest::Sync { .. } => self.again(),
            _ => {}
        }
        then
    }

    /// Joins again with the same id.
    fn again(&mut self) {
        self.state = State::Outside;
        self.round = None;
        self.rejoin
            .get_or_insert(Cow::Borrowed("the group rebalances"));
    }

    fn fall_out(&mut self) -> NextStep {
        self.generation = NO_GENERATION;
        (self.round, self.rejoin) = (None, Some(Cow::Borrowed("it was taken for gone")));
        self.state = State::Outside;
        NextStep::FellOut
    }

    fn forget_member(&mut self) {
        self.member_id.clear();
        self.generation = NO_GENERATION;
        (self.round, self.rejoin) = (None, None);
    }
}
