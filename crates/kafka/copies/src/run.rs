//! Builds and checks the batches of a copy.
use base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use bytes::Bytes;
use records::{
    Attributes, BatchBuilder, BatchHeader, Batches, DEFAULT_INFLATED_LIMIT, HEADER_LEN,
    LOG_OVERHEAD, MAGIC, NO_SEQUENCE, NO_TIMESTAMP, RecordBatch, RecordReader, TimestampType,
};
use std::ops::Range;

/// Each 2³¹ offsets of a gap need a segment, so this gap needs 8,192.
const MAX_GAP: i64 = 1 << 44;

/// Why batches cannot be part of a copy.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The bytes are not valid batches.
    #[error(transparent)]
    Unreadable(#[from] records::Error),
    /// The last batch is cut off after so many bytes.
    #[error("the last batch ends after {0} bytes")]
    Truncated(usize),
    /// The batch at this offset depends on the coordinators of its cluster.
    #[error("the batch at offset {0} has a producer id, or belongs to a transaction")]
    NotPlain(Offset),
    /// A batch or a record does not follow the one before it.
    #[error("offset {0} does not follow the offsets before it")]
    OutOfOrder(Offset),
    /// So many offsets in a row have no record.
    #[error("a gap of {0} offsets is more than a copy can have")]
    GapTooLarge(i64),
}

/// Batches without producers that cover a range of offsets without a gap.
#[derive(Debug)]
pub struct Run {
    offsets: Range<Offset>,
    bytes: Vec<u8>,
}

impl Run {
    /// Begins a run for a copy with this log end offset.
    pub fn after(end: Offset) -> Self {
        Self {
            offsets: end..end,
            bytes: Vec::new(),
        }
    }

    /// Returns the offsets that are covered.
    pub fn offsets(&self) -> Range<Offset> {
        self.offsets.clone()
    }

    /// Returns the batches.
    pub fn into_bytes(self) -> Bytes {
        self.bytes.into()
    }

    /// Adds a committed batch. It is decompressed only if the run ends inside it.
    pub fn push(&mut self, batch: &RecordBatch) -> Result<(), Error> {
        // The new checksum must not hide damage.
        batch.verify_crc()?;

        if batch.base_offset >= self.offsets.end {
            self.push_whole(batch)?;
        } else if let Some(rest) = records_from(batch, self.offsets.end)? {
            self.push_whole(&rest)?;
        }
        self.skip_to(batch.next_offset())
    }

    fn push_whole(&mut self, batch: &RecordBatch) -> Result<(), Error> {
        self.skip_to(batch.base_offset)?;
        let header = BatchHeader {
            attributes: batch.attributes.with_transactional(false),
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
            base_sequence: NO_SEQUENCE,
            ..*batch.header()
        };
        self.write(header, batch.body_slice());
        Ok(())
    }

    /// Covers the offsets below `end` with empty batches, so that consumers get past them.
    pub fn skip_to(&mut self, end: Offset) -> Result<(), Error> {
        let gap = end - self.offsets.end;
        if gap > MAX_GAP {
            return Err(Error::GapTooLarge(gap));
        }

        while self.offsets.end < end {
            let count = i32::try_from(end - self.offsets.end).unwrap_or(i32::MAX);
            let header = BatchHeader {
                base_offset: self.offsets.end,
                batch_length: (HEADER_LEN - LOG_OVERHEAD) as i32,
                partition_leader_epoch: LeaderEpoch::ZERO,
                magic: MAGIC,
                crc: 0,
                attributes: Attributes(0),
                last_offset_delta: count - 1,
                base_timestamp: NO_TIMESTAMP,
                max_timestamp: NO_TIMESTAMP,
                producer_id: ProducerId::NONE,
                producer_epoch: ProducerEpoch::NONE,
                base_sequence: NO_SEQUENCE,
                record_count: 0,
            };
            self.write(header, &[]);
        }
        Ok(())
    }

    fn write(&mut self, mut header: BatchHeader, body: &[u8]) {
        header.set_crc(body);
        self.bytes.extend_from_slice(&header.to_bytes());
        self.bytes.extend_from_slice(body);
        self.offsets.end = header.next_offset();
    }
}

