//! LZ4 in its frame format (v1.5.1), as Kafka writes it: independent blocks of 64 KiB, no checksum
//! of blocks or content, one frame.
//!
//! Read are all frames that Kafka reads, and those with linked blocks. The frame is taken apart
//! here rather than by the codec's own reader, which reserves and clears the largest block that a
//! frame of a few bytes announces, for each frame anew.
//!
//! Source: the LZ4 frame format description; KIP-57 (the header checksum as the format says, since
//! message format v1).
use super::{Fault, Output, encoder::Blocks, stream::Pieces};
use lz4_flex::block::{
    CompressTable, DecompressError, compress_into_with_table, decompress_into,
    decompress_into_with_dict, get_maximum_output_size,
};
use std::{io, ops::Range};
use xxhash_rust::xxh32::xxh32;

/// The seed of all checksums in a frame.
const SEED: u32 = 0;

const MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];
/// Of a block's length: the block is stored as it is.
const STORED: u32 = 1 << 31;
/// How far back a linked block may reach.
const WINDOW: usize = 64 << 10;

/// Writes a frame, block by block.
#[derive(Default)]
pub(super) struct Writer(CompressTable);

impl Blocks for Writer {
    const LEN: usize = 64 << 10;
    /// Magic; version 1, independent blocks; blocks of 64 KiB; checksum of the two.
    const HEADER: &[u8] = &[0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];
    const END: &[u8] = &[0; 4];

    fn write(&mut self, block: &[u8], out: &mut Vec<u8>) {
        let length_at = out.len();
        let data_at = length_at + 4;
        out.resize(data_at + get_maximum_output_size(block.len()), 0);
        let written = compress_into_with_table(block, &mut out[data_at..], &mut self.0)
            .expect("the buffer takes the worst case");
        let length = if written < block.len() {
            written as u32
        } else {
            out[data_at..data_at + block.len()].copy_from_slice(block);
            block.len() as u32 | STORED
        };
        out[length_at..data_at].copy_from_slice(&length.to_le_bytes());
        out.truncate(data_at + (length & !STORED) as usize);
    }
}

/// Whether the checksum of a frame's head is looked at: Kafka's clients computed it of too much
/// before KIP-57.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HeadChecksum {
    Verified,
    Ignored,
}

pub(super) fn inflate(
    compressed: &[u8],
    head_checksum: HeadChecksum,
    out: &mut Output<'_>,
) -> Result<(), Fault> {
    let mut input = Input(compressed);
    let frame = Frame::read(&mut input, head_checksum)?;
    while let Some(block) = frame.next_block(&mut input)? {
        match block {
            Block::Stored(bytes) => out.append(bytes)?,
            Block::Compressed(block) => inflate_block(&frame, block, out)?,
        }
    }

    if frame.content_checksum && input.u32()? != xxh32(out.inflated(), SEED) {
        return Err(Fault::broken("the checksum of the content is wrong"));
    }
    if frame
        .content_size
        .is_some_and(|size| size != out.inflated().len() as u64)
    {
        return Err(Fault::broken(
            "the content is not of the size that the frame says",
        ));
    }
    Ok(())
}

fn inflate_block(frame: &Frame, block: &[u8], out: &mut Output<'_>) -> Result<(), Fault> {
    let end = out.bytes.len();
    let room_left = out.room_left();

    // One more than is left tells a full block from one that is too large.
    let most = frame.most_inflated(block).min(room_left.saturating_add(1));
    out.bytes.resize(end + most, 0);

    let (before, room) = out.bytes.split_at_mut(end);
    let window = if frame.linked {
        &before[out.start.max(end.saturating_sub(WINDOW))..]
    } else {
        &[]
    };
    let inflated = match window {
        [] => decompress_into(block, room),
        _ => decompress_into_with_dict(block, room, window),
    };

    match inflated {
        Ok(written) if written <= room_left => out.bytes.truncate(end + written),
        Ok(_) => return Err(Fault::TooLarge),
        Err(DecompressError::OutputTooSmall { .. }) if most > room_left => {
            return Err(Fault::TooLarge);
        }
        Err(error) => return Err(broken(error)),
    }
    Ok(())
}

/// A frame, of which one block is inflated at a time. A block that refers to one before it is
/// broken here, as it is to Kafka's own clients.
pub(super) struct Stream<'a> {
    frame: Frame,
    input: Input<'a>,
    is_done: bool,
}

impl<'a> Stream<'a> {
    pub(super) fn new(compressed: &'a [u8]) -> Result<Self, Fault> {
        let mut input = Input(compressed);
        let frame = Frame::read(&mut input, HeadChecksum::Verified)?;
        Ok(Self {
            frame,
            input,
            is_done: false,
        })
    }
}

