//! The fetch state of one partition: what it needs next, and what a response changes.
use super::{Chunk, Ends, EpochRequest, Event, PartitionResponse, event_for_error};
use crate::{
    Backoff, Error, Metadata, TopicPartition,
    consumer::{old_messages::OldMessages, position::Position},
};
use base::{NodeId, TopicId};
use protocol::ErrorCode;
use records::{BatchHeader, LOG_OVERHEAD};
use std::time::{Duration, Instant};

/// How long to wait for newer metadata if the known leader epoch is below that of the fetched
/// records.
///
/// An outdated leader would not find the newer epoch in its log, which looks like a complete
/// truncation. But metadata is never out of date for this long, so afterwards the leader must
/// belong to another topic of the same name.
const MAX_METADATA_LAG: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Partition {
    /// Identifies this assignment and position. Results for another number are ignored.
    pub(super) number: u64,
    /// `None` until a position is known.
    pub(super) fetched: Option<Position>,
    pub(super) consumed: Option<Position>,
    /// The first offset not to read. `None` reads on for ever.
    pub(super) stop_at: Option<i64>,
    pub(super) is_paused: bool,
    /// Whether the partition is about to go, so that none of its records are returned any more.
    pub(super) is_withheld: bool,
    /// Whether an error has stopped it. A seek continues it.
    pub(super) is_halted: bool,
    pub(super) in_flight: Option<RequestKind>,
    /// The id of the topic when the position was first used.
    pub(super) topic_id: Option<TopicId>,
    /// The leader epoch in which the position was last found in the log.
    pub(super) validated_epoch: Option<i32>,
    /// Since when the known leader has been older than the records that were read.
    stale_leader_since: Option<Instant>,
    /// A follower to ask and not the leader, and until when.
    pub(super) preferred: Option<(NodeId, Instant)>,
    pub(super) retry_at: Option<Instant>,
    /// Whether the nearby follower refused. Then there is no hurry to learn the leader, because it
    /// may name the same follower again.
    pub(super) was_refused_by_follower: bool,
    pub(super) failures: u32,
    /// Grows with each response that has records. The partition with the smallest value was served
    /// longest ago.
    pub(super) served: u64,
    pub(super) ends: Option<Ends>,
}

/// A request about a partition that is in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestKind {
    /// For records, to this broker.
    Records(NodeId),
    /// Whether the position is still in the log.
    Position,
}

/// What a partition needs next.
pub(super) enum Action {
    Wait,
    RefreshMetadata,
    /// The topic was deleted and created again, so this offset means nothing in its log.
    ReportLostPosition {
        offset: i64,
    },
    /// Ask the leader whether the position is still in its log (KIP-320).
    Validate {
        leader: NodeId,
        request: EpochRequest,
    },
    Fetch {
        node: NodeId,
        topic_id: TopicId,
        offset: i64,
        leader_epoch: i32,
    },
}

/// Something to check before the next fetch.
enum PositionCheck {
    None,
    /// The records that were read come from a newer leader than the known one.
    Leader,
    /// The leader has changed since the position was last found in the log. `Position` has the
    /// epoch of the batch before it.
    Position {
        epoch: i32,
    },
}

