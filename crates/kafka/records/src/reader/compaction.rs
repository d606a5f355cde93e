//! What compaction does with a batch: it looks at the keys of the records, and writes the batch
//! again without some of them.
//!
//! Both functions go through the records piece by piece. A batch that inflates to gigabytes takes
//! no more memory than any other, apart from the compressed records that stay.
use super::{AcrossPieces, Input, RecordReader};
use crate::{
    BatchHeader, Codec, Error, NO_TIMESTAMP, RecordBatch, RecordFault, TimestampType, recompress,
    record::{Fields, Placement, RawRecord},
    varint,
};
use base::Offset;

/// Sees the records of a batch, in order.
pub trait RecordVisitor {
    /// The next piece of a key. A key can have any number of pieces, and an empty key has none.
    fn key_piece(&mut self, piece: &[u8]);
    /// The record that the pieces since the last call belong to.
    fn record(&mut self, record: KeyedRecord);
}

/// What compaction needs to know about a record, beside its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyedRecord {
    /// The record's offset in its partition.
    pub offset: Offset,
    /// Whether the key is not null.
    pub has_key: bool,
    /// A record without a value is a tombstone.
    pub has_value: bool,
}

/// Shows all records of a batch to `visitor`.
///
/// Fails if the batch cannot be read, or if its records inflate to more than `limit` bytes. The
/// visitor may have seen some records by then.
pub fn visit_records(
    header: &BatchHeader,
    body: &[u8],
    limit: usize,
    visitor: &mut impl RecordVisitor,
) -> Result<(), Error> {
    let RecordReader {
        batch, mut input, ..
    } = RecordReader::new(header, body, limit)?;
    for index in 0..header.record_count {
        let visited = visit_next(&mut input, &batch, visitor);
        input.check(index, visited)?;
    }

    if header.record_count == 0 {
        return Ok(());
    }
    let after = input.bytes_left();
    match input.failed.take() {
        Some(error) => Err(error),
        None if after > 0 => Err(Error::BytesAfterRecords(after)),
        None => Ok(()),
    }
}

fn visit_next(
    input: &mut Input<'_>,
    batch: &Placement,
    visitor: &mut impl RecordVisitor,
) -> Result<(), RecordFault> {
    let unread = input.unread();
    let mut rest = unread;
    let length = varint::read_i32(&mut rest)
        .ok()
        .and_then(|length| usize::try_from(length).ok());
    let whole = length.and_then(|length| rest.split_at_checked(length));
    let Some((mut record, after)) = whole else {
        return visit_across_pieces(input, batch, visitor);
    };

    let read = RawRecord::from(&mut record)?;
    if let Some(key) = read.key {
        visitor.key_piece(key);
    }

    let offset = offset_of(batch, read.offset_delta)?;
    visitor.record(KeyedRecord {
        offset,
        has_key: read.key.is_some(),
        has_value: read.value.is_some(),
    });
    input.at += unread.len() - after.len();
    Ok(())
}

#[cold]
fn visit_across_pieces(
    input: &mut Input<'_>,
    batch: &Placement,
    visitor: &mut impl RecordVisitor,
) -> Result<(), RecordFault> {
    let mut record = AcrossPieces::begin(input)?;
    record.byte()?;
    record.i64()?;
    let offset = offset_of(batch, record.i32()?)?;
    let key_length = usize::try_from(record.i32()?).ok();
    if let Some(length) = key_length {
        record.pass(length, |piece| visitor.key_piece(piece))?;
    }

    let has_value = record.i32()? >= 0;
    record.take(record.left)?;
    visitor.record(KeyedRecord {
        offset,
        has_key: key_length.is_some(),
        has_value,
    });
    Ok(())
}

fn offset_of(batch: &Placement, delta: i32) -> Result<Offset, RecordFault> {
    let last = batch.last_offset_delta;
    if !(0..=last).contains(&delta) {
        return Err(RecordFault::OffsetDelta { delta, last });
    }
    Ok(batch.offset(delta))
}

