//! The way to the other controllers, and their messages to this one.
//!
//! This crate opens no connection. A [`ControllerNetwork`] carries the bytes of a message to
//! another controller and brings its answer back; whoever listens for this one hands them to
//! [`Quorum::answer`].
use crate::{
    Error, Quorum, VoterEndpoint, VoterKey,
    disk::invalid,
    life::{self, OwnLife},
    log_store::now_ms,
    messages::{self, Answer, AppendAnswer, Message, MovedVoter, Recipient, SnapshotPart},
    node::fatal,
    origin::{Claim, OwnOrigin, SenderLog},
    raft_types::{LogId, Metadata, Vote, Voter},
    snapshot,
    state_machine::{SnapshotData, blocking},
    timeouts::transfer_time,
};
use base::NodeId;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft::{
    OptionalSend,
    async_runtime::watch::WatchReceiver as _,
    errors::{RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable},
    network::{RPCOption, RaftNetworkFactory, RaftNetworkV2},
    raft::{
        AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
    type_config::alias::SnapshotOf,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    pin::pin,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::Mutex, time::Instant};

/// Bytes of a snapshot that are sent at a time.
const PART_BYTES: usize = 1 << 20;
/// Different errors that are logged while one voter does not answer.
const MAX_CAUSES: usize = 8;

/// What a message between controllers is for. Only messages for the same purpose may wait for each
/// other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessagePurpose {
    /// Entries of the log.
    Log,
    /// Votes and heartbeats, which must not wait behind entries of the log.
    Election,
    /// Parts of a snapshot.
    Snapshot,
}

/// Carries messages to other controllers.
pub trait ControllerNetwork: Send + Sync + 'static {
    /// Sends a message to a controller that listens at these endpoints, and returns its answer.
    ///
    /// An error of the kind [`io::ErrorKind::ConnectionRefused`] says that no process listens
    /// there.
    fn send(
        &self,
        to: NodeId,
        endpoints: &[VoterEndpoint],
        purpose: MessagePurpose,
        message: Bytes,
    ) -> BoxFuture<'static, io::Result<Bytes>>;

    /// Like [`Self::send`], with what the sender says about its log's [origin](crate::Origin). That
    /// is for [`Quorum::answer_with_origin`], and must travel where earlier releases do not look.
    /// A network without such a place leaves it out.
    fn send_with_origin(
        &self,
        to: NodeId,
        endpoints: &[VoterEndpoint],
        purpose: MessagePurpose,
        message: Bytes,
        _origin: Bytes,
    ) -> BoxFuture<'static, io::Result<Bytes>> {
        self.send(to, endpoints, purpose, message)
    }

    /// Waits until the connection for [`MessagePurpose::Election`] to this controller is closed, or
    /// cannot be opened. A network that cannot tell waits for ever. The end of a leader is then
    /// noticed by its silence.
    fn closed(&self, _to: NodeId, _endpoints: &[VoterEndpoint]) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    /// Returns the name of the listener at which this node connects to controllers, if they may
    /// have several.
    fn listener(&self) -> Option<&str> {
        None
    }

    /// Returns the TLS and SASL for requests to controllers that are no messages of Raft.
    fn credentials(&self) -> transport::Credentials {
        transport::Credentials::default()
    }
}

/// For a quorum of one, which has nobody to talk to.
#[derive(Debug)]
pub struct NoNetwork;

impl ControllerNetwork for NoNetwork {
    fn send(
        &self,
        to: NodeId,
        _: &[VoterEndpoint],
        _: MessagePurpose,
        _: Bytes,
    ) -> BoxFuture<'static, io::Result<Bytes>> {
        let text =
            format!("controller {to} cannot be reached: this node has no listener for controllers");
        Box::pin(async move { Err(io::Error::new(io::ErrorKind::Unsupported, text)) })
    }
}

/// Where voters listen. Those that the settings name have their addresses from there, so that they
/// can move; of others, the log knows it.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    configured: Arc<BTreeMap<VoterKey, VoterEndpoint>>,
    /// The addresses of the others, as the log or they themselves said last. A voter that moved
    /// could not get the entry of the log that says so before its new address is used.
    newest: Arc<parking_lot::Mutex<BTreeMap<VoterKey, Vec<VoterEndpoint>>>>,
}

