//! Decides what to fetch next, from which broker, and from which offset.
//!
//! A partition is idle, or in the one request to its leader, or waits after an error. It has two positions. The
//! fetched position moves when records arrive, so the next request can be sent while the program still reads them.
//! The consumed position moves when records are returned to the program. A seek sets both, and then answers to
//! earlier requests are ignored. Partitions that were served longest ago come first in a request, because a broker
//! fills its response from the front.
//!
//! A leader can name a nearer follower, which is then asked for some time (KIP-392). After a change of the leader,
//! the consumer checks that the new leader's log still has the position before it continues. The log may have been
//! truncated and may have other records now (KIP-320).
//!
//! `session` decides how a request is written, and `reset` what happens to a position that is not in the log.
use super::{
    aborted::AbortedTransactions,
    old_messages::OldMessages,
    position::{EpochEnd, Position},
};
use crate::{Backoff, Error, Metadata, TopicPartition};
use base::{CollectOrdered, NodeId, TopicId};
use bytes::Bytes;
use protocol::ErrorCode;
use records::{BatchHeader, LOG_OVERHEAD};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

#[derive(Debug)]
pub(super) struct Fetcher {
    backoff: Backoff,
    /// How long a nearby follower is asked before the leader is asked again.
    detour: Duration,
    partitions: BTreeMap<TopicPartition, Partition>,
    /// Brokers with a request in progress.
    busy: BTreeSet<NodeId>,
    served: u64,
    numbers: u64,
}

#[derive(Debug)]
struct Partition {
    /// Identifies this assignment and position. Results for another number are ignored.
    number: u64,
    /// `None` until a position is known.
    fetched: Option<Position>,
    consumed: Option<Position>,
    /// The first offset not to read. `None` reads on for ever.
    stop_at: Option<i64>,
    is_paused: bool,
    /// Whether the partition is about to go, so that none of its records are returned any more.
    is_withheld: bool,
    /// Whether an error has stopped it. A seek continues it.
    is_halted: bool,
    under_way: Option<RequestKind>,
    /// The id of the topic when the position was first used.
    topic_id: Option<TopicId>,
    /// The leader epoch in which the position was last found in the log.
    checked_under: Option<i32>,
    /// Since when the known leader has been older than the records that were read.
    older_since: Option<Instant>,
    /// A follower to ask and not the leader, and until when.
    preferred: Option<(NodeId, Instant)>,
    blocked_until: Option<Instant>,
    /// Whether the nearby follower refused. Then there is no hurry to learn the leader, because it may name the same
    /// follower again.
    was_refused_nearby: bool,
    failures: u32,
    /// Grows with each response that has records. The partition with the smallest value was served longest ago.
    served: u64,
    ends: Option<Ends>,
}

