//! Decides which request a transactional producer sends to its coordinators next, and what the
//! responses mean.
//!
//! ```text
//!   initializing ──► ready ◄──────────────┐
//!                      │ begin            │ done (after a failure with a new epoch)
//!                      ▼                  │
//!                     open ──commit──► committing
//!                      │ ╲               │
//!                      │  ╲ failed       │ failed
//!                      │   ▼             ▼
//!                      │   abortable ◄───┘        fatal: from every state, final
//!                      ▼       │
//!                   aborting ◄─┘
//! ```
//!
//! It sends one request at a time, in this order: find the coordinator, get a producer id, add
//! partitions and offsets, end the transaction. The end waits until no batch is left.
//!
//! There are two protocols. The cluster's feature `transaction.version` decides between them. It
//! can change between two transactions, but not within one.
//!
//! - In the first protocol, the coordinator must know a partition before a batch is sent there, and
//!   a group before its offsets are committed. If the response to such a request was lost, it is
//!   repeated before an abort. After a failure, InitProducerId starts a new epoch, so that late
//!   requests of the old one have no effect.
//! - In the second protocol (KIP-890), brokers add partitions and groups themselves, and the end of
//!   each transaction starts a new epoch.
//!
//! A transaction that has failed can be aborted. A producer that has failed cannot continue:
//! another one has replaced it, it has no permission, or the coordinator sends errors that it
//! should never send (KIP-1050).
//!
//! Connections, versions of requests and batches are not handled here. Two-phase commit (KIP-939)
//! is left out on purpose.
//!
//! Sources: KIP-98, KIP-360 (epoch after an abort), KIP-447 (group metadata), KIP-588 (timed-out
//! transactions), KIP-890.
use super::{
    batch::Identity,
    delivery::{Promise, fulfil},
};
use crate::{Backoff, Error, GroupMetadata, TopicPartition, admin::CommittedOffset};
use base::NodeId;
use protocol::ErrorCode;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::{Duration, Instant},
};

/// The longest pause before the first partition of a transaction is added again, while the last
/// transaction is still being finished.
const CONCURRENT_PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct Transactions {
    id: String,
    backoff: Backoff,
    state: State,
    identity: Option<Identity>,
    cluster: BrokerFeatures,
    /// Whether the current transaction uses the second protocol.
    second: bool,
    coordinator: Option<NodeId>,
    group_coordinators: BTreeMap<String, NodeId>,
    /// How many transactions have begun.
    number: u64,
    /// Partitions with records that the coordinator does not know yet. In `pending_partitions` are
    /// those that it is being told of, in `partitions` those that it knows.
    new_partitions: BTreeSet<TopicPartition>,
    pending_partitions: BTreeSet<TopicPartition>,
    partitions: BTreeSet<TopicPartition>,
    offsets: VecDeque<Offsets>,
    /// Whether the coordinator may know of this transaction.
    started: bool,
    /// An addition whose response was lost. The coordinator may or may not have it.
    in_doubt: Option<Addition>,
    /// Whether a new epoch is needed before the next transaction.
    needs_epoch: bool,
    /// Whether the transaction has ended and only the new epoch is missing.
    ended: bool,
    waiting: Option<Promise>,
    /// Why a transaction failed that was aborted after its handle was dropped. The next `begin`
    /// reports it.
    unreported: Option<Error>,
    is_asking: bool,
    failures: u32,
    blocked_until: Option<Instant>,
}

#[derive(Clone, Debug)]
enum State {
    Initializing,
    Ready,
    Open,
    Committing,
    Aborting,
    Abortable(Error),
    Fatal(Error),
}

/// What the brokers of the cluster support, according to the last response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct BrokerFeatures {
    /// Whether `transaction.version` is 2 or more.
    pub(super) second_protocol: bool,
    /// Whether InitProducerId can start a new epoch (version 3).
    pub(super) raises_epochs: bool,
}

/// Something that the first protocol adds to a transaction.
#[derive(Clone, Debug)]
enum Addition {
    Partitions(Vec<TopicPartition>),
    Group(String),
}

#[derive(Debug)]
struct Offsets {
    group: GroupMetadata,
    left: BTreeMap<TopicPartition, CommittedOffset>,
    /// Whether the coordinator knows the group.
    added: bool,
    promise: Promise,
}

