//! Counts byte strings in bounded memory.
use crate::{CopySpace, Error, Result};
use bytes::{Buf, Bytes};
use std::collections::BTreeMap;
use streams::backend::WriteBatch;
use xxhash_rust::xxh3::xxh3_128;

/// So many counts stay in memory, which takes about 20 MB while they are written out.
const MAX_RECENT: usize = if cfg!(test) { 8 } else { 1 << 17 };

/// It keeps hashes of 128 bits, which do not collide by chance.
#[derive(Debug)]
pub(super) struct Multiset {
    recent: BTreeMap<[u8; 16], u64>,
    older: CopySpace,
    has_older: bool,
    total: u64,
}

impl Multiset {
    pub(super) fn new(space: CopySpace) -> Self {
        Self {
            recent: BTreeMap::new(),
            older: space,
            has_older: false,
            total: 0,
        }
    }

    /// Returns whether the item is new.
    pub(super) fn insert(&mut self, item: &[u8]) -> Result<bool> {
        let hash = hash(item);
        let count = self.count(&hash)?;
        self.set(hash, count + 1)?;
        self.total += 1;
        Ok(count == 0)
    }

    /// Removes one occurrence, and returns whether there was one.
    pub(super) fn remove(&mut self, item: &[u8]) -> Result<bool> {
        if self.is_empty() {
            return Ok(false);
        }

        let hash = hash(item);
        let Some(rest) = self.count(&hash)?.checked_sub(1) else {
            return Ok(false);
        };
        self.set(hash, rest)?;
        self.total -= 1;
        Ok(true)
    }

    pub(super) fn contains(&self, item: &[u8]) -> Result<bool> {
        Ok(self.count(&hash(item))? > 0)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.total == 0
    }

    fn count(&self, hash: &[u8; 16]) -> Result<u64> {
        match self.recent.get(hash) {
            Some(count) => Ok(*count),
            None if self.has_older => {
                let found = self.older.state.backend().get(hash).map_err(Error::Disk)?;
                Ok(found.map_or(0, |mut it| it.get_u64()))
            }
            None => Ok(0),
        }
    }

    fn set(&mut self, hash: [u8; 16], count: u64) -> Result<()> {
        self.recent.insert(hash, count);
        if self.recent.len() < MAX_RECENT {
            return Ok(());
        }

        let mut batch = WriteBatch::default();
        for (hash, count) in std::mem::take(&mut self.recent) {
            let count = Bytes::copy_from_slice(&count.to_be_bytes());
            batch
                .entries
                .push((Bytes::copy_from_slice(&hash), Some(count)));
        }
        self.has_older = true;
        self.older
            .state
            .backend()
            .ingest(batch)
            .map_err(Error::Disk)
    }
}

fn hash(item: &[u8]) -> [u8; 16] {
    xxh3_128(item).to_be_bytes()
}
