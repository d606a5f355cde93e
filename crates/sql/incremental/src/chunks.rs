//! Keeps the many small entries of a view as a few compressed *chunks* in another store.
//!
//! A store with a changelog pays for each entry: in its caches, in a record, and on the disk. So
//! this log-structured merge tree lies between it and the operators:
//!
//! - Changes collect in a sorted buffer. A small commit appends them to the write-ahead log (WAL).
//! - A full buffer becomes a *run*: sorted blocks that never change, with an index and a filter.
//! - Runs of like size are merged in steps, and there an insertion and its deletion cancel out.
//! - The *run list* names the runs, and says how far each merge is.
//!
//! A read takes the first version of its key that it finds, from the top down:
//!
//! ```text
//!           in memory                     in the space
//! put ────► buffer ───── a save ────────► WAL: only `open` reads it, to refill the buffer
//!             │
//!             └───────── when full ─────► run 9, the newest ─┐
//!                        (this deletes                       ├─ merge ─► run 10 takes their place
//!                        the WAL)         run 8 ─────────────┤           when it is complete
//!                                         run 7 ─────────────┤
//!                                         run 6 ─────────────┘
//!                                         run 5, the oldest
//! ```
//!
//! It has no commit protocol of its own. The other store, its *space*, commits all writes up to a
//! [`ChunkStore::save`] or none of them. So its changelog, its standbys and its restores work as
//! for any entries.
//!
//! Invariants: after a save, the space has exactly the chunks that the run list names. The output of
//! a merge is read only when it is complete. Only the buffer and one key for each segment must be
//! in memory.
mod block;
mod buffer;
mod cache;
mod cursor;
mod fork;
mod layers;
mod merge;
mod run;
mod run_list;
#[cfg(test)]
mod simulation;

pub use cache::ChunkCache;
pub use fork::Fork;

use crate::host::{Entry, Error, Result, State};
use block::{Block, BlockWriter};
use cursor::Direction;
use layers::{Layers, TopLayer};
use run::{Run, SEGMENT_BYTES, SegmentWriter};
use run_list::{RunList, wal_key};
use std::{fmt, sync::Arc};

const DAMAGED: Error = Error::Corrupt("a chunk is missing or cannot be read");

/// A save turns a larger buffer into a run, so that an idle view holds little memory.
const MAX_SAVED_BUFFER_BYTES: usize = if cfg!(test) { 1500 } else { 512 << 10 };
/// So it does if the WAL has this many chunks, each of which a restart must read.
const MAX_WAL_CHUNKS: u32 = if cfg!(test) { 4 } else { 128 };
/// Merges may read so many bytes for each that is written or freed. That is more than they need.
const MERGE_CREDIT: usize = 8;

/// An ordered store within another one. After an error, it must be opened again.
pub struct ChunkStore {
    run_list: RunList,
    top: TopLayer,
    max_buffer_bytes: usize,
    cache: Arc<ChunkCache>,
    /// How many bytes merges should read before the next changes come.
    merge_credit: usize,
    is_saved: bool,
}

