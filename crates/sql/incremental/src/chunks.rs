//! Keeps the many small entries of a view as a few compressed *chunks* in another store.
//!
//! A store with a changelog pays for each entry: in its caches, in a record, and on the disk. So
//! this log-structured merge tree lies between it and the operators:
//!
//! - Changes collect in a sorted buffer. A small commit appends them to a *journal*.
//! - A full buffer becomes a *run*: sorted blocks that never change, with an index and a filter.
//! - Runs of like size are merged in steps, and there an insertion and its deletion cancel out.
//! - The *manifest* names the runs, and says how far each merge is.
//!
//! It has no commit protocol of its own. The other store, its *space*, commits all writes up to a
//! [`ChunkStore::save`] or none of them. So its changelog, its standbys and its restores work as
//! for any entries.
//!
//! Invariants: after a save, the space has exactly the chunks that the manifest names. The output of
//! a merge is read only when it is complete. Only the buffer and one key for each segment must be
//! in memory.
mod block;
mod buffer;
mod cache;
mod cursor;
mod manifest;
mod merge;
mod run;
#[cfg(test)]
mod simulation;

pub use cache::ChunkCache;

use crate::host::{Entry, Error, Result, State};
use block::{Block, BlockWriter, Version};
use buffer::{Buffer, Search};
use cursor::{Direction, MergedRuns};
use manifest::{Manifest, journal_key};
use run::{Chunks, Run, SEGMENT_BYTES, SegmentWriter};
use std::{fmt, ops::Range, sync::Arc};
use xxhash_rust::xxh3::xxh3_64;

const DAMAGED: Error = Error::Corrupt("a chunk is missing or cannot be read");

/// A save turns a larger buffer into a run, so that an idle view holds little memory.
const MAX_SAVED_BUFFER_BYTES: usize = if cfg!(test) { 1500 } else { 512 << 10 };
/// So it does if the journal has this many chunks, each of which a restart must read.
const MAX_JOURNAL_CHUNKS: u32 = if cfg!(test) { 4 } else { 128 };
/// Merges may read so many bytes for each that is written or freed. That is more than they need.
const MERGE_CREDIT: usize = 8;

/// An ordered store within another one. After an error, it must be opened again.
pub struct ChunkStore {
    manifest: Manifest,
    buffer: Buffer,
    max_buffer_bytes: usize,
    cache: Arc<ChunkCache>,
    /// The key that was read last. Most writes follow a read of their key, and need no second search.
    last_key: Vec<u8>,
    last_lookup: Option<Lookup>,
    /// How many bytes merges should read before the next changes come.
    merge_credit: usize,
    is_saved: bool,
}

/// What a write must know about its key.
#[derive(Clone, Copy)]
struct Lookup {
    in_buffer: Search,
    /// 0 if it has no value.
    value_bytes: usize,
}

impl ChunkStore {
    /// Continues from the last save in a space, which may be empty.
    pub fn open(
        space: &mut dyn State,
        cache: &Arc<ChunkCache>,
        max_buffer_bytes: usize,
    ) -> Result<Self> {
        let manifest = Manifest::load(space)?;

        let mut buffer = Buffer::default();
        for number in 0..manifest.journal_chunks {
            let block = Block::read(&space.get(&journal_key(number))?.ok_or(DAMAGED)?)?;
            for version in block.versions() {
                buffer.set(buffer.search(version.key), version);
            }
        }
        buffer.take_unsaved(|_| ());

        Ok(Self {
            manifest,
            buffer,
            max_buffer_bytes,
            cache: Arc::clone(cache),
            last_key: Vec::new(),
            last_lookup: None,
            merge_credit: 0,
            is_saved: true,
        })
    }

    /// Returns its entries. The space must be the one from which it was opened.
    pub fn state<'a>(&'a mut self, space: &'a mut dyn State) -> ChunkState<'a> {
        ChunkState { store: self, space }
    }

    /// Returns the size of its keys and values, without compression and replaced versions.
    pub fn live_bytes(&self) -> usize {
        self.manifest.live_bytes
    }

    /// Writes all that is only in memory, so that the space can commit.
    pub fn save(&mut self, space: &mut dyn State) -> Result<()> {
        if std::mem::replace(&mut self.is_saved, true) {
            return Ok(());
        }

        if self.buffer.bytes() > MAX_SAVED_BUFFER_BYTES
            || self.manifest.journal_chunks >= MAX_JOURNAL_CHUNKS
        {
            self.write_run(space)?;
        } else {
            self.append_to_journal(space)?;
        }
        self.manifest.save(space)
    }

    /// Does a short step of merging, if one is due, and returns whether it was. Reads slow down
    /// unless this is repeated between changes until it returns `false`.
    pub fn maintain(&mut self, space: &mut dyn State) -> Result<bool> {
        let has_worked = if self.manifest.delete_obsolete_segment(space)? {
            true
        } else if self.merge_credit > 0 && merge::advance(&mut self.manifest, space)? {
            self.merge_credit = self.merge_credit.saturating_sub(SEGMENT_BYTES);
            true
        } else {
            self.merge_credit = 0;
            false
        };

        self.is_saved &= !has_worked;
        Ok(has_worked)
    }

    fn append_to_journal(&mut self, space: &mut dyn State) -> Result<()> {
        let mut block = BlockWriter::default();
        self.buffer.take_unsaved(|version| block.push(version));
        if block.bytes() > 0 {
            space.put(&journal_key(self.manifest.journal_chunks), &block.finish())?;
            self.manifest.journal_chunks += 1;
        }
        Ok(())
    }

