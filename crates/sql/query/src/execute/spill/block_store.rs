//! A list of entries that moves to a file when memory runs short.
use super::{
    entry::{Block, Entry},
    partition_point,
};
use crate::{
    Result, SpillFile,
    execute::memory::{Memory, Reservation},
};
use std::{
    borrow::Cow,
    cmp::Ordering,
    collections::VecDeque,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

const MIN_BLOCK_BYTES: usize = 4 << 10;
/// A window reads at the current row, and at both ends of each frame.
const CACHED_BLOCKS: usize = 8;
/// Only so much of a block's first key stays in memory.
const KEY_PREFIX_BYTES: usize = 40;

/// How entries will be read.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Access {
    /// By their numbers, and mostly in order.
    Sequential,
    /// With [`BlockStore::find`]. They must be added in the order of their keys.
    ByKey,
}

enum Place {
    Memory(Arc<Block>),
    File { offset: u64, length: usize },
}

/// Entries, numbered from 0. They can be read once [`Self::end_block`] was called.
pub(crate) struct BlockStore {
    memory: Arc<Memory>,
    access: Access,
    block_bytes: usize,
    count: usize,
    open_block: Block,
    /// For each block, the number of its first entry and its place.
    directory: Vec<(usize, Place)>,
    /// For [`Access::ByKey`], the beginning of each block's first key.
    first_keys: Block,
    largest_block_bytes: usize,
    directory_memory: Reservation,
    /// For the blocks while they are in memory, and then for the cache.
    block_memory: Reservation,
    file: Option<Box<dyn SpillFile>>,
    /// The blocks that were used last, with their numbers. The most recent is first.
    cache: Mutex<VecDeque<(usize, Arc<Block>)>>,
    /// The last result of [`Self::count_blocks`].
    last_position: AtomicUsize,
}

impl BlockStore {
    pub(crate) fn new(memory: &Arc<Memory>, access: Access) -> Self {
        let max_block_bytes = match access {
            Access::Sequential => 64 << 10,
            Access::ByKey => 16 << 10,
        };
        let threshold = memory
            .spill_space()
            .map_or(usize::MAX, |space| space.threshold_bytes());
        Self {
            memory: Arc::clone(memory),
            access,
            block_bytes: (memory.limit() / 1024)
                .clamp(MIN_BLOCK_BYTES, max_block_bytes)
                .min(threshold),
            count: 0,
            open_block: Block::default(),
            directory: Vec::new(),
            first_keys: Block::default(),
            largest_block_bytes: 0,
            directory_memory: Reservation::new(memory),
            block_memory: Reservation::new(memory),
            file: None,
            cache: Mutex::default(),
            last_position: AtomicUsize::new(0),
        }
    }

    pub(crate) fn push(&mut self, entry: Entry<'_>) -> Result<()> {
        self.open_block.push(entry);
        self.count += 1;
        if self.open_block.memory_bytes() >= self.block_bytes {
            let bytes = self.open_block.bytes().len().min(self.block_bytes);
            let count = self.open_block.count();
            self.end_block()?;
            self.open_block = Block::with_capacity(bytes, count + 1);
        }
        Ok(())
    }

