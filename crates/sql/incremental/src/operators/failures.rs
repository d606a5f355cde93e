//! Counts the rows that fail with each error, and reports the counts that an epoch has changed.
use super::{Context, Operator};
use crate::{
    change::{Change, decode_fields},
    host::{Output, Progress, Result, State},
    pending::Pending,
    table::{Table, split_row, with_row},
};

pub(super) struct Failures {
    counts: Table,
    changes: Pending,
}

impl Failures {
    pub(super) fn open(state: &mut dyn State) -> Result<Self> {
        let [_paused_work, counts, changes] = Table::of(Table::TASK);
        Ok(Self {
            counts,
            changes: Pending::open(changes, state)?,
        })
    }
}

impl Operator for Failures {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let key = with_row(self.changes.table().prefix().to_vec(), &change.row);
        self.changes.add(key, change.weight, context.state)?;
        Ok(Progress::Done)
    }

    fn end_epoch(&mut self, _: i64, context: &mut Context<'_>) -> Result<Progress> {
        while let Some((key, weight)) = self.changes.pop(context.state)? {
            let [code, message] = decode_fields(split_row(&key)?.1)?;
            context.sink.emit(Output::Failure {
                code: code.as_str().to_owned(),
                message: message.as_str().to_owned(),
                count: context.state.add(&self.counts.adopt(&key), weight)?,
            })?;

            context.work_bytes += key.len();
            if context.is_full() {
                return Ok(Progress::Paused);
            }
        }
        Ok(Progress::Done)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.changes.save(state)
    }
}
