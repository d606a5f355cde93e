//! Compares each row with a bound that moves: the time, or the only row of a second input.
//!
//! Rows are stored in the order of their values, so the bound is a position among their keys. It
//! moves at the end of an epoch, and a *sweep* then corrects the rows that it has passed. The time
//! never goes back, so a row that it has passed is forgotten.
use super::{Context, Operator};
use crate::{
    change::{Change, bytes_of, decode_fields, encoded},
    host::{Error, Progress, Result, State},
    index::Index,
    table::{Scan, Table, after, after_prefix, count_of, row_of, with_row},
};
use query::{
    Value,
    algebra::{Expression, RowEvaluator, Threshold},
};

const BOUND_PORT: usize = 1;
/// A row that is due later than this, about 140 years from now, starts no epoch.
const HORIZON_MICROS: i64 = 1 << 52;

/// The comparison is true for the keys before this. It is `None` while the bound is NULL.
type Boundary = Option<Vec<u8>>;

pub(super) struct ThresholdOperator {
    threshold: Threshold,
    rows: Table,
    /// The rows of the second input.
    bounds: Index,
    /// The key under which the fields below are stored.
    status: Table,
    boundary: Boundary,
    sweep: Option<Sweep>,
    due_micros: Option<i64>,
}

struct Sweep {
    previous: Boundary,
    /// The rows from here on still have the result for `previous`.
    from: Vec<u8>,
}

impl ThresholdOperator {
    pub(super) fn open(number: usize, threshold: Threshold, state: &mut dyn State) -> Result<Self> {
        let [rows, bounds, status] = Table::of(number);
        let stored = state
            .get(status.prefix())?
            .map(|bytes| decode_fields::<4>(&bytes));
        let [boundary, previous, from, due] = stored.transpose()?.unwrap_or_default();
        Ok(Self {
            threshold,
            rows,
            bounds: Index {
                table: bounds,
                is_unique: true,
            },
            status,
            boundary: bytes_of(&boundary),
            sweep: bytes_of(&from).map(|from| Sweep {
                previous: bytes_of(&previous),
                from,
            }),
            due_micros: (!due.is_null()).then(|| due.as_int()),
        })
    }

    fn encode_status(&self) -> Vec<u8> {
        let field =
            |key: Option<&Vec<u8>>| Value::from(key.map(|key| Value::Bytes(key.as_slice().into())));
        encoded(&[
            field(self.boundary.as_ref()),
            field(
                self.sweep
                    .as_ref()
                    .and_then(|sweep| sweep.previous.as_ref()),
            ),
            field(self.sweep.as_ref().map(|sweep| &sweep.from)),
            self.due_micros.into(),
        ])
    }

    fn boundary_of(&self, bound: Value) -> Boundary {
        let equal = (!bound.is_null()).then(|| self.rows.group(&[bound], &[0]))?;
        Some(if self.threshold.is_inclusive {
            after_prefix(&equal)
        } else {
            equal
        })
    }

    /// Whether the result for a key can never change again.
    fn is_final(&self, key: &[u8]) -> bool {
        self.threshold.clock.is_some() && is_before(key, &self.boundary) == Some(true)
    }

    fn move_boundary(&mut self, time_micros: i64, context: &mut Context<'_>) -> Result<()> {
        let boundary = if let Some(clock) = &self.threshold.clock {
            let bound = context
                .evaluator
                .value_at(clock, time_micros)
                .map_err(Error::Limit)?;
            self.boundary_of(bound).max(self.boundary.clone())
        } else {
            let mut rows = self
                .bounds
                .scan(self.bounds.table.prefix(), &[], context.state)?;
            let row = rows
                .next(context.state)?
                .map(|(key, _)| row_of(&key))
                .transpose()?;
            row.and_then(|mut row| self.boundary_of(row.pop()?))
        };

        if boundary != self.boundary {
            let previous = std::mem::replace(&mut self.boundary, boundary);
            let from = previous
                .as_deref()
                .min(self.boundary.as_deref())
                .unwrap_or(self.rows.prefix())
                .to_vec();
            self.sweep = Some(Sweep { previous, from });
        }
        Ok(())
    }