/// A request about a partition that is in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestKind {
    /// For records, to this broker.
    Records(NodeId),
    /// Whether the position is still in the log.
    Position,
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
    /// Records that were fetched but not returned may no longer be in the log. They are fetched again.
    Rewound(TopicPartition),
    /// The log was truncated before records that were already returned. Up to `divergent`, it still has the same
    /// records.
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
    /// `detour` is how long a nearby follower is asked before the leader is asked again.
    pub(super) fn new(backoff: Backoff, detour: Duration) -> Self {
        Self {
            backoff,
            detour,
            partitions: BTreeMap::new(),
            busy: BTreeSet::new(),
            served: 0,
            numbers: 0,
        }
    }

    /// Adds a partition, or replaces its earlier assignment. Without a position, it waits for [`Fetcher::seek`].
    pub(super) fn assign(
        &mut self,
        at: TopicPartition,
        position: Option<Position>,
        stop_at: Option<i64>,
    ) {
        let partition = Partition {
            number: self.take_number(),
            fetched: position,
            consumed: position,
            stop_at,
            is_paused: false,
            is_withheld: false,
            is_halted: false,
            under_way: None,
            topic_id: None,
            checked_under: None,
            older_since: None,
            preferred: None,
            blocked_until: None,
            was_refused_nearby: false,
            failures: 0,
            served: self.served,
            ends: None,
        };
        self.partitions.insert(at, partition);
    }

    /// Moves a partition to another position. Returns `false` if it is not assigned.
    pub(super) fn seek(&mut self, at: &TopicPartition, position: Position) -> bool {
        let number = self.take_number();
        let state = self.partitions.get_mut(at);
        state
            .map(|state| state.move_to(number, Some(position)))
            .is_some()
    }

    /// Removes the position of a partition, until [`Fetcher::seek`]. The consumed position stays, with the id of its
    /// topic: it must not be committed for another topic of that name.
    pub(super) fn unplace(&mut self, at: &TopicPartition) {
        let number = self.take_number();
        if let Some(state) = self.partitions.get_mut(at) {
            let consumed = state.consumed;
            let topic_id = state.topic_id;
            state.move_to(number, None);
            (state.consumed, state.topic_id) = (consumed, topic_id);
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
    pub(super) fn go_on_from(&mut self, at: &TopicPartition, position: Position) {
        let number = self.take_number();
        if let Some(state) = self.partitions.get_mut(at) {
            (state.number, state.is_halted) = (number, false);
            (state.fetched, state.consumed) = (Some(position), Some(position));
            (state.under_way, state.blocked_until) = (None, None);
        }
    }

    pub(super) fn stop(&mut self, at: &TopicPartition) {
        self.partitions.remove(at);
    }

    /// Stops fetching a partition until a seek.
    pub(super) fn halt(&mut self, at: &TopicPartition) {
        if let Some(partition) = self.partitions.get_mut(at) {
            partition.is_halted = true;
            partition.under_way = None;
        }
    }

    /// Returns `false` if the partition is not assigned.
    pub(super) fn set_paused(&mut self, at: &TopicPartition, is_paused: bool) -> bool {
        let partition = self.partitions.get_mut(at);
        partition
            .map(|partition| partition.is_paused = is_paused)
            .is_some()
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
        let checked_under = self
            .partitions
            .get(at)
            .and_then(|partition| partition.checked_under);
        let is_under =
            checked_under.is_some() && checked_under == leader.map(|leader| leader.leader_epoch);
        is_under && !self.is_of_former_topic(at, metadata)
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
            matches!(state.under_way, Some(RequestKind::Records(_)))
                || state.is_held_back()
                || state.is_finished()
        })
    }

    /// Returns the requests that can be sent now.
    pub(super) fn plan(&mut self, now: Instant, metadata: &Metadata) -> Plan {
        let mut plan = Plan::default();
        let mut by_node: BTreeMap<NodeId, Vec<(u64, Target)>> = BTreeMap::new();
        for (at, state) in &mut self.partitions {
            let Some(position) = state.fetched.filter(|_| state.is_wanted()) else {
                continue;
            };
            if state.under_way.is_some() || state.blocked_until.is_some_and(|t| t > now) {
                continue;
            }

            let topic = metadata.topics.get(&at.topic);
            let known = topic.and_then(|topic| Some((topic.id, topic.partition(at.partition)?)));
            let known = known
                .and_then(|(id, partition)| Some((id, partition.leader?, partition.leader_epoch)));
            let Some((topic_id, leader, leader_epoch)) = known else {
                plan.is_stale = true;
                continue;
            };

            // A broker without topic ids cannot tell that the topic is another one.
            let named = if topic_id.is_none() {
                state.topic_id
            } else {
                Some(topic_id)
            };

            if state.topic_id.is_some() && state.topic_id != named {
                // First return what was fetched of the old topic.
                if state.is_consumed() {
                    let number = state.number;
                    let offset = position.offset;
                    plan.lost.push(Event::Truncated {
                        at: at.clone(),
                        number,
                        offset,
                        divergent: None,
                    });
                }
                continue;
            }

            state.topic_id = named;
            match state.pending_check(now, leader_epoch) {
                PositionCheck::None => state.checked_under = Some(leader_epoch),
                PositionCheck::Leader => {
                    plan.is_stale = true;
                    state.block(now, self.backoff);
                    continue;
                }
                PositionCheck::Position { epoch } => {
                    state.under_way = Some(RequestKind::Position);
                    let number = state.number;
                    let offset = position.offset;
                    let request = EpochRequest {
                        at: at.clone(),
                        number,
                        offset,
                        epoch,
                        leader_epoch,
                    };
                    plan.epoch_requests.entry(leader).or_default().push(request);
                    continue;
                }
            }

            state.preferred.take_if(|(_, until)| *until <= now);
            if state
                .preferred
                .take_if(|(node, _)| !metadata.brokers.contains_key(node))
                .is_some()
            {
                // The follower may have left, or may not be known yet. If the leader were asked at once, it would
                // name it again.
                plan.is_stale = true;
                state.block(now, self.backoff);
                continue;
            }

            let node = state.preferred.map_or(leader, |(node, _)| node);
            if self.busy.contains(&node) {
                continue;
            }

            state.under_way = Some(RequestKind::Records(node));
            let target = Target {
                at: at.clone(),
                topic_id,
                offset: position.offset,
                leader_epoch,
            };
            by_node
                .entry(node)
                .or_default()
                .push((state.served, target));
        }

        for (node, mut targets) in by_node {
            self.busy.insert(node);
            targets.sort_by_key(|(served, _)| *served);
            plan.requests.push((
                node,
                targets.into_iter().map(|(_, target)| target).collect(),
            ));
        }
        plan
    }

    /// Returns when a waiting partition can be asked for again, after the plan of `now`.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let waiting = self
            .partitions
            .values()
            .filter(|state| state.is_wanted() && state.under_way.is_none());
        // A partition whose time has come, but which was not planned, waits for something else.
        waiting
            .filter_map(|state| state.blocked_until.filter(|until| *until > now))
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
                state.filter(|state| state.under_way == Some(RequestKind::Records(node)))
            {
                state.preferred = None;
                state.block(now, self.backoff);
            }
        }
        vec![failure(error.clone()).unwrap_or(Event::StaleMetadata)]
    }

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
            // Otherwise the response is no longer wanted.
            if state.under_way == Some(RequestKind::Records(node)) {
                self.served += 1;
                events.extend(state.take(now, self.backoff, self.detour, self.served, response));
            }
        }

        for target in targets {
            if let Some(state) = self.partitions.get_mut(&target.at) {
                state
                    .under_way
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
        let rewound = self.take_number();
        let state = self.partitions.get_mut(&request.at)?;
        if state.number != request.number || state.under_way != Some(RequestKind::Position) {
            return None;
        }

        state.under_way = None;
        let end = match response {
            Ok(end) => end,
            // The broker is too old to answer. Trust its log, as clients did before there were leader epochs.
            Err(Error::UnsupportedApi { .. } | Error::UnsupportedVersion { .. }) => {
                state.checked_under = Some(request.leader_epoch);
                return None;
            }
            Err(error) => {
                state.block(now, self.backoff);
                return failure(error);
            }
        };
        state.failures = 0;
        if end.reaches(request.offset) {
            state.checked_under = Some(request.leader_epoch);
            return None;
        }

        let at = request.at.clone();
        if let Some(consumed) = state
            .consumed
            .filter(|consumed| consumed.offset < request.offset)
        {
            state.move_to(rewound, Some(consumed));
            return Some(Event::Rewound(at));
        }

        Some(Event::Truncated {
            at,
            number: state.number,
            offset: request.offset,
            divergent: end.position(),
        })
    }

    /// Records new metadata about the leaders of these partitions. If a leader had refused, they can be asked for
    /// again at once.
    pub(super) fn unblock<'a>(&mut self, partitions: impl IntoIterator<Item = &'a TopicPartition>) {
        for at in partitions {
            if let Some(state) = self
                .partitions
                .get_mut(at)
                .filter(|state| !state.was_refused_nearby)
            {
                state.blocked_until = None;
            }
        }
    }

    fn take_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }
}

