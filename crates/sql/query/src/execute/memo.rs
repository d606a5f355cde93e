//! Remembers the results of correlated subqueries, so that each is computed once for each value of
//! its outer columns.
use super::Execution;
use crate::{Result, Value, data::encoding::encode_row, plan::Expr, syntax::tree::SubqueryKind};
use std::collections::HashMap;

/// Further results are not remembered. These bytes do not count against the query's limit, because
/// no query needs them.
const MAX_BYTES: usize = 2 << 20;
const ENTRY_BYTES: usize = 96;

#[derive(Default)]
pub(super) struct Memo {
    /// By the index of the subquery and the exact bytes of its outer columns.
    results: HashMap<(usize, Vec<u8>), Value, foldhash::fast::RandomState>,
    bytes: usize,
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
        if let Some(known) = self.memo.results.get(&key) {
            return Ok(known.clone());
        }

        let value = self.subquery(kind, index)?;
        let bytes = self.memo.bytes + ENTRY_BYTES + key.1.len() + value.heap_bytes();
        if bytes <= MAX_BYTES {
            self.memo.bytes = bytes;
            self.memo.results.insert(key, value.clone());
        }
        Ok(value)
    }
}
