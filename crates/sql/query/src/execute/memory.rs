//! The memory limit of a query, and the containers that count against it.
use crate::{Environment, Options, Result, Type, Value, data::row_bytes, error::error, plan::Expr};
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

/// The maximum size of one value, whatever the limit is.
const MAX_VALUE_BYTES: usize = 1 << 29;
/// The cost of an entry of a hash table that may be half empty, and of what the caller keeps for it.
const ENTRY_BYTES: usize = 96;
/// Smaller changes are not reported to the environment.
const REPORTED_CHANGE_BYTES: usize = 1 << 20;

pub(crate) struct Memory {
    environment: Arc<dyn Environment>,
    reported: AtomicUsize,
    used: AtomicUsize,
    limit: usize,
    setting: &'static str,
}

impl Memory {
    pub(crate) fn new(environment: Arc<dyn Environment>, options: &Options) -> Self {
        Self {
            environment,
            reported: AtomicUsize::new(0),
            used: AtomicUsize::new(0),
            limit: options.max_memory_bytes,
            setting: options.memory_setting,
        }
    }

    /// Fails unless there is room for this many more bytes.
    pub(crate) fn check(&self, bytes: usize) -> Result<()> {
        let Self { limit, setting, .. } = self;
        let total = self.used.load(Relaxed).saturating_add(bytes);
        if total > *limit {
            return Err(error!(
                OUT_OF_MEMORY,
                "the query needs more than {limit} bytes of memory ({setting})"
            )
            .with_hint(format!("Select fewer rows or columns, or raise {setting}.")));
        }

        if bytes > MAX_VALUE_BYTES {
            return Err(error!(
                PROGRAM_LIMIT_EXCEEDED,
                "a value has more than {MAX_VALUE_BYTES} bytes"
            ));
        }

        if total.abs_diff(self.reported.load(Relaxed)) >= REPORTED_CHANGE_BYTES {
            self.environment.reserve_memory(total)?;
            self.reported.store(total, Relaxed);
        }
        Ok(())
    }
}

/// Bytes that count as used until this is dropped.
pub(super) struct Reservation {
    memory: Arc<Memory>,
    bytes: usize,
}

impl Reservation {
    pub(super) fn new(memory: &Arc<Memory>) -> Self {
        Self {
            memory: Arc::clone(memory),
            bytes: 0,
        }
    }

    pub(super) fn grow(&mut self, bytes: usize) -> Result<()> {
        if bytes > 0 {
            self.memory.check(bytes)?;
            self.memory.used.fetch_add(bytes, Relaxed);
            self.bytes += bytes;
        }
        Ok(())
    }

    pub(super) fn grow_to(&mut self, bytes: usize) -> Result<()> {
        self.grow(bytes.saturating_sub(self.bytes))
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory.used.fetch_sub(self.bytes, Relaxed);
    }
}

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
        // Callers keep positions of rows.
        self.memory.grow(row_bytes(row) + 2 * size_of::<usize>())?;
        if self.values.capacity() - self.values.len() < row.len() {
            // Spare capacity is not counted, so there is little of it.
            self.values
                .reserve_exact(8 * row.len() + self.values.len() / 4);
        }
        self.values.extend(row.iter().map(Value::detached));
        (self.width, self.count) = (row.len(), self.count + 1);
        Ok(())
    }

    pub(super) fn count(&self) -> usize {
        self.count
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

    pub(super) fn get(&self, key: &[Value]) -> Option<usize> {
        if key.is_empty() {
            return self.numbers.len().checked_sub(1);
        }
        if !self.padded.is_empty() {
            return self.numbers.get(&self.trimmed(key)).copied();
        }
        self.numbers.get(key).copied()
    }

    fn trimmed(&self, key: &[Value]) -> Box<[Value]> {
        let mut copy: Box<[Value]> = key.iter().map(Value::detached).collect();
        for position in &self.padded {
            if let Value::Text(text) = &key[*position] {
                copy[*position] = text.trim_end_matches(' ').into();
            }
        }
        copy
    }

    /// Returns the number of a key, and whether the key is new.
    pub(super) fn insert(&mut self, key: &[Value]) -> Result<(usize, bool)> {
        if let Some(number) = self.get(key) {
            return Ok((number, false));
        }
        self.memory.grow(row_bytes(key) + ENTRY_BYTES)?;
        if !self.padded.is_empty() {
            self.memory.grow(row_bytes(key))?;
            self.originals
                .push(key.iter().map(Value::detached).collect());
        }
        self.numbers.insert(self.trimmed(key), self.numbers.len());
        Ok((self.numbers.len() - 1, true))
    }

    /// Moves the keys out, in the order of their numbers. They still count until the table is dropped.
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
