//! Remembers the results of correlated subqueries, so that each is computed once for each value of
//! its outer columns.
use super::{Execution, memory::Reservation};
use crate::{Result, Value, data::encoding::encode_row, plan::Expr, syntax::tree::SubqueryKind};
use std::{cell::Cell, collections::HashMap};

/// Of further results, only the last of each subquery is remembered. These bytes do not count
/// against the query's limit, because no query needs them.
const MAX_BYTES: usize = 2 << 20;
const ENTRY_BYTES: usize = 96;

/// The index of a subquery, and the exact bytes of its outer columns.
type Key = (usize, Vec<u8>);

pub(super) struct Memo {
    results: HashMap<Key, Value, foldhash::fast::RandomState>,
    bytes: usize,
    /// By the index of the subquery.
    overflows: Vec<Overflow>,
}

#[derive(Default)]
struct Overflow {
    /// The last run, if its result did not fit. This does count against the query's limit.
    last: Option<(Key, Value, Reservation)>,
    /// The work that sorted outer rows might have saved.
    avoidable_steps: Cell<u64>,
}

impl Memo {
    pub(super) fn new(query_count: usize) -> Self {
        Self {
            results: HashMap::default(),
            bytes: 0,
            overflows: (0..query_count).map(|_| Overflow::default()).collect(),
        }
    }

    pub(super) fn avoidable_steps(&self, query: usize) -> u64 {
        self.overflows[query].avoidable_steps.get()
    }

    pub(super) fn count_avoidable(&self, query: usize, steps: u64) {
        self.overflows[query]
            .avoidable_steps
            .update(|sum| sum + steps);
    }

    fn get(&self, key: &Key) -> Option<&Value> {
        match &self.overflows[key.0].last {
            Some((last_key, value, _)) if last_key == key => Some(value),
            _ => self.results.get(key),
        }
    }
}

impl Execution {
    /// Runs a subquery that is not volatile, unless it has run for the same outer columns.
    pub(super) fn memoized(
        &mut self,
        kind: SubqueryKind,
        index: usize,
        outer: &[Expr],
    ) -> Result<Value> {
        let mut key = (index, Vec::new());
        encode_row(&self.evaluate_all(outer)?, &mut key.1);
        self.session.steps(key.1.len() / ENTRY_BYTES)?;
        if let Some(known) = self.memo.get(&key) {
            return Ok(known.clone());
        }

        // A first run also builds hash tables, which no order avoids.
        let has_overflowed = self.memo.overflows[index].last.take().is_some();
        self.large_sets.remove(&index);
        let earlier_steps = self.session.step_count();
        let value = self.subquery(kind, index)?;
        if has_overflowed {
            self.memo
                .count_avoidable(index, self.session.step_count() - earlier_steps);
        }

        // A large set lasts only until the next run.
        let bytes = ENTRY_BYTES + key.1.len() + value.heap_bytes();
        if self.memo.bytes + bytes <= MAX_BYTES && !self.large_sets.contains_key(&index) {
            self.memo.bytes += bytes;
            self.memo.results.insert(key, value.clone());
        } else if bytes <= self.session.memory.free_bytes() / 2 {
            let mut memory = self.reservation();
            memory.grow(bytes)?;
            self.memo.overflows[index].last = Some((key, value.clone(), memory));
        }
        Ok(value)
    }
}
