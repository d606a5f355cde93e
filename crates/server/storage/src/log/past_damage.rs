//! Reading on after damage, for one who needs all that is left of a log.
use super::Log;
use crate::{Error, FetchedRecords, Read, headers::IfDamaged};
use base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use bytes::Bytes;
use records::{
    Attributes, BatchHeader, HEADER_LEN, LOG_OVERHEAD, MAGIC, NO_SEQUENCE, NO_TIMESTAMP,
};

impl Log {
    /// Where to read on after a read at `offset` was answered with [`Error::Corrupt`].
    pub fn offset_after_damage(&self, offset: Offset) -> Result<Offset, Error> {
        self.undisturbed(|| {
            let segment = self.view.read().segment_at(offset);
            Ok(match self.find_batch(&segment, offset, IfDamaged::Skip)? {
                Some((_, header)) => header.base_offset.max(offset.next()),
                None => self.end_of(&segment),
            })
        })
    }

    /// Returns a batch without records that covers the offsets from `read.from` on, if the log has
    /// no sound batch from there to the upper bound. The last records of a log can be lost, and a
    /// reader that gets nothing for them never reaches the end.
    ///
    /// The batch lies within one leader epoch, so it may take several to get there.
    pub fn cover_gap(&self, read: Read) -> Result<Option<FetchedRecords>, Error> {
        Ok(self.cover_header(read)?.map(|header| FetchedRecords {
            chunks: vec![Bytes::copy_from_slice(&header.to_bytes())],
            size: HEADER_LEN,
            base_offset: read.from,
            next_offset: header.next_offset(),
            first_batch_too_large: false,
        }))
    }

    pub(super) fn cover_header(&self, read: Read) -> Result<Option<BatchHeader>, Error> {
        self.undisturbed(|| {
            let Some(read) = self.bounded(read)? else {
                return Ok(None);
            };
            let first = self.in_segments(&read, |segment| {
                self.find_batch(segment, read.from, IfDamaged::Skip)
            })?;
            if first.is_some_and(|(_, header)| header.base_offset < read.upper_bound) {
                return Ok(None);
            }

            let epoch = self.epoch_at(read.from);
            let end_of_epoch = epoch
                .and_then(|epoch| self.end_offset_for_epoch(epoch))
                .map(|end| end.end_offset);
            let end = end_of_epoch
                .filter(|end| *end > read.from)
                .unwrap_or(Offset::MAX)
                .min(read.upper_bound);
            let last_offset_delta = i32::try_from(end - read.from - 1).unwrap_or(i32::MAX);

            // A log that has lost all its batches may know only the epoch of its present leader.
            let epoch = epoch
                .or_else(|| self.epoch_at(end))
                .or_else(|| self.latest_epoch())
                .unwrap_or(LeaderEpoch::NONE);
            Ok(Some(empty_batch(read.from, last_offset_delta, epoch)))
        })
    }
}

/// A batch as compaction leaves it when it has removed all its records.
pub fn empty_batch(base_offset: Offset, last_offset_delta: i32, epoch: LeaderEpoch) -> BatchHeader {
    let mut header = BatchHeader {
        base_offset,
        batch_length: (HEADER_LEN - LOG_OVERHEAD) as i32,
        partition_leader_epoch: epoch,
        magic: MAGIC,
        crc: 0,
        attributes: Attributes(0),
        last_offset_delta,
        base_timestamp: NO_TIMESTAMP,
        max_timestamp: NO_TIMESTAMP,
        producer_id: ProducerId::NONE,
        producer_epoch: ProducerEpoch::NONE,
        base_sequence: NO_SEQUENCE,
        record_count: 0,
    };
    header.set_crc(&[]);
    header
}
