//! The tables that joins and correlated subqueries probe: hashed in memory, or else sorted.
use super::{
    Execution, Rows,
    buffers::{KeyTable, RowBuffer},
    no_rows,
    spill::{Access, BlockStore, FIND_STEPS, Sorter},
};
use crate::{
    Result, Value,
    plan::{Plan, Step},
};
use std::{borrow::Cow, sync::Arc};

/// The numbered rows of a [`Step::Index`]. Rows with equal keys are found in input order.
pub(super) struct Index {
    /// The values of the outer columns for which it was built.
    outer: Vec<Value>,
    /// It is empty if there are sorted rows.
    hashed: HashedRows,
    sorted: Option<BlockStore>,
}

/// Rows with equal keys form a linked list.
struct HashedRows {
    rows: RowBuffer,
    keys: KeyTable,
    /// The list of each key, by the key's number.
    chains: Vec<Chain>,
    /// For each row, the next with the same key.
    next: Vec<Option<usize>>,
}

struct Chain {
    first_row: usize,
    last_row: usize,
}

impl Index {
    pub(super) fn is_sorted(&self) -> bool {
        self.sorted.is_some()
    }

    pub(super) fn count(&self) -> usize {
        self.sorted
            .as_ref()
            .map_or(self.hashed.rows.count(), BlockStore::count)
    }

    #[inline]
    pub(super) fn row(&self, row: usize) -> Result<Cow<'_, [Value]>> {
        match &self.sorted {
            Some(store) => store.with_entry(row, |entry| entry.values().map(Cow::Owned)),
            None => Ok(Cow::Borrowed(self.hashed.rows.row(row))),
        }
    }

    /// Returns the next row with the same key.
    #[inline]
    pub(super) fn next(&self, row: usize) -> Result<Option<usize>> {
        let Some(store) = &self.sorted else {
            return Ok(self.hashed.next[row]);
        };
        let has_next = store.with_entry(row, |entry| store.has_key(row + 1, entry.key))?;
        Ok(has_next.then_some(row + 1))
    }

    fn first(&self, key: &[Value]) -> Result<Option<usize>> {
        let HashedRows { keys, chains, .. } = &self.hashed;
        let Some(store) = &self.sorted else {
            return Ok(keys.get(key).map(|number| chains[number].first_row));
        };
        let mut encoded = Vec::new();
        keys.encode(key, &mut encoded);
        store.find(&encoded)
    }
}

impl HashedRows {
    fn new(plan: &Plan, run: &Execution) -> Self {
        Self {
            rows: RowBuffer::new(run.reservation()),
            keys: KeyTable::new(plan.index_keys().0, run.reservation()),
            chains: Vec::new(),
            next: Vec::new(),
        }
    }

    fn move_to(self, sorter: &mut Sorter, run: &Execution) -> Result<()> {
        let mut encoded = Vec::new();
        for (number, chain) in self.chains.iter().enumerate() {
            encoded.clear();
            self.keys.encode(self.keys.key(number), &mut encoded);
            for row in std::iter::successors(Some(chain.first_row), |row| self.next[*row]) {
                run.session.step()?;
                sorter.push(&encoded, self.rows.row(row))?;
            }
        }
        Ok(())
    }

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
    pub(super) fn lookup(&mut self, plan: &Arc<Plan>) -> Result<Rows> {
        if let (Step::Index { id, .. }, [_, by_index]) = (&plan.step, plan.inputs.as_slice())
            && self.indexes[*id].is_none()
            && self.prefers_lookup(by_index)?
        {
            return self.open(by_index, None);
        }

        let index = self.index(plan)?;
        let mut next = self.first_match(plan, &index)?;
        if next.is_none() {
            return Ok(no_rows());
        }

        let plan = Arc::clone(plan);
        Ok(Box::new(move |run| {
            let Some(row) = next else { return Ok(false) };
            next = index.next(row)?;
            run.write(&plan.live, &index.row(row)?)?;
            Ok(true)
        }))
    }

    pub(super) fn first_match(&mut self, plan: &Plan, index: &Index) -> Result<Option<usize>> {
        let (_, probes) = plan.index_keys();
        let mut computed_key = Vec::new();
        if self.stored_list(probes).is_none() {
            self.evaluate_into(probes, &mut computed_key)?;
        }
        let key = self.stored_list(probes).unwrap_or(&computed_key);

        // NULL equals nothing in a join, although it equals NULL in the hash table.
        if key.iter().any(Value::is_null) {
            return Ok(None);
        }
        if index.is_sorted() {
            self.session.steps(FIND_STEPS)?;
        }
        index.first(key)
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
        let mut input = self.open(&plan.inputs[0], None)?;
        let mut hashed = HashedRows::new(plan, self);
        let mut key = Vec::new();

        while !self.should_spill(hashed.rows.bytes() + hashed.keys.bytes()) {
            if !input(self)? {
                return Ok(Index {
                    outer,
                    hashed,
                    sorted: None,
                });
            }
            self.evaluate_into(exprs, &mut key)?;
            hashed.insert(&key, &self.read(&plan.live))?;
        }

        let mut sorter = Sorter::new(&self.session.memory);
        hashed.move_to(&mut sorter, self)?;
        let hashed = HashedRows::new(plan, self);
        let mut encoded = Vec::new();
        while self.next_or_close(&mut input)? {
            self.evaluate_into(exprs, &mut key)?;
            encoded.clear();
            hashed.keys.encode(&key, &mut encoded);
            sorter.push(&encoded, &self.read(&plan.live))?;
        }

        let mut store = BlockStore::new(&self.session.memory, Access::ByKey);
        sorter
            .finish(&self.session)?
            .write_to(&mut store, &self.session)?;
        Ok(Index {
            outer,
            hashed,
            sorted: Some(store),
        })
    }
}
