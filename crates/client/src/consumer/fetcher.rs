//! Decides what to fetch next, from which broker, and from which offset.
//!
//! A partition is idle, or in the one request to its leader, or waits after an error. It has two
//! positions. The fetched position moves when records arrive, so the next request can be sent while
//! the program still reads them. The consumed position moves when records are returned to the
//! program. A seek sets both, and then answers to earlier requests are ignored. Partitions that
//! were served longest ago come first in a request, because a broker fills its response from the
//! front.
//!
//! A leader can name a nearer follower, which is then asked for some time (KIP-392). After a change
//! of the leader, the consumer checks that the new leader's log still has the position before it
//! continues. The log may have been truncated and may have other records now (KIP-320).
//!
//! This module has the assignment and the requests, and `partition` the state of one partition.
//! `session` decides how a request is written, and `reset` what happens to a position that is not
//! in the log.
mod partition;

use super::{
    aborted::AbortedTransactions,
    position::{EpochEnd, Position},
};
use crate::{Backoff, Error, Metadata, TopicPartition};
use base::{CollectOrdered, NodeId, TopicId};
use bytes::Bytes;
use partition::{Action, Partition, RequestKind};
use protocol::ErrorCode;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

#[derive(Debug)]
pub(super) struct Fetcher {
    backoff: Backoff,
    /// How long a nearby follower is asked before the leader is asked again.
    preferred_replica_lifetime: Duration,
    partitions: BTreeMap<TopicPartition, Partition>,
    /// Brokers with a request in progress.
    busy: BTreeSet<NodeId>,
    /// Counts the responses about partitions, to order the partitions by when they were served.
    served: u64,
    /// The last number that was given to an assignment or a seek.
    last_number: u64,
}

/// The ends of a partition, according to the last response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ends {
    pub(super) high_watermark: i64,
    pub(super) last_stable_offset: i64,
}

/// A partition in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) at: TopicPartition,
    /// [`TopicId::NONE`] if it is not known.
    pub(super) topic_id: TopicId,
    pub(super) offset: i64,
    pub(super) leader_epoch: i32,
}

/// Asks the leader whether a position is in its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EpochRequest {
    pub(super) at: TopicPartition,
    number: u64,
    pub(super) offset: i64,
    /// The epoch of the batch before the position.
    pub(super) epoch: i32,
    /// The epoch of the leader that is asked.
    pub(super) leader_epoch: i32,
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) requests: Vec<(NodeId, Vec<Target>)>,
    pub(super) epoch_requests: BTreeMap<NodeId, Vec<EpochRequest>>,
    /// Positions in a topic that was deleted and created again. They have no meaning in its log.
    pub(super) lost: Vec<Event>,
    /// Whether metadata must be refreshed, because the leader is missing or too old.
    pub(super) is_stale: bool,
}

/// A broker's response about a partition.
#[derive(Debug)]
pub(super) struct PartitionResponse {
    pub(super) at: TopicPartition,
    pub(super) code: ErrorCode,
    pub(super) ends: Ends,
    /// A nearer broker to ask from now on.
    pub(super) preferred: Option<NodeId>,
    pub(super) aborted: AbortedTransactions,
    pub(super) records: Bytes,
}

#[derive(Debug)]
pub(super) enum Event {
    Records(Chunk),
    /// The offset is not in the log. The response does not reliably say which ones are.
    OutOfRange {
        at: TopicPartition,
        number: u64,
        offset: i64,
    },
    /// Records that were fetched but not returned may no longer be in the log. They are fetched
    /// again.
    Rewound(TopicPartition),
    /// The log was truncated before records that were already returned. Up to `divergent`, it still
    /// has the same records.
    Truncated {
        at: TopicPartition,
        number: u64,
        offset: i64,
        divergent: Option<Position>,
    },
    /// The response does not begin with a complete batch.
    Unreadable(TopicPartition, Error),
    Failed(Error),
    /// The partition probably has another leader.
    StaleMetadata,
}

/// Batches of a partition, as they were received.
#[derive(Clone, Debug)]
pub(super) struct Chunk {
    pub(super) at: TopicPartition,
    /// The first offset that is wanted. A batch can begin before it.
    pub(super) from: i64,
    /// The first offset after it that is not wanted.
    pub(super) until: Option<i64>,
    pub(super) high_watermark: i64,
    pub(super) aborted: AbortedTransactions,
    pub(super) records: Bytes,
}

impl Fetcher {
    /// `preferred_replica_lifetime` is how long a nearby follower is asked before the leader is
    /// asked again.
    pub(super) fn new(backoff: Backoff, preferred_replica_lifetime: Duration) -> Self {
        Self {
            backoff,
            preferred_replica_lifetime,
            partitions: BTreeMap::new(),
            busy: BTreeSet::new(),
            served: 0,
            last_number: 0,
        }
    }

