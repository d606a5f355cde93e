//! Snappy comes in two wrappings. Java's (`snappy-java`, also kafka-python and Go) is a header of
//! 16 bytes and blocks, each with its length before it; C clients send one bare block. Written is
//! the first, read are both.
//!
//! A block may be as long as a whole batch. One that claims more than 1 MiB is therefore inflated
//! here, through a window: no encoder refers back further than 64 KiB.
use super::{Fault, Output, encoder::Blocks, stream::Pieces};
use snap::raw::{Decoder, Encoder, decompress_len, max_compress_len};
use std::ops::Range;

const MAGIC: [u8; 8] = *b"\x82SNAPPY\0";
/// Magic, version, and the oldest version that can read it.
const JAVA_HEADER: [u8; 16] = *b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
/// Longest block that is inflated in one go.
const WHOLE_BLOCK: usize = 1 << 20;

/// Writes Java's wrapping, block by block.
pub(super) struct Writer(Encoder);

impl Default for Writer {
    fn default() -> Self {
        Self(Encoder::new())
    }
}

impl Blocks for Writer {
    const LEN: usize = 32 << 10;
    const HEADER: &[u8] = &JAVA_HEADER;
    const END: &[u8] = &[];

    fn write(&mut self, block: &[u8], out: &mut Vec<u8>) {
        let length_at = out.len();
        out.resize(length_at + 4 + max_compress_len(block.len()), 0);
        let written = self
            .0
            .compress(block, &mut out[length_at + 4..])
            .expect("the buffer takes the worst case");
        out[length_at..length_at + 4].copy_from_slice(&(written as u32).to_be_bytes());
        out.truncate(length_at + 4 + written);
    }
}

/// The bare blocks in either wrapping.
struct BlockFraming<'a> {
    rest: &'a [u8],
    is_java: bool,
    /// A bare block is one, be it empty.
    is_begun: bool,
}

impl<'a> BlockFraming<'a> {
    fn new(compressed: &'a [u8]) -> Self {
        Self {
            rest: compressed,
            is_java: compressed.starts_with(&MAGIC),
            is_begun: false,
        }
    }

    fn next(&mut self) -> Result<Option<&'a [u8]>, Fault> {
        if !self.is_java {
            return Ok((!std::mem::replace(&mut self.is_begun, true)).then_some(self.rest));
        }

        // Streams may follow one another, each with its header.
        while self.rest.starts_with(&MAGIC) {
            self.rest = self
                .rest
                .get(JAVA_HEADER.len()..)
                .ok_or(Fault::broken("the header is cut off"))?;
        }

        // Less than a length is the end, too, as it is to Java.
        let Some((length, after)) = self.rest.split_first_chunk() else {
            return Ok(None);
        };

        let (block, after) = after
            .split_at_checked(u32::from_be_bytes(*length) as usize)
            .ok_or(Fault::broken("a block is cut off"))?;
        self.rest = after;
        Ok(Some(block))
    }
}

pub(super) fn inflate(compressed: &[u8], out: &mut Output<'_>) -> Result<(), Fault> {
    let mut decoder = Decoder::new();
    let mut blocks = BlockFraming::new(compressed);
    while let Some(block) = blocks.next()? {
        let room = out.grow(claimed_length(block)?)?;
        decoder
            .decompress(block, room)
            .map_err(|error| Fault::Broken(error.into()))?;
    }
    Ok(())
}

fn claimed_length(block: &[u8]) -> Result<usize, Fault> {
    let claimed = decompress_len(block).map_err(|error| Fault::Broken(error.into()))?;
    // The best that the format can do is a copy of 64 bytes in 3.
    if claimed / 22 > block.len() {
        return Err(Fault::broken("a block claims more than it can hold"));
    }
    Ok(claimed)
}

/// Blocks of which no more than 1 MiB is inflated at a time.
pub(super) struct Stream<'a> {
    blocks: BlockFraming<'a>,
    /// A long block that is not at its end yet.
    long: Option<LongBlock<'a>>,
}

impl<'a> Stream<'a> {
    pub(super) fn new(compressed: &'a [u8]) -> Self {
        Self {
            blocks: BlockFraming::new(compressed),
            long: None,
        }
    }
}

