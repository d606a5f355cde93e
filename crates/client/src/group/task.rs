//! The task of a [`super::Member`]. It keeps the membership alive while the program does other
//! work.
//!
//! What only the program can say is asked for with a channel for the response. If the response is
//! no longer needed, the channel is closed.
use super::{
    JoinedMember, Round,
    classic::{self, Assignments, Classic, JoinParameters, Settings},
    coordinator::{Coordinator, GroupSettings, JoinOutcome},
    retry::NextStep,
    session::Lease,
};
use crate::{Error, future::boxed};
use bytes::Bytes;
use protocol::ErrorCode;
use std::{sync::LazyLock, time::Instant};
use tokio::{
    sync::{mpsc, oneshot},
    task::{AbortHandle, JoinSet},
};

/// The names of protocols, each with what the member says in it.
type Protocols = Vec<(String, Bytes)>;

type MemberRequest = classic::MemberRequest<JoinParameters>;

/// What the program wants. The member leaves when the channel is closed.
#[derive(Debug)]
pub(super) enum Command {
    /// Join again after [`Notification::Failed`].
    Enter,
    Rejoin(String),
}

/// What the program learns, and is asked.
#[derive(Debug)]
pub(super) enum Notification {
    /// The member wants to join and needs to know what to say.
    Prepare(oneshot::Sender<Protocols>),
    /// Decide what the members get.
    Assign {
        round: Round,
        members: Vec<JoinedMember>,
        response: oneshot::Sender<Assignments>,
    },
    Joined {
        round: classic::Round,
        assignment: Bytes,
    },
    FellOut,
    Failed(Error),
}

#[derive(Debug)]
pub(super) struct Task {
    coordinator: Coordinator,
    member: Classic,
    lease: Lease,
    /// When the last request was sent that found the group without a rebalance.
    stable_at: Option<Instant>,
    orders: mpsc::UnboundedReceiver<Command>,
    news: mpsc::UnboundedSender<Notification>,
    preparation: Preparation,
    jobs: JoinSet<(u64, MemberRequest, Result<MemberResponse, Error>)>,
    requested: Option<OpenRequest>,
}

/// What the member will say when it joins.
#[derive(Debug)]
enum Preparation {
    None,
    Asked(oneshot::Receiver<Protocols>),
    Ready(Protocols),
}

#[derive(Debug)]
enum MemberResponse {
    Joined(JoinOutcome),
    Assigned(Assignments),
    Synced(Bytes),
    Alive,
    Left,
}

/// A request that is in progress.
#[derive(Debug)]
struct OpenRequest {
    number: u64,
    job: AbortHandle,
    sent: Instant,
    /// Whether the coordinator may wait for all members before it responds.
    waits_for_others: bool,
}

impl Task {
    pub(super) fn new(
        coordinator: Coordinator,
        settings: Settings,
        lease: Lease,
        orders: mpsc::UnboundedReceiver<Command>,
        news: mpsc::UnboundedSender<Notification>,
    ) -> Self {
        let mut member = Classic::new(settings, Instant::now());
        member.enter();
        let preparation = Preparation::None;
        let jobs = JoinSet::new();
        Self {
            coordinator,
            member,
            lease,
            stable_at: None,
            orders,
            news,
            preparation,
            jobs,
            requested: None,
        }
    }