    fn continue_sweep(&mut self, context: &mut Context<'_>) -> Result<Progress> {
        let Some(Sweep { previous, from }) = self.sweep.take() else {
            return Ok(Progress::Done);
        };
        let end = match (&previous, &self.boundary) {
            (Some(previous), Some(boundary)) => previous.max(boundary).clone(),
            _ => after_prefix(self.rows.prefix()),
        };

        let mut scan = Scan::range(from, end);
        while let Some((key, value)) = scan.next(context.state)? {
            let (row, copies) = (row_of(&key)?, count_of(&value)?);
            emit(&row, is_before(&key, &previous), -copies, context);
            emit(&row, is_before(&key, &self.boundary), copies, context);
            if self.is_final(&key) {
                context.state.delete(&key)?;
            }

            if context.is_full() {
                self.sweep = Some(Sweep {
                    previous,
                    from: after(&key),
                });
                return Ok(Progress::Paused);
            }
        }
        Ok(Progress::Done)
    }

    /// Finds the first time at which the bound passes a key, by bisection.
    fn due_time(
        &self,
        clock: &Expression,
        key: &[u8],
        now_micros: i64,
        evaluator: &mut RowEvaluator,
    ) -> Option<i64> {
        // A bound that overflows, as seconds in an `int4` will, is beyond every value.
        let mut has_passed = |time: i64| match evaluator.value_at(clock, time) {
            Ok(bound) => is_before(key, &self.boundary_of(bound)) == Some(true),
            Err(_) => true,
        };

        let (mut early, mut late) = (now_micros, now_micros.saturating_add(HORIZON_MICROS));
        if !has_passed(late) {
            return None;
        }
        while late - early > 1 {
            let middle = early.midpoint(late);
            if has_passed(middle) {
                late = middle;
            } else {
                early = middle;
            }
        }
        Some(late)
    }
}

impl Operator for ThresholdOperator {
    fn apply(&mut self, change: &mut Change, context: &mut Context<'_>) -> Result<Progress> {
        let Change {
            row, weight, port, ..
        } = &*change;
        if *port == BOUND_PORT {
            let key = with_row(self.bounds.table.prefix().to_vec(), row);
            self.bounds.add(&key, *weight, 0, context.state)?;
        } else if row[self.threshold.column].is_null() {
            emit(row, None, *weight, context);
        } else {
            let key = with_row(self.rows.group(row, &[self.threshold.column]), row);
            if !self.is_final(&key) {
                context.state.add(&key, *weight)?;
            }
            emit(row, is_before(&key, &self.boundary), *weight, context);
        }
        Ok(Progress::Done)
    }

    fn end_epoch(&mut self, time_micros: i64, context: &mut Context<'_>) -> Result<Progress> {
        let stored = self.encode_status();
        if self.sweep.is_none() {
            self.move_boundary(time_micros, context)?;
        }
        let progress = self.continue_sweep(context)?;

        if let (Some(clock), Some(boundary), Progress::Done) =
            (&self.threshold.clock, &self.boundary, progress)
        {
            let next = context
                .state
                .scan(boundary, &after_prefix(self.rows.prefix()), 1)?
                .pop();
            self.due_micros = next
                .and_then(|(key, _)| self.due_time(clock, &key, time_micros, context.evaluator));
        }

        let status = self.encode_status();
        match (&self.boundary, &self.sweep) {
            _ if status == stored => {}
            (None, None) => context.state.delete(self.status.prefix())?,
            _ => context.state.put(self.status.prefix(), &status)?,
        }
        Ok(progress)
    }

    fn next_due(&self) -> Option<i64> {
        self.due_micros
    }
}

fn is_before(key: &[u8], boundary: &Boundary) -> Option<bool> {
    boundary.as_deref().map(|boundary| key < boundary)
}

fn emit(row: &[Value], result: Option<bool>, weight: i64, context: &mut Context<'_>) {
    context.emit([row, &[result.into()]].concat(), weight);
}