impl Pieces for Stream<'_> {
    fn next(&mut self, buffer: &mut Vec<u8>) -> Result<Range<usize>, Fault> {
        // An empty block is not the end.
        let mut length = 0;
        while !self.is_done && length == 0 {
            match self.frame.next_block(&mut self.input)? {
                None => self.is_done = true,
                Some(Block::Stored(bytes)) => {
                    length = bytes.len();
                    room(buffer, length).copy_from_slice(bytes);
                }
                Some(Block::Compressed(block)) => {
                    let most = self.frame.most_inflated(block);
                    length = decompress_into(block, room(buffer, most)).map_err(broken)?;
                }
            }
        }
        Ok(0..length)
    }
}

/// Returns the start of a buffer, which only grows. To clear it would cost more than a small block.
fn room(buffer: &mut Vec<u8>, length: usize) -> &mut [u8] {
    if buffer.len() < length {
        buffer.resize(length, 0);
    }
    &mut buffer[..length]
}

fn broken(error: DecompressError) -> Fault {
    Fault::Broken(io::Error::new(io::ErrorKind::InvalidData, error))
}

enum Block<'a> {
    Stored(&'a [u8]),
    Compressed(&'a [u8]),
}

/// What the head of a frame says about its blocks.
struct Frame {
    linked: bool,
    block_checksums: bool,
    content_checksum: bool,
    content_size: Option<u64>,
    max_block_len: usize,
}

impl Frame {
    /// A byte of a block stands for at most 255.
    fn most_inflated(&self, block: &[u8]) -> usize {
        block.len().saturating_mul(255).min(self.max_block_len)
    }

    /// `None` at the mark that ends the frame.
    fn next_block<'a>(&self, input: &mut Input<'a>) -> Result<Option<Block<'a>>, Fault> {
        let length = input.u32()?;
        if length == 0 {
            return Ok(None);
        }

        let block = input.take((length & !STORED) as usize)?;
        if block.len() > self.max_block_len {
            return Err(Fault::broken("a block is larger than its frame allows"));
        }
        if self.block_checksums && input.u32()? != xxh32(block, SEED) {
            return Err(Fault::broken("the checksum of a block is wrong"));
        }

        Ok(Some(if length & STORED != 0 {
            Block::Stored(block)
        } else {
            Block::Compressed(block)
        }))
    }

    fn read(input: &mut Input<'_>, head_checksum: HeadChecksum) -> Result<Self, Fault> {
        if input.take(4)? != MAGIC {
            return Err(Fault::broken("the magic of an LZ4 frame is missing"));
        }
        let descriptor = input.0;
        let [flags, sizes] = *input.array()?;
        if flags >> 6 != 1 || flags & 0b10 != 0 || sizes & 0b1000_1111 != 0 {
            return Err(Fault::broken("the frame has flags of another version"));
        }
        if flags & 1 != 0 {
            return Err(Fault::broken("the frame asks for a dictionary"));
        }

        let max_block_len = match sizes >> 4 {
            id @ 4..=7 => 1usize << (8 + 2 * id),
            _ => {
                return Err(Fault::broken(
                    "the frame's largest block has a size that does not exist",
                ));
            }
        };

        let content_size = if flags & 0b1000 != 0 {
            Some(u64::from_le_bytes(*input.array()?))
        } else {
            None
        };
        let checksum = xxh32(&descriptor[..descriptor.len() - input.0.len()], SEED) >> 8;
        let is_right = input.take(1)? == [checksum as u8];
        if !is_right && head_checksum == HeadChecksum::Verified {
            return Err(Fault::broken("the checksum of the frame's head is wrong"));
        }

        Ok(Self {
            linked: flags & 0b10_0000 == 0,
            block_checksums: flags & 0b1_0000 != 0,
            content_checksum: flags & 0b100 != 0,
            content_size,
            max_block_len,
        })
    }
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, len: usize) -> Result<&'a [u8], Fault> {
        let (taken, rest) = self
            .0
            .split_at_checked(len)
            .ok_or(Fault::broken("the frame is cut off"))?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<&'a [u8; N], Fault> {
        let (taken, rest) = self
            .0
            .split_first_chunk()
            .ok_or(Fault::broken("the frame is cut off"))?;
        self.0 = rest;
        Ok(taken)
    }

    fn u32(&mut self) -> Result<u32, Fault> {
        Ok(u32::from_le_bytes(*self.array()?))
    }
}
