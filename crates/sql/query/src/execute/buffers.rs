//! The containers in which steps keep rows and keys. Their content counts against the memory limit.
use super::memory::Reservation;
use crate::{
    Result, Type, Value,
    data::{ordered_key::encode_key, row_bytes},
    plan::Expr,
};
use std::collections::HashMap;

/// The cost of an entry of a hash table that may be half empty, and of what the caller keeps for
/// it.
const ENTRY_BYTES: usize = 96;

/// Rows of equal width.
pub(super) struct RowBuffer {
    values: Vec<Value>,
    width: usize,
    count: usize,
    memory: Reservation,
}

impl RowBuffer {
    pub(super) fn new(memory: Reservation) -> Self {
        Self {
            values: Vec::new(),
            width: 0,
            count: 0,
            memory,
        }
    }

    pub(super) fn push(&mut self, row: &[Value]) -> Result<()> {
        // The two words are for what callers keep per row, such as its link in a hash table.
        self.memory.grow(row_bytes(row) + 2 * size_of::<usize>())?;

        if self.values.capacity() - self.values.len() < row.len() {
            // Spare capacity is not counted, so there is little of it.
            self.values
                .reserve_exact(8 * row.len() + self.values.len() / 4);
        }
        self.values.extend(row.iter().map(Value::detached));
        self.width = row.len();
        self.count += 1;
        Ok(())
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory.bytes()
    }

    pub(super) fn row(&self, index: usize) -> &[Value] {
        &self.values[index * self.width..][..self.width]
    }

    /// Moves all values into one array. They still count until the buffer is dropped.
    pub(super) fn take_array(&mut self) -> Value {
        self.count = 0;
        Value::array(std::mem::take(&mut self.values))
    }
}

/// The result of [`KeyTable::insert`].
pub(super) struct KeyEntry {
    pub number: usize,
    pub is_new: bool,
}

/// Numbers distinct keys in the order of their arrival.
pub(super) struct KeyTable {
    numbers: HashMap<Box<[Value]>, usize, foldhash::fast::RandomState>,
    /// The positions of the type `char(n)`. In `numbers` they have no padding.
    padded: Vec<usize>,
    /// The keys as they first came, if there are such positions.
    originals: Vec<Box<[Value]>>,
    memory: Reservation,
}

impl KeyTable {
    /// Returns a table for keys that begin with the values of these expressions.
    pub(super) fn new(exprs: &[Expr], memory: Reservation) -> Self {
        let padded = (0..exprs.len())
            .filter(|position| exprs[*position].kind == Type::Bpchar)
            .collect();
        Self {
            numbers: HashMap::default(),
            padded,
            originals: Vec::new(),
            memory,
        }
    }

    /// Returns the number of a key, if the table has it.
    pub(super) fn get(&self, key: &[Value]) -> Option<usize> {
        // An aggregation without `GROUP BY` has only the empty key, and needs no hashing.
        if key.is_empty() {
            return self.numbers.len().checked_sub(1);
        }
        if !self.padded.is_empty() {
            return self.numbers.get(&self.trimmed(key)).copied();
        }
        self.numbers.get(key).copied()
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory.bytes()
    }

    /// Appends bytes that are the same for all keys that this table takes for equal.
    pub(super) fn encode(&self, key: &[Value], out: &mut Vec<u8>) {
        if self.padded.is_empty() {
            encode_key(key, out);
        } else {
            encode_key(&self.trimmed(key), out);
        }
    }

    /// Removes all keys, and frees their memory.
    pub(super) fn clear(&mut self) {
        self.numbers = HashMap::default();
        self.originals = Vec::new();
        self.memory.release();
    }

    /// Returns a copy of a key without the padding of `char(n)`, which does not count in
    /// comparisons.
    fn trimmed(&self, key: &[Value]) -> Box<[Value]> {
        let mut copy: Box<[Value]> = key.iter().map(Value::detached).collect();
        for position in &self.padded {
            if let Value::Text(text) = &key[*position] {
                copy[*position] = text.trim_end_matches(' ').into();
            }
        }
        copy
    }

    /// Adds a key unless the table has it.
    pub(super) fn insert(&mut self, key: &[Value]) -> Result<KeyEntry> {
        if let Some(number) = self.get(key) {
            return Ok(KeyEntry {
                number,
                is_new: false,
            });
        }

        self.memory.grow(row_bytes(key) + ENTRY_BYTES)?;
        if !self.padded.is_empty() {
            self.memory.grow(row_bytes(key))?;
            self.originals
                .push(key.iter().map(Value::detached).collect());
        }

        let number = self.numbers.len();
        self.numbers.insert(self.trimmed(key), number);
        Ok(KeyEntry {
            number,
            is_new: true,
        })
    }

    /// Moves the keys out, in the order of their numbers. They still count until the table is
    /// dropped.
    pub(super) fn take_keys(&mut self) -> Vec<Box<[Value]>> {
        if !self.padded.is_empty() {
            self.numbers.clear();
            return std::mem::take(&mut self.originals);
        }

        let mut keys = vec![Box::default(); self.numbers.len()];
        for (key, number) in std::mem::take(&mut self.numbers) {
            keys[number] = key;
        }
        keys
    }
}