    pub(super) async fn run(mut self) {
        static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
        let mut is_gone = false;
        loop {
            let now = Instant::now();
            if !self.coordinator.owes_member_id() {
                self.member.expect_no_id();
            }

            self.cancel_request();
            self.ask(now);
            if is_gone && self.member.is_away() {
                return;
            }

            self.member.align_heartbeat(*ORIGIN);
            let wake_at = self.member.wake_at(now);
            tokio::select! {
                order = self.orders.recv(), if !is_gone => match order {
                    Some(Command::Enter) => self.member.enter(),
                    Some(Command::Rejoin(reason)) => {
                        self.member.rejoin(reason);
                        // What it was about to say may have changed.
                        self.preparation = Preparation::None;
                    }
                    None => {
                        is_gone = true;
                        self.lease.end();
                        self.member.leave(None);
                    }
                },
                Some(done) = self.jobs.join_next() => {
                    // A cancelled job has no result.
                    if let Ok((number, requested, response)) = done {
                        self.take(Instant::now(), number, &requested, response);
                    }
                }
                protocols = said(&mut self.preparation) => {
                    // A program that is gone is noticed above.
                    self.preparation = protocols.map_or(Preparation::None, Preparation::Ready);
                }
                () = sleep_until(wake_at) => {}
            }
        }
    }

    /// Cancels the request that the member no longer needs, if there is one.
    fn cancel_request(&mut self) {
        let in_flight_request = self.member.in_flight_request();
        let Some(requested) = self
            .requested
            .take_if(|requested| in_flight_request != Some(requested.number))
        else {
            return;
        };
        requested.job.abort();
        if requested.waits_for_others {
            // The next response would come only after this one.
            self.coordinator.disconnect();
        }
    }

    fn ask(&mut self, now: Instant) {
        if !self.member.wants_to_join() {
            self.preparation = Preparation::None;
        } else if self.member.can_request(now) {
            match std::mem::replace(&mut self.preparation, Preparation::None) {
                Preparation::None => {
                    let (says, said) = oneshot::channel();
                    let _ = self.news.send(Notification::Prepare(says));
                    self.preparation = Preparation::Asked(said);
                }
                Preparation::Ready(protocols) => {
                    let joining = self.member.join();
                    return self.begin(MemberRequest::Join(joining), protocols);
                }
                requested @ Preparation::Asked(_) => self.preparation = requested,
            }
        }

        if let Some(request) = self.member.next(now) {
            self.begin(request, Protocols::new());
        }
    }

    /// Begins to answer a question of the state machine. `protocols` is for a join.
    fn begin(&mut self, request: MemberRequest, protocols: Protocols) {
        tracing::debug!(group = %self.coordinator.group(), ?request, "request to the coordinator");
        let Some(number) = self.member.in_flight_request() else {
            return;
        };

        let waits_for_others =
            matches!(request, MemberRequest::Join(_) | MemberRequest::Sync { .. });
        let coordinator = self.coordinator.clone();
        let news = self.news.clone();
        let sent = Instant::now();
        let job = self.jobs.spawn(boxed(async move {
            let response = match &request {
                MemberRequest::Join(joining) => coordinator
                    .join(joining, protocols)
                    .await
                    .map(MemberResponse::Joined),
                MemberRequest::Assign(round) => Ok(MemberResponse::Assigned(
                    assign(&coordinator, &news, round).await,
                )),
                MemberRequest::Sync { round, assignments } => coordinator
                    .sync(round, assignments.clone())
                    .await
                    .map(MemberResponse::Synced),
                MemberRequest::Heartbeat(identity) => coordinator
                    .alive(identity)
                    .await
                    .map(|()| MemberResponse::Alive),
                MemberRequest::Leave(member_id) => coordinator
                    .leave(member_id)
                    .await
                    .map(|()| MemberResponse::Left),
            };
            (number, request, response)
        }));
        self.requested = Some(OpenRequest {
            number,
            job,
            sent,
            waits_for_others,
        });
    }

