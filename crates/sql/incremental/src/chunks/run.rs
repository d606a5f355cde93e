//! Sorted versions that never change. This is a stored format.
//!
//! A run is cut into *segments*, and those into blocks. The *separator* of each is a short key
//! that lies after its own keys, and not after any later one. A segment has these chunks:
//!
//! | part | content |
//! |---|---|
//! | 0 | the number of its blocks as a varint, and its separator |
//! | 1 | its index: a varint, a Bloom filter with so many words, and a block of the blocks' separators |
//! | from 2 | its blocks |
//!
//! A lookup of `cow` takes the first segment, and then the first block, whose separator is greater:
//!
//! ```text
//!             segment 0                  segment 1
//! separator   "d"                        0xff
//!             ┌───────────┬───────────┐  ┌───────────┬───────────┐
//! blocks      │ ant  bee  │ cat  cow  │  │ dog  duck │ eel       │
//!             └───────────┴───────────┘  └───────────┴───────────┘
//! separator    "c"         "d"            "e"         0xff
//! ```
//!
//! It reads that block only if the segment's filter says that the key may be there.
use super::{
    DAMAGED,
    block::{Block, BlockWriter, Version, split_length},
    cache::{CacheSlot, Cached, ChunkCache},
    run_list::segment_key,
};
use crate::host::{Result, State};
use base::varint::write_varint;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// A lookup decompresses a whole block, and the space pays for each.
const BLOCK_BYTES: usize = if cfg!(test) { 60 } else { 8 << 10 };
pub(super) const SEGMENT_BYTES: usize = if cfg!(test) { 200 } else { 256 << 10 };

const HEADER_PART: usize = 0;
const INDEX_PART: usize = 1;
const FIRST_BLOCK_PART: usize = 2;

/// About one in a hundred absent keys then passes a filter.
const KEYS_PER_FILTER_WORD: usize = 5;
pub(super) const LAST_SEPARATOR: &[u8] = &[u8::MAX];

/// From where chunks are read.
pub(super) struct Chunks<'a> {
    pub space: &'a mut dyn State,
    /// A merge has none, because it reads each block for the last time.
    pub cache: Option<&'a ChunkCache>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Run {
    pub id: u64,
    /// The size of its keys and values.
    pub bytes: usize,
    segment_count: usize,
    /// They have chunks of their own, so that the run list stays small.
    #[serde(skip)]
    segments: Vec<Segment>,
}

struct Segment {
    separator: Vec<u8>,
    block_count: usize,
    index: CacheSlot<SegmentIndex>,
}

struct SegmentIndex {
    filter: Vec<u64>,
    separators: Block,
    blocks: Vec<CacheSlot<Block>>,
}

/// A block of a run. After the last one comes the first block of a segment that does not exist.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct BlockId {
    segment: usize,
    block: usize,
}

pub(super) type SharedBlock = Arc<Cached<Block>>;

/// The segment and the block of a run that one thread has read last. The keys of a sorted batch mostly
/// lie there, and so need neither a search nor the locks and counters that all threads share.
#[derive(Default)]
pub(super) struct PinnedSegments([Option<PinnedSegment>; 2]);

struct PinnedSegment {
    run: u64,
    segment: usize,
    index: Arc<Cached<SegmentIndex>>,
    block: Option<(usize, SharedBlock)>,
}

impl Run {
    pub(super) fn new(id: u64) -> Self {
        Self {
            id,
            ..Self::default()
        }
    }

    pub(super) fn has_segments(&self) -> bool {
        self.segment_count > 0
    }

    /// Completes a run that was read from the run list.
    pub(super) fn load_segments(&mut self, space: &mut dyn State) -> Result<()> {
        for number in 0..self.segment_count {
            let header = self.read_part(number, HEADER_PART, space)?;
            let mut rest = header.as_slice();
            let block_count =
                split_length(&mut rest).filter(|count| (1..=SEGMENT_BYTES).contains(count));
            self.segments.push(Segment {
                block_count: block_count.ok_or(DAMAGED)?,
                separator: rest.to_vec(),
                index: CacheSlot::default(),
            });
        }
        Ok(())
    }

    pub(super) fn delete_last_segment(&mut self, space: &mut dyn State) -> Result<()> {
        let segment = self.segments.pop().ok_or(DAMAGED)?;
        self.segment_count -= 1;
        (0..FIRST_BLOCK_PART + segment.block_count)
            .try_for_each(|part| space.delete(&segment_key(self.id, self.segment_count, part)))
    }

