//! Notices that the leader, or the majority behind it, is gone.
//!
//! - A leader sends heartbeats. It steps down when no majority has acknowledged one for the fetch
//!   timeout.
//! - A follower knows no leader after the same silence. openraft would name the last one for ever.
//! - A follower also keeps a connection to the leader. When that closes and a new one is refused,
//!   the leader's process has ended. The follower then drops the leader's lease, and stands for
//!   election without waiting for a timeout.
//! - It does the same when the node [suspects](Quorum::set_suspects) the leader, and no message of
//!   Raft contradicts that.
//!
//! A false alarm disturbs nobody: an election begins with a pre-vote, which every voter refuses
//! that still has its leader.
//!
//! Silence is counted in ticks and not read from the clock, so that a process that was paused does
//! not blame the others.
//!
//! Sources: KIP-996 (pre-vote), section 6.2 of Ongaro's dissertation (a leader steps down).
use crate::{
    Quorum, VoterKey,
    log_store::{LogStore, is_sole_voter},
    messages::Message,
    network::Network,
    raft_types::{Metadata, StoredMembership, Vote, Voter},
    state_machine::StateMachine,
    timeouts::Timers,
};
use base::NodeId;
use openraft::{
    Raft,
    async_runtime::watch::WatchReceiver as _,
    metrics::RaftServerMetrics,
    raft::{TransferLeaderRequest, VoteRequest},
};
use std::{collections::BTreeSet, future::pending, io, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

/// Pause before a leader is probed again after a failure. A dying process can close its connections
/// before its listener.
const PROBE_BACKOFF: Duration = Duration::from_millis(20);
/// For how long a network may repeat the error of an earlier attempt to connect.
const STALE_ERRORS: Duration = Duration::from_millis(300);
/// How long the first candidate waits, so that the other followers have noticed the end of the
/// leader, too.
const FIRST_TURN: Duration = Duration::from_millis(20);
/// The time from one candidate to the next, without round trips. Candidates that begin together
/// split the vote.
const TURN: Duration = Duration::from_millis(100);

/// What a follower knows of its leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderContact {
    /// When the leader's last message came.
    last_message: parking_lot::Mutex<Option<Instant>>,
    absence: watch::Sender<Absence>,
    /// The nodes whose keepalives have stopped.
    suspects: watch::Sender<BTreeSet<NodeId>>,
}

/// Why the leader of a term counts as gone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Absence {
    term: u64,
    is_silent: bool,
    refuses_connections: bool,
    is_suspect: bool,
}

impl Absence {
    pub(crate) fn is_of(self, term: u64) -> bool {
        self.term == term && (self.is_silent || self.refuses_connections || self.is_suspect)
    }
}

impl LeaderContact {
    pub(crate) fn note_message(&self) {
        *self.last_message.lock() = Some(Instant::now());
    }

    fn has_message_within(&self, time: Duration) -> bool {
        self.last_message
            .lock()
            .is_some_and(|at| at.elapsed() < time)
    }

    pub(crate) fn absence(&self) -> Absence {
        *self.absence.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Absence> {
        self.absence.subscribe()
    }

    fn update(&self, term: u64, change: impl FnOnce(&mut Absence)) {
        self.absence.send_if_modified(|absence| {
            let before = *absence;
            if absence.term != term {
                *absence = Absence {
                    term,
                    ..Absence::default()
                };
            }
            change(absence);
            *absence != before
        });
    }
}

impl Quorum {
    /// Names the nodes that this one no longer hears. If the leader is among them, this voter
    /// stands for election before the fetch timeout. Call it several times a second, also when
    /// nothing has changed.
    pub fn set_suspects(&self, suspects: BTreeSet<NodeId>) {
        self.contact().suspects.send_replace(suspects);
    }

    /// Whether this voter follows a leader that is alive. It stands in for openraft's lease, which
    /// stays dropped after a false alarm.
    pub(crate) fn has_live_leader(&self) -> bool {
        let is_recent = self.contact().has_message_within(self.timers().lease);
        is_recent && self.leader().is_some() && !self.is_leader()
    }
}

pub(crate) struct Watchdog {
    pub(crate) key: VoterKey,
    pub(crate) raft: Raft<Metadata, StateMachine>,
    pub(crate) log: LogStore,
    pub(crate) network: Network,
    pub(crate) timers: Timers,
    pub(crate) contact: Arc<LeaderContact>,
}

/// A leader, and the voters in its term.
#[derive(Debug, PartialEq)]
struct Leadership {
    vote: Vote,
    membership: Arc<StoredMembership>,
}

impl Leadership {
    fn of(metrics: &RaftServerMetrics<Metadata>) -> Option<Self> {
        let is_settled = metrics.vote.committed
            && metrics.current_leader == Some(metrics.vote.leader_id.voted_for);
        is_settled.then(|| Self {
            vote: metrics.vote,
            membership: metrics.membership_config.clone(),
        })
    }

