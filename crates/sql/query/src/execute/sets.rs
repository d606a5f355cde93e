//! `DISTINCT`, set operations, and common tables.
use super::{
    Execution, Rows,
    buffers::{KeyTable, RowBuffer},
};
use crate::{
    Result,
    plan::{Plan, Step},
};
use std::sync::Arc;

impl Execution {
    pub(super) fn distinct(&mut self, plan: Arc<Plan>) -> Result<Rows> {
        let mut seen = KeyTable::new(&plan.exprs, self.reservation());
        let mut key = Vec::new();
        self.keep_rows(&Arc::clone(&plan), move |run| {
            run.evaluate_into(&plan.exprs, &mut key)?;
            Ok(seen.insert(&key)?.is_new)
        })
    }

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
        let mut keys = KeyTable::new(&plan.exprs, self.reservation());
        let mut counts = Vec::<usize>::new();
        let mut key = Vec::new();

        let mut right = self.open(&plan.inputs[1], None)?;
        while right(self)? {
            self.evaluate_into(&plan.exprs, &mut key)?;
            let entry = keys.insert(&key)?;
            if entry.is_new {
                counts.push(0);
            }
            counts[entry.number] += 1;
        }

        self.keep_rows(&Arc::clone(&plan), move |run| {
            run.evaluate_into(&plan.exprs, &mut key)?;
            let partner = keys.get(&key).filter(|number| counts[*number] > 0);
            if let Some(number) = partner {
                counts[number] -= 1;
            }

            Ok(partner.is_some() == matches!(plan.step, Step::Intersect))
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