/// Returns a batch with the records from an offset on, if there are any.
fn records_from(batch: &RecordBatch, first: Offset) -> Result<Option<RecordBatch>, Error> {
    let mut builder = BatchBuilder::new(batch.compression()?).base_offset(first);
    if batch.timestamp_type() == TimestampType::LogAppendTime {
        builder = builder.log_append_time(batch.max_timestamp);
    }

    for record in &batch.records(DEFAULT_INFLATED_LIMIT)? {
        let record = record?;
        if record.offset >= first {
            builder
                .keep(&record)
                .map_err(|_| Error::OutOfOrder(record.offset))?;
        }
    }
    if builder.is_empty() {
        return Ok(None);
    }
    Ok(Some(RecordBatch::parse(builder.build())?))
}

/// Returns the batches if the bytes are a [`Run`]. It reads every record, in constant memory.
pub fn check(bytes: Bytes, inflated_limit: usize) -> Result<Vec<RecordBatch>, Error> {
    let mut checked: Vec<RecordBatch> = Vec::new();
    let mut batches = Batches::new(bytes);
    for batch in &mut batches {
        let batch = batch?;
        batch.verify_crc()?;

        // Brokers mark abandoned offsets by the producer epoch of an empty batch.
        let is_marked = batch.record_count == 0 && batch.producer_epoch != ProducerEpoch::NONE;
        if is_marked || batch.has_producer_id() || batch.is_transactional() || batch.is_control() {
            return Err(Error::NotPlain(batch.base_offset));
        }

        if checked
            .last()
            .is_some_and(|last| last.next_offset() != batch.base_offset)
        {
            return Err(Error::OutOfOrder(batch.base_offset));
        }
        let span = batch.base_offset - checked.first().unwrap_or(&batch).base_offset;
        if span > MAX_GAP {
            return Err(Error::GapTooLarge(span));
        }

        check_records(&batch, inflated_limit)?;
        checked.push(batch);
    }

    match batches.partial_tail() {
        0 => Ok(checked),
        length => Err(Error::Truncated(length)),
    }
}

fn check_records(batch: &RecordBatch, inflated_limit: usize) -> Result<(), Error> {
    let mut free = batch.base_offset..batch.next_offset();
    for record in RecordReader::new(batch.header(), batch.body_slice(), inflated_limit)? {
        let offset = record?.offset;
        if !free.contains(&offset) {
            return Err(Error::OutOfOrder(offset));
        }
        free.start = offset.next();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::{Compression, NewRecord};

    /// Three compressed records of a transaction.
    fn batch(base: i64) -> RecordBatch {
        let mut builder = BatchBuilder::new(Compression::Zstd)
            .base_offset(Offset(base))
            .producer(ProducerId(7), ProducerEpoch(0), 0)
            .transactional();
        for _ in 0..3 {
            builder.append(&NewRecord::default()).unwrap();
        }
        RecordBatch::parse(builder.build()).unwrap()
    }

    fn run(end: i64, base: i64) -> Bytes {
        let mut run = Run::after(Offset(end));
        run.push(&batch(base)).unwrap();
        run.into_bytes()
    }

    #[test]
    fn a_run_covers_each_offset_once() {
        let far = i64::from(i32::MAX);
        for (end, base, expected) in [
            (5, 5, vec![(5, 3)]),
            (0, 5, vec![(0, 0), (5, 3)]),
            (6, 5, vec![(6, 2)]),
            (8, 5, vec![]),
            (0, far + 9, vec![(0, 0), (far, 0), (far + 9, 3)]),
        ] {
            let batches = check(run(end, base), DEFAULT_INFLATED_LIMIT).unwrap();
            let found: Vec<_> = batches
                .iter()
                .map(|it| (it.base_offset.0, it.record_count))
                .collect();
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn an_empty_batch_with_a_producer_epoch_is_refused() {
        let mut header = BatchHeader::read(&run(0, 5)).unwrap();
        header.producer_epoch = ProducerEpoch(i16::MAX);
        header.set_crc(&[]);
        let checked = check(
            Bytes::copy_from_slice(&header.to_bytes()),
            DEFAULT_INFLATED_LIMIT,
        );
        assert!(matches!(checked, Err(Error::NotPlain(_))));
    }

    #[test]
    fn anything_else_is_refused() {
        let error = |bytes: Bytes| check(bytes, DEFAULT_INFLATED_LIMIT).unwrap_err();
        assert!(matches!(error(batch(0).into_bytes()), Error::NotPlain(_)));
        assert!(matches!(
            error(run(0, 0).slice(..HEADER_LEN)),
            Error::Truncated(_)
        ));
        assert!(matches!(
            error([run(0, 0), run(4, 4)].concat().into()),
            Error::OutOfOrder(_)
        ));
        assert!(Run::after(Offset::ZERO).skip_to(Offset(i64::MAX)).is_err());
    }
}