/// A request to a coordinator.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum CoordinatorRequest {
    Coordinator,
    GroupCoordinator(String),
    /// With the identity that needs a new epoch.
    Identity(NodeId, Option<Identity>),
    AddPartitions(NodeId, Identity, Vec<TopicPartition>),
    AddOffsets(NodeId, Identity, String),
    CommitOffsets {
        node: NodeId,
        identity: Identity,
        group: GroupMetadata,
        offsets: BTreeMap<TopicPartition, CommittedOffset>,
        second: bool,
    },
    End {
        node: NodeId,
        identity: Identity,
        commit: bool,
        second: bool,
    },
}

impl CoordinatorRequest {
    fn addition(&self) -> Option<Addition> {
        match self {
            Self::AddPartitions(_, _, partitions) => Some(Addition::Partitions(partitions.clone())),
            Self::AddOffsets(_, _, group) => Some(Addition::Group(group.clone())),
            _ => None,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) enum CoordinatorResponse {
    Coordinator(NodeId),
    Identity(Identity),
    /// The response to [`CoordinatorRequest::AddPartitions`] and
    /// [`CoordinatorRequest::CommitOffsets`].
    Partitions(Vec<(TopicPartition, ErrorCode)>),
    OffsetsAdded,
    /// With the identity for the next transaction, in the second protocol.
    Ended(Option<Identity>),
}

/// What to do after an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Again,
    /// Look for the coordinator and try again.
    Elsewhere,
    Abortable,
    /// The transaction can be aborted if the producer can get a new epoch.
    NewEpoch,
    Fatal,
}

impl Transactions {
    pub(super) fn new(id: String, backoff: Backoff, initialized: Promise) -> Self {
        Self {
            id,
            backoff,
            state: State::Initializing,
            identity: None,
            cluster: BrokerFeatures::default(),
            second: false,
            coordinator: None,
            group_coordinators: BTreeMap::new(),
            number: 0,
            new_partitions: BTreeSet::new(),
            pending_partitions: BTreeSet::new(),
            partitions: BTreeSet::new(),
            offsets: VecDeque::new(),
            started: false,
            in_doubt: None,
            needs_epoch: false,
            ended: false,
            waiting: Some(initialized),
            unreported: None,
            is_asking: false,
            failures: 0,
            blocked_until: None,
        }
    }

    pub(super) fn identity(&self) -> Option<Identity> {
        self.identity
    }

    /// Whether batches can be sent without adding their partition first.
    pub(super) fn is_second_protocol(&self) -> bool {
        self.second
    }

    /// Returns the number of the current transaction, from 1.
    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// Begins a transaction. Fails once if [`Transactions::abort_unheld`] has aborted the last one.
    pub(super) fn begin(&mut self) -> Result<(), Error> {
        self.refuse_if_failed()?;
        assert!(
            matches!(self.state, State::Ready),
            "a transaction begins when the one before has ended"
        );
        if let Some(error) = self.unreported.take() {
            return Err(error);
        }
        self.state = State::Open;
        self.number += 1;
        Ok(())
    }

    /// Whether a record can be added now.
    pub(super) fn check_open(&self) -> Result<(), Error> {
        self.refuse_if_failed()?;
        match self.state {
            State::Open => Ok(()),
            _ => Err(Error::NotInTransaction),
        }
    }

    /// Records that a record goes to this partition.
    pub(super) fn add_partition(&mut self, at: TopicPartition) {
        if self.second {
            self.started = true;
            self.partitions.insert(at);
        } else if !self.partitions.contains(&at) && !self.pending_partitions.contains(&at) {
            self.new_partitions.insert(at);
        }
    }

    /// Whether a batch can be sent to this partition. In the first protocol, the coordinator must
    /// know it first.
    pub(super) fn may_send(&self, at: &TopicPartition) -> bool {
        !self.is_fatal() && self.partitions.contains(at)
    }

    pub(super) fn send_offsets(
        &mut self,
        offsets: BTreeMap<TopicPartition, CommittedOffset>,
        group: GroupMetadata,
    ) -> Result<Promise, Error> {
        self.check_open()?;
        let promise = Promise::default();
        if offsets.is_empty() {
            fulfil(&promise, Ok(()));
        } else {
            self.started |= self.second;
            let added = self.second;
            self.offsets.push_back(Offsets {
                group,
                left: offsets,
                added,
                promise: promise.clone(),
            });
        }
        Ok(promise)
    }

