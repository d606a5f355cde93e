//! The containers in which steps keep rows and keys. Their content counts against the memory limit.
use super::memory::Reservation;
use crate::{
    Result, Type, Value,
    data::{ordered_key::encode_key, row_bytes},
    plan::Expr,
};
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use std::{
    borrow::Cow,
    hash::BuildHasher,
    mem::{replace, take},
};

/// The cost of an entry of a hash table that may be half empty.
const ENTRY_BYTES: usize = 40;
const PAGE_ROWS: usize = 256;

/// Rows of equal width. They lie in pages, so a large buffer grows without being copied.
pub(super) struct RowBuffer {
    full_pages: Vec<Vec<Value>>,
    last_page: Vec<Value>,
    width: usize,
    count: usize,
    memory: Reservation,
}

impl RowBuffer {
    pub(super) fn new(memory: Reservation) -> Self {
        Self {
            full_pages: Vec::new(),
            last_page: Vec::new(),
            width: 0,
            count: 0,
            memory,
        }
    }

    pub(super) fn push(&mut self, row: &[Value]) -> Result<()> {
        // The two words are for what callers keep per row, such as its link in a hash table.
        self.memory.grow(row_bytes(row) + 2 * size_of::<usize>())?;

        self.last_page.extend(row.iter().map(Value::detached));
        self.width = row.len();
        self.count += 1;

        if self.count.is_multiple_of(PAGE_ROWS) {
            let empty = Vec::with_capacity(PAGE_ROWS * self.width);
            self.full_pages.push(replace(&mut self.last_page, empty));
        }
        Ok(())
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory.bytes()
    }

    pub(super) fn row(&self, index: usize) -> &[Value] {
        let page = self
            .full_pages
            .get(index / PAGE_ROWS)
            .unwrap_or(&self.last_page);
        &page[index % PAGE_ROWS * self.width..][..self.width]
    }

    /// Moves all values into one array. They still count until the buffer is dropped.
    pub(super) fn take_array(&mut self) -> Value {
        let mut values = Vec::with_capacity(take(&mut self.count) * self.width);
        values.extend(take(&mut self.full_pages).into_iter().flatten());
        values.append(&mut self.last_page);
        Value::array(values)
    }

    /// Removes all rows, and frees their memory.
    fn clear(&mut self) {
        self.full_pages = Vec::new();
        self.last_page = Vec::new();
        self.count = 0;
        self.memory.release();
    }
}

/// The result of [`KeyTable::insert`].
pub(super) struct KeyEntry {
    pub number: usize,
    pub is_new: bool,
}

/// Numbers distinct keys in the order of their arrival.
pub(super) struct KeyTable {
    /// The hash and the number of each key.
    numbers: HashTable<(u64, usize)>,
    hasher: RandomState,
    /// The keys as they first came, by their numbers.
    keys: RowBuffer,
    /// The positions of the type `char(n)`.
    padded: Vec<usize>,
}

impl KeyTable {
    /// Returns a table for keys that begin with the values of these expressions.
    pub(super) fn new(exprs: &[Expr], memory: Reservation) -> Self {
        let padded = (0..exprs.len())
            .filter(|position| exprs[*position].kind == Type::Bpchar)
            .collect();
        Self {
            numbers: HashTable::new(),
            hasher: RandomState::default(),
            keys: RowBuffer::new(memory),
            padded,
        }
    }

    /// Returns the number of a key, if the table has it.
    pub(super) fn get(&self, key: &[Value]) -> Option<usize> {
        // An aggregation without `GROUP BY` has only the empty key, and needs no hashing.
        if key.is_empty() {
            return self.numbers.len().checked_sub(1);
        }
        let trimmed = self.trimmed(key);
        self.find(self.hasher.hash_one(&*trimmed), &trimmed)
    }

    /// Adds a key unless the table has it.
    pub(super) fn insert(&mut self, key: &[Value]) -> Result<KeyEntry> {
        let trimmed = self.trimmed(key);
        let hash = self.hasher.hash_one(&*trimmed);
        if let Some(number) = self.find(hash, &trimmed) {
            return Ok(KeyEntry {
                number,
                is_new: false,
            });
        }

        let number = self.count();
        self.keys.memory.grow(ENTRY_BYTES)?;
        self.keys.push(key)?;
        self.numbers
            .insert_unique(hash, (hash, number), |(hash, _)| *hash);
        Ok(KeyEntry {
            number,
            is_new: true,
        })
    }

    pub(super) fn key(&self, number: usize) -> &[Value] {
        self.keys.row(number)
    }

    pub(super) fn count(&self) -> usize {
        self.keys.count()
    }

    pub(super) fn bytes(&self) -> usize {
        self.keys.bytes()
    }

    /// Appends bytes that are the same for all keys that this table takes for equal.
    pub(super) fn encode(&self, key: &[Value], out: &mut Vec<u8>) {
        encode_key(&self.trimmed(key), out);
    }

    /// Removes all keys, and frees their memory.
    pub(super) fn clear(&mut self) {
        self.numbers = HashTable::new();
        self.keys.clear();
    }

    #[inline]
    fn find(&self, hash: u64, trimmed: &[Value]) -> Option<usize> {
        let is_match = |&(known_hash, number): &(u64, usize)| {
            known_hash == hash && *self.trimmed(self.key(number)) == *trimmed
        };
        self.numbers.find(hash, is_match).map(|(_, number)| *number)
    }

    /// Returns a key without the padding of `char(n)`, which does not count in comparisons.
    #[inline]
    fn trimmed<'a>(&self, key: &'a [Value]) -> Cow<'a, [Value]> {
        if self.padded.is_empty() {
            Cow::Borrowed(key)
        } else {
            Cow::Owned(self.trimmed_copy(key))
        }
    }

    #[cold]
    fn trimmed_copy(&self, key: &[Value]) -> Vec<Value> {
        let mut copy = key.to_vec();
        for position in &self.padded {
            if let Value::Text(text) = &key[*position] {
                copy[*position] = text.trim_end_matches(' ').into();
            }
        }
        copy
    }
}