    /// Replaces the buffer and the journal by a run.
    fn write_run(&mut self, space: &mut dyn State) -> Result<()> {
        let buffer = std::mem::take(&mut self.buffer);
        self.last_lookup = None;

        let mut run = self.manifest.new_run();
        let mut writer = SegmentWriter::new(&mut run);
        for version in buffer.ascending_from(&[]) {
            if writer.is_full() {
                writer.finish(Some(version.key), space)?;
                writer = SegmentWriter::new(&mut run);
            }
            writer.push(version, space)?;
        }
        writer.finish(None, space)?;

        for number in 0..std::mem::take(&mut self.manifest.journal_chunks) {
            space.delete(&journal_key(number))?;
        }

        let live_before =
            std::mem::replace(&mut self.manifest.live_run_bytes, self.manifest.live_bytes);
        let freed = live_before.saturating_sub(self.manifest.live_bytes);
        self.merge_credit += MERGE_CREDIT * (run.bytes + freed);
        self.manifest
            .runs
            .extend(Some(run).filter(Run::has_segments));
        Ok(())
    }
}

impl fmt::Debug for ChunkStore {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ChunkStore").finish_non_exhaustive()
    }
}

/// A [`ChunkStore`] together with its space.
#[expect(missing_debug_implementations, reason = "a space cannot be printed")]
pub struct ChunkState<'a> {
    store: &'a mut ChunkStore,
    space: &'a mut dyn State,
}

impl State for ChunkState<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let (lookup, value) = self.look_up(key)?;
        key.clone_into(&mut self.store.last_key);
        self.store.last_lookup = Some(lookup);
        Ok((!value.is_empty()).then_some(value))
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        assert!(!value.is_empty(), "an empty value would be a deletion");
        self.write(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<()> {
        self.write(key, &[])
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>> {
        self.page(from..to, limit, Direction::Forward)
    }

    fn scan_backward(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>> {
        self.page(from..to, limit, Direction::Backward)
    }
}

impl ChunkState<'_> {
    /// The value is empty if the key has none.
    fn look_up(&mut self, key: &[u8]) -> Result<(Lookup, Vec<u8>)> {
        let in_buffer = self.store.buffer.search(key);
        let value = match in_buffer {
            Ok(place) => self.store.buffer.value_at(place).to_vec(),
            Err(_) => self.value_in_runs(key)?,
        };
        let value_bytes = value.len();
        Ok((
            Lookup {
                in_buffer,
                value_bytes,
            },
            value,
        ))
    }

    fn value_in_runs(&mut self, key: &[u8]) -> Result<Vec<u8>> {
        let hash = xxh3_64(key);
        let mut chunks = Chunks {
            space: self.space,
            cache: Some(&self.store.cache),
        };
        for run in self.store.manifest.runs.iter().rev() {
            if let Some(value) = run.get(key, hash, &mut chunks)? {
                return Ok(value);
            }
        }
        Ok(Vec::new())
    }

    fn write(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        let old = match self.store.last_lookup.take() {
            Some(lookup) if self.store.last_key == key => lookup,
            _ => self.look_up(key)?.0,
        };
        if old.value_bytes == 0 && value.is_empty() {
            return Ok(());
        }

        let store = &mut *self.store;
        let size = |value_bytes: usize| match value_bytes {
            0 => 0,
            _ => key.len() + value_bytes,
        };
        let grown = store.manifest.live_bytes + size(value.len());
        store.manifest.live_bytes = grown.checked_sub(size(old.value_bytes)).ok_or(DAMAGED)?;
        store.is_saved = false;

        let hides_older = old.value_bytes > 0;
        store.buffer.set(
            old.in_buffer,
            Version {
                key,
                value,
                hides_older,
            },
        );
        if store.buffer.bytes() > store.max_buffer_bytes {
            store.write_run(self.space)?;
        }
        Ok(())
    }

    fn page(
        &mut self,
        keys: Range<&[u8]>,
        limit: usize,
        direction: Direction,
    ) -> Result<Vec<Entry>> {
        let ChunkStore {
            manifest,
            buffer,
            cache,
            ..
        } = &*self.store;
        let mut chunks = Chunks {
            space: self.space,
            cache: Some(cache),
        };
        let mut stored = MergedRuns::seek(&manifest.runs, &keys, direction, &mut chunks)?;
        let buffered: &mut dyn Iterator<Item = Version<'_>> = match direction {
            Direction::Forward => &mut buffer.ascending_from(keys.start),
            Direction::Backward => &mut buffer.descending_before(keys.end),
        };
        let mut buffered = buffered.peekable();

        let mut page = Vec::new();
        while page.len() < limit {
            let older = stored.current();
            let is_next = |newer: &Version<'_>| {
                older.is_none_or(|older| direction.compare(newer.key, older.key).is_le())
            };
            let next = buffered.next_if(is_next).or(older);
            let Some(version) = next.filter(|it| keys.contains(&it.key)) else {
                break;
            };

            if !version.value.is_empty() {
                page.push((version.key.to_vec(), version.value.to_vec()));
            }
            if older.is_some_and(|older| older.key == version.key) {
                stored.advance(&mut chunks)?;
            }
        }
        Ok(page)
    }
}