    /// Returns the value of its version of a key, if it has one.
    pub(super) fn get(
        &self,
        key: &[u8],
        hash: u64,
        pins: &mut PinnedSegments,
        chunks: &mut Chunks<'_>,
    ) -> Result<Option<Vec<u8>>> {
        let Some(pinned) = self.pin_segment(key, pins, chunks)? else {
            return Ok(None);
        };

        let index = &pinned.index.chunk;
        let (word, bits) = filter_bits(hash, index.filter.len());
        if index.filter[word] & bits != bits {
            return Ok(None);
        }

        let id = index.block_of(pinned.segment, key);
        let last = pinned
            .block
            .take()
            .filter(|(number, _)| *number == id.block);
        let block = match last {
            Some((_, block)) => block,
            None => self.block_in(index, id, chunks)?,
        };

        let block = &pinned.block.insert((id.block, block)).1.chunk;
        let found = block.get(block.partition_point(|own| own < key));
        Ok(found.filter(|it| it.key == key).map(|it| it.value.to_vec()))
    }

    /// Returns the block to which a key belongs, and its content unless that is the end.
    pub(super) fn find_block(
        &self,
        key: &[u8],
        chunks: &mut Chunks<'_>,
    ) -> Result<(BlockId, Option<SharedBlock>)> {
        let segment = self.segment_of(key);
        if segment == self.segment_count {
            return Ok((BlockId { segment, block: 0 }, None));
        }

        let index = &self.index(segment, chunks)?.chunk;
        let id = index.block_of(segment, key);
        Ok((id, Some(self.block_in(index, id, chunks)?)))
    }

    /// Returns `None` at the end.
    pub(super) fn block(
        &self,
        id: BlockId,
        chunks: &mut Chunks<'_>,
    ) -> Result<Option<SharedBlock>> {
        if id.segment >= self.segment_count {
            return Ok(None);
        }

        // Without a cache, the index would be read again for each block.
        if chunks.cache.is_none() {
            return self.load_block(&CacheSlot::default(), id, chunks).map(Some);
        }
        let index = self.index(id.segment, chunks)?;
        self.block_in(&index.chunk, id, chunks).map(Some)
    }

    pub(super) fn block_after(&self, BlockId { segment, block }: BlockId) -> BlockId {
        if block + 1 < self.segments[segment].block_count {
            BlockId {
                segment,
                block: block + 1,
            }
        } else {
            BlockId {
                segment: segment + 1,
                block: 0,
            }
        }
    }

    pub(super) fn block_before(&self, id: BlockId) -> Option<BlockId> {
        if let Some(block) = id.block.checked_sub(1) {
            return Some(BlockId { block, ..id });
        }
        let segment = id.segment.checked_sub(1)?;
        let block = self.segments[segment].block_count - 1;
        Some(BlockId { segment, block })
    }

    /// Pins the segment of a key. Two stay pinned, because a join reads both its sides.
    fn pin_segment<'b>(
        &self,
        key: &[u8],
        PinnedSegments([latest, earlier]): &'b mut PinnedSegments,
        chunks: &mut Chunks<'_>,
    ) -> Result<Option<&'b mut PinnedSegment>> {
        let has_key = |it: &PinnedSegment| {
            it.run == self.id
                && key < self.segments[it.segment].separator.as_slice()
                && self.segments[..it.segment]
                    .last()
                    .is_none_or(|before| before.separator.as_slice() <= key)
        };
        if latest.as_ref().is_some_and(has_key) {
            return Ok(latest.as_mut());
        }

        std::mem::swap(latest, earlier);
        if !latest.as_ref().is_some_and(has_key) {
            let segment = self.segment_of(key);
            if segment == self.segment_count {
                return Ok(None);
            }
            *latest = Some(PinnedSegment {
                run: self.id,
                segment,
                index: self.index(segment, chunks)?,
                block: None,
            });
        }
        Ok(latest.as_mut())
    }

    fn segment_of(&self, key: &[u8]) -> usize {
        self.segments
            .partition_point(|it| it.separator.as_slice() <= key)
    }

    fn index(&self, segment: usize, chunks: &mut Chunks<'_>) -> Result<Arc<Cached<SegmentIndex>>> {
        self.segments[segment].index.get_or_load(chunks.cache, || {
            let index = SegmentIndex::read(&self.read_part(segment, INDEX_PART, chunks.space)?)?;
            let bytes = index.memory_bytes();
            Ok((index, bytes))
        })
    }

    fn block_in(
        &self,
        index: &SegmentIndex,
        id: BlockId,
        chunks: &mut Chunks<'_>,
    ) -> Result<SharedBlock> {
        self.load_block(index.blocks.get(id.block).ok_or(DAMAGED)?, id, chunks)
    }

    fn load_block(
        &self,
        slot: &CacheSlot<Block>,
        id: BlockId,
        chunks: &mut Chunks<'_>,
    ) -> Result<SharedBlock> {
        slot.get_or_load(chunks.cache, || {
            let block = Block::read(&self.read_part(
                id.segment,
                FIRST_BLOCK_PART + id.block,
                chunks.space,
            )?)?;
            let bytes = block.memory_bytes();
            Ok((block, bytes))
        })
    }

    fn read_part(&self, segment: usize, part: usize, space: &mut dyn State) -> Result<Vec<u8>> {
        space
            .get(&segment_key(self.id, segment, part))?
            .ok_or(DAMAGED)
    }
}

