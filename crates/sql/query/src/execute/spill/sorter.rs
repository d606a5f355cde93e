//! A stable external merge sort.
//!
//! Entries collect in a buffer. A full buffer is sorted, and becomes a run in a [`BlockStore`]. The
//! runs are merged as the result is read, with earlier passes if there are too many for that.
use super::{
    Access, BlockStore,
    entry::{Block, Entry},
    order::{WORD_BYTES, in_order, prefix},
};
use crate::{
    Result, Value,
    data::{encoding::encode_row, ordered_key::write_key},
    execute::memory::{Memory, Reservation},
    functions::Session,
    syntax::tree::Direction,
};
use std::{
    cmp::Ordering,
    collections::{BinaryHeap, binary_heap::PeekMut},
    ops::Range,
    sync::Arc,
};

/// The sort of one buffer cannot be interrupted, so it must be short.
const MAX_BUFFER_BYTES: usize = 32 << 20;
const MAX_MERGED_RUNS: usize = 2048;
/// Sorted entries lie at random places. So many are looked up together before they are copied,
/// which lets their cache misses overlap.
const GATHERED_ENTRIES: usize = 64;
/// Rows beyond twice the limit that are collected before the worst are dropped.
const SPARE_ROWS: usize = 64;

/// Appends the key of the first values of a row, one for each direction.
pub(crate) fn encode_sort_key(row: &[Value], order: &[Direction], key: &mut Vec<u8>) {
    for (value, direction) in row.iter().zip(order) {
        write_key(value, *direction, key);
    }
}

pub(crate) struct Sorter {
    memory: Arc<Memory>,
    buffer: Block,
    buffer_memory: Reservation,
    encoded: Vec<u8>,
    store: BlockStore,
    /// The blocks of each run.
    runs: Vec<Range<usize>>,
    limit: usize,
    /// The last key within the limit so far.
    worst_key: Option<Vec<u8>>,
}

impl Sorter {
    pub(crate) fn new(memory: &Arc<Memory>) -> Self {
        Self::with_limit(memory, usize::MAX)
    }

    /// Returns a sorter of whose result at most `limit` rows are read.
    pub(crate) fn with_limit(memory: &Arc<Memory>, limit: usize) -> Self {
        Self {
            memory: Arc::clone(memory),
            buffer: Block::default(),
            buffer_memory: Reservation::new(memory),
            encoded: Vec::new(),
            store: BlockStore::new(memory, Access::Sequential),
            runs: Vec::new(),
            limit,
            worst_key: None,
        }
    }

    /// Whether a further row with this key can be within the limit.
    pub(crate) fn wants(&self, key: &[u8]) -> bool {
        self.worst_key.as_deref().is_none_or(|worst| key < worst)
    }

    pub(crate) fn push(&mut self, key: &[u8], row: &[Value]) -> Result<()> {
        self.encoded.clear();
        encode_row(row, &mut self.encoded);
        self.buffer.push(Entry {
            key,
            row: &self.encoded,
        });
        if self.buffer.count().saturating_sub(SPARE_ROWS) / 2 > self.limit {
            self.keep_best();
        }

        let bytes = self.buffer.memory_bytes() + self.buffer.count() * WORD_BYTES;
        self.buffer_memory.grow_to(bytes)?;

        // A limit keeps the buffer small, while runs would add up.
        let may_add_run = self.limit == usize::MAX || self.memory.spill_space().is_some();
        let is_full = bytes > MAX_BUFFER_BYTES.min(self.memory.limit() / 8);
        let is_memory_short = self.memory.should_spill(bytes);
        if may_add_run && (is_full || is_memory_short) {
            self.write_run()?;
            if is_memory_short || self.memory.spill_space().is_none() {
                self.free_buffer();
            }
        }
        Ok(())
    }

    pub(crate) fn finish(mut self, session: &Session) -> Result<Sorted> {
        self.write_run()?;
        self.free_buffer();
        let mut store = Arc::new(self.store);
        let mut runs = self.runs;

        loop {
            let affordable = self.memory.free_bytes() / 3 / store.read_buffer_bytes().max(1);
            let fan_in = affordable.clamp(2, MAX_MERGED_RUNS);
            if runs.len() <= fan_in {
                return Sorted::merge(&store, &runs, &self.memory);
            }

            let mut merged = BlockStore::new(&self.memory, Access::Sequential);
            runs = runs
                .chunks(fan_in)
                .map(|runs| {
                    Sorted::merge(&store, runs, &self.memory)?.write_to(&mut merged, session)
                })
                .collect::<Result<_>>()?;
            store = Arc::new(merged);
        }
    }

    /// Drops the entries of the buffer that are beyond the limit.
    fn keep_best(&mut self) {
        let all = std::mem::take(&mut self.buffer);
        for entry in in_order(&all).take(self.limit) {
            self.buffer.push(entry);
        }
        let last = self.limit.checked_sub(1);
        self.worst_key = last.map(|index| self.buffer.entry(index).key.to_vec());
    }

