//! Joins, and the hash tables that their second inputs and correlated subqueries read.
use super::{
    Execution, Rows,
    memory::{KeyTable, RowBuffer},
    no_rows,
};
use crate::{
    Result, Value,
    plan::{Plan, Step},
    syntax::tree::JoinKind,
};
use std::sync::Arc;

pub(super) struct Index {
    /// The values of the outer columns for which it was built.
    outer: Vec<Value>,
    rows: RowBuffer,
    keys: KeyTable,
    /// For each key, its first row and its last.
    ends: Vec<(usize, usize)>,
    /// For each row, the next with the same key.
    next: Vec<Option<usize>>,
}

impl Execution {
    pub(super) fn join(&mut self, plan: Arc<Plan>, kind: JoinKind) -> Result<Rows> {
        let mut left = self.open(&plan.inputs[0], None)?;
        let mut right = no_rows();
        Ok(Box::new(move |run| {
            if right(run)? {
                return Ok(true);
            }
            right = no_rows();
            while left(run)? {
                let mut matches = run.open(&plan.inputs[1], None)?;
                if matches(run)? {
                    right = matches;
                    return Ok(true);
                }
                if kind == JoinKind::Left {
                    run.write_nulls(&plan.inputs[1].live);
                    return Ok(true);
                }
            }
            Ok(false)
        }))
    }

    /// Marks the rows of the second input that find a partner, and returns the others at the end.
    pub(super) fn right_or_full_join(&mut self, plan: Arc<Plan>, kind: JoinKind) -> Result<Rows> {
        let index = self.index(&plan.inputs[1])?;
        let mut left = Some(self.open(&plan.inputs[0], None)?);
        let mut is_matched = vec![false; index.rows.count()];
        let mut remaining = 0..index.rows.count();
        let mut candidate = None;
        Ok(Box::new(move |run| {
            let right = &plan.inputs[1];
            let mut is_new_row = false;
            while let Some(next_left) = &mut left {
                while let Some(row) = candidate {
                    run.write(&right.live, index.rows.row(row))?;
                    candidate = index.next[row];
                    if run.satisfies(&plan.exprs)? {
                        is_matched[row] = true;
                        return Ok(true);
                    }
                }

                if is_new_row && kind == JoinKind::Full {
                    run.write_nulls(&right.live);
                    return Ok(true);
                }

                is_new_row = next_left(run)?;
                if is_new_row {
                    candidate = run.first_match(right, &index)?;
                } else {
                    left = None;
                }
            }

            let Some(row) = remaining.find(|row| !is_matched[*row]) else {
                return Ok(false);
            };
            run.write_nulls(&plan.inputs[0].live);
            run.write(&right.live, index.rows.row(row)).map(|()| true)
        }))
    }

    pub(super) fn lookup(&mut self, plan: Arc<Plan>) -> Result<Rows> {
        let index = self.index(&plan)?;
        let mut next = self.first_match(&plan, &index)?;
        Ok(Box::new(move |run| {
            let Some(row) = next else { return Ok(false) };
            next = index.next[row];
            run.write(&plan.live, index.rows.row(row)).map(|()| true)
        }))
    }

    fn first_match(&mut self, plan: &Plan, index: &Index) -> Result<Option<usize>> {
        let key = self.evaluate_all(&plan.exprs[plan.exprs.len() / 2..])?;
        Ok(index
            .keys
            .get(&key)
            .filter(|_| !key.iter().any(Value::is_null))
            .map(|number| index.ends[number].0))
    }

    /// Returns the hash table of a step, and builds it if necessary.
    fn index(&mut self, plan: &Plan) -> Result<Arc<Index>> {
        let Step::Index { id, outer } = &plan.step else {
            unreachable!("the planner puts an index here")
        };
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
        let exprs = &plan.exprs[..plan.exprs.len() / 2];
        let rows = RowBuffer::new(self.reservation());
        let keys = KeyTable::new(exprs, self.reservation());
        let mut index = Index {
            outer,
            rows,
            keys,
            ends: Vec::new(),
            next: Vec::new(),
        };

        let mut input = self.open(&plan.inputs[0], None)?;
        let mut key = Vec::new();
        while input(self)? {
            self.evaluate_into(exprs, &mut key)?;
            let row = index.rows.count();
            index.rows.push(&self.read(&plan.live))?;
            index.next.push(None);
            match index.keys.insert(&key)? {
                (_, true) => index.ends.push((row, row)),
                (number, false) => {
                    index.next[std::mem::replace(&mut index.ends[number].1, row)] = Some(row)
                }
            }
        }
        Ok(index)
    }
}
