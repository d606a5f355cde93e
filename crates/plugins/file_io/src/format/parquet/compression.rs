//! Decompresses pages. The library allocates whatever a page claims, lacks LZO, and would bring
//! Brotli's encoder into the program.

use crate::format::codec::{BlockCodec, Codec};
use parquet::{basic::Compression, column::page::Page};
use std::io;

/// Fails unless the page then has the `size` that its header names.
pub(super) fn decompress(page: &mut Page, compression: Compression, size: usize) -> io::Result<()> {
    let (bytes, levels) = match page {
        Page::DataPage { buf, .. } | Page::DictionaryPage { buf, .. } => (buf, 0),
        Page::DataPageV2 {
            is_compressed: false,
            ..
        } => return Ok(()),
        Page::DataPageV2 {
            buf,
            def_levels_byte_len,
            rep_levels_byte_len,
            ..
        } => (
            buf,
            *def_levels_byte_len as usize + *rep_levels_byte_len as usize,
        ),
    };

    let damaged = || {
        io::Error::other(format!(
            "a page does not have its {size} bytes, so it is damaged"
        ))
    };
    let (levels, packed) = bytes.split_at_checked(levels).ok_or_else(damaged)?;
    let values = match size.saturating_sub(levels.len()) {
        0 => Vec::new(),
        size => values(packed, compression, size)?,
    };
    let plain = if levels.is_empty() {
        values
    } else {
        [levels, &values[..]].concat()
    };
    *bytes = plain.into();
    if bytes.len() == size {
        Ok(())
    } else {
        Err(damaged())
    }
}

fn values(packed: &[u8], compression: Compression, size: usize) -> io::Result<Vec<u8>> {
    let stream = |codec: Codec| {
        let mut plain = Vec::with_capacity(size);
        codec.decompress(packed, size, &mut plain).map(|()| plain)
    };
    match compression {
        Compression::UNCOMPRESSED => Ok(packed.to_vec()),
        Compression::SNAPPY => BlockCodec::Snappy.decompress(packed, size),
        Compression::GZIP(_) => stream(Codec::Gzip),
        Compression::BROTLI(_) => stream(Codec::Brotli),
        Compression::LZO => stream(Codec::Hadoop(BlockCodec::Lzo)),
        Compression::ZSTD(_) => zstd::bulk::decompress(packed, size),
        Compression::LZ4_RAW => BlockCodec::Lz4.decompress(packed, size),
        // Writers have used three framings under this name.
        Compression::LZ4 => stream(Codec::Hadoop(BlockCodec::Lz4))
            .or_else(|_| stream(Codec::Lz4Frames))
            .or_else(|_| BlockCodec::Lz4.decompress(packed, size)),
    }
}