impl Addresses {
    pub(crate) fn new(configured: BTreeMap<VoterKey, VoterEndpoint>) -> Self {
        Self {
            configured: Arc::new(configured),
            newest: Arc::default(),
        }
    }

    pub(crate) fn of<'a>(&'a self, key: &VoterKey, voter: &'a Voter) -> &'a [VoterEndpoint] {
        self.configured
            .get(key)
            .map_or(&voter.endpoints[..], std::slice::from_ref)
    }

    /// Whether messages to the voter reach the process with these endpoints already. It may have
    /// gained or lost a listener.
    pub(crate) fn is_used(
        &self,
        key: &VoterKey,
        voter: &Voter,
        endpoints: &[VoterEndpoint],
    ) -> bool {
        let used = self.used(key, voter);
        let has = |is_same: fn(&VoterEndpoint, &VoterEndpoint) -> bool| {
            used.iter()
                .any(|old| endpoints.iter().any(|new| is_same(old, new)))
        };
        // Each node's settings name one listener of the voters. While those change, the addresses
        // say nothing.
        let is_other_listener =
            self.configured.contains_key(key) && !has(|old, new| old.listener == new.listener);
        is_other_listener || has(|old, new| (&old.host, old.port) == (&new.host, new.port))
    }

    /// Where messages to the voter go.
    pub(crate) fn used(&self, key: &VoterKey, voter: &Voter) -> Vec<VoterEndpoint> {
        let newest = self.newest.lock().get(key).cloned();
        newest.unwrap_or_else(|| self.of(key, voter).to_vec())
    }

    pub(crate) fn note(&self, key: VoterKey, endpoints: Vec<VoterEndpoint>) {
        if !self.configured.contains_key(&key) {
            self.newest.lock().insert(key, endpoints);
        }
    }
}

/// The voters that do not answer, and since when.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnreachableVoters(Arc<parking_lot::Mutex<BTreeMap<VoterKey, Outage>>>);

#[derive(Debug)]
struct Outage {
    since: Instant,
    /// The errors that were logged. A later one can say more, such as who responds in the voter's
    /// place.
    causes: BTreeSet<String>,
}

impl UnreachableVoters {
    /// For how long the voter has not answered. `None` if it answered the last message.
    pub(crate) fn since(&self, voter: &VoterKey) -> Option<Duration> {
        self.0
            .lock()
            .get(voter)
            .map(|outage| outage.since.elapsed())
    }

    pub(crate) fn forget(&self, voter: &VoterKey) {
        self.0.lock().remove(voter);
    }

    pub(crate) fn note(&self, voter: VoterKey, error: Option<&io::Error>) {
        let mut lost = self.0.lock();
        match error {
            Some(error) => {
                let outage = lost.entry(voter).or_insert_with(|| Outage {
                    since: Instant::now(),
                    causes: BTreeSet::new(),
                });
                if outage.causes.len() < MAX_CAUSES && outage.causes.insert(error.to_string()) {
                    tracing::warn!(%voter, %error, "another controller does not answer");
                }
            }
            None if lost.remove(&voter).is_some() => {
                tracing::info!(%voter, "the other controller answers again");
            }
            None => {}
        }
    }
}

/// Makes the ways to the other voters for openraft.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) cluster_id: String,
    pub(crate) life: OwnLife,
    pub(crate) origin: OwnOrigin,
    pub(crate) addresses: Addresses,
    pub(crate) lost: UnreachableVoters,
    pub(crate) network: Arc<dyn ControllerNetwork>,
    pub(crate) request_timeout: Duration,
}

impl Network {
    /// Sends a small message that is not openraft's.
    pub(crate) async fn tell(
        &self,
        other: VoterKey,
        voter: &Voter,
        message: &Message,
    ) -> io::Result<Answer> {
        let recipient = Recipient {
            cluster_id: self.cluster_id.clone(),
            voter: other,
        };
        let (bytes, _) = messages::encode(&self.life.address(recipient), message, now_ms())?;
        let endpoints = self.addresses.used(&other, voter);
        let origin = self.origin.claim().encode();
        messages::decode_answer(
            self.network
                .send_with_origin(
                    other.id,
                    &endpoints,
                    MessagePurpose::Election,
                    bytes,
                    origin,
                )
                .await?,
        )
    }

    /// Waits until the connection that [`Network::tell`] uses is closed.
    pub(crate) async fn closed(&self, other: VoterKey, voter: &Voter) {
        self.network
            .closed(other.id, &self.addresses.used(&other, voter))
            .await;
    }
}

