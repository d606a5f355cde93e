//! Files that consist of compressed blocks with their lengths: those of Hadoop's codecs, and those
//! of lzop.

use super::{MAX_BLOCK_SIZE, Source, lzo, read_exactly, too_large};
use bytes::{Buf, Bytes};
use std::io::{self, BufRead, BufReader, Read};

/// Flags of lzop: the checksums of the plain bytes, those of the packed bytes, and filters or extra
/// fields.
const PLAIN_ADLER: u32 = 0x1;
const PLAIN_CRC: u32 = 0x100;
const PACKED_CHECKSUMS: u32 = 0x202;
const EXTENSIONS: u32 = 0xc40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockCodec {
    Snappy,
    Lz4,
    Lzo,
}

impl BlockCodec {
    pub fn decompress(self, packed: &[u8], max_size: usize) -> io::Result<Vec<u8>> {
        match self {
            // Three bytes of Snappy stand for at most 64.
            Self::Snappy
                if snap::raw::decompress_len(packed)?
                    > max_size.min(packed.len().saturating_mul(22)) =>
            {
                Err(too_large(max_size))
            }
            Self::Snappy => Ok(snap::raw::Decoder::new().decompress_vec(packed)?),
            Self::Lz4 => {
                // One byte of LZ4 stands for at most 255.
                let mut plain = vec![0; max_size.min(packed.len().saturating_mul(255))];
                let length =
                    lz4_flex::block::decompress_into(packed, &mut plain).map_err(|error| {
                        io::Error::other(format!("a block of LZ4 is damaged: {error}"))
                    })?;
                plain.truncate(length);
                Ok(plain)
            }
            Self::Lzo => lzo::decompress(packed, max_size).ok_or_else(damaged_lzo),
        }
    }
}

pub(super) struct Blocks<'a> {
    source: BufReader<Source<'a>>,
    framing: Framing,
    plain: Bytes,
}

#[derive(Clone, Copy)]
enum Framing {
    /// A block has its plain length, and then chunks with their packed lengths until no byte is
    /// `missing`.
    Hadoop {
        codec: BlockCodec,
        missing: usize,
    },
    LzopHeader,
    LzopBlock {
        flags: u32,
    },
}

impl<'a> Blocks<'a> {
    pub(super) fn hadoop(source: Source<'a>, codec: BlockCodec) -> Self {
        Self {
            framing: Framing::Hadoop { codec, missing: 0 },
            ..Self::lzop(source)
        }
    }

    pub(super) fn lzop(source: Source<'a>) -> Self {
        Self {
            source: BufReader::new(source),
            framing: Framing::LzopHeader,
            plain: Bytes::new(),
        }
    }

    fn advance(&mut self) -> io::Result<Framing> {
        Ok(match self.framing {
            Framing::Hadoop { codec, missing: 0 } => Framing::Hadoop {
                codec,
                missing: self.number()? as usize,
            },
            Framing::Hadoop { codec, missing } => {
                let length = self.number()?;
                self.plain = codec
                    .decompress(&self.exactly(length)?, missing.min(MAX_BLOCK_SIZE))?
                    .into();
                Framing::Hadoop {
                    codec,
                    missing: missing - self.plain.len(),
                }
            }
            Framing::LzopHeader => {
                let header = self.exactly(34)?;
                let flags = (&header[17..]).get_u32();
                if !header.starts_with(b"\x89LZO") || flags & EXTENSIONS != 0 {
                    return Err(io::Error::other(
                        "the header of lzop is damaged, or names a filter",
                    ));
                }
                // The name of the file, and the checksum of the header.
                self.exactly(u32::from(header[33]) + 4)?;
                Framing::LzopBlock { flags }
            }
            Framing::LzopBlock { flags } => match self.number()? {
                0 => Framing::LzopHeader,
                size => {
                    self.plain = self.lzop_block(flags, size)?.into();
                    self.framing
                }
            },
        })
    }

    fn lzop_block(&mut self, flags: u32, size: u32) -> io::Result<Vec<u8>> {
        let length = self.number()?;
        let adler = (flags & PLAIN_ADLER != 0)
            .then(|| self.number())
            .transpose()?;
        let crc = (flags & PLAIN_CRC != 0)
            .then(|| self.number())
            .transpose()?;
        let plain = if length == size {
            self.exactly(length)?
        } else {
            self.exactly(4 * (flags & PACKED_CHECKSUMS).count_ones())?;
            BlockCodec::Lzo.decompress(&self.exactly(length)?, MAX_BLOCK_SIZE)?
        };
        let is_whole = plain.len() == size as usize
            && adler.is_none_or(|sum| sum == adler32(&plain))
            && crc.is_none_or(|sum| sum == crate::format::crc32(&plain));
        if is_whole {
            Ok(plain)
        } else {
            Err(damaged_lzo())
        }
    }

    fn number(&mut self) -> io::Result<u32> {
        Ok(self.exactly(4)?.as_slice().get_u32())
    }

    fn exactly(&mut self, length: u32) -> io::Result<Vec<u8>> {
        if length as usize > MAX_BLOCK_SIZE {
            return Err(too_large(MAX_BLOCK_SIZE));
        }
        read_exactly(&mut self.source, length as usize)
    }
}

impl Read for Blocks<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.plain.is_empty() {
            let may_end = matches!(
                self.framing,
                Framing::Hadoop { missing: 0, .. } | Framing::LzopHeader
            );
            if may_end && self.source.fill_buf()?.is_empty() {
                return Ok(0);
            }
            self.framing = self.advance()?;
        }
        (&mut self.plain).reader().read(out)
    }
}

fn adler32(bytes: &[u8]) -> u32 {
    const MODULUS: u64 = 65_521;
    // The sums of a block of the maximum size fit into 64 bits.
    let add = |(low, high): (u64, u64), byte: &u8| {
        (low + u64::from(*byte), high + low + u64::from(*byte))
    };
    let (low, high) = bytes.iter().fold((1, 0), add);
    (((high % MODULUS) << 16) | (low % MODULUS)) as u32
}

fn damaged_lzo() -> io::Error {
    io::Error::other("a block of LZO is damaged")
}
