use super::delivery::{Ack, BatchDelivery, Delivery, Part};
use crate::Error;
use base::{ProducerEpoch, ProducerId};
use bytes::Bytes;
use records::{
    BatchBuilder, BatchHeader, Codec, HEADER_LEN, NewRecord, OutOfRange, RecordBatch,
    sequence_after,
};
use std::{sync::Arc, time::Instant};
use wire::RecordBytes;

/// Identifies a producer, so that brokers recognise repeated batches (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
}

/// Identifies a batch when it is sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) identity: Identity,
    pub(super) base_sequence: i32,
}

/// Records of one partition that are sent together.
#[derive(Debug)]
pub(super) struct Batch {
    /// The position among the batches of the partition. Up to [`Batch::entries`] positions from
    /// here on belong to this batch.
    pub(super) order: u64,
    entries: u64,
    pub(super) created: Instant,
    pub(super) attempts: u32,
    pub(super) stamp: Option<Stamp>,
    delivery: Arc<BatchDelivery>,
    contents: Contents,
    size: usize,
    record_count: i32,
}

/// Distance between the positions of two batches, so that a batch can be divided.
pub(super) const PLACES: u64 = 1 << 20;

#[derive(Debug)]
enum Contents {
    Open(BatchBuilder),
    /// Encoded, with the identity under which it was first sent.
    Built(Bytes, Option<Stamp>),
    /// A placeholder while the batch is encoded.
    Taken,
}

impl Batch {
    /// `empty` says how the records are compressed and whether they belong to a transaction.
    pub(super) fn new(
        delivery: Arc<BatchDelivery>,
        order: u64,
        created: Instant,
        empty: BatchBuilder,
    ) -> Self {
        Self {
            order,
            entries: PLACES,
            created,
            attempts: 0,
            stamp: None,
            delivery,
            contents: Contents::Open(empty),
            size: HEADER_LEN,
            record_count: 0,
        }
    }

    pub(super) fn append(&mut self, record: &NewRecord<'_>) -> Result<Delivery, OutOfRange> {
        let Contents::Open(builder) = &mut self.contents else {
            unreachable!("a batch that was sent is not open")
        };
        builder.append(record)?;
        self.size = builder.uncompressed_size();
        self.record_count += 1;
        Ok(self.delivery.of_record(self.record_count - 1))
    }

    pub(super) fn topic(&self) -> &Arc<str> {
        &self.delivery.topic
    }

    pub(super) fn partition(&self) -> i32 {
        self.delivery.partition
    }

    /// Returns the memory that the batch takes: its bytes before compression.
    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn record_count(&self) -> i32 {
        self.record_count
    }

    pub(super) fn delivery(&self) -> &Arc<BatchDelivery> {
        &self.delivery
    }

    /// Sets the outcome of all records. Returns `false` if it was already known.
    pub(super) fn complete(self, outcome: Result<Ack, Error>) -> bool {
        self.delivery.complete(outcome)
    }

    pub(super) fn is_divisible(&self) -> bool {
        self.record_count > 1 && self.entries > 1
    }