    /// Ends the transaction. After an error, it can only be aborted.
    pub(super) fn end(&mut self, commit: bool) -> Result<Promise, Error> {
        match (&self.state, commit) {
            (State::Open, true) => self.state = State::Committing,
            (State::Open | State::Abortable(_), false) => {
                self.state = State::Aborting;
                self.new_partitions.clear();
                self.drop_offsets(&Error::TransactionAborted { cause: None });
            }
            _ => {
                self.refuse_if_failed()?;
                return Err(Error::NotInTransaction);
            }
        }

        self.needs_epoch |= self.changes_protocol();
        self.blocked_until = None;
        let promise = Promise::default();
        self.waiting = Some(promise.clone());
        Ok(promise)
    }

    /// Aborts a failed transaction whose commit was dropped. Returns whether there was one. Call it
    /// only if no handle for the transaction is left.
    pub(super) fn abort_unheld(&mut self) -> bool {
        let State::Abortable(error) = &self.state else {
            return false;
        };
        self.unreported = Some(error.clone());
        self.end(false).expect("what is abortable can be aborted");
        true
    }

    /// Returns the reason if waiting batches are to be dropped.
    pub(super) fn gives_up(&self) -> Option<Error> {
        match &self.state {
            State::Aborting => Some(Error::TransactionAborted { cause: None }),
            State::Abortable(error) | State::Fatal(error) => Some(error.clone()),
            State::Initializing | State::Ready | State::Open | State::Committing => None,
        }
    }

    pub(super) fn is_fatal(&self) -> bool {
        matches!(self.state, State::Fatal(_))
    }

    /// Whether the last transaction has ended, or the producer has failed.
    pub(super) fn is_settled(&self) -> bool {
        matches!(self.state, State::Ready | State::Fatal(_))
    }

    /// Records that a batch was not delivered. The transaction can no longer be committed.
    pub(super) fn batch_failed(&mut self, error: &Error) {
        let fatal = match error {
            Error::UnsupportedVersion { .. } | Error::UnsupportedApi { .. } => true,
            other => other.code().is_some_and(|code| {
                matches!(
                    code,
                    ErrorCode::CLUSTER_AUTHORIZATION_FAILED
                        | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
                        | ErrorCode::PRODUCER_FENCED
                        | ErrorCode::UNSUPPORTED_VERSION
                        | ErrorCode::INVALID_PRODUCER_ID_MAPPING
                )
            }),
        };

        let verdict = if fatal {
            Verdict::Fatal
        } else {
            Verdict::NewEpoch
        };
        self.fail(verdict, error.clone());
    }

    /// Records that a record was refused. The transaction can no longer be committed, because a
    /// record would be missing.
    pub(super) fn record_refused(&mut self, error: &Error) {
        if matches!(self.state, State::Open) {
            self.fail(Verdict::Abortable, error.clone());
        }
    }

    /// The producer was dropped. Aborts an open transaction. Also aborts one that is being
    /// committed if it has `undelivered` batches, because they will not be sent.
    pub(super) fn close(&mut self, undelivered: bool) {
        if matches!(self.state, State::Committing) && undelivered {
            self.fail(Verdict::Abortable, Error::Closed);
        }
        // This fails if there is nothing to abort.
        let _ = self.end(false);
    }

    /// Whether no transaction is open or being ended.
    pub(super) fn is_over(&self) -> bool {
        matches!(
            self.state,
            State::Initializing | State::Ready | State::Fatal(_)
        )
    }

    /// Fails everything, because the task of the producer has ended.
    pub(super) fn abandon(&mut self, error: &Error) {
        self.fail(Verdict::Fatal, error.clone());
    }

    /// Returns the next request, if one can be sent. `undelivered` says whether there are batches
    /// without an outcome.
    pub(super) fn next(&mut self, now: Instant, undelivered: bool) -> Option<CoordinatorRequest> {
        if self.is_asking || self.is_fatal() || self.blocked_until.is_some_and(|until| until > now)
        {
            return None;
        }
        let request = self.pick(undelivered)?;
        self.is_asking = true;
        Some(request)
    }

