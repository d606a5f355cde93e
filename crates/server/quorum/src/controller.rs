//! The controller actor: decides, proposes, answers.
//!
//! Proposals that wait together are decided one after another, each against the image that those
//! before it will leave behind, and their records are proposed as one batch: one flush for all. The
//! next batch is decided when this one is committed, so the speculative image never outlives a
//! turn. A proposal is bound to the term in which it was decided, and within a term nobody else
//! proposes: what was decided on is what it is appended to.
//!
//! The controller also watches over the brokers: one that has been silent for its session timeout
//! is fenced. And it holds elections by itself from time to time. When each is due is kept in
//! memory, and begins anew with each term.
//!
//! Openraft takes an append that fails for the end of the node. So what the machine has no room for
//! is refused before it is proposed.
use crate::{
    Error,
    disk::{self, Shortage},
    log_store::{LogStore, now_ms},
    raft_types::{Metadata, MetadataBatch},
    room::{self, SpaceBudget},
    state_machine::StateMachine,
};
use base::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use bytes::Bytes;
use metadata::{
    MetadataImage, Record,
    controller::{
        Decision, ElectionDefaults, ElectionTimer, ElectionType, Sessions, fence_broker,
        hold_elections,
    },
};
use openraft::{
    Raft,
    errors::{ClientWriteError, ForwardToLeader},
    impls::ProgressResponder,
};
use records::HEADER_LEN;
use std::{collections::VecDeque, panic::AssertUnwindSafe, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};

/// An answer, and the offset up to which an image must be applied to show what was decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedDecision<R> {
    /// The offset that an image must have reached to show the decision.
    pub offset: Offset,
    /// The response.
    pub reply: R,
}

type Answer = Box<dyn FnOnce(Result<Offset, Error>) + Send>;

/// Decides on an image: the records, and whom to tell when they are committed. Or is told that
/// nobody decides here.
pub(crate) type Proposal =
    Box<dyn FnOnce(Result<(&MetadataImage, &mut Sessions), Error>) -> (Vec<Record>, Answer) + Send>;

/// Records of one batch, beyond which proposals wait for the next. One proposal may have more.
const MAX_BATCH_RECORDS: usize = 10_000;
/// The most that a record takes in a batch besides its value.
const RECORD_OVERHEAD: usize = 32;
/// How long a new leader may take to apply what came before it.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a leader whose term has ended waits to learn whether its last batch was committed.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(3);

/// A proposal and where its answer will come.
pub(crate) fn proposal<R, F>(
    decide: F,
) -> (
    Proposal,
    oneshot::Receiver<Result<CommittedDecision<R>, Error>>,
)
where
    R: Send + 'static,
    F: FnOnce(&MetadataImage, &mut Sessions) -> Result<Decision<R>, Error> + Send + 'static,
{
    let (sender, receiver) = oneshot::channel();
    // Whoever asked may have gone; what was decided stays.
    let decide = |(image, sessions): (&MetadataImage, &mut Sessions)| decide(image, sessions);
    let proposal = move |leading: Result<(&MetadataImage, &mut Sessions), Error>| match leading
        .and_then(decide)
    {
        Ok(Decision { records, reply }) => {
            let answer = move |committed: Result<Offset, Error>| {
                drop(sender.send(committed.map(|offset| CommittedDecision { offset, reply })));
            };
            (records, Box::new(answer) as Answer)
        }
        Err(error) => (
            Vec::new(),
            Box::new(move |_| drop(sender.send(Err(error)))) as Answer,
        ),
    };
    (Box::new(proposal), receiver)
}

pub(crate) struct Controller {
    pub(crate) raft: Raft<Metadata, StateMachine>,
    pub(crate) log: LogStore,
    pub(crate) images: watch::Receiver<Arc<MetadataImage>>,
    pub(crate) proposals: mpsc::Receiver<Proposal>,
    pub(crate) sessions: Sessions,
    pub(crate) elections: ElectionTimer,
    pub(crate) election_defaults: ElectionDefaults,
    /// The last epoch for which it was looked who leads.
    pub(crate) epoch: LeaderEpoch,
}

/// A broker that is being fenced, and whether it was.
struct Fencing {
    broker: NodeId,
    epoch: BrokerEpoch,
    fenced: oneshot::Receiver<Result<CommittedDecision<()>, Error>>,
}

/// What the controller acts on.
enum Next {
    Proposal(Proposal),
    /// A broker's session may have run out.
    Silence,
    Elections,
    /// Another controller may lead.
    Epoch,
}

