//! Recognises a compressed file by its first bytes and its ending, and decompresses it.

mod blocks;
mod lzo;

pub(super) use blocks::BlockCodec;

use super::{Fault, Input};
use blocks::Blocks;
use flate2::{bufread::ZlibDecoder, read::MultiGzDecoder};
use lz4_flex::frame::{self, FrameDecoder};
use std::io::{self, BufRead, Read};

/// Maximum size of a block, before and after decompression.
pub(super) const MAX_BLOCK_SIZE: usize = 64 << 20;
/// Enough for the dictionary of `xz -9`.
const MAX_XZ_MEMORY_KIB: u32 = 80 << 10;
const HEAD_SIZE: u64 = 4 << 10;

const MAGIC: [(&[u8], Codec); 6] = [
    (b"\x1f\x8b", Codec::Gzip),
    (b"\x28\xb5\x2f\xfd", Codec::Zstandard),
    (b"\xfd7zXZ\0", Codec::Xz),
    (b"\x04\x22\x4d\x18", Codec::Lz4Frames),
    (b"\xff\x06\0\0sNaPpY", Codec::SnappyFrames),
    (b"\x89LZO\0\r\n\x1a\n", Codec::Lzop),
];

const ENDINGS: [(&str, Codec); 13] = [
    ("gz", Codec::Gzip),
    ("gzip", Codec::Gzip),
    ("deflate", Codec::Zlib),
    ("bz2", Codec::Bzip2),
    ("zst", Codec::Zstandard),
    ("zstd", Codec::Zstandard),
    ("xz", Codec::Xz),
    ("br", Codec::Brotli),
    ("sz", Codec::SnappyFrames),
    ("lzo", Codec::Lzop),
    ("snappy", Codec::Hadoop(BlockCodec::Snappy)),
    ("lz4", Codec::Hadoop(BlockCodec::Lz4)),
    ("lzo_deflate", Codec::Hadoop(BlockCodec::Lzo)),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    Gzip,
    Zlib,
    Bzip2,
    Zstandard,
    Xz,
    Brotli,
    Lz4Frames,
    SnappyFrames,
    Lzop,
    /// The blocks of Hadoop's `BlockCompressorStream`.
    Hadoop(BlockCodec),
}

pub(super) type Source<'a> = Box<dyn Read + Send + 'a>;

impl Codec {
    /// Returns the codec of a file. Fails if its ending names one, and it is neither that nor text.
    pub(super) fn detect(input: &Input) -> Result<Option<Self>, Fault> {
        let head = input.read(0..HEAD_SIZE)?;
        if let Some((_, codec)) = MAGIC.iter().find(|(magic, _)| head.starts_with(magic)) {
            return Ok(Some(*codec));
        }

        let (stem, named) = split_ending(&input.name);
        let decodes = |codec: &Self| {
            let start = codec.decoder(Box::new(input.stream(0)));
            start
                .and_then(|it| io::copy(&mut it.take(HEAD_SIZE), &mut io::sink()))
                .is_ok_and(|it| it > 0)
        };
        let found = match (&head[..], named) {
            // A skippable frame, which pzstd begins with. LZ4 and Zstandard share its format.
            ([0x50..=0x5f, 0x2a, 0x4d, 0x18, ..], Some(Self::Hadoop(BlockCodec::Lz4))) => {
                Some(Self::Lz4Frames)
            }
            ([0x50..=0x5f, 0x2a, 0x4d, 0x18, ..], _) => Some(Self::Zstandard),
            ([b'B', b'Z', b'h', b'1'..=b'9', 0x31, 0x41, 0x59, ..], _)
            | ([b'B', b'Z', b'h', b'1'..=b'9', 0x17, 0x72, 0x45, ..], _) => Some(Self::Bzip2),
            ([b'x', ..], Some(Self::Zlib)) | ([0..4, ..], Some(Self::Hadoop(_))) => named,
            _ if is_plain_text(&head) => return Ok(None),
            (_, Some(Self::Brotli)) => named,
            // These have no magic number, so only decoding tells.
            ([b'x', ..], _) => Some(Self::Zlib).filter(decodes),
            ([0, ..], _) => [BlockCodec::Snappy, BlockCodec::Lz4, BlockCodec::Lzo]
                .map(Self::Hadoop)
                .into_iter()
                .find(decodes),
            _ => None,
        };

        if let Some(outage) = input.outage() {
            return Err(io::Error::other(outage).into());
        }

        // Downloads often undo gzip and keep the name.
        if found.is_none() && named.is_some_and(|it| it != Self::Gzip) {
            return Err(Fault::Invalid(format!(
                "the name ends in {}, but the file does not begin as Hadoop writes that codec; \
                 decompress it beforehand",
                &input.name[stem.len()..]
            )));
        }
        Ok(found)
    }