impl RaftNetworkFactory<Metadata> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: VoterKey, voter: &Voter) -> Peer {
        Peer {
            recipient: Recipient {
                cluster_id: self.cluster_id.clone(),
                voter: target,
            },
            life: self.life.clone(),
            origin: self.origin.clone(),
            endpoints: self.addresses.of(&target, voter).to_vec(),
            addresses: self.addresses.clone(),
            lost: self.lost.clone(),
            network: self.network.clone(),
            request_timeout: self.request_timeout,
        }
    }
}

/// Another voter.
pub(crate) struct Peer {
    recipient: Recipient,
    life: OwnLife,
    origin: OwnOrigin,
    endpoints: Vec<VoterEndpoint>,
    addresses: Addresses,
    lost: UnreachableVoters,
    network: Arc<dyn ControllerNetwork>,
    request_timeout: Duration,
}

impl Peer {
    /// Returns the answer, and the last entry that was sent if there was no room for all.
    async fn ask(
        &self,
        purpose: MessagePurpose,
        message: &Message,
        option: &RPCOption,
    ) -> Result<(Answer, Option<LogId>), Unreachable<Metadata>> {
        let ask = async {
            let recipient = self.life.address(self.recipient.clone());
            let (bytes, last_sent) = messages::encode(&recipient, message, now_ms())?;
            let newest = self
                .addresses
                .newest
                .lock()
                .get(&self.recipient.voter)
                .cloned();
            let endpoints = newest.as_ref().unwrap_or(&self.endpoints);

            // openraft's times fit votes and heartbeats. For the rest, they are too short for a slow
            // link.
            let limit = match purpose {
                MessagePurpose::Election => option.hard_ttl(),
                MessagePurpose::Log | MessagePurpose::Snapshot => {
                    self.request_timeout + transfer_time(bytes.len())
                }
            };
            let to = self.recipient.voter.id;
            let origin = self.origin.claim().encode();
            let answer = self
                .network
                .send_with_origin(to, endpoints, purpose, bytes, origin);
            let answer = tokio::time::timeout(limit, answer)
                .await
                .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
            Ok((messages::decode_answer(answer)?, last_sent))
        };

        let answered: io::Result<_> = ask.await;
        self.lost
            .note(self.recipient.voter, answered.as_ref().err());
        answered.map_err(|error| Unreachable::from_string(error.to_string()))
    }
}

/// Returns the vote of the leader that has handed over to a candidate, if this voter follows it.
///
/// The message does not name that leader. But a term has only one, and the candidate stands for the
/// next term.
fn transferring_leader(own: Vote, candidate: Vote) -> Option<Vote> {
    (own.leader_id.term + 1 == candidate.leader_id.term).then_some(own)
}

fn unexpected(answer: &Answer) -> Unreachable<Metadata> {
    Unreachable::from_string(format!(
        "the answer belongs to another question: {answer:?}"
    ))
}