    fn pick(&mut self, undelivered: bool) -> Option<CoordinatorRequest> {
        let Some(node) = self.coordinator else {
            let idle = matches!(self.state, State::Ready | State::Fatal(_));
            return (!idle).then_some(CoordinatorRequest::Coordinator);
        };

        if matches!(self.state, State::Initializing) {
            return Some(CoordinatorRequest::Identity(node, self.identity));
        }
        let identity = self.identity?;
        match self.state {
            State::Open | State::Committing => {
                if !self.new_partitions.is_empty() {
                    self.pending_partitions.append(&mut self.new_partitions);
                }
                if !self.pending_partitions.is_empty() {
                    let partitions = self.pending_partitions.iter().cloned().collect();
                    return Some(CoordinatorRequest::AddPartitions(
                        node, identity, partitions,
                    ));
                }

                if let Some(offsets) = self.offsets.front() {
                    return Some(self.offsets_request(node, identity, offsets));
                }
                let commits = matches!(self.state, State::Committing);
                (commits && !undelivered)
                    .then(|| self.end_request(node, identity, true))
                    .flatten()
            }
            // The coordinator refuses to end a transaction that it does not know. So repeat the
            // addition first.
            State::Aborting if !undelivered => {
                match self.in_doubt.clone().filter(|_| !self.started) {
                    Some(Addition::Partitions(added)) => {
                        Some(CoordinatorRequest::AddPartitions(node, identity, added))
                    }
                    Some(Addition::Group(group)) => {
                        Some(CoordinatorRequest::AddOffsets(node, identity, group))
                    }
                    None => self.end_request(node, identity, false),
                }
            }
            _ => None,
        }
    }

    fn offsets_request(
        &self,
        node: NodeId,
        identity: Identity,
        offsets: &Offsets,
    ) -> CoordinatorRequest {
        let group = offsets.group.group_id.clone();
        if !offsets.added {
            return CoordinatorRequest::AddOffsets(node, identity, group);
        }
        match self.group_coordinators.get(&group) {
            None => CoordinatorRequest::GroupCoordinator(group),
            Some(&node) => CoordinatorRequest::CommitOffsets {
                node,
                identity,
                group: offsets.group.clone(),
                offsets: offsets.left.clone(),
                second: self.second,
            },
        }
    }

    /// Whether the next transaction is the first one in the second protocol. It needs a new epoch.
    /// The coordinator ends a transaction before the partitions learn of it. Until then, they would
    /// take records with the same epoch for a part of the old one.
    fn changes_protocol(&self) -> bool {
        self.cluster.second_protocol && !self.second
    }

    /// Returns the request that ends the transaction, or the one for the new epoch after it. A
    /// transaction that the coordinator does not know needs no end.
    fn end_request(
        &mut self,
        node: NodeId,
        identity: Identity,
        commit: bool,
    ) -> Option<CoordinatorRequest> {
        if self.started && !self.ended {
            return Some(CoordinatorRequest::End {
                node,
                identity,
                commit,
                second: self.second,
            });
        }
        if self.needs_epoch {
            return Some(CoordinatorRequest::Identity(node, Some(identity)));
        }
        self.finish();
        None
    }

    /// Returns when the next request can be sent, if only time is missing.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        self.blocked_until
            .filter(|until| !self.is_asking && *until > now)
    }

    /// Records what the cluster supports, as the coordinator's connection shows it.
    pub(super) fn learn(&mut self, features: BrokerFeatures) {
        self.cluster = features;
    }

    /// Records the response to a request.
    pub(super) fn on_response(
        &mut self,
        now: Instant,
        request: &CoordinatorRequest,
        response: Result<CoordinatorResponse, Error>,
    ) {
        self.is_asking = false;
        if self.is_fatal() {
            return;
        }
        let refusal = match response {
            Ok(response) => self.take(request, response),
            Err(error) => Some(error),
        };
        match refusal {
            None => {
                self.failures = 0;
                self.blocked_until = None;
            }
            Some(error) => self.refused(now, request, error),
        }
    }

