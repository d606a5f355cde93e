//! Set operations and common tables.
use super::{
    Execution, Rows,
    buffers::{KeyTable, RowBuffer},
    no_rows,
    spill::{Sorted, Sorter},
};
use crate::{
    Result, Value,
    plan::{Plan, Step},
};
use std::sync::Arc;

/// The right rows of `INTERSECT` or `EXCEPT`.
struct Partners {
    keys: KeyTable,
    /// The unused rows of each key, by the key's number.
    counts: Vec<usize>,
    /// An empty row for each right row whose key is not in `keys`.
    overflow: Option<Box<Sorter>>,
}

impl Execution {
    /// Returns the rows of the first input, and then those of the second.
    pub(super) fn append(&mut self, plan: &Plan, limit: Option<usize>) -> Result<Rows> {
        let mut input = self.open(&plan.inputs[0], limit)?;
        let mut second = Some(Arc::clone(&plan.inputs[1]));
        Ok(Box::new(move |run| {
            while !input(run)? {
                let Some(second) = second.take() else {
                    return Ok(false);
                };
                input = run.open(&second, limit)?;
            }
            Ok(true)
        }))
    }

    /// Pairs each left row with an equal right row that is still unused. `INTERSECT` returns the
    /// left rows that find one, and `EXCEPT` the others.
    pub(super) fn intersect_or_except(&mut self, plan: Arc<Plan>) -> Result<Rows> {
        let Partners {
            mut keys,
            mut counts,
            mut overflow,
        } = self.read_partners(&plan)?;
        let mut left = self.open(&plan.inputs[0], None)?;
        let mut rest = no_rows();
        let mut key = Vec::new();
        let mut encoded = Vec::new();

        Ok(Box::new(move |run| {
            while run.next_or_close(&mut left)? {
                run.evaluate_into(&plan.exprs, &mut key)?;
                let has_partner = match (keys.get(&key), &mut overflow) {
                    (Some(number), _) => take_one(&mut counts[number]),
                    (None, None) => false,
                    (None, Some(sorter)) => {
                        encoded.clear();
                        keys.encode(&key, &mut encoded);
                        // The extra value tells it from a right row, even if no column is live.
                        let mut row = run.read(&plan.live);
                        row.push(Value::Null);
                        sorter.push(&encoded, &row)?;
                        continue;
                    }
                };
                if has_partner == matches!(plan.step, Step::Intersect) {
                    return Ok(true);
                }
            }

            if let Some(sorter) = overflow.take() {
                keys.clear();
                rest = pair_sorted(Arc::clone(&plan), sorter.finish(&run.session)?);
            }
            rest(run)
        }))
    }

    fn read_partners(&mut self, plan: &Plan) -> Result<Partners> {
        let mut keys = KeyTable::new(&plan.exprs, self.reservation());
        let mut counts = Vec::<usize>::new();
        let mut overflow = None;
        let mut key = Vec::new();
        let mut encoded = Vec::new();

        let mut right = self.open(&plan.inputs[1], None)?;
        while right(self)? {
            self.evaluate_into(&plan.exprs, &mut key)?;
            if let Some(number) = keys.get(&key) {
                counts[number] += 1;
            } else if let Some(sorter) = self.overflow(&mut overflow, keys.bytes()) {
                encoded.clear();
                keys.encode(&key, &mut encoded);
                sorter.push(&encoded, &[])?;
            } else {
                keys.insert(&key)?;
                counts.push(1);
            }
        }
        Ok(Partners {
            keys,
            counts,
            overflow,
        })
    }

    /// Runs a query of `WITH`, and copies its rows to the slots of this reference.
    pub(super) fn common_table(&mut self, plan: Arc<Plan>, index: usize) -> Result<Rows> {
        let mut input = self.open(&Arc::clone(&self.program.queries[index].plan), None)?;
        Ok(Box::new(move |run| {
            if !input(run)? {
                return Ok(false);
            }
            run.write(&plan.slots, &run.read(&run.program.queries[index].outputs))?;
            Ok(true)
        }))
    }

    /// Runs `WITH RECURSIVE` in rounds. The first input is the first round. Each further round runs
    /// the second input on the rows of the round before, until one adds no rows.
    pub(super) fn recursive(&mut self, plan: Arc<Plan>, keeps_duplicates: bool) -> Result<Rows> {
        let mut input = self.open(&plan.inputs[0], None)?;
        let mut seen = KeyTable::new(&plan.exprs, self.reservation());
        let mut round = RowBuffer::new(self.reservation());
        // Keeps the memory of the work table reserved while the next round reads it.
        let mut previous = RowBuffer::new(self.reservation());

        Ok(Box::new(move |run| {
            loop {
                while input(run)? {
                    let row = run.evaluate_all(&plan.exprs)?;
                    if keeps_duplicates || seen.insert(&row)?.is_new {
                        round.push(&row)?;
                        return Ok(true);
                    }
                }
                if round.count() == 0 {
                    return Ok(false);
                }

                std::mem::swap(&mut previous, &mut round);
                round = RowBuffer::new(run.reservation());
                run.slots[plan.slots[0]] = previous.take_array();
                input = run.open(&plan.inputs[1], None)?;
            }
        }))
    }

    /// Returns the rows of the previous round, whose values are in one flat array.
    pub(super) fn work_table(&mut self, plan: Arc<Plan>) -> Result<Rows> {
        let values = self.evaluate(&plan.exprs[0])?;
        let mut starts = (0..values.items().len()).step_by(plan.slots.len().max(1));
        Ok(Box::new(move |run| {
            let Some(start) = starts.next() else {
                return Ok(false);
            };
            run.write(&plan.slots, &values.items()[start..])?;
            Ok(true)
        }))
    }
}

/// Pairs the rows that did not fit into memory. The sort is stable, so the right rows of a key come
/// before its left rows.
fn pair_sorted(plan: Arc<Plan>, mut sorted: Sorted) -> Rows {
    let mut key = Vec::new();
    let mut partners = 0;
    Box::new(move |run| {
        loop {
            if sorted.key() != Some(key.as_slice()) {
                sorted.copy_key(&mut key);
                partners = 0;
            }
            let Some(row) = sorted.next_row()? else {
                return Ok(false);
            };

            run.write(&plan.live, &row)?;
            if row.is_empty() {
                partners += 1;
            } else if take_one(&mut partners) == matches!(plan.step, Step::Intersect) {
                return Ok(true);
            }
        }
    })
}

/// Lowers a count, or returns `false` if it is zero.
fn take_one(count: &mut usize) -> bool {
    let has_one = *count > 0;
    *count -= usize::from(has_one);
    has_one
}