    /// Adds a partition, or replaces its earlier assignment. Without a position, it waits for
    /// [`Fetcher::seek`].
    pub(super) fn assign(
        &mut self,
        at: TopicPartition,
        position: Option<Position>,
        stop_at: Option<i64>,
    ) {
        let partition = Partition::new(self.next_number(), position, stop_at, self.served);
        self.partitions.insert(at, partition);
    }

    /// Moves a partition to another position. Returns `false` if it is not assigned.
    pub(super) fn seek(&mut self, at: &TopicPartition, position: Position) -> bool {
        let number = self.next_number();
        let Some(state) = self.partitions.get_mut(at) else {
            return false;
        };
        state.move_to(number, Some(position));
        true
    }

    /// Removes the position of a partition, until [`Fetcher::seek`]. The consumed position stays,
    /// with the id of its topic: it must not be committed for another topic of that name.
    pub(super) fn clear_position(&mut self, at: &TopicPartition) {
        let number = self.next_number();
        if let Some(state) = self.partitions.get_mut(at) {
            let consumed = state.consumed;
            let topic_id = state.topic_id;
            state.move_to(number, None);
            state.consumed = consumed;
            state.topic_id = topic_id;
        }
    }

    /// As [`Fetcher::seek`], but only if the partition still has this number.
    pub(super) fn seek_from(
        &mut self,
        at: &TopicPartition,
        number: u64,
        position: Position,
    ) -> bool {
        self.number(at) == Some(number) && self.seek(at, position)
    }

    /// Continues at another position of the same log, so that it need not be checked.
    pub(super) fn skip_to(&mut self, at: &TopicPartition, position: Position) {
        let number = self.next_number();
        if let Some(state) = self.partitions.get_mut(at) {
            state.skip_to(number, Some(position));
        }
    }

    pub(super) fn stop(&mut self, at: &TopicPartition) {
        self.partitions.remove(at);
    }

    /// Stops fetching a partition until a seek.
    pub(super) fn halt(&mut self, at: &TopicPartition) {
        if let Some(partition) = self.partitions.get_mut(at) {
            partition.is_halted = true;
            partition.in_flight = None;
        }
    }

    /// Returns `false` if the partition is not assigned.
    pub(super) fn set_paused(&mut self, at: &TopicPartition, is_paused: bool) -> bool {
        let Some(partition) = self.partitions.get_mut(at) else {
            return false;
        };
        partition.is_paused = is_paused;
        true
    }

    /// Returns no more records of a partition, even if it is not paused.
    pub(super) fn withhold(&mut self, at: &TopicPartition) {
        if let Some(partition) = self.partitions.get_mut(at) {
            partition.is_withheld = true;
        }
    }

    pub(super) fn is_withheld(&self, at: &TopicPartition) -> bool {
        self.partitions
            .get(at)
            .is_some_and(|partition| partition.is_withheld)
    }

    /// Whether records of the partition must not be returned now.
    pub(super) fn is_held_back(&self, at: &TopicPartition) -> bool {
        self.partitions.get(at).is_some_and(Partition::is_held_back)
    }

    pub(super) fn paused(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions
            .iter()
            .filter(|(_, partition)| partition.is_paused)
            .map(|(at, _)| at)
    }

    /// Whether a paused partition has records that were not fetched yet.
    pub(super) fn has_paused_backlog(&self) -> bool {
        self.partitions
            .values()
            .filter(|state| state.is_paused)
            .any(|state| {
                state
                    .fetched
                    .zip(state.ends)
                    .is_some_and(|(fetched, ends)| fetched.offset < ends.high_watermark)
            })
    }

    pub(super) fn assigned(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys()
    }

    pub(super) fn is_assigned(&self, at: &TopicPartition) -> bool {
        self.partitions.contains_key(at)
    }

    /// Returns the partitions that an error has stopped.
    pub(super) fn halted(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions
            .iter()
            .filter(|(_, partition)| partition.is_halted)
            .map(|(at, _)| at)
    }

    /// Returns the partitions without a position.
    pub(super) fn without_position(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions
            .iter()
            .filter(|(_, partition)| partition.consumed.is_none())
            .map(|(at, _)| at)
    }

    /// Returns the number that identifies the present assignment and position.
    pub(super) fn number(&self, at: &TopicPartition) -> Option<u64> {
        self.partitions.get(at).map(|partition| partition.number)
    }

    /// Records that everything up to this position was returned to the program, or is not for it.
    pub(super) fn consume(&mut self, at: &TopicPartition, position: Position) {
        let Some(partition) = self.partitions.get_mut(at) else {
            return;
        };
        if partition
            .consumed
            .is_none_or(|known| known.offset < position.offset)
        {
            partition.consumed = Some(position);
        }
    }

