//! Which records a fetch gets.

use super::{Delivery, Limits, SharePartition, State};
use crate::MemberId;
use base::Offset;
use std::{ops::Range, time::Instant};

/// How strictly a fetch keeps to its number of records (KIP-1206).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcquireMode {
    /// The last batch is acquired to its end.
    BatchOptimized,
    /// Never more records than requested.
    RecordLimit,
}

/// A batch of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchSpan {
    /// The offsets that it covers.
    pub offsets: Range<Offset>,
    /// False for a control batch, an empty one, and an aborted one that the group must not see.
    pub is_deliverable: bool,
}

/// Consecutive records that a member now holds.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AcquiredRange {
    /// The offsets of the records.
    pub offsets: Range<Offset>,
    /// How often they were delivered, this time included.
    pub delivery_count: i16,
}

/// What one fetch acquires from one partition, over several reads of the log.
#[derive(Clone, Debug)]
pub struct Acquisition {
    member_id: MemberId,
    mode: AcquireMode,
    batch_size: i64,
    remaining: i64,
    ranges: Vec<AcquiredRange>,
    /// The end of the last batch that was looked at. A response has each batch once, and in order.
    position: Offset,
}

impl Acquisition {
    /// Begins with nothing. A range ends with the first batch at which it has `batch_size` records.
    pub fn new(member_id: MemberId, mode: AcquireMode, max_records: i64, batch_size: i64) -> Self {
        Self {
            member_id,
            mode,
            batch_size,
            remaining: max_records,
            ranges: Vec::new(),
            position: Offset::ZERO,
        }
    }

    /// Returns what was acquired, in order.
    pub fn ranges(&self) -> &[AcquiredRange] {
        &self.ranges
    }

    /// Returns the number of offsets that were acquired.
    pub fn count(&self) -> i64 {
        self.ranges
            .iter()
            .map(|range| range.offsets.end - range.offsets.start)
            .sum()
    }

    /// Whether a batch of the last read has acquired records, and so belongs into the response.
    pub fn includes(&self, batch: &Range<Offset>) -> bool {
        let next = self
            .ranges
            .partition_point(|range| range.offsets.end <= batch.start);
        self.ranges
            .get(next)
            .is_some_and(|range| range.offsets.start < batch.end)
    }

    /// Whether these records continue the throttled ones with which the fetch began, in the next
    /// batch.
    fn continues_at(&self, offset: Offset, count: i16) -> bool {
        let continues = |range: &AcquiredRange| range.delivery_count == count.saturating_add(1);
        self.ranges.first().is_some_and(continues)
            && self
                .ranges
                .last()
                .is_some_and(|last| last.offsets.end == offset)
    }

    fn push(&mut self, offsets: Range<Offset>, delivery_count: i16) {
        self.remaining -= offsets.end - offsets.start;
        match self.ranges.last_mut() {
            Some(last)
                if (last.offsets.end, last.delivery_count) == (offsets.start, delivery_count)
                    && last.offsets.end - last.offsets.start < self.batch_size =>
            {
                last.offsets.end = offsets.end;
            }
            _ => self.ranges.push(AcquiredRange {
                offsets,
                delivery_count,
            }),
        }
    }
}

impl SharePartition {
    /// Returns where to read the log for this fetch, or `None` if it can acquire nothing more.
    pub fn next_offset(&self, fetch: &Acquisition, limits: &Limits) -> Option<Offset> {
        if fetch.remaining <= 0 {
            return None;
        }
        let available = self
            .next_available(fetch.position..self.end)
            .map(|(run, _)| run.start);
        available.or_else(|| {
            (self.in_flight() < limits.max_record_locks).then_some(self.end.max(fetch.position))
        })
    }