impl Controller {
    /// Ends when no handle is left that could propose.
    pub(crate) async fn run(mut self) {
        let mut waiting = VecDeque::new();
        loop {
            let mut fencing = Vec::new();
            match self.next().await {
                Some(Next::Proposal(first)) => waiting.push_back(first),
                Some(Next::Silence) => waiting.extend(self.fence_silent(&mut fencing)),
                Some(Next::Elections) => waiting.extend(self.hold_elections()),
                Some(Next::Epoch) => self.begin_sessions(),
                None => return,
            }
            while !waiting.is_empty() {
                while let Ok(next) = self.proposals.try_recv() {
                    waiting.push_back(next);
                }
                self.turn(&mut waiting).await;
            }
            self.fence_again(fencing);
        }
    }

    /// Proposals come first: a heartbeat that has arrived counts.
    async fn next(&mut self) -> Option<Next> {
        let silence = self
            .sessions
            .wake_at()
            .map_or_else(far_away, Instant::from_std);
        let elections = self
            .elections
            .wake_at()
            .map_or_else(far_away, Instant::from_std);
        let epoch = self.epoch;
        tokio::select! {
            biased;
            proposal = self.proposals.recv() => proposal.map(Next::Proposal),
            Ok(_) = self.images.wait_for(|image| image.epoch() > epoch) => Some(Next::Epoch),
            () = tokio::time::sleep_until(silence) => Some(Next::Silence),
            () = tokio::time::sleep_until(elections) => Some(Next::Elections),
        }
    }

    /// A new leader gives each broker the whole session timeout. A controller that does not lead
    /// watches over nobody.
    fn begin_sessions(&mut self) {
        let image = self.images.borrow().clone();
        self.epoch = image.epoch();
        let now = Instant::now().into_std();
        if self.raft.as_leader().is_ok() {
            self.sessions.enter_epoch_of(&image, now);
            self.elections.start(now);
        } else {
            self.sessions.clear();
            self.elections.stop();
        }
    }

    fn fence_silent(&mut self, fencing: &mut Vec<Fencing>) -> Vec<Proposal> {
        let silent = self.sessions.expire(Instant::now().into_std()).into_iter();
        let fence = |(broker, epoch)| {
            let decide = move |image: &MetadataImage, _: &mut Sessions| {
                Ok(fence_broker(image, broker, epoch)?)
            };
            let (proposal, fenced) = proposal(decide);
            fencing.push(Fencing {
                broker,
                epoch,
                fenced,
            });
            proposal
        };
        silent.map(fence).collect()
    }

    /// Sees to it that those who could not be fenced are fenced later. A leader that has not heard
    /// from most voters for a moment may write nothing, and nobody else watches over the brokers.
    fn fence_again(&mut self, fencing: Vec<Fencing>) {
        for Fencing {
            broker,
            epoch,
            mut fenced,
        } in fencing
        {
            if let Ok(Ok(_)) = fenced.try_recv() {
                tracing::info!(%broker, "the broker is fenced: its session has ended");
            } else {
                self.sessions
                    .expire_again(broker, epoch, Instant::now().into_std());
            }
        }
    }

    fn hold_elections(&mut self) -> Vec<Proposal> {
        let due = self
            .elections
            .take_due(Instant::now().into_std())
            .into_iter();
        let hold = |election| {
            let decide = move |image: &MetadataImage, _: &mut Sessions| {
                let decision = hold_elections(image, election);
                match (decision.reply, election) {
                    (0, _) => {}
                    (partitions, ElectionType::Preferred) => {
                        tracing::info!(
                            partitions,
                            "partitions go back to the first of their replicas"
                        );
                    }
                    (partitions, ElectionType::Unclean) => {
                        tracing::warn!(partitions, "partitions get leaders that may lack records");
                    }
                }
                Ok(decision)
            };

            // Nobody waits for the answer.
            proposal(decide).0
        };
        due.map(hold).collect()
    }

    async fn turn(&mut self, waiting: &mut VecDeque<Proposal>) {
        let (term, image) = match self.leading().await {
            Ok(leading) => leading,
            Err(refuse) => {
                for proposal in waiting.drain(..) {
                    let (_, answer) = proposal(Err(refuse()));
                    answer(Err(refuse()));
                }
                return;
            }
        };

        let now = Instant::now().into_std();
        self.sessions.enter_epoch_of(&image, now);

        // The first image of an epoch may come before this node knows that it leads.
        if self.elections.wake_at().is_none() {
            self.elections.start(now);
        }

        let mut speculative =
            MetadataImage::clone(&image).with_election_defaults(self.election_defaults);
        let mut records = Vec::new();
        let mut answers = Vec::new();
        let mut room = SpaceBudget::new(self.log.free_bytes());
        while records.len() < MAX_BATCH_RECORDS
            && let Some(proposal) = waiting.pop_front()
        {
            let Some((mut decided, answer)) = decide(proposal, &speculative, &mut self.sessions)
            else {
                continue;
            };

            if let Err(shortage) = room.take(&decided) {
                answer(Err(self.refusal(&shortage)()));
                continue;
            }

            match speculative.apply_all(&decided) {
                Ok(()) => {
                    records.append(&mut decided);
                    answers.push(answer);
                }
                Err(error) => {
                    tracing::error!(%error, "a decision does not fit the image that it was made for");
                    answer(Err(error.into()));
                }
            }
        }

        if records.is_empty() {
            answers
                .into_iter()
                .for_each(|answer| answer(Ok(image.last_offset())));
            return;
        }

        let proposed = self.propose(&records, term).await;
        for answer in answers {
            answer(match &proposed {
                Ok(offset) => Ok(*offset),
                Err(refuse) => Err(refuse()),
            });
        }
    }