    fn take(
        &mut self,
        now: Instant,
        number: u64,
        requested: &MemberRequest,
        response: Result<MemberResponse, Error>,
    ) {
        let open = self
            .requested
            .take_if(|requested| requested.number == number);
        tracing::debug!(group = %self.coordinator.group(), ?response, "response of the coordinator");
        if let MemberRequest::Leave(_) = requested {
            return self.member.has_left();
        }
        if !self.member.is_awaited(number) {
            return;
        }
        if let Some(open) = open {
            self.renew(open.sent, requested, &response);
        }

        let error = match response {
            Ok(MemberResponse::Joined(JoinOutcome::MemberId(member_id))) => {
                return self.member.is_named(member_id);
            }
            Ok(MemberResponse::Joined(JoinOutcome::Round(round))) => {
                return self.member.has_joined(round);
            }
            Ok(MemberResponse::Assigned(assignments)) => {
                return self.member.has_assigned(assignments);
            }
            Ok(MemberResponse::Synced(assignment)) => {
                if let Some(round) = self.member.has_synced(now) {
                    let _ = self.news.send(Notification::Joined { round, assignment });
                }
                return;
            }
            Ok(MemberResponse::Alive | MemberResponse::Left) => return self.member.is_alive(),
            Err(error) => error,
        };

        let reason = crate::Chain(&error).to_string();
        match self.member.failed(now, requested, error) {
            NextStep::Nothing => {}
            NextStep::FindCoordinator => self.coordinator.forget(),
            NextStep::FellOut => {
                tracing::warn!(group = %self.coordinator.group(), error = reason, "the group has removed this member");
                // The program must first learn that it has nothing any more.
                self.preparation = Preparation::None;
                self.lease.end();
                let _ = self.news.send(Notification::FellOut);
            }
            NextStep::Report(_) => {
                tracing::warn!(group = %self.coordinator.group(), error = reason, "the coordinator refused a request");
            }
            NextStep::Failed(error) => {
                tracing::warn!(group = %self.coordinator.group(), error = reason, "the group member cannot continue");
                self.lease.end();
                let _ = self.news.send(Notification::Failed(error));
            }
        }
    }

    /// Extends the lease if the response shows that the coordinator has counted the request as a
    /// heartbeat.
    fn renew(
        &mut self,
        sent: Instant,
        requested: &MemberRequest,
        response: &Result<MemberResponse, Error>,
    ) {
        let GroupSettings {
            session_timeout,
            rebalance_timeout,
            ..
        } = *self.coordinator.terms();
        match (requested, response) {
            (_, Ok(MemberResponse::Synced(_) | MemberResponse::Alive)) => {
                self.stable_at = Some(sent);
                self.lease.renew(sent, session_timeout);
            }
            // A member that does not join in time is removed in spite of its heartbeats.
            (MemberRequest::Heartbeat(_), Err(error))
                if error.code() == Some(ErrorCode::REBALANCE_IN_PROGRESS) =>
            {
                let Some(stable_at) = self.stable_at else {
                    return;
                };
                let left = rebalance_timeout
                    .max(session_timeout)
                    .saturating_sub(sent - stable_at);
                self.lease.renew(sent, session_timeout.min(left));
            }
            _ => {}
        }
    }
}

/// Lets the program decide what the members get, while heartbeats continue.
async fn assign(
    coordinator: &Coordinator,
    news: &mpsc::UnboundedSender<Notification>,
    round: &classic::Round,
) -> Assignments {
    if round.keeps_assignment {
        return Assignments::new();
    }
    let (response, responded) = oneshot::channel();
    let led = Round {
        generation: round.generation,
        member_id: round.member_id.clone(),
        protocol: round.protocol.clone(),
    };
    let members = round.members.clone().unwrap_or_default();
    let _ = news.send(Notification::Assign {
        round: led,
        members,
        response,
    });
    tokio::select! {
        // Without a response, the program is gone, and the member leaves.
        response = responded => response.unwrap_or_default(),
        never = coordinator.stay_alive(round) => never,
    }
}

/// Waits for what the program says. `None` if it is gone.
async fn said(preparation: &mut Preparation) -> Option<Protocols> {
    match preparation {
        Preparation::Asked(said) => said.await.ok(),
        Preparation::None | Preparation::Ready(_) => std::future::pending().await,
    }
}

pub(super) async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}
