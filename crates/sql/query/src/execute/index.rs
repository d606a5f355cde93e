//! The hash tables that joins and correlated subqueries probe.
use super::{
    Execution, Rows,
    buffers::{KeyTable, RowBuffer},
};
use crate::{
    Result, Value,
    plan::{Plan, Step},
};
use std::sync::Arc;

/// The buffered rows of a [`Step::Index`]. Rows with equal keys form a linked list, in input order.
pub(super) struct Index {
    /// The values of the outer columns for which it was built.
    outer: Vec<Value>,
    pub rows: RowBuffer,
    keys: KeyTable,
    /// The list of each key, by the key's number.
    chains: Vec<Chain>,
    /// For each row, the next with the same key.
    pub next: Vec<Option<usize>>,
}

struct Chain {
    first_row: usize,
    last_row: usize,
}

impl Index {
    fn insert(&mut self, key: &[Value], values: &[Value]) -> Result<()> {
        let row = self.rows.count();
        self.rows.push(values)?;
        self.next.push(None);

        let entry = self.keys.insert(key)?;
        if entry.is_new {
            self.chains.push(Chain {
                first_row: row,
                last_row: row,
            });
        } else {
            let chain = &mut self.chains[entry.number];
            self.next[chain.last_row] = Some(row);
            chain.last_row = row;
        }
        Ok(())
    }
}

impl Execution {
    /// Returns the rows of an index that match the current outer row.
    pub(super) fn lookup(&mut self, plan: Arc<Plan>) -> Result<Rows> {
        let index = self.index(&plan)?;
        let mut next = self.first_match(&plan, &index)?;
        Ok(Box::new(move |run| {
            let Some(row) = next else { return Ok(false) };
            next = index.next[row];
            run.write(&plan.live, index.rows.row(row))?;
            Ok(true)
        }))
    }

    pub(super) fn first_match(&mut self, plan: &Plan, index: &Index) -> Result<Option<usize>> {
        let (_, probes) = plan.index_keys();
        let key = self.evaluate_all(probes)?;

        // NULL equals nothing in a join, although it equals NULL in the hash table.
        if key.iter().any(Value::is_null) {
            return Ok(None);
        }
        Ok(index
            .keys
            .get(&key)
            .map(|number| index.chains[number].first_row))
    }

    /// Returns the hash table of a step, and builds it if necessary.
    pub(super) fn index(&mut self, plan: &Plan) -> Result<Arc<Index>> {
        let Step::Index { id, outer } = &plan.step else {
            unreachable!("the planner puts an index here")
        };

        // If the input reads outer columns, the table is valid only while they keep their values.
        let is_current = |index: &Arc<Index>| {
            outer
                .iter()
                .zip(&index.outer)
                .all(|(slot, value)| value.is_identical(&self.slots[*slot]))
        };
        let index = match self.indexes[*id].take().filter(is_current) {
            Some(index) => index,
            None => Arc::new(self.build_index(plan, self.read(outer))?),
        };
        Ok(Arc::clone(self.indexes[*id].insert(index)))
    }

    fn build_index(&mut self, plan: &Plan, outer: Vec<Value>) -> Result<Index> {
        let (exprs, _) = plan.index_keys();
        let rows = RowBuffer::new(self.reservation());
        let keys = KeyTable::new(exprs, self.reservation());
        let mut index = Index {
            outer,
            rows,
            keys,
            chains: Vec::new(),
            next: Vec::new(),
        };

        let mut input = self.open(&plan.inputs[0], None)?;
        let mut key = Vec::new();
        while input(self)? {
            self.evaluate_into(exprs, &mut key)?;
            index.insert(&key, &self.read(&plan.live))?;
        }
        Ok(index)
    }
}
