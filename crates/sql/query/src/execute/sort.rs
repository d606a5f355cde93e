//! Sorts rows. Under a `LIMIT`, only those that can be among the first are kept.
use super::{
    Execution, Rows,
    spill::{Sorted, Sorter, encode_sort_key},
};
use crate::{
    Result, Value,
    plan::{Expr, Plan, Slot},
    syntax::tree::Direction,
};
use std::cmp::Ordering;

impl Execution {
    pub(super) fn sort(
        &mut self,
        plan: &Plan,
        order: &[Direction],
        limit: Option<usize>,
    ) -> Result<Rows> {
        let mut input = match limit.and_then(|limit| self.newest_rows(plan, order, limit)) {
            Some(newest) => newest,
            None => self.open(&plan.inputs[0], None)?,
        };
        if let Some(limit) = limit.filter(|_| plan.sorted_keys > 0) {
            input = first_with_ties(input, plan.exprs[..plan.sorted_keys].to_vec(), limit);
        }
        self.sort_rows(&mut input, &plan.live, &plan.exprs, order, limit)
    }

    /// Reads the rest of an input, and returns its `live` slots in the order of `keys`.
    pub(super) fn sort_rows(
        &mut self,
        input: &mut Rows,
        live: &[Slot],
        keys: &[Expr],
        order: &[Direction],
        limit: Option<usize>,
    ) -> Result<Rows> {
        let mut sorter = Sorter::with_limit(&self.session.memory, limit.unwrap_or(usize::MAX));
        let mut values = Vec::new();
        let mut key = Vec::new();

        while self.next_or_close(input)? {
            self.evaluate_into(keys, &mut values)?;
            key.clear();
            encode_sort_key(&values, order, &mut key);
            if sorter.wants(&key) {
                values.clear();
                self.append_slots(live, &mut values);
                sorter.push(&key, &values)?;
            }
        }
        Ok(sorted_rows(sorter.finish(&self.session)?, live.to_vec()))
    }
}

/// Ends an input that is sorted by some keys after `limit` rows and those that tie with the last.
fn first_with_ties(mut input: Rows, keys: Vec<Expr>, limit: usize) -> Rows {
    let mut count = 0;
    let mut last_keys = Vec::new();
    Box::new(move |run| {
        if !input(run)? {
            return Ok(false);
        }

        count += 1;
        if count == limit {
            last_keys = run.evaluate_all(&keys)?;
        }
        Ok(count <= limit || run.evaluate_all(&keys)? == last_keys)
    })
}

/// Writes the first values of each row to these slots.
pub(super) fn sorted_rows(mut sorted: Sorted, slots: Vec<Slot>) -> Rows {
    Box::new(move |run| match sorted.next_row()? {
        Some(row) => run.write(&slots, &row).map(|()| true),
        None => Ok(false),
    })
}

/// Compares the first values of two rows, one for each direction.
pub(super) fn compare_keys(left: &[Value], right: &[Value], order: &[Direction]) -> Ordering {
    for ((left, right), direction) in left.iter().zip(right).zip(order) {
        // Values put NULL last. Only `NULLS FIRST` changes that, whatever the direction is.
        let is_reversed = if left.is_null() || right.is_null() {
            direction.nulls_first
        } else {
            direction.is_descending
        };
        match left.cmp(right) {
            Ordering::Equal => {}
            ordering if is_reversed => return ordering.reverse(),
            ordering => return ordering,
        }
    }
    Ordering::Equal
}