/// The batch with only those records for whose index `keep` returns true.
///
/// Offsets, timestamps, producer and codec stay the same, and the batch covers the same range of
/// offsets. With `delete_horizon` the batch gets that horizon (KIP-534); else it keeps the one that
/// it has. If no record stays, use [`BatchHeader::emptied`].
pub fn retain_records(
    header: &BatchHeader,
    body: &[u8],
    limit: usize,
    delete_horizon: Option<i64>,
    mut keep: impl FnMut(i32) -> bool,
) -> Result<RecordBatch, Error> {
    let codec = Codec::new(header.compression()?);
    let RecordReader {
        batch, mut input, ..
    } = RecordReader::new(header, body, limit)?;
    let mut encoder = recompress::encoder(codec, usize::MAX);
    let mut write = |bytes: &[u8]| encoder.write(bytes).expect("there is no limit");
    let mut kept = BatchHeader {
        record_count: 0,
        ..*header
    };
    if let Some(horizon) = delete_horizon {
        kept.attributes = kept.attributes.with_delete_horizon(true);
        kept.base_timestamp = horizon;
    }

    let has_own_times = header.timestamp_type() == TimestampType::CreateTime;
    if has_own_times {
        kept.max_timestamp = NO_TIMESTAMP;
    }

    let mut head = Vec::new();
    for index in 0..header.record_count {
        let copied = copy_next(
            &mut input,
            &mut head,
            header,
            &kept,
            keep(index),
            &mut write,
        );
        if let Some(timestamp_delta) = input.check(index, copied)? {
            kept.record_count += 1;
            if has_own_times {
                kept.max_timestamp = kept.max_timestamp.max(batch.timestamp(timestamp_delta));
            }
        }
    }
    recompress::sealed(&kept, codec, encoder.finish().expect("there is no limit"))
}

/// Writes a record, if it stays, relative to the timestamp of its new header. Returns its old
/// timestamp delta then.
fn copy_next(
    input: &mut Input<'_>,
    head: &mut Vec<u8>,
    from: &BatchHeader,
    to: &BatchHeader,
    keep: bool,
    write: &mut impl FnMut(&[u8]),
) -> Result<Option<i64>, RecordFault> {
    let mut record = AcrossPieces::begin(input)?;
    if !keep {
        record.take(record.left)?;
        return Ok(None);
    }

    let attributes = record.byte()?;
    let timestamp_delta = record.i64()?;
    let offset_delta = record.i32()?;
    let new_delta = from
        .base_timestamp
        .wrapping_add(timestamp_delta)
        .wrapping_sub(to.base_timestamp);
    let length = 1 + varint::len_i64(new_delta) + varint::len_i32(offset_delta) + record.left;
    head.clear();
    varint::write_i64(length as i64, head);
    head.push(attributes);
    varint::write_i64(new_delta, head);
    varint::write_i32(offset_delta, head);
    write(head);
    record.pass(record.left, write)?;
    Ok(Some(timestamp_delta))
}

impl<'r, 'a> AcrossPieces<'r, 'a> {
    /// The next record, with its length read.
    fn begin(input: &'r mut Input<'a>) -> Result<Self, RecordFault> {
        let mut record = Self {
            input,
            left: usize::MAX,
        };
        let length = record.i32()?;
        record.left = usize::try_from(length).map_err(|_| RecordFault::NegativeLength(length))?;
        Ok(record)
    }
}