    /// The term that this node leads, and the image with all that came before it.
    async fn leading(&mut self) -> Result<(u64, Arc<MetadataImage>), Refusal> {
        let leader = self.raft.as_leader().map_err(not_leader)?;
        let term = leader.term();
        let epoch = LeaderEpoch(i32::try_from(term).unwrap_or(i32::MAX));
        // The leader's first entry is the last that it did not propose itself.
        let caught_up = self.images.wait_for(|image| image.epoch() >= epoch);
        match tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await {
            Ok(Ok(image)) => Ok((term, image.clone())),
            Ok(Err(_)) => Err(Box::new(|| Error::Stopped)),
            Err(_) => Err(Box::new(|| Error::NoLeader)),
        }
    }

    fn refusal(&self, shortage: &std::io::Error) -> Refusal {
        let shortage = disk::shortage(shortage).unwrap_or(Shortage::Room);
        let path = self.log.dir().to_owned();
        Box::new(move || Error::Io {
            path: path.clone(),
            source: shortage.into(),
        })
    }

    async fn propose(&self, records: &[Record], term: u64) -> Result<Offset, Refusal> {
        let may_use_reserve = records.iter().all(room::may_use_reserve);
        let encoded: Result<Vec<Bytes>, _> = records.iter().map(metadata::record::encode).collect();
        let records = match encoded {
            Ok(records) => records,
            Err(error) => return Err(Box::new(move || Error::TooLarge(Box::new(error)))),
        };
        let bytes = records
            .iter()
            .map(|record| (record.len() + RECORD_OVERHEAD) as u64)
            .sum::<u64>();
        let room = self
            .log
            .make_room(bytes + HEADER_LEN as u64, may_use_reserve)
            .await;
        room.map_err(|shortage| self.refusal(&shortage))?;

        let batch = MetadataBatch {
            timestamp_ms: now_ms(),
            records,
            kraft_version: None,
        };
        let (responder, response) = ProgressResponder::complete_only();
        let leader = crate::raft_types::CommittedLeader::new(term);
        let written = self
            .raft
            .write(batch)
            .with_leader(leader)
            .responder(responder)
            .await;
        if written.is_err() {
            return Err(Box::new(|| Error::Stopped));
        }

        let response = tokio::select! {
            biased;
            response = response => response,
            () = self.outcome_is_overdue(term) => return Err(Box::new(|| Error::Unknown)),
        };
        match response {
            Ok(Ok(written)) => written.data.map_err(|refused| -> Refusal {
                Box::new(move || Error::Raft(refused.to_string()))
            }),
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => Err(not_leader(forward)),
            Ok(Err(ClientWriteError::LogEntryDiscarded(_))) => Err(Box::new(|| Error::Unknown)),
            Ok(Err(other)) => {
                let text = other.to_string();
                Err(Box::new(move || Error::Raft(text.clone())))
            }
            Err(_) => Err(Box::new(|| Error::Stopped)),
        }
    }

    /// Waits until this term has been over for a while. Only the next leader can say what became of
    /// a batch, and there may be none.
    async fn outcome_is_overdue(&self, term: u64) {
        drop(
            self.raft
                .wait(None)
                .metrics(|metrics| metrics.current_term > term, "the end of the term")
                .await,
        );
        tokio::time::sleep(OUTCOME_TIMEOUT).await;
    }
}

/// Errors are not cloned, but several may hear of the same one.
type Refusal = Box<dyn Fn() -> Error + Send + Sync>;

#[expect(
    clippy::needless_pass_by_value,
    reason = "it is what an error is mapped with"
)]
fn not_leader(forward: ForwardToLeader<Metadata>) -> Refusal {
    let leader = forward.leader_id.map(|key| key.id);
    Box::new(move || Error::NotLeader { leader })
}

/// `None` if the decision panicked: whoever asked sees that no answer comes, and the others are not
/// hurt.
fn decide(
    proposal: Proposal,
    image: &MetadataImage,
    sessions: &mut Sessions,
) -> Option<(Vec<Record>, Answer)> {
    std::panic::catch_unwind(AssertUnwindSafe(|| proposal(Ok((image, sessions))))).ok()
}

fn far_away() -> Instant {
    Instant::now() + Duration::from_secs(24 * 3600)
}