    fn free_buffer(&mut self) {
        self.buffer = Block::default();
        self.buffer_memory.release();
    }

    fn write_run(&mut self) -> Result<()> {
        let first_block = self.store.block_count();
        let mut entries = in_order(&self.buffer).take(self.limit).peekable();
        let mut gathered = Vec::new();
        while entries.peek().is_some() {
            gathered.clear();
            gathered.extend(entries.by_ref().take(GATHERED_ENTRIES));
            for entry in &gathered {
                self.store.push(*entry)?;
            }
        }
        drop(entries);
        self.buffer.clear();

        self.store.end_block()?;
        self.runs.push(first_block..self.store.block_count());
        Ok(())
    }
}

/// The entries of a [`Sorter`], in order.
pub(crate) struct Sorted {
    store: Arc<BlockStore>,
    /// The runs that have entries left. That with the next entry is on top.
    runs: BinaryHeap<Run>,
    _buffers: Reservation,
}

impl Sorted {
    fn merge(store: &Arc<BlockStore>, runs: &[Range<usize>], memory: &Arc<Memory>) -> Result<Self> {
        let mut buffers = Reservation::new(memory);
        let mut heap = BinaryHeap::new();
        for blocks in runs.iter().filter(|blocks| !blocks.is_empty()) {
            buffers.grow(store.read_buffer_bytes())?;
            heap.push(Run::open(store, blocks.clone())?);
        }
        Ok(Self {
            store: Arc::clone(store),
            runs: heap,
            _buffers: buffers,
        })
    }

    /// Returns the key of the next entry.
    pub(crate) fn key(&self) -> Option<&[u8]> {
        self.runs.peek().map(|run| run.entry().key)
    }

    /// Copies the key of the next entry, or returns `false` at the end.
    pub(crate) fn copy_key(&self, copy: &mut Vec<u8>) -> bool {
        self.key().map(|key| key.clone_into(copy)).is_some()
    }

    pub(crate) fn next_row(&mut self) -> Result<Option<Vec<Value>>> {
        self.next_row_under(&[])
    }

    /// Returns the next row if its key begins with these bytes.
    pub(crate) fn next_row_under(&mut self, key: &[u8]) -> Result<Option<Vec<Value>>> {
        let next = self.runs.peek().map(Run::entry);
        let Some(entry) = next.filter(|entry| entry.key.starts_with(key)) else {
            return Ok(None);
        };
        let row = entry.values()?;
        self.advance()?;
        Ok(Some(row))
    }

    /// Skips the next entries as long as they have this key.
    pub(crate) fn skip_key(&mut self, key: &[u8], session: &Session) -> Result<()> {
        while self.key() == Some(key) {
            session.step()?;
            self.advance()?;
        }
        Ok(())
    }

    /// Appends all entries to a store, and returns their blocks.
    pub(crate) fn write_to(
        mut self,
        store: &mut BlockStore,
        session: &Session,
    ) -> Result<Range<usize>> {
        let first_block = store.block_count();
        while let Some(run) = self.runs.peek() {
            session.step()?;
            store.push(run.entry())?;
            self.advance()?;
        }
        store.end_block()?;
        Ok(first_block..store.block_count())
    }

    fn advance(&mut self) -> Result<()> {
        let Some(mut run) = self.runs.peek_mut() else {
            return Ok(());
        };
        if run.index + 1 < run.block.count() {
            run.index += 1;
            run.prefix = prefix(run.entry().key);
        } else if run.blocks.len() > 1 {
            *run = Run::open(&self.store, run.blocks.start + 1..run.blocks.end)?;
        } else {
            PeekMut::pop(run);
        }
        Ok(())
    }
}

/// The position in one sorted run.
struct Run {
    /// The first bytes of the key. Comparing them mostly saves looking at the entry.
    prefix: u128,
    /// The numbers of the current block and those after it.
    blocks: Range<usize>,
    block: Arc<Block>,
    index: usize,
}

impl Run {
    fn open(store: &BlockStore, blocks: Range<usize>) -> Result<Self> {
        let block = store.block(blocks.start)?;
        Ok(Self {
            prefix: prefix(block.entry(0).key),
            blocks,
            block,
            index: 0,
        })
    }

    fn entry(&self) -> Entry<'_> {
        self.block.entry(self.index)
    }
}

/// The greatest run has the least key. Among equal keys it is the one that was written first.
impl Ord for Run {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        other.prefix.cmp(&self.prefix).then_with(|| {
            (other.entry().key, other.blocks.start).cmp(&(self.entry().key, self.blocks.start))
        })
    }
}

impl PartialOrd for Run {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }

    /// The heap chooses between two runs with this, which then needs no unpredictable branch.
    #[inline]
    fn le(&self, other: &Self) -> bool {
        if self.prefix == other.prefix {
            self.cmp(other).is_le()
        } else {
            self.prefix > other.prefix
        }
    }
}

impl PartialEq for Run {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Run {}