/// Something to check before the next fetch.
enum PositionCheck {
    None,
    /// The records that were read come from a newer leader than the known one.
    Leader,
    /// The leader has changed since the position was last found in the log. `Position` has the epoch of the batch
    /// before it.
    Position {
        epoch: i32,
    },
}

impl Partition {
    fn is_finished(&self) -> bool {
        let is_at_end = || {
            self.fetched
                .zip(self.stop_at)
                .is_some_and(|(position, end)| position.offset >= end)
        };
        self.is_halted || is_at_end()
    }

    /// Whether more of the partition is to be fetched.
    fn is_wanted(&self) -> bool {
        self.fetched.is_some() && !self.is_held_back() && !self.is_finished()
    }

    fn is_held_back(&self) -> bool {
        self.is_paused || self.is_withheld
    }

    fn move_to(&mut self, number: u64, position: Option<Position>) {
        self.number = number;
        self.fetched = position;
        self.consumed = position;
        self.is_halted = false;
        self.under_way = None;
        self.topic_id = None;
        self.checked_under = None;
        self.older_since = None;
        self.blocked_until = None;
        self.failures = 0;
    }

    /// Whether everything that was fetched was also returned.
    fn is_consumed(&self) -> bool {
        self.consumed
            .zip(self.fetched)
            .is_some_and(|(consumed, fetched)| consumed.offset >= fetched.offset)
    }

