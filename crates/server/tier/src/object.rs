//! Pure: an object with records. It has whole batches as a segment has them, then their index, then a producer snapshot.
use crate::{
    Entry,
    codec::{Extent, read, read_list, write, write_list},
};
use base::{Offset, ProducerId};
use bytes::Bytes;
use records::{BatchHeader, HEADER_LEN, NO_TIMESTAMP, RecordReader};
use std::{ops::Range, sync::Arc};
use storage::{AbortedTransaction, FetchedRecords, Read, TimestampedOffset};

/// The size from which a block takes no further batch.
pub const BLOCK_BYTES: usize = 4 << 20;
/// The size from which an object takes no further batch. It is written with one request, from memory.
const OBJECT_BYTES: usize = 32 << 20;
/// Distance between the places at which a search in a block can begin.
const MARK_BYTES: usize = 32 << 10;

/// What a reader must know of an object.
#[derive(Debug, Default)]
pub struct Index {
    /// In the order of their offsets.
    pub blocks: Vec<Block>,
    /// All aborted transactions that overlap the object, wherever their markers are.
    aborted: Vec<AbortedTransaction>,
}

/// Batches that are read with one request.
#[derive(Clone, Copy, Debug)]
pub struct Block {
    /// The base offset of the first batch.
    pub start: Offset,
    /// The offset after the last batch.
    pub end: Offset,
    /// The greatest record time, or -1.
    pub max_timestamp: i64,
    /// Where the batches are.
    pub extent: Extent,
}

impl Index {
    /// Returns the blocks that end behind an offset.
    pub fn blocks_from(&self, offset: Offset) -> &[Block] {
        &self.blocks[self.blocks.partition_point(|block| block.end <= offset)..]
    }

    /// Returns the aborted transactions that overlap these offsets.
    pub fn aborted(&self, offsets: Range<Offset>) -> Vec<AbortedTransaction> {
        self.aborted
            .iter()
            .filter(|aborted| {
                aborted.last_offset >= offsets.start && aborted.first_offset < offsets.end
            })
            .copied()
            .collect()
    }

    fn write(&self, out: &mut Vec<u8>) {
        write_list(out, &self.blocks, |block, out| {
            write(out, &[block.start.0, block.end.0, block.max_timestamp]);
            block.extent.write(out);
        });
        write_list(out, &self.aborted, |aborted, out| {
            write(
                out,
                &[
                    aborted.producer_id.0,
                    aborted.first_offset.0,
                    aborted.last_offset.0,
                    aborted.last_stable_offset.0,
                ],
            );
        });
    }

    pub(crate) fn read(input: &mut &[u8]) -> Option<Self> {
        let blocks = read_list(input, |input| {
            let [start, end, max_timestamp] = read(input)?;
            Some(Block {
                start: Offset(start),
                end: Offset(end),
                max_timestamp,
                extent: Extent::read(input)?,
            })
        })?;

        let aborted = read_list(input, |input| {
            let [id] = read(input)?;
            let [first_offset, last_offset, last_stable_offset] = read(input)?.map(Offset);
            Some(AbortedTransaction {
                producer_id: ProducerId(id),
                first_offset,
                last_offset,
                last_stable_offset,
            })
        })?;
        Some(Self { blocks, aborted })
    }
}

/// Collects the content of one object.
#[derive(Debug)]
pub struct ObjectBuilder {
    /// The offsets that it stands for. Their end moves with each batch, and the caller may move it further.
    pub offsets: Range<Offset>,
    /// The aborted transactions that overlap them.
    pub aborted: Vec<AbortedTransaction>,
    /// The producer snapshot at their end, or nothing.
    pub producers: Bytes,
    /// The time for retention, if no record has one.
    pub time_ms: i64,
    content: Vec<u8>,
    blocks: Vec<Block>,
    /// The block that takes the next batch. Its extent has only a position.
    open: Option<Block>,
}

impl ObjectBuilder {
    /// Begins an object for about so many bytes, or as many as fit.
    pub fn new(start: Offset, time_ms: i64, expected_bytes: u64) -> Self {
        let expected = expected_bytes.min(OBJECT_BYTES as u64) as usize;
        Self {
            offsets: start..start,
            aborted: Vec::new(),
            producers: Bytes::new(),
            time_ms,
            content: Vec::with_capacity(expected + expected / 8),
            blocks: Vec::new(),
            open: None,
        }
    }

    /// Returns the bytes of its batches.
    pub fn size(&self) -> u64 {
        self.content.len() as u64
    }