impl RaftNetworkV2<Metadata> for Peer {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Metadata>,
        option: RPCOption,
    ) -> Result<AppendResult<Metadata>, RPCError<Metadata>> {
        let purpose = if request.entries.is_empty() {
            MessagePurpose::Election
        } else {
            MessagePurpose::Log
        };
        let previous = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id);

        let asked = self.ask(purpose, &Message::Append(request), &option).await;
        match asked.map_err(RPCError::Unreachable)? {
            (Answer::Append(AppendAnswer::Success), cut_at) => Ok(Ok(cut_at.or(last).or(previous))),
            (Answer::Append(AppendAnswer::Conflict), _) if let Some(log_id) = previous => {
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (Answer::Append(AppendAnswer::HigherVote(vote)), _) => {
                Ok(Err(AppendError::HigherVote(vote)))
            }
            (other, _) => Err(RPCError::Unreachable(unexpected(&other))),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Metadata>,
        option: RPCOption,
    ) -> Result<VoteResponse<Metadata>, RPCError<Metadata>> {
        let is_transfer = request.leadership_transfer_from.is_some();
        let message = Message::Vote {
            request,
            is_transfer,
        };
        let asked = self.ask(MessagePurpose::Election, &message, &option).await;
        match asked.map_err(RPCError::Unreachable)? {
            (Answer::Vote(response), _) => Ok(response),
            (other, _) => Err(RPCError::Unreachable(unexpected(&other))),
        }
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Metadata>,
        option: RPCOption,
    ) -> Result<VoteResponse<Metadata>, RPCError<Metadata>> {
        let asked = self
            .ask(
                MessagePurpose::Election,
                &Message::PreVote(request),
                &option,
            )
            .await;
        match asked.map_err(RPCError::Unreachable)? {
            (Answer::Vote(response), _) => Ok(response),
            (other, _) => Err(RPCError::Unreachable(unexpected(&other))),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Metadata>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Metadata>, RPCError<Metadata>> {
        let asked = self
            .ask(
                MessagePurpose::Election,
                &Message::TransferLeader(request),
                &option,
            )
            .await;
        match asked.map_err(RPCError::Unreachable)? {
            (Answer::TransferLeader { is_accepted: true }, _) => Ok(Ok(())),
            (other, _) => Err(RPCError::Unreachable(unexpected(&other))),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Metadata, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Metadata>, StreamingError<Metadata>> {
        let mut cancel = pin!(cancel);
        let contents = snapshot.snapshot;
        let mut position = 0;
        loop {
            let end = contents.len().min(position + PART_BYTES);
            let part = SnapshotPart {
                vote,
                position: position as u64,
                bytes: contents.slice(position..end),
                is_last: end == contents.len(),
            };
            let message = Message::Snapshot(part);
            let asked = tokio::select! {
                biased;
                closed = &mut cancel => return Err(StreamingError::Closed(closed)),
                asked = self.ask(MessagePurpose::Snapshot, &message, &option) => asked,
            };
            match asked.map_err(StreamingError::Unreachable)? {
                (Answer::Snapshot(Some(vote)), _) => return Ok(SnapshotResponse::new(vote)),
                (Answer::Snapshot(None), _) if end < contents.len() => position = end,
                (other, _) => return Err(StreamingError::Unreachable(unexpected(&other))),
            }
        }
    }
}

/// A snapshot that another controller is sending.
#[derive(Debug, Default)]
pub(crate) struct IncomingSnapshot(Mutex<Option<(Vote, Vec<u8>)>>);

impl IncomingSnapshot {
    /// Returns the whole file when this was its last part.
    async fn take(&self, part: SnapshotPart) -> io::Result<Option<Bytes>> {
        let mut incoming = self.0.lock().await;
        if part.position == 0 {
            *incoming = Some((part.vote, Vec::new()));
        }
        let is_next = |(vote, received): &&mut (Vote, Vec<u8>)| {
            *vote == part.vote && received.len() as u64 == part.position
        };
        let Some((_, received)) = incoming.as_mut().filter(is_next) else {
            return Err(invalid("a part of a snapshot came out of order"));
        };
        received.extend_from_slice(&part.bytes);
        if !part.is_last {
            return Ok(None);
        }
        Ok(incoming.take().map(|(_, received)| Bytes::from(received)))
    }
}

impl Quorum {
    /// Answers a message of another controller.
    ///
    /// # Errors
    /// For a message that belongs to another cluster or voter, or that cannot be read, and when
    /// this member has stopped.
    pub async fn answer(&self, message: Bytes) -> Result<Bytes, Error> {
        self.answer_boxed(message, None).await
    }

    /// Like [`Self::answer`], for a message of [`ControllerNetwork::send_with_origin`].
    ///
    /// # Errors
    /// Also if the sender's log has another origin.
    pub async fn answer_with_origin(&self, message: Bytes, origin: Bytes) -> Result<Bytes, Error> {
        self.answer_boxed(message, Claim::decode(origin)).await
    }

    /// Boxed, so that openraft is compiled here and not in each crate that polls the future.
    #[inline(never)]
    fn answer_boxed(
        &self,
        message: Bytes,
        claim: Option<Claim>,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(self.answer_inner(message, claim))
    }

    async fn answer_inner(&self, message: Bytes, claim: Option<Claim>) -> Result<Bytes, Error> {
        let refused = |error: io::Error| Error::Message(error.to_string());
        let (mut recipient, message) = messages::decode(message).map_err(refused)?;
        let life = life::take_from(&mut recipient);
        let is_for_cluster = recipient.cluster_id == self.config().cluster_id;
        let by_life = match is_for_cluster {
            true => self.check_life(&life, &message),
            false => Ok(()),
        };
        if let Some(vote) = message.vote().filter(|_| by_life.is_ok()) {
            self.stop_for_other_quorum(&recipient, vote.leader_id.voted_for);
        }

        // New disks have the first life, so this check must also see what the one above refuses.
        let claim = claim.filter(|_| is_for_cluster && recipient.voter.id == self.key().id);
        let by_origin = self.check_origin(claim, &message);
        by_life?;
        let sender_log = by_origin?;

        self.check_recipient(&recipient)?;
        self.check_sender(&message)?;
        let raft = self.raft();
        let failed = |error: RaftError<Metadata>| Error::Raft(error.to_string());
        let without_vote = || {
            let vote = raft.metrics().borrow_watched().vote;
            Answer::Vote(VoteResponse::new(vote, self.log().last_log_id(), false))
        };
        let is_refused = match &message {
            Message::PreVote(_) if self.has_live_leader() => true,
            Message::Vote { request, .. } | Message::PreVote(request) => {
                sender_log == SenderLog::WithoutOrigin
                    || self.may_lack_what_counts(request).await
                    || self.was_removed(request)
            }
            _ => false,
        };

        let answer = match message {
            _ if is_refused => without_vote(),
            Message::LastEntry => without_vote(),
            Message::Vote {
                mut request,
                is_transfer,
            } => {
                if is_transfer {
                    let own = raft.metrics().borrow_watched().vote;
                    request.leadership_transfer_from = transferring_leader(own, request.vote);
                }
                Answer::Vote(raft.vote(request).await.map_err(failed)?)
            }
            Message::PreVote(request) => {
                Answer::Vote(raft.pre_vote(request).await.map_err(failed)?)
            }
            Message::Append(request) => {
                if request.vote.leader_id.term >= raft.metrics().borrow_watched().current_term {
                    self.contact().note_message();
                }
                Answer::Append(match raft.append_entries(request).await.map_err(failed)? {
                    Ok(_) => AppendAnswer::Success,
                    Err(AppendError::Conflict { .. }) => AppendAnswer::Conflict,
                    Err(AppendError::HigherVote(vote)) => AppendAnswer::HigherVote(vote),
                })
            }
            Message::Snapshot(part) => {
                let vote = part.vote;
                match self.incoming_snapshot().take(part).await.map_err(refused)? {
                    None => Answer::Snapshot(None),
                    Some(contents) => Answer::Snapshot(Some(self.install(vote, contents).await?)),
                }
            }
            Message::TransferLeader(request) => {
                let accepted = raft.handle_transfer_leader(request).await.map_err(fatal)?;
                Answer::TransferLeader {
                    is_accepted: accepted.is_ok(),
                }
            }
            Message::Run(id) if id == self.run_id() => Answer::SameRun,
            Message::Run(_) => return Err(Error::SecondRun(self.key().id)),
            Message::Moved(MovedVoter { key, endpoints }) => {
                let moved = self.moved(key, endpoints).await;
                Answer::Moved {
                    is_accepted: moved.is_ok(),
                }
            }
        };
        Ok(messages::encode_answer(&answer))
    }

    /// Refuses to follow a voter that this one cannot reach itself: the brokers here could not
    /// reach it either. Another leader is elected then.
    fn check_sender(&self, message: &Message) -> Result<(), Error> {
        let Some(vote) = message.vote() else {
            return Ok(());
        };
        let sender = vote.leader_id.voted_for;
        // A leader of an earlier term is told so.
        let is_old = vote.leader_id.term < self.raft().metrics().borrow_watched().current_term;
        match self.lost().since(&sender) {
            Some(silence) if !is_old && silence > self.timers().fetch => Err(Error::Message(
                format!("it is from voter {sender}, which does not answer this one"),
            )),
            _ => Ok(()),
        }
    }

    async fn install(&self, vote: Vote, contents: Bytes) -> Result<Vote, Error> {
        let read = contents.clone();
        let decoded = blocking(&self.log().host().threads, move || snapshot::decode(read)).await;
        let meta = decoded
            .map_err(|error| Error::Message(error.to_string()))?
            .meta;
        let snapshot = SnapshotOf::<Metadata, SnapshotData> {
            meta,
            snapshot: contents,
        };
        Ok(self
            .raft()
            .install_full_snapshot(vote, snapshot)
            .await
            .map_err(fatal)?
            .vote)
    }
}
