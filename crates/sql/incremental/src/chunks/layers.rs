//! Reads and writes a buffer that lies over the older entries of a store.
//!
//! The newest version of a key counts, and an empty value is a deletion:
//!
//! ```text
//! key                                  a        b        c        d
//! top: the buffer that is written      1
//! lower: for a fork, the store's                deleted
//! the newer run                        2                 3
//! the older run                                 4        5
//! what a read returns                  1        nothing  3        nothing
//! ```
use super::{
    ChunkCache, DAMAGED,
    block::Version,
    buffer::{Buffer, Place, Search},
    cursor::{Direction, MergedRuns},
    run::{Chunks, LAST_SEPARATOR, PinnedSegments, Run},
};
use crate::host::{Entry, Result, State};
use std::{iter::Peekable, ops::Range};
use xxhash_rust::xxh3::xxh3_64;

/// The buffer that takes the writes of one thread.
#[derive(Default)]
pub(super) struct TopLayer {
    pub buffer: Buffer,
    /// The key that was read last. Most writes follow a read of their key, and need no second search.
    last_key: Vec<u8>,
    last_lookup: Option<Lookup>,
    /// The places of that key in this buffer, and in the one below.
    hint: Place,
    lower_hint: Place,
    /// One for each run. They keep chunks in memory, so a save clears them.
    pub pins: Vec<PinnedSegments>,
}

/// What a write must know about its key.
#[derive(Clone, Copy)]
struct Lookup {
    in_buffer: Search,
    /// 0 if it has no value.
    value_bytes: usize,
}

impl TopLayer {
    /// Takes the writes of a layer that lay over this one.
    pub(super) fn absorb(&mut self, upper: &Self) {
        self.last_lookup = None;
        for version in upper.buffer.ascending_from(&[]) {
            let place = self.buffer.search_near(version.key, &mut self.hint);
            self.buffer.set(place, version);
        }
    }
}

/// All entries, from the newest to the oldest.
pub(super) struct Layers<'a> {
    pub top: &'a mut TopLayer,
    /// For a fork: the buffer of its store.
    pub lower: Option<&'a Buffer>,
    pub runs: &'a [Run],
    pub live_bytes: &'a mut usize,
    pub space: &'a mut dyn State,
    pub cache: &'a ChunkCache,
}

impl Layers<'_> {
    pub(super) fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let (lookup, value) = self.look_up(key)?;
        key.clone_into(&mut self.top.last_key);
        self.top.last_lookup = Some(lookup);
        Ok((!value.is_empty()).then_some(value))
    }

    /// An empty value deletes the key. Returns whether that has changed anything.
    pub(super) fn write(&mut self, key: &[u8], value: &[u8]) -> Result<bool> {
        debug_assert!(
            value.is_empty() || key < LAST_SEPARATOR,
            "no key begins with 0xff, which is the last separator of each run"
        );

        let old = match self.top.last_lookup.take() {
            Some(lookup) if self.top.last_key == key => lookup,
            _ => self.look_up(key)?.0,
        };
        if old.value_bytes == 0 && value.is_empty() {
            return Ok(false);
        }

        let size = |value_bytes: usize| match value_bytes {
            0 => 0,
            _ => key.len() + value_bytes,
        };
        let grown = *self.live_bytes + size(value.len());
        *self.live_bytes = grown.checked_sub(size(old.value_bytes)).ok_or(DAMAGED)?;

        let version = Version {
            key,
            value,
            hides_older: old.value_bytes > 0,
        };
        self.top.buffer.set(old.in_buffer, version);
        Ok(true)
    }

    pub(super) fn page(
        &mut self,
        keys: Range<&[u8]>,
        limit: usize,
        direction: Direction,
    ) -> Result<Vec<Entry>> {
        let mut chunks = Chunks {
            space: self.space,
            cache: Some(self.cache),
        };
        let mut stored = MergedRuns::seek(self.runs, &keys, direction, &mut chunks)?;

        let empty = Buffer::default();
        let buffers = [&self.top.buffer, self.lower.unwrap_or(&empty)];
        let buffered: &mut dyn Iterator<Item = Version<'_>> = match direction {
            Direction::Forward => &mut merged(
                buffers.map(|it| it.ascending_from(keys.start).peekable()),
                direction,
            ),
            Direction::Backward => &mut merged(
                buffers.map(|it| it.descending_before(keys.end).peekable()),
                direction,
            ),
        };
        let mut buffered = buffered.peekable();

        let mut page = Vec::new();
        while page.len() < limit {
            let older = stored.current();
            let next = buffered
                .next_if(|newer| comes_first(newer, older, direction))
                .or(older);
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

    /// The value is empty if the key has none.
    fn look_up(&mut self, key: &[u8]) -> Result<(Lookup, Vec<u8>)> {
        let in_buffer = self.top.buffer.search_near(key, &mut self.top.hint);
        let value = match in_buffer {
            Ok(place) => self.top.buffer.value_at(place).to_vec(),
            Err(_) => self.older_value(key)?,
        };
        let lookup = Lookup {
            in_buffer,
            value_bytes: value.len(),
        };
        Ok((lookup, value))
    }

    fn older_value(&mut self, key: &[u8]) -> Result<Vec<u8>> {
        if let Some(lower) = self.lower
            && let Ok(place) = lower.search_near(key, &mut self.top.lower_hint)
        {
            return Ok(lower.value_at(place).to_vec());
        }

        let hash = xxh3_64(key);
        let mut chunks = Chunks {
            space: self.space,
            cache: Some(self.cache),
        };
        self.top
            .pins
            .resize_with(self.runs.len(), PinnedSegments::default);
        for (run, pins) in self.runs.iter().zip(&mut self.top.pins).rev() {
            if let Some(value) = run.get(key, hash, pins, &mut chunks)? {
                return Ok(value);
            }
        }
        Ok(Vec::new())
    }
}

/// Yields the newer version of each key in two buffers.
fn merged<'a>(
    [mut newer, mut older]: [Peekable<impl Iterator<Item = Version<'a>>>; 2],
    direction: Direction,
) -> impl Iterator<Item = Version<'a>> {
    std::iter::from_fn(move || {
        let other = older.peek().copied();
        let Some(version) = newer.next_if(|it| comes_first(it, other, direction)) else {
            return older.next();
        };
        older.next_if(|hidden| hidden.key == version.key);
        Some(version)
    })
}

fn comes_first(newer: &Version<'_>, older: Option<Version<'_>>, direction: Direction) -> bool {
    older.is_none_or(|older| direction.compare(newer.key, older.key).is_le())
}