impl SegmentIndex {
    fn read(mut chunk: &[u8]) -> Result<Self> {
        let word_count = split_length(&mut chunk).filter(|count| *count > 0);
        let words =
            word_count.and_then(|count| chunk.split_off(..count.checked_mul(size_of::<u64>())?));
        let (words, _) = words.ok_or(DAMAGED)?.as_chunks();

        let separators = Block::read(chunk)?;
        Ok(Self {
            filter: words.iter().copied().map(u64::from_le_bytes).collect(),
            blocks: separators
                .versions()
                .map(|_| CacheSlot::default())
                .collect(),
            separators,
        })
    }

    fn block_of(&self, segment: usize, key: &[u8]) -> BlockId {
        let block = self
            .separators
            .partition_point(|separator| separator <= key);
        BlockId { segment, block }
    }

    /// A slot keeps the header of an evicted block allocated.
    fn memory_bytes(&self) -> usize {
        let slots = self.blocks.len() * size_of::<(CacheSlot<Block>, Cached<Block>)>();
        size_of_val(self.filter.as_slice()) + self.separators.memory_bytes() + slots
    }
}

/// Appends one segment to a run.
pub(super) struct SegmentWriter<'a> {
    run: &'a mut Run,
    block: BlockWriter,
    block_count: usize,
    separators: BlockWriter,
    hashes: Vec<u64>,
    last_key: Vec<u8>,
    bytes: usize,
}

impl<'a> SegmentWriter<'a> {
    pub(super) fn new(run: &'a mut Run) -> Self {
        Self {
            run,
            block: BlockWriter::default(),
            block_count: 0,
            separators: BlockWriter::default(),
            hashes: Vec::new(),
            last_key: Vec::new(),
            bytes: 0,
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= SEGMENT_BYTES
    }

    /// Adds the version with the next key, unless it is void.
    pub(super) fn push(&mut self, version: Version<'_>, space: &mut dyn State) -> Result<()> {
        if version.is_void() {
            return Ok(());
        }
        if self.block.bytes() > 0 && self.block.bytes() + version.bytes() > BLOCK_BYTES {
            self.finish_block(self.separator_before(version.key), space)?;
        }

        self.block.push(version);
        self.hashes.push(xxh3_64(version.key));
        self.bytes += version.bytes();
        version.key.clone_into(&mut self.last_key);
        Ok(())
    }

    /// No later segment may have a key before `next_key`.
    pub(super) fn finish(mut self, next_key: Option<&[u8]>, space: &mut dyn State) -> Result<()> {
        if self.hashes.is_empty() {
            return Ok(());
        }

        let separator = next_key.map_or(LAST_SEPARATOR, |key| self.separator_before(key));
        self.finish_block(separator, space)?;
        space.put(&self.key(INDEX_PART), &self.index())?;

        let mut header = Vec::new();
        write_varint(self.block_count as u64, &mut header);
        header.extend_from_slice(separator);
        space.put(&self.key(HEADER_PART), &header)?;

        self.run.bytes += self.bytes;
        self.run.segment_count += 1;
        self.run.segments.push(Segment {
            separator: separator.to_vec(),
            block_count: self.block_count,
            index: CacheSlot::default(),
        });
        Ok(())
    }

    fn finish_block(&mut self, separator: &[u8], space: &mut dyn State) -> Result<()> {
        space.put(
            &self.key(FIRST_BLOCK_PART + self.block_count),
            &self.block.finish(),
        )?;
        self.block_count += 1;
        self.separators.push(Version {
            key: separator,
            value: &[],
            hides_older: false,
        });
        Ok(())
    }

    fn index(&mut self) -> Vec<u8> {
        let mut filter = vec![0_u64; self.hashes.len().div_ceil(KEYS_PER_FILTER_WORD)];
        for hash in &self.hashes {
            let (word, bits) = filter_bits(*hash, filter.len());
            filter[word] |= bits;
        }

        let mut chunk = Vec::new();
        write_varint(filter.len() as u64, &mut chunk);
        for word in filter {
            chunk.extend_from_slice(&word.to_le_bytes());
        }
        chunk.extend_from_slice(&self.separators.finish());
        chunk
    }

    /// Returns the shortest prefix of the next key that lies after the last one.
    fn separator_before<'k>(&self, next_key: &'k [u8]) -> &'k [u8] {
        let pairs = self.last_key.iter().zip(next_key);
        let shared = pairs.take_while(|(last, next)| last == next).count();
        next_key.get(..=shared).unwrap_or(next_key)
    }

    fn key(&self, part: usize) -> Vec<u8> {
        segment_key(self.run.id, self.run.segment_count, part)
    }
}

/// Returns the word of a filter that a key belongs to, and its five bits there.
fn filter_bits(hash: u64, word_count: usize) -> (usize, u64) {
    let word = ((hash >> 32) * word_count as u64) >> 32;
    let bit = |number: u32| 1_u64 << ((hash >> (6 * number)) % 64);
    (word as usize, bit(0) | bit(1) | bit(2) | bit(3) | bit(4))
}