    pub(super) fn consumed(&self, at: &TopicPartition) -> Option<Position> {
        self.partitions.get(at)?.consumed
    }

    pub(super) fn all_consumed(&self) -> impl Iterator<Item = (&TopicPartition, Position)> {
        self.partitions
            .iter()
            .filter_map(|(at, partition)| Some((at, partition.consumed?)))
    }

    /// Whether the position was found in the log of the present leader.
    pub(super) fn is_checked(&self, at: &TopicPartition, metadata: &Metadata) -> bool {
        let leader = metadata
            .topics
            .get(&at.topic)
            .and_then(|topic| topic.partition(at.partition));
        let validated_epoch = self
            .partitions
            .get(at)
            .and_then(|partition| partition.validated_epoch);
        let is_validated = validated_epoch.is_some()
            && validated_epoch == leader.map(|leader| leader.leader_epoch);
        is_validated && !self.is_of_former_topic(at, metadata)
    }

    /// Whether a partition belongs to a deleted topic whose name another one has now.
    pub(super) fn is_of_former_topic(&self, at: &TopicPartition, metadata: &Metadata) -> bool {
        let read = self
            .partitions
            .get(at)
            .and_then(|partition| partition.topic_id);
        let known = metadata.topics.get(&at.topic).map(|topic| topic.id);
        read.zip(known)
            .is_some_and(|(read, known)| !read.is_none() && !known.is_none() && read != known)
    }

