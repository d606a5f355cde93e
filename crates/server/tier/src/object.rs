//! Pure: an object with records. It has whole batches as a segment has them, then their index, then
//! a producer snapshot.
use crate::{
    Entry,
    batches::headers,
    codec::{Extent, read, read_list, write, write_list},
};
use base::{Offset, ProducerId};
use bytes::Bytes;
use records::NO_TIMESTAMP;
use std::{ops::Range, sync::Arc};
use storage::AbortedTransaction;

/// A block is closed as soon as it reaches this size.
pub const BLOCK_BYTES: usize = 4 << 20;
/// An object is full at this size. It is written with one request, from memory.
const OBJECT_BYTES: usize = 32 << 20;

/// The index of an object: where its blocks are, and which transactions were aborted.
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
    /// Returns the blocks that end after an offset.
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
    /// The offsets that it stands for. Their end moves with each batch, and the caller may move it
    /// further.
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
    open_block: Option<Block>,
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
            // The extra eighth is for the last batch, the index and the producer snapshot.
            content: Vec::with_capacity(expected + expected / 8),
            blocks: Vec::new(),
            open_block: None,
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
        for piece in pieces {
            self.content.extend_from_slice(piece);
        }

        for (range, header) in headers(&self.content, from) {
            let extent = Extent {
                position: range.start as u64,
                ..Extent::default()
            };
            let block = self.open_block.get_or_insert(Block {
                start: header.base_offset,
                end: Offset::NONE,
                max_timestamp: NO_TIMESTAMP,
                extent,
            });
            self.offsets.end = header.next_offset();
            block.end = header.next_offset();
            block.max_timestamp = block.max_timestamp.max(header.max_timestamp);

            let block_bytes = range.end - block.extent.position as usize;
            if block_bytes >= BLOCK_BYTES {
                self.blocks
                    .push(with_checksum(*block, &self.content[..range.end]));
                self.open_block = None;
            }
        }
    }

    /// Appends the index and the producer snapshot. Returns the manifest's entry and the content.
    pub(crate) fn finish(self, key: Arc<str>) -> (Entry, Bytes) {
        let Self {
            offsets,
            aborted,
            producers,
            time_ms,
            mut content,
            mut blocks,
            open_block,
        } = self;
        blocks.extend(open_block.map(|block| with_checksum(block, &content)));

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

/// Completes the extent of a block that ends where `content` ends.
fn with_checksum(block: Block, content: &[u8]) -> Block {
    Block {
        extent: Extent::of(content, block.extent.position as usize),
        ..block
    }
}
