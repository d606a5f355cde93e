//! A packed row with its key, and a block of them. No file with these bytes outlives its query.
use crate::{Error, Result, SqlState, Value, data::encoding::decode_row};
use base::varint::{split_varint, write_varint};

const DATA_CORRUPTED: SqlState = SqlState("XX001");
/// The most that the two lengths before an entry take.
const MAX_HEADER_BYTES: usize = 20;

#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub key: &'a [u8],
    /// The result of `encode_row`.
    pub row: &'a [u8],
}

impl<'a> Entry<'a> {
    pub(crate) fn values(self) -> Result<Vec<Value>> {
        decode_row(self.row).ok_or_else(damaged)
    }

    /// Takes an entry from the front of some bytes.
    #[inline(always)]
    fn split(bytes: &mut &'a [u8]) -> Option<Self> {
        let key_length = split_length(bytes)?;
        let row_length = split_length(bytes)?;
        Some(Self {
            key: bytes.split_off(..key_length)?,
            row: bytes.split_off(..row_length)?,
        })
    }
}

#[inline]
fn split_length(bytes: &mut &[u8]) -> Option<usize> {
    if let [length @ ..0x80, rest @ ..] = *bytes {
        *bytes = rest;
        return Some(usize::from(*length));
    }
    usize::try_from(split_varint(bytes)?).ok()
}

/// Entries that lie one after the other in a buffer.
#[derive(Default)]
pub(super) struct Block {
    bytes: Vec<u8>,
    starts: Vec<usize>,
}

impl Block {
    pub(super) fn with_capacity(bytes: usize, count: usize) -> Self {
        Self {
            bytes: Vec::with_capacity(bytes + MAX_HEADER_BYTES),
            starts: Vec::with_capacity(count),
        }
    }

    pub(super) fn parse(bytes: Vec<u8>) -> Result<Self> {
        let mut starts = Vec::new();
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            starts.push(bytes.len() - rest.len());
            Entry::split(&mut rest).ok_or_else(damaged)?;
        }
        Ok(Self { bytes, starts })
    }

    pub(super) fn push(&mut self, entry: Entry<'_>) {
        // Spare capacity is not counted, so there is little of it.
        let needed = MAX_HEADER_BYTES + entry.key.len() + entry.row.len();
        if self.bytes.capacity() - self.bytes.len() < needed {
            self.bytes.reserve_exact(needed + self.bytes.len() / 4);
        }

        self.starts.push(self.bytes.len());
        write_varint(entry.key.len() as u64, &mut self.bytes);
        write_varint(entry.row.len() as u64, &mut self.bytes);
        self.bytes.extend_from_slice(entry.key);
        self.bytes.extend_from_slice(entry.row);
    }

    /// Removes all entries, and keeps their memory for the next.
    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        self.starts.clear();
    }

    #[inline]
    pub(super) fn entry(&self, index: usize) -> Entry<'_> {
        Entry::split(&mut &self.bytes[self.starts[index]..]).expect("a block has whole entries")
    }

    pub(super) fn count(&self) -> usize {
        self.starts.len()
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(self.starts.as_slice())
    }
}

fn damaged() -> Error {
    Error::new(DATA_CORRUPTED, "a temporary file of the query is damaged")
        .with_hint("Check the server's disk, and run the query again.")
}