    /// Locks records of `batches`, which the log returned for a read at `from`, an earlier
    /// [`Self::next_offset`].
    ///
    /// Offsets that lie before or between the batches were removed by compaction. They are
    /// archived, and so are batches that are not deliverable.
    pub fn acquire(
        &mut self,
        now: Instant,
        fetch: &mut Acquisition,
        (from, batches): (Offset, &[BatchSpan]),
        limits: &Limits,
    ) {
        let mut position = from;
        for batch in batches {
            if fetch.remaining <= 0 {
                break;
            }
            self.skip(position..batch.offsets.start);
            let offsets = batch.offsets.start.max(position)..batch.offsets.end;
            match batch.is_deliverable {
                true => self.acquire_batch(now + limits.lock_duration, fetch, &offsets, limits),
                false => self.skip(offsets),
            }
            position = position.max(batch.offsets.end);
            if position > self.end {
                // The window is full, or the fetch is.
                fetch.remaining = 0;
            }
        }
        fetch.position = position;
    }

    fn acquire_batch(
        &mut self,
        until: Instant,
        fetch: &mut Acquisition,
        batch: &Range<Offset>,
        limits: &Limits,
    ) {
        let is_strict = fetch.mode == AcquireMode::RecordLimit;
        if self.in_flight() < limits.max_record_locks {
            let room = self.start.0.saturating_add(limits.max_record_locks);
            self.extend(if is_strict {
                batch.end.min(Offset(room))
            } else {
                batch.end
            });
        }

        let mut from = batch.start;
        while let Some((run, count)) = self.next_available(from..batch.end) {
            let mut taken = run.end - run.start;
            let throttle = self.throttle(run.start, count, limits);
            if let Some(allowed) = throttle {
                if !fetch.ranges.is_empty() && !fetch.continues_at(run.start, count) {
                    fetch.remaining = 0;
                    return;
                }
                if fetch.ranges.is_empty() {
                    fetch.remaining = fetch.remaining.min(allowed);
                }
            }

            if is_strict || throttle.is_some() {
                taken = taken.min(fetch.remaining);
            }
            if taken <= 0 {
                return;
            }

            from = run.start.plus(taken);
            let count = count.saturating_add(1);
            self.lock(run.start..from, &fetch.member_id, count, until);
            self.counts.acquired += taken.unsigned_abs();
            fetch.push(run.start..from, count);
            if throttle.is_some() && (from < batch.end || fetch.remaining <= 0) {
                fetch.remaining = 0;
                return;
            }
        }
    }

    /// Returns how many records a fetch may get that begins at this record, if it has failed often.
    ///
    /// One record that kills its consumer must not use up the deliveries of the others. So from
    /// half the limit on, records come in ever smaller groups and without others, and on their last
    /// delivery alone.
    fn throttle(&self, offset: Offset, count: i16, limits: &Limits) -> Option<i64> {
        let limit = limits.delivery_count_limit;
        let threshold = (limit - limit / 2).max(2);
        if count < threshold {
            return None;
        }
        if count >= limit - 1 {
            return Some(1);
        }

        let (run, _) = self.next_available(offset..self.end)?;
        let halvings = u32::from((count - threshold + 1).unsigned_abs());
        Some(
            (run.end - run.start)
                .checked_shr(halvings)
                .unwrap_or(0)
                .max(1),
        )
    }

    fn next_available(&self, offsets: Range<Offset>) -> Option<(Range<Offset>, i16)> {
        let mut runs = self.window.within(offsets);
        runs.find(|(_, delivery)| delivery.state == State::Available)
            .map(|(run, delivery)| (run, delivery.count))
    }

    fn extend(&mut self, end: Offset) {
        self.window.set(
            self.end..end,
            Delivery {
                state: State::Available,
                count: 0,
            },
        );
        self.end = self.end.max(end);
    }

    /// Archives offsets that have nothing to deliver. Those that a member holds stay with it.
    fn skip(&mut self, offsets: Range<Offset>) {
        if !offsets.is_empty() {
            self.extend(offsets.end);
            self.archive_if(offsets, |delivery| delivery.state == State::Available);
            self.advance();
        }
    }
}
