//! A list of byte strings in a temporary file, for rows that need not fit into memory.
use crate::{Error, Result};
use bytes::{Buf, BufMut, Bytes};
use sql_values::SpillFile;
use std::fmt;

const BLOCK_BYTES: usize = 256 << 10;

/// A list of byte strings that can be read any number of times. Its file is compressed.
pub struct Spool {
    file: Box<dyn SpillFile>,
    /// The offset and the length of each block in the file.
    blocks: Vec<(u64, usize)>,
    /// The entries after the last block, each after its length.
    tail: Vec<u8>,
    count: u64,
    bytes: u64,
}

impl Spool {
    /// Returns an empty list.
    pub fn new(file: Box<dyn SpillFile>) -> Self {
        Self {
            file,
            blocks: Vec::new(),
            tail: Vec::new(),
            count: 0,
            bytes: 0,
        }
    }

    /// Adds one entry, which consists of these parts.
    pub fn push(&mut self, parts: &[&[u8]]) -> Result<()> {
        let length: usize = parts.iter().map(|it| it.len()).sum();
        self.tail.put_u32(length as u32);
        for part in parts {
            self.tail.extend_from_slice(part);
        }
        self.count += 1;
        self.bytes += length as u64;

        if self.tail.len() >= BLOCK_BYTES {
            let block = lz4_flex::block::compress_prepend_size(&self.tail);
            let offset = self.file.append(&block).map_err(Error::Host)?;
            self.blocks.push((offset, block.len()));
            self.tail.clear();
        }
        Ok(())
    }

    /// Returns the number of entries.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the entries in their order.
    pub fn entries(&self) -> impl Iterator<Item = Result<Bytes>> {
        let mut numbers = 0..=self.blocks.len();
        let mut block = Bytes::new();
        std::iter::from_fn(move || {
            while block.is_empty() {
                match self.block(numbers.next()?) {
                    Ok(next) => block = next.into(),
                    Err(error) => return Some(Err(error)),
                }
            }
            let length = block.get_u32() as usize;
            Some(Ok(block.split_to(length)))
        })
    }

    /// Returns the size of all entries before compression.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    fn block(&self, number: usize) -> Result<Vec<u8>> {
        let Some(&(offset, length)) = self.blocks.get(number) else {
            return Ok(self.tail.clone());
        };

        let mut block = vec![0; length];
        self.file.read_at(offset, &mut block).map_err(Error::Host)?;
        lz4_flex::block::decompress_size_prepended(&block)
            .map_err(|error| Error::Disk(error.into()))
    }
}

impl fmt::Debug for Spool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Spool").field(&self.count).finish()
    }
}