impl Pieces for Stream<'_> {
    fn next(&mut self, buffer: &mut Vec<u8>) -> Result<Range<usize>, Fault> {
        loop {
            if let Some(long) = &mut self.long {
                let piece = long.next(buffer)?;
                if !piece.is_empty() {
                    return Ok(piece);
                }
                self.long = None;
            }

            let Some(block) = self.blocks.next()? else {
                return Ok(0..0);
            };
            let claimed = claimed_length(block)?;
            if claimed > WHOLE_BLOCK {
                self.long = Some(LongBlock::new(block, claimed));
                continue;
            }

            buffer.resize(buffer.len().max(claimed), 0);
            Decoder::new()
                .decompress(block, &mut buffer[..claimed])
                .map_err(|error| Fault::Broken(error.into()))?;

            // An empty block is not the end.
            if claimed > 0 {
                return Ok(0..claimed);
            }
        }
    }
}

/// One bare block, inflated through a window. Source: the description of Snappy's format.
struct LongBlock<'a> {
    rest: &'a [u8],
    /// Bytes that are still to come out.
    left: usize,
    /// A literal that is longer than what fits.
    literal: usize,
    /// What lies in the buffer for copies to refer to.
    end: usize,
}

/// How far back a copy may reach.
const WINDOW: usize = 64 << 10;

impl<'a> LongBlock<'a> {
    fn new(block: &'a [u8], claimed: usize) -> Self {
        // The length in front is a number in groups of seven bits.
        let length = block.iter().take_while(|byte| **byte >= 0x80).count() + 1;
        Self {
            rest: &block[length..],
            left: claimed,
            literal: 0,
            end: 0,
        }
    }

    fn next(&mut self, buffer: &mut Vec<u8>) -> Result<Range<usize>, Fault> {
        let kept = self.end.min(WINDOW);
        buffer.copy_within(self.end - kept..self.end, 0);
        buffer.truncate(kept);
        while self.left > 0 && buffer.len() < WHOLE_BLOCK {
            if self.literal == 0 {
                self.element(buffer)?;
                continue;
            }
            let bytes = self.take(self.literal.min(WHOLE_BLOCK))?;
            buffer.extend_from_slice(bytes);
            self.literal -= bytes.len();
            self.produced(bytes.len())?;
        }

        if self.left == 0 && !self.rest.is_empty() {
            return Err(Fault::broken("bytes follow the end of a block"));
        }
        self.end = buffer.len();
        Ok(kept..self.end)
    }

    /// A copy, or the head of a literal.
    fn element(&mut self, buffer: &mut Vec<u8>) -> Result<(), Fault> {
        let tag = self.take(1)?[0];
        let high = usize::from(tag >> 2);
        let (length, back) = match tag & 3 {
            0 => {
                self.literal = if high < 60 {
                    high
                } else {
                    self.number(high - 59)?
                } + 1;
                return Ok(());
            }
            1 => ((high & 7) + 4, (high >> 3) << 8 | self.number(1)?),
            2 => (high + 1, self.number(2)?),
            _ => (high + 1, self.number(4)?),
        };

        if back == 0 || back > buffer.len() {
            return Err(Fault::broken("a copy refers to what is not there"));
        }

        // A copy may reach into what it writes itself.
        let from = buffer.len() - back;
        let whole = length.min(back);
        buffer.extend_from_within(from..from + whole);
        for at in from + whole..from + length {
            buffer.push(buffer[at]);
        }
        self.produced(length)
    }

    fn produced(&mut self, length: usize) -> Result<(), Fault> {
        self.left = self
            .left
            .checked_sub(length)
            .ok_or(Fault::broken("a block is longer than it says"))?;
        Ok(())
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Fault> {
        let (taken, rest) = self
            .rest
            .split_at_checked(length)
            .ok_or(Fault::broken("a block is cut off"))?;
        self.rest = rest;
        Ok(taken)
    }

    /// Little-endian.
    fn number(&mut self, length: usize) -> Result<usize, Fault> {
        let mut bytes = [0; 8];
        bytes[..length].copy_from_slice(self.take(length)?);
        usize::try_from(u64::from_le_bytes(bytes))
            .map_err(|_| Fault::broken("a number is too large"))
    }
}