    /// Divides a batch that was too large for the broker into two halves (KIP-126). They keep their
    /// sequence numbers. The batch must be [divisible](Batch::is_divisible).
    pub(super) fn split(mut self, codec: Codec) -> [Self; 2] {
        let whole = RecordBatch::parse(self.encode().into_bytes()).expect("the builder wrote it");
        let records = whole.records(usize::MAX).expect("the builder wrote them");
        let part = |order, entries| {
            let delivery = BatchDelivery::new(self.topic().clone(), self.partition());
            let mut empty = BatchBuilder::new(codec);
            if whole.attributes.is_transactional() {
                empty = empty.transactional();
            }
            let attempts = self.attempts;
            Self {
                attempts,
                entries,
                ..Self::new(delivery, order, self.created, empty)
            }
        };

        let half = self.entries / 2;
        let mut parts = [part(self.order, half), part(self.order + half, half)];
        let mut headers = Vec::new();
        for (nth, record) in records.iter().enumerate() {
            let record = record.expect("the builder wrote it");
            headers.clear();
            headers.extend(record.headers);
            let is_last = nth + 1 == self.record_count as usize;
            let first_is_full =
                parts[0].record_count > 0 && (is_last || parts[0].size >= self.size / 2);
            let part = &mut parts[usize::from(first_is_full || parts[1].record_count > 0)];
            let record = NewRecord {
                timestamp: record.timestamp,
                key: record.key,
                value: record.value,
                headers: &headers,
            };
            part.append(&record).expect("it was in a larger batch");
        }

        if let Some(stamp) = self.stamp {
            let after = sequence_after(stamp.base_sequence, parts[0].record_count);
            parts[0].stamp = Some(stamp);
            parts[1].stamp = Some(Stamp {
                base_sequence: after,
                ..stamp
            });
        }

        self.delivery.split(vec![
            Part {
                first: 0,
                delivery: parts[0].delivery.clone(),
            },
            Part {
                first: parts[0].record_count,
                delivery: parts[1].delivery.clone(),
            },
        ]);
        parts
    }

    /// Returns the encoded batch. Only the first call compresses it. Another identity changes only
    /// the header.
    pub(super) fn encode(&mut self) -> RecordBytes {
        if let Contents::Open(_) = self.contents {
            let Contents::Open(builder) = std::mem::replace(&mut self.contents, Contents::Taken)
            else {
                unreachable!("it was open a line above")
            };
            let builder = match self.stamp {
                Some(stamp) => {
                    builder.producer(stamp.identity.id, stamp.identity.epoch, stamp.base_sequence)
                }
                None => builder,
            };
            self.contents = Contents::Built(builder.build(), self.stamp);
        }

        let Contents::Built(bytes, built_with) = &self.contents else {
            unreachable!("it was built above")
        };
        match self.stamp {
            Some(stamp) if *built_with != Some(stamp) => restamped(bytes, stamp),
            _ => RecordBytes::from(bytes.clone()),
        }
    }
}

fn restamped(batch: &Bytes, stamp: Stamp) -> RecordBytes {
    let mut header = BatchHeader::read(batch).expect("the builder wrote it");
    let body = batch.slice(HEADER_LEN..);
    header.producer_id = stamp.identity.id;
    header.producer_epoch = stamp.identity.epoch;
    header.base_sequence = stamp.base_sequence;
    header.set_crc(&body);
    [Bytes::copy_from_slice(&header.to_bytes()), body]
        .into_iter()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::{Compression, RecordBatch};

    #[test]
    fn a_new_stamp_changes_nothing_but_the_header() {
        let stamp = |epoch, base_sequence| Stamp {
            identity: Identity {
                id: ProducerId(7),
                epoch: ProducerEpoch(epoch),
            },
            base_sequence,
        };

        let delivery = BatchDelivery::new("t".into(), 0);
        let mut batch = Batch::new(
            delivery,
            0,
            Instant::now(),
            BatchBuilder::new(Compression::Lz4),
        );

        for _ in 0..10 {
            let record = NewRecord {
                timestamp: 5,
                value: Some(b"same same"),
                ..Default::default()
            };
            batch.append(&record).unwrap();
        }

        for expected in [stamp(0, 40), stamp(1, 0), stamp(1, 0)] {
            batch.stamp = Some(expected);
            let sent = RecordBatch::parse(batch.encode().into_bytes()).unwrap();
            sent.verify_crc().unwrap();
            assert_eq!(
                (sent.producer_epoch, sent.base_sequence),
                (expected.identity.epoch, expected.base_sequence)
            );
            assert_eq!(
                sent.records(1 << 20)
                    .unwrap()
                    .iter()
                    .filter(|r| r.is_ok())
                    .count(),
                10
            );
        }
    }
}
