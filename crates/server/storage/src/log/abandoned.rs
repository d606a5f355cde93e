//! Offsets whose records a leader has given up, so that a follower could get past them.
//!
//! A replica that was away may still have those records, and leader epochs do not show that. So
//! every replica remembers the offsets, in case it leads when that one returns. They travel as an
//! empty batch in the place of the records, and are kept in the file `abandoned-offsets` of the
//! log's folder. Kafka ignores the file, and takes the batch for one that compaction has emptied.
use super::{Log, listing::Listing};
use crate::{Error, Read, names, notes, segment::Files};
use base::{LeaderEpoch, Offset, ProducerEpoch};
use records::BatchHeader;

/// Marks an empty batch without a producer. Its base sequence is then the epoch of the decision.
const MARK: ProducerEpoch = ProducerEpoch(i16::MAX);
/// Tells it from a producer's batch that compaction has emptied, which has no base timestamp.
const BASE_TIMESTAMP: i64 = 0;

/// Offsets at which no in-sync replica may have more than its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbandonedOffsets {
    /// The first offset.
    pub from: Offset,
    /// The offset after the last one.
    pub to: Offset,
    /// The epoch of the leader that gave them up.
    pub decided_in: LeaderEpoch,
}

impl AbandonedOffsets {
    /// Returns what a batch says, if [`Log::cover_abandoned`] has made it.
    pub fn of_batch(header: &BatchHeader) -> Option<Self> {
        let is_marked = header.record_count == 0
            && !header.has_producer_id()
            && header.producer_epoch == MARK
            && header.base_timestamp == BASE_TIMESTAMP;
        is_marked.then(|| Self {
            from: header.base_offset,
            to: header.next_offset(),
            decided_in: LeaderEpoch(header.base_sequence),
        })
    }

    /// Reads the file of a log that opens.
    pub(super) fn read_all(files: &Files, listing: &Listing) -> Result<Vec<Self>, Error> {
        if listing.length_of(names::ABANDONED_OFFSETS).is_none() {
            return Ok(Vec::new());
        }
        let path = files.named(names::ABANDONED_OFFSETS);
        let lines = notes::read(&files.directory, &path)?.unwrap_or_default();
        Ok(lines
            .iter()
            .filter_map(|(_, numbers)| Self::decode(numbers))
            .collect())
    }

    fn decode(numbers: &[i64]) -> Option<Self> {
        let [from, to, epoch] = *numbers.first_chunk()?;
        Some(Self {
            from: Offset(from),
            to: Offset(to),
            decided_in: LeaderEpoch(epoch.try_into().ok()?),
        })
    }

    fn encode(self) -> Vec<i64> {
        vec![self.from.0, self.to.0, self.decided_in.0.into()]
    }

    fn includes(self, other: Self) -> bool {
        self.from <= other.from && other.to <= self.to && other.decided_in <= self.decided_in
    }
}

impl Log {
    /// Returns the offsets that this replica or one of its leaders has given up.
    pub fn abandoned_offsets(&self) -> Vec<AbandonedOffsets> {
        self.abandoned.lock().clone()
    }

    /// Whether this replica knows of that decision.
    pub fn has_abandoned(&self, offsets: AbandonedOffsets) -> bool {
        let all = self.abandoned.lock();
        all.iter().any(|known| known.includes(offsets))
    }

    /// Remembers the offsets durably. Returns whether they are new.
    pub fn abandon(&self, offsets: AbandonedOffsets) -> Result<bool, Error> {
        // The folder is neither moved nor closed meanwhile.
        let _writer = self.writer.lock();
        self.check_usable()?;
        self.abandon_locked(offsets)
    }

    /// The caller holds the writer's lock.
    pub(super) fn abandon_locked(&self, offsets: AbandonedOffsets) -> Result<bool, Error> {
        if self.has_abandoned(offsets) {
            return Ok(false);
        }

        let mut all = self.abandoned_offsets();
        all.retain(|known| known.to > self.earliest_offset());
        all.push(offsets);

        let lines: Vec<_> = all.iter().map(|it| ("offsets", it.encode())).collect();
        let path = self.files.named(names::ABANDONED_OFFSETS);
        notes::write(self.directory(), &path, &lines)?;
        *self.abandoned.lock() = all;
        Ok(true)
    }

    /// Like [`Self::cover_gap`], with a batch that makes a follower remember its offsets.
    pub fn cover_abandoned(&self, offsets: AbandonedOffsets) -> Result<Option<BatchHeader>, Error> {
        let cover = self.cover_header(Read {
            from: offsets.from,
            max_bytes: 0,
            upper_bound: offsets.to,
            min_one_batch: true,
        })?;

        Ok(cover.map(|mut header| {
            header.producer_epoch = MARK;
            header.base_timestamp = BASE_TIMESTAMP;
            header.base_sequence = offsets.decided_in.0;
            header.set_crc(&[]);
            header
        }))
    }
}