    pub(super) fn decoder(self, packed: Source<'_>) -> io::Result<Source<'_>> {
        Ok(match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(packed)),
            Self::Zlib => Box::new(ZlibStreams(ZlibDecoder::new(io::BufReader::new(packed)))),
            Self::Bzip2 => Box::new(bzip2::read::MultiBzDecoder::new(packed)),
            Self::Zstandard => Box::new(zstd::Decoder::new(packed)?),
            Self::Xz => Box::new(lzma_rust2::XzReader::new_mem_limit(
                packed,
                true,
                MAX_XZ_MEMORY_KIB,
            )),
            Self::Brotli => Box::new(brotli_decompressor::Decompressor::new(packed, 16 << 10)),
            Self::Lz4Frames => Box::new(Lz4Frames(FrameDecoder::new(io::BufReader::new(packed)))),
            Self::SnappyFrames => Box::new(snap::read::FrameDecoder::new(packed)),
            Self::Lzop => Box::new(Blocks::lzop(packed)),
            Self::Hadoop(codec) => Box::new(Blocks::hadoop(packed, codec)),
        })
    }

    /// Appends the decompressed bytes of one block.
    pub(super) fn decompress(
        self,
        packed: &[u8],
        max_size: usize,
        out: &mut Vec<u8>,
    ) -> io::Result<()> {
        read_bounded(&mut self.decoder(Box::new(packed))?, max_size, out)
    }
}

/// Returns the decompressed bytes of a file.
pub(super) fn open(input: &Input, codec: Option<Codec>) -> io::Result<Source<'static>> {
    let stream = Box::new(input.stream(0));
    match codec {
        Some(codec) => codec.decoder(stream),
        None => Ok(stream),
    }
}

/// Returns a name without the ending of a codec, and that codec.
pub fn split_ending(name: &str) -> (&str, Option<Codec>) {
    let (stem, ending) = name.rsplit_once('.').unwrap_or_default();
    let known = ENDINGS
        .iter()
        .find(|(known, _)| known.eq_ignore_ascii_case(ending));
    known.map_or((name, None), |(_, codec)| (stem, Some(*codec)))
}

pub(super) fn read_bounded(
    source: &mut dyn Read,
    max_size: usize,
    out: &mut Vec<u8>,
) -> io::Result<()> {
    let length = source.take(max_size as u64 + 1).read_to_end(out)?;
    if length > max_size {
        Err(too_large(max_size))
    } else {
        Ok(())
    }
}

/// Reads as many bytes as a file claims to have. Beyond the size of a usual block, memory grows
/// only with those that it has.
pub(super) fn read_exactly(source: &mut dyn Read, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length.min(256 << 10));
    if source.take(length as u64).read_to_end(&mut bytes)? < length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(bytes)
}

fn too_large(max_size: usize) -> io::Error {
    io::Error::other(format!(
        "a compressed block is damaged, or has more than {max_size} bytes"
    ))
}

fn is_plain_text(head: &[u8]) -> bool {
    str::from_utf8(head)
        .err()
        .is_none_or(|error| error.error_len().is_none())
        && head
            .iter()
            .all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace())
}

/// Streams that follow each other, as `hdfs dfs -getmerge` and appending writers leave them.
struct ZlibStreams<'a>(ZlibDecoder<io::BufReader<Source<'a>>>);

impl Read for ZlibStreams<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.0.read(out)?;
            if length > 0 || out.is_empty() || self.0.get_mut().fill_buf()?.is_empty() {
                return Ok(length);
            }
            let rest = self
                .0
                .reset(io::BufReader::with_capacity(0, Box::new(io::empty())));
            *self.0.get_mut() = rest;
        }
    }
}

/// Frames that follow each other. The library reports the end of each as the end of the file, and a
/// skippable one as an error.
struct Lz4Frames<'a>(FrameDecoder<io::BufReader<Source<'a>>>);

impl Lz4Frames<'_> {
    /// Passes over the content of a skippable frame, or returns any other error.
    fn skip_frame(&mut self, error: io::Error) -> io::Result<()> {
        let length = match frame::Error::from(error) {
            frame::Error::SkippableFrame(length) => u64::from(length),
            other => return Err(other.into()),
        };

        let mut content = self.0.get_mut().take(length);
        if io::copy(&mut content, &mut io::sink())? < length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }
}

impl Read for Lz4Frames<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.0.read(out) {
                Ok(0) if !out.is_empty() && !self.0.get_mut().fill_buf()?.is_empty() => {}
                Ok(length) => return Ok(length),
                Err(error) => self.skip_frame(error)?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    const SKIPPABLE: &[u8] = b"\x5a\x2a\x4d\x18\x04\0\0\0meta";

    fn lz4_frame(text: &str) -> Vec<u8> {
        let mut encoder = frame::FrameEncoder::new(Vec::new());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.finish().unwrap()
    }

    /// Reads to the end twice, as a reader does whose first look has covered the whole file.
    fn read_lz4(packed: &[u8]) -> io::Result<String> {
        let mut decoder = Codec::Lz4Frames.decoder(Box::new(packed))?;
        let mut text = String::new();
        decoder.read_to_string(&mut text)?;
        decoder.read_to_string(&mut text)?;
        Ok(text)
    }

    #[test]
    fn all_frames_of_lz4_are_read_and_skippable_ones_are_skipped() {
        let first = lz4_frame("a\n");
        let second = lz4_frame("b\n");
        let frames = [SKIPPABLE, &first[..], SKIPPABLE, &second[..], SKIPPABLE];

        assert_eq!(read_lz4(&first).unwrap(), "a\n");
        assert_eq!(read_lz4(&frames.concat()).unwrap(), "a\nb\n");
    }

    #[test]
    fn a_truncated_frame_of_lz4_is_an_error() {
        for whole in [lz4_frame("a\n"), SKIPPABLE.to_vec()] {
            for length in 1..whole.len() {
                let error = read_lz4(&whole[..length]).unwrap_err();
                assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof, "{length}");
            }
        }
    }
}