    /// Makes all entries readable. The next one begins a new block.
    pub(crate) fn end_block(&mut self) -> Result<()> {
        let block = std::mem::take(&mut self.open_block);
        if block.count() == 0 {
            return Ok(());
        }
        if self.access == Access::ByKey {
            self.first_keys.push(Entry {
                key: prefix(block.entry(0).key),
                row: &[],
            });
        }

        let bytes = block.memory_bytes();
        self.largest_block_bytes = self.largest_block_bytes.max(bytes);
        self.directory
            .push((self.count - block.count(), Place::Memory(Arc::new(block))));
        self.directory_memory
            .grow_to(size_of_val(self.directory.as_slice()) + self.first_keys.memory_bytes())?;

        if self.file.is_none()
            && self.memory.should_spill(self.block_memory.bytes() + bytes)
            && let Some(space) = self.memory.spill_space()
        {
            self.file = Some(space.create_file()?);
            self.block_memory.release();
            self.block_memory.grow(CACHED_BLOCKS * self.block_bytes)?;
        }
        let Some(file) = &mut self.file else {
            return self.block_memory.grow(bytes);
        };

        let written = self
            .directory
            .partition_point(|(_, place)| matches!(place, Place::File { .. }));
        for (_, place) in &mut self.directory[written..] {
            if let Place::Memory(block) = place {
                let length = block.bytes().len();
                let offset = file.append(block.bytes())?;
                *place = Place::File { offset, length };
                self.memory.count_spilled(length);
            }
        }
        Ok(())
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Calls `read` with an entry.
    pub(crate) fn with_entry<T>(
        &self,
        number: usize,
        read: impl FnOnce(Entry<'_>) -> Result<T>,
    ) -> Result<T> {
        let block_number = self.count_blocks(&|block| Ok(self.directory[block].0 <= number))? - 1;
        let (first, _) = self.directory[block_number];
        read(self.cached_block(block_number)?.entry(number - first))
    }

    /// Returns the number of the first entry with a key.
    pub(crate) fn find(&self, key: &[u8]) -> Result<Option<usize>> {
        let (number, is_found) = self.search(key)?;
        Ok(is_found.then_some(number))
    }

    /// Returns how many entries are before a key, and whether the next one has it.
    pub(crate) fn search(&self, key: &[u8]) -> Result<(usize, bool)> {
        let blocks_before = self.count_blocks(&|number| {
            Ok(match self.first_keys.entry(number).key.cmp(prefix(key)) {
                Ordering::Equal if key.len() > KEY_PREFIX_BYTES => {
                    self.cached_block(number)?.entry(0).key < key
                }
                order => order.is_lt(),
            })
        })?;

        // The key is in the last block that begins before it, or it begins the next.
        let mut number = 0;
        if let Some(last) = blocks_before.checked_sub(1) {
            let block = self.cached_block(last)?;
            let index =
                partition_point(0..block.count(), |index| Ok(block.entry(index).key < key))?;
            number = self.directory[last].0 + index;
            if index < block.count() {
                return Ok((number, block.entry(index).key == key));
            }
        }
        Ok((number, self.has_key(number, key)?))
    }

    /// Whether there is an entry with this number, and it has this key.
    pub(crate) fn has_key(&self, number: usize, key: &[u8]) -> Result<bool> {
        Ok(number < self.count && self.with_entry(number, |entry| Ok(entry.key == key))?)
    }

    pub(super) fn block_count(&self) -> usize {
        self.directory.len()
    }

    /// Returns the most memory that the result of [`Self::block`] takes beyond the store's own.
    pub(super) fn read_buffer_bytes(&self) -> usize {
        if self.file.is_some() {
            self.largest_block_bytes
        } else {
            0
        }
    }

    pub(super) fn block(&self, number: usize) -> Result<Arc<Block>> {
        match &self.directory[number].1 {
            Place::Memory(block) => Ok(Arc::clone(block)),
            Place::File { offset, length } => {
                let file = self.file.as_ref().expect("a block was written to the file");
                let mut bytes = vec![0; *length];
                file.read_at(*offset, &mut bytes)?;
                Block::parse(bytes).map(Arc::new)
            }
        }
    }

    /// Returns how many of the first blocks pass a test. Reads in order mostly need no search.
    fn count_blocks(&self, is_before: &impl Fn(usize) -> Result<bool>) -> Result<usize> {
        let last = self.last_position.load(Relaxed);
        let candidates = if last > 0 && !is_before(last - 1)? {
            0..last - 1
        } else if last < self.block_count() && is_before(last)? {
            last + 1..self.block_count()
        } else {
            return Ok(last);
        };

        let position = partition_point(candidates, is_before)?;
        self.last_position.store(position, Relaxed);
        Ok(position)
    }

    fn cached_block(&self, number: usize) -> Result<Cow<'_, Arc<Block>>> {
        if let (_, Place::Memory(block)) = &self.directory[number] {
            return Ok(Cow::Borrowed(block));
        }

        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let position = cache.iter().position(|(cached, _)| *cached == number);
        let block = match position.and_then(|position| cache.remove(position)) {
            Some((_, block)) => block,
            None => {
                // A single row can be much larger than the usual block.
                let mut bytes = 0;
                cache.retain(|(_, block)| {
                    bytes += block.memory_bytes();
                    bytes <= CACHED_BLOCKS * self.block_bytes
                });
                self.block(number)?
            }
        };
        cache.push_front((number, Arc::clone(&block)));
        Ok(Cow::Owned(block))
    }
}

fn prefix(key: &[u8]) -> &[u8] {
    &key[..key.len().min(KEY_PREFIX_BYTES)]
}
