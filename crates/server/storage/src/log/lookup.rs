//! Finding records by time (ListOffsets).
//!
//! A log may hold batches that nobody can read: from before producers' batches were looked into, or
//! damaged since. They are passed over. If no record of a segment is young enough, though its index
//! says so, the search goes on in the next one; Kafka then finds nothing.
use super::{Log, read::Segment};
use crate::{
    Error, TimestampedOffset,
    headers::IfDamaged,
    open_files::FileKind,
    segment::{HeaderScan, corrupt},
};
use base::{LeaderEpoch, Offset};
use bytes::Bytes;
use records::{BatchHeader, HEADER_LEN, RecordReader, RecordSummary};

impl Log {
    /// The first record with a timestamp at or after `timestamp`.
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<TimestampedOffset>, Error> {
        self.undisturbed(|| self.offset_for_timestamp_once(timestamp))
    }

    fn offset_for_timestamp_once(
        &self,
        timestamp: i64,
    ) -> Result<Option<TimestampedOffset>, Error> {
        for segment in self.segments_by_time(timestamp)? {
            if let Some(found) = self.find_time(&segment, timestamp)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The first of the records with the greatest timestamp.
    pub fn max_timestamp(&self) -> Result<Option<TimestampedOffset>, Error> {
        self.undisturbed(|| self.max_timestamp_once())
    }

    fn max_timestamp_once(&self) -> Result<Option<TimestampedOffset>, Error> {
        let mut newest: Option<(i64, Segment, u32)> = None;
        let (segments, active_largest) = {
            let view = self.view.read();
            (view.segments(), view.active.indexes.largest)
        };
        for segment in segments {
            let largest = match &segment {
                Segment::Closed(closed) => closed.largest(&self.files)?,
                Segment::Active { .. } => active_largest,
            };
            if let Some(largest) = largest.filter(|largest| {
                newest
                    .as_ref()
                    .is_none_or(|(ms, ..)| largest.timestamp > *ms)
            }) {
                newest = Some((largest.timestamp, segment, largest.relative_offset));
            }
        }

        let Some((timestamp, segment, relative_offset)) = newest else {
            return Ok(None);
        };
        let target = segment.base().plus(i64::from(relative_offset));
        let segment = self.at_offset(segment, target);
        let found = self.find_batch(&segment, target, IfDamaged::Skip)?;

        let Some((position, header)) = found.filter(|(_, header)| header.base_offset <= target)
        else {
            // The batch is damaged, and the index is all there is to say.
            let leader_epoch = self.epoch_at(target).unwrap_or(LeaderEpoch::NONE);
            return Ok(Some(TimestampedOffset {
                timestamp,
                offset: target,
                leader_epoch,
            }));
        };

        let mut newest: Option<RecordSummary> = None;
        self.read_records(&segment, position, &header, |record| {
            if newest.is_none_or(|newest| record.timestamp > newest.timestamp) {
                newest = Some(record);
            }
            // No record is younger than the header says, unless the header is wrong.
            record.timestamp == timestamp
        })?;

        // Of a batch that cannot be read, the header is all there is to say.
        let (timestamp, offset) = newest.map_or((timestamp, header.base_offset), |newest| {
            (newest.timestamp, newest.offset)
        });
        Ok(Some(TimestampedOffset {
            timestamp,
            offset,
            leader_epoch: header.partition_leader_epoch,
        }))
    }

    /// The segments that can have a record that young, oldest first.
    fn segments_by_time(&self, timestamp: i64) -> Result<Vec<Segment>, Error> {
        let start = self.log_start_offset();
        let segments = self.view.read().segments();
        let mut found = Vec::new();
        for segment in segments {
            let possible = match &segment {
                Segment::Closed(closed) => {
                    closed.end > start
                        && closed
                            .largest(&self.files)?
                            .is_some_and(|largest| largest.timestamp >= timestamp)
                }
                Segment::Active { .. } => true,
            };
            if possible {
                found.push(segment);
            }
        }
        Ok(found)
    }

    fn find_time(
        &self,
        segment: &Segment,
        timestamp: i64,
    ) -> Result<Option<TimestampedOffset>, Error> {
        let base = segment.base();
        let start = self.log_start_offset();
        let relative_offset = match segment {
            Segment::Closed(closed) => closed.offset_before_time(&self.files, timestamp)?,
            Segment::Active { .. } => self
                .view
                .read()
                .active
                .indexes
                .offset_before_time(timestamp),
        };

        let from = base.plus(i64::from(relative_offset)).max(start);
        let segment = self.at_offset(segment.clone(), from);
        let found = self.find_batch(&segment, from, IfDamaged::Skip)?;
        let Some((position, _)) = found else {
            return Ok(None);
        };

        let file = self.files.open_to_read(base, FileKind::Log)?;
        let mut headers =
            HeaderScan::new(&*file, position, segment.size()).up_to(self.end_of(&segment));
        while let Some((position, header)) = headers.next(&self.files, base)? {
            if header.max_timestamp < timestamp {
                continue;
            }
            let mut found = None;
            self.read_records(&segment, position, &header, |record| {
                let is_wanted = record.timestamp >= timestamp && record.offset >= start;
                found = is_wanted.then_some(record);
                is_wanted
            })?;

            if let Some(RecordSummary {
                timestamp, offset, ..
            }) = found
            {
                let leader_epoch = header.partition_leader_epoch;
                return Ok(Some(TimestampedOffset {
                    timestamp,
                    offset,
                    leader_epoch,
                }));
            }
        }
        Ok(None)
    }

    /// Lets the search in the active segment begin near an offset.
    pub(super) fn at_offset(&self, segment: Segment, offset: Offset) -> Segment {
        match segment {
            Segment::Active { base, size, .. } => {
                let view = self.view.read();
                let position = if view.active.base == base {
                    view.active.position_before(offset)
                } else {
                    0
                };
                Segment::Active {
                    base,
                    size,
                    position: position.min(size),
                }
            }
            closed @ Segment::Closed(_) => closed,
        }
    }

    /// Shows the records of a batch until `is_last` says so, or there is none that can be read.
    fn read_records(
        &self,
        segment: &Segment,
        position: u32,
        header: &BatchHeader,
        mut is_last: impl FnMut(RecordSummary) -> bool,
    ) -> Result<(), Error> {
        let body = self.read_body(segment.base(), position, header)?;
        let mut read = || {
            header.verify_crc(&body)?;
            // How much may be inflated was decided when the batch was appended.
            for record in RecordReader::new(header, &body, usize::MAX)? {
                if is_last(record?) {
                    break;
                }
            }
            Ok(())
        };

        if let Err(error) = read() {
            let error: records::Error = error;
            tracing::warn!(
                partition = %self.partition, offset = %header.base_offset, %error,
                "a search by time passes over a batch that cannot be read"
            );
        }
        Ok(())
    }

    /// What follows the header of a batch.
    pub(super) fn read_body(
        &self,
        base: Offset,
        position: u32,
        header: &BatchHeader,
    ) -> Result<Bytes, Error> {
        let file = self.files.open_to_read(base, FileKind::Log)?;
        let mut body = Vec::with_capacity(header.body_len());
        file.read_at(
            &mut body,
            header.body_len(),
            u64::from(position) + HEADER_LEN as u64,
        )
        .map_err(|error| self.files.failed(base, FileKind::Log, &error))?;
        if body.len() < header.body_len() {
            return Err(corrupt(&self.files, base, position, "the batch is cut off"));
        }
        Ok(Bytes::from(body))
    }
}
