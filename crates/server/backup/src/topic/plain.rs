//! Turns a saved partition into a log with the same offsets and leader epochs, and without
//! producers.
//!
//! The coordinators have gone on since the point, so no transaction may depend on them. Committed
//! batches become plain ones. Markers and aborted batches become empty ones, as after a compaction,
//! so that consumers get to the end offset.
use super::{CommittedBatches, SavedTopic};
use crate::Error;
use base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use bytes::Bytes;
use records::{BatchHeader, NO_SEQUENCE, RecordBatch};
use std::ops::Range;

/// The batches of a partition, for a log in a running cluster.
#[derive(Debug)]
pub struct PlainLog<'a> {
    /// The log start and end offsets.
    pub offsets: Range<Offset>,
    /// How many records were returned so far.
    pub records: u64,
    /// The least of the largest timestamps of those batches.
    pub oldest_ms: i64,
    batches: CommittedBatches<'a>,
    /// The offset after the last batch.
    next: Option<Offset>,
    epoch: LeaderEpoch,
}

impl SavedTopic {
    /// Returns a reader of a partition that keeps its offsets.
    pub fn plain_log(&self, partition: i32) -> Result<PlainLog<'_>, Error> {
        let batches = self.read(partition)?;
        let copy = &self.logs[&(self.id, partition)];
        Ok(PlainLog {
            offsets: copy.start..copy.end.max(copy.start),
            records: 0,
            oldest_ms: i64::MAX,
            batches,
            next: None,
            epoch: LeaderEpoch::ZERO,
        })
    }
}

impl PlainLog<'_> {
    /// Returns about so many bytes of batches, after the offset at which they begin. At the end
    /// there are none.
    pub async fn read(&mut self, bytes: usize) -> Result<(Offset, Bytes), Error> {
        let mut from = self.next;
        let mut out = Vec::new();
        while out.len() < bytes {
            let Some((batch, is_committed)) = self.batches.next_of_all().await? else {
                self.fill_to(self.offsets.end, &mut out);
                break;
            };

            // The log can start inside its first batch.
            let first = *self
                .next
                .get_or_insert(batch.base_offset.min(self.offsets.start));
            from.get_or_insert(first);
            self.fill_to(batch.base_offset, &mut out);

            self.epoch = batch.partition_leader_epoch;
            if is_committed {
                self.write(&batch, &mut out);
            }
            self.fill_to(batch.next_offset(), &mut out);
        }
        Ok((from.unwrap_or(self.offsets.start), out.into()))
    }

    fn write(&mut self, batch: &RecordBatch, out: &mut Vec<u8>) {
        let mut header = BatchHeader {
            attributes: batch.attributes.with_transactional(false),
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
            base_sequence: NO_SEQUENCE,
            ..*batch.header()
        };
        header.set_crc(batch.body_slice());
        out.extend_from_slice(&header.to_bytes());
        out.extend_from_slice(batch.body_slice());
        self.next = Some(header.next_offset());

        let after_start = header.next_offset() - self.offsets.start;
        self.records += i64::from(header.record_count)
            .min(after_start)
            .unsigned_abs();
        if header.max_timestamp >= 0 {
            self.oldest_ms = self.oldest_ms.min(header.max_timestamp);
        }
    }

    /// Writes empty batches up to an offset.
    fn fill_to(&mut self, end: Offset, out: &mut Vec<u8>) {
        let next = self.next.get_or_insert(self.offsets.start);
        while *next < end {
            let count = i32::try_from(end - *next).unwrap_or(i32::MAX);
            let header = storage::empty_batch(*next, count - 1, self.epoch);
            out.extend_from_slice(&header.to_bytes());
            *next = header.next_offset();
        }
    }
}
