//! Decides which member of a share group holds which records of one partition.
//!
//! ```text
//!             acquire              accept
//! Available ──────────► Acquired ──────────► Acknowledged
//!     ▲                  │  │ ▲ renew
//!     └──────────────────┘  │ reject, or release or timeout at the delivery limit
//!      release, timeout     └──► Archiving (only with a dead letter queue) ──► Archived
//! ```
//!
//! The window reaches from the start offset to the end of what was ever acquired. Everything below
//! it is complete, and nothing beyond it was delivered.
//!
//! Memory is ahead of the share coordinator. The caller takes the [`Changes`], stores them, and
//! only then confirms an acknowledgement. A failed write is repeated and nothing is rolled back: it
//! may have succeeded all the same. Locks are not stored, so the next leader delivers again what
//! was acquired here.
//!
//! Not here: clocks, the log, and the dead letter queue itself.

mod acknowledgements;
mod acquisition;

pub use acknowledgements::{AcknowledgeType, Acknowledgements, Error};
pub use acquisition::{AcquireMode, AcquiredRange, Acquisition, BatchSpan};

use super::{StateBatch, ranges::RangeMap};
use crate::MemberId;
use base::Offset;
use std::{
    ops::Range,
    time::{Duration, Instant},
};

/// The settings of the group, as they are at the time of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// `share.record.lock.duration.ms`
    pub lock_duration: Duration,
    /// `share.delivery.count.limit`
    pub delivery_count_limit: i16,
    /// `share.partition.max.record.locks`: the length of the window.
    pub max_record_locks: i64,
    /// `share.renew.acknowledge.enable`
    pub allows_renewal: bool,
    /// Whether records that are given up go to a dead letter queue.
    pub has_dead_letter_queue: bool,
}

impl Limits {
    /// Returns the limits of a group. Dead letter queues also need `share.version` 2.
    pub fn new(settings: &config::GroupSettings, share_version: i16) -> Self {
        Self {
            lock_duration: settings.share_record_lock_duration_ms,
            delivery_count_limit: i16::try_from(settings.share_delivery_count_limit)
                .unwrap_or(i16::MAX),
            max_record_locks: settings.share_partition_max_record_locks.into(),
            allows_renewal: settings.share_renew_acknowledge_enable,
            has_dead_letter_queue: share_version >= 2
                && !settings.errors_deadletterqueue_topic_name.is_empty(),
        }
    }
}

/// Why a record was given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A consumer rejected it.
    Rejected,
    /// It was delivered as often as the group allows.
    DeliveryLimit,
}

/// Records for the dead letter queue. [`SharePartition::archive`] completes them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetters {
    /// The offsets of the records.
    pub offsets: Range<Offset>,
    /// How often they were delivered.
    pub delivery_count: i16,
    /// Why they were given up.
    pub cause: Cause,
}

/// What the share coordinator does not know yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changes {
    /// Everything below it is complete.
    pub start_offset: Offset,
    /// How many offsets from the start offset on are complete.
    pub complete_count: i32,
    /// The states that have changed.
    pub batches: Vec<StateBatch>,
    /// To be sent to the dead letter queue once these changes are stored.
    pub dead_letters: Vec<DeadLetters>,
    /// The [`SharePartition::revision`] that is stored with them.
    pub revision: u64,
}

/// Counts records, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    /// Deliveries.
    pub acquired: u64,
    /// Records that consumers accepted.
    pub accepted: u64,
    /// Records that consumers released.
    pub released: u64,
    /// Records that consumers rejected.
    pub rejected: u64,
    /// Locks that consumers renewed.
    pub renewed: u64,
    /// Locks that timed out.
    pub timed_out: u64,
    /// Records that were given up at the delivery limit.
    pub exhausted: u64,
    /// Offsets that the log lost at its start before they were complete.
    pub skipped: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Available,
    Acquired { member_id: MemberId, until: Instant },
    Acknowledged,
    Archiving(Cause),
    Archived,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Delivery {
    state: State,
    count: i16,
}

impl Delivery {
    fn is_complete(&self) -> bool {
        matches!(self.state, State::Acknowledged | State::Archived)
    }

    fn is_held_by(&self, holder: &MemberId) -> bool {
        matches!(&self.state, State::Acquired { member_id, .. } if member_id == holder)
    }

    fn stored(&self, offsets: &Range<Offset>) -> StateBatch {
        let (state, delivery_count) = match self.state {
            State::Available => (StateBatch::AVAILABLE, self.count),
            // It was released and acquired again since the last write.
            State::Acquired { .. } => (StateBatch::AVAILABLE, self.count - 1),
            State::Acknowledged => (StateBatch::ACKNOWLEDGED, self.count),
            State::Archiving(_) => (StateBatch::ARCHIVING, self.count),
            State::Archived => (StateBatch::ARCHIVED, self.count),
        };
        StateBatch {
            first: offsets.start,
            last: offsets.end.plus(-1),
            state,
            delivery_count,
        }
    }
}