    /// Applies a response. Returns the error that it contains, if there is one.
    fn take(
        &mut self,
        request: &CoordinatorRequest,
        response: CoordinatorResponse,
    ) -> Option<Error> {
        match (request, response) {
            (CoordinatorRequest::Coordinator, CoordinatorResponse::Coordinator(node)) => {
                self.coordinator = Some(node);
            }
            (
                CoordinatorRequest::GroupCoordinator(group),
                CoordinatorResponse::Coordinator(node),
            ) => {
                self.group_coordinators.insert(group.clone(), node);
            }
            (CoordinatorRequest::Identity(..), CoordinatorResponse::Identity(identity)) => {
                self.identity = Some(identity);
                self.finish();
            }
            (
                CoordinatorRequest::AddPartitions(_, _, requested),
                CoordinatorResponse::Partitions(responses),
            ) => {
                if let Some(error) = first_refusal(requested, &responses) {
                    return Some(error);
                }
                for at in requested {
                    self.pending_partitions.remove(at);
                    self.partitions.insert(at.clone());
                }
                self.started = true;
            }
            (CoordinatorRequest::AddOffsets(..), CoordinatorResponse::OffsetsAdded) => {
                self.started = true;
                if let Some(offsets) = self.offsets.front_mut() {
                    offsets.added = true;
                }
            }
            (
                CoordinatorRequest::CommitOffsets { offsets, .. },
                CoordinatorResponse::Partitions(responses),
            ) => {
                let requested: Vec<TopicPartition> = offsets.keys().cloned().collect();
                let refusal = first_refusal(&requested, &responses);

                // It may have been dropped with the transaction.
                let Some(front) = self.offsets.front_mut() else {
                    return refusal;
                };

                for (at, code) in &responses {
                    if code.is_ok() {
                        front.left.remove(at);
                    }
                }

                if front.left.is_empty()
                    && let Some(done) = self.offsets.pop_front()
                {
                    fulfil(&done.promise, Ok(()));
                }
                return refusal;
            }
            (CoordinatorRequest::End { .. }, CoordinatorResponse::Ended(next)) => {
                if let Some(next) = next {
                    self.identity = Some(next);
                    self.needs_epoch = false;
                } else {
                    self.needs_epoch |= self.changes_protocol();
                }
                self.ended = true;
                if !self.needs_epoch {
                    self.finish();
                }
            }
            (request, response) => unreachable!("{response:?} does not answer {request:?}"),
        }
        None
    }

    fn refused(&mut self, now: Instant, request: &CoordinatorRequest, error: Error) {
        let verdict = judge(request, &error);
        match verdict {
            Verdict::Again | Verdict::Elsewhere => {
                self.failures += 1;
                let mut pause = self.backoff.wait(self.failures, 0.5);
                if let CoordinatorRequest::AddPartitions(..) = request
                    && error.code() == Some(ErrorCode::CONCURRENT_TRANSACTIONS)
                    && self.partitions.is_empty()
                {
                    pause = pause.min(CONCURRENT_PAUSE);
                }

                self.blocked_until = Some(now + pause);
                if verdict == Verdict::Elsewhere
                    && let Some(addition) = request.addition()
                {
                    self.in_doubt = Some(addition);
                }

                if verdict == Verdict::Elsewhere {
                    match request {
                        CoordinatorRequest::CommitOffsets { group, .. } => {
                            self.group_coordinators.remove(&group.group_id);
                        }
                        _ => self.coordinator = None,
                    }
                }
            }
            Verdict::Abortable | Verdict::NewEpoch | Verdict::Fatal => {
                if request.addition().is_some() {
                    self.in_doubt = None;
                }
                self.fail(verdict, error);
            }
        }
    }

    fn fail(&mut self, verdict: Verdict, error: Error) {
        if self.is_fatal() {
            return;
        }
        if verdict == Verdict::NewEpoch && !self.second {
            self.needs_epoch = true;
        }

        let cannot_recover =
            verdict == Verdict::NewEpoch && !self.second && !self.cluster.raises_epochs;
        let nothing_to_abort = matches!(self.state, State::Initializing | State::Ready);
        if verdict == Verdict::Fatal || cannot_recover || nothing_to_abort {
            let is_fencing = matches!(
                error.code(),
                Some(ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_EPOCH)
            );
            let error = if is_fencing {
                Error::ProducerFenced {
                    transactional_id: self.id.clone(),
                }
            } else {
                Error::ProducerFailed {
                    transactional_id: self.id.clone(),
                    cause: Box::new(error),
                }
            };
            self.drop_offsets(&error);
            self.settle(&Err(error.clone()));
            self.state = State::Fatal(error);
            return;
        }

        let error = Error::TransactionAborted {
            cause: Some(Box::new(error)),
        };
        self.failures = 0;
        self.blocked_until = None;
        match self.state {
            // The transaction has already failed.
            State::Aborting | State::Abortable(_) => {}
            _ => {
                self.pending_partitions.clear();
                self.new_partitions.clear();
                self.drop_offsets(&error);
                self.settle(&Err(error.clone()));
                self.state = State::Abortable(error);
            }
        }
    }

