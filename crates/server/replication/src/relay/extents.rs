//! Where the uncommitted batches of one partition are in the bucket.
use base::{LeaderEpoch, Offset};
use planted::StorageBug;
use std::{
    collections::VecDeque,
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

/// How long batches are uploaded after a follower has last asked for extents.
const DEMAND_TIMEOUT: Duration = Duration::from_secs(3);
/// How long followers wait for a round, which may hang on the disk of another partition.
const ROUND_TIMEOUT: Duration = Duration::from_millis(1500);
/// Bounds the memory and the objects while the high watermark stands still.
const MAX_EXTENTS: usize = 256;

/// Consecutive batches of one partition in an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The offsets that the batches cover.
    pub offsets: Range<Offset>,
    /// The key of the object.
    pub object: Arc<str>,
    /// Where the batches are in the object.
    pub bytes: Range<usize>,
    /// Covers all those bytes. A batch's own CRC omits its offset and its leader epoch.
    pub checksum: u32,
}

/// How a follower gets its next records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// From the leader, up to this offset.
    Direct(Offset),
    /// From these consecutive extents. The first may begin before the follower's offset.
    Bucket(Vec<Extent>),
    /// That is decided by the next round, or when an upload ends.
    Wait,
}

/// The state of a leader's log.
#[derive(Clone, Copy, Debug)]
pub struct LeaderLog {
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The log end offset.
    pub end: Offset,
}

/// The extents of one partition in one leader epoch.
#[derive(Debug)]
pub struct Extents {
    epoch: LeaderEpoch,
    /// Sorted by offset.
    entries: VecDeque<Entry>,
    /// Below this offset, records without an extent go directly.
    packed_end: Offset,
    requested_at: Instant,
    /// Since when a follower waits for records from `packed_end` on.
    waiting_since: Option<Instant>,
}

#[derive(Debug)]
struct Entry {
    extent: Extent,
    is_uploaded: bool,
}

impl Extents {
    /// Begins without extents, when a follower first asks for them.
    pub fn new(epoch: LeaderEpoch, now: Instant) -> Self {
        Self {
            epoch,
            entries: VecDeque::new(),
            packed_end: Offset::ZERO,
            requested_at: now,
            waiting_since: None,
        }
    }

    /// Decides how a follower gets the records from an offset on. Only the last extent of the
    /// result goes beyond `max_bytes`.
    pub fn route(&mut self, from: Offset, max_bytes: usize, log: LeaderLog, now: Instant) -> Route {
        self.forget_outdated(log);
        if from < log.high_watermark || log.epoch != self.epoch {
            return Route::Direct(log.end);
        }
        self.requested_at = now;

        if from >= self.packed_end {
            if now < *self.waiting_since.get_or_insert(now) + ROUND_TIMEOUT {
                return Route::Wait;
            }
            self.skip_to(log.epoch, log.end);
        }

        let first = self
            .entries
            .partition_point(|entry| entry.extent.offsets.end <= from);
        let next_start = self
            .entries
            .get(first)
            .map_or(self.packed_end, |entry| entry.extent.offsets.start);
        if from < next_start {
            return Route::Direct(next_start);
        }

        let mut extents = Vec::new();
        let mut end = next_start;
        let mut bytes = 0;
        for Entry {
            extent,
            is_uploaded,
        } in self.entries.range(first..)
        {
            if !is_uploaded || extent.offsets.start != end || bytes >= max_bytes {
                break;
            }
            end = extent.offsets.end;
            bytes += extent.bytes.len();
            extents.push(extent.clone());
        }
        if extents.is_empty() {
            Route::Wait
        } else {
            Route::Bucket(extents)
        }
    }

    /// Returns the offsets that this round should upload.
    pub fn begin_round(&mut self, log: LeaderLog, now: Instant) -> Option<Range<Offset>> {
        self.forget_outdated(log);
        (self.is_requested(now) && self.packed_end < log.end).then_some(self.packed_end..log.end)
    }

    /// Adds an extent whose upload begins. `epoch` is that in which its round began.
    pub fn add(&mut self, epoch: LeaderEpoch, extent: Extent) {
        if epoch != self.epoch {
            return;
        }
        debug_assert!(
            self.entries
                .back()
                .is_none_or(|last| last.extent.offsets.end <= extent.offsets.start),
            "rounds pack a log in order"
        );

        self.skip_to(epoch, extent.offsets.end);
        if self.entries.len() == MAX_EXTENTS {
            self.entries.pop_front();
        }
        self.entries.push_back(Entry {
            extent,
            is_uploaded: false,
        });
    }

    /// Lets the records below `end` go directly, unless they have an extent.
    pub fn skip_to(&mut self, epoch: LeaderEpoch, end: Offset) {
        if epoch == self.epoch && end > self.packed_end {
            self.packed_end = end;
            self.waiting_since = None;
        }
    }

    /// Lets followers have the extents of an object.
    pub fn confirm_upload(&mut self, object: &str) {
        for entry in &mut self.entries {
            entry.is_uploaded |= *entry.extent.object == *object;
        }
    }

    /// Lets the records of an object go directly.
    pub fn cancel_upload(&mut self, object: &str) {
        self.entries.retain(|entry| *entry.extent.object != *object);
    }

    /// Returns the objects that followers may still need.
    pub fn objects(&self) -> impl Iterator<Item = &Arc<str>> {
        self.entries.iter().map(|entry| &entry.extent.object)
    }

    /// Whether there is nothing left to remember.
    pub fn is_idle(&self, now: Instant) -> bool {
        self.entries.is_empty() && !self.is_requested(now)
    }

    fn is_requested(&self, now: Instant) -> bool {
        now < self.requested_at + DEMAND_TIMEOUT
    }

    fn forget_outdated(&mut self, log: LeaderLog) {
        // Between two epochs, other records may have taken the same offsets.
        if log.epoch > self.epoch {
            if StorageBug::ExtentsKeptAcrossEpochs.is_planted() {
                self.epoch = log.epoch;
            } else {
                *self = Self::new(log.epoch, self.requested_at);
            }
        }

        self.skip_to(log.epoch, log.high_watermark);
        self.entries
            .retain(|entry| entry.extent.offsets.end > log.high_watermark);
    }
}