    fn term(&self) -> u64 {
        self.vote.leader_id.term
    }

    fn leader(&self) -> VoterKey {
        self.vote.leader_id.voted_for
    }

    fn followers(&self) -> Vec<VoterKey> {
        self.membership
            .membership()
            .voter_ids()
            .filter(|voter| *voter != self.leader())
            .collect()
    }
}

impl Watchdog {
    /// Ends with the Raft node.
    pub(crate) async fn run(self) {
        let mut metrics = self.raft.server_metrics();
        let mut former: Option<Leadership> = None;
        loop {
            let leadership = Leadership::of(&metrics.borrow_watched());
            let changed = async {
                while Leadership::of(&metrics.borrow_watched()) == leadership {
                    metrics.changed().await.ok()?;
                }
                Some(())
            };
            tokio::select! {
                biased;
                changed = changed => if changed.is_none() { return },
                never = self.watch(leadership.as_ref(), former.as_ref()) => never,
            }
            former = leadership;
        }
    }

    async fn watch(&self, leadership: Option<&Leadership>, former: Option<&Leadership>) -> ! {
        match leadership {
            None => {
                if let Some(former) = former {
                    self.repeat_election(former).await;
                }
                pending().await
            }
            Some(leadership) if leadership.leader() == self.key => self.lead(leadership).await,
            Some(leadership) => tokio::select! {
                biased;
                never = self.count_silence(leadership) => never,
                never = self.watch_connection(leadership) => never,
                never = self.watch_suspects(leadership) => never,
            },
        }
    }

    /// Stands once more if the election after the end of a leader has no winner. On a busy machine,
    /// candidates can miss their turns and split the vote, and openraft would wait for seconds
    /// then.
    async fn repeat_election(&self, former: &Leadership) {
        let absence = self.contact.absence();
        let has_ended =
            absence.term == former.term() && (absence.refuses_connections || absence.is_suspect);
        let rank = former
            .followers()
            .iter()
            .position(|voter| *voter == self.key);
        if let Some(rank) = rank.filter(|_| has_ended) {
            let quarters = u32::try_from(rank + 2).unwrap_or(u32::MAX);
            sleep((self.timers.election / 4).saturating_mul(quarters)).await;
            let _ = self.raft.trigger().elect(true).await;
        }
    }

    async fn lead(&self, leadership: &Leadership) -> ! {
        let membership = leadership.membership.membership();
        if membership.nodes().all(|(node, _)| *node == self.key) {
            pending::<!>().await;
        }

        let mut silence = Silence::default();
        loop {
            sleep(self.timers.heartbeat_interval).await;
            // Each call here fails only when the node stops, which ends the watchdog.
            let _ = self.raft.trigger().heartbeat().await;
            let acknowledged = self
                .raft
                .metrics()
                .borrow_watched()
                .last_quorum_acked
                .map(|at| at.into_inner());
            let silence = silence.tick(acknowledged, self.timers.heartbeat_interval);
            if silence >= self.timers.fetch && !is_sole_voter(membership, &self.key) {
                self.step_down(leadership, silence).await;
            }
        }
    }

    /// openraft has no such command. But a leader that votes for another voter in the next term is
    /// a follower. That is safe: the vote counts only if that voter requests it, and the logs are
    /// compared then.
    async fn step_down(&self, leadership: &Leadership, silence: Duration) {
        let Some(&other) = leadership.followers().first() else {
            return;
        };
        let request = VoteRequest::new(
            Vote::new(leadership.term() + 1, other),
            self.log.last_log_id(),
        );
        let raft = self.raft.clone();
        let epoch = leadership.term();

        // The caller is cancelled as soon as the vote has changed.
        let voting = tokio::spawn(async move {
            if raft
                .vote(request)
                .await
                .is_ok_and(|response| response.vote_granted)
            {
                tracing::warn!(
                    epoch,
                    ?silence,
                    "this controller steps down: no majority of the voters responds"
                );
            }
        });
        let _ = voting.await;
    }

    async fn count_silence(&self, leadership: &Leadership) -> ! {
        let mut silence = Silence::default();
        loop {
            sleep(self.timers.heartbeat_interval).await;
            let last_message = *self.contact.last_message.lock();
            let is_silent =
                silence.tick(last_message, self.timers.heartbeat_interval) >= self.timers.fetch;
            self.contact
                .update(leadership.term(), |absence| absence.is_silent = is_silent);
        }
    }