    fn drop_offsets(&mut self, error: &Error) {
        for offsets in self.offsets.drain(..) {
            fulfil(&offsets.promise, Err(error.clone()));
        }
    }

    /// Reports the result to the caller that waits for the beginning or the end.
    fn settle(&mut self, outcome: &Result<(), Error>) {
        if let Some(promise) = self.waiting.take() {
            fulfil(&promise, outcome.clone());
        }
    }

    fn finish(&mut self) {
        self.state = State::Ready;
        self.second = self.cluster.second_protocol;
        self.started = false;
        self.in_doubt = None;
        self.needs_epoch = false;
        self.ended = false;
        self.new_partitions.clear();
        self.pending_partitions.clear();
        self.partitions.clear();
        self.settle(&Ok(()));
    }

    fn refuse_if_failed(&self) -> Result<(), Error> {
        match &self.state {
            State::Abortable(error) | State::Fatal(error) => Err(error.clone()),
            _ => Ok(()),
        }
    }
}

/// Returns the most important error of a response: one that ends the transaction comes before one
/// that only delays it.
fn first_refusal(
    requested: &[TopicPartition],
    responses: &[(TopicPartition, ErrorCode)],
) -> Option<Error> {
    let refusals = requested.iter().filter_map(|at| {
        let response = responses.iter().find(|(responded, _)| responded == at);
        let code = response.map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |(_, code)| *code);
        code.is_err()
            .then(|| (code, Error::refused(at.to_string(), code.0, None)))
    });
    refusals
        .min_by_key(|(code, _)| {
            (
                code.retriable(),
                *code == ErrorCode::OPERATION_NOT_ATTEMPTED,
            )
        })
        .map(|(_, error)| error)
}

fn judge(request: &CoordinatorRequest, error: &Error) -> Verdict {
    use ErrorCode as E;
    let Some(code) = error.code() else {
        return if error.is_retriable() || error.is_timeout() {
            Verdict::Elsewhere
        } else {
            Verdict::Fatal
        };
    };

    let adds_partitions = matches!(request, CoordinatorRequest::AddPartitions(..));
    let commits_offsets = matches!(request, CoordinatorRequest::CommitOffsets { .. });
    let aborts = matches!(request, CoordinatorRequest::End { commit: false, .. });
    match code {
        E::COORDINATOR_NOT_AVAILABLE | E::NOT_COORDINATOR => Verdict::Elsewhere,
        E::REQUEST_TIMED_OUT if commits_offsets => Verdict::Elsewhere,
        _ if error.is_retriable() => Verdict::Again,
        // An abort cannot be aborted.
        E::TRANSACTION_ABORTABLE if aborts => Verdict::Fatal,
        E::TRANSACTION_ABORTABLE | E::GROUP_AUTHORIZATION_FAILED => Verdict::Abortable,
        E::UNKNOWN_PRODUCER_ID => Verdict::NewEpoch,
        E::FENCED_INSTANCE_ID
        | E::UNKNOWN_MEMBER_ID
        | E::ILLEGAL_GENERATION
        | E::STALE_MEMBER_EPOCH
        | E::GROUP_ID_NOT_FOUND
            if commits_offsets =>
        {
            Verdict::Abortable
        }
        E::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        | E::INVALID_TXN_STATE
        | E::INVALID_PRODUCER_ID_MAPPING
        | E::INVALID_PRODUCER_EPOCH
        | E::PRODUCER_FENCED => Verdict::Fatal,
        // The topic was deleted, or the producer must not write to it.
        _ if adds_partitions => Verdict::Abortable,
        _ => Verdict::Fatal,
    }
}

#[cfg(test)]
mod tests;
