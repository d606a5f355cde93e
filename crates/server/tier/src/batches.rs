//! Pure: finds batches in a downloaded block, by offset or by time.
use base::Offset;
use bytes::Bytes;
use records::{BatchHeader, HEADER_LEN, NO_TIMESTAMP, RecordReader};
use std::ops::Range;
use storage::{FetchedRecords, Read, TimestampedOffset};

/// Minimum distance between two batches in the sparse index.
const INDEX_INTERVAL_BYTES: usize = 32 << 10;

/// The batches of a block, whose checksum was right.
#[derive(Debug)]
pub struct BlockBatches {
    bytes: Bytes,
    /// The base offsets and positions of some batches, so that a search need not begin at the
    /// first.
    sparse_index: Vec<(Offset, usize)>,
}

impl BlockBatches {
    pub(crate) fn new(bytes: Bytes) -> Self {
        let mut sparse_index: Vec<(Offset, usize)> = Vec::new();
        for (range, header) in headers(&bytes, 0) {
            if sparse_index
                .last()
                .is_none_or(|(_, last)| range.start >= last + INDEX_INTERVAL_BYTES)
            {
                sparse_index.push((header.base_offset, range.start));
            }
        }
        Self {
            bytes,
            sparse_index,
        }
    }

    /// Returns the byte range and the header of each batch whose last offset is among `offsets`.
    fn within(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Range<usize>, BatchHeader)> {
        let Range { start, end } = offsets;
        let entries_before = self
            .sparse_index
            .partition_point(|(offset, _)| *offset <= start);
        let search_from = self.sparse_index[..entries_before]
            .last()
            .map_or(0, |(_, position)| *position);

        headers(&self.bytes, search_from)
            .skip_while(move |(_, header)| header.last_offset() < start)
            .take_while(move |(_, header)| header.last_offset() < end)
    }

    /// Returns batches as a log does, in one chunk at most.
    pub fn read(&self, read: Read) -> FetchedRecords {
        let mut found = FetchedRecords {
            base_offset: read.from,
            next_offset: read.from,
            ..Default::default()
        };
        let mut end = 0;

        for (range, header) in self.within(read.from..read.upper_bound) {
            let is_first = found.size == 0;
            if found.size + range.len() > read.max_bytes && !(is_first && read.min_one_batch) {
                found.first_batch_too_large = is_first;
                break;
            }
            if is_first {
                found.base_offset = header.base_offset;
            }
            found.size += range.len();
            found.next_offset = header.next_offset();
            end = range.end;
        }

        if found.size > 0 {
            found.chunks.push(self.bytes.slice(end - found.size..end));
        }
        found
    }

    /// Returns the greatest time of the batches at these offsets.
    pub fn max_timestamp(&self, offsets: Range<Offset>) -> i64 {
        self.within(offsets)
            .map(|(_, header)| header.max_timestamp)
            .fold(NO_TIMESTAMP, i64::max)
    }

    /// Returns the first record at these offsets whose time is at least `timestamp`. As a log does,
    /// it skips unreadable records.
    pub fn find_time(&self, timestamp: i64, offsets: Range<Offset>) -> Option<TimestampedOffset> {
        let start = offsets.start;
        self.within(offsets)
            .filter(|(_, header)| header.max_timestamp >= timestamp)
            .find_map(|(range, header)| {
                let body = self.bytes.slice(range.start + HEADER_LEN..range.end);
                let mut records = RecordReader::new(&header, &body, usize::MAX)
                    .ok()?
                    .map_while(Result::ok);
                let found = records
                    .find(|record| record.timestamp >= timestamp && record.offset >= start)?;
                Some(TimestampedOffset {
                    timestamp: found.timestamp,
                    offset: found.offset,
                    leader_epoch: header.partition_leader_epoch,
                })
            })
    }
}

/// Returns the byte range and the header of each whole batch from a position on.
pub(crate) fn headers(
    bytes: &[u8],
    mut position: usize,
) -> impl Iterator<Item = (Range<usize>, BatchHeader)> {
    std::iter::from_fn(move || {
        let header = BatchHeader::read(bytes.get(position..)?).ok()?;
        let start = position;
        position += header.size_in_bytes();
        (position <= bytes.len()).then_some((start..position, header))
    })
}