impl Input<'_> {
    /// That the data is broken says more than that a record ends early.
    fn check<T>(&mut self, index: i32, read: Result<T, RecordFault>) -> Result<T, Error> {
        match self.failed.take() {
            Some(error) => Err(error),
            None => read.map_err(|fault| Error::Record { index, fault }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, Compression, NewRecord};
    use base::{ProducerEpoch, ProducerId};

    #[derive(Debug, Default, PartialEq, Eq)]
    struct Seen {
        key: Vec<u8>,
        records: Vec<(Vec<u8>, KeyedRecord)>,
    }

    impl RecordVisitor for Seen {
        fn key_piece(&mut self, piece: &[u8]) {
            self.key.extend_from_slice(piece);
        }

        fn record(&mut self, record: KeyedRecord) {
            self.records.push((std::mem::take(&mut self.key), record));
        }
    }

    const LIMIT: usize = 64 << 20;

    /// Keys and values of all lengths, so that some lie across two pieces of a codec.
    fn batch(compression: Compression, records: i64) -> RecordBatch {
        let mut builder = BatchBuilder::new(compression)
            .base_offset(Offset(100))
            .producer(ProducerId(7), ProducerEpoch(1), 40);
        for i in 0..records {
            let key = vec![b'a' + (i % 20) as u8; (i * 37 % 3000) as usize];
            let value = vec![i as u8; (i * 101 % 5000) as usize];
            let record = NewRecord {
                timestamp: 1000 - i % 7,
                key: (i % 5 != 4).then_some(&key),
                value: (i % 3 != 2).then_some(&value),
                headers: &[crate::Header {
                    key: b"h",
                    value: None,
                }],
            };
            builder.append_at(Offset(100 + 2 * i), &record).unwrap();
        }
        RecordBatch::parse(builder.build()).unwrap()
    }

    #[test]
    fn every_key_is_shown_however_the_records_are_compressed() {
        for compression in Compression::ALL {
            let batch = batch(compression, 500);
            let mut seen = Seen::default();
            visit_records(batch.header(), batch.body_slice(), LIMIT, &mut seen).unwrap();
            let records = batch.records(LIMIT).unwrap();
            let expected = records.iter().map(Result::unwrap).map(|record| {
                let has_key = record.key.is_some();
                let has_value = record.value.is_some();
                let keyed = KeyedRecord {
                    offset: record.offset,
                    has_key,
                    has_value,
                };
                (record.key.unwrap_or_default().to_vec(), keyed)
            });
            assert!(
                seen.records == expected.collect::<Vec<_>>(),
                "{compression}"
            );

            let cut = &batch.body_slice()[..batch.body_len() - 1];
            visit_records(batch.header(), cut, LIMIT, &mut Seen::default()).unwrap_err();
        }
    }

    #[test]
    fn what_stays_is_what_it_was() {
        for compression in Compression::ALL {
            let original = batch(compression, 300);
            for horizon in [None, Some(987_654)] {
                let keep = |index: i32| index % 7 == 3;
                let kept = retain_records(
                    original.header(),
                    original.body_slice(),
                    LIMIT,
                    horizon,
                    keep,
                )
                .unwrap();
                kept.verify_crc().unwrap();
                assert_eq!(kept.delete_horizon(), horizon);
                assert_eq!(
                    (
                        kept.base_offset,
                        kept.last_offset(),
                        kept.last_sequence(),
                        kept.compression().unwrap()
                    ),
                    (
                        original.base_offset,
                        original.last_offset(),
                        original.last_sequence(),
                        compression
                    )
                );

                let [before, after] = [&original, &kept].map(|batch| batch.records(LIMIT).unwrap());
                let expected: Vec<_> = before
                    .iter()
                    .map(Result::unwrap)
                    .enumerate()
                    .filter(|(i, _)| keep(*i as i32))
                    .collect();
                let after: Vec<_> = after.iter().map(Result::unwrap).collect();
                assert!(
                    after.iter().eq(expected.iter().map(|(_, record)| record)),
                    "{compression}"
                );
                assert_eq!(
                    Some(kept.max_timestamp),
                    after.iter().map(|record| record.timestamp).max()
                );

                // Once there is a horizon, it stays.
                let again = retain_records(kept.header(), kept.body_slice(), LIMIT, None, |_| true)
                    .unwrap();
                assert_eq!(again, kept);
            }
        }
    }
}