    /// Returns the ids of the topics of these partitions, if they are known.
    pub(super) fn topic_ids<'a>(
        &self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
    ) -> BTreeMap<Arc<str>, TopicId> {
        let id = |at: &TopicPartition| self.partitions.get(at)?.topic_id.filter(|id| !id.is_none());
        partitions
            .into_iter()
            .filter_map(|at| Some((at.topic.clone(), id(at)?)))
            .collect_map()
    }

    pub(super) fn ends(&self, at: &TopicPartition) -> Option<Ends> {
        self.partitions.get(at)?.ends
    }

    /// Returns the follower that the leader has named for a partition.
    pub(super) fn preferred(&self, at: &TopicPartition) -> Option<NodeId> {
        self.partitions.get(at)?.preferred.map(|(node, _)| node)
    }

    /// Whether no partition needs to be fetched without a seek.
    pub(super) fn is_finished(&self) -> bool {
        self.partitions.values().all(Partition::is_finished)
    }

    /// Whether there are partitions, and all have reached their end.
    pub(super) fn has_ended(&self) -> bool {
        let has_ended =
            |partition: &Partition| partition.stop_at.is_some() && partition.is_finished();
        !self.partitions.is_empty() && self.partitions.values().all(has_ended)
    }

    pub(super) fn topics(&self) -> BTreeSet<Arc<str>> {
        self.partitions
            .keys()
            .map(|at| at.topic.clone())
            .collect_set()
    }

    /// Whether each partition is in a fetch, or needs none.
    pub(super) fn is_all_requested(&self) -> bool {
        self.partitions.values().all(|state| {
            matches!(state.in_flight, Some(RequestKind::Records(_)))
                || state.is_held_back()
                || state.is_finished()
        })
    }

    /// Returns the requests that can be sent now.
    pub(super) fn plan(&mut self, now: Instant, metadata: &Metadata) -> Plan {
        let mut plan = Plan::default();
        let mut by_node: BTreeMap<NodeId, Vec<(u64, Target)>> = BTreeMap::new();

        for (at, state) in &mut self.partitions {
            match state.next_action(now, at, metadata, self.backoff) {
                Action::Wait => {}
                Action::RefreshMetadata => plan.is_stale = true,
                Action::ReportLostPosition { offset } => plan.lost.push(Event::Truncated {
                    at: at.clone(),
                    number: state.number,
                    offset,
                    divergent: None,
                }),
                Action::Validate { leader, request } => {
                    state.in_flight = Some(RequestKind::Position);
                    plan.epoch_requests.entry(leader).or_default().push(request);
                }
                // A broker gets one fetch at a time.
                Action::Fetch { node, .. } if self.busy.contains(&node) => {}
                Action::Fetch {
                    node,
                    topic_id,
                    offset,
                    leader_epoch,
                } => {
                    state.in_flight = Some(RequestKind::Records(node));
                    let target = Target {
                        at: at.clone(),
                        topic_id,
                        offset,
                        leader_epoch,
                    };
                    by_node
                        .entry(node)
                        .or_default()
                        .push((state.served, target));
                }
            }
        }

        for (node, mut targets) in by_node {
            self.busy.insert(node);
            targets.sort_by_key(|(served, _)| *served);
            let targets = targets.into_iter().map(|(_, target)| target).collect();
            plan.requests.push((node, targets));
        }
        plan
    }

    /// Returns when a waiting partition can be asked for again, after the plan of `now`.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let waiting = self
            .partitions
            .values()
            .filter(|state| state.is_wanted() && state.in_flight.is_none());
        // A partition whose time has come, but which was not planned, waits for something else.
        waiting
            .filter_map(|state| state.retry_at.filter(|until| *until > now))
            .min()
    }

    /// Records that a whole request has failed.
    pub(super) fn failed(
        &mut self,
        now: Instant,
        node: NodeId,
        targets: &[Target],
        error: &Error,
    ) -> Vec<Event> {
        self.busy.remove(&node);
        for target in targets {
            let state = self.partitions.get_mut(&target.at);
            if let Some(state) =
                state.filter(|state| state.in_flight == Some(RequestKind::Records(node)))
            {
                state.preferred = None;
                state.back_off(now, self.backoff);
            }
        }
        vec![event_for_error(error.clone()).unwrap_or(Event::StaleMetadata)]
    }

    /// Applies a broker's response to the fetch of `targets`.
    pub(super) fn on_response(
        &mut self,
        now: Instant,
        node: NodeId,
        targets: &[Target],
        responses: Vec<PartitionResponse>,
    ) -> Vec<Event> {
        self.busy.remove(&node);
        let mut events = Vec::new();
        for response in responses {
            let Some(state) = self.partitions.get_mut(&response.at) else {
                continue;
            };
            if response.code == ErrorCode::NONE {
                // This is true for the partition even if the response is not used.
                state.ends = Some(response.ends);
            }

            // After a seek or a new assignment, the response is no longer wanted.
            if state.in_flight == Some(RequestKind::Records(node)) {
                self.served += 1;
                events.extend(state.on_response(
                    now,
                    self.backoff,
                    self.preferred_replica_lifetime,
                    self.served,
                    response,
                ));
            }
        }

        // An incremental response leaves out unchanged partitions, whose fetch has ended too.
        for target in targets {
            if let Some(state) = self.partitions.get_mut(&target.at) {
                state
                    .in_flight
                    .take_if(|requested| *requested == RequestKind::Records(node));
            }
        }
        events
    }

    /// Applies the leader's response about a position.
    pub(super) fn checked(
        &mut self,
        now: Instant,
        request: &EpochRequest,
        response: Result<EpochEnd, Error>,
    ) -> Option<Event> {
        let new_number = self.next_number();
        let state = self.partitions.get_mut(&request.at)?;
        if state.number != request.number || state.in_flight != Some(RequestKind::Position) {
            return None;
        }

        state.in_flight = None;
        let end = match response {
            Ok(end) => end,
            // The broker is too old to answer. Trust its log, as clients did before there were
            // leader epochs.
            Err(Error::UnsupportedApi { .. } | Error::UnsupportedVersion { .. }) => {
                state.validated_epoch = Some(request.leader_epoch);
                return None;
            }
            Err(error) => {
                state.back_off(now, self.backoff);
                return event_for_error(error);
            }
        };

        state.failures = 0;
        if end.reaches(request.offset) {
            state.validated_epoch = Some(request.leader_epoch);
            return None;
        }

        // The log ends before the fetched position. If the program has not seen all of these
        // records, the consumed position may still be valid.
        let at = request.at.clone();
        if let Some(consumed) = state
            .consumed
            .filter(|consumed| consumed.offset < request.offset)
        {
            state.move_to(new_number, Some(consumed));
            return Some(Event::Rewound(at));
        }

        Some(Event::Truncated {
            at,
            number: state.number,
            offset: request.offset,
            divergent: end.position(),
        })
    }

    /// Records new metadata about the leaders of these partitions. If a leader had refused, they
    /// can be asked for again at once.
    pub(super) fn unblock<'a>(&mut self, partitions: impl IntoIterator<Item = &'a TopicPartition>) {
        for at in partitions {
            if let Some(state) = self
                .partitions
                .get_mut(at)
                .filter(|state| !state.was_refused_by_follower)
            {
                state.retry_at = None;
            }
        }
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}

/// Returns what to do after an error, apart from trying again later.
fn event_for_error(error: Error) -> Option<Event> {
    match error.code() {
        // The broker's copy is damaged, which does not pass by itself.
        Some(ErrorCode::CORRUPT_MESSAGE) => return Some(Event::Failed(error)),
        // This may pass, or another leader may work.
        Some(ErrorCode::UNKNOWN_SERVER_ERROR) => {
            tracing::warn!(%error, "the broker reported an unknown error; fetching again");
            return Some(Event::StaleMetadata);
        }
        _ => {}
    }
    match error.is_retriable() {
        true if error.needs_metadata() => Some(Event::StaleMetadata),
        true => None,
        false => Some(Event::Failed(error)),
    }
}

#[cfg(test)]
mod tests;
