//! Pure: the compressors of `OP_COMPRESSED`.

use flate2::{
    Compression,
    bufread::{ZlibDecoder, ZlibEncoder},
};
use std::io::{self, Read};

/// The values are the ids in a message.
#[derive(Clone, Copy)]
pub(super) enum Compressor {
    Snappy = 1,
    Zlib = 2,
    Zstd = 3,
}

impl Compressor {
    pub(super) fn parse(name: &str) -> Option<Self> {
        match name {
            "snappy" => Some(Self::Snappy),
            "zlib" => Some(Self::Zlib),
            "zstd" => Some(Self::Zstd),
            _ => None,
        }
    }

    pub(super) fn compress(self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        match self {
            Self::Snappy => Ok(snap::raw::Encoder::new().compress_vec(bytes)?),
            Self::Zlib => {
                let mut out = Vec::new();
                ZlibEncoder::new(bytes, Compression::default()).read_to_end(&mut out)?;
                Ok(out)
            }
            Self::Zstd => zstd::bulk::compress(bytes, 1),
        }
    }

    /// Fails unless the bytes fill `out` exactly.
    pub(super) fn decompress(self, bytes: &[u8], out: &mut [u8]) -> io::Result<()> {
        let length = match self {
            Self::Snappy => snap::raw::Decoder::new().decompress(bytes, out)?,
            Self::Zlib => {
                let mut decoder = ZlibDecoder::new(bytes);
                decoder.read_exact(out)?;
                out.len() + decoder.read(&mut [0])?
            }
            Self::Zstd => zstd::bulk::decompress_to_buffer(bytes, out)?,
        };
        if length == out.len() {
            Ok(())
        } else {
            Err(io::Error::other("a compressed response has a wrong length"))
        }
    }
}