/// The records of one partition that one share group has in flight.
#[derive(Debug)]
pub struct SharePartition {
    start: Offset,
    end: Offset,
    /// Covers the window without holes.
    window: RangeMap<Delivery>,
    /// Offsets whose state is not stored.
    unstored: RangeMap<()>,
    dead_letters: Vec<DeadLetters>,
    revision: u64,
    stored_revision: u64,
    /// No lock times out before.
    wake_at: Option<Instant>,
    counts: Counts,
}

impl SharePartition {
    /// Continues from what the share coordinator has stored.
    pub fn new(start_offset: Offset, batches: &[StateBatch], limits: &Limits) -> Self {
        let valid = || batches.iter().filter(|batch| batch.is_valid());
        let end = valid()
            .map(|batch| batch.last.next())
            .fold(start_offset, Offset::max);
        let mut window = RangeMap::default();
        window.set(
            start_offset..end,
            Delivery {
                state: State::Available,
                count: 0,
            },
        );

        for batch in valid() {
            let count = batch.delivery_count.max(0);
            let state = match batch.state {
                StateBatch::ACKNOWLEDGED => State::Acknowledged,
                StateBatch::ARCHIVED => State::Archived,
                // The cause is not stored.
                StateBatch::ARCHIVING if count >= limits.delivery_count_limit => {
                    State::Archiving(Cause::DeliveryLimit)
                }
                StateBatch::ARCHIVING => State::Archiving(Cause::Rejected),
                _ => State::Available,
            };
            window.set(
                batch.first.max(start_offset)..batch.last.next(),
                Delivery { state, count },
            );
        }

        let dead_letters = window
            .iter()
            .filter_map(|(offsets, delivery)| match delivery.state {
                State::Archiving(cause) => Some(DeadLetters {
                    offsets,
                    delivery_count: delivery.count,
                    cause,
                }),
                _ => None,
            });

        let dead_letters: Vec<_> = dead_letters.collect();
        let mut partition = Self {
            start: start_offset,
            end,
            window,
            unstored: RangeMap::default(),
            revision: u64::from(!dead_letters.is_empty()),
            dead_letters,
            stored_revision: 0,
            wake_at: None,
            counts: Counts::default(),
        };
        partition.advance();
        partition
    }

    /// Returns the offset below which all records are complete.
    pub fn start_offset(&self) -> Offset {
        self.start
    }

    /// Returns the length of the window.
    pub fn in_flight(&self) -> i64 {
        self.end - self.start
    }

    /// Returns how many offsets from the start offset on are complete.
    pub fn complete_count(&self) -> i32 {
        i32::try_from(self.complete_within(self.start..self.end)).unwrap_or(i32::MAX)
    }

    /// Returns a number that grows with each change that must be stored.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether nothing is lost if this value is dropped: no locks, no changes and no dead letters.
    pub fn is_settled(&self) -> bool {
        let is_busy = |delivery: &Delivery| {
            matches!(delivery.state, State::Acquired { .. } | State::Archiving(_))
        };
        self.revision == self.stored_revision
            && !self.window.iter().any(|(_, delivery)| is_busy(delivery))
    }

    /// Returns when to call [`Self::expire`]. It may be early, never late.
    pub fn wake_at(&self) -> Option<Instant> {
        self.wake_at
    }

    /// Returns what was counted since the last call.
    pub fn take_counts(&mut self) -> Counts {
        std::mem::take(&mut self.counts)
    }

    /// Releases the locks that have timed out.
    pub fn expire(&mut self, now: Instant, limits: &Limits) {
        if self.wake_at.is_none_or(|at| at > now) {
            return;
        }
        let deadline = |delivery: &Delivery| match delivery.state {
            State::Acquired { until, .. } => Some(until),
            _ => None,
        };
        self.counts.timed_out += self.release_all(limits, |delivery| {
            deadline(delivery).is_some_and(|at| at <= now)
        });
        self.wake_at = self
            .window
            .iter()
            .filter_map(|(_, delivery)| deadline(delivery))
            .min();
    }

    /// Releases what a member holds, because its share session has ended.
    pub fn release_member(&mut self, member_id: &MemberId, limits: &Limits) {
        self.counts.released += self.release_all(limits, |delivery| delivery.is_held_by(member_id));
    }

    /// Forgets the records that the log no longer has. Acknowledgements for them succeed and change
    /// nothing.
    pub fn follow_log_start(&mut self, log_start: Offset) {
        if log_start > self.start {
            let complete = self.complete_within(self.start..log_start);
            self.counts.skipped += (log_start - self.start - complete).unsigned_abs();
            self.move_start(log_start);
            self.advance();
        }
    }