impl ChunkStore {
    /// Continues from the last save in a space, which may be empty.
    pub fn open(
        space: &mut dyn State,
        cache: &Arc<ChunkCache>,
        max_buffer_bytes: usize,
    ) -> Result<Self> {
        let run_list = RunList::load(space)?;

        let mut top = TopLayer::default();
        let buffer = &mut top.buffer;
        for number in 0..run_list.wal_chunks {
            let block = Block::read(&space.get(&wal_key(number))?.ok_or(DAMAGED)?)?;
            for version in block.versions() {
                buffer.set(buffer.search(version.key), version);
            }
        }
        buffer.take_unsaved(|_| ());

        Ok(Self {
            run_list,
            top,
            max_buffer_bytes,
            cache: Arc::clone(cache),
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
        self.run_list.live_bytes
    }

    /// Writes all that is only in memory, so that the space can commit.
    pub fn save(&mut self, space: &mut dyn State) -> Result<()> {
        self.top.pins.clear();
        if std::mem::replace(&mut self.is_saved, true) {
            return Ok(());
        }

        if self.top.buffer.bytes() > MAX_SAVED_BUFFER_BYTES
            || self.run_list.wal_chunks >= MAX_WAL_CHUNKS
        {
            self.write_run(space)?;
        } else {
            self.append_to_wal(space)?;
        }
        self.run_list.save(space)
    }

    /// Does a short step of merging, if one is due, and returns whether it was. Reads slow down
    /// unless this is repeated between changes until it returns `false`.
    pub fn maintain(&mut self, space: &mut dyn State) -> Result<bool> {
        let has_worked = if self.run_list.delete_obsolete_segment(space)? {
            true
        } else if self.merge_credit > 0 && merge::advance(&mut self.run_list, space)? {
            self.merge_credit = self.merge_credit.saturating_sub(SEGMENT_BYTES);
            true
        } else {
            self.merge_credit = 0;
            false
        };

        self.is_saved &= !has_worked;
        Ok(has_worked)
    }

    /// Does a short step towards merging all entries once in each interval, after which no chunk
    /// has what was deleted before. Returns whether there was such a step.
    pub fn purge(&mut self, space: &mut dyn State, interval_ms: i64, now_ms: i64) -> Result<bool> {
        if !self.run_list.merges.is_empty() {
            self.is_saved = false;
            return merge::advance(&mut self.run_list, space);
        }

        // Only the WAL and a newer run can hide an entry.
        let is_pure = self.run_list.runs.len() <= 1 && self.run_list.wal_chunks == 0;
        let is_recent = |purged_ms: i64| (now_ms - purged_ms).abs() < interval_ms;
        if is_pure || self.run_list.purged_ms.is_some_and(is_recent) {
            return Ok(false);
        }

        self.is_saved = false;
        self.run_list.purged_ms = Some(now_ms);
        self.write_run(space)?;
        if self.run_list.runs.len() > 1 {
            merge::begin(&mut self.run_list, 0);
        }
        Ok(true)
    }

    fn append_to_wal(&mut self, space: &mut dyn State) -> Result<()> {
        let mut block = BlockWriter::default();
        self.top.buffer.take_unsaved(|version| block.push(version));
        if block.bytes() > 0 {
            space.put(&wal_key(self.run_list.wal_chunks), &block.finish())?;
            self.run_list.wal_chunks += 1;
        }
        Ok(())
    }

    /// Replaces the buffer and the WAL by a run.
    fn write_run(&mut self, space: &mut dyn State) -> Result<()> {
        let buffer = std::mem::take(&mut self.top).buffer;
        debug_assert!(
            buffer
                .ascending_from(&[])
                .is_sorted_by(|one, next| one.key < next.key),
            "a run has each key once, in ascending order"
        );

        let mut run = self.run_list.new_run();
        let mut writer = SegmentWriter::new(&mut run);
        for version in buffer.ascending_from(&[]) {
            if writer.is_full() {
                writer.finish(Some(version.key), space)?;
                writer = SegmentWriter::new(&mut run);
            }
            writer.push(version, space)?;
        }
        writer.finish(None, space)?;

        for number in 0..std::mem::take(&mut self.run_list.wal_chunks) {
            space.delete(&wal_key(number))?;
        }

        let live_before =
            std::mem::replace(&mut self.run_list.live_run_bytes, self.run_list.live_bytes);
        let freed = live_before.saturating_sub(self.run_list.live_bytes);
        self.merge_credit += MERGE_CREDIT * (run.bytes + freed);
        self.run_list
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
        self.layers().get(key)
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        assert!(!value.is_empty(), "an empty value would be a deletion");
        self.write(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<()> {
        self.write(key, &[])
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>> {
        self.layers().page(from..to, limit, Direction::Forward)
    }

    fn scan_backward(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>> {
        self.layers().page(from..to, limit, Direction::Backward)
    }
}

impl ChunkState<'_> {
    fn layers(&mut self) -> Layers<'_> {
        Layers {
            top: &mut self.store.top,
            lower: None,
            runs: &self.store.run_list.runs,
            live_bytes: &mut self.store.run_list.live_bytes,
            space: self.space,
            cache: &self.store.cache,
        }
    }

    fn write(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        if self.layers().write(key, value)? {
            self.note_write()?;
        }
        Ok(())
    }

    fn note_write(&mut self) -> Result<()> {
        self.store.is_saved = false;
        if self.store.top.buffer.bytes() > self.store.max_buffer_bytes {
            self.store.write_run(self.space)?;
        }
        Ok(())
    }
}