    async fn watch_suspects(&self, leadership: &Leadership) -> ! {
        let leader = leadership.leader().id;
        let mut suspects = self.contact.suspects.subscribe();
        let is_suspect = |suspects: &BTreeSet<NodeId>| {
            suspects.contains(&leader)
                && !self
                    .contact
                    .has_message_within(3 * self.timers.heartbeat_interval)
        };

        loop {
            self.contact
                .update(leadership.term(), |absence| absence.is_suspect = false);

            // The sender is in `self`, so waiting cannot fail.
            drop(suspects.wait_for(is_suspect).await);
            tracing::warn!(%leader, "the leading controller is silent; this one stands for election");
            let election = async {
                self.stand_for_election(leadership, Duration::ZERO, |absence| {
                    absence.is_suspect = true;
                })
                .await;
                pending::<()>().await;
            };
            tokio::select! {
                biased;
                _ = suspects.wait_for(|suspects| !is_suspect(suspects)) => {}
                () = election => {}
            }
        }
    }

    async fn watch_connection(&self, leadership: &Leadership) -> ! {
        let Some(leader) = leadership
            .membership
            .membership()
            .get_node(&leadership.leader())
        else {
            pending::<!>().await;
        };

        let mut trust_errors_from = Instant::now() + STALE_ERRORS;
        let mut round_trip = Duration::ZERO;
        let mut failures = 0;
        loop {
            match self.probe(leadership, leader).await {
                Ok(took) => {
                    self.contact.update(leadership.term(), |absence| {
                        absence.refuses_connections = false;
                    });
                    (trust_errors_from, round_trip, failures) = (Instant::now(), took, 0);
                    self.network.closed(leadership.leader(), leader).await;
                }
                Err(error)
                    if error.kind() == io::ErrorKind::ConnectionRefused
                        && Instant::now() >= trust_errors_from =>
                {
                    self.replace(leadership, round_trip).await;
                    sleep(self.timers.heartbeat_interval).await;
                }
                Err(_) => {
                    failures += 1;
                    sleep(
                        PROBE_BACKOFF
                            .saturating_mul(failures)
                            .min(self.timers.election),
                    )
                    .await;
                }
            }
        }
    }

    /// Returns the time of a round trip to the leader. That is the shorter of two, because the
    /// first may have to connect.
    async fn probe(&self, leadership: &Leadership, leader: &Voter) -> io::Result<Duration> {
        let mut shortest = Duration::MAX;
        for _ in 0..2 {
            let sent = Instant::now();
            let response = self
                .network
                .tell(leadership.leader(), leader, &Message::LastEntry);
            timeout(self.timers.request, response)
                .await
                .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))?;
            shortest = shortest.min(sent.elapsed());
        }
        Ok(shortest)
    }

    /// Replaces a leader that refuses connections.
    async fn replace(&self, leadership: &Leadership, round_trip: Duration) {
        let absence = self.contact.absence();
        if absence.term == leadership.term() && absence.refuses_connections {
            return;
        }
        tracing::info!(leader = %leadership.leader().id, "the leading controller refuses connections; another one is elected");
        self.stand_for_election(leadership, round_trip, |absence| {
            absence.refuses_connections = true;
        })
        .await;
    }

    /// Stands for election in turn with the other followers. After a lease, openraft's own timers
    /// do that.
    async fn stand_for_election(
        &self,
        leadership: &Leadership,
        round_trip: Duration,
        note_cause: fn(&mut Absence),
    ) {
        // This is how a leader that hands over has its lease dropped. It names no successor here.
        let resignation = TransferLeaderRequest::new(leadership.vote, leadership.leader(), None);
        let _ = self.raft.handle_transfer_leader(resignation).await;
        self.contact.update(leadership.term(), note_cause);

        let followers = leadership.followers();
        let Some(rank) = followers.iter().position(|voter| *voter == self.key) else {
            return;
        };

        let turns = |count: usize| {
            (TURN + round_trip).saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
        };
        let end = Instant::now() + self.timers.lease + turns(followers.len());
        sleep(FIRST_TURN + turns(rank)).await;
        while Instant::now() < end {
            let _ = self.raft.trigger().elect(true).await;
            sleep(turns(followers.len())).await;
        }
    }
}

/// For how long the time of the last sign of life has not changed.
#[derive(Debug)]
struct Silence<T> {
    last_sign: Option<T>,
    duration: Duration,
}

impl<T> Default for Silence<T> {
    fn default() -> Self {
        Self {
            last_sign: None,
            duration: Duration::ZERO,
        }
    }
}

impl<T: PartialEq> Silence<T> {
    fn tick(&mut self, last_sign: Option<T>, interval: Duration) -> Duration {
        self.duration = if last_sign == self.last_sign {
            self.duration + interval
        } else {
            Duration::ZERO
        };
        self.last_sign = last_sign;
        self.duration
    }
}