    /// Completes records whose dead letters are written or cannot be written.
    pub fn archive(&mut self, offsets: Range<Offset>) {
        self.archive_if(offsets, |delivery| {
            matches!(delivery.state, State::Archiving(_))
        });
        self.advance();
    }

    /// Returns what must be stored. Call [`Self::stored`] or [`Self::not_stored`] before the next
    /// call.
    pub fn take_changes(&mut self) -> Option<Changes> {
        if self.revision == self.stored_revision {
            return None;
        }
        let unstored = std::mem::take(&mut self.unstored);
        let runs = unstored
            .iter()
            .flat_map(|(offsets, ())| self.window.within(offsets));
        Some(Changes {
            start_offset: self.start,
            complete_count: self.complete_count(),
            batches: runs
                .map(|(offsets, delivery)| delivery.stored(&offsets))
                .collect(),
            dead_letters: std::mem::take(&mut self.dead_letters),
            revision: self.revision,
        })
    }

    /// The share coordinator has these changes.
    pub fn stored(&mut self, changes: &Changes) {
        self.stored_revision = changes.revision;
    }

    /// The write has failed. The next changes include these.
    pub fn not_stored(&mut self, mut changes: Changes) {
        for batch in changes.batches {
            self.unstored
                .set(batch.first.max(self.start)..batch.last.next(), ());
        }
        changes.dead_letters.append(&mut self.dead_letters);
        self.dead_letters = changes.dead_letters;
    }

    fn complete_within(&self, offsets: Range<Offset>) -> i64 {
        let complete = self
            .window
            .within(offsets)
            .filter(|(_, delivery)| delivery.is_complete());
        complete.map(|(run, _)| run.end - run.start).sum()
    }

    /// Returns the runs in `offsets` that match, each with its delivery count.
    fn find(
        &self,
        offsets: Range<Offset>,
        matches: impl Fn(&Delivery) -> bool,
    ) -> Vec<(Range<Offset>, i16)> {
        let runs = self
            .window
            .within(offsets)
            .filter(|(_, delivery)| matches(delivery));
        runs.map(|(run, delivery)| (run, delivery.count)).collect()
    }

    fn archive_if(&mut self, offsets: Range<Offset>, matches: impl Fn(&Delivery) -> bool) {
        for (run, count) in self.find(offsets, matches) {
            self.change(run, State::Archived, count);
        }
    }

    /// Returns how many records were released.
    fn release_all(&mut self, limits: &Limits, matches: impl Fn(&Delivery) -> bool) -> u64 {
        let mut released = 0;
        for (run, count) in self.find(self.start..self.end, matches) {
            released += length(&run);
            self.release(run, count, limits);
        }
        self.advance();
        released
    }

    fn release(&mut self, offsets: Range<Offset>, count: i16, limits: &Limits) {
        if count < limits.delivery_count_limit {
            return self.change(offsets, State::Available, count);
        }
        self.counts.exhausted += length(&offsets);
        self.give_up(offsets, count, Cause::DeliveryLimit, limits);
    }

    fn give_up(
        &mut self,
        offsets: Range<Offset>,
        delivery_count: i16,
        cause: Cause,
        limits: &Limits,
    ) {
        if !limits.has_dead_letter_queue {
            return self.change(offsets, State::Archived, delivery_count);
        }
        self.change(offsets.clone(), State::Archiving(cause), delivery_count);
        self.dead_letters.push(DeadLetters {
            offsets,
            delivery_count,
            cause,
        });
    }

    fn lock(&mut self, offsets: Range<Offset>, member_id: &MemberId, count: i16, until: Instant) {
        let state = State::Acquired {
            member_id: member_id.clone(),
            until,
        };
        self.window.set(offsets, Delivery { state, count });
        self.wake_at = Some(self.wake_at.map_or(until, |at| at.min(until)));
    }

    fn change(&mut self, offsets: Range<Offset>, state: State, count: i16) {
        self.window.set(offsets.clone(), Delivery { state, count });
        self.unstored.set(offsets, ());
        self.revision += 1;
    }

    /// Moves the start offset past the records that are complete.
    fn advance(&mut self) {
        let complete = self
            .window
            .iter()
            .take_while(|(_, delivery)| delivery.is_complete());
        if let Some((run, _)) = complete.last() {
            self.move_start(run.end);
        }
    }

    fn move_start(&mut self, start: Offset) {
        self.start = start;
        self.end = self.end.max(start);
        self.window.remove_below(start);
        self.unstored.remove_below(start);
        self.revision += 1;
    }
}

fn length(offsets: &Range<Offset>) -> u64 {
    (offsets.end - offsets.start).unsigned_abs()
}