    /// Whether further batches belong into the next object.
    pub fn is_full(&self) -> bool {
        self.content.len() >= OBJECT_BYTES
    }

    /// Adds whole batches, which may come in pieces.
    pub fn push(&mut self, pieces: &[Bytes]) {
        let from = self.content.len();
        pieces
            .iter()
            .for_each(|piece| self.content.extend_from_slice(piece));
        for (place, header) in headers(&self.content, from) {
            let extent = Extent {
                position: place.start as u64,
                ..Extent::default()
            };
            let block = self.open.get_or_insert(Block {
                start: header.base_offset,
                end: Offset::NONE,
                max_timestamp: NO_TIMESTAMP,
                extent,
            });
            (block.end, self.offsets.end) = (header.next_offset(), header.next_offset());
            block.max_timestamp = block.max_timestamp.max(header.max_timestamp);

            if place.end - block.extent.position as usize >= BLOCK_BYTES {
                self.blocks.extend(
                    self.open
                        .take()
                        .map(|block| close(block, &self.content[..place.end])),
                );
            }
        }
    }

    pub(crate) fn finish(self, key: Arc<str>) -> (Entry, Bytes) {
        let Self {
            offsets,
            aborted,
            producers,
            time_ms,
            mut content,
            mut blocks,
            open,
        } = self;
        blocks.extend(open.map(|block| close(block, &content)));

        let max_timestamp = blocks
            .iter()
            .map(|block| block.max_timestamp)
            .fold(NO_TIMESTAMP, i64::max);
        let size = content.len();
        Index { blocks, aborted }.write(&mut content);

        let index = Extent::of(&content, size);
        let index_end = content.len();
        content.extend_from_slice(&producers);
        let entry = Entry {
            start: offsets.start,
            end: offsets.end,
            size: size as u64,
            objects: 1,
            max_timestamp,
            time_ms: if max_timestamp >= 0 {
                max_timestamp
            } else {
                time_ms
            },
            level: 0,
            key,
            index,
            producers: Extent::of(&content, index_end),
        };
        (entry, content.into())
    }
}

fn close(block: Block, content: &[u8]) -> Block {
    Block {
        extent: Extent::of(content, block.extent.position as usize),
        ..block
    }
}

/// Returns the place and the header of each whole batch from a position on.
fn headers(bytes: &[u8], mut position: usize) -> impl Iterator<Item = (Range<usize>, BatchHeader)> {
    std::iter::from_fn(move || {
        let header = BatchHeader::read(bytes.get(position..)?).ok()?;
        let start = position;
        position += header.size_in_bytes();
        (position <= bytes.len()).then_some((start..position, header))
    })
}

/// The batches of a block, whose checksum was right.
#[derive(Debug)]
pub struct BlockBatches {
    bytes: Bytes,
    /// The base offsets and positions of some batches.
    marks: Vec<(Offset, usize)>,
}

impl BlockBatches {
    pub(crate) fn new(bytes: Bytes) -> Self {
        let mut marks: Vec<(Offset, usize)> = Vec::new();
        for (place, header) in headers(&bytes, 0) {
            if marks
                .last()
                .is_none_or(|(_, last)| place.start >= last + MARK_BYTES)
            {
                marks.push((header.base_offset, place.start));
            }
        }
        Self { bytes, marks }
    }

    fn within(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Range<usize>, BatchHeader)> {
        let Range { start, end } = offsets;
        let mark = self.marks[..self.marks.partition_point(|(offset, _)| *offset <= start)].last();
        headers(&self.bytes, mark.map_or(0, |(_, position)| *position))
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

        for (place, header) in self.within(read.from..read.upper_bound) {
            let is_first = found.size == 0;
            if found.size + place.len() > read.max_bytes && !(is_first && read.min_one_batch) {
                found.first_batch_too_large = is_first;
                break;
            }
            if is_first {
                found.base_offset = header.base_offset;
            }
            (found.size, found.next_offset, end) =
                (found.size + place.len(), header.next_offset(), place.end);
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

    /// Returns the first record at these offsets whose time is at least `timestamp`. As a log does, it skips unreadable records.
    pub fn find_time(&self, timestamp: i64, offsets: Range<Offset>) -> Option<TimestampedOffset> {
        let start = offsets.start;
        self.within(offsets)
            .filter(|(_, header)| header.max_timestamp >= timestamp)
            .find_map(|(place, header)| {
                let body = self.bytes.slice(place.start + HEADER_LEN..place.end);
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
