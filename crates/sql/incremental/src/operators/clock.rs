//! Keeps one row with a rounded time, and asks for an epoch when that changes.
use super::{Context, Operator};
use crate::{
    change::{Change, decode_fields, encoded},
    host::{Error, Progress, Result, State},
    table::Table,
};
use query::{
    Value, Zone,
    algebra::{ClockBound, Expression},
};

/// It looks at the time again after these 32 days at the latest.
const LOOKAHEAD_MICROS: i64 = 32 * 86_400_000_000;

/// Runs only in the first partition.
pub(super) struct Clock {
    time: ClockBound,
    /// The key under which its reading is stored.
    status: Table,
    /// It is `None` before the first epoch.
    reading: Option<Reading>,
}

struct Reading {
    value: Value,
    due_micros: i64,
}

impl Clock {
    pub(super) fn open(
        number: usize,
        time: &Expression,
        zone: &Zone,
        state: &mut dyn State,
    ) -> Result<Self> {
        let [status] = Table::of(number);
        let mut reading = None;
        if let Some(stored) = state.get(status.prefix())? {
            let [value, due] = decode_fields(&stored)?;
            reading = Some(Reading {
                value,
                due_micros: due.as_int(),
            });
        }

        Ok(Self {
            time: ClockBound::new(time, zone).map_err(Error::Limit)?,
            status,
            reading,
        })
    }
}

impl Operator for Clock {
    fn apply(&mut self, _: &mut Change, _: &mut Context<'_>) -> Result<Progress> {
        unreachable!("the operator has no input")
    }

    fn end_epoch(&mut self, time_micros: i64, context: &mut Context<'_>) -> Result<Progress> {
        if self.next_due().is_some_and(|due| time_micros < due) {
            return Ok(Progress::Done);
        }

        let present = self
            .time
            .range(time_micros..=time_micros, context.evaluator);
        let value = present.map_err(Error::Limit)?.start().clone();
        let previous = self.reading.take().map(|it| it.value);
        if previous.as_ref() != Some(&value) {
            if let Some(previous) = previous {
                context.emit(vec![previous], -1);
            }
            context.emit(vec![value.clone()], 1);
        }

        let coming = time_micros..=time_micros.saturating_add(LOOKAHEAD_MICROS);
        let due_micros = self.time.next_change(coming, context.evaluator);
        let stored = encoded(&[value.clone(), Value::Int(due_micros)]);
        context.state.put(self.status.prefix(), &stored)?;
        self.reading = Some(Reading { value, due_micros });
        Ok(Progress::Done)
    }

    fn next_due(&self) -> Option<i64> {
        self.reading.as_ref().map(|it| it.due_micros)
    }
}
