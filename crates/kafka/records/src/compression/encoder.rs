//! Compressing what comes piece by piece.
use super::{Codec, Compression, gzip, lz4, snappy, zstandard};
use flate2::write::GzEncoder;
use std::io::{self, Write};

/// A format of blocks that know nothing of each other.
pub(super) trait Blocks: Default {
    /// Bytes in each block but the last, before compression.
    const LEN: usize;
    const HEADER: &[u8];
    const END: &[u8];

    fn write(&mut self, block: &[u8], out: &mut Vec<u8>);

    fn compress(records: &[u8], out: &mut Vec<u8>) {
        out.extend_from_slice(Self::HEADER);
        let mut writer = Self::default();
        records
            .chunks(Self::LEN)
            .for_each(|block| writer.write(block, out));
        out.extend_from_slice(Self::END);
    }
}

/// Compresses pieces into a buffer that grows to `limit` bytes and no further.
pub(crate) struct Encoder(Format);

enum Format {
    Plain(BoundedBuffer),
    Gzip(GzEncoder<BoundedBuffer>),
    Snappy(Box<InBlocks<snappy::Writer>>),
    Lz4(InBlocks<lz4::Writer>),
    Zstd(Box<zstandard::BufferedEncoder<BoundedBuffer>>),
}

impl Encoder {
    /// Appends to `out`.
    pub(crate) fn new(codec: Codec, out: Vec<u8>, limit: usize) -> Self {
        let out = BoundedBuffer { bytes: out, limit };
        Self(match codec.compression() {
            Compression::None => Format::Plain(out),
            Compression::Gzip => Format::Gzip(gzip::encoder(codec.level(), out)),
            Compression::Snappy => Format::Snappy(Box::new(InBlocks::new(out))),
            Compression::Lz4 => Format::Lz4(InBlocks::new(out)),
            Compression::Zstd => Format::Zstd(Box::new(zstandard::BufferedEncoder::new(
                codec.level(),
                out,
            ))),
        })
    }

    /// The only error is that the limit is reached.
    pub(crate) fn write(&mut self, piece: &[u8]) -> io::Result<()> {
        match &mut self.0 {
            Format::Plain(out) => out.write_all(piece),
            Format::Gzip(encoder) => encoder.write_all(piece),
            Format::Snappy(blocks) => blocks.write(piece),
            Format::Lz4(blocks) => blocks.write(piece),
            Format::Zstd(encoder) => encoder.write(piece),
        }
    }

    pub(crate) fn finish(self) -> io::Result<Vec<u8>> {
        let out = match self.0 {
            Format::Plain(out) => out,
            Format::Gzip(encoder) => encoder.finish()?,
            Format::Snappy(blocks) => blocks.finish()?,
            Format::Lz4(blocks) => blocks.finish()?,
            Format::Zstd(encoder) => encoder.finish()?,
        };
        Ok(out.bytes)
    }
}

struct BoundedBuffer {
    bytes: Vec<u8>,
    limit: usize,
}

impl Write for BoundedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() > self.limit.saturating_sub(self.bytes.len()) {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Gathers pieces to blocks.
struct InBlocks<B> {
    writer: B,
    /// Of the next block.
    waiting: Vec<u8>,
    out: BoundedBuffer,
}

impl<B: Blocks> InBlocks<B> {
    fn new(mut out: BoundedBuffer) -> Self {
        out.bytes.extend_from_slice(B::HEADER);
        Self {
            writer: B::default(),
            waiting: Vec::with_capacity(B::LEN),
            out,
        }
    }

    fn write(&mut self, mut piece: &[u8]) -> io::Result<()> {
        while !piece.is_empty() {
            let (taken, rest) = piece.split_at(piece.len().min(B::LEN - self.waiting.len()));
            self.waiting.extend_from_slice(taken);
            piece = rest;
            if self.waiting.len() == B::LEN {
                self.write_block()?;
            }
        }
        Ok(())
    }

    fn write_block(&mut self) -> io::Result<()> {
        self.writer.write(&self.waiting, &mut self.out.bytes);
        self.waiting.clear();
        // One block more than the limit does no harm.
        if self.out.bytes.len() > self.out.limit {
            Err(io::ErrorKind::FileTooLarge.into())
        } else {
            Ok(())
        }
    }

    fn finish(mut self) -> io::Result<BoundedBuffer> {
        if !self.waiting.is_empty() {
            self.write_block()?;
        }
        self.out.write_all(B::END)?;
        Ok(self.out)
    }
}
