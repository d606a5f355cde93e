//! Keeps the first row of each key, in the order of the input, on which `DISTINCT ON` relies.
use super::{
    Execution, Rows,
    buffers::KeyTable,
    no_rows,
    sort::sorted_rows,
    spill::{Sorted, Sorter},
};
use crate::{Result, Value, plan::Plan};
use std::sync::Arc;

impl Execution {
    /// Returns a row at once if its key fits into memory, and otherwise at the end of the input.
    pub(super) fn distinct(&mut self, plan: Arc<Plan>) -> Result<Rows> {
        let mut input = self.open(&plan.inputs[0], None)?;
        let mut seen = KeyTable::new(&plan.exprs, self.reservation());
        let mut overflow = None;
        let mut rest = no_rows();
        let mut position = 0;
        let mut key = Vec::new();
        let mut encoded = Vec::new();

        Ok(Box::new(move |run| {
            while run.next_or_close(&mut input)? {
                run.evaluate_into(&plan.exprs, &mut key)?;
                if seen.get(&key).is_some() {
                    continue;
                }
                let Some(sorter) = run.overflow(&mut overflow, seen.bytes()) else {
                    return seen.insert(&key).map(|_| true);
                };

                encoded.clear();
                seen.encode(&key, &mut encoded);
                position += 1;
                let mut row = run.read(&plan.live);
                row.push(Value::Int(position));
                sorter.push(&encoded, &row)?;
            }

            if let Some(sorter) = overflow.take() {
                seen.clear();
                let first_rows = run.first_rows(sorter.finish(&run.session)?)?;
                rest = sorted_rows(first_rows.finish(&run.session)?, plan.live.clone());
            }
            rest(run)
        }))
    }

    /// Takes the first row of each key, to be sorted by the position with which it ends.
    fn first_rows(&self, mut by_key: Sorted) -> Result<Sorter> {
        let mut by_position = Sorter::new(&self.session.memory);
        let mut key = Vec::new();
        while by_key.copy_key(&mut key)
            && let Some(mut row) = by_key.next_row()?
        {
            self.session.step()?;
            let position = row.pop().unwrap_or_default().as_int();
            by_position.push(&position.to_be_bytes(), &row)?;
            by_key.skip_key(&key, &self.session)?;
        }
        Ok(by_position)
    }
}
