//! Sorted versions in one compressed chunk. This is a stored format.
//!
//! A block is its uncompressed size as a varint, and then an LZ4 block. There, each version has two
//! varints before its key and its value: the length of the key, and twice the length of the value,
//! plus 1 if it hides an older one.
use super::DAMAGED;
use crate::host::Result;
use base::varint::{split_varint, write_varint};

/// LZ4 cannot do better, so a block that claims more is damaged.
const MAX_COMPRESSION: usize = 256;

/// What a run or the buffer says about a key.
#[derive(Clone, Copy)]
pub(super) struct Version<'a> {
    pub key: &'a [u8],
    /// Empty for a deletion.
    pub value: &'a [u8],
    /// Whether the key has a value in the older runs.
    pub hides_older: bool,
}

impl Version<'_> {
    /// Whether it deletes what no older run has.
    pub(super) fn is_void(&self) -> bool {
        self.value.is_empty() && !self.hides_older
    }

    pub(super) fn bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }
}

/// Where a version lies among some bytes.
#[derive(Clone, Copy)]
pub(super) struct Span {
    pub key_start: u32,
    pub value_start: u32,
    pub end: u32,
    pub hides_older: bool,
}

impl Span {
    pub(super) fn key(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.key_start as usize..self.value_start as usize]
    }

    pub(super) fn version(self, bytes: &[u8]) -> Version<'_> {
        Version {
            key: self.key(bytes),
            value: &bytes[self.value_start as usize..self.end as usize],
            hides_older: self.hides_older,
        }
    }
}

/// A block in memory. It has at least one version.
pub(super) struct Block {
    bytes: Vec<u8>,
    spans: Vec<Span>,
}

impl Block {
    pub(super) fn read(chunk: &[u8]) -> Result<Self> {
        Self::decode(chunk).ok_or(DAMAGED)
    }

    fn decode(mut chunk: &[u8]) -> Option<Self> {
        let size = split_length(&mut chunk).filter(|size| size / MAX_COMPRESSION <= chunk.len())?;
        let bytes = lz4_flex::block::decompress(chunk, size).ok()?;
        let total = u32::try_from(size).ok().filter(|_| bytes.len() == size)?;

        let mut spans = Vec::new();
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            let key_length = split_length(&mut rest)?;
            let value_field = split_length(&mut rest)?;
            let key_start = total - rest.len() as u32;
            rest = rest.get(key_length.checked_add(value_field / 2)?..)?;
            spans.push(Span {
                key_start,
                value_start: key_start + key_length as u32,
                end: total - rest.len() as u32,
                hides_older: value_field % 2 == 1,
            });
        }

        spans.shrink_to_fit();
        (!spans.is_empty()).then_some(Self { bytes, spans })
    }

    pub(super) fn len(&self) -> usize {
        self.spans.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(self.spans.as_slice())
    }

    pub(super) fn get(&self, index: usize) -> Option<Version<'_>> {
        Some(self.spans.get(index)?.version(&self.bytes))
    }

    pub(super) fn versions(&self) -> impl Iterator<Item = Version<'_>> {
        self.spans.iter().map(|span| span.version(&self.bytes))
    }

    /// Returns the index of the first key for which `is_before` is false.
    pub(super) fn partition_point(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.spans
            .partition_point(|span| is_before(span.key(&self.bytes)))
    }
}

#[derive(Default)]
pub(super) struct BlockWriter(Vec<u8>);

impl BlockWriter {
    pub(super) fn push(&mut self, version: Version<'_>) {
        write_varint(version.key.len() as u64, &mut self.0);
        write_varint(
            2 * version.value.len() as u64 + u64::from(version.hides_older),
            &mut self.0,
        );
        self.0.extend_from_slice(version.key);
        self.0.extend_from_slice(version.value);
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.len()
    }

    /// Returns the chunk, and begins the next block.
    pub(super) fn finish(&mut self) -> Vec<u8> {
        assert!(!self.0.is_empty(), "a block has at least one version");

        let mut chunk = Vec::new();
        write_varint(self.0.len() as u64, &mut chunk);
        chunk.extend_from_slice(&lz4_flex::block::compress(&self.0));
        self.0.clear();
        chunk
    }
}

pub(super) fn split_length(bytes: &mut &[u8]) -> Option<usize> {
    match **bytes {
        // Nearly all lengths have one byte.
        [length @ ..0x80, ref rest @ ..] => {
            *bytes = rest;
            Some(length.into())
        }
        _ => split_varint(bytes)?.try_into().ok(),
    }
}
