//! Passes the first event of each key, and stores only that key.
use super::{Context, Operator};
use crate::{
    change::Change,
    host::{Progress, Result},
    table::Table,
};

pub(super) struct FirstRow {
    key_columns: Vec<usize>,
    seen: Table,
}

impl FirstRow {
    pub(super) fn new(number: usize, key_columns: Vec<usize>) -> Self {
        let [seen] = Table::of(number);
        Self { key_columns, seen }
    }
}

impl Operator for FirstRow {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let key = self.seen.group(&change.row, &self.key_columns);
        if context.state.count(&key)? == 0 {
            context.state.set_count(&key, 1)?;
            // `Expiring` still needs the row for the timer of its key.
            context.emit(change.row.clone(), 1);
        }
        Ok(Progress::Done)
    }
}