    fn pending_check(&mut self, now: Instant, leader_epoch: i32) -> PositionCheck {
        /// Metadata is never out of date for this long. After that, the leader must belong to another topic of the
        /// same name. Before that, it would not find the newer epoch in its log, which looks like a log that was
        /// truncated completely.
        const BEHIND: Duration = Duration::from_secs(10);
        let Some(epoch) = self.fetched.and_then(|position| position.leader_epoch) else {
            return PositionCheck::None;
        };
        if leader_epoch < 0 || self.checked_under == Some(leader_epoch) {
            return PositionCheck::None;
        }

        if leader_epoch >= epoch {
            self.older_since = None;
            return PositionCheck::Position { epoch };
        }

        let since = *self.older_since.get_or_insert(now);
        if now.duration_since(since) < BEHIND {
            PositionCheck::Leader
        } else {
            PositionCheck::Position { epoch }
        }
    }

    fn take(
        &mut self,
        now: Instant,
        backoff: Backoff,
        detour: Duration,
        served: u64,
        response: PartitionResponse,
    ) -> Option<Event> {
        let at = response.at;
        let requested = self.under_way.take();
        let from = self.fetched?.offset;
        match response.code {
            ErrorCode::NONE if response.records.is_empty() && response.preferred.is_some() => {
                let node = response.preferred?;
                let is_news =
                    self.preferred.is_none() && requested != Some(RequestKind::Records(node));
                // A follower knows no nearer replica, and none is nearer than itself.
                self.preferred = is_news.then_some((node, now + detour));
                if !is_news {
                    self.block(now, backoff);
                }
                None
            }
            ErrorCode::NONE => {
                let Some(next) = end_of(&response.records).filter(|next| next.offset > from) else {
                    if response.records.is_empty() {
                        self.failures = 0;
                        return None;
                    }
                    self.block(now, backoff);
                    let reason = "the response has no complete batch".to_owned();
                    let error = Error::Records {
                        partition: at.to_string(),
                        offset: from,
                        reason,
                    };
                    // First return what was fetched before.
                    return self.is_consumed().then_some(Event::Unreadable(at, error));
                };

                self.failures = 0;
                self.fetched = Some(next);
                self.served = served;
                let until = self.stop_at;
                let high_watermark = response.ends.high_watermark;
                let aborted = response.aborted;
                let records = response.records;
                Some(Event::Records(Chunk {
                    at,
                    from,
                    until,
                    high_watermark,
                    aborted,
                    records,
                }))
            }
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                self.block(now, backoff);
                // A follower may be behind, or may have a shorter log.
                let is_of_leader = self.preferred.take().is_none();
                // Earlier records may not be returned yet, so it can be too early to change the position.
                let number = self.number;
                (is_of_leader && self.is_consumed()).then_some(Event::OutOfRange {
                    at,
                    number,
                    offset: from,
                })
            }
            code => {
                self.block(now, backoff);
                self.was_refused_nearby = self.preferred.take().is_some();
                if [
                    ErrorCode::FENCED_LEADER_EPOCH,
                    ErrorCode::UNKNOWN_LEADER_EPOCH,
                ]
                .contains(&code)
                {
                    self.checked_under = None;
                }
                failure(Error::refused(at.to_string(), code.0, None))
            }
        }
    }

    fn block(&mut self, now: Instant, backoff: Backoff) {
        self.under_way = None;
        self.was_refused_nearby = false;
        self.failures += 1;
        self.blocked_until = Some(now + backoff.wait(self.failures, 0.5));
    }
}

/// Returns what to do after an error, apart from trying again later.
fn failure(error: Error) -> Option<Event> {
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

/// Returns the position after the last complete batch, only from headers. Old messages count too. `None` if there is
/// none.
fn end_of(records: &[u8]) -> Option<Position> {
    let mut rest = records;
    let mut end = None;
    loop {
        let (size, behind) = if let Ok(header) = BatchHeader::read(rest) {
            (header.size_in_bytes(), Position::after(&header))
        } else if let Some(old) = OldMessages::at_front_of(rest).filter(|old| old.size > 0) {
            (old.size, old.next_offset.into())
        } else {
            return end;
        };
        debug_assert!(
            size > LOG_OVERHEAD,
            "a batch is longer than its length field"
        );
        if rest.len() < size {
            return end;
        }

        end = Some(behind);
        rest = &rest[size..];
    }
}

#[cfg(test)]
mod tests;