impl Partition {
    pub(super) fn new(
        number: u64,
        position: Option<Position>,
        stop_at: Option<i64>,
        served: u64,
    ) -> Self {
        Self {
            number,
            fetched: position,
            consumed: position,
            stop_at,
            is_paused: false,
            is_withheld: false,
            is_halted: false,
            in_flight: None,
            topic_id: None,
            validated_epoch: None,
            stale_leader_since: None,
            preferred: None,
            retry_at: None,
            was_refused_by_follower: false,
            failures: 0,
            served,
            ends: None,
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        let is_at_end = || {
            self.fetched
                .zip(self.stop_at)
                .is_some_and(|(position, end)| position.offset >= end)
        };
        self.is_halted || is_at_end()
    }

    /// Whether more of the partition is to be fetched.
    pub(super) fn is_wanted(&self) -> bool {
        self.fetched.is_some() && !self.is_held_back() && !self.is_finished()
    }

    pub(super) fn is_held_back(&self) -> bool {
        self.is_paused || self.is_withheld
    }

    /// Moves to a position that is known to be in the same log.
    pub(super) fn skip_to(&mut self, number: u64, position: Option<Position>) {
        self.number = number;
        self.fetched = position;
        self.consumed = position;
        self.is_halted = false;
        self.in_flight = None;
        self.retry_at = None;
    }

    /// Moves to any position, which must be validated anew.
    pub(super) fn move_to(&mut self, number: u64, position: Option<Position>) {
        self.skip_to(number, position);
        self.topic_id = None;
        self.validated_epoch = None;
        self.stale_leader_since = None;
        self.failures = 0;
    }

    /// Whether everything that was fetched was also returned.
    fn is_consumed(&self) -> bool {
        self.consumed
            .zip(self.fetched)
            .is_some_and(|(consumed, fetched)| consumed.offset >= fetched.offset)
    }

    /// Decides what to do now. The caller sets `in_flight` if it sends a request.
    pub(super) fn next_action(
        &mut self,
        now: Instant,
        at: &TopicPartition,
        metadata: &Metadata,
        backoff: Backoff,
    ) -> Action {
        let Some(Position { offset, .. }) = self.fetched.filter(|_| self.is_wanted()) else {
            return Action::Wait;
        };
        if self.in_flight.is_some() || self.retry_at.is_some_and(|at| at > now) {
            return Action::Wait;
        }

        let Some((topic_id, leader, leader_epoch)) = find_leader(metadata, at) else {
            return Action::RefreshMetadata;
        };

        // A broker without topic ids cannot tell that the topic is another one.
        if !topic_id.is_none() && *self.topic_id.get_or_insert(topic_id) != topic_id {
            // The program first gets what was fetched of the old topic.
            if !self.is_consumed() {
                return Action::Wait;
            }
            return Action::ReportLostPosition { offset };
        }

        match self.pending_check(now, leader_epoch) {
            PositionCheck::None => self.validated_epoch = Some(leader_epoch),
            PositionCheck::Leader => {
                self.back_off(now, backoff);
                return Action::RefreshMetadata;
            }
            PositionCheck::Position { epoch } => {
                let request = EpochRequest {
                    at: at.clone(),
                    number: self.number,
                    offset,
                    epoch,
                    leader_epoch,
                };
                return Action::Validate { leader, request };
            }
        }

        self.preferred.take_if(|(_, until)| *until <= now);
        let node = match self.preferred {
            None => leader,
            Some((follower, _)) if metadata.brokers.contains_key(&follower) => follower,
            Some(_) => {
                // The follower may have left, or may not be known yet. If the leader were asked at
                // once, it would choose it again.
                self.preferred = None;
                self.back_off(now, backoff);
                return Action::RefreshMetadata;
            }
        };
        Action::Fetch {
            node,
            topic_id,
            offset,
            leader_epoch,
        }
    }

    fn pending_check(&mut self, now: Instant, leader_epoch: i32) -> PositionCheck {
        let Some(epoch) = self.fetched.and_then(|position| position.leader_epoch) else {
            return PositionCheck::None;
        };
        if leader_epoch < 0 || self.validated_epoch == Some(leader_epoch) {
            return PositionCheck::None;
        }

        if leader_epoch >= epoch {
            self.stale_leader_since = None;
            return PositionCheck::Position { epoch };
        }

        let since = *self.stale_leader_since.get_or_insert(now);
        if now.duration_since(since) < MAX_METADATA_LAG {
            PositionCheck::Leader
        } else {
            PositionCheck::Position { epoch }
        }
    }

    /// Applies the response to the fetch in flight.
    pub(super) fn on_response(
        &mut self,
        now: Instant,
        backoff: Backoff,
        preferred_replica_lifetime: Duration,
        served: u64,
        response: PartitionResponse,
    ) -> Option<Event> {
        let requested = self.in_flight.take();
        let from = self.fetched?.offset;

        match response.code {
            ErrorCode::NONE if !response.records.is_empty() => {
                self.on_records(now, backoff, served, response)
            }
            ErrorCode::NONE => {
                let Some(node) = response.preferred else {
                    self.failures = 0;
                    return None;
                };

                // Only the leader may redirect, and only to another broker. Anything else could
                // loop.
                let is_valid_redirect =
                    self.preferred.is_none() && requested != Some(RequestKind::Records(node));
                self.preferred =
                    is_valid_redirect.then_some((node, now + preferred_replica_lifetime));
                if !is_valid_redirect {
                    self.back_off(now, backoff);
                }
                None
            }
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                self.back_off(now, backoff);

                // A follower may lag, or may have a shorter log. Then the leader is asked.
                let is_of_leader = self.preferred.take().is_none();
                // Earlier records may not be returned yet, so it can be too early to change the
                // position.
                (is_of_leader && self.is_consumed()).then_some(Event::OutOfRange {
                    at: response.at,
                    number: self.number,
                    offset: from,
                })
            }
            code => {
                self.back_off(now, backoff);
                self.was_refused_by_follower = self.preferred.take().is_some();

                if matches!(
                    code,
                    ErrorCode::FENCED_LEADER_EPOCH | ErrorCode::UNKNOWN_LEADER_EPOCH
                ) {
                    self.validated_epoch = None;
                }
                event_for_error(Error::refused(response.at.to_string(), code.0, None))
            }
        }
    }

    /// Moves the fetched position past the complete batches of a response.
    fn on_records(
        &mut self,
        now: Instant,
        backoff: Backoff,
        served: u64,
        response: PartitionResponse,
    ) -> Option<Event> {
        let at = response.at;
        let from = self.fetched?.offset;

        let Some(next) = end_of(&response.records).filter(|next| next.offset > from) else {
            self.back_off(now, backoff);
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

        Some(Event::Records(Chunk {
            at,
            from,
            until: self.stop_at,
            high_watermark: response.ends.high_watermark,
            aborted: response.aborted,
            records: response.records,
        }))
    }

    /// Ends the request in flight, and delays the next one.
    pub(super) fn back_off(&mut self, now: Instant, backoff: Backoff) {
        self.in_flight = None;
        self.was_refused_by_follower = false;
        self.failures += 1;
        self.retry_at = Some(now + backoff.wait(self.failures, 0.5));
    }
}

/// Returns the topic id, the leader and the leader epoch of a partition.
fn find_leader(metadata: &Metadata, at: &TopicPartition) -> Option<(TopicId, NodeId, i32)> {
    let topic = metadata.topics.get(&at.topic)?;
    let partition = topic.partition(at.partition)?;
    Some((topic.id, partition.leader?, partition.leader_epoch))
}

/// Returns the position after the last complete batch, only from headers. Old messages count too.
/// `None` if there is none.
pub(super) fn end_of(records: &[u8]) -> Option<Position> {
    let mut rest = records;
    let mut end = None;
    loop {
        let (size, after) = if let Ok(header) = BatchHeader::read(rest) {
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

        end = Some(after);
        rest = &rest[size..];
    }
}
